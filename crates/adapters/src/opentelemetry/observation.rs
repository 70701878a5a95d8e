//! Combines what the callbacks of several meters observe for one series.

use std::collections::BTreeMap;

/// The meter and the type of instrument for which a callback was registered.
#[derive(Clone, Copy)]
pub(super) struct Reporter {
    pub(super) meter: u64,
    /// Whether the values of different meters add up. Those of gauges do not.
    pub(super) is_additive: bool,
}

impl Reporter {
    /// Whether an observation of this reporter replaces one that `earlier` made of the same series.
    pub(super) fn replaces(self, earlier: Reporter) -> bool {
        self.meter == earlier.meter || !self.is_additive || !earlier.is_additive
    }
}

/// A value that a callback observed.
pub(super) struct Observation {
    pub(super) reporter: Reporter,
    /// The callback's position in the instrument's list of callbacks.
    pub(super) position: usize,
    pub(super) value: f64,
}

/// The sum of a counter's series over its meters.
///
/// A plain sum would fall when one meter resets its value or stops observing. Readers would take
/// that for a reset, and count the values of the other meters again.
#[derive(Default)]
pub(super) struct Total {
    sum: f64,
    /// The latest value of each meter that has observed the series.
    latest: BTreeMap<u64, f64>,
}

impl Total {
    /// Adds the increase of each meter since its last observation, and returns the value to export.
    pub(super) fn update(&mut self, observations: &[Observation]) -> f64 {
        for &Observation { reporter, value, .. } in observations {
            if !value.is_finite() {
                // Keep it out of the sum, which would never recover.
                return value;
            }
            let previous = self.latest.insert(reporter.meter, value).unwrap_or(0.0);
            if self.latest.len() == 1 {
                // The reset of the only meter is a reset of the series.
                self.sum = value;
            } else if value < previous {
                self.sum += value;
            } else {
                self.sum += value - previous;
            }
        }
        self.sum
    }
}
