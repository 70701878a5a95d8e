//! Finds out which metrics a backend has, and how often it scrapes those of the bundles.

use std::collections::BTreeSet;
use std::time::Duration;

use tachometer::catalogue;
use tachometer::query::{
    Answer, Labels, METRIC_NAME, MatchOp, Matcher, Query, QueryError, Settings, Source,
};
use tachometer_diagnosis::MISSING_SERIES;
use tachometer_query::interval;

use crate::time::to_ms;

/// How far back metrics are listed, so that a cluster that died before the fleet started has rules.
const LISTED_SPAN: Duration = Duration::from_secs(3_600);
/// How far back samples count as recent.
const RECENT_SPAN: Duration = Duration::from_secs(600);
/// The number of scrape jobs whose interval is measured for each bundle.
const MEASURED_JOBS: usize = 8;
/// The prefixes of the bundles that say nothing about an application. Almost every target has
/// series of the first, and the fleet itself has those of the second.
const INCIDENTAL_PREFIXES: [&str; 2] = ["process_", "fleet_"];

#[derive(Debug, Default)]
pub(in crate::fleet) struct Contents {
    /// The names of the metrics.
    names: BTreeSet<String>,
    /// The longest scrape interval of the bundles' series, once one of them has two samples.
    pub(in crate::fleet) interval: Option<Duration>,
    /// Whether one of the application's bundles has recent samples.
    pub(super) has_recent_series: bool,
    /// The metrics that a node lacks, and without which an outage could go unnoticed.
    pub(super) missing: Vec<String>,
}

impl Contents {
    pub(in crate::fleet) fn names(&self) -> impl Iterator<Item = &str> {
        self.names.iter().map(String::as_str)
    }

    pub(super) fn read(source: &dyn Source, now_ms: i64) -> Result<Contents, QueryError> {
        let names = source.label_values(METRIC_NAME, &[], now_ms - to_ms(LISTED_SPAN), now_ms)?;
        let mut contents = Contents { names: names.into_iter().collect(), ..Contents::default() };
        let missing = Query::parse(&format!("group by (series) ({MISSING_SERIES} == 1)"))?;
        if let Answer::Vector(samples) = missing.instant(source, now_ms, &Settings::default())? {
            let names = samples.iter().filter_map(|sample| sample.labels.get("series"));
            contents.missing = names.map(str::to_owned).collect();
        }
        for bundle in catalogue::declarations() {
            let scraped = bundle.series().iter().filter(|series| series.expression().is_none());
            let name = scraped
                .map(|series| series.full_name())
                .find(|name| contents.names.contains(*name));
            let Some(name) = name.filter(|_| !INCIDENTAL_PREFIXES.contains(&bundle.prefix()))
            else {
                continue;
            };
            let seconds = RECENT_SPAN.as_secs();
            // A series that has ended may have too few samples to show the interval, and gets no more.
            let one_per_job = format!(
                "topk by (job) (1, {name}) \
                 or on (job) topk by (job) (1, count_over_time({name}[{seconds}s]))"
            );
            let answer =
                Query::parse(&one_per_job)?.instant(source, now_ms, &Settings::default())?;
            let Answer::Vector(samples) = answer else { continue };
            for sample in samples.iter().take(MEASURED_JOBS) {
                let labels = sample.labels.with(METRIC_NAME, name);
                match interval_of(source, &labels, now_ms) {
                    // A partial result must not keep the rules from being loaded.
                    Err(QueryError::Unavailable { .. }) => {}
                    interval => contents.interval = contents.interval.max(interval?),
                }
                contents.has_recent_series = true;
            }
        }
        Ok(contents)
    }
}

/// Returns the rounded interval of the recent samples of a series.
fn interval_of(
    source: &dyn Source,
    labels: &Labels,
    now_ms: i64,
) -> Result<Option<Duration>, QueryError> {
    let matchers = labels.iter().map(|(name, value)| Matcher::new(name, MatchOp::Equal, value));
    let matchers: Vec<_> = matchers.collect::<Result<_, _>>()?;
    let from_ms = now_ms - to_ms(RECENT_SPAN);
    let mut samples = Vec::new();
    if let Some(series) = source.select(&matchers, from_ms, now_ms)?.first() {
        series.floats(from_ms, now_ms, &mut samples);
    }
    samples.retain(|(_, value)| !tachometer_query::is_stale(*value));
    Ok(interval::estimate_ms(samples.iter().map(|(time_ms, _)| *time_ms)).map(interval::round))
}

#[cfg(test)]
mod tests {
    use tachometer_query::STALE;
    use test_support::promql::memory::MemorySource;

    use super::*;

    #[test]
    fn a_node_that_died_early_does_not_set_the_interval() {
        let labels = |instance| [(METRIC_NAME, "raft_commit_index"), ("instance", instance)];
        let one_scrape = [(0, 9.0), (2_000, STALE)];
        let two_distant_scrapes = [(0, 9.0), (40_000, 9.0), (42_000, STALE)];
        for early in [&one_scrape[..], &two_distant_scrapes[..]] {
            for last in [1.0, STALE] {
                let regular = [(50_000, 1.0), (52_000, 1.0), (54_000, 1.0), (56_000, last)];
                let source =
                    MemorySource::default().with(&labels("a"), early).with(&labels("b"), &regular);
                let contents = Contents::read(&source, 57_000).unwrap();
                assert_eq!(contents.interval, Some(Duration::from_secs(2)), "{early:?}, {last}");
            }
        }
    }
}
