//! Workloads shared by the benchmarks in `benches/` and the comparison in `rivals/`.
//!
//! `benches/README.md` describes the method, and `docs/project/performance.md` has the current results.

pub mod application;
pub mod fresh;
mod report;
pub mod scrape;
pub mod shapes;
pub mod system;
