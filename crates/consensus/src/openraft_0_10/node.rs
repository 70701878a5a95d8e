//! Wraps `Raft`: records requests from peers and clients.

use super::contents::Contents;
use super::state_machine::ProbedStateMachine;
use crate::consensus::Reads;
use crate::openraft_common::{ClientWrite, ProbeState, state_if_recording};
use futures_util::{Stream, StreamExt as _};
use openraft_0_10::base::BoxStream;
use openraft_0_10::errors::{ClientWriteError, Fatal, LinearizableReadError, RaftError};
use openraft_0_10::raft::linearizable_read::{LinearizerOption, ReadLogId};
use openraft_0_10::raft::{AppendEntriesRequest, AppendError, AppendResult, ClientWriteResponse};
use openraft_0_10::storage::RaftStateMachine;
use openraft_0_10::type_config::alias::JoinErrorOf;
use openraft_0_10::vote::{RaftLeaderId as _, RaftVote as _};
use openraft_0_10::{OptionalSend, Raft, RaftTypeConfig};
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use tachometer_catalogue::raft::{Rejection, SnapshotTrigger};

/// A wrapper around `Raft` that counts incoming requests. Created by
/// [`Probe::follow`](super::Probe::follow).
///
/// Use it in place of the `Raft`, whose other methods are available through `Deref`. `M` is the
/// application's state machine.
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
pub struct ProbedRaft<C: RaftTypeConfig, M: RaftStateMachine<C>, K: Contents<C> = super::Plain> {
    pub(super) raft: Raft<C, ProbedStateMachine<C, M, K>>,
    /// `None` if the probe is off.
    pub(super) shared: Option<Arc<ProbeState<C::NodeId, K>>>,
}

impl<C: RaftTypeConfig, M: RaftStateMachine<C>, K: Contents<C>> ProbedRaft<C, M, K> {
    /// Calls [`Raft::append_entries`], and counts the request and any rejection.
    ///
    /// # Errors
    /// Returns the error of the wrapped call.
    pub async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendResult<C>, RaftError<C>> {
        let Some(shared) = state_if_recording(&self.shared) else {
            return self.raft.append_entries(request).await;
        };
        shared.on_append_received(request.vote.leader_id().node_id());
        let response = self.raft.append_entries(request).await?;
        count_rejection::<C, K>(shared, &response);
        Ok(response)
    }

    /// Calls [`Raft::stream_append`], and counts the requests and any rejection.
    pub fn stream_append<S>(
        &self,
        requests: S,
    ) -> BoxStream<'static, Result<AppendResult<C>, Fatal<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + OptionalSend + 'static,
    {
        let shared_for_requests = self.shared.clone();
        let shared_for_responses = self.shared.clone();
        let requests = requests.inspect(move |request| {
            if let Some(shared) = state_if_recording(&shared_for_requests) {
                shared.on_append_received(request.vote.leader_id().node_id());
            }
        });
        Box::pin(self.raft.stream_append(requests).inspect(move |response| {
            if let Some(shared) = state_if_recording(&shared_for_responses)
                && let Ok(response) = response
            {
                count_rejection::<C, K>(shared, response);
            }
        }))
    }

    /// Calls [`Raft::client_write`], counts the proposed commands by outcome, and times the stages
    /// of a successful write.
    ///
    /// If the future is dropped before it completes, as after a timeout, the commands count as
    /// errors, even if the entry is committed later.
    ///
    /// # Errors
    /// Returns the error of the wrapped call.
    pub async fn client_write(
        &self,
        data: C::D,
    ) -> Result<ClientWriteResponse<C>, RaftError<C, ClientWriteError<C>>> {
        let recording = state_if_recording(&self.shared);
        let Some(shared) = recording.filter(|shared| shared.replica.writes.get().is_none()) else {
            return self.raft.client_write(data).await;
        };
        let write = ClientWrite::start(shared, shared.contents.proposed(&data));
        let result = self.raft.client_write(data).await;
        match &result {
            Ok(response) => write.succeeded(response.log_id.index()),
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
        option: impl Into<LinearizerOption>,
    ) -> Result<ReadLogId<C>, RaftError<C, LinearizableReadError<C>>> {
        let mut read =
            self.shared.as_ref().map_or(Reads::off(), |shared| shared.wrapped_reads()).start();
        let linearizer = self.raft.get_read_linearizer(option).await?;
        read.confirmed();
        let ready = linearizer.await_ready(&self.raft).await?;
        read.succeeded();
        Ok(ready.read_log_id())
    }

    /// Requests a Raft snapshot like `trigger().snapshot()`, and records `trigger` as its reason.
    ///
    /// Snapshots that are not requested through this method have the log size as their reason. If
    /// openraft takes no snapshot now, `trigger` is recorded for the next snapshot that it takes.
    ///
    /// # Errors
    /// Returns an error if the node has stopped.
    pub async fn take_snapshot(&self, trigger: SnapshotTrigger) -> Result<(), Fatal<C>> {
        if let Some(shared) = &self.shared {
            *shared.next_snapshot_trigger.lock() = Some(trigger);
        }
        self.raft.trigger().snapshot().await
    }

    /// Calls [`Raft::shutdown`]. When this returns, the gauges show that the node is not running.
    ///
    /// # Errors
    /// Returns the error of the wrapped call.
    pub async fn shutdown(&self) -> Result<(), JoinErrorOf<C>> {
        let result = self.raft.shutdown().await;
        if let Some(shared) = &self.shared {
            shared.on_stopped();
        }
        result
    }
}

#[inline]
fn count_rejection<C: RaftTypeConfig, K>(
    shared: &ProbeState<C::NodeId, K>,
    response: &AppendResult<C>,
) {
    let rejection = match response {
        Ok(_) => return,
        Err(AppendError::Conflict { .. }) => Rejection::LogInconsistency,
        Err(AppendError::HigherVote(_)) => Rejection::StaleTerm,
    };
    shared.replica.series().raft.append_entries_rejected.at(rejection).inc();
}

impl<C: RaftTypeConfig, M: RaftStateMachine<C>, K: Contents<C>> Deref for ProbedRaft<C, M, K> {
    type Target = Raft<C, ProbedStateMachine<C, M, K>>;

    fn deref(&self) -> &Self::Target {
        &self.raft
    }
}

impl<C: RaftTypeConfig, M: RaftStateMachine<C>, K: Contents<C>> Clone for ProbedRaft<C, M, K> {
    fn clone(&self) -> Self {
        Self { raft: self.raft.clone(), shared: self.shared.clone() }
    }
}

impl<C: RaftTypeConfig, M: RaftStateMachine<C>, K: Contents<C>> fmt::Debug for ProbedRaft<C, M, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.shared.as_ref().map(|shared| &shared.node);
        f.debug_struct("ProbedRaft").field("node", &node).finish_non_exhaustive()
    }
}
