//! Replays the rows of a log into the store.
//!
//! Coarse tiers are replayed before finer ones, so that the store stays within its memory limit
//! throughout. Afterwards the store is in the same state as after the last snapshot of the process
//! that wrote the log. In particular, a coarser tier has no row yet for its unfinished step. All
//! series restart with the next snapshot.
//!
//! Changes are [pending](super::pending) until many rows can be added to a column together. The
//! store cannot see pending changes and would treat their series as unchanged. A series' changes
//! are therefore flushed to its column before the store accesses that series.
//!
//! After missing rows (damaged, dropped or deleted), a series continues if its logged start time
//! precedes the gap; the next row then includes its increase during the gap. A series that started
//! within the gap is treated as reset.

mod admission;

use super::codec::Input;
use super::decode::{AddedSeries, FullValue, Row};
use super::deltas::{Transcoder, decode, difference};
use super::encode::Encoder;
use super::pending::PendingChanges;
use super::resolve::Resolver;
use crate::column::{Base, Origin};
use crate::store::Store;
use crate::store::loading::Loader;
use crate::store::series::Series;
use crate::store::storage::ValueType;
use crate::store::tier::RowPosition;
use crate::total::HistogramTotal;
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer_engine::columns::BucketDelta;

/// Pending changes take at most the memory limit divided by this number.
const PENDING_DIVISOR: usize = 8;

/// The state of a series in one tier, as of the last row replayed into that tier.
#[derive(Clone, Debug, Default)]
struct SeriesState {
    /// The cumulative counts of a histogram, without its pending deltas.
    counts: Base,
    /// One more than the number of the last row that set or increased the histogram.
    updated_until: u64,
    /// The time of the series' first row, in milliseconds.
    start_time: i64,
    /// Set unless the series is known to have started from zero.
    is_start_unknown: bool,
    /// Whether the last row contains the series.
    is_present: bool,
    /// The value of [`Replay::segment`] when a row last added the series.
    segment: u32,
    /// The number of the first row without the series, once the series has ended.
    end_row: u64,
}

/// The state of loading a log into a store.
#[derive(Debug)]
pub(super) struct Replay<'a> {
    pub(super) store: Loader<'a>,
    pub(super) resolver: Resolver,
    /// The pending changes of the tier that is being read.
    pending: PendingChanges,
    transcoder: Transcoder,
    /// Indexed by tier, and then by series ID.
    states: Vec<Vec<SeriesState>>,
    /// By series ID, the latest time at which any tier named the series, or had it before it ended.
    last_seen_ms: Vec<i64>,
    /// The time of each tier's last row, in milliseconds.
    last_times: Vec<Option<i64>>,
    /// For each tier, the sequence number of the last snapshot that the tier has stored. It is
    /// found by counting the finest tier's rows up to the time in `last_times`.
    last_snapshot: Vec<u64>,
    /// The tier that is being read.
    tier: usize,
    /// The number of segments started so far.
    segment: u32,
    /// The delta of the current histogram in the current row.
    delta: BucketDelta,
    /// The number of rows replayed so far, in all tiers.
    pub(super) rows: u64,
}

impl<'a> Replay<'a> {
    pub(super) fn new(store: &'a mut Store) -> Self {
        let tiers = store.tiers().len();
        Replay {
            store: Loader::new(store),
            resolver: Resolver::default(),
            pending: PendingChanges::default(),
            transcoder: Transcoder::default(),
            states: vec![Vec::new(); tiers],
            last_seen_ms: Vec::new(),
            last_times: vec![None; tiers],
            last_snapshot: vec![0; tiers],
            tier: 0,
            segment: 0,
            delta: BucketDelta::default(),
            rows: 0,
        }
    }

    /// Adds a row that was decoded from `payload`. `ids` maps the series numbers of the row's
    /// segment to the store's IDs. The IDs of the series that this row names for the first time are
    /// appended to `ids`.
    pub(super) fn add_row(
        &mut self,
        tier: usize,
        ids: &mut Vec<u32>,
        payload: &[u8],
        row: &mut Row,
    ) -> Result<(), &'static str> {
        if self.last_times[tier].is_some_and(|last| row.time <= last) {
            return Err("a row is not later than the previous row");
        }
        if tier != self.tier {
            self.finish_tier();
            self.tier = tier;
        }

        let begins_segment = ids.is_empty();
        self.store.reserve(row.named.len());
        self.resolve_named(ids, payload, row)?;
        self.segment += u32::from(begins_segment);
        self.states[tier].resize_with(self.store.series().id_count(), SeriesState::default);
        self.pending.grow(self.store.series().id_count());

        self.find_shortened_metrics(ids, row);
        for &number in &row.removed {
            self.end_series(ids[number]);
        }
        let position = self.store.begin_row(tier, row.time, row.zero_time);
        for added in &row.added {
            self.add_series(position, ids[added.number], added, payload);
        }
        if begins_segment {
            // The first row of a segment lists all series, so the series that it omits have ended.
            for id in 0..self.states[tier].len() {
                if self.states[tier][id].segment != self.segment {
                    self.end_series(id as u32);
                }
            }
        }

        for &(number, value) in &row.scalars {
            self.set_scalar(position, ids[number], Origin::Continues, value);
        }
        for (number, bytes) in &row.deltas {
            self.add_delta(position, ids[*number], &payload[bytes.clone()]);
        }
        if position.index == 0 {
            self.begin_block(position);
        }

        let previous_time = self.last_times[tier].replace(row.time);
        self.store.end_row(tier, previous_time, row.time, std::mem::take(&mut row.slowest));
        self.finish_row(row.time, ids);
        Ok(())
    }

    /// Finds the metrics that were [thinned](super::thin) out of the previous row. That row has
    /// none of their series, although `row` shows that some existed.
    fn find_shortened_metrics(&mut self, ids: &[u32], row: &Row) {
        let Some(last) = self.last_times[self.tier] else { return };
        let is_present = |series: &&Series| self.states[self.tier][series.id as usize].is_present;
        let older =
            row.added.iter().filter(|it| it.origin == Origin::Continues && it.start_time <= last);
        let older = older.filter_map(|added| self.store.get(ids[added.number]));
        let missing = older.filter(|series| !is_present(series));
        let mut names = BTreeSet::from_iter(missing.map(|series| &series.key.definition.name));
        if names.is_empty() {
            return;
        }
        for series in self.store.iter().filter(is_present) {
            names.remove(&series.key.definition.name);
        }
        for name in Vec::from_iter(names.into_iter().cloned()) {
            self.store.mark_shortened(self.tier, name, row.time);
        }
    }

    /// Ends a series after the last complete row.
    fn end_series(&mut self, id: u32) {
        let Some(state) = self.states[self.tier].get_mut(id as usize) else { return };
        if std::mem::take(&mut state.is_present) {
            state.end_row = self.store.tiers()[self.tier].staged.end;
            self.mark_seen(id, self.last_times[self.tier].unwrap_or(i64::MIN));
            self.flush(id);
            self.store.end_series(self.tier, id);
        }
    }

    /// Adds a series whose full value is in the row.
    fn add_series(&mut self, row: RowPosition, id: u32, added: &AddedSeries, payload: &[u8]) {
        let tier = self.tier;
        let Some(state) = self.states[tier].get_mut(id as usize) else { return };
        // A series that was removed in this row was still present in the previous one.
        let was_present = state.is_present || state.end_row == row.number && row.number > 0;
        let start_origin = if added.is_start_unknown { Origin::Unknown } else { Origin::New };
        // The logged origin is relative to a row that may be missing, so check it against the last
        // row that was loaded.
        let mut origin = match (added.origin, self.last_times[tier]) {
            (Origin::Continues, Some(last)) if added.start_time > last => start_origin,
            (Origin::Continues, _) if !was_present => Origin::Unknown,
            (origin, _) => origin,
        };
        state.start_time = added.start_time;
        state.is_start_unknown = added.is_start_unknown;
        state.segment = self.segment;

        // A series that started after the last row of a coarser tier must restart in that tier too.
        for coarser in tier + 1..self.store.tiers().len() {
            if self.last_times[coarser].is_none_or(|last| added.start_time > last) {
                self.store.restart(coarser, id, start_origin);
            }
        }
        let continues = self.store.is_active(tier, id) && origin == Origin::Continues;

        let bytes = match &added.value {
            FullValue::Scalar(value) if continues && *value == self.store.series().value(id) => {
                return;
            }
            FullValue::Scalar(value) => return self.set_scalar(row, id, origin, *value),
            FullValue::Histogram(bytes) => &payload[bytes.clone()],
        };
        self.flush(id);
        decode(&mut Input(bytes), &mut self.delta);
        let counts = &mut self.states[tier][id as usize].counts;
        let previous_counts = std::mem::replace(counts, Base::compress(&self.delta));

        // Turn the cumulative value into a delta. If a bucket has decreased, the series was reset.
        if origin == Origin::Continues {
            match difference(&self.delta, &previous_counts.delta().unwrap_or_default()) {
                Some(delta) if continues && delta.is_empty() => return,
                Some(delta) => self.delta = delta,
                None => origin = Origin::New,
            }
        }
        self.push_to_column(row, id, origin, previous_counts);
    }

    /// Sets the value of a scalar from `row` on.
    #[inline(always)]
    fn set_scalar(&mut self, row: RowPosition, id: u32, origin: Origin, value: u64) {
        if !self.store.set_value(id, value) {
            return;
        }
        if origin != Origin::Continues || !self.store.is_active(self.tier, id) {
            self.flush(id);
            self.push_to_column(row, id, origin, Base::None);
        } else if self.pending.push_scalar(id, row.index, value) {
            self.flush(id);
        }
    }

    /// Adds the encoded delta of a histogram.
    #[inline]
    fn add_delta(&mut self, row: RowPosition, id: u32, bytes: &[u8]) {
        let state = self.states[self.tier].get_mut(id as usize);
        // Ignore a second update of the histogram in the same row. Only a damaged row has one.
        let Some(state) = state.filter(|state| state.updated_until <= row.number) else { return };
        state.updated_until = row.number + 1;
        // The first row of a column also needs the previous cumulative value, so its delta is added
        // directly. Later deltas become pending.
        if row.index == 0 || !state.is_present {
            decode(&mut Input(bytes), &mut self.delta);
            let previous_counts = state.counts.clone();
            self.transcoder.add(&self.delta, &mut state.counts);
            self.push_to_column(row, id, Origin::Continues, previous_counts);
        } else if self.pending.push_delta(id, row.index, bytes) {
            self.flush(id);
        }
    }

    /// Adds the pending changes of a series, if it has any, to its column. Series with adjacent IDs
    /// share a buffer of pending changes, so their changes are added too.
    fn flush(&mut self, id: u32) {
        if !self.pending.contains(id) {
            return;
        }
        let Replay { store, pending, transcoder, states, tier, .. } = self;
        pending.drain(id, |id, changes, deltas| {
            if store.series().value_type(id) == ValueType::Histogram {
                let counts = &mut states[*tier][id as usize].counts;
                store.push_deltas(*tier, id, |head| {
                    transcoder.append(changes, deltas, head, counts)
                });
            } else {
                let changes = changes.iter().map(|change| (change.row, change.value()));
                store.push_changes(*tier, id, changes);
            }
        });
    }

    /// Adds the first row of a block to the series that need it even though they are unchanged.
    /// Two kinds of series need it:
    ///
    /// - histograms that have columns, because each block's column starts with the histogram's
    ///   cumulative value;
    /// - series whose earlier rows were dropped because of the memory limit.
    fn begin_block(&mut self, row: RowPosition) {
        self.delta.clear();
        for id in 0..self.states[self.tier].len() as u32 {
            let tier = &self.store.tiers()[self.tier];
            let needs_base = self.store.series().value_type(id) == ValueType::Histogram
                && tier.storage.columns(id).is_some();
            if self.states[self.tier][id as usize].is_present
                && (needs_base || !self.store.is_active(self.tier, id))
            {
                let previous_counts = self.states[self.tier][id as usize].counts.clone();
                self.push_to_column(row, id, Origin::Continues, previous_counts);
            }
        }
    }

    /// Adds a row directly to the column of a series, with its current scalar value or with
    /// [`Replay::delta`]. `previous_counts` is a histogram's cumulative value in the previous row.
    fn push_to_column(&mut self, row: RowPosition, id: u32, origin: Origin, previous_counts: Base) {
        let state = &mut self.states[self.tier][id as usize];
        state.is_present = true;
        state.updated_until = row.number + 1;
        self.store.push(self.tier, id, origin, &mut self.delta, previous_counts, &state.counts);
    }

    /// Counts a completed row. If a block is full or memory is short, flushes all pending changes
    /// and enforces the memory limit. `ids` holds the IDs of the series in the row's segment.
    fn finish_row(&mut self, time: i64, ids: &mut [u32]) {
        let store = &self.store;
        let tier = self.tier;
        self.rows += 1;
        if tier == 0 {
            let tiers = self.last_snapshot.iter_mut().zip(&self.last_times);
            for (last_snapshot, last) in tiers {
                *last_snapshot += u64::from(last.is_some_and(|last| time <= last));
            }
        }

        let pending_bytes = self.pending.bytes;
        let max_bytes = store.max_bytes();
        if store.tiers()[tier].is_full(max_bytes)
            || pending_bytes > max_bytes / PENDING_DIVISOR
            || store.bytes() + pending_bytes > max_bytes
        {
            self.flush_all();
            self.store.close_block_if_full(tier);
            self.enforce_limit(time, ids);
        }
    }

    fn flush_all(&mut self) {
        for id in 0..self.states[self.tier].len() as u32 {
            self.flush(id);
        }
    }

    /// Ends all series in the tier that was being read.
    fn finish_tier(&mut self) {
        for id in 0..self.states[self.tier].len() as u32 {
            self.end_series(id);
        }
        self.pending = PendingChanges::default();
        if let Some(time) = self.last_times[self.tier] {
            // Close a full block first, because only closed blocks can be dropped one at a time.
            self.store.close_block_if_full(self.tier);
            self.enforce_limit(time, &mut []);
        }
    }

    /// Finishes loading and ends all series. This is the last step for a read-only store.
    pub(super) fn finish(&mut self) {
        self.finish_tier();
        let last_seen = |id: u32| self.states[0].get(id as usize).map_or(0, |state| state.end_row);
        self.store.finish(&self.last_snapshot, last_seen);
    }

    /// Restores the store to its state after the last snapshot, so that new snapshots can be
    /// appended. Passes the start time of each series on to the `encoders` of the tiers.
    pub(super) fn resume(mut self, encoders: &mut [Encoder]) {
        self.finish();
        let Replay { store, states, .. } = self;
        let end_row =
            |tier: usize, id: u32| states[tier].get(id as usize).map_or(0, |state| state.end_row);
        for (tier, encoder) in encoders.iter_mut().enumerate() {
            for id in store.iter().map(|series| series.id).filter(|id| end_row(tier, *id) > 0) {
                let state = &states[tier][id as usize];
                encoder.restore_start_time(id, state.start_time, state.is_start_unknown);
            }
        }
        store.resume(end_row, |tier, series: &Series| {
            let mut total = HistogramTotal::default();
            total.add(&states[tier][series.id as usize].counts.delta().unwrap_or_default());
            Arc::new(total.histogram(&series.key.definition))
        });
    }
}
