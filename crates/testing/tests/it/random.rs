//! What is drawn: the same in each run with a seed, and spread as it should be.

use tachometer::testing::Random;

/// To the last bit: any other result would change every run that is to be repeated.
#[test]
fn what_is_drawn_stays_what_it_was() {
    let mut random = Random::stream(7, "pinned", 3);
    let drawn = [
        random.unit().to_bits(),
        random.exponential().to_bits(),
        random.normal().to_bits(),
        random.below(1_000),
    ];
    // As another program, in another language, has computed them.
    let expected = [0x3FE8_98A1_9702_6A56, 0x3FFA_CE3E_7564_6370, 0xBFDC_EB70_5CE6_DE35, 953];
    assert_eq!(drawn, expected);
}

#[test]
fn draws_have_the_mean_and_spread_that_they_should() {
    const DRAWS: usize = 200_000;
    let mut random = Random::new(3);
    let moments = |mut draw: Box<dyn FnMut() -> f64>| {
        let all: Vec<f64> = (0..DRAWS).map(|_| draw()).collect();
        let mean = all.iter().sum::<f64>() / DRAWS as f64;
        (mean, all.iter().map(|x| (x - mean).powi(2)).sum::<f64>() / DRAWS as f64)
    };
    // The mean is off by 1/447 of the deviation on average; five times that is allowed.
    let mut one = random.clone();
    let (mean, variance) = moments(Box::new(move || one.exponential()));
    assert!((mean - 1.0).abs() < 0.012 && (variance - 1.0).abs() < 0.04, "{mean} {variance}");
    let mut one = random.clone();
    let (mean, variance) = moments(Box::new(move || one.normal()));
    assert!(mean.abs() < 0.012 && (variance - 1.0).abs() < 0.02, "{mean} {variance}");
    let mut one = random.clone();
    let (mean, _) = moments(Box::new(move || one.below(11) as f64));
    assert!((mean - 5.0).abs() < 0.04, "{mean}");
    assert_eq!((random.below(0), random.below(1)), (0, 0));
    assert!(!random.chance(0.0) && random.chance(1.0));
}
