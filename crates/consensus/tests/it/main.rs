//! Integration tests of `tachometer-consensus`.

mod bft;
mod clock_change;
mod consensus;
mod layers;
mod many_groups;
mod openraft;
mod openraft_0_10;
mod openraft_failures;
mod orders;
mod raft;
mod raft_bypassed;
mod raft_hooks;
mod raft_interrupted;
mod raft_loops;
mod raft_stages;
mod ready_loop;

use test_support::counting::CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;
