//! Carries out a scenario. Its faults overlap, so each step derives a node's state from all of them.

use super::{Scenario, Strike, Victims};
use crate::clients::Flood;
use crate::cluster::Cluster;
use crate::fault::{Answer, Fault};
use crate::inject::{disturb_links, file_fault, record_truths};
use crate::plan::LEADER;
use crate::process::sleep;
use crate::proxy::Flow;
use std::collections::{BTreeMap, BTreeSet};

/// The seconds between two steps.
const STEP: f64 = 0.1;
/// A node that exits because its disk is full is started again this many seconds after its last start.
const RESTART_DELAY: f64 = 5.0;

#[derive(Default)]
struct NodeState {
    faults: Vec<Fault>,
    started: f64,
    flood: Option<Flood>,
}

/// Injects the faults, calls `at_worst`, heals them, and watches the recovery.
pub fn play(
    scenario: &Scenario,
    cluster: &mut Cluster<'_>,
    at_worst: impl Fn() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (recorder, strikes) = (cluster.recorder, &scenario.strikes);
    let began = recorder.record().began;
    let mut nodes = Vec::from_iter(cluster.nodes.iter().map(|_| NodeState::default()));
    // The nodes that each strike affects now.
    let mut struck = vec![Vec::new(); strikes.len()];
    while recorder.now() - began < scenario.length || recorder.is_outage_unfinished() {
        let (at, mut restarting) = (recorder.now() - began, Vec::new());
        for (strike, victims) in strikes.iter().zip(&mut struck) {
            if !strike.is_on(at) {
                victims.clear();
            } else if victims.is_empty() {
                *victims = choose_victims(strike, cluster);
                restarting.extend(victims.iter().copied().filter(|_| strike.from_start));
            }
        }
        let on = |node: usize| {
            strikes.iter().zip(&struck).filter(move |it| it.1.contains(&node)).map(|it| it.0)
        };
        for (node, state) in nodes.iter_mut().enumerate() {
            let faults = on(node).map(|strike| strike.fault).collect();
            state.change(cluster, node, faults, restarting.contains(&node))?;
        }
        let lose_quorum = |counts: fn(&Strike) -> bool| {
            let disables = |it: &Strike| counts(it) && (it.fault.disables() || it.hides_probe());
            2 * (0..nodes.len()).filter(|node| on(*node).any(disables)).count() > nodes.len()
        };
        recorder.record().note_quorum(began + at, !lose_quorum(|_| true));
        if lose_quorum(|strike| strike.rhythm.is_none()) {
            recorder.record().quorum_lost.get_or_insert(began + at);
        }
        if cluster.monitors.is_empty() && Some(at) >= scenario.fleet_start {
            cluster.start_monitors()?;
            recorder.record().watched = recorder.now();
        }
        sleep(STEP)?;
    }
    recorder.record().ended = Some(recorder.now());
    at_worst()?;
    for (node, state) in nodes.iter_mut().enumerate() {
        state.change(cluster, node, Vec::new(), false)?;
    }
    recorder.record().note_quorum(recorder.now(), true);
    sleep(scenario.recovery)
}

fn choose_victims(strike: &Strike, cluster: &Cluster<'_>) -> Vec<usize> {
    match &strike.victims {
        Victims::Nodes(nodes) => nodes.clone(),
        Victims::Leader => {
            vec![cluster.recorder.record().leaders_since(0.0).pop().unwrap_or(LEADER)]
        }
    }
}

impl NodeState {
    /// Gives the node exactly these faults.
    fn change(
        &mut self,
        cluster: &mut Cluster<'_>,
        node: usize,
        faults: Vec<Fault>,
        must_restart: bool,
    ) -> anyhow::Result<()> {
        let recorder = cluster.recorder;
        let earlier = std::mem::replace(&mut self.faults, faults);
        let has = |fault| self.faults.contains(&fault);
        let is_due = recorder.now() - self.started >= RESTART_DELAY && cluster.has_exited(node);
        let must_restart = must_restart
            || (earlier.contains(&Fault::FullDisk) && (is_due || !has(Fault::FullDisk)));
        if earlier == self.faults && !must_restart {
            return Ok(());
        }
        recorder.note(format!("node {} has {:?}", cluster.id(node), self.faults));
        if must_restart || has(Fault::Kill) {
            cluster.kill(node);
        }
        set_files(cluster, node, &earlier, &self.faults)?;
        let links = &cluster.nodes[node];
        [&links.inbound, &links.outbound].iter().for_each(|valve| valve.set(Flow::Open));
        by_severity(&self.faults).for_each(|fault| disturb_links(links, fault));
        if !has(Fault::Kill) {
            if cluster.nodes[node].process.is_none() {
                cluster.spawn_node(node)?;
                self.started = recorder.now();
                if [Fault::HungDisk, Fault::HungApply, Fault::Pause].into_iter().any(has) {
                    // It does not get as far as running Raft.
                    recorder.add_truth("down", vec![node], Answer::Aside);
                }
            }
            // The ID of a process that has exited may be another's.
            if !cluster.has_exited(node) {
                cluster.set_paused(node, has(Fault::Pause))?;
            }
        }
        let mut flood = self.flood.take();
        for fault in &self.faults {
            record_truths(cluster, node, *fault);
            if let Fault::Overload(rate) = *fault {
                self.flood = flood.take().or_else(|| Some(Flood::start(cluster, node, rate)));
            }
        }
        Ok(())
    }
}

/// Orders `faults` so that a delay does not replace the hang or the loss of the same file or link.
fn by_severity(faults: &[Fault]) -> impl Iterator<Item = Fault> {
    let mut faults = faults.to_vec();
    faults.sort_by_key(|fault| fault.disables() || *fault == Fault::HungApply);
    faults.into_iter()
}

/// Writes only the faults that change, because a sync that finds an empty file stops hanging.
fn set_files(
    cluster: &Cluster<'_>,
    node: usize,
    earlier: &[Fault],
    faults: &[Fault],
) -> anyhow::Result<()> {
    let files = |faults| BTreeMap::from_iter(by_severity(faults).filter_map(file_fault));
    let (old, new) = (files(earlier), files(faults));
    let names = BTreeSet::from_iter(old.keys().chain(new.keys()));
    for name in names.into_iter().filter(|name| old.get(*name) != new.get(*name)) {
        cluster.set_file_fault(node, name, new.get(name).map_or("0", String::as_str))?;
    }
    Ok(())
}
