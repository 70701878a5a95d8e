//! Names, nesting, registration and the types of handle.

use crate::{assert_has, samples};
use renamed::declare::{Alert, Bound, PanelUnit};
use renamed::{
    Counter, EnumFamily, Error, FamilyOf, FloatCounter, FloatHistogram, IntGauge, IntHistogram,
    Labels, Metrics, Registry, StateSet, Timing, Unit, Unregister, exponential_buckets,
    linear_buckets,
};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use test_support::{manual_engine, render_text};

#[derive(Metrics, Clone, Debug)]
#[metrics(prefix = "log")]
struct Log {
    /// Entries
    /// committed.
    commits: Counter,
    #[metrics(help = "The last committed entry.")]
    #[metrics(alert(Alert::when_beyond("LogAhead", "log_commit_index", Bound::Above(9.0))))]
    commit_index: IntGauge,
    apply: Timing,
    #[metrics(buckets = exponential_buckets::<2>(0.5, 2.0))]
    sync: Timing,
    #[metrics(labels = ["stream"], unit = Unit::Bytes)]
    appended_total: FamilyOf<Counter, String>,
    #[metrics(skip)]
    plain: Vec<u8>,
    #[cfg(any())]
    absent: Counter,
}

#[derive(Metrics)]
#[metrics(prefix = "node")]
struct Node {
    #[metrics(name = "starts")]
    start_count: Counter,
    log: Log,
    #[metrics(name = "meta")]
    metadata: Log,
}

fn names<T: Metrics>() -> Vec<String> {
    T::declaration().series().iter().map(|series| series.full_name().to_owned()).collect()
}

#[test]
fn names_and_help_come_from_the_fields() {
    let registry = Registry::new();
    let log = Log::register(&registry).unwrap().clone();
    log.commits.add(3);
    log.commit_index.set(u64::from(u32::MAX) + 1);
    log.apply.record(Duration::from_millis(5));
    log.appended_total.at("a").add(7);
    assert!(log.plain.is_empty());

    let engine = manual_engine(&registry);
    let expected = [
        "log_commits_total 3",
        r#"log_apply_seconds_bucket{le="0.01"} 1"#,
        "log_apply_seconds_sum 0.005",
        r#"log_appended_bytes_total{stream="a"} 7"#,
    ];
    assert_has(&engine, &expected);
    assert_eq!(engine.refresh().gauge("log_commit_index").unwrap(), 4_294_967_296.0);
    let text = render_text(&engine);
    assert!(text.contains("# HELP log_commits_total Entries committed.\n"), "{text}");
    assert!(text.contains("# HELP log_commit_index The last committed entry.\n"), "{text}");
}

#[test]
fn suffixes_can_be_left_out() {
    #[derive(Metrics)]
    #[metrics(suffixes = false)]
    struct Old {
        drops: Counter,
        sends_total: Counter,
        wait: Timing,
        #[metrics(buckets = [1.0])]
        lag: Timing,
        #[metrics(unit = Unit::Seconds)]
        r#loop: Timing,
    }
    assert_eq!(names::<Old>(), ["drops", "sends_total", "wait", "lag", "loop_seconds"]);
    let registry = Registry::new();
    let old = Old::register(&registry).unwrap();
    old.wait.record(Duration::from_millis(250));
    old.lag.record(Duration::from_millis(250));
    assert_has(&manual_engine(&registry), &["wait_sum 0.25", "lag_sum 0.25"]);
}

#[test]
fn every_other_type_of_field_registers() {
    #[derive(Labels, Clone, Copy)]
    enum Role {
        Leader,
        Follower,
    }
    #[derive(Metrics)]
    struct All {
        state: StateSet<Role>,
        votes: EnumFamily<Counter, Role>,
        #[metrics(labels = ["peer"], limit = 5)]
        sent: FamilyOf<Counter, [String; 1]>,
        #[metrics(labels = ["peer", "role"])]
        heard: FamilyOf<Counter, (u64, Role)>,
        spent: FloatCounter,
        #[metrics(buckets = linear_buckets::<2>(-1.0, 2.0))]
        score: IntHistogram,
        share: FloatHistogram,
    }
    let registry = Registry::new();
    All::register(&registry).unwrap();
    let all = All::register(&registry).unwrap();
    all.state.set(Role::Leader);
    all.sent.at(["2"]).inc();
    all.heard.at((2, Role::Follower)).inc();
    all.spent.add(0.5);
    all.score.record(-1);
    let expected = [
        r#"state{state="leader"} 1"#,
        r#"votes_total{role="follower"} 0"#,
        r#"sent_total{peer="2"} 1"#,
        r#"heard_total{peer="2",role="follower"} 1"#,
        "spent_total 0.5",
        r#"score_bucket{le="-1.0"} 1"#,
        "share_count 0",
    ];
    assert_has(&manual_engine(&registry), &expected);
}

#[test]
fn a_timing_with_buckets_counts_exactly() {
    let registry = Registry::new();
    let log = Log::register(&registry).unwrap();
    log.sync.record(Duration::from_secs(1));
    log.sync.record(Duration::new(1, 1));
    let engine = manual_engine(&registry);
    assert_has(&engine, &[r#"log_sync_seconds_bucket{le="1.0"} 1"#, "log_sync_seconds_count 2"]);
    for timing in [&log.apply, &log.sync] {
        timing.start().stop();
        timing.start().discard();
        drop(timing.start());
        assert_eq!(timing.time(|| 7), 7);
    }
    assert_has(&engine, &["log_apply_seconds_count 3", "log_sync_seconds_count 5"]);
}

#[test]
fn a_nested_struct_is_a_section_with_its_alerts_renamed() {
    let registry = Registry::new();
    let node = Node::register(&registry.scope([("group", "a")]).unwrap()).unwrap();
    node.start_count.inc();
    node.log.commits.add(2);
    node.metadata.commits.add(3);
    let expected = [
        r#"node_starts{group="a"} 1"#,
        r#"node_log_commits_total{group="a"} 2"#,
        r#"node_meta_commits_total{group="a"} 3"#,
    ];
    assert_has(&manual_engine(&registry), &expected);

    let bundles = registry.bundles();
    assert_eq!(Vec::from_iter(bundles.iter().map(|bundle| &**bundle)), [&Node::declaration()]);
    let sections = bundles[0].sections();
    assert_eq!(Vec::from_iter(sections.iter().map(|section| section.0)), ["", "log", "metadata"]);
    let alerts = Vec::from_iter(bundles[0].alerts().map(Alert::expression));
    assert_eq!(alerts, ["node_log_commit_index", "node_meta_commit_index"]);
    let timings = &sections[1].1[2..4];
    assert_eq!([timings[0].panel().unit, timings[1].panel().unit], [PanelUnit::Seconds; 2]);

    node.unregister();
    assert_eq!(samples(&manual_engine(&registry)), [""; 0]);
}

#[test]
fn a_refused_struct_adds_no_metric_and_removes_none() {
    let refusals: [fn(&Registry) -> Registry; 4] = [
        |registry| {
            registry.gauge("log_appended_bytes_total", "Another type.").unwrap();
            registry.clone()
        },
        |registry| {
            registry.gauge("log_sync_seconds_count", "A sample of a histogram.").unwrap();
            registry.clone()
        },
        |registry| {
            let metric = registry.metric("log_appended_bytes_total", "").unit(Unit::Bytes);
            metric.keys(["other"]).family_of::<Counter, [String; 1]>().unwrap();
            registry.clone()
        },
        |registry| registry.scope([("stream", "also a label of the family")]).unwrap(),
    ];
    for refuse in refusals {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let view = refuse(&registry);
        view.counter("log_commits_total", "Entries committed.").unwrap().inc();
        let before = samples(&engine);
        Log::register(&view).unwrap_err();
        assert_eq!([samples(&engine), samples(&engine)], [before.clone(), before]);
        assert!(registry.bundles().is_empty());
    }
}

#[test]
fn a_refusal_that_cannot_be_foreseen_is_undone() {
    #[derive(Labels, Clone, Copy)]
    enum Side {
        Left,
        Right,
    }
    #[derive(Metrics, Debug)]
    struct Late {
        shared: Counter,
        added: Counter,
        turns: EnumFamily<Counter, Side>,
    }
    let registry = Registry::new();
    registry.counter("shared_total", "").unwrap().inc();
    registry.metric("turns_total", "").label("side", "right").counter().unwrap();
    assert!(matches!(Late::register(&registry), Err(Error::Conflict { .. })));
    let expected = ["shared_total 1", r#"turns_total{side="right"} 0"#];
    assert_eq!(samples(&manual_engine(&registry)), expected);
}

#[test]
fn an_integer_gauge_counts_and_tracks() {
    let gauge = Log::register(&Registry::new()).unwrap().commit_index;
    gauge.set(-3_i8);
    gauge.inc();
    gauge.add(10_usize);
    gauge.sub(2_u64);
    gauge.dec();
    let guard = gauge.track(4);
    assert_eq!(gauge.value(), 9);
    std::thread::spawn(move || drop(guard)).join().unwrap();
    assert_eq!(gauge.value(), 5);
}

#[test]
fn a_counter_follows_a_total_from_many_threads() {
    let counter = Log::register(&Registry::new()).unwrap().commits;
    let total = std::sync::atomic::AtomicU64::new(1);
    let read = || total.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..1_250).for_each(|_| counter.advance_to(read())));
        }
    });
    assert_eq!(counter.value(), 5_000);
}

#[test]
fn structs_with_the_same_name_are_distinct_bundles() {
    let registry = Registry::new();
    for shard in ["1", "2"] {
        let scope = registry.scope([("shard", shard)]).unwrap();
        {
            #[derive(Metrics)]
            struct Errors {
                #[metrics(alert(Alert::when("NetDown", "net_total > 0")))]
                net: Counter,
            }
            Errors::register(&scope).unwrap().net.inc();
        }
        {
            #[derive(Metrics)]
            struct Errors {
                #[metrics(alert(Alert::when("DiskDown", "disk_total > 0")))]
                disk: Counter,
            }
            Errors::register(&scope).unwrap().disk.inc();
        }
        {
            // Only its alert differs from the last one.
            #[derive(Metrics)]
            struct Errors {
                #[metrics(alert(Alert::when("DiskGone", "disk_total > 1")))]
                disk: Counter,
            }
            Errors::register(&scope).unwrap().disk.inc();
        }
    }
    let bundles = registry.bundles();
    let alerts = bundles.iter().flat_map(|bundle| bundle.alerts());
    let expressions = Vec::from_iter(alerts.map(Alert::expression));
    assert_eq!(expressions, ["net_total > 0", "disk_total > 0", "disk_total > 1"]);
    // The ID names the rule group and the part of the dashboard.
    let ids = Vec::from_iter(bundles.iter().map(|bundle| bundle.id()));
    assert_eq!(ids, ["errors", "errors_2", "errors_3"]);
}

#[test]
fn a_timed_future_records_once_if_it_was_polled() {
    for (name, is_exact) in [("log_apply_seconds", false), ("log_sync_seconds", true)] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let log = Log::register(&registry).unwrap();
        let timing = if is_exact { &log.sync } else { &log.apply };
        let assert_count = |count: u32| assert_has(&engine, &[&format!("{name}_count {count}")]);
        let unpolled = timing.time_future(async {});
        let mut cancelled = Box::pin(timing.time_future(std::future::pending::<()>()));
        let mut finished: Pin<Box<dyn Future<Output = u8> + Send>> =
            Box::pin(timing.time_future(async { 7 }));
        drop((log, unpolled));

        let context = &mut Context::from_waker(Waker::noop());
        assert!(cancelled.as_mut().poll(context).is_pending());
        assert_count(0);
        drop(cancelled);
        assert_count(1);
        assert_eq!(finished.as_mut().poll(context), Poll::Ready(7));
        assert_count(2);
        drop(finished);
        assert_count(2);
    }
}
