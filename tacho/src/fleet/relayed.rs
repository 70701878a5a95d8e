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

pub(super) const AGE: &str = "fleet_target_age_seconds";
/// The labels that identify a relayed process.
const IDENTITY: [&str; 2] = ["instance", "job"];

/// The processes that one target relays.
#[derive(Debug, Default)]
pub struct Relayed {
    /// The processes of the last scrape, by the values of [`IDENTITY`].
    processes: BTreeMap<[String; 2], Process>,
    /// The longest interval at which the samples of a Raft node are renewed, or zero.
    pub interval: Arc<Mutex<Duration>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Process {
    /// The timestamp of its newest sample, in Unix milliseconds.
    newest_ms: i64,
    /// The shortest step by which that timestamp has advanced.
    step_ms: Option<u64>,
    is_raft_node: bool,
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
            if let Some(last) = self.processes.get(&identity) {
                let step_ms = Some(process.newest_ms.abs_diff(last.newest_ms)).filter(|ms| *ms > 0);
                process.step_ms = step_ms.into_iter().chain(last.step_ms).min();
            }
            (identity, process)
        });
        self.processes = current.collect();

        let nodes = self.processes.values().filter(|process| process.is_raft_node);
        let step_ms = nodes.filter_map(|process| process.step_ms).max();
        // Keep the interval while all nodes are down, so that the rules do not change.
        if let Some(step_ms) = step_ms {
            *self.interval.lock() = Duration::from_secs((step_ms + 500) / 1_000);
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
