//! The example's storage and network, with faults. All nodes use these types, because openraft's core
//! is compiled again for each combination of network, log, state machine and `Contents`.

pub use super::example::Types;

use super::example;
use super::network::{Link, Network};
use futures_util::Stream;
use openraft_0_10::storage::{
    EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine,
};
use openraft_0_10::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft_0_10::{Config, OptionalSend, Raft, RaftNetworkFactory};
use std::future::pending;
use std::io;
use std::sync::{Arc, OnceLock};
use tachometer::facade::openraft_0_10::{Contents, Probe, ProbedRaft};

/// What a node is made of. Clones share the storage and the network.
#[derive(Clone, Default)]
pub struct Parts {
    pub config: Config,
    pub network: Network,
    pub log: example::Log,
    pub machine: example::Machine,
    /// The state machine from before a restart, of which only the snapshot is left.
    pub earlier: Option<example::Machine>,
    pub fault: Arc<OnceLock<Fault>>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    FullDisk,
    LogPanics,
    ApplyPanics,
    HungVote,
    HungConnection,
}

impl Parts {
    pub async fn start<K: Contents<Types>>(
        &self,
        id: u64,
        probe: &Probe<Types, K>,
    ) -> ProbedRaft<Types, Machine, K> {
        let Parts { config, network, log, machine, earlier, fault } = self.clone();
        let network = probe.network(Factory { network, fault: fault.clone() });
        let machine =
            probe.state_machine(Machine { state: machine, earlier, fault: fault.clone() });
        let log = probe.log(Log { log, fault });
        probe.follow(Raft::new(id, Arc::new(config), network, log, machine).await.unwrap())
    }
}

struct Factory {
    network: Network,
    fault: Arc<OnceLock<Fault>>,
}

impl RaftNetworkFactory<Types> for Factory {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &()) -> Link {
        if self.fault.get() == Some(&Fault::HungConnection) {
            return pending().await;
        }
        self.network.new_client(target, node).await
    }
}

struct Log {
    log: example::Log,
    fault: Arc<OnceLock<Fault>>,
}

impl RaftLogStorage<Types> for Log {
    type LogReader = example::Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> example::Log {
        self.log.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        if self.fault.get() == Some(&Fault::HungVote) {
            return pending().await;
        }
        self.log.save_vote(vote).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        if self.fault.get() == Some(&Fault::FullDisk) {
            return Err(io::Error::other("disk full"));
        }
        assert_ne!(self.fault.get(), Some(&Fault::LogPanics));
        self.log.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.log.truncate_after(last).await
    }

    async fn purge(&mut self, upto: LogIdOf<Types>) -> io::Result<()> {
        self.log.purge(upto).await
    }
}

pub struct Machine {
    state: example::Machine,
    earlier: Option<example::Machine>,
    fault: Arc<OnceLock<Fault>>,
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = example::Machine;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        self.state.applied_state().await
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        assert_ne!(self.fault.get(), Some(&Fault::ApplyPanics));
        self.state.apply(entries).await
    }

    async fn get_snapshot_builder(&mut self) -> example::Machine {
        self.state.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        data: Vec<u8>,
    ) -> io::Result<()> {
        self.state.install_snapshot(meta, data).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Vec<u8>>>> {
        self.earlier.as_mut().unwrap_or(&mut self.state).get_current_snapshot().await
    }
}
