//! Rules for the Raft nodes that a Prometheus server can no longer scrape.
//!
//! A dead node exports nothing, and `up` does not say which targets are Raft nodes. A recording rule
//! therefore remembers the targets that have exported Raft series, and the alerts compare those
//! with the targets that do so now.

use crate::rules::RuleFile;
use std::time::Duration;
use tachometer_support::labels::{CLUSTER_LABELS, GROUP_LABELS};

/// Has a series for each remembered node. Its value is when the node last had recent samples.
const KNOWN: &str = "raft:node_known:timestamp_seconds";
/// How long a node is remembered after it has left service discovery, because it may have been
/// removed on purpose. A target that is down is remembered for as long as it is a target.
const MEMORY_HOURS: u64 = 24;

/// Returns `raft_targets.yml`, for targets that are scraped every `interval`. It has the warning
/// `RaftNodeDown`, and `RaftClusterDown`, which is critical.
pub fn raft_target_rules(interval: Duration) -> RuleFile {
    let cluster = CLUSTER_LABELS.join(", ");
    let node = format!("{cluster}, instance");
    let memory_seconds = MEMORY_HOURS * 3_600;
    // Only these labels are on both `up` and the series, because a node may set the others itself.
    let down = "on (job, instance) up == 0";
    // Samples with their own timestamps outlast a failed scrape.
    let exporting = format!("(raft_commit_index unless on ({node}) up == 0)");
    // Targets that are labelled with their group run nothing else, so that group can die on its own.
    let group = format!("{cluster}, {}", GROUP_LABELS.join(", "));
    let grouped = GROUP_LABELS.map(|label| format!(r#"up{{{label}!=""}}"#)).join(" or ");
    // The ranges find a node that died just before these rules were loaded, and bridge a restart of
    // the server. The last clause forgets the old identity of a node that was given a cluster label.
    let text = format!(
        r#"
groups:
- name: raft_targets
  rules:
  - record: {KNOWN}
    expr: >-
      (time() * group by ({node}) (present_over_time(raft_commit_index[15m]))
      or last_over_time({KNOWN}[1h]) > time() - {memory_seconds}
      or last_over_time({KNOWN}[1h]) and {down})
      unless on (cluster, job, instance) group by (job, instance) (last_over_time({KNOWN}{{cluster!=""}}[1h]))
  - alert: RaftNodeDown
    expr: group by ({node}) ({KNOWN}) and {down} unless on ({node}) {exporting}
    for: 10s
    labels: {{severity: warning, component: consensus}}
    annotations:
      summary: The Raft node at {{{{ $labels.instance }}}} is down
      description: Scrapes of {{{{ $labels.instance }}}} are failing.
      action: Check that its process is running and its listener responds.
  - alert: RaftClusterDown
    expr: >-
      group by ({cluster}) ({KNOWN}) unless on ({cluster}) {exporting}
      or group by ({group}) (({grouped}) == 0 and on (job, instance) {KNOWN}) unless on ({group}) up == 1
    for: 10s
    labels: {{severity: critical, component: consensus}}
    annotations:
      summary: All nodes of the Raft cluster are gone
      description: Every node of this cluster is down, has left service discovery or no longer exports Raft metrics.
      action: >-
        Check that the nodes are running, and that Prometheus can reach them. If the cluster was removed or
        relabelled on purpose, silence this alert. It ends about {MEMORY_HOURS} hours after the last sample, unless a target is still down.
"#
    );
    RuleFile::parse("raft_targets.yml", &text).expect("the rules are valid").sampled_every(interval)
}
