//! `count` and `group` need memory for their groups, but not for each series that they count.

use std::time::Duration;
use tachometer::query::{Answer, Context, Query, Settings, Source};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{History, ManualClock, Registry};
use test_support::manual_engine_with_clock;

const START_MS: i64 = 1_700_000_000_000;
const GROUPS: usize = 1_000;
/// Less than 100 bytes for each series. The default limit has 536 for each of 500,000 series.
const SMALL_LIMIT: usize = 256 << 10;

/// Evaluates `text` at the last of five snapshots, and over all of them.
fn answers(source: &dyn Source, text: &str, max_bytes: usize) -> [Answer; 2] {
    let context = || Context::new(Settings::default()).max_bytes(max_bytes);
    let (query, end_ms) = (Query::parse(text).unwrap(), START_MS + 5_000);
    let instant = query.instant_in(source, end_ms, &context());
    let range = query.range_in(source, (START_MS, end_ms), 1_000, &context());
    [instant, range].map(|answer| answer.unwrap_or_else(|error| panic!("{text}: {error}")))
}

#[test]
fn series_that_do_not_fit_in_the_query_limit_can_be_counted() {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_millis(START_MS as u64));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let file = "groups: [{name: g, interval: 1s, rules: [{record: 'all:lag', expr: 'sum(lag)'}]}]";
    let rules = RuleManager::builder().file(RuleFile::parse("r.yml", file).unwrap());
    let rules = rules.start(&engine, &history).unwrap();
    let scope = |group: usize| {
        registry.scope([("group", group.to_string()), ("node", (group % 3).to_string())]).unwrap()
    };
    for group in 0..GROUPS {
        scope(group).counter("jobs_total", "Jobs.").unwrap().inc();
        scope(group).gauge("lag", "Lag.").unwrap().set(1.0);
        scope(group).histogram("size", "Sizes.").unwrap().record(7);
    }
    for second in 0..5 {
        // One group ends in each second. The counter ends, and one of its series returns as a gauge.
        scope(second).unregister();
        if second == 2 {
            for group in 0..GROUPS {
                scope(group).unregister_series("jobs_total", &[]);
            }
        } else if second == 4 {
            scope(500).gauge("jobs_total", "Jobs.").unwrap();
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }

    let by_name = r#"count by (__name__) ({__name__=~"all:lag|jobs_total|lag|size"})"#;
    let [Answer::Vector(counts), _] = answers(&*rules.source(), by_name, SMALL_LIMIT) else {
        panic!("not a vector");
    };
    let counts = counts.iter().map(|sample| (sample.labels.metric(), sample.value.as_float()));
    // A series that is unregistered is in one more snapshot.
    let expected = [("all:lag", 1.0), ("jobs_total", 1.0), ("lag", 996.0), ("size", 996.0)];
    assert_eq!(Vec::from_iter(counts), expected.map(|(name, count)| (Some(name), Some(count))));

    for text in [
        r#"topk(10, count by (__name__) ({__name__=~".+"}))"#,
        r#"count without (group) (lag{node!="1"})"#,
        "count by (node) (size offset 1s)",
        "group by (node) (jobs_total)",
        "count(lag @ start())",
    ] {
        for source in [&history, &*rules.source()] as [&dyn Source; 2] {
            assert_eq!(
                answers(source, text, SMALL_LIMIT),
                answers(source, text, 1 << 30),
                "{text}"
            );
        }
    }
}
