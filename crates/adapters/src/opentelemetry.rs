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
//! If dashboards or alerts depend on the series of OpenTelemetry's Prometheus exporter, set
//! [`MeterProvider::prometheus_compat`]. The names and histograms below are those without it.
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
//! | Any other `f64` histogram | [`Histogram`] in billionths |
//! | Any other `u64` histogram | [`Histogram`] of integers |
//! | Observable `u64` or `f64` counter | [`Counter`] or [`FloatCounter`], which resets when the observed value decreases |
//! | Any other observable instrument | [`Gauge`] |
//!
//! A value that does not fit these integers, such as a negative one, is counted too. From then on,
//! snapshots have the metric as a [`FloatHistogram`](tachometer_engine::FloatHistogram) with the
//! same bounds.
//!
//! A histogram is exported with the bounds of `with_boundaries`, converted to its exported unit.
//! The count at each bound is exact, because no value is rounded across one.
//! If the bounds are invalid, the default bounds are used and a warning is logged. The callbacks of
//! observable instruments run before each snapshot, and the snapshot contains only the series that
//! the callbacks observed.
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
//! Series beyond the [limit](MeterProvider::limit) share the series `overflow="true"`, which keeps
//! their boolean attributes. Those of gauges and of observable instruments are dropped instead. An
//! up-down counter stays in the overflow series until its own changes add up to zero. Once more than
//! 10,000 have been there at the same time, that metric gets no new series.
//! `tachometer_facade_refused_total{facade="opentelemetry"}` counts the updates that could not be
//! recorded, by reason.
//!
//! After a series of a synchronous instrument is
//! [unregistered](tachometer_engine::Registry::unregister_series), the next update registers it
//! again, from zero. An instrument that was bound to it then costs as much as an unbound one.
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
//!
//! [`Counter`]: tachometer_engine::Counter
//! [`FloatCounter`]: tachometer_engine::FloatCounter
//! [`Gauge`]: tachometer_engine::Gauge
//! [`Histogram`]: tachometer_engine::Histogram
//! [`UpDownCounter`]: tachometer_engine::UpDownCounter

mod exporter;
mod instrument;
mod meter;
mod observable;
mod observation;
mod record;

use super::cache::HASHER;
use super::registrar::Registrar;
use meter::{Instruments, ScopedMeter};
use opentelemetry::InstrumentationScope;
use opentelemetry::metrics::{self as api, Meter};
use std::hash::BuildHasher as _;
use std::sync::Arc;
use tachometer_engine::{Error, Registry};

/// Creates meters whose instruments record into a [`Registry`]. See the [module
/// documentation](self).
#[derive(Debug)]
pub struct MeterProvider {
    instruments: Arc<Instruments>,
    prometheus_compat: bool,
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
        Ok(MeterProvider {
            instruments: Arc::new(Instruments::new(registrar)),
            prometheus_compat: false,
        })
    }

    /// Sets the maximum number of series per metric. The default is
    /// the registry's [family limit](tachometer_engine::RegistrySettings::family_limit).
    pub fn limit(self, series: usize) -> Self {
        self.instruments.registrar.set_limit(series);
        self
    }

    /// Sets whether the meters that are created afterwards export the names, units and buckets of
    /// `opentelemetry-prometheus` 0.33 with its default settings. Off by default.
    ///
    /// - A name gets its unit as a suffix, and then `_total` if it is a counter's. As in that
    ///   exporter, this also happens if the name already has the suffix.
    /// - Values stay in the instrument's unit.
    /// - A histogram is a [`FloatHistogram`](tachometer_engine::FloatHistogram), with exact counts
    ///   at its bounds. The default bounds are the SDK's, from 0 to 10,000. NaN and infinite
    ///   values are rejected.
    ///
    /// Labels and limits are as without this setting, so there are no `otel_scope_*` labels and no
    /// `target_info`. A name of more than 247 bytes is shortened.
    ///
    /// ```
    /// use opentelemetry::metrics::MeterProvider as _;
    /// use tachometer::{Engine, Registry, facade::opentelemetry::MeterProvider};
    /// let registry = Registry::new();
    /// let meter = MeterProvider::new(&registry)?.prometheus_compat(true).meter("orders");
    /// meter.u64_counter("orders.sent").with_unit("By").build().add(512, &[]);
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// assert_eq!(engine.refresh().counter("orders_sent_bytes_total")?, 512);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn prometheus_compat(mut self, enabled: bool) -> Self {
        self.prometheus_compat = enabled;
        self
    }
}

impl api::MeterProvider for MeterProvider {
    fn meter_with_scope(&self, scope: InstrumentationScope) -> Meter {
        let (instruments, id) = (self.instruments.clone(), HASHER.hash_one(scope));
        Meter::new(Arc::new(ScopedMeter {
            instruments,
            id,
            prometheus_compat: self.prometheus_compat,
        }))
    }
}
