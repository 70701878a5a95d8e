//! Summaries: quantiles over a sliding window, exported as `{quantile="…"}` series.

// Registering and publishing are `#[inline]` so that only a crate that has summaries compiles them.

pub(crate) mod family;
#[cfg(feature = "derive")]
pub(crate) mod field;

use crate::{Error, Registry};
use family::{SharedState, Summaries};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A distribution that is exported as a Prometheus summary: quantiles of its recent values, and the
/// sum and count of all values.
///
/// Use it where dashboards select on `quantile`. Otherwise prefer a
/// [`Histogram`](crate::Histogram), which can be aggregated and is faster. A summary is slower
/// because all threads record into the same atomics. It can be a field of a struct that derives
/// `Metrics`, and so can a `SummaryFamily`, which has labels.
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
/// are exact, and the others have the registry's
/// [precision](crate::RegistrySettings::precision_of). All quantiles are NaN while the window is
/// empty.
#[derive(Clone)]
pub struct Summary(Arc<SharedState>);

crate::debug! { Summary {} }

impl Summary {
    /// Records `value`, which may be negative. Returns `false` without recording it if it is NaN or
    /// infinite.
    pub fn record(&self, value: f64) -> bool {
        self.record_n(value, 1)
    }

    /// Records `value` `n` times. See [`Summary::record`].
    pub fn record_n(&self, value: f64, n: u64) -> bool {
        if value.is_finite() && n > 0 {
            self.0.record(value, n);
        }
        value.is_finite()
    }

    /// Records a duration in seconds.
    pub fn record_duration(&self, duration: Duration) {
        self.0.record(duration.as_secs_f64(), 1);
    }
}

/// Returns `true` if the last snapshot omitted the series because it was idle.
pub fn has_expired(summary: &Summary) -> bool {
    // Relaxed: callers use the result only as a hint to drop a cached handle.
    summary.0.is_expired.load(Ordering::Relaxed)
}

/// The quantiles and the window of a [`Summary`].
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct SummarySettings {
    quantiles: Vec<f64>,
    window: Duration,
}

impl Default for SummarySettings {
    fn default() -> Self {
        Self::new()
    }
}

impl SummarySettings {
    /// Returns the defaults: the quantiles 0, 0.5, 0.9, 0.95, 0.99, 0.999 and 1, over one minute.
    pub fn new() -> Self {
        let quantiles = vec![0.0, 0.5, 0.9, 0.95, 0.99, 0.999, 1.0];
        SummarySettings { quantiles, window: Duration::from_secs(60) }
    }

    crate::setters! {
        /// Sets the quantiles to export, each from 0 to 1.
        quantiles(quantiles: &[f64]) => quantiles;
        /// Sets the length of the window, on the engine's clock. The window moves in steps of a
        /// third of its length, so a value stays in the window for at least that length, and
        /// for at most a third more, plus one engine interval.
        window(window: Duration) => window;
    }
}

/// Checks the settings of a summary without registering one.
pub fn check_summary(settings: &SummarySettings) -> Result<(), Error> {
    let quantiles = &settings.quantiles;
    let is_valid = |(index, q)| (0.0..=1.0).contains(q) && !quantiles[..index].contains(q);
    if quantiles.is_empty() || !quantiles.iter().enumerate().all(is_valid) {
        let reason = format!("{quantiles:?} is not a list of distinct numbers from 0 to 1");
        return Err(Error::InvalidSetting { setting: "quantiles", reason });
    }
    if settings.window.is_zero() {
        let reason = "the value must not be zero; use several engine intervals".to_owned();
        return Err(Error::InvalidSetting { setting: "window", reason });
    }
    Ok(())
}

impl Registry {
    /// Registers a [`Summary`], which exists until its scope is unregistered. To give it labels,
    /// register it in a [scope](Registry::scope).
    ///
    /// # Errors
    /// Returns an error if the name or a setting is invalid, or if the name is already registered
    /// with a different definition.
    #[inline]
    pub fn summary(
        &self,
        name: &str,
        help: &str,
        settings: SummarySettings,
    ) -> Result<Summary, Error> {
        check_summary(&settings)?;
        let (like_exporter, expire_after) = (false, None);
        let family = Summaries::register(self, name, help, settings, like_exporter, expire_after)?;
        let (summary, _) = family.series(Vec::new(), usize::MAX)?.expect("there is no limit");
        Ok(summary)
    }
}
