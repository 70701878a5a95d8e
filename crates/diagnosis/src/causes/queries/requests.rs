//! Reads how the clients fare.

use super::{beyond, quantile, quantile_of, rate};
use crate::Run;
use crate::causes::evidence::{Evidence, Replica, Requests, SILENCE, label};
use tachometer_query::{Labels, QueryError};

impl Evidence {
    pub(super) fn read_requests(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let limit = self.limits.request;
        let mut read = |query: &str, set: &dyn Fn(&mut Replica, &Labels, f64)| {
            self.of_replica(run, query, set)
        };
        read(&rate("raft_entries_committed_total"), &|replica, _, value| {
            replica.commits_per_second = value
        })?;
        read(&quantile(0.5, "raft_commit_latency_seconds"), &|replica, _, value| {
            replica.median_commit = value
        })?;
        read(&quantile(0.5, "raft_write_duration_seconds"), &|replica, _, value| {
            replica.writes.median = value
        })?;
        let slow_stages = format!("{} > 0", rate("raft_slowest_write_stage_seconds_total"));
        read(&slow_stages, &|replica, labels, value| {
            replica.slow_stages.insert(label(labels, "stage"), value);
        })?;

        let failed = format!(
            "sum without (result) ({} > 0) / sum without (result) ({})",
            rate("raft_requests_total{result=\"error\"}"),
            rate("raft_requests_total{result=~\"ok|error\"}"),
        );
        read(&failed, &|replica, _, value| {
            replica.failed_requests = replica.failed_requests.max(value)
        })?;

        let late = format!(
            "{} or 0 * (raft_requests_overdue > 0) + {SILENCE}",
            beyond(&quantile(0.95, "raft_request_duration_seconds"), limit)
        );
        read(&late, &|replica, _, value| replica.late_requests = replica.late_requests.max(value))?;

        type Field = fn(&mut Replica) -> &mut Requests;
        let requests: [(&str, &str, &str, Field); 2] = [
            (
                "raft_write_duration_seconds",
                "raft_proposals_total",
                "raft_write_stage_seconds_total",
                |replica| &mut replica.writes,
            ),
            (
                "raft_read_duration_seconds{result=\"ok\"}",
                "raft_reads_total",
                "raft_read_stage_seconds_total",
                |replica| &mut replica.reads,
            ),
        ];
        for (histogram, results, stages, of) in requests {
            let slow = format!(
                "{} and ({} or {})",
                beyond(&quantile(0.99, histogram), limit),
                beyond(&quantile(0.75, histogram), limit),
                beyond(&quantile_of(0.99, histogram, true), limit),
            );
            read(&slow, &|replica, _, value| of(replica).slow = value)?;
            let errors = rate(&format!("{results}{{result=\"error\"}}"));
            let share = format!(
                "sum without (result) ({errors} > 0) / sum without (result) ({})",
                rate(results)
            );
            read(&share, &|replica, _, value| of(replica).error_share = value)?;
            read(&format!("{} > 0", rate(stages)), &|replica, labels, value| {
                of(replica).stages.insert(label(labels, "stage"), value);
            })?;
        }
        Ok(())
    }
}
