//! Wraps `Raft`: records requests from peers and clients.

use super::contents::Contents;
use super::translate::index_of;
use crate::consensus::Reads;
use crate::openraft_common::{ClientWrite, ProbeState, state_if_recording};
use openraft::error::{CheckIsLeaderError, ClientWriteError, Fatal, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteResponse, ClientWriteResult,
    responder::Responder,
};
use openraft::{AsyncRuntime, LogId, OptionalSend, Raft, RaftTypeConfig};
use std::error::Error;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use tachometer_catalogue::raft::{Rejection, SnapshotTrigger};

type JoinError<C> = <<C as RaftTypeConfig>::AsyncRuntime as AsyncRuntime>::JoinError;
type Receiver<C> = <<C as RaftTypeConfig>::Responder as Responder<C>>::Receiver;
type WriteError<C> = ClientWriteError<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node>;

/// A wrapper around `Raft` that counts incoming requests. Created by
/// [`Probe::follow`](super::Probe::follow).
///
/// Use it in place of the `Raft`, whose other methods are available through `Deref`.
///
/// # Calls that bypass the wrapper
///
/// The methods that come through `Deref` bypass the wrapper, and so does a function that takes a
/// `&Raft`. Such a write is counted only if it succeeds, and is timed from its append until its
/// apply. Such a read is not counted, so report it with [`Probe::reads`](super::Probe::reads).
///
/// openraft does not tell whether a cancelled write was applied. If some writes bypass the wrapper
/// and others are cancelled, the successes after an election or a pause can be off by as many as
/// were cancelled. The probe warns once it has counted such a mix. Send all writes one way, or use
/// [`Probe::writes`](super::Probe::writes).
///
/// If two probes in one scope follow one node, send writes through the wrapper of the probe that
/// wraps the storage. Those through the other count twice.
pub struct ProbedRaft<C: RaftTypeConfig, K> {
    pub(super) raft: Raft<C>,
    /// `None` if the probe is off.
    pub(super) shared: Option<Arc<ProbeState<C::NodeId, K>>>,
}

impl<C: RaftTypeConfig, K: Contents<C>> ProbedRaft<C, K> {
    /// Calls [`Raft::append_entries`], and counts the request and any rejection.
    ///
    /// # Errors
    /// Returns the error of the wrapped call.
    pub async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendEntriesResponse<C::NodeId>, RaftError<C::NodeId>> {
        let Some(shared) = state_if_recording(&self.shared) else {
            return self.raft.append_entries(request).await;
        };
        if let Some(leader) = request.vote.leader_id().voted_for() {
            shared.on_append_received(&leader);
        }
        let response = self.raft.append_entries(request).await;
        let rejection = match &response {
            Ok(AppendEntriesResponse::HigherVote(_)) => Rejection::StaleTerm,
            Ok(AppendEntriesResponse::Conflict) => Rejection::LogInconsistency,
            Ok(AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_))
            | Err(_) => return response,
        };
        shared.replica.series().raft.append_entries_rejected.at(rejection).inc();
        response
    }

    /// Calls [`Raft::client_write`], counts the proposed commands by outcome, and times the stages
    /// of a successful write.
    ///
    /// If the future is dropped before it completes, as after a timeout, the commands count as
    /// errors, even if the entry is committed later.
    ///
    /// # Errors
    /// Returns the error of the wrapped call.
    pub async fn client_write<E>(
        &self,
        data: C::D,
    ) -> Result<ClientWriteResponse<C>, RaftError<C::NodeId, WriteError<C>>>
    where
        Receiver<C>: Future<Output = Result<ClientWriteResult<C>, E>>,
        E: Error + OptionalSend,
    {
        let recording = state_if_recording(&self.shared);
        let Some(shared) = recording.filter(|shared| shared.replica.writes.get().is_none()) else {
            return self.raft.client_write(data).await;
        };
        let write = ClientWrite::start(shared, shared.contents.proposed(&data));
        let result = self.raft.client_write(data).await;
        match &result {
            Ok(response) => write.succeeded(response.log_id.index),
            Err(_) => write.refused(),
        }
        result
    }

    /// Does what [`Raft::ensure_linearizable`] does, counts the read by outcome, and times its
    /// waits for the quorum and for the apply. If the future is dropped before it completes, the
    /// read counts as an error.
    ///
    /// # Errors
    /// Returns the error of that method.
    pub async fn ensure_linearizable(
        &self,
    ) -> Result<
        Option<LogId<C::NodeId>>,
        RaftError<C::NodeId, CheckIsLeaderError<C::NodeId, C::Node>>,
    > {
        let mut read =
            self.shared.as_ref().map_or(Reads::off(), |shared| shared.wrapped_reads()).start();
        let (needed, applied) = self.raft.get_read_log_id().await?;
        read.confirmed();
        if index_of(&applied) < index_of(&needed) {
            let wait = self.raft.wait(None);
            // Without a timeout, only a shutdown ends the wait early.
            wait.applied_index_at_least(index_of(&needed), "a read")
                .await
                .or(Err(Fatal::Stopped))?;
        }
        read.succeeded();
        Ok(needed)
    }

    /// Requests a Raft snapshot like `trigger().snapshot()`, and records `trigger` as its reason.
    ///
    /// Snapshots that are not requested through this method have the log size as their reason. If
    /// openraft takes no snapshot now, `trigger` is recorded for the next snapshot that it takes.
    ///
    /// # Errors
    /// Returns an error if the node has stopped.
    pub async fn take_snapshot(&self, trigger: SnapshotTrigger) -> Result<(), Fatal<C::NodeId>> {
        if let Some(shared) = &self.shared {
            *shared.next_snapshot_trigger.lock() = Some(trigger);
        }
        self.raft.trigger().snapshot().await
    }

    /// Calls [`Raft::shutdown`]. When this returns, the gauges show that the node is not running.
    ///
    /// # Errors
    /// Returns the error of the wrapped call.
    pub async fn shutdown(&self) -> Result<(), JoinError<C>> {
        let result = self.raft.shutdown().await;
        if let Some(shared) = &self.shared {
            shared.on_stopped();
        }
        result
    }
}

impl<C: RaftTypeConfig, K> Deref for ProbedRaft<C, K> {
    type Target = Raft<C>;

    fn deref(&self) -> &Raft<C> {
        &self.raft
    }
}

impl<C: RaftTypeConfig, K> Clone for ProbedRaft<C, K> {
    fn clone(&self) -> Self {
        Self { raft: self.raft.clone(), shared: self.shared.clone() }
    }
}

impl<C: RaftTypeConfig, K> fmt::Debug for ProbedRaft<C, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.shared.as_ref().map(|shared| &shared.node);
        f.debug_struct("ProbedRaft").field("node", &node).finish_non_exhaustive()
    }
}
