//! An OpenTelemetry meter provider that records updates from the `opentelemetry` API in tachometer.
//!
//! ```
//! use opentelemetry::{KeyValue, metrics::MeterProvider as _};
//! use std::time::Duration;
//! use tachometer::{Engine, ManualClock, Registry, facade::opentelemetry::MeterProvider};
//! let registry = Registry::new();
//! let meter = MeterProvider::new(&registry)?.meter("orders");
//! let counter = meter.u64_counter("orders.placed").build();
//! counter.add(2, &[KeyValue::new("country", "is")]);
//! let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
//! assert_eq!(engine.refresh().counter_with("orders_placed", &[("country", "is")])?, 2);
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! # Instruments
//!
//! | OpenTelemetry | tachometer |
//! |---|---|
//! | `u64` counter | [`Counter`] |
//! | `f64` counter | [`FloatCounter`] |
//! | `i64` up-down counter | [`UpDownCounter`] |
//! | `f64` up-down counter | [`Gauge`] |
//! | Gauge | [`Gauge`] |
//! | Histogram with the unit `s`, `ms`, `us` or `ns`, or a name that ends in `_seconds` | [`Histogram`] in nanoseconds, rounded to the nearest |
//! | Histogram with the unit `By`, `KiBy`, `MiBy` or `GiBy`, or a name that ends in `_bytes` | [`Histogram`] in bytes |
//! | Any other `f64` histogram | [`Histogram`] in billionths, for values up to 18 billion; larger values are rejected |
//! | Any other `u64` histogram | [`Histogram`] of integers |
//! | Observable `u64` or `f64` counter | [`Counter`] or [`FloatCounter`], which resets when the observed value decreases |
//! | Any other observable instrument | [`Gauge`] |
//!
//! A histogram is exported with the bounds of `with_boundaries`, converted to its exported unit.
//! Negative bounds are left out. If the remaining bounds are invalid, the default bounds are used
//! and a warning is logged. The callbacks of observable instruments run before each snapshot, and
//! the snapshot contains only the series that the callbacks observed.
//!
//! After [`exemplars_from`](crate::exemplars_from), histograms link their values to the current
//! trace.
//!
//! # Names and labels
//!
//! Attributes become labels, except for empty ones. Names and labels are sanitized as in the
//! recorder for the `metrics` crate: `orders.placed` becomes `orders_placed`, and if two names then
//! collide, the second gets a hash suffix. The meter's name does not become a label. Instrument
//! names are case-insensitive, and instruments with the same name are one metric.
//!
//! Series beyond the [limit](MeterProvider::limit) share the series `overflow="true"`.
//! `tachometer_facade_refused_total{facade="opentelemetry"}` counts the updates that could not be
//! recorded, by reason.
//!
//! # Building an instrument again
//!
//! Building an instrument again returns the same instrument, even through another meter or another
//! provider with the same registry and scope. Building requires a lookup, so on a hot path, build
//! the instrument once and reuse it.
//!
//! Building an observable instrument again adds its callbacks. If several callbacks of one meter
//! observe the same attributes, the newest callback wins. Meters differ if their name, version,
//! schema URL or attributes do. If different meters observe the same attributes:
//!
//! | Instrument | Exported value |
//! |---|---|
//! | Counter | The sum. It does not fall if one meter resets its value or stops observing. |
//! | Up-down counter | The sum of the current observations |
//! | Gauge | That of the newest callback. The others are counted as refused. |
//!
//! When an instrument has more than 64 callbacks, a callback is dropped if newer callbacks have
//! overwritten all of its observations, and a warning is logged. When an instrument has more than
//! 16,384 callbacks, the oldest callback that has not run yet is dropped and counted as refused.
//!
//! # Cost
//!
//! The stable API passes the attributes with every update. Without attributes, an update costs a
//! virtual call and a lookup in addition to the update of tachometer's own metric. With attributes,
//! the lookup also hashes every attribute, without locking or allocating. The same attributes in a
//! different order are cached separately but refer to the same series.
//!
//! Bound instruments (`counter.bind(&attributes)`) cost only a virtual call in addition to the
//! update itself. They are experimental in OpenTelemetry and require this crate's
//! `opentelemetry-bound` feature. **Do not enable only OpenTelemetry's own feature**
//! (`opentelemetry/experimental_metrics_bound_instruments`): the API then returns handles that
//! record nothing.

mod observable;
mod observation;

use super::cache::{Cache, HASHER};
use super::registrar::{Conversion, NativeMetric, RefusalCounters, Registrar, ResolvedSeries};
use observable::ObservableInstrument;
use observation::Reporter;
use opentelemetry::metrics::{
    self as api, AsyncInstrumentBuilder, HistogramBuilder, InstrumentBuilder, InstrumentProvider,
    Meter, SyncInstrument,
};
use opentelemetry::{InstrumentationScope, KeyValue};
use std::any::{Any, TypeId};
use std::borrow::Cow;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use tachometer_engine::adapter::{current_trace, has_trace_source};
use tachometer_engine::{
    Counter, Error, FloatCounter, Gauge, Histogram, Kind, Registry, Unit, UpDownCounter,
};

/// How many instruments a provider caches. Instruments beyond this limit still work, but get an
/// empty series cache each time they are built.
const MAX_CACHED_INSTRUMENTS: usize = 4_096;

/// Creates meters whose instruments record into a [`Registry`]. See the [module
/// documentation](self).
#[derive(Debug)]
pub struct MeterProvider {
    instruments: Arc<Instruments>,
}

// These traits are not implemented automatically, because the instruments are type-erased. The
// cache publishes only complete entries, so a panic cannot leave it inconsistent.
impl std::panic::UnwindSafe for MeterProvider {}
impl std::panic::RefUnwindSafe for MeterProvider {}

impl MeterProvider {
    /// Creates a provider whose meters record into `registry`.
    ///
    /// # Errors
    /// Returns an error if the provider's self-monitoring metrics cannot be registered.
    pub fn new(registry: &Registry) -> Result<MeterProvider, Error> {
        let registrar = Arc::new(Registrar::new(registry, "opentelemetry")?);
        Ok(MeterProvider { instruments: Arc::new(Instruments { registrar, cache: Cache::new() }) })
    }

    /// Sets the maximum number of series per metric. The default is
    /// the registry's [family limit](tachometer_engine::RegistrySettings::family_limit).
    pub fn limit(self, series: usize) -> Self {
        self.instruments.registrar.set_limit(series);
        self
    }
}

impl api::MeterProvider for MeterProvider {
    fn meter_with_scope(&self, scope: InstrumentationScope) -> Meter {
        let (instruments, id) = (self.instruments.clone(), HASHER.hash_one(scope));
        Meter::new(Arc::new(ScopedMeter { instruments, id }))
    }
}

/// Records an OpenTelemetry value of type `T` in a series of type `M`.
trait Record<M, T>: Copy + Send + Sync + 'static {
    /// Whether `value` is valid. An invalid value must not create a series.
    #[inline(always)]
    fn accepts(self, _value: T) -> bool {
        true
    }

    fn record(self, resolved: &ResolvedSeries<M>, value: T, refused: &RefusalCounters);
}

impl<M, T, F: Fn(&ResolvedSeries<M>, T, &RefusalCounters) + Copy + Send + Sync + 'static>
    Record<M, T> for F
{
    #[inline(always)]
    fn record(self, resolved: &ResolvedSeries<M>, value: T, refused: &RefusalCounters) {
        self(resolved, value, refused);
    }
}

/// A `Record` implementation that adds floats. It refuses values that are not finite. A counter
/// also refuses negative values.
#[derive(Clone, Copy)]
struct AddFloat;

/// Implements `Record` for `AddFloat` on `$metric`. `$minimum` is the smallest accepted value.
macro_rules! impl_add_float {
    ($metric:ident, $minimum:expr) => {
        impl Record<$metric, f64> for AddFloat {
            #[inline(always)]
            fn accepts(self, value: f64) -> bool {
                ($minimum..=f64::MAX).contains(&value)
            }

            #[inline(always)]
            fn record(
                self,
                resolved: &ResolvedSeries<$metric>,
                value: f64,
                refused: &RefusalCounters,
            ) {
                if Record::<$metric, f64>::accepts(self, value) {
                    resolved.metric.add(value);
                } else {
                    refused.value.inc();
                }
            }
        }
    };
}
impl_add_float!(FloatCounter, 0.0);
impl_add_float!(Gauge, f64::MIN);

fn add(resolved: &ResolvedSeries<Counter>, value: u64, _: &RefusalCounters) {
    resolved.metric.add(value);
}

fn add_signed(resolved: &ResolvedSeries<UpDownCounter>, value: i64, _: &RefusalCounters) {
    resolved.metric.add(value);
}

/// Records an integer without converting it to a float, which could round it.
fn record_integer<const IS_TRACED: bool>(
    resolved: &ResolvedSeries<Histogram>,
    value: u64,
    _: &RefusalCounters,
) {
    let recorded = match resolved.conversion.scale {
        1.0 => value,
        scale => value.saturating_mul(scale as u64),
    };
    observe::<IS_TRACED>(&resolved.metric, recorded);
}

fn record_float<const IS_TRACED: bool>(
    resolved: &ResolvedSeries<Histogram>,
    value: f64,
    refused: &RefusalCounters,
) {
    match resolved.conversion.to_integer(value) {
        Some(recorded) => observe::<IS_TRACED>(&resolved.metric, recorded),
        None => refused.value.inc(),
    }
}

/// Records `value`, with an exemplar if `IS_TRACED` is set and there is a current trace.
#[inline(always)]
fn observe<const IS_TRACED: bool>(histogram: &Histogram, value: u64) {
    if IS_TRACED && let Some((trace_id, span_id)) = current_trace() {
        histogram.record_with_exemplar(value, trace_id, span_id);
    } else {
        histogram.record(value);
    }
}

/// Expands to a closure that sets a gauge to a value of type `$number`.
macro_rules! set {
    ($number:ty) => {
        |resolved: &ResolvedSeries<Gauge>, value: $number, _: &RefusalCounters| {
            resolved.metric.set(value as f64)
        }
    };
}

/// One instrument, with a cache that maps attributes to its series. `M` is the metric type, and `F`
/// is the `Record` implementation that records a value in it.
struct Instrument<M, F> {
    registrar: Arc<Registrar>,
    name: Cow<'static, str>,
    /// How values in the instrument's unit are converted to integers. `None` unless the instrument
    /// was built with a unit of time or size.
    conversion: Option<Conversion>,
    series: Cache<Arc<[KeyValue]>, Arc<ResolvedSeries<M>>>,
    record: F,
}

impl<M: NativeMetric, F> Instrument<M, F> {
    /// Applies `read` to the series of `attributes`, which is created if it is new. Returns `None`
    /// if the name is registered with another type.
    fn with_series<R>(
        &self,
        attributes: &[KeyValue],
        read: impl Fn(&ResolvedSeries<M>) -> R,
    ) -> Option<R> {
        let create = || {
            let values: Vec<_> = attributes.iter().map(|pair| pair.value.as_str()).collect();
            let keys = attributes.iter().map(|pair| pair.key.as_str());
            let labels = keys.zip(values.iter().map(|value| &**value));
            let mut resolved = self.registrar.find_or_register::<M>(&self.name, labels)?;
            // Instruments with the same name may have different units, such as seconds and
            // milliseconds. If both convert to the same recorded unit, use this instrument's scale.
            if let Some(conversion) = self.conversion
                && conversion.unit == resolved.conversion.unit
            {
                resolved.conversion = conversion;
            }
            let key =
                self.registrar.may_cache(&resolved, self.series.len()).then(|| attributes.into());
            Some((Arc::new(resolved), key))
        };
        let hash = HASHER.hash_one(attributes);
        let is_key = |key: &Arc<[KeyValue]>| **key == *attributes;
        self.series.with_or_insert(hash, is_key, |resolved| read(resolved), create)
    }
}

impl<M, T, F> SyncInstrument<T> for Instrument<M, F>
where
    M: NativeMetric + Clone + Send + Sync,
    T: Copy,
    F: Record<M, T>,
{
    fn measure(&self, value: T, attributes: &[KeyValue]) {
        let refused = &self.registrar.refused;
        let record = |resolved: &ResolvedSeries<M>| self.record.record(resolved, value, refused);
        if !self.record.accepts(value) {
            refused.value.inc();
        } else if self.with_series(attributes, record).is_none() {
            refused.conflict.inc();
        }
    }

    #[cfg(feature = "opentelemetry-bound")]
    fn bind(&self, attributes: &[KeyValue]) -> Box<dyn api::BoundSyncInstrument<T> + Send + Sync> {
        let registrar = self.registrar.clone();
        match self.with_series(attributes, ResolvedSeries::clone) {
            Some(resolved) => Box::new(Bound { resolved, registrar, record: self.record }),
            None => Box::new(ConflictingBound(registrar)),
        }
    }
}

/// The result of `bind`: one series of an instrument, whose attributes were looked up in advance.
#[cfg(feature = "opentelemetry-bound")]
struct Bound<M, F> {
    resolved: ResolvedSeries<M>,
    registrar: Arc<Registrar>,
    record: F,
}

#[cfg(feature = "opentelemetry-bound")]
impl<M: Send + Sync, T, F: Record<M, T>> api::BoundSyncInstrument<T> for Bound<M, F> {
    fn measure(&self, value: T) {
        self.record.record(&self.resolved, value, &self.registrar.refused);
    }
}

/// The bound series of an instrument whose name is registered with another type. Every update is
/// refused.
#[cfg(feature = "opentelemetry-bound")]
struct ConflictingBound(Arc<Registrar>);

#[cfg(feature = "opentelemetry-bound")]
impl<T> api::BoundSyncInstrument<T> for ConflictingBound {
    fn measure(&self, _: T) {
        self.0.refused.conflict.inc();
    }
}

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
struct Instruments {
    registrar: Arc<Registrar>,
    cache: Cache<InstrumentKey, Arc<dyn Any + Send + Sync>>,
}

/// One meter of a provider.
struct ScopedMeter {
    instruments: Arc<Instruments>,
    /// The hash of the meter's instrumentation scope.
    id: u64,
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
            if let Some(bounds) = &bounds {
                registrar.set_bounds(&name, bounds, effective_conversion);
            }
            // Keep an earlier description if this instrument has neither a description nor a unit.
            if help.is_some() || unit.is_some() || !registrar.is_described(M::KIND, &name) {
                let help = help.as_deref().unwrap_or_default();
                registrar.describe(M::KIND, &name, help, Some(effective_conversion));
            }
            let series = Cache::new();
            let instrument: Arc<dyn Any + Send + Sync> =
                Arc::new(Instrument::<M, F> { registrar, name, conversion, series, record });
            Some((instrument, (self.cache.len() < MAX_CACHED_INSTRUMENTS).then(|| key.clone())))
        };
        let hash = HASHER.hash_one(&key);
        let cached = self.cache.with_or_insert(hash, |other| *other == key, Arc::clone, create);
        cached.and_then(|any| any.downcast().ok()).expect("the key includes the type")
    }
}

/// Implements the methods for synchronous counters and gauges. Each row gives the method, the API's
/// handle type, the metric type and the `Record` implementation.
macro_rules! instruments {
    ($($name:ident: $handle:ident<$number:ty>, $metric:ident, $record:expr;)*) => { $(
        fn $name(&self, builder: InstrumentBuilder<'_, api::$handle<$number>>) -> api::$handle<$number> {
            let InstrumentBuilder { name, description, unit, .. } = builder;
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
            if has_trace_source() {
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
            let AsyncInstrumentBuilder { name, description, callbacks, .. } = builder;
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
        i64_up_down_counter: UpDownCounter<i64>, UpDownCounter, add_signed;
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
