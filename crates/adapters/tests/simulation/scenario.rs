//! The episodes of a run, and the alerts that each must and must not fire. An episode is a period
//! of normal operation or of one fault, followed by recovery.

use crate::environment::{Environment, Id, Load, NodeFault, Setup};
use crate::monitor::{Monitor, bundles};
use crate::truth::{Check, Findings, Membership, Tally};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tachometer::rules::AlertState::{Firing, Pending};
use tachometer::{Clock as _, ManualClock, Registry};
use test_support::random::Random;

/// The time at which a run starts, since the Unix epoch.
const EPOCH: Duration = Duration::from_secs(1_700_000_000);

/// How long [`Run::wait_until`] waits. This is enough for the alerts of a fault to resolve, because
/// no rule looks back more than a minute, apart from `RaftLeaderFlapping`.
const WAIT_LIMIT_SECONDS: u64 = 75;

/// A simulated cluster whose nodes use one Raft library.
pub trait Cluster {
    /// Starts the voters from 1 to `setup.voters`.
    fn new(setup: Setup, registry: &Registry, environment: Environment) -> Self;
    /// Calls `change` with the cluster's environment, and returns its result.
    fn environment<T>(&mut self, change: impl FnOnce(&mut Environment) -> T) -> T;
    /// Runs the nodes and their clients for one simulated second.
    fn run_second(&mut self);
    /// Compares the series of the node `check.id` with what really happened to that node.
    fn check(&self, check: &mut Check<'_>);
    /// Returns the running leader with the highest term, that term, and the membership that the
    /// leader has applied.
    fn leader(&self) -> Option<(Id, u64, Membership)>;
    /// Starts a new node, or restarts an existing node whether it is running or not.
    fn start(&mut self, id: Id);
    fn stop(&mut self, id: Id);
    /// Stops a node and unregisters its series.
    fn retire(&mut self, id: Id);
    /// Asks the leader to change to `membership`. The request may be lost.
    fn propose_membership(&mut self, membership: &Membership);
    fn transfer_leadership(&mut self, to: Id);
    fn request_snapshot(&mut self, id: Id);
    /// Stops or resumes the timers of all nodes.
    fn set_idle(&mut self, is_idle: bool);
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Episode {
    // Healthy: no alert may fire.
    Steady,
    /// Runs for this many seconds without metrics snapshots, which is much faster to simulate.
    Unobserved(u64),
    SlowFollower,
    OccasionalLoss,
    ShortOutage,
    /// The disks of all nodes hang for a second, which delays a few writes.
    DiskStall,
    /// There is no load, and the nodes' timers stop, so no heartbeats are sent.
    Idle,
    RestartFollower,
    RestartLeader,
    TransferLeadership,
    RequestSnapshot,
    ReplaceMember,
    // Faults.
    FollowerDown,
    FollowerIsolated,
    FollowerCannotReceive,
    LeaderDown,
    LeaderIsolated,
    QuorumLost,
    MemberNeverStarts,
    HeavyLoss,
    SlowDisks,
    HungDisk,
    HungApply,
    /// Leadership changes five times in half a minute.
    Flapping,
}

/// Generates the setup and the episodes of a random run.
pub fn random(seed: u64) -> (Setup, Vec<Episode>) {
    use Episode::*;
    fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
        choices[random.below(choices.len() as u64) as usize]
    }
    // Invert the seed, so that these draws differ from those of the run's `Environment`.
    let random = &mut Random::new(!seed);
    let setup = Setup {
        seed,
        voters: pick(random, &[1, 3, 3, 3, 3, 3, 5, 5]),
        load: pick(random, &[Load::None, Load::Light, Load::Light, Load::Heavy, Load::Reads]),
        compacts: pick(random, &[true, true, false]),
        writes_in_background: pick(random, &[true, false]),
        checks_quorum: pick(random, &[true, false]),
    };
    let healthy = [
        Steady,
        Idle,
        RestartLeader,
        SlowFollower,
        OccasionalLoss,
        ShortOutage,
        RestartFollower,
        TransferLeadership,
        RequestSnapshot,
        ReplaceMember,
    ];
    let faults = [
        HungDisk,
        HungApply,
        SlowDisks,
        FollowerDown,
        FollowerIsolated,
        LeaderDown,
        LeaderIsolated,
        QuorumLost,
        MemberNeverStarts,
        HeavyLoss,
        Flapping,
    ];
    // Only the first three episodes of each list work with a single voter.
    let (healthy, faults) =
        if setup.voters == 1 { (&healthy[..3], &faults[..3]) } else { (&healthy[..], &faults[..]) };
    (setup, [healthy, healthy, faults, healthy].map(|choices| pick(random, choices)).into())
}

/// Runs `episodes` one after another, and returns the problems that were found.
pub fn simulate<C: Cluster>(setup: Setup, episodes: &[Episode]) -> Findings {
    let (registry, clock) = (Registry::new(), ManualClock::at(EPOCH));
    clock.drive_timers(|| {
        let mut run = Run {
            monitor: Monitor::new(&registry, &clock),
            cluster: C::new(setup, &registry, Environment::new(setup, &clock)),
            clock: clock.clone(),
            episode: Episode::Steady,
            is_faulty: false,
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
            for series in recorded.filter(|series| !run.compared.contains(series.name())) {
                run.findings.add("never compared", || series.name().to_owned());
            }
        }
        run.findings
    })
}

/// An alert that must fire during a fault.
struct ExpectedAlert<'a> {
    /// The alert may have any of these names.
    names: &'a [&'a str],
    /// The alert must have all of these labels.
    labels: Vec<(&'a str, String)>,
    /// The deadline, counted from the start of the fault.
    seconds: u64,
}

/// Expects one of the alerts `names`, with `label` set to the node `id`, within `seconds`.
fn expect<'a>(names: &'a [&'a str], label: &'a str, id: Id, seconds: u64) -> ExpectedAlert<'a> {
    ExpectedAlert { names, labels: vec![(label, id.to_string())], seconds }
}

/// A simulation in progress.
struct Run<C> {
    cluster: C,
    monitor: Monitor,
    clock: ManualClock,
    episode: Episode,
    /// Whether a fault is in progress or its alerts have not resolved, so that alerts may fire.
    is_faulty: bool,
    /// The ID of the next node that joins.
    next_id: Id,
    /// The terms that had a leader, and when each was first seen.
    terms: VecDeque<(u64, Duration)>,
    /// Each node's series in the previous metrics snapshot.
    previous: BTreeMap<Id, Tally>,
    /// The names of the metrics that have been checked at least once.
    compared: BTreeSet<&'static str>,
    findings: Findings,
}

impl<C: Cluster> Run<C> {
    /// Runs one episode, and then lets the cluster recover.
    fn play(&mut self, episode: Episode) {
        use Episode::*;
        self.episode = episode;
        self.wait_until("a leader", |run| run.cluster.leader().is_some());
        let Some((leader, _, members)) = self.cluster.leader() else { return };
        let followers: Vec<Id> = members.keys().copied().filter(|id| *id != leader).collect();
        // One random number makes two choices. Its remainder picks `follower`, and its bit 20 makes
        // `any_node` either the leader or that follower.
        let draw = self.cluster.environment(|environment| environment.random.next() >> 8) as usize;
        let follower = followers.get(draw % followers.len().max(1)).copied().unwrap_or(leader);
        let any_node = if draw & 1 << 20 == 0 { leader } else { follower };
        let silent = |id, seconds| expect(&["RaftFollowerSilent"], "follower", id, seconds);
        match episode {
            Steady => self.run_seconds(10),
            Unobserved(seconds) => {
                for _ in 0..seconds {
                    self.cluster.run_second();
                }
                self.previous.clear();
            }
            SlowFollower => self.inject_for(follower, NodeFault::SlowLink, 20),
            OccasionalLoss => self.inject_for(any_node, NodeFault::Lossy(5), 20),
            ShortOutage => self.inject_for(follower, NodeFault::Isolated, 1),
            DiskStall => {
                for id in members.keys() {
                    self.inject(*id, NodeFault::HungDisk);
                }
                self.run_seconds(1);
            }
            Idle => {
                self.set_load(Load::None);
                self.run_seconds(2);
                self.cluster.set_idle(true);
                self.run_seconds(20);
                self.cluster.set_idle(false);
            }
            RestartFollower => self.cluster.start(follower),
            RestartLeader => self.cluster.start(leader),
            TransferLeadership => self.cluster.transfer_leadership(follower),
            RequestSnapshot => {
                self.cluster.request_snapshot(follower);
                self.run_seconds(6);
            }
            ReplaceMember => {
                let (mut members, new) = (members, self.new_id());
                self.cluster.start(new);
                // Add a learner, swap its role with that of a voter, and remove the former voter.
                self.reconfigure(&mut members, &[(new, Some(false))]);
                self.run_seconds(6);
                self.reconfigure(&mut members, &[(new, Some(true)), (follower, Some(false))]);
                self.run_seconds(3);
                self.reconfigure(&mut members, &[(follower, None)]);
                self.cluster.retire(follower);
            }
            FollowerDown => {
                self.cluster.stop(follower);
                let mut expected = vec![silent(follower, 10)];
                if self.cluster.environment(|environment| environment.load != Load::None) {
                    expected.push(expect(&["RaftFollowerLag"], "follower", follower, 13));
                }
                self.await_alerts(Some((follower, "down")), expected);
                self.cluster.start(follower);
            }
            LeaderDown => {
                self.cluster.stop(leader);
                self.await_alerts(Some((leader, "down")), vec![silent(leader, 15)]);
                self.cluster.start(leader);
            }
            FollowerIsolated => {
                self.inject(follower, NodeFault::Isolated);
                // After losing an election to a longer log, openraft waits up to 5.4 s before it
                // campaigns. The alert needs 5 s more.
                let leaderless = expect(&["RaftNodeIsolated"], "replica", follower, 11);
                self.await_alerts(
                    Some((follower, "network")),
                    vec![silent(follower, 10), leaderless],
                );
            }
            FollowerCannotReceive => {
                self.inject(follower, NodeFault::CannotReceive);
                self.await_alerts(Some((follower, "network")), vec![silent(follower, 10)]);
            }
            LeaderIsolated => {
                self.inject(leader, NodeFault::Isolated);
                let on_leader = expect(&["RaftNodeIsolated"], "replica", leader, 10);
                self.await_alerts(Some((leader, "network")), vec![on_leader, silent(leader, 15)]);
            }
            QuorumLost => {
                let stopped = &followers[..followers.len() / 2 + 1];
                for id in stopped {
                    self.cluster.stop(*id);
                }
                self.await_alerts(None, vec![expect(&["RaftNoQuorum"], "replica", leader, 10)]);
                for id in stopped {
                    self.cluster.start(*id);
                }
            }
            MemberNeverStarts => {
                // Add a node that is not running, first as a learner and then as a voter.
                let (mut members, new) = (members, self.new_id());
                self.is_faulty = true;
                self.reconfigure(&mut members, &[(new, Some(false))]);
                self.reconfigure(&mut members, &[(new, Some(true))]);
                self.await_alerts(Some((new, "unknown")), vec![silent(new, 10)]);
                self.reconfigure(&mut members, &[(new, None)]);
            }
            HeavyLoss => {
                self.inject(follower, NodeFault::Lossy(400));
                self.await_alerts(
                    Some((follower, "network")),
                    vec![expect(&["RaftRpcErrors"], "peer", follower, 60)],
                );
            }
            SlowDisks => {
                self.set_load(Load::Light);
                for id in members.keys() {
                    self.inject(*id, NodeFault::SlowDisk);
                }
                // Slow disks can also cause a leader change, so the alert may fire on any node.
                let expected = [
                    (&["RaftCommitLatencyHigh"], 50),
                    (&["RaftWritesSlow"], 40),
                    (&["RaftDiskSlow"], 30),
                ]
                .map(|(names, seconds)| ExpectedAlert {
                    names,
                    labels: Vec::new(),
                    seconds,
                });
                self.await_alerts(None, expected.into());
            }
            HungDisk | HungApply => {
                let (node_fault, operation, cause) = if episode == HungDisk {
                    (NodeFault::HungDisk, "log_write", "disk")
                } else {
                    (NodeFault::HungApply, "apply", "state_machine")
                };
                self.set_load(Load::Light);
                self.inject(any_node, node_fault);
                let mut stalled = expect(&["RaftOperationStalled"], "replica", any_node, 5);
                stalled.labels.push(("operation", operation.to_owned()));
                let mut expected = vec![stalled];
                if followers.is_empty() || (episode == HungApply && any_node == leader) {
                    expected.push(expect(&["RaftWritesFailing"], "replica", leader, 16));
                }
                self.await_alerts(Some((any_node, cause)), expected);
            }
            Flapping => self.flap(),
        }
        self.recover();
    }

    fn new_id(&mut self) -> Id {
        self.next_id += 1;
        self.next_id - 1
    }

    fn set_load(&mut self, load: Load) {
        self.cluster.environment(|environment| environment.load = load);
    }

    fn inject(&mut self, id: Id, node_fault: NodeFault) {
        self.cluster.environment(|environment| environment.faults.insert(id, node_fault));
    }

    fn inject_for(&mut self, id: Id, node_fault: NodeFault, seconds: u64) {
        self.inject(id, node_fault);
        self.run_seconds(seconds);
    }

    /// Gives members new roles in one change, and waits until the leader has applied it. A role is
    /// `Some(true)` for a voter, `Some(false)` for a learner, or `None` to remove the member.
    fn reconfigure(&mut self, members: &mut Membership, roles: &[(Id, Option<bool>)]) {
        for (id, role) in roles {
            members.remove(id);
            members.extend(role.map(|is_voter| (*id, is_voter)));
        }
        self.wait_until("a membership change", |run| {
            let is_done = run.cluster.leader().is_some_and(|(.., applied)| applied == *members);
            if !is_done {
                run.cluster.propose_membership(members);
            }
            is_done
        });
    }

    /// Transfers leadership five times, and expects `RaftLeaderFlapping`.
    fn flap(&mut self) {
        self.is_faulty = true;
        for _ in 0..5 {
            self.wait_until("a leader", |run| run.cluster.leader().is_some());
            let Some((leader, _, members)) = self.cluster.leader() else { return };
            self.cluster.transfer_leadership(members.into_keys().find(|id| *id != leader).unwrap());
            self.run_seconds(6);
        }
        self.await_alerts(
            None,
            vec![ExpectedAlert { names: &["RaftLeaderFlapping"], labels: Vec::new(), seconds: 1 }],
        );
    }

    /// Continues the current fault until all of `expected` have fired or are overdue, and for at
    /// least 12 s. If there is a `culprit`, all alerts must be diagnosed with that node and cause.
    fn await_alerts(&mut self, culprit: Option<(Id, &str)>, mut expected: Vec<ExpectedAlert<'_>>) {
        self.is_faulty = true;
        let (episode, mut second) = (self.episode, 0);
        while second < 12 || !expected.is_empty() {
            self.cluster.environment(Environment::disturb);
            self.run_seconds(1);
            second += 1;
            let firing = self.monitor.alerts(Firing);
            expected.retain(|ExpectedAlert { names, labels, seconds }| {
                let fires = firing.iter().any(|(name, alert_labels)| {
                    names.contains(name)
                        && labels
                            .iter()
                            .all(|(label, value)| alert_labels.get(label) == Some(value))
                });
                if !fires && second >= *seconds {
                    let example = || {
                        format!(
                            "{episode:?}: no {names:?} {labels:?} within {seconds} s: {firing:?}"
                        )
                    };
                    self.findings.add(&format!("missing {}", names[0]), example);
                }
                !fires && second < *seconds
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
    fn recover(&mut self) {
        self.cluster.environment(|environment| environment.faults.clear());
        self.run_seconds(5);
        self.wait_until("the alerts to resolve", |run| {
            let active = [Pending, Firing].map(|state| run.monitor.alerts(state)).concat();
            active.iter().all(|(name, _)| *name == "RaftLeaderFlapping")
        });
        self.is_faulty = false;
    }

    /// Runs until `is_done` returns `true`. A timeout is reported as a problem.
    fn wait_until(&mut self, what: &str, mut is_done: impl FnMut(&mut Self) -> bool) {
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
    fn run_seconds(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.cluster.run_second();
            let (exported, now) = (self.monitor.observe(), self.clock.elapsed());
            for (&id, exported) in &exported {
                let (findings, compared) = (&mut self.findings, &mut self.compared);
                let previous = self.previous.get(&id).unwrap_or(exported);
                self.cluster.check(&mut Check {
                    id,
                    now,
                    epoch: EPOCH,
                    exported,
                    previous,
                    findings,
                    compared,
                });
            }
            self.previous = exported;
            self.check_for_false_alerts(now);
        }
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
                // Clients do not notice the loss of one follower, so it must not page.
                _ if labels.get("severity") == Some("critical") => {
                    use Episode::*;
                    self.is_faulty
                        && !matches!(
                            self.episode,
                            FollowerDown
                                | FollowerIsolated
                                | FollowerCannotReceive
                                | MemberNeverStarts
                        )
                }
                _ => self.is_faulty,
            };
            if !is_justified {
                self.findings.add(&format!("false {name}"), || {
                    format!("at {now:?} in {:?}: {labels:?}", self.episode)
                });
            }
        }
    }
}
