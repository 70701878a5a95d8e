//! The `Ready` loop of three nodes of tikv's `raft`, without a network or a state machine.

use raft::eraftpb::{Entry, Message, Snapshot};
use raft::storage::MemStorage;
use raft::{Config, GetEntriesContext, LightReady, RaftState, RawNode, Ready, Storage};
use std::cell::Cell;
use std::fs::File;
use tachometer::Stamp;

/// A log in memory that counts the calls of its `Storage` methods.
pub struct Store {
    log: MemStorage,
    calls: Cell<u64>,
}

impl Store {
    fn called(&self) -> &MemStorage {
        self.calls.set(self.calls.get() + 1);
        &self.log
    }
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        self.called().initial_state()
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        self.called().entries(low, high, max_size, context)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        self.called().term(index)
    }

    fn first_index(&self) -> raft::Result<u64> {
        self.called().first_index()
    }

    fn last_index(&self) -> raft::Result<u64> {
        self.called().last_index()
    }

    fn snapshot(&self, index: u64, to: u64) -> raft::Result<Snapshot> {
        self.called().snapshot(index, to)
    }
}

pub type Raw = RawNode<Store>;

/// The calls that the loop makes. A variant overrides those that it instruments.
pub trait Node: 'static {
    fn raw(&mut self) -> &mut Raw;

    fn campaign(&mut self) {
        self.raw().campaign().unwrap();
    }

    fn tick(&mut self) {
        self.raw().tick();
    }

    fn propose(&mut self, data: Vec<u8>) {
        self.raw().propose(Vec::new(), data).unwrap();
    }

    fn read_index(&mut self, context: Vec<u8>) {
        self.raw().read_index(context);
    }

    fn step(&mut self, message: Message) {
        self.raw().step(message).unwrap();
    }

    fn ready(&mut self) -> Ready {
        self.raw().ready()
    }

    /// Runs `append`, which stores the entries of the `Ready`, and syncs them in some shapes.
    fn append(&mut self, _ready: &Ready, append: impl FnOnce(&Store)) {
        append(self.raw().store());
    }

    fn advance(&mut self, ready: Ready) -> LightReady {
        self.raw().advance(ready)
    }

    fn advance_apply(&mut self) {
        self.raw().advance_apply();
    }
}

/// A cluster, whatever its variant.
pub trait Rounds {
    /// Proposes `entries` entries, or ticks each node if that is 0. Then runs until all are idle.
    fn round(&mut self, entries: usize);
    /// Makes one linearizable read.
    fn read(&mut self);
    /// Drops the applied entries.
    fn compact(&mut self);
    /// Makes each later append write to `file` and sync it.
    fn sync_to(&mut self, file: File);
    /// The time spent in writing and syncing so far.
    fn sync_ns(&self) -> u64;
    /// The calls of `Storage` methods so far, by `raft` and by the instrumentation.
    fn storage_calls(&mut self) -> u64;
}

/// Appends go to this many blocks of the file in turn.
pub const BLOCKS: usize = 64;
pub const BLOCK_BYTES: usize = 4096;

struct Cluster<N> {
    nodes: [N; 3],
    messages: Vec<Message>,
    file: Option<File>,
    readies: usize,
    sync_ns: u64,
}

/// Creates the nodes and elects the first. With `batch_append`, a batch of entries is one message.
pub fn start<N: Node>(batch_append: bool, wrap: impl Fn(Raw) -> N) -> Box<dyn Rounds> {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let nodes = [1, 2, 3].map(|id| {
        let mut config = Config::new(id);
        if batch_append {
            (config.batch_append, config.max_size_per_msg) = (true, 1 << 20);
        }
        let log = MemStorage::new_with_conf_state(([1, 2, 3], []));
        wrap(RawNode::new(&config, Store { log, calls: Cell::new(0) }, &logger).unwrap())
    });
    let messages = Vec::with_capacity(4096);
    let mut cluster = Cluster { nodes, messages, file: None, readies: 0, sync_ns: 0 };
    cluster.nodes[0].campaign();
    cluster.settle();
    cluster.round(0);
    Box::new(cluster)
}

impl<N: Node> Cluster<N> {
    fn settle(&mut self) {
        while let Some(at) = (0..3).find(|at| self.nodes[*at].raw().has_ready()) {
            let node = &mut self.nodes[at];
            let mut ready = node.ready();
            node.append(&ready, |store| {
                store.log.wl().append(ready.entries()).unwrap();
                if !ready.entries().is_empty()
                    && let Some(file) = &self.file
                {
                    self.sync_ns += write_and_sync(file, self.readies % BLOCKS);
                }
            });
            self.messages.extend(ready.take_messages());
            self.messages.extend(ready.take_persisted_messages());
            self.messages.extend(node.advance(ready).take_messages());
            node.advance_apply();
            self.readies += 1;
            for message in self.messages.drain(..) {
                self.nodes[message.to as usize - 1].step(message);
            }
        }
    }
}

/// Returns the nanoseconds that it took.
fn write_and_sync(file: &File, block: usize) -> u64 {
    let started = Stamp::now();
    let (record, offset) = (&[1; 512], (block * BLOCK_BYTES) as u64);
    #[cfg(unix)]
    std::os::unix::fs::FileExt::write_at(file, record, offset).unwrap();
    #[cfg(windows)]
    std::os::windows::fs::FileExt::seek_write(file, record, offset).unwrap();
    file.sync_data().unwrap();
    Stamp::now().ns_since(started)
}

impl<N: Node> Rounds for Cluster<N> {
    #[inline(never)]
    fn round(&mut self, entries: usize) {
        if entries == 0 {
            self.nodes.iter_mut().for_each(N::tick);
        }
        for _ in 0..entries {
            self.nodes[0].propose(vec![1]);
        }
        self.settle();
    }

    fn read(&mut self) {
        self.nodes[0].read_index(self.readies.to_le_bytes().to_vec());
        self.settle();
    }

    fn compact(&mut self) {
        for node in &mut self.nodes {
            let applied = node.raw().raft.raft_log.applied;
            node.raw().store().log.wl().compact(applied.saturating_sub(1)).unwrap();
        }
    }

    fn sync_to(&mut self, file: File) {
        self.file = Some(file);
    }

    fn sync_ns(&self) -> u64 {
        self.sync_ns
    }

    fn storage_calls(&mut self) -> u64 {
        self.nodes.iter_mut().map(|node| node.raw().store().calls.get()).sum()
    }
}
