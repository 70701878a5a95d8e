//! Checks the pages and the diagnosis through a server that gets a cluster's samples late, or no more.

use std::time::Duration;

use tachometer::rules::AlertState;
use tachometer::{Backend, Engine, Listener, Registry, catalogue};
use tachometer_alerting::clusters::cluster_labels;
use tachometer_diagnosis::{Survey, survey};
use test_support::promql::memory::MemorySeries;

use super::recordings::{LAST, built_in, load};
use super::*;
use crate::mirror::Mirror;

const PATIENCE: Duration = Duration::from_secs(3_600);

/// The samples that have reached the server.
#[derive(Default)]
struct Arrived(Mutex<MemorySource>);

impl Source for Arrived {
    forward_source!(self => self.0.lock(); select);
}

/// Evaluates the built-in rules as a fleet with a backend does.
struct Watch {
    /// The name, the samples and the delay in seconds of each cluster.
    clusters: Vec<(&'static str, MemorySource, i64)>,
    arrived: Arc<Arrived>,
    mirror: Arc<Mirror>,
    source: Mapped,
    rules: Rules,
    _server: (Listener, Engine),
}

impl Watch {
    fn new(interval: usize, clusters: Vec<(&'static str, MemorySource, i64)>) -> Watch {
        Watch::of("raft_", interval, clusters)
    }

    /// Has the rules of the bundles with this `prefix`.
    fn of(
        prefix: &str,
        interval: usize,
        clusters: Vec<(&'static str, MemorySource, i64)>,
    ) -> Watch {
        let arrived = Arc::new(Arrived::default());
        let query = Settings { time_limit: PATIENCE, ..Settings::default() };
        let engine = Engine::builder().registry(&Registry::new()).start().unwrap();
        let server = Listener::builder().query(arrived.clone(), query.clone());
        let server = server.bind(&engine, "127.0.0.1:0").unwrap();
        let backend = Backend::builder(format!("http://{}", server.local_addr()));
        let mirror = Arc::new(Mirror::new(backend.time_limit(PATIENCE).build().unwrap()));
        let settings = RuleSettings { query, ..RuleSettings::default() };
        let mut bundles = catalogue::declarations();
        bundles.retain(|bundle| bundle.prefix() == prefix);
        let mut files = built_in(prefix, interval);
        files.extend(crate::unheard::rules(&bundles, Duration::from_secs(interval as u64)));
        let rules = Rules::new(files, settings);
        let source = Mapped::new(mirror.clone());
        Watch { clusters, arrived, mirror, source, rules, _server: (server, engine) }
    }

    /// Copies what has arrived by `second`, and returns that time.
    fn refresh(&self, second: i64) -> i64 {
        let now_ms = START_MS + second * 1_000;
        let mut arrived = Vec::new();
        for (name, source, delay) in &self.clusters {
            for series in &source.0 {
                let mut series = MemorySeries::clone(series);
                series.labels = series.labels.with("cluster", name);
                series.floats.retain(|(time_ms, _)| time_ms + delay * 1_000 <= now_ms);
                arrived.push(Arc::new(series));
            }
        }
        *self.arrived.0.lock() = MemorySource(arrived);
        self.mirror.refresh(now_ms).unwrap();
        self.mirror.measure_delays(&cluster_labels(&self.rules));
        now_ms
    }

    /// Evaluates the rules, and returns the clusters that page.
    fn paging(&mut self, second: i64) -> Vec<String> {
        let now_ms = self.refresh(second);
        assert_eq!(self.rules.evaluate(now_ms, &self.source).failures, 0);
        self.firing("severity", "critical")
    }

    /// Returns the clusters that have a firing alert with this label.
    fn firing(&self, name: &str, value: &str) -> Vec<String> {
        let mut clusters = BTreeSet::new();
        for (.., alert) in self.rules.alerts() {
            if alert.state == AlertState::Firing && alert.labels.get(name) == Some(value) {
                clusters.insert(alert.labels.get("cluster").unwrap_or_default().to_owned());
            }
        }
        Vec::from_iter(clusters)
    }

    fn survey(&self, second: i64) -> Survey {
        let settings = &self.rules.settings().query;
        survey(&self.source, self.refresh(second), settings, None, &[]).unwrap()
    }
}

#[test]
#[ignore = "slow"]
fn recorded_outages_page_as_soon_as_their_samples_arrive() {
    for fault in [
        "dead-majority",
        "hung-database-of-one",
        "hung-databases-of-five",
        "hung-log-of-one",
        "quota",
        "corruption",
    ] {
        let clusters = vec![("a", load(fault, 15, None), 120), ("b", load("idle", 15, None), 0)];
        let mut watch = Watch::new(15, clusters);
        assert_eq!(watch.paging(180 + 120), [""; 0], "{fault}");
        watch.paging(210 + 120);
        // Without a delay, each of them has paged by second 240.
        assert_eq!(watch.paging(240 + 120), ["a"], "{fault}");
    }
}

#[test]
#[ignore = "slow"]
fn a_delay_does_not_change_the_diagnosis_but_leaves_a_doubt() {
    for fault in ["healthy", "crash-loop", "slow-log", "dead-majority"] {
        let [on_time, late] = [0, 120].map(|delay| {
            Watch::new(15, vec![("a", load(fault, 15, None), delay)]).survey(LAST + delay)
        });
        let sentences = |found: &Survey| {
            Vec::from_iter(found.faults.iter().map(|it| it.diagnosis().text.to_owned()))
        };
        assert_eq!(sentences(&late), sentences(&on_time), "{fault}");
        let is_late = |list: &[String]| list.concat().contains("at least 45 s old");
        assert!(is_late(&late.doubts) && is_late(&late.unchecked), "{late:?}");
        assert!(!is_late(&on_time.doubts) && !is_late(&on_time.unchecked), "{on_time:?}");
    }
}

/// A node that pushes every 5 s until second `last`. Most of its writes fail until second `recovery`.
fn pushed(recovery: i64, last: i64) -> MemorySource {
    let mut source = MemorySource::default();
    let mut add = |name: &str, own: &[(&str, &str)], value: &dyn Fn(i64) -> i64| {
        let samples = (0..=last).step_by(5).map(|at| (START_MS + at * 1_000, value(at) as f64));
        let labels = [&[("__name__", name), ("job", "raft"), ("instance", "n1")], own].concat();
        source = std::mem::take(&mut source).with(&labels, &Vec::from_iter(samples));
    };
    add("raft_node_info", &[("node", "1")], &|_| 1);
    for name in ["raft_commit_index", "raft_running", "raft_member", "raft_serving"] {
        add(name, &[], &|_| 1);
    }
    let writes = |result| [("operation", "write"), ("result", result)];
    add("raft_requests_total", &writes("ok"), &|at| at);
    add("raft_requests_total", &writes("error"), &|at| 9 * at.min(recovery));
    source
}

#[test]
#[ignore = "slow"]
fn each_cluster_pages_and_recovers_after_its_own_delay() {
    let delays = [("a", 0), ("b", 30), ("c", 120)];
    let mut watch =
        Watch::new(5, delays.map(|(name, delay)| (name, pushed(60, 300), delay)).into());
    let mut pages = BTreeMap::<_, Vec<_>>::new();
    for second in (0..=300).step_by(10) {
        let paging = watch.paging(second);
        for (name, delay) in delays {
            if paging.iter().any(|it| it == name) {
                pages.entry(name).or_default().push(second - delay);
            }
        }
    }
    assert!(pages["a"].contains(&60) && !pages["a"].contains(&180), "{pages:?}");
    assert_eq!([pages.get("b"), pages.get("c")], [pages.get("a"); 2]);
    assert_eq!(watch.firing("alertname", "RaftDataStale"), ["b", "c"]);
}

#[test]
#[ignore = "slow"]
fn a_page_lasts_when_all_nodes_that_push_die() {
    let mut watch = Watch::new(5, vec![("dies", pushed(60, 60), 0), ("heals", pushed(60, 480), 0)]);
    for second in (0..=480).step_by(10) {
        let paging = watch.paging(second);
        assert!(second < 60 || paging.contains(&"dies".to_owned()), "at {second} s");
        assert!(second < 180 || paging == ["dies"], "at {second} s");
    }
    assert_eq!(watch.firing("alertname", "RaftClusterDown"), ["dies"]);
    assert_eq!(watch.firing("alertname", "RaftClientsUnserved"), [""; 0]);
}

#[test]
fn a_copy_that_is_fetched_in_slices_has_each_sample_once() {
    let mut source = pushed(0, 1_000);
    for index in 0..4_000 {
        let labels = [("__name__", "raft_other"), ("index", &index.to_string())];
        source = source.with(&labels, &[(START_MS + 1_000_000, 1.0)]);
    }
    let watch = Watch::new(5, vec![("a", source, 0)]);
    let query = Query::parse("scalar(count_over_time(raft_commit_index[1001s]))").unwrap();
    let answer = query.instant(&*watch.mirror, watch.refresh(1_000), &watch.rules.settings().query);
    assert!(watch.mirror.has_copy());
    assert!(matches!(answer, Ok(Answer::Scalar { value: 201.0, .. })), "{answer:?}");
}

#[test]
#[ignore = "slow"]
fn healthy_nodes_that_push_page_within_a_minute_of_dying_but_not_for_a_delay() {
    let mut watch = Watch::new(5, vec![("dies", pushed(0, 60), 0), ("late", pushed(0, 420), 30)]);
    for second in (0..=420).step_by(10) {
        let expected: &[&str] = if second < 110 { &[] } else { &["dies"] };
        assert_eq!(watch.paging(second), expected, "at {second} s");
    }
}

/// Adds a counter of errors that rises by `rate`, and is pushed every 5 s until second `last`.
fn with_errors(source: MemorySource, name: &str, rate: i64, last: i64) -> MemorySource {
    let samples = (0..=last).step_by(5).map(|at| (START_MS + at * 1_000, (rate * at) as f64));
    let labels = [("__name__", name), ("instance", "n1"), ("canary", "a"), ("result", "error")];
    source.with(&labels, &Vec::from_iter(samples))
}

#[test]
#[ignore = "slow"]
fn a_failing_route_keeps_a_page_however_its_samples_arrive() {
    let route =
        |rate, last| with_errors(MemorySource::default(), "http_route_outcomes_total", rate, last);
    let clusters = vec![
        ("dies", route(9, 90), 0),
        ("idle", route(0, 480), 5),
        ("late", route(9, 480), 25),
        // Its window has two samples only for a part of each interval.
        ("marginal", route(9, 480), 13),
    ];
    let mut watch = Watch::of("http_", 5, clusters);
    for second in (0..=210).step_by(7) {
        let paging = watch.paging(second);
        assert!(second < 75 || paging == ["dies", "late", "marginal"], "{second} s: {paging:?}");
    }
}

#[test]
fn a_late_canary_leaves_a_doubt() {
    for (last, expected) in [(300, false), (275, true)] {
        let source = with_errors(pushed(0, 300), "canary_requests_total", 0, last);
        let found = Watch::new(5, vec![("a", source, 0)]).survey(300);
        assert_eq!(found.doubts.concat().contains("samples of a canary"), expected, "{found:?}");
    }
}

/// Adds a series of the node of [`pushed`] that has one `value` for five minutes.
fn with_constant(source: MemorySource, name: &str, value: i64) -> MemorySource {
    let samples = (0..=300).step_by(5).map(|at| (START_MS + at * 1_000, value as f64));
    let labels = [("__name__", name), ("job", "raft"), ("instance", "n1")];
    source.with(&labels, &Vec::from_iter(samples))
}

#[test]
#[ignore = "slow"]
fn a_node_that_a_pushgateway_repeats_pages_and_leaves_a_doubt() {
    let source = with_constant(pushed(0, 300), "push_time_seconds", START_MS / 1_000);
    let mut watch = Watch::new(5, vec![("a", source, 0)]);
    assert!(!watch.survey(100).doubts.concat().contains("Pushgateway"));
    assert_eq!(watch.paging(100), [""; 0]);
    watch.paging(130);
    assert_eq!(watch.paging(170), ["a"]);
    assert!(watch.survey(170).doubts.concat().contains("Pushgateway"));
}

/// Without `honor_labels`, `job` and `instance` are those of the gateway.
#[test]
fn a_dead_group_leaves_a_doubt_if_only_its_node_sets_the_instance() {
    let dead_groups =
        [("store", None, true), ("backup", None, false), ("store", Some("s2"), false)];
    for (job, instance, expected) in dead_groups {
        let mut source = with_constant(pushed(0, 300), "push_time_seconds", START_MS / 1_000);
        for series in &mut source.0 {
            let series = Arc::make_mut(series);
            series.labels = if series.labels.metric() == Some("push_time_seconds") {
                let key = series.labels.with("exported_job", job);
                instance.map_or(key.clone(), |name| key.with("exported_instance", name))
            } else {
                series.labels.with("exported_job", "store").with("exported_instance", "s1")
            };
        }
        let found = Watch::new(5, vec![("a", with_constant(source, "up", 1), 0)]).survey(170);
        assert_eq!(found.doubts.concat().contains("Pushgateway"), expected, "{found:?}");
    }
}
