//! Records a distinct value through every handle of every bundle.
//!
//! To *drive* a handle is to record a value through it, and to add the samples that a scrape should
//! then contain to a [`Recording`].

use std::collections::BTreeMap;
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
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics, RaftOperationMetrics};
use tachometer::catalogue::system::SystemMetrics;
use tachometer::declare::{Bundle, Series};
use tachometer::{
    Counter, EnumFamily, EnumLabels, Family, Gauge, Histogram, Metric, Registry, UpDownCounter,
};

/// Identifies a sample by its name and sorted labels.
pub type Key = (String, BTreeMap<String, String>);

/// The bundles that were recorded, and the samples that a scrape should therefore contain.
#[derive(Debug, Default)]
pub struct Recording {
    /// The last result of `next_value`.
    last_value: u64,
    /// The declared series name, key and value of each expected sample.
    pub samples: Vec<(String, Key, f64)>,
    /// The declarations of the bundles that were driven.
    pub declared: Vec<Bundle>,
}

impl Recording {
    /// Returns a value that has not been used before.
    fn next_value(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    /// Adds an expected sample, whose name is the name of `series` followed by `suffix`.
    fn expect(&mut self, series: &Series, suffix: &str, labels: &[(String, String)], value: f64) {
        let name = series.full_name().to_owned();
        let key = (format!("{name}{suffix}"), labels.iter().cloned().collect());
        self.samples.push((name, key, value));
    }

    /// Returns the sum of the samples called `name` that have all of `labels`.
    pub fn sum_of(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let is_selected = |(_, (sample, sample_labels), _): &&(String, Key, f64)| {
            sample == name
                && labels.iter().all(|(label, value)| {
                    sample_labels.get(*label).is_some_and(|actual| actual == value)
                })
        };
        self.samples.iter().filter(is_selected).map(|(_, _, value)| value).sum()
    }
}

/// A handle or family that can record test values.
pub trait Drive {
    fn drive(&self, series: &Series, recording: &mut Recording);
}

/// A handle that can record a test value in its single series.
pub trait DriveOne {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording);
}

/// Converts a recorded value to the unit of a scrape, such as nanoseconds to seconds.
fn to_exported_unit(series: &Series, value: u64) -> f64 {
    value as f64 / series.recorded_unit().divisor() as f64
}

impl DriveOne for Counter {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value();
        self.add(value);
        recording.expect(series, "", labels, to_exported_unit(series, value));
    }
}

impl DriveOne for UpDownCounter {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value();
        // Move in both directions, for a net change of `value`.
        self.add(value as i64 + 1);
        self.dec();
        recording.expect(series, "", labels, value as f64);
    }
}

impl DriveOne for Gauge {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value() as f64;
        self.set(value);
        recording.expect(series, "", labels, value);
    }
}

impl DriveOne for Histogram {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value();
        // Every histogram records 1,000, so histograms are told apart by their counts.
        self.record_n(1_000, value);
        recording.expect(series, "_count", labels, value as f64);
        recording.expect(series, "_sum", labels, to_exported_unit(series, 1_000 * value));
    }
}

macro_rules! impl_drive_for_handles {
    ($($handle:ident)+) => {$(
        impl Drive for $handle {
            fn drive(&self, series: &Series, recording: &mut Recording) {
                self.drive_one(series, &[], recording);
            }
        }
    )+};
}
impl_drive_for_handles!(Counter UpDownCounter Gauge Histogram);

impl<M: Metric + DriveOne, L: EnumLabels> Drive for EnumFamily<M, L> {
    fn drive(&self, series: &Series, recording: &mut Recording) {
        for index in 0..L::COUNT {
            self.handle(L::nth(index)).drive_one(series, &L::pairs(index), recording);
        }
    }
}

impl<M: Metric + DriveOne, const N: usize> Drive for Family<M, N> {
    /// Records with all labels set to `one`, and then to `two`, to show that labels distinguish
    /// series. If `inventory.txt` lists fixed values for the last label, that label takes each of
    /// those values instead.
    fn drive(&self, series: &Series, recording: &mut Recording) {
        let labels: Vec<&str> = series.labels().iter().map(|label| label.name.as_str()).collect();
        for member in ["one", "two"] {
            let mut fixed_values =
                crate::inventory::listed_values(series.full_name(), labels[N - 1]);
            if fixed_values.is_empty() && labels[N - 1] == "result" {
                fixed_values = ["ok", "error"].map(str::to_owned).into();
            }
            let last_label_values =
                if fixed_values.is_empty() { vec![member.to_owned()] } else { fixed_values };
            for value in last_label_values {
                let values: [&str; N] =
                    std::array::from_fn(|i| if i == N - 1 { value.as_str() } else { member });
                let pairs: Vec<_> = labels
                    .iter()
                    .zip(values)
                    .map(|(label, value)| ((*label).to_owned(), value.to_owned()))
                    .collect();
                let key: Key = (series.full_name().to_owned(), pairs.iter().cloned().collect());
                // If the only label has fixed values, `one` and `two` lead to the same series.
                // Record each such series only once.
                let mut samples = recording.samples.iter();
                if N > 1
                    || !samples.any(|(name, (_, labels), _)| (name, labels) == (&key.0, &key.1))
                {
                    self.handle(values).drive_one(series, &pairs, recording);
                }
            }
        }
    }
}

/// Registers a bundle and records through each of its handles. Omitting a handle is a compile
/// error.
#[macro_export]
macro_rules! drive {
    ($recording:ident, $registry:expr, $bundle:ident { $($field:ident),+ }) => {{
        let $bundle { $($field),+, .. } = &$bundle::register($registry).unwrap();
        let declared = $bundle::declaration();
        let mut series = declared.series().iter().filter(|series| series.expression().is_none());
        $($crate::drive::Drive::drive($field, series.next().expect("declared"), $recording);)+
        assert!(series.next().is_none(), "{} has a series without a handle", declared.title());
        $recording.declared.push(declared);
    }};
}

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
    drive!(recording, registry, HttpMetrics { outcomes, overdue });
    drive!(
        recording,
        registry,
        RouteMetrics { outcomes, overdue, control_plane_outcomes, control_plane_overdue }
    );
    drive!(
        recording,
        registry,
        EventStoreConditionMetrics { log_position, projection_position, storage_capacity }
    );
}
