//! `/metrics/aggregated`: its filters, and selections that exceed the limits of one query.

use std::sync::Arc;
use std::time::Duration;
use tachometer::limits::MAX_HTTP_ANSWER_BYTES;
use tachometer::query::Settings;
use tachometer::serve::Responder;
use tachometer::{Engine, History, Listener, ManualClock, Registry};
use test_support::promql::memory::MemorySource;

/// The time at which an engine starts, in milliseconds since the Unix epoch.
const START_MS: i64 = 1_700_000_000_000;

fn engine(registry: &Registry) -> (Engine, ManualClock) {
    let clock = ManualClock::at(Duration::from_millis(START_MS as u64));
    let engine = Engine::builder().registry(registry).manual(&clock).own_metrics(false);
    (engine.start().unwrap(), clock)
}

/// Returns query settings whose timeout never expires.
fn settings(clock: &ManualClock) -> Settings {
    Settings { clock: Arc::new(clock.clone()), ..Settings::default() }
}

fn aggregated(responder: &Responder, parameters: &str) -> String {
    let response = responder.respond("GET", &format!("/metrics/aggregated?{parameters}"), []);
    let text = String::from_utf8(response.body().to_vec()).unwrap();
    assert_eq!(response.status(), 200, "{parameters}: {text}");
    text
}

/// Returns the lines with averages, if the statistics are suffixes.
fn averages(text: &str) -> Vec<&str> {
    text.lines().filter(|line| !line.starts_with('#') && line.contains("_avg")).collect()
}

#[test]
fn filters_select_by_name_and_label() {
    let source = MemorySource::default()
        .with(&[("__name__", "a"), ("node", "1"), ("zone", "x")], &[(START_MS, 1.0)])
        .with(&[("__name__", "b"), ("node", "1")], &[(START_MS, 2.0)])
        .with(&[("__name__", "a"), ("node", "2"), ("zone", "x")], &[(START_MS, 3.0)])
        .with(&[("__name__", "c"), ("node", "3")], &[(START_MS, 4.0)]);
    let (engine, clock) = engine(&Registry::new());
    let builder = Listener::builder().query(Arc::new(source), settings(&clock));
    let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    let (a1, a2) = (r#"a_avg{node="1",zone="x"} 1"#, r#"a_avg{node="2",zone="x"} 3"#);
    let (b, c) = (r#"b_avg{node="1"} 2"#, r#"c_avg{node="3"} 4"#);
    for (parameters, expected) in [
        ("", vec![a1, a2, b, c]),
        ("name[]=a", vec![a1, a2]),
        ("name[]=c&name[]=b", vec![b, c]),
        ("label[node]=1", vec![a1, b]),
        ("label[node]=2&label[node]=3", vec![a2, c]),
        ("label[node]=1&label[zone]=x", vec![a1]),
        ("label[zone]=", vec![b, c]),
        ("name[]=a&label[node]=2&by=zone", vec![r#"a_avg{zone="x"} 3"#]),
        ("name[]=.*&name[]=d", vec![]),
    ] {
        assert_eq!(averages(&aggregated(&responder, parameters)), expected, "{parameters}");
    }
    for parameters in [
        "name[]=",
        "label[]=a",
        "name=a",
        "names[]=a",
        "nmae[]=a",
        "NAME[]=a",
        "name[0]=a",
        "__name__=a",
        "labels[node]=1",
        "lable[node]=1",
        "label[node=1",
        "label.node=1",
        "match[]=a",
        "metric=a",
    ] {
        let response = responder.respond("GET", &format!("/metrics/aggregated?{parameters}"), []);
        assert_eq!(response.status(), 400, "{parameters}");
    }
    let unfiltered = aggregated(&responder, "window=5m&stat=suffix&by=&time=");
    assert!(unfiltered.starts_with("# HELP"), "{unfiltered}");
    for name in ["query", "_", "access_token", "namespace", "extra_filters[]", "timeout", "windw"] {
        let expected = format!("# The unknown parameter {name:?} was ignored.\n{unfiltered}");
        assert_eq!(aggregated(&responder, &format!("{name}=hunter2")), expected);
    }
    assert!(aggregated(&responder, "a%0Ab").starts_with(r#"# The unknown parameter "a\nb""#));
}

#[test]
fn a_history_may_have_more_samples_than_one_query_can_hold() {
    let registry = Registry::new();
    let mut gauges = Vec::new();
    for metric in 0..6 {
        for node in 0..20 {
            let level = registry.metric(format!("level{metric}"), "A level.");
            let level = level.label("node", node.to_string()).label("zone", (node % 2).to_string());
            let gauge = level.gauge().unwrap();
            gauge.set(f64::from(100 * metric + node));
            gauges.push(gauge);
        }
    }
    let (engine, clock) = engine(&registry);
    let second = Duration::from_secs(1);
    let history = History::builder().tier(second, 3_600 * second).start(&engine).unwrap();
    for _ in 0..600 {
        clock.advance(second);
        engine.refresh();
    }
    // The window has 72,000 samples, whose values alone take 576,000 bytes.
    let settings = Settings { max_samples: 1_000, ..settings(&clock) };
    let builder = Listener::builder().query(Arc::new(history), settings).query_bytes(400_000);
    let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());

    let each = aggregated(&responder, "window=10m");
    assert_eq!(averages(&each).len(), gauges.len());
    assert!(each.contains("\nlevel5_sum{node=\"7\",zone=\"1\"} 304200\n"), "{each}");
    assert_eq!(each.matches("# TYPE level5_sum gauge").count(), 1);

    // A zone's nodes are in several batches.
    let pooled = aggregated(&responder, "window=10m&by=zone");
    assert_eq!(averages(&pooled).len(), 12);
    for (statistic, value) in [("min", 500), ("avg", 509), ("p50", 509), ("max", 518)] {
        let line = format!("\nlevel5_{statistic}{{zone=\"0\"}} {value}\n");
        assert!(pooled.contains(&line), "{line} is not in {pooled}");
    }
}

#[test]
fn a_response_may_be_longer_than_those_of_other_routes() {
    const SERIES: usize = 1_300;
    let node = |index: usize| format!("{index:02000}");
    let mut source = MemorySource::default();
    for index in 0..SERIES {
        source = source.with(&[("__name__", "a"), ("node", &node(index))], &[(START_MS, 0.0)]);
    }
    let (engine, clock) = engine(&Registry::new());
    let builder = Listener::builder().query(Arc::new(source), settings(&clock));
    let text = aggregated(
        &builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into()),
        "stat=label",
    );

    let mut expected = "# HELP a Statistics of a over 300 s.\n# TYPE a gauge\n".to_owned();
    for statistic in ["avg", "min", "max", "sum", "p50", "p95", "p99"] {
        for index in 0..SERIES {
            expected += &format!("a{{node=\"{}\",stat=\"{statistic}\"}} 0\n", node(index));
        }
    }
    assert!(expected.len() > MAX_HTTP_ANSWER_BYTES);
    assert!(text == expected, "{} bytes instead of {}", text.len(), expected.len());
}
