//! `PrometheusCompat`, compared with the real `metrics-exporter-prometheus`.

use metrics::{Unit, counter, describe_histogram, gauge, histogram, with_local_recorder};
use metrics_exporter_prometheus::{Matcher as Theirs, PrometheusBuilder};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};
use tachometer::{Engine, ManualClock, Registry, RegistrySettings, SummarySettings};
use test_support::{by_hand, by_hand_with, page_of};

/// The `# TYPE` lines of a page, and its values by series. Bounds are spelled alike.
fn parse(page: &str) -> (BTreeSet<&str>, BTreeMap<String, f64>) {
    let lines = page.lines().filter(|line| !line.is_empty() && !line.contains("tachometer_"));
    let (comments, samples): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with('#'));
    let sample = |line: &str| {
        let (series, value) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap_or((series, ""));
        let label = |label: &str| match label.strip_prefix("le=") {
            Some(bound) => format!("le={}", bound.trim_matches('"').parse::<f64>().unwrap()),
            None => label.to_owned(),
        };
        let labels: BTreeSet<String> = labels.split(',').map(label).collect();
        (format!("{name} {labels:?}"), value.parse().unwrap())
    };
    let types = comments.into_iter().filter(|line| line.starts_with("# TYPE")).collect();
    (types, samples.into_iter().map(sample).collect())
}

/// Applies 2,000 operations that `seed` determines.
fn operate(seed: u64, with_summaries: bool, upkeep: impl Fn()) {
    const HISTOGRAMS: [&str; 9] = [
        "append.duration",
        "wait_ms",
        "blocks_count",
        "price",
        "9lives",
        "db.read.gas",
        "db.write",
        "vm.gas",
        "peer_score",
    ];
    describe_histogram!("append.duration", Unit::Seconds, "Help.");
    describe_histogram!("wait_ms", Unit::Milliseconds, "Help.");
    drop(histogram!("never_recorded"));
    let mut state = seed;
    let mut below = |end: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % end
    };
    for step in 0..2_000 {
        // The exporter leaves values out of its quantiles if it reads more than 64 of a new series at once.
        if step % 25 == 0 {
            upkeep();
        }
        let labels = [("peer.id", below(2).to_string()), ("kind", "a".to_owned())];
        let operation = below(13) as usize;
        // The exporter's quantiles are only accurate while the values span less than a factor of 700.
        let magnitude = if (5..9).contains(&operation) { below(6) as usize } else { operation % 6 };
        let magnitude = [30e-6, 1e-3, 0.25, 25e9, 1e6, 1.0][magnitude];
        // Many values are exactly at a bound, or just above it.
        let value = magnitude * [1.0, 1.002, (10 + below(990)) as f64 / 100.0][below(3) as usize];
        match operation {
            // With buckets, the exporter writes no `_count` sample for this name.
            2 if !with_summaries => {}
            9 => counter!("requests.served", &labels).increment(below(9)),
            10 => gauge!("queue:depth", &labels).set(-value),
            11 => gauge!("2nd").increment(value),
            12 => histogram!("signed").record([value, -value, 0.0][below(3) as usize]),
            8 => histogram!(HISTOGRAMS[8], &labels).record(1.0 - value),
            at => histogram!(HISTOGRAMS[at], &labels).record_many(value, 1 + below(2) as usize),
        }
    }
}

#[test]
fn the_page_has_the_series_of_the_exporter() {
    let (fine, coarse, signed) = ([30e-6, 1e-3, 0.25, 1.0], [1.0, 1e6, 25e9], [-1e3, 0.0, 0.75]);
    for (seed, for_all) in [(1, false), (2, false), (3, true)] {
        // The window is long enough for any machine.
        let mut builder =
            PrometheusBuilder::new().set_bucket_duration(Duration::from_secs(3_600)).unwrap();
        let mut settings = PrometheusCompat::new();
        for (theirs, ours, bounds) in [
            (Theirs::Suffix(".gas".into()), Matcher::Suffix(".gas".into()), &coarse[..]),
            (Theirs::Prefix("db.".into()), Matcher::Prefix("db.".into()), &fine),
            (Theirs::Full("db.write".into()), Matcher::Full("db.write".into()), &fine[1..]),
            (Theirs::Full("peer_score".into()), Matcher::Full("peer_score".into()), &signed),
        ] {
            builder = builder.set_buckets_for_metric(theirs, bounds).unwrap();
            settings = settings.buckets_for(ours, bounds);
        }
        if for_all {
            (builder, settings) = (builder.set_buckets(&fine).unwrap(), settings.buckets(&fine));
        }
        let (registry, exporter) = (Registry::new(), builder.build_recorder());
        let recorder = Recorder::new(&registry).unwrap().prometheus_compat(settings).unwrap();
        let engine = by_hand(&registry);
        for round in 0..3 {
            let upkeep = || exporter.handle().run_upkeep();
            with_local_recorder(&exporter, || operate(seed * 10 + round, !for_all, upkeep));
            with_local_recorder(&recorder, || operate(seed * 10 + round, !for_all, || ()));
            let (their_page, our_page) = (exporter.handle().render(), page_of(&engine));
            let ((their_types, theirs), (our_types, ours)) = (parse(&their_page), parse(&our_page));
            assert_eq!(Vec::from_iter(ours.keys()), Vec::from_iter(theirs.keys()));
            // Histograms with negative values have the same series, but each has a type of its own.
            let is_kept = |line: &&&str| !line.contains("peer_score") && !line.contains("signed");
            assert!(our_types.iter().filter(is_kept).eq(their_types.iter().filter(is_kept)));
            for ((series, ours), theirs) in ours.iter().zip(theirs.values()) {
                let tolerance = match series {
                    _ if series.contains("quantile=") => 0.005 * theirs.abs(),
                    _ if series.contains("_sum ") => 1e-9 * theirs.abs().max(1.0),
                    _ => 0.0,
                };
                assert!((ours - theirs).abs() <= tolerance, "{series}: {ours} {theirs}");
            }
        }
    }
}

fn compat(registry: &Registry) -> Recorder {
    Recorder::new(registry).unwrap().prometheus_compat(PrometheusCompat::new()).unwrap()
}

fn clocked(registry: &Registry) -> (Engine, impl Fn(&Engine, u32) + use<>) {
    let clock = ManualClock::at(Duration::ZERO);
    (by_hand_with(registry, &clock), move |engine: &Engine, seconds| {
        for _ in 0..seconds {
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
    })
}

#[test]
fn quantiles_are_those_of_the_last_minute() {
    let registry = Registry::new();
    let (recorder, (engine, pass)) = (compat(&registry), clocked(&registry));
    let step = with_local_recorder(&recorder, || histogram!("step_duration"));
    let p99 = || engine.refresh().gauge_with("step_duration", &[("quantile", "0.99")]).unwrap();
    step.record_many(1.0, 100);
    pass(&engine, 30);
    step.record_many(40e-6, 100);
    assert_eq!(p99(), 1.0);
    pass(&engine, 35);
    assert_eq!(p99(), 40e-6);
    pass(&engine, 30);
    assert_eq!(p99(), 0.0);
    step.record(f64::NAN);
    let now = engine.refresh();
    assert_eq!(now.counter("step_duration_count"), Ok(200));
    assert_eq!(now.counter_with("tachometer_facade_refused_total", &[("reason", "value")]), Ok(1));
}

#[test]
fn limits_and_idle_timeouts_apply_to_summaries() {
    let registry = Registry::new();
    let recorder = compat(&registry).limit(2).idle_timeout(Duration::from_secs(10));
    let (engine, pass) = clocked(&registry);
    let of =
        |peer: &'static str| with_local_recorder(&recorder, || histogram!("wait", "peer" => peer));
    let count = |label| engine.refresh().counter_with("wait_count", &[label]).ok();
    let kept = of("a");
    ["a", "b", "c", "d"].into_iter().for_each(|peer| of(peer).record(1.0));
    assert_eq!(
        [("peer", "b"), ("peer", "c"), ("overflow", "true")].map(count),
        [Some(1), None, Some(2)]
    );
    pass(&engine, 15);
    assert_eq!(engine.refresh().select("wait_count", &[]).count(), 0);
    kept.record(1.0);
    of("c").record(1.0);
    assert_eq!([("peer", "a"), ("peer", "c")].map(count), [Some(2), Some(1)]);
}

#[test]
fn bad_settings_and_conflicts_are_reported() {
    let registry = Registry::new();
    let with = |settings| Recorder::new(&registry).unwrap().prometheus_compat(settings);
    for bounds in [&[][..], &[2.0, 1.0], &[1.0, 1.0], &[f64::NAN]] {
        assert!(with(PrometheusCompat::new().buckets(bounds)).is_err(), "{bounds:?}");
    }
    let summaries = SummarySettings::new().quantiles(&[99.0]);
    assert!(with(PrometheusCompat::new().summaries(summaries)).is_err());
    assert!(compat(&registry).prometheus_compat(PrometheusCompat::new()).is_err());
    with_local_recorder(&compat(&registry), || {
        counter!("taken").increment(1);
        histogram!("taken").record(1.0);
    });
    let now = by_hand(&registry).refresh();
    assert_eq!(
        now.counter_with("tachometer_facade_refused_total", &[("reason", "conflict")]),
        Ok(1)
    );
    assert!(now.counter("taken_count").is_err());
}

#[test]
fn both_modes_obey_the_settings_of_the_registry() {
    for is_compat in [false, true] {
        let registry = Registry::new();
        let recorder =
            if is_compat { compat(&registry) } else { Recorder::new(&registry).unwrap() };
        let settings =
            RegistrySettings::new().family_limit(1_100).buckets_of("step_*", &[5e-5, 5e-4]);
        registry.configure(settings).unwrap();
        with_local_recorder(&recorder, || {
            (0..1_200).for_each(|n| gauge!("lag", "partition" => n.to_string()).set(10.0));
            [30e-6, 300e-6].into_iter().for_each(|value| histogram!("step_duration").record(value));
        });
        let page = page_of(&by_hand(&registry));
        assert_eq!(page.matches("lag{partition").count(), 1_100);
        let buckets =
            "step_duration_bucket{le=\"5e-05\"} 1\nstep_duration_bucket{le=\"0.0005\"} 2\n";
        assert!(page.contains(buckets), "{page}");
    }
}
