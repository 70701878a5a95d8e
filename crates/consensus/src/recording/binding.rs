//! Binds a replica to its [`Series`], and *hands it over* to other series when its
//! [group](crate::consensus::Groups) is promoted or demoted. The frequent hooks record through
//! *outlets*, which are handles that can be connected to another series.
//!
//! # Correctness
//!
//! **Each update is in exactly one series, and no hook waits for a handover.**
//!
//! - The old series of an outlet may be unregistered as soon as the outlet has moved.
//! - All other code loads the series from an `ArcSwap`, and holds that reference while it records.
//!   The old series are unregistered only once no such reference is left.
//! - New outlets are connected under the lock that a handover holds, so none stays behind.

use super::member::Member;
use super::sampling::Sampling;
use super::stages::WriteRecorder;
use crate::series::summary::Summary;
use crate::series::{Kind, OPERATIONS, RESULTS, Series};
use crate::time::RunningTime;
use arc_swap::{ArcSwap, Guard};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use tachometer_catalogue::raft::{Outcome, Rpc};
use tachometer_engine::Gauge;
use tachometer_engine::adapter::{CounterOutlet, HistogramOutlet};
use tachometer_support::sync::Mutex;

#[derive(Debug)]
#[repr(C)]
pub(crate) struct SeriesBinding {
    /// The handles through which the clients' requests and reads are recorded. They can be
    /// reconnected to other series. Those of the histograms that can be sampled are in
    /// [`Sampling`].
    pub request_results: [[CounterOutlet; RESULTS.len()]; 2],
    pub read_counts: [CounterOutlet; 2],
    pub read_stages: [CounterOutlet; 2],
    pub failed_reads: HistogramOutlet,
    handovers: AtomicU32,
    series: AssertUnwindSafe<ArcSwap<Series>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    summary: Summary,
    parts: OptionalSeries,
    members: Vec<Weak<Member>>,
    /// Keeps the series with the node's ID registered.
    identity: Option<Gauge>,
}

/// Which of the optional series a replica has.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OptionalSeries {
    pub has_requests: bool,
    pub has_reads: bool,
    pub lacks_sizes: bool,
}

impl State {
    fn publish_identity(&mut self, series: &Series) {
        if let Some(node) = &self.summary.node {
            self.identity.insert(series.condition.node_info.member([node])).set(1.0);
        }
    }
}

impl SeriesBinding {
    pub fn new(series: Arc<Series>) -> SeriesBinding {
        SeriesBinding {
            request_results: Default::default(),
            read_counts: Default::default(),
            read_stages: Default::default(),
            failed_reads: HistogramOutlet::default(),
            handovers: AtomicU32::new(0),
            series: AssertUnwindSafe(ArcSwap::new(series)),
            state: Mutex::default(),
        }
    }

    /// Returns a number that changes each time the replica moves between shared series and its own.
    pub fn handovers(&self) -> u32 {
        // Acquire: whoever sees the number also loads the new series.
        self.handovers.load(Ordering::Acquire)
    }

    /// Returns the series that the replica records into, without a lock. Drop the result soon: if
    /// the replica moves to other series, these cannot be unregistered while it is held.
    pub fn series(&self) -> Guard<Arc<Series>> {
        self.series.load()
    }

    /// Calls `change` with the replica's summary. The replica cannot move to other series
    /// meanwhile, so `change` can set a gauge together with the summary.
    pub fn summarize<T>(&self, change: impl FnOnce(&mut Summary) -> T) -> T {
        change(&mut self.state.lock().summary)
    }

    /// Exports the node's ID, and returns its series.
    pub fn identify(&self, node: &str) -> Option<Gauge> {
        let mut state = self.state.lock();
        state.summary.node = Some(node.into());
        state.publish_identity(&self.series());
        state.identity.clone()
    }

    pub fn set_votes_received(&self, votes: u64) {
        self.summarize(|summary| {
            summary.votes_received = votes;
            self.series().raft.votes_received.set(votes as f64);
        });
    }

    pub fn set_snapshot_index(&self, index: u64) {
        self.summarize(|summary| {
            summary.snapshot_index = index;
            self.series().raft.snapshot_index.set(index as f64);
        });
    }

    /// Registers a new member's series.
    pub fn add_member(&self, name: &str) -> Arc<Member> {
        let mut state = self.state.lock();
        let member = Arc::new(Member::new(self.series().member(name)));
        state.members.retain(|member| member.strong_count() > 0);
        state.members.push(Arc::downgrade(&member));
        member
    }

    /// Registers the series of the calls to `member`, unless it has them.
    pub fn add_peer(&self, member: &Member, running: RunningTime, sampling: &Sampling) {
        if member.peer.get().is_none() {
            let _state = self.state.lock();
            member.add_peer(running);
            sampling.note_change();
        }
    }

    pub fn members(&self) -> Vec<Arc<Member>> {
        self.state.lock().members.iter().filter_map(Weak::upgrade).collect()
    }

    /// Applies `change` to the set of optional series that the replica has, and then connects all
    /// of its recording handles to its current series.
    pub fn connect(
        &self,
        sampling: &Sampling,
        recorder: &WriteRecorder,
        change: impl FnOnce(&mut OptionalSeries),
    ) {
        let mut state = self.state.lock();
        change(&mut state.parts);
        self.connect_outlets(&self.series(), state.parts, sampling, recorder);
    }

    /// Makes the replica record into `series` from now on.
    pub fn hand_over(&self, series: &Arc<Series>, sampling: &Sampling, recorder: &WriteRecorder) {
        let mut state = self.state.lock();
        // Set `raft_node_info` to 0 in the old series, so that the diagnosis ignores them. Ended
        // series appear in one more snapshot, and could otherwise show a replica as stopped that
        // has only moved to other series.
        if let Some(identity) = &state.identity {
            identity.set(0.0);
        }
        state.summary.restore(series);
        state.publish_identity(series);
        self.connect_outlets(series, state.parts, sampling, recorder);
        for member in state.members.iter().filter_map(Weak::upgrade) {
            member.hand_over(series.member(&member.name));
        }
        self.series.store(series.clone());
        self.handovers.fetch_add(1, Ordering::Release);
    }

    fn connect_outlets(
        &self,
        series: &Series,
        parts: OptionalSeries,
        sampling: &Sampling,
        recorder: &WriteRecorder,
    ) {
        let raft = &series.raft;
        for (kind, histogram) in [
            (Kind::Append, &raft.log_append_duration),
            (Kind::Apply, &raft.apply_duration),
            (Kind::RoundTrip, &raft.rpc_duration.handle(Rpc::AppendEntries)),
            (Kind::Commit, &raft.commit_latency),
            (Kind::Batch, &raft.commit_batch),
        ] {
            sampling.connect(kind, histogram, &[]);
        }
        recorder.connect(series, sampling);
        if parts.has_requests {
            for (operation, requests) in series.requests().iter().enumerate() {
                connect_all(&self.request_results[operation], &requests.results);
                sampling.connect(OPERATIONS[operation].1, &requests.durations, &[]);
            }
        }
        if parts.has_reads {
            let reads = series.reads();
            connect_all(&self.read_counts, &reads.counts);
            connect_all(&self.read_stages, &reads.stages);
            self.failed_reads.connect(&reads.durations[Outcome::Error as usize]);
            sampling.connect(Kind::Read, &reads.durations[Outcome::Ok as usize], &reads.stages);
        }
        if parts.lacks_sizes {
            series.unregister_sizes();
        }
    }
}

fn connect_all<const N: usize>(
    outlets: &[CounterOutlet; N],
    counters: &[tachometer_engine::Counter; N],
) {
    for (outlet, counter) in outlets.iter().zip(counters) {
        outlet.connect(counter);
    }
}
