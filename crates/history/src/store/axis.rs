//! The time axis: the engine's time, made monotonic, with a record of the gaps in which nothing was
//! stored.
//!
//! The engine's time can be behind the last snapshot, if a process starts with a different clock
//! than its predecessor or a fast clock is corrected. Axis time then continues from the last
//! snapshot, so rows (stored snapshots) stay in arrival order in memory and on disk. Once the
//! engine's time passes the axis time, the two agree again.
//!
//! Readers see the engine's time. If the axis is an hour ahead, all rows appear an hour earlier
//! than their axis time. A gap reduces that shift by its length: the rows before a gap of 20
//! minutes appear only 40 minutes earlier.
//!
//! A gap is an interval longer than [`HISTORY_GAP`], caused by a stopped process, a suspended
//! machine or a clock jump. However long a gap is, it adds only one step of the coarsest tier to
//! the age of rows, so Friday's rows survive a weekend of suspension.

use std::time::Duration;
use tachometer_engine::Moment;
use tachometer_support::limits::HISTORY_GAP;

/// The number of milliseconds by which snapshots can be ahead of the engine's time before readers
/// see them shifted.
const TOLERANCE_MS: i64 = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Axis {
    /// The engine's time and the axis time of the last snapshot.
    last: Option<(Moment, i64)>,
    /// How many milliseconds the last snapshot's axis time is ahead of the engine's time, or 0 if
    /// that is within [`TOLERANCE_MS`].
    pub(crate) ahead_ms: i64,
    /// Sorted by time.
    gaps: Vec<Gap>,
    /// The step of the coarsest tier, in milliseconds.
    step: i64,
}

/// A long interval between two consecutive snapshots. All times are in milliseconds.
#[derive(Debug)]
struct Gap {
    from: i64,
    to: i64,
    /// The total time, in this and all earlier gaps, that does not count towards the age of rows.
    excluded: i64,
}

impl Axis {
    pub(crate) fn new(step: i64) -> Axis {
        Axis { step, ..Axis::default() }
    }

    /// Assigns an axis time to a snapshot taken at `moment`, in milliseconds since the Unix epoch.
    /// Snapshots are at least a millisecond apart.
    pub(crate) fn assign(&mut self, moment: Moment) -> i64 {
        let now = millis(moment.unix);
        let time = match self.last {
            Some((last, time)) if now <= time => {
                let elapsed_ms = millis(moment.elapsed.saturating_sub(last.elapsed));
                // Keep `ahead_ms` exactly constant if that gives a plausible time. Otherwise the
                // engine's time has jumped, so advance by the elapsed monotonic time.
                let expected = time + 1..=time + elapsed_ms + TOLERANCE_MS;
                let next = now + self.ahead_ms;
                if expected.contains(&next) { next } else { time + elapsed_ms.max(1) }
            }
            _ => now,
        };
        if let Some((_, last)) = self.last {
            self.record_gap(last, time);
        }
        let ahead_ms = time - now;
        self.ahead_ms = if ahead_ms > TOLERANCE_MS { ahead_ms } else { 0 };
        self.last = Some((moment, time));
        time
    }

    /// Resumes the axis at the moment `now`, after another process's last snapshot at `time`.
    pub(crate) fn resume(&mut self, now: Moment, time: i64) {
        self.last = Some((now, time));
    }

    /// Records a gap if two consecutive rows of a tier are far apart. If the gap is already known,
    /// its bounds are narrowed. That happens when a finer tier is loaded after a coarser one.
    pub(crate) fn record_gap(&mut self, from: i64, to: i64) {
        // The rows of consecutive steps can be up to two steps apart, which is not a gap.
        if to.saturating_sub(from) <= millis(HISTORY_GAP).max(2 * self.step) {
            return;
        }
        let index = self.gaps.partition_point(|gap| gap.to <= from);
        match self.gaps.get_mut(index).filter(|gap| gap.from < to) {
            Some(gap) => {
                gap.from = gap.from.max(from);
                gap.to = gap.to.min(to);
            }
            None => self.gaps.insert(index, Gap { from, to, excluded: 0 }),
        }
        let mut excluded = index.checked_sub(1).map_or(0, |before| self.gaps[before].excluded);
        for gap in &mut self.gaps[index..] {
            excluded += (gap.to - gap.from - self.step).max(0);
            gap.excluded = excluded;
        }
    }

    /// Forgets gaps before the oldest row that is kept.
    pub(crate) fn forget_gaps_before(&mut self, oldest: i64) {
        // Keep the newest of those gaps, because its `excluded` holds the total for all of them.
        let past = self.gaps.partition_point(|gap| gap.to <= oldest);
        self.gaps.drain(..past.saturating_sub(1));
    }

    /// Returns `time` with each earlier gap shortened to one step. The age of rows is measured on
    /// this scale.
    pub(crate) fn without_gaps(&self, time: i64) -> i64 {
        let next = self.gaps.partition_point(|gap| gap.to <= time);
        let excluded = next.checked_sub(1).map_or(0, |last| self.gaps[last].excluded);
        // Within a gap, time stops one step after the start of the gap.
        let max_time = self.gaps.get(next).map_or(time, |gap| gap.from + self.step);
        time.min(max_time) - excluded
    }

    /// Converts an axis time to the time that readers see.
    pub(crate) fn to_reader_time(&self, time: i64) -> i64 {
        time - self.shift(|_| time)
    }

    /// Converts a time that readers see to an axis time.
    pub(crate) fn to_axis_time(&self, reader_time: i64) -> i64 {
        reader_time.saturating_add(self.shift(|shift_ms| reader_time.saturating_add(shift_ms)))
    }

    /// Returns how many milliseconds a reader's time is behind the corresponding axis time. The
    /// shift starts as `self.ahead_ms`, and each gap that ends after the axis time reduces it,
    /// newest gap first.
    ///
    /// When a reader's time is converted, the axis time itself depends on the shift. `axis_time`
    /// therefore computes the axis time from the shift so far.
    fn shift(&self, axis_time: impl Fn(i64) -> i64) -> i64 {
        let mut shift_ms = self.ahead_ms;
        for gap in self.gaps.iter().rev() {
            if shift_ms == 0 || axis_time(shift_ms) >= gap.to {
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

    /// The axis time of the last snapshot.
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

pub(crate) fn millis(span: Duration) -> i64 {
    i64::try_from(span.as_millis()).unwrap_or(i64::MAX)
}
