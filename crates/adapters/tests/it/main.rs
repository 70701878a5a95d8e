//! Integration tests of `tachometer-adapters`.

mod allocations;
mod bft;
mod bodies;
mod consensus;
mod crowd;
mod exemplars;
mod grpc;
mod increases;
mod metrics;
mod metrics_compat;
mod metrics_idle;
mod metrics_versions;
mod openraft;
mod openraft_0_10;
mod openraft_failures;
mod opentelemetry;
mod opentelemetry_compat;
mod orders;
mod paused_time;
mod process;
mod raft;
mod raft_bypassed;
mod raft_hooks;
mod raft_interrupted;
mod raft_loops;
mod raft_stages;
mod ready_loop;
mod repeated;
mod routes;
mod servers;
mod start_times;
#[cfg(target_os = "linux")]
mod starvation;
mod tokio;
mod tower;
mod trace;
mod tracing;
mod tracing_layers;

use test_support::counting::CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;
