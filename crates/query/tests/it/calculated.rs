//! Tests of behavior that Prometheus 2.42 lacks or implements differently. The expected values are
//! derived from the definitions, because they cannot come from that server.

use crate::compare::is_near;
use tachometer::query::{
    Answer, Bucket, Distribution, InstantSample, Labels, Query, STALE, Sample, Settings,
    Source as _,
};
use test_support::promql::memory::MemorySource;

/// Builds a histogram from `(lower, upper, count)` buckets and the sum of its observations.
fn distribution(buckets: &[(f64, f64, f64)], sum: f64) -> Distribution {
    let count = buckets.iter().map(|bucket| bucket.2).sum();
    let bucket = |&(lower, upper, count): &(f64, f64, f64)| Bucket { lower, upper, count };
    Distribution::new(count, sum, buckets.iter().map(bucket).collect())
}

/// Returns the series that the tests query:
///
/// - `h` is a histogram with a sample every 10 s from 10 s to 60 s, and a reset before the fifth.
///   A sample of size `n` has `n` observations from 0 to 1, `2n` from 1 to 4, and a sum of `5n`.
/// - `other` is a second histogram.
/// - `g` is a gauge.
/// - `c_bucket` is a classic histogram of 10 observations.
fn memory() -> MemorySource {
    let scaled = |n: f64| distribution(&[(0.0, 1.0, n), (1.0, 4.0, 2.0 * n)], 5.0 * n);
    let samples =
        [(10_000, 1.0), (20_000, 2.0), (30_000, 4.0), (40_000, 6.0), (50_000, 1.0), (60_000, 3.0)];
    let histograms = samples.map(|(time, n)| (time, scaled(n)));
    let le = |bound| [("__name__", "c_bucket"), ("le", bound)];
    MemorySource::default()
        .with_histograms(&[("__name__", "h"), ("job", "a")], &histograms)
        .with_histograms(
            &[("__name__", "other"), ("job", "b")],
            &[(60_000, distribution(&[(1.0, 2.0, 4.0)], 6.0))],
        )
        .with(&[("__name__", "g"), ("job", "a")], &[(50_000, 7.0), (60_000, 8.0)])
        .with(&le("1"), &[(60_000, 4.0)])
        .with(&le("2"), &[(60_000, 8.0)])
        .with(&le("+Inf"), &[(60_000, 10.0)])
}

/// Settings in which windows include both ends, so that they contain more samples.
fn closed_windows() -> Settings {
    Settings { left_open: false, ..Settings::default() }
}

/// Evaluates a query at 60 s, the time of the last samples.
fn evaluate_with(text: &str, settings: &Settings) -> Vec<InstantSample> {
    match Query::parse(text).unwrap().instant(&memory(), 60_000, settings).unwrap() {
        Answer::Vector(samples) => samples,
        other => panic!("{text}: {other:?}"),
    }
}

fn evaluate(text: &str) -> Vec<InstantSample> {
    evaluate_with(text, &closed_windows())
}

/// Evaluates a query that must return exactly one float.
fn number(text: &str) -> f64 {
    match &evaluate(text)[..] {
        [InstantSample { value: Sample::Float(value), .. }] => *value,
        other => panic!("{text}: {other:?}"),
    }
}

/// Evaluates a query that must return exactly one histogram.
fn histogram(text: &str) -> Distribution {
    match &evaluate(text)[..] {
        [InstantSample { value: Sample::Histogram(value), .. }] => Distribution::clone(value),
        other => panic!("{text}: {other:?}"),
    }
}

#[test]
fn histograms_have_averages_and_fractions() {
    assert!(is_near(number("histogram_avg(h)"), 5.0 / 3.0));
    assert!(is_near(number("histogram_avg(rate(h[40s]))"), 5.0 / 3.0));
    assert_eq!(number("histogram_fraction(0, 1, h)"), 1.0 / 3.0);
    assert_eq!(number("histogram_fraction(0, 2.5, h)"), 2.0 / 3.0);
    // Fractions of a classic histogram.
    assert_eq!(number("histogram_fraction(0, 1, c_bucket)"), 0.4);
    assert_eq!(number("histogram_fraction(0.5, 1.5, c_bucket)"), 0.4);
    assert_eq!(number("histogram_fraction(-Inf, Inf, c_bucket)"), 1.0);
    assert_eq!(
        number("histogram_fraction(2, 5, c_bucket)"),
        0.0,
        "nothing is known above the last finite bound"
    );
    assert_eq!(number("histogram_fraction(2, Inf, c_bucket)"), 0.2);
    assert_eq!(number("histogram_fraction(-5, 0.5, c_bucket)"), 0.2);
    assert_eq!(number("histogram_fraction(3, 2, c_bucket)"), 0.0);
    assert!(number("histogram_fraction(NaN, 2, c_bucket)").is_nan());
    assert_eq!(evaluate("histogram_avg(g)"), []);
}

#[test]
fn range_functions_apply_to_histograms() {
    let scaled = |n: f64, sum: f64| distribution(&[(0.0, 1.0, n), (1.0, 4.0, 2.0 * n)], sum);
    assert_eq!(histogram("last_over_time(h[20s])"), scaled(3.0, 15.0));
    assert_eq!(histogram("sum_over_time(h[20s])"), scaled(10.0, 50.0));
    assert_eq!(histogram("avg_over_time(h[10s])"), scaled(2.0, 10.0));
    assert_eq!(number("count_over_time(h[50s])"), 6.0);
    assert_eq!(number("resets(h[50s])"), 1.0);
    assert_eq!(number("changes(h[50s])"), 5.0);
    // The increase is 3 - 1, plus the 6 before the reset.
    assert_eq!(histogram("increase(h[50s])"), scaled(8.0, 40.0));
    assert_eq!(histogram("rate(h[50s])"), scaled(8.0 / 50.0, 40.0 / 50.0));
    assert_eq!(histogram("delta(h[20s])"), scaled(-3.0, -15.0));
    // Functions of floats ignore histograms.
    for function in ["deriv", "max_over_time", "stddev_over_time"] {
        assert_eq!(evaluate(&format!("{function}(h[50s])")), [], "{function}");
    }
    assert_eq!(evaluate("quantile_over_time(0.5, h[50s])"), []);
}

#[test]
fn histograms_are_added_and_scaled() {
    let sum = distribution(&[(0.0, 1.0, 3.0), (1.0, 4.0, 10.0)], 21.0);
    assert_eq!(histogram("h + on () other"), sum, "overlapping buckets are merged");
    assert_eq!(histogram("sum({__name__=~\"h|other\"})"), sum);
    assert_eq!(histogram("h - h"), distribution(&[], 0.0));
    assert_eq!(histogram("h * 2"), distribution(&[(0.0, 1.0, 6.0), (1.0, 4.0, 12.0)], 30.0));
    assert_eq!(histogram("2 * h"), histogram("h * 2"));
    assert_eq!(histogram("h / 2"), distribution(&[(0.0, 1.0, 1.5), (1.0, 4.0, 3.0)], 7.5));
    assert_eq!(histogram("-h"), histogram("h * -1"));
    assert_eq!(
        histogram("avg({__name__=~\"h|other\"})"),
        histogram("sum({__name__=~\"h|other\"}) / 2")
    );
    for empty_query in [
        "h + 1",
        "2 / h",
        "h * h",
        "h > 1",
        "h + g",
        "sum({job=\"a\"})",
        "max(h)",
        "sqrt(h)",
        "sort(h)",
    ] {
        assert_eq!(evaluate(empty_query), [], "{empty_query}");
    }
    assert_eq!(number("count({job=\"a\"})"), 2.0);
    assert!(number("vector(scalar(h))").is_nan());
}

#[test]
fn windows_can_be_open_on_the_left() {
    let open = Settings::default();
    // `number` evaluates with closed windows, and `count` with windows that exclude their start.
    let count = |text: &str| evaluate_with(text, &open)[0].value.as_float().unwrap();
    assert_eq!((number("count_over_time(g[10s])"), count("count_over_time(g[10s])")), (2.0, 1.0));
    assert_eq!((number("count_over_time(h[50s])"), count("count_over_time(h[50s])")), (6.0, 5.0));
    let subquery = "sum_over_time(vector(1)[30s:10s])";
    assert_eq!((number(subquery), count(subquery)), (4.0, 3.0));
    let lookback = std::time::Duration::from_secs(10);
    let open = Settings { lookback, ..open };
    assert_eq!(evaluate_with("g offset -10s", &open), []);
    let closed_windows = Settings { left_open: false, ..open };
    assert_eq!(evaluate_with("g offset -10s", &closed_windows).len(), 1);
}

/// The expected values follow the documentation of Prometheus 3.
#[test]
fn first_timestamp_and_mad_over_time_follow_prometheus_3() {
    let nan = f64::NAN;
    let samples = [(10_000, 4.0), (20_000, 9.0), (30_000, 1.0), (40_000, 9.0), (50_000, 6.0)];
    let memory = memory()
        .with(&[("__name__", "w"), ("job", "a")], &samples)
        .with(&[("__name__", "n"), ("job", "a")], &[(40_000, nan), (50_000, 2.0), (60_000, nan)])
        .with(&[("__name__", "v"), ("job", "a")], &[(30_000, nan), (40_000, nan)]);
    let evaluate = |text: &str| -> Vec<(String, f64)> {
        match Query::parse(text).unwrap().instant(&memory, 60_000, &closed_windows()).unwrap() {
            Answer::Vector(samples) => samples
                .into_iter()
                .map(|sample| {
                    (sample.labels.to_string(), sample.value.as_float().expect("a number"))
                })
                .collect(),
            other => panic!("{text}: {other:?}"),
        }
    };
    let unnamed = |value: f64| vec![("{job=\"a\"}".to_owned(), value)];
    assert_eq!(evaluate("first_over_time(w[1m])"), [("w{job=\"a\"}".to_owned(), 4.0)]);
    assert_eq!(evaluate("first_over_time(w[30s])"), [("w{job=\"a\"}".to_owned(), 1.0)]);
    assert_eq!(evaluate("ts_of_first_over_time(w[30s])"), unnamed(30.0));
    assert_eq!(evaluate("ts_of_last_over_time(w[1m])"), unnamed(50.0));
    assert_eq!(evaluate("ts_of_min_over_time(w[1m])"), unnamed(30.0));
    assert_eq!(evaluate("ts_of_max_over_time(w[1m])"), unnamed(40.0), "the last of equal maximums");
    // The median is 6, and the deviations are 2, 3, 5, 3 and 0.
    assert_eq!(evaluate("mad_over_time(w[1m])"), unnamed(3.0));
    // The median of 9 and 6 is 7.5, and both deviations are 1.5.
    assert_eq!(evaluate("mad_over_time(w[20s])"), unnamed(1.5));
    // Any number takes precedence over NaN.
    assert_eq!(evaluate("ts_of_max_over_time(n[1m])"), unnamed(50.0));
    assert_eq!(evaluate("ts_of_min_over_time(n[1m])"), unnamed(50.0));
    assert_eq!(
        evaluate("ts_of_min_over_time(v[1m])"),
        unnamed(40.0),
        "the last sample if all are NaN"
    );
    assert_eq!(evaluate("ts_of_first_over_time(h[20s])"), unnamed(40.0));
    assert_eq!(evaluate("ts_of_last_over_time(h[20s])"), unnamed(60.0));
    for empty_query in
        ["mad_over_time(h[1m])", "ts_of_min_over_time(h[1m])", "first_over_time(w[5s])"]
    {
        assert_eq!(evaluate(empty_query), [], "{empty_query}");
    }
    let first = distribution(&[(0.0, 1.0, 6.0), (1.0, 4.0, 12.0)], 30.0);
    assert_eq!(histogram("first_over_time(h[20s])"), first);
}

#[test]
fn series_are_sorted_by_labels_and_limited() {
    let hosts = [("n10", "b"), ("n2", "b"), ("n1", "a"), ("n02", "a"), ("m", "c"), ("", "d")];
    let memory = hosts.iter().fold(MemorySource::default(), |memory, (host, zone)| {
        memory.with(&[("__name__", "up"), ("host", host), ("zone", zone)], &[(60_000, 1.0)])
    });
    let memory = memory.with_histograms(
        &[("__name__", "up"), ("host", "n3"), ("zone", "b")],
        &[(60_000, distribution(&[(1.0, 2.0, 4.0)], 6.0))],
    );
    let hosts = |text: &str| -> Vec<String> {
        match Query::parse(text).unwrap().instant(&memory, 60_000, &closed_windows()).unwrap() {
            Answer::Vector(samples) => samples
                .into_iter()
                .map(|sample| sample.labels.get("host").unwrap_or_default().to_owned())
                .collect(),
            other => panic!("{text}: {other:?}"),
        }
    };
    let by_host = ["", "m", "n1", "n02", "n2", "n3", "n10"];
    assert_eq!(hosts("sort_by_label(up, \"host\")"), by_host);
    let mut descending = by_host;
    descending.reverse();
    assert_eq!(hosts("sort_by_label_desc(up, \"host\")"), descending);
    // Ties are broken by the next label, and then by all labels as strings, where 10 precedes 2.
    let by_zone = ["n1", "n02", "n2", "n3", "n10", "m", ""];
    assert_eq!(hosts("sort_by_label(up, \"zone\", \"host\")"), by_zone);
    let by_all = ["n02", "n1", "n10", "n2", "n3", "m", ""];
    assert_eq!(hosts("sort_by_label(up, \"zone\")"), by_all);
    assert_eq!(hosts("limitk(2, up)").len(), 2);
    assert_eq!(hosts("sort_by_label(limitk by (zone) (1, up), \"zone\")"), ["n02", "n10", "m", ""]);
    assert_eq!(hosts("limitk(20, up)").len(), 7, "the histogram series is included");
    assert_eq!(hosts("limitk(0, up)").len() + hosts("limitk(-1, up)").len(), 0);
    for invalid in ["limitk(NaN, up)", "limitk(1e19, up)"] {
        let query = Query::parse(invalid).unwrap();
        let error = query.instant(&memory, 60_000, &closed_windows()).unwrap_err();
        assert!(error.to_string().contains("overflows int64"), "{invalid}: {error}");
    }
    assert_eq!(hosts("sort_by_label(up)"), hosts("sort_by_label(up, \"missing\")"));
}

#[test]
fn a_source_lists_its_labels_and_series() {
    let memory = memory().with(&[("__name__", "gone"), ("zone", "z")], &[(1, STALE)]);
    let names = memory.label_names(&[], 0, 60_000).unwrap();
    assert_eq!(names, ["__name__", "job", "le", "zone"]);
    assert_eq!(memory.label_values("job", &[], 0, 60_000).unwrap(), ["a", "b"]);
    assert_eq!(memory.metadata(None), []);
    let series = memory.select(&[], 0, 60_000).unwrap();
    assert_eq!(series[0].labels(), &Labels::new([("job", "a"), ("__name__", "h")]));
    let last = series[0].latest_histogram(0, 45_000).unwrap();
    assert_eq!((last.0, last.1.count()), (40_000, 18.0));
}

#[test]
fn invalid_range_queries_are_rejected() {
    let range = |text: &str, times, step| {
        Query::parse(text).unwrap().range(&memory(), times, step, &closed_windows())
    };
    for (text, times, step) in [
        ("g[5m]", (0, 1), 1),
        ("\"text\"", (0, 1), 1),
        ("g", (0, 1), 0),
        ("g", (1, 0), 1),
        ("g", (i64::MIN, i64::MAX), 1),
    ] {
        let error = range(text, times, step).unwrap_err();
        assert_eq!(error.kind(), "bad_data", "{text}: {error}");
    }
    let Answer::Matrix(ranges) = range("time()", (0, 2_500), 1_000).unwrap() else { panic!() };
    assert_eq!(ranges[0].floats, [(0, 0.0), (1_000, 1.0), (2_000, 2.0)]);
    assert_eq!(ranges[0].labels, Labels::empty());
}
