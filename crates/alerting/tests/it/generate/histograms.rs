//! Generated queries work over both classic and native histograms.

use serde_json::{Value, json};
use std::collections::BTreeSet;
use tachometer::declare::Bundle;
use tachometer::generate::{self, Dashboard};
use tachometer::query::Labels;
use tachometer::{Histogram, Kind};
use tachometer_alerting::generate::add_matchers;
use test_support::prometheus::panels::queries;
use test_support::prometheus::server::Prometheus;
use test_support::promql::data::{NativeHistogram, START_MS, TestSeries};
use test_support::promql::remote::Connection;

tachometer::bundle! {
    /// A bundle whose dashboard variables come from a histogram.
    pub struct Waits("own_", "Waits") {
        /// The time that a request waited.
        pub wait: Histogram = "wait_seconds" => asks("How long do requests wait?");
    }
}

/// Returns the built-in bundles and `Waits`.
fn bundles() -> Vec<Bundle> {
    let mut bundles = tachometer::catalogue::declarations();
    bundles.push(Waits::declaration());
    bundles
}

/// Returns the names of the histograms that `bundles` record directly.
fn histograms(bundles: &[Bundle]) -> Vec<String> {
    let series = bundles.iter().flat_map(Bundle::series);
    let recorded = series.filter(|s| s.kind() == Kind::Histogram && s.expression().is_none());
    recorded.map(|s| s.full_name().to_owned()).collect()
}

/// Returns the selectors from which a dashboard's variables take their values.
fn variable_selectors(dashboard: &Value) -> impl Iterator<Item = String> {
    let all = dashboard["templating"]["list"].as_array().unwrap().iter();
    all.filter_map(|variable| {
        let arguments = variable["query"]["query"].as_str()?.strip_prefix("label_values(")?;
        Some(arguments.rsplit_once(',')?.0.to_owned())
    })
}

/// Returns the expressions of all panels, variables and rules.
fn expressions(bundles: &[Bundle]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for dashboard in generate::grafana(bundles).iter().map(Dashboard::to_json) {
        all.extend(queries(&dashboard, "1m"));
        all.extend(variable_selectors(&dashboard));
    }
    for file in generate::rules(bundles).unwrap() {
        let rules = file.groups().iter().flat_map(|group| group.rules());
        all.extend(rules.map(|rule| rule.query().text().to_owned()));
    }
    all
}

/// Returns whether an expression names the native form of a histogram, and whether it names the
/// classic form.
fn named_forms(expression: &str, histogram: &str) -> (bool, bool) {
    let words = expression.split(|c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c));
    let suffixes: Vec<_> = words.filter_map(|word| word.strip_prefix(histogram)).collect();
    let is_classic = ["_bucket", "_count", "_sum"].iter().any(|part| suffixes.contains(part));
    (suffixes.contains(&""), is_classic)
}

#[test]
fn every_expression_over_a_histogram_names_both_forms() {
    let bundles = bundles();
    let expressions = expressions(&bundles);
    for histogram in histograms(&bundles) {
        let mut use_count = 0;
        for expression in &expressions {
            let (native, classic) = named_forms(expression, &histogram);
            assert_eq!(native, classic, "{histogram} in {expression}");
            use_count += usize::from(native);
        }
        assert!(use_count > 0, "no expression uses {histogram}");
    }
}

/// The number of samples of each series, 15 seconds apart.
const SAMPLES: u64 = 25;

/// Returns a histogram that gains 150 observations between 1 and 2 with each sample.
fn series(name: &str, instance: &str, is_native: bool) -> Vec<TestSeries> {
    let counts = || (0..SAMPLES).map(|n| (START_MS + n as i64 * 15_000, (n + 1) * 150));
    let labels = |suffix: &str, le: Option<&str>| {
        let name = format!("{name}{suffix}");
        let common = [("__name__", name.as_str()), ("instance", instance)];
        Labels::new(common.into_iter().chain(le.map(|le| ("le", le))))
    };
    if is_native {
        let natives = counts().map(|(time, count)| {
            // In schema 0, the bucket with index 1 holds the values between 1 and 2.
            let native = NativeHistogram {
                schema: 0,
                zero_threshold: 0.0,
                zero_count: 0,
                positive: vec![(1, count)],
                negative: Vec::new(),
                sum: count as f64 * 1.5,
            };
            (time, Some(native))
        });
        return vec![TestSeries {
            labels: labels("", None),
            floats: Vec::new(),
            natives: natives.collect(),
        }];
    }
    let part = |(suffix, le, factor): (&str, Option<&str>, f64)| TestSeries {
        labels: labels(suffix, le),
        floats: counts().map(|(time, count)| (time, count as f64 * factor)).collect(),
        natives: Vec::new(),
    };
    // Each part has a name suffix, an `le` label, and its value as a multiple of the count.
    let parts = [
        ("_bucket", Some("0.25"), 0.0),
        ("_bucket", Some("1"), 0.0),
        ("_bucket", Some("2"), 1.0),
        ("_bucket", Some("+Inf"), 1.0),
        ("_count", None, 1.0),
        ("_sum", None, 1.5),
    ];
    parts.map(part).into()
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_returns_data_for_classic_and_native_histograms() {
    let bundles = bundles();
    let histograms = histograms(&bundles);
    let flags = ["--web.enable-remote-write-receiver", "--enable-feature=native-histograms"];
    let server = Prometheus::with_arguments(None, &flags);
    let mut connection = Connection::new(server.address());
    // Instance `classic` and instance `native` each have one form, and instance `both` has both.
    let mut sent = Vec::new();
    for (instance, is_native) in
        [("classic", false), ("native", true), ("both", false), ("both", true)]
    {
        sent.extend(histograms.iter().flat_map(|name| series(name, instance, is_native)));
    }
    connection.write(&sent);
    let time = (START_MS / 1_000 + (SAMPLES as i64 - 1) * 15).to_string();
    let mut results = |expression: &str, instance: &str| {
        let query = add_matchers(expression, &format!("instance=\"{instance}\""));
        let data = connection.query("/api/v1/query", &[("query", query), ("time", time.clone())]);
        let data = data.unwrap_or_else(|error| panic!("{expression}: {error}"));
        data["result"].as_array().unwrap().clone()
    };

    let mut nonempty_count = 0;
    for expression in expressions(&bundles) {
        if histograms.iter().all(|name| named_forms(&expression, name) == (false, false)) {
            continue;
        }
        let has_data = ["classic", "native", "both"]
            .map(|instance| !results(&expression, instance).is_empty());
        assert_eq!(has_data, [has_data[0]; 3], "{expression}");
        nonempty_count += usize::from(has_data[0]);
    }
    // Guard against a test that passes only because the queries return nothing.
    assert!(nonempty_count > 2 * histograms.len(), "{nonempty_count} expressions returned data");

    let dashboard = Dashboard::of_bundle(&Waits::declaration()).to_json();
    let heat_map = &queries(&dashboard, "1m")[0];
    let classic = results(heat_map, "classic");
    let cell =
        |le: &str| &classic.iter().find(|sample| sample["metric"]["le"] == le).unwrap()["value"][1];
    // The window of one minute covers four increases of 150 observations.
    assert_eq!([cell("1"), cell("2"), cell("+Inf")], ["0", "600", "600"]);
    for instance in ["native", "both"] {
        let native = results(heat_map, instance);
        assert_eq!(native.len(), 1, "{native:?}");
        // A bucket is `[boundary rule, lower bound, upper bound, count]`.
        assert_eq!(native[0]["histogram"][1]["buckets"], json!([[0, "1", "2", "600"]]));
    }
}
