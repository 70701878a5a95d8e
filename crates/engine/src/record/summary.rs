//! `Summary`: a float histogram that is exported as its recent quantiles.

use super::builder::register_slot;
use super::float::series::{FloatHandle, FloatSeries};
use super::methods::prelude::*;
use crate::{Error, Kind, MetricBuilder, Registry, SummarySettings};
use tachometer_model::summary::summary_buckets;

/// A distribution that is exported as a Prometheus summary: quantiles of its recent values, and the
/// sum and count of all values.
///
/// Use it where dashboards select on `quantile`. Otherwise prefer a
/// [`Histogram`](crate::Histogram), which can be aggregated. It can be a field of a struct that
/// derives `Metrics`, and a [`FamilyOf`](crate::FamilyOf) gives it labels.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Engine, ManualClock, Registry, SummarySettings};
/// let registry = Registry::new();
/// let latency = registry.summary("latency_seconds", "Latency.", SummarySettings::new())?;
/// latency.record(40e-6);
/// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
/// let now = engine.refresh();
/// assert_eq!(now.gauge_with("latency_seconds", &[("quantile", "0.99")])?, 40e-6);
/// assert_eq!(now.counter("latency_seconds_count")?, 1);
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// In a snapshot, the quantiles and `_sum` are gauges and `_count` is a counter. Quantiles 0 and 1
/// are right to nine decimal places, and the others have the registry's
/// [precision](crate::RegistrySettings::precision_of). All quantiles are NaN while the window is
/// empty.
///
/// It records like a [`FloatHistogram`](crate::FloatHistogram). A value that the HDR buckets of one
/// cannot hold, such as a negative value, is as precise but slower: its bucket is shared by all
/// threads, and is allocated when it is first used. The quantiles can include such a value one
/// snapshot before `_count` does.
#[derive(Clone, Debug)]
pub struct Summary(pub(crate) FloatHandle);

impl Summary {
    #[inline(always)]
    fn target(&self) -> &FloatSeries {
        self.0.series()
    }

    #[inline(always)]
    fn shared_target(&self) -> &FloatSeries {
        self.target()
    }

    summary_methods!([&]);
}

/// Records `value` `n` times in the summary `target`. Returns `false` if the value is not finite.
#[inline(always)]
pub(crate) fn record_in_summary(target: impl Target + Copy, value: f64, n: u64) -> bool {
    #[cold]
    #[inline(never)]
    fn record_slowly(target: impl Target + Copy, value: f64, n: u64) -> bool {
        if value.is_finite() && n > 0 {
            target.with_series(IfMissing::Create, |_, guard| {
                guard.inspect(|guard| guard.add_omitted(value, n));
            });
            target.observe(value, n);
        }
        value.is_finite()
    }
    if let Storage::Exact(buckets) = target.storage()
        && let observation = Observation::new(buckets, value, n)
        && observation.fits_hdr_buckets()
    {
        target.update(observation);
        return true;
    }
    record_slowly(target, value, n)
}

impl MetricBuilder<'_> {
    /// Sets the quantiles and the window of a [`Summary`], or of a family of them.
    pub fn quantiles(self, settings: SummarySettings) -> Self {
        self.buckets(summary_buckets(settings))
    }

    /// Registers a [`Summary`].
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`], or an error if a setting is invalid.
    pub fn summary(self) -> Result<Summary, Error> {
        let registry = self.registry;
        let guard = register_slot(self, Kind::Summary)?;
        Ok(Summary(FloatHandle::bound(FloatSeries::owned(guard, registry))))
    }
}

impl Registry {
    /// Registers a [`Summary`]. To give it constant labels, register it in a
    /// [scope](Registry::scope).
    ///
    /// # Errors
    /// See [`MetricBuilder::summary`].
    pub fn summary(
        &self,
        name: &str,
        help: &str,
        settings: SummarySettings,
    ) -> Result<Summary, Error> {
        self.metric(name, help).quantiles(settings).summary()
    }
}
