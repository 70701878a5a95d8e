//! The models, by topic. A mutation test weakens one step of the protocol, and its model must then
//! fail.
#![cfg(tachometer_loom)]

mod binding;
mod causality;
mod expiry;
mod groups;
mod histograms;
mod incomplete;
mod latest;
mod lease;
mod merging;
mod messages;
mod operations;
mod publish;
mod shards;
mod slowest;
mod totals;

use loom_tests::{RACE, models, mutation_tests};
