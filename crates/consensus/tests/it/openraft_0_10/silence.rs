//! Tests that a core with nothing to do is told from one that is stuck.

use super::network::Node;
use super::store::{Fault, Parts};
use openraft_0_10::Config;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer::facade::openraft_0_10::Probe;
use tachometer::{Engine, ManualClock, Registry, TimerClock};
use test_support::run_isolated;
use tokio::time::{Instant, sleep};

const FOLLOWER: usize = 2;
const LEARNER: usize = 3;

/// Three voters, of which node 0 leads, and a learner, on tokio's paused time.
struct Cluster {
    engine: Engine,
    parts: [Parts; 4],
    nodes: Vec<Node>,
    /// The seconds that have passed without a turn of the executor.
    blocked: Arc<AtomicU64>,
}

impl Cluster {
    fn run(test: impl AsyncFnOnce(&mut Cluster)) {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
            let (start, blocked) = (Instant::now(), Arc::new(AtomicU64::new(0)));
            let seconds = blocked.clone();
            let _clock = TimerClock::install(move || {
                start.elapsed() + Duration::from_secs(seconds.load(Relaxed))
            });
            test(&mut Cluster::start(blocked).await).await;
        });
    }

    async fn start(blocked: Arc<AtomicU64>) -> Cluster {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let config = Config {
            heartbeat_interval: 500,
            election_timeout_min: 4_000,
            election_timeout_max: 4_500,
            ..Config::default()
        };
        let parts = [(); 4].map(|()| Parts { config: config.clone(), ..Parts::default() });
        let mut cluster = Cluster { engine, parts, nodes: Vec::new(), blocked };
        for id in 0..4 {
            let node = cluster.start_node(id).await;
            for parts in &cluster.parts {
                parts.network.nodes().insert(id as u64, node.clone());
            }
            cluster.nodes.push(node);
        }
        cluster.nodes[0].initialize(BTreeSet::from([0, 1, 2])).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        cluster.nodes[0].add_learner(LEARNER as u64, (), true).await.unwrap();
        cluster
    }

    async fn start_node(&self, id: usize) -> Node {
        let scope = self.engine.registry().scope([("replica", id.to_string())]).unwrap();
        self.parts[id].start(id as u64, &Probe::register(&scope, id as u64).unwrap()).await
    }

    fn cut_off(&self, id: usize) {
        self.parts[id].network.nodes().clear();
        for parts in &self.parts {
            parts.network.nodes().remove(&(id as u64));
        }
    }

    fn gauges(&self, name: &str) -> [f64; 4] {
        let now = self.engine.refresh();
        ["0", "1", "2", "3"].map(|id| now.gauge_with(name, &[("replica", id)]).unwrap())
    }

    /// Runs for 15 s, and returns the nodes that were not shown as running throughout.
    async fn silent_nodes(&self) -> Vec<usize> {
        let mut silent = BTreeSet::new();
        for _ in 0..20 {
            sleep(Duration::from_millis(750)).await;
            let silences = self.gauges("raft_loop_silence_seconds");
            silent.extend((0..4).filter(|id| !(0.0..=1.5).contains(&silences[*id])));
        }
        assert_eq!(self.gauges("raft_loop_stalled_seconds"), [0.0; 4]);
        Vec::from_iter(silent)
    }
}

#[test]
fn a_follower_and_a_learner_that_are_cut_off_run_until_their_executor_is_blocked() {
    run_isolated(|| {
        Cluster::run(async |cluster| {
            cluster.cut_off(FOLLOWER);
            cluster.cut_off(LEARNER);
            assert_eq!(cluster.silent_nodes().await, [0; 0]);
            let lacks_quorum = cluster.gauges("raft_quorum_absent_seconds").map(|it| it > 0.0);
            assert_eq!(lacks_quorum, [false, false, true, false]);

            // After a restart, the learner neither votes nor appends.
            cluster.nodes[LEARNER].shutdown().await.unwrap();
            cluster.nodes[LEARNER] = cluster.start_node(LEARNER).await;
            assert_eq!(cluster.silent_nodes().await, [0; 0]);

            cluster.blocked.store(10, Relaxed);
            let silences = cluster.gauges("raft_loop_silence_seconds");
            assert!(silences.iter().all(|it| *it >= 10.0), "{silences:?}");
            assert!(cluster.gauges("raft_loop_stalled_seconds")[FOLLOWER] >= 10.0);
        });
    });
}

#[test]
fn idle_nodes_run_with_and_without_heartbeats() {
    run_isolated(|| {
        Cluster::run(async |cluster| {
            assert_eq!(cluster.silent_nodes().await, [0; 0]);
            for node in &cluster.nodes {
                node.runtime_config().elect(false);
                node.runtime_config().heartbeat(false);
            }
            assert_eq!(cluster.silent_nodes().await, [0; 0]);
        });
    });
}

#[test]
fn a_core_that_hangs_in_its_log_or_its_network_is_silent() {
    run_isolated(|| {
        for fault in [Fault::HungVote, Fault::HungConnection] {
            Cluster::run(async |cluster| {
                cluster.parts[FOLLOWER].fault.set(fault).unwrap();
                cluster.cut_off(FOLLOWER);
                assert_eq!(cluster.silent_nodes().await, [FOLLOWER], "{fault:?}");
                assert!(cluster.gauges("raft_loop_silence_seconds")[FOLLOWER] > 5.0, "{fault:?}");
            });
        }
    });
}
