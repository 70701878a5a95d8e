//! Two fixtures on a manual clock. `Process` is an engine with a history, rules, health and a
//! listener. `Broker` records node 1's view of many three-node Raft groups.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tachometer::catalogue::raft::{NodeState, Outcome, PeerMetrics, RaftMetrics, Rpc, RpcError};
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, Gauge, Health, History, Listener, ManualClock, Registry};

/// The query timeout, which must not expire on an overloaded machine.
const QUERY_TIMEOUT: Duration = Duration::from_secs(600);

/// An engine on a manual clock, with a history, rules, health and a listener. It runs inside the
/// test, and stands in for a monitored process.
pub struct Process {
    pub engine: Engine,
    clock: ManualClock,
    /// The time of `clock`, in seconds since the Unix epoch.
    now: u64,
    listener: Listener,
    _rules: RuleManager,
    _history: History,
}

impl Process {
    /// Serves `registry`. Unless `has_health` is set, the listener only reports the state of the
    /// engine.
    pub fn start(registry: &Registry, rules: RuleFile, has_health: bool) -> Process {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
        let clock = ManualClock::at(Duration::from_secs(now));
        let engine = Engine::builder().registry(registry).label("service", "broker").manual(&clock);
        let engine = engine.start().expect("an engine");
        let history = History::builder().start(&engine).expect("a history");
        let health = Health::builder().start(&engine).expect("health");
        let rules = RuleManager::builder().file(rules).observer(Arc::new(health.clone()));
        let rules = rules.start(&engine, &history).expect("rules");
        let settings = Settings {
            clock: Arc::new(clock.clone()),
            time_limit: QUERY_TIMEOUT,
            ..Settings::default()
        };
        let listener = Listener::builder().query(rules.source(), settings).rules(&rules);
        let listener = if has_health { listener.health(&health) } else { listener };
        let listener = listener.bind(&engine, "127.0.0.1:0").expect("a port");
        Process { engine, clock, now, listener, _rules: rules, _history: history }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.listener.local_addr())
    }

    /// The time of the latest snapshot, in seconds since the Unix epoch.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Closes the listener, and only then drops the engine.
    pub fn stop_listening(self) {
        self.listener.stop();
    }

    /// Advances the clock and takes a snapshot.
    pub fn advance(&mut self, seconds: u64) {
        self.now += seconds;
        self.clock.advance(Duration::from_secs(seconds));
        self.engine.refresh();
    }
}

struct Group {
    raft: RaftMetrics,
    /// The roles of nodes 1 to 3.
    roles: [Gauge; 3],
    /// Nodes 2 and 3, if node 1 leads the group.
    followers: Option<[PeerMetrics; 2]>,
}

/// Node 1 of a simulated three-node system with many Raft groups. Node 1 leads every third group.
/// Node 2 leads the others.
pub struct Broker {
    pub process: Process,
    groups: Vec<Group>,
    /// The log index that every group has reached.
    entries: u64,
    /// The time at which node 3 stopped.
    stopped_at: Option<u64>,
}

impl Broker {
    /// The group in which the stopped node 3 lags most, by a second more than in the others.
    /// The name sorts near the end, so a panel lists this group first only if it sorts by value.
    pub const WORST_GROUP: &str = "orders/99";

    /// Starts `count` groups, and runs them for long enough that all rules can be evaluated.
    pub fn start(count: usize) -> Broker {
        let registry = Registry::new();
        let group = |number: usize| {
            let scope = registry.scope([("group", &*format!("orders/{number}")), ("replica", "1")]);
            let raft = RaftMetrics::register(&scope.expect("a scope")).expect("a bundle");
            let leader = if number.is_multiple_of(3) { 1 } else { 2 };
            let roles = [1, 2, 3].map(|node| {
                let role = raft.node_state.member([&node.to_string()]);
                role.set(
                    if node == leader { NodeState::Leader } else { NodeState::Follower }.value(),
                );
                role
            });
            raft.running.set(1.0);
            raft.current_term.set((1 + number % 5) as f64);
            raft.current_leader.set(leader.into());
            let followers = (leader == 1).then(|| [raft.peer("2"), raft.peer("3")]);
            Group { raft, roles, followers }
        };
        let groups = (0..count).map(group).collect();
        let rules = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).expect("rules");
        let has_health = true;
        let process = Process::start(&registry, rules, has_health);
        let mut broker = Broker { process, groups, entries: 0, stopped_at: None };
        for _ in 0..4 {
            broker.run(3);
        }
        broker
    }

    pub fn stop_node_3(&mut self) {
        self.stopped_at = Some(self.process.now);
    }

    /// The time since node 3 stopped, in seconds of the manual clock.
    pub fn seconds_since_stop(&self) -> u64 {
        self.stopped_at.map_or(0, |at| self.process.now - at)
    }

    /// Records `seconds` of traffic, and then takes one snapshot.
    pub fn run(&mut self, seconds: u64) {
        let now = self.process.now + seconds;
        self.entries += 10 * seconds;
        for (number, Group { raft, roles, followers }) in (0_u64..).zip(&self.groups) {
            for index in [&raft.commit_index, &raft.last_log_index, &raft.last_applied] {
                index.set(self.entries as f64);
            }
            raft.entries_committed.add((10 + number % 97) * seconds);
            let Some([node_2, node_3]) = followers else { continue };
            raft.proposals.at(Outcome::Ok).add((10 + number % 97) * seconds);
            // From 1 to 4 ms, and mostly near the lower end.
            raft.commit_latency
                .record(1_000_000 + 3 * ((number * 7 + now * 13) % 1_000).pow(3) / 1_000);
            let record_response = |peer: &PeerMetrics| {
                peer.requests(Rpc::AppendEntries).ok.add(seconds);
                peer.last_heartbeat.set(now as f64);
            };
            record_response(node_2);
            let Some(stopped_at) = self.stopped_at else {
                record_response(node_3);
                continue;
            };
            roles[2].set(NodeState::None.value());
            node_3.requests(Rpc::AppendEntries).failed(RpcError::ConnectionRefused);
            let is_worst = format!("orders/{number}") == Self::WORST_GROUP;
            node_3.lag_seconds.set((now - stopped_at - u64::from(!is_worst)) as f64);
        }
        self.process.advance(seconds);
    }
}
