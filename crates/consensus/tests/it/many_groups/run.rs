//! Runs a few nodes under the shipped rules, and notes what an operator would be told.

use super::fault::{Faults, GroupFault, NodeFault};
use super::group::Group;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::facade::consensus::Groups;
use tachometer::rules::{AlertState, RuleFile, RuleManager, Rules};
use tachometer::{Clock as _, Engine, Gauge, History, ManualClock, Registry, catalogue};
use tachometer_alerting::built_in::{Scraper, roster_rules};
use tachometer_diagnosis::{Diagnosis, Survey, survey};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

/// Each set of three nodes has this many groups.
const GROUPS_PER_PLACEMENT: usize = 3;
const TICKS_PER_SECOND: u64 = 2;
/// The seconds at which the faults of the node and of the group begin.
const NODE_FAULT: u64 = 20;
const GROUP_FAULT: u64 = 25;

#[derive(Clone, Copy, Debug)]
pub enum Event {
    Kill(u64),
    /// A new group with these members.
    Create([u64; 3]),
    /// All replicas of the first node go to the second.
    Move(u64, u64),
    /// The group with this number stops, and its probes are kept, dropped or unregistered.
    Stop(usize),
    Abandon(usize),
    Remove(usize),
}

#[derive(Debug)]
pub struct Plan {
    pub nodes: u64,
    /// Each with its second.
    pub events: Vec<(u64, Event)>,
    pub faults: Faults,
    /// The second at which the node's fault ends, and the last one of the run.
    pub repair: u64,
    pub end: u64,
    /// The name and the members of each group.
    pub groups: Vec<(String, [u64; 3])>,
}

impl Plan {
    pub fn new(seed: u64, node: Option<NodeFault>, group: Option<GroupFault>) -> Plan {
        let mut random = Random::new(seed);
        let mut groups = Vec::new();
        for set in (0..32u32).filter(|set| set.count_ones() == 3) {
            let members = Vec::from_iter((1..=5).filter(|id| set >> (id - 1) & 1 == 1));
            let mut members: [u64; 3] = members.try_into().unwrap();
            for _ in 0..GROUPS_PER_PLACEMENT {
                members.rotate_left(random.below(3) as usize);
                groups.push((format!("t{}/{}", random.below(1_000), groups.len()), members));
            }
        }
        let faults = Faults {
            node,
            group,
            victim: random.below(groups.len() as u64) as usize,
            group_since: GROUP_FAULT * TICKS_PER_SECOND,
            keeps_stale_leaders: seed % 2 == 1,
            killed: 0,
        };
        Plan { nodes: 5, events: Vec::new(), faults, repair: u64::MAX, end: 65, groups }
    }

    pub fn victim(&self) -> &str {
        &self.groups[self.faults.victim].0
    }

    fn faults_at(&self, second: u64) -> Faults {
        let mut killed = 0;
        for (_, event) in self.events.iter().filter(|(at, _)| *at <= second) {
            if let Event::Kill(id) = event {
                killed |= 1 << id;
            }
        }
        Faults {
            killed,
            node: self.faults.node.filter(|_| (NODE_FAULT..self.repair).contains(&second)),
            group: self.faults.group.filter(|_| second >= GROUP_FAULT),
            ..self.faults
        }
    }
}

#[derive(Debug, Default)]
pub struct Report {
    /// The second of each first page, by alert and group.
    pub pages: BTreeMap<(String, String), u64>,
    /// Each node and known cause that was ever named. A notifier sends a message for each.
    pub blamed: BTreeSet<String>,
    /// The alerts that fire at the end, each with one of its descriptions.
    pub firing: BTreeMap<String, String>,
    /// Their sentences, by node and cause.
    pub sentences: BTreeMap<String, BTreeSet<String>>,
}

pub fn culprit(diagnosis: Diagnosis<'_>) -> String {
    format!("{} {}", diagnosis.node.unwrap_or("-"), diagnosis.cause)
}

impl Report {
    pub fn note(&mut self, rules: &Rules, second: u64) {
        (self.firing, self.sentences) = Default::default();
        for (_, name, alert) in rules.alerts().filter(|it| it.2.state == AlertState::Firing) {
            if alert.labels.get("severity") == Some("critical") {
                let group = alert.labels.get("group").unwrap_or_default();
                self.pages.entry((name.to_owned(), group.to_owned())).or_insert(second);
            }
            let description = alert.annotations.get("description").unwrap();
            self.firing.insert(name.to_owned(), description.to_owned());
            if let Some(diagnosis) = Diagnosis::of(&alert.annotations) {
                self.blamed.extend((diagnosis.cause != "unknown").then(|| culprit(diagnosis)));
                self.sentences.entry(culprit(diagnosis)).or_default().insert(diagnosis.text.into());
            }
        }
    }
}

/// A node's process, as Prometheus sees it.
pub struct Target {
    scope: Registry,
    groups: Option<Groups>,
    up: Gauge,
}

impl Target {
    fn scrape(scope: &Registry, is_up: bool) -> Gauge {
        scope.gauge("scrape_duration_seconds", "Duration.").unwrap().set(0.01);
        let up = scope.gauge("up", "Up.").unwrap();
        up.set(is_up.into());
        up
    }

    pub fn start(registry: &Registry, id: u64, shares_series: bool) -> Target {
        let scope = registry.scope([("instance", format!("n{id}"))]).unwrap();
        scope.gauge("process_start_time_seconds", "Start.").unwrap().set(1.0);
        let groups = shares_series.then(|| Groups::register(&scope).unwrap());
        groups.iter().for_each(|groups| groups.pin("pinned"));
        Target { up: Target::scrape(&scope, true), scope, groups }
    }

    pub fn group(&self, name: &str) -> Registry {
        match &self.groups {
            Some(groups) => groups.group(name),
            None => self.scope.scope([("group", name)]).unwrap(),
        }
    }

    pub fn groups(&self) -> &Groups {
        self.groups.as_ref().unwrap()
    }

    pub fn die(&mut self) {
        self.scope.unregister();
        self.up = Target::scrape(&self.scope, false);
    }
}

pub fn start_rules(engine: &Engine, history: &History) -> RuleManager {
    let mut bundles = catalogue::declarations();
    bundles.retain(|bundle| ["raft_", "canary_"].contains(&bundle.prefix()));
    let rules = RuleManager::builder()
        .file(RuleFile::of_bundles("raft.yml", &bundles).unwrap())
        .file(roster_rules(Scraper::Prometheus, Duration::ZERO));
    rules.start(engine, history).unwrap()
}

/// Returns what the alerts say, and what `tacho diagnose` finds at the end.
pub fn run(plan: &Plan, shares_series: bool) -> (Report, Survey) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let rules = start_rules(&engine, &history);

    clock.drive_timers(|| {
        let mut targets =
            Vec::from_iter((1..=plan.nodes).map(|id| Target::start(&registry, id, shares_series)));
        let mut groups = Vec::new();
        for (number, (name, members)) in plan.groups.iter().enumerate() {
            groups.push(Group::start(number, *members, |id| targets[id as usize - 1].group(name)));
        }
        let mut report = Report::default();
        let mut kept_probes = Vec::new();
        for second in 0..plan.end {
            let faults = plan.faults_at(second);
            for (id, target) in (1..).zip(&mut targets) {
                if faults.is_dead(id) && !plan.faults_at(second - 1).is_dead(id) {
                    groups.iter().for_each(|group| group.hide(id));
                    target.die();
                }
            }
            let scope = |id, name: &str| {
                if faults.is_dead(id) {
                    Registry::new()
                } else {
                    targets[id as usize - 1].group(name)
                }
            };
            for (_, event) in plan.events.iter().filter(|(at, _)| *at == second) {
                match *event {
                    Event::Kill(_) => {}
                    Event::Stop(number) => kept_probes.extend(groups[number].stop()),
                    Event::Abandon(number) => drop(groups[number].stop()),
                    Event::Remove(number) => {
                        for probe in groups[number].stop() {
                            probe.unregister();
                        }
                    }
                    Event::Create(members) => {
                        let name = format!("new/{}", groups.len());
                        groups.push(Group::start(groups.len(), members, |id| scope(id, &name)));
                    }
                    Event::Move(from, to) => {
                        for (group, (name, _)) in groups.iter_mut().zip(&plan.groups) {
                            group.relocate(from, to, &scope(to, name));
                        }
                    }
                }
            }
            for tick in second * TICKS_PER_SECOND..(second + 1) * TICKS_PER_SECOND {
                clock.advance(Duration::from_millis(1_000 / TICKS_PER_SECOND - 1));
                groups.iter_mut().for_each(|group| group.first_half(&faults, tick));
                clock.advance(Duration::from_millis(1));
                groups.iter_mut().for_each(|group| group.second_half(&faults, tick));
            }
            engine.refresh();
            rules.read(|rules| report.note(rules, second + 1));
        }
        let now_ms = clock.now().unix.as_millis() as i64;
        (report, survey(&history, now_ms, &Default::default(), None, &[]).unwrap())
    })
}
