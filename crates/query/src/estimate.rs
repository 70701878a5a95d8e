//! Estimates the size of a range query, to reject an oversized one before allocating its memory.
//!
//! The expression is first evaluated under a small memory limit, which is enough for most queries.
//! If the evaluation exceeds that limit, the expression is evaluated in slices of a few steps
//! each. Each slice is measured and discarded, and the sizes of the slices are added up.

use super::annotations::Annotations;
use super::ast::{HistogramNeeds, Node};
use super::current::Scope;
use super::error::{QueryError, Result};
use super::eval::Evaluator;
use super::request::ResponseLimit;
use super::value::{Steps, Value};

/// The memory that an expression may use before its size must be estimated.
const UNESTIMATED_BYTES: usize = 32 << 20;
/// The target memory use of one slice.
const SLICE_BYTES: usize = 8 << 20;
/// A slice must use at least this much memory for its size to be extrapolated to the remaining
/// steps.
const REPRESENTATIVE_BYTES: usize = 1 << 20;
/// The number of steps in the first slice.
const FIRST_SLICE_STEPS: usize = 16;
/// The number of steps that each slice shares with the previous one. Evaluating only these steps
/// measures the fixed cost of a slice. One step is not enough, because a single-step query reads
/// the source differently.
const OVERLAP_STEPS: usize = 2;

/// What is known about the size of an evaluation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SizeCheck {
    /// Nothing is known yet, so the size of a large result must be estimated before it is built.
    Unknown,
    /// The evaluation is running under a small memory limit.
    Trial,
    /// An estimate has shown that the evaluation fits the limits.
    Fits,
}

/// The size of an evaluation, in each of the quantities that have a limit.
#[derive(Clone, Copy, Default)]
pub(crate) struct Size {
    /// The peak memory of results and their operands. It excludes the raw samples of the series
    /// being read, because their size would hide how much the results grow with each step.
    pub(crate) bytes: usize,
    /// The number of points in the largest result.
    pub(crate) points: usize,
    response_bytes: usize,
}

impl Size {
    /// Applies `op` to each pair of corresponding fields.
    fn combine(self, other: Size, op: fn(usize, usize) -> usize) -> Size {
        Size {
            bytes: op(self.bytes, other.bytes),
            points: op(self.points, other.points),
            response_bytes: op(self.response_bytes, other.response_bytes),
        }
    }
}

impl Evaluator<'_> {
    /// Like [`Evaluator::eval`], but estimates the size first if the result is large. Pass
    /// `response` if `node` is the root of the query.
    pub(crate) fn eval_estimated(
        &mut self,
        node: &Node,
        response: Option<&ResponseLimit>,
    ) -> Result<Value> {
        if self.size_check != SizeCheck::Unknown
            || self.steps.count <= OVERLAP_STEPS
            || self.request.bytes_left() <= UNESTIMATED_BYTES
        {
            return self.eval(node);
        }
        let trial = self.eval_capped(node, self.steps, self.annotations, UNESTIMATED_BYTES)?;
        if let Some((value, size)) = trial {
            self.size = self.size.combine(size, usize::max);
            return Ok(value);
        }
        self.size_check = self.estimate(node, response)?;
        let value = self.eval(node);
        self.size_check = SizeCheck::Unknown;
        value
    }

    /// Evaluates `node` at `steps`, using at most `max_bytes` of additional memory. Returns the
    /// value and the size of the evaluation.
    ///
    /// Returns `None` if the evaluation exceeds `max_bytes` while the request's own limit is
    /// higher. Exceeding the request's own limit is an error.
    fn eval_capped(
        &self,
        node: &Node,
        steps: Steps,
        annotations: &Annotations,
        max_bytes: usize,
    ) -> Result<Option<(Value, Size)>> {
        let request = &self.request;
        let (bytes, samples, limit) = (request.bytes(), request.samples(), request.max_bytes());
        let is_capped = max_bytes < request.bytes_left();
        let mut trial = Evaluator {
            steps,
            annotations,
            size_check: if is_capped { SizeCheck::Trial } else { SizeCheck::Unknown },
            size: Size::default(),
            histogram_needs: HistogramNeeds::All,
            quantiles: None,
            request: request.clone(),
            ..*self
        };
        request.set_max_bytes(limit.min(bytes.saturating_add(max_bytes)));
        let result = trial.eval(node);
        request.set_max_bytes(limit);
        match result {
            Err(QueryError::TooMany { .. }) if is_capped && request.is_exhausted() => {
                // Clear the failure, and do not count the memory and samples of this attempt.
                request.recover(bytes, 0);
                request.rewind(bytes, samples);
                Ok(None)
            }
            result => Ok(Some((result?, trial.size))),
        }
    }

    /// Evaluates the `count` steps before step `end`, and discards the result. Returns its size,
    /// and the peak memory in bytes including raw samples. Returns `None` if the evaluation exceeds
    /// `max_bytes`, as [`Evaluator::eval_capped`] does.
    fn measure(
        &self,
        node: &Node,
        end: usize,
        count: usize,
        response: Option<&ResponseLimit>,
        max_bytes: usize,
    ) -> Result<Option<(Size, usize)>> {
        let steps = Steps { start_ms: self.steps.time(end - count), count, ..self.steps };
        let mut scope = Scope { annotations: Annotations::default(), ..Scope::current() };
        let skipped_ms = steps.start_ms.saturating_sub(self.steps.start_ms);
        scope.skipped_ms = scope.skipped_ms.saturating_add(skipped_ms);
        let _scope = scope.enter();
        let (bytes, samples) = (self.request.bytes(), self.request.samples());
        let (result, peak_bytes) = self
            .request
            .measure_peak(|| self.eval_capped(node, steps, &Annotations::default(), max_bytes));
        self.check_timeout()?;
        let Some((value, mut size)) = result? else { return Ok(None) };
        self.request.rewind(bytes, samples);

        size.bytes = size.bytes.saturating_sub(bytes);
        if let (Some(response), Value::Vector(vector)) = (response, value) {
            let ranges = vector.into_iter().map(|series| series.into_range(&steps));
            size.response_bytes = (response.measure)(ranges.collect());
        }
        Ok(Some((size, peak_bytes.saturating_sub(bytes))))
    }

    /// Adds up the sizes of the slices, starting with the latest steps, which usually have the most
    /// series. Fails if the total exceeds a limit, and otherwise returns `SizeCheck::Fits`. Stops
    /// early and returns `SizeCheck::Unknown` if the projected total is below half of every limit.
    fn estimate(&self, node: &Node, response: Option<&ResponseLimit>) -> Result<SizeCheck> {
        let max_points = usize::try_from(self.settings.max_points).unwrap_or(usize::MAX);
        let max_response_bytes = response.map_or(usize::MAX, |response| response.max_bytes);
        let max_bytes = self.request.bytes_left();
        let mut end = self.steps.count;
        let mut count = FIRST_SLICE_STEPS;
        let mut total = None;
        while end > OVERLAP_STEPS {
            let overlap = self.measure(node, end, OVERLAP_STEPS, response, usize::MAX)?;
            let (overlap, peak_bytes) = overlap.unwrap_or_default();
            // `peak_bytes`, the peak memory of the overlap alone, is a fixed cost of every slice.
            // To amortize it, the slice's other steps should use at least that much memory too.
            let target_bytes = SLICE_BYTES.max(peak_bytes);
            let cap_bytes = UNESTIMATED_BYTES.max(peak_bytes + target_bytes);
            // Shorten the slice until it fits in `cap_bytes`. A slice that cannot be shortened any
            // further is evaluated without the cap.
            let slice = loop {
                count = count.clamp(OVERLAP_STEPS + 1, end);
                let cap_bytes = if count > OVERLAP_STEPS + 1 { cap_bytes } else { usize::MAX };
                match self.measure(node, end, count, response, cap_bytes)? {
                    Some((slice, _)) => break slice,
                    None => count /= 4,
                }
            };

            let added = slice.combine(overlap, usize::saturating_sub);
            let total = total.get_or_insert(overlap);
            *total = total.combine(added, usize::saturating_add);
            if total.bytes > max_bytes {
                return Err(self.request.too_many_bytes());
            }
            self.check_points(total.points)?;
            if let Some(response) = response
                && total.response_bytes > max_response_bytes
            {
                return Err(response.error.clone());
            }

            // The next slice ends with the first `OVERLAP_STEPS` steps of this one.
            end -= count - OVERLAP_STEPS;
            let slices_left = (end - OVERLAP_STEPS) as f64 / (count - OVERLAP_STEPS) as f64;
            let is_far_below = |total: usize, added: usize, limit: usize| {
                total as f64 + added as f64 * slices_left < limit as f64 / 2.0
            };
            if slice.bytes >= REPRESENTATIVE_BYTES
                && is_far_below(total.bytes, added.bytes, max_bytes)
                && is_far_below(total.points, added.points, max_points)
                && is_far_below(total.response_bytes, added.response_bytes, max_response_bytes)
            {
                return Ok(SizeCheck::Unknown);
            }
            // Grow the next slice towards the target size, by a factor of at most eight.
            count = count.saturating_mul((target_bytes / added.bytes.max(1)).clamp(1, 8));
        }
        Ok(SizeCheck::Fits)
    }
}
