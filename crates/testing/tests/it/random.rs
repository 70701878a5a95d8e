//! Random draws are reproducible from a seed, and have the expected distributions.

use tachometer::testing::Random;

/// Compares exact bits, because any difference would break the reproduction of earlier runs.
#[test]
fn draws_match_pinned_values() {
    let mut random = Random::stream(7, "pinned", 3);
    let drawn = [
        random.unit().to_bits(),
        random.exponential().to_bits(),
        random.normal().to_bits(),
        random.below(1_000),
    ];
    // Computed by an independent implementation in another language.
    let expected = [0x3FE8_98A1_9702_6A56, 0x3FFA_CE3E_7564_6370, 0xBFDC_EB70_5CE6_DE35, 953];
    assert_eq!(drawn, expected);
}

#[test]
fn draws_have_the_expected_mean_and_variance() {
    const DRAWS: usize = 200_000;
    let mut random = Random::new(3);
    let mean_and_variance = |mut draw: Box<dyn FnMut() -> f64>| {
        let all: Vec<f64> = (0..DRAWS).map(|_| draw()).collect();
        let mean = all.iter().sum::<f64>() / DRAWS as f64;
        (mean, all.iter().map(|x| (x - mean).powi(2)).sum::<f64>() / DRAWS as f64)
    };
    // The standard error of the mean is the standard deviation divided by √DRAWS, or about 447.
    // Each mean may be off by about five standard errors.
    let mut copy = random.clone();
    let (mean, variance) = mean_and_variance(Box::new(move || copy.exponential()));
    assert!((mean - 1.0).abs() < 0.012 && (variance - 1.0).abs() < 0.04, "{mean} {variance}");
    let mut copy = random.clone();
    let (mean, variance) = mean_and_variance(Box::new(move || copy.normal()));
    assert!(mean.abs() < 0.012 && (variance - 1.0).abs() < 0.02, "{mean} {variance}");
    let mut copy = random.clone();
    let (mean, _) = mean_and_variance(Box::new(move || copy.below(11) as f64));
    assert!((mean - 5.0).abs() < 0.04, "{mean}");
    assert_eq!((random.below(0), random.below(1)), (0, 0));
    assert!(!random.chance(0.0) && random.chance(1.0));
}
