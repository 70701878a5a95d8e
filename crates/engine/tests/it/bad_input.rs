//! Tests bad input: invalid names, conflicting definitions, invalid bounds, panicking callbacks and
//! unusual text. Each error must state the problem, its location and the remedy, and the scrape
//! response must always stay valid.

use tachometer::limits::{MAX_BUCKETS, MAX_LABEL_VALUE_BYTES, MAX_NAME_BYTES};
use tachometer::{Buckets, Counter, Engine, Error, FamilyOf, Histogram, Precision, Registry, Unit};
use test_support::{manual_engine, manual_engine_with_own_metrics, render_text, text_format};

#[test]
fn invalid_metric_names_are_rejected() {
    let registry = Registry::new();
    let long = "x".repeat(MAX_NAME_BYTES + 1);
    for (name, reason) in [
        ("", "a metric name must not be empty"),
        ("9lives_total", "'9' at byte 0; a metric name may contain only ASCII letters"),
        ("requests-total", "'-' at byte 8"),
        ("requests.total", "ASCII letters, digits, '_' and ':'"),
        ("requests total", "' ' at byte 8"),
        ("anfragen_größe", "'ö' at byte 11"),
        ("requests_total\n", "'\\n' at byte 14"),
        ("{}", "'{' at byte 0"),
        (&long, "the name has 257 bytes, but the limit is 256"),
    ] {
        let error = registry.counter(name, "Counted.").expect_err(name);
        let Error::InvalidName { name: reported_name, .. } = &error else { panic!("{error:?}") };
        assert_eq!(reported_name, name);
        let text = error.to_string();
        assert!(text.starts_with("invalid name \"") && text.contains(reason), "{text}");
        assert!(text.len() < 400, "long names must be truncated: {text}");
    }
    registry.counter("job:requests:rate5m", "A recording rule's name.").unwrap().inc();
    registry.counter("_x9", "Odd, and allowed.").unwrap().inc();
    assert_eq!(
        manual_engine(&registry).refresh().len(),
        2,
        "rejected metrics must leave no series"
    );
}

#[test]
fn invalid_label_names_are_rejected() {
    let registry = Registry::new();
    let names = [
        ("", "a label name must not be empty"),
        ("9", "'9' at byte 0"),
        ("peer-id", "'-' at byte 4"),
        ("job:name", "':' at byte 3"),
        ("größe", "'ö' at byte 2"),
        ("__name__", "reserved by Prometheus"),
        ("__x", "reserved by Prometheus"),
    ];
    for (name, reason) in names {
        let errors = [
            registry.metric("a_total", "A.").label(name, "v").counter().unwrap_err(),
            registry
                .metric("b_total", "B.")
                .keys([name])
                .family_of::<Counter, [String; 1]>()
                .unwrap_err(),
            registry.scope([(name, "v")]).unwrap_err(),
            Engine::builder().registry(&registry).label(name, "v").start().unwrap_err(),
        ];
        for error in errors {
            assert!(matches!(&error, Error::InvalidName { name: n, .. } if n == name), "{error}");
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
    let le = registry.metric("size", "Sizes.").label("le", "1").histogram().unwrap_err();
    assert!(le.to_string().contains("le is reserved for histogram buckets"), "{le}");
    let le = registry
        .metric("size", "Sizes.")
        .keys(["le"])
        .family_of::<Histogram, [String; 1]>()
        .unwrap_err();
    assert!(le.to_string().contains("le is reserved for histogram buckets"), "{le}");
    registry.metric("le_total", "A counter may.").label("le", "1").counter().unwrap();
}

#[test]
fn duplicate_labels_are_rejected() {
    let registry = Registry::new();
    let scope = registry.scope([("shard", "1")]).unwrap();
    let errors = [
        registry.metric("a_total", "A.").label("x", "1").label("x", "1").counter().unwrap_err(),
        scope.metric("b_total", "B.").label("shard", "2").counter().unwrap_err(),
        scope
            .metric("c_total", "C.")
            .keys(["shard"])
            .family_of::<Counter, [String; 1]>()
            .unwrap_err(),
        registry
            .metric("d_total", "D.")
            .keys(["k", "k"])
            .family_of::<Counter, [String; 2]>()
            .unwrap_err(),
        registry
            .metric("e_total", "E.")
            .keys(["overflow"])
            .family_of::<Counter, [String; 1]>()
            .unwrap_err(),
        scope.scope([("shard", "2")]).unwrap_err(),
        registry.metric("f_total", "F.").enum_family::<Counter, (Color, Color)>().unwrap_err(),
    ];
    for error in errors {
        assert!(matches!(error, Error::InvalidName { .. }), "{error:?}");
        assert!(error.to_string().contains("the label occurs twice"), "{error}");
    }
}

#[test]
fn a_name_must_end_in_the_suffix_of_its_unit() {
    let registry = Registry::new();
    // Without a unit, a name may end in any suffix, even one that histograms use for their samples.
    for suffix in ["_bucket", "_count", "_sum"] {
        registry.histogram(&format!("size{suffix}"), "Sizes.").unwrap();
        registry.counter(&format!("alone{suffix}"), "Of no histogram.").unwrap();
    }
    for (name, unit, suffix) in [
        ("wait", Unit::Nanoseconds, "_seconds"),
        ("wait_ns", Unit::Nanoseconds, "_seconds"),
        ("wait_total", Unit::Seconds, "_seconds"),
        ("waitseconds", Unit::Seconds, "_seconds"),
        ("size_mb", Unit::Bytes, "_bytes"),
        ("megabytes", Unit::Bytes, "_bytes"),
        ("used", Unit::Ratio, "_ratio"),
    ] {
        let error = registry.metric(name, "Measured.").unit(unit).counter().expect_err(name);
        assert!(matches!(&error, Error::InvalidName { name: n, .. } if n == name), "{error}");
        let text = error.to_string();
        let advice = format!("must end in {suffix} (a counter: {suffix}_total)");
        assert!(text.contains(&advice) && text.contains(&format!("{unit:?}")), "{text}");
    }
    registry.metric("wait_seconds_total", "Waited.").unit(Unit::Nanoseconds).counter().unwrap();
    registry.metric("size_bytes", "Sizes.").unit(Unit::Bytes).histogram().unwrap();
}

#[test]
fn a_conflict_reports_both_definitions() {
    let registry = Registry::new();
    let metric = |help| registry.metric("wait_seconds", help).unit(Unit::Nanoseconds);
    metric("Waited.").histogram().unwrap();
    metric("Waited.").histogram().expect("the same definition");
    metric("Waited.").label("queue", "in").histogram().expect("another series of the same metric");
    const COARSE: Buckets = Buckets::Fixed(&[0.1, 1.0]);
    let refused = [
        (metric("Waited.").counter().unwrap_err(), "counter \"wait_seconds\""),
        (metric("Waited.").gauge().unwrap_err(), "gauge \"wait_seconds\""),
        (metric("Waited.").up_down_counter().unwrap_err(), "up-down counter \"wait_seconds\""),
        (metric("Waited.").gauge_from(|| 0.0).unwrap_err(), "gauge \"wait_seconds\""),
        (metric("Waited.").unit(Unit::Seconds).histogram().unwrap_err(), "unit Seconds"),
        (
            metric("Waited.").precision(Precision::Three).histogram().unwrap_err(),
            "3 significant figures",
        ),
        (metric("Waited.").buckets(COARSE).histogram().unwrap_err(), "[0.1, 1.0]"),
        (
            metric("Waited!").keys(["q"]).family_of::<Counter, [String; 1]>().unwrap_err(),
            "help \"Waited!\"",
        ),
        (metric("Waited?").enum_family::<Counter, Color>().unwrap_err(), "help \"Waited?\""),
    ];
    for (error, difference) in refused {
        let Error::Conflict { existing, refused } = &error else { panic!("{error:?}") };
        assert!(existing.starts_with("histogram \"wait_seconds\", unit Nanoseconds"), "{existing}");
        assert!(existing.contains("help \"Waited.\""), "{existing}");
        assert!(refused.contains(difference), "{refused}");
        let text = error.to_string();
        assert!(text.contains(existing) && text.contains(refused), "{text}");
        assert!(text.contains("rename one of them, or make the definitions identical"), "{text}");
    }
    assert_eq!(manual_engine(&registry).refresh().len(), 2);
}

#[test]
fn definitions_that_differ_only_in_their_help_text_share_a_series() {
    let registry = Registry::new();
    for help in ["Errors.", "Number of errors."] {
        registry.counter("errors_total", help).unwrap().add(50);
        let by_peer = registry.metric("sent_total", help).keys(["peer"]);
        by_peer.family_of::<Counter, u8>().unwrap().at(1).inc();
    }
    let text = render_text(&manual_engine(&registry));
    for line in ["# HELP errors_total Errors.\n", "errors_total 100\n", "{peer=\"1\"} 2\n"] {
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn a_histogram_reserves_its_sample_names() {
    for suffix in ["_bucket", "_count", "_sum"] {
        let registry = Registry::new();
        registry.histogram("size", "Sizes.").unwrap();
        let name = format!("size{suffix}");
        let error = registry.counter(&name, "Mine.").expect_err("the histogram uses this name");
        let Error::Conflict { existing, refused } = &error else { panic!("{error:?}") };
        assert!(existing.contains("histogram \"size\""), "{existing}");
        assert!(refused.contains(&format!("counter \"{name}\"")), "{refused}");
        // The same conflict in the opposite order.
        let registry = Registry::new();
        registry.counter(&name, "Mine.").unwrap().inc();
        let error =
            registry.histogram("size", "Sizes.").expect_err("one of its sample names is taken");
        assert!(matches!(&error, Error::Conflict { existing, .. } if existing.contains(&name)));
        // `parse` panics if the response is invalid.
        text_format::parse(&render_text(&manual_engine(&registry)));
    }
}

#[test]
fn a_series_cannot_be_registered_in_two_ways() {
    let registry = Registry::new();
    let gauge = || registry.metric("level", "Read.").label("tank", "a");
    gauge().gauge_from(|| 1.0).unwrap();
    let error = gauge().gauge_from(|| 2.0).unwrap_err().to_string();
    assert!(error.contains("call `unregister_series`"), "{error}");
    assert!(matches!(gauge().gauge().unwrap_err(), Error::Conflict { .. }));
    let metric = || registry.metric("by_color_total", "By color.");
    metric().label("color", "red").counter().unwrap().inc();
    let error = metric().enum_family::<Counter, Color>().unwrap_err();
    assert!(matches!(&error, Error::Conflict { .. }), "{error}");
    assert!(error.to_string().contains("some series registered individually"), "{error}");
    let by_peer = || registry.metric("by_peer_total", "By peer.");
    by_peer().keys(["peer"]).family_of::<Counter, [String; 1]>().unwrap();
    let error = by_peer().keys(["node"]).family_of::<Counter, [String; 1]>().unwrap_err();
    let text = error.to_string();
    assert!(text.contains("[\"peer\"]") && text.contains("[\"node\"]"), "{text}");
    // Two variants with the same text would export two series under one name.
    let error = registry.metric("by_shade_total", "By shade.").enum_family::<Counter, Shade>();
    let error = error.expect_err("two variants have the same text");
    assert!(error.to_string().contains("dark"), "{error}");
}

tachometer::labels! {
    /// A label with fixed values.
    enum Color("color") { Red = "red", Blue = "blue" }
}
tachometer::labels! {
    /// Two variants with the same text.
    enum Shade("shade") { Dark = "dark", Darker = "dark" }
}

#[test]
fn invalid_bucket_bounds_are_rejected() {
    let registry = Registry::new();
    let many: &'static [f64] = (0..=MAX_BUCKETS).map(|i| i as f64).collect::<Vec<_>>().leak();
    for (bounds, reason) in [
        (&[1.0, f64::NAN][..], "has the bound NaN"),
        (&[1.0, f64::INFINITY], "+Inf is added automatically"),
        (&[-1.0, 1.0], "has the bound -1"),
        (&[2.0, 1.0], "has 2 before 1; bounds must be in strictly ascending order"),
        (&[1.0, 1.0], "has 1 before 1"),
        (many, "has 513 bounds, but the limit is 512"),
    ] {
        let metric = registry.metric("size", "Sizes.").buckets(Buckets::Fixed(bounds));
        let error = metric.histogram().unwrap_err();
        assert!(matches!(&error, Error::InvalidSetting { setting: "buckets", .. }), "{error:?}");
        let text = error.to_string();
        assert!(text.contains("size") && text.contains(reason), "{text}");
    }
    let without_bounds = registry.metric("size", "Sizes.").buckets(Buckets::Fixed(&[]));
    without_bounds.histogram().unwrap().record(3);
    let samples = text_format::parse(&render_text(&manual_engine(&registry)));
    assert_eq!(text_format::value(&samples, "size_bucket", &[("le", "+Inf")]), Some("1"));
}

/// Returns strings that break an encoder that does not escape, or a parser that splits naively.
fn unusual_texts() -> Vec<String> {
    let mut texts: Vec<String> = [
        "",
        " ",
        "\"",
        "\\",
        "\n",
        "\\n",
        "\\\"",
        "a\"} 1\nevil_total 5",
        "x\\",
        "{",
        "}",
        ",",
        "=",
        "a=\"b\",c=\"d\"",
        "# HELP x",
        "\r\n",
        "\t",
        "\0",
        "größe",
        "日本語",
        "🦀",
        "\u{2028}",
        "NaN",
        "+Inf",
        "\u{FEFF}",
        "true",
    ]
    .map(str::to_owned)
    .into();
    texts.push("y".repeat(MAX_LABEL_VALUE_BYTES));
    texts.push("\\\"\n".repeat(MAX_LABEL_VALUE_BYTES / 3));
    texts
}

#[test]
fn unusual_label_values_and_help_texts_are_escaped() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let family: FamilyOf<Counter, [String; 2]> =
        registry.metric("texts_total", "Texts.").keys(["text", "again"]).family_of().unwrap();
    for (index, text) in unusual_texts().iter().enumerate() {
        family.at([text, text]).add(index as u64 + 1);
        let help = format!("{text} is a \"help\" \\ with\na new line");
        // Keep at most 900 characters, to stay within the limit on the length of a help text.
        let short =
            &help[..help.len().min(help.char_indices().nth(900).map_or(usize::MAX, |c| c.0))];
        let name = format!("helped_{index}");
        registry.metric(&name, short).label("text", text.as_str()).gauge().unwrap().set(0.5);
    }
    let text = render_text(&engine);
    let samples = text_format::parse(&text);
    for (index, text) in unusual_texts().iter().enumerate() {
        let labels = [("text", text.as_str()), ("again", text.as_str())];
        // A label with an empty value is not exported.
        let (counter_labels, gauge_labels) =
            if text.is_empty() { (&[][..], &[][..]) } else { (&labels[..], &labels[..1]) };
        let count = (index + 1).to_string();
        assert_eq!(
            text_format::value(&samples, "texts_total", counter_labels),
            Some(&*count),
            "{text:?}"
        );
        assert_eq!(
            text_format::value(&samples, &format!("helped_{index}"), gauge_labels),
            Some("0.5")
        );
    }
    assert_eq!(samples.len(), 2 * unusual_texts().len(), "unexpected samples");
    // Label values that differ only in where they are split are different series.
    family.at(["ab", "c"]).inc();
    family.at(["a", "bc"]).add(2);
    let now = engine.refresh();
    assert_eq!(now.counter_with("texts_total", &[("text", "ab")]).unwrap(), 1);
    assert_eq!(now.counter_with("texts_total", &[("text", "a")]).unwrap(), 2);
}

#[test]
fn panicking_and_non_finite_callbacks_are_exported_safely() {
    let registry = Registry::new();
    let engine = manual_engine_with_own_metrics(&registry);
    let original_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| ()));
    let gauge = |name: &str| registry.metric(name, "Read after each cut.");
    gauge("panics").gauge_from(|| panic!("no sensor")).unwrap();
    gauge("works").gauge_from(|| 1.5).unwrap();
    gauge("infinite").gauge_from(|| f64::NEG_INFINITY).unwrap();
    gauge("huge").gauge_from(|| f64::MAX).unwrap();
    gauge("tiny").gauge_from(|| -f64::MIN_POSITIVE / 3.0).unwrap();
    let inner = registry.clone();
    // A callback may use anything except the snapshot that is being built.
    gauge("records")
        .gauge_from(move || {
            let counter = inner.counter("from_a_callback_total", "Counted.").unwrap();
            counter.inc();
            7.0
        })
        .unwrap();
    for _ in 0..3 {
        drop(engine.refresh());
    }
    let now = engine.refresh();
    std::panic::set_hook(original_hook);
    assert!(now.gauge("panics").unwrap().is_nan());
    assert_eq!(now.gauge("works").unwrap(), 1.5);
    // Gauge callbacks run after a snapshot has read the counters, so the fourth snapshot shows the
    // effects of only three calls.
    assert_eq!(now.counter("tachometer_callback_panics_total").unwrap(), 3);
    assert_eq!(now.counter("from_a_callback_total").unwrap(), 3);
    let mut text = Vec::new();
    tachometer::TextEncoder::new().encode(&now, &mut text);
    let samples = text_format::parse(std::str::from_utf8(&text).unwrap());
    let value = |name| text_format::value(&samples, name, &[]);
    assert_eq!((value("panics"), value("infinite")), (Some("NaN"), Some("-Inf")));
    let number = |name| value(name).unwrap().parse::<f64>().unwrap();
    assert_eq!((number("huge"), number("tiny")), (f64::MAX, -f64::MIN_POSITIVE / 3.0));
}
