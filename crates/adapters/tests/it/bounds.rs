//! The count at each bound is that of a plain list of the floats, although they are stored rounded.

use opentelemetry::metrics::MeterProvider as _;
use tachometer::facade::{metrics::Recorder, opentelemetry::MeterProvider};
use tachometer::{Kind, Registry, RegistrySettings};
use test_support::random::Random;
use test_support::text_format::parse;
use test_support::{manual_engine, render_text};

/// Returns ascending bounds. With `has_twins`, two of them are less than a billionth apart.
fn random_bounds(random: &mut Random, has_twins: bool) -> Vec<f64> {
    let mut bounds = vec![0.3, 1.0 / 3.0, 2.0 / 3.0, 1.1];
    for _ in 0..6 {
        let divisor = [1.0, 7.0, 1e3, 3e4][random.below(4) as usize];
        bounds.push((1 + random.magnitude(30)) as f64 / divisor);
    }
    bounds.extend(has_twins.then_some(0.300_000_000_1));
    bounds.sort_by(f64::total_cmp);
    bounds.dedup();
    bounds
}

/// Returns the floats around each bound.
fn values_near(random: &mut Random, bounds: &[f64]) -> Vec<f64> {
    let around = |&bound: &f64| {
        let offset = (1 + random.below(20)) as f64 * 1e-10;
        [bound, bound.next_down(), bound.next_up(), bound - offset, bound + offset]
    };
    bounds.iter().flat_map(around).collect()
}

/// Returns the exported bounds of the only histogram and their counts, without `+Inf`.
fn buckets(registry: &Registry) -> (Vec<f64>, Vec<usize>) {
    let mut buckets: Vec<(f64, usize)> = Vec::new();
    for ((_, labels), count) in parse(&render_text(&manual_engine(registry))) {
        if let Some((_, bound)) = labels.iter().find(|(name, le)| name == "le" && le != "+Inf") {
            buckets.push((bound.parse().unwrap(), count.parse().unwrap()));
        }
    }
    buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
    buckets.into_iter().unzip()
}

fn counts(bounds: &[f64], values: &[f64]) -> Vec<usize> {
    bounds.iter().map(|bound| values.iter().filter(|value| *value <= bound).count()).collect()
}

#[test]
fn floats_are_counted_on_their_side_of_each_bound() {
    for seed in 0..96 {
        let (registry, mut random) = (Registry::new(), Random::new(seed));
        let (name, has_twins) = (["share", "wait_seconds"][seed as usize / 2 % 2], seed % 8 >= 4);
        let bounds = random_bounds(&mut random, has_twins);
        let values = values_near(&mut random, &bounds);
        if seed % 2 == 0 {
            registry.configure(RegistrySettings::new().buckets_of(name, &bounds)).unwrap();
            metrics::with_local_recorder(&Recorder::new(&registry).unwrap(), || {
                values.iter().for_each(|value| metrics::histogram!(name).record(*value));
            });
        } else {
            let meter = MeterProvider::new(&registry).unwrap().meter("test");
            let histogram = meter.f64_histogram(name).with_boundaries(bounds.clone()).build();
            values.iter().for_each(|value| histogram.record(*value, &[]));
        }
        assert_eq!(buckets(&registry), (bounds.clone(), counts(&bounds, &values)), "seed {seed}");
        let now = manual_engine(&registry).refresh();
        let kind = now.select(name, &[]).next().unwrap().definition.kind;
        assert_eq!(kind == Kind::FloatHistogram, has_twins, "seed {seed}");
    }
}

#[test]
fn bounds_in_another_unit_count_the_values_that_equal_them() {
    let bounds = [-1.1, 0.007, 0.3, 2.0 / 3.0, 1.1, 4.35, 1_140.0];
    let values = Vec::from_iter(bounds.iter().flat_map(|it| [it - 1e-12, *it, it + 1e-12]));
    for unit in ["ms", "us", "KiBy"] {
        let registry = Registry::new();
        let meter = MeterProvider::new(&registry).unwrap().meter("test");
        let histogram = meter.f64_histogram("x").with_unit(unit).with_boundaries(bounds.into());
        let histogram = histogram.build();
        values.iter().for_each(|value| histogram.record(*value, &[]));
        assert_eq!(buckets(&registry).1, counts(&bounds, &values), "{unit}");
    }
}

#[test]
fn configured_bounds_can_be_negative() {
    let (bounds, values) = ([-2.5, -1.0, 0.0, 4.0], [-3.0, -2.5, -0.5, 0.0, 0.0, 4.0, 9.0]);
    let configured = || {
        let registry = Registry::new();
        registry.configure(RegistrySettings::new().buckets_of("skew", &bounds)).unwrap();
        registry
    };
    let [adapted, floats, whole] = [(); 3].map(|()| configured());
    let float_histogram = floats.metric("skew", "Skew.").float_histogram(&[1.0]).unwrap();
    metrics::with_local_recorder(&Recorder::new(&adapted).unwrap(), || {
        for value in values {
            metrics::histogram!("skew").record(value);
            float_histogram.record(value);
        }
    });
    for registry in [adapted, floats] {
        assert_eq!(buckets(&registry), (bounds.into(), counts(&bounds, &values)));
    }
    whole.histogram("skew", "Skew.").unwrap().record_all(&[0, 4, 5]);
    assert_eq!(buckets(&whole).1, [0, 0, 1, 2]);
}
