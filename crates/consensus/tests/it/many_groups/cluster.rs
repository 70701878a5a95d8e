//! Real `raft` nodes with many groups, on simulated time and under the shipped rules.
//!
//! They have TiKV's timeouts: a tick each second, a heartbeat every two, and an election after 10 to 20. Odd and
//! even nodes tick half a second apart. Messages take no time, so nodes that tick together can split their votes.

use super::run::{Report, Target, culprit, start_rules};
use protobuf::Message as _;
use raft::eraftpb::{
    ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, Entry,
    EntryType, Message,
};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::catalogue::canary::CanaryMetrics;
use tachometer::catalogue::raft::rows::{OTHER_GROUPS, group_directory};
use tachometer::facade::consensus::Reply;
use tachometer::facade::raft::{Probe, ProbedNode};
use tachometer::rules::RuleManager;
use tachometer::{Clock as _, Engine, History, ManualClock, Registry};
use tachometer_diagnosis::{Survey, survey};
use test_support::random::Random;
use test_support::{manual_engine_with_clock, run_isolated};

const ELECTION_TICKS: usize = 10;

/// The number of a group, and the ID of a node.
pub type Place = (u64, u64);

pub fn name(group: u64) -> String {
    format!("orders/{group}")
}

struct Replica {
    node: ProbedNode<MemStorage>,
    probe: Probe,
}

impl Replica {
    fn apply(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            if entry.entry_type == EntryType::EntryConfChange {
                let change = ConfChange::parse_from_bytes(&entry.data).unwrap();
                self.node.apply_conf_change(&change).unwrap();
            } else if entry.entry_type == EntryType::EntryConfChangeV2 {
                let change = ConfChangeV2::parse_from_bytes(&entry.data).unwrap();
                self.node.apply_conf_change(&change).unwrap();
            }
        }
    }

    fn handle_ready(&mut self, messages: &mut Vec<Message>) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            self.node.store().wl().append(ready.entries()).unwrap();
            messages.extend(ready.take_messages());
            messages.extend(ready.take_persisted_messages());
            self.apply(ready.take_committed_entries());
            let mut rest = self.node.advance(ready);
            messages.extend(rest.take_messages());
            self.apply(rest.take_committed_entries());
            self.node.advance_apply();
        }
    }
}

pub struct Cluster {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    history: History,
    rules: RuleManager,
    targets: BTreeMap<u64, Target>,
    replicas: BTreeMap<Place, Replica>,
    /// The replicas whose incoming messages are lost.
    pub deaf: BTreeSet<Place>,
    /// Whether all loops have stopped.
    pub is_frozen: bool,
    pub second: u64,
    pub report: Report,
}

impl Cluster {
    pub fn with(test: impl FnOnce(&mut Cluster)) {
        run_isolated(|| {
            let registry = Registry::new();
            let clock = ManualClock::at(Duration::from_secs(1 << 30));
            let engine = manual_engine_with_clock(&registry, &clock);
            let history = History::builder().start(&engine).unwrap();
            let mut cluster = Cluster {
                rules: start_rules(&engine, &history),
                registry,
                clock: clock.clone(),
                engine,
                history,
                targets: BTreeMap::new(),
                replicas: BTreeMap::new(),
                deaf: BTreeSet::new(),
                is_frozen: false,
                second: 0,
                report: Report::default(),
            };
            clock.drive_timers(|| test(&mut cluster));
        });
    }

    /// Starts a replica of a group whose first members were these `voters`, and its node if that is new.
    /// Without any voters, the replica has no log, and waits to be added.
    pub fn start<const N: usize>(&mut self, (group, id): Place, voters: [u64; N]) {
        let config = Config {
            election_tick: ELECTION_TICKS,
            heartbeat_tick: 2,
            check_quorum: true,
            pre_vote: true,
            ..Config::new(id)
        };
        let storage = MemStorage::new_with_conf_state((voters, []));
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let target = self.targets.entry(id);
        let target = target.or_insert_with(|| Target::start(&self.registry, id, true));
        let probe = Probe::register(&target.group(&name(group))).unwrap().always_ticks();
        let node = probe.follow(RawNode::new(&config, storage, &logger).unwrap());
        self.replicas.insert((group, id), Replica { node, probe });
    }

    pub fn canary(&self, labels: &[(&str, &str)]) -> CanaryMetrics {
        CanaryMetrics::register(&self.registry.scope(labels.iter().copied()).unwrap()).unwrap()
    }

    /// Returns the cause of each canary's page, by the canary's name.
    pub fn causes_of_canaries(&self) -> BTreeMap<String, Option<String>> {
        self.rules.read(|rules| {
            let pages = rules.alerts().filter(|(_, name, _)| *name == "CanaryUnserved");
            let causes = pages.map(|(.., page)| {
                let cause = page.annotations.get("diagnosis_cause").map(str::to_owned);
                (page.labels.get("canary").unwrap().to_owned(), cause)
            });
            causes.collect()
        })
    }

    pub fn pin(&self, groups: impl IntoIterator<Item = u64>) {
        group_directory(&self.registry).set_pinned(&Vec::from_iter(groups.into_iter().map(name)));
    }

    pub fn pin_on_node(&self, (group, id): Place) {
        self.targets[&id].groups().pin(name(group));
    }

    /// Reports `count` writes of clients that end with `reply`.
    pub fn reply(&self, place: Place, count: usize, reply: Reply) {
        let requests = self.replicas[&place].probe.requests();
        (0..count).for_each(|_| requests.start_write().reply(reply));
    }

    pub fn campaign(&mut self, place: Place) {
        self.replicas.get_mut(&place).unwrap().node.campaign().unwrap();
        self.deliver(place.0);
    }

    /// Starts a group that the first of its `voters` leads.
    pub fn create(&mut self, group: u64, voters: [u64; 3]) {
        for id in voters {
            self.start((group, id), voters);
        }
        self.campaign((group, voters[0]));
    }

    pub fn unregister(&mut self, place: Place) {
        let Replica { node, probe } = self.replicas.remove(&place).unwrap();
        drop(node);
        probe.unregister();
    }

    pub fn kill(&mut self, id: u64) {
        let places = Vec::from_iter(self.replicas.keys().copied().filter(|place| place.1 == id));
        for place in places {
            self.unregister(place);
        }
        self.targets.get_mut(&id).unwrap().die();
    }

    pub fn leader(&self, group: u64) -> Option<Place> {
        let mut replicas = self.replicas.range((group, 0)..(group + 1, 0));
        replicas.find(|(_, it)| it.node.raft.state == StateRole::Leader).map(|(place, _)| *place)
    }

    pub fn is_campaigning(&self, place: Place) -> bool {
        self.replicas[&place].node.raft.state == StateRole::PreCandidate
    }

    pub fn transfer_lead(&mut self, (group, to): Place) {
        let leader = self.leader(group).unwrap();
        self.replicas.get_mut(&leader).unwrap().node.transfer_leader(to);
        self.deliver(group);
        assert_eq!(self.leader(group), Some((group, to)));
    }

    fn change(&mut self, (group, node_id): Place, change_type: ConfChangeType) {
        let change = ConfChange { node_id, change_type, ..ConfChange::default() };
        let leader = self.leader(group).unwrap();
        let leader = self.replicas.get_mut(&leader).unwrap();
        leader.node.propose_conf_change(Vec::new(), change).unwrap();
        self.deliver(group);
    }

    /// Replaces a follower with one on the node `to`. The old one does not hear of its removal.
    pub fn replace(&mut self, old: Place, to: u64, first_voters: [u64; 3]) {
        self.start((old.0, to), first_voters);
        self.change((old.0, to), ConfChangeType::AddNode);
        self.deaf.insert(old);
        self.change(old, ConfChangeType::RemoveNode);
        self.deaf.remove(&old);
    }

    /// Does the same in a joint change, of which the old follower sees only the beginning.
    pub fn replace_jointly(&mut self, old: Place, to: u64, first_voters: [u64; 3]) {
        let group = old.0;
        self.start((group, to), first_voters);
        let step =
            |change_type, node_id| ConfChangeSingle { change_type, node_id, ..Default::default() };
        let steps =
            vec![step(ConfChangeType::AddNode, to), step(ConfChangeType::RemoveNode, old.1)];
        let transition = ConfChangeTransition::Explicit;
        let enter = ConfChangeV2 { transition, changes: steps.into(), ..Default::default() };
        for change in [enter, ConfChangeV2::default()] {
            let leader = self.leader(group).unwrap();
            let leader = self.replicas.get_mut(&leader).unwrap();
            leader.node.propose_conf_change(Vec::new(), change).unwrap();
            self.deliver(group);
            self.deaf.insert(old);
        }
        self.deaf.remove(&old);
        let members = self.replicas[&old].node.raft.prs().conf().to_conf_state();
        assert!(members.voters_outgoing.contains(&old.1), "{members:?}");
    }

    /// Passes the messages of `group` on until there are no more.
    fn deliver(&mut self, group: u64) {
        loop {
            let mut messages = Vec::new();
            for (_, replica) in self.replicas.range_mut((group, 0)..(group + 1, 0)) {
                replica.handle_ready(&mut messages);
            }
            if messages.is_empty() {
                return;
            }
            for message in messages {
                let place = (group, message.to);
                if let Some(replica) = self.replicas.get_mut(&place)
                    && !self.deaf.contains(&place)
                {
                    // `raft` refuses the responses of a node that it has removed.
                    _ = replica.node.step(message);
                }
            }
        }
    }

    fn tick(&mut self, parity: u64) {
        let mut groups = BTreeSet::new();
        for (&(group, id), replica) in &mut self.replicas {
            if id % 2 == parity && !self.is_frozen {
                // `raft` would draw this without a seed.
                let mut random = Random::new(group << 32 | id << 16 | replica.node.raft.term);
                let timeout = ELECTION_TICKS + (random.next() >> 32) as usize % ELECTION_TICKS;
                replica.node.raft.set_randomized_election_timeout(timeout);
                replica.node.tick();
                groups.insert(group);
            }
        }
        for group in groups {
            self.deliver(group);
        }
    }

    pub fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            for parity in [1, 0] {
                self.clock.advance(Duration::from_millis(500));
                self.tick(parity);
            }
            self.second += 1;
            self.engine.refresh();
            self.rules.read(|rules| self.report.note(rules, self.second));
        }
    }

    /// Fails unless something pages within `seconds`. Returns the groups that the pages name.
    pub fn wait_for_page(&mut self, seconds: u64) -> BTreeSet<&str> {
        let began = self.second;
        while self.report.pages.is_empty() {
            assert!(self.second < began + seconds, "no page: {:?}", self.report);
            self.wait(1);
        }
        println!("paged after {} s: {:?}", self.second - began, self.report.pages);
        self.report.pages.keys().map(|(_, group)| group.as_str()).collect()
    }

    /// Returns the groups that the label `label` of the metric `name` has in the last snapshot, each with its node.
    pub fn groups_in(&self, name: &str, label: &str) -> BTreeSet<[String; 2]> {
        let mut groups = BTreeSet::new();
        for series in self.engine.snapshot().select(name, &[]) {
            let pair = [label, "instance"].map(|label| series.label(label).unwrap().to_owned());
            if pair[0] != OTHER_GROUPS {
                groups.insert(pair);
            }
        }
        groups
    }

    /// Returns what `tacho diagnose` would find now.
    pub fn survey(&self) -> Survey {
        let now_ms = self.clock.now().unix.as_millis() as i64;
        survey(&self.history, now_ms, &Default::default(), None, &[]).unwrap()
    }

    /// Fails if anything has paged, or a node other than the `dead` one was or is given a cause.
    #[track_caller]
    pub fn assert_quiet(&self, dead: Option<u64>) {
        let (second, report) = (self.second, &self.report);
        assert!(report.pages.is_empty(), "after {second} s: {report:?}");
        let is_right = |it: &String| dead.is_some_and(|id| *it == format!("{id} down"));
        assert!(report.blamed.iter().all(is_right), "after {second} s: {report:?}");
        for fault in self.survey().faults {
            let found = fault.diagnosis();
            let is_right = found.cause == "unknown" || is_right(&culprit(found));
            assert!(is_right, "after {second} s: {fault:?}");
        }
    }
}
