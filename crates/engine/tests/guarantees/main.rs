//! The guarantees of the recording core, tested through the public API. Each has one module.
//!
//! Cuts and shards belong to the process, so every test runs in a process of its own.
#![cfg(target_os = "linux")]

mod consistency;
mod cost;
mod gauges;
mod groups;
mod never_waits;
mod process;
mod scopes;
mod support;

#[global_allocator]
static ALLOCATOR: support::allocator::Observed = support::allocator::Observed;
