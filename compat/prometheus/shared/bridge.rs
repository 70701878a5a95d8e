//! Includes a [`Registry`] of this crate in the snapshots of tachometer's engine.
//!
//! Nothing is exported or allocated until an engine runs on the target `tachometer::Registry`. The
//! metrics of this crate then become ordinary series of the target. Each custom collector (any
//! other implementation of `Collector`) is called separately before each snapshot.

use super::reader::Reading;
use super::registry::{RegisteredCollector, Target};
use crate::Registry;
use crate::proto::{LabelPair, Metric, MetricFamily, MetricType};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use tachometer_engine::WeakRegistry;
use tachometer_engine::adapter::{shared, when_running};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::external::{
    CollectedFamily, CollectedValue, LabelPairs, SCRAPE_TIME, SCRAPE_TIME_SOURCE,
    add_publishing_collector, needs_scrape_times,
};
use tachometer_engine::standalone::{Busy, Description, ForkLock, Inclusion};

/// A target's state for one included registry. It is dropped with the target, or when the target's
/// scope is unregistered.
struct Bridge {
    /// The included registry.
    source: Registry,
    /// Ensures that repeated calls to `include_in` add the target only once.
    add_target_once: Once,
}

impl Bridge {
    /// Returns the ID by which `source` identifies this bridge's target.
    fn id(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        self.source.remove_target(self.id());
    }
}

impl Registry {
    /// Includes this registry's metrics in each snapshot of `target`, a `tachometer::Registry`,
    /// with their names, types and buckets.
    ///
    /// `target` keeps this registry alive. Calling this again with the same target does nothing.
    /// The original crate does not have this method.
    ///
    /// # Corner cases
    ///
    /// - Values that were observed before the engine started, or before their series was first
    ///   registered, are known only by their buckets. If a time range contains such values, its
    ///   quantiles are estimated from the bounds. While an engine runs, a `LocalHistogram` also
    ///   counts its values in HDR buckets, in a map that grows with the number of buckets in use.
    /// - A snapshot detects `reset` on a counter only if the value is lower than before. The same
    ///   holds for a vector that is reset and refilled before the next snapshot. A program that
    ///   calls `reset` and then `inc_by(total)` to copy a total therefore gets the right rate,
    ///   unless a snapshot falls between the two calls.
    /// - A metric that is unregistered and registered again continues from its last value. A vector
    ///   that was reset and refilled in the meantime counts from its first snapshot instead, so a
    ///   `Delta` that spans both registrations includes only the increase since then.
    /// - If an `IntCounter` and a `Counter` share a name, both become float counters as soon as
    ///   each has a series. The history omits the integer counter's increase in the interval of
    ///   that change.
    /// - A counter that shares its name with a `tachometer::Counter` is truncated to an integer,
    ///   with a warning if it is collected.
    /// - A histogram that shares its name with one that has different buckets is read like a custom
    ///   collector. It is left out unless it has all of the other's explicit bounds.
    /// - An untyped metric of a custom collector becomes a gauge. If the collector blocks, the log
    ///   and health name its first metric, and its series are left out once they are 10 s old.
    /// - A custom collector runs outside any async runtime, and its timestamps are left out. Its
    ///   first panic and its first timestamp are logged with its name.
    /// - If a custom collector is unregistered and registered again, its series count as new ones,
    ///   because the engine cannot tell whether it reads the same totals as before. A series that
    ///   it omits from up to 240 snapshots continues, unless its value has fallen.
    pub fn include_in(&self, target: &tachometer_engine::Registry) {
        let new_bridge = |_: &_| Bridge { source: self.clone(), add_target_once: Once::new() };
        // The target owns the bridge, and keeps one bridge per included registry.
        let (bridge, target) = shared(target, &self.address().to_string(), new_bridge);
        let _no_fork = Busy::enter();
        bridge.add_target_once.call_once(|| {
            let bridge = Arc::downgrade(&bridge);
            let registry = target.downgrade();
            when_running(&target, move || {
                if let Some(bridge) = bridge.upgrade() {
                    bridge.source.add_target(Target { id: bridge.id(), registry });
                }
            });
        });
    }
}

/// The prefix and the labels that a registry adds to each of its series.
#[derive(Clone, Default)]
pub(super) struct Decoration {
    pub(super) prefix: Option<String>,
    /// Sorted by name.
    pub(super) labels: Vec<(String, String)>,
}

impl Decoration {
    /// Returns `name` with the prefix, if there is one.
    pub(super) fn prefixed_name(&self, name: &str) -> String {
        self.prefix.as_ref().map_or_else(|| name.to_owned(), |prefix| format!("{prefix}_{name}"))
    }

    /// Returns `constant`, followed by the registry's labels.
    fn labels_after(&self, constant: &[LabelPair]) -> LabelPairs {
        let constant =
            constant.iter().map(|label| (label.name().to_owned(), label.value().to_owned()));
        constant.chain(self.labels.iter().cloned()).collect()
    }
}

/// Keeps a collector's series in the snapshots of one target until this value is dropped.
pub(super) enum Export {
    /// One of this crate's metrics, which the engine reads directly.
    Native(#[allow(dead_code, reason = "it is held for its destructor")] Inclusion),
    /// A custom collector, which a callback reads before each snapshot.
    Custom(tachometer_engine::Collector),
}

impl Drop for Export {
    fn drop(&mut self) {
        if let Export::Custom(callback) = self {
            callback.unregister();
        }
    }
}

impl Export {
    pub(super) fn new(
        registered: &RegisteredCollector,
        decoration: &Decoration,
        target: &tachometer_engine::Registry,
    ) -> Export {
        if let Some(native) = &registered.native {
            let desc = &native.desc;
            let description = Description {
                name: decoration.prefixed_name(&desc.fq_name),
                help: desc.help.clone(),
                constant_labels: decoration.labels_after(&desc.const_label_pairs),
                label_names: desc.variable_labels.clone(),
            };
            return Export::Native(Inclusion::new(target, native.metric.clone(), description));
        }
        let name =
            registered.names.first().map_or("a collector without descriptors", String::as_str);
        let name = decoration.prefixed_name(name);
        let reader = registered.reader.clone();
        let decoration = decoration.clone();
        let panicked = Warning::new(&name, PANIC_ADVICE);
        let has_timestamps = Warning::new(&name, TIMESTAMP_ADVICE);
        let clock = Clock::new(target, &name, &decoration.labels_after(&registered.labels));
        let callback = add_publishing_collector(target, &name, move || {
            let reading = catch_unwind(AssertUnwindSafe(|| reader.read_for_snapshot()));
            let reading = reading.unwrap_or_else(|panic| {
                panicked.log_once();
                // Propagate the panic so that the engine counts it and leaves the series out.
                resume_unwind(panic)
            });
            let (time, families) = (clock.family_for(&reading), reading.families);
            if families.iter().flat_map(MetricFamily::get_metric).any(|it| it.timestamp_ms() != 0) {
                has_timestamps.log_once();
            }
            let families = families.into_iter().map(|family| collected_family(family, &decoration));
            Some(families.chain(time).collect())
        });
        Export::Custom(callback)
    }
}

/// The series from which a history takes the times of a custom collector's samples, as it does for a
/// scraped source.
struct Clock {
    target: WeakRegistry,
    labels: LabelPairs,
    /// The labels of all clocks of the target.
    taken: Arc<ForkLock<BTreeSet<LabelPairs>>>,
    /// Set once a history has had a reading that was older than its snapshot. It stays set, because
    /// the history finds the clock of a series in the latest snapshot. Relaxed: it guards no other
    /// data.
    is_needed: AtomicBool,
}

impl Drop for Clock {
    fn drop(&mut self) {
        self.taken.lock().remove(&self.labels);
    }
}

impl Clock {
    /// Creates the clock of the collector `name`. Collectors in different registries can have the
    /// same name and `constant_labels`, so the later ones get a number.
    fn new(
        target: &tachometer_engine::Registry,
        name: &str,
        constant_labels: &[(String, String)],
    ) -> Clock {
        let (taken, _) = shared(target, SCRAPE_TIME, |_| ForkLock::<BTreeSet<_>>::default());
        let labels_with = |source: String| -> LabelPairs {
            let source = (SCRAPE_TIME_SOURCE.to_owned(), source);
            constant_labels.iter().cloned().chain([source]).collect()
        };
        let (mut labels, mut number) = (labels_with(name.to_owned()), 1);
        while !taken.lock().insert(labels.clone()) {
            number += 1;
            labels = labels_with(format!("{name} ({number})"));
        }
        Clock { target: target.downgrade(), labels, taken, is_needed: AtomicBool::new(false) }
    }

    fn family_for(&self, reading: &Reading) -> Option<CollectedFamily> {
        if !self.is_needed.load(Ordering::Relaxed) {
            if !(reading.is_earlier && needs_scrape_times(&self.target.upgrade()?)) {
                return None;
            }
            self.is_needed.store(true, Ordering::Relaxed);
        }
        let time = CollectedValue::ScrapeTime(reading.time.as_millis() as f64 / 1e3);
        let help = "When the source was last read, in seconds since the Unix epoch.".to_owned();
        let series = vec![(self.labels.clone(), time)];
        Some(CollectedFamily { name: SCRAPE_TIME.to_owned(), help, series })
    }
}

const PANIC_ADVICE: &str = "panicked, so snapshots lack its series. tachometer calls it outside any \
    async runtime: if it uses tokio's `Handle::current()`, store the handle when the collector is \
    created, or pass its name to `Registry::exclude_from_snapshots`";
const TIMESTAMP_ADVICE: &str = "sets timestamps, which only `gather` keeps: a snapshot gives its \
    values the snapshot's own time. If their age matters, export it as a gauge";

/// A warning about one custom collector.
struct Warning {
    collector: String,
    advice: &'static str,
    /// Relaxed: it guards no other data.
    is_logged: AtomicBool,
}

impl Warning {
    fn new(collector: &str, advice: &'static str) -> Warning {
        Warning { collector: collector.to_owned(), advice, is_logged: AtomicBool::new(false) }
    }

    fn log_once(&self) {
        if !self.is_logged.swap(true, Ordering::Relaxed) {
            let Warning { collector, advice, .. } = self;
            log_message(Level::Warn, format_args!("the collector of {collector:?} {advice}"));
        }
    }
}

/// Converts a custom collector's family to the engine's type, and applies `decoration`.
fn collected_family(mut family: MetricFamily, decoration: &Decoration) -> CollectedFamily {
    let metric_type = family.get_field_type();
    let series = family.mut_metric().iter_mut().map(|metric| {
        let labels = metric.mut_label().iter_mut();
        let labels = labels.map(|label| (label.take_name(), label.take_value()));
        let labels = labels.chain(decoration.labels.iter().cloned()).collect();
        (labels, collected_value(metric, metric_type))
    });
    let series = series.collect();
    let name = decoration.prefixed_name(family.name());
    CollectedFamily { name, help: family.take_help(), series }
}

fn collected_value(metric: &Metric, metric_type: MetricType) -> CollectedValue {
    match metric_type {
        MetricType::COUNTER => CollectedValue::Counter(metric.scalar_value(metric_type)),
        MetricType::GAUGE | MetricType::UNTYPED => {
            CollectedValue::Gauge(metric.scalar_value(metric_type))
        }
        MetricType::HISTOGRAM => {
            let histogram = metric.get_histogram();
            let buckets = histogram.get_bucket().iter();
            let buckets = buckets.map(|bucket| (bucket.upper_bound(), bucket.cumulative_count()));
            CollectedValue::Histogram {
                buckets: buckets.filter(|(bound, _)| *bound != f64::INFINITY).collect(),
                sum: histogram.sample_sum(),
                count: histogram.sample_count(),
            }
        }
        MetricType::SUMMARY => {
            let summary = metric.get_summary();
            let quantiles = summary.get_quantile().iter();
            CollectedValue::Summary {
                quantiles: quantiles.map(|entry| (entry.quantile(), entry.value())).collect(),
                sum: summary.sample_sum(),
                count: summary.sample_count(),
            }
        }
    }
}
