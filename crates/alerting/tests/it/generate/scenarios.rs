//! Two inputs for each built-in alert: one on which it is firing after 12 minutes, and one on which
//! it is not. Samples are 5 seconds apart. In promtool's notation, `a+bxn` starts at `a` and
//! increases by `b`, `n` times. `axn` starts at `a` and repeats that value `n` times.

pub struct Scenario {
    pub alert: &'static str,
    /// The series, with their values, on which the alert fires.
    pub fires: &'static [(&'static str, &'static str)],
    /// The series, with their values, on which the alert does not fire.
    pub silent: &'static [(&'static str, &'static str)],
}

/// Defines `SCENARIOS`. Each entry is `"Alert": FIRES / SILENT;`, where both inputs are lists of
/// `{"series" "values"}`.
macro_rules! scenarios {
    ($($alert:literal: $({$firing_series:literal $($firing_values:literal)?})*
        / $({$silent_series:literal $($silent_values:literal)?})*;)+) => {
        pub const SCENARIOS: &[Scenario] = &[$(Scenario {
            alert: $alert,
            fires: &[$(($firing_series, concat!($($firing_values)?))),*],
            silent: &[$(($silent_series, concat!($($silent_values)?))),*],
        }),+];
    };
}

scenarios! {
    "CanaryUnserved": {"canary_requests_total{canary=\"write\",result=\"ok\"}" "5x200"} {"canary_requests_total{canary=\"write\",result=\"hanging\"}" "0+10x200"}
        / {"canary_requests_total{canary=\"write\",result=\"ok\"}" "0+19x200"} {"canary_requests_total{canary=\"write\",result=\"error\"}" "0+1x200"};
    "CanaryDegraded": {"canary_requests_total{canary=\"write\",result=\"ok\"}" "0+19x200"} {"canary_requests_total{canary=\"write\",result=\"late\"}" "0+1x200"}
        / {"canary_requests_total{canary=\"write\",result=\"ok\"}" "0+10x200"} {"canary_requests_total{canary=\"write\",result=\"late\"}" "3x200"};
    "RaftDataStale": {"raft_commit_index" "0+1x100"} / {"raft_commit_index" "0+1x200"};
    "RaftDataAbsent": {"up" "1x200"} / {"raft_commit_index" "0+1x200"};
    "RaftCommitsStalled": {"raft_last_log_index" "100x200"} {"raft_commit_index" "50x200"}
        / {"raft_last_log_index" "10+1x200"} {"raft_commit_index" "0+1x200"}
        {"raft_last_log_index{group=\"follower\"}" "100x200"} {"raft_commit_index{group=\"follower\"}" "50x200"}
        {"raft_member{group=\"follower\"}" "1x200"} {"raft_isr_size{group=\"follower\"}" "0x200"}
        {"raft_current_leader{group=\"follower\"}" "2x200"};
    "RaftNoLeader": {"raft_current_leader" "-1x200"} {"raft_running" "1x200"}
        / {"raft_current_leader" "1x200"} {"raft_running" "1x200"};
    "RaftFollowerLagEntries": {"raft_follower_lag_entries{follower=\"2\"}" "20000x200"}
        / {"raft_follower_lag_entries{follower=\"2\"}" "20x200"};
    "RaftFollowerLag": {"raft_follower_lag_seconds{follower=\"2\"}" "4x200"}
        / {"raft_follower_lag_seconds{follower=\"2\"}" "0.01x200"};
    "RaftFollowerSilent": {"raft_follower_last_heartbeat_timestamp_seconds{follower=\"2\"}" "1x200"}
        / {"raft_follower_last_heartbeat_timestamp_seconds{follower=\"2\"}" "0+5x200"};
    "RaftLeaderIsolated": {"raft_follower_last_heartbeat_timestamp_seconds{follower=\"2\"}" "1x200"}
        / {"raft_follower_last_heartbeat_timestamp_seconds{follower=\"2\"}" "1x200"}
        {"raft_follower_last_heartbeat_timestamp_seconds{follower=\"3\"}" "0+5x200"};
    "RaftLeaderFlapping": {"raft_leader_changes_total" "0+1x200"} / {"raft_leader_changes_total" "1x200"};
    "RaftCommitLatencyHigh":
        {"raft_commit_latency_seconds_bucket{le=\"0.25\"}" "0x200"}
        {"raft_commit_latency_seconds_bucket{le=\"0.5\"}" "0+10x200"}
        {"raft_commit_latency_seconds_bucket{le=\"+Inf\"}" "0+10x200"}
        / {"raft_commit_latency_seconds_bucket{le=\"0.1\"}" "0+10x200"}
        {"raft_commit_latency_seconds_bucket{le=\"+Inf\"}" "0+10x200"};
    "RaftRpcErrors":
        {"raft_rpc_requests_total{rpc=\"vote\",peer=\"2\",result=\"error\"}" "0+1x200"}
        {"raft_rpc_requests_total{rpc=\"vote\",peer=\"2\",result=\"ok\"}" "0+1x200"}
        / {"raft_rpc_requests_total{rpc=\"vote\",peer=\"2\",result=\"error\"}" "3x200"}
        {"raft_rpc_requests_total{rpc=\"vote\",peer=\"2\",result=\"ok\"}" "0+1x200"};
    "RaftOperationStalled": {"raft_operations_oldest_age_seconds{operation=\"log_write\"}" "4x200"}
        / {"raft_operations_oldest_age_seconds{operation=\"log_write\"}" "0.01x200"}
        {"raft_operations_oldest_age_seconds{operation=\"snapshot_install\"}" "20x200"};
    "RaftNodeFailed": {"raft_failed" "1x200"} / {"raft_failed" "0x200"};
    "RaftNoQuorum": {"raft_quorum_absent_seconds{instance=\"a\"}" "0+5x200"} {"raft_serving{instance=\"b\"}" "0x200"}
        / {"raft_quorum_absent_seconds{instance=\"a\"}" "0+5x200"} {"raft_serving{instance=\"b\"}" "1x200"};
    // The members are lost 11 minutes before the end, which is beyond the rule's range.
    "RaftLogsLost": {"raft_member{instance=\"a\"}" "1x10 0x190"} {"raft_member{instance=\"b\"}" "1x10 0x190"}
        {"raft_current_term{instance=\"a\"}" "4x10 0x190"} {"raft_last_log_index{instance=\"a\"}" "0x200"} {"raft_running{instance=\"a\"}" "1x200"}
        / {"raft_member{instance=\"a\"}" "0x200"} {"raft_member{instance=\"b\"}" "0x200"} {"raft_current_term{instance=\"a\"}" "0x200"}
        {"raft_last_log_index{instance=\"a\"}" "0x200"} {"raft_running{instance=\"a\"}" "1x200"};
    // `b` is a spare. In the second case, `c` is no member for one sample only, and is then out of sight.
    "RaftLogsLost": {"raft_member{instance=\"a\"}" "1x100 stale"} {"raft_member{instance=\"c\"}" "1x100 0x100"}
        {"raft_member{instance=\"b\"}" "0x200"} {"raft_cluster_size{instance=\"a\"}" "3x100 stale"}
        {"raft_current_term{instance=\"b\"}" "0x200"} {"raft_last_log_index{instance=\"b\"}" "0x200"} {"raft_running{instance=\"b\"}" "1x200"}
        / {"raft_member{instance=\"a\"}" "1x100 stale"} {"raft_member{instance=\"c\"}" "1x100 0 stale"}
        {"raft_member{instance=\"b\"}" "0x200"} {"raft_cluster_size{instance=\"a\"}" "3x100 stale"}
        {"raft_current_term{instance=\"b\"}" "0x200"} {"raft_last_log_index{instance=\"b\"}" "0x200"} {"raft_running{instance=\"b\"}" "1x200"};
    "RaftNodeIsolated": {"raft_quorum_absent_seconds{instance=\"a\"}" "0+5x200"} {"raft_serving{instance=\"b\"}" "1x200"}
        / {"raft_quorum_absent_seconds{instance=\"a\"}" "0+5x200"} {"raft_serving{instance=\"b\",group=\"g\"}" "1x200"};
    "RaftWritesFailing": {"raft_proposals_total{result=\"error\"}" "0+5x200"} {"raft_serving" "1x200"}
        / {"raft_proposals_total{result=\"error\"}" "0+5x200"} {"raft_serving" "0x200"} {"raft_isr_size" "0x200"};
    "RaftGroupsMixed": {"raft_serving{instance=\"a\"}" "1x200"} {"raft_serving{instance=\"b\"}" "1x200"}
        / {"raft_serving{instance=\"a\"}" "1x200"} {"raft_serving{instance=\"b\",cluster=\"c\"}" "1x200"};
    "RaftSplitBrain": {"raft_node_info{instance=\"b\",node=\"2\"}" "1x200"} {"raft_follower_silence_seconds{instance=\"a\",follower=\"2\"}" "0+5x200"}
        {"raft_serving{instance=\"a\"}" "1x200"} {"raft_serving_seconds_total{instance=\"a\"}" "0+5x200"}
        {"raft_serving{instance=\"b\"}" "1x200"} {"raft_serving_seconds_total{instance=\"b\"}" "0+5x200"}
        / {"raft_node_info{instance=\"b\",node=\"2\"}" "1x200"} {"raft_follower_silence_seconds{instance=\"a\",follower=\"2\"}" "0+5x200"}
        {"raft_serving{instance=\"a\"}" "1x200"} {"raft_serving_seconds_total{instance=\"a\"}" "0+5x200"}
        {"raft_serving{instance=\"b\"}" "1x200"} {"raft_serving_seconds_total{instance=\"b\"}" "5x200"};
    "RaftCommitsLost": {"raft_commit_index" "9000x100 1+1x100"} {"raft_last_log_index" "9000x100 1+1x100"} {"raft_serving" "1x200"}
        / {"raft_commit_index" "9000x100 1+1x100"} {"raft_last_log_index" "9000x200"} {"raft_serving" "1x200"};
    // In the second case, `a` has died, but its pushed samples linger. The follower `c` is wiped, and
    // the true leader `b` does not serve for two samples, so that `a` seems to lead alone.
    "RaftCommitsLost": {"raft_commit_index" "9000x100 8000x100"} {"raft_serving" "1x200"}
        / {"raft_commit_index{instance=\"a\"}" "1000x100"} {"raft_serving{instance=\"a\"}" "1x100"}
        {"raft_commit_index{instance=\"b\"}" "1000x100 1100+100x100"} {"raft_serving{instance=\"b\"}" "0x100 1x29 0x1 1x70"}
        {"raft_commit_index{instance=\"c\"}" "1000x100 1100+100x20 1x80"};
    "RaftClientsUnserved":
        {"raft_requests_total{instance=\"a\",operation=\"write\",result=\"ok\"}" "0+7x200"}
        {"raft_requests_total{instance=\"b\",operation=\"write\",result=\"error\"}" "0+3x200"}
        {"raft_requests_total{instance=\"a\",operation=\"read\",result=\"ok\"}" "0+900x200"}
        / {"raft_requests_total{instance=\"a\",operation=\"write\",result=\"ok\"}" "0+97x200"}
        {"raft_requests_total{instance=\"b\",operation=\"write\",result=\"error\"}" "0+3x200"};
    "RaftClientsDegraded":
        {"raft_requests_total{instance=\"a\",operation=\"write\",result=\"ok\"}" "0+97x200"}
        {"raft_requests_total{instance=\"b\",operation=\"write\",result=\"error\"}" "0+3x200"}
        / {"raft_requests_total{instance=\"a\",operation=\"write\",result=\"ok\"}" "0+7x200"}
        {"raft_requests_total{instance=\"b\",operation=\"write\",result=\"error\"}" "0+3x200"};
    "RaftOftenUnavailable":
        {"raft_serving_seconds_total" "0+2x200"} {"raft_member" "1x200"} {"raft_cluster_size" "1x200"} {"raft_isr_size" "1x200"}
        / {"raft_serving_seconds_total" "0x200"} {"raft_member" "1x200"} {"raft_cluster_size" "3x200"} {"raft_current_term" "0+1x200"};
    "RaftWritesSlow":
        {"raft_write_duration_seconds_bucket{le=\"0.25\"}" "0x200"}
        {"raft_write_duration_seconds_bucket{le=\"0.5\"}" "0+10x200"}
        {"raft_write_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"}
        / {"raft_write_duration_seconds_bucket{le=\"0.05\"}" "0+10x200"}
        {"raft_write_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"};
    "RaftApplySlow":
        {"raft_apply_duration_seconds_bucket{le=\"0.25\"}" "0x200"}
        {"raft_apply_duration_seconds_bucket{le=\"0.5\"}" "0+10x200"}
        {"raft_apply_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"}
        / {"raft_apply_duration_seconds_bucket{le=\"0.05\"}" "0+10x200"}
        {"raft_apply_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"};
    "RaftDiskSlow":
        {"raft_log_append_duration_seconds_bucket{le=\"0.25\"}" "0x200"}
        {"raft_log_append_duration_seconds_bucket{le=\"0.5\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"}
        / {"raft_log_append_duration_seconds_bucket{le=\"0.05\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"};
    "RaftLoopStalled": {"raft_loop_stalled_seconds" "4x200"} / {"raft_loop_stalled_seconds" "2x200"};
    "RaftReadsFailing": {"raft_reads_total{result=\"error\"}" "0+5x200"} {"raft_serving" "NaN+0x200"}
        / {"raft_reads_total{result=\"error\"}" "0+5x200"} {"raft_serving" "0x200"} {"raft_isr_size" "0x200"};
    "RaftReadsSlow":
        {"raft_read_duration_seconds_bucket{result=\"ok\",le=\"0.25\"}" "0x200"}
        {"raft_read_duration_seconds_bucket{result=\"ok\",le=\"0.5\"}" "0+10x200"}
        {"raft_read_duration_seconds_bucket{result=\"ok\",le=\"+Inf\"}" "0+10x200"}
        / {"raft_read_duration_seconds_bucket{result=\"error\",le=\"0.25\"}" "0x200"}
        {"raft_read_duration_seconds_bucket{result=\"error\",le=\"0.5\"}" "0+10x200"}
        {"raft_read_duration_seconds_bucket{result=\"error\",le=\"+Inf\"}" "0+10x200"};
    "RaftTurnsSlow": {"raft_append_or_apply_seconds_total" "0+2x200"} {"raft_append_or_apply_total" "0+10x200"}
        / {"raft_append_or_apply_seconds_total" "0+3x200"} {"raft_append_or_apply_total" "0+50x200"};
    "RaftNodeRestarting": {"process_start_time_seconds" "0+5x200"} {"raft_node_info{node=\"1\"}" "1x200"}
        / {"process_start_time_seconds" "0x135 1x65"} {"raft_node_info{node=\"1\"}" "1x200"}
        {"process_start_time_seconds{job=\"other\"}" "0+5x200"};
    "RaftLeaderUnstable": {"raft_leader_changes_total" "0+1x200"} {"raft_serving_seconds_total" "0+3x200"}
        / {"raft_leader_changes_total" "0+1x200"} {"raft_serving_seconds_total" "0+5x200"};
    "RaftLeaderPaused": {"process_paused_seconds_total" "0+2x200"} {"process_pauses_total" "0+5x200"}
        {"raft_serving" "1x200"} {"raft_entries_committed_total" "0+10x200"}
        / {"process_paused_seconds_total" "0+2x200"} {"process_pauses_total" "0+10x200"}
        {"raft_serving" "1x200"} {"raft_entries_committed_total" "0+10x200"};
    // In both cases, the follower `a` has the slow disk. Commits wait for it only in the first.
    "RaftNodeSlowerThanPeers":
        {"raft_log_append_duration_seconds_bucket{instance=\"a\",le=\"0.04\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{instance=\"a\",le=\"+Inf\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{instance=\"b\",le=\"0.001\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{instance=\"b\",le=\"+Inf\"}" "0+10x200"}
        {"raft_commit_latency_seconds_bucket{instance=\"b\",le=\"0.05\"}" "0+10x200"}
        {"raft_commit_latency_seconds_bucket{instance=\"b\",le=\"+Inf\"}" "0+10x200"}
        {"raft_node_info{instance=\"a\",node=\"2\"}" "1x200"}
        {"raft_quorum_wait_seconds_total{instance=\"b\",follower=\"2\"}" "0+1x200"}
        / {"raft_log_append_duration_seconds_bucket{instance=\"a\",le=\"0.04\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{instance=\"a\",le=\"+Inf\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{instance=\"b\",le=\"0.001\"}" "0+10x200"}
        {"raft_log_append_duration_seconds_bucket{instance=\"b\",le=\"+Inf\"}" "0+10x200"}
        {"raft_commit_latency_seconds_bucket{instance=\"b\",le=\"0.05\"}" "0+10x200"}
        {"raft_commit_latency_seconds_bucket{instance=\"b\",le=\"+Inf\"}" "0+10x200"}
        {"raft_node_info{instance=\"a\",node=\"2\"}" "1x200"}
        {"raft_quorum_wait_seconds_total{instance=\"b\",follower=\"3\"}" "0+1x200"};
    "RaftFollowerSlow": {"raft_follower_round_trip_seconds{follower=\"2\"}" "0.4x200"}
        / {"raft_follower_round_trip_seconds{follower=\"2\"}" "0.01x200"};
    "RaftGroupsUnserved": {"raft_groups_expected{instance=\"a\",member=\"1\"}" "90x200"} {"raft_groups_served{instance=\"b\",member=\"1\"}" "89x200"}
        {"raft_groups{instance=\"a\",condition=\"unlisted\"}" "77x200"}
        / {"raft_groups_expected{instance=\"a\",member=\"1\"}" "90x200"} {"raft_groups_served{instance=\"b\",member=\"1\"}" "90x200"}
        {"raft_groups{instance=\"a\",condition=\"unlisted\"}" "77x200"};
    // In the second case, the groups of `a` are removed before it leaves.
    "RaftGroupsDown": {"raft_groups_expected{instance=\"a\",member=\"1\"}" "5x20 stale"} {"raft_groups_fewest_voters{instance=\"a\"}" "2x20 stale"}
        {"raft_groups_served{instance=\"a\",member=\"1\"}" "5x20 stale"} {"raft_groups_served{instance=\"a\",member=\"2\"}" "5x20 stale"}
        {"raft_groups_expected{instance=\"b\",member=\"2\"}" "5x10 stale"} {"raft_groups_served{instance=\"b\",member=\"2\"}" "0x10 stale"}
        {"raft_groups_shares{instance=\"c\"}" "7+1x200"}
        / {"raft_groups_expected{instance=\"a\",member=\"1\"}" "5x20 0 stale"} {"raft_groups_fewest_voters{instance=\"a\"}" "2x20 stale"}
        {"raft_groups_served{instance=\"a\",member=\"1\"}" "5x20 stale"} {"raft_groups_served{instance=\"a\",member=\"2\"}" "5x20 stale"}
        {"raft_groups_expected{instance=\"b\",member=\"2\"}" "5x10 stale"} {"raft_groups_served{instance=\"b\",member=\"2\"}" "0x10 stale"}
        {"raft_groups_shares{instance=\"c\"}" "7+1x200"};

    "HotStuffBlockTimeHigh": {"hotstuff_blocks_committed_total" "0+1x200"} / {"hotstuff_blocks_committed_total" "0+10x200"};
    "HotStuffDataStale": {"hotstuff_committed_height" "0+1x100"} / {"hotstuff_committed_height" "0+1x200"};
    "HotStuffDataAbsent": {"up" "1x200"} / {"hotstuff_committed_height" "0+1x200"};
    "HotStuffViewChangesFrequent": {"hotstuff_view_changes_total{reason=\"timeout\"}" "0+1x200"}
        / {"hotstuff_view_changes_total{reason=\"timeout\"}" "3x200"};
    "HotStuffLivenessTimeouts": {"hotstuff_liveness_timeouts_total" "0+1x200"} / {"hotstuff_liveness_timeouts_total" "3x200"};
    // A single violation, less than five minutes before the evaluation.
    "HotStuffSafetyViolation": {"hotstuff_safety_violations_total{kind=\"conflicting_commit\"}" "0x130 1x70"}
        / {"hotstuff_safety_violations_total{kind=\"conflicting_commit\"}" "0x200"};
    "HotStuffByzantineBehavior": {"hotstuff_byzantine_behaviors_total{kind=\"equivocation\",validator=\"v\"}" "0x130 1x70"}
        / {"hotstuff_byzantine_behaviors_total{kind=\"equivocation\",validator=\"v\"}" "0x200"};
    "HotStuffViewsWasted":
        {"hotstuff_blocks_committed_total" "0+1x200"} {"hotstuff_view_changes_total{reason=\"timeout\"}" "0+3x200"}
        / {"hotstuff_blocks_committed_total" "0+1x200"} {"hotstuff_view_changes_total{reason=\"timeout\"}" "3x200"};
    "HotStuffPeerSilent": {"hotstuff_messages_received_total{kind=\"vote\",peer=\"2\"}" "3x200"}
        {"hotstuff_messages_received_total{kind=\"vote\",peer=\"3\"}" "0+3x200"}
        / {"hotstuff_messages_received_total{kind=\"vote\",peer=\"2\"}" "3x200"}
        {"hotstuff_messages_received_total{kind=\"proposal\",peer=\"3\"}" "0+3x200"};
    "HotStuffCommitsStalled": {"hotstuff_blocks_committed_total" "0+5x134 670x66"} / {"hotstuff_blocks_committed_total" "0+1x200"};
    "HotStuffOwnVotesMissing": {"hotstuff_votes_sent_total{phase=\"generic\"}" "3x200"} {"hotstuff_blocks_committed_total" "0+5x200"}
        / {"hotstuff_votes_sent_total{phase=\"generic\"}" "0x200"} {"hotstuff_blocks_committed_total" "0+5x200"};
    "HotStuffVotesMissing": {"hotstuff_votes_received_total{validator=\"a\"}" "3x200"} {"hotstuff_votes_received_total{validator=\"b\"}" "0+5x200"}
        / {"hotstuff_votes_received_total{validator=\"a\"}" "3x200"} {"hotstuff_votes_received_total{validator=\"b\"}" "3x200"};
    "HotStuffProposalsMissing": {"hotstuff_messages_received_total{kind=\"proposal\",peer=\"2\"}" "0+5x100 500x100"}
        {"hotstuff_messages_received_total{kind=\"proposal\",peer=\"3\"}" "0+5x200"} {"hotstuff_view_changes_total{reason=\"timeout\"}" "0+5x200"}
        / {"hotstuff_messages_received_total{kind=\"proposal\",peer=\"2\"}" "2x200"}
        {"hotstuff_messages_received_total{kind=\"proposal\",peer=\"3\"}" "0+5x200"} {"hotstuff_view_changes_total{reason=\"timeout\"}" "0+5x200"};
    "HotStuffChainHalted": {"hotstuff_stalled_seconds{instance=\"a\"}" "0+5x200"}
        / {"hotstuff_stalled_seconds{instance=\"a\"}" "0+5x200"} {"hotstuff_stalled_seconds{instance=\"b\"}" "0x200"};
    "HotStuffOwnValidatorFailing": {"hotstuff_stalled_seconds{instance=\"a\"}" "0+5x200"} {"hotstuff_stalled_seconds{instance=\"b\"}" "0x200"}
        / {"hotstuff_own_state" "-1x200"} {"hotstuff_stalled_seconds" "0+5x200"};
    "HotStuffValidatorAbsent": {"hotstuff_validator_state{validator=\"a\"}" "4x200"} / {"hotstuff_validator_state{validator=\"a\"}" "0x200"};
    "HotStuffPeerDisconnects": {"hotstuff_peer_disconnections_total{reason=\"network\"}" "0+1x200"}
        / {"hotstuff_peer_disconnections_total{reason=\"network\"}" "3x200"};
    "HotStuffPeerLatencyHigh":
        {"hotstuff_peer_latency_seconds_bucket{peer=\"2\",le=\"0.5\"}" "0x200"}
        {"hotstuff_peer_latency_seconds_bucket{peer=\"2\",le=\"1\"}" "0+10x200"}
        {"hotstuff_peer_latency_seconds_bucket{peer=\"2\",le=\"+Inf\"}" "0+10x200"}
        / {"hotstuff_peer_latency_seconds_bucket{peer=\"2\",le=\"0.1\"}" "0+10x200"}
        {"hotstuff_peer_latency_seconds_bucket{peer=\"2\",le=\"+Inf\"}" "0+10x200"};
    "HotStuffPartitioned": {"hotstuff_partition_affected_peers" "1x200"} / {"hotstuff_partition_affected_peers" "0x200"};
    "HotStuffMessageLoss":
        {"hotstuff_messages_lost_total" "0+1x200"} {"hotstuff_messages_sent_total{kind=\"vote\",peer=\"2\"}" "0+2x200"}
        / {"hotstuff_messages_lost_total" "3x200"} {"hotstuff_messages_sent_total{kind=\"vote\",peer=\"2\"}" "0+2x200"};
    "HotStuffBandwidthFull":
        {"hotstuff_bytes_sent_total{peer=\"2\"}" "0+475x200"} {"hotstuff_bytes_received_total{peer=\"2\"}" "0x200"}
        {"hotstuff_bandwidth_limit_bytes" "100x200"}
        / {"hotstuff_bytes_sent_total{peer=\"2\"}" "0+100x200"} {"hotstuff_bytes_received_total{peer=\"2\"}" "0x200"}
        {"hotstuff_bandwidth_limit_bytes" "100x200"};
    "HotStuffStorageErrors": {"hotstuff_storage_errors_total" "0x130 1x70"} / {"hotstuff_storage_errors_total" "0x200"};
    "HotStuffStorageFull": {"hotstuff_storage_size_bytes" "90x200"} {"hotstuff_storage_capacity_bytes" "100x200"}
        / {"hotstuff_storage_size_bytes" "10x200"} {"hotstuff_storage_capacity_bytes" "100x200"};
    "HotStuffTransactionsRefused":
        {"hotstuff_transaction_validations_total{result=\"invalid\"}" "0+3x200"}
        {"hotstuff_transaction_validations_total{result=\"valid\"}" "0+1x200"}
        / {"hotstuff_transaction_validations_total{result=\"invalid\"}" "3x200"}
        {"hotstuff_transaction_validations_total{result=\"valid\"}" "0+1x200"};

    "HighIngestionLatency":
        {"allsource_ingestion_duration_seconds_bucket{le=\"0.1\"}" "0x200"}
        {"allsource_ingestion_duration_seconds_bucket{le=\"0.25\"}" "0+10x200"}
        {"allsource_ingestion_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"}
        / {"allsource_ingestion_duration_seconds_bucket{le=\"0.05\"}" "0+10x200"}
        {"allsource_ingestion_duration_seconds_bucket{le=\"+Inf\"}" "0+10x200"};
    "HighErrorRate": {"allsource_ingestion_errors_total" "0+1x200"}
        / {"allsource_ingestion_errors_total" "0+1x200"} {"allsource_events_ingested_total" "0+900x200"};
    "StorageNearCapacity": {"allsource_storage_size_bytes" "90x200"} {"allsource_storage_capacity_bytes" "100x200"}
        / {"allsource_storage_size_bytes" "500000000000x200"} {"allsource_storage_capacity_bytes" "0x200"};
    "ProjectionErrors": {"allsource_projection_errors_total{projection=\"p\"}" "0x130 1x70"}
        / {"allsource_projection_errors_total{projection=\"p\"}" "0x200"};
    "ProjectionBehind": {"allsource_log_position" "0+10x200"} {"allsource_projection_position{projection=\"p\"}" "0+9x200"}
        / {"allsource_log_position" "100+10x200"} {"allsource_projection_position{projection=\"p\"}" "0+10x200"};
    "ReplaysFailed": {"allsource_replays_failed_total" "0x130 1x70"} / {"allsource_replays_failed_total" "0x200"};
    "WebsocketErrors": {"allsource_websocket_errors_total" "0+1x200"} / {"allsource_websocket_errors_total" "3x200"};
    "HttpErrors":
        {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+7x200"}
        {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"}
        {"allsource_http_requests_total{method=\"PUT\",endpoint=\"/\",status=\"200\"}" "0+900x200"}
        / {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+97x200"}
        {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"};
    "EventStoreClientsDegraded":
        {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+97x200"}
        {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"}
        / {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+7x200"}
        {"allsource_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"};
    "ControlPlaneClientsUnserved":
        {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+7x200"}
        {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"}
        {"allsource_control_plane_http_requests_total{method=\"PUT\",endpoint=\"/\",status=\"200\"}" "0+900x200"}
        / {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+97x200"}
        {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"};
    "ControlPlaneClientsDegraded":
        {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+97x200"}
        {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"}
        / {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"200\"}" "0+7x200"}
        {"allsource_control_plane_http_requests_total{method=\"GET\",endpoint=\"/\",status=\"500\"}" "0+3x200"};
    "HttpClientsUnserved":
        {"http_route_outcomes_total{route=\"/a\",result=\"ok\"}" "0+7x200"}
        {"http_route_outcomes_total{route=\"/a\",result=\"late\"}" "0+3x200"}
        {"http_route_outcomes_total{route=\"/b\",result=\"ok\"}" "0+900x200"}
        / {"http_route_outcomes_total{route=\"/a\",result=\"ok\"}" "0+97x200"}
        {"http_route_outcomes_total{route=\"/a\",result=\"late\"}" "0+3x200"};
    "HttpClientsUnserved":
        {"http_route_outcomes_total{instance=\"a\",route=\"/a\",result=\"ok\"}" "0x200"}
        {"http_route_outcomes_total{instance=\"a\",route=\"/a\",result=\"cancelled\"}" "0+30x200"}
        / {"http_route_outcomes_total{instance=\"a\",route=\"/a\",result=\"ok\"}" "0x200"}
        {"http_route_outcomes_total{instance=\"a\",route=\"/a\",result=\"cancelled\"}" "0+30x200"}
        {"http_route_outcomes_total{instance=\"b\",route=\"/a\",result=\"ok\"}" "0+10x200"};
    "HttpClientsDegraded":
        {"http_route_outcomes_total{route=\"/a\",result=\"ok\"}" "0+97x200"}
        {"http_route_outcomes_total{route=\"/a\",result=\"late\"}" "0+3x200"}
        / {"http_route_outcomes_total{route=\"/a\",result=\"ok\"}" "0+7x200"}
        {"http_route_outcomes_total{route=\"/a\",result=\"late\"}" "0+3x200"};
    "CoreNodeUnhealthy": {"allsource_control_plane_core_health_status{node_id=\"a\"}" "0x200"}
        / {"allsource_control_plane_core_health_status{node_id=\"a\"}" "1x200"};

    "NodeCpuHigh": {"node_cpu_usage{node_id=\"a\"}" "0.95x200"} / {"node_cpu_usage{node_id=\"a\"}" "0.5x200"};
    "NodeMemoryHigh": {"node_memory_usage{node_id=\"a\"}" "0.95x200"} / {"node_memory_usage{node_id=\"a\"}" "0.5x200"};
    "NodeDiskFull": {"node_disk_usage{node_id=\"a\"}" "0.95x200"} / {"node_disk_usage{node_id=\"a\"}" "0.5x200"};
    "NodeUsageOutOfRange": {"node_disk_usage{node_id=\"a\"}" "20x200"} / {"node_disk_usage{node_id=\"a\"}" "1x200"};
    "DeploymentDown": {"deployment_replica_count{deployment_id=\"api\"}" "0x200"}
        / {"deployment_replica_count{deployment_id=\"api\"}" "3x200"};
    "DeploymentErrors":
        {"deployment_requests_total{deployment_id=\"api\"}" "0+10x200"} {"deployment_errors_total{deployment_id=\"api\"}" "0+5x200"}
        / {"deployment_requests_total{deployment_id=\"api\"}" "0+10x200"};
    "MixnetPacketsDropped": {"betanet_packets_dropped_total" "0+5x200"} {"betanet_packets_processed_total" "0+5x200"}
        / {"betanet_packets_dropped_total" "3x200"} {"betanet_packets_processed_total" "0+5x200"};
    "MixnetDisconnected": {"betanet_connections" "0x200"} / {"betanet_connections" "4x200"};
    "SystemNodesLost": {"system_total_nodes" "5x130 4x70"} / {"system_total_nodes" "5x200"};
    "ProcessFilesNearLimit": {"process_open_fds" "950x200"} {"process_max_fds" "1000x200"}
        / {"process_open_fds" "10x200"} {"process_max_fds" "1000x200"};
    "ProcessPaused": {"process_paused_seconds_total" "0x140 10x60"} / {"process_paused_seconds_total" "0x140 1x60"};
    "ProcessThrottled": {"process_cgroup_cpu_throttled_seconds_total" "0+2x200"}
        / {"process_cgroup_cpu_throttled_seconds_total" "0+0.1x200"};

    "FleetTargetDown": {"fleet_target_up{instance=\"a\"}" "0x200"} / {"fleet_target_up{instance=\"a\"}" "1x200"}
        {"fleet_target_up{instance=\"b\"}" "0x200"} {"fleet_target_unjudged{instance=\"b\"}" "1x200"};
    "FleetTargetProblem": {"tachometer_source_problem{source=\"a\",problem=\"line 3\"}" "1x200"}
        / {"tachometer_source_problem{source=\"a\",problem=\"line 3\"}" "1x50"}
        {"tachometer_source_problem{source=\"b\",problem=\"timeout\"}" "1x200"} {"fleet_target_unjudged{instance=\"b\"}" "1x200"};
    "FleetTargetStale": {"fleet_target_stale{instance=\"a\"}" "1x200"} / {"fleet_target_stale{instance=\"a\"}" "0x200"}
        {"fleet_target_stale{instance=\"b\"}" "1x200"} {"fleet_target_in_outage{instance=\"b\"}" "1x200"};
    "FleetOutage": {"fleet_target_in_outage{instance=\"a\"}" "1x200"} {"fleet_target_in_outage{instance=\"b\"}" "1x200"}
        / {"fleet_target_in_outage{instance=\"a\"}" "0x200"};
    "FleetOverloaded": {"fleet_target_unjudged{instance=\"a\"}" "1x200"} / {"fleet_target_unjudged{instance=\"a\"}" "0x200"};
    "FleetPeerSlow": {"fleet_peer_slowness_ratio{instance=\"a\",peer=\"2\",measure=\"follower_lag\"}" "50x200"}
        / {"fleet_peer_slowness_ratio{instance=\"a\",peer=\"2\",measure=\"follower_lag\"}" "1.5x200"};
}
