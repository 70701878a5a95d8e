//! `histogram_quantile` and `histogram_fraction`, for native and classic histograms.
//!
//! A native histogram is a single sample. A classic histogram has one float series per bucket, with
//! the bucket's upper bound in the `le` label.

use super::label::text;
use super::number::invalid_quantile;
use super::{Body, Function, map_to_floats};
use crate::annotations::Annotator;
use crate::ast::Node;
use crate::distribution::Distribution;
use crate::error::Result;
use crate::eval::Evaluator;
use crate::labels::{BUCKET_BOUND, Labels};
use crate::value::{Point, Points, Sample, StepSeries, group_series, merge_duplicates};
use tachometer_engine::naming::canonical_bound;

const NOT_MONOTONIC: &str = "input to histogram_quantile needed to be fixed for monotonicity (see \
    https://prometheus.io/docs/prometheus/latest/querying/functions/#histogram_quantile)";

/// A bucket of a classic histogram: the cumulative count of observations up to its bound.
#[derive(Clone, Copy, Debug)]
struct ClassicBucket {
    upper: f64,
    count: f64,
}

/// Parses the `le` label of a classic bucket series.
fn upper_bound(labels: &Labels) -> Option<f64> {
    labels.get(BUCKET_BOUND)?.parse().ok()
}

/// The histograms of an instant vector.
struct Histograms<'a> {
    native: Vec<StepSeries>,
    /// The labels of each classic histogram, without `le`, and its buckets at each step.
    classic: Vec<(Labels, Vec<Vec<ClassicBucket>>)>,
    annotator: Annotator<'a>,
}

impl<'a> Histograms<'a> {
    /// Evaluates `arg` and collects its histograms, ignoring other series. If a native and a
    /// classic histogram have the same labels at a step, both are ignored at that step.
    fn collect_from(evaluator: &mut Evaluator<'a>, arg: &Node) -> Result<Self> {
        let mut vector = evaluator.vector(arg)?;
        let annotator = evaluator.annotator(arg.position());
        for series in &vector {
            let is_float = |point: &Point| point.value.as_float().is_some();
            if evaluator.annotations.is_collecting()
                && upper_bound(&series.labels).is_none()
                && series.points.iter().any(is_float)
            {
                let message = format!(
                    "bucket label \"le\" is missing or has a malformed value of {:?}",
                    series.labels.get(BUCKET_BOUND).unwrap_or_default()
                );
                match series.labels.metric() {
                    Some(_) => annotator.warn_about(&series.labels, &message),
                    None => annotator.warn(message),
                }
            }
        }

        // Group by all labels except `le`. The metric name is one of the grouping labels, so
        // different metrics stay separate.
        let has_bound = |labels: &Labels| upper_bound(labels).is_some();
        let groups =
            group_series(&evaluator.request, &vector, has_bound, |name| name != BUCKET_BOUND)?;
        let mut classic = Vec::new();
        for (labels, members) in groups {
            let mut by_step: Vec<Vec<ClassicBucket>> = evaluator.list_per_step()?;
            for series in members.into_iter().map(|index| &vector[index]) {
                evaluator.count_work(series.points.len())?;
                // The lists grow by doubling, so each bucket is charged twice its size.
                evaluator.request.charge(2 * series.points.len() * size_of::<ClassicBucket>())?;
                let upper = upper_bound(&series.labels).unwrap_or(f64::NAN);
                for point in &series.points {
                    if let Sample::Float(count) = point.value {
                        by_step[point.step as usize].push(ClassicBucket { upper, count });
                    }
                }
            }
            classic.push((labels, by_step));
        }

        for series in &mut vector {
            series.points.retain(|point| point.value.as_histogram().is_some());
            if series.points.is_empty() {
                continue;
            }
            let classic_form = classic.iter_mut().find(|(labels, _)| *labels == series.labels);
            let Some((labels, by_step)) = classic_form else { continue };
            series.points.retain(|point| {
                let has_both_forms = !std::mem::take(&mut by_step[point.step as usize]).is_empty();
                if has_both_forms {
                    let message = "vector contains a mix of classic and native histograms";
                    annotator.warn_about(labels, message);
                }
                !has_both_forms
            });
        }
        Ok(Histograms { native: vector, classic, annotator })
    }

    /// Maps each histogram to a float by calling `native` or `classic`, depending on its kind. Both
    /// closures receive the step. `classic` also receives the buckets in ascending order and the
    /// total count, as returned by [`normalize`].
    fn map_to_floats(
        &self,
        evaluator: &mut Evaluator<'_>,
        native: impl Fn(usize, &Distribution) -> f64,
        classic: impl Fn(usize, &[ClassicBucket], Option<f64>) -> f64,
    ) -> Result<Vec<StepSeries>> {
        let mut out = Vec::new();
        for (labels, by_step) in &self.classic {
            let mut points = Points::new();
            for (step, buckets) in by_step.iter().enumerate().filter(|(_, list)| !list.is_empty()) {
                let mut buckets = buckets.clone();
                let (total, was_corrected) = normalize(&mut buckets);
                if was_corrected {
                    self.annotator.inform_about(labels, NOT_MONOTONIC);
                }
                points.push(Point::float(step, classic(step, &buckets, total)));
            }
            let series = StepSeries { labels: labels.without_name(), points };
            evaluator.push_series(&mut out, series)?;
        }
        let to_float = |step, value: &Sample| Some(native(step, value.as_histogram()?));
        out.extend(map_to_floats(self.native.clone(), to_float)?);
        merge_duplicates(out)
    }

    /// Computes the quantile of each histogram. `q` holds the requested quantile at each step, and
    /// `q_node` is its expression, whose position is used in warnings.
    fn quantiles(
        &self,
        evaluator: &mut Evaluator<'_>,
        q: &[f64],
        q_node: &Node,
    ) -> Result<Vec<StepSeries>> {
        evaluator
            .annotator(q_node.position().or(self.annotator.position))
            .warn_if_invalid_quantile(q);
        for (labels, step, histogram) in self.native_with_nan() {
            let result = if histogram.quantile(q[step]).is_nan() { "NaN" } else { "skewed higher" };
            let message = "input to histogram_quantile has NaN observations, result is";
            self.annotator.inform_about(labels, format_args!("{message} {result}"));
        }

        let is_linear = evaluator.settings.is_prometheus_2();
        let native =
            |step: usize, histogram: &Distribution| histogram.quantile_with(q[step], is_linear);
        let classic = |step: usize, buckets: &[_], total| classic_quantile(q[step], buckets, total);
        self.map_to_floats(evaluator, native, classic)
    }

    /// Returns the native histograms that have NaN observations, with their labels and steps.
    fn native_with_nan(&self) -> impl Iterator<Item = (&Labels, usize, &Distribution)> {
        self.native.iter().flat_map(|series| {
            series.points.iter().filter_map(|point| {
                let histogram = point.value.as_histogram().filter(|value| value.has_nan())?;
                Some((&series.labels, point.step as usize, &**histogram))
            })
        })
    }
}

/// Evaluates `histogram_quantile`.
pub(crate) fn quantile(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    let q = evaluator.scalar(&args[0])?;
    // If the argument is a range function such as `rate`, pass the quantile on to it. The range
    // function then shrinks each histogram to one bucket, so that the buckets of all series and
    // steps are never in memory together.
    if matches!(args[1].unwrap_parens(), Node::Call(_, Function { body: Body::Range(_), .. }, _)) {
        evaluator.quantiles = Some(q.clone());
    }
    let histograms = Histograms::collect_from(evaluator, &args[1])?;
    histograms.quantiles(evaluator, &q, &args[0])
}

/// Evaluates `histogram_quantiles`, which labels each result with its quantile.
pub(crate) fn quantiles(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    let histograms = Histograms::collect_from(evaluator, &args[0])?;
    let mut out = Vec::new();
    for arg in &args[2..] {
        let q = evaluator.scalar(arg)?;
        let label = canonical_bound(q.first().copied().unwrap_or(f64::NAN));
        for series in histograms.quantiles(evaluator, &q, arg)? {
            out.push(StepSeries { labels: series.labels.with(text(&args[1]), &label), ..series });
        }
    }
    merge_duplicates(out)
}

/// Evaluates `histogram_fraction`.
pub(crate) fn fraction(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    let (from, to) = (evaluator.scalar(&args[0])?, evaluator.scalar(&args[1])?);
    let histograms = Histograms::collect_from(evaluator, &args[2])?;
    for (labels, ..) in histograms.native_with_nan() {
        let message = "input to histogram_fraction has NaN observations, which are excluded from \
                       all fractions";
        histograms.annotator.inform_about(labels, message);
    }
    let native = |step: usize, histogram: &Distribution| histogram.fraction(from[step], to[step]);
    let classic =
        |step: usize, buckets: &[_], total| classic_fraction(from[step], to[step], buckets, total);
    histograms.map_to_floats(evaluator, native, classic)
}

/// Sorts buckets, merges buckets with equal bounds, and raises any cumulative count that is lower
/// than the previous one. A non-atomic scrape can produce such counts.
///
/// Returns the total count, and whether a count was corrected by more than rounding error. The
/// total is `None` if there is no `+Inf` bucket or no observation.
fn normalize(buckets: &mut Vec<ClassicBucket>) -> (Option<f64>, bool) {
    buckets.sort_by(|a, b| a.upper.total_cmp(&b.upper));
    if buckets.last().is_none_or(|last| last.upper != f64::INFINITY) {
        return (None, false);
    }
    buckets.dedup_by(|later, earlier| {
        let is_duplicate = later.upper == earlier.upper;
        if is_duplicate {
            earlier.count += later.count;
        }
        is_duplicate
    });
    let mut previous = buckets[0].count;
    let mut was_corrected = false;
    for ClassicBucket { count, .. } in &mut buckets[1..] {
        let is_rounding_error = (*count - previous).abs() < 1e-12 * (count.abs() + previous.abs());
        if is_rounding_error || *count < previous {
            was_corrected |= !is_rounding_error;
            *count = previous;
        }
        previous = *count;
    }
    (Some(previous).filter(|total| *total != 0.0), was_corrected)
}

/// Returns the `q`-quantile of a classic histogram, after [`normalize`] has been applied to it.
fn classic_quantile(q: f64, buckets: &[ClassicBucket], total: Option<f64>) -> f64 {
    if !(0.0..=1.0).contains(&q) {
        return invalid_quantile(q);
    }
    let (Some(total), 2..) = (total, buckets.len()) else { return f64::NAN };
    let rank = q * total;
    let last = buckets.len() - 1;
    // NaN counts, and the NaN rank that results from them, match no bucket.
    let is_below =
        |bucket: &ClassicBucket| bucket.count < rank || rank.is_nan() || bucket.count.is_nan();
    let index = buckets[..last].partition_point(is_below);
    // The `+Inf` bucket cannot be interpolated, so return the highest finite bound.
    if index == last {
        return buckets[last - 1].upper;
    }
    let ClassicBucket { upper, count } = buckets[index];
    if index == 0 {
        return if upper <= 0.0 { upper } else { upper * (rank / count) };
    }
    let below = buckets[index - 1];
    below.upper + (upper - below.upper) * ((rank - below.count) / (count - below.count))
}

/// Returns the fraction of a classic histogram's observations that lie between `lower` and `upper`.
fn classic_fraction(lower: f64, upper: f64, buckets: &[ClassicBucket], total: Option<f64>) -> f64 {
    let Some(total) = total else { return f64::NAN };
    if lower.is_nan() || upper.is_nan() {
        return f64::NAN;
    }
    if lower >= upper {
        return 0.0;
    }

    // Counts the observations below `value` by linear interpolation. The first bucket starts at
    // zero if its upper bound is positive, and otherwise at −∞. A bucket with an infinite bound
    // cannot be interpolated, so all its observations are taken to lie at that bound.
    let rank = |value: f64| {
        let index = buckets.partition_point(|bucket| bucket.upper < value);
        let Some(&ClassicBucket { upper, count }) = buckets.get(index) else { return total };
        let (start, below) = match index.checked_sub(1) {
            Some(previous) => (buckets[previous].upper, buckets[previous].count),
            None if upper > 0.0 => (0.0, 0.0),
            None => (f64::NEG_INFINITY, 0.0),
        };
        if value == upper || (start.is_infinite() && value > start) {
            count
        } else if value <= start || upper.is_infinite() {
            below
        } else {
            below + (count - below) * (value - start) / (upper - start)
        }
    };
    (rank(upper) - rank(lower)) / total
}
