//! `/metrics` with chosen metrics summed over a label.

use std::time::Duration;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::limits::MAX_ENDED_SUMS;
use tachometer::serve::Responder;
use tachometer::{Counter, Engine, FamilyOf, Histogram, Listener, ManualClock, Registry, Unit};
use tachometer_engine::runtime::EngineExt as _;
use test_support::http::client::get;
use test_support::{manual_engine, manual_engine_with_clock};

/// Returns a responder that sums the `raft_*` metrics over the label `group`.
fn summing_responder(engine: &Engine) -> Responder {
    Listener::builder().sum_over("group", ["raft_*"]).responder(engine).unwrap()
}

/// Scrapes, and returns the samples whose names start with `prefix`.
fn samples(responder: &Responder, prefix: &str) -> Vec<String> {
    let response = responder.respond("GET", "/metrics", []);
    let exposition = std::str::from_utf8(response.body()).unwrap();
    exposition.lines().filter(|line| line.starts_with(prefix)).map(Into::into).collect()
}

#[test]
fn counters_and_histograms_are_summed_and_gauges_keep_the_label() {
    let registry = Registry::new();
    for (node, group, value) in [("1", "a", 1), ("1", "b", 20), ("2", "a", 300)] {
        let scope = registry.scope([("node", node), ("group", group)]).unwrap();
        scope.counter("raft_commits_total", "Commits.").unwrap().add(value);
        scope.histogram("raft_batch", "Batches.").unwrap().record(value);
        scope.gauge("raft_term", "Term.").unwrap().set(-(value as f64));
        scope.counter("other_total", "Not chosen.").unwrap().add(value);
    }
    let engine = manual_engine(&registry);
    let responder = summing_responder(&engine);
    let samples_of = |prefix| samples(&responder, prefix);
    assert_eq!(
        samples_of("raft_commits"),
        [r#"raft_commits_total{node="1"} 21"#, r#"raft_commits_total{node="2"} 300"#]
    );
    assert_eq!(
        samples_of("raft_batch_sum"),
        [r#"raft_batch_sum{node="1"} 21"#, r#"raft_batch_sum{node="2"} 300"#]
    );
    assert_eq!(
        samples_of(r#"raft_batch_bucket{node="1",le="+Inf"}"#)[0].rsplit(' ').next(),
        Some("2")
    );
    assert_eq!(samples_of("raft_term")[2], r#"raft_term{group="b",node="1"} -20"#);
    assert_eq!((samples_of("raft_term").len(), samples_of("other_total").len()), (3, 3));
    assert_eq!(engine.snapshot().select("raft_commits_total", &[]).count(), 3);

    let builder = Listener::builder().sum_over("group", ["*"]).sum_over("node", ["other_total"]);
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let exposition = get(listener.local_addr(), "/metrics?name[]=other_total");
    assert_eq!(exposition.value("other_total"), Some("321"));
}

#[test]
fn a_sum_keeps_the_final_values_of_series_that_end_between_scrapes() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let idle = Duration::from_secs(10);
    let metric = |name| registry.metric(name, "Help.").expire_after(idle);
    let commits: FamilyOf<Counter, [String; 1]> =
        metric("raft_commits_total").keys(["group"]).family_of().unwrap();
    let waits: FamilyOf<Histogram, [String; 1]> =
        metric("raft_wait_seconds").unit(Unit::Nanoseconds).keys(["group"]).family_of().unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    let responder = summing_responder(&engine);
    let record = |group: &str, value: u64| {
        commits.at([group]).add(value);
        waits.at([group]).record(value * 1_000_000_000);
    };
    let assert_totals = |sum: u64, count: u64| {
        assert_eq!(samples(&responder, "raft_commits"), [format!("raft_commits_total {sum}")]);
        for (part, value) in [("sum", sum), ("count", count)] {
            let name = format!("raft_wait_seconds_{part}");
            assert_eq!(samples(&responder, &name), [format!("{name} {value}")]);
        }
    };
    let expire_all = || {
        for _ in 0..6 {
            clock.advance(2 * idle);
            engine.refresh();
        }
        assert_eq!(engine.snapshot().select("raft_commits_total", &[]).count(), 0);
    };
    record("a", 1);
    assert_totals(1, 1);
    // Both series expire before the next scrape, so no scrape sees them with these updates.
    record("a", 2);
    record("b", 4);
    expire_all();
    assert_totals(7, 3);
    record("a", 8);
    assert_totals(15, 4);
    expire_all();
    assert_totals(15, 4);
}

#[test]
fn a_sum_is_exact_while_groups_are_unregistered_and_registered_again() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let responder = summing_responder(&engine);
    let mut total = 0;
    for round in 1..=60_u64 {
        let scope = registry.scope([("group", (round % 3).to_string())]).unwrap();
        scope.counter("raft_commits_total", "Commits.").unwrap().add(round);
        scope.histogram("raft_batch", "Batches.").unwrap().record(round);
        total += round;
        if round % 4 != 0 {
            scope.unregister();
        }
        // Some groups are registered and unregistered between two snapshots, and some between two
        // scrapes.
        if round % 7 == 0 {
            engine.refresh();
        }
        if round % 10 == 0 {
            // A series that is registered again appears one snapshot after the series that it
            // replaces, so this scrape may still lack the latest updates.
            let early = samples(&responder, "raft_commits_total").remove(0);
            let early: u64 = early.rsplit(' ').next().unwrap().parse().unwrap();
            // This is the total of ten rounds ago: the sum of 1 to `round - 10`.
            let at_last_check = (round - 10) * (round - 9) / 2;
            assert!((at_last_check..=total).contains(&early), "{early} in round {round}");
            for _ in 0..2 {
                drop(engine.refresh());
            }
            assert_eq!(
                samples(&responder, "raft_commits"),
                [format!("raft_commits_total {total}")]
            );
            assert_eq!(samples(&responder, "raft_batch_sum"), [format!("raft_batch_sum {total}")]);
        }
    }
}

#[test]
fn sums_without_a_live_series_are_forgotten_at_the_limit() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let metric = registry.metric("raft_calls_total", "Calls.").limit(2 * MAX_ENDED_SUMS);
    let calls: FamilyOf<Counter, [String; 2]> =
        metric.expire_after(Duration::from_secs(1)).keys(["group", "peer"]).family_of().unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    let responder = summing_responder(&engine);
    let live = calls.handle(["b", "0"]);
    live.add(10);
    for peer in 0..=MAX_ENDED_SUMS {
        calls.at(["a", &peer.to_string()]).inc();
    }
    while engine.refresh().len() > 1 {
        clock.advance(Duration::from_secs(2));
    }
    // Only the sum with a live series remains. It has that series' 10, and 1 from the expired
    // series of group "a".
    assert_eq!(samples(&responder, "raft_"), [r#"raft_calls_total{peer="0"} 11"#]);
    assert!(engine.handle().degradations()[0].what.contains("no longer exported"));
}

#[test]
fn invalid_settings_are_refused() {
    let engine = manual_engine(&Registry::new());
    let error = |label, metrics: &[&str]| {
        Listener::builder().sum_over(label, metrics).responder(&engine).unwrap_err().to_string()
    };
    assert!(error("le", &["*"]).contains("\"le\""));
    assert!(error("a b", &["*"]).contains("\"a b\""));
    assert!(error("group", &["raft_*_total"]).contains("\"raft_*_total\" is neither"));
    assert!(error("group", &[]).contains("no metrics are given"));
}

#[test]
#[ignore = "slow"]
fn a_summed_scrape_of_a_thousand_raft_groups_is_under_five_megabytes() {
    let registry = Registry::new();
    let group = |number: u32| {
        let scope = registry.scope([("group", format!("orders/{number}"))]).unwrap();
        let raft = RaftMetrics::register(&scope).unwrap();
        (raft.peer("2"), raft.peer("3"), raft)
    };
    let _groups: Vec<_> = (0..1_000).map(group).collect();
    let engine =
        Engine::builder().registry(&registry).label("service", "broker").label("node", "1");
    let engine = engine.manual(&ManualClock::at(Duration::ZERO)).start().unwrap();
    let response = summing_responder(&engine).respond("GET", "/metrics", []);
    let exposition = std::str::from_utf8(response.body()).unwrap();
    assert_eq!(exposition.lines().filter(|line| line.starts_with("raft_running{")).count(), 1_000);
    assert!(exposition.len() < 5_000_000, "{} bytes", exposition.len());
}

#[test]
fn small_negative_values_lower_a_large_sum() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let responder = summing_responder(&engine);
    let [large, small] = ["a", "b"].map(|group| {
        let metric = registry.metric("raft_size", "Sizes.").label("group", group);
        metric.float_histogram(&[0.5, 1.0]).unwrap()
    });
    large.record(5e12);
    for round in 0..10 {
        let sum = samples(&responder, "raft_size_sum ")[0]["raft_size_sum ".len()..].parse();
        assert_eq!(sum, Ok(5e12 - 3.0 * f64::from(round)));
        small.record(-3.0);
    }
}

#[test]
fn a_sum_of_many_parts_with_a_tiny_value_does_not_fall_when_they_end() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let responder = summing_responder(&engine);
    let scopes = Vec::from_iter((0..300).map(|group| {
        let scope = registry.scope([("group", group.to_string())]).unwrap();
        let sizes = scope.metric("raft_size", "Sizes.").float_histogram(&[1.0]).unwrap();
        sizes.record(if group == 0 { 1e-7 / 3.0 } else { [0.1, 7.7][group % 2] });
        scope
    }));
    let sum = || samples(&responder, "raft_size_sum ")[0]["raft_size_sum ".len()..].parse::<f64>();
    let mut previous = sum().unwrap();
    for first in 0..10 {
        scopes.iter().skip(first).step_by(10).for_each(Registry::unregister);
        for current in [sum().unwrap(), sum().unwrap()] {
            assert!(current >= previous, "fell from {previous} to {current}");
            previous = current;
        }
    }
}

#[test]
fn float_sums_do_not_fall_by_rounding_when_series_end() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let responder = summing_responder(&engine);
    let scopes = Vec::from_iter((1..=20).map(|group| {
        let scope = registry.scope([("group", format!("{group:02}"))]).unwrap();
        let cost = f64::from(group) / 10.0;
        scope.metric("raft_cost_total", "Cost.").float_counter().unwrap().add(cost);
        scope.metric("raft_size", "Sizes.").float_histogram(&[1.0]).unwrap().record(cost);
        scope
    }));
    let sums = || {
        ["raft_cost_total ", "raft_size_sum "]
            .map(|name| samples(&responder, name)[0][name.len()..].parse::<f64>().unwrap())
    };
    let mut previous = sums();
    // Each group that leaves changes the order of the additions.
    for scope in &scopes {
        scope.unregister();
        for current in [sums(), sums()] {
            for (previous, current) in previous.into_iter().zip(current) {
                assert!(current >= previous, "fell from {previous} to {current}");
                assert!((current - 21.0).abs() < 1e-9, "{current}");
            }
            previous = current;
        }
    }
}
