//! The series of one member of a Raft group.

use super::RunningTime;
use super::append_history::AppendHistory;
use super::link::{Link, Traffic};
use super::tally::Tally;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once, Weak};
use std::time::Duration;
use tachometer_catalogue::raft::{NodeState, PeerMetrics, RaftConditionMetrics, RaftMetrics, Rpc};
use tachometer_engine::adapter::Amendments;
use tachometer_engine::{Counter, Gauge, Stamp};
use tachometer_support::sync::Mutex;

/// The series of one member, which can be this node.
#[repr(C)]
pub(crate) struct Member {
    /// The member's requests that are not in their counter yet; see [`TalliedPeers`].
    pub received: Tally,
    /// The metrics of calls to the member. Unset for this node itself.
    pub peer: std::sync::OnceLock<Box<Peer>>,
    state: Gauge,
    /// 1 if the member is the leader, otherwise 0.
    leader_partitions: Gauge,
    /// 1 if the member is a follower, otherwise 0.
    follower_partitions: Gauge,
}

/// The series and the replication progress of a member other than this node.
pub(crate) struct Peer {
    name: String,
    pub metrics: PeerMetrics,
    pub link: Arc<Link>,
    /// Whether this node is the peer's leader. Accesses are relaxed, because the flag only decides
    /// what is exported.
    is_our_follower: AtomicBool,
    progress: Mutex<Progress>,
    /// The link's traffic that has been added to the counters.
    counted: Mutex<[u64; 4]>,
    /// Adds the peer to the [`TalliedPeers`].
    listing: Once,
}

/// The progress of a follower when the gauges were last set.
#[derive(Default)]
struct Progress {
    /// The term and the index of the follower's last confirmation. A node that restarts can lead in the
    /// same term again, so this is never reset.
    confirmed: Option<(u64, u64)>,
    /// The index of the first entry that the follower was missing, and the time of its append. The
    /// time is copied here because [`AppendHistory`] loses it when the entry is purged.
    oldest_missing: Option<(u64, Stamp)>,
}

impl Member {
    pub fn new(metrics: &RaftMetrics, name: &str) -> Self {
        Self {
            state: metrics.node_state.member([name]),
            leader_partitions: metrics.leader_partitions.member([name]),
            follower_partitions: metrics.follower_partitions.member([name]),
            peer: std::sync::OnceLock::new(),
            received: Tally::default(),
        }
    }

    /// Returns the member's [`Peer`]. On first use, registers the peer's series with `name` as
    /// their label value. `running` is the node's running time.
    pub fn peer(&self, metrics: &RaftMetrics, name: &impl ToString, running: RunningTime) -> &Peer {
        self.peer.get_or_init(|| {
            Box::new(Peer {
                name: name.to_string(),
                metrics: metrics.peer(&name.to_string()),
                link: Arc::new(Link::new(running)),
                is_our_follower: AtomicBool::new(false),
                progress: Mutex::default(),
                counted: Mutex::default(),
                listing: Once::new(),
            })
        })
    }

    /// Returns the [`Peer`] of a member that came from `Replica::peer`.
    #[inline]
    pub fn as_peer(&self) -> &Peer {
        self.peer.get().expect("`Replica::peer` registers the peer")
    }

    fn count_tallies(&self) {
        let Some(peer) = self.peer.get() else { return };
        let tallies = peer.link.tallies.iter().chain([&self.received]);
        for (counter, tally) in peer.traffic_counters().iter().zip(tallies) {
            if let amount @ 1.. = tally.take() {
                counter.add(amount);
            }
        }
    }

    /// Sets the gauges of the member's state.
    pub fn publish(&self, state: NodeState) {
        self.state.set(state.value());
        self.leader_partitions.set(f64::from(state == NodeState::Leader));
        self.follower_partitions.set(f64::from(state == NodeState::Follower));
    }
}

impl Peer {
    /// Called when this node becomes the leader.
    pub fn reset_for_new_leader(&self, running: RunningTime) {
        self.link.restart(running);
        // Discard the saved append time, because another leader may have replaced that entry.
        self.progress.lock().oldest_missing = None;
    }

    /// Counts the entries up to `matched`. Of those before the follower's first confirmation in `term`,
    /// only the ones after `elected_at_index` are known to come from this leader.
    pub fn count_replicated(&self, matched: Option<u64>, term: u64, elected_at_index: u64) {
        let Some(index) = matched else { return };
        let previous = self.progress.lock().confirmed.replace((term, index));
        let previous = previous.filter(|it| it.0 == term).map_or(elected_at_index, |it| it.1);
        self.metrics.entries_replicated.add(index.saturating_sub(previous));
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

    /// Returns the counter of each kind of [`Traffic`].
    fn traffic_counters(&self) -> [&Counter; 4] {
        let metrics = &self.metrics;
        [
            &metrics.requests(Rpc::AppendEntries).ok,
            &metrics.append_entries_sent_bytes,
            &metrics.append_entries_sent,
            &metrics.append_entries_received,
        ]
    }

    /// Amends the series that follow from the peer's progress.
    pub fn amend(&self, amendments: &mut Amendments) {
        let PeerMetrics { matched_index, lag_entries, lag_seconds, entries_replicated, .. } =
            &self.metrics;
        for gauge in [matched_index, lag_entries, lag_seconds] {
            amendments.gauge(gauge);
        }
        for counter in self.traffic_counters().into_iter().chain([entries_replicated]) {
            amendments.counter(counter);
        }
    }

    /// Brings the counters up to these `totals` of the link's traffic.
    pub fn publish_traffic(&self, totals: [u64; 4]) {
        let mut counted = self.counted.lock();
        for ((counter, counted), total) in
            self.traffic_counters().iter().zip(&mut *counted).zip(totals)
        {
            // A node that is still used after its successor has started can set a total back.
            let new = total.saturating_sub(std::mem::replace(counted, total));
            if new > 0 {
                counter.add(new);
            }
        }
    }

    /// Returns the total that has been added to the counter.
    pub fn counted(&self, kind: Traffic) -> u64 {
        self.counted.lock()[kind as usize]
    }

    /// Returns the peer's silence, if this node leads it.
    pub fn silence(&self, running: RunningTime) -> Option<Duration> {
        self.is_our_follower.load(Ordering::Relaxed).then(|| self.link.silence(running))
    }

    /// Sets the series that depend on time. Called before each metrics snapshot.
    pub fn publish_link(
        &self,
        metrics: &RaftConditionMetrics,
        running: RunningTime,
        wall_time: Duration,
    ) {
        let silence = self.silence(running);
        // An idle leader sends no requests and so is not waiting. This time therefore advances even
        // without new responses.
        let responded_at = silence.map(|silence| wall_time.saturating_sub(silence));
        self.metrics.last_heartbeat.set(responded_at.unwrap_or_default().as_secs_f64());
        self.link.publish(metrics, &self.name, silence);
    }

    /// Resets the gauges of [`Peer::publish_progress`] when this node is not the peer's leader.
    pub fn publish_no_progress(&self) {
        self.progress.lock().oldest_missing = None;
        self.publish(false, 0, 0, Duration::ZERO);
    }

    fn publish(&self, is_our_follower: bool, matched: u64, lag: u64, age: Duration) {
        self.is_our_follower.store(is_our_follower, Ordering::Relaxed);
        self.metrics.matched_index.set(matched as f64);
        self.metrics.lag_entries.set(lag as f64);
        self.metrics.lag_seconds.set(age.as_secs_f64());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.count_tallies();
    }
}

/// The peers whose requests are in tallies, if the node has sampled timing.
///
/// The tallies are taken after the cut, and effects before their causes. So a snapshot has no duration without
/// its response, and no response without its request.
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
            member.as_peer().traffic_counters().into_iter().for_each(&mut counted);
        }
    }
}
