//! Functions, aggregations and binary operators for [bound evaluation](super), which reuses the
//! work on labels from one evaluation to the next.
//!
//! The arithmetic is shared with the stateless evaluator, which keeps no such state. A method
//! returns `Ok(None)` if the stateless evaluator must evaluate the node instead.

use super::{BoundEvaluator, NodeResult, NodeState, SeriesTable, Vector};
use crate::aggregate::Accumulator;
use crate::ast::{Aggregate, AggregateOp, Binary, HistogramNeeds, ManySide, Node, Op, Type};
use crate::binary::apply_to_floats;
use crate::functions::label::{absent_labels, replacer};
use crate::functions::math::MathFunction;
use crate::functions::number::Sum;
use crate::labels::is_metadata;
use crate::value::Sample;

impl BoundEvaluator<'_> {
    /// Applies a function, such as `abs`, to each sample.
    pub(super) fn math_function(
        &mut self,
        state: &mut NodeState,
        function: MathFunction,
        args: &[Node],
    ) -> NodeResult {
        let vector = self.operand(state.operand(0), &args[0], HistogramNeeds::FloatsOnly)?;
        let Some(mut vector) = vector else { return Ok(None) };
        // Omitted parameters default to 1.
        let mut parameters = [1.0; 2];
        for (parameter, arg) in parameters.iter_mut().zip(&args[1..]) {
            *parameter = self.scalar(arg)?;
        }
        filter_map(&mut vector.samples, |value| function(value, parameters));
        state.results.drop_name(&self.stateless.request, vector)
    }

    /// Evaluates `absent`: one sample with the value 1 if `inner` is empty, and otherwise nothing.
    pub(super) fn absent(&mut self, state: &mut NodeState, inner: &Node) -> NodeResult {
        Ok(self.operand(state.operand(0), inner, HistogramNeeds::All)?.map(|vector| {
            if !vector.samples.is_empty() {
                return Vector::default();
            }
            Vector::new(SeriesTable::from_iter([absent_labels(inner)]), vec![(0, 1.0)])
        }))
    }

    /// Evaluates `label_replace`.
    pub(super) fn label_replace(&mut self, state: &mut NodeState, args: &[Node]) -> NodeResult {
        let vector = self.operand(state.operand(0), &args[0], HistogramNeeds::All)?;
        let Some(vector) = vector else { return Ok(None) };
        state.results.change_labels(&self.stateless.request, vector, replacer(args)?)
    }

    /// Evaluates an aggregation. Of those that take a parameter, only `quantile` is supported.
    pub(super) fn aggregate(&mut self, state: &mut NodeState, expr: &Aggregate) -> NodeResult {
        let param = match &expr.param {
            None => None,
            Some(param) if expr.op == AggregateOp::Quantile => Some(self.scalar(param)?),
            Some(_) => return Ok(None),
        };
        let vector = self.operand(state.operand(0), &expr.inner, expr.op.histogram_needs())?;
        let Some(vector) = vector else { return Ok(None) };
        if vector.samples.is_empty() {
            return Ok(Some(vector));
        }

        let groups = &mut state.results;
        let request = &self.stateless.request;
        groups.update(request, &[&vector], |name| expr.grouping.is_key_label(name))?;
        request.charge(groups.id_limit() * size_of::<(u32, Accumulator)>())?;
        // `sum` has its own path because it is the most common aggregation, and a `Sum` is far
        // smaller than an `Accumulator`.
        let samples = if expr.op == AggregateOp::Sum {
            // The rates of idle series are zero, which leaves a sum as it is.
            let add = |sum: &mut Sum, value: f64| {
                if value != 0.0 {
                    sum.add(value);
                }
            };
            let sums = groups.accumulate(&vector.samples, Sum::default, add);
            sums.into_iter().map(|(group, sum)| (group, sum.total())).collect()
        } else if let Some(fold) = fold_of(expr.op) {
            groups.accumulate(
                &vector.samples,
                || f64::NAN,
                |total, value| *total = fold(*total, value),
            )
        } else {
            let add = |accumulator: &mut Accumulator, value| {
                accumulator.add(&Sample::Float(value));
            };
            let finish = |(group, accumulator): (u32, Accumulator)| {
                Some((group, accumulator.finish(expr.op, param)?.as_float()?))
            };
            let accumulators =
                groups.accumulate(&vector.samples, || Accumulator::new(expr.op), add);
            accumulators.into_iter().filter_map(finish).collect()
        };
        Ok(Some(groups.vector(samples)))
    }

    /// Evaluates a binary operator. The trim operators (`</` and `>/`), the `fill` modifiers, and
    /// labels listed in `group_left` or `group_right` are not supported.
    pub(super) fn binary(&mut self, state: &mut NodeState, expr: &Binary) -> NodeResult {
        if expr.op.is_trim() || expr.matching.has_fill() || !expr.matching.include.is_empty() {
            return Ok(None);
        }
        if expr.lhs.value_type() == Type::Scalar {
            let scalar = self.scalar(&expr.lhs)?;
            let rhs = self.operand(state.operand(1), &expr.rhs, HistogramNeeds::All)?;
            let Some(rhs) = rhs else { return Ok(None) };
            return self.with_scalar(state, expr, rhs, |value| (scalar, value));
        }
        let lhs = self.operand(state.operand(0), &expr.lhs, HistogramNeeds::All)?;
        let Some(lhs) = lhs else { return Ok(None) };
        if expr.rhs.value_type() == Type::Scalar {
            let scalar = self.scalar(&expr.rhs)?;
            return self.with_scalar(state, expr, lhs, |value| (value, scalar));
        }
        if lhs.samples.is_empty() && self.skips_rhs(expr) {
            return Ok(Some(lhs));
        }
        let needs = match expr.op {
            Op::And | Op::Unless => HistogramNeeds::Presence,
            _ => HistogramNeeds::All,
        };
        let rhs = self.operand(state.operand(1), &expr.rhs, needs)?;
        let Some(rhs) = rhs else { return Ok(None) };
        self.combine(state, expr, lhs, rhs)
    }

    /// Applies a binary operator to the results of its operands.
    pub(super) fn combine(
        &self,
        state: &mut NodeState,
        expr: &Binary,
        lhs: Vector,
        rhs: Vector,
    ) -> NodeResult {
        match (expr.op, lhs.samples.is_empty(), rhs.samples.is_empty()) {
            (Op::Or, true, _) => return Ok(Some(rhs)),
            (Op::Or | Op::Unless, _, true) => return Ok(Some(lhs)),
            (_, true, _) | (_, _, true) => return Ok(Some(Vector::default())),
            _ => {}
        }

        // Put the "many" side of a many-to-one match first, as `match_vectors` expects.
        let (lhs, rhs) =
            if expr.matching.side == ManySide::Right { (rhs, lhs) } else { (lhs, rhs) };
        let keep = |name: &str| expr.matching.labels.is_key_label(name);
        state.signatures.update(&self.stateless.request, &[&lhs, &rhs], keep)?;
        if expr.op.is_set() {
            self.set_operation(state, expr.op, lhs, rhs)
        } else {
            self.match_vectors(state, expr, lhs, &rhs)
        }
    }

    /// Applies a binary operator to a vector and a scalar. `operands` maps a value of the vector to
    /// the left and right operands.
    fn with_scalar(
        &self,
        state: &mut NodeState,
        expr: &Binary,
        mut vector: Vector,
        operands: impl Fn(f64) -> (f64, f64),
    ) -> NodeResult {
        // A comparison keeps the vector's sample, whichever side the vector is on.
        let is_filter = expr.is_filter();
        // Most rules begin with one of these, on all series of a metric.
        match expr.op {
            Op::Greater if is_filter => return Ok(Some(keep_if(vector, operands, |a, b| a > b))),
            Op::Equal if is_filter => return Ok(Some(keep_if(vector, operands, |a, b| a == b))),
            _ => {}
        }
        filter_map(&mut vector.samples, |value| {
            let (lhs, rhs) = operands(value);
            apply_to_floats(expr, lhs, rhs).map(|result| if is_filter { value } else { result })
        });
        if is_filter {
            return Ok(Some(vector));
        }
        state.results.drop_name(&self.stateless.request, vector)
    }

    /// Applies `and`, `or` or `unless`. `state.signatures` must be up to date for both vectors.
    fn set_operation(
        &self,
        state: &mut NodeState,
        op: Op,
        mut lhs: Vector,
        rhs: Vector,
    ) -> NodeResult {
        let NodeState { signatures, results, .. } = state;
        // Two series match if they have the same signature, which is the ID of their matching
        // labels. `side` is 0 for `lhs` and 1 for `rhs`.
        let signature = |side: usize, index: u32| signatures.id(side, index) as usize;
        let mut is_present = vec![false; signatures.id_limit()];
        if op != Op::Or {
            for (index, _) in &rhs.samples {
                is_present[signature(1, *index)] = true;
            }
            lhs.samples.retain(|(index, _)| is_present[signature(0, *index)] == (op == Op::And));
            return Ok(Some(lhs));
        }

        // `or` returns series of both operands, so `results` gives them indices in one table.
        results.update(&self.stateless.request, &[&lhs, &rhs], |_| true)?;
        for (index, _) in &mut lhs.samples {
            is_present[signature(0, *index)] = true;
            *index = results.id(0, *index);
        }
        let added = rhs.samples.iter().filter(|(index, _)| !is_present[signature(1, *index)]);
        lhs.samples.extend(added.map(|&(index, value)| (results.id(1, index), value)));
        Ok(Some(results.vector(lhs.samples)))
    }

    /// Applies an arithmetic operator or a comparison to the matching series of two vectors. `many`
    /// and `one` are the two sides of a many-to-one match; in a one-to-one match, `many` is the
    /// left operand. Returns `None` if a match is ambiguous, so that the stateless evaluator
    /// reports the error.
    fn match_vectors(
        &self,
        state: &mut NodeState,
        expr: &Binary,
        many: Vector,
        one: &Vector,
    ) -> NodeResult {
        let (NodeState { signatures, results, .. }, side) = (state, expr.matching.side);
        // For each signature (the ID of a set of matching labels), the value on the "one" side.
        let mut one_values = vec![None; signatures.id_limit()];
        for &(index, value) in &one.samples {
            if one_values[signatures.id(1, index) as usize].replace(value).is_some() {
                return Ok(None);
            }
        }

        let mut is_matched = vec![false; one_values.len()];
        let mut samples = Vec::with_capacity(many.samples.len());
        for &(index, value) in &many.samples {
            let signature = signatures.id(0, index) as usize;
            let Some(other) = one_values[signature] else { continue };
            if std::mem::replace(&mut is_matched[signature], true) && side == ManySide::None {
                return Ok(None);
            }
            let (lhs, rhs) = if side == ManySide::Right { (other, value) } else { (value, other) };
            samples.extend(apply_to_floats(expr, lhs, rhs).map(|value| (index, value)));
        }

        let vector = Vector { samples, ..many };
        let request = &self.stateless.request;
        let keeps_name = expr.is_filter();
        if expr.matching.narrows_labels() {
            results.retain_labels(request, vector, |name| {
                (keeps_name || !is_metadata(name)) && expr.matching.labels.keeps_label(name)
            })
        } else if keeps_name {
            Ok(Some(vector))
        } else {
            results.drop_name(request, vector)
        }
    }
}

/// Returns the step of an aggregation whose state is one float, which starts as NaN.
fn fold_of(op: AggregateOp) -> Option<fn(f64, f64) -> f64> {
    Some(match op {
        AggregateOp::Min => {
            |least, value| if value < least || least.is_nan() { value } else { least }
        }
        AggregateOp::Max => |most, value| if value > most || most.is_nan() { value } else { most },
        AggregateOp::Count => |count, _| count.max(0.0) + 1.0,
        AggregateOp::Group => |_, _| 1.0,
        _ => return None,
    })
}

/// Keeps the samples for whose `operands` a comparison `holds`.
fn keep_if(
    mut vector: Vector,
    operands: impl Fn(f64) -> (f64, f64),
    holds: impl Fn(f64, f64) -> bool,
) -> Vector {
    filter_map(&mut vector.samples, |value| {
        let (lhs, rhs) = operands(value);
        holds(lhs, rhs).then_some(value)
    });
    vector
}

/// Replaces each value, and removes the samples for which `map` returns `None`.
fn filter_map(samples: &mut Vec<(u32, f64)>, map: impl Fn(f64) -> Option<f64>) {
    // `retain_mut` is several times slower, because it loads each sample that was just written.
    let mut len = 0;
    for position in 0..samples.len() {
        let (index, value) = samples[position];
        if let Some(mapped) = map(value) {
            samples[len] = (index, mapped);
            len += 1;
        }
    }
    samples.truncate(len);
}
