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

/// A series that provides only the required methods of [`Series`], which disables its shortcuts.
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

/// In each query, `[_]` is replaced by the length of the window.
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

/// Evaluates one of the queries over the window from `from` to `to` (Unix milliseconds), with and
/// without shortcuts. Also checks the increases of the histograms in that window.
///
/// `recorded` takes a value of the label `key` and the times of two snapshots. It returns the
/// values recorded between those snapshots, or `None` to skip the comparison.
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
        let mut points = Vec::new();
        series.histograms(from, to, &mut points);
        prop_assert_eq!(series.latest_histogram(from, to), points.last().cloned());
        if let Some((time, first)) = points.first() {
            // `values_at` needs to be exact only if the count is below its second argument.
            prop_assert_eq!(series.values_at(*time, f64::INFINITY), first.count());
            prop_assert_eq!(series.values_at(*time, 2.0).min(2.0), first.count().min(2.0));
        }
        let key = series.labels().get("key").unwrap_or_default();
        let Some(found) = series.increase(from, to) else {
            prop_assert!(points.len() < 2);
            continue;
        };
        prop_assert_eq!(found.samples, points.len() as u64);
        prop_assert_eq!((found.first_ms, found.last_ms), (points[0].0, points[points.len() - 1].0));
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
