//! The input of a range function: the samples of one series in one window.

use crate::annotations::Annotator;
use crate::distribution::{Distribution, MergeOutcome};
use crate::source::Series;
use crate::value::{Floats, Histograms};
use std::sync::Arc;

/// The samples of one series in the window of one evaluation time, without staleness markers.
pub(crate) struct Window<'a> {
    pub(crate) floats: &'a [(i64, f64)],
    /// Empty unless the function needs the individual histograms.
    pub(crate) histograms: &'a [(i64, Arc<Distribution>)],
    pub(crate) series: &'a dyn Series,
    pub(crate) span: Span,
    /// The evaluation time.
    pub(crate) time_ms: i64,
    /// The function's scalar arguments, in order. An absent argument is NaN.
    pub(crate) parameters: [f64; 2],
    pub(crate) annotator: Annotator<'a>,
}

impl<'a> Window<'a> {
    /// Returns the values of the float samples, or `None` if there are none.
    pub(crate) fn values(&self) -> Option<impl Iterator<Item = f64>> {
        (!self.floats.is_empty()).then(|| self.floats.iter().map(|(_, value)| *value))
    }

    /// Adds a warning that names the metric.
    pub(crate) fn warn(&self, message: &str) {
        self.annotator.warn_about(self.series.labels(), message);
    }

    /// Warns if any of `histograms` is of the wrong kind. The expected kind is a counter if
    /// `is_counter` is set, and otherwise a gauge.
    pub(crate) fn warn_if_wrong_kind(&self, histograms: &Histograms, is_counter: bool) {
        if histograms.iter().any(|(_, histogram)| histogram.is_gauge() == is_counter) {
            let kind = if is_counter { "counter" } else { "gauge" };
            let metric = self.series.labels().metric().unwrap_or_default();
            let message = "this native histogram metric is not a";
            self.annotator.warn(format_args!("{message} {kind}: {metric:?}"));
        }
    }

    /// Returns `later - earlier`, or `None` if their layouts are incompatible.
    pub(crate) fn difference(
        &self,
        later: &Distribution,
        earlier: &Distribution,
    ) -> Option<Distribution> {
        let mut difference = later.clone();
        self.report_merge(difference.merge(earlier, -1.0), "subtraction")?;
        Some(difference)
    }

    /// Adds an annotation if `operation` merged histograms with different bucket layouts. Returns
    /// `None` if the layouts were incompatible.
    pub(crate) fn report_merge(&self, outcome: MergeOutcome, operation: &str) -> Option<()> {
        match outcome {
            MergeOutcome::Compatible => {}
            MergeOutcome::Reconciled => self.annotator.inform_reconciled(operation),
            MergeOutcome::Incompatible => self.annotator.warn_incompatible(self.series.labels()),
        }
        (outcome != MergeOutcome::Incompatible).then_some(())
    }

    /// Returns the last `limit` samples, counting floats and histograms together.
    pub(crate) fn latest(&self, limit: usize) -> (&'a Floats, &'a Histograms) {
        let (mut float_start, mut histogram_start) = (self.floats.len(), self.histograms.len());
        for _ in 0..limit {
            let float_time = float_start.checked_sub(1).map(|index| self.floats[index].0);
            let histogram_time =
                histogram_start.checked_sub(1).map(|index| self.histograms[index].0);
            if float_time.unwrap_or(i64::MIN) > histogram_time.unwrap_or(i64::MIN) {
                float_start -= 1;
            } else if histogram_time.is_some() {
                histogram_start -= 1;
            }
        }
        (&self.floats[float_start..], &self.histograms[histogram_start..])
    }
}

/// The start and end of a window.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub(crate) from_ms: i64,
    pub(crate) to_ms: i64,
    /// Whether to follow Prometheus 2, which includes `from_ms` in the window, and extrapolates and
    /// interpolates differently.
    pub(crate) is_prometheus_2: bool,
}

impl Span {
    pub(crate) fn ending_at(to_ms: i64, length_ms: i64, is_prometheus_2: bool) -> Span {
        Span { from_ms: to_ms.saturating_sub(length_ms), to_ms, is_prometheus_2 }
    }

    /// Returns the oldest time that belongs to the window. That is `from_ms` in Prometheus 2, and
    /// otherwise one millisecond later.
    pub(crate) fn oldest_ms(&self) -> i64 {
        self.from_ms.saturating_add(i64::from(!self.is_prometheus_2))
    }

    pub(crate) fn seconds(&self) -> f64 {
        self.to_ms.saturating_sub(self.from_ms) as f64 / 1000.0
    }
}
