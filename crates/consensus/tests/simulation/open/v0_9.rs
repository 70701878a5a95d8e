//! Connects openraft 0.9 and its adapter to the simulated network and disks.

use super::network::{Deadline, Failure, Link};
use super::node_truth::{self, Status};
use super::runtime::Simulated;
use super::storage::{Builder, Effect, Log, Machine, SNAPSHOT_BYTES, State};
use super::{
    Command, ELECTION_TIMEOUT_MS, HEARTBEAT_MS, Handle, RETAINED_ENTRIES, SNAPSHOT_EVERY,
    SNAPSHOT_TIMEOUT_MS, Version,
};
use crate::environment::{Id, Setup};
use crate::truth::Membership;
use openraft::error::{
    Fatal, Infallible, InstallSnapshotError, RPCError, RaftError, ReplicationClosed,
    StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::{LogFlushed, LogState, RaftLogStorage, RaftStateMachine};
use openraft::{
    ChangeMembers, Config, Entry, EntryPayload, LogId, OptionalSend, RPCTypes, Raft, RaftLogReader,
    RaftSnapshotBuilder, Snapshot, SnapshotMeta, SnapshotPolicy, StorageError, StorageIOError,
    StoredMembership, Vote,
};
use std::fmt::Debug;
use std::io::{self, Cursor};
use std::ops::RangeBounds;
use std::sync::Arc;
use tachometer::Registry;
use tachometer::catalogue::raft::SnapshotTrigger;
use tachometer::facade::consensus::Requests;
use tachometer::facade::openraft::{Plain, Probe, ProbedRaft};

type RaftNode = ProbedRaft<Types, Plain>;
type CallError<E = Infallible> = RPCError<Id, (), RaftError<Id, E>>;
type StorageResult<T> = Result<T, StorageError<Id>>;

openraft::declare_raft_types!(pub Types: D = (), R = (), Node = (), AsyncRuntime = Simulated);

#[derive(Clone, Copy)]
pub struct V0_9;

impl Version for V0_9 {
    const CAN_TRANSFER_LEADERSHIP: bool = false;
    const WORKS_DURING_FLUSH: bool = false;
    type Probe = Probe<Types>;
    type RaftNode = RaftNode;
    type Entry = Entry<Types>;
    type LogId = LogId<Id>;
    type Vote = Vote<Id>;
    type Membership = StoredMembership<Id, ()>;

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
            Command::Read => return node.ensure_linearizable().await.is_ok(),
            Command::Lead(_) => return node.trigger().elect().await.is_ok(),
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
        Some(Self::index(node.client_write(()).await.ok()?.log_id))
    }

    fn leading_term(node: &Self::RaftNode) -> Option<u64> {
        let receiver = node.metrics();
        let metrics = receiver.borrow();
        let leads = metrics.state.is_leader() && metrics.current_leader == Some(metrics.id);
        leads.then_some(metrics.current_term)
    }

    fn known_leader(node: &Self::RaftNode) -> Option<Id> {
        node.metrics().borrow().current_leader
    }

    fn status(node: &Self::RaftNode) -> Status {
        let receiver = node.metrics();
        let metrics = receiver.borrow();
        Status {
            id: metrics.id,
            is_leader: metrics.state.is_leader(),
            is_candidate: metrics.state.is_candidate(),
            term: metrics.current_term,
            leader: metrics.current_leader,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            // The metrics of openraft 0.9 have no commit index.
            committed: 0,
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
        id.index
    }

    fn log_id(entry: &Self::Entry) -> Self::LogId {
        entry.log_id
    }

    fn members(stored: &Self::Membership) -> Membership {
        stored.nodes().map(|(id, _)| (*id, stored.voter_ids().any(|voter| voter == *id))).collect()
    }
}

impl RaftNetworkFactory<Types> for Link<V0_9> {
    type Network = Self;

    async fn new_client(&mut self, target: Id, _: &()) -> Self {
        Link { target, ..self.clone() }
    }
}

/// Returns the error for a refused connection.
fn refused(_: Failure) -> Unreachable {
    Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionRefused))
}

impl RaftNetwork<Types> for Link<V0_9> {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Id>, CallError> {
        let deadline = Deadline::Caller(option.hard_ttl());
        let serve = |node: RaftNode| async move {
            let response = node.append_entries(request).await.ok()?;
            let rejection = match response {
                AppendEntriesResponse::HigherVote(_) => Some("stale_term"),
                AppendEntriesResponse::Conflict => Some("log_inconsistency"),
                _ => None,
            };
            Some((response, rejection))
        };
        Ok(self.append(deadline, serve).await.map_err(refused)?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Id>,
        option: RPCOption,
    ) -> Result<VoteResponse<Id>, CallError> {
        let term = request.vote.leader_id().term;
        let deadline = Deadline::Caller(option.hard_ttl());
        let serve = |node: RaftNode| async move { node.vote(request).await.ok() };
        let response = self.call("vote", deadline, serve).await.map_err(refused)?;
        if response.vote_granted {
            self.handle.with(|node| node.truth.vote_granted(term));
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
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Id>, StreamingError<Types, Fatal<Id>>> {
        let serve = move |node: RaftNode| async move {
            node.install_full_snapshot(vote, snapshot).await.ok()
        };
        let action = RPCTypes::InstallSnapshot;
        let (id, target) = (self.handle.id, self.target);
        let timeout = option.hard_ttl();
        self.snapshot(timeout, serve).await.map_err(|failure| match failure {
            Failure::Refused => refused(failure).into(),
            Failure::Timeout => Timeout { action, id, target, timeout }.into(),
        })
    }
}

impl RaftLogReader<Types> for Log<V0_9> {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> StorageResult<Vec<Entry<Types>>> {
        Ok(self.entries(range))
    }
}

impl RaftLogStorage<Types> for Log<V0_9> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> StorageResult<LogState<Types>> {
        let [last_purged_log_id, last_log_id] = self.bounds();
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &Vote<Id>) -> StorageResult<()> {
        let (term, candidate) = (vote.leader_id().term, vote.leader_id().node_id);
        self.write_vote(*vote, node_truth::Vote { term, candidate, is_committed: vote.committed })
            .await;
        Ok(())
    }

    async fn read_vote(&mut self) -> StorageResult<Option<Vote<Id>>> {
        Ok(self.handle.with(|node| node.disk.vote))
    }

    async fn save_committed(&mut self, committed: Option<LogId<Id>>) -> StorageResult<()> {
        self.commit(committed).await;
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<Types>) -> StorageResult<()>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let written =
            self.write(entries.into_iter().collect(), || callback.log_io_completed(Ok(())));
        Ok(written.await.map_err(|error| StorageIOError::write_logs(&error))?)
    }

    async fn truncate(&mut self, from: LogId<Id>) -> StorageResult<()> {
        self.remove_from(from.index);
        Ok(())
    }

    async fn purge(&mut self, upto: LogId<Id>) -> StorageResult<()> {
        self.remove_upto(upto).await;
        Ok(())
    }
}

/// Returns a snapshot whose metadata holds the state. Its data is only padding.
fn snapshot_of((last_log_id, last_membership): State<V0_9>) -> Snapshot<Types> {
    let meta =
        SnapshotMeta { last_log_id, last_membership, snapshot_id: format!("{last_log_id:?}") };
    Snapshot { meta, snapshot: Box::new(Cursor::new(vec![0; SNAPSHOT_BYTES])) }
}

impl RaftStateMachine<Types> for Machine<V0_9> {
    type SnapshotBuilder = Builder<V0_9>;

    async fn applied_state(&mut self) -> StorageResult<State<V0_9>> {
        Ok(self.0.with(|node| node.disk.state.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> StorageResult<Vec<()>>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let effect = |Entry { log_id, payload }: Entry<Types>| match payload {
            EntryPayload::Blank => (log_id, Effect::None),
            EntryPayload::Normal(()) => (log_id, Effect::Command),
            EntryPayload::Membership(members) => {
                (log_id, Effect::Membership(StoredMembership::new(Some(log_id), members)))
            }
        };
        let applied = self.apply_batch(async move { entries.into_iter().map(effect).collect() });
        let count = applied.await.map_err(|error| StorageIOError::write_state_machine(&error))?;
        // openraft expects one response for each applied entry.
        Ok(vec![(); count])
    }

    async fn get_snapshot_builder(&mut self) -> Builder<V0_9> {
        self.builder()
    }

    async fn begin_receiving_snapshot(&mut self) -> StorageResult<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<Id, ()>,
        _: Box<Cursor<Vec<u8>>>,
    ) -> StorageResult<()> {
        self.install((meta.last_log_id, meta.last_membership.clone())).await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> StorageResult<Option<Snapshot<Types>>> {
        Ok(self.0.with(|node| node.disk.snapshot.clone()).map(snapshot_of))
    }
}

impl RaftSnapshotBuilder<Types> for Builder<V0_9> {
    async fn build_snapshot(&mut self) -> StorageResult<Snapshot<Types>> {
        Ok(snapshot_of(self.build().await))
    }
}
