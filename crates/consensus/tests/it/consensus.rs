//! The probe for any consensus loop, driven by hand on a manual clock.

mod batches;
mod calls;
mod continuity;
mod faults;
mod groups;
mod omissions;
mod quiet;
mod replies;
mod requests;
mod routine;
mod sampled;
mod served;
mod stalls;

use std::collections::BTreeSet;
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Node, Probe, Role};
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Clock as _, Engine, History, ManualClock, Registry};
use tachometer_diagnosis::{Survey, survey};
use test_support::manual_engine_with_clock;

/// An engine with the rules of the Raft bundles.
pub struct Lab {
    pub registry: Registry,
    pub engine: Engine,
    clock: ManualClock,
    history: History,
    pub rules: RuleManager,
    /// The alerts that have fired, and the diagnoses that they have had.
    pub fired: BTreeSet<String>,
    pub diagnoses: BTreeSet<String>,
}

impl Lab {
    /// Must be called in a process of its own, because it drives all timers.
    pub fn run(test: impl FnOnce(&mut Lab)) {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        let mut bundles = tachometer::catalogue::declarations();
        bundles.retain(|bundle| bundle.prefix() == "raft_");
        let file = RuleFile::of_bundles("raft.yml", &bundles).unwrap();
        let rules = RuleManager::builder().file(file).start(&engine, &history).unwrap();
        let (fired, diagnoses) = Default::default();
        let mut lab =
            Lab { registry, engine, clock: clock.clone(), history, rules, fired, diagnoses };
        clock.drive_timers(|| test(&mut lab));
    }

    pub fn elapsed(&self) -> Duration {
        self.clock.now().unix - Duration::from_secs(1 << 30)
    }

    /// Advances the clock, and evaluates the rules at each full second.
    pub fn wait(&mut self, millis: u64) {
        let end = self.elapsed() + Duration::from_millis(millis);
        loop {
            let second = Duration::from_secs(self.elapsed().as_secs() + 1);
            self.clock.advance(second.min(end) - self.elapsed());
            if second > end {
                return;
            }
            self.engine.refresh();
            self.rules.read(|rules| {
                for (_, name, alert) in rules.alerts().filter(|it| it.2.state == AlertState::Firing)
                {
                    self.fired.insert(name.to_owned());
                    let [node, cause] =
                        ["diagnosis_node", "diagnosis_cause"].map(|it| alert.annotations.get(it));
                    self.diagnoses
                        .extend(node.zip(cause).map(|(node, cause)| format!("{node} {cause}")));
                }
            });
        }
    }

    /// Returns the milliseconds of each stage of all writes so far.
    pub fn stages(&self) -> [u64; 5] {
        let snapshot = self.engine.refresh();
        ["waiting", "log_write", "replication", "apply", "response"].map(|stage| {
            snapshot.counter_with("raft_write_stage_seconds_total", &[("stage", stage)]).unwrap()
                / 1_000_000
        })
    }

    /// Returns what `tacho diagnose` would find now.
    pub fn survey(&self) -> Survey {
        let now_ms = self.clock.now().unix.as_millis() as i64;
        survey(&self.history, now_ms, &Default::default(), None, &[]).unwrap()
    }

    pub fn assert_fired(&self, alerts: &[&str]) {
        assert_eq!(Vec::from_iter(&self.fired), alerts);
    }

    fn gauge(&self, name: &str) -> f64 {
        self.engine.refresh().gauge(name).unwrap()
    }

    /// Starts node 1 as the leader of nodes 1 to 3, which have answered it for three seconds.
    fn leader(&mut self, probe: &Probe) -> Node {
        let mut node = probe.start(1);
        node.set_members(&[&[1, 2, 3]], &[]);
        node.set_role(1, Role::Leader);
        node.committed(0);
        (0..30).for_each(|_| self.beat(&mut node, &[2, 3]));
        node
    }

    /// Waits for a tick, and exchanges heartbeats, which the peers `up` answer.
    fn beat(&mut self, node: &mut Node, up: &[u64]) {
        self.wait(100);
        node.tick();
        for peer in [2, 3] {
            let request = node.sent(peer, Rpc::AppendEntries, 0);
            if up.contains(&peer) {
                node.answered(peer, Some(request));
            }
        }
    }

    /// Replicates and applies the entry at `index`, with the given milliseconds in the log, in
    /// replication after that, and in the state machine.
    fn replicate(&mut self, node: &mut Node, index: u64, [log, replication, apply]: [u64; 3]) {
        let requests = [2, 3].map(|peer| (peer, node.sent(peer, Rpc::AppendEntries, 10)));
        node.append_began(index..index + 1, 10);
        self.wait(log);
        node.append_ended();
        self.wait(replication);
        for (peer, request) in requests {
            node.answered(peer, Some(request));
            node.matched(peer, index);
        }
        node.committed(index);
        node.apply_began(index..index + 1);
        self.wait(apply);
        node.apply_ended(index);
    }
}

#[test]
fn a_probe_gives_way_to_the_applications_metric_in_either_order() {
    use tachometer::facade::consensus::Probe;
    for is_first in [true, false] {
        let registry = tachometer::Registry::new();
        let earlier = is_first.then(|| Probe::register(&registry).unwrap());
        registry.counter("raft_current_term", "The application's.").unwrap().add(7_u64);
        let probe = earlier.unwrap_or_else(|| Probe::register(&registry).unwrap());
        let _node = probe.start(1);
        let snapshot = test_support::manual_engine(&registry).refresh();
        assert_eq!(snapshot.counter("raft_current_term"), Ok(7));
        assert_eq!(snapshot.gauge("raft_running"), Ok(1.0));
    }
}
