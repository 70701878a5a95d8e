//! The guarantees of the recording core, tested through the public API. Each guarantee has its own
//! module.
//!
//! Cuts and shards belong to the process, so every test runs in a process of its own.
#![cfg(target_os = "linux")]

mod consistency;
mod cost;
mod gauges;
mod groups;
// The portable back end allocates pages while it records, and reserves no address space.
#[cfg(not(tachometer_portable))]
mod never_waits;
#[cfg(not(tachometer_portable))]
mod process;
mod scopes;
#[cfg_attr(tachometer_portable, allow(dead_code))]
mod support;

#[global_allocator]
static ALLOCATOR: support::allocator::TrackingAllocator = support::allocator::TrackingAllocator;
