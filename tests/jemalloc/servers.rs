//! The adapters' tests of real servers, with jemalloc as the allocator. `./check jemalloc` runs them.
//!
//! jemalloc is linked statically, as in applications, so it installs its fork handlers after the
//! constructors of `global!` have run. A preloaded library would install them first.

#[path = "../../crates/adapters/tests/it/grpc.rs"]
mod grpc;
#[path = "../../crates/adapters/tests/it/servers/mod.rs"]
mod servers;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
