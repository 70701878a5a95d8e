//! Builds one result series for each selected series, and rejects a result that is too large before
//! allocating its memory.

use super::error::Result;
use super::estimate::Sizing;
use super::eval::{Evaluation, too_many_points};

/// The size that a partial result must reach before its final size is projected.
const MIN_BYTES_TO_PROJECT: usize = 2 << 20;

/// A result that is projected to reach this size, or the limit on points, is measured before it
/// grows further.
const LARGE_RESULT_BYTES: usize = 32 << 20;

/// The part of a result that comes from one series.
pub(crate) trait Part {
    fn points(&self) -> usize;
    fn bytes(&self) -> usize;
    fn shrink_to_fit(&mut self);
}

impl Evaluation<'_> {
    /// Calls `make` for each of `series` and returns the parts that have points.
    ///
    /// If the result is likely to be large, the remaining parts are first made and discarded one at
    /// a time, to find out whether they fit. This slows down large queries, but it lets a query
    /// that is too large fail without first allocating all the memory that the request allows.
    pub(crate) fn collect<S, P: Part>(
        &mut self,
        series: &[S],
        mut make: impl FnMut(&mut Self, &S) -> Result<P>,
    ) -> Result<Vec<P>> {
        let mut make_counted = |evaluation: &mut Self, input: &S, points: &mut usize| {
            let bytes_before = evaluation.request.bytes();
            let mut part = make(evaluation, input)?;
            part.shrink_to_fit();
            *points += part.points();
            if *points as u64 > evaluation.settings.max_points {
                return Err(too_many_points(evaluation.settings.max_points));
            }
            let part = Some(part).filter(|part| part.points() > 0);
            evaluation.request.release_since(bytes_before, part.as_ref().map_or(0, P::bytes))?;
            Ok(part)
        };
        let (mut parts, mut points) = (Vec::new(), 0);
        let (start_bytes, mut is_measured) = (self.request.bytes(), self.sizing == Sizing::Fits);
        for (done, input) in series.iter().enumerate() {
            let (bytes, samples) = (self.request.bytes(), self.request.samples());
            let result_bytes = bytes - start_bytes;
            // `points > done` excludes results with at most one point per series, which are no
            // larger than the list of selected series.
            if !is_measured
                && points > done
                && result_bytes >= MIN_BYTES_TO_PROJECT
                && (result_bytes / done * series.len() >= LARGE_RESULT_BYTES
                    || (points / done * series.len()) as u64 > self.settings.max_points)
            {
                let mut total_points = points;
                for remaining in &series[done..] {
                    make_counted(self, remaining, &mut total_points)?;
                }
                self.request.rewind(bytes, samples);
                is_measured = true;
            }
            parts.extend(make_counted(self, input, &mut points)?);
        }
        Ok(parts)
    }
}

impl Part for super::value::StepSeries {
    fn points(&self) -> usize {
        self.points.len()
    }

    fn bytes(&self) -> usize {
        self.bytes()
    }

    fn shrink_to_fit(&mut self) {
        self.points.shrink_to_fit();
    }
}

impl Part for super::answer::SampleRange {
    fn points(&self) -> usize {
        self.floats.len() + self.histograms.len()
    }

    fn bytes(&self) -> usize {
        let histograms = self.histograms.iter().map(|(_, histogram)| histogram.bytes());
        self.floats.capacity() * size_of::<(i64, f64)>() + histograms.sum::<usize>()
    }

    fn shrink_to_fit(&mut self) {
        self.floats.shrink_to_fit();
    }
}
