//! A node's requests to its peers, and their responses.

use super::Node;
use super::state::PeerState;
use crate::probe::accounting::LoopTime;
use crate::recording::link::Traffic;
use crate::replica::Replica;
use crate::replica::members::MAX_UNLISTED;
use crate::series::Kind;
use crate::time::Instant;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_catalogue::raft::{Rpc, RpcError};

/// A request that was sent to a peer. Created by [`Node::sent`].
#[derive(Clone, Copy, Debug)]
pub struct Request {
    rpc: Rpc,
    /// Zero if the request is not timed.
    sent_at: Instant,
}

impl Request {
    /// Returns a request that is counted but not timed, such as one that a response may not belong
    /// to.
    #[inline]
    pub fn untimed(rpc: Rpc) -> Request {
        Request { rpc, sent_at: Instant::ZERO }
    }
}

impl Node {
    #[inline(always)]
    fn peer(&self, id: u64) -> Option<&PeerState> {
        self.peers.iter().find(|peer| peer.id == id)
    }

    /// Reports a request that `peer` must answer, with `bytes` of entries. A heartbeat is an
    /// [`Rpc::AppendEntries`]. The peer is silent from now until it answers. Peers that are not
    /// [members](Self::set_members) are ignored, here and in the other calls.
    ///
    /// No peer is judged without [`set_members`](Self::set_members) and
    /// [`set_role`](Self::set_role), or before the first [`answered`](Self::answered) or
    /// [`set_peer_timeout`](Self::set_peer_timeout).
    #[inline(always)]
    pub fn sent(&mut self, peer: u64, rpc: Rpc, bytes: u64) -> Request {
        let sent_at = self.now();
        if let Some(link) = self.peer(peer).map(|peer| &*peer.link) {
            if rpc == Rpc::AppendEntries {
                link.count(Traffic::Sent, 1);
                link.count(Traffic::SentBytes, bytes);
            }
            // An application that never reports a response must not make its peers look silent.
            if self.knows_responses {
                link.on_request(self.time.running(sent_at));
            }
        }
        Request { rpc, sent_at }
    }

    /// Reports a response of `peer`, which shows that it is up. With the `request` that it belongs
    /// to, that request is also counted as successful, and timed.
    #[inline(always)]
    pub fn answered(&mut self, peer: u64, request: Option<Request>) {
        self.on_response(peer, request, 0);
    }

    /// Like [`answered`](Self::answered) and [`matched`](Self::matched) together.
    #[inline(always)]
    pub fn accepted(&mut self, peer: u64, request: Option<Request>, index: u64) {
        self.timeline.words.knows_progress.store(true, Relaxed);
        self.on_response(peer, request, index);
    }

    #[inline(always)]
    fn on_response(&mut self, peer: u64, request: Option<Request>, index: u64) {
        let now = self.now();
        self.on_event();
        self.knows_responses = true;
        let Some(peer) = self.peers.iter_mut().find(|it| it.id == peer) else { return };
        let link = &*peer.link;
        link.on_acknowledged(index, || now);
        link.on_response(self.time.running(now));
        if link.is_late.load(Relaxed) {
            link.is_late.store(false, Relaxed);
            self.cluster.is_stale = true;
        }
        peer.answered_tick = self.time.ticks();
        let Some(Request { rpc, sent_at }) = request else { return };
        if rpc != Rpc::AppendEntries || self.time.has_stalled_since(sent_at) {
            return count_rare_response(
                &self.shared.replica,
                peer,
                Request { rpc, sent_at },
                &self.time,
            );
        }
        let duration_ns = (now - sent_at).ns();
        link.count(Traffic::Succeeded, 1);
        link.on_round_trip(duration_ns);
        self.timeline.sampling.record(Kind::RoundTrip, duration_ns, 1, now);
    }

    /// Reports that a request to `peer` has failed.
    pub fn failed(&mut self, peer: u64, rpc: Rpc, error: RpcError) {
        if let Some(peer) = self.peer(peer) {
            peer.member.as_peer().series().peer().requests(rpc).failed(error);
            self.timeline.sampling.on_trouble();
        }
    }

    /// Reports that `peer` has confirmed the leader's entries up to `index`.
    pub fn matched(&mut self, peer: u64, index: u64) {
        self.timeline.words.knows_progress.store(true, Relaxed);
        if self.peer(peer).is_some_and(|peer| index > peer.link.acknowledged()) {
            let now = self.now();
            self.peer(peer).into_iter().for_each(|peer| peer.link.on_acknowledged(index, || now));
        }
    }

    /// Reports entries or a heartbeat from `leader`, which need not be a known member yet. Of the
    /// senders that are not, only the latest 16 keep their series.
    #[inline(always)]
    pub fn received(&mut self, leader: u64) {
        self.on_event();
        match self.peer(leader) {
            Some(peer) => peer.link.count(Traffic::Received, 1),
            None => self.add_sender(leader),
        }
    }

    #[cold]
    fn add_sender(&mut self, id: u64) {
        if id != self.cluster.id {
            // At the limit, forget the earlier senders now. The next tick would do that, but a loop
            // need not tick.
            if self.peers.iter().filter(|peer| !self.cluster.lists(peer.id)).count() >= MAX_UNLISTED
            {
                self.publish_cluster_state();
            }
            let peer = PeerState::new(&self.shared.replica, id);
            peer.link.count(Traffic::Received, 1);
            self.peers.push(peer);
            // Wake the collector. While the group is idle, it looks only at the peers that it
            // already knows.
            self.with_state(|_| ());
            self.cluster.is_stale = true;
        }
    }

    /// Marks the peers that have not answered for too many ticks. Returns `true` if there are new
    /// ones.
    pub(super) fn find_late_peers(&self) -> bool {
        let Some(timeout) = self.cluster.peer_timeout else { return false };
        let late = self.peers.iter().filter(|peer| {
            self.time.ticks() - peer.answered_tick > timeout && !peer.link.is_late.load(Relaxed)
        });
        late.map(|peer| peer.link.is_late.store(true, Relaxed)).count() > 0
    }
}

/// Counts the response to a vote, to an untimed request, or to a request that was open while the
/// loop was stalled. Its duration is not used as the link's round trip, because what is left after
/// subtracting a stall says nothing about the link.
#[cold]
#[inline(never)]
fn count_rare_response(
    replica: &Replica<u64>,
    peer: &PeerState,
    Request { rpc, sent_at }: Request,
    time: &LoopTime,
) {
    match rpc {
        Rpc::AppendEntries => peer.link.count(Traffic::Succeeded, 1),
        _ => peer.member.as_peer().series().peer().requests(rpc).ok.inc(),
    }
    if sent_at != Instant::ZERO {
        replica.series().raft.rpc_duration.at(rpc).record(time.unstalled_since(sent_at).ns());
    }
}
