//! The input of a range function: the samples of one series in one window.

use super::super::distribution::{Distribution, Fit};
use super::super::notes::Annotations;
use super::super::source::Series;
use super::super::value::{Floats, Histograms};
use std::sync::Arc;

/// The samples of one series at one step, without staleness markers.
pub(crate) struct Window<'a> {
    pub(crate) floats: &'a [(i64, f64)],
    /// Empty unless the function needs the individual histograms.
    pub(crate) histograms: &'a [(i64, Arc<Distribution>)],
    pub(crate) series: &'a dyn Series,
    pub(crate) span: Span,
    /// The oldest time that belongs to the window.
    pub(crate) oldest_ms: i64,
    /// The evaluation time.
    pub(crate) time_ms: i64,
    /// The function's other arguments.
    pub(crate) parameters: [f64; 2],
    /// The function's position in the query, formatted for annotations.
    pub(crate) position: &'a str,
    pub(crate) notes: &'a Annotations,
}

impl<'a> Window<'a> {
    /// Adds a warning that names the metric.
    pub(crate) fn warn(&self, message: &str) {
        self.notes.warn(|| self.annotation("warning", message));
    }

    pub(crate) fn inform(&self, message: &str) {
        self.notes.inform(|| self.annotation("info", message));
    }

    fn annotation(&self, kind: &str, message: &str) -> String {
        let metric = self.series.labels().metric().unwrap_or_default();
        format!("PromQL {kind}: {message} {metric:?}{}", self.position)
    }

    /// Returns `later - earlier`, or `None` if their layouts are incompatible.
    pub(crate) fn difference(
        &self,
        later: &Distribution,
        earlier: &Distribution,
    ) -> Option<Distribution> {
        let mut difference = later.clone();
        self.check_fit(difference.merge(earlier, -1.0), "subtraction")?;
        Some(difference)
    }

    /// Adds an annotation if merged histograms had mismatched layouts. Returns `None` if the
    /// layouts were incompatible. `operation` is only used in the message for [`Fit::Reconciled`].
    pub(crate) fn check_fit(&self, fit: Fit, operation: &str) -> Option<()> {
        match fit {
            Fit::Compatible => {}
            Fit::Reconciled => self.notes.inform(|| {
                let message = "mismatched custom buckets were reconciled during";
                format!("PromQL info: {message} {operation}{}", self.position)
            }),
            Fit::Incompatible => {
                self.warn(
                    "vector contains a mix of histograms with exponential and custom buckets schemas for metric name",
                );
                return None;
            }
        }
        Some(())
    }

    /// Returns the last `limit` samples, counting floats and histograms together.
    pub(crate) fn latest(&self, limit: usize) -> (&'a Floats, &'a Histograms) {
        let (mut float_start, mut histogram_start) = (self.floats.len(), self.histograms.len());
        for _ in 0..limit {
            let float_time = float_start.checked_sub(1).map(|at| self.floats[at].0);
            let histogram_time = histogram_start.checked_sub(1).map(|at| self.histograms[at].0);
            if float_time.unwrap_or(i64::MIN) > histogram_time.unwrap_or(i64::MIN) {
                float_start -= 1;
            } else if histogram_time.is_some() {
                histogram_start -= 1;
            }
        }
        (&self.floats[float_start..], &self.histograms[histogram_start..])
    }
}

/// The time range of a window.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub(crate) from_ms: i64,
    pub(crate) to_ms: i64,
    /// Whether to extrapolate as Prometheus 2 does.
    pub(crate) is_prometheus_2: bool,
}

impl Span {
    pub(crate) fn seconds(&self) -> f64 {
        self.to_ms.saturating_sub(self.from_ms) as f64 / 1000.0
    }
}
