//! The collector's shortcut for a group that is declared idle.
//!
//! A few seconds after the node's last call, only four series still change. With thousands of
//! groups, the collector's cost is its cache misses, so this keeps what it needs for those series
//! in one place.

use crate::recording::link::{Link, Traffic};
use crate::replica::Replica;
use crate::time::{Instant, MS};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tachometer_engine::adapter::wall_time;
use tachometer_engine::{Counter, Gauge};

/// The collector switches to its shortcut for an idle node after this long without a call from the
/// loop. By then the node's running time stands still, and its round trips have expired.
pub(super) const DELAY_NS: u64 = 6_000 * MS;

/// A value that changes when an idle node's loop calls the probe. Each call changes it before
/// recording anything, except for `Node::received` and the calls that lock the probe's state. A
/// call that reads the clock changes `seen_at`, the time at which the watchdog last saw the loop.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Fingerprint {
    seen_at: Instant,
    words: [u64; 6],
}

impl Fingerprint {
    #[inline]
    pub fn read(replica: &Replica<u64>) -> Fingerprint {
        let words = &replica.timeline.words;
        let indexes = [
            &words.applied,
            &words.committed,
            &words.durable,
            &words.log_end,
            &words.inherited_end,
        ];
        let word = |at: usize| {
            indexes.get(at).map_or_else(|| words.knows_progress.load(Relaxed).into(), |it| it.get())
        };
        Fingerprint {
            seen_at: replica.timeline.watchdog.seen_at(),
            words: std::array::from_fn(word),
        }
    }
}

pub(super) struct Dormant {
    pub fingerprint: Fingerprint,
    pub published_at: Instant,
    /// The series that change with time alone. Each is `None` if it stands still for this node.
    loop_silence: Option<Gauge>,
    serving_time: Option<Counter>,
    peers: Vec<DormantPeer>,
}

struct DormantPeer {
    link: Arc<Link>,
    received: u64,
    /// The time of a follower's last response, and its silence.
    heartbeat: Option<(Gauge, Duration)>,
}

impl Dormant {
    /// Returns the state with which to update an idle node's series cheaply. They must just have
    /// been set in full. Returns `None` if any series that `Dormant` does not hold may still change
    /// with time.
    pub fn new(replica: &Replica<u64>, fingerprint: Fingerprint, now: Instant) -> Option<Dormant> {
        let metrics = &replica.registration.series.condition;
        let (is_serving, published_at) = replica.condition.at_rest()?;
        if !replica.operations.were_none_published() {
            return None;
        }
        let mut peers = Vec::new();
        replica.members.for_each_peer(|peer| {
            let heartbeat = peer
                .silence(replica.running())
                .map(|silence| (peer.series().peer().last_heartbeat.clone(), silence));
            peers.push(DormantPeer {
                link: peer.link.clone(),
                received: peer.link.counted(Traffic::Received),
                heartbeat,
            });
        });
        Some(Dormant {
            fingerprint,
            published_at: Instant::of(published_at),
            loop_silence: replica
                .timeline
                .watchdog
                .last_seen(now)
                .map(|_| metrics.loop_silence.clone()),
            serving_time: is_serving.then(|| metrics.serving_time.clone()),
            peers,
        })
    }

    /// Whether the loop has made any call. Besides the fingerprint, this checks for a call in
    /// progress and for `received`, which the fingerprint does not show.
    fn has_loop_run(&self, replica: &Replica<u64>) -> bool {
        Fingerprint::read(replica) != self.fingerprint
            || replica.timeline.calls.read().is_some()
            || self.peers.iter().any(|it| it.link.total(Traffic::Received) != it.received)
    }

    /// Updates the series of an idle node that change with time alone. Returns `false` instead if
    /// the node is no longer idle, so that all series must be set.
    pub fn publish(&mut self, replica: &Replica<u64>, now: Instant) -> bool {
        let timeline = &replica.timeline;
        // Check the clients' writes too, which arrive on other threads even if the loop does not
        // run.
        let has_writes = replica
            .writes
            .get()
            .is_some_and(|it| it.open().is_some() || timeline.recorder.has_slowest());
        if has_writes || self.has_loop_run(replica) || !timeline.is_alone() {
            return false;
        }
        let elapsed = now - std::mem::replace(&mut self.published_at, now);
        self.serving_time.iter().for_each(|it| it.add(elapsed.ns()));
        self.loop_silence
            .iter()
            .for_each(|it| it.set((now - self.fingerprint.seen_at).duration().as_secs_f64()));
        let mut time = None;
        for (gauge, silence) in self.peers.iter().filter_map(|it| it.heartbeat.as_ref()) {
            gauge.set(time.get_or_insert_with(wall_time).saturating_sub(*silence).as_secs_f64());
        }
        replica.publish_reads();
        true
    }
}
