//! Aggregations over the series of an instant vector.
//!
//! Groups are aggregated one at a time, so that only one group's working memory counts towards the
//! request's memory limit.

use super::annotations::MIXED_SAMPLES;
use super::ast::{Aggregate, AggregateOp, Grouping, Node};
use super::count;
use super::distribution::{HistogramSum, MergeOutcome};
use super::error::{QueryError, Result};
use super::eval::Evaluator;
use super::functions::number::{Mean, Sum, cmp_nan_last, quantile};
use super::label_map::LabelMap;
use super::labels::Labels;
use super::number::number_text;
use super::value::{Members, Point, Sample, StepSeries, group_series};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tachometer_support::fnv;

/// Evaluates an aggregation, such as `sum by (job) (up)`.
pub(crate) fn eval(evaluator: &mut Evaluator<'_>, expr: &Aggregate) -> Result<Vec<StepSeries>> {
    let param = expr.param.as_ref().map(Node::unwrap_parens);
    if let (AggregateOp::CountValues, Some(Node::Text(label))) = (expr.op, param) {
        return count_values(evaluator, expr, label);
    }
    if let Some(counts) = count::in_batches(evaluator, expr)? {
        return Ok(counts);
    }
    let param = match param {
        Some(param) => evaluator.scalar(param)?,
        None => Vec::new(),
    };
    if expr.op == AggregateOp::Quantile {
        evaluator.annotator(Some(expr.position)).warn_if_invalid_quantile(&param);
    }
    let (vector, skipped_histograms) =
        evaluator.vector_with_needs(&expr.inner, expr.op.histogram_needs())?;
    if skipped_histograms {
        report_ignored_histogram(evaluator, expr);
    }

    let is_key_label = |name: &str| expr.grouping.is_key_label(name);
    let groups = group_series(&evaluator.request, &vector, |_| true, is_key_label)?;
    if expr.op == AggregateOp::LimitRatio {
        return limit_ratio(evaluator, expr, vector, &param);
    }
    if matches!(expr.op, AggregateOp::Topk | AggregateOp::Bottomk | AggregateOp::Limitk) {
        let limits = param.iter().map(|param| series_limit(*param)).collect::<Result<Vec<_>>>()?;
        let k_at = |step: usize| limits.get(step).copied().unwrap_or(0);
        let groups = groups.into_iter().map(|(_, members)| members);
        return match expr.op {
            AggregateOp::Limitk => limit_k(evaluator, vector, groups, k_at),
            _ => top_k(evaluator, expr, &vector, groups, k_at),
        };
    }

    let annotator = evaluator.annotator(expr.inner.position());
    let mut out = Vec::with_capacity(groups.len());
    let mut accumulators: Vec<Option<Accumulator>> = Vec::new();
    for (labels, members) in groups {
        let bytes_before = evaluator.request.bytes();
        let steps = evaluator.steps.count;
        evaluator.request.charge(steps * size_of::<Option<Accumulator>>())?;
        accumulators.resize_with(steps, || None);
        for member in members {
            let points = &vector[member].points;
            evaluator.count_work(points.len())?;
            for point in points {
                let accumulator = &mut accumulators[point.step as usize];
                if accumulator.is_none() {
                    evaluator.request.charge(point.value.bytes())?;
                }
                let accumulator = accumulator.get_or_insert_with(|| Accumulator::new(expr.op));
                match accumulator.add(&point.value) {
                    AddOutcome::Allocated(bytes) => evaluator.request.charge(bytes)?,
                    AddOutcome::Merged(MergeOutcome::Reconciled) => {
                        annotator.inform_reconciled("aggregation")
                    }
                    AddOutcome::Merged(MergeOutcome::Incompatible) => {
                        annotator.warn_incompatible(&vector[member].labels);
                    }
                    AddOutcome::IgnoredHistogram => report_ignored_histogram(evaluator, expr),
                    AddOutcome::Added | AddOutcome::Merged(MergeOutcome::Compatible) => {}
                }
            }
        }

        let points = accumulators.drain(..).enumerate().filter_map(|(step, accumulator)| {
            let accumulator = accumulator?;
            if accumulator.is_mixed() {
                annotator.warn(format_args!("{MIXED_SAMPLES} for aggregation"));
            }
            let value = accumulator.finish(expr.op, param.get(step).copied())?;
            Some(Point { step: step as u32, value })
        });
        let series = StepSeries { labels, points: points.collect() };
        // The group's accumulators no longer count towards the memory limit.
        evaluator.request.set_bytes_since(bytes_before, 0)?;
        evaluator.push_series(&mut out, series)?;
    }
    Ok(out)
}

fn report_ignored_histogram(evaluator: &Evaluator<'_>, expr: &Aggregate) {
    let annotator = evaluator.annotator(expr.inner.position());
    annotator.inform(format_args!("ignored histogram in {} aggregation", expr.op.name()));
}

/// The effect of adding a sample to an accumulator.
pub(crate) enum AddOutcome {
    /// The sample was added, and there is nothing to report.
    Added,
    /// The accumulator allocated this many bytes.
    Allocated(usize),
    /// A histogram was added to a sum or mean, with this outcome.
    Merged(MergeOutcome),
    /// A histogram was ignored because the aggregation only takes floats.
    IgnoredHistogram,
}

/// The running aggregate of one group at one step.
pub(crate) enum Accumulator {
    /// The group contains histograms with incompatible layouts.
    Incompatible,
    Sum {
        floats: Option<Sum>,
        histograms: Option<HistogramSum>,
    },
    Avg {
        mean: Mean,
        histograms: Option<HistogramSum>,
    },
    Min(Option<f64>),
    Max(Option<f64>),
    Count(f64),
    /// Used by `stddev` and `stdvar`.
    Variance {
        count: f64,
        mean: f64,
        /// The sum of the squared deviations from the mean (Welford's algorithm).
        squares: f64,
    },
    Quantile(Vec<f64>),
}

impl Accumulator {
    pub(crate) fn new(op: AggregateOp) -> Accumulator {
        match op {
            AggregateOp::Sum => Accumulator::Sum { floats: None, histograms: None },
            AggregateOp::Avg => Accumulator::Avg { mean: Mean::default(), histograms: None },
            AggregateOp::Min => Accumulator::Min(None),
            AggregateOp::Max => Accumulator::Max(None),
            AggregateOp::Stddev | AggregateOp::Stdvar => {
                Accumulator::Variance { count: 0.0, mean: 0.0, squares: 0.0 }
            }
            AggregateOp::Quantile => Accumulator::Quantile(Vec::new()),
            // `count` and `group`. The remaining aggregations do not use an accumulator.
            _ => Accumulator::Count(0.0),
        }
    }

    /// Returns `true` if both floats and histograms were added, in which case there is no result.
    fn is_mixed(&self) -> bool {
        match self {
            Accumulator::Sum { floats, histograms, .. } => floats.is_some() && histograms.is_some(),
            Accumulator::Avg { mean, histograms, .. } => mean.count() > 0.0 && histograms.is_some(),
            _ => false,
        }
    }

    pub(crate) fn add(&mut self, sample: &Sample) -> AddOutcome {
        let is_mean = matches!(self, Accumulator::Avg { .. });
        match (&mut *self, sample) {
            (Accumulator::Quantile(values), Sample::Float(value)) => {
                let old_capacity = values.capacity();
                values.push(*value);
                let added_capacity = values.capacity() - old_capacity;
                return AddOutcome::Allocated(added_capacity * size_of::<f64>());
            }
            (Accumulator::Incompatible, _) => {}
            (Accumulator::Count(count), _) => *count += 1.0,
            (Accumulator::Sum { floats, .. }, Sample::Float(value)) => {
                floats.get_or_insert_default().add(*value);
            }
            (Accumulator::Avg { mean, .. }, Sample::Float(value)) => mean.add(*value),
            (
                Accumulator::Sum { histograms, .. } | Accumulator::Avg { histograms, .. },
                Sample::Histogram(histogram),
            ) => {
                let Some(sum) = histograms else {
                    *histograms = Some(HistogramSum::new(histogram, is_mean));
                    return AddOutcome::Allocated(HistogramSum::extra_bytes(histogram));
                };
                let outcome = sum.add(histogram);
                if outcome == MergeOutcome::Incompatible {
                    *self = Accumulator::Incompatible;
                }
                return AddOutcome::Merged(outcome);
            }
            (Accumulator::Min(Some(min)), Sample::Float(value)) if *min <= *value => {}
            (Accumulator::Max(Some(max)), Sample::Float(value)) if *max >= *value => {}
            (Accumulator::Min(extreme) | Accumulator::Max(extreme), Sample::Float(value)) => {
                // NaN never replaces a number.
                if !value.is_nan() || extreme.is_none_or(f64::is_nan) {
                    *extreme = Some(*value);
                }
            }
            (Accumulator::Variance { count, mean, squares }, Sample::Float(value)) => {
                *count += 1.0;
                let delta = value - *mean;
                *mean += delta / *count;
                *squares += delta * (value - *mean);
            }
            // The remaining aggregations only take floats.
            (_, Sample::Histogram(_)) => return AddOutcome::IgnoredHistogram,
        }
        AddOutcome::Added
    }

    /// Returns the result, if the group has one. `param` is the parameter of `quantile`.
    pub(crate) fn finish(self, op: AggregateOp, param: Option<f64>) -> Option<Sample> {
        if self.is_mixed() {
            return None;
        }
        let float = match self {
            Accumulator::Incompatible => return None,
            Accumulator::Sum { histograms: Some(sum), .. }
            | Accumulator::Avg { histograms: Some(sum), .. } => {
                return Some(Sample::Histogram(Arc::new(sum.finish())));
            }
            Accumulator::Sum { floats, .. } => floats?.total(),
            Accumulator::Avg { mean, .. } => mean.mean(),
            Accumulator::Min(value) | Accumulator::Max(value) => value?,
            Accumulator::Count(_) if op == AggregateOp::Group => 1.0,
            Accumulator::Count(count) => count,
            Accumulator::Variance { count: 0.0, .. } => return None,
            Accumulator::Variance { count, squares, .. } if op == AggregateOp::Stdvar => {
                squares / count
            }
            Accumulator::Variance { count, squares, .. } => (squares / count).sqrt(),
            Accumulator::Quantile(values) if values.is_empty() => return None,
            Accumulator::Quantile(mut values) => quantile(param.unwrap_or(f64::NAN), &mut values),
        };
        Some(Sample::Float(float))
    }
}

/// Evaluates `topk` and `bottomk`. The series are ranked independently at each step, and `k_at`
/// returns the number of series to keep at a step.
fn top_k(
    evaluator: &mut Evaluator<'_>,
    expr: &Aggregate,
    vector: &[StepSeries],
    groups: impl Iterator<Item = Members>,
    k_at: impl Fn(usize) -> usize,
) -> Result<Vec<StepSeries>> {
    let largest_first = expr.op == AggregateOp::Topk;
    let mut out: Vec<StepSeries> = Vec::new();
    // Maps the index of an input series to its index in `out`.
    let mut output_index: HashMap<usize, usize> = HashMap::new();
    for members in groups {
        let bytes_before = evaluator.request.bytes();
        let first_output = out.len();
        // For each step, the value and input index of each series. These lists grow by doubling, so
        // each entry is charged twice its size against the memory limit.
        let mut by_step: Vec<Vec<(f64, usize)>> = evaluator.list_per_step()?;
        for member in members {
            let points = &vector[member].points;
            evaluator.count_work(points.len())?;
            evaluator.request.charge(2 * points.len() * size_of::<(f64, usize)>())?;
            for point in points {
                match point.value {
                    Sample::Float(value) => by_step[point.step as usize].push((value, member)),
                    Sample::Histogram(_) => report_ignored_histogram(evaluator, expr),
                }
            }
        }

        for (step, mut values) in by_step.into_iter().enumerate() {
            // The sort is stable, so the earlier series wins a tie.
            values.sort_by(|(a, _), (b, _)| cmp_nan_last(*a, *b, largest_first));
            for (value, member) in values.into_iter().take(k_at(step)) {
                let position = *output_index.entry(member).or_insert_with(|| {
                    out.push(StepSeries::empty(vector[member].labels.clone()));
                    out.len() - 1
                });
                out[position].points.push(Point::float(step, value));
            }
        }
        let output_bytes: usize = out[first_output..].iter().map(StepSeries::bytes).sum();
        evaluator.request.set_bytes_since(bytes_before, output_bytes)?;
    }
    Ok(out)
}

/// Evaluates `limitk`: at each step, keeps the first `k` series of each group that have a sample.
fn limit_k(
    evaluator: &mut Evaluator<'_>,
    mut vector: Vec<StepSeries>,
    groups: impl Iterator<Item = Members>,
    k_at: impl Fn(usize) -> usize,
) -> Result<Vec<StepSeries>> {
    for members in groups {
        // For each step, the number of the group's series so far that have a sample at that step.
        let mut series_counts = vec![0; evaluator.steps.count];
        for member in members {
            evaluator.count_work(vector[member].points.len())?;
            vector[member].points.retain(|point| {
                let step = point.step as usize;
                series_counts[step] += 1;
                series_counts[step] <= k_at(step)
            });
        }
    }
    vector.retain(|series| !series.points.is_empty());
    Ok(vector)
}

/// Evaluates `limit_ratio`: keeps the series whose label hash lies in the lowest `ratio` of the
/// hash range. A negative ratio selects from the top of the range instead.
fn limit_ratio(
    evaluator: &Evaluator<'_>,
    expr: &Aggregate,
    mut vector: Vec<StepSeries>,
    ratios: &[f64],
) -> Result<Vec<StepSeries>> {
    if let Some(&ratio) = ratios.iter().find(|ratio| !(-1.0..=1.0).contains(*ratio)) {
        if ratio.is_nan() {
            return Err(QueryError::execution("the ratio of limit_ratio is NaN"));
        }
        let (got, capped) = (number_text(ratio), ratio.signum());
        evaluator.annotator(Some(expr.position)).warn(format_args!(
            "ratio value should be between -1 and 1, got {got}, capping to {capped}"
        ));
    }
    for series in &mut vector {
        let fraction = hash_fraction(&series.labels);
        series.points.retain(|point| match ratios[point.step as usize].clamp(-1.0, 1.0) {
            ratio if ratio >= 0.0 => fraction < ratio,
            ratio => fraction >= 1.0 + ratio,
        });
    }
    vector.retain(|series| !series.points.is_empty());
    Ok(vector)
}

/// Hashes labels to a number from 0 to 1. The result is the same in every process.
fn hash_fraction(labels: &Labels) -> f64 {
    // The hash is FNV-1a followed by the SplitMix64 finalizer, because FNV-1a alone maps similar
    // labels to nearby values.
    let mut hash = fnv::hash_texts(labels.iter().flat_map(|(name, value)| [name, value]));
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    // Keep the top 53 bits, which an `f64` represents exactly.
    ((hash ^ (hash >> 31)) >> 11) as f64 / (1u64 << 53) as f64
}

/// Converts the parameter of `topk`, `bottomk` or `limitk` to a number of series.
fn series_limit(param: f64) -> Result<usize> {
    // 2^63, the smallest value that overflows an `i64`.
    const I64_OVERFLOW: f64 = 9_223_372_036_854_775_808.0;
    if !(-I64_OVERFLOW..I64_OVERFLOW).contains(&param) {
        return Err(QueryError::execution(format!("Scalar value {param} overflows int64")));
    }
    Ok(param.max(0.0) as usize)
}

/// Evaluates `count_values`: counts the series that have each value, and puts that value in the
/// label named `label`.
fn count_values(
    evaluator: &mut Evaluator<'_>,
    expr: &Aggregate,
    label: &str,
) -> Result<Vec<StepSeries>> {
    if label.is_empty() {
        return Err(QueryError::execution(format!("invalid label name {label:?}")));
    }
    let vector = evaluator.vector(&expr.inner)?;
    // `label` is added before grouping, so `without (label)` removes it again.
    let drops_label =
        matches!(expr.grouping, Grouping::Without(_)) && !expr.grouping.keeps_label(label);
    // The count at each step for each group, in order of first appearance.
    let mut counts: LabelMap<BTreeMap<u32, f64>> = LabelMap::default();
    for series in &vector {
        let group = expr.grouping.key(&series.labels);
        evaluator.count_work(series.points.len())?;
        // The previous point's value and output labels, to reuse while the value stays the same.
        let mut last: Option<(&Sample, Labels)> = None;
        for point in &series.points {
            let labels = match &last {
                Some((value, labels)) if **value == point.value => labels.clone(),
                _ if drops_label => group.clone(),
                _ => match &point.value {
                    Sample::Float(value) => group.with(label, &number_text(*value)),
                    Sample::Histogram(value) => group.with(label, &value.to_string()),
                },
            };
            last = Some((&point.value, labels.clone()));
            let index = match counts.find(&labels) {
                Some(index) => index,
                None => {
                    // The 384 bytes cover the entry in `counts` and the first node of its B-tree.
                    evaluator.request.charge(labels.bytes() + 384)?;
                    counts.push(labels, BTreeMap::new())
                }
            };
            let by_step = &mut counts[index];
            let old_len = by_step.len();
            *by_step.entry(point.step).or_default() += 1.0;
            evaluator.request.charge((by_step.len() - old_len) * size_of::<Point>())?;
        }
    }
    let vector = counts.iter_mut().map(|(labels, by_step)| {
        // Take each map, so that it is freed as soon as it has been converted to points.
        let by_step = std::mem::take(by_step).into_iter();
        let points = by_step.map(|(step, count)| Point::float(step as usize, count));
        StepSeries { labels: labels.clone(), points: points.collect() }
    });
    Ok(vector.collect())
}
