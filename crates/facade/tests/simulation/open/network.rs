//! Carries calls between nodes, with the delays and losses of the environment.

use super::runtime::{now, sleep, spawn_on};
use super::{Place, Running, Types};
use crate::environment::{Id, SECOND};
use openraft::error::{
    Fatal, InstallSnapshotError, RPCError, RaftError, ReplicationClosed, StreamingError,
    Unreachable,
};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{Entry, Snapshot, Vote};
use std::io;
use std::time::Duration;

type CallError<E = openraft::error::Infallible> = RPCError<Id, (), RaftError<Id, E>>;

#[derive(Clone)]
pub struct Link {
    pub(super) place: Place,
    pub target: Id,
}

/// A call that has no result yet. openraft drops it when it times out.
struct Call<'a> {
    link: &'a Link,
    rpc: &'static str,
    began: Duration,
    timeout: Duration,
}

impl Call<'_> {
    fn end(&self, error: Option<&str>) {
        let Call { link, rpc, began, .. } = *self;
        link.place.with(|node| node.record.call_ended(link.target, rpc, began, error));
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() && now() - self.began >= self.timeout {
            self.end(Some("timeout"));
        }
    }
}

impl Link {
    async fn travel(&self, from: Id, to: Id) {
        let transit = self.place.world().environment.transit(from, to);
        match transit {
            Some(delay) => sleep(delay).await,
            None => std::future::pending().await,
        }
    }

    /// Runs `serve` on the target. It fails if the target is down or crashes meanwhile.
    async fn call<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &self,
        rpc: &'static str,
        timeout: Duration,
        serve: impl FnOnce(Running) -> F + Send,
    ) -> Result<T, Unreachable> {
        let call = Call { link: self, rpc, began: now(), timeout };
        self.travel(self.place.id, self.target).await;
        let response = match self.place.of(self.target).running() {
            Some(node) => spawn_on(self.target, serve(node)).await.ok().flatten(),
            None => None,
        };
        self.travel(self.target, self.place.id).await;
        call.end(response.is_none().then_some("connection_refused"));
        std::mem::forget(call);
        response.ok_or_else(|| Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionRefused)))
    }
}

impl RaftNetworkFactory<Types> for Link {
    type Network = Link;

    async fn new_client(&mut self, target: Id, _: &()) -> Link {
        Link { target, ..self.clone() }
    }
}

impl RaftNetwork<Types> for Link {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Id>, CallError> {
        let bytes = (request.entries.len() * size_of::<Entry<Types>>()) as u64;
        self.place.with(|node| {
            node.record.tally.add("append_entries_sent_total", self.target, 1);
            node.record.tally.add("append_entries_sent_bytes_total", self.target, bytes);
        });
        let (from, target) = (self.place.id, self.place.of(self.target));
        let serve = |node: Running| async move {
            target.with(|node| node.record.tally.add("append_entries_received_total", from, 1));
            let response = node.append_entries(request).await.ok()?;
            let reason = match response {
                AppendEntriesResponse::HigherVote(_) => "stale_term",
                AppendEntriesResponse::Conflict => "log_inconsistency",
                _ => return Some(response),
            };
            target.with(|node| node.record.tally.add("append_entries_rejected_total", reason, 1));
            Some(response)
        };
        Ok(self.call("append_entries", option.hard_ttl(), serve).await?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Id>,
        option: RPCOption,
    ) -> Result<VoteResponse<Id>, CallError> {
        let term = request.vote.leader_id().term;
        let serve = |node: Running| async move { node.vote(request).await.ok() };
        let response = self.call("vote", option.hard_ttl(), serve).await?;
        if response.vote_granted {
            self.place.with(|node| node.record.vote_granted(term));
        }
        Ok(response)
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<Id>, CallError<InstallSnapshotError>> {
        unreachable!("snapshots are sent whole")
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<Id>,
        snapshot: Snapshot<Types>,
        _: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Id>, StreamingError<Types, Fatal<Id>>> {
        let serve = move |node: Running| async move {
            sleep(SECOND).await;
            node.install_full_snapshot(vote, snapshot).await.ok()
        };
        let call = self.call("install_snapshot", Duration::MAX, serve);
        let sent =
            <super::Simulated as openraft::AsyncRuntime>::timeout(option.hard_ttl(), call).await;
        let sent = sent.unwrap_or_else(|_| {
            self.place.with(|node| {
                node.record.call_ended(
                    self.target,
                    "install_snapshot",
                    now(),
                    Some("connection_refused"),
                )
            });
            Err(Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionRefused)))
        });
        let outcome = if sent.is_ok() { "send,ok" } else { "send,error" };
        self.place.with(|node| node.record.tally.add("snapshot_transfers_total", outcome, 1));
        Ok(sent?)
    }
}
