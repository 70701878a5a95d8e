//! Builds one result series for each selected series. A result that would be too large is rejected
//! before its memory is allocated.

use super::error::{QueryError, Result};
use super::estimate::SizeCheck;
use super::eval::Evaluator;
use super::query::SampleRange;
use super::value::StepSeries;

/// The size that a partial result must reach before its final size is projected.
const MIN_BYTES_TO_PROJECT: usize = 2 << 20;

/// If a result is projected to reach this size, or to exceed the limit on points, its exact size is
/// measured before it grows further.
const LARGE_RESULT_BYTES: usize = 32 << 20;

/// The part of a result that comes from one series.
pub(crate) trait ResultPart {
    /// Frees spare capacity. Returns the number of points, and the memory in bytes.
    fn shrink(&mut self) -> (usize, usize);
}

impl Evaluator<'_> {
    /// Calls `make` for each of `series` and returns the parts that have points.
    ///
    /// If the result is likely to be large, its size is measured first: each remaining part is
    /// made, counted and discarded. Making those parts twice slows down large queries, but a query
    /// that is too large then fails without first allocating all the memory that it is allowed.
    pub(crate) fn map_series<S, P: ResultPart>(
        &mut self,
        series: &[S],
        mut make: impl FnMut(&mut Self, &S) -> Result<P>,
    ) -> Result<Vec<P>> {
        // Makes one part, adds its points to `points`, and charges its memory to the request.
        let mut make_counted = |evaluator: &mut Self, input: &S, points: &mut usize| {
            let bytes_before = evaluator.request.bytes();
            let mut part = make(evaluator, input)?;
            let (added, bytes) = part.shrink();
            *points += added;
            evaluator.check_points(*points)?;
            evaluator.request.set_bytes_since(bytes_before, if added > 0 { bytes } else { 0 })?;
            Ok::<_, QueryError>((added > 0).then_some(part))
        };
        let mut parts = Vec::new();
        let mut points = 0;
        let start_bytes = self.request.bytes();
        // There is no need to measure if an earlier estimate showed that the whole query fits.
        let mut is_measured = self.size_check == SizeCheck::Fits;
        for (series_done, input) in series.iter().enumerate() {
            let (bytes, samples) = (self.request.bytes(), self.request.samples());
            let result_bytes = bytes - start_bytes;
            // Project the final size from the series so far. A result with at most one point per
            // series is never measured, because it is no larger than the input.
            if !is_measured
                && points > series_done
                && result_bytes >= MIN_BYTES_TO_PROJECT
                && (result_bytes / series_done * series.len() >= LARGE_RESULT_BYTES
                    || (points / series_done * series.len()) as u64 > self.settings.max_points)
            {
                let mut total_points = points;
                for remaining in &series[series_done..] {
                    make_counted(self, remaining, &mut total_points)?;
                }
                // The parts fit. They are made again below, so do not count them twice.
                self.request.rewind(bytes, samples);
                is_measured = true;
            }
            parts.extend(make_counted(self, input, &mut points)?);
        }
        Ok(parts)
    }
}

impl ResultPart for StepSeries {
    fn shrink(&mut self) -> (usize, usize) {
        self.points.shrink_to_fit();
        (self.points.len(), self.bytes())
    }
}

impl ResultPart for SampleRange {
    fn shrink(&mut self) -> (usize, usize) {
        self.floats.shrink_to_fit();
        let histograms = self.histograms.iter().map(|(_, histogram)| histogram.bytes());
        let bytes = self.floats.capacity() * size_of::<(i64, f64)>() + histograms.sum::<usize>();
        (self.floats.len() + self.histograms.len(), bytes)
    }
}
