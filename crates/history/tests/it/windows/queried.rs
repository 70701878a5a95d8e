//! Checks that the history's shortcuts for PromQL range functions agree with its individual
//! samples.

use proptest::prelude::*;
use std::sync::Arc;
use tachometer::History;
use tachometer::query::{
    Content, Distribution, Labels, MatchOp, Matcher, Query, QueryError, Series, Settings, Source,
};

/// A history that only provides samples, without any shortcuts.
struct PlainSource<'a>(&'a History);

struct PlainSeries(Arc<dyn Series>);

impl Source for PlainSource<'_> {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let all = self.0.select(matchers, from_ms, to_ms)?;
        Ok(all.into_iter().map(|inner| Arc::new(PlainSeries(inner)) as Arc<dyn Series>).collect())
    }
}

impl Series for PlainSeries {
    fn labels(&self) -> &Labels {
        self.0.labels()
    }

    fn content(&self) -> Content {
        self.0.content()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        self.0.floats(from_ms, to_ms, out);
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        self.0.histograms(from_ms, to_ms, out);
    }
}

const QUERIES: [&str; 9] = [
    "rate({__name__=~\"plain_total|keyed_total\"}[_])",
    "increase(keyed_total[_])",
    "delta(level[_])",
    "rate(level[_])",
    "count_over_time(keyed_total[_])",
    "first_over_time({__name__=~\"keyed_total|level\"}[_])",
    "last_over_time({__name__=~\"plain_total|level\"}[_])",
    "ts_of_first_over_time(keyed_total[_]) + ts_of_last_over_time(keyed_total[_])",
    "sum(present_over_time({__name__=~\".*_total|level\"}[_]))",
];

/// Evaluates one of the queries from `from` to `to` with and without shortcuts, and checks the
/// histograms' increases. `recorded` returns the values recorded for a key between two snapshots,
/// if they are known.
pub fn check(
    history: &History,
    (from, to): (u64, u64),
    recorded: impl Fn(&str, u64, u64) -> Option<Vec<u64>>,
) -> Result<(), TestCaseError> {
    let window = format!("[{}ms]", to.saturating_sub(from).max(1));
    let text = QUERIES[(from ^ to) as usize % QUERIES.len()].replace("[_]", &window);
    let query = Query::parse(&text).unwrap();
    let evaluate = |source: &dyn Source| {
        // Compare strings, so that NaNs are equal.
        format!("{:?}", query.instant(source, to as i64, &Settings::default()))
    };
    prop_assert_eq!(evaluate(history), evaluate(&PlainSource(history)), "{}", text);

    // Reading every histogram sample is slow, so do it for only half of the windows.
    if from % 2 > 0 {
        return Ok(());
    }
    let sizes = Matcher::new("__name__", MatchOp::Regex, "size|keyed_size").unwrap();
    let (from, to) = (from as i64, to as i64);
    for series in history.select(&[sizes], from, to).unwrap() {
        let mut all = Vec::new();
        series.histograms(from, to, &mut all);
        prop_assert_eq!(series.latest_histogram(from, to), all.last().cloned());
        if let Some((time, first)) = all.first() {
            prop_assert_eq!(series.values_at(*time, f64::INFINITY), first.count());
            prop_assert_eq!(series.values_at(*time, 2.0).min(2.0), first.count().min(2.0));
        }
        let key = series.labels().get("key").unwrap_or_default();
        let Some(found) = series.increase(from, to) else {
            prop_assert!(all.len() < 2);
            continue;
        };
        prop_assert_eq!(found.samples, all.len() as u64);
        prop_assert_eq!((found.first_ms, found.last_ms), (all[0].0, all[all.len() - 1].0));
        // These windows have equal lengths, so each is computed from the cached previous window.
        let shifted = [0, 1, 2, 3, 8, 9, 4].map(|part| from + part * (to - from) / 16);
        let shifted = shifted.map(|start| series.increase(start, start + (to - from) / 2));
        for found in shifted.into_iter().flatten().chain([found]) {
            let expected = recorded(key, found.first_ms as u64, found.last_ms as u64);
            let Some(expected) = expected else { continue };
            let sum = expected.iter().map(|&value| u128::from(value)).sum::<u128>();
            let (count, sum) = (expected.len() as f64, sum as f64);
            prop_assert_eq!((found.delta.count(), found.delta.sum()), (count, sum));
        }
    }
    Ok(())
}
