//! Lists the handles of every bundle, in order to [drive](mod@crate::drive) them.

use crate::drive;
use crate::drive::Recording;
use tachometer::Registry;
use tachometer::catalogue::canary::CanaryMetrics;
use tachometer::catalogue::deployment::DeploymentMetrics;
use tachometer::catalogue::event_store::{
    ControlPlaneMetrics, EventStoreConditionMetrics, EventStoreMetrics, RouteMetrics,
};
use tachometer::catalogue::fleet::FleetMetrics;
use tachometer::catalogue::hotstuff2::{
    ConsensusMetrics, NetworkMetrics, ParticipationMetrics, PerformanceMetrics, StateMetrics,
    StorageMetrics,
};
use tachometer::catalogue::http::HttpMetrics;
use tachometer::catalogue::mixnet::MixnetMetrics;
use tachometer::catalogue::node::NodeMetrics;
use tachometer::catalogue::process::{ProcessMetrics, StarvationMetrics};
use tachometer::catalogue::raft::{
    RaftConditionMetrics, RaftGroupsMetrics, RaftMetrics, RaftOperationMetrics,
};
use tachometer::catalogue::system::SystemMetrics;

/// Records through every handle of every bundle.
pub fn record_all(registry: &Registry, recording: &mut Recording) {
    drive!(
        recording,
        registry,
        RaftMetrics {
            node_state,
            current_term,
            leader_partitions,
            follower_partitions,
            isr_size,
            commit_index,
            entries_committed,
            last_applied,
            last_log_index,
            current_leader,
            running,
            last_quorum_acked_index,
            snapshot_index,
            purged_index,
            follower_lag_entries,
            follower_lag_seconds,
            follower_last_heartbeat,
            follower_matched_index,
            follower_entries_replicated,
            max_follower_lag_entries,
            elections,
            election_duration,
            votes_received,
            leader_changes,
            commit_latency,
            commit_batch,
            proposals,
            apply_duration,
            snapshots_created,
            snapshot_create_duration,
            snapshot_size,
            snapshot_apply_duration,
            snapshot_transfers,
            rpc_requests,
            rpc_duration,
            rpc_errors,
            append_entries_sent,
            append_entries_sent_bytes,
            append_entries_received,
            append_entries_rejected,
            log_entries,
            log_bytes,
            log_compactions,
            log_append_duration,
            cluster_size,
            config_changes
        }
    );
    drive!(
        recording,
        registry,
        RaftOperationMetrics { write_duration, write_stages, in_progress, oldest_age, failed }
    );
    drive!(
        recording,
        registry,
        RaftConditionMetrics {
            node_info,
            member,
            quorum_absent,
            serving,
            serving_time,
            failure_cause,
            loop_stalled,
            loop_silence,
            follower_silence,
            requests,
            request_duration,
            requests_overdue,
            requests_overdue_age,
            leaderless_time,
            reads,
            read_duration,
            read_stages,
            reads_overdue,
            slowest_write_stages,
            unflushed_age,
            append_or_apply,
            append_or_apply_time,
            follower_round_trip,
            quorum_wait,
            dropped_timings
        }
    );
    drive!(
        recording,
        registry,
        RaftGroupsMetrics { groups, expected, served, awaiting, shares, fewest_voters, promoted }
    );
    drive!(
        recording,
        registry,
        ConsensusMetrics {
            blocks_proposed,
            blocks_committed,
            block_proposal_duration,
            block_commit_duration,
            block_transactions,
            committed_height,
            quorum_certificates,
            current_view,
            view_changes,
            view_change_duration,
            liveness_timeouts,
            votes_sent,
            votes_received,
            vote_processing_duration,
            safety_violations,
            byzantine_behaviors
        }
    );
    drive!(
        recording,
        registry,
        PerformanceMetrics {
            transaction_confirmation_duration,
            block_finalization_duration,
            end_to_end_duration,
            transactions_committed
        }
    );
    drive!(
        recording,
        registry,
        NetworkMetrics {
            messages_sent,
            messages_received,
            messages_lost,
            message_processing_duration,
            message_queue_length,
            bytes_sent,
            bytes_received,
            bandwidth_limit,
            active_peers,
            peer_connections,
            peer_disconnections,
            peer_latency,
            network_partitions,
            partition_affected_peers,
            connection_failures
        }
    );
    drive!(
        recording,
        registry,
        StorageMetrics {
            storage_operations,
            storage_read_duration,
            storage_write_duration,
            storage_batch_duration,
            storage_batch_operations,
            storage_errors,
            storage_size,
            storage_capacity,
            cache_requests,
            cache_size
        }
    );
    drive!(
        recording,
        registry,
        StateMetrics {
            state_transitions,
            state_transition_duration,
            transaction_validations,
            transaction_validation_duration,
            state_queries,
            state_query_duration,
            state_snapshots,
            state_snapshot_duration,
            state_size,
            accounts,
            contracts
        }
    );
    drive!(
        recording,
        registry,
        ParticipationMetrics {
            commit_age,
            stalled,
            spare_power,
            heard_power,
            own_state,
            own_power,
            own_timeout,
            power,
            state,
            missed_votes,
            missed_proposals
        }
    );
    drive!(
        recording,
        registry,
        EventStoreMetrics {
            events_ingested,
            events_ingested_by_type,
            ingestion_duration,
            ingestion_errors,
            queries,
            query_duration,
            query_results,
            storage_events,
            storage_entities,
            storage_size,
            parquet_files,
            wal_segments,
            projection_events_processed,
            projection_errors,
            projection_processing_duration,
            schemas_registered,
            schema_validations,
            schema_validation_duration,
            replays_started,
            replays_completed,
            replays_failed,
            replay_events_processed,
            replay_duration,
            pipelines_registered,
            pipeline_events_processed,
            pipeline_events_filtered,
            pipeline_processing_duration,
            snapshots_created,
            snapshot_creation_duration,
            snapshots,
            compactions,
            compaction_duration,
            compaction_files_merged,
            compaction_bytes_saved,
            websocket_connections_active,
            websocket_connections,
            websocket_messages_sent,
            websocket_errors,
            http_requests,
            http_request_duration,
            http_requests_in_flight
        }
    );
    drive!(
        recording,
        registry,
        ControlPlaneMetrics {
            http_requests,
            http_request_duration,
            core_health_status,
            core_events
        }
    );
    drive!(recording, registry, NodeMetrics { cpu_usage, memory_usage, disk_usage, network_io });
    drive!(recording, registry, DeploymentMetrics { replica_count, requests, errors, latency });
    drive!(
        recording,
        registry,
        MixnetMetrics { packets_processed, packets_dropped, latency, connections }
    );
    drive!(recording, registry, SystemMetrics { uptime, total_nodes, active_deployments });
    drive!(
        recording,
        registry,
        ProcessMetrics {
            cpu,
            context_switches,
            threads,
            start_time,
            resident_memory,
            virtual_memory,
            virtual_memory_max,
            minor_page_faults,
            major_page_faults,
            open_fds,
            max_fds,
            disk_read,
            disk_written,
            network_receive,
            network_transmit
        }
    );
    drive!(
        recording,
        registry,
        StarvationMetrics { paused, pauses, cpu_throttled, memory_limit, cpu_wait }
    );
    drive!(
        recording,
        registry,
        FleetMetrics {
            targets,
            target_up,
            target_stale,
            target_age,
            target_series,
            contradicting,
            reloads,
            peer_slowness
        }
    );
    drive!(recording, registry, CanaryMetrics { requests, request_duration });
    drive!(recording, registry, HttpMetrics { outcomes, overdue, streams });
    drive!(
        recording,
        registry,
        RouteMetrics {
            outcomes,
            overdue,
            streams,
            control_plane_outcomes,
            control_plane_overdue,
            control_plane_streams
        }
    );
    drive!(
        recording,
        registry,
        EventStoreConditionMetrics { log_position, projection_position, storage_capacity }
    );
}
