//! The ways in which the loop of `raft` is instrumented.

use crate::etcd::Etcd;
use crate::ready_loop::{Node, Raw, Rounds, Store, start};
use raft::eraftpb::Message;
use raft::{LightReady, Ready};
use std::collections::VecDeque;
use std::time::Duration;
use tachometer::Registry;
use tachometer::facade::consensus::{Groups, PendingWrite, Writes};
use tachometer::facade::raft::{Probe, ProbedNode};

pub struct Variant {
    pub name: &'static str,
    /// Whether it records into tachometer.
    pub has_probe: bool,
    start: fn(batch_append: bool, register: Register) -> Box<dyn Rounds>,
}

/// Registers a probe for a node.
type Register<'a> = &'a dyn Fn(&Raw) -> Probe;

/// The variant that is like `adapter`, but registers its probe through `Groups`.
const ROWS: &str = "rows";

/// The first is the baseline.
pub const VARIANTS: &[Variant] = &[
    Variant { name: "plain", has_probe: false, start: |batch, _| start(batch, |node| node) },
    Variant { name: "adapter", has_probe: true, start: start_probed::<NO_CALL> },
    Variant { name: ROWS, has_probe: true, start: start_probed::<NO_CALL> },
    Variant { name: "marks", has_probe: true, start: start_probed::<MARKS> },
    Variant { name: "waited", has_probe: true, start: start_probed::<WAITED> },
    Variant { name: "writes", has_probe: true, start: start_probed::<WRITES> },
    Variant { name: "etcd", has_probe: false, start: |batch, _| start(batch, Etcd::new) },
];

impl Variant {
    pub fn start(&self, batch_append: bool, registry: &Registry) -> Box<dyn Rounds> {
        self.start_timing(batch_append, registry, false)
    }

    pub fn start_timing(
        &self,
        batch_append: bool,
        registry: &Registry,
        is_sampled: bool,
    ) -> Box<dyn Rounds> {
        (self.start)(batch_append, &|node| {
            let mut scope = crate::scope(registry, self.name, node.raft.id);
            if self.name == ROWS {
                scope = Groups::register(&scope).unwrap().group("orders/7");
            }
            let probe = Probe::register(&scope).unwrap();
            if is_sampled { probe.sampled_timing() } else { probe }
        })
    }
}

impl Node for Raw {
    fn raw(&mut self) -> &mut Raw {
        self
    }
}

// The optional calls of the adapter.
const NO_CALL: u8 = 0;
/// `appending` and `applying`.
const MARKS: u8 = 1;
/// `propose_after`.
const WAITED: u8 = 2;
/// A `PendingWrite` for each proposal.
const WRITES: u8 = 3;

struct Probed<const CALL: u8> {
    node: ProbedNode<Store>,
    writes: Option<Writes>,
    /// The writes that wait for their entries, with their indexes.
    pending: VecDeque<(u64, PendingWrite)>,
}

fn start_probed<const CALL: u8>(batch_append: bool, register: Register) -> Box<dyn Rounds> {
    start(batch_append, |node| {
        let probe = register(&node);
        let writes = (CALL == WRITES).then(|| probe.writes());
        Probed::<CALL> { node: probe.follow(node), writes, pending: VecDeque::new() }
    })
}

impl<const CALL: u8> Node for Probed<CALL> {
    fn raw(&mut self) -> &mut Raw {
        &mut self.node
    }

    fn campaign(&mut self) {
        self.node.campaign().unwrap();
    }

    fn tick(&mut self) {
        self.node.tick();
    }

    fn propose(&mut self, data: Vec<u8>) {
        if CALL == WAITED {
            let waited = std::hint::black_box(Duration::from_micros(50));
            return self.node.propose_after(waited, Vec::new(), data).unwrap();
        }
        self.node.propose(Vec::new(), data).unwrap();
        if let (WRITES, Some(writes)) = (CALL, &self.writes) {
            self.pending.push_back((self.node.raft.raft_log.last_index(), writes.start()));
        }
    }

    fn read_index(&mut self, context: Vec<u8>) {
        self.node.read_index(context);
    }

    fn step(&mut self, message: Message) {
        self.node.step(message).unwrap();
    }

    fn ready(&mut self) -> Ready {
        self.node.ready()
    }

    fn append(&mut self, _ready: &Ready, append: impl FnOnce(&Store)) {
        if CALL == MARKS {
            self.node.appending();
        }
        append(self.node.store());
        if CALL == MARKS {
            self.node.applying();
        }
    }

    fn advance(&mut self, ready: Ready) -> LightReady {
        self.node.advance(ready)
    }

    fn advance_apply(&mut self) {
        self.node.advance_apply();
        let applied = self.node.raft.raft_log.applied;
        while CALL == WRITES
            && let Some((index, write)) = self.pending.pop_front_if(|(index, _)| *index <= applied)
        {
            write.succeeded(index);
        }
    }
}
