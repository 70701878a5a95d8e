//! Sets the gauges of an openraft node from the channel on which the node reports its metrics.
//!
//! The channel is read once before each of tachometer's snapshots. Subscribing to changes would
//! cost more, because the channel changes with every entry.

use super::NodeId;
use super::indexes::{CountedIndex, Reported};
use super::state::ProbeState;
use crate::recording::link::{GRACE, Link};
use crate::replica::{Liveness, Status};
use crate::series::summary::Failure;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;
use tachometer_engine::Stamp;

/// The number of heartbeat intervals without a response after which a leader considers a peer down.
const PEER_TIMEOUT_HEARTBEATS: u32 = 5;

/// One reading of a node's metrics channel.
pub(crate) struct Report<Id> {
    /// Set if an error has stopped the node.
    pub failure: Option<Failure>,
    /// `None` if the node has stopped.
    pub status: Option<Status<Id>>,
    /// The index of the last entry that the log has reported as durable, if that is known.
    pub flushed: Option<u64>,
    pub snapshot_index: u64,
}

impl<Id: NodeId, K> ProbeState<Id, K> {
    /// Returns a function that updates the gauges from `read`. The function returns `false` once
    /// the node has stopped.
    ///
    /// `identity` uniquely identifies the running node. Several probes (instances of the adapter)
    /// can observe one node, and they use `identity` to count each committed entry only once.
    pub fn updater<R: Fn() -> Report<Id>>(
        self: &Arc<Self>,
        heartbeat: Duration,
        election_timeout: Duration,
        identity: usize,
        read: R,
    ) -> impl Fn() -> bool + use<Id, K, R> {
        let peer_timeout = peer_timeout(heartbeat);
        let counted_index = self.indexes.counted_index(identity);
        let state = Arc::downgrade(self);
        move || {
            let Some(state) = state.upgrade() else { return false };
            let report = read();
            let failure =
                report.failure.or(state.incarnations.lock().has_panicked.then_some(Failure::Other));
            state.replica.set_failure(failure);
            let Some(mut status) = report.status.filter(|_| failure.is_none()) else {
                state.publish_stopped();
                return false;
            };
            // Set `raft_running` in every update. The node of an earlier probe in this scope may
            // stop later, and clear it.
            state.replica.publish_running();
            // During a pre-vote, openraft still reports the node as a follower with a leader.
            // Export the node as a candidate without a leader.
            if status.state == NodeState::Follower
                && state.votes.is_pre_voting(heartbeat, election_timeout)
            {
                status.state = NodeState::Candidate;
                status.leader = None;
            }
            if state.is_paused() {
                state.indexes.freeze();
            } else {
                state.replica.timeline.binding.set_snapshot_index(report.snapshot_index);
                state.publish(status, report.flushed, peer_timeout, &counted_index);
            }
            true
        }
    }

    /// Called when the node stops. Stops reading its metrics, and resets the gauges of all members.
    pub(crate) fn on_stopped(&self) {
        self.gauge_updates.stop(|| self.publish_stopped());
        self.replica.timeline.publish_slowest();
    }

    pub(super) fn publish_stopped(&self) {
        self.votes.on_stopped();
        self.core_monitor.stop();
        self.indexes.freeze();
        self.replica.publish_stopped();
    }

    /// Sets all gauges from `status`, and counts the newly committed entries. `counted_index` is
    /// the index up to which any probe has counted this node's commits.
    fn publish(
        &self,
        mut status: Status<Id>,
        flushed: Option<u64>,
        timeout: Duration,
        counted_index: &CountedIndex,
    ) {
        let replica = &self.replica;
        // Take the highest known lower bound of the commit index. openraft 0.9 reveals that index
        // only when saving it to the log, so after a restart only the applied index may be known.
        let committed = self.indexes.publish(Reported {
            last: status.last_index,
            committed: status.committed.unwrap_or(0).max(status.last_applied),
            counted: counted_index.clone(),
        });
        // Decide whether entries wait to be committed, which is so if any lie beyond `done`.
        // Besides the status, ask the append history, which the log's wrapper fills. openraft's
        // core reports its status only between rounds of its loop, and a round lasts for as long as
        // proposals queue for the log. If flushes block the core, it answers no client during a
        // round, however much it commits, so only applied entries count as done.
        let done = if self.flushes.blocks_node { status.last_applied } else { committed };
        let has_more = replica.append_history.lock().appends_from(done + 1).next().is_some();
        status.waiting_at = (has_more || done < status.last_index.max(committed)).then_some(done);
        status.committed = Some(committed);
        let is_responsive = |link: &Link, silence| link.has_responded() && silence <= timeout;
        replica.update(&self.node, &status, Liveness { timeout, is_responsive: &is_responsive });

        let history = replica.append_history.lock();
        replica.series().raft.log_entries.set(history.entries_and_bytes().0 as f64);
        let unflushed_since = flushed.and_then(|index| history.unflushed_since(index));
        drop(history);
        let unflushed_age = Duration::from_nanos(unflushed_since.map_or(0, Stamp::elapsed_ns));
        // While the node is in a call of its log, openraft does not report finished flushes. Take
        // the age of the oldest unflushed entry from the log's `AppendTimer` then.
        let is_in_log = flushed.is_some() && replica.timeline.log_writes.read().0 > 0;
        let unflushed_age = if is_in_log { self.flushes.oldest_age() } else { unflushed_age };
        replica.series().condition.unflushed_age.set(unflushed_age.as_secs_f64());
        // Treat the loop as blocked during any operation, because any of them can block the
        // executor.
        replica.publish(replica.operations.is_any_in_progress());
    }
}

/// Returns for how long a peer may be silent before its leader considers it down. This must exceed
/// the silence of a healthy idle peer. That stays at [`GRACE`] between heartbeats, and then grows
/// until the next one is answered, for which openraft allows one heartbeat interval.
fn peer_timeout(heartbeat: Duration) -> Duration {
    heartbeat.saturating_mul(PEER_TIMEOUT_HEARTBEATS).max(GRACE.saturating_add(heartbeat))
}

/// Classifies a fatal error by its message, because openraft keeps the subject of a storage error
/// private. The message of such an error has the form `when Write Logs: SOURCE`. A state machine's
/// error is the disk's only if the operating system has said so.
pub(crate) fn classify_failure(message: &str) -> Failure {
    let Some(subject) = message.strip_prefix("when ").and_then(|rest| rest.split(' ').nth(1))
    else {
        return Failure::Other;
    };
    let is_machine =
        ["Apply", "StateMachine", "Snapshot"].iter().any(|name| subject.starts_with(name));
    // `EIO`, `ENOSPC`, `EROFS` and `EDQUOT`, or the same errors of Windows.
    let codes: &[i32] = match () {
        _ if cfg!(windows) => &[19, 39, 112, 1117],
        _ if cfg!(target_os = "linux") => &[5, 28, 30, 122],
        _ => &[5, 28, 30, 69],
    };
    let is_disk_error = codes.iter().any(|code| {
        let error = std::io::Error::from_raw_os_error(*code);
        let is_kind = error.kind() == std::io::ErrorKind::StorageFull
            && message.contains(&error.kind().to_string());
        is_kind || message.contains(&format!("(os error {code})"))
    });
    if is_machine && !is_disk_error { Failure::StateMachine } else { Failure::Disk }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::{RunningTime, Span, now};

    #[test]
    fn an_idle_peer_is_up_until_it_leaves_a_heartbeat_unanswered() {
        let start = now();
        let at = |millis| RunningTime((start + Span::of(Duration::from_millis(millis))).0);
        for heartbeat in [50, 200, 210, 500] {
            let (link, timeout) =
                (Link::new(at(0)), peer_timeout(Duration::from_millis(heartbeat)));
            link.on_response(at(0));
            assert!(link.silence(at(2_000)) < timeout, "{heartbeat}");
            link.on_request(at(2_000));
            assert!(link.silence(at(2_000 + heartbeat / 2)) < timeout, "{heartbeat}");
            assert!(link.silence(at(2_000 + 5 * heartbeat)) > timeout, "{heartbeat}");
        }
    }

    #[test]
    fn a_fatal_error_is_classified_by_its_subject_and_source() {
        for (message, expected) in [
            ("when Write Logs: checksum mismatch in Snapshot", Failure::Disk),
            ("when Write Vote: Input/output error (os error 5)", Failure::Disk),
            ("when Write StateMachine: unknown command", Failure::StateMachine),
            ("when Write Apply(LogId { index: 4 }): unknown command", Failure::StateMachine),
            ("when Write Snapshot(None): No space left on device (os error 28)", Failure::Disk),
            ("when Write StateMachine: tenant quota table is inconsistent", Failure::StateMachine),
            (
                "when Write StateMachine: Read-only file in the tenant's bucket",
                Failure::StateMachine,
            ),
            ("when Write StateMachine: no storage space", Failure::Disk),
            ("panicked", Failure::Other),
        ] {
            assert_eq!(classify_failure(message), expected, "{message}");
        }
    }
}
