//! The manual's snippets that are marked `rust,ignore`, each with the values that it needs around it.

#![allow(dead_code, unused_variables, reason = "the snippets are only compiled")]

#[path = "../../examples/openraft_0_10/network.rs"]
mod network;
#[path = "../../examples/openraft_0_10/store.rs"]
mod store;

type Result = std::result::Result<(), Box<dyn std::error::Error>>;

fn recipes(config: tachometer::config::Config, ten_minutes: std::time::Duration) -> Result {
    use tachometer::rules::RuleFile;
    use tachometer::rules::recipes::{Anomaly, Recipe};

    let mut recipes = config.alerts.recipes()?;
    let queue = Anomaly::of("hotstuff_message_queue_length", ten_minutes);
    recipes.push(Recipe::anomaly("QueueUnusual", queue.above(4.0)));
    recipes.push(Recipe::dead_mans_switch("AlertsArrive"));
    let file = RuleFile::of_recipes("alerts.yml", "alerts", &recipes)?;
    Ok(())
}

struct Args {
    metrics: String,
}

async fn openraft_node(
    args: Args,
    id: u64,
    config: std::sync::Arc<openraft_0_10::Config>,
    (network, log, machine): (network::Network, store::Log, store::Machine),
) -> Result {
    use openraft_0_10::Raft;
    use store::Types;

    use tachometer::Registry;
    use tachometer::facade::openraft_0_10::Probe;

    let _metrics = tachometer::start(&args.metrics)?;
    let probe = Probe::<Types>::register(Registry::global(), id)?;
    let (network, log) = (probe.network(network), probe.log(log));
    let raft = Raft::new(id, config, network, log, probe.state_machine(machine)).await?;
    let probed = probe.follow(raft.clone());
    let requests = probe.requests();
    Ok(())
}

fn tikv_raft(
    registry: &tachometer::Registry,
    id: u64,
    config: raft::Config,
    storage: raft::storage::MemStorage,
    logger: slog::Logger,
) -> Result {
    use raft::RawNode;
    use tachometer::facade::raft::Probe;

    let scope = registry.scope([("replica", id.to_string())])?;
    let probe = Probe::register(&scope)?;
    let node = probe.follow(RawNode::new(&config, storage, &logger)?);
    let requests = probe.requests();
    Ok(())
}
