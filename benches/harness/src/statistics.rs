//! Summarizes the measurements that criterion does not make.

use crate::quartiles::quartiles;

/// The times above which [`slow_steps`] counts a step. The tables' headings name them.
const SLOW_NS: [f64; 3] = [3e3, 30e3, 300e3];

/// Returns the middle value, or the higher of the two middle values.
///
/// # Panics
///
/// If there are no values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    quartiles(values)[1]
}

/// Returns how many of 100,000 steps took longer than 3, 30 and 300 µs.
///
/// A high quantile would not be stable. In a run of seconds, its rank is near the number of
/// interrupts and page faults, so a few more of them multiply it, whereas they only add to a count.
pub fn slow_steps(step_ticks: &[u32], ns_per_tick: f64) -> [f64; 3] {
    SLOW_NS.map(|limit_ns| {
        let slow = step_ticks.iter().filter(|&&ticks| f64::from(ticks) * ns_per_tick > limit_ns);
        slow.count() as f64 * 100_000.0 / step_ticks.len() as f64
    })
}
