//! Adds rows to a tier. The work is proportional to the number of series that changed; see
//! [`staged`](super::staged).

use crate::column::Origin;
use crate::column::chunk::scalars_work;
use crate::limits::{HISTORY_HELD_GENERATIONS, HISTORY_STAGED_ROWS};
use crate::log::Value;
use crate::store::memory::Packing;
use crate::store::series::Series;
use crate::store::staged::State;
use crate::store::tier::RowPosition;
use crate::store::track::{Class, SizeChange};
use crate::store::{BATCH, Store};
use tachometer_engine::columns::{Gains, HistogramExt as _, prefetch};

/// A coarser tier [holds](super::staged) its histograms if its rows are at least this many
/// snapshots apart. If such a tier cannot hold them, compression is skipped for that snapshot.
pub(super) const MIN_HOLD_INTERVAL: u64 = 8;

// Held histograms must reach their columns before the next row.
const _: () = assert!(MIN_HOLD_INTERVAL >= HISTORY_HELD_GENERATIONS.0 as u64);

/// Staged rows take at most the memory limit divided by this number, but [`MIN_STAGED_ROWS`] rows
/// are always allowed.
const STAGED_DIVISOR: usize = 16;
const MIN_STAGED_ROWS: usize = 2;

impl Store {
    /// Adds a row with the current values of all series whose final value the tier has not stored
    /// yet. `precomputed` has the histogram gains that the engine computed. Returns `true` if the
    /// histograms are held.
    pub(crate) fn push_row(&mut self, tier: usize, time: i64, precomputed: &Gains) -> bool {
        let stored_generation = self.tiers[tier].stored_generation;
        for index in 0..self.ending.len() {
            let id = self.ending[index];
            if self
                .get(id)
                .is_some_and(|series| !series.live && series.last_seen <= stored_generation)
            {
                self.end_in(tier, id);
            }
        }
        let row = self.begin_row(tier, time);
        let pace = self.counts.generations.saturating_sub(stored_generation).max(1);
        // Logging a row and closing a block both need the row to be complete.
        let closes = self.tiers[tier].is_full(self.max_bytes);
        let holds = pace >= MIN_HOLD_INTERVAL && self.log.is_none() && !closes;
        let begins_segment = self.log.as_mut().is_some_and(|log| log.begin(tier, time));

        let mut changed = std::mem::take(&mut self.tiers[tier].changed);
        let mut others = Vec::new();
        for id in changed.drain() {
            let (class, value) = (self.classes[id as usize], self.values[id as usize]);
            if class == Class::Histogram || !self.stage(tier, id, value) {
                others.push(id);
            } else if let Some(log) = &mut self.log {
                let key = || Some(&self.series[id as usize].as_ref()?.key);
                let value = Value::Scalar(value, class.is_float());
                log.encoders[tier].add_series(id, key, value, Some(Origin::Continues));
            }
        }
        self.tiers[tier].changed = changed;
        if holds {
            others.retain(|&id| !self.hold(tier, id));
        }
        for ids in others.chunks(BATCH) {
            self.prefetch(tier, ids.iter().copied(), precomputed.is_empty());
            for &id in ids {
                self.push_series(tier, row, id, precomputed);
            }
        }
        if begins_segment {
            self.log_unchanged(tier);
        }
        let slowest = self.tiers[tier].slowest.take_pending();
        if let Some(log) = &mut self.log {
            log.end(tier, self.axis.without_gaps(time), &slowest);
        }
        self.keep_slowest(tier, time, slowest);
        self.end_row(tier);
        (self.tiers[tier].pace, self.tiers[tier].stored_generation) =
            (pace, self.counts.generations);
        if closes {
            self.close(tier);
        }
        holds
    }

    /// Starts a row, which has all series that follow the tier.
    pub(crate) fn begin_row(&mut self, tier: usize, time: i64) -> RowPosition {
        self.add_held(tier, usize::MAX);
        self.tiers[tier].push(time)
    }

    /// Sets the value of a scalar in the row that was started. Returns `false` if the series does
    /// not follow the tier.
    #[inline]
    fn stage(&mut self, tier: usize, id: u32, value: u64) -> bool {
        let slot = match self.tiers[tier].staged.state(id) {
            State::Slot(slot) => slot,
            State::Stopped => return false,
            State::Idle => {
                self.catch_up(tier, id);
                self.tiers[tier].staged.activate(id)
            }
        };
        self.tiers[tier].staged.set(slot, value);
        true
    }

    /// Holds the current value of a histogram. Returns `false` if the series is not a histogram
    /// that follows the tier.
    fn hold(&mut self, tier: usize, id: u32) -> bool {
        let staged = &mut self.tiers[tier].staged;
        let now = self.series[id as usize].as_ref().and_then(|series| series.histogram.as_ref());
        let now = now.filter(|_| staged.state(id) == State::Idle);
        now.map(|now| staged.hold(id, now.clone())).is_some()
    }

    /// Adds the current value of a series directly to its column and to the log. The series follows
    /// the tier from then on.
    fn push_series(&mut self, tier_index: usize, row: RowPosition, id: u32, precomputed: &Gains) {
        self.catch_up(tier_index, id);
        let Store { series, tiers, gain, log, .. } = self;
        let Some(series) = &mut series[id as usize] else { return };
        let (track, position) = (&mut series.tracks[tier_index], (&tiers[tier_index], row));
        let (mut origin, is_logged) = track.take_origin(row);
        let (size_change, value) = match &series.histogram {
            Some(now) => {
                origin =
                    track.gained(origin, now, gain, Some((precomputed, series.source as usize)));
                let size_change =
                    track.push_histogram(position, origin, (now.clone(), gain), id as usize);
                (size_change, Value::Histogram(now, gain))
            }
            None => {
                let value = self.values[id as usize];
                let size_change = track.push_scalar(position, origin, value, series.class);
                (size_change, Value::Scalar(value, series.class.is_float()))
            }
        };
        if let Some(log) = log {
            log.encoders[tier_index].add_series(
                id,
                || Some(&series.key),
                value,
                is_logged.then_some(origin),
            );
        }
        tiers[tier_index].staged.set_follows(id, true);
        self.appended(tier_index, size_change);
    }

    /// Adds the series that did not change to the first row of a segment.
    fn log_unchanged(&mut self, tier: usize) {
        let Some(log) = &mut self.log else { return };
        self.gain.clear();
        for series in self.series.iter().flatten() {
            let (id, encoder) = (series.id, &mut log.encoders[tier]);
            if self.tiers[tier].staged.state(id) != State::Stopped && !encoder.has(id) {
                let value = match &series.histogram {
                    Some(now) => Value::Histogram(now, &self.gain),
                    None => Value::Scalar(self.values[id as usize], series.class.is_float()),
                };
                encoder.add_series(id, || Some(&series.key), value, Some(Origin::Continues));
            }
        }
    }

    /// Completes the row that was started, and flushes the slots that are due.
    pub(crate) fn end_row(&mut self, tier: usize) {
        let staged = &self.tiers[tier].staged;
        // The finest tier has the most rows, so it gains the most from flushing rarely.
        let budget = self.max_bytes / STAGED_DIVISOR;
        let budget = match (tier, self.tiers.len()) {
            (_, 1) => budget,
            (0, _) => budget / 4 * 3,
            (_, tiers) => budget / 4 / (tiers - 1),
        };
        let rows = budget / (size_of::<u64>() * staged.slots()).max(1);
        let period = 1 << rows.clamp(MIN_STAGED_ROWS, HISTORY_STAGED_ROWS).ilog2();
        let staged = &mut self.tiers[tier].staged;
        staged.push();
        if staged.is_sparse() {
            self.release_slots(tier);
        } else if std::mem::replace(&mut staged.period, period) != period {
            for slot in 0..staged.slots() {
                self.flush(tier, slot);
            }
        } else {
            for slots in Vec::from_iter(staged.due()).chunks(BATCH) {
                let staged = &self.tiers[tier].staged;
                self.prefetch(tier, slots.iter().filter_map(|&slot| staged.owner(slot)), false);
                for &slot in slots {
                    self.flush(tier, slot);
                }
            }
        }
    }

    /// Prefetches the memory that is needed to add rows to the series `ids`. Each pass follows one
    /// more pointer, so that the cache misses of all series overlap.
    fn prefetch(&self, tier: usize, ids: impl Iterator<Item = u32> + Clone, with_buckets: bool) {
        for id in ids.clone() {
            prefetch::value(&self.series[id as usize]);
        }
        let all = ids.filter_map(|id| self.get(id));
        for series in all.clone() {
            prefetch::value(&series.tracks[tier]);
        }
        for series in all.clone() {
            series.tracks[tier].head.prefetch();
        }
        let staged = &self.tiers[tier].staged;
        let histograms = all.filter(|series| series.class == Class::Histogram).flat_map(|series| {
            let next = staged.held(series.id).or(series.histogram.as_ref());
            next.into_iter().chain(&series.tracks[tier].last_histogram)
        });
        for histogram in histograms.clone() {
            prefetch::shared(histogram);
        }
        for histogram in histograms.clone() {
            prefetch::slice(histogram.explicit().map_or(&[], |explicit| explicit.cumulative()));
            if with_buckets {
                histogram.counts().prefetch();
            }
        }
        for histogram in histograms.filter(|_| with_buckets) {
            histogram.counts().prefetch_buckets();
        }
    }

    /// Adds the rows of a slot to its series' column, and releases the slot if the series has not
    /// changed in them.
    fn flush(&mut self, tier: usize, slot: usize) {
        let staged = &self.tiers[tier].staged;
        let Some(series) = staged.owner(slot).and_then(|id| self.get(id)) else { return };
        let (id, track) = (series.id, &series.tracks[tier]);
        let is_idle = track.end < staged.end
            && (track.end..staged.end).all(|row| staged.value(slot, row) == track.value);
        if is_idle {
            self.tiers[tier].staged.release(id);
        } else {
            self.catch_up(tier, id);
        }
    }

    /// Flushes and frees all slots of a tier. Series that keep changing get new ones.
    fn release_slots(&mut self, tier: usize) {
        for slot in 0..self.tiers[tier].staged.slots() {
            if let Some(id) = self.tiers[tier].staged.owner(slot) {
                self.catch_up(tier, id);
                self.tiers[tier].staged.release(id);
            }
        }
        self.tiers[tier].staged.drop_slots();
    }

    /// Adds up to `max_count` held histograms to their columns.
    pub(super) fn add_held(&mut self, tier: usize, max_count: usize) {
        for ids in Vec::from_iter(self.tiers[tier].staged.held_ids().take(max_count)).chunks(BATCH)
        {
            self.prefetch(tier, ids.iter().copied(), true);
            for &id in ids {
                self.catch_up(tier, id);
            }
        }
    }

    /// Writes all of a series' completed staged rows to its columns.
    #[inline]
    pub(crate) fn catch_up(&mut self, tier_index: usize, id: u32) {
        let Store { series, tiers, gain, .. } = self;
        let Some(series) = &mut series[id as usize] else { return };
        let (tier, track) = (&mut tiers[tier_index], &mut series.tracks[tier_index]);
        if track.end >= tier.staged.end {
            return;
        }
        let mut size_change = track.catch_up(tier, series.class, tier.staged.state(id));
        if let Some(now) = tier.staged.take_held(id) {
            let origin = track.gained(Origin::Continues, &now, gain, None);
            size_change.add(track.push_histogram(
                (tier, tier.last_row()),
                origin,
                (now, gain),
                id as usize,
            ));
        }
        self.appended(tier_index, size_change);
    }

    /// Brings the columns of a series up to date, and stops it from following the tier.
    pub(crate) fn stop(&mut self, tier: usize, id: u32) {
        if self.tiers[tier].staged.state(id) != State::Stopped {
            self.catch_up(tier, id);
            self.tiers[tier].staged.release(id);
            self.tiers[tier].staged.set_follows(id, false);
        }
    }

    /// Leaves a series out of the next rows of a tier.
    pub(super) fn end_in(&mut self, tier: usize, id: u32) {
        self.stop(tier, id);
        self.tiers[tier].changed.remove(id);
        if let Some(log) = &mut self.log {
            log.encoders[tier].remove(id);
        }
    }

    /// Restarts a series in the next row of each tier, with the given `origin`.
    pub(crate) fn restart(&mut self, id: u32, origin: Origin) {
        for tier in 0..self.tiers.len() {
            self.stop(tier, id);
            self.tiers[tier].changed.insert(id);
            if let Some(series) = &mut self.series[id as usize] {
                series.tracks[tier].restart(origin);
            }
        }
    }

    /// Makes sure that a series is in the next row of each tier.
    pub(super) fn include(&mut self, id: u32) {
        for tier in self.tiers.iter_mut().filter(|tier| tier.staged.state(id) == State::Stopped) {
            tier.changed.insert(id);
        }
    }

    /// Sets the current value of a series.
    #[inline]
    pub(crate) fn set_value(&mut self, id: u32, value: u64) {
        if std::mem::replace(&mut self.values[id as usize], value) != value {
            for tier in &mut self.tiers {
                tier.changed.insert(id);
            }
        }
    }

    /// Accounts for new rows in the columns of a tier.
    pub(crate) fn appended(&mut self, tier: usize, size_change: SizeChange) {
        self.tiers[tier].open_bytes += size_change.bytes;
        self.apply_size_change(size_change);
    }

    /// Accounts for a change in the size of columns.
    pub(crate) fn apply_size_change(&mut self, size_change: SizeChange) {
        self.column_bytes = self.column_bytes.saturating_add_signed(size_change.bytes);
        self.chunks = self.chunks.saturating_add_signed(size_change.chunks);
    }

    /// Closes the open block of a tier. Its columns are closed when they get their next row, or
    /// when they are packed.
    pub(crate) fn close(&mut self, tier_index: usize) {
        let tier = &mut self.tiers[tier_index];
        let block = tier.close();
        let histograms = self.classes.iter().zip(&self.series);
        let histograms = histograms.filter(|(class, _)| **class == Class::Histogram);
        let work = |series: &Series| series.tracks[tier_index].head.work(tier.dense);
        let (count, work) = histograms
            .filter_map(|(_, series)| series.as_ref())
            .fold((0, 0), |(count, sum), series| (count + 1, sum + work(series)));
        let scalars = scalars_work(tier.rows_of(block), tier.dense) * (self.by_key.len() - count);
        let work = work + scalars + Packing::VISIT * self.series.len();
        let generations = self.counts.generations - tier.closed_at;
        tier.closed_at = self.counts.generations;
        for packing in self.packing.iter_mut().filter(|packing| packing.tier == tier_index) {
            packing.raise_quota();
        }
        self.packing.push_back(Packing::new((tier_index, block), work, generations));
    }
}
