//! Estimates the lasting growth of memory from evenly spaced readings.
//!
//! Two robust regressions are fitted, which peaks and dips hardly move. The Theil–Sen line measures
//! a steady leak, but it also rises with a step, a cache that has filled or a sawtooth. The isotonic
//! median regression, the closest curve that never falls, keeps the shape of a rise. It shows how
//! much of the rise lasts, and finds a leak that starts late.

use super::thinned::Thinned;

/// The number of points to which the readings are reduced.
const MAX_POINTS: usize = 128;

/// A step may take one of this many parts of the run.
const STEP_PARTS: usize = 8;

/// One of this many parts is ignored at each end of the curve, where it follows single readings.
const EDGE_PARTS: usize = 16;

/// The number of readings needed to tell a trend from a step and from its edges.
pub(super) const MIN_READINGS: usize = EDGE_PARTS;

/// The size of memory at the start of a trend, and its growth, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    pub(super) baseline: u64,
    pub(super) growth: u64,
}

/// The resident memory of a run.
#[derive(Clone, Debug)]
pub(super) struct Trend {
    /// The sum and the number of consecutive readings.
    points: Thinned<(u128, u128)>,
}

impl Trend {
    pub(super) fn new() -> Trend {
        let add = |first: (u128, u128), next: (u128, u128)| (first.0 + next.0, first.1 + next.1);
        Trend { points: Thinned::new(MAX_POINTS, add) }
    }

    pub(super) fn push(&mut self, bytes: u64) {
        self.points.push((bytes.into(), 1));
    }

    /// Returns `None` if there are too few readings.
    pub(super) fn estimate(&self) -> Option<Estimate> {
        let means = self.points.items().iter().map(|(sum, count)| (sum / count) as u64);
        let points: Vec<u64> = means.collect();
        let whole = estimate(&points)?;
        // A restart frees what has leaked, which would look like the end of the leak.
        if let Some((life, freed)) = longest_life(&points)
            && let Some(life) = estimate(life)
            && life.growth > whole.growth
            && freed > life.growth / 4
        {
            return Some(life);
        }
        Some(whole)
    }
}

fn estimate(points: &[u64]) -> Option<Estimate> {
    if points.len() < MIN_READINGS {
        return None;
    }
    let edge = points.len() / EDGE_PARTS;
    let curve = &isotonic_regression(points)[edge..points.len() - edge];
    let last = curve.len() - 1;

    // A steady leak gives the same rise in all three ways. A step, a rise that has ended and a
    // sawtooth each give none in one of them.
    let without_step = rise_without_step(curve, points.len() / STEP_PARTS);
    let in_second_half = curve[last] - curve[last / 2];
    let rise = without_step.min(in_second_half.saturating_mul(2));
    let rise_with_edges = rise as f64 * (points.len() - 1) as f64 / last as f64;
    let lasting = (rise_with_edges as u64).min(shift_between_halves(points).saturating_mul(2));

    // The rise that four in five pairs of points show lasts too.
    let rises = pairwise_rises(points);
    let lasting = lasting.max(percentile(&rises, 20));

    // These estimates are on the low side, so the line counts if most of its rise lasts.
    let theil_sen = percentile(&rises, 50);
    let growth = if lasting > theil_sen / 2 { lasting.max(theil_sen) } else { lasting };
    Some(Estimate { baseline: curve[0], growth })
}

/// Returns, for each pair of points, the rise over the whole run at their slope. A fall is 0.
fn pairwise_rises(points: &[u64]) -> Vec<u64> {
    let intervals = (points.len() - 1) as f64;
    let mut rises = Vec::new();
    for (index, &earlier) in points.iter().enumerate() {
        for (distance, &later) in (1_u32..).zip(&points[index + 1..]) {
            let slope = later.saturating_sub(earlier) as f64 / f64::from(distance);
            rises.push((slope * intervals) as u64);
        }
    }
    rises
}

/// Fits the curve by pooling adjacent violators: neighbouring stretches are joined until their
/// medians ascend.
fn isotonic_regression(points: &[u64]) -> Vec<u64> {
    let mut curve: Vec<u64> = Vec::with_capacity(points.len());
    let mut stretch_starts = Vec::new();
    for (index, &point) in points.iter().enumerate() {
        let (mut start, mut level) = (index, point);
        while let Some(earlier) = stretch_starts.pop_if(|earlier| curve[*earlier] > level) {
            start = earlier;
            level = percentile(&points[start..=index], 50);
        }
        stretch_starts.push(start);
        curve.truncate(start);
        curve.resize(index + 1, level);
    }
    curve
}

/// Returns the rise of `curve`, in which its steepest stretch of `width` intervals counts only as
/// much as the next steepest.
fn rise_without_step(curve: &[u64], width: usize) -> u64 {
    let mut rises: Vec<u64> = curve.windows(2).map(|pair| pair[1] - pair[0]).collect();
    let (start, _) = steepest(&rises, width);
    rises.drain(start..start + width);
    let (_, next_steepest) = steepest(&rises, width);
    rises.iter().sum::<u64>().saturating_add(next_steepest)
}

/// Returns the start and the sum of the `width` consecutive `rises` with the largest sum.
fn steepest(rises: &[u64], width: usize) -> (usize, u64) {
    let sums = rises.windows(width).map(|stretch| stretch.iter().sum()).enumerate();
    sums.max_by_key(|(_, sum)| *sum).unwrap_or_default()
}

/// Returns how far the low or the high level of memory moves from the first half of the run to the
/// second. A sawtooth covers the same range in both.
fn shift_between_halves(points: &[u64]) -> u64 {
    let (first, second) = points.split_at(points.len() / 2);
    let shift = |percent| percentile(first, percent).abs_diff(percentile(second, percent));
    shift(5).max(shift(95))
}

/// Cuts the run at its deep falls. If a piece borders on a restart and is half of the run or more,
/// which no tooth of a sawtooth is, returns it with the depth of the fall.
fn longest_life(points: &[u64]) -> Option<(&[u64], u64)> {
    // A fall may be spread over two intervals, because each point is a mean.
    let falls: Vec<u64> = points.windows(3).map(|near| near[0].saturating_sub(near[2])).collect();
    let deepest = *falls.iter().max()?;
    let mut start = 0;
    for piece in falls.split(|fall| *fall > deepest / 2) {
        let end = start + piece.len() + 2;
        if end - start >= points.len() / 2 {
            let freed = lasting_fall(points, start).max(lasting_fall(points, end));
            return (freed > deepest / 4).then_some((&points[start..end], deepest));
        }
        start = end - 1;
    }
    None
}

/// Returns how much lower memory is in the quarter of the run after `index` than in the one before.
/// This tells a restart from a dip and from the end of a peak.
fn lasting_fall(points: &[u64], index: usize) -> u64 {
    let quarter = points.len() / 4;
    let before = &points[index.saturating_sub(quarter)..index];
    let after = &points[index..points.len().min(index + quarter)];
    if before.is_empty() || after.is_empty() {
        return 0;
    }
    percentile(before, 50).saturating_sub(percentile(after, 50))
}

/// Returns a percentile of `points`, which must not be empty.
fn percentile(points: &[u64], percent: usize) -> u64 {
    let rank = (points.len() - 1) * percent / 100;
    *points.to_vec().select_nth_unstable(rank).1
}
