//! The library's canary, as one more target of the monitoring. It writes as the clients do.

use crate::clients::Client;
use crate::cluster::Cluster;
use std::time::Duration;
use tachometer::facade::canary::Canary;
use tachometer::{Engine, Listener, Registry};

/// Dropping this stops the canary and its listener.
pub struct Target {
    _listener: Listener,
    _canary: Canary,
    _engine: Engine,
}

pub fn start(cluster: &Cluster<'_>) -> anyhow::Result<Target> {
    let (recorder, mut client) = (cluster.recorder.clone(), Client::new(cluster));
    let seed = cluster.plan.seed;
    let write = move || {
        let start = recorder.now();
        let outcome = client.write();
        recorder.log(|record| &mut record.canary, start, outcome);
        outcome.accepted_by.ok_or_else(|| format!("no node of seed {seed} has accepted the write"))
    };
    let registry = Registry::new();
    let latency = Duration::from_secs_f64(cluster.plan.expected_latency());
    let canary = Canary::builder("write").latency(latency).start(&registry, write)?;
    let engine = Engine::builder().registry(&registry).start()?;
    let listener = Listener::bind(&engine, cluster.addresses.canary())?;
    Ok(Target { _listener: listener, _canary: canary, _engine: engine })
}
