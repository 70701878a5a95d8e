//! Workloads shared by the benchmarks in `benches/` and the comparison in `rivals/`.
//!
//! `docs/performance.md` describes the method and has the current results.

pub mod application;
pub mod fresh;
mod report;
pub mod scrape;
pub mod shapes;
pub mod system;
