//! Reads whether each replica runs, and its place in its group.

use super::{error_share, growth, lately_above, rate};
use crate::Run;
use crate::causes::evidence::{Evidence, Replica, SILENCE, label};
use crate::roster::id_of;
use tachometer_catalogue::raft::NodeState;
use tachometer_catalogue::served::PROMOTED_REPLICAS;
use tachometer_catalogue::thresholds::ERROR_SHARE;
use tachometer_query::{Labels, QueryError};

/// The seconds between two turns of a loop that are negligible.
const USUAL_LOOP_SILENCE: f64 = 1.0;

impl Evidence {
    pub(super) fn read_standing(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let mut read =
            |query: &str, set: fn(&mut Replica, &Labels, f64)| self.of_replica(run, query, set);
        read("time() - timestamp(raft_node_info)", |replica, _, value| replica.sample_age = value)?;
        read("raft_running == 0", |replica, _, _| replica.is_stopped = true)?;
        read("resets(raft_running[1m]) > 0", |replica, _, value| replica.stops = value)?;
        // The series of a promoted group begin with its trouble.
        read(
            &format!(
                "raft_running == 1 unless raft_running offset 10s == 1 \
                 and on (instance, job) process_start_time_seconds offset 10s unless {PROMOTED_REPLICAS}"
            ),
            |replica, _, _| replica.has_started_late = true,
        )?;
        read("raft_member == 0", |replica, _, _| replica.is_outsider = true)?;
        read("raft_cluster_size", |replica, _, value| replica.voters = value)?;
        read("raft_failure_cause > 0", |replica, _, value| replica.failure = value as u8)?;
        read("raft_serving == 1", |replica, _, _| replica.is_serving = true)?;
        read("raft_quorum_absent_seconds > 0", |replica, _, value| replica.quorum_absent = value)?;
        read(
            "raft_node_state and ignoring (node, exported_node) raft_quorum_absent_seconds > 0",
            |replica, labels, _| {
                replica.members.insert(id_of(labels).to_owned());
            },
        )?;
        read(
            &format!("raft_node_state == {}", NodeState::Learner.value()),
            |replica, labels, _| replica.is_learner |= id_of(labels) == replica.id,
        )?;
        read("raft_current_leader >= 0", |replica, _, value| replica.leader = Some(value))?;
        let empty = "raft_current_term == 0 and raft_last_log_index == 0 and raft_running == 1";
        read(empty, |replica, _, _| replica.is_empty = true)?;
        read("raft_current_term", |replica, _, value| replica.term = value)?;
        read(&growth("raft_leader_changes_total", "1m"), |replica, _, value| {
            replica.leader_changes = value
        })?;
        read(&format!("{} > 0", rate("raft_leader_changes_total")), |replica, _, _| {
            replica.has_new_leader = true
        })?;
        read(&growth("raft_elections_total", "1m"), |replica, _, value| {
            replica.elections += value
        })?;
        let lost = format!("{} > {ERROR_SHARE}", error_share("=\"append_entries\"", "rate", "1m"));
        read(&lost, |replica, _, share| replica.lost_appends = replica.lost_appends.max(share))?;
        let votes = rate("raft_rpc_requests_total{rpc=\"vote\", result=\"ok\"}");
        read(&format!("{votes} > 0"), |replica, labels, _| {
            replica.reaches.insert(label(labels, "peer"));
        })?;
        read("irate(raft_append_entries_received_total[2m]) > 0", |replica, _, _| {
            replica.hears_leader = true
        })?;
        read("raft_loop_silence_seconds", |replica, _, value| replica.loop_silence = Some(value))?;
        let blocking = "raft_operations_oldest_age_seconds{operation=~\"ready|log_write|apply\"}";
        for gauge in ["raft_loop_stalled_seconds", blocking] {
            read(&lately_above(gauge, SILENCE), |replica, _, _| replica.was_stalled = true)?;
        }
        read(
            &lately_above("raft_loop_silence_seconds", USUAL_LOOP_SILENCE),
            |replica, _, value| replica.recent_silence = value,
        )?;
        read("raft_loop_stalled_seconds > 0", |replica, _, value| replica.loop_stalled = value)
    }
}
