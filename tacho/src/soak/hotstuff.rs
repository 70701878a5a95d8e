//! The HotStuff workload: clients write random values while one replica is stopped periodically.

use std::sync::Arc;
use std::time::Duration;

use super::cluster::{SoakCluster, Writer};
use super::workload::Settings;
use crate::hotstuff::client::Client;
use crate::hotstuff::cluster::Cluster;
use crate::hotstuff::config::ClusterConfig;
use crate::hotstuff::fault::{self, Fault};
use crate::system::RunContext;

impl SoakCluster for Cluster {
    const NAME: &'static str = "hotstuff";

    fn max_payload(_: &Settings) -> u64 {
        // `Values::uniform` cannot cover all 2^64 values.
        u64::MAX - 1
    }

    async fn start_for_soak(settings: &Settings) -> anyhow::Result<Self> {
        Cluster::start(ClusterConfig { metrics: Some(settings.registry().clone()) }).await
    }

    fn writer(&self, number: u32) -> impl Writer {
        AccountWriter { client: self.client(), account: number.into() }
    }

    async fn inject_faults(
        self: Arc<Self>,
        _seed: u64,
        interval: Duration,
        context: RunContext,
    ) -> anyhow::Result<()> {
        // Nothing is random: after each `interval`, the replica is either stopped or restarted.
        fault::inject(Fault::Stop, self, interval, context).await
    }
}

/// A client that writes to its own account.
struct AccountWriter {
    client: Client,
    account: u64,
}

impl Writer for AccountWriter {
    async fn write(&mut self, value: u64) -> bool {
        self.client.put(self.account, u128::from(value).to_le_bytes()).await.is_ok()
    }
}
