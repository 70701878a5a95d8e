//! The series of one member of a Raft group.

use super::link::Link;
use crate::primitives::append_history::AppendHistory;
use crate::primitives::sync::ArcSwap;
use crate::primitives::tally::Tally;
use crate::series::MemberSeries;
use crate::time::RunningTime;
use arc_swap::Guard;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Once, Weak};
use std::time::Duration;
use tachometer_catalogue::raft::{NodeState, PeerMetrics, Rpc};
use tachometer_engine::adapter::Amendments;
use tachometer_engine::{Counter, Stamp};
use tachometer_support::sync::Mutex;

/// The series of one member, which can be this node.
#[repr(C)]
pub(crate) struct Member {
    /// The append-entries requests received from the member that are not in their counter yet. With
    /// sampled timing, [`TalliedPeers`] moves them there when a snapshot is taken.
    pub received: Tally,
    /// The metrics of calls to the member. Unset for this node itself.
    pub peer: std::sync::OnceLock<Box<Peer>>,
    pub name: Arc<str>,
    /// The bits of its [`Membership`]. Relaxed: they publish nothing.
    membership: AtomicU8,
    series: Mutex<Arc<MemberSeries>>,
}

/// Whether a membership lists a node, and in which sets of voters.
#[derive(Clone, Copy, Default)]
pub(crate) struct Membership(u8);

impl Membership {
    pub const VOTER_SETS: usize = 2;
    const LISTED: u8 = 1 << Membership::VOTER_SETS;

    pub fn new(is_listed: bool, votes: impl Iterator<Item = bool>) -> Membership {
        let mut bits = if is_listed { Membership::LISTED } else { 0 };
        for (set, votes) in votes.take(Membership::VOTER_SETS).enumerate() {
            bits |= u8::from(votes) << set;
        }
        Membership(bits)
    }

    #[inline]
    pub fn is_listed(self) -> bool {
        self.0 & Membership::LISTED != 0
    }

    #[inline]
    pub fn is_voter(self) -> bool {
        self.0 & !Membership::LISTED != 0
    }

    #[inline]
    pub fn votes_in(self, set: usize) -> bool {
        self.0 & 1 << set != 0
    }
}

/// The series and the replication progress of a member other than this node.
pub(crate) struct Peer {
    series: AssertUnwindSafe<ArcSwap<MemberSeries>>,
    pub link: Arc<Link>,
    /// Whether this node is the peer's leader. Accesses are relaxed, because the flag only decides
    /// what is exported.
    is_our_follower: AtomicBool,
    progress: Mutex<Progress>,
    /// Ensures that the peer is added to the [`TalliedPeers`] only once.
    listing: Once,
}

/// The progress of a follower when the gauges were last set.
#[derive(Default)]
struct Progress {
    /// The term and the index of the follower's last confirmation. A node that restarts can lead in
    /// the same term again, so this is never reset.
    confirmed: Option<(u64, u64)>,
    /// The index of the first entry that the follower was missing, and the time of its append. The
    /// time is copied here because [`AppendHistory`] loses it when the entry is purged.
    oldest_missing: Option<(u64, Stamp)>,
}

impl Member {
    pub fn new(series: Arc<MemberSeries>) -> Self {
        Self {
            name: series.name.clone(),
            membership: AtomicU8::new(0),
            series: Mutex::new(series),
            peer: std::sync::OnceLock::new(),
            received: Tally::default(),
        }
    }

    /// Registers the member's [`Peer`], unless it has one. `running` is the node's running time.
    pub fn add_peer(&self, running: RunningTime) {
        self.peer.get_or_init(|| {
            let series = self.series.lock();
            let peer = Peer {
                series: AssertUnwindSafe(ArcSwap::new(series.clone())),
                link: Arc::new(Link::new(running)),
                is_our_follower: AtomicBool::new(false),
                progress: Mutex::default(),
                listing: Once::new(),
            };
            peer.connect(&series);
            Box::new(peer)
        });
    }

    /// Records into `series` from now on.
    pub fn hand_over(&self, series: Arc<MemberSeries>) {
        if let Some(peer) = self.peer.get() {
            peer.connect(&series);
            peer.series.store(series.clone());
        }
        *self.series.lock() = series;
    }

    pub fn membership(&self) -> Membership {
        Membership(self.membership.load(Ordering::Relaxed))
    }

    pub fn set_membership(&self, membership: Membership) {
        self.membership.store(membership.0, Ordering::Relaxed);
    }

    /// Returns the [`Peer`] of a member that came from `Replica::peer`.
    #[inline]
    pub fn as_peer(&self) -> &Peer {
        self.peer.get().expect("`Replica::peer` registers the peer")
    }

    fn count_tallies(&self) {
        let Some(peer) = self.peer.get() else { return };
        let tallies = peer.link.tallies.iter().chain([&self.received]);
        for (counter, tally) in peer.link.counters.iter().zip(tallies) {
            if let amount @ 1.. = tally.take() {
                counter.add(amount);
            }
        }
    }

    /// Sets the gauges of the member's state.
    pub fn publish(&self, state: NodeState) {
        let series = self.series.lock();
        series.state.set(state.value());
        series.leader_partitions.set(f64::from(state == NodeState::Leader));
        series.follower_partitions.set(f64::from(state == NodeState::Follower));
    }
}

/// Returns the counter of each kind of [`Traffic`](super::link::Traffic).
fn traffic_counters(metrics: &PeerMetrics) -> [&Counter; 4] {
    [
        &metrics.requests(Rpc::AppendEntries).ok,
        &metrics.append_entries_sent_bytes,
        &metrics.append_entries_sent,
        &metrics.append_entries_received,
    ]
}

impl Peer {
    /// Returns the peer's series, without a lock. Drop the result soon: if the replica moves to
    /// other series, these cannot be unregistered while it is held.
    pub fn series(&self) -> Guard<Arc<MemberSeries>> {
        self.series.load()
    }

    fn connect(&self, series: &MemberSeries) {
        for (outlet, counter) in self.link.counters.iter().zip(traffic_counters(series.peer())) {
            outlet.connect(counter);
        }
    }

    /// Called when this node becomes the leader.
    pub fn reset_for_new_leader(&self, running: RunningTime) {
        self.link.restart(running);
        // Discard the saved append time, because another leader may have replaced that entry.
        self.progress.lock().oldest_missing = None;
    }

    /// Counts the entries up to `matched` as replicated. At the follower's first confirmation in
    /// `term`, only the entries after `elected_at_index` count, because the earlier ones may have
    /// come from another leader.
    pub fn count_replicated(&self, matched: Option<u64>, term: u64, elected_at_index: u64) {
        let Some(index) = matched else { return };
        let previous = self.progress.lock().confirmed.replace((term, index));
        let previous = previous.filter(|it| it.0 == term).map_or(elected_at_index, |it| it.1);
        self.series().peer().entries_replicated.add(index.saturating_sub(previous));
    }

    /// Sets the gauges of a follower. The follower has confirmed the entries up to the index
    /// `matched`, and is missing `lag` entries, starting at the index `first_missing`.
    pub fn publish_progress(
        &self,
        matched: Option<u64>,
        first_missing: u64,
        lag: u64,
        append_history: &AppendHistory,
    ) {
        let mut progress = self.progress.lock();
        let missing_since = match progress.oldest_missing {
            _ if lag == 0 => None,
            Some((index, time)) if index == first_missing => Some(time),
            _ => append_history.appended_at(first_missing),
        };
        progress.oldest_missing = missing_since.map(|time| (first_missing, time));
        let age = Duration::from_nanos(missing_since.map_or(0, Stamp::elapsed_ns));
        self.publish(true, matched.unwrap_or(0), lag, age);
    }

    /// Corrects a snapshot with the current values of the series that follow from the peer's
    /// progress.
    pub fn amend(&self, amendments: &mut Amendments) {
        let series = self.series();
        let PeerMetrics { matched_index, lag_entries, lag_seconds, entries_replicated, .. } =
            series.peer();
        for gauge in [matched_index, lag_entries, lag_seconds] {
            amendments.gauge(gauge);
        }
        for counter in traffic_counters(series.peer()).into_iter().chain([entries_replicated]) {
            amendments.counter(counter);
        }
    }

    /// Returns the append time of the oldest entry that the follower lacks.
    pub fn behind_since(&self) -> Option<Stamp> {
        self.progress.lock().oldest_missing.map(|(_, time)| time)
    }

    /// Returns the peer's silence, if this node leads it.
    pub fn silence(&self, running: RunningTime) -> Option<Duration> {
        self.is_our_follower.load(Ordering::Relaxed).then(|| self.link.silence(running))
    }

    /// Sets the series that depend on time. Called before each metrics snapshot.
    pub fn publish_link(&self, running: RunningTime, wall_time: Duration) {
        let silence = self.silence(running);
        // Derive the time of the last response from the silence. An idle leader is not waiting for
        // anything, so this time then advances even without new responses.
        let responded_at = silence.map(|silence| wall_time.saturating_sub(silence));
        let series = self.series();
        series.peer().last_heartbeat.set(responded_at.unwrap_or_default().as_secs_f64());
        self.link.publish(series.link(silence.is_some()), silence);
    }

    /// Resets the gauges of [`Peer::publish_progress`] when this node is not the peer's leader.
    pub fn publish_no_progress(&self) {
        self.progress.lock().oldest_missing = None;
        self.publish(false, 0, 0, Duration::ZERO);
    }

    fn publish(&self, is_our_follower: bool, matched: u64, lag: u64, age: Duration) {
        self.is_our_follower.store(is_our_follower, Ordering::Relaxed);
        let series = self.series();
        let metrics = series.peer();
        metrics.matched_index.set(matched as f64);
        metrics.lag_entries.set(lag as f64);
        metrics.lag_seconds.set(age.as_secs_f64());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.count_tallies();
        if let Some(peer) = self.peer.get() {
            peer.link.publish_traffic(peer.link.traffic());
        }
    }
}

/// The peers whose requests are counted in tallies instead of counters, as they are with sampled
/// timing.
///
/// The tallies are moved into the counters after a snapshot has collected its histograms, and
/// responses before requests. So a snapshot has no duration without its response, and no response
/// without its request.
#[derive(Debug, Default)]
pub(crate) struct TalliedPeers(Mutex<Vec<Weak<Member>>>);

impl TalliedPeers {
    pub fn add(&self, member: &Arc<Member>) {
        member.as_peer().listing.call_once(|| {
            let mut all = self.0.lock();
            all.retain(|member| member.strong_count() > 0);
            all.push(Arc::downgrade(member));
        });
    }

    /// Brings each counter up to date, and then passes it to `counted`.
    pub fn count(&self, mut counted: impl FnMut(&Counter)) {
        for member in self.0.lock().iter().filter_map(Weak::upgrade) {
            member.count_tallies();
            traffic_counters(member.as_peer().series().peer()).into_iter().for_each(&mut counted);
        }
    }
}
