//! The routine operations and the controls, none of which may page.

use crate::cluster::Cluster;
use crate::fault::Answer;
use crate::operator;
use crate::plan::Kind;
use crate::process::{sleep, wait_until};
use crate::proxy::Flow;
use crate::run::Recorder;
use anyhow::{Context as _, bail, ensure};
use serde_json::json;
use std::time::{Duration, Instant};

/// The seconds within which a change of the leader could page.
const ELECTION_WATCH: f64 = 30.0;
/// A removed node that has not learnt of that by then never will.
const TIME_TO_LEARN: Duration = Duration::from_secs(2);

/// Performs the plan's operation, and returns for how many more seconds to watch for alerts.
pub fn perform(cluster: &mut Cluster<'_>, recorder: &Recorder) -> anyhow::Result<f64> {
    let plan = cluster.plan;
    let (subject, mut random) = (plan.subject, plan.random.clone());
    let voters = || (0..plan.voters).map(|voter| plan.nodes[voter].id);
    match plan.kind {
        // In the variant, a leader hands over before it stops.
        Kind::RollingRestart => {
            recorder.record().hands_over = plan.variant;
            let mut order: Vec<usize> = (0..plan.nodes.len()).collect();
            random.shuffle(&mut order);
            for node in order {
                if plan.variant && cluster.leader()?.0 == node {
                    cluster.make_leader((node + 1) % plan.voters)?;
                }
                cluster.restart(node, 1.0 + 2.0 * random.f64())?;
                cluster.wait_until_caught_up(node)?;
                sleep(2.0 * random.f64())?;
            }
            return Ok(ELECTION_WATCH);
        }
        // In the variant, the newcomer becomes a voter.
        Kind::Join => {
            sleep(10.0)?;
            admit(cluster, recorder)?;
            cluster.wait_until_caught_up(subject)?;
            if plan.variant {
                let voters: Vec<u64> = voters().chain([cluster.id(subject)]).collect();
                cluster.ask_leader(&json!({ "set_voters": voters }))?;
            }
        }
        Kind::Removal => {
            let others: Vec<u64> = voters().filter(|id| *id != cluster.id(subject)).collect();
            cluster.ask_leader(&json!({ "set_voters": others }))?;
            if learns_of_removal(cluster, subject)? {
                recorder.set_outsider(Some(subject));
            } else {
                recorder.note("the node has not learnt of its removal".to_owned());
                recorder.record().unaware = Some(subject);
                recorder.add_truth("network", vec![subject], Answer::Aside);
            }
            return Ok(ELECTION_WATCH);
        }
        Kind::SnapshotTransfer => {
            transfer_snapshot(cluster, recorder, Duration::from_secs(random.u64(14..=20)))?;
            return Ok(10.0);
        }
        Kind::LeaderTransfer => {
            cluster.make_leader(subject)?;
            return Ok(ELECTION_WATCH);
        }
        // The scrape is refused, or in the variant it times out.
        Kind::FailedScrape => {
            cluster.scrapes.set(if plan.variant { Flow::Lost } else { Flow::Closed });
            wait_until("the fleet scrapes", || cluster.scrapes.has_blocked())?;
            recorder.note("a scrape fails".to_owned());
            // Also fail an immediate retry.
            sleep(1.0)?;
            cluster.scrapes.set(Flow::Open);
        }
        Kind::LateSnapshot => delay_snapshot(cluster, recorder, 6.0 + 1.5 * random.f64())?,
        Kind::FleetRestart => {
            cluster.kill_monitors()?;
            sleep(1.0 + 4.0 * random.f64())?;
            cluster.start_monitors()?;
            return Ok(20.0);
        }
        Kind::WrongClock => return Ok(25.0),
        // The other followers make a quorum without this one.
        Kind::UnequalDisks => {
            cluster.set_file_fault(subject, "log", &random.u64(15..=30).to_string())?;
            return Ok(45.0);
        }
        Kind::Distant => {
            let one_way = Flow::Delayed(Duration::from_millis(100));
            cluster.nodes.iter().for_each(|node| node.outbound.set(one_way));
            return Ok(45.0);
        }
        kind => bail!("{kind} is not a routine operation"),
    }
    Ok(15.0)
}

/// Whether a removed `node` stops counting itself among the voters. The leader may stop sending to it
/// before the change has reached it, and the node then cannot tell that from a lost quorum.
fn learns_of_removal(cluster: &Cluster<'_>, node: usize) -> anyhow::Result<bool> {
    let (id, start) = (json!(cluster.id(node)), Instant::now());
    while start.elapsed() < TIME_TO_LEARN {
        let status = cluster.ask(node, &json!("status"))?;
        if !status["voters"].as_array().is_some_and(|voters| voters.contains(&id)) {
            return Ok(true);
        }
        sleep(0.1)?;
    }
    Ok(false)
}

fn admit(cluster: &Cluster<'_>, recorder: &Recorder) -> anyhow::Result<()> {
    recorder.set_outsider(None);
    cluster.ask_leader(&json!({ "add_learner": cluster.id(cluster.plan.subject) }))?;
    Ok(())
}

/// Makes a newcomer or a restarted member need a Raft snapshot. Sending it takes `duration`, or in
/// the variant, installing it does.
fn transfer_snapshot(
    cluster: &mut Cluster<'_>,
    recorder: &Recorder,
    duration: Duration,
) -> anyhow::Result<()> {
    let (subject, is_new) = (cluster.plan.subject, cluster.plan.newcomer.is_some());
    if !is_new {
        cluster.kill(subject);
    }
    let (leader, committed) = cluster.leader()?;
    wait_until("the leader has purged its log", || {
        cluster.ask(leader, &json!("take_snapshot")).is_ok()
            && cluster.status(leader, "purged") >= Some(committed)
    })?;
    // Keep the snapshot away until the node has opened its files, which must not be delayed.
    let inbound = cluster.nodes[subject].inbound.clone();
    inbound.set(Flow::Closed);
    if !is_new {
        cluster.start_node(subject)?;
    }
    if cluster.plan.variant {
        cluster.set_file_fault(subject, "snapshot", &duration.as_millis().to_string())?;
    }
    let cause = if cluster.plan.variant { "state_machine" } else { "network" };
    recorder.add_truth(cause, vec![subject], Answer::Aside);
    let start = Instant::now();
    inbound.set(if cluster.plan.variant { Flow::Open } else { Flow::SnapshotDelayed(duration) });
    if is_new {
        admit(cluster, recorder)?;
    }
    wait_until("the snapshot is installed", || {
        cluster.status(subject, "applied") >= Some(committed)
    })?;
    ensure!(start.elapsed() >= duration, "the node caught up without a slow snapshot");
    inbound.set(Flow::Open);
    cluster.set_file_fault(subject, "snapshot", "0")?;
    cluster.wait_until_caught_up(subject)
}

/// Makes the next snapshot of an engine late: that of the fleet, or in the variant that of a node
/// whose last snapshot shows a moment without a leader.
fn delay_snapshot(cluster: &Cluster<'_>, recorder: &Recorder, seconds: f64) -> anyhow::Result<()> {
    let node = &cluster.nodes[cluster.plan.subject];
    let process = if cluster.plan.variant {
        let metrics = cluster.addresses.metrics(cluster.plan.subject);
        for cause in ["network", "paused"] {
            recorder.add_truth(cause, vec![cluster.plan.subject], Answer::Aside);
        }
        node.inbound.set(Flow::Closed);
        wait_until("the node reports that it has no leader", || {
            let text = operator::get(metrics, "/metrics").unwrap_or_default();
            text.lines().any(|line| line == "raft_current_leader -1")
        })?;
        // Let the rules see a periodic snapshot of that.
        sleep(1.3)?;
        node.process.as_ref()
    } else {
        cluster.monitors.first()
    };
    process.context("the process is not running")?.with_thread_stopped("tachometer", || {
        recorder.note(format!("the engine stops for {seconds:.1} s"));
        node.inbound.set(Flow::Open);
        let start = Instant::now();
        if cluster.plan.variant {
            // A scrape takes its own snapshot, so one scrape must be held up too.
            cluster.scrapes.set(Flow::Lost);
            wait_until("the fleet scrapes", || cluster.scrapes.has_blocked())?;
            cluster.scrapes.set(Flow::Open);
        }
        sleep((seconds - start.elapsed().as_secs_f64()).max(0.0))
    })
}
