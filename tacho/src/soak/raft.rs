//! The Raft workload: clients write to random keys while faults are injected.

use std::sync::Arc;
use std::time::Duration;

use tachometer::testing::artifact::Fact;

use super::args::SoakArgs;
use super::cluster::{SoakCluster, Writer};
use super::faults;
use super::workload::Settings;
use crate::raft::client::Client;
use crate::raft::cluster::Cluster;
use crate::raft::config::ClusterConfig;
use crate::system::RunContext;

/// The largest number of distinct keys, which bounds the size of the state and its snapshots.
const MAX_KEYS: u64 = 16_384;

/// At a fixed rate, there are only as many keys as this many seconds of writes. A state that takes
/// many minutes to fill cannot be told from a leak.
const SECONDS_TO_FILL: f64 = 10.0;

/// The number of entries between snapshots. A log holds up to twice as many. On a slow disk it takes
/// minutes to fill, so it must be small beside the rest of the process.
const SNAPSHOT_AFTER_ENTRIES: u64 = 500;

impl SoakCluster for Cluster {
    const NAME: &'static str = "raft";

    fn max_payload(settings: &Settings) -> u64 {
        let keys = settings.rate.map_or(MAX_KEYS, |rate| (rate * SECONDS_TO_FILL) as u64);
        keys.clamp(1, MAX_KEYS) - 1
    }

    fn facts(args: &SoakArgs) -> Vec<(&'static str, Fact)> {
        vec![("log", args.log.to_string().into())]
    }

    async fn start_for_soak(settings: &Settings) -> anyhow::Result<Self> {
        let parent_folder = settings.folder.clone();
        let metrics = Some(settings.registry().clone());
        let config = ClusterConfig {
            metrics,
            parent_folder,
            snapshot_after_entries: SNAPSHOT_AFTER_ENTRIES,
            ..ClusterConfig::new(settings.log)
        };
        Cluster::start(config).await
    }

    fn writer(&self, number: u32) -> impl Writer {
        KeyWriter { client: self.client(), number, writes: 0 }
    }

    async fn inject_faults(
        self: Arc<Self>,
        seed: u64,
        mean_interval: Duration,
        context: RunContext,
    ) -> anyhow::Result<()> {
        faults::inject_faults(faults::plan(seed, mean_interval), self, context).await
    }
}

/// A client that uses each operation's payload as the key to write.
struct KeyWriter {
    client: Client,
    /// The client's unique number.
    number: u32,
    /// The number of writes that the client has started.
    writes: u64,
}

impl Writer for KeyWriter {
    async fn write(&mut self, key: u64) -> bool {
        // Each value identifies its writer and its position in that writer's sequence.
        let value = (u128::from(self.number) << 64 | u128::from(self.writes)).to_le_bytes();
        self.writes += 1;
        self.client.put(key, value).await.is_ok()
    }
}
