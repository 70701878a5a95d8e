//! Translates the names, labels and values of other libraries into those of the engine. The rules
//! are in the documentation of `crate::metrics`. In addition, a histogram without a unit whose name
//! ends in `_count`, `_sum` or `_bucket` gets the suffix `_values`.

#![cfg_attr(
    not(all(feature = "metrics", feature = "opentelemetry", feature = "tracing")),
    allow(dead_code, reason = "each adapter uses a part")
)]

mod measure;
pub(crate) mod sanitize;

pub(crate) use measure::Measure;

use sanitize::{clean_labels, clean_name, exporter_name, fingerprint, without_unit};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tachometer_engine::adapter::{
    ADAPTER_REFUSALS, HeldSlot, attached, configured_family_limit, overridden_scope, register_slot,
    unbind,
};
use tachometer_engine::columns::is_histogram;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::external::is_process_metric;
use tachometer_engine::limits::{DEFAULT_FAMILY_LIMIT, MAX_HELP_BYTES, MAX_NAME_BYTES};
use tachometer_engine::naming::check_buckets;
use tachometer_engine::runtime::is_registered;
use tachometer_engine::{
    Buckets, Counter, Definition, Error, FloatCounter, FloatHistogram, Gauge, Histogram, Kind,
    Precision, Registry, Unit, UpDownCounter, WeakRegistry,
};
use tachometer_support::input::text::truncate;
use tachometer_support::sync::Mutex;

/// One of tachometer's own metric types, into which an adapter records.
pub(crate) trait NativeMetric: Sized + 'static {
    const KIND: Kind;

    /// The handle of a series of this kind.
    fn from_slot(held: HeldSlot) -> Option<Self>;
}

macro_rules! native {
    ($($metric:ident $convert:ident,)*) => { $(
        impl NativeMetric for $metric {
            const KIND: Kind = Kind::$metric;

            fn from_slot(held: HeldSlot) -> Option<Self> {
                held.$convert()
            }
        }
    )* };
}
native! {
    Counter into_handle, UpDownCounter into_handle, Gauge into_handle, Histogram into_handle,
    FloatCounter into_float_counter, FloatHistogram into_float_histogram,
}

/// Counts the updates that could not be recorded, by reason.
#[derive(Debug)]
pub(crate) struct Refused {
    /// Updates of metrics that are registered with another type, or cannot be registered at all.
    pub(crate) conflict: Counter,
    /// New series beyond a metric's limit.
    pub(crate) limit: Counter,
    /// Values that the metric cannot hold.
    pub(crate) value: Counter,
}

/// The metrics of one adapter, indexed by their names in the other library.
#[derive(Debug)]
pub(crate) struct Names {
    /// Weak to avoid a cycle: the registry owns the collectors of observable instruments, which own
    /// the `Names`.
    pub(crate) registry: WeakRegistry,
    /// The labels of the registry's scope.
    scope: Labels,
    /// The maximum number of series per metric, or [`UNSET_LIMIT`] to use the registry's setting.
    limit: AtomicUsize,
    /// Whether names are sanitized by [`exporter_name`]. If so, two names that are equal after
    /// sanitizing refer to one metric.
    like_exporter: AtomicBool,
    /// Whether names are case-insensitive, as in OpenTelemetry.
    ignores_case: bool,
    pub(crate) refused: Refused,
    /// Shared by all instances of the adapter in one scope of the registry, so that they agree on
    /// names and count the same series.
    table: Arc<Mutex<Table>>,
}

/// The value of `Names::limit` until a limit is set.
const UNSET_LIMIT: usize = usize::MAX;

/// The descriptions, metrics and series that an adapter knows.
#[derive(Debug, Default)]
struct Table {
    /// The bounds that were requested for histograms, in recorded units.
    bounds: HashMap<String, Vec<f64>>,
    /// The help text and the measure of each described metric.
    described: HashMap<(Kind, String), (String, Option<Measure>)>,
    /// The metrics in use, by the key that `Names::key` returns.
    names: HashMap<String, MetricInfo>,
    /// The exported names that are in use.
    exported_names: HashSet<String>,
    /// The series that count towards the limit, by the keys of `names`.
    series: HashMap<String, HashSet<Labels>>,
}

/// Labels as [`Names::labels`] returns them.
pub(crate) type Labels = Vec<(String, String)>;

/// How many cache entries a series may take on average. One series can have several entries, which
/// differ in label order or in labels with empty values.
pub(crate) const CACHE_ENTRIES_PER_SERIES: usize = 8;

/// How a metric is registered in the engine.
#[derive(Clone, Debug)]
struct MetricInfo {
    /// The name under which the metric is exported.
    exported: String,
    help: String,
    kind: Kind,
    measure: Measure,
    buckets: Buckets,
}

/// A series that was found or created.
#[derive(Clone, Debug)]
pub(crate) struct ResolvedSeries<M> {
    pub(crate) metric: M,
    pub(crate) measure: Measure,
    /// Whether this is the overflow series, which must not be cached because it represents many
    /// label sets.
    pub(crate) overflow: bool,
    /// Whether this lookup created the series.
    is_new: bool,
}

impl Names {
    /// Creates the state of one adapter. `facade` is the adapter's name, such as `metrics` or
    /// `opentelemetry`.
    pub(crate) fn new(registry: &Registry, facade: &str) -> Result<Names, Error> {
        let refused = |reason: &str| {
            let help = "Metrics or updates that an adapter could not record unchanged, by reason.";
            let metric = registry.metric(ADAPTER_REFUSALS, help);
            metric.label("facade", facade).label("reason", reason).counter()
        };
        Ok(Names {
            registry: registry.downgrade(),
            scope: registry.constant_labels().to_vec(),
            limit: AtomicUsize::new(UNSET_LIMIT),
            like_exporter: AtomicBool::new(false),
            ignores_case: facade == "opentelemetry",
            refused: Refused {
                conflict: refused("conflict")?,
                limit: refused("limit")?,
                value: refused("value")?,
            },
            table: attached(registry, facade, Mutex::default),
        })
    }

    pub(crate) fn set_limit(&self, series: usize) {
        // Relaxed, here and where it is read: the number publishes nothing else.
        self.limit.store(series.min(UNSET_LIMIT - 1), Ordering::Relaxed);
    }

    pub(crate) fn limit(&self) -> usize {
        let limit = self.limit.load(Ordering::Relaxed);
        if limit != UNSET_LIMIT {
            return limit;
        }
        self.registry.upgrade().as_ref().map_or(DEFAULT_FAMILY_LIMIT, configured_family_limit)
    }

    /// Gives metrics the names that `metrics-exporter-prometheus` gives them.
    pub(crate) fn use_exporter_names(&self) {
        // Relaxed, here and in `is_like_exporter`: the flag publishes nothing else.
        self.like_exporter.store(true, Ordering::Relaxed);
    }

    fn is_like_exporter(&self) -> bool {
        self.like_exporter.load(Ordering::Relaxed)
    }

    /// Whether `resolved` may be added to a per-metric cache that already has `entries` entries.
    pub(crate) fn may_cache<M>(&self, resolved: &ResolvedSeries<M>, entries: usize) -> bool {
        !resolved.overflow
            && (resolved.is_new || entries < self.limit().saturating_mul(CACHE_ENTRIES_PER_SERIES))
    }

    /// Returns the key of `name` in the maps of `Table`.
    pub(crate) fn key(&self, name: &str) -> String {
        match name {
            _ if self.ignores_case => name.to_ascii_lowercase(),
            _ if self.is_like_exporter() => exporter_name(name),
            _ => name.to_owned(),
        }
    }

    /// Returns the labels that identify a series in this scope. A metric's label takes precedence
    /// over the scope's label of the same name.
    pub(crate) fn labels<'a>(
        &self,
        kind: Kind,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Labels {
        let mut labels = clean_labels(kind, labels);
        labels.retain(|label| !self.scope.contains(label));
        labels
    }

    /// Whether `name` is a standard metric of the process that something other than this adapter
    /// exports already.
    pub(crate) fn is_duplicate_process_metric(&self, name: &str) -> bool {
        let exported = clean_name(name, true);
        is_process_metric(&exported)
            && !self.table.lock().exported_names.contains(&exported)
            && self.registry.upgrade().is_some_and(|registry| is_registered(&registry, &exported))
    }

    /// Stores the description of a metric, to be applied when the metric is first used.
    pub(crate) fn describe(&self, kind: Kind, name: &str, help: &str, measure: Option<Measure>) {
        let help = truncate(help, MAX_HELP_BYTES).to_owned();
        self.table.lock().described.insert((kind, self.key(name)), (help, measure));
    }

    /// Stores the bounds of a histogram, to be applied when it is first used. They are in the
    /// caller's unit, which `measure` describes.
    pub(crate) fn set_bounds(&self, name: &str, bounds: &[f64], measure: Measure) {
        let scaled = bounds.iter().map(|bound| bound * measure.scale).collect();
        self.table.lock().bounds.insert(self.key(name), scaled);
    }

    /// The description of a metric, or else its name.
    pub(crate) fn help(&self, kind: Kind, name: &str) -> String {
        let described = self.table.lock().described.get(&(kind, self.key(name))).cloned();
        let help = described.map(|(help, _)| help).filter(|help| !help.is_empty());
        help.unwrap_or_else(|| truncate(name, MAX_HELP_BYTES).to_owned())
    }

    /// Whether [`Names::describe`] was called for a metric.
    pub(crate) fn is_described(&self, kind: Kind, name: &str) -> bool {
        self.table.lock().described.contains_key(&(kind, self.key(name)))
    }

    /// Returns the series of `name` and `labels`, and creates it if it is new. Returns `None` if
    /// the name is registered with another type, or cannot be registered.
    pub(crate) fn series<'a, M: NativeMetric>(
        &self,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Option<ResolvedSeries<M>> {
        let ResolvedSeries { metric: slot_handle, measure, overflow, is_new } =
            self.slot(M::KIND, name, labels, None)?;
        Some(ResolvedSeries { metric: M::from_slot(slot_handle)?, measure, overflow, is_new })
    }

    /// Like `series`, but returns the slot without a handle. `bounds` is set only for a float
    /// histogram.
    pub(crate) fn slot<'a>(
        &self,
        kind: Kind,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        bounds: Option<&[f64]>,
    ) -> Option<ResolvedSeries<HeldSlot>> {
        let registry = self.registry.upgrade()?;
        let key = self.key(name);
        let name = if self.is_like_exporter() { &key } else { name };
        let mut table = self.table.lock();
        let info = table.find_or_derive(kind, name, &key)?;
        let labels = self.labels(kind, labels);
        let series = table.series.get(&key);
        let is_known = series.is_some_and(|series| series.contains(&labels));
        let overflow = !is_known && series.map_or(0, HashSet::len) >= self.limit();
        let unit = if kind == Kind::Histogram { info.measure.unit } else { Unit::None };
        let labels = if overflow { overflow_labels() } else { labels };
        let scope = overridden_scope(&registry, &labels);
        let buckets = bounds.map_or(info.buckets, Buckets::computed);
        let builder = scope.metric(&info.exported, &info.help).unit(unit).buckets(buckets);
        let builder =
            labels.iter().fold(builder, |builder, (key, value)| builder.label(key, value));
        let metric = register_slot(builder, kind).ok()?;
        let measure = info.measure;
        // A metric keeps its name even if it only has the overflow series.
        table.exported_names.insert(info.exported.clone());
        table.names.entry(key.clone()).or_insert(info);
        self.refused.limit.add(overflow.into());
        let is_new = !overflow && table.series.entry(key).or_default().insert(labels);
        Some(ResolvedSeries { metric, measure, overflow, is_new })
    }

    /// Returns the definition of a metric whose values the adapter publishes itself instead of
    /// recording them through handles. Returns `None` if the name is registered with another type.
    pub(crate) fn definition(&self, kind: Kind, name: &str) -> Option<Definition> {
        let key = self.key(name);
        let mut table = self.table.lock();
        let info = table.find_or_derive(kind, name, &key)?;
        table.exported_names.insert(info.exported.clone());
        table.names.entry(key).or_insert(info.clone());
        let MetricInfo { exported: name, help, .. } = info;
        let (unit, precision, buckets) = (Unit::None, Precision::Two, Buckets::Auto);
        Some(Definition { name, help, kind, unit, precision, buckets })
    }

    /// Unregisters a series that has no other owner. Returns `false` without waiting if the series
    /// has another owner or the table is locked.
    pub(crate) fn try_unregister<'a>(
        &self,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        held: &HeldSlot,
    ) -> bool {
        let Some(registry) = self.registry.upgrade() else { return false };
        let Some(mut table) = self.table.try_lock() else { return false };
        let key = self.key(name);
        let Table { names, exported_names, series, .. } = &mut *table;
        let Some((info, label_sets)) = names.get(&key).zip(series.get_mut(&key)) else {
            return false;
        };
        let labels = self.labels(info.kind, labels);
        let scope = overridden_scope(&registry, &labels);
        let is_removed = unbind(&scope, &info.exported, info.kind, labels.clone(), held);
        if is_removed && label_sets.remove(&labels) && label_sets.is_empty() {
            // Frees the name, so that short-lived names do not accumulate.
            exported_names.remove(&info.exported);
            names.remove(&key);
            series.remove(&key);
        }
        is_removed
    }
}

impl Table {
    /// Returns the stored information for a metric name, or derives it if the name is new. Returns
    /// `None` if the name is registered with another type. `raw` is the name in the other library,
    /// and `key` is the result of `Names::key` for it.
    fn find_or_derive(&self, kind: Kind, raw: &str, key: &str) -> Option<MetricInfo> {
        match self.names.get(key) {
            Some(info) => (info.kind == kind).then(|| info.clone()),
            None => Some(self.derive_info(kind, raw, key)),
        }
    }

    fn derive_info(&self, kind: Kind, raw: &str, key: &str) -> MetricInfo {
        // All kinds of histogram are described as `Kind::Histogram`.
        let described_kind = if is_histogram(kind) { Kind::Histogram } else { kind };
        let description = self.described.get(&(described_kind, key.to_owned())).cloned();
        let (help, measure) = description.unwrap_or_default();
        let clean = clean_name(raw, true);
        let measure = measure.unwrap_or_else(|| Measure::from_name(raw, Measure::FRACTION));
        let mut stem = clean.as_str();
        let mut suffix = String::new();
        if kind == Kind::Histogram {
            if let Some(unit) = measure.unit.suffix() {
                suffix = format!("_{unit}");
                stem = without_unit(stem, measure.unit);
            } else if ["_count", "_sum", "_bucket"].iter().any(|end| stem.ends_with(end)) {
                suffix = "_values".to_owned();
            }
        }
        // Leave space for an underscore and the eight digits of the hash.
        let short = truncate(stem, MAX_NAME_BYTES - suffix.len() - 9);
        let mut exported = format!("{short}{suffix}");
        if short.len() < stem.len() || self.exported_names.contains(&exported) {
            // Another metric may already be exported under the name with the hash.
            let hashes = (0..).map(|attempt| fingerprint(raw).wrapping_add(attempt));
            let mut names = hashes.map(|hash| format!("{short}_{hash:08x}{suffix}"));
            exported = names.find(|name| !self.exported_names.contains(name)).expect("a free name");
        }
        let help = if help.is_empty() { raw.to_owned() } else { help };
        let help = truncate(&help, MAX_HELP_BYTES).to_owned();
        let buckets = self.bounds.get(key).filter(|_| kind == Kind::Histogram);
        let buckets = buckets.map_or(Buckets::Auto, |bounds| buckets_of(raw, bounds, measure.unit));
        MetricInfo { exported, help, kind, measure, buckets }
    }
}

/// The labels of the series that takes the updates of all series beyond a metric's limit.
pub(crate) fn overflow_labels() -> Labels {
    vec![("overflow".to_owned(), "true".to_owned())]
}

/// Converts `bounds` from recorded units to buckets in the exported unit. Negative bounds are left
/// out, because no value can be below them.
fn buckets_of(name: &str, bounds: &[f64], unit: Unit) -> Buckets {
    let is_kept = |bound: &&f64| !(**bound < 0.0 || **bound == f64::INFINITY);
    let exported = |bound: &f64| {
        // Removes the rounding error of scaling, which would show in the `le` label.
        let rounded = format!("{:.14e}", bound / unit.divisor() as f64);
        rounded.parse().unwrap_or(f64::NAN)
    };
    let bounds: Vec<f64> = bounds.iter().filter(is_kept).map(exported).collect();
    let buckets = Buckets::computed(&bounds);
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
        let mut register = |raw: &str| {
            let name = table.derive_info(Kind::Counter, raw, raw).exported;
            assert!(table.exported_names.insert(name.clone()), "{name} is already exported");
            name
        };
        assert_eq!(register("a_b"), "a_b");
        let hashed = format!("a_b_{:08x}", fingerprint("a.b"));
        assert_eq!(register(&hashed), hashed);
        assert_ne!(register("a.b"), hashed);
        assert_eq!(register(&"x".repeat(1_000)).len(), MAX_NAME_BYTES);
        register(&"x".repeat(1_001));
    }
}
