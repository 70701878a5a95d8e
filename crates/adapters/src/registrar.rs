//! Translates the names, labels and values of other libraries into those of the engine. The rules
//! are in the documentation of `crate::metrics`. There is one more rule: if a histogram has no unit
//! and its name ends in `_count`, `_sum` or `_bucket`, the name gets the suffix `_values`.

#![cfg_attr(
    not(all(feature = "metrics", feature = "opentelemetry", feature = "tracing")),
    allow(dead_code, reason = "each adapter uses a part")
)]

mod conversion;
mod limit;
mod refusals;
mod rounding;
pub(crate) mod sanitize;

pub(crate) use conversion::Conversion;
pub(crate) use limit::BeyondLimit;
pub(crate) use refusals::RefusalCounters;
pub(crate) use rounding::Rounding;

use limit::{CountedSeries, MetricSeries};
use sanitize::{
    exporter_name, fingerprint, sanitize_labels, sanitize_metric_name, strip_unit_suffix,
};
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tachometer_engine::adapter::{
    GaugeChange, Lease, OmittedValues, SlotGuard, chosen_family_limit, register_slot,
    scope_without_overridden, shared, unbind,
};
use tachometer_engine::columns::is_histogram;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::external::is_process_metric;
use tachometer_engine::limits::{DEFAULT_FAMILY_LIMIT, MAX_HELP_BYTES, MAX_NAME_BYTES};
use tachometer_engine::naming::check_buckets;
use tachometer_engine::runtime::is_registered;
use tachometer_engine::{
    Buckets, Counter, Definition, Error, FloatCounter, FloatHistogram, Gauge, Histogram, Kind,
    Precision, Registry, Summary, Unit, UpDownCounter, WeakRegistry,
};
use tachometer_support::input::text::truncate;
use tachometer_support::sync::ForkLock;

/// One of tachometer's own metric types, into which an adapter records.
pub(crate) trait NativeMetric: Sized + 'static {
    const KIND: Kind;

    /// Converts a series' slot, which is its storage in the engine, to a typed handle.
    fn from_slot(slot: SlotGuard) -> Option<Self>;
}

/// Implements `NativeMetric` for each `$metric`. `$convert` is the method of `SlotGuard` that
/// returns a handle of that type.
macro_rules! impl_native_metric {
    ($($metric:ident $convert:ident,)*) => { $(
        impl NativeMetric for $metric {
            const KIND: Kind = Kind::$metric;

            fn from_slot(slot: SlotGuard) -> Option<Self> {
                slot.$convert()
            }
        }
    )* };
}
impl_native_metric! {
    Counter into_handle, UpDownCounter into_handle, Gauge into_handle, Histogram into_handle,
    FloatCounter into_float_counter, FloatHistogram into_float_histogram,
}

impl NativeMetric for Summary {
    const KIND: Kind = Kind::Summary;

    /// Only a lease records in the summaries of an adapter.
    fn from_slot(_: SlotGuard) -> Option<Self> {
        None
    }
}

/// Registers the series of one adapter, given their names and labels in the other library.
#[derive(Debug)]
pub(crate) struct Registrar {
    /// Weak to avoid a cycle: the registry owns the collectors of observable instruments, which own
    /// the `Registrar`.
    pub(crate) registry: WeakRegistry,
    /// The labels of the registry's scope.
    scope: Labels,
    /// The maximum number of series per metric, or [`UNSET_LIMIT`] to use the registry's setting.
    limit: AtomicUsize,
    /// Whether names are sanitized by [`exporter_name`]. If so, two names that are equal after
    /// sanitizing refer to one metric.
    uses_exporter_names: AtomicBool,
    /// Whether names are case-insensitive, as in OpenTelemetry.
    ignores_case: bool,
    pub(crate) refused: RefusalCounters,
    /// Has the series that takes the updates which are [dropped](BeyondLimit::Drop).
    unexported: Registry,
    /// Shared by all instances of the adapter in one scope of the registry, so that they agree on
    /// names and count the same series.
    table: Arc<ForkLock<Table>>,
}

/// The value of `Registrar::limit` until a limit is set.
const UNSET_LIMIT: usize = usize::MAX;

/// The descriptions, metrics and series of an adapter. Metric names in the keys of the maps have
/// been normalized by [`Registrar::normalized_name`].
#[derive(Debug, Default)]
struct Table {
    /// The bucket bounds that were requested for each histogram, in the exported unit.
    bounds: HashMap<String, Vec<f64>>,
    descriptions: HashMap<(Kind, String), Description>,
    /// The metrics in use.
    metrics: HashMap<String, MetricInfo>,
    /// The exported names that are in use.
    exported_names: HashSet<String>,
    /// The label sets of each metric that count towards the metric's series limit.
    series: HashMap<String, MetricSeries>,
}

/// What the application has declared about a metric before using it.
#[derive(Clone, Debug, Default)]
struct Description {
    help: String,
    conversion: Option<Conversion>,
}

/// Sanitized label names and values, sorted by name. See [`Registrar::sanitized_labels`].
pub(crate) type Labels = Vec<(String, String)>;
type LabelSlice = [(String, String)];

/// How many cache entries a series may take on average. One series can have several entries, which
/// differ in label order or in labels with empty values.
const CACHE_ENTRIES_PER_SERIES: usize = 8;

/// How a metric is registered in the engine.
#[derive(Clone, Debug)]
struct MetricInfo {
    /// The name under which the metric is exported.
    exported_name: String,
    help: String,
    kind: Kind,
    conversion: Conversion,
    buckets: Buckets,
}

/// A series that was found or created.
#[derive(Clone, Debug)]
pub(crate) struct ResolvedSeries<M> {
    pub(crate) metric: M,
    pub(crate) slot: SlotGuard,
    pub(crate) rounding: &'static Rounding,
    /// Counts the values that a histogram's buckets cannot hold, from the first such value on.
    pub(crate) omitted: OnceLock<Option<OmittedValues>>,
    /// Whether this is the series that all label sets [beyond the metric's limit](BeyondLimit)
    /// share. It must not be cached, because it does not belong to one label set.
    pub(crate) is_overflow: bool,
    /// Whether this lookup created the series.
    is_new: bool,
}

impl Registrar {
    /// Creates the state of one adapter. `adapter` is the adapter's name, such as `metrics` or
    /// `opentelemetry`.
    pub(crate) fn new(registry: &Registry, adapter: &'static str) -> Result<Registrar, Error> {
        let (table, registry) = &shared(registry, adapter, |_| ForkLock::default());
        Ok(Registrar {
            registry: registry.downgrade(),
            scope: registry.constant_labels().to_vec(),
            limit: AtomicUsize::new(UNSET_LIMIT),
            uses_exporter_names: AtomicBool::new(false),
            ignores_case: adapter == "opentelemetry",
            refused: RefusalCounters::new(registry, adapter)?,
            unexported: Registry::new(),
            table: Arc::clone(table),
        })
    }

    pub(crate) fn set_limit(&self, series: usize) {
        // All accesses are relaxed, because the limit synchronizes no other data.
        self.limit.store(series.min(UNSET_LIMIT - 1), Ordering::Relaxed);
    }

    pub(crate) fn limit(&self) -> usize {
        self.chosen_limit().unwrap_or(DEFAULT_FAMILY_LIMIT)
    }

    fn chosen_limit(&self) -> Option<usize> {
        match self.limit.load(Ordering::Relaxed) {
            UNSET_LIMIT => self.registry.upgrade().as_ref().and_then(chosen_family_limit),
            limit => Some(limit),
        }
    }

    /// Gives metrics the names that `metrics-exporter-prometheus` gives them.
    pub(crate) fn enable_exporter_names(&self) {
        // All accesses are relaxed, because the flag synchronizes no other data.
        self.uses_exporter_names.store(true, Ordering::Relaxed);
    }

    fn uses_exporter_names(&self) -> bool {
        self.uses_exporter_names.load(Ordering::Relaxed)
    }

    /// Whether `resolved` may be added to a per-metric cache that already has `entries` entries.
    pub(crate) fn may_cache<M>(&self, resolved: &ResolvedSeries<M>, entries: usize) -> bool {
        !resolved.is_overflow
            && (resolved.is_new || entries < self.limit().saturating_mul(CACHE_ENTRIES_PER_SERIES))
    }

    /// Normalizes `name`, so that all names that refer to one metric give the same result. The
    /// result is the metric's key in the maps of `Table`.
    pub(crate) fn normalized_name(&self, name: &str) -> String {
        if self.ignores_case {
            name.to_ascii_lowercase()
        } else if self.uses_exporter_names() {
            exporter_name(name)
        } else {
            name.to_owned()
        }
    }

    /// Returns the sanitized labels that identify a series in this scope.
    ///
    /// A label is left out if the scope has the same name and value. A label with a different value
    /// is kept, and overrides the scope's label.
    pub(crate) fn sanitized_labels<'a>(
        &self,
        kind: Kind,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Labels {
        let mut labels = sanitize_labels(kind, labels);
        labels.retain(|label| !self.scope.contains(label));
        labels
    }

    /// Whether `name` is a standard `process_*` metric that is already registered, but not by this
    /// adapter.
    pub(crate) fn is_duplicate_process_metric(&self, name: &str) -> bool {
        let name = sanitize_metric_name(name);
        is_process_metric(&name)
            && !self.table.lock().exported_names.contains(&name)
            && self.registry.upgrade().is_some_and(|registry| is_registered(&registry, &name))
    }

    /// Stores the description of a metric, to be applied when the metric is first used. Returns
    /// whether the metric is in use already.
    pub(crate) fn describe(
        &self,
        kind: Kind,
        name: &str,
        help: &str,
        conversion: Option<Conversion>,
    ) -> bool {
        let description =
            Description { help: truncate(help, MAX_HELP_BYTES).to_owned(), conversion };
        let (key, mut table) = (self.normalized_name(name), self.table.lock());
        let is_in_use = table.metrics.contains_key(&key);
        table.descriptions.insert((kind, key), description);
        is_in_use
    }

    /// Stores the bucket bounds of a histogram, to be applied when the histogram is first used.
    /// `bounds` are in the caller's unit, which `conversion` describes.
    pub(crate) fn set_bounds(&self, name: &str, bounds: &[f64], conversion: Conversion) {
        let exported = bounds.iter().map(|bound| conversion.to_exported_bound(*bound)).collect();
        self.table.lock().bounds.insert(self.normalized_name(name), exported);
    }

    /// Whether [`Registrar::describe`] was called for a metric.
    pub(crate) fn is_described(&self, kind: Kind, name: &str) -> bool {
        self.table.lock().descriptions.contains_key(&(kind, self.normalized_name(name)))
    }

    /// Returns the series of `name` and `labels`, and creates it if it is new. Returns `None` if
    /// the name is registered with another type, or cannot be registered.
    ///
    /// `kept` are those of `labels` that have few values, and so stay in an overflow series.
    pub(crate) fn find_or_register<'a, M: NativeMetric>(
        &self,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        kept: &[(&str, &str)],
        beyond_limit: BeyondLimit,
    ) -> Option<ResolvedSeries<M>> {
        let ResolvedSeries { metric: (), slot, rounding, omitted, is_overflow, is_new } =
            self.find_or_register_slot(M::KIND, name, labels, kept, None, beyond_limit)?;
        let metric = M::from_slot(slot.clone())?;
        Some(ResolvedSeries { metric, slot, rounding, omitted, is_overflow, is_new })
    }

    /// Like `find_or_register`, but returns only the series' slot (its storage in the engine),
    /// without a typed handle. `bounds` is set only for a float histogram or a summary.
    pub(crate) fn find_or_register_slot<'a>(
        &self,
        kind: Kind,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        kept: &[(&str, &str)],
        bounds: Option<Buckets>,
        beyond_limit: BeyondLimit,
    ) -> Option<ResolvedSeries<()>> {
        let registry = self.registry.upgrade()?;
        let key = self.normalized_name(name);
        let name = if self.uses_exporter_names() { &key } else { name };
        let mut table = self.table.lock();
        let info = table.find_or_derive(kind, name, &key)?;
        let labels = self.sanitized_labels(kind, labels);
        let (series, no_series) = (table.series.get(&key), MetricSeries::default());
        let is_overflow =
            series.unwrap_or(&no_series).is_beyond(self.chosen_limit(), &labels, beyond_limit);

        let register = |labels: &LabelSlice| {
            let unit = if kind == Kind::Histogram { info.conversion.unit } else { Unit::None };
            let scope = scope_without_overridden(&registry, labels);
            let buckets = bounds.unwrap_or(info.buckets);
            let builder = scope.metric(&info.exported_name, &info.help).unit(unit).buckets(buckets);
            let builder =
                labels.iter().fold(builder, |builder, (key, value)| builder.label(key, value));
            register_slot(builder, kind)
        };
        let slot = match beyond_limit {
            _ if !is_overflow => register(&labels),
            BeyondLimit::Drop => register_slot(self.unexported.metric("dropped", ""), kind),
            BeyondLimit::Overflow => {
                let kept = self.sanitized_labels(kind, kept.iter().copied());
                register(&table.series.entry(key.clone()).or_default().overflow_labels(kept))
            }
        };
        let slot = slot.ok()?;

        let rounding = Rounding::of(slot.definition(), table.keep(key.clone(), info));
        self.refused.limit.add(is_overflow.into());
        let is_new = !is_overflow && self.count_series(&mut table, key, labels, &slot);
        let omitted = OnceLock::new();
        Some(ResolvedSeries { metric: (), slot, rounding, omitted, is_overflow, is_new })
    }

    /// Applies `change` to the [balance](limit) of a label set. Returns `false` instead if the label
    /// set is not beyond the limit, so that the change belongs in its own series.
    pub(crate) fn change_balance<'a>(
        &self,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        beyond_limit: BeyondLimit,
        change: GaugeChange,
    ) -> bool {
        let (key, labels) =
            (self.normalized_name(name), self.sanitized_labels(Kind::Gauge, labels));
        let mut table = self.table.lock();
        let series = table.series.entry(key).or_default();
        let is_beyond = series.is_beyond(self.chosen_limit(), &labels, beyond_limit);
        if is_beyond {
            series.change_balance(&labels, change);
        }
        is_beyond
    }

    /// Counts a series towards the limit of the metric `key`. Returns `false` if it is counted
    /// already, or has just been unregistered.
    fn count_series(
        &self,
        table: &mut Table,
        key: String,
        labels: Labels,
        guard: &SlotGuard,
    ) -> bool {
        let (series, slot) = (table.series.entry(key.clone()).or_default(), guard.slot());
        if series.has_slot(&labels, slot) {
            return false;
        }
        let labels: Arc<LabelSlice> = labels.into();
        let (table, ended_labels) = (Arc::downgrade(&self.table), labels.clone());
        let name = key.clone();
        // The metric keeps its name and unit, which handles that outlive the series rely on.
        let watch = guard.on_unregister(move || {
            if let Some(table) = table.upgrade()
                && let Some(series) = table.lock().series.get_mut(&key)
                && series.has_slot(&ended_labels, slot)
            {
                series.remove(&ended_labels);
            }
        });
        let Some(watch) = watch else { return false };
        let balance = series.take_balance(&labels);
        if balance != 0.0 && guard.definition().kind == Kind::Gauge {
            Lease::new(guard).change_gauge(GaugeChange::Add(balance));
        }
        series.remove(&labels);
        series.size.add(&labels);
        series.by_labels.insert(labels, CountedSeries { slot, _watch: watch });
        let mut all_labels = series.by_labels.keys().map(|labels| &**labels);
        series.size.warn_if_large(&name, self.chosen_limit(), &mut all_labels);
        true
    }

    /// Returns the definition of a metric whose values the adapter publishes itself instead of
    /// recording them through handles. Returns `None` if the name is registered with another type.
    pub(crate) fn reserve_definition(&self, kind: Kind, name: &str) -> Option<Definition> {
        let key = self.normalized_name(name);
        let mut table = self.table.lock();
        let info = table.find_or_derive(kind, name, &key)?;
        table.exported_names.insert(info.exported_name.clone());
        table.metrics.entry(key).or_insert(info.clone());
        let MetricInfo { exported_name: name, help, .. } = info;
        // Only histograms use these two settings.
        let (precision, buckets) = (Precision::Two, Buckets::Auto);
        Some(Definition { name, help, kind, unit: Unit::None, precision, buckets })
    }

    /// Tries to unregister the series of `slot` without blocking. Returns `false` if another handle
    /// uses the series or the table is locked.
    pub(crate) fn try_unregister<'a>(
        &self,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        slot: &SlotGuard,
    ) -> bool {
        let Some(registry) = self.registry.upgrade() else { return false };
        let Some(mut table) = self.table.try_lock() else { return false };
        let key = self.normalized_name(name);
        let Table { metrics, exported_names, series, .. } = &mut *table;
        let Some((info, label_sets)) = metrics.get(&key).zip(series.get_mut(&key)) else {
            return false;
        };
        let labels = self.sanitized_labels(info.kind, labels);
        let scope = scope_without_overridden(&registry, &labels);
        let is_removed = unbind(&scope, &info.exported_name, info.kind, labels.clone(), slot);
        if is_removed && label_sets.remove(&labels) && label_sets.by_labels.is_empty() {
            // Frees the name, so that short-lived names do not accumulate.
            exported_names.remove(&info.exported_name);
            metrics.remove(&key);
            series.remove(&key);
        }
        is_removed
    }
}

impl Table {
    /// Reserves the name and the type of a metric, even if all of its series are beyond the limit.
    /// Returns its conversion.
    fn keep(&mut self, key: String, info: MetricInfo) -> Conversion {
        self.exported_names.insert(info.exported_name.clone());
        self.metrics.entry(key).or_insert(info).conversion
    }

    /// Returns the stored information for a metric name, or derives it if the name is new. Returns
    /// `None` if the name is registered with another type. `raw_name` is the name in the other
    /// library, and `key` is the result of `Registrar::normalized_name` for it.
    fn find_or_derive(&self, kind: Kind, raw_name: &str, key: &str) -> Option<MetricInfo> {
        match self.metrics.get(key) {
            Some(info) => (info.kind == kind).then(|| info.clone()),
            None => Some(self.derive_info(kind, raw_name, key)),
        }
    }

    /// Chooses the exported name, help text, unit and buckets of a new metric. The arguments are
    /// those of `find_or_derive`.
    fn derive_info(&self, kind: Kind, raw_name: &str, key: &str) -> MetricInfo {
        // All kinds of histogram are described as `Kind::Histogram`.
        let is_distribution = is_histogram(kind) || kind == Kind::Summary;
        let described_kind = if is_distribution { Kind::Histogram } else { kind };
        let Description { help, conversion } = self.description(described_kind, raw_name, key);
        let conversion =
            conversion.unwrap_or_else(|| Conversion::from_name(raw_name, Conversion::BILLIONTHS));
        let buckets = match self.bounds.get(key) {
            Some(bounds) if kind == Kind::Histogram => exported_buckets(raw_name, bounds),
            Some(bounds) if kind == Kind::FloatHistogram => Buckets::computed(bounds),
            _ => Buckets::Auto,
        };
        let exported_name = self.choose_exported_name(kind, raw_name, conversion.unit);
        MetricInfo { exported_name, help, kind, conversion, buckets }
    }

    /// Returns a metric's description. The help text defaults to `raw_name`.
    fn description(&self, kind: Kind, raw_name: &str, key: &str) -> Description {
        let mut description =
            self.descriptions.get(&(kind, key.to_owned())).cloned().unwrap_or_default();
        if description.help.is_empty() {
            description.help = truncate(raw_name, MAX_HELP_BYTES).to_owned();
        }
        description
    }

    /// Returns a valid name that no other metric of the adapter is exported under.
    fn choose_exported_name(&self, kind: Kind, raw_name: &str, unit: Unit) -> String {
        let sanitized = sanitize_metric_name(raw_name);
        let mut stem = sanitized.as_str();
        let mut suffix = String::new();
        if kind == Kind::Histogram {
            if let Some(unit_name) = unit.suffix() {
                suffix = format!("_{unit_name}");
                stem = strip_unit_suffix(stem, unit);
            } else if ["_count", "_sum", "_bucket"].iter().any(|end| stem.ends_with(end)) {
                suffix = "_values".to_owned();
            }
        }
        // Leave space for an underscore and the eight digits of the hash.
        let short_stem = truncate(stem, MAX_NAME_BYTES - suffix.len() - 9);
        let name = format!("{short_stem}{suffix}");
        if short_stem.len() == stem.len() && !self.exported_names.contains(&name) {
            return name;
        }

        // The name was truncated or is taken, so add a hash of the original name. The hashed name
        // may be taken too, so increment the hash until the name is free.
        let hashes = (0..).map(|attempt| fingerprint(raw_name).wrapping_add(attempt));
        let mut candidates = hashes.map(|hash| format!("{short_stem}_{hash:08x}{suffix}"));
        candidates.find(|name| !self.exported_names.contains(name)).expect("a free name")
    }
}

/// Returns the buckets of a histogram. Infinite bounds are left out, because they would count all
/// values or none.
fn exported_buckets(name: &str, bounds: &[f64]) -> Buckets {
    let bounds = Vec::from_iter(bounds.iter().copied().filter(|bound| !bound.is_infinite()));
    let buckets = Buckets::of_any_sign(&bounds);
    check_buckets(buckets, name).map(|()| buckets).unwrap_or_else(|error| {
        log_message(Level::Warn, format_args!("{error}; using the default bounds"));
        Buckets::Auto
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_equals_the_hashed_name_of_another_stays_distinct() {
        let mut table = Table::default();
        let mut register = |raw_name: &str| {
            let name = table.derive_info(Kind::Counter, raw_name, raw_name).exported_name;
            assert!(table.exported_names.insert(name.clone()), "{name} is already exported");
            name
        };
        assert_eq!(register("a_b"), "a_b");
        let hashed = format!("a_b_{:08x}", fingerprint("a.b"));
        assert_eq!(register(&hashed), hashed);
        assert_ne!(register("a.b"), hashed);
        // These two names are equal after truncation, but must be exported under different names.
        assert_eq!(register(&"x".repeat(1_000)).len(), MAX_NAME_BYTES);
        register(&"x".repeat(1_001));
    }
}
