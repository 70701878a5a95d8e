//! What functions see of a series at one step: its samples in a window.

use super::super::distribution::{Distribution, Fit};
use super::super::notes::Notebook;
use super::super::source::Series;
use super::super::value::{Floats, Histograms};
use std::sync::Arc;

/// What a function sees of a series at one step: its samples without stale markers.
pub(crate) struct Window<'a> {
    pub(crate) floats: &'a [(i64, f64)],
    /// Empty unless the function needs each.
    pub(crate) histograms: &'a [(i64, Arc<Distribution>)],
    pub(crate) series: &'a dyn Series,
    pub(crate) span: Span,
    /// The oldest time that belongs to it.
    pub(crate) oldest_ms: i64,
    /// The moment of evaluation.
    pub(crate) time_ms: i64,
    /// The function's other arguments.
    pub(crate) parameters: [f64; 2],
    /// Where the function stands in the query, for those who read notes.
    pub(crate) place: &'a str,
    pub(crate) notes: &'a Notebook,
}

impl<'a> Window<'a> {
    /// Warns of the metric.
    pub(crate) fn warn(&self, what: &str) {
        self.notes.warn(|| self.note("warning", what));
    }

    pub(crate) fn inform(&self, what: &str) {
        self.notes.inform(|| self.note("info", what));
    }

    fn note(&self, kind: &str, what: &str) -> String {
        let metric = self.series.labels().metric().unwrap_or_default();
        format!("PromQL {kind}: {what} {metric:?}{}", self.place)
    }

    /// What `later` has more than `earlier`; `None` if they do not fit together.
    pub(crate) fn difference(
        &self,
        later: &Distribution,
        earlier: &Distribution,
    ) -> Option<Distribution> {
        let mut difference = later.clone();
        self.joined(difference.merge(earlier, -1.0), "subtraction")?;
        Some(difference)
    }

    /// Says how well histograms went together; `None` if they did not.
    pub(crate) fn joined(&self, fit: Fit, how: &str) -> Option<()> {
        match fit {
            Fit::Good => {}
            Fit::Reconciled => self.notes.inform(|| {
                let what = "mismatched custom buckets were reconciled during";
                format!("PromQL info: {what} {how}{}", self.place)
            }),
            Fit::Impossible => {
                self.warn(
                    "vector contains a mix of histograms with exponential and custom buckets schemas for metric name",
                );
                return None;
            }
        }
        Some(())
    }

    /// The last samples, `most` of both kinds together.
    pub(crate) fn latest(&self, most: usize) -> (&'a Floats, &'a Histograms) {
        let (mut float, mut histogram) = (self.floats.len(), self.histograms.len());
        for _ in 0..most {
            let time = |at: Option<i64>| at.unwrap_or(i64::MIN);
            let of_float = float.checked_sub(1).map(|at| self.floats[at].0);
            let of_histogram = histogram.checked_sub(1).map(|at| self.histograms[at].0);
            if time(of_float) > time(of_histogram) {
                float -= 1;
            } else if of_histogram.is_some() {
                histogram -= 1;
            }
        }
        (&self.floats[float..], &self.histograms[histogram..])
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub(crate) from_ms: i64,
    pub(crate) to_ms: i64,
    /// It is extrapolated to as in Prometheus 2.
    pub(crate) as_in_2: bool,
}

impl Span {
    pub(crate) fn seconds(&self) -> f64 {
        self.to_ms.saturating_sub(self.from_ms) as f64 / 1000.0
    }
}
