//! The PromQL of the alerts on a leadership that is often interrupted, and of their recording
//! rules.

use super::counts::{INTERRUPTED, PARTIAL};
use super::queries::{LIMITS, unless_learner};
use crate::labels::ALERT_LABELS;
use crate::quantile_query;
use crate::served::node_labels;
use crate::thresholds::{FAILED_SHARE, LEADER_CHANGES, PAUSED_SHARE};
use tachometer_engine::declare::Series;

/// The share of the last minute in which a visible leader served, if it is low.
const VISIBLY_SERVED: &str = "raft:visibly_served:ratio1m";
/// The share [`VISIBLY_SERVED`], if it is also that of the whole group.
const RARELY_SERVED: &str = "raft:rarely_served:ratio1m";
/// The number of leader changes in the last minute, if they are many and still going on.
const CHANGES: &str = "raft:ongoing_leader_changes:increase1m";
/// The number of recent leader [`CHANGES`], for a group whose writes are also slow.
const CHANGES_WITH_SLOW_WRITES: &str = "raft:leader_changes_with_slow_writes:increase1m";
/// The number of recent leader [`CHANGES`], for a group that often had no serving leader, and whose
/// application does not report its requests.
const CHANGES_WITH_GAPS: &str = "raft:leader_changes_with_gaps:increase1m";

/// Lets a declaration in `bundle!` say `records_leadership()`.
pub(super) trait RecordsLeadership {
    /// Adds the recording rules that the conditions of this module read.
    fn records_leadership(self) -> Self;
}

impl RecordsLeadership for Series {
    fn records_leadership(self) -> Series {
        self.step(VISIBLY_SERVED, visibly_served())
            .step(RARELY_SERVED, rarely_served())
            .step(CHANGES, ongoing_changes())
            .step(CHANGES_WITH_SLOW_WRITES, changes_with_slow_writes())
            .step(CHANGES_WITH_GAPS, changes_with_gaps())
    }
}

/// Returns the expression of [`VISIBLY_SERVED`]. Where groups share their series, all voters must
/// have exported this group's own.
fn visibly_served() -> String {
    format!(
        "sum without ({}) (rate(raft_serving_seconds_total[1m])) < 0.5 unless last_over_time({PARTIAL}[1m])",
        node_labels()
    )
}

/// Returns the expression of [`RARELY_SERVED`]. The time served is known in full only if the
/// leaders' series were visible throughout. So most voters must have been visible before the minute
/// and early in it.
///
/// Voters that have died are not visible either, so that majority is needed only to begin the
/// alert. It would otherwise resolve in the middle of their outage. The sample of `ALERTS` must be
/// recent, because a Prometheus that stops does not end that series.
fn rarely_served() -> String {
    let unless_learner = unless_learner(" offset 1m");
    let nodes = format!("without ({})", node_labels());
    format!(
        "{VISIBLY_SERVED} \
         and 2 * count {nodes} (raft_member offset 1m == 1 and last_over_time(raft_member[20s] offset 40s) \
         {unless_learner}) \
         > max {nodes} (max_over_time(raft_cluster_size[1m]) > 0) \
         or {VISIBLY_SERVED} \
         and ignoring ({ALERT_LABELS}) \
         last_over_time(ALERTS{{alertname=\"RaftOftenUnavailable\", alertstate=\"firing\"}}[20s]) \
         or {INTERRUPTED}"
    )
}

/// Returns the condition of `RaftOftenUnavailable`. It also requires a recent sample, and either a
/// leader that is still visible or an election since.
pub(super) fn often_unavailable() -> String {
    let nodes = format!("without ({})", node_labels());
    format!(
        "{RARELY_SERVED} and count {nodes} (last_over_time(raft_member[20s])) \
         and max {nodes} (raft_isr_size > 0 and raft_isr_size offset 1m > 0 or changes(raft_current_term[1m]) > 0)"
    )
}

fn ongoing_changes() -> String {
    format!(
        "raft_leader_changes_total{{remainder=\"\"}} - min_over_time(raft_leader_changes_total[1m]) > {} \
         and changes(raft_leader_changes_total[15s]) > 0",
        2.0 * LEADER_CHANGES
    )
}

fn changes_with_slow_writes() -> String {
    let writes = quantile_query("0.99", "raft_write_duration_seconds", "15s");
    format!("{CHANGES} and ignoring ({}) ({writes}) > {}", node_labels(), LIMITS.request)
}

/// Returns PromQL for the number of recent leader [`CHANGES`], in the groups that had a serving
/// leader for less than `share` of the last 20 s.
fn changes_while_served_under(share: f64) -> String {
    let nodes = node_labels();
    format!(
        "{CHANGES} and ignoring ({nodes}) (sum without ({nodes}) (rate(raft_serving_seconds_total[20s])) < {share} \
         unless last_over_time({PARTIAL}[20s]))"
    )
}

/// Returns the expression of [`CHANGES_WITH_GAPS`]. The time for which a leader served is
/// imprecise, because the nodes are sampled at different times. So this skips a group whose
/// application reports its requests, since those show better whether clients suffer.
fn changes_with_gaps() -> String {
    format!(
        "{} unless ignoring (operation, result, {}) raft_requests_total > 0",
        changes_while_served_under(1.0 - FAILED_SHARE),
        node_labels()
    )
}

/// Returns the condition that the leader keeps changing while the group's clients suffer. The
/// alerts about a single leader miss that, because each leader is replaced before they can fire.
pub(super) fn unstable_leader() -> String {
    let rarely_served = changes_while_served_under(1.0 - 3.0 * FAILED_SHARE);
    format!("{CHANGES_WITH_SLOW_WRITES} or {CHANGES_WITH_GAPS} or {rarely_served}")
}

/// Returns PromQL for the mean length of a process's pauses, if they are too long and fill too much
/// of the time, and the process leads a group that has clients. No latency shows such pauses,
/// because the requests that arrive meanwhile wait in their sockets.
pub(super) fn paused_leader() -> String {
    format!(
        "(rate(process_paused_seconds_total[10s]) > {PAUSED_SHARE}) / (rate(process_pauses_total[10s]) > 0) > {} \
         and on (instance, job) ((raft_serving == 1 or raft_groups{{condition=\"serving\"}} > 0) \
         and ignoring (condition) (rate(raft_entries_committed_total[10s]) > 0 \
         or sum without (result) (rate(raft_reads_total[10s])) > 0))",
        LIMITS.request
    )
}
