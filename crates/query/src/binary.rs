//! Binary operators between scalars and vectors. Vectors are matched at each step, as in Prometheus; what depends on
//! labels alone is computed once.

use super::distribution::{Distribution, Fit};
use super::error::{QueryError, Result};
use super::eval::Evaluation;
use super::labels::Labels;
use super::plan::{Binary, Grouping, ManySide, Matching, Op};
use super::request::Request;
use super::value::{Line, Numbers, Point, Points, Sample, Value, assemble};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

pub(crate) fn eval(evaluation: &mut Evaluation<'_>, expr: &Binary) -> Result<Value> {
    let lhs = evaluation.eval(&expr.lhs)?;
    // Nothing is left, whatever the right side is; but it may fail, and whoever reads notes is told of it, too.
    if matches!(expr.op, Op::And | Op::Unless)
        && matches!(&lhs, Value::Vector(lines) if lines.is_empty())
        && !evaluation.notes.is_open()
        && expr.rhs.is_sure()
    {
        return Ok(lhs);
    }
    let rhs = evaluation.eval(&expr.rhs)?;
    let lines = match (lhs, rhs) {
        (Value::Scalar(lhs), Value::Scalar(rhs)) => {
            let pairs = lhs.into_iter().zip(rhs);
            let values = pairs.map(|(lhs, rhs)| match expr.op.is_comparison() {
                true => f64::from(u8::from(compare(expr.op, lhs, rhs))),
                false => arithmetic(expr.op, lhs, rhs),
            });
            return Ok(Value::Scalar(values.collect()));
        }
        (Value::Vector(lines), Value::Scalar(scalar)) => {
            with_scalar(evaluation, expr, lines, &scalar, false)?
        }
        (Value::Scalar(scalar), Value::Vector(lines)) => {
            with_scalar(evaluation, expr, lines, &scalar, true)?
        }
        (Value::Vector(lhs), Value::Vector(rhs)) if expr.op.is_set() => match expr.op {
            Op::Or if lhs.is_empty() => rhs,
            Op::Or | Op::Unless if rhs.is_empty() => lhs,
            _ => sets(evaluation, expr, lhs, rhs)?,
        },
        (Value::Vector(lhs), Value::Vector(rhs)) => vectors(evaluation, expr, lhs, rhs)?,
    };
    Ok(Value::Vector(assemble(lines)?))
}

fn compare(op: Op, lhs: f64, rhs: f64) -> bool {
    match op {
        Op::Equal => lhs == rhs,
        Op::NotEqual => lhs != rhs,
        Op::Greater => lhs > rhs,
        Op::Less => lhs < rhs,
        Op::GreaterEqual => lhs >= rhs,
        Op::LessEqual => lhs <= rhs,
        _ => false,
    }
}

fn kind(value: &Sample) -> &'static str {
    if value.as_float().is_some() { "float" } else { "histogram" }
}

fn arithmetic(op: Op, lhs: f64, rhs: f64) -> f64 {
    match op {
        Op::Add => lhs + rhs,
        Op::Sub => lhs - rhs,
        Op::Mul => lhs * rhs,
        Op::Div => lhs / rhs,
        Op::Mod => lhs % rhs,
        Op::Pow => lhs.powf(rhs),
        Op::Atan2 => lhs.atan2(rhs),
        _ => f64::NAN,
    }
}

/// The value of an operation; an error where histograms do not have it.
type Made = std::result::Result<Option<Sample>, ()>;

/// The value of an operation; none where a comparison filters it out.
fn between(evaluation: &Evaluation<'_>, expr: &Binary, lhs: &Sample, rhs: &Sample) -> Made {
    let (op, at) = (expr.op, Some(expr.at));
    let is_kept = |kept: bool, value: &Sample| match expr.return_bool {
        true => Some(Sample::Float(f64::from(u8::from(kept)))),
        false => kept.then(|| value.clone()),
    };
    let made = |mut made: Distribution| {
        made.compact();
        Ok(Some(Sample::Histogram(Arc::new(made))))
    };
    match (lhs, rhs) {
        (Sample::Float(a), Sample::Float(b)) if op.is_comparison() => {
            return Ok(is_kept(compare(op, *a, *b), lhs));
        }
        (Sample::Float(a), Sample::Float(b)) if !matches!(op, Op::TrimAbove | Op::TrimBelow) => {
            return Ok(Some(Sample::Float(arithmetic(op, *a, *b))));
        }
        (Sample::Histogram(a), Sample::Histogram(b)) => match op {
            Op::Equal | Op::NotEqual => return Ok(is_kept((a == b) == (op == Op::Equal), lhs)),
            Op::Add | Op::Sub => {
                let (sign, how) =
                    if op == Op::Add { (1.0, "addition") } else { (-1.0, "subtraction") };
                let mut result = Distribution::clone(a);
                match result.merge(b, sign) {
                    Fit::Good => {}
                    Fit::Reconciled => evaluation.inform(at, || {
                        format!("mismatched custom buckets were reconciled during {how}")
                    }),
                    Fit::Impossible => {
                        evaluation.warn(at, || {
                            let what = "incompatible bucket layout encountered for binary operator";
                            format!("{what} {}", op.name())
                        });
                        return Err(());
                    }
                }
                return made(if op == Op::Sub { result.gauge() } else { result });
            }
            _ => {}
        },
        (Sample::Histogram(one), Sample::Float(factor))
        | (Sample::Float(factor), Sample::Histogram(one))
            if op == Op::Mul =>
        {
            let mut result = Distribution::clone(one);
            result.scale(*factor);
            return made(if *factor < 0.0 { result.gauge() } else { result });
        }
        (Sample::Histogram(one), Sample::Float(number)) => match op {
            Op::Div => {
                let mut result = Distribution::clone(one);
                result.divide(*number);
                return made(if *number < 0.0 { result.gauge() } else { result });
            }
            Op::TrimAbove | Op::TrimBelow => {
                return made(one.trimmed(*number, op == Op::TrimAbove));
            }
            _ => {}
        },
        _ => {}
    }
    evaluation.inform(at, || {
        let (op, lhs, rhs) = (op.name(), kind(lhs), kind(rhs));
        let what = "incompatible sample types encountered for binary operator";
        format!("{what} {op:?}: {lhs} {op} {rhs}")
    });
    Err(())
}

fn with_scalar(
    evaluation: &Evaluation<'_>,
    expr: &Binary,
    mut lines: Vec<Line>,
    scalar: &[f64],
    swapped: bool,
) -> Result<Vec<Line>> {
    // A comparison keeps the vector's element, on whichever side it is.
    let keeps = expr.op.is_comparison() && !expr.return_bool;
    let is_trimmed = matches!(expr.op, Op::TrimAbove | Op::TrimBelow);
    let result = |point: &Point| {
        let scalar = Sample::Float(scalar[point.step as usize]);
        let (lhs, rhs) = if swapped { (&scalar, &point.value) } else { (&point.value, &scalar) };
        between(evaluation, expr, lhs, rhs).unwrap_or(None)
    };
    for Line { labels, points } in &mut lines {
        let mut kept = 0;
        // In place: a line does not grow.
        for at in 0..points.len() {
            let Some(value) = result(&points[at]) else { continue };
            if !keeps {
                evaluation.request.take(value.bytes())?;
                points[at].value = value;
            }
            points.swap(kept, at);
            kept += 1;
        }
        points.truncate(kept);
        if kept > 0 && !keeps && !is_trimmed {
            labels.drop_name();
        }
    }
    Ok(lines)
}

/// Numbers the label sets by which series match: the number for each line of both sides, and how many there are.
fn signatures(
    request: &Request,
    sides: [&[Line]; 2],
    grouping: &Grouping,
) -> Result<([Vec<usize>; 2], usize)> {
    let sets = sides[0].len() + sides[1].len();
    let mut numbers = Numbers::new(request, sets, |name| grouping.keeps(name))?;
    let sides = sides.map(|lines| lines.iter().map(|line| numbers.of(&line.labels)).collect());
    Ok((sides, numbers.len()))
}

/// The points of many lines, step by step.
pub(crate) struct Walk<'a> {
    lines: &'a [Line],
    next: Vec<usize>,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(lines: &'a [Line]) -> Self {
        Walk { lines, next: vec![0; lines.len()] }
    }

    /// Puts the lines that have a point at `step` into `out`, with their points. Steps come in ascending order.
    pub(crate) fn at(&mut self, step: usize, out: &mut Vec<(usize, &'a Sample)>) {
        out.clear();
        for (index, (line, next)) in self.lines.iter().zip(&mut self.next).enumerate() {
            if let Some(point) = line.points.get(*next).filter(|point| point.step as usize == step)
            {
                *next += 1;
                out.push((index, &point.value));
            }
        }
    }
}

fn sets(
    evaluation: &mut Evaluation<'_>,
    expr: &Binary,
    lhs: Vec<Line>,
    rhs: Vec<Line>,
) -> Result<Vec<Line>> {
    let labels = &expr.matching.labels;
    let ([left, right], count) = signatures(&evaluation.request, [&lhs, &rhs], labels)?;
    let empty = |lines: &[Line]| -> Vec<Line> {
        lines.iter().map(|l| Line { labels: l.labels.clone(), points: Points::new() }).collect()
    };
    let (mut kept, mut added) = (empty(&lhs), empty(if expr.op == Op::Or { &rhs } else { &[] }));
    let (mut walk_left, mut walk_right) = (Walk::new(&lhs), Walk::new(&rhs));
    let (mut here, mut there) = (Vec::new(), Vec::new());
    // The last step at which a signature was seen, plus one.
    let mut seen = vec![0usize; count];
    for step in 0..evaluation.steps.count {
        walk_left.at(step, &mut here);
        walk_right.at(step, &mut there);
        evaluation.worked(lhs.len() + rhs.len())?;
        if expr.op == Op::Or {
            for &(index, value) in &here {
                seen[left[index]] = step + 1;
                evaluation.push(&mut kept[index].points, step, value.clone())?;
            }
            for &(index, value) in there.iter().filter(|(index, _)| seen[right[*index]] != step + 1)
            {
                evaluation.push(&mut added[index].points, step, value.clone())?;
            }
            continue;
        }
        there.iter().for_each(|(index, _)| seen[right[*index]] = step + 1);
        for &(index, value) in &here {
            if (seen[left[index]] == step + 1) == (expr.op == Op::And) {
                evaluation.push(&mut kept[index].points, step, value.clone())?;
            }
        }
    }
    kept.append(&mut added);
    Ok(kept)
}

fn result_labels(many: &Labels, one: &Labels, expr: &Binary) -> Labels {
    let Matching { labels, side, include, .. } = &expr.matching;
    let mut result = many.clone();
    let keeps_name = expr.op.is_comparison() || matches!(expr.op, Op::TrimAbove | Op::TrimBelow);
    if !keeps_name || expr.return_bool {
        result.drop_name();
    }
    if *side == ManySide::None && !matches!(labels, Grouping::Without(names) if names.is_empty()) {
        // Unlike the labels by which series are matched, these may have the metric's name.
        result = result.filtered(|name| labels.takes(name));
    }
    for name in include {
        result = result.with(name, one.get(name).unwrap_or_default());
    }
    // `group_left(__name__)` brings a name back, which `bool` takes away for good.
    if expr.return_bool {
        result.drop_name();
    }
    result
}

fn vectors(
    evaluation: &mut Evaluation<'_>,
    expr: &Binary,
    lhs: Vec<Line>,
    rhs: Vec<Line>,
) -> Result<Vec<Line>> {
    let swapped = expr.matching.side == ManySide::Right;
    let (many, one) = if swapped { (rhs, lhs) } else { (lhs, rhs) };
    let request = evaluation.request.clone();
    let ([of_many, of_one], count) = signatures(&request, [&many, &one], &expr.matching.labels)?;
    // Of Prometheus's fills the left one is for the "many" side, on whichever it is.
    let [for_many, for_one] = expr.matching.fill.map(|value| value.map(Sample::Float));
    let mut results = Results {
        expr,
        many: &many,
        one: &one,
        at: HashMap::default(),
        lines: Vec::new(),
        matched: vec![0; count],
        inserted: HashSet::new(),
    };
    let (mut walk_many, mut walk_one) = (Walk::new(&many), Walk::new(&one));
    let (mut here, mut there) = (Vec::new(), Vec::new());
    // By signature: the last step (plus one) with a series on the "one" side, and that series.
    let mut seen: Vec<(usize, usize, &Sample)> = vec![(0, 0, &Sample::Float(0.0)); count];
    for step in 0..evaluation.steps.count {
        walk_many.at(step, &mut here);
        walk_one.at(step, &mut there);
        evaluation.worked(many.len() + one.len())?;
        if (here.is_empty() || there.is_empty()) && !expr.matching.fills() {
            continue;
        }
        for &(index, value) in &there {
            let number = of_one[index];
            if seen[number].0 == step + 1 {
                let pair = [&one[seen[number].1].labels, &one[index].labels];
                return Err(duplicate(expr, pair, swapped));
            }
            seen[number] = (step + 1, index, value);
        }
        results.inserted.clear();
        for &(index, value) in &here {
            let number = of_many[index];
            let other = match (seen[number], &for_one) {
                ((at, other, value), _) if at == step + 1 => (Some(other), value),
                (_, Some(fill)) => (None, fill),
                _ => continue,
            };
            results.pair(evaluation, (step, number), (Some(index), value), other)?;
        }
        let Some(fill) = &for_many else { continue };
        for &(index, value) in &there {
            if results.matched[of_one[index]] != step + 1 {
                let at = (step, of_one[index]);
                results.pair(evaluation, at, (None, fill), (Some(index), value))?;
            }
        }
    }
    Ok(results.lines)
}

fn duplicate(expr: &Binary, [a, b]: [&Labels; 2], swapped: bool) -> QueryError {
    let group = expr.matching.labels.of(a);
    let side = if swapped { "left" } else { "right" };
    QueryError::execution(format!(
        "found duplicate series for the match group {group} on the {side} hand-side of the operation: [{b}, {a}];\
         many-to-many matching not allowed: matching labels must be unique on one side"
    ))
}

/// Result lines, one for each pair of series that matched at any step.
struct Results<'a> {
    expr: &'a Binary,
    many: &'a [Line],
    one: &'a [Line],
    at: HashMap<(Option<usize>, Option<usize>), usize, foldhash::fast::RandomState>,
    lines: Vec<Line>,
    /// By signature, the last step (plus one) with a match.
    matched: Vec<usize>,
    /// Signatures and labels of this step's results, where several may match one.
    inserted: HashSet<(usize, Labels)>,
}

/// A series, unless a fill stands for it, and its value.
type Element<'a> = (Option<usize>, &'a Sample);

impl Results<'_> {
    fn pair(
        &mut self,
        evaluation: &Evaluation<'_>,
        (step, number): (usize, usize),
        (many, value): Element<'_>,
        (one, other): Element<'_>,
    ) -> Result<()> {
        let side = self.expr.matching.side;
        let (lhs, rhs) = if side == ManySide::Right { (other, value) } else { (value, other) };
        // What cannot be computed is no match. What a comparison leaves out is one, but in Prometheus 2.
        let Ok(result) = between(evaluation, self.expr, lhs, rhs) else { return Ok(()) };
        if result.is_none() && !evaluation.settings.left_open {
            return Ok(());
        }
        let line = self.line(evaluation, many, one)?;
        if side == ManySide::None {
            if self.matched[number] == step + 1 {
                return Err(QueryError::execution(
                    "multiple matches for labels: many-to-one matching must be explicit (group_left/group_right)",
                ));
            }
        } else if !self.inserted.insert((number, self.lines[line].labels.clone())) {
            return Err(QueryError::execution(
                "multiple matches for labels: grouping labels must ensure unique matches",
            ));
        }
        self.matched[number] = step + 1;
        let Some(value) = result else { return Ok(()) };
        evaluation.request.take(value.bytes())?;
        evaluation.push(&mut self.lines[line].points, step, value)
    }

    fn line(
        &mut self,
        evaluation: &Evaluation<'_>,
        many: Option<usize>,
        one: Option<usize>,
    ) -> Result<usize> {
        // A pair is matched at most once per step.
        let has_steps = evaluation.steps.count > 1;
        if has_steps && let Some(line) = self.at.get(&(many, one)) {
            return Ok(*line);
        }
        let [of_many, of_one] = [many.map(|at| &self.many[at]), one.map(|at| &self.one[at])]
            .map(|line| line.map(|line| &line.labels));
        let labels = if let Some((many, one)) = of_many.zip(of_one) {
            result_labels(many, one, self.expr)
        } else {
            // A fill has the labels by which it matches.
            let fill = self.expr.matching.labels.of(of_many.or(of_one).unwrap_or(&Labels::empty()));
            result_labels(of_many.unwrap_or(&fill), of_one.unwrap_or(&fill), self.expr)
        };
        let line = Line { labels, points: Points::new() };
        evaluation.request.take(line.bytes())?;
        self.lines.push(line);
        if has_steps {
            self.at.insert((many, one), self.lines.len() - 1);
        }
        Ok(self.lines.len() - 1)
    }
}
