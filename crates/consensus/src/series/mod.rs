//! All series that a replica records into: its own, or those that the [groups](crate::groups) of a
//! node share.

pub(crate) mod summary;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use tachometer_catalogue::raft::{
    Outcome, PeerMetrics, RaftConditionMetrics, RaftMetrics, RaftOperationMetrics, Rpc, RpcError,
    WriteStage,
};
use tachometer_engine::adapter::{configured_family_limit, giving_way, hidden_if};
use tachometer_engine::{
    Counter, Error, Gauge, Histogram, LabelEnum, MetricBuilder, Registry, Stages, Unregister as _,
};
use tachometer_support::sync::Mutex;

/// The value of the `current_leader` gauge on a node without a leader.
pub(crate) const NO_LEADER: f64 = -1.0;

/// The number of kinds of operation in progress that one node has.
pub(crate) const OPERATION_KINDS: usize = 4;

/// The label `result` of each [`Reply`](crate::consensus::Reply).
pub(crate) const RESULTS: [&str; 5] = ["ok", "error", "redirected", "ignored", "cancelled"];

/// The label `operation` of writes and reads, and their histograms.
pub(crate) const OPERATIONS: [(&str, Kind); 2] =
    [("write", Kind::WriteRequest), ("read", Kind::ReadRequest)];

/// The number of stages of a write.
pub(crate) const STAGES: usize = WriteStage::ALL.len();

/// The most series that one family has for a peer. That is `raft_rpc_errors_total`.
const MOST_SERIES_PER_PEER: usize = Rpc::ALL.len() * RpcError::ALL.len();

/// A histogram that can be sampled.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Append,
    Apply,
    RoundTrip,
    Commit,
    Batch,
    Write,
    WriteRequest,
    ReadRequest,
    Read,
}

pub(crate) const KINDS: usize = Kind::Read as usize + 1;

/// All metrics of a replica. The series with labels are registered on first use.
#[derive(Debug)]
pub(crate) struct Series {
    pub raft: RaftMetrics,
    pub operations: RaftOperationMetrics,
    pub condition: RaftConditionMetrics,
    pub writes: Stages<WriteStage>,
    in_progress: OnceLock<[[Gauge; 2]; OPERATION_KINDS]>,
    requests: OnceLock<[RequestSeries; 2]>,
    reads: OnceLock<ReadSeries>,
    members: Mutex<HashMap<Arc<str>, Weak<MemberSeries>>>,
}

/// The series of the clients' writes, or of their reads.
#[derive(Debug)]
pub(crate) struct RequestSeries {
    pub results: [Counter; RESULTS.len()],
    pub durations: Histogram,
    pub overdue: Gauge,
    pub overdue_age: Gauge,
}

/// The series of linearizable reads.
#[derive(Debug)]
pub(crate) struct ReadSeries {
    /// The count and the durations for each [`Outcome`].
    pub counts: [Counter; 2],
    pub durations: [Histogram; 2],
    /// The time waited for the quorum, and for the apply.
    pub stages: [Counter; 2],
}

impl Series {
    pub fn register(registry: &Registry) -> Result<Arc<Series>, Error> {
        let series = Series::register_as(registry, &|metric| metric)?;
        series.raft.current_leader.set(NO_LEADER);
        series.condition.loop_silence.set(f64::NAN);
        Ok(series)
    }

    /// Registers the series that many groups share. The metrics named in `hidden` can be recorded
    /// into, but are not exported.
    pub fn register_shared(registry: &Registry, hidden: &[&str]) -> Result<Arc<Series>, Error> {
        // Raise the limit on the series of each metric, because these hold the peers of all groups.
        // Even the metric with the most series per peer then has room for as many peers as the
        // configured limit.
        let limit = configured_family_limit(registry).saturating_mul(MOST_SERIES_PER_PEER);
        Series::register_as(registry, &|metric| {
            hidden_if(metric.limit(limit), |name| hidden.contains(&name))
        })
    }

    fn register_as(
        registry: &Registry,
        adjust: &dyn Fn(MetricBuilder<'_>) -> MetricBuilder<'_>,
    ) -> Result<Arc<Series>, Error> {
        let prefix = RaftMetrics::PREFIX;
        let registry = &giving_way(registry);
        let raft = RaftMetrics::register_as(registry, prefix, adjust)?;
        let operations = RaftOperationMetrics::register_as(registry, prefix, adjust)?;
        let condition = RaftConditionMetrics::register_as(registry, prefix, adjust)?;
        Ok(Arc::new(Series {
            writes: Stages::with_timing(&operations.write_duration, &operations.write_stages)?,
            raft,
            operations,
            condition,
            in_progress: OnceLock::new(),
            requests: OnceLock::new(),
            reads: OnceLock::new(),
            members: Mutex::default(),
        }))
    }

    /// For each kind of operation, returns the number in progress and the age of the oldest.
    pub fn in_progress(&self, names: [&str; OPERATION_KINDS]) -> &[[Gauge; 2]; OPERATION_KINDS] {
        let RaftOperationMetrics { in_progress, oldest_age, .. } = &self.operations;
        self.in_progress.get_or_init(|| {
            names.map(|name| [in_progress.member([name]), oldest_age.member([name])])
        })
    }

    /// Returns the series of each of the [`OPERATIONS`].
    pub fn requests(&self) -> &[RequestSeries; 2] {
        let metrics = &self.condition;
        self.requests.get_or_init(|| {
            OPERATIONS.map(|(name, _)| RequestSeries {
                results: RESULTS.map(|result| metrics.requests.member([name, result])),
                durations: metrics.request_duration.member([name]),
                overdue: metrics.requests_overdue.member([name]),
                overdue_age: metrics.requests_overdue_age.member([name]),
            })
        })
    }

    pub fn reads(&self) -> &ReadSeries {
        let metrics = &self.condition;
        let outcomes = std::array::from_fn(|at| [<Outcome as LabelEnum>::VALUES[at]]);
        self.reads.get_or_init(|| ReadSeries {
            counts: outcomes.map(|outcome| metrics.reads.member(outcome)),
            durations: outcomes.map(|outcome| metrics.read_duration.member(outcome)),
            stages: ["quorum", "apply"].map(|stage| metrics.read_stages.member([stage])),
        })
    }

    /// Returns the series of the member `name`, which end once no replica holds them.
    pub fn member(self: &Arc<Self>, name: &str) -> Arc<MemberSeries> {
        let mut members = self.members.lock();
        if let Some(member) = members.get(name).and_then(Weak::upgrade) {
            return member;
        }
        if members.len() == members.capacity() {
            members.retain(|_, member| member.strong_count() > 0);
        }
        let member = Arc::new(MemberSeries {
            name: name.into(),
            state: self.raft.node_state.member([name]),
            leader_partitions: self.raft.leader_partitions.member([name]),
            follower_partitions: self.raft.follower_partitions.member([name]),
            peer: OnceLock::new(),
            link: OnceLock::new(),
            all: self.clone(),
        });
        members.insert(member.name.clone(), Arc::downgrade(&member));
        member
    }

    pub fn publish_no_followers(&self) {
        self.raft.max_follower_lag_entries.set(0.0);
        self.raft.isr_size.set(0.0);
        self.raft.last_quorum_acked_index.set(0.0);
    }

    /// Ends the series that need the sizes of entries.
    pub fn unregister_sizes(&self) {
        // Set NaN first, because the next snapshot still shows an unregistered series with its
        // final value.
        self.raft.log_bytes.set(f64::NAN);
        self.raft.log_bytes.unregister();
        self.raft.append_entries_sent_bytes.unregister();
    }

    pub fn unregister(&self) {
        self.raft.unregister();
        self.operations.unregister();
        self.condition.unregister();
    }
}

/// The series about one member of a group, which can be the replica's own node.
#[derive(Debug)]
pub(crate) struct MemberSeries {
    pub name: Arc<str>,
    pub state: Gauge,
    /// 1 if the member is the leader, otherwise 0.
    pub leader_partitions: Gauge,
    /// 1 if the member is a follower, otherwise 0.
    pub follower_partitions: Gauge,
    peer: OnceLock<Box<PeerMetrics>>,
    link: OnceLock<LinkSeries>,
    all: Arc<Series>,
}

/// The series of a leader's link to one follower.
#[derive(Debug)]
pub(crate) struct LinkSeries {
    pub silence: Gauge,
    pub round_trip: Gauge,
    pub quorum_wait: Counter,
}

impl MemberSeries {
    pub fn peer(&self) -> &PeerMetrics {
        self.peer.get_or_init(|| Box::new(self.all.raft.peer(&self.name)))
    }

    /// Returns the series of the link. They are registered the first time that this node leads the
    /// member, as `is_led` says.
    pub fn link(&self, is_led: bool) -> Option<&LinkSeries> {
        if !is_led {
            return self.link.get();
        }
        let metrics = &self.all.condition;
        Some(self.link.get_or_init(|| LinkSeries {
            silence: metrics.follower_silence.member([&self.name]),
            round_trip: metrics.follower_round_trip.member([&self.name]),
            quorum_wait: metrics.quorum_wait.member([&self.name]),
        }))
    }
}

/// Converts a node's ID to the value of a gauge. An ID that is not a number becomes 0.
pub(crate) fn id_as_gauge_value(id: &str) -> f64 {
    id.parse().unwrap_or(0.0)
}
