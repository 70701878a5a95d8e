//! Follows the timestamps of a target that relays the samples of other processes, as Prometheus's
//! `/federate` does.
//!
//! The fleet stores every sample at the time of its own scrape, so samples of different ages would
//! look simultaneous. Each relayed process therefore gets its own `fleet_target_age_seconds`, with
//! the same `job` and `instance` labels as its other series.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tachometer::source::{Sample, SampleKind, Samples};
use tachometer_query::interval::usual_gap_ms;

pub(super) const AGE: &str = "fleet_target_age_seconds";
/// The labels that identify a relayed process.
const IDENTITY: [&str; 2] = ["instance", "job"];
/// The number of steps from which the interval of a process is estimated.
const MEASURED_STEPS: usize = 7;

/// The processes that one target relays.
#[derive(Debug, Default)]
pub struct Relayed {
    /// The processes of the last scrape, by the values of [`IDENTITY`].
    processes: BTreeMap<[String; 2], Process>,
    /// The longest interval at which the samples of a Raft node are renewed, or zero.
    pub interval: Arc<Mutex<Duration>>,
}

#[derive(Debug, Default)]
struct Process {
    /// The timestamp of its newest sample, in Unix milliseconds.
    newest_ms: i64,
    /// The last steps by which that timestamp has advanced.
    steps_ms: Vec<i64>,
    /// The interval that they show.
    interval_ms: Option<i64>,
    is_raft_node: bool,
}

impl Process {
    /// Continues the estimate of the interval from the `last` scrape.
    fn follow(&mut self, last: Process) {
        self.steps_ms = last.steps_ms;
        if self.newest_ms > last.newest_ms {
            if self.steps_ms.len() == MEASURED_STEPS {
                self.steps_ms.remove(0);
            }
            self.steps_ms.push(self.newest_ms - last.newest_ms);
        }
        // A fleet that scrapes less often than the relay sees steps of up to twice the shortest, and each new
        // interval reloads the rules. So it rises only to over 2.5 times as much.
        let usual_ms = usual_gap_ms(self.steps_ms.clone());
        self.interval_ms = match (last.interval_ms, usual_ms) {
            (Some(known), Some(usual)) if usual / 5 <= known / 2 => Some(known.min(usual)),
            _ => usual_ms,
        };
    }
}

/// Whether the relaying server computes the metric `name` itself, even if the process is dead.
fn is_computed(name: &str) -> bool {
    name == "up" || name.starts_with("scrape_") || name.starts_with("ALERTS") || name.contains(':')
}

impl Relayed {
    /// Adds the age at `now_ms` of each process whose `samples` have timestamps.
    pub fn add_ages(&mut self, samples: &mut Samples, now_ms: i64) {
        let mut current: BTreeMap<[&str; 2], Process> = BTreeMap::new();
        for family in samples.families.iter().filter(|family| !is_computed(&family.name)) {
            for Sample { labels, time_ms, .. } in &family.series {
                let Some(time_ms) = *time_ms else { continue };
                let label = |name: &str| labels.iter().find(|(key, _)| key == name);
                let identity = IDENTITY.map(|name| label(name).map_or("", |(_, value)| value));
                if !identity[0].is_empty() {
                    let process = current.entry(identity).or_default();
                    process.newest_ms = process.newest_ms.max(time_ms);
                    process.is_raft_node |= family.name.starts_with("raft_");
                }
            }
        }
        let current = current.into_iter().map(|(identity, mut process)| {
            let identity = identity.map(str::to_owned);
            if let Some(last) = self.processes.remove(&identity) {
                process.follow(last);
            }
            (identity, process)
        });
        self.processes = current.collect();

        let nodes = self.processes.values().filter(|process| process.is_raft_node);
        let interval_ms = nodes.filter_map(|process| process.interval_ms).max();
        // Keep the interval while all nodes are down, so that the rules do not change.
        if let Some(ms) = interval_ms {
            *self.interval.lock() = Duration::from_secs((ms.unsigned_abs() + 500) / 1_000);
        }

        let ages = self.processes.iter().filter_map(|([instance, job], process)| {
            let labels = [(IDENTITY[0], &**instance), (IDENTITY[1], &**job)];
            let labels = &labels[..if job.is_empty() { 1 } else { 2 }];
            let age = now_ms.saturating_sub(process.newest_ms).max(0) as f64 / 1e3;
            // The server may relay the series of another fleet.
            samples.get(AGE, labels).is_none().then(|| Sample::number(labels.iter().copied(), age))
        });
        let ages: Vec<_> = ages.collect();
        if !ages.is_empty() {
            let help = "The time since a target's last successful scrape.";
            let family = samples.family(AGE, SampleKind::Gauge, help);
            family.unit = "seconds".to_owned();
            family.series.extend(ages);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns each interval that is found while the samples of a node advance by `steps`. All are in seconds.
    fn intervals(steps: &[i64]) -> Vec<u64> {
        let mut relayed = Relayed::default();
        let (mut now_ms, mut intervals) = (1_000_000, Vec::new());
        for step in [0].iter().chain(steps) {
            now_ms += step * 1_000;
            let mut sample = Sample::number([("instance", "n1")], 1.0);
            sample.time_ms = Some(now_ms);
            let mut samples = Samples::default();
            samples.family("raft_member", SampleKind::Gauge, "").series.push(sample);
            relayed.add_ages(&mut samples, now_ms);
            intervals.push(relayed.interval.lock().as_secs());
        }
        intervals.dedup();
        intervals
    }

    #[test]
    fn the_interval_follows_that_of_the_relay() {
        assert_eq!(intervals(&[[5; 10], [60; 10], [15; 10]].concat()), [0, 5, 60, 15]);
    }

    #[test]
    fn an_early_a_missed_or_a_repeated_sample_does_not_change_it() {
        assert_eq!(intervals(&[15, 15, 2, 15, 0, 0, 0, 0, 120, 15]), [0, 15]);
    }

    #[test]
    fn it_is_steady_if_the_fleet_skips_samples() {
        assert_eq!(intervals(&[5, 10, 10, 5, 10, 10, 10, 5, 5, 10, 5, 5]), [0, 5]);
    }
}
