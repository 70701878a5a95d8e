//! Checks the statistics functions against known results.

use tachometer::query::statistics::{
    correlation, exponential_moving_average, simple_moving_average, z_scores,
};

#[test]
fn moving_averages_are_unaffected_by_expired_values() {
    // Rounding error must not accumulate as values pass through the window. A window's sum is about
    // 1e13, where adjacent floats are 0.002 apart.
    let samples: Vec<_> = (0..10_000i64).map(|i| (i * 1_000, 1e12 + (i % 97) as f64)).collect();
    for (index, (_, mean)) in simple_moving_average(&samples, 10_000).into_iter().enumerate() {
        let window = &samples[index.saturating_sub(9)..=index];
        let sum: f64 = window.iter().map(|(_, value)| value - 1e12).sum();
        let expected = 1e12 + sum / window.len() as f64;
        assert!((mean - expected).abs() < 0.001, "{index}: {mean}, not {expected}");
    }
    // An infinite value affects only the windows that contain it.
    let samples = [(0, 1.0), (1, f64::INFINITY), (2, 1.0), (3, 3.0)];
    let means: Vec<_> = simple_moving_average(&samples, 2).into_iter().map(|(_, m)| m).collect();
    assert_eq!(means, [1.0, f64::INFINITY, f64::INFINITY, 2.0]);
    assert_eq!(simple_moving_average(&[], 5), []);
    // The mean is correct even if the sum of a window overflows.
    let huge = [(0, f64::MAX), (1, f64::MAX), (2, 1.0), (3, 3.0)];
    let means: Vec<_> = simple_moving_average(&huge, 2).into_iter().map(|(_, m)| m).collect();
    assert_eq!(means, [f64::MAX, f64::MAX, f64::MAX / 2.0, 2.0]);
    let means = exponential_moving_average(&[(0, 0.0), (10_000, 1.0)], 1);
    assert_eq!(means[1].1, 1.0, "an old sample has no weight after many half-lives");
}

#[test]
fn correlation_has_the_expected_sign() {
    let up: Vec<_> = (0..50i64).map(|i| (i, i as f64)).collect();
    let down: Vec<_> = (0..50i64).map(|i| (i, 1e9 - 3.0 * i as f64)).collect();
    assert!((correlation(&up, &down).unwrap() + 1.0).abs() < 1e-12);
    let alternating: Vec<_> = (0..50i64).map(|i| (i, (i % 2) as f64)).collect();
    assert!(correlation(&up, &alternating).unwrap().abs() < 0.05);
    assert_eq!(correlation(&up, &[(1, 1.0)]), None);
    assert_eq!(correlation(&[(0, 1.0), (2, 2.0)], &[(1, 1.0), (3, 2.0)]), None);
}

#[test]
fn only_an_outlier_has_a_high_z_score() {
    let mut samples: Vec<_> = (0..60i64).map(|i| (i, (i % 3) as f64)).collect();
    samples.push((60, 50.0));
    let scores = z_scores(&samples, 30);
    assert!(scores.iter().all(|&(time, score)| (score.abs() > 5.0) == (time == 60)), "{scores:?}");
}
