//! The loom models of the kernel, tachometer's lock-free core, by topic. Each module also has
//! mutation tests, which break one step of the protocol and check that a model then fails.

#[cfg(not(tachometer_loom))]
compile_error!("run the models with `cargo test -p loom-tests [FILTER]`, without `--test`");

mod binding;
mod causality;
mod consensus;
mod expiry;
mod fork_gate;
mod groups;
mod handover;
mod histograms;
mod incomplete;
mod latest;
mod lease;
mod merging;
mod messages;
mod operations;
mod probe;
mod publish;
mod refs;
mod refusals;
mod ring;
mod running;
mod shards;
mod slowest;
mod timeline;
mod totals;

// The paths by which the consensus crate's files import their stand-ins.
use consensus::{self as primitives, time};
use handover::{Handle as CounterRef, Handle as HistogramRef};
use loom_tests::{RACE, models, mutation_tests};
