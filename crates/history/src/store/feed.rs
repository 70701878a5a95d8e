//! Appends the snapshots of an engine.
//!
//! Each snapshot is a row of the finest tier. A coarser tier stores the last snapshot of each step,
//! once the first snapshot of the next step arrives. If a series is reset within a step (it expired
//! and reappeared, it was redefined, or a counter decreased), the step gets an extra row before the
//! reset, so that every tier has the series' final value.

use crate::column::Origin;
use crate::limits::{MAX_DEFERRAL_SNAPSHOTS, MIN_DEFERRAL_SNAPSHOTS};
use crate::store::layouts::LayoutIds;
use crate::store::storage::ValueType;
use crate::store::timeline::millis;
use crate::store::{PREFETCH_BATCH, REFUSED, Store};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::columns::{BucketDeltas, Layout, SnapshotExt as _, prefetch};
use tachometer_engine::{HistogramSnapshot, Moment, Snapshot};

/// The time at which the series of the first snapshot were zero.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StartTime {
    /// At the engine's start, whose time is taken from the first snapshot.
    EngineStart,
    /// At this time, in milliseconds.
    At(i64),
}

/// The state of the engine at the time the history attaches to it.
#[derive(Clone, Debug)]
pub(crate) struct StartState {
    pub(crate) now: Moment,
    /// The latest snapshot, which becomes the first row.
    pub(crate) latest: Option<Arc<Snapshot>>,
    /// Whether this is the first engine to take snapshots of the registry. Meaningful only if
    /// `latest` is `None`.
    pub(crate) is_first_engine: bool,
    /// The time at which the series started from zero, if `is_first_engine` is set.
    pub(crate) start_time: StartTime,
    /// Whether the last rows on disk were written for this engine's registry, and therefore by this
    /// process.
    pub(crate) is_same_registry: bool,
}

/// How the next snapshot relates to what the store already has.
#[derive(Debug, Default)]
pub(super) struct Feed {
    /// The layout of the last snapshot: the engine's list of series. Its ID is 0 before the first
    /// snapshot.
    pub(super) layout: Arc<Layout>,
    /// The store's ID for each series of `layout`.
    pub(super) ids: LayoutIds,
    /// The time of the last snapshot, since the Unix epoch.
    pub(super) last_unix: Duration,
    /// The origin of loaded series that reappear in the next snapshot: new if another process wrote
    /// the log, and unknown otherwise.
    pub(super) resumed_origin: Origin,
    /// Whether series that first appear in the next snapshot started from zero (`Origin::New`) or
    /// have unknown earlier values. It is `Origin::New` for all snapshots but the first.
    new_series_origin: Origin,
    /// The time at which the series of the first snapshot were zero, if it is known. Appending that
    /// snapshot moves the time to [`Tier::zero_time`](super::tier::Tier::zero_time).
    start_time: Option<StartTime>,
    /// Whether the last snapshot includes updates from before the history started. Every tier needs
    /// that snapshot as a baseline.
    is_baseline: bool,
}

impl Store {
    /// The ID of the last snapshot's layout, or 0 before the first snapshot.
    pub(crate) fn layout_id(&self) -> u64 {
        self.feed.layout.id
    }

    /// Attaches the store to an engine, whose snapshots are appended next.
    pub(crate) fn attach_to_engine(&mut self, start: &StartState) {
        let StartState { now, latest, is_first_engine, start_time, is_same_registry } = start;
        if let Some(last) = self.timeline.last_loaded_ms {
            self.timeline.resume(*now, last);
            for pair in self.tiers.windows(2) {
                // A coarser tier (`pair[1]`) has no row for its last step yet. Each tier was loaded
                // on its own, so a gap between that tier's newest row and the next row of the finer
                // tier is not recorded yet.
                if let Some(from) = pair[1].newest_time()
                    && let Some(to) = pair[0].first_time_from(from + 1)
                {
                    self.timeline.record_gap(from, to);
                }
            }
        }

        let follows_other_process = self.timeline.last_loaded_ms.is_some() && !is_same_registry;
        // If another process wrote the loaded rows, its series have ended, so a loaded series that
        // reappears starts from zero.
        self.feed.resumed_origin = if *is_same_registry { Origin::Unknown } else { Origin::New };

        // The first snapshot that is appended includes updates made at unknown times, unless it is
        // the registry's very first snapshot. Such updates count as an increase from zero only if
        // they are known to be later than all loaded rows, because another process wrote the rows.
        let is_first_snapshot = *is_first_engine && latest.is_none();
        self.feed.new_series_origin =
            if is_first_snapshot || follows_other_process { Origin::New } else { Origin::Unknown };
        if is_first_snapshot && self.timeline.last_loaded_ms.is_none() {
            self.feed.start_time = Some(*start_time);
        }
        if let Some(latest) = latest {
            self.append(latest);
        }
    }

    pub(crate) fn append(&mut self, snapshot: &Snapshot) {
        let columns = snapshot.columns();
        let previous_ms = self.timeline.last();
        let was_ahead = self.timeline.ahead_ms > 0;
        let time = self.timeline.assign(snapshot.moment());
        self.stats.clock_steps += u64::from(!was_ahead && self.timeline.ahead_ms > 0);
        if let Some(start_time) = self.feed.start_time.take() {
            let zero_time = match start_time {
                StartTime::EngineStart => {
                    columns.layout.series().next().map(|(_, series)| millis(series.created()))
                }
                StartTime::At(time) => Some(time),
            };
            for tier in &mut self.tiers {
                tier.zero_time = zero_time;
            }
        }

        let should_readmit = self.should_readmit();
        let needs_diff = should_readmit || columns.layout.id != self.feed.layout.id;
        let diff = needs_diff.then(|| self.diff_layout(&columns.layout, should_readmit));
        let ids = diff.as_ref().map_or(&self.feed.ids, |diff| &diff.ids);
        let mut changed = self.changed_scalars(ids, snapshot);
        let is_reset = |&index: &u32| {
            self.is_reset(ids.scalars[index as usize], columns.scalars[index as usize])
        };
        let restarts = diff.as_ref().map(|diff| self.find_restarts(diff, &columns.histograms));
        let restarts = restarts.unwrap_or_default();
        let has_reset = restarts.has_unstored_value || changed.iter().any(is_reset);

        let origin = std::mem::replace(&mut self.feed.new_series_origin, Origin::New);
        let is_baseline = std::mem::replace(&mut self.feed.is_baseline, origin == Origin::Unknown);
        let mut skips_compression = false;
        // The current values are still those of the previous snapshot. Add them to each coarser
        // tier that needs them as a row, before they are replaced.
        for tier in 1..self.tiers.len() {
            let Some(previous_ms) = previous_ms else { break };
            let step_ended =
                self.tiers[tier].step_of(previous_ms) != self.tiers[tier].step_of(time);
            if self.tiers[tier].last_snapshot < self.stats.snapshots
                && (step_ended || has_reset || is_baseline)
            {
                self.stats.early_rows += u64::from(!step_ended && has_reset);
                let has_deferred = self.push_row(tier, previous_ms, &BucketDeltas::default());
                skips_compression |= !has_deferred && self.tiers[tier].should_defer_histograms();
            }
        }

        self.stats.snapshots += 1;
        if let Some(diff) = diff {
            // Adopting the layout can assign an ID to an added series, or reset its value.
            changed.extend(diff.added_scalars());
            self.adopt_layout(&columns.layout, diff, origin);
        }
        for index in restarts.reset_histograms {
            if self.feed.ids.histograms[index] != REFUSED {
                self.restart(self.feed.ids.histograms[index], Origin::New);
            }
        }
        self.feed.resumed_origin = Origin::New;
        self.feed.last_unix = snapshot.unix_time();

        self.set_current_values(snapshot, &changed);
        self.add_slowest(snapshot.slowest());
        self.push_row(0, time, &columns.bucket_deltas);
        self.release_ended();

        // A coarser tier defers writing the histograms of its last row to their columns. That work
        // is spread over several snapshots, so do this snapshot's share.
        for tier in 1..self.tiers.len() {
            let spread_over = self.tiers[tier].snapshots_per_row.saturating_sub(1) as usize;
            let spread_over = spread_over.clamp(MIN_DEFERRAL_SNAPSHOTS, MAX_DEFERRAL_SNAPSHOTS);
            self.flush_deferred(tier, self.feed.ids.histograms.len().div_ceil(spread_over));
        }

        // If a coarser tier could not defer its histograms, this snapshot has already done a lot of
        // work. Skip compression to compensate.
        if !skips_compression {
            self.compress();
        }
        self.evict_excess_ended();
        self.expire(time);
        self.enforce_memory_limit();
        self.compact_if_sparse();
        self.timeline.forget_gaps_before(self.retained_times().map_or(time, |(oldest, _)| oldest));
    }

    /// Returns the indices in `snapshot` of the scalars that differ from their current values in
    /// the store. Refused series are left out.
    fn changed_scalars(&self, ids: &LayoutIds, snapshot: &Snapshot) -> Vec<u32> {
        let mut changed = Vec::new();
        for (index, (&id, now)) in (0..).zip(ids.scalars.iter().zip(&snapshot.columns().scalars)) {
            if self.series.values.get(id as usize).is_some_and(|last| last != now) {
                changed.push(index);
            }
        }
        changed
    }

    /// Whether the series is a counter and `value` is below its current value.
    fn is_reset(&self, id: u32, value: u64) -> bool {
        let last = self.series.values[id as usize];
        match self.series.value_types[id as usize] {
            ValueType::Counter => value < last,
            // `last` is zero if the series has no value yet.
            ValueType::FloatCounter => last != 0 && f64::from_bits(value) < f64::from_bits(last),
            _ => false,
        }
    }

    /// Makes the values of a snapshot the current ones. `changed` must include the index of every
    /// scalar that changed.
    fn set_current_values(&mut self, snapshot: &Snapshot, changed: &[u32]) {
        let columns = snapshot.columns();
        for &index in changed {
            let id = self.feed.ids.scalars[index as usize];
            let value = columns.scalars[index as usize];
            if id == REFUSED {
                continue;
            }
            if self.is_reset(id, value) {
                self.restart(id, Origin::New);
            }
            self.set_value(id, value);
        }
        self.set_current_histograms(&columns.histograms);
    }

    /// Makes the histograms of a snapshot the current ones.
    fn set_current_histograms(&mut self, histograms: &[Arc<HistogramSnapshot>]) {
        // A histogram that has not changed is the same allocation, so compare addresses.
        let address = |index: usize| Arc::as_ptr(&histograms[index]).addr() as u64;
        let differs = |&(index, id): &(usize, u32)| {
            self.series.values.get(id as usize).is_some_and(|last| *last != address(index))
        };
        let all = self.feed.ids.histograms.iter().copied().take(histograms.len()).enumerate();

        // A cache miss stalls the update of a reference count, so prefetch the counts in batches.
        for batch in Vec::from_iter(all.filter(differs)).chunks(PREFETCH_BATCH) {
            for &(index, id) in batch {
                prefetch::reference_counts(&histograms[index]);
                self.series.prefetch(id);
            }
            for last in batch.iter().filter_map(|&(_, id)| self.get(id)?.histogram.as_ref()) {
                prefetch::reference_counts(last);
            }
            for &(index, id) in batch {
                if let Some(series) = self.series.get_mut(id) {
                    series.histogram = Some(histograms[index].clone());
                    series.snapshot_index = index as u32;
                    self.set_value(id, address(index));
                }
            }
        }
    }

    /// Ends the series whose final value all tiers have stored.
    pub(super) fn release_ended(&mut self) {
        let last_snapshot = self.last_common_snapshot();
        let mut ending = std::mem::take(&mut self.series.ending);
        ending.retain(|&id| {
            let Some(series) = self.get(id).filter(|series| !series.is_live) else { return false };
            if series.last_seen > last_snapshot {
                return true;
            }
            if series.value_type == ValueType::Histogram {
                self.series.values[id as usize] = 0;
            }
            for tier in 0..self.tiers.len() {
                self.end_in_tier(tier, id);
                self.tiers[tier].edit_columns(id, |columns, _| columns.last_histogram = None);
            }
            if let Some(series) = self.series.get_mut(id) {
                series.histogram = None;
            }
            false
        });
        self.series.ending = ending;
    }
}
