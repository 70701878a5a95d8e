//! Peaks: the recent extremes of gauges and histograms, and the recent quantiles of histograms,
//! exported as ordinary gauges.
//!
//! Each snapshot already finds the minimum and maximum of every histogram's new values, and a
//! [`PeakGauge`] records its values in a hidden histogram. Peaks therefore need no synchronization
//! of their own, and add no cost to recording other metrics.

#[cfg(feature = "derive")]
mod field;
mod gauge;
mod histograms;
mod recent_values;

pub use gauge::PeakGauge;
pub(crate) use histograms::HistogramPeaks;

use crate::Error;
use crate::registry::companions::Companion;
use crate::registry::settings::{check_pattern, error_in_setting, matches_pattern};
use std::time::Duration;
use tachometer_support::sync::ForkLock;

/// The default for [`Peaks::window`].
const DEFAULT_PEAK_WINDOW: Duration = Duration::from_secs(60);

/// Selects the histograms that export their recent maximum or quantiles, and sets the window of those
/// and of every [`PeakGauge`].
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Engine, ManualClock, Peaks, Registry, Unit};
/// let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
/// let writes = registry.metric("write_seconds", "Writes.").unit(Unit::Nanoseconds).histogram()?;
/// let peaks = Peaks::new().histograms(["write_seconds"]);
/// let engine = Engine::builder().registry(&registry).manual(&clock).peaks(peaks).start()?;
/// engine.refresh();
/// writes.record_duration(Duration::from_millis(300));
/// assert_eq!(engine.refresh().gauge("write_seconds_max")?, 0.3);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Peaks {
    window: Duration,
    histograms: Vec<String>,
    quantiles: Vec<String>,
}

impl Default for Peaks {
    fn default() -> Self {
        Self::new()
    }
}

impl Peaks {
    /// Returns the defaults: no histograms, and a window of one minute.
    pub fn new() -> Self {
        Peaks { window: DEFAULT_PEAK_WINDOW, histograms: Vec::new(), quantiles: Vec::new() }
    }

    crate::setters! {
        /// Sets how long a peak is exported. A peak can stay for an extra 1/16 of the window. Use
        /// at least the longest scrape or push interval.
        ///
        /// A history extends the window to two sample intervals of its coarsest resolution, so that
        /// every peak is stored at every resolution.
        window(window: Duration) => window;
    }

    /// Adds the gauge `NAME_max` for these histograms. Each entry is a name, or a prefix followed
    /// by `*`.
    ///
    /// The gauge is the largest value within the window, in the exported unit, or 0 if there is
    /// none. It is in the same snapshot as the values that it describes.
    ///
    /// The maximum is exact, with two exceptions: a histogram that was recorded outside tachometer,
    /// and a float histogram with a value that its HDR buckets [omit](crate::HistogramSnapshot). In
    /// those cases the maximum is the upper bound of the value's bucket. For a value above all
    /// bounds, it is the highest bound, or the largest value in the HDR buckets if that is higher.
    pub fn histograms(mut self, patterns: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.histograms.extend(patterns.into_iter().map(Into::into));
        self
    }

    /// Adds the gauges `NAME_p50`, `NAME_p90`, `NAME_p99` and `NAME_p999` for these histograms, which
    /// are selected as for [`Peaks::histograms`].
    ///
    /// They are the quantiles of the values within the window, in the exported unit, and as accurate
    /// as the histogram's [precision](crate::Precision). A server gets that accuracy from them without
    /// native histograms, but cannot combine them over series or over time. A value can stay for an
    /// extra third of the window.
    ///
    /// A quantile is NaN if the window is empty, or if it depends on values that the HDR buckets of
    /// a float histogram [omit](crate::HistogramSnapshot).
    pub fn quantiles(mut self, patterns: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.quantiles.extend(patterns.into_iter().map(Into::into));
        self
    }

    /// Whether the histogram `name` has `companion`.
    fn selects(&self, name: &str, companion: Companion) -> bool {
        let patterns =
            if companion.quantile.is_some() { &self.quantiles } else { &self.histograms };
        patterns.iter().any(|pattern| matches_pattern(pattern, name))
    }
}

/// Checks the window and the patterns of `peaks`.
///
/// # Errors
/// Returns an error that names the invalid setting.
pub fn check_peaks(peaks: &Peaks) -> Result<(), Error> {
    if peaks.window.is_zero() {
        let reason = "the value must not be zero; use at least the scrape interval".to_owned();
        return Err(Error::InvalidSetting { setting: "window", reason });
    }
    for pattern in &peaks.histograms {
        check_pattern(pattern).map_err(error_in_setting("histograms"))?;
    }
    for pattern in &peaks.quantiles {
        check_pattern(pattern).map_err(error_in_setting("quantiles"))?;
    }
    Ok(())
}

/// The arguments of [`configure_peaks`].
static CONFIGURED: ForkLock<Option<(Option<Duration>, Peaks)>> = ForkLock::new(None);

/// Configures all engines that this process starts afterwards. `window` replaces the builder's
/// window, and the histograms that `added` selects are added to the builder's lists.
pub fn configure_peaks(window: Option<Duration>, added: Peaks) {
    *CONFIGURED.lock() = Some((window, added));
}

/// Returns `peaks` with the settings of [`configure_peaks`].
pub(crate) fn with_configured_peaks(peaks: Peaks) -> Peaks {
    let (window, added) = CONFIGURED.lock().clone().unwrap_or_default();
    let peaks = Peaks { window: window.unwrap_or(peaks.window), ..peaks };
    peaks.histograms(added.histograms).quantiles(added.quantiles)
}
