//! Builds a snapshot from the updates of all threads.
//!
//! 1. Call the application's collectors.
//! 2. Lock the [`Cutter`] and take a cut, which drains the buffers of all threads into the
//!    process-wide totals.
//! 3. Update the registry's [`Layout`], which gives each series an index in the snapshot's
//!    [`Columns`], and copy the totals there.
//! 4. Unlock the cutter, let collectors amend their series, and call the gauge callbacks.
//!
//! A snapshot is incomplete if its cut timed out while a thread was inside an update or a group.

use super::callbacks::Callbacks;
use super::histograms;
use super::periodic::is_periodic_snapshot;
use super::sources::{Source, Sources};
use crate::logging::{Level, log_message};
use crate::peaks::HistogramPeaks;
use crate::registry::idle::count_or_value;
use crate::registry::layout::current_layout;
use crate::registry::slowest::DrainedOperations;
use crate::registry::values_after_cut::{Amender, Amendments};
use crate::registry::{Callback, Registry, Rejected, idle};
use crate::time::engine_clock::{Clock, Moment};
use crate::{Definition, Error, Kind, Snapshot};
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_kernel::cut::{Cut, Cutter};
use tachometer_kernel::{locks, statistic};
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::external::{StoreIndex, StoreReader};
use tachometer_model::layout::{Labels, Layout, ValueSource};
use tachometer_model::snapshot::columns::{Columns, Demand};
use tachometer_model::snapshot::straggler::stragglers_of;
use tachometer_model::snapshot::{Header, SnapshotExt as _};

/// Builds the successive snapshots of a registry.
#[derive(Debug)]
pub(super) struct SnapshotBuilder {
    pub(super) registry: Registry,
    pub(super) callbacks: Callbacks,
    pub(super) constant_labels: Labels,
    pub(super) cut_timeout: Duration,
    /// When the engine was started.
    pub(super) started: Moment,
    /// The layout of the latest snapshot.
    pub(super) layout: Option<Arc<Layout>>,
    pub(super) sources: Sources,
    /// The last complete snapshot, which may be from the registry's previous engine.
    pub(super) last_complete: Option<Arc<Snapshot>>,
    /// The complete snapshot before `last_complete`. If no reader still holds it, its columns are
    /// reused for the next snapshot.
    pub(super) spare: Option<Arc<Snapshot>>,
    /// Whether the layout and histograms of `last_complete` have already been copied into `spare`.
    pub(super) is_spare_current: bool,
    /// Whether snapshots include the increase of each histogram. Set once there is a subscriber.
    pub(super) tracks_increases: bool,
    /// Records what encoders have read from earlier snapshots, so that the same data can be
    /// precomputed for later ones.
    pub(super) demand: Arc<Demand>,
    pub(super) peaks: HistogramPeaks,
}

/// A snapshot, with statistics on how it was built.
pub(super) struct BuiltSnapshot {
    pub(super) snapshot: Arc<Snapshot>,
    pub(super) cut: Cut,
    /// The number of application callbacks that panicked.
    pub(super) panics: u64,
}

impl SnapshotBuilder {
    /// Builds the snapshot that follows `last`.
    pub(super) fn build(&mut self, clock: &dyn Clock, last: &Snapshot) -> BuiltSnapshot {
        let collector_panics = self.callbacks.run_collectors(self.registry.inner.collectors());
        if let Some(heartbeat) = &self.callbacks.heartbeat {
            let count = self.registry.inner.lock().changed_series_count(last.columns().layout.id);
            heartbeat.expect_series(last.len().max(count.unwrap_or(0)));
        }
        let mut columns = self.copy_last_columns();

        let mut cutter = locks::cutter();
        let registry = self.registry.inner.clone();
        let slowest_tables = registry.lock().slowest.list_and_prune();
        let external_operations = std::mem::take(&mut registry.lock().external_operations);
        let moment = clock.now();
        let slowest = DrainedOperations::from_tables(&slowest_tables);
        let ended_count = registry.ended_count();
        registry.begin_snapshot();
        registry.hide_new_gauges();
        let cut = locks::cut(&mut cutter, self.cut_timeout);

        // `ended_count` registrations ended before the cut. Their series now have their final
        // values, unless a thread is stuck in an update. In that case, leave all of them to a later
        // snapshot.
        let ended_count = if cut.is_settled() { ended_count } else { 0 };
        // Update the series that were reset, registered again or merged, before reading any totals.
        registry.apply_resumption_rules(ended_count, &cutter, last.columns());
        registry.start_copied_counters(&cutter);
        registry.merge_ended(ended_count, &mut cutter);
        if cut.is_complete() {
            registry.balance_overflows(&mut cutter);
        }

        // A histogram's first duration changes its unit, which the layout must reflect.
        registry.find_first_durations(|slot| count_or_value(&cutter, slot, Kind::Histogram) > 0);
        let last_time = if last.generation() == 0 { self.started.unix } else { last.moment().unix };
        let empty = Snapshot::none(moment);
        let last_complete = self.last_complete.as_deref().unwrap_or(&empty);
        // If the clock stepped back, rebuild the layout so that no series starts in the future.
        let reusable = if last_time <= moment.unix { self.layout.as_ref() } else { None };
        let previous = self.layout.as_ref().unwrap_or(&last_complete.columns().layout);
        let created_at = last_time.min(moment.unix);
        self.peaks.register_gauges(&registry, previous.id, &cutter);
        registry.show_late_gauges_with_values(&cutter);
        let layout =
            current_layout(&registry, reusable, &self.constant_labels, previous, created_at);
        registry.stop_hiding_gauges();
        self.sources.set_layout(&layout);

        let callbacks = self.read_totals(&mut cutter, moment, last_complete, &mut columns);
        if self.layout.as_ref().is_none_or(|last| last.id != layout.id) {
            layout.keep_first_readings(&columns);
        }
        self.expire_idle_series(&mut cutter, &cut, moment.elapsed);
        let (rejected, rejection_errors) = self.describe_rejected(&cutter);
        registry.keep_final_values(ended_count, &columns);
        let removed = registry.remove_ended(ended_count);
        drop(cutter);
        // No slot of the layout can be reused while `removed` exists.
        let collector_panics = collector_panics + self.amend(&mut columns);
        // Drop the removed series outside the lock: the destructors of their callbacks may use the
        // registry.
        drop(removed);

        let header = Header {
            generation: last.generation() + 1,
            moment,
            straggler_count: cut.stragglers,
            deferred: cut.deferred,
            stragglers: stragglers_of(&cut, moment.elapsed, last.stragglers()),
            slowest: slowest.resolve(&layout, moment.unix, external_operations),
            rejected,
            rejection_errors,
        };
        let panics = self.read_gauges(&mut columns, callbacks);
        let earlier = self.last_complete.as_deref().map(Snapshot::columns);
        self.peaks.update(&mut columns, earlier, moment.elapsed);
        columns.demand = self.demand.clone();
        // Precompute what encoders need only for a requested snapshot, because most periodic
        // snapshots are never encoded.
        if !is_periodic_snapshot() {
            columns.precompute_for_encoders();
        }

        let snapshot = Arc::new(Snapshot::new(header, columns));
        self.layout = Some(layout);
        if cut.is_complete() {
            // This is now the last complete snapshot, and no index has been reassigned since.
            self.spare = self.last_complete.replace(snapshot.clone());
            self.sources.reassigned = Some(Vec::new());
        }
        BuiltSnapshot { snapshot, cut, panics: panics + collector_panics }
    }

    /// Lets collectors [amend](crate::registry::values_after_cut) `columns`, and returns how many panicked.
    /// The caller must not hold any process-wide lock.
    fn amend(&self, columns: &mut Columns) -> u64 {
        let amenders = std::mem::take(&mut self.registry.inner.lock().amenders);
        let (mut amendments, mut changed, mut panics) = (Amendments::default(), Vec::new(), 0);
        for Amender(amend) in amenders {
            panics += u64::from(catch_unwind(AssertUnwindSafe(|| amend(&mut amendments))).is_err());
            for (slot, value) in amendments.0.drain(..) {
                if let Some(index) = self.sources.scalar_of(slot as usize)
                    && std::mem::replace(&mut columns.scalars[index], value) != value
                {
                    changed.push(slot);
                }
            }
        }
        // The columns will be reused, and a gauge may have its old value again by the next cut.
        if !changed.is_empty() {
            locks::cutter().invalidate(changed);
        }
        panics
    }

    /// Returns a copy of the columns of `last_complete`, in the memory of `spare` if possible.
    fn copy_last_columns(&mut self) -> Columns {
        let spare = self.spare.take().and_then(Arc::into_inner);
        let is_spare_current = std::mem::take(&mut self.is_spare_current) && spare.is_some();
        let mut columns =
            spare.map_or_else(Columns::default, |mut spare| std::mem::take(spare.columns_mut()));
        if !is_spare_current && let Some(last_complete) = &self.last_complete {
            columns.catch_up(last_complete.columns());
        }
        columns
    }

    /// Brings the histograms of the spare snapshot up to date, unless a reader still holds that
    /// snapshot. This frees the old bucket counts that only the spare still refers to.
    pub(super) fn release_old_counts(&mut self) {
        if let Some(spare) = self.spare.as_mut().and_then(Arc::get_mut)
            && let Some(last_complete) = &self.last_complete
        {
            spare.columns_mut().catch_up(last_complete.columns());
            self.is_spare_current = true;
        }
    }

    /// Copies this registry's totals from the cutter into `columns`, which must match
    /// `last_complete`. Returns the gauge callbacks to call, with their scalar indices.
    fn read_totals(
        &self,
        cutter: &mut Cutter,
        moment: Moment,
        last_complete: &Snapshot,
        columns: &mut Columns,
    ) -> Vec<(usize, Callback)> {
        let sources = &self.sources;
        let layout = &sources.layout;
        let mut externals = StoreReader::default();
        histograms::adapt_to_layout(sources, columns);
        let mut increases =
            self.tracks_increases.then_some(std::mem::take(&mut columns.bucket_deltas));
        if let Some(increases) = &mut increases {
            increases.reset(layout.histograms, &last_complete.columns().bucket_deltas);
        }
        let omitted = self.registry.inner.lock().omitted.prune_and_copy();
        let now = moment.unix;
        histograms::read(
            sources,
            cutter,
            &mut externals,
            &omitted,
            now,
            columns,
            increases.as_mut(),
        );
        columns.bucket_deltas = increases.unwrap_or_default();

        sources.read_slots(cutter, columns.cut_number, &mut columns.scalars);
        let mut callbacks = Vec::new();
        for (index, Source { family, source }) in &sources.individual_scalars {
            let definition = &layout.families[*family as usize].definition;
            columns.scalars[*index] = match source {
                ValueSource::Process(counter) => statistic(*counter),
                ValueSource::State(slot, state) => {
                    f64::from(cutter.scalar(*slot) == u64::from(*state)).to_bits()
                }
                ValueSource::Scalar(slot) => cutter.scalar(*slot),
                ValueSource::Integer { slot, is_signed } => {
                    let bits = cutter.scalar(*slot);
                    (if *is_signed { bits as i64 as f64 } else { bits as f64 }).to_bits()
                }
                ValueSource::Summary(series, part) => {
                    definition.bits_of(series.read(*part, cutter, moment.elapsed))
                }
                ValueSource::One => 1f64.to_bits(),
                ValueSource::Callback(read) => {
                    callbacks.push((*index, Callback::Gauge(definition.clone(), read.clone())));
                    // A placeholder, until `read_gauges` stores the value.
                    0
                }
                ValueSource::External(external) => match external.index {
                    StoreIndex::Scalar(external_index) => {
                        let value = externals.values(external).scalars[external_index];
                        warn_if_truncated(definition, value);
                        definition.bits_of(value)
                    }
                    StoreIndex::Histogram(_) => continue,
                },
                ValueSource::Histogram(_)
                | ValueSource::Pair(_)
                | ValueSource::Buckets { .. }
                | ValueSource::Resumed(_) => continue,
            };
        }
        columns.layout = layout.clone();
        columns.cut_number = cutter.cuts();
        callbacks
    }

    fn expire_idle_series(&self, cutter: &mut Cutter, cut: &Cut, now: Duration) {
        let cutter = RefCell::new(cutter);
        self.registry.inner.expire(&idle::SweepContext {
            now,
            is_settled: cut.is_settled(),
            read_total: &|slot, kind| count_or_value(&cutter.borrow(), slot, kind),
            take_extremes: &|slot| cutter.borrow_mut().take_extremes(slot),
            peak_window: self.peaks.window(),
        });
    }

    /// Calls the gauge callbacks, stores each value at its index in the scalars of `columns`, and
    /// returns how many callbacks panicked. The caller must not hold any process-wide lock.
    fn read_gauges(&mut self, columns: &mut Columns, gauges: Vec<(usize, Callback)>) -> u64 {
        let (indices, gauges): (Vec<_>, Vec<_>) = gauges.into_iter().unzip();
        let results = self.callbacks.read_gauges(gauges);
        for (index, value) in indices.into_iter().zip(results.values) {
            columns.scalars[index] = value.to_bits();
        }
        results.panics
    }

    /// Describes the `static` handles that could not be registered. Returns the name and update
    /// count of each handle, and a parallel list of the errors.
    fn describe_rejected(&self, cutter: &Cutter) -> (Vec<(String, u64)>, Vec<Error>) {
        let tables = self.registry.inner.lock();
        let describe = |handle: &Rejected| {
            ((handle.name.clone(), rejected_updates(cutter, handle)), handle.error.clone())
        };
        tables.rejected.iter().map(describe).unzip()
    }
}

/// Logs a warning, once in the process, if the metric `definition` cannot hold the fraction of
/// the external `value`.
fn warn_if_truncated(definition: &Definition, value: f64) {
    static WARNED: AtomicBool = AtomicBool::new(false);
    let is_integer = definition.kind == Kind::Counter && definition.unit.divisor() == 1;
    // Relaxed: the flag publishes no other data.
    if is_integer && value.fract() > 0.0 && !WARNED.swap(true, Ordering::Relaxed) {
        let message = format!(
            "{} is registered as a counter of integers, so a collected series with the value \
             {value} is exported without its fraction; register a float counter, or rename one",
            definition.name
        );
        log_message(Level::Warn, message);
    }
}

/// Returns the number of updates made through a rejected handle, across all of its series. This is
/// zero for metrics that can decrease, whose value is unrelated to the number of updates.
fn rejected_updates(cutter: &Cutter, rejected: &Rejected) -> u64 {
    let Rejected { slots, kind, .. } = rejected;
    match slots.range() {
        _ if matches!(kind, Kind::Gauge | Kind::StateSet | Kind::UpDownCounter) => 0,
        Some(range) => (0..range.len)
            .map(|index| count_or_value(cutter, range.slot + index, *kind))
            .fold(0, u64::wrapping_add),
        None => count_or_value(cutter, slots.slot(), *kind),
    }
}
