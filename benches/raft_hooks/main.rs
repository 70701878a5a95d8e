//! What the Raft adapters add to a log entry with one command, summed over three nodes.
//!
//! The nodes share one thread, and the figures exclude the engine's own thread. See [`USAGE`].

mod counts;
mod etcd;
mod modes;
mod openraft_nodes;
// A dependency on the harness would make `.ci/instructions` build criterion.
#[path = "../harness/src/quartiles.rs"]
mod quartiles;
mod ready_loop;
mod times;
mod variants;

use std::process::ExitCode;
use tachometer::{Engine, Registry};

const USAGE: &str = "\
usage: cargo bench --bench raft_hooks [-- MODE]
  raft                the CPU time of `raft` in seven shapes; two sync a file in the current folder
  openraft            the time of openraft 0.9 and 0.10
  modes               full and sampled timing, for writes and reads
  count CASE VARIANT  a fixed amount of work, for .ci/instructions
Without a mode, it measures all times.";

/// Returns a new registry and its running engine.
fn start_engine() -> (Registry, Engine) {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).start().unwrap();
    (registry, engine)
}

fn scope(registry: &Registry, variant: &str, id: u64) -> Registry {
    registry.scope([("variant", variant.to_owned()), ("replica", id.to_string())]).unwrap()
}

/// Checks that the adapter has counted every write, so that one that records nothing cannot pass.
fn assert_recorded(engine: &Engine, variant: &str, writes: usize) {
    let labels = [("variant", variant), ("replica", "1"), ("result", "ok")];
    let recorded = engine.refresh().counter_with("raft_proposals_total", &labels);
    assert_eq!(recorded.unwrap(), writes as u64, "the proposals that `{variant}` recorded");
}

fn main() -> ExitCode {
    // `cargo bench` passes `--bench`.
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|word| word != "--bench"));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => {
            times::of_openraft();
            times::of_raft();
            modes::compare();
        }
        ["modes"] => modes::compare(),
        ["raft"] => times::of_raft(),
        ["openraft"] => times::of_openraft(),
        ["count", case, variant] => {
            if let Err(error) = counts::run(case, variant) {
                eprintln!("raft_hooks: {error}");
                return ExitCode::from(2);
            }
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}
