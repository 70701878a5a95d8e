//! The true outcomes and durations of one node's requests.
//!
//! The messages of `raft` have no IDs, but the simulation's [`Envelope`]s do. An adapter can only
//! guess which request a response belongs to once messages have been lost, so the checks are exact
//! only while there is no such doubt.

use super::ELECTION_TICKS;
use crate::environment::{Environment, Id, ms};
use crate::links::Links;
use crate::tally::Tally;
use crate::truth::Check;
use raft::SnapshotStatus;
use raft::eraftpb::Message;
use raft::eraftpb::MessageType::{self, *};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

/// A message in transit.
#[derive(Clone)]
pub struct Envelope {
    pub message: Message,
    /// The request that the message is, or that it responds to.
    pub request: Option<Request>,
}

#[derive(Clone, Copy, PartialEq)]
pub struct Request {
    /// Distinguishes the requests of one node.
    number: u64,
    kind: MessageType,
    /// The index that a response echoes if it accepts an append, and if it rejects it.
    echoes: [u64; 2],
    /// When the node's `Ready` handed out the request, on the clock and in ticks.
    pub sent_at: Duration,
    tick: u64,
}

impl Request {
    fn rpc(&self) -> &'static str {
        match self.kind {
            MsgAppend | MsgHeartbeat => "append_entries",
            MsgSnapshot => "install_snapshot",
            _ => "vote",
        }
    }
}

pub fn is_response(message: &Message) -> bool {
    matches!(
        message.get_msg_type(),
        MsgAppendResponse
            | MsgHeartbeatResponse
            | MsgRequestVoteResponse
            | MsgRequestPreVoteResponse
    )
}

/// The requests to one peer.
#[derive(Default)]
struct Peer {
    /// The requests that cannot have timed out yet, and whether each has an outcome.
    recent: VecDeque<(Request, bool)>,
    /// Until this tick, the adapter may disagree about which requests have an outcome.
    doubtful_until: Option<u64>,
}

#[derive(Default)]
pub struct Requests {
    /// The counts by peer and RPC, and the durations by RPC.
    tally: Tally,
    peers: BTreeMap<Id, Peer>,
    sent: u64,
    tick: u64,
    /// The last time for which the loop was blocked for 50 ms or longer.
    stall: Range<Duration>,
    /// For each response that the node has not sent yet, its request.
    pub answered: VecDeque<Option<Request>>,
}

impl Requests {
    /// Records a message that a `Ready` hands out.
    pub fn send(&mut self, message: Message, now: Duration) -> Envelope {
        let (kind, to) = (message.get_msg_type(), message.to);
        let request = match kind {
            MsgAppend | MsgHeartbeat | MsgRequestVote | MsgRequestPreVote | MsgSnapshot => {
                self.sent += 1;
                let echoes = [message.index + message.entries.len() as u64, message.index];
                let request =
                    Request { number: self.sent, kind, echoes, sent_at: now, tick: self.tick };
                if kind != MsgSnapshot {
                    self.tally.add("sent", format_args!("{to},{}", request.rpc()), 1);
                    self.peers.entry(to).or_default().recent.push_back((request, false));
                }
                Some(request)
            }
            _ if is_response(&message) => self.answered.pop_front().unwrap(),
            _ => None,
        };
        Envelope { message, request }
    }

    /// Records a tick. A request that is older than an election timeout is now *settled*: it has
    /// either been answered or timed out.
    pub fn ticked(&mut self) {
        self.tick += 1;
        for (id, peer) in &mut self.peers {
            while let Some((request, _)) =
                peer.recent.front().filter(|(request, _)| request.tick + ELECTION_TICKS < self.tick)
            {
                self.tally.add("settled", format_args!("{id},{}", request.rpc()), 1);
                peer.recent.pop_front();
            }
        }
    }

    /// Records a time in which the loop could not see responses.
    pub fn blocked(&mut self, time: Range<Duration>) {
        if time.end.saturating_sub(time.start) >= ms(50) {
            self.stall = time;
        }
    }

    /// Records that the node stopped, which abandons its requests.
    pub fn stopped(&mut self) {
        self.answered.clear();
        for (id, peer) in std::mem::take(&mut self.peers) {
            for (request, _) in peer.recent {
                self.tally.add("abandoned", format_args!("{id},{}", request.rpc()), 1);
            }
        }
    }

    /// Records a response. `is_member` tells whether the node knows its sender.
    pub fn responded(
        &mut self,
        response: &Envelope,
        is_member: bool,
        links: &mut Links,
        now: Duration,
    ) {
        let Envelope { message, request } = response;
        let (from, kind) = (message.from, message.get_msg_type());
        let is_vote = matches!(kind, MsgRequestVoteResponse | MsgRequestPreVoteResponse);
        let rpc = if is_vote { "vote" } else { "append_entries" };
        self.tally.add("responses", format_args!("{from},{rpc}"), 1);
        let peer = self.peers.entry(from).or_default();
        let oldest = peer.recent.front().map_or(now, |(request, _)| request.sent_at);
        let mut open = peer.recent.iter().filter(|(other, is_done)| {
            !is_done && request.is_some_and(|request| other.kind == request.kind)
        });
        let is_in_order = open.next().is_some_and(|(first, _)| Some(*first) == *request);
        let is_only = open.next().is_none();
        let is_recognizable = request.is_some_and(|request| match request.kind {
            MsgAppend => {
                message.index == request.echoes[usize::from(message.reject)]
                    && message.request_snapshot == 0
            }
            MsgHeartbeat => kind == MsgHeartbeatResponse,
            _ => is_only,
        });
        if let Some((_, is_done)) = peer.recent.iter_mut().find(|(it, _)| Some(*it) == *request) {
            *is_done = true;
        }
        if !(is_in_order && is_recognizable && is_member) {
            peer.doubtful_until = Some(self.tick + ELECTION_TICKS);
        }
        // The last stall must not be charged to the peer, and earlier ones need not be.
        let round_trip = |sent_at: Duration| {
            let after = now - self.stall.end.max(sent_at);
            after..=after + self.stall.start.saturating_sub(sent_at)
        };
        let samples = self.tally.samples(rpc);
        match request.filter(|_| peer.doubtful_until.is_none_or(|tick| tick < self.tick)) {
            Some(request) => {
                let took = round_trip(request.sent_at);
                // Heartbeats are all alike, so an adapter need not time them.
                match request.kind {
                    kind if kind == MsgHeartbeat || took.start() < took.end() => {
                        samples.allow(took.clone(), 1)
                    }
                    _ => samples.require(took.end().as_nanos() as u64),
                }
                links.responded(
                    from,
                    now,
                    took,
                    request.kind == MsgAppend && self.stall.end <= request.sent_at,
                );
                // If heartbeats overlap, a slow one cannot be told from a lost one.
                let is_certain = request.kind != MsgHeartbeat || is_only;
                self.tally.add(
                    "certain responses",
                    format_args!("{from},{rpc}"),
                    is_certain.into(),
                );
            }
            None => {
                let newest = peer.recent.back().map_or(now, |(request, _)| request.sent_at);
                samples.allow(*round_trip(newest).start()..=*round_trip(oldest).end(), 1);
                links.responded(
                    from,
                    now,
                    *round_trip(newest).start()..=*round_trip(oldest).end(),
                    false,
                );
            }
        }
    }

    /// Records a report that the last message to `id` could not be sent.
    pub fn unreachable(&mut self, id: Id) {
        self.tally.add("reports", id, 1);
        let peer = self.peers.entry(id).or_default();
        if let Some((request, is_done)) = peer.recent.iter_mut().rfind(|(_, is_done)| !is_done) {
            *is_done = true;
            if peer.doubtful_until.is_none_or(|tick| tick < self.tick) {
                self.tally.add("certain reports", format_args!("{id},{}", request.rpc()), 1);
            } else {
                peer.doubtful_until = Some(self.tick + ELECTION_TICKS);
            }
        }
    }

    /// Records the report on a snapshot that was sent to `id` and `took` that long.
    pub fn snapshot_sent(&mut self, id: Id, status: SnapshotStatus, took: Duration) {
        let is_ok = status == SnapshotStatus::Finish;
        let result = if is_ok { "ok" } else { "error" };
        self.tally.add("rpc_requests_total", format_args!("{id},{result},install_snapshot"), 1);
        self.tally.add(
            "rpc_errors_total",
            format_args!("other,{id},install_snapshot"),
            (!is_ok).into(),
        );
        if is_ok {
            self.tally.time("install_snapshot", took);
        }
    }

    pub fn check_durations(&mut self, check: &mut Check<'_>) {
        for rpc in ["append_entries", "vote", "install_snapshot"] {
            check.histogram("rpc_duration_seconds", rpc, self.tally.take(rpc));
        }
    }

    /// Checks the results of the requests to `peer`. `is_awake` tells whether the node has ticked
    /// regularly for a few seconds.
    pub fn check_results(
        &self,
        peer: Id,
        is_awake: bool,
        environment: &Environment,
        check: &mut Check<'_>,
    ) {
        let tally = &self.tally;
        let [ok, error] = ["ok", "error"].map(|result| format!("{peer},{result},install_snapshot"));
        check.matches_tally(tally, "rpc_requests_total", &[&ok, &error]);
        check.matches_tally(
            tally,
            "rpc_errors_total",
            &[&format!("other,{peer},install_snapshot")],
        );
        for rpc in ["append_entries", "vote"] {
            let [ok, error] = ["ok", "error"].map(|result| format!("{peer},{result},{rpc}"));
            let count = |name| tally.get(name, format_args!("{peer},{rpc}"));
            let [sent, settled, responses, certain] =
                ["sent", "settled", "responses", "certain responses"].map(count);
            // Every success needs a response, and every settled request without one is an error.
            check.within("rpc_requests_total", &ok, certain, responses);
            let successes = check.exported.get("rpc_requests_total", &ok);
            check.within("rpc_requests_total", &error, settled - successes, sent - successes);
            // Every error that was not reported is a timeout.
            let network = format!("network,{peer},{rpc}");
            let reports = tally.get("reports", peer);
            check.within("rpc_errors_total", &network, count("certain reports"), reports);
            let timeouts = check.exported.get("rpc_requests_total", &error)
                - check.exported.get("rpc_errors_total", &network);
            check.within("rpc_errors_total", format!("timeout,{peer},{rpc}"), timeouts, timeouts);
            // After a few seconds without losses or pauses, every lost request has timed out. Each
            // must then have been counted as an error, even if later requests were answered, and no
            // new errors may appear.
            let quiet_since = check.previous_at.saturating_sub(Duration::from_secs(3));
            if is_awake && environment.is_undisturbed_for(check.now - quiet_since) {
                let recent = self.peers.get(&peer).into_iter().flat_map(|peer| &peer.recent);
                let in_flight = recent.filter(|(it, is_done)| !is_done && it.rpc() == rpc).count();
                let unanswered = sent - count("abandoned") - in_flight as f64 - responses;
                check.within("rpc_requests_total", &error, unanswered, sent);
                check.grew("rpc_requests_total", &error, 0.0, 0.0);
            }
        }
    }
}
