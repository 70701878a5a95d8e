//! `/metrics` with series and labels dropped by selectors.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer::serve::Responder;
use tachometer::{
    Counter, Engine, Listener, ListenerBuilder, ManualClock, Peaks, Registry, SummarySettings,
    Worst,
};
use tachometer_engine::columns::{Filter, LabelSums, LabelTest, SumOver};
use tachometer_engine::external::{CollectedFamily, CollectedValue, Publisher};
use tachometer_engine::runtime::EngineExt as _;
use test_support::http::client::get;
use test_support::process::isolated_stderr;
use test_support::{manual_engine, manual_engine_with_clock};

tachometer::labels! { enum Role("role") { Follower = "follower", Leader = "leader" } }

pub(crate) fn scrape(responder: &Responder, accept: &str) -> String {
    let response = responder.respond("GET", "/metrics", [("accept", accept.as_bytes())]);
    assert_eq!(response.status(), 200);
    String::from_utf8_lossy(response.body()).into_owned()
}

/// Scrapes, and returns the samples. Each histogram has only its last bucket.
pub(crate) fn samples(responder: &Responder) -> Vec<String> {
    let is_shown = |line: &&str| {
        !line.starts_with('#') && (!line.contains("_bucket") || line.contains("le=\"+Inf\""))
    };
    scrape(responder, "text/plain").lines().filter(is_shown).map(Into::into).collect()
}

fn builder() -> ListenerBuilder {
    Listener::builder()
}

/// Starts an engine with a counter and a histogram for the peers `a` and `b`.
fn engine_with_peers() -> Engine {
    let registry = Registry::new();
    for (peer, value) in [("a", 1), ("b", 20)] {
        let scope = registry.scope([("peer", peer)]).unwrap();
        scope.counter("sent_total", "Sent.").unwrap().add(value);
        scope.histogram("size", "Sizes.").unwrap().record(value);
    }
    manual_engine(&registry)
}

#[test]
fn series_are_kept_then_dropped_then_summed() {
    let engine = engine_with_peers();
    let [a, b] = [r#"sent_total{peer="a"} 1"#, r#"sent_total{peer="b"} 20"#];
    let sent = || builder().keep_series(["sent_*"]);
    for (builder, expected) in [
        (sent(), &[a, b][..]),
        (builder().drop_series([r#"{__name__=~"si.*"}"#]), &[a, b]),
        (builder().keep_series([r#"sent_total{peer="a" or peer="b"}"#]), &[a, b]),
        (builder().keep_series([r#"sent_total{peer!="b"}"#]), &[a]),
        (sent().drop_series([r#"{peer="a"}"#]), &[b]),
        (sent().drop_label("peer", ["*"]), &["sent_total 21"]),
        (sent().drop_label("peer", ["size"]), &[a, b]),
        (sent().drop_label("peer", [r#"{__name__=~".*_total"}"#]), &["sent_total 21"]),
        (sent().drop_series([r#"{peer="a"}"#]).drop_label("peer", ["*"]), &["sent_total 20"]),
        (sent().drop_series([r#"{peer="a"}"#]).sum_over("peer", ["*"]), &["sent_total 20"]),
        (sent().drop_series(["*"]), &[]),
    ] {
        let description = format!("{builder:?}");
        assert_eq!(samples(&builder.responder(&engine).unwrap()), expected, "{description}");
    }
    assert_eq!(engine.snapshot().len(), 4);
}

#[test]
fn a_histogram_answers_to_the_names_of_its_samples() {
    let engine = engine_with_peers();
    let [bucket, sum, count] = [r#"size_bucket{le="+Inf"} 2"#, "size_sum 21", "size_count 2"];
    let none: &[&str] = &[];
    for (keep, drop, expected) in [
        ("size", none, &[bucket, sum, count][..]),
        ("size_bucket", none, &[bucket, sum, count]),
        ("size_count", none, &[count]),
        ("size", &["size_bucket"], &[count, sum]),
        ("size", &[r#"{__name__=~".*_(bucket|count)"}"#], &[sum]),
        ("size", &["size_bucket", "size_count", "size_sum"], &[]),
        ("size", &["size_sum"], &[bucket, sum, count]),
        ("size_count", &["size"], &[]),
        (r#"{__name__=~"si.+", __name__!~".*_bucket"}"#, none, &[count, sum]),
        (
            r#"{__name__=~"si.+", __name__!="size_bucket", peer="b"}"#,
            none,
            &["size_count 1", "size_sum 20"],
        ),
        (r#"{__name__=~"si.+", __name__!~".*_(bucket|count|sum)"}"#, none, &[]),
        (r#"{__name__=~"si.+", __name__!="size"}"#, none, &[]),
        (r#"{__name__=~"size|size_count"}"#, none, &[bucket, sum, count]),
        ("size", &[r#"{__name__=~".+", __name__!="size"}"#], &[bucket, sum, count]),
        ("size", &[r#"{__name__=~".+", __name__!="size_count"}"#], &[count]),
        (r#"size_sum{peer="b"}"#, none, &["size_sum 20"]),
        ("size_sum", &[r#"size_sum{peer="b"}"#], &["size_sum 1"]),
    ] {
        let builder = builder().keep_series([keep]).drop_series(drop).drop_label("peer", ["*"]);
        assert_eq!(samples(&builder.responder(&engine).unwrap()), expected, "{keep} {drop:?}");
    }
}

#[test]
fn every_format_and_a_scrapers_own_filter_see_the_same_series() {
    let engine = engine_with_peers();
    let builder = builder().drop_series(["sent_total", "size_bucket"]).drop_label("peer", ["*"]);
    let responder = builder.clone().responder(&engine).unwrap();
    let protobuf = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; \
                    encoding=delimited";
    for accept in ["application/openmetrics-text", "application/json", "text/csv", protobuf] {
        let body = scrape(&responder, accept);
        assert!(body.contains("size_count") && body.contains("size_sum"), "{body}");
        assert!(!body.contains("sent") && !body.contains("peer"), "{body}");
    }
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let response = get(listener.local_addr(), "/metrics?name[]=sent_total&name[]=size_sum");
    assert!(!response.body.contains("sent"), "{}", response.body);
    assert_eq!(response.value("size_sum"), Some("21"));
}

#[test]
fn a_label_is_dropped_from_every_kind_of_metric() {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
    let engine = engine.label("node", "1").peaks(Peaks::new().histograms(["size"]));
    let engine = engine.start().unwrap();
    let builder = builder().keep_series([r#"{node="1"}"#]).drop_series([r#"{quantile=~"0.*"}"#]);
    let builder = builder.drop_label("peer", ["*"]).drop_label("node", ["*"]);
    let responder = builder.responder(&engine).unwrap();
    let peers = [("a", 1_u32), ("b", 20)].map(|(peer, value)| {
        let scope = registry.scope([("peer", peer)]).unwrap();
        let metric = |name| scope.metric(name, "Help.");
        metric("build_info").info().unwrap();
        metric("cost_total").float_counter().unwrap().add(f64::from(value) / 2.0);
        metric("open").up_down_counter().unwrap().add(-i64::from(value));
        metric("queue").gauge().unwrap().set(f64::from(value) / 4.0);
        metric("ratio").float_histogram(&[1.0]).unwrap().record(f64::from(value));
        metric("role").state_set::<Role>().unwrap().set(Role::Leader);
        metric("size").histogram().unwrap().record(value);
        let summary = scope.summary("wait", "Help.", SummarySettings::new()).unwrap();
        summary.record(value.into());
        (scope, summary)
    });
    let totals = [
        "cost_total 10.5",
        r#"ratio_bucket{le="+Inf"} 2"#,
        "ratio_sum 21",
        "ratio_count 2",
        r#"size_bucket{le="+Inf"} 2"#,
        "size_sum 21",
        "size_count 2",
        "wait_sum 21",
        "wait_count 2",
    ];
    let assert_lines = |gauges: &[&str]| {
        let body = scrape(&responder, "text/plain");
        assert!(!body.contains("peer=") && !body.contains("node="), "{body}");
        for expected in totals.iter().chain(gauges) {
            assert_eq!(
                body.lines().filter(|line| line == expected).count(),
                1,
                "{expected}: {body}"
            );
        }
        body
    };
    let body = assert_lines(&[
        "build_info 2",
        "open -21",
        "queue 5.25",
        r#"role{role="follower"} 0"#,
        r#"role{role="leader"} 2"#,
        "size_max 20",
        "# TYPE wait summary",
    ]);
    let quantiles = Vec::from_iter(body.lines().filter(|line| line.starts_with("wait{")));
    assert!(matches!(quantiles[..], [highest] if highest.ends_with("} 20")), "{body}");
    assert!(scrape(&responder, "application/openmetrics-text").contains("# TYPE role gauge"));

    let [_first, (scope, summary)] = peers;
    drop(summary);
    scope.unregister();
    for _ in 0..3 {
        engine.refresh();
    }
    assert_lines(&["build_info 1", "open -1", "queue 0.25", r#"role{role="leader"} 1"#]);
}

#[test]
fn sums_of_series_from_elsewhere_survive_interruptions_and_resets() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let builder = builder().keep_series(["sent_total", "size_sum", "wait"]);
    let builder = builder.drop_series([r#"{peer="c"}"#, r#"{quantile!=""}"#]);
    let responder = builder.drop_label("peer", ["sent_total", "size", "wait"]).responder(&engine);
    let (responder, publisher) = (responder.unwrap(), Publisher::new(&registry));
    // The bounds differ, so the histograms are published as separate series.
    type NewValue = fn(f64, u64) -> CollectedValue;
    let values: [(&str, NewValue); 3] = [
        ("sent_total", |_, count| CollectedValue::Counter(count as f64)),
        ("size", |bound, count| CollectedValue::Histogram {
            buckets: vec![(bound, count)],
            sum: count as f64,
            count,
        }),
        ("wait", |_, count| CollectedValue::Summary {
            quantiles: vec![(0.5, -1.0)],
            sum: -(count as f64),
            count,
        }),
    ];
    // Each of the two exported peers counts to 10 and then 12, and restarts to reach 1.
    for (count, total) in [(10, 20), (12, 24), (1, 26)] {
        publisher.publish(&values.map(|(name, value)| {
            let series = [("a", 1.0), ("b", 2.0), ("c", 3.0)]
                .map(|(peer, bound)| (vec![("peer".into(), peer.into())], value(bound, count)));
            CollectedFamily { name: name.into(), help: "Help.".into(), series: series.into() }
        }));
        let expected = [
            format!("sent_total {total}"),
            format!("size_sum {total}"),
            format!("wait_count {total}"),
            format!("wait_sum -{total}"),
        ];
        engine.refresh();
        assert_eq!(samples(&responder), expected);
        publisher.interrupt();
        engine.refresh();
        assert_eq!(samples(&responder), expected);
    }
}

#[test]
fn the_counter_of_rejected_records_is_filtered_like_any_other() {
    static REFUSED: Counter = Counter::new("refused", "Refused.");
    test_support::run_isolated(|| {
        let engine = manual_engine(Registry::global());
        test_support::occupy_name("refused");
        REFUSED.inc();
        for (dropped, is_served) in [("other", true), ("tachometer_*", false)] {
            let body = scrape(&builder().drop_series([dropped]).responder(&engine).unwrap(), "*/*");
            assert_eq!(body.contains("tachometer_rejected_records_total"), is_served, "{body}");
        }
    });
}

#[test]
fn the_worst_groups_are_ranked_by_a_dropped_metric_and_summed_over_dropped_labels() {
    let registry = Registry::new();
    for (group, peer, value) in [("a", "1", 1), ("b", "1", 20), ("b", "2", 30), ("c", "1", 400)] {
        let scope = registry.scope([("group", group), ("peer", peer)]).unwrap();
        for name in ["lag", "queue_bytes"] {
            scope.gauge(name, "Help.").unwrap().set(f64::from(value));
        }
    }
    let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO));
    let engine = engine.own_metrics(false).export_worst(Worst::new("group", 1).by("lag"));
    let engine = engine.start().unwrap();
    let builder = builder().drop_series(["lag", r#"{group="c"}"#]).drop_label("peer", ["*"]);
    assert_eq!(
        samples(&builder.responder(&engine).unwrap()),
        [r#"queue_bytes{group="(other)",remainder="true"} 1"#, r#"queue_bytes{group="b"} 50"#]
    );
}

#[test]
fn selectors_are_evaluated_only_when_the_layout_changes() {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    fn counting_parser(_: &str) -> Result<Vec<Vec<LabelTest>>, String> {
        let test = |label: &str| -> LabelTest {
            let is_match = |value: &str| {
                CALLS.fetch_add(1, Ordering::Relaxed);
                value != "b"
            };
            LabelTest { label: label.to_owned(), is_negative: true, passes: Arc::new(is_match) }
        };
        Ok(vec![vec![test("__name__"), test("peer")]])
    }
    let engine = engine_with_peers();
    let mut filter = Filter::new();
    filter.keep_series([r#"{peer!="b"}"#], Some(counting_parser)).unwrap();
    let mut sums = LabelSums::with_filter(&engine.handle(), &SumOver::new(), filter);
    let sent = |peer| engine.registry().metric("sent_total", "Sent.").label("peer", peer).counter();
    let mut export = || {
        let total = sums.combine(&engine.refresh()).counter("sent_total").unwrap();
        (total, CALLS.swap(0, Ordering::Relaxed))
    };
    assert!(matches!(export(), (1, 1..)));
    let counter = sent("c").unwrap();
    assert!(matches!(export(), (1, 1..)));
    for total in 2..10 {
        counter.inc();
        assert_eq!(export(), (total, 0));
    }
}

#[test]
fn a_selector_that_matches_nothing_is_logged_once() {
    let Some(log) = isolated_stderr(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = manual_engine_with_clock(&registry, &clock);
        // The time before the listener starts does not count.
        clock.advance(Duration::from_secs(100));
        let builder = builder().keep_series(["late_total", "typo_total"]);
        let _responder = builder.drop_label("pear", ["late_*"]).responder(&engine).unwrap();
        for second in 0..100 {
            if second == 20 {
                registry.counter("late_total", "Late.").unwrap();
            }
            registry.counter(&format!("other_{second}_total"), "Changes the layout.").unwrap();
            engine.refresh();
            clock.advance(Duration::from_secs(1));
        }
        eprintln!("still running");
    }) else {
        return;
    };
    let (log, after) = log.split_once("still running").unwrap();
    let lines = Vec::from_iter(log.lines().filter(|line| line.contains("matched no series")));
    assert!(lines.len() == 2 && !after.contains("matched"), "{log}{after}");
    assert!(lines[0].contains("/metrics: `typo_total` in `keep`"), "{log}");
    assert!(lines[1].contains("`late_*` in `drop_labels`") && lines[1].contains("`pear`"), "{log}");
}

#[test]
fn a_test_of_a_label_that_no_series_has_is_logged() {
    let Some(log) = isolated_stderr(|| {
        let engine = engine_with_peers();
        let keep = [r#"size{pear!="a"}"#, r#"size{peer!="a"}"#, r#"typo{peer!="a"}"#];
        let _responder = builder().keep_series(keep).responder(&engine).unwrap();
        engine.refresh();
    }) else {
        return;
    };
    assert_eq!(log.matches("has matched no series").count(), 2, "{log}");
    assert!(log.contains("with the label `pear`") && log.contains("`typo{"), "{log}");
}

#[test]
fn a_label_with_dots_selects_the_label_that_adapters_record() {
    let registry = Registry::new();
    for route in ["/", "/health"] {
        registry.metric("hits_total", "Hits.").label("http_route", route).counter().unwrap();
    }
    let builder = builder().keep_series([r#"hits_total{"http.route"!="/health"}"#]);
    let engine = manual_engine(&registry);
    let responder = builder.responder(&engine).unwrap();
    assert_eq!(samples(&responder), [r#"hits_total{http_route="/"} 0"#]);
}

#[test]
fn any_name_of_a_summary_drops_a_label_from_all_of_it() {
    let registry = Registry::new();
    let _summaries = [("a", 1_u32), ("b", 20)].map(|(peer, value)| {
        let scope = registry.scope([("peer", peer)]).unwrap();
        let summary = scope.summary("wait", "Help.", SummarySettings::new()).unwrap();
        summary.record(value.into());
        summary
    });
    let engine = manual_engine(&registry);
    for name in ["wait", "wait_count", "wait_sum", "wait_*"] {
        let body = scrape(&builder().drop_label("peer", [name]).responder(&engine).unwrap(), "*/*");
        assert!(!body.contains("peer=") && body.contains("wait_sum 21\nwait_count 2\n"), "{body}");
    }
    let builder = builder().drop_label("peer", ["wait_bucket"]);
    assert!(scrape(&builder.responder(&engine).unwrap(), "*/*").contains("wait_count{peer="));
}

#[test]
fn buckets_that_are_exported_without_being_kept_are_logged_once() {
    let Some(log) = isolated_stderr(|| {
        let engine = engine_with_peers();
        let _responders = [
            [r#"size_bucket{peer="a"}"#, "size_count"],
            [r#"size_bucket{peer="a"}"#, r#"size_count{peer="a"}"#],
            [r#"size_sum{peer="a"}"#, "size_count"],
        ]
        .map(|keep| builder().keep_series(keep).responder(&engine).unwrap());
        for name in ["first_total", "second_total"] {
            engine.registry().counter(name, "Changes the layout.").unwrap();
            engine.refresh();
        }
    }) else {
        return;
    };
    assert_eq!(log.matches("the buckets of only some series of `size`").count(), 1, "{log}");
}

#[test]
fn invalid_filters_are_refused() {
    let engine = manual_engine(&Registry::new());
    let none: [&str; 0] = [];
    for (builder, expected) in [
        (builder().keep_series(["up{"]), "`up{` is not a metric name"),
        (builder().keep_series([""]), "is not a metric name"),
        (builder().drop_series([r#"{a=~"("}"#]), "regular expression"),
        (builder().drop_series(["rate(up[1m])"]), "not allowed here"),
        (builder().drop_series(["up offset 1m"]), "not allowed here"),
        (builder().drop_series([r#"size_bucket{le!="+Inf"}"#]), "single buckets"),
        (builder().drop_label("le", ["*"]), "NAME_bucket"),
        (builder().drop_label("quantile", ["*"]), "has no meaning"),
        (builder().drop_label("__name__", ["*"]), "reserved"),
        (builder().drop_label("peer", none), "no metrics are given"),
        (builder().drop_label("peer", [r#"up{job="a"}"#]), "only from whole metrics"),
    ] {
        let error = builder.responder(&engine).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let error = Filter::new().keep_series([r#"up{job="a"}"#], None).unwrap_err().to_string();
    assert!(error.contains("require the `promql` feature"), "{error}");
}
