//! Binary operators on scalars and vectors.
//!
//! As in Prometheus, vectors are matched separately at each step, and two series match if they have
//! the same signature: a number that identifies the values of their matching labels. Signatures are
//! computed once for all steps.

use super::ast::{Binary, Grouping, ManySide, Matching, Op};
use super::distribution::{Distribution, MergeOutcome};
use super::error::{QueryError, Result};
use super::eval::Evaluator;
use super::labels::Labels;
use super::request::Request;
use super::value::{LabelSetIds, Point, Sample, StepSeries, Value, merge_duplicates};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// A step index that equals no real step. It marks a signature that has not been seen yet.
const NEVER: usize = usize::MAX;

pub(crate) fn eval(evaluator: &mut Evaluator<'_>, expr: &Binary) -> Result<Value> {
    let lhs = evaluator.eval(&expr.lhs)?;
    // Skip the right side if it cannot change the result. It must still be evaluated while
    // annotations are being collected, because it may add some.
    if matches!(&lhs, Value::Vector(vector) if vector.is_empty())
        && !evaluator.annotations.is_collecting()
        && expr.skips_rhs_if_empty()
    {
        return Ok(lhs);
    }
    let rhs = evaluator.eval(&expr.rhs)?;
    let is_scalar_left = matches!(lhs, Value::Scalar(_));

    let vector = match (lhs, rhs) {
        (Value::Scalar(lhs), Value::Scalar(rhs)) => {
            let values = lhs.into_iter().zip(rhs).map(|(lhs, rhs)| expr.op.apply(lhs, rhs));
            return Ok(Value::Scalar(values.collect()));
        }
        (Value::Vector(vector), Value::Scalar(scalar))
        | (Value::Scalar(scalar), Value::Vector(vector)) => {
            with_scalar(evaluator, expr, vector, &scalar, is_scalar_left)?
        }
        (Value::Vector(mut lhs), Value::Vector(rhs)) => match expr.op {
            Op::Or if lhs.is_empty() => rhs,
            Op::Or | Op::Unless if rhs.is_empty() => lhs,
            // `a or b` is all of `a`, followed by `b unless a`.
            Op::Or => {
                lhs.extend(filter_by_presence(evaluator, expr, &rhs, &lhs)?);
                lhs
            }
            Op::And | Op::Unless => filter_by_presence(evaluator, expr, &lhs, &rhs)?,
            _ => match_vectors(evaluator, expr, lhs, rhs)?,
        },
    };
    Ok(Value::Vector(merge_duplicates(vector)?))
}

fn type_name(value: &Sample) -> &'static str {
    if value.as_float().is_some() { "float" } else { "histogram" }
}

/// Applies an arithmetic operator or a comparison to two floats. Returns `None` if a comparison
/// without `bool` is false, which filters the sample out.
#[inline]
pub(crate) fn apply_to_floats(expr: &Binary, lhs: f64, rhs: f64) -> Option<f64> {
    let result = expr.op.apply(lhs, rhs);
    if expr.is_filter() { (result == 1.0).then_some(lhs) } else { Some(result) }
}

/// The error for an operation that is undefined for the types or bucket layouts of its operands.
struct Undefined;

type OpResult = Result<Option<Sample>, Undefined>;

/// Applies the operator to two samples. Returns `Ok(None)` if a comparison without `bool` is false.
fn apply(evaluator: &Evaluator<'_>, expr: &Binary, lhs: &Sample, rhs: &Sample) -> OpResult {
    use Sample::{Float, Histogram};
    let op = expr.op;
    let annotator = evaluator.annotator(Some(expr.position));
    // A result that can have negative counts is a gauge histogram.
    let (mut result, is_gauge) = match (lhs, op, rhs) {
        (Float(a), _, Float(b)) if !op.is_trim() => {
            return Ok(apply_to_floats(expr, *a, *b).map(Float));
        }
        (Histogram(a), Op::Equal | Op::NotEqual, Histogram(b)) => {
            let holds = (a == b) == (op == Op::Equal);
            if expr.return_bool {
                return Ok(Some(Float(f64::from(holds))));
            }
            return Ok(holds.then(|| lhs.clone()));
        }
        (Histogram(a), Op::Add | Op::Sub, Histogram(b)) => {
            let (sign, operation) =
                if op == Op::Add { (1.0, "addition") } else { (-1.0, "subtraction") };
            let mut result = Distribution::clone(a);
            match result.merge(b, sign) {
                MergeOutcome::Compatible => {}
                MergeOutcome::Reconciled => annotator.inform_reconciled(operation),
                MergeOutcome::Incompatible => {
                    let message = "incompatible bucket layout encountered for binary operator";
                    annotator.warn(format_args!("{message} {}", op.name()));
                    return Err(Undefined);
                }
            }
            (result, op == Op::Sub)
        }
        (Histogram(histogram), Op::Mul, Float(factor))
        | (Float(factor), Op::Mul, Histogram(histogram)) => {
            let mut result = Distribution::clone(histogram);
            result.scale(*factor);
            (result, *factor < 0.0)
        }
        (Histogram(histogram), Op::Div, Float(divisor)) => {
            let mut result = Distribution::clone(histogram);
            result.divide(*divisor);
            (result, *divisor < 0.0)
        }
        (Histogram(histogram), Op::TrimAbove | Op::TrimBelow, Float(threshold)) => {
            (histogram.trimmed(*threshold, op == Op::TrimAbove), false)
        }
        _ => {
            let (op, lhs, rhs) = (op.name(), type_name(lhs), type_name(rhs));
            let message = "incompatible sample types encountered for binary operator";
            annotator.inform(format_args!("{message} {op:?}: {lhs} {op} {rhs}"));
            return Err(Undefined);
        }
    };
    result.compact();
    Ok(Some(Histogram(Arc::new(if is_gauge { result.gauge() } else { result }))))
}

/// Applies the operator to each sample of `vector` and the scalar of the same step.
fn with_scalar(
    evaluator: &Evaluator<'_>,
    expr: &Binary,
    mut vector: Vec<StepSeries>,
    scalar: &[f64],
    is_scalar_left: bool,
) -> Result<Vec<StepSeries>> {
    // A comparison keeps the vector's sample, whichever side the vector is on.
    let is_filter = expr.is_filter();
    let apply_to_point = |point: &Point| {
        let scalar = Sample::Float(scalar[point.step as usize]);
        let (lhs, rhs) =
            if is_scalar_left { (&scalar, &point.value) } else { (&point.value, &scalar) };
        apply(evaluator, expr, lhs, rhs).unwrap_or(None)
    };
    for StepSeries { labels, points } in &mut vector {
        // Update the points in place, and move the points that are kept to the front.
        let mut kept_count = 0;
        for index in 0..points.len() {
            let Some(value) = apply_to_point(&points[index]) else { continue };
            if !is_filter {
                evaluator.request.charge(value.bytes())?;
                points[index].value = value;
            }
            points.swap(kept_count, index);
            kept_count += 1;
        }
        points.truncate(kept_count);
        if kept_count > 0 && !is_filter && !expr.op.is_trim() {
            labels.drop_name();
        }
    }
    Ok(vector)
}

/// Returns the signature of each series in `lhs` and in `rhs`, and the number of signatures.
fn signatures(
    request: &Request,
    lhs: &[StepSeries],
    rhs: &[StepSeries],
    grouping: &Grouping,
) -> Result<(Vec<usize>, Vec<usize>, usize)> {
    let is_key_label = |name: &str| grouping.is_key_label(name);
    let mut ids = LabelSetIds::new(request, lhs.len() + rhs.len(), is_key_label)?;
    let lhs = lhs.iter().map(|series| ids.id(&series.labels)).collect();
    let rhs = rhs.iter().map(|series| ids.id(&series.labels)).collect();
    Ok((lhs, rhs, ids.len()))
}

/// Iterates over the points of several series, one step at a time.
struct StepCursor<'a> {
    vector: &'a [StepSeries],
    /// For each series, the index of its first point that has not been visited.
    next: Vec<usize>,
    /// The buffer that [`StepCursor::points_at`] fills and returns.
    points: Vec<(usize, &'a Sample)>,
}

impl<'a> StepCursor<'a> {
    fn new(vector: &'a [StepSeries]) -> Self {
        StepCursor { vector, next: vec![0; vector.len()], points: Vec::new() }
    }

    /// Returns the index and value of each series that has a point at `step`. Steps must be visited
    /// in ascending order.
    fn points_at(&mut self, step: usize) -> &[(usize, &'a Sample)] {
        self.points.clear();
        for (index, (series, next)) in self.vector.iter().zip(&mut self.next).enumerate() {
            if let Some(point) = series.points.get(*next)
                && point.step as usize == step
            {
                *next += 1;
                self.points.push((index, &point.value));
            }
        }
        &self.points
    }
}

/// Filters `lhs` by whether `rhs` has a matching point at the same step. `and` keeps the points
/// that have a match, whereas `or` and `unless` keep the points that have none.
fn filter_by_presence(
    evaluator: &mut Evaluator<'_>,
    expr: &Binary,
    lhs: &[StepSeries],
    rhs: &[StepSeries],
) -> Result<Vec<StepSeries>> {
    let keeps_matched = expr.op == Op::And;
    let (left_signatures, right_signatures, count) =
        signatures(&evaluator.request, lhs, rhs, &expr.matching.labels)?;
    let mut out: Vec<_> =
        lhs.iter().map(|series| StepSeries::empty(series.labels.clone())).collect();
    let (mut left, mut right) = (StepCursor::new(lhs), StepCursor::new(rhs));

    // For each signature, the last step at which `rhs` had a point with that signature.
    let mut last_in_rhs = vec![NEVER; count];
    for step in 0..evaluator.steps.count {
        evaluator.count_work(lhs.len() + rhs.len())?;
        for &(index, _) in right.points_at(step) {
            last_in_rhs[right_signatures[index]] = step;
        }
        for &(index, value) in left.points_at(step) {
            if (last_in_rhs[left_signatures[index]] == step) == keeps_matched {
                evaluator.push_point(&mut out[index].points, step, value.clone())?;
            }
        }
    }
    Ok(out)
}

/// Returns the labels of the result for a matched pair of series. `many` and `one` are the labels
/// of the series on each side of a many-to-one match.
fn result_labels(many: &Labels, one: &Labels, expr: &Binary) -> Labels {
    let Matching { labels, include, .. } = &expr.matching;
    let mut result = many.clone();
    if !expr.is_filter() && !expr.op.is_trim() {
        result.drop_name();
    }
    if expr.matching.narrows_labels() {
        // Use `keeps_label` rather than `is_key_label`: `ignoring` never matches by the metric
        // name, but the result of a comparison still has that name.
        result = result.filtered(|name| labels.keeps_label(name));
    }
    for name in include {
        result = result.with(name, one.get(name).unwrap_or_default());
    }

    // `group_left(__name__)` can restore the name, but `bool` always drops it.
    if expr.return_bool {
        result.drop_name();
    }
    result
}

/// Applies an arithmetic operator or a comparison to the matching series of two vectors. In a
/// one-to-one match, the left vector is treated as the "many" side.
fn match_vectors(
    evaluator: &mut Evaluator<'_>,
    expr: &Binary,
    lhs: Vec<StepSeries>,
    rhs: Vec<StepSeries>,
) -> Result<Vec<StepSeries>> {
    let is_swapped = expr.matching.side == ManySide::Right;
    let (many, one) = if is_swapped { (rhs, lhs) } else { (lhs, rhs) };
    let (many_signatures, one_signatures, count) =
        signatures(&evaluator.request, &many, &one, &expr.matching.labels)?;
    // A fill value, from the `fill` modifiers, stands in for a series that has no match. As in
    // Prometheus, the left fill value applies to the "many" side, even if that is on the right.
    let [many_fill, one_fill] = expr.matching.fill.map(|value| value.map(Sample::Float));
    let mut results = Matches {
        expr,
        many: &many,
        one: &one,
        by_pair: HashMap::default(),
        vector: Vec::new(),
        last_matched: vec![NEVER; count],
        step_results: HashSet::new(),
    };
    let (mut many_cursor, mut one_cursor) = (StepCursor::new(&many), StepCursor::new(&one));

    // For each signature, the step, series index and value of the latest point on the "one" side.
    let mut latest_one = vec![(NEVER, 0, &Sample::Float(0.0)); count];
    for step in 0..evaluator.steps.count {
        let (many_points, one_points) = (many_cursor.points_at(step), one_cursor.points_at(step));
        evaluator.count_work(many.len() + one.len())?;
        if (many_points.is_empty() || one_points.is_empty()) && !expr.matching.has_fill() {
            continue;
        }
        for &(index, value) in one_points {
            let signature = one_signatures[index];
            let (last_step, other, _) = latest_one[signature];
            if last_step == step {
                return Err(duplicate_series_error(expr, &one[other].labels, &one[index].labels));
            }
            latest_one[signature] = (step, index, value);
        }

        results.step_results.clear();
        for &(index, value) in many_points {
            let signature = many_signatures[index];
            let other = match (latest_one[signature], &one_fill) {
                ((last_step, index, value), _) if last_step == step => {
                    Operand { index: Some(index), value }
                }
                (_, Some(fill)) => Operand { index: None, value: fill },
                _ => continue,
            };
            let operand = Operand { index: Some(index), value };
            results.add_match(evaluator, step, signature, operand, other)?;
        }

        let Some(fill) = &many_fill else { continue };
        for &(index, value) in one_points {
            if results.last_matched[one_signatures[index]] != step {
                let filled = Operand { index: None, value: fill };
                let unmatched = Operand { index: Some(index), value };
                results.add_match(evaluator, step, one_signatures[index], filled, unmatched)?;
            }
        }
    }
    Ok(results.vector)
}

/// Returns the error for two series on the "one" side that have the same matching labels.
fn duplicate_series_error(expr: &Binary, a: &Labels, b: &Labels) -> QueryError {
    let group = expr.matching.labels.key(a);
    let side = if expr.matching.side == ManySide::Right { "left" } else { "right" };
    QueryError::execution(format!(
        "found duplicate series for the match group {group} on the {side} hand-side of the operation: [{b}, {a}];\
         many-to-many matching not allowed: matching labels must be unique on one side"
    ))
}

/// The output of a vector match: one series for each pair that matched at any step.
struct Matches<'a> {
    expr: &'a Binary,
    many: &'a [StepSeries],
    one: &'a [StepSeries],
    /// Maps the indices of a pair in `many` and `one` to the index of its result in `vector`. An
    /// index of `None` stands for a fill value.
    by_pair: HashMap<(Option<usize>, Option<usize>), usize, foldhash::fast::RandomState>,
    vector: Vec<StepSeries>,
    /// For each signature, the last step at which it matched.
    last_matched: Vec<usize>,
    /// The signatures and labels of this step's results, to detect duplicates in a many-to-one
    /// match.
    step_results: HashSet<(usize, Labels)>,
}

/// One side of a matched pair.
struct Operand<'a> {
    /// The index of the series, or `None` for a fill value.
    index: Option<usize>,
    value: &'a Sample,
}

impl Matches<'_> {
    /// Applies the operator to a matched pair, and appends the result to the pair's output series.
    /// Fails if the match is not unique at this step.
    fn add_match(
        &mut self,
        evaluator: &Evaluator<'_>,
        step: usize,
        signature: usize,
        many: Operand<'_>,
        one: Operand<'_>,
    ) -> Result<()> {
        let side = self.expr.matching.side;
        let (lhs, rhs) =
            if side == ManySide::Right { (one.value, many.value) } else { (many.value, one.value) };
        // A pair whose operation is undefined does not count as a match. A pair that a comparison
        // filters out does count, except in Prometheus 2.
        let Ok(result) = apply(evaluator, self.expr, lhs, rhs) else { return Ok(()) };
        if result.is_none() && evaluator.settings.is_prometheus_2() {
            return Ok(());
        }

        let output = self.output_index(evaluator, many.index, one.index)?;
        if side == ManySide::None {
            if self.last_matched[signature] == step {
                return Err(QueryError::execution(
                    "multiple matches for labels: many-to-one matching must be explicit (group_left/group_right)",
                ));
            }
        } else if !self.step_results.insert((signature, self.vector[output].labels.clone())) {
            return Err(QueryError::execution(
                "multiple matches for labels: grouping labels must ensure unique matches",
            ));
        }
        self.last_matched[signature] = step;
        let Some(value) = result else { return Ok(()) };
        evaluator.request.charge(value.bytes())?;
        evaluator.push_point(&mut self.vector[output].points, step, value)
    }

    /// Returns the index of a pair's result series, and creates the series if necessary.
    fn output_index(
        &mut self,
        evaluator: &Evaluator<'_>,
        many: Option<usize>,
        one: Option<usize>,
    ) -> Result<usize> {
        // A pair is matched at most once per step, so a single-step query does not need `by_pair`.
        let has_multiple_steps = evaluator.steps.count > 1;
        if has_multiple_steps && let Some(index) = self.by_pair.get(&(many, one)) {
            return Ok(*index);
        }
        let many_labels = many.map(|index| &self.many[index].labels);
        let one_labels = one.map(|index| &self.one[index].labels);
        // A fill value takes the matching labels of the other side.
        let filled = |other| self.expr.matching.labels.key(other);
        let series = StepSeries::empty(match (many_labels, one_labels) {
            (Some(many), Some(one)) => result_labels(many, one, self.expr),
            (Some(many), None) => result_labels(many, &filled(many), self.expr),
            (None, Some(one)) => result_labels(&filled(one), one, self.expr),
            (None, None) => unreachable!("a pair has at most one fill value"),
        });
        evaluator.request.charge(series.bytes())?;
        self.vector.push(series);
        if has_multiple_steps {
            self.by_pair.insert((many, one), self.vector.len() - 1);
        }
        Ok(self.vector.len() - 1)
    }
}
