//! A query that exceeds a limit fails promptly with an error that gives advice, and does not panic.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::limits::{
    MAX_LABEL_VALUE_BYTES, MAX_QUERY_BYTES, MAX_QUERY_DEPTH, MAX_QUERY_OPERATIONS,
    MAX_QUERY_REGEX_BYTES, MAX_QUERY_REGEXES, MAX_QUERY_STEPS, MAX_QUERY_SUBSTEPS,
};
use tachometer::query::{Answer, Context, Query, QueryError, Settings};
use tachometer::{Clock, Moment};
use test_support::loopback::NEVER;
use test_support::promql::memory::MemorySource;

/// Returns the series `a` and `b`, each with one sample per second for 1,000 seconds.
fn memory() -> MemorySource {
    let samples: Vec<_> = (0..1_000i64).map(|i| (i * 1_000, i as f64)).collect();
    MemorySource::default()
        .with(&[("__name__", "a")], &samples)
        .with(&[("__name__", "b")], &samples)
}

fn evaluate(text: &str, settings: &Settings) -> Result<Answer, QueryError> {
    Query::parse(text)?.instant(&memory(), 999_000, settings)
}

/// Returns the limit of a `TooMany` error, and checks that the message includes both the limit and
/// the advice.
fn limit_of(error: QueryError) -> u64 {
    let text = error.to_string();
    match error {
        QueryError::TooMany { limit, advice, .. } => {
            assert!(text.contains(advice) && text.contains(&limit.to_string()), "{text}");
            limit
        }
        other => panic!("{other}"),
    }
}

#[test]
fn query_size_and_nesting_are_limited() {
    let settings = Settings::default();
    let exceeded_limit = |text: &str| limit_of(evaluate(text, &settings).unwrap_err());
    assert_eq!(
        exceeded_limit(&format!("a{{b=\"{}\"}}", "x".repeat(MAX_QUERY_BYTES))),
        MAX_QUERY_BYTES as u64
    );
    assert_eq!(exceeded_limit(&"-".repeat(MAX_QUERY_OPERATIONS + 1)), MAX_QUERY_OPERATIONS as u64);
    assert_eq!(exceeded_limit("a{b=~`\\w{100}`}"), MAX_QUERY_REGEX_BYTES as u64);
    let many = vec!["b=~\"c\""; MAX_QUERY_REGEXES + 1].join(",");
    assert_eq!(exceeded_limit(&format!("a{{{many}}}")), MAX_QUERY_REGEXES as u64);
    // Every kind of nesting is evaluated or rejected without overflowing a test thread's small
    // stack.
    for (open, close) in [
        ("(", ")"),
        ("-", ""),
        ("abs(", ")"),
        ("sum(", ")"),
        ("sum by (x) (", ")"),
        ("clamp(", ", 0, 1)"),
        ("label_replace(", ", \"a\", \"\", \"b\", \"c\")"),
        ("max_over_time(", "[10s:10s])"),
        ("a + ", ""),
        ("a or ", ""),
        ("2 ^ ", ""),
        ("", " + a"),
        ("", " and a"),
        ("quantile(0.5, ", ")"),
        ("vector(scalar(", "))"),
    ] {
        let nested = |n: usize| format!("{}a{}", open.repeat(n), close.repeat(n));
        for n in [MAX_QUERY_DEPTH / 2 - 1, MAX_QUERY_DEPTH, MAX_QUERY_OPERATIONS / 4] {
            match evaluate(&nested(n), &settings) {
                Ok(_) | Err(QueryError::Invalid { .. }) => {
                    assert!(n <= MAX_QUERY_DEPTH, "{open} {n}")
                }
                Err(error) => {
                    let limit = limit_of(error);
                    let limits = [MAX_QUERY_DEPTH, MAX_QUERY_OPERATIONS].map(|limit| limit as u64);
                    assert!(limits.contains(&limit), "{open} {n}: {limit}");
                }
            }
        }
        assert!(evaluate(&nested(MAX_QUERY_OPERATIONS), &settings).is_err());
    }
    for bad in [
        "a[1e30]",
        "a[NaN]",
        "a[-1]",
        "a[0]",
        "a offset 1e300",
        "a[5m:NaN]",
        "a[99999999999999999999d]",
    ] {
        assert!(matches!(Query::parse(bad), Err(QueryError::Invalid { .. })), "{bad}");
    }
    // An invalid escape sequence.
    assert!(Query::parse("a{b=~\"\\\u{e9}\"}").is_err());
    // Times far from any sample do not overflow.
    for far in
        ["a offset 999y", "a offset -999y", "a @ 1e10", "rate(a[999y] offset 999y)", "a[900y]"]
    {
        assert!(evaluate(far, &settings).is_ok(), "{far}");
        for time in [i64::MIN, i64::MAX] {
            let query = Query::parse(far).unwrap();
            assert!(query.instant(&memory(), time, &settings).is_ok(), "{far} at {time}");
        }
    }
}

#[test]
fn samples_points_steps_and_labels_are_limited() {
    let low_limits = Settings { max_samples: 1_500, max_points: 500, ..Settings::default() };
    assert!(evaluate("sum_over_time(a[1h])", &low_limits).is_ok());
    assert_eq!(
        limit_of(evaluate("sum_over_time({__name__=~\"a|b\"}[1h])", &low_limits).unwrap_err()),
        1_500
    );
    assert_eq!(limit_of(evaluate("a[1h]", &low_limits).unwrap_err()), 500);
    assert_eq!(limit_of(evaluate("max_over_time(a[10m:1s])", &low_limits).unwrap_err()), 500);
    assert_eq!(
        limit_of(evaluate("max_over_time(a[999d:1s])", &low_limits).unwrap_err()),
        MAX_QUERY_SUBSTEPS
    );
    let query = Query::parse("a").unwrap();
    let range = |end| query.range(&memory(), (0, end), 1, &Settings::default());
    let last = MAX_QUERY_STEPS as i64 - 1;
    assert!(range(last).is_ok());
    assert_eq!(limit_of(range(last + 1).unwrap_err()), MAX_QUERY_STEPS);
    // A label that doubles in each call reaches the length limit.
    let mut text = "label_replace(a, \"x\", \"0123456789\", \"\", \"\")".to_owned();
    for _ in 0..30 {
        text = format!("label_join({text}, \"x\", \"\", \"x\", \"x\")");
    }
    assert_eq!(
        limit_of(evaluate(&text, &Settings::default()).unwrap_err()),
        MAX_LABEL_VALUE_BYTES as u64
    );
}

/// The evaluator estimates the size of a large query before running it. The estimate must be
/// accurate enough to accept a query that only just fits.
#[test]
fn an_estimated_query_is_refused_only_if_it_exceeds_a_limit() {
    const SERIES: usize = 150;
    const STEPS: i64 = 10_000;
    let mut memory = MemorySource::default();
    for index in 0..SERIES {
        memory = memory.with(&[("__name__", "a"), ("x", &index.to_string())], &[(0, 1.0)]);
    }
    let points = SERIES as u64 * STEPS as u64;
    let query = Query::parse("sum(a)").unwrap();
    let range = |max_points: u64, bytes_per_point: usize| {
        let settings = Settings { max_points, time_limit: NEVER, ..Settings::default() };
        let context = Context::new(settings).max_bytes(points as usize * bytes_per_point);
        query.range_in(&memory, (1, STEPS), 1, &context)
    };
    // A point takes 24 bytes, so a limit of 28 bytes per point is enough, and 23 is not.
    let Ok(Answer::Matrix(sums)) = range(points, 28) else { panic!("the query was refused") };
    assert!(sums[0].floats.iter().copied().eq((1..=STEPS).map(|time| (time, SERIES as f64))));
    assert_eq!(limit_of(range(points - 1, 28).unwrap_err()), points - 1);
    assert_eq!(limit_of(range(points, 23).unwrap_err()), 23 * points);
}

/// A clock that advances by one second each time it is read.
#[derive(Debug, Default)]
struct TickingClock(AtomicU64);

impl Clock for TickingClock {
    fn now(&self) -> Moment {
        // Relaxed is enough because only one thread reads the clock.
        let elapsed = Duration::from_secs(self.0.fetch_add(1, Ordering::Relaxed));
        Moment { unix: elapsed, elapsed }
    }
}

#[test]
fn a_slow_query_times_out() {
    let time_limit = Duration::from_secs(5);
    let settings =
        Settings { time_limit, clock: Arc::<TickingClock>::default(), ..Settings::default() };
    assert!(evaluate("sum(rate(a[5m]))", &settings).is_ok());
    let long = "max_over_time(rate(a[10m])[15m:1s]) ";
    let error = evaluate(&[long; 5].join("+ "), &settings).unwrap_err();
    assert_eq!(error, QueryError::TimedOut { limit_ms: 5_000 });
    assert_eq!(error.kind(), "timeout");
}
