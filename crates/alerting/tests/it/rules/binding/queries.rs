//! Checks that a bound query has the results and the errors of the general evaluator.

use super::expressions::{expression, pick};
use super::{CountingSource, Fixture, compare, with_bindings};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tachometer::limits::MAX_LABEL_VALUE_BYTES;
use tachometer::query::{Query, Settings};
use tachometer::{Counter, Histogram};
use test_support::random::Random;

#[test]
#[ignore = "slow"]
fn random_expressions_match_the_general_evaluator() {
    compare_random_queries(expression);
}

#[test]
#[ignore = "slow"]
fn replaced_labels_match_the_general_evaluator() {
    compare_random_queries(|random, depth| {
        let too_long = format!("'c', '{}', 'a', '2'", "x".repeat(MAX_LABEL_VALUE_BYTES + 1));
        let changes = [
            "'c', 'new', '', ''",
            "'c', '$1', '__name__', '(l.*)'",
            "'a', '', 'a', '1'",
            "'b', '$1', 'a', '(.*)'",
            "'__name__', 'name$1', 'a', '(0|1)'",
            "'', '', '', ''",
            &too_long,
        ];
        let inner = expression(random, depth / 2);
        let rest = pick(random, &["", " * 2", " or level", " and on (b) jobs_total"]);
        format!("label_replace({inner}, {}){rest}", pick(random, &changes))
    });
}

/// Compares the queries that `generate` returns for each depth.
fn compare_random_queries(generate: fn(&mut Random, u32) -> String) {
    let (mut evaluations, mut bound) = (0, 0);
    for seed in 0..3 {
        let mut fixture = Fixture::new(seed);
        let settings = Settings { left_open: seed != 1, ..Settings::default() };
        let mut queries: Vec<_> =
            (0..80).map(|index| with_bindings(&generate(&mut fixture.random, index % 4))).collect();
        for _ in 0..300 {
            fixture.work();
            fixture.snapshot();
            for query in &mut queries {
                if fixture.random.below(6) == 0 {
                    evaluations += 1;
                    bound +=
                        usize::from(compare(&fixture, query, &settings).is_some_and(|n| n > 0));
                }
            }
        }
    }
    assert!(bound > evaluations / 5, "{bound} of {evaluations} results were bound and not empty");
}

/// The history stores its samples in blocks, and the run is long enough to fill more than one.
#[test]
#[ignore = "slow"]
fn windows_stay_bound_while_they_slide_across_blocks() {
    let mut fixture = Fixture::new(7);
    let mut queries = [
        "histogram_quantile(0.9, rate(wait_seconds[20s]))",
        "histogram_quantile(0.5, increase(wait_seconds[5m]))",
        "histogram_fraction(0.0000502, +Inf, increase(wait_seconds[15s]))",
        "histogram_count(rate(wait_seconds[15s]))",
        "jobs_total unless wait_seconds",
        "sum without (b) (rate(jobs_total[1m])) / on (a) limit",
        "count_over_time(level[30s]) unless jobs_total offset 8s > 20",
        "label_replace(rate(jobs_total[10s]), 'c', '$1', 'a', '(0|1)') or level",
    ]
    .map(with_bindings);
    for second in 0..560 {
        fixture.work();
        fixture.snapshot();
        for query in &mut queries {
            let samples = compare(&fixture, query, &Settings::default());
            assert!(samples.is_some() || second < 100, "{:?} at {second}", query.0);
        }
    }
}

/// With `or`, the right side is always evaluated.
#[test]
fn a_right_side_is_skipped_only_if_it_cannot_fail() {
    let mut fixture = Fixture::new(5);
    for _ in 0..200 {
        fixture.work();
        fixture.snapshot();
    }
    let mixed = [
        "(level or on (__name__) jobs_total) * 2",
        "sum by (__name__) (level{a='0'} or jobs_total{a='1'}) * 2",
    ];
    let mut texts = Vec::from(mixed.map(str::to_owned));
    texts.extend((0..600).map(|index| expression(&mut fixture.random, index % 4)));
    let (mut skipped, mut failed) = (0, 0);
    for text in texts {
        let source = CountingSource(&fixture.history, AtomicUsize::new(0));
        let run = |op: &str| {
            let query = Query::parse(&format!("vector(1) > 2 {op} ({text})")).expect(&text);
            query.instant(&source, fixture.now_ms, &Settings::default()).err()
        };
        let error = run("and");
        skipped += usize::from(source.1.load(Relaxed) == 0);
        failed += usize::from(error.is_some());
        assert_eq!(format!("{error:?}"), format!("{:?}", run("or")), "{text}");
    }
    assert!(skipped > 100 && failed > 10, "{skipped} were skipped, and {failed} failed");
}

#[test]
fn limits_apply_to_bound_queries() {
    let mut fixture = Fixture::new(1);
    for _ in 0..30 {
        fixture.work();
        fixture.snapshot();
    }
    for (max_samples, max_points) in [(1, 100), (100, 1)] {
        let settings = Settings { max_samples, max_points, ..Settings::default() };
        for text in ["sum(level)", "sum(rate(jobs_total[10s]))"] {
            let mut query = with_bindings(text);
            assert!(query.0.instant(&fixture.history, fixture.now_ms, &settings).is_err());
            assert_eq!(compare(&fixture, &mut query, &settings), Some(0));
        }
    }
}

/// The history reads series in batches of up to 64, so this test selects 70.
#[test]
fn selections_of_several_batches_match_the_general_evaluator() {
    let mut fixture = Fixture::new(2);
    let metric = |name: &str| fixture.registry.metric(name, "Test.");
    let jobs = metric("jobs_total").keys(["a"]).family_of::<Counter, [String; 1]>().unwrap();
    let wait = metric("wait").keys(["a"]).family_of::<Histogram, [String; 1]>().unwrap();
    let mut queries =
        ["jobs_total", "rate(jobs_total[5s])", "histogram_quantile(0.99, rate(wait[5s]))"]
            .map(with_bindings);
    for second in 0..12 {
        for index in (0..70).filter(|index| second < 2 || index % 3 > 0) {
            let label = index.to_string();
            jobs.at([&label]).add(fixture.random.below(3));
            for _ in 0..20 {
                wait.at([&label]).record(1_000 + fixture.random.below(3_000));
            }
        }
        fixture.snapshot();
        for query in &mut queries {
            let samples = compare(&fixture, query, &Settings::default());
            assert!(samples == Some(70) || second == 0, "{:?} at {second}: {samples:?}", query.0);
        }
    }
}
