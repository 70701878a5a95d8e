//! Bucket bounds that are computed while compiling.

/// Returns `N` bounds, of which the first is `start` and each other is `factor` times the previous.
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
