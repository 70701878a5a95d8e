//! Ranks peers by how slow they are relative to the rest of their group, for several measures.
//!
//! For some measures, one node reports on several peers, as a leader does on its followers. Those
//! peers form a group. For other measures, each node reports only on itself, and all nodes form one
//! group.
//!
//! A peer's slowness is its value divided by the median of the other peers in its group, so 1 means
//! equally fast.

use std::collections::BTreeMap;
use std::time::Duration;

use tacho_bench::median;
use tachometer::query::{Answer, Query, QueryError, Settings, Source};
use tachometer_support::late::WINDOW_INTERVALS;

/// A measure by which peers are compared.
struct Measure {
    name: &'static str,
    query: &'static str,
    /// The labels that can name the peer. The first one that a series has is used.
    peer_labels: &'static [&'static str],
    /// Whether each reporting node has its own group. Otherwise all peers form one group.
    groups_by_reporter: bool,
    /// The lower bound of the measure. Smaller values are raised to this bound, so that differences
    /// between tiny values do not give large ratios.
    floor_seconds: f64,
}

/// Each histogram is queried in both its native and its classic form, since a backend may store
/// either.
const MEASURES: [Measure; 3] = [
    Measure {
        name: "follower_lag",
        query: "max by (instance, node, follower) (raft_follower_lag_seconds)",
        peer_labels: &["follower"],
        groups_by_reporter: true,
        floor_seconds: 0.001,
    },
    Measure {
        name: "peer_latency",
        query: "histogram_quantile(0.5, sum by (instance, node, peer) (rate(hotstuff_peer_latency_seconds[1m]))) or \
                histogram_quantile(0.5, sum by (instance, node, peer, le) (rate(hotstuff_peer_latency_seconds_bucket[1m])))",
        peer_labels: &["peer"],
        groups_by_reporter: true,
        floor_seconds: 0.000_1,
    },
    Measure {
        name: "log_append",
        query: "histogram_quantile(0.5, sum by (instance, node) (rate(raft_log_append_duration_seconds[1m]))) or \
                histogram_quantile(0.5, sum by (instance, node, le) (rate(raft_log_append_duration_seconds_bucket[1m])))",
        peer_labels: &["node", "instance"],
        groups_by_reporter: false,
        floor_seconds: 0.000_01,
    },
];

/// The slowness of one peer by one measure.
#[derive(Clone, Debug, PartialEq)]
pub struct Slowness {
    /// The scrape target that reported the measurement.
    pub instance: String,
    pub peer: String,
    pub measure: &'static str,
    /// The peer's value divided by the median of the other peers in its group.
    pub ratio: f64,
}

/// One peer's value of a measure, as reported by the scrape target `instance`.
struct Measurement {
    instance: String,
    peer: String,
    value: f64,
}

/// Ranks all peers that have data in `source`, slowest first. They are scraped every `interval`.
pub fn rank(
    source: &dyn Source,
    now_ms: i64,
    interval: Duration,
    settings: &Settings,
) -> Result<Vec<Slowness>, QueryError> {
    let mut ranks = Vec::new();
    for measure in &MEASURES {
        // The queries are constants, and a test checks that they parse.
        let window = format!("[{}s]", (u64::from(WINDOW_INTERVALS) * interval.as_secs()).max(60));
        let result = Query::parse(&measure.query.replace("[1m]", &window))?
            .instant(source, now_ms, settings)?;
        let Answer::Vector(samples) = result else { continue };
        let mut groups: BTreeMap<String, Vec<Measurement>> = BTreeMap::new();
        for sample in samples {
            let label = |name: &str| sample.labels.get(name).unwrap_or_default();
            let peer =
                measure.peer_labels.iter().map(|name| label(name)).find(|peer| !peer.is_empty());
            let value = sample.value.as_float().filter(|value| value.is_finite());
            if let (Some(peer), Some(value)) = (peer, value) {
                let reporter = format!("{}\0{}", label("instance"), label("node"));
                let group = if measure.groups_by_reporter { reporter } else { String::new() };
                let instance = label("instance").to_owned();
                let measurement = Measurement { instance, peer: peer.to_owned(), value };
                groups.entry(group).or_default().push(measurement);
            }
        }

        for group in groups.values().filter(|group| group.len() > 1) {
            for (index, Measurement { instance, peer, value }) in group.iter().enumerate() {
                let mut other_values: Vec<f64> = group.iter().map(|other| other.value).collect();
                other_values.remove(index);
                let median = median(other_values);
                let ratio = value.max(measure.floor_seconds) / median.max(measure.floor_seconds);
                let (instance, peer) = (instance.clone(), peer.clone());
                ranks.push(Slowness { instance, peer, measure: measure.name, ratio });
            }
        }
    }
    ranks.sort_by(|a, b| b.ratio.total_cmp(&a.ratio));
    Ok(ranks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use test_support::promql::memory::MemorySource;

    #[test]
    fn classic_histograms_are_ranked() {
        for (name, label, measure) in [
            ("hotstuff_peer_latency_seconds_bucket", "peer", "peer_latency"),
            ("raft_log_append_duration_seconds_bucket", "node", "log_append"),
        ] {
            let mut source = MemorySource(Vec::new());
            // Each peer has a single bucket of values. Peer 2's bound is four times the others'.
            for (peer, bound) in [("1", "0.25"), ("2", "1"), ("3", "0.25")] {
                for le in [bound, "+Inf"] {
                    let labels = [("__name__", name), (label, peer), ("le", le)];
                    source = source.with(&labels, &[(70_000, 70.0), (100_000, 100.0)]);
                }
            }
            let ranks = rank(&source, 100_000, Duration::ZERO, &Settings::default()).unwrap();
            assert_eq!((&*ranks[0].peer, ranks[0].measure, ranks[0].ratio), ("2", measure, 4.0));
        }
    }

    #[test]
    fn every_query_parses() {
        for measure in &MEASURES {
            Query::parse(measure.query).unwrap();
        }
    }
}
