//! Applies operations to real metrics.

use crate::catalogue::{Api, HDR_BOUNDS, Kind, Metric, SUMMARY_QUANTILES, Series};
use crate::operations::Update::{self, Record, Reset, Set};
use ours14::{CounterVec, GaugeVec, HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};
use tachometer::{
    Buckets, Counter, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram, Registry,
    RegistrySettings, Summary, SummarySettings, UpDownCounter,
};

/// The time without updates after which a series of the `metrics` adapter expires.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(50);
const HELP: &str = "Help.";

/// The metrics under test, grouped by the API that records them.
pub struct Program {
    native: Native,
    drop_in: DropIn,
    adapter: Adapter,
}

impl Program {
    pub fn new(registry: &Registry) -> Program {
        let settings = RegistrySettings::new()
            .buckets_of("native_hdr", HDR_BOUNDS)
            .buckets_of("adapter_hdr", HDR_BOUNDS);
        registry.configure(settings).unwrap();
        Program {
            native: Native::new(registry),
            drop_in: DropIn::new(registry),
            adapter: Adapter::new(registry),
        }
    }

    pub fn update(&mut self, (metric, key): Series, update: Update) {
        match metric.api {
            Api::Native => self.native.update(metric.kind, key, update),
            Api::DropIn => self.drop_in.update(metric.kind, key, update),
            Api::Adapter => self.adapter.update((metric, key), update),
        }
    }

    /// Registers or unregisters a metric of the `prometheus` package.
    pub fn set_registered(&self, metric: Metric, is_registered: bool) {
        let DropIn { registry, counters, float_counters, int_gauges, gauges, explicit } =
            &self.drop_in;
        let collector: Box<dyn ours14::core::Collector> = match metric.kind {
            Kind::Counter => Box::new(counters.clone()),
            Kind::FloatCounter => Box::new(float_counters.clone()),
            Kind::IntGauge => Box::new(int_gauges.clone()),
            Kind::Gauge => Box::new(gauges.clone()),
            Kind::Explicit => Box::new(explicit.clone()),
            other => unreachable!("{other:?}"),
        };
        if is_registered { registry.register(collector) } else { registry.unregister(collector) }
            .unwrap();
    }

    pub fn remove(&mut self, (metric, key): Series) {
        match metric.api {
            Api::Native => self.native.remove(metric.kind, key),
            Api::DropIn => self.drop_in.remove(metric.kind, key),
            Api::Adapter => unreachable!("the adapter's series only expire"),
        }
    }
}

/// Returns settings whose window is longer than any run, so that no value expires.
fn summary_settings() -> SummarySettings {
    SummarySettings::new().quantiles(&SUMMARY_QUANTILES).window(Duration::from_secs(1 << 20))
}

/// The metrics of tachometer's own API.
struct Native {
    registry: Registry,
    counters: FamilyOf<Counter, [String; 1]>,
    float_counters: FamilyOf<FloatCounter, Vec<String>>,
    up_down_counters: FamilyOf<UpDownCounter, [String; 1]>,
    gauges: FamilyOf<Gauge, [String; 1]>,
    hdr: FamilyOf<Histogram, [String; 1]>,
    explicit: FamilyOf<FloatHistogram, Vec<String>>,
    /// The summary for each value of `key`, with the scope whose unregistration removes it.
    summaries: BTreeMap<&'static str, (Registry, Summary)>,
}

impl Native {
    fn new(registry: &Registry) -> Native {
        let metric = |name| registry.metric(name, HELP);
        let keys = ["key"];
        let explicit = metric("native_explicit")
            .buckets(Buckets::computed(Api::Native.bounds()))
            .keys(keys)
            .family_of::<FloatHistogram, Vec<String>>();
        Native {
            registry: registry.clone(),
            counters: metric("native_int_total").keys(keys).family_of().unwrap(),
            float_counters: metric("native_float_total")
                .keys(keys)
                .family_of::<FloatCounter, Vec<String>>()
                .unwrap(),
            up_down_counters: metric("native_up_down").keys(keys).family_of().unwrap(),
            gauges: metric("native_level").keys(keys).family_of().unwrap(),
            hdr: metric("native_hdr").keys(keys).family_of().unwrap(),
            explicit: explicit.unwrap(),
            summaries: BTreeMap::new(),
        }
    }

    fn update(&mut self, kind: Kind, key: &'static str, update: Update) {
        match (kind, update) {
            (Kind::Counter, Record(value)) => self.counters.at([key]).add(value as u64),
            (Kind::FloatCounter, Record(value)) => self.float_counters.at(&[key]).add(value),
            (Kind::UpDownCounter, Record(value)) => {
                self.up_down_counters.at([key]).add(value as i64);
            }
            (Kind::Gauge, Record(value)) => self.gauges.at([key]).add(value),
            (Kind::Gauge, Set(value)) => self.gauges.at([key]).set(value),
            (Kind::Hdr, Record(value)) => self.hdr.at([key]).record(value as u64),
            (Kind::Explicit, Record(value)) => self.explicit.at(&[key]).record(value),
            (Kind::Summary, Record(value)) => {
                let (_, summary) = self.summaries.entry(key).or_insert_with(|| {
                    let scope = self.registry.scope([("key", key)]).unwrap();
                    let summary = scope.summary("native_summary", HELP, summary_settings());
                    (scope, summary.unwrap())
                });
                assert_eq!(summary.record(value), value.is_finite());
            }
            other => unreachable!("{other:?}"),
        }
    }

    fn remove(&mut self, kind: Kind, key: &str) {
        match kind {
            Kind::Counter => _ = self.counters.remove([key]),
            Kind::FloatCounter => _ = self.float_counters.remove(&[key]),
            Kind::UpDownCounter => _ = self.up_down_counters.remove([key]),
            Kind::Gauge => _ = self.gauges.remove([key]),
            Kind::Hdr => _ = self.hdr.remove([key]),
            Kind::Explicit => _ = self.explicit.remove(&[key]),
            Kind::Summary => {
                if let Some((scope, _)) = self.summaries.remove(key) {
                    scope.unregister();
                }
            }
            Kind::IntGauge => unreachable!("{kind:?}"),
        }
    }
}

/// The metrics of tachometer's replacement for the `prometheus` crate, here named `ours14`.
struct DropIn {
    registry: ours14::Registry,
    counters: IntCounterVec,
    float_counters: CounterVec,
    int_gauges: IntGaugeVec,
    gauges: GaugeVec,
    explicit: HistogramVec,
}

impl DropIn {
    fn new(target: &Registry) -> DropIn {
        let opts = |name| Opts::new(name, HELP);
        let keys = &["key"];
        let buckets =
            HistogramOpts::from(opts("dropin_explicit")).buckets(Api::DropIn.bounds().into());
        let counters = IntCounterVec::new(opts("dropin_int_total"), keys).unwrap();
        let float_counters = CounterVec::new(opts("dropin_float_total"), keys).unwrap();
        let int_gauges = IntGaugeVec::new(opts("dropin_int_level"), keys).unwrap();
        let gauges = GaugeVec::new(opts("dropin_level"), keys).unwrap();
        let explicit = HistogramVec::new(buckets, keys).unwrap();
        let registry = ours14::Registry::new();
        registry.include_in(target);
        registry.register(Box::new(counters.clone())).unwrap();
        registry.register(Box::new(float_counters.clone())).unwrap();
        registry.register(Box::new(int_gauges.clone())).unwrap();
        registry.register(Box::new(gauges.clone())).unwrap();
        registry.register(Box::new(explicit.clone())).unwrap();
        DropIn { registry, counters, float_counters, int_gauges, gauges, explicit }
    }

    fn update(&self, kind: Kind, key: &str, update: Update) {
        let key = &[key];
        match (kind, update) {
            (Kind::Counter, Record(n)) => self.counters.with_label_values(key).inc_by(n as u64),
            (Kind::FloatCounter, Record(n)) => self.float_counters.with_label_values(key).inc_by(n),
            (Kind::Counter, Reset) => self.counters.with_label_values(key).reset(),
            (Kind::FloatCounter, Reset) => self.float_counters.with_label_values(key).reset(),
            (Kind::IntGauge, Record(n)) => self.int_gauges.with_label_values(key).add(n as i64),
            (Kind::IntGauge, Set(n)) => self.int_gauges.with_label_values(key).set(n as i64),
            (Kind::Gauge, Record(n)) => self.gauges.with_label_values(key).add(n),
            (Kind::Gauge, Set(n)) => self.gauges.with_label_values(key).set(n),
            (Kind::Explicit, Record(n)) => self.explicit.with_label_values(key).observe(n),
            other => unreachable!("{other:?}"),
        }
    }

    fn remove(&self, kind: Kind, key: &str) {
        // Removing a series that does not exist is an error, and has no effect.
        let _ = match kind {
            Kind::Counter => self.counters.remove_label_values(&[key]),
            Kind::FloatCounter => self.float_counters.remove_label_values(&[key]),
            Kind::IntGauge => self.int_gauges.remove_label_values(&[key]),
            Kind::Gauge => self.gauges.remove_label_values(&[key]),
            Kind::Explicit => self.explicit.remove_label_values(&[key]),
            other => unreachable!("{other:?}"),
        };
    }
}

/// The recorders of tachometer's adapter for the `metrics` crate.
struct Adapter {
    default: Recorder,
    /// The recorder for the explicit-bucket histogram and the summary.
    compat: Recorder,
}

impl Adapter {
    fn new(registry: &Registry) -> Adapter {
        let recorder = || Recorder::new(registry).unwrap().idle_timeout(IDLE_TIMEOUT);
        let settings = PrometheusCompat::new()
            .summaries(summary_settings())
            .buckets_for(Matcher::Full("adapter_explicit".into()), Api::Adapter.bounds());
        Adapter { default: recorder(), compat: recorder().prometheus_compat(settings).unwrap() }
    }

    fn update(&self, (metric, key): Series, update: Update) {
        let is_compat = matches!(metric.kind, Kind::Explicit | Kind::Summary);
        let recorder = if is_compat { &self.compat } else { &self.default };
        let name = metric.name;
        metrics::with_local_recorder(recorder, || match (metric.kind, update) {
            (Kind::Counter, Record(n)) => metrics::counter!(name, "key" => key).increment(n as u64),
            (Kind::Gauge, Record(n)) => metrics::gauge!(name, "key" => key).increment(n),
            (Kind::Gauge, Set(n)) => metrics::gauge!(name, "key" => key).set(n),
            (_, Record(n)) => metrics::histogram!(name, "key" => key).record(n),
            other => unreachable!("{other:?}"),
        });
    }
}
