//! Connects openraft 0.10 and its adapter to the simulated network and disks.

use super::network::{Deadline, Failure, Link};
use super::node_truth::{self, Status};
use super::runtime::{Simulated, now, timeout};
use super::storage::{Builder, Effect, Log, Machine, SNAPSHOT_BYTES, State};
use super::{
    Command, ELECTION_TIMEOUT_MS, HEARTBEAT_MS, Handle, RETAINED_ENTRIES, SNAPSHOT_EVERY,
    SNAPSHOT_TIMEOUT_MS, Version,
};
use crate::environment::{Id, Setup};
use crate::truth::Membership;
use futures_util::{Stream, StreamExt as _, stream};
use openraft_0_10::async_runtime::WatchReceiver as _;
use openraft_0_10::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft_0_10::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft_0_10::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft_0_10::storage::{
    EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine,
};
use openraft_0_10::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft_0_10::{
    ChangeMembers, Config, EntryPayload, OptionalSend, RPCTypes, Raft, RaftLogReader,
    RaftSnapshotBuilder, ReadPolicy, Snapshot, SnapshotMeta, SnapshotPolicy, StoredMembership,
};
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;
use tachometer::Registry;
use tachometer::catalogue::raft::SnapshotTrigger;
use tachometer::facade::consensus::Requests;
use tachometer::facade::openraft_0_10::{Probe, ProbedRaft};

type RaftNode = ProbedRaft<Types, Machine<V0_10>>;
type Reply<T> = Result<T, RPCError<Types>>;

openraft_0_10::declare_raft_types!(pub Types: D = u8, R = (), Node = (), AsyncRuntime = Simulated);

#[derive(Clone, Copy)]
pub struct V0_10;

impl Version for V0_10 {
    const CAN_TRANSFER_LEADERSHIP: bool = true;
    const WORKS_DURING_FLUSH: bool = true;
    type Probe = Probe<Types>;
    type RaftNode = RaftNode;
    type Entry = EntryOf<Types>;
    type LogId = LogIdOf<Types>;
    type Vote = VoteOf<Types>;
    type Membership = StoredMembershipOf<Types>;

    fn register(scope: &Registry, id: Id) -> Self::Probe {
        crate::served::sampled::timing(Probe::register(scope, id).unwrap(), Probe::sampled_timing)
    }

    fn unregister(probe: &Self::Probe) {
        probe.unregister();
    }

    fn requests(probe: &Self::Probe) -> Requests {
        probe.requests()
    }

    async fn start(handle: Handle<Self>, setup: Setup) -> Self::RaftNode {
        let config = Config {
            heartbeat_interval: HEARTBEAT_MS,
            election_timeout_min: ELECTION_TIMEOUT_MS.start,
            election_timeout_max: ELECTION_TIMEOUT_MS.end,
            install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
            snapshot_policy: if setup.compacts {
                SnapshotPolicy::LogsSinceLast(SNAPSHOT_EVERY)
            } else {
                SnapshotPolicy::Never
            },
            max_in_snapshot_log_to_keep: RETAINED_ENTRIES,
            // Pre-votes stand in for the quorum check of tikv's `raft`.
            enable_pre_vote: Some(setup.checks_quorum),
            ..Config::default()
        };
        // The probe is the adapter: it wraps the log, network, state machine and node to record
        // their metrics.
        let probe = handle.with(|node| node.probe.clone());
        let timer = setup.writes_in_background.then(|| probe.append_timer());
        let log = probe.log(Log { handle: handle.clone(), timer });
        // This link only serves as the factory. `new_client` sets the real target.
        let network = probe.network(Link { handle: handle.clone(), target: 0 });
        let config = Arc::new(config.validate().unwrap());
        let machine = Machine(handle.clone());
        let raft = Raft::new(handle.id, config, network, log, probe.state_machine(machine)).await;
        probe.follow(raft.unwrap())
    }

    async fn execute(node: Self::RaftNode, command: Command) -> bool {
        // Membership changes share the call after the `match`. All other commands return early.
        let (change, keeps_old_voters) = match command {
            Command::Initialize(voters) => return node.initialize(voters).await.is_ok(),
            Command::Read => return node.ensure_linearizable(ReadPolicy::ReadIndex).await.is_ok(),
            Command::Lead(to) => return node.trigger().transfer_leader(to).await.is_ok(),
            Command::TakeSnapshot => {
                return node.take_snapshot(SnapshotTrigger::Manual).await.is_ok();
            }
            Command::EnableHeartbeats(is_enabled) => {
                node.runtime_config().heartbeat(is_enabled);
                return true;
            }
            Command::EnableElections(is_enabled) => {
                node.runtime_config().elect(is_enabled);
                return true;
            }
            Command::AddLearners(nodes) => (ChangeMembers::AddNodes(nodes), false),
            Command::RemoveLearners(ids) => (ChangeMembers::RemoveNodes(ids), false),
            Command::ReplaceVoters(ids, keeps_old_voters) => {
                (ChangeMembers::ReplaceAllVoters(ids), keeps_old_voters)
            }
        };
        node.change_membership(change, keeps_old_voters).await.is_ok()
    }

    async fn write(node: Self::RaftNode) -> Option<u64> {
        Some(Self::index(node.client_write(0).await.ok()?.log_id))
    }

    fn leading_term(node: &Self::RaftNode) -> Option<u64> {
        let receiver = node.metrics();
        let metrics = receiver.borrow_watched();
        let leads = metrics.state.is_leader() && metrics.current_leader == Some(metrics.id);
        leads.then_some(metrics.current_term)
    }

    fn known_leader(node: &Self::RaftNode) -> Option<Id> {
        node.metrics().borrow_watched().current_leader
    }

    fn status(node: &Self::RaftNode) -> Status {
        let receiver = node.metrics();
        let metrics = receiver.borrow_watched();
        Status {
            id: metrics.id,
            is_leader: metrics.state.is_leader(),
            is_candidate: metrics.state.is_candidate(),
            term: metrics.current_term,
            leader: metrics.current_leader,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed: metrics.local_committed.map_or(0, Self::index),
            last_applied: metrics.last_applied.map_or(0, Self::index),
            snapshot_index: metrics.snapshot.map_or(0, Self::index),
            purged_index: metrics.purged.map_or(0, Self::index),
            members: Self::members(&metrics.membership_config),
            configs: metrics.membership_config.membership().get_joint_config().clone(),
            replication: (metrics.replication.as_ref()).map(|followers| {
                followers.iter().map(|(id, last)| (*id, last.map(Self::index))).collect()
            }),
        }
    }

    fn index(id: Self::LogId) -> u64 {
        id.index()
    }

    fn log_id(entry: &Self::Entry) -> Self::LogId {
        entry.log_id
    }

    fn members(stored: &Self::Membership) -> Membership {
        stored.nodes().map(|(id, _)| (*id, stored.voter_ids().any(|voter| voter == *id))).collect()
    }
}

impl RaftNetworkFactory<Types> for Link<V0_10> {
    type Network = Self;

    async fn new_client(&mut self, target: Id, _: &()) -> Self {
        Link { target, ..self.clone() }
    }
}

impl Link<V0_10> {
    /// Converts a simulated failure to openraft's error.
    fn error(&self, action: RPCTypes, timeout: Duration, failure: Failure) -> RPCError<Types> {
        match failure {
            Failure::Refused => {
                Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionRefused)).into()
            }
            Failure::Timeout => {
                Timeout { action, id: self.handle.id, target: self.target, timeout }.into()
            }
        }
    }
}

/// openraft 0.10 expects the transport to enforce timeouts.
impl RaftNetworkV2<Types> for Link<V0_10> {
    type SnapshotData = Vec<u8>;

    /// To cover both of openraft's ways to receive entries, followers with an even ID get each
    /// request through `stream_append`, and the other followers through `append_entries`.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Reply<AppendResult<Types>> {
        let limit = option.soft_ttl();
        let is_streamed = self.target.is_multiple_of(2);
        let serve = move |node: RaftNode| async move {
            let result = if is_streamed {
                node.stream_append(stream::iter([request])).next().await?.ok()?
            } else {
                node.append_entries(request).await.ok()?
            };
            let rejection = result.as_ref().err().map(|error| match error {
                AppendError::HigherVote(_) => "stale_term",
                AppendError::Conflict { .. } => "log_inconsistency",
            });
            Some((result, rejection))
        };
        let response = self.append(Deadline::Transport(limit), serve).await;
        response.map_err(|failure| self.error(RPCTypes::AppendEntries, limit, failure))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Reply<VoteResponse<Types>> {
        let term = request.vote.leader_id.term;
        let limit = option.soft_ttl();
        let serve = |node: RaftNode| async move { node.vote(request).await.ok() };
        let response = self.call("vote", Deadline::Transport(limit), serve).await;
        let response = response.map_err(|failure| self.error(RPCTypes::Vote, limit, failure))?;
        if response.vote_granted {
            self.handle.with(|node| node.truth.vote_granted(term));
        }
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Reply<VoteResponse<Types>> {
        self.handle
            .with(|node| node.truth.is_behind &= node.truth.pre_voted_at.replace(now()).is_some());
        let own_last = request.last_log_id;
        let serve = |node: RaftNode| async move { node.pre_vote(request).await.ok() };
        let response = self.call("vote", Deadline::Transport(option.soft_ttl()), serve).await;
        let is_behind = response.as_ref().is_ok_and(|response| response.last_log_id > own_last);
        self.handle.with(|node| node.truth.is_behind |= is_behind);
        response.map_err(|failure| self.error(RPCTypes::Vote, option.soft_ttl(), failure))
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Vec<u8>>,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let serve = move |node: RaftNode| async move {
            node.install_full_snapshot(vote, snapshot).await.ok()
        };
        let sent = self.snapshot(option.hard_ttl(), serve).await;
        sent.map_err(|failure| {
            self.error(RPCTypes::InstallSnapshot, option.hard_ttl(), failure).into()
        })
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Reply<TransferLeaderResponse<Types>> {
        let serve = |node: RaftNode| async move { node.handle_transfer_leader(request).await.ok() };
        let response = timeout(option.soft_ttl(), self.exchange(serve)).await.ok().flatten();
        response.ok_or_else(|| {
            self.error(RPCTypes::TransferLeader, option.soft_ttl(), Failure::Refused)
        })
    }
}

impl RaftLogReader<Types> for Log<V0_10> {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(self.entries(range))
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.handle.with(|node| node.disk.vote))
    }
}

impl RaftLogStorage<Types> for Log<V0_10> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let [last_purged_log_id, last_log_id] = self.bounds();
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let (term, candidate) = (vote.leader_id.term, vote.leader_id.node_id);
        self.write_vote(*vote, node_truth::Vote { term, candidate, is_committed: vote.committed })
            .await;
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.commit(committed).await;
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.write(entries.into_iter().collect(), || callback.io_completed(Ok(()))).await
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.remove_from(last.map_or(0, |id| id.index() + 1));
        Ok(())
    }

    async fn purge(&mut self, upto: LogIdOf<Types>) -> io::Result<()> {
        self.remove_upto(upto).await;
        Ok(())
    }
}

/// Returns a snapshot whose metadata holds the state. Its data is only padding.
fn snapshot_of((last_log_id, last_membership): State<V0_10>) -> SnapshotOf<Types, Vec<u8>> {
    Snapshot {
        meta: SnapshotMeta { last_log_id, last_membership },
        snapshot: vec![0; SNAPSHOT_BYTES],
    }
}

impl RaftStateMachine<Types> for Machine<V0_10> {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Builder<V0_10>;

    async fn applied_state(&mut self) -> io::Result<State<V0_10>> {
        Ok(self.0.with(|node| node.disk.state.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let effect = |item: io::Result<EntryResponder<Types>>| {
            let (entry, responder) = item.unwrap();
            if let Some(responder) = responder {
                responder.send(());
            }
            let id = entry.log_id;
            match entry.payload {
                EntryPayload::Blank => (id, Effect::None),
                EntryPayload::Normal(_) => (id, Effect::Command),
                EntryPayload::Membership(members) => {
                    (id, Effect::Membership(StoredMembership::new(Some(id), members)))
                }
            }
        };
        self.apply_batch(entries.map(effect).collect()).await.map(drop)
    }

    async fn get_snapshot_builder(&mut self) -> Builder<V0_10> {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        _: Vec<u8>,
    ) -> io::Result<()> {
        self.install((meta.last_log_id, meta.last_membership.clone())).await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Vec<u8>>>> {
        Ok(self.0.with(|node| node.disk.snapshot.clone()).map(snapshot_of))
    }
}

impl RaftSnapshotBuilder<Types> for Builder<V0_10> {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Vec<u8>>> {
        Ok(snapshot_of(self.build().await))
    }
}
