//! Advances a cluster second by second, and checks its series and alerts after each.

use crate::alerts::{ExpectedAlert, explains, is_about};
use crate::cluster::Cluster;
use crate::environment::{Environment, Id, Setup};
use crate::episode::Episode;
use crate::monitor::{Monitor, bundles};
use crate::tally::{Exported, series_of};
use crate::truth::{Check, Findings};
use raft::storage::MemStorage;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tachometer::facade::raft::ProbedNode;
use tachometer::rules::AlertState::{Firing, Pending};
use tachometer::{Clock as _, ManualClock, Registry};

/// The time at which a run starts, since the Unix epoch.
pub const EPOCH: Duration = Duration::from_secs(1_700_000_000);

/// How long [`Run::wait_until`] waits. This is enough for the alerts of a fault to resolve, because
/// no rule looks back more than a minute, apart from `RaftLeaderFlapping`.
const WAIT_LIMIT_SECONDS: u64 = 75;

/// Runs `episodes` one after another, and returns the problems that were found. Each of
/// `alerts` must fire at some time.
pub fn simulate<C: Cluster>(setup: Setup, episodes: &[Episode], alerts: &[&str]) -> Findings {
    let (registry, clock) = (Registry::new(), ManualClock::at(EPOCH));
    clock.drive_timers(|| {
        let mut run = Run {
            monitor: Monitor::new(&registry, &clock, /* is_eager */ setup.seed % 10 == 1),
            cluster: C::new(setup, &registry, Environment::new(setup, &clock)),
            clock: clock.clone(),
            episode: Episode::Steady,
            registry: registry.clone(),
            other_group: None,
            is_faulty: false,
            culprit: None,
            is_engine_running: true,
            fired: BTreeSet::new(),
            previous_at: Duration::ZERO,
            next_id: setup.voters + 1,
            terms: VecDeque::new(),
            previous: BTreeMap::new(),
            compared: BTreeSet::new(),
            findings: Findings::default(),
        };
        // Let the cluster elect its first leader.
        run.run_seconds(4);
        for episode in episodes {
            run.play(*episode);
            run.cluster.environment(|environment| environment.load = setup.load);
        }
        // Report any metric that no check looked at. Skip this for a single voter, which has no
        // series about peers.
        for bundle in bundles().iter().filter(|_| setup.voters > 1) {
            let recorded = bundle.series().iter().filter(|series| series.expression().is_none());
            // Only the applications of `served` report requests.
            let recorded = recorded.filter(|series| !series.name().starts_with("request"));
            for series in recorded.filter(|series| !run.compared.contains(series.name())) {
                run.findings.add("never compared", || series.name().to_owned());
            }
        }
        for alert in alerts.iter().filter(|alert| !run.fired.contains(**alert)) {
            run.findings.add(&format!("missing {alert}"), || format!("only {:?}", run.fired));
        }
        run.findings
    })
}

/// A simulation in progress.
pub struct Run<C> {
    pub cluster: C,
    pub registry: Registry,
    /// The only voter of another group, which ticks once per second.
    pub other_group: Option<ProbedNode<MemStorage>>,
    monitor: Monitor,
    clock: ManualClock,
    pub episode: Episode,
    /// Whether a fault is in progress or its alerts have not resolved, so that alerts may fire.
    pub is_faulty: bool,
    /// The only faulty node, if there is one.
    culprit: Option<Id>,
    pub is_engine_running: bool,
    /// The ID of the next node that joins.
    pub next_id: Id,
    /// The terms that had a leader, and when each was first seen.
    terms: VecDeque<(u64, Duration)>,
    /// Each node's series in the previous metrics snapshot.
    previous: BTreeMap<Id, Exported>,
    /// The time of that snapshot.
    previous_at: Duration,
    /// The names of the metrics that have been checked at least once.
    compared: BTreeSet<&'static str>,
    /// The names of the alerts that have fired.
    fired: BTreeSet<String>,
    findings: Findings,
}

impl<C: Cluster> Run<C> {
    /// Continues the current fault until all of `expected` have fired or are overdue, and for at
    /// least 12 s. If there is a `culprit`, all alerts must be diagnosed with that node and cause.
    pub fn await_alerts(&mut self, culprit: Option<(Id, &str)>, mut expected: Vec<ExpectedAlert>) {
        (self.is_faulty, self.culprit) = (true, culprit.map(|(id, _)| id));
        let (episode, mut second) = (self.episode, 0);
        while second < 12 || !expected.is_empty() {
            self.cluster.environment(Environment::disturb);
            self.run_seconds(1);
            second += 1;
            let firing = self.monitor.alerts(Firing);
            expected.retain(|alert| {
                let fires = firing.iter().any(|(name, labels)| alert.matches(name, labels));
                if !fires && second >= alert.seconds {
                    let example = || format!("{episode:?}: no {alert:?}: {firing:?}");
                    self.findings.add(&format!("missing {}", alert.name), example);
                }
                !fires && second < alert.seconds
            });
        }
        self.cluster.environment(Environment::disturb);
        let culprits = self.monitor.diagnoses();
        if culprit.is_some_and(|(id, cause)| culprits != [format!("{id} {cause}")].into()) {
            let firing = self.monitor.alerts(Firing);
            self.findings.add("wrong culprit", || {
                format!("{episode:?} of {culprit:?} names {culprits:?}: {firing:?}")
            });
        }
    }

    /// Ends all faults, and waits until the cluster is stable and no alert is active.
    /// `RaftLeaderFlapping` may remain, because it takes five minutes to resolve.
    pub fn recover(&mut self) {
        self.cluster.environment(|environment| environment.faults.clear());
        self.run_seconds(5);
        self.wait_until("the alerts to resolve", |run| {
            let active = [Pending, Firing].map(|state| run.monitor.alerts(state)).concat();
            active.iter().all(|(name, _)| *name == "RaftLeaderFlapping")
        });
        (self.is_faulty, self.culprit) = (false, None);
    }

    /// Runs until `is_done` returns `true`. A timeout is reported as a problem.
    pub fn wait_until(&mut self, what: &str, mut is_done: impl FnMut(&mut Self) -> bool) {
        for _ in 0..WAIT_LIMIT_SECONDS {
            if is_done(self) {
                return;
            }
            self.run_seconds(1);
        }
        let example = || format!("{:?}: {:?}", self.episode, self.monitor.alerts(Firing));
        self.findings.add(&format!("timed out waiting for {what}"), example);
    }

    /// Runs the cluster, and checks every node's series and the alerts after each second.
    pub fn run_seconds(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.cluster.run_second();
            self.other_group.as_mut().map(ProbedNode::tick);
            let now = self.clock.elapsed();
            if self.is_engine_running {
                self.check_series(now);
            }
            self.monitor.evaluate_rules();
            self.check_for_false_alerts(now);
        }
    }

    /// Takes a metrics snapshot, and compares it with what really happened.
    fn check_series(&mut self, now: Duration) {
        let snapshot = self.monitor.take_snapshot();
        let (exported, nothing) = (series_of(&snapshot), Exported::default());
        for (&id, exported) in &exported {
            self.cluster.check(&mut Check {
                id,
                now,
                previous_at: self.previous_at,
                epoch: EPOCH,
                exported,
                previous: self.previous.get(&id).unwrap_or(&nothing),
                slowest: snapshot.slowest(),
                findings: &mut self.findings,
                compared: &mut self.compared,
            });
        }
        (self.previous, self.previous_at) = (exported, now);
    }

    /// Reports each alert that fires without a reason.
    fn check_for_false_alerts(&mut self, now: Duration) {
        if let Some((_, term, _)) = self.cluster.leader()
            && self.terms.back().is_none_or(|(last, _)| *last < term)
        {
            self.terms.push_back((term, now));
        }
        let changes_within =
            |seconds| self.terms.iter().filter(|(_, at)| (now - *at).as_secs() <= seconds).count();
        for (name, labels) in self.monitor.alerts(Firing) {
            let is_justified = match name {
                // The rule needs more than three changes in five minutes. Allow 30 s of slack.
                "RaftLeaderFlapping" => changes_within(330) > 3,
                _ => {
                    self.is_faulty
                        && explains(self.episode, name)
                        && self.culprit.is_none_or(|culprit| is_about(labels, culprit))
                }
            };
            if !is_justified {
                self.findings.add(&format!("false {name} in {:?}", self.episode), || {
                    format!("at {now:?}, with the culprit {:?}: {labels:?}", self.culprit)
                });
            }
            self.fired.insert(name.to_owned());
        }
    }
}
