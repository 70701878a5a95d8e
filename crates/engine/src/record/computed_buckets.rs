//! Bucket bounds that follow a rule.

/// Returns `N` bounds, of which the first is `start` and each other is `factor` times the previous.
///
/// They equal those of the crate `prometheus`. For those of `prometheus-client`, see
/// [`powf_buckets`].
///
/// ```
/// const BOUNDS: &[f64] = &tachometer::exponential_buckets::<4>(0.25, 2.0);
/// assert_eq!(BOUNDS, [0.25, 0.5, 1.0, 2.0]);
/// ```
pub const fn exponential_buckets<const N: usize>(start: f64, factor: f64) -> [f64; N] {
    let mut bounds = [start; N];
    let mut index = 1;
    while index < N {
        bounds[index] = bounds[index - 1] * factor;
        index += 1;
    }
    bounds
}

/// Returns the `N` bounds `start`, `start + width`, `start + 2.0 * width` and so on.
///
/// ```
/// const BOUNDS: &[f64] = &tachometer::linear_buckets::<3>(20.0, 4.0);
/// assert_eq!(BOUNDS, [20.0, 24.0, 28.0]);
/// ```
pub const fn linear_buckets<const N: usize>(start: f64, width: f64) -> [f64; N] {
    let mut bounds = [start; N];
    let mut index = 1;
    while index < N {
        bounds[index] = start + width * index as f64;
        index += 1;
    }
    bounds
}

/// Returns the `count` bounds `start * factor.powf(index)`, which equal the `exponential_buckets`
/// of `prometheus-client`. They can differ from [`exponential_buckets`] in the last digits, which
/// makes them other values of the label `le`.
///
/// Powers cannot be computed in a constant, so a field takes these bounds from a closure:
///
/// ```
/// use tachometer::{Timing, powf_buckets};
///
/// #[derive(tachometer::Metrics)]
/// struct MeshMetrics {
///     /// Duration of a heartbeat.
///     #[metrics(buckets = || powf_buckets(0.001, 1.5, 20))]
///     heartbeat: Timing,
/// }
/// ```
pub fn powf_buckets(start: f64, factor: f64, count: u16) -> Vec<f64> {
    (0..count).map(|index| start * factor.powf(f64::from(index))).collect()
}
