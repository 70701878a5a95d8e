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
use crate::raft::config::{ClusterConfig, ENTRIES_KEPT_BEHIND_SNAPSHOT, SNAPSHOT_AFTER_ENTRIES};
use crate::system::RunContext;

/// The largest number of distinct keys, which bounds the size of the state and its snapshots.
const MAX_KEYS: u64 = 16_384;

/// The state and the log are sized for this many seconds of writes. At a low rate, their full sizes
/// would take many minutes to fill, which cannot be told from a leak.
const SECONDS_TO_FILL: f64 = 10.0;

/// Returns the number of writes in [`SECONDS_TO_FILL`] within the given bounds, or `max` if the
/// rate is not limited.
fn writes_to_fill(settings: &Settings, min: u64, max: u64) -> u64 {
    match settings.rate {
        Some(rate) => ((rate * SECONDS_TO_FILL) as u64).clamp(min, max),
        None => max,
    }
}

impl SoakCluster for Cluster {
    const NAME: &'static str = "raft";

    fn max_payload(settings: &Settings) -> u64 {
        writes_to_fill(settings, 1, MAX_KEYS) - 1
    }

    fn facts(args: &SoakArgs) -> Vec<(&'static str, Fact)> {
        vec![("log", args.log.to_string().into())]
    }

    async fn start_for_soak(settings: &Settings) -> anyhow::Result<Self> {
        let parent_folder = settings.folder.clone();
        let metrics = Some(settings.registry().clone());
        let snapshot_after_entries =
            writes_to_fill(settings, ENTRIES_KEPT_BEHIND_SNAPSHOT, SNAPSHOT_AFTER_ENTRIES);
        let config = ClusterConfig {
            metrics,
            parent_folder,
            snapshot_after_entries,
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
