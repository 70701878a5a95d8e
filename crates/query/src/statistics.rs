//! Time series statistics that PromQL lacks: moving averages, correlation and z-scores.
//!
//! Samples are pairs of a time in milliseconds and a value, in ascending time order, as in
//! [`SampleRange::floats`]. A NaN input makes every result that depends on it NaN. Staleness
//! markers are NaNs too, but range queries do not return them.
//!
//! [`SampleRange::floats`]: super::SampleRange::floats

use super::functions::number::{Mean, Sum};

/// A time in milliseconds and a value.
pub type TimedValue = (i64, f64);

/// Computes the simple moving average: for each sample, the mean over a window of `window_ms` that
/// ends at that sample.
///
/// The running time is linear in the number of samples, unless some values are infinite or NaN.
/// Near the start of the series, a window covers only the samples that exist so far.
///
/// ```
/// use tachometer::query::statistics::simple_moving_average;
/// let samples = [(0, 1.0), (1_000, 3.0), (2_000, 5.0)];
/// assert_eq!(simple_moving_average(&samples, 2_000), [(0, 1.0), (1_000, 2.0), (2_000, 4.0)]);
/// ```
pub fn simple_moving_average(samples: &[TimedValue], window_ms: i64) -> Vec<TimedValue> {
    let mut first = 0;
    let mut out = Vec::with_capacity(samples.len());
    // The window's finite values are summed. Infinities and NaN are only counted, because they
    // could not be subtracted from the sum when they leave the window.
    let mut window_sum = Sum::default();
    let mut non_finite_count = 0usize;
    for (index, &(time, value)) in samples.iter().enumerate() {
        if value.is_finite() {
            window_sum.add(value)
        } else {
            non_finite_count += 1
        }
        while samples[first].0 <= time.saturating_sub(window_ms) && first < index {
            let expired = samples[first].1;
            if expired.is_finite() {
                window_sum.add(-expired)
            } else {
                non_finite_count -= 1
            }
            first += 1;
        }
        if non_finite_count == 0 && window_sum.total().is_finite() {
            out.push((time, window_sum.total() / (index - first + 1) as f64));
            continue;
        }

        // The window has a non-finite value or its sum overflowed. Average it directly and rebuild
        // the sum.
        let values = samples[first..=index].iter().map(|(_, value)| *value);
        window_sum = Sum::of(values.clone().filter(|value| value.is_finite()));
        out.push((time, Mean::of(values).mean()));
    }
    out
}

/// Computes the exponential moving average, starting from the first sample.
///
/// A sample's weight halves every `half_life_ms`, so unevenly spaced samples are weighted
/// correctly.
///
/// ```
/// use tachometer::query::statistics::exponential_moving_average;
/// let samples = [(0, 8.0), (1_000, 0.0), (3_000, 0.0)];
/// assert_eq!(exponential_moving_average(&samples, 1_000), [(0, 8.0), (1_000, 4.0), (3_000, 1.0)]);
/// ```
pub fn exponential_moving_average(samples: &[TimedValue], half_life_ms: i64) -> Vec<TimedValue> {
    let mut out = samples.to_vec();
    for index in 1..out.len() {
        let ((previous_time, average), (time, value)) = (out[index - 1], out[index]);
        let half_lives = (time - previous_time) as f64 / half_life_ms.max(1) as f64;
        let decay = 0.5f64.powf(half_lives);
        out[index].1 = average * decay + value * (1.0 - decay);
    }
    out
}

/// Computes the Pearson correlation of two series, from −1 to 1, over the times at which both have
/// a sample.
///
/// Returns `None` if there are fewer than two such times or if either series is constant.
///
/// ```
/// use tachometer::query::statistics::correlation;
/// let load = [(0, 1.0), (1, 2.0), (2, 4.0), (3, 9.0)];
/// let latency = [(0, 10.0), (2, 40.0), (3, 90.0)];
/// assert!(correlation(&load, &latency).is_some_and(|r| (r - 1.0).abs() < 1e-12));
/// assert_eq!(correlation(&load, &[(0, 7.0), (1, 7.0)]), None);
/// ```
pub fn correlation(a: &[TimedValue], b: &[TimedValue]) -> Option<f64> {
    let mut pairs = Vec::new();
    let mut b_samples = b.iter().peekable();
    for (time, value) in a {
        while b_samples.next_if(|(other, _)| other < time).is_some() {}
        if let Some((_, other)) = b_samples.next_if(|(other, _)| other == time) {
            pairs.push((*value, *other));
        }
    }
    if pairs.len() < 2 {
        return None;
    }
    let (a, b): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
    let (mean_a, mean_b) = (mean(&a), mean(&b));
    let deviations = || a.iter().zip(&b).map(|(a, b)| (a - mean_a, b - mean_b));
    let covariance = Sum::of(deviations().map(|(a, b)| a * b)).total();
    let squares_a = Sum::of(deviations().map(|(a, _)| a * a)).total();
    let squares_b = Sum::of(deviations().map(|(_, b)| b * b)).total();
    // Take the roots separately, because the product of the two sums can overflow.
    let scale = squares_a.sqrt() * squares_b.sqrt();
    (scale != 0.0).then(|| (covariance / scale).clamp(-1.0, 1.0))
}

/// Computes the z-score of `value`: the number of population standard deviations by which it
/// exceeds the mean of `trailing`.
///
/// Returns `None` if `trailing` is empty or constant, because the score is then undefined.
///
/// ```
/// use tachometer::query::statistics::z_score;
/// let trailing = [(0, 2.0), (1, 4.0), (2, 2.0), (3, 4.0)];
/// assert_eq!(z_score(6.0, &trailing), Some(3.0));
/// assert_eq!(z_score(6.0, &trailing[..1]), None);
/// ```
pub fn z_score(value: f64, trailing: &[TimedValue]) -> Option<f64> {
    let values: Vec<_> = trailing.iter().map(|(_, value)| *value).collect();
    if values.is_empty() {
        return None;
    }
    let mean = mean(&values);
    let squares = Sum::of(values.iter().map(|value| (value - mean) * (value - mean))).total();
    let deviation = (squares / values.len() as f64).sqrt();
    (deviation != 0.0).then(|| (value - mean) / deviation)
}

/// Computes the z-score of each sample against the samples in the preceding `window_ms`, excluding
/// the sample itself. Samples whose score is undefined are omitted.
pub fn z_scores(samples: &[TimedValue], window_ms: i64) -> Vec<TimedValue> {
    let mut first = 0;
    let scores = samples.iter().enumerate().filter_map(|(index, &(time, value))| {
        while first < index && samples[first].0 < time.saturating_sub(window_ms) {
            first += 1;
        }
        Some((time, z_score(value, &samples[first..index])?))
    });
    scores.collect()
}

fn mean(values: &[f64]) -> f64 {
    Sum::of(values.iter().copied()).total() / values.len() as f64
}
