//! Wraps the network: records the result and duration of every call to a peer.

#![allow(clippy::result_large_err, reason = "the errors are openraft's own")]

use super::SAMPLE_EVERY;
use super::contents::Contents;
use super::shared::ProbeState;
use crate::consensus::member::{Member, Peer};
use openraft::error::{
    Fatal, InstallSnapshotError, RPCError, RaftError, ReplicationClosed, StreamingError,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftTypeConfig, Snapshot, Vote};
use std::error::Error;
use std::future::Future;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{Direction, Outcome, Rpc, RpcError};
use tachometer_engine::{Sampler, Stamp};

type CallError<C, E> =
    RPCError<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node, RaftErrorOf<C, E>>;
type RaftErrorOf<C, E> = RaftError<<C as RaftTypeConfig>::NodeId, E>;
type Plainly = openraft::error::Infallible;

/// A network wrapper that records RPCs. Created by [`Probe::network`](super::Probe::network).
pub struct ProbedNetwork<C: RaftTypeConfig, N, K> {
    pub(super) network: N,
    pub(super) shared: Option<Arc<ProbeState<C, K>>>,
}

debug_as! { ProbedNetwork, network }

impl<C, N, K> RaftNetworkFactory<C> for ProbedNetwork<C, N, K>
where
    C: RaftTypeConfig,
    N: RaftNetworkFactory<C>,
    K: Contents<C>,
{
    type Network = ProbedLink<C, N::Network, K>;

    async fn new_client(&mut self, target: C::NodeId, node: &C::Node) -> Self::Network {
        let link = self.network.new_client(target.clone(), node).await;
        let local = self.shared.as_ref().map(|shared| {
            let member = shared.members.with(&shared.metrics, &target, Arc::clone);
            member.peer(&shared.metrics, &target);
            Local { shared: shared.clone(), member }
        });
        ProbedLink { link, local, sampler: Sampler::one_in(SAMPLE_EVERY) }
    }
}

/// A connection to one peer that records its RPCs.
///
/// openraft enforces an RPC's timeout by dropping its future. An RPC that is dropped at its
/// deadline is therefore counted as timed out. One that is dropped earlier, because the caller is
/// no longer the leader, is not counted.
pub struct ProbedLink<C: RaftTypeConfig, N, K> {
    link: N,
    local: Option<Local<C, K>>,
    sampler: Sampler,
}

struct Local<C: RaftTypeConfig, K> {
    shared: Arc<ProbeState<C, K>>,
    member: Arc<Member>,
}

debug_as! { ProbedLink, link }

impl<C: RaftTypeConfig, K: Contents<C>> Local<C, K> {
    fn call(&self, rpc: Rpc, limit: Duration, weight: u32) -> Option<Call<'_, C, K>> {
        let (shared, peer) = (&*self.shared, self.member.peer.get()?);
        Some(Call { shared, peer, rpc, limit, started: Stamp::now(), weight })
    }
}

impl<C, N, K> RaftNetwork<C> for ProbedLink<C, N, K>
where
    C: RaftTypeConfig,
    N: RaftNetwork<C>,
    K: Contents<C>,
{
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<C::NodeId>, CallError<C, Plainly>> {
        let Some(local) = self.local.as_ref().filter(|local| !local.shared.is_paused()) else {
            return self.link.append_entries(request, option).await;
        };
        let weight = self.sampler.draw().map_or(0, NonZeroU32::get);
        let call = local.call(Rpc::AppendEntries, option.hard_ttl(), weight);
        if let Some(call) = &call {
            call.sends(&request.entries);
        }
        let response = self.link.append_entries(request, option).await;
        finish(call, &response);
        response
    }

    async fn vote(
        &mut self,
        request: VoteRequest<C::NodeId>,
        option: RPCOption,
    ) -> Result<VoteResponse<C::NodeId>, CallError<C, Plainly>> {
        let Some(local) = &self.local else { return self.link.vote(request, option).await };
        let call = local.call(Rpc::Vote, option.hard_ttl(), 1);
        let term = request.vote.leader_id().term;
        let response = self.link.vote(request, option).await;
        finish(call, &response);
        if response.as_ref().is_ok_and(|response| response.vote_granted) {
            local.shared.vote_granted(term);
        }
        response
    }

    #[allow(deprecated, reason = "it is, with a feature of openraft that a host may have")]
    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<C>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<C::NodeId>, CallError<C, InstallSnapshotError>> {
        let local = self.local.as_ref();
        let call = local.and_then(|one| one.call(Rpc::InstallSnapshot, option.hard_ttl(), 1));
        let response = self.link.install_snapshot(request, option).await;
        finish(call, &response);
        response
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<C::NodeId>,
        snapshot: Snapshot<C>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C::NodeId>, StreamingError<C, Fatal<C::NodeId>>> {
        let Some(local) = &self.local else {
            return self.link.full_snapshot(vote, snapshot, cancel, option).await;
        };
        // A snapshot takes as long as it takes: it is given up from the inside.
        let call = local.call(Rpc::InstallSnapshot, Duration::MAX, 1);
        let sent = self.link.full_snapshot(vote, snapshot, cancel, option).await;
        let shared = &local.shared;
        if let Some(call) = call {
            match &sent {
                Ok(_) => call.finish(Ok(())),
                // The leader's own doing: the peer did not fail.
                Err(StreamingError::Closed(_) | StreamingError::StorageError(_)) => {}
                Err(error) => call.finish(Err(shared.streaming_error(error))),
            }
        }
        let outcome = if sent.is_ok() { Outcome::Ok } else { Outcome::Error };
        shared.metrics.snapshot_transfers.at((Direction::Send, outcome)).inc();
        sent
    }

    fn backoff(&self) -> Backoff {
        self.link.backoff()
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> ProbeState<C, K> {
    fn call_error<E: Error>(&self, error: &RPCError<C::NodeId, C::Node, E>) -> RpcError {
        match error {
            RPCError::Timeout(_) => RpcError::Timeout,
            RPCError::Unreachable(error) => self.contents.unreachable(error),
            RPCError::Network(_) => RpcError::Network,
            RPCError::PayloadTooLarge(_) | RPCError::RemoteError(_) => RpcError::Other,
        }
    }

    fn streaming_error<E: Error>(&self, error: &StreamingError<C, E>) -> RpcError {
        match error {
            StreamingError::Timeout(_) => RpcError::Timeout,
            StreamingError::Unreachable(error) => self.contents.unreachable(error),
            StreamingError::Network(_) => RpcError::Network,
            StreamingError::Closed(_)
            | StreamingError::StorageError(_)
            | StreamingError::RemoteError(_) => RpcError::Other,
        }
    }
}

struct Call<'a, C: RaftTypeConfig, K: Contents<C>> {
    shared: &'a ProbeState<C, K>,
    peer: &'a Peer,
    rpc: Rpc,
    limit: Duration,
    started: Stamp,
    /// How many calls this one's time stands for; zero if it is not recorded.
    weight: u32,
}

fn finish<C: RaftTypeConfig, K: Contents<C>, T, E: Error>(
    call: Option<Call<'_, C, K>>,
    response: &Result<T, RPCError<C::NodeId, C::Node, E>>,
) {
    if let Some(call) = call {
        let shared = call.shared;
        call.finish(response.as_ref().map(drop).map_err(|error| shared.call_error(error)));
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> Call<'_, C, K> {
    fn sends(&self, entries: &[C::Entry]) {
        let metrics = &self.peer.metrics;
        if entries.is_empty() {
            // Every other call: it only says what is committed.
            return metrics.append_entries_sent.inc();
        }
        let bytes = entries.iter().map(|entry| self.shared.contents.bytes(entry)).sum();
        let group = tachometer_engine::group();
        group.add(&metrics.append_entries_sent, 1);
        group.add(&metrics.append_entries_sent_bytes, bytes);
    }

    /// Only a call that was answered says how long an answer takes.
    fn finish(self, result: Result<(), RpcError>) {
        self.record(result);
        // It has nothing to free, and only a call without an end is looked at when it is dropped.
        std::mem::forget(self);
    }

    fn record(&self, result: Result<(), RpcError>) {
        let requests = self.peer.metrics.requests(self.rpc);
        match result {
            Ok(()) => {
                requests.ok.inc();
                self.peer.silence.answered_call(self.started);
                if self.weight > 0 {
                    let took = self.started.elapsed_ns();
                    let durations = self.shared.metrics.rpc_duration.at(self.rpc);
                    durations.record_n(took, self.weight.into());
                }
            }
            Err(error) => {
                requests.failed(error);
                self.peer.silence.call_failed();
            }
        }
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> Drop for Call<'_, C, K> {
    fn drop(&mut self) {
        if Duration::from_nanos(self.started.elapsed_ns()) >= self.limit {
            self.record(Err(RpcError::Timeout));
        }
    }
}
