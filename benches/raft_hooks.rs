//! The time that each Raft adapter adds to a log entry with one command.
//!
//! `cargo bench --bench raft_hooks`
//!
//! Three nodes run on one thread, with their logs in memory and one write in flight, so the caches
//! are warm. A cluster with probes and one without take turns. The figure is the median difference
//! between two turns, summed over the three nodes. It excludes the engine's own thread.

use std::time::Instant;
use tachometer::{Engine, Registry};

const TURNS: usize = 101;
const WRITES_PER_TURN: u32 = 500;

fn scope(registry: &Registry, id: u64) -> Registry {
    registry.scope([("replica", id.to_string())]).unwrap()
}

/// Prints the cost of an adapter. `start` returns a function that makes the writes of one turn. Its
/// cluster has probes if it is given a registry.
fn measure<W: FnMut()>(library: &str, start: impl Fn(Option<&Registry>) -> W) {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).start().unwrap();
    let mut clusters = [start(None), start(Some(&registry))];
    let turns = Vec::from_iter((0..TURNS).map(|_| {
        clusters.each_mut().map(|write| {
            let started = Instant::now();
            write();
            started.elapsed().as_nanos() as f64 / f64::from(WRITES_PER_TURN)
        })
    }));
    let proposals = engine.refresh().counter_with("raft_proposals_total", &[("result", "ok")]);
    assert_eq!(proposals.unwrap(), TURNS as u64 * u64::from(WRITES_PER_TURN));
    let quartiles = |value: fn(&[f64; 2]) -> f64| {
        let mut values = Vec::from_iter(turns.iter().map(value));
        values.sort_by(f64::total_cmp);
        [1, 2, 3].map(|quarter| values[quarter * TURNS / 4])
    };
    let [_, without, _] = quartiles(|[without, _]| *without);
    let [low, added, high] = quartiles(|[without, with]| with - without);
    println!(
        "{library:<14} {without:>6.0} ns per entry without probes, \
         {added:>5.0} ns more with them (quartiles {low:.0} and {high:.0})"
    );
}

/// Defines `start` for the version of openraft that is in scope. `$network` returns a node's network,
/// and `$join` adds the node to `$nodes`.
macro_rules! start_openraft {
    ($nodes:ident: $kind:ty, $id:ident, $raft:ident, $network:expr, $join:expr) => {
        pub fn start(registry: Option<&tachometer::Registry>) -> impl FnMut() + use<> {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let leader = runtime.block_on(async {
                let ($nodes, mut all) = (<$kind>::default(), Vec::new());
                for $id in 1..=3 {
                    let register =
                        |registry| Probe::register(&crate::scope(registry, $id), $id).unwrap();
                    let probe: Probe<store::Types> = registry.map_or_else(Probe::off, register);
                    // A cluster stands still during the other one's turn, which must not start an election.
                    let config = Config { enable_elect: false, ..Config::default() };
                    let (network, log) =
                        (probe.network($network), probe.log(store::Log::default()));
                    let machine = probe.state_machine(store::Machine::default());
                    let $raft = Raft::new($id, config.into(), network, log, machine).await.unwrap();
                    let $raft = probe.follow($raft);
                    all.push($raft.clone());
                    $join;
                }
                let leader = all.remove(0);
                let members = std::collections::BTreeMap::from([1, 2, 3].map(|id| (id, ())));
                leader.initialize(members).await.unwrap();
                leader.wait(None).applied_index_at_least(Some(1), "the election").await.unwrap();
                leader
            });
            move || {
                runtime.block_on(async {
                    for _ in 0..crate::WRITES_PER_TURN {
                        leader.client_write(1).await.unwrap();
                    }
                });
            }
        }
    };
}

#[path = "../examples/openraft"]
#[allow(dead_code, reason = "the example's modules have more than this needs")]
mod v0_9 {
    mod network;
    mod store;

    use openraft::{Config, Raft};
    use tachometer::facade::openraft::Probe;

    start_openraft!(nodes: network::Switchboard, id, raft, nodes.of(id), nodes.ports().nodes.insert(id, raft));
}

#[path = "../examples/openraft_0_10"]
#[allow(dead_code, reason = "the example's modules have more than this needs")]
mod v0_10 {
    mod network;
    mod store;

    use openraft_0_10::{Config, Raft};
    use tachometer::facade::openraft_0_10::Probe;

    start_openraft!(nodes: network::Network, id, raft, nodes.clone(), nodes.nodes().insert(id, raft));
}

#[path = "../crates/adapters/tests/it/ready_loop.rs"]
mod ready_loop;

fn start_tikv(registry: Option<&Registry>) -> Box<dyn FnMut()> {
    fn turn(mut write: impl FnMut() + 'static) -> Box<dyn FnMut()> {
        Box::new(move || (0..WRITES_PER_TURN).for_each(|_| write()))
    }
    let Some(registry) = registry else { return turn(ready_loop::writer!(|node| node)) };
    turn(ready_loop::writer!(|node: raft::RawNode<raft::storage::MemStorage>| {
        let probe = tachometer::facade::raft::Probe::register(&scope(registry, node.raft.id));
        probe.unwrap().follow(node)
    }))
}

fn main() {
    measure("openraft 0.9", v0_9::start);
    measure("openraft 0.10", v0_10::start);
    measure("raft 0.7", start_tikv);
}
