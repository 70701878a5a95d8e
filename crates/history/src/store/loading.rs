//! Fills an empty store with earlier rows, one tier after another.
//!
//! Unlike a snapshot, a loaded row belongs to a single tier, and has only the increases of
//! histograms. Its changes may be added long after the row, together with those of later rows of
//! the same block. Until then the store regards the series as unchanged, so its changes must be
//! added before any other operation on that series, and before a block closes or space is made.

use crate::column::head::Head;
use crate::column::{Base, Origin};
use crate::store::Store;
use crate::store::series::{Key, Series};
use crate::store::staged::State;
use crate::store::storage::ValueType;
use crate::store::tier::RowPosition;
use crate::store::timeline::duration_from_millis;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::columns::BucketDelta;
use tachometer_engine::{HistogramSnapshot, Moment, SlowOperation};

/// A store that is being loaded.
#[derive(Debug)]
pub(crate) struct Loader<'a>(&'a mut Store);

impl Deref for Loader<'_> {
    type Target = Store;

    fn deref(&self) -> &Store {
        self.0
    }
}

impl<'a> Loader<'a> {
    pub(crate) fn new(store: &'a mut Store) -> Loader<'a> {
        Loader(store)
    }

    /// Prepares for a row that names `count` series.
    pub(crate) fn reserve(&mut self, count: usize) {
        self.0.reserve_index(count);
    }

    /// Adds a series and returns its ID, or [`REFUSED`](super::REFUSED) if it does not fit. The
    /// series counts as live, and so stays in the store, until loading has finished.
    pub(crate) fn admit(&mut self, key: Key) -> u32 {
        let id = self.0.admit(key, Origin::Unknown);
        if let Some(series) = self.0.series.get_mut(id) {
            series.is_live = true;
        }
        id
    }

    /// Takes back the count of the last refusal, because that series is about to be tried again.
    pub(crate) fn retract_refusal(&mut self) {
        self.0.stats.refused -= 1;
    }

    /// Counts the memory of a series' definition. Call it once for each definition.
    pub(crate) fn count_definition(&mut self, id: u32) {
        let bytes = self.get(id).map_or(0, |series| series.key.definition_bytes());
        self.0.series.definition_bytes += bytes;
    }

    pub(crate) fn mark_summary_sum(&mut self, id: u32) {
        if let Some(series) = self.0.series.get_mut(id) {
            series.key.is_summary_sum = true;
        }
    }

    /// Removes a series and its rows to make space.
    pub(crate) fn evict(&mut self, id: u32) {
        self.0.stats.evicted_chunks += self.0.remove(id);
    }

    /// Notes that a tier lacks the rows of the metric `name` before `time`.
    pub(crate) fn mark_shortened(&mut self, tier: usize, name: String, time: i64) {
        self.0.tiers[tier].loaded_from_ms.insert(name, time);
    }

    /// Starts a row. `zero_time` applies only to the tier's first row.
    pub(crate) fn begin_row(
        &mut self,
        tier: usize,
        time: i64,
        zero_time: Option<i64>,
    ) -> RowPosition {
        self.0.begin_row(tier, time);
        let position = self.0.tiers[tier].last_row();
        if position.number == 0 {
            self.0.tiers[tier].zero_time = zero_time;
        }
        position
    }

    /// Completes the row at `time`. `previous` is the time of the tier's previous row.
    pub(crate) fn end_row(
        &mut self,
        tier: usize,
        previous: Option<i64>,
        time: i64,
        slowest: Vec<SlowOperation>,
    ) {
        self.0.end_row(tier);
        self.0.store_slowest(tier, time, slowest);
        let timeline = &mut self.0.timeline;
        if let Some(previous) = previous {
            timeline.record_gap(previous, time);
        }
        timeline.last_loaded_ms = timeline.last_loaded_ms.max(Some(time));
    }

    /// Whether a series carries over to each new row of a tier.
    #[inline]
    pub(crate) fn is_active(&self, tier: usize, id: u32) -> bool {
        self.0.tiers[tier].staged.state(id) != State::Inactive
    }

    /// Leaves a series out of the tier's next rows.
    pub(crate) fn end_series(&mut self, tier: usize, id: u32) {
        self.0.deactivate(tier, id);
    }

    /// Restarts a series in its next row of a tier.
    pub(crate) fn restart(&mut self, tier: usize, id: u32, origin: Origin) {
        self.0.tiers[tier].storage.restart(id, origin);
    }

    /// Sets the current value of a scalar. Returns `false` if `id` is [`REFUSED`](super::REFUSED).
    #[inline]
    pub(crate) fn set_value(&mut self, id: u32, value: u64) -> bool {
        self.0.series.values.get_mut(id as usize).map(|current| *current = value).is_some()
    }

    /// Adds a series to the row that was started, and makes it active. A scalar gets its current
    /// value. A histogram increases by `delta`, from `previous` to `counts`.
    pub(crate) fn push(
        &mut self,
        tier: usize,
        id: u32,
        origin: Origin,
        delta: &mut BucketDelta,
        previous: Base,
        counts: &Base,
    ) {
        self.0.deactivate(tier, id);
        let Store { series, tiers, .. } = &mut *self.0;
        let tier = &mut tiers[tier];
        let (row, value_type) = (tier.last_row(), series.value_type(id));
        tier.staged.set_active(id, true);
        if tier.storage.end(id) > row.number {
            // The series already has this row.
            return;
        }

        let origin = tier.storage.take_logged_origin(id, origin);
        if value_type != ValueType::Histogram {
            return tier.push_scalar(id, value_type, origin, series.value(id));
        }

        let mut base = previous;
        if origin == Origin::Unknown {
            delta.clear();
            base = counts.clone();
        }
        // A histogram that has always been empty is stored as a constant, without a column.
        let is_empty = tier.storage.columns(id).is_none() && delta.is_empty() && base.is_empty();
        if !(is_empty && tier.push_constant(id, origin, 0)) {
            tier.append(id, value_type, |columns, tier| {
                columns.begin_row(tier, row);
                columns.head.push_histogram(row, id, delta, origin, || base);
            });
        }
    }

    /// Adds the changes of an active scalar: each is the index of a row in the open block, and the
    /// value from that row on.
    pub(crate) fn push_changes(
        &mut self,
        tier: usize,
        id: u32,
        changes: impl Iterator<Item = (u16, u64)>,
    ) {
        let value_type = self.0.series.value_type(id);
        let tier = &mut self.0.tiers[tier];
        tier.append(id, value_type, |columns, tier| {
            columns.push_changes(tier, value_type, changes)
        });
        // The series has just changed. This call resets the count of its unchanged rows.
        tier.staged.set_active(id, true);
    }

    /// Lets `append` add the deltas of an active histogram to its column in the open block.
    pub(crate) fn push_deltas(&mut self, tier: usize, id: u32, append: impl FnOnce(&mut Head)) {
        self.0.tiers[tier].create_columns(id, ValueType::Histogram);
        self.0.flush_staged(tier, id);
        let tier = &mut self.0.tiers[tier];
        tier.append(id, ValueType::Histogram, |columns, _| append(&mut columns.head));
        tier.staged.set_active(id, true);
    }

    pub(crate) fn close_block_if_full(&mut self, tier: usize) {
        if self.0.tiers[tier].is_full(self.max_bytes()) {
            self.0.close_block(tier);
        }
    }

    /// Does all expiry and compression that is due at `now`.
    pub(crate) fn expire_and_compress(&mut self, now: i64) {
        self.0.finish_expiry_and_compression(now);
    }

    /// Drops rows and series if the store exceeds its limit. Returns `true` if it removed series.
    pub(crate) fn make_space(&mut self, now: i64) -> bool {
        let len_before = self.0.series.len();
        self.0.make_space(now, false) && self.0.series.len() < len_before
    }

    /// Ends all series. Each row of the finest tier counts as a snapshot. `last_snapshots` has the
    /// number of the last snapshot that each tier has stored, and `last_seen` returns the number of
    /// the last snapshot that had a series.
    pub(crate) fn finish(&mut self, last_snapshots: &[u64], last_seen: impl Fn(u32) -> u64) {
        let store = &mut *self.0;
        store.stats.snapshots = store.tiers[0].rows;
        for (tier, last_snapshot) in store.tiers.iter_mut().zip(last_snapshots) {
            tier.last_snapshot = *last_snapshot;
            tier.changed.drain().for_each(drop);
        }
        for series in store.series.iter_mut() {
            series.is_live = false;
            series.last_seen = last_seen(series.id);
        }
        store.remove_expired_series();
    }

    /// Makes new rows follow a row at `time`, which is not loaded.
    pub(crate) fn skip_rows_until(&mut self, time: i64) {
        self.0.timeline.last_loaded_ms = Some(time);
    }

    /// Makes the time of the last row the current time, for a store that will get no snapshots.
    pub(crate) fn stop_clock(&mut self) {
        if let Some(last) = self.0.timeline.last_loaded_ms {
            let now = Moment { unix: duration_from_millis(last), elapsed: Duration::ZERO };
            self.0.timeline.resume(now, last);
        }
    }

    /// After [`Loader::finish`], restores the state after the last snapshot, so that new snapshots
    /// can be appended. `end_row` returns the number of the row after a series' last one in a tier,
    /// or 0. `histogram` returns a histogram's value in that last row.
    pub(crate) fn resume(
        self,
        end_row: impl Fn(usize, u32) -> u64,
        histogram: impl Fn(usize, &Series) -> Arc<HistogramSnapshot>,
    ) {
        let stored_by_all_tiers = self.last_common_snapshot();
        let Store { series: table, tiers, .. } = self.0;
        // A coarser tier has no rows if the loaded rows end within its first step.
        let zero_time = tiers[0].zero_time;
        for tier in tiers.iter_mut().filter(|tier| tier.rows == 0) {
            tier.zero_time = zero_time;
        }

        for id in 0..table.id_count() as u32 {
            let Some(series) = table.get_mut(id) else { continue };
            let is_histogram = series.value_type == ValueType::Histogram;
            for (index, tier) in tiers.iter_mut().enumerate().skip(1) {
                if is_histogram && tier.rows > 0 && end_row(index, id) == tier.rows {
                    tier.edit_columns(id, |columns, _| {
                        columns.last_histogram = Some(histogram(index, series));
                    });
                }
            }

            if series.last_seen > stored_by_all_tiers {
                // A coarser tier has yet to store the series' last value, so keep that value and
                // mark the series as changed.
                series.histogram = is_histogram.then(|| histogram(0, series));
                for tier in tiers.iter_mut() {
                    tier.changed.insert(id);
                }
                table.ending.push(id);
            } else {
                table.values[id as usize] = 0;
            }
        }
    }
}
