//! Checks after each snapshot whether the engine has reached a limit or lost data, and reports that
//! as a [condition](crate::degraded).

use crate::budget::cpu;
use crate::degraded::{Condition, Conditions, Part};
use crate::logging::{Level, log_message};
use crate::{Registry, Snapshot, Value};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_kernel::{Statistic, refs, statistic};
use tachometer_model::snapshot::straggler::delay_message;
use tachometer_model::snapshot::{REJECTED_RECORDS, SnapshotExt as _};

/// The counter of updates that adapters could not record unchanged, with the labels `facade` and
/// `reason`. `facade` names the adapter. Monitoring is degraded while the counter increases.
pub const ADAPTER_REFUSALS: &str = "tachometer_facade_refused_total";

/// A snapshot with up to this many series is cheap to search for [`FullFamilies`].
const SMALL_SNAPSHOT_SERIES: usize = 10_000;
/// The minimum time between two searches for full families, unless the snapshot is small.
const SEARCH_PERIOD: Duration = Duration::from_secs(10);

/// One condition for each way in which an engine can lose data or fall behind.
#[derive(Debug)]
pub(super) struct Losses {
    /// Raised while snapshots are delayed by a thread that is stuck in an update or a group.
    stragglers: Condition,
    rejected_registrations: Condition,
    throttling: Condition,
    callback_panics: Condition,
    adapter_refusals: Condition,
    lost_observations_counter: StatisticWatch,
    lost_observations: Condition,
    dropped_exemplars_counter: StatisticWatch,
    dropped_exemplars: Condition,
    full_families: FullFamilies,
}

/// Detects increases of a process-wide counter.
#[derive(Debug)]
struct StatisticWatch {
    counter: Statistic,
    last_value: u64,
}

impl StatisticWatch {
    fn new(counter: Statistic) -> StatisticWatch {
        StatisticWatch { counter, last_value: statistic(counter) }
    }

    /// Returns whether the counter has increased since the previous call.
    fn has_increased(&mut self) -> bool {
        let value = statistic(self.counter);
        std::mem::replace(&mut self.last_value, value) != value
    }
}

impl Losses {
    pub(super) fn new(conditions: &Arc<Conditions>) -> Losses {
        let condition = |recovery: &str| conditions.add(Part::Engine, recovery.to_owned());
        Losses {
            stragglers: condition("threads no longer delay snapshots"),
            rejected_registrations: condition("metric registrations are no longer refused"),
            throttling: condition("monitoring is within its CPU budget again"),
            callback_panics: condition("metric callbacks no longer panic"),
            adapter_refusals: condition("adapters record all updates again"),
            lost_observations_counter: StatisticWatch::new(Statistic::LostRecords),
            lost_observations: condition("histogram observations are no longer lost"),
            dropped_exemplars_counter: StatisticWatch::new(Statistic::DroppedExemplars),
            dropped_exemplars: condition("exemplars are no longer dropped"),
            full_families: FullFamilies {
                overflows: StatisticWatch::new(Statistic::OverflowSeries),
                // Families may have filled up before the engine started.
                pending_searches: 1,
                last_search: None,
                counts: BTreeMap::new(),
                condition: condition("new label values no longer overflow their family"),
                refusals: condition("families no longer drop gauges or totals"),
            },
        }
    }

    /// Checks the limits after `snapshot`. `last` is the previous snapshot, and `panics` is the
    /// number of callbacks that panicked.
    pub(super) fn check(
        &mut self,
        registry: &Registry,
        snapshot: &Snapshot,
        last: &Snapshot,
        interval: Duration,
        panics: u64,
    ) {
        match delay_message(snapshot, interval) {
            Some(description) => self.stragglers.raise(Level::Warn, description),
            None => self.stragglers.clear(),
        }
        match snapshot.rejected_records() {
            [] => self.rejected_registrations.clear(),
            rejected => self.rejected_registrations.raise_without_logging(format!(
                "metrics could not be registered, and their updates are only counted in \
                 {REJECTED_RECORDS}: {}",
                format_names(rejected.iter().map(|(name, _)| name.as_str()))
            )),
        }
        if let Some(description) = cpu::describe_throttling() {
            self.throttling.occurred(Level::Warn, description);
        }
        if panics > 0 {
            let description = "a metric callback panicked, so its values are missing; see the panic \
                        message and tachometer_callback_panics_total";
            self.callback_panics.occurred(Level::Error, description);
        }
        if self.lost_observations_counter.has_increased() {
            let description = "histogram observations are lost because the system has no memory for \
                        their buckets; see tachometer_lost_records_total";
            self.lost_observations.occurred(Level::Error, description);
        }
        if self.dropped_exemplars_counter.has_increased() {
            let description = "exemplars are dropped because a thread has no storage for them; see \
                        tachometer_dropped_exemplars_total";
            self.dropped_exemplars.occurred(Level::Warn, description);
        }
        if let Some(description) = adapter_refusal(snapshot, last) {
            self.adapter_refusals.occurred(Level::Warn, description);
        }
        self.full_families.check(registry, snapshot);
        log_shared_counts();
    }
}

/// Logs once that a thread has had no capacity to count a reference. That loses only time, so it
/// is no degradation.
fn log_shared_counts() {
    // Relaxed: the flag publishes no other data.
    static HAS_LOGGED: AtomicBool = AtomicBool::new(false);
    if refs::has_overflowed() && !HAS_LOGGED.swap(true, Ordering::Relaxed) {
        let message = "a thread has owned timers or requests open for hundreds of series at once, so \
                       some of them use a count that threads share; that is slower, but loses nothing";
        log_message(Level::Info, message);
    }
}

/// Describes what an adapter has refused since the `last` snapshot, if anything.
fn adapter_refusal(snapshot: &Snapshot, last: &Snapshot) -> Option<String> {
    let count = |value| if let Some(Value::Counter(count)) = value { count } else { 0 };
    let mut refusals = snapshot.select(ADAPTER_REFUSALS, &[]);
    let increased = refusals
        .find(|series| count(Some(series.value)) > count(last.value_of_same_series(series)))?;
    let description = match increased.label("reason")? {
        "limit" => {
            "has reached a metric's limit, so further series are dropped or merged into \
             overflow=\"true\"; raise the `family_limit` setting or the adapter's own `limit`"
        }
        "conflict" => "drops the updates of a metric whose name has another type or definition",
        _ => "drops values that their metric cannot hold, such as NaN",
    };
    let adapter = increased.label("facade")?;
    Some(format!("the `{adapter}` adapter {description}; see {ADAPTER_REFUSALS}"))
}

/// Finds the families of this engine that are full. Such a family sends the updates of new label
/// values to its overflow series, which has the label `overflow="true"`.
///
/// The counter of those updates is process-wide and does not identify the family. When it
/// increases, the snapshot is searched for overflow series that have changed.
#[derive(Debug)]
struct FullFamilies {
    overflows: StatisticWatch,
    /// The number of further snapshots to search for overflow series.
    pending_searches: u8,
    /// When the last search ran, on the engine's monotonic clock.
    last_search: Option<Duration>,
    /// The sum over the overflow series of each family at the last search.
    counts: BTreeMap<String, u64>,
    condition: Condition,
    /// Raised for gauges and totals, which have no overflow series.
    refusals: Condition,
}

impl FullFamilies {
    fn check(&mut self, registry: &Registry, snapshot: &Snapshot) {
        if self.overflows.has_increased() {
            // An update that was counted during this snapshot appears only in the next one, so
            // search twice.
            self.pending_searches = 2;
        }
        let now = snapshot.elapsed();
        let searched_recently =
            self.last_search.is_some_and(|last| now.saturating_sub(last) < SEARCH_PERIOD);
        if self.pending_searches == 0
            || self.overflows.last_value == 0
            || searched_recently && snapshot.len() > SMALL_SNAPSHOT_SERIES
        {
            return;
        }
        self.pending_searches -= 1;
        self.last_search = Some(now);

        let refusing = registry.inner.take_refusing_families();
        if !refusing.is_empty() {
            let description = format!(
                "the gauges or totals of new label values are dropped from {}: the family or the \
                 process has reached its limit of series, or a value is too long; raise the \
                 `family_limit` setting or the family's own `limit`, or remove unused series",
                format_names(refusing.iter().map(String::as_str))
            );
            self.refusals.occurred(Level::Warn, description);
        }

        let last_counts = std::mem::take(&mut self.counts);
        for (definition, series) in snapshot.columns().layout.series() {
            if series.labels.get("overflow") != Some("true") {
                continue;
            }
            let count = match snapshot.value(definition, series) {
                Value::Counter(count) => count,
                Value::Histogram(histogram) => histogram.count(),
                // For other kinds an update may leave the value unchanged, so use the process-wide
                // counter instead. Any overflow in the process then counts as a change.
                _ => self.overflows.last_value,
            };
            let sum = self.counts.entry(definition.name.clone()).or_default();
            *sum = sum.wrapping_add(count);
        }

        let changed = self.counts.iter().filter(|(name, sum)| last_counts.get(*name) != Some(sum));
        let names = format_names(changed.map(|(name, _)| name.as_str()));
        if !names.is_empty() {
            // Search again, because updates through a handle to an overflow series do not increment
            // the process-wide counter.
            self.pending_searches = self.pending_searches.max(1);
            let description = format!(
                "new label values are merged into the series overflow=\"true\" of {names}: the \
                 family or the process has reached its limit of series, or a value is too long; \
                 raise the `family_limit` setting or the family's own `limit`, or set `expire_after`"
            );
            self.condition.occurred(Level::Warn, description);
        }
    }
}

/// Lists the first five `names` and counts the rest, as in `a, b, c, d, e and 2 more`.
pub(super) fn format_names<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names = Vec::from_iter(names);
    let (first, rest) = names.split_at(names.len().min(5));
    let first = first.join(", ");
    match rest.len() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
