//! `tacho diff`: its comparison of two texts, the inputs that it reads, and the command.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use flate2::{Compression, write::GzEncoder};
use tacho::diff::{Report, Scrape, compare};
use tachometer::{
    Encoder, Engine, JsonEncoder, Listener, OpenMetricsEncoder, ProtobufEncoder, Registry,
    SummarySettings, TextEncoder,
};
use test_support::loopback::refusing_address;
use test_support::manual_engine;
use test_support::push::fake::{FakeServer, send_text};
use test_support::random::Random;
use test_support::servers::edge_case_registry;

use crate::common::command::{output, tacho};

/// Compares two texts, whose last lines need no line break.
fn diff(old: impl AsRef<str>, new: impl AsRef<str>) -> Report {
    diff_bytes([old.as_ref(), "\n"].concat(), [new.as_ref(), "\n"].concat())
}

fn diff_bytes(old: impl AsRef<[u8]>, new: impl AsRef<[u8]>) -> Report {
    compare(&Scrape::parse(old.as_ref()).unwrap(), &Scrape::parse(new.as_ref()).unwrap())
}

/// Asserts the lines before the summary, with single spaces. `;` separates the lines of a scrape.
#[track_caller]
fn assert_lines(old: &str, new: &str, expected: &[&str]) {
    let report = diff(old.replace(';', "\n"), new.replace(';', "\n"));
    let text = report.to_string();
    let lines = text.lines().take_while(|line| !line.is_empty() && !report.is_empty());
    let lines = lines.map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
    assert_eq!(Vec::from_iter(lines), expected);
    let is_breaking = expected.iter().any(|it| it.starts_with("gone") || it.starts_with("changed"));
    assert_eq!(report.is_breaking(), is_breaking);
}

#[test]
fn values_order_help_and_empty_labels_are_no_difference() {
    let old = r#"# HELP a Old.;a{x="1",y="2"} 1;a{x="2"} 1;b 1"#;
    assert_lines(old, r#"b NaN 17;# HELP a New.;a{x="2",y=""} 9;a{y="2",x="1"} 5"#, &[]);
}

#[test]
fn metrics_are_gone_new_or_of_another_type() {
    assert_lines(
        "# TYPE a counter;a 1;# TYPE lost gauge;lost 1;b 1;# TYPE c gauge;c 1",
        "# TYPE a gauge;a 1;# TYPE b gauge;b 1;c 1;other 1",
        &[
            "new other: metric with 1 series",
            "new b: the type gauge",
            "changed a: the type counter is now gauge",
            "changed c: the type gauge is now unknown",
            "gone lost: gauge with 1 series",
        ],
    );
    assert_lines("a 1", "a 1;b 1", &["new b: metric with 1 series"]);
}

#[test]
fn likely_renames_are_pointed_out() {
    for (old, new) in [
        ("sent_total", "sent"),
        ("sent_total_total", "sent_total"),
        ("wait_ms", "wait_seconds"),
        ("read_total", "read_bytes_total"),
        ("meshPeers", "mesh_peers"),
        ("node:load", "node_load"),
        ("sent_total", "libp2p_gossipsub_sent_total"),
        ("app_queue_length", "queue_length"),
        ("old_queue_length", "new_queue_length"),
    ] {
        let expected = format!("changed {old}: probably renamed to {new}");
        assert_lines(&format!("{old} 1"), &format!("{new} 1"), &[&expected]);
    }
    // The pair is compared too.
    assert_lines(
        r#"# HELP a Open files.;a{x="1"} 1"#,
        "# HELP b Open files;b 1",
        &["changed a: probably renamed to b", "gone a: the label x"],
    );
    // The closer name wins, and among equals there is no guess.
    assert_lines(
        "read_total 1;read_bytes_total 1",
        "read_bytes 1;read 1",
        &[
            "changed read_bytes_total: probably renamed to read_bytes",
            "changed read_total: probably renamed to read",
        ],
    );
    assert_lines(
        "errors 1",
        "disk_errors 1;net_errors 1",
        &[
            "new disk_errors: metric with 1 series",
            "new net_errors: metric with 1 series",
            "gone errors: metric with 1 series",
        ],
    );
}

#[test]
fn labels_are_reported_by_their_simplest_cause() {
    for (old, new, expected) in [
        (r#"a{x="1",y="2"} 1"#, r#"a{x="1"} 1"#, &["gone a: the label y"][..]),
        (r#"a{x="1"} 1"#, r#"a{x="1",y="2"} 1"#, &["changed a: each series has the new label y"]),
        (r#"a{x="1"} 1"#, r#"a{x="1"} 1;a{y="2"} 1"#, &["new a: the label y, on some series"]),
        (r#"a{x="1"} 1;a{x="2"} 1"#, r#"a{x="1"} 1"#, &[r#"gone a: x="2""#]),
        (r#"a{x="1"} 1"#, r#"a{x="1"} 1;a{x="2"} 1"#, &[r#"new a: x="2""#]),
        (r#"a{x="-1"} 1"#, r#"a{x="1"} 1"#, &[r#"new a: x="1""#, r#"gone a: x="-1""#]),
        (r#"a{x="IPv6"} 1"#, r#"a{x="i_pv6"} 1"#, &[r#"changed a: x="IPv6" is now x="i_pv6""#]),
        (r#"a 1;a{x="1"} 1"#, r#"a{x="1"} 1"#, &["gone a: 1 series: {}"]),
        (
            r#"a{reason="BadScore"} 1"#,
            r#"a{cause="bad_score"} 1"#,
            &[
                "changed a: the label reason was probably renamed to cause",
                r#"changed a: cause="BadScore" is now cause="bad_score""#,
            ],
        ),
        (
            r#"a{x="1",y="1"} 1;a{x="2",y="2"} 1;a{x="1",y="2"} 1"#,
            r#"a{x="1",y="1"} 1;a{x="2",y="2"} 1;a{x="2",y="1"} 1"#,
            &[r#"new a: 1 series: {x="2",y="1"}"#, r#"gone a: 1 series: {x="1",y="2"}"#],
        ),
    ] {
        assert_lines(old, new, expected);
    }
}

#[test]
fn a_long_list_says_what_it_leaves_out() {
    let old = String::from_iter((0..1_100).map(|peer| format!("a{{peer=\"{peer}\"}} 1\n")));
    let text = diff(old, "a{peer=\"0\"} 1").to_string();
    assert!(text.starts_with(r#"gone     a: peer="1", peer="10", "#), "{text}");
    let end = " and 1,079 more\n\nDifferences from 1 metric: 1 gone, 0 changed, 0 new.\n";
    assert!(text.ends_with(end), "{text}");
}

/// Ends `scrape` with a comment, which shows that its last histogram or summary was not cut off.
fn complete(scrape: &str) -> String {
    format!("{scrape};# The end.;")
}

fn histogram(bounds: &str) -> String {
    let buckets = bounds.split(' ').map(|bound| format!("h_bucket{{le=\"{bound}\"}} 0;"));
    format!("# TYPE h histogram;{}h_sum 0;h_count 0", String::from_iter(buckets))
}

#[test]
fn bounds_are_compared_as_numbers() {
    let rounded = r#"changed h: rounded differently: le="0.3" is now le="0.30000000000000004""#;
    for (old, new, expected) in [
        ("1 +Inf", "1 2 +Inf", &[r#"new h: le="2""#][..]),
        ("-2 -1 1 10 +Inf", "1 +Inf", &[r#"gone h: le="-2", le="-1", le="10""#]),
        ("0.3 +Inf", "0.30000000000000004 +Inf", &[rounded]),
        (
            "0.2 0.3 7",
            "0.1 0.30000000000000004 8",
            &[r#"new h: le="0.1", le="8""#, rounded, r#"gone h: le="0.2", le="7""#],
        ),
        (
            "0.5 1 1048576 +Inf",
            "0.5 1.0 1.048576e+06 +Inf",
            &[concat!(
                r#"changed h: spelled differently: le="1" is now le="1.0", "#,
                r#"le="1048576" is now le="1.048576e+06""#
            )],
        ),
    ] {
        assert_lines(&complete(&histogram(old)), &complete(&histogram(new)), expected);
    }
    // Without a type, no Prometheus normalizes the label.
    let expected = [r#"new h_bucket: le="1.0""#, r#"gone h_bucket: le="1""#];
    assert_lines(r#"h_bucket{le="1"} 0"#, r#"h_bucket{le="1.0"} 0"#, &expected);
}

#[test]
fn a_new_type_changes_the_bounds_that_prometheus_3_respells() {
    let untyped = |bounds| histogram(bounds).replace("# TYPE h histogram;", "");
    let (typed, change) = ("new h: the type histogram", r#"le="1" is now le="1.0""#);
    for (bounds, cause) in [
        ("1 +Inf", "Prometheus 3 respells only a metric with a type"),
        ("1.0 +Inf", "spelled differently"),
    ] {
        let changed = format!("changed h: {cause}: {change}");
        assert_lines(&untyped("1 +Inf"), &histogram(bounds), &[typed, &changed]);
    }
    assert_lines(&untyped("0.5 1.0 +Inf"), &histogram("0.5 1.0 +Inf"), &[typed]);
}

#[test]
fn a_change_in_only_some_series_is_a_difference() {
    let buckets = |first, second| {
        format!(
            "h_bucket{{k=\"x\",le=\"{first}\"}} 1\nh_bucket{{k=\"y\",le=\"{second}\"}} 1\nz 1\n"
        )
    };
    assert!(diff(buckets("1", "1.0"), buckets("1", "1")).is_breaking());
    assert!(diff(buckets("1", "1.0"), buckets("1", "1.0")).is_empty());

    let start = "# TYPE c counter\nc_total{a=\"1\"} 1\nc_created{a=\"1\"} 1\nc_total{a=\"2\"} 1\n";
    let (both, one) =
        (format!("{start}c_created{{a=\"2\"}} 1\n# EOF\n"), format!("{start}# EOF\n"));
    assert!(diff(both, one).is_breaking());
}

#[test]
fn a_scrape_that_was_cut_inside_a_metric_is_refused() {
    // The orders of `prometheus`, of `prometheus-client`, and of a summary.
    for samples in [
        r#"histogram;h_bucket{le="1"} 0;h_bucket{le="+Inf"} 0;h_sum 0;h_count 0;"#,
        r#"histogram;h_sum 0;h_count 0;h_bucket{le="1"} 0;h_bucket{le="+Inf"} 0;"#,
        r#"summary;h{quantile="0.5"} 0;h{quantile="0.9"} 0;h_sum 0;h_count 0;"#,
    ] {
        let whole = format!("a 1;# HELP h Waits.;# TYPE h {samples}").replace(';', "\n");
        assert!(diff_bytes(&whole, &whole).is_empty());
        let (in_help, in_samples) = (5..=19, whole.find("\nh").unwrap() + 2..whole.len() - 1);
        for length in in_help.chain(in_samples) {
            assert!(Scrape::parse(&whole.as_bytes()[..length]).is_err(), "{}", &whole[..length]);
        }
    }
    let error = Scrape::parse(b"# TYPE h histogram\nh_bucket{le=\"1\"} 0\n").unwrap_err();
    assert!(
        error.to_string().starts_with(r#"it ends inside the histogram h, which lacks le="+Inf""#)
    );
    // These exporters write no sum for any series.
    for whole in [
        r#"# TYPE s summary;s{quantile="0.5"} 0;s_count 0"#,
        r#"# TYPE h histogram;h_bucket{le="+Inf"} 0;h_count 0;h_bucket{a="b",le="+Inf"} 0;h_count{a="b"} 0"#,
    ] {
        assert_lines(whole, whole, &[]);
    }
}

#[test]
fn a_scrape_that_was_cut_inside_a_line_is_refused() {
    let whole = "# TYPE a gauge\na 123 456\nb{x=\"y\"} 1.25\r\n# EOF";
    for length in 1..whole.len() {
        let cut = &whole[..length];
        assert_eq!(Scrape::parse(cut.as_bytes()).is_ok(), cut.ends_with('\n'), "{cut}");
    }
    assert!(Scrape::parse(whole.as_bytes()).is_ok());
    let error = Scrape::parse(b"a 1\nb 12").unwrap_err().to_string();
    assert!(error.starts_with("its last line has no line break"), "{error}");
}

#[test]
fn what_is_past_a_limit_is_refused_as_too_large() {
    let long = "m".repeat(1_000_000);
    for (text, expected) in [
        (format!("{long} 1\n"), "is longer than 2048 bytes"),
        (format!("m{{{long}=\"x\"}} 1\n"), "is longer than 2048 bytes"),
        ("\n".repeat(5_000_001), "too large: it has 5,000,001 lines, and the limit is 5,000,000"),
    ] {
        let error = Scrape::parse(text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(expected) && error.len() < 200, "{error}");
    }
}

#[test]
fn a_snapshot_that_cannot_be_read_is_still_called_one() {
    let error = |text: String| Scrape::parse(text.as_bytes()).unwrap_err().to_string();
    let start = r#"{"format":"tachometer","version":1,"#;
    let large = error(format!("{start}{}}}", " ".repeat(tachometer::limits::MAX_JSON_BYTES)));
    assert!(large.starts_with("it is too large: its JSON has "), "{large}");
    let cut = error(start.to_owned());
    assert!(cut.starts_with("it is not a scrape in tachometer's JSON ("), "{cut}");
}

#[test]
#[ignore = "slow"]
fn a_scrape_of_three_million_series_is_compared() {
    let old =
        String::from_iter((0..3_000_000).map(|id| format!("m{{id=\"{id}\",a=\"1\",b=\"1\"}} 1\n")));
    assert!(old.len() > 85_000_000);
    let report = diff(old, "m 1").to_string();
    assert!(report.ends_with("Differences from 1 metric: 3 gone, 0 changed, 0 new.\n"), "{report}");
}

#[test]
fn a_long_report_says_what_it_leaves_out() {
    let old = String::from_iter((0..10_005).map(|index| format!("m{index} 1\n")));
    let text = diff(old, "m0 1").to_string();
    let end =
        "gone     and 4 more\n\nDifferences from 10,005 metrics: 10,004 gone, 0 changed, 0 new.\n";
    assert!(text.ends_with(end) && text.lines().count() == 10_003, "{:?}", text.lines().last());
}

#[test]
fn the_metrics_about_tachometer_follow_the_result() {
    let own = "tachometer_series 1\ntachometer_shards 1\n";
    let also = "The new scrape also has 2 metrics about tachometer itself.\n";
    let text = diff("a 1", format!("a 1\n{own}")).to_string();
    assert_eq!(text, format!("No difference in 1 metric.\n{also}"));
    let text = diff("series 1", own).to_string();
    assert!(text.starts_with("gone     series: metric") && text.ends_with(also), "{text}");
    let expected = ["gone z: metric with 1 series", "gone tachometer_shards: metric with 1 series"];
    assert_lines("a 1;tachometer_shards 1;z 1", "a 1", &expected);
}

#[test]
fn a_histogram_has_only_the_samples_that_were_written() {
    let whole = histogram("1 +Inf");
    let uncounted = complete(&whole.replace(";h_count 0", ""));
    assert_lines(&whole, &complete(&histogram("1")), &[r#"gone h: le="+Inf""#]);
    assert_lines(&whole, &uncounted, &["gone h: _count"]);
    assert_lines(&uncounted, &whole, &["new h: _count"]);
}

#[test]
fn a_summary_that_becomes_a_histogram_loses_its_quantiles() {
    let summary = r#"# TYPE h summary;h{quantile="0.5"} 0;h{quantile="1"} 0;h_sum 0;h_count 0"#;
    let expected = [
        r#"new h: le="1", le="+Inf""#,
        "changed h: the type summary is now histogram",
        r#"gone h: quantile="0.5", quantile="1""#,
    ];
    assert_lines(summary, &histogram("1 +Inf"), &expected);
    let changed = r#"changed h: spelled differently: quantile="1" is now quantile="1.0""#;
    assert_lines(summary, &summary.replace("\"1\"", "\"1.0\""), &[changed]);
    assert_lines(summary, &summary.replace("h_sum 0;", ""), &["gone h: _sum"]);
}

#[test]
fn open_metrics_is_compared_by_the_names_of_its_samples() {
    let text = "# TYPE a_total counter;a_total 1";
    let (plain, created) =
        ("# TYPE a counter;a_total 1;# EOF", "# TYPE a counter;a_total 1;a_created 5;# EOF");
    assert_lines(text, plain, &[]);
    assert_lines(text, "# TYPE a counter;a_total 1", &[]);
    assert_lines("# TYPE a counter;a 1", plain, &["changed a: probably renamed to a_total"]);
    assert_lines("# TYPE a counter;a 1", "# TYPE a counter;a 1;# EOF", &[]);
    for old in ["# TYPE a counter;a 1", "# TYPE a counter;a 1;# EOF"] {
        let lost = "changed a: the type counter is now unknown";
        assert_lines(old, "# TYPE a unknown;a 1;# EOF", &[lost]);
    }
    assert_lines("# TYPE b_info gauge;b_info 1", "# TYPE b info;b_info 1;# EOF", &[]);

    let lines = "_created lines of 1 metric, such as a_total";
    let cost = "Prometheus stores each as a series; `created = false` omits them";
    assert_lines(text, created, &[&format!("new {lines}: {cost}")]);
    assert_lines(created, plain, &[&format!("gone {lines}")]);
    assert_lines(created, text, &[&format!("gone {lines}: the new scrape's format has none")]);
    let with_gauge = format!("{text};# TYPE a_created gauge;a_created 5");
    assert_lines(&with_gauge, created, &[]);
    assert_lines(created, &with_gauge, &[]);
    assert_lines(&with_gauge, text, &["gone a_created: gauge with 1 series"]);
}

#[test]
fn a_metric_that_is_only_named_like_created_lines_is_compared() {
    let created = "# TYPE a counter;a_total 1;a_created 5;# EOF";
    let lines = "_created lines of 1 metric, such as a_total";
    let cost = "Prometheus stores each as a series; `created = false` omits them";
    let (gained, lost) =
        (format!("new {lines}: {cost}"), format!("gone {lines}: the new scrape's format has none"));
    for (kind, labels) in [("counter", ""), ("gauge", "{kind=\"web\"}")] {
        let text =
            format!("# TYPE a_total counter;a_total 1;# TYPE a_created {kind};a_created{labels} 5");
        assert_lines(&text, created, &[&gained, &format!("gone a_created: {kind} with 1 series")]);
        assert_lines(created, &text, &[&format!("new a_created: {kind} with 1 series"), &lost]);
    }
}

#[test]
fn a_renamed_counter_can_also_lose_its_type() {
    for (old, new) in [("a_total", "a"), ("a", "a_total")] {
        let renamed = format!("changed {old}: probably renamed to {new}");
        let lost = format!("changed {old}: the type counter is now unknown");
        let scrapes = (format!("# TYPE {old} counter;{old} 1"), format!("{new} 1;# EOF"));
        assert_lines(&scrapes.0, &scrapes.1, &[&renamed, &lost]);
    }
}

#[test]
fn a_family_without_samples_is_compared_as_far_as_it_can_be() {
    let (empty, used) = ("# TYPE a counter;# EOF", r#"# TYPE a_total counter;a_total{x="1"} 1"#);
    assert_lines(empty, "# TYPE a_total counter", &[]);
    assert_lines(empty, used, &["new a_total: 1 series"]);
    assert_lines(used, empty, &["gone a_total: 1 series; the metric is only declared"]);
    assert_lines(empty, "# TYPE a counter", &["changed a_total: probably renamed to a"]);
    let note = "note a_total: has no series, and is not in the new scrape; \
                record in it, and scrape both again";
    assert_lines("b 1;# TYPE a counter;# EOF", "b 1", &[note]);
}

/// Returns the lines of the series of a few metrics. Each line identifies a series in Prometheus.
fn random_series(random: &mut Random) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for _ in 0..1 + random.below(4) {
        let mut pick = |texts: &[&'static str]| texts[random.below(texts.len() as u64) as usize];
        let labels = [pick(&["", "x=\"a\",", "x=\"A\","]), pick(&["", "", "y=\"a\",", "y=\"b\","])];
        let labels = labels.concat();
        match pick(&["a", "a_total", "p_a", "h", "s", "u"]) {
            "h" => lines.extend([
                format!("h_bucket{{{labels}le=\"{}\"}}", pick(&["1", "1.0000000000000002", "2"])),
                format!("h_bucket{{{labels}le=\"{}\"}}", pick(&["+Inf", "+Inf", "2"])),
                format!("h_{}{{{labels}}}", pick(&["count", "count", "sum"])),
            ]),
            "s" => {
                let (name, label) =
                    [("s_sum", ""), ("s", "quantile=\"0.5\"")][random.below(2) as usize];
                lines.insert(format!("{name}{{{labels}{label}}}"));
            }
            "u" => {
                let name = pick(&["u", "u_bucket", "u_sum", "u_count"]);
                let label = pick(&["", "le=\"1\"", "quantile=\"1\""]);
                lines.insert(format!("{name}{{{labels}{label}}}"));
            }
            name => lines.extend([format!("{name}{{{labels}}}")]),
        }
    }
    lines
}

#[test]
#[ignore = "slow"]
fn a_report_is_breaking_exactly_if_a_series_is_gone() {
    let text = |lines: &BTreeSet<String>| {
        let samples = String::from_iter(lines.iter().map(|line| format!("{line} 0\n")));
        format!("# TYPE h histogram\n# TYPE s summary\n{samples}# The end.\n")
    };
    let (mut random, mut outcomes) = (Random::new(1), [0; 2]);
    for _ in 0..3_000 {
        let [shared, mut old, mut new] = [(); 3].map(|()| random_series(&mut random));
        for own in [&mut old, &mut new] {
            if random.below(2) == 0 {
                own.clear();
            }
            own.extend(shared.clone());
        }
        let report = diff(text(&old), text(&new));
        assert_eq!(report.is_breaking(), !old.is_subset(&new), "{old:#?}{new:#?}{report}");
        assert_eq!(report.is_empty(), old == new, "{old:#?}{new:#?}{report}");
        outcomes[usize::from(report.is_breaking())] += 1;
    }
    assert!(outcomes.iter().all(|&count| count > 1_000), "{outcomes:?}");
}

fn in_every_format(engine: &Engine) -> [Vec<u8>; 4] {
    let snapshot = engine.refresh();
    let encoders: [Box<dyn Encoder>; 4] = [
        Box::new(TextEncoder::new()),
        Box::new(OpenMetricsEncoder::new()),
        Box::new(ProtobufEncoder::new()),
        Box::new(JsonEncoder::new()),
    ];
    encoders.map(|mut encoder| encoder.to_vec(&snapshot))
}

#[test]
fn every_format_of_a_snapshot_has_the_same_series() {
    tachometer::labels! { enum Role("role") { Leader = "leader", Follower = "follower" } }
    let registry = edge_case_registry();
    registry.counter("drops", "A counter without its suffix.").unwrap();
    registry.info("build_info", "The build.", [("version", "1")]).unwrap();
    registry.state_set::<Role>("role", "The role.").unwrap().set(Role::Leader);
    registry.metric("score", "Scores.").float_histogram(&[-1.0, 0.1 + 0.2]).unwrap().record(-5.0);
    registry
        .summary("lag", "Lags.", SummarySettings::new().quantiles(&[0.5, 0.99]))
        .unwrap()
        .record(1.0);
    let engine = manual_engine(&registry);
    let scrapes = in_every_format(&engine);
    registry
        .metric("size", "Sizes.")
        .label("of", "keys")
        .buckets(tachometer::Buckets::Fixed(&[1.0, 10.0, 1e6]))
        .histogram()
        .unwrap();
    let larger = in_every_format(&engine);

    for (old, with_more) in scrapes.iter().zip(&larger) {
        assert!(diff_bytes(old, old).is_empty());
        for new in &scrapes {
            // OpenMetrics forbids these types for such a name and such bounds.
            let lost_types = [
                "changed  drops: the type counter is now unknown",
                "changed  score: the type histogram is now unknown",
            ];
            let lost_types = if *new == scrapes[1] && old != new { &lost_types[..] } else { &[] };
            let breaking = |old: &[u8]| {
                let report = diff_bytes(old, new).to_string();
                let lines = report.lines().filter(|line| line.starts_with(['c', 'g']));
                Vec::from_iter(lines.map(str::to_owned))
            };
            assert_eq!(breaking(old), lost_types);
            assert_eq!(
                breaking(with_more),
                [lost_types, &["gone     size: the label of"]].concat()
            );
        }
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn files_are_read_as_people_save_them() {
    let registry = Registry::new();
    registry.metric("size", "Größen.").label("city", "Zürich").histogram().unwrap();
    let [text, open_metrics, protobuf, json] = in_every_format(&manual_engine(&registry));
    assert!(diff_bytes(&protobuf, gzip(&protobuf)).is_empty());
    for bytes in [text, open_metrics, json] {
        let text = String::from_utf8(bytes).unwrap();
        let windows = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
        for saved in [
            Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes)),
            Vec::from_iter(windows.encode_utf16().flat_map(u16::to_be_bytes)),
            gzip(windows.as_bytes()),
            windows.into_bytes(),
            format!("\n\n{text}\n ").into_bytes(),
        ] {
            let report = diff_bytes(&text, saved);
            assert!(report.is_empty(), "{report}");
        }
    }
    assert_lines(r#"{"a.b"} 1"#, "a_b 1", &["changed a.b: probably renamed to a_b"]);
}

#[test]
fn protobuf_is_recognized_whichever_character_its_length_is() {
    for length in 1..150 {
        let registry = Registry::new();
        registry.gauge("a", &"h".repeat(length)).unwrap();
        let [text, _, protobuf, _] = in_every_format(&manual_engine(&registry));
        assert!(diff_bytes(text, protobuf).is_empty(), "{length}");
    }
}

#[test]
fn what_is_not_a_scrape_is_described() {
    let [_, _, protobuf, _] = in_every_format(&manual_engine(&edge_case_registry()));
    let compressed = gzip(b"a 1\n");
    let with_headers = [&b"HTTP/2 200\r\ncontent-encoding: gzip\r\n\r\n"[..], &compressed].concat();
    for (bytes, expected) in [
        (&b""[..], "it has no metrics"),
        (b"\xef\xbb\xbf\r\n", "it has no metrics"),
        (b"# EOF\n", "it has no metrics"),
        (b"\n<!DOCTYPE html>\n<title>Sign in</title>", r#"begins with "<!DOCTYPE html>"#),
        (br#"{"error": "no such route"}"#, "no such route"),
        (b"[]", "it is not a scrape"),
        (b"404 page not found\n", r#"line 1: expected a metric name, found "404 page"#),
        (b"HTTP/1.1 200 OK\r\n\r\na 1\n", r#"begins with "HTTP/1.1 200 OK"#),
        (&with_headers, r#"begins with "HTTP/2 200"#),
        (b"a 1\nb{x=\"1", "line 2: "),
        (b"# HELP a Jobs.\ra 1\r", "the lines end in CR alone"),
        (&protobuf[..protobuf.len() - 1], " or in protobuf ("),
        (&compressed[..compressed.len() - 1], "corrupt or was cut off"),
    ] {
        let error = Scrape::parse(bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn control_characters_cannot_forge_a_line() {
    let old = "{\"a\\nb\x1b[2J\"} 1\nc{x=\"\u{202e}\\n\\\"नमस्ते\"} 1\nc{x=\"1\"} 1";
    let expected =
        [r"gone     a\nb\u001b[2J: metric with 1 series", r#"gone     c: x="\u202e\n\"नमस्ते""#];
    assert_eq!(Vec::from_iter(diff(old, "c{x=\"1\"} 1").to_string().lines().take(2)), expected);
}

/// Returns the exit code, and standard output and error together.
fn run(folder: &Path, arguments: &str) -> (Option<i32>, String) {
    let mut command = tacho(&format!("diff {arguments}"));
    let (result, out, err) = output(command.current_dir(folder).env_remove("TACHO_TOKEN"));
    (result.status.code(), out + &err)
}

#[test]
fn the_command_prints_the_example_of_the_manual() {
    let folder = tempfile::tempdir().unwrap();
    let old = format!(
        "# TYPE sent_total counter;sent_total 1;peers{{reason=\"BadScore\"}} 1;\
         # TYPE lag_seconds summary;lag_seconds{{quantile=\"0.99\"}} 1;{}",
        histogram("1 +Inf")
    );
    let new = format!(
        "# TYPE sent counter;sent 1;peers{{reason=\"bad_score\"}} 1;\
         # TYPE lag_seconds histogram;lag_seconds_bucket{{le=\"+Inf\"}} 1;{}",
        histogram("1.0 +Inf")
    );
    for (name, text) in [("old.txt", old), ("new.txt", new)] {
        let text = complete(&(text + ";lag_seconds_count 1"));
        let text = text.replace(";h_", ";batch_size_").replace(" h ", " batch_size ");
        std::fs::write(folder.path().join(name), text.replace(';', "\n")).unwrap();
    }
    let (code, text) = run(folder.path(), "old.txt new.txt");
    let manual = include_str!("../../../docs/monitoring/tacho.md");
    assert!(code == Some(1) && manual.contains(&format!("```text\n{text}```")), "{text}");

    let old = std::fs::File::open(folder.path().join("old.txt")).unwrap();
    let mut piped = tacho("diff old.txt -");
    let (result, out, _) = output(piped.current_dir(&folder).stdin(Stdio::from(old)));
    assert_eq!((result.status.code(), &*out), (Some(0), "No difference in 4 metrics.\n"));
}

#[test]
fn the_command_scrapes_urls_and_names_what_it_cannot_read() {
    let registry = Registry::new();
    registry.gauge("level", "A level.").unwrap();
    let engine = manual_engine(&registry);
    let builder = || Listener::builder().request_time(Duration::from_secs(60));
    let open = builder().bind(&engine, "127.0.0.1:0").unwrap();
    let guarded = builder().bearer_token("secret").bind(&engine, "127.0.0.1:0").unwrap();
    let (open, guarded, refusing) = (open.local_addr(), guarded.local_addr(), refusing_address());
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in
        [("old:1", "# TYPE level gauge\nlevel 7\n"), ("token", "secret\n"), ("empty", "")]
    {
        std::fs::write(folder.path().join(name), text).unwrap();
    }

    let truncating = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        let head = "HTTP/1.1 200 OK\r\nContent-Type: application/openmetrics-text\r\n";
        send_text(stream, &format!("{head}Content-Length: 8\r\n\r\nlevel 1\n"));
    });

    let (kept, health) = ("in 1 metric.", format!("http://{open}/health"));
    for (arguments, code, expected) in [
        (format!("old:1 {open}"), 0, kept),
        (format!("old:1 http://{open}/metrics"), 0, kept),
        (format!("old:1 {guarded} --token-file token"), 0, kept),
        (format!("old:1 {guarded}"), 2, "status 401; give a token with --token-file"),
        (format!("old:1 {guarded} --user me"), 2, "give both --user and --password-file"),
        (
            format!("old:1 {open}/none?key=secret"),
            2,
            "/none?********: the server responded with status 404",
        ),
        (format!("old:1 {open}/a@b"), 2, &format!("cannot read http://{open}/a@b: ")),
        (format!("old:1 http://me:secret?@{open}"), 2, "cannot read http://********: "),
        (
            format!("old:1 http://me:secret@{open}"),
            2,
            &format!("cannot read http://{open}/metrics"),
        ),
        (format!("{health} old:1"), 2, &format!("cannot read {health}: it is not a scrape")),
        (format!("old:1 {refusing}"), 2, &format!("cannot read http://{refusing}/metrics")),
        (format!("{} old:1", truncating.url()), 2, "it may have been cut off"),
        ("old:1 empty".to_owned(), 2, "cannot read empty: it has no metrics"),
        ("absent.txt old:1".to_owned(), 2, "cannot read absent.txt: No such file"),
        ("- -".to_owned(), 2, "only one scrape can be standard input"),
    ] {
        let (actual, text) = run(folder.path(), &arguments);
        assert!(actual == Some(code) && text.contains(expected), "{arguments}: {text}");
        assert!(!text.contains("secret"), "{text}");
    }
}
