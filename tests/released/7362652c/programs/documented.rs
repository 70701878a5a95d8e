//! The documentation examples that were added or changed after 018ab02.
//!
//! Each runs in its own process, because some change process-wide settings. Those that the release
//! marks `no_run` are only compiled.

use std::process::Command;

fn main() {
    if let Some(wanted) = std::env::args().nth(1) {
        return EXAMPLES.iter().find(|(place, _)| *place == wanted).unwrap().1();
    }
    for (place, _) in EXAMPLES {
        let output = Command::new(std::env::current_exe().unwrap()).arg(place).output().unwrap();
        assert!(output.status.success(), "{place}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

const EXAMPLES: &[(&str, fn())] = &[
    ("crates/catalogue/src/raft/mod.rs:7", example_2),
    ("crates/engine/src/record/family/dynamic.rs:286", example_3),
    ("crates/engine/src/record/float/handles.rs:20", example_4),
    ("crates/engine/src/record/float/handles.rs:56", example_5),
    ("crates/engine/src/record/float/handles.rs:152", example_6),
    ("crates/engine/src/record/histogram.rs:178", example_7),
    ("crates/engine/src/record/owned_timer.rs:69", example_8),
    ("crates/engine/src/record/owned_timer.rs:83", example_9),
    ("crates/engine/src/record/owned_timer.rs:100", example_10),
    ("crates/engine/src/record/prepare.rs:20", example_11),
    ("crates/engine/src/record/read.rs:15", example_12),
    ("crates/engine/src/record/slice.rs:8", example_13),
    ("crates/engine/src/registry/end.rs:49", example_14),
    ("crates/engine/src/registry/end.rs:87", example_15),
    ("crates/engine/src/snapshot/hdr_log.rs:18", example_16),
    ("crates/engine/src/summary/mod.rs:18", example_17),
    ("crates/facade/src/metrics/compat.rs:12", example_18),
    ("crates/facade/src/raft/mod.rs:5", example_19),
    ("crates/monitor/src/builder.rs:29", example_20),
    ("crates/monitor/src/lib.rs:26", example_21),
    ("crates/query/src/context.rs:19", example_23),
    ("crates/rules/src/cause.rs:40", example_24),
    ("crates/serve/src/builder.rs:110", example_25),
    ("crates/source/src/include.rs:17", example_26),
    ("docs/bundles.md:7", example_27),
    ("docs/recording.md:104", example_28),
    ("docs/tutorial.md:106", example_30),
    ("docs/tutorial.md:122", example_31),
];

/// README.md:11
fn example_1() {
    use tachometer::{Counter, Histogram, Unit};

    static COMMITS: Counter = Counter::new("raft_commits_total", "Log entries committed.");
    static LATENCY: Histogram =
        Histogram::new("raft_commit_latency_seconds", "From proposal to commit.").unit(Unit::Nanoseconds);

    fn main() -> Result<(), tachometer::StartError> {
        // Serves /metrics, PromQL, alerts, health and a dashboard until it is dropped.
        let _metrics = tachometer::start("127.0.0.1:9464")?;
        loop {
            let _timer = LATENCY.start();
            COMMITS.inc(); // the hot loop
        }
    }
}

/// crates/catalogue/src/raft/mod.rs:7
fn example_2() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Registry;
        use tachometer::catalogue::raft::{NodeState, RaftMetrics, Rpc};
        let registry = Registry::new();
        let raft = RaftMetrics::register(&registry.scope([("group", "orders/0")])?)?;
        raft.node_state.at(["1"]).set(NodeState::Leader.value());
        raft.current_term.set(4.0);
        raft.commit_latency.record(48_211);

        // For a hot loop, store the handles of each peer.
        let peer = raft.peer("2");
        peer.append_entries_sent.inc();
        peer.requests(Rpc::AppendEntries).ok.inc();
        raft.rpc_duration.at(Rpc::AppendEntries).record(311_000);

        // When the group leaves this process, remove its series so that its alerts resolve.
        tachometer::Unregister::unregister(&raft);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/family/dynamic.rs:286
fn example_3() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Counter, Engine, Family, ManualClock, Registry};
        let registry = Registry::new();
        let sent: Family<Counter, 1> = registry.metric("sent_total", "Messages by peer.").family(["peer"])?;
        let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
        sent.at(["node-2"]).add(5);
        assert!(sent.remove(["node-2"]));
        assert_eq!(engine.refresh().counter("sent_total")?, 5);
        assert!(engine.refresh().is_empty());
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/float/handles.rs:20
fn example_4() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        let spent = registry.metric("spent_euros_total", "Money spent.").float_counter()?;
        spent.add(0.25);
        assert_eq!(spent.value(), 0.25);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/float/handles.rs:56
fn example_5() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        let scores = registry.metric("peer_score", "Scores of peers.").float_histogram(&[-10.0, 0.0, 1.0])?;
        scores.record(-12.5);
        scores.record(1.002);
        assert_eq!(scores.buckets(), [(-10.0, 1), (0.0, 1), (1.0, 1), (f64::INFINITY, 2)]);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/float/handles.rs:152
fn example_6() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        let spent = registry.metric("spent_euros_total", "Money spent.").float_counter_family(&["shop"])?;
        let values = vec!["north".to_owned()];
        spent.at(&values).add(0.25);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/histogram.rs:178
fn example_7() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        let registry = tachometer::Registry::new();
        let engine = tachometer::Engine::builder().registry(&registry).start()?;
        let wait = registry.histogram("wait_seconds", "Time in the queue.")?;
        wait.record_duration(Duration::from_millis(250));
        assert_eq!(engine.refresh().histogram("wait_seconds")?.sum_exported(), 0.25);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/owned_timer.rs:69
fn example_8() {
    use tachometer::{Family, Histogram, OwnedTimer};
    fn begin(latency: &Family<Histogram, 1>, status: u16) -> OwnedTimer {
        latency.handle([&status.to_string()]).start_owned()
    }
}

/// crates/engine/src/record/owned_timer.rs:83
fn example_9() {
    async fn example(fetch: tachometer::Histogram) {
    let body = fetch.time_future(async { "the response" }).await;
    }
}

/// crates/engine/src/record/owned_timer.rs:100
fn example_10() {
    use tachometer::{Family, Histogram, Unit};
    static LATENCY: Family<Histogram, 1> =
        Family::new("latency_seconds", "Latency.", ["route"]).unit(Unit::Nanoseconds);
    let _timer = LATENCY.at(["/pay"]).start();
}

/// crates/engine/src/record/prepare.rs:20
fn example_11() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Counter;
        static STEPS: Counter = Counter::new("steps_total", "Consensus steps.");
        STEPS.register()?;
        tachometer::prepare_thread()?;
        STEPS.inc();
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/read.rs:15
fn example_12() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let commits = tachometer::Registry::new().counter("commits_total", "Commits.")?;
        commits.add(3);
        assert_eq!(commits.value(), 3);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/slice.rs:8
fn example_13() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Counter, Family};
        static SENT: Family<Counter, 2> = Family::new("sent_total", "Messages.", ["peer", "kind"]);
        let values = vec!["n2".to_owned(), "vote".to_owned()];
        SENT.at_slice(&values)?.inc();
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/registry/end.rs:49
fn example_14() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, ManualClock, Registry};
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
        let group = registry.scope([("group", "orders/7")])?;
        group.counter("commits_total", "Commits.")?.add(3);
        group.unregister();
        assert_eq!(engine.refresh().counter("commits_total")?, 3);
        assert!(engine.refresh().is_empty());
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/registry/end.rs:87
fn example_15() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Registry;
        let registry = Registry::new();
        let depth = || registry.metric("queue_depth", "Queued jobs.").label("queue", "mail");
        depth().gauge_from(|| 900.0)?;
        assert!(registry.unregister_series("queue_depth", &[("queue", "mail")]));
        depth().gauge_from(|| 3.0)?;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/snapshot/hdr_log.rs:18
fn example_16() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{HdrInterval, HistogramSnapshot, Precision, Unit};
        let histogram = HistogramSnapshot::empty(Precision::Two, Unit::Nanoseconds);
        let interval = HdrInterval::new(Duration::from_secs(1_800_000_000), Duration::from_secs(1), histogram);
        let mut log = Vec::new();
        HdrInterval::write_log(&[interval.clone()], &mut log)?;
        assert_eq!(HdrInterval::read_log(&log, Unit::Nanoseconds)?, [interval]);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/engine/src/summary/mod.rs:18
fn example_17() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, ManualClock, Registry, SummarySettings};
        let registry = Registry::new();
        let latency = registry.summary("latency_seconds", "Latency.", SummarySettings::new())?;
        latency.record(40e-6);
        let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
        let now = engine.refresh();
        assert_eq!(now.gauge_with("latency_seconds", &[("quantile", "0.99")])?, 40e-6);
        assert_eq!(now.counter("latency_seconds_count")?, 1);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/facade/src/metrics/compat.rs:12
fn example_18() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Registry;
        use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};
        let settings = PrometheusCompat::new()
            .buckets_for(Matcher::Suffix("_gas".into()), &[1e6, 1e7, 1e8]);
        let recorder = Recorder::new(&Registry::new())?.prometheus_compat(settings)?;
        let _ = recorder;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/facade/src/raft/mod.rs:5
fn example_19() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use raft::{Config, RawNode, storage::MemStorage};
        use tachometer::{Registry, facade::raft::Probe};
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let registry = Registry::new();
        let storage = MemStorage::new_with_conf_state(([1], []));
        let probe = Probe::register(&registry.scope([("group", "orders/0")])?)?;
        let mut node = probe.follow(RawNode::new(&Config::new(1), storage, &logger)?);
        node.campaign()?;
        let ready = node.ready();
        let _ = ready;
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/monitor/src/builder.rs:29
fn example_20() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::rules::RuleFile;
        use tachometer::{Monitor, Registry};
        let registry = Registry::new();
        let rules = RuleFile::parse("queue.yml", "
groups:
- name: queue
  rules:
  - {alert: QueueLong, expr: queue_length > 100, for: 1m}
")?;
        let metrics = Monitor::builder()
            .registry(&registry)
            .label("service", "orders")
            .rules(rules)
            .listen("127.0.0.1:0")
            .start()?;
        assert!(metrics.listener().is_some());
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/monitor/src/lib.rs:26
fn example_21() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Counter;
        static COMMITS: Counter = Counter::new("commits_total", "Log entries committed.");

        let metrics = tachometer::start("127.0.0.1:0")?;
        COMMITS.inc();
        assert_eq!(metrics.engine().refresh().counter("commits_total")?, 1);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/monitor/src/lib.rs:46
fn example_22() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let _metrics = tachometer::start_from_file("tachometer.toml")?;
        Ok::<(), tachometer::StartError>(())
    }
    run().unwrap();
}

/// crates/query/src/context.rs:19
fn example_23() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::query::*;
        struct Nothing;
        impl Source for Nothing {
            fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<std::sync::Arc<dyn Series>>, QueryError> {
                Ok(Vec::new())
            }
        }
        let context = Context::new(Settings::default())
            .language(Language { experimental: true, ..Language::default() })
            .max_bytes(16 << 20)
            .collect_notes();
        let query = Query::parse_in("quantile(95, info(commits_total))", &context)?;
        assert_eq!(query.instant_in(&Nothing, 0, &context)?, Answer::Vector(Vec::new()));
        assert!(context.take_notes().warnings[0].contains("between 0 and 1, got 95"));
        Ok::<(), QueryError>(())
    }
    run().unwrap();
}

/// crates/rules/src/cause.rs:40
fn example_24() {
    use tachometer::query::Labels;
    use tachometer::rules::causes;
    let silent = |group| Labels::new([("node", "1"), ("follower", "3"), ("group", group)]);
    let alerts = [silent("orders/0"), silent("orders/1")];
    let causes = causes(&alerts.each_ref());
    assert_eq!(causes.len(), 1);
    assert_eq!(causes[0].group_count(&alerts.each_ref()), 2);
}

/// crates/serve/src/builder.rs:110
fn example_25() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Listener, Registry};
        let registry = Registry::new();
        for group in ["a", "b"] {
            registry.scope([("group", group)])?.counter("raft_commits_total", "Commits.")?.add(2);
        }
        let engine = Engine::builder().registry(&registry).start()?;
        let responder = Listener::builder().sum_over("group", ["raft_*"]).responder(&engine)?;
        let answer = responder.respond("GET", "/metrics?name[]=raft_commits_total", []);
        assert!(answer.body().ends_with(b"\nraft_commits_total 4\n"));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/source/src/include.rs:17
fn example_26() {
    use prometheus_client::encoding::text::encode;
    use tachometer::{Registry, source};
    let registry = Registry::global();

    source::include(registry, |page| {
        prometheus::TextEncoder::new().encode_utf8(&prometheus::gather(), page)
    });

    let client = prometheus_client::registry::Registry::default();
    source::include(registry, move |page| encode(page, &client));
}

/// docs/bundles.md:7
fn example_27() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::declare::{Alert, Bound, Severity};
        use tachometer::{Counter, Family, Gauge, Histogram, ManualClock, Monitor, Registry, Unit};

        tachometer::bundle! {
            /// Metrics of a write-ahead log.
            pub struct WalMetrics("wal_", "Write-ahead log") {
                "Writes":
                /// Bytes appended, by stream.
                pub appended: Family<Counter, 1> = "appended_bytes_total", unit(Unit::Bytes), keys(["stream"])
                    => asks("How fast does the log grow?"), titled("Appended"), headline();
                /// Duration of each fsync.
                pub sync: Histogram = "sync_duration_seconds", unit(Unit::Nanoseconds)
                    => asks("Is the disk slow?"), titled("Sync time");
                "Backlog":
                /// Entries that are not on disk yet.
                pub unsynced: Gauge = "unsynced_entries"
                    => asks("How much would a crash lose?"), titled("Unsynced entries"),
                       alert(Alert::when_beyond("WalBacklog", "wal_unsynced_entries", Bound::Above(1000.0))
                           .hold(Duration::from_secs(5))
                           .severity(Severity::Critical)
                           .component("storage")
                           .summary("The write-ahead log is falling behind")
                           .description("{{ $value }} entries are not on disk.")
                           .action("Check the sync time and the free disk space."));
            }
        }

        // Test the alert with a manual clock.
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
        let wal = WalMetrics::register(&registry)?;
        let metrics = Monitor::builder().registry(&registry).manual(&clock).start_without_listener()?;
        wal.unsynced.set(2000.0);
        for _ in 0..=5 {
            clock.advance(Duration::from_secs(1));
            metrics.engine().refresh();
        }
        let firing = metrics.rules().unwrap().read(|rules| rules.count(tachometer::rules::AlertState::Firing));
        assert_eq!(firing, 1);

        // The same alert as a Prometheus rule file (feature `generate`).
        assert_eq!(tachometer::generate::rules([&WalMetrics::declaration()])?.len(), 1);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// docs/recording.md:104
fn example_28() {
    use tachometer::{Counter, Family, Registry};

    static SENT: Family<Counter, 2> = Family::new("sent_total", "Messages.", ["peer", "kind"]);
    SENT.at(["n2", "vote"]).inc();

    // A family that is created at run time, with room for 5,000 series.
    let requests = Registry::global().metric("requests_total", "Requests.").limit(5_000);
    let requests: Family<Counter, 1> = requests.family(["customer"]).unwrap();
    requests.at(["acme"]).inc();
}

/// docs/tutorial.md:19
fn example_29() {
    use std::time::Duration;
    use tachometer::{Counter, Error, Gauge, Histogram, Registry, Unit};

    struct Replica {
        index: u64,
        commits: Counter,
        commit_index: Gauge,
        applied_index: Gauge,
        apply_time: Histogram,
    }

    impl Replica {
        fn new(registry: &Registry) -> Result<Replica, Error> {
            let apply_time = registry.metric("log_apply_seconds", "Time to apply a batch.");
            Ok(Replica {
                index: 0,
                commits: registry.counter("log_commits_total", "Entries committed.")?,
                commit_index: registry.gauge("log_commit_index", "The last committed entry.")?,
                applied_index: registry.gauge("log_applied_index", "The last applied entry.")?,
                apply_time: apply_time.unit(Unit::Nanoseconds).histogram()?,
            })
        }

        fn commit(&mut self, entries: u64) {
            self.index += entries;
            // A snapshot contains both updates of this group, or neither.
            let group = tachometer::group();
            group.add(&self.commits, entries);
            group.set(&self.commit_index, self.index as f64);
            drop(group);

            let timer = self.apply_time.start();
            std::thread::sleep(Duration::from_millis(1)); // stands for the state machine
            timer.stop();
            self.applied_index.set(self.index as f64);
        }
    }

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let _metrics = tachometer::start("127.0.0.1:9464")?;
        let mut replica = Replica::new(Registry::global())?;
        tachometer::prepare_thread()?; // takes the setup out of this thread's first update
        loop {
            replica.commit(8);
        }
    }
}

/// docs/tutorial.md:106
fn example_30() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Registry;

        let registry = Registry::new();
        for group in ["orders", "payments"] {
            let scope = registry.scope([("group", group)])?;
            // Replica::new(&scope) registers its metrics in the same way.
            scope.counter("log_commits_total", "Entries committed.")?.inc();
        }
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// docs/tutorial.md:122
fn example_31() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::testing::Collector;

        let test = Collector::new();
        let commits = test.registry().counter("log_commits_total", "Entries committed.")?;
        commits.add(8);
        test.cut().assert_counter("log_commits_total", &[], 8);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}
