//! Three openraft nodes on one thread, with the examples' network and stores, and one write in flight.

/// Makes the given number of writes, one after another.
pub type Writes = Box<dyn FnMut(usize)>;

/// Starts a cluster, which has probes if it is given a registry.
pub type Start = fn(Option<&tachometer::Registry>, Pace, Work) -> Writes;

#[derive(Clone, Copy, Default)]
pub struct Work {
    pub is_sampled: bool,
    /// Whether linearizable reads replace the writes.
    pub reads: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Pace {
    /// With openraft's default timers.
    Timed,
    /// Without heartbeats or timeouts, whose number per write would depend on valgrind's speed.
    Counted,
}

const HOUR_MS: u64 = 3_600_000;

/// Defines `start` for the version of openraft that is in scope. `$network` returns a node's network,
/// and `$join` adds the node to `$nodes`.
macro_rules! start_openraft {
    ($nodes:ident: $kind:ty, $id:ident, $raft:ident, $network:expr, $join:expr $(, $policy:expr)?) => {
        pub fn start(registry: Option<&tachometer::Registry>, pace: super::Pace, work: super::Work) -> super::Writes {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let leader = runtime.block_on(async {
                let ($nodes, mut all) = (<$kind>::default(), Vec::new());
                for $id in 1..=3 {
                    let register = |registry| {
                        Probe::register(&crate::scope(registry, "adapter", $id), $id).unwrap()
                    };
                    let probe: Probe<store::Types> = registry.map_or_else(Probe::off, register);
                    let probe = if work.is_sampled { probe.sampled_timing() } else { probe };
                    // A cluster stands still during the other one's turn, which must not start an election.
                    let mut config = Config { enable_elect: false, ..Config::default() };
                    if pace == super::Pace::Counted {
                        config.heartbeat_interval = super::HOUR_MS;
                        config.election_timeout_min = 2 * super::HOUR_MS;
                        config.election_timeout_max = 3 * super::HOUR_MS;
                    }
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
            if work.reads {
                return Box::new(move |reads| {
                    runtime.block_on(async {
                        for _ in 0..reads {
                            leader.ensure_linearizable($($policy)?).await.unwrap();
                        }
                    });
                });
            }
            Box::new(move |writes| {
                runtime.block_on(async {
                    for _ in 0..writes {
                        leader.client_write(1).await.unwrap();
                    }
                });
            })
        }
    };
}

#[path = "../../examples/openraft"]
#[allow(dead_code, reason = "the example's modules have more than this needs")]
pub mod v0_9 {
    mod network;
    mod store;

    use openraft::{Config, Raft};
    use tachometer::facade::openraft::Probe;

    start_openraft!(nodes: network::Switchboard, id, raft, nodes.of(id), nodes.ports().nodes.insert(id, raft));
}

#[path = "../../examples/openraft_0_10"]
#[allow(dead_code, reason = "the example's modules have more than this needs")]
pub mod v0_10 {
    mod network;
    mod store;

    use openraft_0_10::{Config, Raft, ReadPolicy};
    use tachometer::facade::openraft_0_10::Probe;

    start_openraft!(nodes: network::Network, id, raft, nodes.clone(), nodes.nodes().insert(id, raft), ReadPolicy::ReadIndex);
}
