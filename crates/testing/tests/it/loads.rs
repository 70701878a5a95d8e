//! Seeded load is reproducible, and has the requested rates and distributions.

use proptest::prelude::*;
use std::time::Duration;
use tachometer::testing::{Arrivals, ClosedLoop, OpenLoop, Operation, Random, Values, Workload};

fn secs(number: u64) -> Duration {
    Duration::from_secs(number)
}

/// Returns one of four arrival patterns, selected by `kind`. `rate` is per second.
fn arrivals(kind: u8, rate: f64) -> Arrivals {
    let result = match kind {
        0 => Arrivals::constant(rate),
        1 => Arrivals::poisson(rate),
        2 => Arrivals::bursts(10, Duration::from_secs_f64(10.0 / rate)),
        _ => Arrivals::ramp(0.0, 2.0 * rate, secs(10)),
    };
    result.expect("a valid rate")
}

/// Returns one of four value distributions, selected by `kind`.
fn values(kind: u8) -> Values {
    let result = match kind {
        0 => Values::exponential(1_000.0),
        1 => Values::log_normal(1_000.0, 0.7),
        2 => Values::uniform(5, 5_000),
        _ => Values::known([1, 2, 3]),
    };
    result.expect("a valid distribution")
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn same_seed_gives_the_same_load_however_it_is_polled(
        seed: u64, kind in 0..4u8, value_kind in 0..4u8, steps in prop::collection::vec(0..3_000u64, 1..20),
    ) {
        let load = || OpenLoop::new(seed, arrivals(kind, 100.0), values(value_kind));
        let all: Vec<Operation> = load().take(400).collect();
        let mut polled = load();
        let (mut now, mut polled_ops) = (Duration::ZERO, Vec::new());
        for step in steps {
            now += Duration::from_millis(step);
            let due: Vec<Operation> = polled.due(now).take(400).collect();
            prop_assert!(due.iter().all(|op| op.at <= now));
            polled_ops.extend(due);
        }
        let common_len = polled_ops.len().min(all.len());
        prop_assert_eq!(&polled_ops[..common_len], &all[..common_len]);
        prop_assert!(all.windows(2).all(|pair| pair[0].at <= pair[1].at), "arrivals are in time order");
        prop_assert!(all.iter().zip(0..).all(|(op, number)| op.number == number));
        let other_arrivals =
            OpenLoop::new(seed, arrivals((kind + 1) % 4, 50.0), values(value_kind));
        let values_of = |load: OpenLoop| load.take(50).map(|op| op.value).collect::<Vec<_>>();
        prop_assert_eq!(values_of(other_arrivals), values_of(load()), "values do not depend on arrivals");
    }

    #[test]
    fn clients_do_not_affect_each_other(seed: u64, number in 0..1_000u64) {
        let load = ClosedLoop::new(seed, values(0), values(1));
        let alone: Vec<_> = load.client(number).take(20).collect();
        let (mut first, mut second) = (load.client(number), load.client(number + 1));
        let interleaved: Vec<_> =
            (0..20).map(|_| (second.next(), first.next().unwrap()).1).collect();
        prop_assert_eq!(alone, interleaved);
    }

    #[test]
    fn no_setting_makes_a_generator_panic(a: f64, b: f64, ns: u64, low: u64, high: u64, seed: u64) {
        let span = Duration::from_nanos(ns);
        let distributions = [Values::exponential(a), Values::log_normal(a, b), Values::uniform(low, high)];
        let arrivals = [
            Arrivals::constant(a), Arrivals::poisson(b), Arrivals::bursts(low, span), Arrivals::ramp(a, b, span),
        ];
        for values in distributions.into_iter().flatten() {
            for arrivals in arrivals.iter().flatten() {
                let count = OpenLoop::new(seed, arrivals.clone(), values.clone()).take(50).count();
                prop_assert!(count <= 50);
            }
        }
    }
}

/// Returns the number of arrivals in each of the first `seconds` seconds.
fn counts(load: OpenLoop, seconds: usize) -> Vec<u64> {
    let mut counts = vec![0; seconds];
    for op in load.take_while(|op| op.at < secs(seconds as u64)) {
        counts[op.at.as_secs() as usize] += 1;
    }
    counts
}

#[test]
fn arrivals_match_their_rates() {
    let load = |arrivals| OpenLoop::new(5, arrivals, Values::fixed(1));
    // An arrival exactly on a boundary counts towards the next second.
    assert_eq!(counts(load(Arrivals::constant(1_000.0).unwrap()), 3), [999, 1_000, 1_000]);
    // Three bursts fall in each of the first three seconds, and four in the fourth.
    let bursts = load(Arrivals::bursts(50, Duration::from_millis(300)).unwrap());
    assert_eq!(counts(bursts, 4), [150, 150, 150, 200]);
    // The rate rises by 100 each second, so the mean rate of second n is 50 + 100 n.
    let ramp: Vec<u64> = counts(load(Arrivals::ramp(0.0, 1_000.0, secs(10)).unwrap()), 13);
    for (second, count) in ramp[..10].iter().enumerate() {
        assert!(count.abs_diff(50 + 100 * second as u64) <= 1, "second {second}: {ramp:?}");
    }
    assert!(ramp[10..].iter().all(|count| count.abs_diff(1_000) <= 1), "{ramp:?}");
    let down = counts(load(Arrivals::ramp(1_000.0, 0.0, secs(10)).unwrap()), 20);
    assert!(down[0].abs_diff(950) <= 1 && down[9].abs_diff(50) <= 1, "{down:?}");
    assert_eq!(
        down[10..].iter().sum::<u64>(),
        1,
        "only the last arrival, exactly at the end of the ramp, remains"
    );
    // For Poisson arrivals, the mean and the variance both equal the rate. Over 200 seconds the
    // mean has a standard error of 0.7, and the test allows five standard errors.
    let poisson = counts(load(Arrivals::poisson(100.0).unwrap()), 200);
    let mean = poisson.iter().sum::<u64>() as f64 / 200.0;
    let variance = poisson.iter().map(|n| (*n as f64 - mean).powi(2)).sum::<f64>() / 200.0;
    assert!((mean - 100.0).abs() < 3.5 && (60.0..150.0).contains(&variance), "{mean} {variance}");
}

#[test]
fn values_have_the_expected_quantiles() {
    const COUNT: u64 = 100_000;
    let assert_quantile = |values: &Values, q: f64, expected: f64| {
        let found = Workload::draw(9, values, COUNT).quantile(q).unwrap() as f64;
        assert!(
            (found / expected - 1.0).abs() < 0.03,
            "{values:?} at {q}: {found}, not {expected}"
        );
    };
    let log_normal = Values::log_normal(1e6, 0.5).unwrap();
    assert_quantile(&log_normal, 0.5, 1e6);
    // The normal quantiles at 84.13% and 97.72% are one and two standard deviations.
    assert_quantile(&log_normal, 0.841_344_7, 1e6 * 0.5f64.exp());
    assert_quantile(&log_normal, 0.977_249_9, 1e6 * 1f64.exp());
    let exponential = Values::exponential(1e6).unwrap();
    assert_quantile(&exponential, 0.5, 1e6 * 2f64.ln());
    assert_quantile(&exponential, 0.99, 1e6 * 100f64.ln());
    assert_quantile(&Values::uniform(1_000_000, 3_000_000).unwrap(), 0.25, 1_500_000.0);
    let known = Values::known([3, 1, 4, 1, 5]).unwrap();
    let drawn: Vec<u64> = Workload::draw(1, &known, 7).values().collect();
    assert_eq!(drawn, [3, 1, 4, 1, 5, 3, 1], "the values repeat in order");
}

#[test]
fn invalid_settings_are_rejected() {
    let message = |error: Option<tachometer::Error>| error.expect("an error").to_string();
    let cases = [
        (message(Values::exponential(0.0).err()), "the mean is 0"),
        (message(Values::exponential(f64::NAN).err()), "the mean is NaN"),
        (message(Values::log_normal(1.0, -1.0).err()), "sigma is -1"),
        (message(Values::uniform(2, 1).err()), "2 to 1 must span"),
        (message(Values::known([]).err()), "at least one value"),
        (message(Arrivals::constant(0.0).err()), "0 per second is not between 0.000001"),
        (message(Arrivals::poisson(f64::INFINITY).err()), "inf per second"),
        (message(Arrivals::bursts(0, secs(1)).err()), "at least one operation"),
        (message(Arrivals::bursts(1, Duration::ZERO).err()), "the time between bursts is 0ns"),
        (message(Arrivals::ramp(0.0, 0.0, secs(1)).err()), "0 per second"),
    ];
    for (error, expected) in cases {
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn random_streams_differ_by_seed_name_and_number() {
    let first = |random: Random| random.clone().next_u64();
    let mut all: Vec<u64> =
        (0..1_000).map(|number| first(Random::stream(1, "client", number))).collect();
    all.extend((0..1_000).map(|seed| first(Random::stream(seed, "link", 1))));
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 2_000);
}
