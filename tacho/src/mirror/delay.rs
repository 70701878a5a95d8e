//! Lets each cluster be judged at its own newest sample, by moving late samples to the present.
//!
//! A cluster's *delay* is the age that its newest sample had when it was first seen. It stays the same
//! until a newer one arrives, so a cluster that stops sending grows old like any other. All nodes of a
//! cluster have one delay, because a dead node would otherwise look as current as its peers.

use std::collections::HashMap;
use std::sync::Arc;

use tachometer::query::{Labels, Query, Series};
use tachometer_query::syntax::{Inspect as _, Node};
use tachometer_query::{Content, Distribution};
use tachometer_support::late::INGESTION_TIME;

use super::copy::SampleCopy;
use crate::{mapping, time};

/// The metrics whose values are compared with the times of samples, and must move with those.
const TIMESTAMPS: [&str; 2] =
    ["process_start_time_seconds", "raft_follower_last_heartbeat_timestamp_seconds"];

/// Whether `query` asks how old samples are. It must then see them at their own times.
pub(super) fn asks_for_age(query: &Query) -> bool {
    reads_age(query.root())
}

fn reads_age(node: &Node) -> bool {
    match node {
        Node::Number(_) | Node::Text(_) | Node::Selector(_) | Node::Matrix(..) => false,
        Node::Subquery(subquery) => reads_age(&subquery.inner),
        Node::Paren(inner) | Node::Negate(inner) => reads_age(inner),
        Node::Binary(binary) => reads_age(&binary.lhs) || reads_age(&binary.rhs),
        Node::Aggregate(aggregate) => {
            reads_age(&aggregate.inner) || aggregate.param.as_ref().is_some_and(reads_age)
        }
        Node::Call(name, _, arguments) => {
            name == "time" || name == "absent_over_time" || arguments.iter().any(reads_age)
        }
    }
}

/// The newest sample of a cluster.
#[derive(Clone, Copy, Default)]
struct Newest {
    time_ms: i64,
    delay_ms: i64,
}

/// The delay of each cluster. A cluster is identified by its labels.
#[derive(Default)]
pub(super) struct Delays {
    /// The clusters of the nodes at each `instance`.
    clusters: HashMap<String, Vec<Labels>>,
    newest: HashMap<Labels, Newest>,
}

impl Delays {
    /// Returns the delays that follow these, now that `copy` has been refreshed.
    pub(super) fn next(&self, copy: &SampleCopy, cluster_labels: &[String]) -> Delays {
        let mut next = Delays::default();
        let nodes = || copy.series_of("raft_node_info").chain(copy.series_of(mapping::marker()));
        for (labels, _) in nodes() {
            let own = labels.iter().filter(|(name, _)| cluster_labels.iter().any(|it| it == name));
            let cluster = Labels::new(own);
            let clusters = next.clusters.entry(instance(labels).to_owned()).or_default();
            if !clusters.contains(&cluster) {
                clusters.push(cluster);
            }
        }
        // A failed scrape is news of its cluster too.
        for (labels, raw) in nodes().chain(copy.series_of("up")) {
            let (Some(cluster), Some(time_ms)) = (next.cluster_of(labels), raw.last_ms()) else {
                continue;
            };
            if raw.current.is_none() {
                continue;
            }
            let before = self.newest.get(cluster).copied().unwrap_or_default();
            let newest = next.newest.entry(cluster.clone()).or_insert(before);
            if time_ms > newest.time_ms {
                let age_ms = copy.end_ms - time_ms;
                let is_late = age_ms > raw.interval_ms() + time::to_ms(INGESTION_TIME);
                // Whole seconds keep the samples in their places among the steps of a subquery.
                let delay_ms = if is_late { age_ms - age_ms % 1_000 } else { 0 };
                *newest = Newest { time_ms, delay_ms };
            }
        }
        next
    }

    /// Returns the cluster that agrees with most `labels`, and contradicts none. A label that a node
    /// sets itself is not on `up`.
    fn cluster_of(&self, labels: &Labels) -> Option<&Labels> {
        let agrees = |cluster: &&Labels| {
            cluster.iter().all(|(name, value)| labels.get(name).is_none_or(|own| own == value))
        };
        let shared =
            |cluster: &&Labels| cluster.iter().filter(|it| labels.get(it.0).is_some()).count();
        self.clusters.get(instance(labels))?.iter().filter(agrees).max_by_key(shared)
    }

    pub(super) fn longest_ms(&self) -> i64 {
        self.newest.values().map(|newest| newest.delay_ms).max().unwrap_or(0)
    }

    /// Moves `series` by the delay of its cluster.
    pub(super) fn apply(&self, series: Arc<dyn Series>) -> Arc<dyn Series> {
        let newest = self.cluster_of(series.labels()).and_then(|cluster| self.newest.get(cluster));
        let delay_ms = newest.map_or(0, |newest| newest.delay_ms);
        // The server's own rules record at its own time.
        let is_recorded = series.labels().metric().is_some_and(|name| name.contains(':'));
        if delay_ms == 0 || is_recorded { series } else { Arc::new(Moved { series, delay_ms }) }
    }
}

fn instance(labels: &Labels) -> &str {
    labels.get("instance").unwrap_or_default()
}

struct Moved {
    series: Arc<dyn Series>,
    delay_ms: i64,
}

impl Moved {
    fn original_ms(&self, time_ms: i64) -> i64 {
        time_ms.saturating_sub(self.delay_ms)
    }
}

impl Series for Moved {
    fn labels(&self) -> &Labels {
        self.series.labels()
    }

    fn content(&self) -> Content {
        self.series.content()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let start = out.len();
        self.series.floats(self.original_ms(from_ms), self.original_ms(to_ms), out);
        let is_timestamp = self.labels().metric().is_some_and(|name| TIMESTAMPS.contains(&name));
        for (time_ms, value) in &mut out[start..] {
            *time_ms += self.delay_ms;
            if is_timestamp && *value > 0.0 {
                *value += self.delay_ms as f64 / 1e3;
            }
        }
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        let start = out.len();
        self.series.histograms(self.original_ms(from_ms), self.original_ms(to_ms), out);
        for (time_ms, _) in &mut out[start..] {
            *time_ms += self.delay_ms;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_asks_for_age() {
        for (text, expected) in [
            ("max(-(timestamp(up) - time())) > 10", true),
            ("max_over_time(absent_over_time(up[1m])[5m:])", true),
            ("topk(time(), up)", true),
            ("rate(calls_total{function='time()'}[1m])", false),
            ("label_replace(up, 'a', 'absent_over_time(', '', '')", false),
        ] {
            assert_eq!(asks_for_age(&Query::parse(text).unwrap()), expected, "{text}");
        }
    }
}
