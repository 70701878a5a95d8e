//! Queries of a histogram's `_bucket`, `_sum` and `_count` series, its *classic* form.

use std::time::Duration;
use tachometer::query::{Answer, MatchOp, Matcher, Query, Settings, Source as _};
use tachometer::{Buckets, Histogram, History, ManualClock, Registry, Unit};
use test_support::{manual_engine_with_clock, render_text, text_format};

/// The Unix time, in seconds, at which the clock starts.
const START: u64 = 1_700_000_000;

/// Evaluates a query that returns at most one sample at the Unix time `seconds`.
fn single_value(history: &History, query: &str, seconds: u64) -> Option<f64> {
    let result = Query::parse(query).unwrap().instant(
        history,
        (seconds * 1_000) as i64,
        &Settings::default(),
    );
    let Answer::Vector(samples) = result.unwrap() else { panic!("{query} has no vector") };
    assert!(samples.len() < 2, "{query}: {samples:?}");
    samples.first().map(|sample| sample.value.as_float().unwrap())
}

#[test]
fn classic_histogram_series_match_the_scrape_response() {
    let registry = Registry::new();
    let waits = registry.metric("wait_seconds", "Waits.").unit(Unit::Nanoseconds);
    let waits = waits.keys(["peer"]).family_of::<Histogram, [String; 1]>().unwrap();
    let sizes = registry.metric("size", "Sizes.").buckets(Buckets::Fixed(&[0.0, 5.0, 4096.0]));
    let sizes = sizes.histogram().unwrap();
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    for second in 1..=60u64 {
        clock.advance(Duration::from_secs(1));
        waits.at(["a"]).record(second * 1_000_000);
        waits.at(["b"]).record(1_000);
        for n in 0..second {
            sizes.record(n * n * n);
        }
        let samples = text_format::parse(&render_text(&engine));
        if second % 20 > 0 {
            continue;
        }
        assert!(samples.len() > 50);
        for ((name, labels), value) in samples {
            let labels: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v:?}")).collect();
            let query = format!("{name}{{{}}}", labels.join(","));
            let actual = single_value(&history, &query, START + second);
            assert_eq!(actual, Some(value.parse().unwrap()), "{query} after {second} s");
        }
    }
    let now = START + 60;
    let evaluate = |query: &str| single_value(&history, query, now);
    // The last ten waits of peer `a` are 51 to 60 ms, whose mean is 55.5 ms.
    let mean = evaluate(
        "sum(rate(wait_seconds_sum{peer='a'}[10s])) / sum(rate(wait_seconds_count{peer='a'}[10s]))",
    );
    assert!((mean.unwrap() - 0.0555).abs() < 0.001, "{mean:?}");
    let p90 =
        evaluate("histogram_quantile(0.9, sum by (le) (rate(wait_seconds_bucket{peer='a'}[30s])))");
    assert!((0.05..0.1).contains(&p90.unwrap()), "{p90:?}: the bucket up to 0.1 s");
    assert_eq!(evaluate("sum(size_bucket{le='+Inf'}) - sum(size_count)"), Some(0.0));
    assert_eq!(evaluate("count({__name__='size_bucket', le!='+Inf'})"), Some(3.0));
    assert_eq!(evaluate("absent(nothing_bucket)"), Some(1.0));
    // As in Prometheus, one query sees a histogram in only one form.
    let both = "sum(increase(size[10s])) or sum by (le) (increase(size_bucket[10s]))";
    let result =
        Query::parse(both).unwrap().instant(&history, now as i64 * 1_000, &Settings::default());
    let Answer::Vector(samples) = result.unwrap() else { panic!("{both} has no vector") };
    assert!(samples.len() == 1 && samples[0].value.as_float().is_none(), "{samples:?}");
    // A regular expression selects the native histogram, not its classic series.
    let all = history.select(
        &[Matcher::new("__name__", MatchOp::Regex, ".*size.*").unwrap()],
        0,
        i64::MAX,
    );
    assert_eq!(all.unwrap().len(), 1);
}
