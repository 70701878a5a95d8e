//! Aggregations over the series of an instant vector.

use super::distribution::{Fit, HistogramSum};
use super::error::{QueryError, Result};
use super::eval::Evaluation;
use super::functions::number::{Mean, Sum, number_text, quantile};
use super::labels::Labels;
use super::plan::{Aggregate, AggregateOp, Grouping, Node};
use super::value::{Line, Members, Point, Points, Sample, assemble, grouped};
use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

pub(crate) fn eval(evaluation: &mut Evaluation<'_>, expr: &Aggregate) -> Result<Vec<Line>> {
    let param = expr.param.as_ref().map(Node::bare);
    if let (AggregateOp::CountValues, Some(Node::Text(label))) = (expr.op, param) {
        return count_values(evaluation, expr, label);
    }
    let param = match param {
        Some(param) => evaluation.scalar(param)?,
        None => Vec::new(),
    };
    if let Some(q) = param.iter().find(|q| !(0.0..=1.0).contains(*q))
        && expr.op == AggregateOp::Quantile
    {
        evaluation.warn(Some(expr.at), || bad_quantile(*q));
    }
    let (lines, has_left_out) = evaluation.needed(&expr.inner, expr.op.needs())?;
    if has_left_out {
        remarked(evaluation, expr, Remark::LeftOut, &Labels::empty());
    }
    let groups = grouped(&evaluation.request, &lines, |_| true, |name| expr.grouping.keeps(name))?;
    if expr.op == AggregateOp::LimitRatio {
        return sampled(evaluation, expr, lines, &param);
    }
    if matches!(expr.op, AggregateOp::Topk | AggregateOp::Bottomk | AggregateOp::Limitk) {
        let wanted = param.iter().map(|param| kept(*param)).collect::<Result<Vec<_>>>()?;
        let wanted = |step: usize| wanted.get(step).copied().unwrap_or(0);
        let groups = groups.into_iter().map(|(_, members)| members);
        return match expr.op {
            AggregateOp::Limitk => limited(evaluation, lines, groups, wanted),
            _ => ranked(evaluation, expr, &lines, groups, wanted),
        };
    }
    let mut out = Vec::with_capacity(groups.len());
    let mut totals: Vec<Option<Total>> = Vec::new();
    for (labels, members) in groups {
        let (before, steps) = (evaluation.request.bytes(), evaluation.steps.count);
        evaluation.request.take(steps * size_of::<Option<Total>>())?;
        totals.resize_with(steps, || None);
        for member in members {
            let points = &lines[member].points;
            evaluation.worked(points.len())?;
            for point in points {
                let total = &mut totals[point.step as usize];
                if total.is_none() {
                    evaluation.request.take(point.value.bytes())?;
                }
                let total = total.get_or_insert_with(|| Total::new(expr.op));
                let (bytes, remark) = total.add(&point.value);
                evaluation.request.take(bytes)?;
                remarked(evaluation, expr, remark, &lines[member].labels);
            }
        }
        let points = totals.drain(..).enumerate().filter_map(|(step, total)| {
            let total = total?;
            if total.is_mixed() {
                evaluation.warn(expr.inner.at(), || {
                    "encountered a mix of histograms and floats for aggregation".to_owned()
                });
            }
            let value = total.finish(expr.op, param.get(step).copied())?;
            Some(Point { step: step as u32, value })
        });
        let line = Line { labels, points: points.collect() };
        evaluation.request.settle(before, 0)?;
        evaluation.keep(&mut out, line)?;
    }
    Ok(out)
}

/// The warning about a quantile that is none.
pub(crate) fn bad_quantile(q: f64) -> String {
    format!("quantile value should be between 0 and 1, got {}", number_text(q))
}

/// What adding a sample to a total leads to.
enum Remark {
    None,
    /// A histogram, where numbers are aggregated.
    LeftOut,
    Joined(Fit),
}

fn remarked(evaluation: &Evaluation<'_>, expr: &Aggregate, remark: Remark, labels: &Labels) {
    match remark {
        Remark::None | Remark::Joined(Fit::Good) => {}
        Remark::LeftOut => evaluation.inform(expr.inner.at(), || {
            format!("ignored histogram in {} aggregation", expr.op.name())
        }),
        Remark::Joined(Fit::Reconciled) => evaluation.inform(expr.inner.at(), || {
            "mismatched custom buckets were reconciled during aggregation".to_owned()
        }),
        Remark::Joined(Fit::Impossible) => evaluation.warn(expr.inner.at(), || {
            let metric = labels.metric().unwrap_or_default();
            let what =
                "vector contains a mix of histograms with exponential and custom buckets schemas";
            format!("{what} for metric name {metric:?}")
        }),
    }
}

/// The running total of a group at one step.
enum Total {
    /// Histograms do not fit together.
    Impossible,
    Sum {
        floats: Option<Sum>,
        histograms: Option<HistogramSum>,
    },
    Avg {
        mean: Mean,
        histograms: Option<HistogramSum>,
    },
    /// Of `min` and `max`.
    Extreme {
        value: Option<f64>,
        smallest: bool,
    },
    Count(f64),
    /// Of `stddev` and `stdvar`.
    Spread {
        count: f64,
        mean: f64,
        squares: f64,
    },
    Quantile(Vec<f64>),
}

impl Total {
    fn new(op: AggregateOp) -> Total {
        match op {
            AggregateOp::Sum => Total::Sum { floats: None, histograms: None },
            AggregateOp::Avg => Total::Avg { mean: Mean::default(), histograms: None },
            AggregateOp::Min => Total::Extreme { value: None, smallest: true },
            AggregateOp::Max => Total::Extreme { value: None, smallest: false },
            AggregateOp::Stddev | AggregateOp::Stdvar => {
                Total::Spread { count: 0.0, mean: 0.0, squares: 0.0 }
            }
            AggregateOp::Quantile => Total::Quantile(Vec::new()),
            _ => Total::Count(0.0),
        }
    }

    /// Whether it has numbers and histograms, of which a sum is neither.
    fn is_mixed(&self) -> bool {
        match self {
            Total::Sum { floats, histograms, .. } => floats.is_some() && histograms.is_some(),
            Total::Avg { mean, histograms, .. } => mean.count() > 0.0 && histograms.is_some(),
            _ => false,
        }
    }

    /// How many more bytes it has then, if it keeps each number; and what is to be said.
    fn add(&mut self, sample: &Sample) -> (usize, Remark) {
        let is_mean = matches!(self, Total::Avg { .. });
        match (&mut *self, sample) {
            (Total::Quantile(values), Sample::Float(value)) => {
                let had = values.capacity();
                values.push(*value);
                return ((values.capacity() - had) * size_of::<f64>(), Remark::None);
            }
            (Total::Impossible, _) => {}
            (Total::Count(count), _) => *count += 1.0,
            (Total::Sum { floats, .. }, Sample::Float(value)) => {
                floats.get_or_insert_default().add(*value);
            }
            (Total::Avg { mean, .. }, Sample::Float(value)) => mean.add(*value),
            (
                Total::Sum { histograms, .. } | Total::Avg { histograms, .. },
                Sample::Histogram(histogram),
            ) => {
                let Some(sum) = histograms else {
                    *histograms = Some(HistogramSum::new(histogram, is_mean));
                    return (HistogramSum::extra_bytes(histogram), Remark::None);
                };
                let fit = sum.add(histogram);
                if fit == Fit::Impossible {
                    *self = Total::Impossible;
                }
                return (0, Remark::Joined(fit));
            }
            (Total::Extreme { value, smallest }, Sample::Float(next)) => {
                let replaces = |value: f64| {
                    value.is_nan() || if *smallest { value > *next } else { value < *next }
                };
                if value.is_none_or(replaces) {
                    *value = Some(*next);
                }
            }
            (Total::Spread { count, mean, squares }, Sample::Float(value)) => {
                *count += 1.0;
                let delta = value - *mean;
                *mean += delta / *count;
                *squares += delta * (value - *mean);
            }
            // These aggregate numbers only.
            (_, Sample::Histogram(_)) => return (0, Remark::LeftOut),
        }
        (0, Remark::None)
    }

    fn finish(self, op: AggregateOp, param: Option<f64>) -> Option<Sample> {
        if self.is_mixed() {
            return None;
        }
        let float = match self {
            Total::Impossible => return None,
            Total::Sum { histograms: Some(sum), .. } | Total::Avg { histograms: Some(sum), .. } => {
                return Some(Sample::Histogram(Arc::new(sum.finish())));
            }
            Total::Sum { floats, .. } => floats?.total(),
            Total::Avg { mean, .. } => mean.mean(),
            Total::Extreme { value, .. } => value?,
            Total::Count(_) if op == AggregateOp::Group => 1.0,
            Total::Count(count) => count,
            Total::Spread { count: 0.0, .. } => return None,
            Total::Spread { count, squares, .. } if op == AggregateOp::Stdvar => squares / count,
            Total::Spread { count, squares, .. } => (squares / count).sqrt(),
            Total::Quantile(values) if values.is_empty() => return None,
            Total::Quantile(mut values) => quantile(param.unwrap_or(f64::NAN), &mut values),
        };
        Some(Sample::Float(float))
    }
}

/// `topk` and `bottomk`: each step ranks the series by itself.
fn ranked(
    evaluation: &mut Evaluation<'_>,
    expr: &Aggregate,
    lines: &[Line],
    groups: impl Iterator<Item = Members>,
    wanted: impl Fn(usize) -> usize,
) -> Result<Vec<Line>> {
    let largest = expr.op == AggregateOp::Topk;
    let mut out: Vec<Line> = Vec::new();
    // Index in `out`, by line; and how many lines there are of the groups before.
    let (mut placed, mut known): (HashMap<usize, usize>, _) = (HashMap::new(), 0);
    for members in groups {
        let before = evaluation.request.bytes();
        let mut by_step: Vec<Vec<(f64, usize)>> = evaluation.by_step()?;
        for member in members {
            evaluation.worked(lines[member].points.len())?;
            evaluation.request.take(2 * lines[member].points.len() * size_of::<(f64, usize)>())?;
            for point in &lines[member].points {
                match point.value {
                    Sample::Float(value) => by_step[point.step as usize].push((value, member)),
                    Sample::Histogram(_) => {
                        remarked(evaluation, expr, Remark::LeftOut, &lines[member].labels);
                    }
                }
            }
        }
        for (step, mut values) in by_step.into_iter().enumerate() {
            // NaN comes last in either direction; of equals, the one that came first stays.
            values.sort_by(|(a, _), (b, _)| match (a.is_nan(), b.is_nan()) {
                (false, false) if a == b => Ordering::Equal,
                (false, false) if largest => b.total_cmp(a),
                (false, false) => a.total_cmp(b),
                (a, b) => a.cmp(&b),
            });
            for (value, member) in values.into_iter().take(wanted(step)) {
                let place = *placed.entry(member).or_insert_with(|| {
                    out.push(Line { labels: lines[member].labels.clone(), points: Points::new() });
                    out.len() - 1
                });
                out[place].points.push(Point::float(step, value));
            }
        }
        let kept: usize = out[known..].iter().map(Line::bytes).sum();
        known = out.len();
        evaluation.request.settle(before, kept)?;
    }
    Ok(out)
}

/// `limitk`: of each group, at each step, the first series that have a sample.
fn limited(
    evaluation: &mut Evaluation<'_>,
    mut lines: Vec<Line>,
    groups: impl Iterator<Item = Members>,
    wanted: impl Fn(usize) -> usize,
) -> Result<Vec<Line>> {
    for members in groups {
        let mut taken = vec![0; evaluation.steps.count];
        for member in members {
            evaluation.worked(lines[member].points.len())?;
            lines[member].points.retain(|point| {
                let step = point.step as usize;
                taken[step] += 1;
                taken[step] <= wanted(step)
            });
        }
    }
    lines.retain(|line| !line.points.is_empty());
    Ok(lines)
}

/// `limit_ratio`: those series whose labels' hash lies in this part of all hashes; of a negative ratio, those that its complement leaves.
fn sampled(
    evaluation: &Evaluation<'_>,
    expr: &Aggregate,
    mut lines: Vec<Line>,
    ratios: &[f64],
) -> Result<Vec<Line>> {
    let bad = ratios.iter().find(|ratio| !(-1.0..=1.0).contains(*ratio));
    if let Some(bad) = bad {
        if bad.is_nan() {
            return Err(QueryError::execution("the ratio of limit_ratio is NaN"));
        }
        evaluation.warn(Some(expr.at), || {
            let what = "ratio value should be between -1 and 1";
            format!("{what}, got {}, capping to {}", number_text(*bad), bad.signum())
        });
    }
    for line in &mut lines {
        let at = part_of_hashes(&line.labels);
        line.points.retain(|point| match ratios[point.step as usize].clamp(-1.0, 1.0) {
            ratio if ratio >= 0.0 => at < ratio,
            ratio => at >= 1.0 + ratio,
        });
    }
    lines.retain(|line| !line.points.is_empty());
    Ok(lines)
}

/// A number from 0 to 1 that is the same for the same labels, in any process.
fn part_of_hashes(labels: &Labels) -> f64 {
    // FNV-1a, and the last steps of SplitMix64, without which similar labels lie side by side.
    let texts = labels.iter().flat_map(|(name, value)| [name, value]);
    let bytes = texts.flat_map(|text| text.bytes().chain([0xff]));
    let mut hash = bytes.fold(0xcbf2_9ce4_8422_2325u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    ((hash ^ (hash >> 31)) >> 11) as f64 / (1u64 << 53) as f64
}

/// How many series `topk`, `bottomk` and `limitk` keep.
fn kept(param: f64) -> Result<usize> {
    // The first number beyond a signed 64-bit integer.
    const BEYOND: f64 = 9_223_372_036_854_775_808.0;
    if !(-BEYOND..BEYOND).contains(&param) {
        return Err(QueryError::execution(format!("Scalar value {param} overflows int64")));
    }
    Ok(param.max(0.0) as usize)
}

fn count_values(
    evaluation: &mut Evaluation<'_>,
    expr: &Aggregate,
    label: &str,
) -> Result<Vec<Line>> {
    if label.is_empty() {
        return Err(QueryError::execution(format!("invalid label name {label:?}")));
    }
    let lines = evaluation.vector(&expr.inner)?;
    // The value's label is set before labels are taken away: `without` may name it.
    let hidden = matches!(expr.grouping, Grouping::Without(_)) && !expr.grouping.takes(label);
    // Counts by step, of each group in the order in which they come.
    let mut counts: Vec<(Labels, BTreeMap<u32, f64>)> = Vec::new();
    let mut places: HashMap<Labels, usize> = HashMap::new();
    for line in &lines {
        let group = expr.grouping.of(&line.labels);
        evaluation.worked(line.points.len())?;
        let mut last: Option<(&Sample, Labels)> = None;
        for point in &line.points {
            let labels = match &last {
                Some((value, labels)) if **value == point.value => labels.clone(),
                _ if hidden => group.clone(),
                _ => match &point.value {
                    Sample::Float(value) => group.with(label, &number_text(*value)),
                    Sample::Histogram(value) => group.with(label, &value.to_string()),
                },
            };
            last = Some((&point.value, labels.clone()));
            let place = match places.get(&labels) {
                Some(place) => *place,
                None => {
                    // With its places in the tables, and the first node of its steps.
                    evaluation.request.take(labels.bytes() + 384)?;
                    counts.push((labels.clone(), BTreeMap::new()));
                    places.insert(labels, counts.len() - 1);
                    counts.len() - 1
                }
            };
            let by_step = &mut counts[place].1;
            let had = by_step.len();
            *by_step.entry(point.step).or_default() += 1.0;
            evaluation.request.take((by_step.len() - had) * size_of::<Point>())?;
        }
    }
    let lines = counts.into_iter().map(|(labels, by_step)| {
        let points = by_step.into_iter().map(|(step, count)| Point::float(step as usize, count));
        Line { labels, points: points.collect() }
    });
    assemble(lines.collect())
}
