//! The [`System`] implementation for the HotStuff cluster.

use std::num::NonZeroU32;
use std::sync::Arc;

use tachometer::Registry;

use super::{Descriptor, Flags, RunContext, SampledLatency, System, Tasks};
use crate::cli::{HotStuffArgs, RunArgs};
use crate::hotstuff::cluster::Cluster;
use crate::hotstuff::config::{ClusterConfig, REPLICAS};
use crate::hotstuff::fault::{self, Fault};
use crate::hotstuff::{app, handles};
use crate::report::RowSpec;
use crate::summary::Setup;
use crate::text::format_integer;

/// The rows of the summary, in display order.
const ROWS: &[RowSpec] = &[
    ("client, end to end", "hotstuff_end_to_end_duration_seconds", &[]),
    ("transaction to commit", "hotstuff_transaction_confirmation_duration_seconds", &[]),
    ("insertion to commit", "hotstuff_block_commit_duration_seconds", &[]),
    ("proposal to commit", "hotstuff_block_finalization_duration_seconds", &[]),
    ("failed views", "hotstuff_view_change_duration_seconds", &[]),
    ("transactions a block", "hotstuff_block_transactions", &[]),
    ("round trip to a peer", "hotstuff_peer_latency_seconds", &[]),
    ("applying a block", "raft_apply_duration_seconds", &[]),
    ("write to the store", "raft_log_append_duration_seconds", &[]),
];

impl Flags for HotStuffArgs {
    fn run_args(&self) -> &RunArgs {
        &self.run
    }

    fn setup(&self) -> Setup {
        let text = format!("{REPLICAS} replicas");
        let RunArgs { clients, rate, .. } = self.run;
        Setup { clients, rate, text, log: None, descriptor: Cluster::DESCRIPTOR }
    }
}

impl System for Cluster {
    type Args = HotStuffArgs;

    const DESCRIPTOR: Descriptor = Descriptor {
        operations: "transactions",
        operation: "transaction",
        // The CPU cost of metrics cannot be stated for a given rate, because the replicas busy-poll
        // and their CPU time does not scale with the rate. See `hotstuff::priority`.
        reference_rate: None,
        latency_title: "end to end",
        latency_histogram: "hotstuff_end_to_end_duration_seconds",
        summary_rows: ROWS,
        built_in_rules: handles::built_in_rules,
    };

    async fn start(
        _args: &HotStuffArgs,
        metrics: Option<&Registry>,
        _sample_every: NonZeroU32,
    ) -> anyhow::Result<Self> {
        Cluster::start(ClusterConfig { metrics: metrics.cloned() }).await
    }

    fn sampled_latencies(_sample_every: NonZeroU32) -> Vec<SampledLatency> {
        vec![SampledLatency {
            latency: "transaction validation",
            one_in: app::VALIDATION_SAMPLE_EVERY,
            row: None,
        }]
    }

    fn start_faults(self: &Arc<Self>, args: &HotStuffArgs, context: &RunContext) -> Tasks {
        let mut tasks = Tasks::new();
        let fault_flags = [
            (Fault::Stop, args.stop_replica),
            (Fault::Isolate, args.isolate_replica),
            (Fault::Byzantine, args.byzantine_replica),
            (Fault::FillStorage, args.crowd_storage),
            (Fault::SlowNetwork, args.slow_network),
            (Fault::HaltCommits, args.halt_commits),
        ];
        for (fault, duration) in fault_flags {
            let Some(duration) = duration else { continue };
            tasks.spawn(fault::inject(fault, self.clone(), duration, context.clone()));
        }
        tasks
    }

    fn set_recording_paused(&self, is_paused: bool) {
        self.pause_recording(is_paused);
    }

    async fn cluster_state(&self) -> String {
        let state = self.status();
        let mut text =
            format!("view {:<6}  blocks {:<7}  behind", state.view, format_integer(state.blocks));
        for (replica, lag) in &state.lags {
            let lag = lag.map_or("-".to_owned(), format_integer);
            text += &format!(" {replica}:{lag}");
        }
        text
    }

    async fn check(&self) -> anyhow::Result<()> {
        // This calls the inherent method of the same name, as does `shutdown` below.
        self.check().await
    }

    async fn shutdown(self) -> anyhow::Result<()> {
        self.shutdown().await
    }
}
