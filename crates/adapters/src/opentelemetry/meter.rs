//! Builds the instruments of a meter, or finds them if they were built before.

use super::exporter;
use super::instrument::Instrument;
use super::observable::ObservableInstrument;
use super::observation::Reporter;
use super::record::{AddFloat, AddSigned, RecordUnscaled, add, record_float, record_integer};
use crate::cache::{Cache, HASHER};
use crate::registrar::{Conversion, NativeMetric, Registrar, ResolvedSeries};
use opentelemetry::metrics::{
    self as api, AsyncInstrumentBuilder, HistogramBuilder, InstrumentBuilder, InstrumentProvider,
};
use std::any::{Any, TypeId};
use std::borrow::Cow;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use tachometer_engine::adapter::has_trace_source;
use tachometer_engine::{
    Counter, FloatCounter, FloatHistogram, Gauge, Histogram, Kind, Unit, UpDownCounter,
};

/// How many instruments a provider caches. Instruments beyond this limit still work, but get an
/// empty series cache each time they are built.
const MAX_CACHED_INSTRUMENTS: usize = 4_096;

/// Returns how a histogram converts values in `unit` to integers. OpenTelemetry writes units in the
/// notation of the Unified Code for Units of Measure (UCUM).
fn conversion_of_unit(unit: &str) -> Option<Conversion> {
    Some(match unit {
        "s" => Conversion::time(1e9),
        "ms" => Conversion::time(1e6),
        "us" | "µs" => Conversion::time(1e3),
        "ns" => Conversion::time(1.0),
        "By" => Conversion::size(1.0),
        "KiBy" => Conversion::size(1024.0),
        "MiBy" => Conversion::size((1_u64 << 20) as f64),
        "GiBy" => Conversion::size((1_u64 << 30) as f64),
        _ => return None,
    })
}

/// The instruments of a provider, shared by its meters.
#[derive(Debug)]
pub(super) struct Instruments {
    pub(super) registrar: Arc<Registrar>,
    cache: Cache<InstrumentKey, Arc<dyn Any + Send + Sync>>,
}

/// One meter of a provider.
pub(super) struct ScopedMeter {
    pub(super) instruments: Arc<Instruments>,
    /// The hash of the meter's instrumentation scope.
    pub(super) id: u64,
    /// Whether instruments are exported as by OpenTelemetry's Prometheus exporter.
    pub(super) prometheus_compat: bool,
}

impl ScopedMeter {
    /// Returns the name under which an instrument is registered.
    fn name(&self, kind: Kind, name: Cow<'static, str>, unit: Option<&str>) -> Cow<'static, str> {
        if self.prometheus_compat {
            exporter::metric_name(kind, &name, unit.unwrap_or_default()).into()
        } else {
            name
        }
    }
}

/// The arguments that identify an instrument.
#[derive(Clone, PartialEq, Eq, Hash)]
struct InstrumentKey {
    /// The type of the [`Instrument`].
    instrument_type: TypeId,
    name: Cow<'static, str>,
    /// The fields of the instrument's `Conversion`. The scale is stored as bits, so that it can be
    /// hashed.
    conversion: Option<(Unit, u64)>,
    has_help: bool,
    has_bounds: bool,
}

impl Instruments {
    pub(super) fn new(registrar: Arc<Registrar>) -> Instruments {
        Instruments { registrar, cache: Cache::new() }
    }

    /// Finds or creates an instrument. `record` is its `Record` implementation. `fallback` converts
    /// a histogram's values to integers if neither `unit` nor the suffix of `name` gives a unit.
    fn instrument<M: NativeMetric + Send + Sync, F: Send + Sync + 'static>(
        &self,
        name: Cow<'static, str>,
        help: Option<Cow<'static, str>>,
        unit: Option<Cow<'static, str>>,
        bounds: Option<Vec<f64>>,
        record: F,
        fallback: Conversion,
    ) -> Arc<Instrument<M, F>> {
        let conversion = unit.as_deref().and_then(conversion_of_unit);
        let key = InstrumentKey {
            instrument_type: TypeId::of::<Instrument<M, F>>(),
            name,
            conversion: conversion.map(|conversion| (conversion.unit, conversion.scale.to_bits())),
            has_help: help.is_some(),
            has_bounds: bounds.is_some(),
        };
        let create = || {
            let registrar = self.registrar.clone();
            let name = key.name.clone();
            let effective_conversion =
                conversion.unwrap_or_else(|| Conversion::from_name(&name, fallback));
            // All kinds of histogram are described as `Kind::Histogram`.
            let is_unscaled = M::KIND == Kind::FloatHistogram;
            let kind = if is_unscaled { Kind::Histogram } else { M::KIND };
            let is_new = !registrar.is_described(kind, &name);
            match &bounds {
                Some(bounds) if is_unscaled => {
                    let bounds = exporter::valid_bounds(&name, bounds);
                    registrar.set_bounds(&name, bounds, Conversion::INTEGERS);
                }
                Some(bounds) => registrar.set_bounds(&name, bounds, effective_conversion),
                None if is_unscaled && is_new => {
                    registrar.set_bounds(&name, exporter::DEFAULT_BOUNDS, Conversion::INTEGERS);
                }
                None => {}
            }
            // Keep an earlier description if this instrument has neither a description nor a unit.
            if help.is_some() || unit.is_some() || is_new {
                let help = help.as_deref().unwrap_or_default();
                registrar.describe(kind, &name, help, Some(effective_conversion));
            }
            let instrument: Arc<dyn Any + Send + Sync> =
                Arc::new(Instrument::<M, F>::new(registrar, name, conversion, record));
            Some((instrument, (self.cache.len() < MAX_CACHED_INSTRUMENTS).then(|| key.clone())))
        };
        let hash = HASHER.hash_one(&key);
        let cached = self.cache.with_or_insert(hash, |other| *other == key, Arc::clone, create);
        cached.and_then(|any| any.downcast().ok()).expect("the key includes the type")
    }
}

/// Expands to a closure that sets a gauge to a value of type `$number`.
macro_rules! set {
    ($number:ty) => {
        |resolved: &ResolvedSeries<Gauge>, value: $number, _: &Registrar| {
            resolved.metric.set(value as f64)
        }
    };
}

/// Implements the methods for synchronous counters and gauges. Each row gives the method, the API's
/// handle type, the metric type and the `Record` implementation.
macro_rules! instruments {
    ($($name:ident: $handle:ident<$number:ty>, $metric:ident, $record:expr;)*) => { $(
        fn $name(&self, builder: InstrumentBuilder<'_, api::$handle<$number>>) -> api::$handle<$number> {
            let InstrumentBuilder { name, description, unit, .. } = builder;
            let name = self.name(Kind::$metric, name, unit.as_deref());
            let fallback = Conversion::INTEGERS;
            api::$handle::new(self.instruments.instrument::<$metric, _>(name, description, unit, None, $record, fallback))
        }
    )* };
}

/// Implements the methods for histograms. Each row gives the method, the type of value, the
/// recording function and the fallback `Conversion`.
macro_rules! histograms {
    ($($name:ident: $number:ty, $record:ident, $conversion:ident;)*) => { $(
        fn $name(&self, builder: HistogramBuilder<'_, api::Histogram<$number>>) -> api::Histogram<$number> {
            let HistogramBuilder { name, description: help, unit, boundaries: bounds, .. } = builder;
            let fallback = Conversion::$conversion;
            if self.prometheus_compat {
                let name = self.name(Kind::FloatHistogram, name, unit.as_deref());
                let record = RecordUnscaled { is_traced: has_trace_source() };
                api::Histogram::new(self.instruments.instrument::<FloatHistogram, _>(name, help, None, bounds, record, fallback))
            } else if has_trace_source() {
                api::Histogram::new(self.instruments.instrument::<Histogram, _>(name, help, unit, bounds, $record::<true>, fallback))
            } else {
                api::Histogram::new(self.instruments.instrument::<Histogram, _>(name, help, unit, bounds, $record::<false>, fallback))
            }
        }
    )* };
}

/// Implements the methods for observable instruments. Each row gives the method, the API's handle
/// type, the `Kind` of metric that is exported, and whether the values of different meters add up.
macro_rules! observable {
    ($($name:ident: $handle:ident<$number:ty>, $kind:ident, is_additive: $is_additive:literal;)*) => { $(
        fn $name(
            &self,
            builder: AsyncInstrumentBuilder<'_, api::$handle<$number>, $number>,
        ) -> api::$handle<$number> {
            let AsyncInstrumentBuilder { name, description, unit, callbacks, .. } = builder;
            let name = self.name(Kind::$kind, name, unit.as_deref());
            let registrar = &self.instruments.registrar;
            if let Some(help) = description {
                registrar.describe(Kind::$kind, &name, &help, None);
            }
            let reporter = Reporter { meter: self.id, is_additive: $is_additive };
            ObservableInstrument::register(registrar, Kind::$kind, name, reporter, callbacks, |value| value as f64);
            api::$handle::new()
        }
    )* };
}

impl InstrumentProvider for ScopedMeter {
    instruments! {
        u64_counter: Counter<u64>, Counter, add;
        f64_counter: Counter<f64>, FloatCounter, AddFloat;
        i64_up_down_counter: UpDownCounter<i64>, UpDownCounter, AddSigned;
        f64_up_down_counter: UpDownCounter<f64>, Gauge, AddFloat;
        u64_gauge: Gauge<u64>, Gauge, set!(u64);
        i64_gauge: Gauge<i64>, Gauge, set!(i64);
        f64_gauge: Gauge<f64>, Gauge, set!(f64);
    }

    histograms! {
        u64_histogram: u64, record_integer, INTEGERS;
        f64_histogram: f64, record_float, BILLIONTHS;
    }

    observable! {
        u64_observable_counter: ObservableCounter<u64>, Counter, is_additive: true;
        f64_observable_counter: ObservableCounter<f64>, FloatCounter, is_additive: true;
        i64_observable_up_down_counter: ObservableUpDownCounter<i64>, Gauge, is_additive: true;
        f64_observable_up_down_counter: ObservableUpDownCounter<f64>, Gauge, is_additive: true;
        u64_observable_gauge: ObservableGauge<u64>, Gauge, is_additive: false;
        i64_observable_gauge: ObservableGauge<i64>, Gauge, is_additive: false;
        f64_observable_gauge: ObservableGauge<f64>, Gauge, is_additive: false;
    }
}
