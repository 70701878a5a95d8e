//! The guarantees of the recording core, tested through the public API. Each guarantee has its own
//! module.
//!
//! All engines of a process read the same per-thread storage, so tests would disturb each other.
//! Tests that depend on that storage therefore run in a process of their own.
#![cfg(target_os = "linux")]

mod consistency;
mod cost;
mod gauges;
mod groups;
// The next three modules do not apply to the portable back end, which allocates pages while it
// records and reserves no address space.
#[cfg(not(tachometer_portable))]
mod never_waits;
#[cfg(not(tachometer_portable))]
mod page_faults;
#[cfg(not(tachometer_portable))]
mod process;
mod scopes;
#[cfg_attr(tachometer_portable, allow(dead_code))]
mod support;

#[global_allocator]
static ALLOCATOR: support::allocator::TrackingAllocator = support::allocator::TrackingAllocator;
