//! A metric with an unusual name or value must not make a parser reject the whole response.

use tachometer::source::{self, PageFormat, PollSettings, Samples, Sources};
use tachometer::{
    Counter, Encoder, Engine, OpenMetricsEncoder, ProtobufEncoder, Registry, SummarySettings, Unit,
};
use test_support::{manual_engine, protobuf, render_text, run_isolated};

#[test]
fn a_protobuf_family_has_a_unit_only_if_prometheus_accepts_it() {
    let registry = Registry::new();
    let timed = |name| registry.metric(name, "Help.").unit(Unit::Nanoseconds);
    for name in ["a_seconds", "b_seconds_total", "cseconds", "d", "seconds"] {
        timed(name).histogram().unwrap();
    }
    timed("e_seconds_total").counter().unwrap();
    timed("f_seconds").counter().unwrap();
    timed("g_seconds_total").gauge().unwrap();
    timed("h_seconds_total").up_down_counter().unwrap();
    let body = ProtobufEncoder::new().to_vec(&manual_engine(&registry).refresh());
    let families = protobuf::families(&body).unwrap();
    let with_unit = families.iter().filter(|family| !family.unit.is_empty());
    let names: Vec<_> = with_unit.map(|family| &family.name).collect();
    assert_eq!(names, ["a_seconds", "e_seconds_total", "f_seconds"]);
}

/// Returns the `# TYPE` lines of `text`, without that prefix.
fn types(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.strip_prefix("# TYPE ")).collect()
}

/// A strict parser reads a header for `size_count` as a second header of the histogram `size`.
#[test]
fn a_text_family_has_no_header_if_its_name_is_a_sample_of_another() {
    let registry = Registry::new();
    for name in ["size", "size_bucket", "size_count", "size_sum", "level_sum", "wait_bucket"] {
        registry.histogram(name, "Help.").unwrap().record(7);
    }
    registry.gauge("level", "Help.").unwrap();
    let _wait = registry.summary("wait", "Help.", SummarySettings::new()).unwrap();
    registry.histogram("wait_sum", "Help.").unwrap().record(7);
    let text = render_text(&manual_engine(&registry));
    let typed = [
        "level gauge",
        "level_sum histogram",
        "size histogram",
        "wait summary",
        "wait_bucket histogram",
    ];
    assert_eq!(types(&text), typed);
    assert_eq!(text.matches("# HELP ").count(), typed.len());
    assert!(text.contains("\nsize_count_sum 7\n"), "{text}");
}

#[test]
fn the_counter_of_rejected_updates_has_one_header() {
    run_isolated(|| {
        static INVALID: Counter = Counter::new("wrong_kind", "Rejected.");
        test_support::occupy_name("wrong_kind");
        INVALID.add(3);
        let engine = Engine::builder().own_metrics(false).start().unwrap();
        // A source brings in a metric with this name when it polls a process that has rejections.
        let name = "tachometer_rejected_records_total";
        engine.registry().metric(name, "Of a peer.").label("source", "peer").counter().unwrap();
        let text = render_text(&engine);
        assert_eq!(types(&text), [format!("{name} counter")]);
        assert!(text.ends_with("metric=\"wrong_kind\"} 3\n"), "{text}");
    });
}

#[test]
fn a_summary_with_a_fractional_count_is_untyped_in_openmetrics() {
    let engine = manual_engine(&Registry::new());
    let page = b"# TYPE wait summary\nwait{quantile=\"0.5\"} 1\nwait_sum 2\nwait_count 1.5\n";
    let source = source::from_fn("peer", |_| Samples::parse(PageFormat::Text, page));
    let sources = Sources::builder().source(source, PollSettings::new()).start(&engine).unwrap();
    sources.poll_all();
    let text = String::from_utf8(OpenMetricsEncoder::new().to_vec(&engine.refresh())).unwrap();
    let of_summary = types(&text).into_iter().filter(|line| line.starts_with("wait"));
    assert_eq!(
        Vec::from_iter(of_summary),
        ["wait unknown", "wait_count unknown", "wait_sum gauge"]
    );
}
