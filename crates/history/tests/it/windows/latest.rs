//! As a shortcut, an instant query takes the latest values from the last snapshot. The result must
//! be the same as reading the stored samples.

use std::sync::Arc;
use std::time::Duration;
use tachometer::query::{Answer, Matcher, Query, QueryError, Series, Settings, Source};
use tachometer::{Counter, Gauge, History, ManualClock, Registry, Unit, UpDownCounter};
use test_support::manual_engine_with_clock;

/// A source that implements only `select`, which disables the shortcut.
struct SelectOnly<'a>(&'a dyn Source);

impl Source for SelectOnly<'_> {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        self.0.select(matchers, from_ms, to_ms)
    }
}

/// Returns the samples as strings, so that NaNs compare equal.
fn evaluate(query: &str, source: &dyn Source, at_ms: i64) -> Vec<String> {
    let query = Query::parse(query).unwrap();
    let settings = Settings { lookback: Duration::from_secs(20), ..Settings::default() };
    let Answer::Vector(samples) = query.instant(source, at_ms, &settings).unwrap() else {
        panic!("{query:?} is no vector")
    };
    let mut samples: Vec<_> = samples.iter().map(|sample| format!("{sample:?}")).collect();
    samples.sort();
    samples
}

const QUERIES: [&str; 14] = [
    "work_seconds_total",
    "level",
    "balance",
    "size",
    "nothing",
    "timestamp(level)",
    "level offset 3s",
    "level offset -3s",
    "level @ 1700000030",
    r#"work_seconds_total{key!="a"}"#,
    r#"{key="a"}"#,
    r#"{__name__=~"level|balance"}"#,
    r#"{__name__="work_seconds_total", __name__!="level"}"#,
    "absent(level)",
];

#[test]
fn the_latest_values_match_the_stored_samples() {
    let start = Duration::from_secs(1_700_000_000);
    let (registry, clock) = (Registry::new(), ManualClock::at(start));
    let engine = manual_engine_with_clock(&registry, &clock);
    let metric = |name: &str| registry.metric(name, "Of it.").expire_after(Duration::from_secs(4));
    let work = metric("work_seconds_total")
        .unit(Unit::Nanoseconds)
        .keys(["key"])
        .family_of::<Counter, [String; 1]>()
        .unwrap();
    let levels = metric("level").keys(["key"]).family_of::<Gauge, [String; 1]>().unwrap();
    let balance: UpDownCounter = registry.up_down_counter("balance", "Of it.").unwrap();
    let size = registry.histogram("size", "Of it.").unwrap();
    let history = History::builder().start(&engine).unwrap();
    // The number of samples that each query has returned.
    let mut sample_counts = [0; QUERIES.len()];
    for second in 0..80u64 {
        let now_ms = (start.as_millis() as u64 + 1_000 * second) as i64;
        for (query, sample_count) in QUERIES.into_iter().zip(&mut sample_counts) {
            // Query at the last snapshot, and just inside and outside the lookback of 20 seconds.
            for at_ms in [now_ms, now_ms + 19_999, now_ms + 20_001] {
                let result = evaluate(query, &history, at_ms);
                assert_eq!(
                    result,
                    evaluate(query, &SelectOnly(&history), at_ms),
                    "{query} at {at_ms}"
                );
                *sample_count += result.len();
            }
        }
        // Update each key for a few seconds at a time, so that its series expires in between.
        let key = ["a", "b", "c"][second as usize / 7 % 3];
        work.at([key]).add(second * 1_000_003);
        if second % 40 < 25 {
            levels.handle([key]).set(if second % 5 == 0 { f64::NAN } else { second as f64 / 3.0 });
        }
        balance.add(if second % 3 == 0 { -50 } else { 7 });
        size.record(second);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    // A query without samples proves nothing, so only the query `nothing` may always be empty.
    let empty: Vec<_> = QUERIES.iter().zip(sample_counts).filter(|(_, n)| *n == 0).collect();
    assert_eq!(empty, [(&"nothing", 0)]);
}
