//! Begins, sustains and heals the faults of a run, and records the truth about them.

use crate::clients::Flood;
use crate::cluster::{Cluster, Node};
use crate::fault::{Answer, Fault};
use crate::plan::{Application, LEADER};
use crate::process::{Process, sleep};
use crate::proxy::Flow;
use crate::score::OUTAGE;
use anyhow::ensure;
use serde_json::json;
use std::fs;
use std::time::Duration;

/// The faults of a plan, while they last.
#[derive(Default)]
pub struct Injection {
    flood: Option<Flood>,
    spinner: Option<Process>,
    /// When a fault that repeats last did.
    repeated: f64,
    /// How often the wiped node has exited.
    exits: u32,
}

impl Injection {
    pub fn begin(cluster: &mut Cluster<'_>) -> anyhow::Result<Self> {
        let (plan, recorder) = (cluster.plan, cluster.recorder);
        let (mut injection, mut random) = (Self::default(), plan.random.clone());
        if plan.kind.strikes_all() {
            let nodes = plan.faults.iter().map(|(node, _)| *node).collect();
            recorder.add_truth(plan.faults[0].1.cause(), nodes, Answer::NoNode);
        }
        for (index, &(node, fault)) in plan.faults.iter().enumerate() {
            if index > 0 && plan.variant && !plan.kind.strikes_all() {
                sleep(2.0 * random.f64())?;
            }
            recorder.note(format!("{fault:?} on {}", plan.describe(node)));
            record_truths(cluster, node, fault);
            injection.inject(cluster, node, fault)?;
        }
        injection.repeated = recorder.now();
        Ok(injection)
    }

    fn inject(
        &mut self,
        cluster: &mut Cluster<'_>,
        node: usize,
        fault: Fault,
    ) -> anyhow::Result<()> {
        if let Some((file, text)) = file_fault(fault) {
            cluster.set_file_fault(node, file, &text)?;
        }
        disturb_links(&cluster.nodes[node], fault);
        match fault {
            Fault::Kill => cluster.kill(node),
            Fault::CrashLoop(_) => cluster.restart(node, 1.0)?,
            Fault::Wipe => {
                cluster.kill(node);
                fs::remove_dir_all(cluster.data(node))?;
                cluster.spawn_node(node)?;
            }
            Fault::Pause => cluster.set_paused(node, true)?,
            Fault::Starvation(nice) => {
                let log = cluster.data(node).with_extension("spinner");
                self.spinner = Some(cluster.process(node)?.starve(nice, &log)?);
                cluster.recorder.note_stopped(node, true);
            }
            Fault::Deadlock => drop(cluster.ask(node, &json!("deadlock"))?),
            Fault::HungSnapshot => drop(cluster.ask(node, &json!("take_snapshot"))?),
            Fault::DeadListener if cluster.plan.variant => cluster.listeners.set(Flow::Lost),
            Fault::DeadListener => cluster.listeners.set(Flow::Closed),
            Fault::CutLink => cluster.link.set(Flow::Lost),
            Fault::ShortTimeouts => reconfigure(cluster, true)?,
            Fault::Overload(rate) => self.flood = Some(Flood::start(cluster, node, rate)),
            _ => {}
        }
        Ok(())
    }

    /// Keeps the faults going for about a second.
    pub fn sustain(&mut self, cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
        let (plan, recorder) = (cluster.plan, cluster.recorder);
        let (start, (node, fault)) = (recorder.now(), plan.faults[0]);
        match fault {
            Fault::CrashLoop(life) if start - self.repeated >= life as f64 / 1e3 => {
                cluster.restart(node, if plan.variant { 3.0 } else { 0.5 })?;
                self.repeated = recorder.now();
            }
            Fault::Wipe if cluster.has_exited(node) => {
                cluster.kill(node);
                self.exits += 1;
                if self.exits == 2 {
                    // It lives for too short a time to be scraped.
                    recorder.add_truth("restarts", vec![node], Answer::Node);
                    recorder.add_truth("down", vec![node], Answer::Node);
                }
                sleep(if plan.variant { 5.0 } else { 2.0 })?;
                cluster.spawn_node(node)?;
            }
            Fault::ShortPauses(length) => {
                cluster.set_paused(node, true)?;
                sleep(length as f64 / 1e3)?;
                cluster.set_paused(node, false)?;
                // With a period of 1 s, regular clients would hit every pause or none.
                sleep(1.19 - length as f64 / 1e3)?;
            }
            // A node may refuse, because of the fault.
            Fault::FailingSnapshots => drop(cluster.ask(node, &json!("take_snapshot"))),
            Fault::RestlessLeaders if start - self.repeated >= 1.5 => {
                let leader = cluster.leader()?.0;
                let successor = (leader + 1) % plan.voters;
                // If this fails, the next attempt is soon.
                let _ = cluster.ask(leader, &json!({ "transfer_leader": cluster.id(successor) }));
                self.repeated = start;
            }
            _ => {}
        }
        sleep((start + 1.0 - recorder.now()).max(0.0))
    }

    /// Ends the faults, and waits until their nodes have caught up.
    pub fn heal(mut self, cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
        let plan = cluster.plan;
        (self.flood, self.spinner) = (None, None);
        cluster.link.set(Flow::Open);
        cluster.listeners.set(Flow::Open);
        for &(node, fault) in &plan.faults {
            cluster.nodes[node].inbound.set(Flow::Open);
            cluster.nodes[node].outbound.set(Flow::Open);
            if let Some((file, _)) = file_fault(fault) {
                cluster.set_file_fault(node, file, "0")?;
            }
            match fault {
                Fault::Kill => cluster.start_node(node)?,
                Fault::Pause => cluster.set_paused(node, false)?,
                Fault::Starvation(_) => {
                    cluster.process(node)?.stop_starving()?;
                    cluster.recorder.note_stopped(node, false);
                }
                Fault::ShortTimeouts => reconfigure(cluster, false)?,
                // A new leader does not believe that the node still has its entries.
                Fault::Wipe if self.exits > 0 => {
                    cluster.kill(node);
                    let leader = cluster.leader()?.0;
                    let mut others = (0..plan.voters).filter(|n| *n != node && *n != leader);
                    cluster.make_leader(others.next().unwrap_or(leader))?;
                    cluster.start_node(node)?;
                }
                _ if fault == Fault::Deadlock || fault.is_fatal() => cluster.restart(node, 0.0)?,
                _ => {}
            }
        }
        plan.faults.iter().try_for_each(|(node, _)| cluster.wait_until_caught_up(*node))
    }
}

/// Sets the node's valves, if `fault` concerns all its links.
pub fn disturb_links(Node { inbound, outbound, .. }: &Node, fault: Fault) {
    let set_both = |flow| [inbound, outbound].iter().for_each(|valve| valve.set(flow));
    match fault {
        Fault::SlowLink(delay) => set_both(Flow::Delayed(Duration::from_millis(delay / 2))),
        Fault::Partition => set_both(Flow::Lost),
        Fault::CannotSend => outbound.set(Flow::Lost),
        Fault::CannotReceive => inbound.set(Flow::Lost),
        _ => {}
    }
}

/// Records what becomes true when `node` gets `fault`.
pub fn record_truths(cluster: &Cluster<'_>, node: usize, fault: Fault) {
    let (plan, recorder) = (cluster.plan, cluster.recorder);
    // After an error of its storage, `openraft` stops its node, and the other process exits.
    let exits = fault.is_fatal() && plan.application != Application::Openraft;
    if fault.is_fatal() {
        let answer = if exits { Answer::Node } else { Answer::Aside };
        recorder.add_truth("down", vec![node], answer);
    }
    // The other application writes its files in its loop.
    let hangs = matches!(fault, Fault::HungDisk | Fault::HungApply | Fault::HungSnapshot);
    if hangs && plan.application != Application::Openraft {
        recorder.add_truth("stuck_loop", vec![node], Answer::Aside);
    }
    // The snapshots fail because their disk is full.
    if fault == Fault::FailingSnapshots {
        recorder.add_truth("disk", vec![node], Answer::Node);
    }
    let (nodes, answer) = match fault {
        _ if exits || plan.kind.strikes_all() => (vec![node], Answer::Aside),
        // A wiped node is faulty only if it exits.
        Fault::Wipe => (vec![node], Answer::Aside),
        Fault::ShortTimeouts | Fault::RestlessLeaders => (Vec::new(), Answer::NoNode),
        Fault::CutLink => (vec![LEADER, node], Answer::NodeOrNone),
        Fault::Overload(_) => (vec![node], Answer::NodeOrNone),
        _ => (vec![node], Answer::Node),
    };
    recorder.add_truth(fault.cause(), nodes, answer);
}

/// Fails if a fault that depends on the cluster's reaction has not had its effect.
pub fn check_effect(cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
    let (plan, recorder) = (cluster.plan, cluster.recorder);
    let began = recorder.record().began;
    let is_outage = recorder.record().suffering(began, f64::INFINITY).0 >= OUTAGE;
    let leaders = recorder.record().leaders_since(began);
    for &(node, fault) in &plan.faults {
        let has_effect = match fault {
            Fault::ShortTimeouts | Fault::RestlessLeaders => leaders.len() >= 5 || is_outage,
            Fault::Overload(_) | Fault::DeadListener => is_outage,
            Fault::Starvation(_) => {
                let share = cluster.process(node)?.waited()? / (recorder.now() - began);
                recorder.note(format!("the threads waited for a CPU for {share:.2} s per second"));
                share > 0.25
            }
            // Raft does not use a link between two followers.
            Fault::CutLink => leaders.last().is_none_or(|last| [LEADER, node].contains(last)),
            // Beside another fault, the node may have nothing to write.
            Fault::FullDisk if plan.application != Application::Openraft => {
                cluster.has_exited(node) || plan.faults.len() > 1
            }
            _ => true,
        };
        ensure!(has_effect, "{fault:?} had no lasting effect");
    }
    Ok(())
}

/// Returns the file whose syncs `fault` disturbs, and how. See `preload/disk.rs`. The faults of a
/// handler are read by `tests/raft-node` itself.
pub fn file_fault(fault: Fault) -> Option<(&'static str, String)> {
    Some(match fault {
        Fault::SlowDisk(delay) => ("log", delay.to_string()),
        Fault::HungDisk => ("log", "hang".to_owned()),
        Fault::FullDisk => ("log", "full".to_owned()),
        Fault::SlowApply(delay) => ("state", delay.to_string()),
        Fault::HungApply => ("state", "hang".to_owned()),
        Fault::HungSnapshot => ("snapshot", "hang".to_owned()),
        Fault::FailingSnapshots => ("snapshot", "full".to_owned()),
        Fault::FailingHandler(percent) => ("errors", percent.to_string()),
        Fault::SlowHandler(percent) => ("delays", percent.to_string()),
        _ => return None,
    })
}

/// Restarts each node with timeouts that are too short, or with the plan's.
fn reconfigure(cluster: &mut Cluster<'_>, has_short_timeouts: bool) -> anyhow::Result<()> {
    cluster.has_short_timeouts = has_short_timeouts;
    (0..cluster.nodes.len()).try_for_each(|node| cluster.restart(node, 0.0))
}
