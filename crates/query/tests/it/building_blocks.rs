//! Tests of the building blocks of queries: labels, matchers, distributions, strings and times.

use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::{HistogramSnapshot, ManualClock, Precision, Unit};
use tachometer_query::calendar::{parse_rfc3339, rfc3339, rfc3339_millis};
use tachometer_query::duration::{format, parse};
use tachometer_query::literal::unquote;
use tachometer_query::number::{number_text, quantile_of_sorted};
use tachometer_query::syntax::Inspect;
use tachometer_query::{
    Answer, Bucket, Distribution, InstantSample, Labels, METRIC_NAME, MatchOp, Matcher, Query,
    QueryError, Sample, Series, Settings, Source, Times,
};

#[test]
fn arc_forwards_source_methods() {
    /// A source that evaluates queries itself, like a remote server.
    struct RemoteSource;
    impl Source for RemoteSource {
        fn select(
            &self,
            _: &[Matcher],
            _: i64,
            _: i64,
        ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
            Err(QueryError::Canceled)
        }

        fn evaluate(
            &self,
            _: &Query,
            _: Times,
            _: &Settings,
        ) -> Option<Result<Answer, QueryError>> {
            Some(Ok(Answer::Scalar { time_ms: 0, value: 7.0 }))
        }

        fn evaluates(&self) -> bool {
            true
        }
    }
    let concrete = Arc::new(RemoteSource);
    let erased: Arc<dyn Source> = concrete.clone();
    let query = Query::parse("up").unwrap();
    for source in [&concrete as &dyn Source, &erased] {
        let result = query.instant(source, 5, &Settings::default()).unwrap();
        assert!(matches!(result, Answer::Scalar { value: 7.0, .. }) && source.evaluates());
        assert!(source.select(&[], 0, 0).is_err());
    }
}

#[test]
fn a_query_inside_a_source_is_timed_by_the_clock_of_its_request() {
    /// Runs a query with its own settings, and so with a new clock.
    struct Derived;
    impl Source for Derived {
        fn select(
            &self,
            _: &[Matcher],
            _: i64,
            _: i64,
        ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
            let query = Query::parse("sum_over_time((vector(1) + vector(1))[1h:1s])")?;
            query.instant(self, 0, &Settings::default()).map(|_| Vec::new())
        }
    }
    let clock = ManualClock::at(Duration::ZERO);
    clock.advance(Duration::from_secs(3_600));
    let settings = Settings { clock: Arc::new(clock), ..Settings::default() };
    assert_eq!(Query::parse("derived").unwrap().instant(&Derived, 0, &settings).err(), None);
}

#[test]
fn labels_are_sorted_unique_and_not_empty() {
    let labels = Labels::new([("b", "1"), ("a", "x"), ("b", "2"), ("c", "")]);
    assert_eq!(labels.iter().collect::<Vec<_>>(), [("a", "x"), ("b", "2")]);
    assert_eq!(labels, Labels::new([("a", "x"), ("b", "2")]));
    assert_eq!(labels.with("a", ""), Labels::new([("b", "2")]));
    assert_eq!(labels.with("0", "z").to_string(), r#"{0="z", a="x", b="2"}"#);
    assert_eq!(Labels::empty().to_string(), "{}");
    assert_eq!(Labels::new([(METRIC_NAME, "up")]).without_name(), Labels::empty());
}

#[test]
fn regex_braces_are_literal_as_in_go() {
    for (pattern, value) in
        [("a{b}c", "a{b}c"), ("a{2}{b", "aa{b"), ("{,2}", "{,2}"), ("\\{{x", "{{x")]
    {
        let matcher = Matcher::new("a", MatchOp::Regex, pattern).unwrap();
        assert!(matcher.matches_value(value), "{pattern}");
    }
    for bad in ["a)(b", "a{2}{3}(", "*"] {
        assert!(Matcher::new("a", MatchOp::Regex, bad).is_err(), "{bad}");
    }
}

/// Builds a histogram from `(lower, upper, count)` buckets, as if each value were an upper bound.
fn distribution(buckets: &[(f64, f64, f64)]) -> Distribution {
    let count = buckets.iter().map(|b| b.2).sum();
    let sum = buckets.iter().map(|b| b.1 * b.2).sum();
    let buckets = buckets.iter();
    let buckets = buckets.map(|&(lower, upper, count)| Bucket { lower, upper, count });
    Distribution::new(count, sum, buckets.collect())
}

/// Returns each bucket as `(lower, upper, count)`.
fn bucket_tuples(histogram: &Distribution) -> Vec<(f64, f64, f64)> {
    histogram.buckets().iter().map(|b| (b.lower, b.upper, b.count)).collect()
}

#[test]
fn adding_nested_layouts_yields_the_coarser_one() {
    let mut fine = distribution(&[(1.0, 1.5, 3.0), (1.5, 2.0, 1.0), (2.0, 2.5, 4.0)]);
    fine.add(&distribution(&[(0.5, 1.0, 1.0), (1.0, 2.0, 10.0)]));
    assert_eq!(bucket_tuples(&fine), [(0.5, 1.0, 1.0), (1.0, 2.0, 14.0), (2.0, 2.5, 4.0)]);
    assert_eq!(fine.count(), 19.0);
    fine.sub(&distribution(&[(2.0, 2.5, 4.0)]));
    fine.compact();
    assert_eq!(bucket_tuples(&fine), [(0.5, 1.0, 1.0), (1.0, 2.0, 14.0)]);
    // Single-value buckets, like the lowest ones of an HDR histogram.
    let mut exact = distribution(&[(64.0, 64.0, 1.0), (65.0, 65.0, 1.0), (127.0, 127.0, 1.0)]);
    exact.add(&distribution(&[(64.0, 127.0, 5.0)]));
    assert_eq!(bucket_tuples(&exact), [(64.0, 127.0, 8.0)]);
}

#[test]
fn a_decrease_in_any_bucket_is_a_reset() {
    let before = distribution(&[(0.0, 1.0, 2.0), (1.0, 2.0, 3.0)]);
    assert!(
        !distribution(&[(0.0, 1.0, 2.0), (1.0, 2.0, 3.0), (4.0, 8.0, 1.0)]).is_reset_of(&before)
    );
    assert!(distribution(&[(0.0, 1.0, 9.0), (1.0, 2.0, 2.0)]).is_reset_of(&before));
    assert!(distribution(&[(0.0, 1.0, 9.0)]).is_reset_of(&before));
    assert!(distribution(&[(0.0, 1.0, 1.0), (1.0, 2.0, 3.0)]).is_reset_of(&before));
    assert!(
        !distribution(&[(0.0, 2.0, 5.0)]).is_reset_of(&before),
        "a coarser layout with the same counts is not a reset"
    );
}

#[test]
fn quantiles_are_interpolated_linearly() {
    let two_buckets = distribution(&[(0.0, 1.0, 2.0), (1.0, 2.0, 2.0)]);
    assert_eq!(two_buckets.quantile(0.0), 0.0);
    assert_eq!(two_buckets.quantile(0.25), 0.5);
    assert_eq!(two_buckets.quantile(1.0), 2.0);
    assert_eq!(two_buckets.quantile(-1.0), f64::NEG_INFINITY);
    assert!(
        two_buckets.quantile(f64::NAN).is_nan() && Distribution::default().quantile(0.5).is_nan()
    );
    assert_eq!(two_buckets.fraction(0.5, 1.5), 0.5);
    assert_eq!(two_buckets.fraction(f64::NEG_INFINITY, f64::INFINITY), 1.0);
    // No other bucket is negative, so the bucket from -1 to 1 is interpolated from 0 to 1.
    assert_eq!(distribution(&[(-1.0, 1.0, 2.0), (1.0, 2.0, 2.0)]).quantile(0.25), 0.5);
}

#[test]
fn a_value_at_a_threshold_belongs_to_the_interval_that_ends_there() {
    let values = distribution(&[(0.0, 0.0, 1.0), (5.0, 5.0, 2.0), (6.0, 6.0, 5.0)]);
    let intervals = [(f64::NEG_INFINITY, 0.0), (0.0, 5.0), (5.0, 6.0), (6.0, f64::INFINITY)];
    let counts = intervals.map(|(lower, upper)| 8.0 * values.fraction(lower, upper));
    assert_eq!(counts, [1.0, 3.0, 5.0, 0.0]);
}

#[test]
fn converting_a_snapshot_keeps_every_count() {
    let mut hdr = hdrhistogram::Histogram::<u64>::new_with_bounds(1, u64::MAX, 2).unwrap();
    for value in 1..=100_000u64 {
        hdr.record(value * 1_000).unwrap();
    }
    let snapshot = HistogramSnapshot::from_hdr(&hdr, Unit::Nanoseconds).unwrap();
    assert_eq!(snapshot.precision(), Precision::Two);
    let distribution = Distribution::of_snapshot(&snapshot);
    assert_eq!(distribution.count(), 100_000.0);
    assert_eq!(distribution.buckets().iter().map(|b| b.count).sum::<f64>(), 100_000.0);
    // The values are spread evenly up to 0.1 s. Two significant figures allow an error of 0.8%.
    for q in [0.01, 0.5, 0.99] {
        let (estimate, exact) = (distribution.quantile(q), q * 0.1);
        assert!((estimate - exact).abs() <= 0.008 * exact, "{q}: {estimate}, not {exact}");
    }
}

#[test]
fn threshold_returns_the_comparison_operand() {
    let threshold = |text: &str| Query::parse(text).unwrap().threshold();
    assert_eq!(threshold("a > 0.25"), Some((">", 0.25)));
    assert_eq!(threshold("(sum(rate(a[1m]))) <= -5"), Some(("<=", -5.0)));
    assert_eq!(threshold("5 < a"), Some((">", 5.0)), "the values are above five");
    assert_eq!(threshold("a == 0 and on() b > 3"), Some(("==", 0.0)));
    assert_eq!(threshold("a != 1 unless b"), Some(("!=", 1.0)));
    for text in ["a", "a > b", "a > bool 5", "a > 1 or b > 2", "a + 5", "1 > bool 2", "absent(a)"] {
        assert_eq!(threshold(text), None, "{text}");
    }
}

#[test]
fn parse_errors_report_line_and_column() {
    for (text, position) in [
        ("", "1:1"),
        ("sum(rate(x[5m])", "1:16"),
        ("x ++ * y", "1:6"),
        ("x +\n ", "1:4"),
        ("rate(x)", "1:1"),
        ("rate(x[5m]) by (a)", "1:13"),
        ("sum by (a,) (x) )", "1:17"),
        ("x{a=}", "1:5"),
        ("x{a=\"b\" c=\"d\"}", "1:9"),
        ("x offset y", "1:10"),
        ("x +\n\t\"é\" ☃", "2:6"),
        ("x +\n\t\"é\"", "1:3"),
        ("x[5m] > y", "1:7"),
        ("x{a=~\"(\"}", "1:6"),
        ("nosuch(x)", "1:1"),
    ] {
        let error = Query::parse(text).unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("invalid query: {position}: parse error: ")),
            "{text}: {error}"
        );
    }
}

#[test]
fn expressions_are_formatted_as_in_prometheus() {
    for (text, formatted) in [
        ("sum(x)by(a, b)", "sum by (a, b) (x)"),
        ("TOPK WITHOUT () (3, -x)", "topk without () (3, -x)"),
        ("a{c='\\t',b!=`\\`,}", r#"a{b!="\\",c="\t"}"#),
        ("{\"a.b\",\"c.d\"=\"e\"}", r#"{"c.d"="e",__name__="a.b"}"#),
        ("a[90s]offset-1w@1", "a[1m30s] @ 1.000 offset -1w"),
        ("max_over_time((a+1)[1d:]@end())", "max_over_time((a + 1)[1d:] @ end())"),
        ("a>BOOL 0x1F", "a > bool 31"),
        ("a*on(b)group_left c", "a * on (b) group_left () c"),
        ("a and ignoring(b)-c", "a and ignoring (b) -c"),
        ("-1^-2", "-1 ^ -2"),
        ("a offset 366d / 5m + inf", "a offset 366d / 300 + +Inf"),
    ] {
        let query = Query::parse(text).expect(text);
        assert_eq!(query.root().to_string(), formatted);
        let again = Query::parse(formatted).expect(formatted);
        assert_eq!(again.root().to_string(), formatted);
    }
}

#[test]
fn durations_round_trip() {
    for (text, millis) in [
        ("0s", 0),
        ("1ms", 1),
        ("5m", 300_000),
        ("1h30m", 5_400_000),
        ("30d", 2_592_000_000),
        ("1d1ms", 86_400_001),
    ] {
        assert_eq!(format(Duration::from_millis(millis)).as_deref(), Ok(text));
        assert_eq!(parse(text), Ok(Duration::from_millis(millis)));
    }
    assert!(format(Duration::MAX).is_err_and(|reason| reason.contains("too long")));
    assert!(format(Duration::from_micros(1_500)).is_err_and(|reason| reason.contains("whole")));
}

#[test]
fn only_valid_durations_are_parsed() {
    for (text, millis) in [("0", 0), ("5m", 300_000), ("1h30m", 5_400_000), ("1d1ms", 86_400_001)] {
        assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
    }
    for bad in
        ["", "5", "m", "5m1h", "5m5m", "-5m", "5M", "5 m", "300y", "99999999999999999999s", "5é"]
    {
        assert!(parse(bad).is_err(), "{bad}");
    }
}

#[test]
fn string_literals_are_parsed_as_in_go() {
    for (literal, expected) in [
        (r#""a'b" rest"#, "a'b"),
        (r#"'a"b\'' rest"#, "a\"b'"),
        ("`a\\d\n\"` rest", "a\\d\n\""),
        (
            r#""\a\b\t\n\v\f\r\\\x41\101\u00e9\U0001F600\xc3\xa9é" rest"#,
            "\u{7}\u{8}\t\n\u{b}\u{c}\r\\AAé😀éé",
        ),
    ] {
        let (text, length) = unquote(literal).unwrap();
        assert_eq!((&*text, &literal[length..]), (expected, " rest"));
    }
    for bad in [
        "",
        "\"",
        "'a",
        "`a",
        "\"a\nb\"",
        r#""\"#,
        r#""\q""#,
        r#""\'""#,
        r#""\x4""#,
        r#""\x+4""#,
        r#""\ud800""#,
        r#""\xff""#,
        r#""\400""#,
        r#""\é""#,
        r#""\u12"#,
    ] {
        assert!(unquote(bad).is_err(), "{bad}");
    }
}

#[test]
fn dates_are_correct_across_the_calendar() {
    for (day, date) in [
        (0, "1970-01-01"),
        (-1, "1969-12-31"),
        (19_782, "2024-02-29"),
        (11_016, "2000-02-29"),
        (-25_508, "1900-03-01"),
        (-719_528, "0000-01-01"),
        (2_932_896, "9999-12-31"),
    ] {
        let text = format!("{date}T00:00:00Z");
        assert_eq!(rfc3339(day * 86_400_000), text);
        assert_eq!(parse_rfc3339(&text), Some(day * 86_400_000));
    }
    // Round-trip every 997th day of the years 0 to 9999, at 12:34:56.789.
    for time_ms in (-719_528..2_932_896).step_by(997).map(|day| day * 86_400_000 + 45_296_789) {
        assert_eq!(parse_rfc3339(&rfc3339(time_ms)), Some(time_ms));
    }
    assert_eq!(rfc3339_millis(i64::MAX), "292278994-08-17T07:12:55.807Z");
    assert_eq!(rfc3339_millis(i64::MIN), "-292275055-05-16T16:47:04.192Z");
}

#[test]
fn only_rfc_3339_is_parsed() {
    for (text, time_ms) in [
        ("1970-01-01T01:30:00+01:30", 0),
        ("1970-01-01T00:00:00-23:59", 86_340_000),
        ("1969-12-31T23:59:59.9999999999999Z", -1),
        ("1970-01-01T00:00:00.5Z", 500),
    ] {
        assert_eq!(parse_rfc3339(text), Some(time_ms), "{text}");
    }
    for text in [
        "2023-02-29T00:00:00Z",
        "2023-01-01T24:00:00Z",
        "2016-12-31T23:59:60Z",
        "2023-01-01 00:00:00Z",
        "2023-01-01T00:00Z",
        "2023-01-01T00:00:00",
        "2023-01-01T00:00:00.Z",
        "2023-01-01T00:00:00.123xZ",
        "2023-01-01T00:00:00+24:00",
        "2023-01-01T00:00:00+01:60",
        "2023-01-01T00:00:00+0100",
        "2023-01-01T00:00:00Z01:00",
        "2023-01-01T00:00:00Z[UTC]",
        "2023-01-01T00:00:0éZ",
    ] {
        assert_eq!(parse_rfc3339(text), None, "{text}");
    }
}

#[test]
fn timestamps_round_trip() {
    for (time_ms, text) in [
        (0, "1970-01-01T00:00:00.000Z"),
        (-1, "1969-12-31T23:59:59.999Z"),
        (951_827_696_780, "2000-02-29T12:34:56.780Z"),
        (4_102_444_800_000, "2100-01-01T00:00:00.000Z"),
    ] {
        assert_eq!(rfc3339_millis(time_ms), text);
        assert_eq!(parse_rfc3339(text), Some(time_ms));
        assert_eq!(parse_rfc3339(&rfc3339(time_ms)), Some(time_ms));
    }
    assert_eq!(rfc3339(951_827_696_780), "2000-02-29T12:34:56.78Z");
    assert_eq!(rfc3339(1_700_000_000_000), "2023-11-14T22:13:20Z");
}

#[test]
fn numbers_are_formatted_as_in_go() {
    let texts = [0.1, 1e21, -0.0, 1e-7, f64::INFINITY, f64::NAN].map(number_text);
    assert_eq!(texts, ["0.1", "1000000000000000000000", "-0", "0.0000001", "+Inf", "NaN"]);
    let texts = [0.0, -3.0, 9_007_199_254_740_991.0, 1e16, -1e300].map(number_text);
    assert_eq!(texts[..4], ["0", "-3", "9007199254740991", "10000000000000000"]);
    // -1e300 is written as a sign, a one and 300 zeros.
    assert_eq!(texts[4].len(), 302);
}

#[test]
fn quantiles_of_sorted_values_are_interpolated() {
    assert_eq!(quantile_of_sorted(0.5, &[1.0, 2.0, 4.0]), 2.0);
    assert_eq!(quantile_of_sorted(0.75, &[1.0, 2.0, 3.0, 4.0]), 3.25);
    assert!(quantile_of_sorted(0.5, &[]).is_nan() && quantile_of_sorted(f64::NAN, &[1.0]).is_nan());
    assert_eq!(quantile_of_sorted(1.5, &[1.0]), f64::INFINITY);
}

/// Each value has its own bucket of zero width, so there are gaps between the buckets.
#[test]
fn the_median_of_a_hundred_values_is_the_fiftieth() {
    let buckets: Vec<_> =
        (1..=100).map(|value| (f64::from(value), f64::from(value), 1.0)).collect();
    assert_eq!(distribution(&buckets).quantile(0.5), 50.0);
    assert_eq!(distribution(&buckets).quantile(0.99), 99.0);
}

#[test]
fn label_order_does_not_depend_on_shared_strings() {
    let texts: Vec<Arc<str>> = ["", "a", "b", "ab"].map(Arc::from).to_vec();
    let mut all = vec![Labels::empty()];
    for name in &texts {
        for value in &texts {
            let shared = (name.clone(), value.clone());
            all.push(Labels::from_pairs(vec![shared.clone()]));
            all.push(Labels::from_pairs(vec![("a".into(), "b".into()), shared]));
            all.push(Labels::new([(&**name, &**value), ("b", "a")]));
        }
    }
    for a in &all {
        for b in &all {
            assert_eq!(a.cmp(b), a.iter().cmp(b.iter()), "{a} and {b}");
            assert_eq!(a == b, a.cmp(b).is_eq(), "{a} and {b}");
        }
    }
}

#[test]
fn without_removes_any_subset_of_labels() {
    let names = ["a", "b", "c", "d", "e"];
    let labels = Labels::new(names.map(|name| (name, "1")).into_iter().chain([(METRIC_NAME, "x")]));
    let source = FixedSource(vec![InstantSample { labels, time_ms: 0, value: Sample::Float(1.0) }]);
    for dropped_mask in 0..1 << names.len() {
        let (dropped, kept): (Vec<_>, Vec<_>) =
            (0..names.len()).partition(|at| dropped_mask >> at & 1 == 1);
        let dropped: Vec<_> = dropped.into_iter().map(|at| names[at]).collect();
        let samples = source.instant_vector(&format!("sum without ({}) (x)", dropped.join(",")));
        assert_eq!(samples[0].labels, Labels::new(kept.into_iter().map(|at| (names[at], "1"))));
    }
}

/// Returns the same samples for every selector, and panics if the metric `hidden` is selected.
struct FixedSource(Vec<InstantSample>);

impl Source for FixedSource {
    fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        unreachable!("the latest samples are known")
    }

    fn latest(
        &self,
        matchers: &[Matcher],
        _: i64,
        _: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        assert!(matchers.iter().all(|matcher| matcher.metric() != Some("hidden")));
        Ok(Some(self.0.clone()))
    }
}

impl FixedSource {
    fn instant_vector(&self, query: &str) -> Vec<InstantSample> {
        let result = Query::parse(query).unwrap().instant(self, 0, &Settings::default()).unwrap();
        let Answer::Vector(samples) = result else { unreachable!() };
        samples
    }
}

#[test]
fn grouping_is_correct_for_few_and_many_groups() {
    for groups in [1, 15, 16, 17, 40] {
        let sample = |at: usize| {
            let (group, each) = ((at % groups).to_string(), at.to_string());
            let labels = [(METRIC_NAME, "x"), ("group", &group), ("each", &each)];
            let value = Sample::Float((at % groups) as f64);
            InstantSample { labels: Labels::new(labels), time_ms: 0, value }
        };
        let source = FixedSource((0..3 * groups).map(sample).collect());
        let sums = source.instant_vector("sum by (group) (x)");
        assert_eq!(sums.len(), groups);
        for sum in sums {
            let group: f64 = sum.labels.get("group").unwrap().parse().unwrap();
            assert_eq!(sum.value.as_float(), Some(3.0 * group));
        }
        // Each group has three series, and the sums of groups 0 and 1 do not exceed 3.
        assert_eq!(
            source.instant_vector("x and on (group) sum by (group) (x) > 3").len(),
            3 * groups.saturating_sub(2)
        );
    }
}

#[test]
fn an_empty_left_side_skips_the_right_side() {
    let labels = Labels::new([(METRIC_NAME, "x")]);
    let source = FixedSource(vec![InstantSample { labels, time_ms: 0, value: Sample::Float(1.0) }]);
    for other in ["hidden", "sum(hidden) == 0", "-1 * (max by (a) (hidden))"] {
        assert!(source.instant_vector(&format!("x > 1 unless {other}")).is_empty());
        assert!(source.instant_vector(&format!("x > 1 and {other}")).is_empty());
    }
    assert_eq!(source.instant_vector("x > 0 or x > 1").len(), 1);
    assert_eq!(source.instant_vector("x > 0 unless x > 1").len(), 1);
    assert!(source.instant_vector("x > 0 and x > 1").is_empty());
}
