//! Integration tests of `tachometer-engine`.

mod allocations;
mod bad_input;
mod barrier;
mod blocked_floats;
mod bounds;
mod callbacks;
mod clock;
mod cohorts;
mod collectors;
mod conveniences;
mod cursor;
mod declare;
mod degraded;
mod durations;
mod empty_labels;
mod exemplars;
mod expiry;
mod external;
mod floats;
mod fork;
mod fork_state;
mod full_arena;
mod guards;
mod handles;
mod hdr_log;
mod histogram_units;
mod histograms;
mod kinds;
mod late_gauges;
mod lifecycle;
mod limits;
mod logging;
mod long_run;
mod manual;
mod many;
mod membership;
mod operations;
mod overflow;
mod peaks;
mod readers;
mod refused;
mod registry_settings;
mod remainder;
mod removal;
mod replacement;
// The portable back end reserves no address space.
#[cfg(not(tachometer_portable))]
mod reserved_memory;
mod safety;
mod same_methods;
mod scopes;
mod series_life;
mod shared_series;
mod shutdown;
mod stages;
mod standalone;
mod stragglers;
mod summaries;
mod typed;
mod unregister;

use test_support::counting::CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;
