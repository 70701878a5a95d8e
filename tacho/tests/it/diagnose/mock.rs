//! A stand-in for a Prometheus server that has scraped three Raft nodes, of which node 1 leads.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tachometer::query::{Matcher, QueryError, STALE, Series, Settings, Source};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, Listener, ManualClock, Registry};
use test_support::promql::memory::MemorySource;

/// What happens to some nodes for a while.
#[derive(Clone, Debug, Default)]
pub struct Outage {
    pub nodes: Vec<usize>,
    /// In Unix seconds.
    pub during: Range<i64>,
    /// Whether the processes are gone. Otherwise they are still scraped, but their nodes have stopped.
    pub is_killed: bool,
}

/// Returns the series of a scrape every `interval` seconds over `span`, in Unix seconds.
pub fn scraped(span: Range<i64>, interval: usize, outage: &Outage) -> MemorySource {
    let mut source = MemorySource::default();
    for node in 1..=3 {
        let is_out = |node, time| outage.nodes.contains(&node) && outage.during.contains(&time);
        let is_gone = |time| outage.is_killed && is_out(node, time);
        let (id, instance) = (node.to_string(), format!("n{node}"));
        let mut add = |name: &str, own: &[(&str, &str)], value: &dyn Fn(i64) -> f64| {
            let labels = [&[("__name__", name), ("job", "raft"), ("instance", &instance)], own];
            let sample =
                |time| if name.starts_with("raft_") && is_gone(time) { STALE } else { value(time) };
            let times = span.clone().step_by(interval);
            let samples: Vec<_> = times.map(|time| (time * 1_000, sample(time))).collect();
            source = std::mem::take(&mut source).with(&labels.concat(), &samples);
        };
        add("up", &[], &|time| f64::from(!is_gone(time)));
        add("scrape_duration_seconds", &[], &|_| 0.002);
        add("raft_node_info", &[("node", &id)], &|_| 1.0);
        add("raft_running", &[], &|time| f64::from(!is_out(node, time)));
        add("raft_member", &[], &|_| 1.0);
        add("raft_serving", &[], &|_| f64::from(node == 1));
        add("raft_quorum_absent_seconds", &[], &|_| 0.0);
        add("raft_current_leader", &[], &|_| 1.0);
        add("raft_current_term", &[], &|_| 2.0);
        add("raft_log_append_duration_seconds_bucket", &[("le", "+Inf")], &|_| 10.0);
        add("raft_commit_index", &[], &|_| 10.0);
        add("raft_cluster_size", &[], &|_| 3.0);
        add("raft_isr_size", &[], &|_| if node == 1 { 3.0 } else { 0.0 });
        for follower in (2..=3).filter(|_| node == 1) {
            let heard = |time| if is_out(follower, time) { outage.during.start - 1 } else { time };
            let name = follower.to_string();
            let label = [("follower", &*name)];
            add("raft_follower_last_heartbeat_timestamp_seconds", &label, &|at| heard(at) as f64);
            add("raft_follower_silence_seconds", &label, &|at| (at - heard(at)) as f64);
        }
    }
    source
}

/// Series that a test can replace while they are served.
struct Replaceable(Mutex<MemorySource>);

impl Source for Replaceable {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        self.0.lock().select(matchers, from_ms, to_ms)
    }
}

/// A server with the Prometheus query API.
pub struct Server {
    pub url: String,
    source: Arc<Replaceable>,
    _listener: Listener,
    _rules: Option<RuleManager>,
    _engine: Engine,
}

impl Server {
    /// Serves `source` with a clock that stands at `now`, in Unix seconds.
    pub fn at(now: i64, source: MemorySource) -> Server {
        let clock = ManualClock::at(Duration::from_secs(now.unsigned_abs()));
        let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start();
        Server::start(engine.expect("an engine"), source, None)
    }

    /// Serves `source` in real time, and evaluates `rules` over it.
    pub fn live(source: MemorySource, rules: Option<&str>) -> Server {
        let engine = Engine::builder().registry(&Registry::new()).start();
        Server::start(engine.expect("an engine"), source, rules)
    }

    fn start(engine: Engine, source: MemorySource, rules: Option<&str>) -> Server {
        let source = Arc::new(Replaceable(Mutex::new(source)));
        let rules = rules.map(|text| {
            let file = RuleFile::parse("own.yml", text).expect("valid rules");
            RuleManager::builder().file(file).start_over(&engine, source.clone()).expect("rules")
        });
        let builder = Listener::builder().query(source.clone(), Settings::default());
        let builder = rules.iter().fold(builder, |builder, rules| builder.rules(rules));
        let listener = builder.bind(&engine, "127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr());
        Server { url, source, _listener: listener, _rules: rules, _engine: engine }
    }

    pub fn replace(&self, source: MemorySource) {
        *self.source.0.lock() = source;
    }
}
