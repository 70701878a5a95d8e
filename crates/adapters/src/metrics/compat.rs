//! Settings that make the recorder export the same series as `metrics-exporter-prometheus`.

use crate::registrar::sanitize::exporter_name;
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_engine::adapter::{configured_buckets, like_exporter, summary_buckets};
use tachometer_engine::limits::MAX_ADAPTER_BUCKETS;
use tachometer_engine::naming::check_summary;
use tachometer_engine::{Buckets, Error, Kind, Registry, SummarySettings, Unit};

/// Makes a [`Recorder`](super::Recorder) export the same series as `metrics-exporter-prometheus`.
///
/// ```
/// use tachometer::Registry;
/// use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};
/// let settings = PrometheusCompat::new()
///     .buckets_for(Matcher::Suffix("_gas".into()), &[1e6, 1e7, 1e8]);
/// let recorder = Recorder::new(&Registry::new())?.prometheus_compat(settings)?;
/// # let _ = recorder;
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// The defaults are those of the exporter:
///
/// - Names are only sanitized. Units change neither names nor values.
/// - A histogram is a [summary](tachometer_engine::Summary), with the quantiles 0, 0.5, 0.9, 0.95,
///   0.99, 0.999 and 1 over one minute. The quantiles are 0 while that window is empty. If
///   the metric's name already ends in `sum` or `count`, that suffix is not added again.
/// - A histogram that has buckets is a [float histogram](tachometer_engine::FloatHistogram), with
///   exact counts at the bucket bounds.
/// - Values can be negative or of any size. NaN and infinite values are in the count and the sum, but
///   not in the quantiles.
///
/// Label names, series limits and rejected updates are as in the [default mode](super). If the
/// application gives a summary a label named `quantile`, that label is renamed to
/// `exported_quantile`.
///
/// These differences from the exporter remain:
///
/// - Quantiles are within 0.4 % at the default precision. The window advances with the engine's
///   snapshots. A value stays in it for 60 to 80 seconds instead of 40 to 60, so that scrapes a
///   minute apart miss none.
/// - A counter that is set with `absolute` keeps rising after its source has reset.
/// - A histogram with buckets gets `_sum`, `_count` and `_bucket` even if its name ends in one of
///   these words. It can have at most 65,536 bounds.
/// - A label name that starts with a digit gets a leading `_`, and the registry's family limit
///   applies.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct PrometheusCompat {
    summaries: SummarySettings,
    buckets: Option<Arc<[f64]>>,
    buckets_by_matcher: BTreeMap<Matcher, Arc<[f64]>>,
}

/// Selects metrics by name.
///
/// If several matchers select one metric, `Full` wins over `Prefix`, and `Prefix` wins over
/// `Suffix`. Among matchers of the same kind, the first in alphabetical order wins. These are the
/// rules of `metrics-exporter-prometheus`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Matcher {
    /// The whole name.
    Full(String),
    /// The beginning of the name.
    Prefix(String),
    /// The end of the name.
    Suffix(String),
}

impl PrometheusCompat {
    /// Returns the defaults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Exports all histograms with these bounds instead of as summaries, like the exporter's
    /// `set_buckets`.
    pub fn buckets(mut self, bounds: &[f64]) -> Self {
        self.buckets = Some(without_infinity(bounds));
        self
    }

    /// Sets the bucket bounds of the histograms that `matcher` selects, like the exporter's
    /// `set_buckets_for_metric`. The registry's
    /// [`buckets_of`](tachometer_engine::RegistrySettings::buckets_of) takes precedence.
    pub fn buckets_for(mut self, mut matcher: Matcher, bounds: &[f64]) -> Self {
        let (Matcher::Full(text) | Matcher::Prefix(text) | Matcher::Suffix(text)) = &mut matcher;
        // Metric names are matched after sanitizing, so sanitize the matcher in the same way.
        if !text.is_empty() {
            *text = exporter_name(text);
        }
        self.buckets_by_matcher.insert(matcher, without_infinity(bounds));
        self
    }

    tachometer_engine::setters! {
        /// Sets the quantiles and the window of summaries.
        summaries(settings: SummarySettings) => summaries;
    }

    /// Returns an error if any bucket bounds or summary settings are invalid.
    pub(super) fn check(&self) -> Result<(), Error> {
        for bounds in self.buckets_by_matcher.values().chain(&self.buckets) {
            let is_finite = bounds.iter().all(|bound| bound.is_finite());
            if bounds.is_empty() || !is_finite || !bounds.is_sorted_by(|a, b| a < b) {
                let reason = format!("{bounds:?} is not a list of finite, ascending numbers");
                return Err(Error::InvalidSetting { setting: "buckets", reason });
            }
            if bounds.len() > MAX_ADAPTER_BUCKETS {
                let reason = format!(
                    "{} bounds are more than the limit of {MAX_ADAPTER_BUCKETS}; use fewer",
                    bounds.len()
                );
                return Err(Error::InvalidSetting { setting: "buckets", reason });
            }
        }
        check_summary(&self.summaries)
    }

    /// Returns the buckets of the histogram with the sanitized `name`, if it is of `kind`: a float
    /// histogram, or a summary.
    pub(super) fn buckets_of(
        &self,
        kind: Kind,
        registry: &Registry,
        name: &str,
    ) -> Option<Buckets> {
        match (kind, self.bounds(registry, name)) {
            (Kind::FloatHistogram, Some(bounds)) => Some(Buckets::computed(bounds)),
            (Kind::Summary, None) => Some(summary_buckets(like_exporter(self.summaries.clone()))),
            _ => None,
        }
    }

    fn bounds(&self, registry: &Registry, name: &str) -> Option<&[f64]> {
        if let Some(buckets) = configured_buckets(registry, name) {
            return Some(buckets.bounds(Unit::None));
        }
        let matching = self.buckets_by_matcher.iter().find(|(matcher, _)| match matcher {
            Matcher::Full(full) => name == full,
            Matcher::Prefix(prefix) => name.starts_with(prefix),
            Matcher::Suffix(suffix) => name.ends_with(suffix),
        });
        matching.map(|(_, bounds)| bounds).or(self.buckets.as_ref()).map(|bounds| &bounds[..])
    }
}

/// Removes a final `+Inf` from `bounds`, because every histogram gets that bucket anyway.
fn without_infinity(bounds: &[f64]) -> Arc<[f64]> {
    bounds.strip_suffix(&[f64::INFINITY]).unwrap_or(bounds).into()
}
