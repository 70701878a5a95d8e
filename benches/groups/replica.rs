//! One replica of a Raft group, with the series and the callbacks that a Raft adapter registers.
//!
//! The adapters read the real clock, so they cannot run in simulated time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer::catalogue::raft::{
    NodeState, Outcome, PeerMetrics, RaftConditionMetrics, RaftMetrics, RaftOperationMetrics, Rpc,
    WriteStage,
};
use tachometer::{Error, Gauge, LabelEnum as _, Operations, Registry};

const ENTRIES_PER_SECOND: u64 = 10;
const HEARTBEATS_PER_SECOND: u64 = 10;
const FOLLOWERS: [&str; 2] = ["2", "3"];
const OPERATIONS: [&str; 4] = ["log_write", "apply", "snapshot_install", "snapshot_build"];

/// The simulated Unix time in nanoseconds, which the callbacks read.
static NOW_NS: AtomicU64 = AtomicU64::new(0);

/// Sets the time that the callbacks of all groups see.
pub fn set_time(unix_time: Duration) {
    NOW_NS.store(unix_time.as_nanos() as u64, Relaxed);
}

/// The handles of one group, in which this process is node 1.
pub struct Group {
    pub raft: RaftMetrics,
    operations: RaftOperationMetrics,
    condition: RaftConditionMetrics,
    peers: [PeerMetrics; 2],
    round_trips: [Gauge; 2],
    /// The gauges that are set only once. Their series exist for as long as the handles do.
    _constants: Vec<Gauge>,
}

impl Group {
    /// Registers a group that this process leads, or that has had no leader since `unix_time`.
    pub fn register(
        scope: &Registry,
        is_leader: bool,
        unix_time: Duration,
    ) -> Result<Group, Error> {
        let raft = RaftMetrics::register(scope)?;
        let operations = RaftOperationMetrics::register(scope)?;
        let condition = RaftConditionMetrics::register(scope)?;
        raft.running.set(1.0);
        raft.current_term.set(1.0);
        raft.cluster_size.set(3.0);
        raft.current_leader.set(if is_leader { 1.0 } else { -1.0 });
        raft.isr_size.set(if is_leader { 3.0 } else { 0.0 });
        condition.member.set(1.0);

        let mut constants = Vec::new();
        let mut set_constant = |gauge: Gauge, value: f64| {
            gauge.set(value);
            constants.push(gauge);
        };
        set_constant(condition.node_info.member(["1"]), 1.0);
        for node in ["1", "2", "3"] {
            let leads = is_leader && node == "1";
            let state = if leads { NodeState::Leader } else { NodeState::Follower };
            set_constant(raft.node_state.member([node]), state.value());
            set_constant(raft.leader_partitions.member([node]), leads.into());
            set_constant(raft.follower_partitions.member([node]), (!leads).into());
        }

        let peers = FOLLOWERS.map(|name| raft.peer(name));
        let round_trips = FOLLOWERS.map(|name| condition.follower_round_trip.member([name]));
        let group =
            Group { raft, operations, condition, peers, round_trips, _constants: constants };
        group.publish_operations(scope);
        group.publish_condition(scope, is_leader, unix_time);
        Ok(group)
    }

    /// Sets the gauges of the operations in progress before each snapshot.
    fn publish_operations(&self, scope: &Registry) {
        let RaftOperationMetrics { in_progress, oldest_age, .. } = &self.operations;
        let kinds = Arc::new(OPERATIONS.map(|name| {
            (Operations::with_capacity(32), in_progress.member([name]), oldest_age.member([name]))
        }));
        scope.before_snapshots(move || {
            for (operations, count, age) in kinds.iter() {
                count.set(operations.count() as f64);
                age.set(operations.oldest_age().as_secs_f64());
            }
        });
    }

    /// Sets the series that depend on time before each snapshot. Even an idle leader changes three
    /// of them: its time served, and the time of each follower's last response.
    fn publish_condition(&self, scope: &Registry, is_leader: bool, since: Duration) {
        let RaftConditionMetrics { quorum_absent, serving, serving_time, .. } =
            self.condition.clone();
        let responses = self.peers.each_ref().map(|peer| peer.last_heartbeat.clone());
        let quorum_waits = FOLLOWERS.map(|name| self.condition.quorum_wait.member([name]));
        let published_ns = AtomicU64::new(since.as_nanos() as u64);
        scope.before_snapshots(move || {
            let now_ns = NOW_NS.load(Relaxed).max(published_ns.load(Relaxed));
            let (now, previous_ns) =
                (Duration::from_nanos(now_ns), published_ns.swap(now_ns, Relaxed));
            serving.set(is_leader.into());
            quorum_absent.set(if is_leader { 0.0 } else { (now - since).as_secs_f64() });
            for response in &responses {
                response.set(if is_leader { now.as_secs_f64() } else { 0.0 });
            }
            if is_leader {
                serving_time.add(now_ns - previous_ns);
                quorum_waits.iter().for_each(|wait| wait.add(0));
            }
        });
    }

    /// Records the work of a busy group. `random_value` returns a value of at least its argument.
    pub fn commit_for_one_second(&self, second: u64, random_value: &mut impl FnMut(u64) -> u64) {
        let Group { raft, operations, condition, peers, .. } = self;
        for entry in 0..ENTRIES_PER_SECOND {
            raft.proposals.at(Outcome::Ok).inc();
            raft.entries_committed.inc();
            raft.commit_batch.record(1);
            raft.commit_latency.record(random_value(1_000_000));
            raft.log_append_duration.record(random_value(200_000));
            raft.apply_duration.record(random_value(20_000));
            let mut write_ns = 0;
            for &stage in WriteStage::ALL {
                let stage_ns = random_value(250_000);
                operations.write_stages.at(stage).add(stage_ns);
                if entry == 0 {
                    condition.slowest_write_stages.at(stage).add(stage_ns);
                }
                write_ns += stage_ns;
            }
            operations.write_duration.record(write_ns);
            self.send_requests(random_value);
            for peer in peers {
                peer.append_entries_sent_bytes.add(random_value(100));
                peer.entries_replicated.inc();
            }
        }
        let log_index = (second * ENTRIES_PER_SECOND) as f64;
        let own = [&raft.last_log_index, &raft.commit_index, &raft.last_applied];
        let others = [&raft.last_quorum_acked_index, &raft.log_entries];
        for gauge in
            own.into_iter().chain(others).chain(peers.iter().map(|peer| &peer.matched_index))
        {
            gauge.set(log_index);
        }
    }

    /// Records the work of an idle group that has not been put to sleep.
    pub fn send_heartbeats_for_one_second(&self, random_value: &mut impl FnMut(u64) -> u64) {
        for _ in 0..HEARTBEATS_PER_SECOND {
            self.send_requests(random_value);
        }
    }

    /// Records one answered request to each follower.
    fn send_requests(&self, random_value: &mut impl FnMut(u64) -> u64) {
        for (peer, round_trip) in self.peers.iter().zip(&self.round_trips) {
            let duration_ns = random_value(300_000);
            peer.append_entries_sent.inc();
            peer.requests(Rpc::AppendEntries).ok.inc();
            self.raft.rpc_duration.at(Rpc::AppendEntries).record(duration_ns);
            round_trip.set(duration_ns as f64 / 1e9);
        }
    }
}
