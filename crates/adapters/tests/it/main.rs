//! Integration tests of `tachometer-adapters`.

mod allocations;
mod any_value;
mod beyond_limit;
mod bodies;
mod bounds;
mod clock_change;
mod exemplars;
#[cfg(unix)]
mod forked;
mod grpc;
mod increases;
mod limits;
mod metrics;
mod metrics_compat;
mod metrics_idle;
mod metrics_versions;
mod opentelemetry;
mod opentelemetry_compat;
mod paused_time;
mod process;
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
mod unregistering;
mod uploads;

use test_support::counting::CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;
