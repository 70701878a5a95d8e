//! The ways in which the loop of `raft` is instrumented.

use crate::etcd::Etcd;
use crate::ready_loop::{Node, Raw, Rounds, Store, start};
use raft::eraftpb::Message;
use raft::{LightReady, Ready};
use tachometer::Registry;
use tachometer::facade::raft::{Probe, ProbedNode};

pub struct Variant {
    pub name: &'static str,
    /// Whether it records into tachometer.
    pub has_probe: bool,
    start: fn(batch_append: bool, follow: Follow) -> Box<dyn Rounds>,
}

/// Registers a probe for a node.
type Follow<'a> = &'a dyn Fn(Raw) -> ProbedNode<Store>;

/// The first is the baseline.
pub const VARIANTS: &[Variant] = &[
    Variant { name: "plain", has_probe: false, start: |batch, _| start(batch, |node| node) },
    Variant { name: "adapter", has_probe: true, start: |batch, follow| start(batch, follow) },
    Variant { name: "etcd", has_probe: false, start: |batch, _| start(batch, Etcd::new) },
];

impl Variant {
    pub fn start(&self, batch_append: bool, registry: &Registry) -> Box<dyn Rounds> {
        (self.start)(batch_append, &|node| {
            Probe::register(&crate::scope(registry, self.name, node.raft.id)).unwrap().follow(node)
        })
    }
}

impl Node for Raw {
    fn raw(&mut self) -> &mut Raw {
        self
    }
}

/// The adapter without any optional call.
impl Node for ProbedNode<Store> {
    fn raw(&mut self) -> &mut Raw {
        self
    }

    fn campaign(&mut self) {
        ProbedNode::campaign(self).unwrap();
    }

    fn tick(&mut self) {
        ProbedNode::tick(self);
    }

    fn propose(&mut self, data: Vec<u8>) {
        ProbedNode::propose(self, Vec::new(), data).unwrap();
    }

    fn step(&mut self, message: Message) {
        ProbedNode::step(self, message).unwrap();
    }

    fn ready(&mut self) -> Ready {
        ProbedNode::ready(self)
    }

    fn advance(&mut self, ready: Ready) -> LightReady {
        ProbedNode::advance(self, ready)
    }

    fn advance_apply(&mut self) {
        ProbedNode::advance_apply(self);
    }
}
