//! Reads how long appends, applies and snapshots take.

use super::{
    FREQUENT_SHARE, beyond, change_in, growth, quantile, quantile_of, rate, rate_of, recent,
};
use crate::Run;
use crate::causes::evidence::{Evidence, Operations, Replica, TIME_TO_SHOW, label};
use tachometer_query::{Labels, QueryError};

/// The most by which a bucket's bound exceeds a duration in it.
const BUCKET_RATIO: f64 = 2.5;
/// The median of this many operations is more than chance, however long their window is.
const MANY_OPERATIONS: u32 = 15;

impl Evidence {
    pub(super) fn read_storage(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let limits = self.limits;
        let mut read = |query: &str, set: &dyn Fn(&mut Replica, &Labels, f64)| {
            self.of_replica(run, query, set)
        };
        read("raft_operations_in_progress{operation=\"ready\"}", &|replica, _, _| {
            replica.has_ready_loop = true
        })?;
        read("raft_append_or_apply_total", &|replica, _, _| replica.counts_slow_turns = true)?;
        let turn_time = rate("raft_append_or_apply_seconds_total");
        let turn =
            format!("{turn_time} / {} > {}", rate("raft_append_or_apply_total"), limits.append);
        read(&turn, &|replica, _, value| replica.slow_turn = value)?;
        read(&turn_time, &|replica, _, value| replica.slow_turn_share = value)?;
        read(&format!("raft_unflushed_age_seconds > {TIME_TO_SHOW}"), &|replica, _, value| {
            replica.stalled.insert("log_write".to_owned(), value);
        })?;
        read(
            &format!("raft_operations_oldest_age_seconds > {TIME_TO_SHOW}"),
            &|replica, labels, value| {
                replica.stalled.insert(label(labels, "operation"), value);
            },
        )?;
        let unflushed =
            format!("avg_over_time(raft_unflushed_age_seconds[15s]) > {}", limits.append);
        read(&unflushed, &|replica, _, value| replica.appends.slow = value)?;
        let failures = "raft_snapshot_transfers_total{direction=\"send\", result=\"error\"}";
        read(&growth(failures, "1m"), &|replica, _, value| replica.failed_snapshots = value)?;

        type Field = fn(&mut Replica) -> &mut Operations;
        let operations: [(&str, f64, Field); 2] = [
            ("raft_log_append_duration_seconds", limits.append, |replica| &mut replica.appends),
            ("raft_apply_duration_seconds", limits.apply, |replica| &mut replica.applies),
        ];
        for (histogram, limit, of) in operations {
            let (sum, count) = (rate_of("sum", histogram), rate_of("count", histogram));
            let median = quantile(0.5, histogram);
            read(&median, &|replica, _, value| of(replica).median = value)?;
            let (least, earlier) = (limits.noticeable, quantile_of(0.5, histogram, true));
            let number = recent(|window| change_in("increase", "count", histogram, window));
            let steady = format!("{number} >= {MANY_OPERATIONS} or {earlier} > {least}");
            read(&steady, &|replica, _, _| {
                let operations = of(replica);
                if operations.median > least {
                    operations.steady_median = operations.median;
                }
            })?;
            let has_work =
                format!("raft_last_log_index == 0 or {} > 0", rate("raft_entries_committed_total"));
            read(&format!("({has_work}) unless {count} > 0"), &|replica, _, _| {
                replica.has_unseen_work = true
            })?;
            let longest = beyond(&quantile(1.0, histogram), limits.request);
            read(&longest, &|replica, _, value| of(replica).longest = value)?;
            read(&sum, &|replica, _, value| of(replica).share = value)?;
            let slow = format!(
                "{} and ({sum} > {FREQUENT_SHARE} or {sum} / {count} > {limit})",
                beyond(&quantile(0.99, histogram), limit)
            );
            read(&slow, &|replica, _, value| of(replica).slow = value)?;
        }
        Ok(())
    }

    /// Drops the rare long operations that a pause of their process may have interrupted. Such an
    /// operation can end a sample after its pause was counted, and then outlasts it in every window.
    pub(super) fn discount_pauses(&mut self) {
        for index in 0..self.replicas.len() {
            let Some(process) = self.process_of(&self.replicas[index]) else { continue };
            if process.most_paused <= TIME_TO_SHOW {
                continue;
            }
            let explained = BUCKET_RATIO * process.most_paused;
            let replica = &mut self.replicas[index];
            for (limit, operations) in [
                (self.limits.append, &mut replica.appends),
                (self.limits.apply, &mut replica.applies),
            ] {
                if operations.steady_median <= limit && operations.longest <= explained {
                    operations.slow = 0.0;
                    operations.is_interrupted = true;
                }
            }
        }
    }
}
