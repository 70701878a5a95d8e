//! Estimates the size of a range query, to reject an oversized one before allocating its memory.
//!
//! The expression is first evaluated under a small memory limit, which is enough for most queries.
//! If the evaluation exceeds that limit, the expression is evaluated in *slices* of a few steps
//! each. Each slice is measured and discarded, and the sizes of the slices are added up.

use super::current::Scope;
use super::error::{QueryError, Result};
use super::eval::Evaluation;
use super::notes::NoteCollector;
use super::plan::{HistogramNeeds, Node};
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
const OVERLAP: usize = 2;

/// What is known about the size of an evaluation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sizing {
    /// A large result must be estimated before it is built.
    Unknown,
    /// The evaluation is running under a small memory limit.
    Trial,
    /// An estimate has shown that the evaluation fits the limits.
    Fits,
}

/// The size of an evaluation, as `[bytes, points, length]`:
///
/// - `bytes` is the memory of results and their operands. It excludes the raw samples of the series
///   being read, because their size would hide how much the results grow with each step.
/// - `points` is the number of points in the largest result.
/// - `length` is the length of the response in bytes.
type Size = [usize; 3];

impl Evaluation<'_> {
    /// Like [`Evaluation::eval`], but estimates the size first if the result is large. Pass
    /// `response` if `node` is the root of the query.
    pub(crate) fn eval_estimated(
        &mut self,
        node: &Node,
        response: Option<&ResponseLimit>,
    ) -> Result<Value> {
        if self.sizing != Sizing::Unknown
            || self.steps.count <= OVERLAP
            || self.request.bytes_left() <= UNESTIMATED_BYTES
        {
            return self.eval(node);
        }
        if let Some((value, [bytes, points])) =
            self.eval_capped(node, self.steps, self.notes, UNESTIMATED_BYTES)?
        {
            self.peak_bytes = self.peak_bytes.max(bytes);
            self.peak_points = self.peak_points.max(points);
            return Ok(value);
        }
        self.sizing = self.estimate(node, response)?;
        let value = self.eval(node);
        self.sizing = Sizing::Unknown;
        value
    }

    /// Evaluates `node` at `steps`, using at most `max_bytes` of additional memory. Returns the
    /// value, and the peak size as `[bytes, points]`.
    ///
    /// Returns `None` if the evaluation exceeds `max_bytes` while the request's own limit is
    /// higher. Exceeding the request's own limit is an error.
    fn eval_capped(
        &self,
        node: &Node,
        steps: Steps,
        notes: &NoteCollector,
        max_bytes: usize,
    ) -> Result<Option<(Value, [usize; 2])>> {
        let request = &self.request;
        let (bytes, samples, limit) = (request.bytes(), request.samples(), request.max_bytes());
        let is_capped = max_bytes < request.bytes_left();
        let mut trial = Evaluation {
            steps,
            notes,
            sizing: if is_capped { Sizing::Trial } else { Sizing::Unknown },
            peak_bytes: 0,
            peak_points: 0,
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
            result => Ok(Some((result?, [trial.peak_bytes, trial.peak_points]))),
        }
    }

    /// Evaluates the `count` steps before step `end`, and discards the result. Returns its size,
    /// and the peak memory in bytes including raw samples. Returns `None` if the evaluation exceeds
    /// `max_bytes`, as [`Evaluation::eval_capped`] does.
    fn measure(
        &self,
        node: &Node,
        (end, count): (usize, usize),
        response: Option<&ResponseLimit>,
        max_bytes: usize,
    ) -> Result<Option<(Size, usize)>> {
        let steps = Steps { start_ms: self.steps.time(end - count), count, ..self.steps };
        let mut scope = Scope { notes: NoteCollector::default(), ..Scope::current() };
        let skipped_ms = steps.start_ms.saturating_sub(self.steps.start_ms);
        scope.skipped_ms = scope.skipped_ms.saturating_add(skipped_ms);
        let _entered = scope.enter();
        let (bytes, samples) = (self.request.bytes(), self.request.samples());
        let (result, peak) = self
            .request
            .measure_peak(|| self.eval_capped(node, steps, &NoteCollector::default(), max_bytes));
        self.check_time()?;
        let Some((value, [peak_bytes, points])) = result? else { return Ok(None) };
        self.request.rewind(bytes, samples);
        let length = match (response, value) {
            (Some(response), Value::Vector(vector)) => (response.measure)(
                vector.into_iter().map(|series| series.into_range(&steps)).collect(),
            ),
            _ => 0,
        };
        Ok(Some(([peak_bytes.saturating_sub(bytes), points, length], peak.saturating_sub(bytes))))
    }

    /// Adds up the sizes of the slices, starting with the latest steps, which usually have the most
    /// series. Fails if the total exceeds a limit, and otherwise returns `Sizing::Fits`. Stops
    /// early and returns `Sizing::Unknown` if the projected total is below half of every limit.
    fn estimate(&self, node: &Node, response: Option<&ResponseLimit>) -> Result<Sizing> {
        let max_points = usize::try_from(self.settings.max_points).unwrap_or(usize::MAX);
        let max_length = response.map_or(usize::MAX, |response| response.max_bytes);
        let max_bytes = self.request.bytes_left();
        let limits: Size = [max_bytes, max_points, max_length];
        let (mut end, mut count, mut total) = (self.steps.count, FIRST_SLICE_STEPS, None);
        while end > OVERLAP {
            let overlap = self.measure(node, (end, OVERLAP), response, usize::MAX)?;
            let (overlap, peak) = overlap.unwrap_or_default();
            // `peak`, the peak memory of the overlap alone, is a fixed cost of every slice. To
            // amortize it, the slice's other steps should use at least that much memory too.
            let target = SLICE_BYTES.max(peak);
            let cap = UNESTIMATED_BYTES.max(peak + target);
            // Shorten the slice until it fits in `cap`. The shortest possible slice has no cap.
            let slice = loop {
                count = count.clamp(OVERLAP + 1, end);
                let cap = if count > OVERLAP + 1 { cap } else { usize::MAX };
                match self.measure(node, (end, count), response, cap)? {
                    Some((slice, _)) => break slice,
                    None => count /= 4,
                }
            };
            let added: Size =
                std::array::from_fn(|index| slice[index].saturating_sub(overlap[index]));
            let total = total.get_or_insert(overlap);
            *total = std::array::from_fn(|index| total[index].saturating_add(added[index]));
            let [bytes, points, length] = *total;
            if bytes > max_bytes {
                return Err(self.request.too_many_bytes());
            }
            self.check_points(points)?;
            if let Some(response) = response.filter(|_| length > max_length) {
                return Err(response.error.clone());
            }
            // The next slice ends with the first `OVERLAP` steps of this one.
            end -= count - OVERLAP;
            let slices_left = (end - OVERLAP) as f64 / (count - OVERLAP) as f64;
            let is_far_below = |index: usize| {
                total[index] as f64 + added[index] as f64 * slices_left < limits[index] as f64 / 2.0
            };
            // Index 0 of a `Size` is its memory in bytes.
            if slice[0] >= REPRESENTATIVE_BYTES && (0..limits.len()).all(is_far_below) {
                return Ok(Sizing::Unknown);
            }
            // Grow the next slice towards the target size, by a factor of at most eight.
            count = count.saturating_mul((target / added[0].max(1)).clamp(1, 8));
        }
        Ok(Sizing::Fits)
    }
}
