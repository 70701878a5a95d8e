//! Assigns strictly increasing timestamps to snapshots, and records the gaps between them.
//!
//! The engine's clock can be behind the last snapshot, if a process starts with a different clock
//! than its predecessor or a fast clock is corrected. Stored times then continue from the last
//! snapshot, so rows stay in arrival order in memory and on disk. Once the engine's clock passes
//! the stored time, the two agree again.
//!
//! Readers see the engine's time. If stored times are an hour ahead, all rows appear an hour
//! earlier than their stored time. A gap reduces that shift by its length: the rows before a gap of
//! 20 minutes appear only 40 minutes earlier.
//!
//! A gap is an interval longer than [`HISTORY_GAP`], caused by a stopped process, a suspended
//! machine or a clock jump. However long a gap is, it adds only one step of the coarsest tier to
//! the age of rows, so Friday's rows survive a weekend of suspension.

use crate::limits::HISTORY_GAP;
use std::time::Duration;
use tachometer_engine::Moment;

/// Stored times are shifted for readers only if they are ahead of the engine's time by more than
/// this many milliseconds.
const TOLERANCE_MS: i64 = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Timeline {
    /// The engine's time and the stored time of the last snapshot.
    last: Option<(Moment, i64)>,
    /// How many milliseconds the last snapshot's stored time is ahead of the engine's time, or 0 if
    /// that is within [`TOLERANCE_MS`].
    pub(crate) ahead_ms: i64,
    /// The time of the last row that was loaded instead of appended.
    pub(super) last_loaded_ms: Option<i64>,
    /// Sorted by time.
    gaps: Vec<Gap>,
    /// The step of the coarsest tier, in milliseconds.
    step_ms: i64,
}

/// A long interval between two consecutive snapshots. All times are in milliseconds.
#[derive(Debug)]
struct Gap {
    from: i64,
    to: i64,
    /// The total time, in this and all earlier gaps, that does not count towards the age of rows.
    excluded_ms: i64,
}

impl Timeline {
    pub(crate) fn new(step_ms: i64) -> Timeline {
        Timeline { step_ms, ..Timeline::default() }
    }

    /// Returns the stored time for the next snapshot, taken at `moment`, in milliseconds since the
    /// Unix epoch. Snapshots are at least a millisecond apart.
    pub(super) fn next_time(&self, moment: Moment) -> i64 {
        let now = millis(moment.unix);
        match self.last {
            Some((last, time)) if now <= time => {
                let elapsed_ms = millis(moment.elapsed.saturating_sub(last.elapsed));
                // Keep `ahead_ms` exactly constant if that gives a plausible time. Otherwise the
                // engine's time has jumped, so advance by the elapsed monotonic time.
                let expected = time + 1..=time + elapsed_ms + TOLERANCE_MS;
                let next = now + self.ahead_ms;
                if expected.contains(&next) { next } else { time + elapsed_ms.max(1) }
            }
            _ => now,
        }
    }

    /// Assigns the [next time](Timeline::next_time) to a snapshot, and returns it.
    pub(super) fn assign(&mut self, moment: Moment) -> i64 {
        let time = self.next_time(moment);
        if let Some((_, last)) = self.last {
            self.record_gap(last, time);
        }

        let ahead_ms = time - millis(moment.unix);
        self.ahead_ms = if ahead_ms > TOLERANCE_MS { ahead_ms } else { 0 };
        self.last = Some((moment, time));
        time
    }

    /// Resumes the timeline at the moment `now`, after another process's last snapshot at `time`.
    pub(super) fn resume(&mut self, now: Moment, time: i64) {
        self.last = Some((now, time));
    }

    /// Records a gap if two consecutive rows of a tier are far apart. If the gap is already known,
    /// its bounds are narrowed. That happens when a finer tier is loaded after a coarser one.
    pub(super) fn record_gap(&mut self, from: i64, to: i64) {
        // The rows of consecutive steps can be up to two steps apart, which is not a gap.
        if to.saturating_sub(from) <= millis(HISTORY_GAP).max(2 * self.step_ms) {
            return;
        }

        let index = self.gaps.partition_point(|gap| gap.to <= from);
        match self.gaps.get_mut(index).filter(|gap| gap.from < to) {
            Some(gap) => {
                gap.from = gap.from.max(from);
                gap.to = gap.to.min(to);
            }
            None => self.gaps.insert(index, Gap { from, to, excluded_ms: 0 }),
        }

        let mut excluded_ms =
            index.checked_sub(1).map_or(0, |before| self.gaps[before].excluded_ms);
        for gap in &mut self.gaps[index..] {
            excluded_ms += (gap.to - gap.from - self.step_ms).max(0);
            gap.excluded_ms = excluded_ms;
        }
    }

    /// Forgets gaps before the oldest row that is kept.
    pub(super) fn forget_gaps_before(&mut self, oldest: i64) {
        // Keep the newest of those gaps, because its `excluded_ms` holds the total for all of them.
        let past = self.gaps.partition_point(|gap| gap.to <= oldest);
        self.gaps.drain(..past.saturating_sub(1));
    }

    /// Returns `time` with each earlier gap shortened to one step. The age of rows is measured on
    /// this scale.
    pub(crate) fn without_gaps(&self, time: i64) -> i64 {
        let next = self.gaps.partition_point(|gap| gap.to <= time);
        let excluded_ms = next.checked_sub(1).map_or(0, |last| self.gaps[last].excluded_ms);
        // Within a gap, time stops one step after the start of the gap.
        let max_time = self.gaps.get(next).map_or(time, |gap| gap.from + self.step_ms);
        time.min(max_time) - excluded_ms
    }

    /// Converts a stored time to the engine's time, which readers see.
    pub(crate) fn to_engine_time(&self, time: i64) -> i64 {
        time.saturating_sub(self.shift(|_| time))
    }

    /// Converts the engine's time to a stored time.
    pub(crate) fn to_stored_time(&self, engine_time: i64) -> i64 {
        engine_time.saturating_add(self.shift(|shift_ms| engine_time.saturating_add(shift_ms)))
    }

    /// Returns how many milliseconds an engine time is behind the corresponding stored time. The
    /// shift starts as `self.ahead_ms`, and each gap that ends after the stored time reduces it,
    /// newest gap first.
    ///
    /// When an engine time is converted, the stored time itself depends on the shift. `stored_time`
    /// therefore computes the stored time from the shift so far.
    fn shift(&self, stored_time: impl Fn(i64) -> i64) -> i64 {
        let mut shift_ms = self.ahead_ms;
        for gap in self.gaps.iter().rev() {
            if shift_ms == 0 || stored_time(shift_ms) >= gap.to {
                break;
            }
            // The rows on both sides of the gap stay at least a millisecond apart.
            shift_ms = (shift_ms - (gap.to - gap.from - 1)).max(0);
        }
        shift_ms
    }

    /// The time of the last snapshot, as readers see it.
    pub(crate) fn now(&self) -> Option<i64> {
        self.last.map(|(_, time)| time - self.ahead_ms)
    }

    /// The stored time of the last snapshot.
    pub(crate) fn last(&self) -> Option<i64> {
        self.last.map(|(_, time)| time)
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.gaps.capacity() * size_of::<Gap>()
    }
}

/// Converts milliseconds to a duration. A negative number becomes zero.
pub(crate) fn duration_from_millis(time: i64) -> Duration {
    Duration::from_millis(time.max(0) as u64)
}

pub(crate) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
