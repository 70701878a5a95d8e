//! What the visible replicas and processes say about themselves and about each other.
//! [`queries`] fills it in. Durations are in seconds.

pub(crate) mod queries;

use crate::Samples;
use crate::interval::Interval;
use crate::roster::{Relays, Roster, id_of, values};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use tachometer_catalogue::hotstuff2::Conduct;
use tachometer_catalogue::thresholds::{Latencies, PEER_RATIO};
use tachometer_query::Labels;
use tachometer_support::late;

/// The conditions that can keep a replica from responding to a leader, even over a good link.
const SILENCING: [&str; 7] =
    ["no_quorum", "failed", "stopped", "idle", "loop_stalled", "log_stalled", "apply_stalled"];
/// The conditions that can make a replica respond late.
const SLOWING: [&str; 4] = ["log_slow", "apply_slow", "log_stalled", "apply_stalled"];

/// A follower counts as silent once it has not responded for this many seconds. So does a Raft loop
/// that has not run for as long.
pub(crate) const SILENCE: f64 = 3.0;
/// An absence of the quorum for more seconds than this is too long to be an ordinary election.
pub(crate) const LONG_ABSENCE: f64 = 10.0;
/// The seconds after which a stuck node shows it in its own series.
pub(crate) const TIME_TO_SHOW: f64 = 2.0;
/// An append or apply explains a slow write if it takes at least this share of the write's
/// duration.
const STALL_SHARE: f64 = 0.5;

/// One replica whose series are visible. A value is 0 if it is negligible or unknown.
#[derive(Debug, Default)]
pub(crate) struct Replica {
    pub id: String,
    /// The `instance` label, or an empty string.
    pub instance: String,
    /// The values of [`Roster::cluster_labels`].
    pub cluster: Vec<String>,
    /// An index into [`Evidence::groups`].
    pub group: usize,
    /// The values of [`Roster::group_labels`].
    pub group_key: Vec<String>,
    /// The age of the replica's newest sample. [`Evidence::age`] adds the delay of a relaying
    /// fleet.
    pub sample_age: f64,
    /// The replica's view of its BFT chain, or `None` for a Raft replica.
    pub chain: Option<Box<ChainStatus>>,
    /// The node's groups, counted by condition. It is set only if this "replica" is a node's
    /// remainder: the series that all groups on that node share.
    pub counts: Option<Box<Counts>>,
    /// The name of the replica's group, if the replica normally shares its node's series and has
    /// been promoted to series of its own.
    pub promoted: Option<String>,
    pub is_stopped: bool,
    /// If the replica is stopped, whether its node still runs in another group.
    pub runs_elsewhere: bool,
    /// How often the replica was seen to stop in the last minute.
    pub stops: f64,
    /// Whether the replica has started in the last seconds, in a process that was already running.
    pub has_started_late: bool,
    /// Whether the replica waits to be added to its group, or has been removed.
    pub is_non_member: bool,
    pub voters: f64,
    /// The value of `raft_failure_cause`.
    pub failure: u8,
    pub is_serving: bool,
    pub quorum_absent: f64,
    /// The IDs of the members that the replica knows. They are read only if it has no quorum, or if
    /// it stands for the series that a node's groups share.
    pub members: BTreeSet<String>,
    /// The ID of the leader that the replica follows.
    pub leader: Option<f64>,
    pub term: f64,
    /// Whether the replica does not run, and its term is 0, or NaN because it has not reported its role.
    pub has_no_term: bool,
    /// Whether the replica's term and its last log index are both known to be 0.
    pub is_empty: bool,
    /// The changes of leader in the last minute, and whether there was one in the last seconds.
    pub leader_changes: f64,
    pub has_new_leader: bool,
    /// The share of the replica's append-entries requests that failed in the last minute, for the
    /// follower with the highest share.
    pub lost_appends: f64,
    /// The number of elections that the replica has begun in the last minute.
    pub elections: f64,
    /// The peers that have recently answered the replica's requests for votes.
    pub reaches: BTreeSet<String>,
    /// Whether the replica has recently received entries or heartbeats.
    pub hears_leader: bool,
    /// Whether the replica is a learner. A learner has no election timeout, so it follows a dead
    /// leader until there is another.
    pub is_learner: bool,
    /// The age of the oldest operation in progress, by kind.
    pub stalled: BTreeMap<String, f64>,
    /// For how many seconds the replica's loop has not run, although it should have.
    pub loop_stalled: f64,
    /// For how many seconds the replica's loop has not run, if it reports that. The loop may just
    /// be idle.
    pub loop_silence: Option<f64>,
    /// The longest `loop_silence` in the replica's last samples.
    pub recent_silence: f64,
    /// Whether one of the replica's last samples showed that its loop was stalled or blocked.
    pub was_stalled: bool,
    pub has_ready_loop: bool,
    /// Whether the replica has a separate counter for the slow turns of its loop that both append
    /// and apply. If a `Ready` loop has none, its slow appends and applies may include each other's
    /// time.
    pub counts_slow_turns: bool,
    /// The mean duration of the loop's slow turns that both append and apply, however rare they
    /// are. `slow_turn_share` is the share of the time that those turns fill.
    pub slow_turn: f64,
    pub slow_turn_share: f64,
    pub appends: Operations,
    pub applies: Operations,
    pub batches: Batches,
    /// Whether the replica appends or applies entries without timing that work. Slow storage then
    /// cannot be ruled out.
    pub has_unseen_work: bool,
    /// The number of Raft snapshots that the replica has failed to send in the last minute.
    pub failed_snapshots: f64,
    /// The followers by ID. Empty unless the replica is a leader.
    pub followers: BTreeMap<String, Follower>,
    /// Whether the replica's round trips to its followers have been slow ever since it started.
    pub has_only_slow_links: bool,
    pub commits_per_second: f64,
    pub median_commit: f64,
    pub writes: Requests,
    pub reads: Requests,
    /// The share of the application's recent writes or reads that failed, whichever is larger.
    pub failed_requests: f64,
    /// How late the application's requests are, in seconds. This is their 95th percentile if that
    /// exceeds the limit, or else a lower bound on the age of the requests that hang.
    pub late_requests: f64,
    /// The rate at which overdue requests pile up, if that is several times the rate at which the
    /// replica has lately served requests.
    pub surge: f64,
    /// The seconds per second that the slowest recent writes spent in each stage.
    pub slow_stages: BTreeMap<String, f64>,
}

/// The recent appends or applies of a replica.
#[derive(Debug, Default)]
pub(crate) struct Operations {
    /// The 99th percentile of the durations, or 0 unless it exceeds its limit because of more than
    /// a single operation.
    pub slow: f64,
    pub median: f64,
    /// The median duration, or 0 if it may be chance. It is trusted if it comes from many
    /// operations, or was already noticeable in the window before.
    pub steady_median: f64,
    /// The duration of the longest operation, however rare, if it is long enough to make a write
    /// slow.
    pub longest: f64,
    /// Whether a pause of the process, rather than slow storage, may explain the long operations.
    pub is_interrupted: bool,
    /// The share of the time spent in these operations. An operation's whole duration is counted
    /// when it ends, so just after a [stall](Replica::stall) this overstates the load.
    pub share: f64,
}

/// The load on a replica's state machine. It is read only if some replica has long applies.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    /// Whether the 99th percentile of the batches' durations exceeds its limit.
    pub are_slow: bool,
    /// Whether applying the batches fills much of the time.
    pub are_busy: bool,
    /// The entries that the replica applies. They are read only if its batches are slow or busy.
    pub entries: Work,
    /// The writes per second that succeed on this replica, and those that fail.
    pub writes: f64,
    pub failed_writes: f64,
    /// The baseline for `entries` and `writes`: their values in the most recent minute that had no
    /// slow batch. They are 0 if there was no such minute lately.
    pub earlier_entries: Work,
    pub earlier_writes: f64,
}

/// How many entries or writes a state machine applies per second, and the time that each takes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Work {
    pub rate: f64,
    pub time_each: f64,
}

/// The recent writes or reads of a replica.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// The 99th percentile of the durations, or 0 unless it exceeds its limit because of more than
    /// a single delay.
    pub slow: f64,
    /// The median duration, which is read only for writes.
    pub median: f64,
    pub error_share: f64,
    /// The seconds per second that all successful requests together spent in each stage.
    pub stages: BTreeMap<String, f64>,
}

/// A leader's view of one follower.
#[derive(Debug, Default)]
pub(crate) struct Follower {
    pub silence: f64,
    pub lag: f64,
    pub round_trip: f64,
    /// The fastest round trip of the last half minute.
    pub steady_round_trip: f64,
    /// The median round trip of the last half minute.
    pub usual_round_trip: f64,
    /// Whether round trips were already slow one sample ago.
    pub was_slow: bool,
    /// The share of the latest requests that failed.
    pub error_share: f64,
    /// The share of the requests of the last 45 s that failed.
    pub usual_error_share: f64,
    pub needs_snapshot: bool,
    pub quorum_wait: f64,
}

/// What one node sees of its BFT chain. Times are in seconds, and powers are shares of the total.
#[derive(Debug, Default)]
pub(crate) struct ChainStatus {
    pub own: Conduct,
    /// Whether the node had voting power, and has lost it.
    pub has_lost_power: bool,
    /// The age of the last commit if the next is overdue, and 0 if the node is known to commit.
    pub stalled: Option<f64>,
    /// The highest block height that the node has recently committed, once it has committed any.
    pub height: Option<f64>,
    /// The node's committed height one `BEHIND_WINDOW` ago, unless that was higher than now. A peer
    /// that is still well below this height counts as behind.
    pub earlier_height: Option<f64>,
    pub spare_power: Option<f64>,
    /// The share of the voting power that the node has heard from in a view that has just failed.
    pub heard_power: Option<f64>,
    pub powers: BTreeMap<String, f64>,
    /// The validators that miss their duties.
    pub absent: BTreeMap<String, Conduct>,
    /// A kind of recent misbehaviour, by validator.
    pub misbehaviors: BTreeMap<String, String>,
    /// The kind of a safety violation that the node has seen since it started.
    pub violation: Option<String>,
    /// The node's median round trip to its nearest peer, if even that is slow.
    pub slow_round_trip: Option<f64>,
    /// The share of the node's storage that is in use, if that is nearly all.
    pub full_storage: Option<f64>,
}

impl ChainStatus {
    pub fn stalled_for(&self) -> Option<f64> {
        self.stalled.filter(|age| *age > 0.0)
    }

    /// Whether the node hears at most a third of the voting power. Its reports of absent validators
    /// are then not trusted.
    pub fn is_cut_off(&self) -> bool {
        self.heard_power.is_some_and(|power| power <= 1.0 / 3.0)
    }

    /// Whether this node sees no votes of the validator `name`.
    pub fn misses_votes_of(&self, name: &str) -> bool {
        self.absent.get(name).is_some_and(|conduct| *conduct >= Conduct::DoesNotVote)
    }
}

/// How many of a node's groups are in each condition. It is read from the node's remainder, the
/// series that its groups share. A count of 0 may have no entry.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub by_condition: BTreeMap<String, f64>,
    /// The number of groups that the node serves as leader, by the ID of each of their members.
    pub served: BTreeMap<String, f64>,
    /// The number of groups that the node leads, by the ID of a follower that is silent in them.
    pub awaiting: BTreeMap<String, f64>,
    /// The number of the node's groups that no visible leader serves.
    pub unserved: f64,
    pub shares: f64,
}

impl Counts {
    /// Returns the largest count among the `conditions`.
    pub fn most(&self, conditions: &[&str]) -> f64 {
        conditions.iter().filter_map(|it| self.by_condition.get(*it).copied()).fold(0.0, f64::max)
    }

    /// Whether a group of this node has no leader that is known to serve it.
    pub fn lacks_leader(&self) -> bool {
        self.unserved > 0.0 || self.has_leader_without_service()
    }

    /// Whether this node leads a group that it is not known to serve.
    pub fn has_leader_without_service(&self) -> bool {
        self.most(&["leading"]) > self.most(&["serving"])
    }

    /// Whether the node `id` is a member of some group that this node serves, and is silent in
    /// none.
    pub fn hears(&self, id: &str) -> bool {
        self.served.contains_key(id) && !self.awaiting.contains_key(id)
    }

    /// Whether one of this node's replicas is in a condition that could explain what a leader has
    /// `seen`. The counts do not say which replica that is.
    pub fn may_hide_fault(&self, seen: &Follower) -> bool {
        self.most(if seen.is_silent() { &SILENCING } else { &SLOWING }) > 0.0
    }
}

/// How the last scrape of a process failed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum ScrapeFailure {
    Refused,
    /// The process accepted the connection, but did not respond.
    NoResponse,
    Other,
}

/// A process.
#[derive(Debug, Default)]
pub(crate) struct Process {
    /// The Raft IDs that the process had at its last successful scrape.
    pub ids: BTreeSet<String>,
    /// The values of [`Roster::cluster_labels`], as far as they are known.
    pub cluster: Vec<String>,
    /// Its `instance` label, which is empty for the local process.
    pub instance: String,
    /// If the process cannot be scraped, the groups that it had, as far as they are known. Each is
    /// given by its values of [`Roster::group_labels`].
    pub groups: HashSet<Vec<String>>,
    /// Whether the process's groups shared their series. Those series name no group, so it may have
    /// had a replica of any.
    pub had_remainder: bool,
    /// If the process cannot be scraped, a rank that is higher the more recent its last successful
    /// scrape was.
    pub recency: u8,
    /// The seconds from the process's start to its newest sample. The two times come from different
    /// clocks, so this can be negative.
    pub uptime: Option<f64>,
    pub failure: Option<ScrapeFailure>,
    /// Whether the process can be scraped, but no longer has the series of its Raft node.
    pub lacks_node: bool,
    /// Whether the process was down or has restarted in the last seconds.
    pub was_down: bool,
    /// Whether several of the process's last scrapes failed.
    pub was_unscraped: bool,
    /// How often the process has restarted in the last two minutes.
    pub restarts: f64,
    /// The seconds since a fleet, tachometer's own scraper, last scraped the process.
    pub age: f64,
    /// The age of the sample from which `age` was read.
    pub sample_age: f64,
    /// The share of the last seconds during which the process did not run.
    pub paused: f64,
    /// The share of the last minute during which the process did not run. This exceeds 1 after a
    /// pause that began earlier.
    pub paused_in_minute: f64,
    /// The seconds per second for which the process's threads ran (`cpu`), waited for a CPU
    /// (`cpu_wait`), and were held back by their CPU quota (`throttled`).
    pub cpu: f64,
    pub cpu_wait: f64,
    pub throttled: f64,
    pub cpu_wait_in_minute: f64,
    /// An upper bound on the seconds for which the process was paused in the last minute. It
    /// includes the pauses before its first sample.
    pub most_paused: f64,
}

#[derive(Debug)]
pub(crate) struct Evidence {
    pub limits: Latencies,
    /// The scrape interval. A long one stretches the windows of all queries, so "the last minute"
    /// in the evidence can then mean several minutes.
    pub interval: Interval,
    /// The replicas of the groups that have alerts, and possibly others.
    pub replicas: Vec<Replica>,
    /// The indices of the replicas in each group.
    pub groups: Vec<Vec<usize>>,
    /// The processes of Raft nodes by their instance and cluster.
    pub processes: BTreeMap<(String, Vec<String>), Process>,
    /// A fleet's targets that cannot be scraped and have no known Raft ID.
    pub unidentified: BTreeMap<String, ScrapeFailure>,
    pub roster: Arc<Roster>,
    pub relays: Relays,
    /// The index of each replica, by the values of [`Roster::replica_labels`]. The first replica of
    /// a group also stands for labels that name the group but no replica.
    by_labels: HashMap<Vec<String>, usize>,
}

pub(crate) fn label(labels: &Labels, name: &str) -> String {
    labels.get(name).unwrap_or_default().to_owned()
}

/// Returns the key with the largest value, if that is at least half of the sum.
pub(crate) fn dominant<'a>(
    values: impl Iterator<Item = (&'a String, &'a f64)> + Clone,
) -> Option<&'a str> {
    let sum: f64 = values.clone().map(|(_, value)| value).sum();
    let (key, largest) = values.max_by(|a, b| a.1.total_cmp(b.1))?;
    (*largest > 0.0 && *largest >= sum / 2.0).then_some(key)
}

/// Returns the mean of `values`, unless there are none.
pub(crate) fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (count, sum) = values.fold((0.0, 0.0), |(count, sum), value| (count + 1.0, sum + value));
    (count > 0.0).then(|| sum / count)
}

/// Whether two lists of label values are equal where both have a value.
fn may_be_equal(a: &[String], b: &[String]) -> bool {
    a.iter().zip(b).all(|(a, b)| a.is_empty() || b.is_empty() || a == b)
}

impl Process {
    pub fn keeps_restarting(&self) -> bool {
        self.restarts > 1.0
    }

    /// Whether the process's node is missing: the process cannot be scraped, or no longer exports
    /// the node's series.
    pub fn is_absent(&self) -> bool {
        self.failure.is_some() || self.lacks_node
    }

    /// Whether this process may have had a replica in the group of `peer`.
    pub fn may_know(&self, peer: &Replica) -> bool {
        // Any group matches if the process's groups are unknown. If they shared their series
        // (`had_remainder`), so does any group that `peer` has promoted from such shared series.
        let may_be_any = self.groups.is_empty() || (self.had_remainder && peer.promoted.is_some());
        may_be_equal(&self.cluster, &peer.cluster)
            && (may_be_any || self.groups.contains(&peer.group_key))
    }
}

impl Follower {
    pub fn is_silent(&self) -> bool {
        self.silence > SILENCE
    }
}

impl Replica {
    /// Whether this replica's loop has lately stopped running while that of `leader` ran on. If
    /// both loops were silent, the group was merely idle.
    pub fn was_stuck(&self, leader: &Replica) -> bool {
        self.was_stalled || self.recent_silence > leader.recent_silence + SILENCE
    }

    /// Returns `log_write` or `apply` if one such operation took unusually long, and long enough to
    /// account for this replica's slow or failed writes.
    pub fn stall(&self) -> Option<&'static str> {
        let least = if self.writes.slow > 0.0 {
            SILENCE.min(STALL_SHARE * self.writes.slow)
        } else {
            SILENCE
        };
        let all = [("log_write", &self.appends), ("apply", &self.applies)].into_iter();
        let stalls = all.filter(|(_, it)| it.longest > least.max(PEER_RATIO * it.median));
        stalls.max_by(|a, b| a.1.longest.total_cmp(&b.1.longest)).map(|(stage, _)| stage)
    }

    /// Whether this Raft replica is registered, and has not run since.
    pub fn never_started(&self) -> bool {
        self.has_no_term && self.stops == 0.0 && self.chain.is_none()
    }

    pub fn has_slow_applies(&self) -> bool {
        self.applies.slow > 0.0 || self.stalled.contains_key("apply")
    }

    pub fn follows(&self, id: &str) -> bool {
        self.leader.is_some() && self.leader == id.parse().ok()
    }
}

impl Evidence {
    pub fn new(roster: Arc<Roster>, relays: Relays, limits: Latencies) -> Evidence {
        let (replicas, groups, processes, unidentified, by_labels) = Default::default();
        let mut evidence = Evidence {
            limits,
            interval: Interval::default(),
            replicas,
            groups,
            processes,
            unidentified,
            roster,
            relays,
            by_labels,
        };
        for labels in &Arc::clone(&evidence.roster).processes {
            evidence.add_process(labels);
        }
        evidence
    }

    fn index_of(&self, labels: &Labels) -> Option<usize> {
        self.by_labels.get(&values::<String>(labels, &self.roster.replica_labels)).copied()
    }

    /// Returns the replica that a series or an alert comes from.
    pub fn replica_of(&self, labels: &Labels) -> Option<&Replica> {
        self.index_of(labels).map(|index| &self.replicas[index])
    }

    pub fn replica_mut(&mut self, labels: &Labels) -> Option<&mut Replica> {
        self.index_of(labels).map(|index| &mut self.replicas[index])
    }

    /// Returns the replicas of a group.
    pub fn members(&self, group: usize) -> impl Iterator<Item = &Replica> + Clone {
        self.groups[group].iter().map(|index| &self.replicas[*index])
    }

    /// Whether a group has run, and all of its replicas have stopped once and without an error, while
    /// some of their nodes run other groups. The other nodes are down.
    pub fn is_removed(&self, group: usize) -> bool {
        self.members(group).all(|it| it.is_stopped && it.failure == 0 && it.stops <= 1.0)
            && self.members(group).any(|it| it.runs_elsewhere && !it.never_started())
    }

    /// Returns the age of a replica's series in seconds.
    pub fn age(&self, replica: &Replica) -> f64 {
        match self.process_of(replica) {
            // The series came through a fleet, tachometer's own scraper, which reported how old
            // they were when it passed them on. Add the time that has gone by since then.
            Some(process) if process.sample_age == replica.sample_age => {
                replica.sample_age + process.age
            }
            // A fleet's history stores the series at the time of the scrape, and later repeats them
            // with newer times. So take the larger age.
            Some(process) if process.age >= late::RECENT.as_secs_f64() => {
                replica.sample_age.max(process.age)
            }
            _ => replica.sample_age,
        }
    }

    /// Whether the last scrape of a replica's process failed.
    pub fn is_unscraped(&self, replica: &Replica) -> bool {
        self.process_of(replica).is_some_and(|process| process.failure.is_some())
    }

    pub fn process_of(&self, replica: &Replica) -> Option<&Process> {
        self.processes.get(&(replica.instance.clone(), replica.cluster.clone()))
    }

    /// Returns the keys of the processes that have this `instance`, and whose cluster agrees with
    /// `labels`. Without `labels`, any cluster matches. That suits a fleet's series about its
    /// scrape targets, whose names are unique.
    pub fn processes_at(
        &self,
        instance: &str,
        labels: Option<&Labels>,
    ) -> Vec<(String, Vec<String>)> {
        let cluster: Vec<String> = labels.map(|it| self.roster.cluster_of(it)).unwrap_or_default();
        let keys = self.processes.range((instance.to_owned(), Vec::new())..).map(|(key, _)| key);
        let named = keys.take_while(|(name, _)| name == instance);
        named.filter(|(_, own)| may_be_equal(own, &cluster)).cloned().collect()
    }

    /// Records that the process which exports the series with these `labels` has the Raft ID in
    /// them. Adds the process if it is new, and returns it.
    pub fn add_process(&mut self, labels: &Labels) -> &mut Process {
        let instance = self.relays.process(labels).unwrap_or_default().to_owned();
        let cluster: Vec<String> = self.roster.cluster_of(labels);
        let process = (self.processes.entry((instance.clone(), cluster.clone())))
            .or_insert_with(|| Process { instance, cluster, ..Process::default() });
        process.ids.insert(id_of(labels).to_owned());
        process
    }

    /// Sets [`Replica::runs_elsewhere`] from the `identities` of all replicas that run.
    pub fn find_partial_stops(&mut self, identities: &Samples) {
        let mut running = HashSet::new();
        for (labels, _) in identities {
            let instance = self.relays.process(labels).unwrap_or_default();
            running.insert(self.roster.node_key(
                &self.roster.cluster_of(labels),
                id_of(labels),
                instance,
            ));
        }
        for replica in self.replicas.iter_mut().filter(|replica| replica.is_stopped) {
            let key = self.roster.node_key(&replica.cluster, &replica.id, &replica.instance);
            replica.runs_elsewhere = running.contains(&key);
        }
    }

    /// Adds a replica for each sample of `raft_node_info`.
    pub fn add_replicas(&mut self, identities: &Samples) {
        let Roster { replica_labels: names, group_labels, .. } = &*self.roster;
        let mut groups = HashMap::new();
        for (labels, _) in identities {
            let group = *groups.entry(values::<&str>(labels, group_labels)).or_insert_with(|| {
                self.groups.push(Vec::new());
                self.groups.len() - 1
            });
            let instance = self.relays.process(labels).unwrap_or_default().to_owned();
            self.groups[group].push(self.replicas.len());
            self.by_labels.insert(values(labels, names), self.replicas.len());
            let of_group = names.iter().map(|name| {
                if self.roster.roles.is_node(name) { String::new() } else { label(labels, name) }
            });
            self.by_labels.entry(of_group.collect()).or_insert(self.replicas.len());
            let (id, cluster) = (id_of(labels).to_owned(), self.roster.cluster_of(labels));
            let group_key = values(labels, group_labels);
            let replica = Replica { id, instance, cluster, group, group_key, ..Replica::default() };
            self.replicas.push(replica);
        }
    }

    pub fn remainders(&self, cluster: &[String]) -> Vec<(&Replica, &Counts)> {
        let of_cluster = self.replicas.iter().filter(|it| it.cluster == cluster);
        of_cluster.filter_map(|it| Some((it, it.counts.as_deref()?))).collect()
    }

    /// Returns the series that the groups on the node `id` share, with their counts. Returns `None`
    /// if there are none, or if several nodes have that ID.
    pub fn remainder(&self, cluster: &[String], id: &str) -> Option<(&Replica, &Counts)> {
        let mut found = self.remainders(cluster);
        found.retain(|(remainder, _)| remainder.id == id);
        found.pop().filter(|_| found.is_empty())
    }

    /// Whether the node `id` responds to the node of `leader` in any group. If so, the link works.
    /// A group in which `id` is silent may then not exist on that node yet, or any more.
    pub fn is_heard_by(&self, leader: &Replica, id: &str) -> bool {
        let Some((_, counts)) = self.remainder(&leader.cluster, &leader.id) else { return false };
        let of = |groups: &BTreeMap<String, f64>| groups.get(id).copied().unwrap_or_default();
        of(&counts.served) > of(&counts.awaiting) + counts.most(&["idle"])
    }

    /// Returns a stand-in for each known member of `group` that has no series of this group, by ID.
    /// The stand-in is the member's remainder: the series that all groups on its node share.
    pub fn peer_remainders(&self, group: usize) -> BTreeMap<&str, &Replica> {
        let mut peer_remainders = BTreeMap::new();
        for replica in self.members(group).filter(|replica| replica.promoted.is_some()) {
            for id in replica.members.iter().chain(replica.followers.keys()) {
                if self.members(group).all(|member| member.id != *id)
                    && let Some((remainder, _)) = self.remainder(&replica.cluster, id)
                {
                    peer_remainders.insert(id.as_str(), remainder);
                }
            }
        }
        peer_remainders
    }

    /// Returns the number of visible replicas, and the least number of groups that they form. Groups
    /// that have been removed do not count.
    pub fn count_replicas_and_groups(&self) -> (usize, usize) {
        let (mut replicas, mut groups) = (0.0, 0.0);
        for group in (0..self.groups.len()).filter(|group| !self.is_removed(*group)) {
            let (mut shares, mut most) = (0.0, 0.0);
            for replica in self.members(group).filter(|replica| replica.promoted.is_none()) {
                let own = replica.counts.as_ref().map_or(1.0, |counts| counts.most(&["all"]));
                shares += replica.counts.as_ref().map_or(0.0, |counts| counts.shares);
                replicas += own;
                most = own.max(most);
            }
            groups += f64::max(shares, most).round();
        }
        (replicas as usize, groups as usize)
    }
}
