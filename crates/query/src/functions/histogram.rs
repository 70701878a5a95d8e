//! `histogram_quantile` and `histogram_fraction`: of native histograms, and of classic ones, which are series by `le`.

use super::super::aggregate::bad_quantile;
use super::super::distribution::Distribution;
use super::super::error::Result;
use super::super::eval::Evaluation;
use super::super::labels::{BUCKET_BOUND, Labels};
use super::super::plan::Node;
use super::super::value::{Line, Point, Points, Sample, assemble, grouped};
use super::label::text;
use super::{Function, Rule, numbers};
use tachometer_engine::naming::canonical_bound;

/// One bucket of a classic histogram: the count of values up to its bound.
#[derive(Clone, Copy, Debug)]
struct Cumulative {
    upper: f64,
    count: f64,
}

/// The upper bound of the bucket that a series is.
fn upper_bound(labels: &Labels) -> Option<f64> {
    labels.get(BUCKET_BOUND)?.parse().ok()
}

/// The histograms of an instant vector: native ones, and the buckets of classic ones at each step.
struct Histograms {
    native: Vec<Line>,
    classic: Vec<(Labels, Vec<Vec<Cumulative>>)>,
}

impl Histograms {
    /// Series that are neither are left out. So is what is there in both forms at once.
    fn of(evaluation: &mut Evaluation<'_>, arg: &Node) -> Result<Histograms> {
        let mut lines = evaluation.vector(arg)?;
        for line in &lines {
            let is_number = |point: &Point| point.value.as_float().is_some();
            if upper_bound(&line.labels).is_none() && line.points.iter().any(is_number) {
                evaluation.warn(arg.at(), || {
                    let (le, metric) = (line.labels.get(BUCKET_BOUND), line.labels.metric());
                    let what = "bucket label \"le\" is missing or has a malformed value of";
                    let metric =
                        metric.map_or(String::new(), |name| format!(" for metric name {name:?}"));
                    format!("{what} {:?}{metric}", le.unwrap_or_default())
                });
            }
        }
        // By all labels but `le`, the name among them, so that two metrics are not mixed.
        let has_bound = |labels: &Labels| upper_bound(labels).is_some();
        let groups = grouped(&evaluation.request, &lines, has_bound, |name| name != BUCKET_BOUND)?;
        let mut classic = Vec::new();
        for (labels, members) in groups {
            let mut by_step: Vec<Vec<Cumulative>> = evaluation.by_step()?;
            for line in members.into_iter().map(|index| &lines[index]) {
                evaluation.worked(line.points.len())?;
                evaluation.request.take(2 * line.points.len() * size_of::<Cumulative>())?;
                let upper = upper_bound(&line.labels).unwrap_or(f64::NAN);
                for point in &line.points {
                    if let Sample::Float(count) = point.value {
                        by_step[point.step as usize].push(Cumulative { upper, count });
                    }
                }
            }
            classic.push((labels, by_step));
        }
        for line in &mut lines {
            line.points.retain(|point| point.value.as_histogram().is_some());
            if line.points.is_empty() {
                continue;
            }
            let same = classic.iter_mut().find(|(labels, _)| *labels == line.labels);
            let Some((labels, by_step)) = same else { continue };
            line.points.retain(|point| {
                let is_both = !std::mem::take(&mut by_step[point.step as usize]).is_empty();
                if is_both {
                    evaluation.warn(arg.at(), || {
                        let metric = labels.metric().unwrap_or_default();
                        let what = "vector contains a mix of classic and native histograms";
                        format!("{what} for metric name {metric:?}")
                    });
                }
                !is_both
            });
        }
        Ok(Histograms { native: lines, classic })
    }

    /// A number for each histogram. `classic` gets the buckets by ascending bound, and their total, as far as there is one.
    fn numbers(
        &self,
        evaluation: &mut Evaluation<'_>,
        native: impl Fn(usize, &Distribution) -> f64,
        classic: impl Fn(usize, &[Cumulative], Option<f64>) -> f64,
        at: Option<u32>,
    ) -> Result<Vec<Line>> {
        let mut out = Vec::new();
        for (labels, by_step) in &self.classic {
            let mut points = Points::new();
            for (step, buckets) in by_step.iter().enumerate().filter(|(_, all)| !all.is_empty()) {
                let mut buckets = buckets.clone();
                let (total, is_mended) = prepared(&mut buckets);
                if is_mended {
                    evaluation.inform(at, || {
                        let metric = labels.metric().unwrap_or_default();
                        format!(
                            "input to histogram_quantile needed to be fixed for monotonicity (see \
                             https://prometheus.io/docs/prometheus/latest/querying/functions/#histogram_quantile) for metric name {metric:?}"
                        )
                    });
                }
                points.push(Point::float(step, classic(step, &buckets, total)));
            }
            evaluation.keep(&mut out, Line { labels: labels.without_name(), points })?;
        }
        let lines = self.native.clone();
        out.append(&mut numbers(lines, |step, value| Some(native(step, value.as_histogram()?))));
        assemble(out)
    }

    fn quantiles(
        &self,
        evaluation: &mut Evaluation<'_>,
        (q, of_q): (&[f64], &Node),
        at: Option<u32>,
    ) -> Result<Vec<Line>> {
        if let Some(bad) = q.iter().find(|q| !(0.0..=1.0).contains(*q)) {
            evaluation.warn(of_q.at().or(at), || bad_quantile(*bad));
        }
        let as_in_2 = !evaluation.settings.left_open;
        for line in &self.native {
            let metric = line.labels.metric().unwrap_or_default();
            for point in &line.points {
                let Some(histogram) = point.value.as_histogram() else { continue };
                if histogram.has_nan() {
                    let is_nan = histogram.quantile(q[point.step as usize]).is_nan();
                    let result = if is_nan { "NaN" } else { "skewed higher" };
                    evaluation.inform(at, || {
                        let what = "input to histogram_quantile has NaN observations, result is";
                        format!("{what} {result} for metric name {metric:?}")
                    });
                }
            }
        }
        let native = |step: usize, one: &Distribution| one.quantile_if(q[step], as_in_2);
        let classic = |step: usize, buckets: &[_], total| quantile_of(q[step], buckets, total);
        self.numbers(evaluation, native, classic, at)
    }
}

/// `histogram_quantile`
pub(crate) fn quantile(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let q = evaluation.scalar(&args[0])?;
    // This avoids holding the buckets of every series at every step at once.
    if matches!(args[1].bare(), Node::Call(_, Function { rule: Rule::Range(_), .. }, _)) {
        evaluation.quantiles = Some(q.clone());
    }
    let histograms = Histograms::of(evaluation, &args[1])?;
    histograms.quantiles(evaluation, (&q, &args[0]), args[1].at())
}

/// `histogram_quantiles`: each quantile with a label that says which.
pub(crate) fn quantiles(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let (histograms, mut out) = (Histograms::of(evaluation, &args[0])?, Vec::new());
    for arg in &args[2..] {
        let q = evaluation.scalar(arg)?;
        let label = canonical_bound(q.first().copied().unwrap_or(f64::NAN));
        for line in histograms.quantiles(evaluation, (&q, arg), args[0].at())? {
            out.push(Line { labels: line.labels.with(text(&args[1]), &label), ..line });
        }
    }
    assemble(out)
}

/// `histogram_fraction`
pub(crate) fn fraction(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let (from, to) = (evaluation.scalar(&args[0])?, evaluation.scalar(&args[1])?);
    let (histograms, at) = (Histograms::of(evaluation, &args[2])?, args[2].at());
    for line in &histograms.native {
        let metric = line.labels.metric().unwrap_or_default();
        if line.points.iter().any(|one| one.value.as_histogram().is_some_and(|one| one.has_nan())) {
            evaluation.inform(at, || {
                let what = "input to histogram_fraction has NaN observations, which are excluded from all fractions";
                format!("{what} for metric name {metric:?}")
            });
        }
    }
    let native = |step: usize, one: &Distribution| one.fraction(from[step], to[step]);
    let classic =
        |step: usize, buckets: &[_], total| fraction_of(from[step], to[step], buckets, total);
    histograms.numbers(evaluation, native, classic, at)
}

/// Sorts buckets, joins those of one bound, and raises counts that fall, as they were not scraped atomically, but for what rounding
/// makes of them. Gives the total, and whether something was raised. There is no total without a bucket up to infinity, or without values.
fn prepared(buckets: &mut Vec<Cumulative>) -> (Option<f64>, bool) {
    buckets.sort_by(|a, b| a.upper.total_cmp(&b.upper));
    if buckets.last().is_none_or(|last| last.upper != f64::INFINITY) {
        return (None, false);
    }
    buckets.dedup_by(|later, kept| {
        let same = later.upper == kept.upper;
        if same {
            kept.count += later.count;
        }
        same
    });
    let (mut before, mut is_mended) = (buckets[0].count, false);
    for Cumulative { count, .. } in &mut buckets[1..] {
        let is_rounded = (*count - before).abs() < 1e-12 * (count.abs() + before.abs());
        if is_rounded || *count < before {
            is_mended |= !is_rounded;
            *count = before;
        }
        before = *count;
    }
    (Some(before).filter(|total| *total != 0.0), is_mended)
}

fn quantile_of(q: f64, buckets: &[Cumulative], total: Option<f64>) -> f64 {
    if q.is_nan() {
        return f64::NAN;
    }
    if q < 0.0 {
        return f64::NEG_INFINITY;
    }
    if q > 1.0 {
        return f64::INFINITY;
    }
    let Some(total) = total.filter(|_| buckets.len() >= 2) else { return f64::NAN };
    let rank = q * total;
    let last = buckets.len() - 1;
    // NaN counts, and a NaN rank from them, match no bucket.
    let is_below =
        |bucket: &Cumulative| bucket.count < rank || rank.is_nan() || bucket.count.is_nan();
    let at = buckets[..last].partition_point(is_below);
    if at == last {
        return buckets[last - 1].upper;
    }
    let Cumulative { upper, count } = buckets[at];
    if at == 0 {
        return if upper <= 0.0 { upper } else { upper * (rank / count) };
    }
    let below = buckets[at - 1];
    below.upper + (upper - below.upper) * ((rank - below.count) / (count - below.count))
}

fn fraction_of(lower: f64, upper: f64, buckets: &[Cumulative], total: Option<f64>) -> f64 {
    let Some(total) = total else { return f64::NAN };
    if lower.is_nan() || upper.is_nan() {
        return f64::NAN;
    }
    if lower >= upper {
        return 0.0;
    }
    // How many values lie below `value`: on a straight line within each bucket. Where the first one begins is zero,
    // if it ends above; where it ends below, and in the last one, nothing is known of the values but the one bound.
    let rank = |value: f64| {
        let at = buckets.partition_point(|bucket| bucket.upper < value);
        let Some(&Cumulative { upper, count }) = buckets.get(at) else { return total };
        let (start, below) = match at.checked_sub(1) {
            Some(before) => (buckets[before].upper, buckets[before].count),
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
