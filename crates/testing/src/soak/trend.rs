//! Estimates the lasting growth of memory from a series of readings.
//!
//! The series is split into an earlier and a later part. A leak raises both the lowest and the
//! highest reading from one part to the next. A sawtooth, a single step and a rise that has ended
//! raise at most one of them. In a steady leak, each rise is half of the growth if the split is in
//! the middle of the leak, and one of them is less otherwise. The estimate is therefore twice the
//! smaller rise, at the split that makes it largest.

use super::thinned::Thinned;

/// The number of points to which the readings are reduced.
const MAX_POINTS: usize = 128;

/// The number of points needed to tell a trend from a step.
pub(super) const MIN_POINTS: usize = 3;

/// The resident memory of a run, in bytes.
#[derive(Clone, Debug)]
pub(super) struct Trend {
    /// Each point is the lowest of consecutive readings, so that a brief spike hides no leak.
    points: Thinned<u64>,
}

impl Trend {
    pub(super) fn new() -> Trend {
        Trend { points: Thinned::new(MAX_POINTS, u64::min) }
    }

    pub(super) fn push(&mut self, bytes: u64) {
        self.points.push(bytes);
    }

    /// Returns the size at the start and its growth, or `None` if there are too few readings.
    pub(super) fn baseline_and_growth(&self) -> Option<(u64, u64)> {
        let points = self.points.items();
        if points.len() < MIN_POINTS {
            return None;
        }
        let last = points.len() - 1;
        let mut growth = 0;
        // An earlier split would count a rise to a plateau, and a later one the last tooth of an
        // uneven sawtooth. Both parts include the split, so that no step falls between them.
        for split in last / 2..=last * 7 / 8 {
            let (earlier_low, earlier_high) = extremes(&points[..=split]);
            let (later_low, later_high) = extremes(&points[split..]);
            let low_rise = later_low.saturating_sub(earlier_low);
            let high_rise = later_high.saturating_sub(earlier_high);
            growth = growth.max(2 * low_rise.min(high_rise));
        }
        Some((points[0], growth))
    }
}

/// Returns the lowest and the highest point.
fn extremes(points: &[u64]) -> (u64, u64) {
    let (mut low, mut high) = (u64::MAX, 0);
    for &point in points {
        low = low.min(point);
        high = high.max(point);
    }
    (low, high)
}
