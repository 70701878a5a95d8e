//! The documentation examples that were added or changed after 7362652c.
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
    ("crates/adapters/src/tower/mod.rs:156", example_1),
    ("crates/alerting/src/rules/sampling.rs:34", example_2),
    ("crates/config/src/describe.rs:13", example_3),
    ("crates/config/src/health.rs:37", example_4),
    ("crates/config/src/history.rs:78", example_5),
    ("crates/config/src/history.rs:111", example_6),
    ("crates/config/src/lib.rs:3", example_7),
    ("crates/config/src/listener.rs:162", example_8),
    ("crates/config/src/notify.rs:142", example_9),
    ("crates/config/src/rule_files.rs:78", example_11),
    ("crates/config/src/sources.rs:176", example_12),
    ("crates/config/src/sources.rs:269", example_13),
    ("crates/engine/src/peaks.rs:24", example_14),
    ("crates/engine/src/peaks/gauge.rs:28", example_15),
    ("crates/engine/src/record/family/enums.rs:140", example_16),
    ("crates/engine/src/record/family/label_set.rs:12", example_17),
    ("crates/engine/src/record/family/typed.rs:18", example_18),
    ("crates/engine/src/record/operations.rs:19", example_19),
    ("crates/engine/src/record/stages.rs:19", example_20),
    ("crates/engine/src/time/timer_clock.rs:37", example_21),
    ("crates/engine/src/time/timer_clock.rs:99", example_22),
    ("crates/engine/src/worst.rs:29", example_23),
    ("crates/push/src/target.rs:98", example_26),
    ("docs/labels.md:44", example_28),
    ("docs/labels.md:59", example_29),
    ("docs/recording.md:16", example_30),
    ("docs/recording.md:87", example_31),
    ("docs/simulation.md:12", example_32),
    ("docs/timing.md:47", example_34),
    ("docs/timing.md:68", example_35),
    ("docs/timing.md:95", example_36),
    ("docs/tutorial.md:110", example_38),
    ("docs/tutorial.md:127", example_39),
    ("src/health.rs:13", example_40),
    ("src/monitor/mod.rs:164", example_41),
    ("src/notify.rs:10", example_42),
    ("src/query.rs:12", example_43),
];

/// crates/adapters/src/tower/mod.rs:156
fn example_1() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Registry, Unit, facade::tower::HttpLayer};
        let registry = Registry::new();
        let requests = registry
            .metric("shop_requests_total", "Completed requests.")
            .family(["verb", "page", "code"])?;
        let durations = registry
            .metric("shop_request_seconds", "Time to respond.")
            .unit(Unit::Nanoseconds)
            .family(["verb", "page"])?;
        let in_flight = registry.up_down_counter("shop_requests", "Requests in progress.")?;
        let layer = HttpLayer::recording(&requests, &durations).in_flight(&in_flight);
        let _ = layer;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/alerting/src/rules/sampling.rs:34
fn example_2() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::rules::RuleFile;
        let text = "groups: [{name: g, rules: [{alert: Idle, expr: 'rate(jobs_total[1m]) == 0'}]}]";
        let file = RuleFile::parse("jobs.yml", text)?.sampled_every(Duration::from_secs(30));
        assert_eq!(file.groups()[0].rules()[0].query().text(), "rate(jobs_total[2m]) == 0");
        Ok::<(), tachometer::rules::RuleErrors>(())
    }
    run().unwrap();
}

/// crates/config/src/describe.rs:13
fn example_3() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::config::Config;
        let (config, _shared) = Config::parse_all("[engine]\ninterval = \"2s\"")?;
        assert!(config.description().starts_with("engine: a snapshot every 2s"));
        Ok::<(), tachometer::config::ConfigError>(())
    }
    run().unwrap();
}

/// crates/config/src/health.rs:37
fn example_4() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Registry, config::Config, health::HealthState};
        let (config, _shared) = Config::parse_all("[health]\nunhealthy_from = \"warning\"")?;
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        engine.refresh();
        let health = config.health.builder().start(&engine)?;
        assert_eq!(health.status(), HealthState::Healthy);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/history.rs:78
fn example_5() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, ManualClock, Registry, config::Config};
        let (config, _shared) = Config::parse_all("[history]\ntiers = [{ step = \"1s\", span = \"5m\" }]\nmax_bytes = 1048576")?;
        let (registry, clock) = (Registry::new(), ManualClock::at(std::time::Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
        let history = config.history.start(&engine)?.expect("the history is enabled");
        assert_eq!(history.series(), 0);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/history.rs:111
fn example_6() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::config::Config;
        let (config, _shared) = Config::parse_all("[history]\nbackend = \"http://127.0.0.1:9090\"")?;
        let backend = config.history.backend()?.expect("a backend is configured");
        assert_eq!(backend.address(), "http://127.0.0.1:9090");
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/lib.rs:3
fn example_7() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::config::Config;
        let (config, shared) = Config::parse_all(
            r#"
            [engine]
            interval = "500ms"
            labels = { node = "n1" }
            "#,
        )?;
        shared.apply()?;
        let engine = config.engine.builder().start()?;
        assert_eq!(engine.interval(), std::time::Duration::from_millis(500));
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/listener.rs:162
fn example_8() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::config::Config;
        use tachometer::{Engine, Registry};
        let (config, _shared) = Config::parse_all(
            r#"
            [listener]
            address = "127.0.0.1:0"
            prefix = "/internal"
            allow = ["127.0.0.0/8"]
            [listener.users]
            prometheus = "hunter2"
            "#,
        )?;
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let listener = config.listener.bind(&engine)?.expect("it is enabled");
        assert_ne!(listener.local_addr().port(), 0);
        assert!(!format!("{config:?}").contains("hunter2"));
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/notify.rs:142
fn example_9() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Registry, config::Config};
        let (config, _shared) = Config::parse_all("[notify.am]\ntype = \"alertmanager\"\nurls = [\"http://127.0.0.1:9093\"]")?;
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let notifier = config.notifier(&engine)?.expect("there is a handler").start()?;
        assert_eq!(notifier.status().len(), 1);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/push.rs:22
fn example_10() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::config::Config;
        use tachometer::{Engine, Registry};
        let (config, _shared) = Config::parse_all(
            r#"
            [targets.gateway]
            type = "pushgateway"
            url = "http://127.0.0.1:9091"
            job = "nightly"
            "#,
        )?;
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let pusher = config.pusher(&engine)?.expect("there is a target").start()?;
        assert_eq!(pusher.status()[0].name, "gateway");
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/rule_files.rs:78
fn example_11() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, ManualClock, Registry, config::Config};
        let (config, _shared) = Config::parse_all("[alerts]\nconsensus = \"raft\"\nmax_block_time = \"250ms\"")?;
        let (registry, clock) = (Registry::new(), ManualClock::at(std::time::Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
        let history = config.history.start(&engine)?.expect("the history is enabled");
        let rules = config.rule_manager()?.expect("there is an alert").start(&engine, &history)?;
        assert_eq!(rules.read(|rules| rules.status().count()), 1);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/sources.rs:176
fn example_12() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::config::Config;
        use tachometer::source::Source;
        let (config, _shared) = Config::parse_all("[sources.host]\ntype = \"host\"\nnode_id = \"n1\"")?;
        let (source, _settings) = config.sources["host"].source("host")?;
        assert_eq!(source.name(), "host");
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/config/src/sources.rs:269
fn example_13() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Registry, config::Config};
        let (config, _shared) = Config::parse_all("[sources.host]\ntype = \"host\"\nnode_id = \"n1\"")?;
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let sources = config.sources()?.expect("there is a source").start(&engine)?;
        assert_eq!(sources.names(), ["host"]);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/engine/src/peaks.rs:24
fn example_14() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, ManualClock, Peaks, Registry, Unit};
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let writes = registry.metric("write_seconds", "Writes.").unit(Unit::Nanoseconds).histogram()?;
        let peaks = Peaks::new().histograms(["write_seconds"]);
        let engine = Engine::builder().registry(&registry).manual(&clock).peaks(peaks).start()?;
        engine.refresh();
        writes.record_duration(Duration::from_millis(300));
        assert_eq!(engine.refresh().gauge("write_seconds_max")?, 0.3);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/peaks/gauge.rs:28
fn example_15() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Registry};
        let registry = Registry::new();
        let queue = registry.metric("queue_length", "Jobs waiting.").peak_gauge()?;
        let engine = Engine::builder().registry(&registry).start()?;
        queue.add(500.0);
        queue.add(-498.0);
        let now = engine.refresh();
        assert_eq!((now.gauge("queue_length")?, now.gauge("queue_length_max")?), (2.0, 500.0));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/family/enums.rs:140
fn example_16() {
    #[derive(Clone, Copy)]
    enum Kind { Vote = 3, Append = 7 }
    tachometer::labels! { impl Kind("kind") { Vote = "vote", Append = "append" } }
}

/// crates/engine/src/record/family/label_set.rs:12
fn example_17() {
    use tachometer::{Counter, Family, Histogram, LabelSet};
    static SENT: Family<Counter, 2> = Family::new("sent_total", "Messages.", ["peer", "kind"]);
    static SIZE: Family<Histogram, 2> = Family::new("sent_size", "Message sizes.", ["peer", "kind"]);
    let labels = LabelSet::new(["node-2", "append"]);
    SENT.at_set(&labels).inc();
    SIZE.at_set(&labels).record(1_500);
}

/// crates/engine/src/record/family/typed.rs:18
fn example_18() {
    use tachometer::{Counter, TypedFamily};
    tachometer::labels! { enum Kind("kind") { Vote = "vote", Append = "append" } }
    static SENT: TypedFamily<Counter, (u64, Kind)> =
        TypedFamily::new("sent_total", "Messages by peer and kind.", ["peer", "kind"]);
    SENT.at((2, Kind::Vote)).inc();

    static READS: TypedFamily<Counter, (&str, bool)> =
        TypedFamily::new("reads_total", "Reads by table.", ["table", "cached"]);
    let table = String::from("orders");
    READS.at((&table, true)).inc();
}

/// crates/engine/src/record/operations.rs:19
fn example_19() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, ManualClock, Operations, Registry};
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
        let writes = Operations::register(&registry, "disk_writes", "Writes to the disk.", 64)?;
        clock.drive_timers(|| {
            let write = writes.start();
            clock.advance(Duration::from_secs(7)); // the disk hangs
            let snapshot = engine.refresh();
            assert_eq!(snapshot.gauge("disk_writes_in_progress"), Ok(1.0));
            assert_eq!(snapshot.gauge("disk_writes_oldest_age_seconds"), Ok(7.0));
            drop(write);
        });
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/stages.rs:19
fn example_20() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, EnumFamily, Histogram, Registry, StageTimer, Stages, Unit, labels};
        labels! { enum Stage("stage") { Queue = "queue", Disk = "disk" } }

        let registry = Registry::new();
        let metric = |name| registry.metric(name, "Writes.").unit(Unit::Nanoseconds);
        let by_stage: EnumFamily<Histogram, Stage> = metric("write_stage_seconds").enum_family()?;
        let writes = Stages::new(&metric("write_seconds").histogram()?, &by_stage)?;

        let mut timer = StageTimer::start();
        // … wait in a queue, perhaps until another thread takes the timer …
        timer.end_stage(Stage::Queue);
        // … write …
        timer.end_stage(Stage::Disk);
        writes.finish(timer, 42);

        let engine = Engine::builder().registry(&registry).start()?;
        for write in engine.refresh().slowest() {
            println!("write {}: {:?}", write.id(), write.stages().collect::<Vec<_>>());
        }
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/time/timer_clock.rs:37
fn example_21() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::{cell::Cell, rc::Rc, time::Duration};
        use tachometer::{Registry, TimerClock};
        let latency = Registry::new().histogram("latency", "Latency.")?;
        let time = Rc::new(Cell::new(Duration::ZERO));
        let _clock = TimerClock::install({
            let time = time.clone();
            move || time.get()
        });
        let timer = latency.start();
        time.set(Duration::from_secs(3));
        assert_eq!(timer.stop(), Duration::from_secs(3));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/time/timer_clock.rs:99
fn example_22() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{ManualClock, Registry};
        let latency = Registry::new().histogram("latency", "Latency.")?;
        let clock = ManualClock::at(Duration::ZERO);
        clock.drive_timers(|| {
            let timer = latency.start();
            clock.advance(Duration::from_secs(3));
            assert_eq!(timer.stop(), Duration::from_secs(3));
        });
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/worst.rs:29
fn example_23() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Combine, Engine, Registry, Worst};
        let worst = Worst::new("queue", 10).by("queue_length").combine("queue_length", Combine::Sum);
        let engine = Engine::builder().registry(&Registry::new()).export_worst(worst).start()?;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/push/src/formats.rs:261
fn example_24() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Pusher, Registry, Target, Temporality};
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let target = Target::otlp_grpc("http://127.0.0.1:4317")
            .resource("service.name", "orders")
            .temporality(Temporality::Delta)
            .header("X-Scope-OrgID", "team-a");
        let pusher = Pusher::builder(&engine).target("collector", target).start()?;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/push/src/target.rs:67
fn example_25() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, Pusher, Registry, Target};
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let pusher = Pusher::builder(&engine)
            .target(
                "gateway",
                Target::pushgateway("http://127.0.0.1:9091", "nightly").grouping("instance", "db/1"),
            )
            .target(
                "store",
                Target::victoria_metrics("http://127.0.0.1:8428")
                    .header("Authorization", "Bearer secret")
                    .every(Duration::from_secs(15))
                    .time_limit(Duration::from_secs(3))
                    .retry(Duration::from_secs(1), Duration::from_secs(60))
                    .spool(1_000, 64 << 20),
            )
            .target(
                "collector",
                Target::otlp("http://127.0.0.1:4318").resource("service.name", "orders").gzip(true),
            )
            .target("influx", Target::influx("http://127.0.0.1:8086", "db").basic_auth("u", "secret"))
            .target("carbon", Target::graphite("127.0.0.1:2003"))
            .target("agent", Target::statsd("127.0.0.1:8125"))
            .start()?;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/push/src/target.rs:98
fn example_26() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Pusher, Registry, Target, TextEncoder};
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let bad = Target::http("http://user:secret@store:8428/write", TextEncoder::new());
        let error = Pusher::builder(&engine).target("bad", bad).start().unwrap_err();
        assert!(error.to_string().contains("basic_auth"));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/serve/src/backend/mod.rs:134
fn example_27() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Backend;
        use tachometer::query::Answer;
        let backend = Backend::new("http://127.0.0.1:9090")?;
        if let Answer::Vector(samples) = backend.instant("up == 0", None)? {
            for sample in &samples {
                println!("{} is down", sample.labels);
            }
        }
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// docs/labels.md:44
fn example_28() {
    use tachometer::{Counter, Family, Histogram, LabelSet};

    static REPLIES: Family<Counter, 2> = Family::new("replies_total", "Replies.", ["route", "status"]);
    static SIZES: Family<Histogram, 2> = Family::new("reply_size", "Reply sizes.", ["route", "status"]);
    let labels = LabelSet::new(["/pay", "200"]);
    REPLIES.at_set(&labels).inc();
    SIZES.at_set(&labels).record(1_500);
}

/// docs/labels.md:59
fn example_29() {
    use tachometer::{Counter, Gauge, Registry, TypedFamily, labels};

    #[derive(Clone, Copy)]
    enum Kind { Vote, Append }
    // `impl` makes a label of an existing enum. `enum` would declare a new one.
    labels! { impl Kind("kind") { Vote = "vote", Append = "append" } }

    static SENT: TypedFamily<Counter, (u64, Kind)> =
        TypedFamily::new("peer_messages_total", "Messages.", ["peer", "kind"]);
    SENT.at((2, Kind::Vote)).inc();

    let lag = Registry::global().metric("lag", "Entries that a replica lacks.");
    let lag: TypedFamily<Gauge, (&str, bool)> = lag.typed_family(["topic", "voter"]).unwrap();
    let topic = String::from("orders");
    lag.at((&topic, true)).set(3.0);
}

/// docs/recording.md:16
fn example_30() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Counter, Registry};

        static STARTS: Counter = Counter::new("replica_starts_total", "Replicas started.");
        STARTS.inc();

        let scope = Registry::global().scope([("group", "orders")])?;
        let commits = scope.metric("log_commits_total", "Entries committed.").counter()?;
        commits.inc();
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// docs/recording.md:87
fn example_31() {
    use tachometer::{Counter, Histogram};

    static BATCHES: Counter = Counter::new("batches_total", "Batches written.");
    static ENTRIES: Histogram = Histogram::new("batch_entries", "Entries per batch.");

    let group = tachometer::group();
    group.add(&BATCHES, 1);
    group.record(&ENTRIES, 32);
    drop(group); // closes the group
}

/// docs/simulation.md:12
fn example_32() {
    use std::time::Duration;
    use tachometer::{Engine, ManualClock, Registry, TimerClock, Unit};

    // In a test: #[tokio::test(start_paused = true)]
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn main() -> Result<(), tachometer::Error> {
        let start = tokio::time::Instant::now();
        let _timers = TimerClock::install(move || start.elapsed());

        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
        let commits = registry.metric("commit_seconds", "Commits.").unit(Unit::Nanoseconds).histogram()?;

        commits.time_future(tokio::time::sleep(Duration::from_secs(5))).await;

        clock.advance(start.elapsed());
        assert_eq!(engine.refresh().histogram("commit_seconds")?.sum(), 5_000_000_000);
        Ok(())
    }
    main().unwrap();
}

/// docs/starting.md:5
fn example_33() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let _metrics = tachometer::start("127.0.0.1:9464")?;
        Ok::<(), tachometer::StartError>(())
    }
    run().unwrap();
}

/// docs/timing.md:47
fn example_34() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        let latency = registry.metric("write_seconds", "Writes.").unit(tachometer::Unit::Nanoseconds).histogram()?;
        // The gauges disk_writes_in_progress and disk_writes_oldest_age_seconds.
        let writes = tachometer::Operations::register(&registry, "disk_writes", "Writes to the disk.", 64)?;
        let write = writes.start();
        // … write …
        latency.record_duration(write.stop());
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// docs/timing.md:68
fn example_35() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{EnumFamily, Histogram, StageTimer, Stages, Unit, labels};
        let (registry, log_index) = (tachometer::Registry::new(), 7);
        labels! { enum Stage("stage") { Queue = "queue", Disk = "disk" } }
        let metric = |name| registry.metric(name, "Writes.").unit(Unit::Nanoseconds);
        let by_stage: EnumFamily<Histogram, Stage> = metric("write_stage_seconds").enum_family()?;
        let writes = Stages::new(&metric("write_seconds").histogram()?, &by_stage)?;

        let mut timer = StageTimer::start();
        timer.end_stage(Stage::Queue);
        timer.end_stage(Stage::Disk);
        writes.finish(timer, log_index);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// docs/timing.md:95
fn example_36() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        // The gauges queue_length, queue_length_min and queue_length_max.
        let queue = registry.metric("queue_length", "Jobs waiting.").peak_gauge()?;
        queue.add(500.0);
        queue.add(-500.0);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// docs/tutorial.md:19
fn example_37() {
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
            let commits = registry.metric("log_commits_total", "Entries committed.");
            let commit_index = registry.metric("log_commit_index", "The last committed entry.");
            let applied_index = registry.metric("log_applied_index", "The last applied entry.");
            let apply_time = registry.metric("log_apply_seconds", "Time to apply a batch.");
            Ok(Replica {
                index: 0,
                commits: commits.counter()?,
                commit_index: commit_index.gauge()?,
                applied_index: applied_index.gauge()?,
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

/// docs/tutorial.md:110
fn example_38() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Registry;

        let registry = Registry::new();
        for group in ["orders", "payments"] {
            let scope = registry.scope([("group", group)])?;
            // Replica::new(&scope) registers its metrics in the same way.
            scope.metric("log_commits_total", "Entries committed.").counter()?.inc();
        }
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// docs/tutorial.md:127
fn example_39() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::testing::Collector;

        let test = Collector::new();
        let commits = test.registry().metric("log_commits_total", "Entries committed.").counter()?;
        commits.add(8);
        test.cut().assert_counter("log_commits_total", &[], 8);
        commits.add(2);
        test.cut().assert_counter("log_commits_total", &[], 2);
        test.total().assert_counter("log_commits_total", &[], 10);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// src/health.rs:13
fn example_40() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::health::{CheckOutcome, HealthState};
        use tachometer::{Engine, Health, ManualClock, Registry};
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start()?;
        let (interval, timeout) = (Duration::from_secs(10), Duration::from_secs(1));
        let mut free = vec![0.5, 0.04].into_iter(); // a real check would query the system
        let health = Health::builder()
            .component("ledger")
            .check("storage", "disk space", interval, timeout, move || match free.next().unwrap_or_default() {
                free if free < 0.05 => CheckOutcome::critical("the disk is almost full").value(free).threshold("<", 0.05),
                free => CheckOutcome::healthy().value(free),
            })
            .start(&engine)?;
        assert!(!health.report().ready, "no check has run yet");

        engine.refresh();
        health.run_checks(); // only needed with a manual clock
        assert_eq!(health.report().status, HealthState::Healthy);
        clock.advance(Duration::from_secs(3));
        engine.refresh();
        health.run_checks();
        let report = health.report();
        let storage = report.component("storage").ok_or("no such component")?;
        assert_eq!((storage.state, storage.since_ms), (HealthState::Critical, 1_700_000_003_000));
        assert_eq!(storage.issues[0].what, "the disk is almost full");

        // Stale data is never reported as healthy.
        clock.advance(Duration::from_secs(60));
        assert_eq!(health.report().status, HealthState::Failing);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// src/monitor/mod.rs:164
fn example_41() {
    fn init_metrics() -> Result<(), tachometer::StartError> {
        tachometer::start("127.0.0.1:0")?.keep_running();
        Ok(())
    }
    init_metrics().unwrap();
}

/// src/notify.rs:10
fn example_42() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::notify::{Callback, Log, Notifier};
        use tachometer::rules::{RuleFile, RuleObserver, RuleSettings, Rules};
        use tachometer::{Engine, History, Registry};

        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let history = History::builder().start(&engine)?;
        let (sender, receiver) = std::sync::mpsc::channel();
        let notifier = Notifier::builder(&engine)
            .handler("log", Log::new())
            .handler("mine", Callback::new(move |notice| sender.send(notice.clone()).unwrap_or_default()))
            .start()?;

        let file = "groups: [{name: raft, rules: [{alert: NoLeader, expr: absent(raft_has_leader)}]}]";
        let file = RuleFile::parse("raft.yml", file).expect("a rule file");
        let mut rules = Rules::new([file], RuleSettings::default());
        let now_ms = 1_700_000_000_000;
        let evaluation = rules.evaluate(now_ms, &history);
        notifier.evaluated(now_ms, &evaluation, &rules);

        assert!(notifier.shutdown(Duration::from_secs(60)).is_complete());
        assert_eq!(receiver.recv().map(|notice| (notice.rule, notice.time_ms)), Ok(("NoLeader".to_owned(), now_ms)));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// src/query.rs:12
fn example_43() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::sync::Arc;
        use tachometer::query::{Answer, Distribution, Labels, Matcher, Query, QueryError, Sample, Series, Settings, Source};

        /// A counter that rises by ten a second.
        struct RisingCounter(Labels);

        impl Series for RisingCounter {
            fn labels(&self) -> &Labels {
                &self.0
            }
            fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
                let seconds = (from_ms.max(0) + 999) / 1_000..=to_ms / 1_000;
                out.extend(seconds.map(|second| (second * 1_000, second as f64 * 10.0)));
            }
            fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
        }

        struct SingleSeries(Arc<RisingCounter>);

        impl Source for SingleSeries {
            fn select(&self, matchers: &[Matcher], _: i64, _: i64) -> Result<Vec<Arc<dyn Series>>, QueryError> {
                let is_match = matchers.iter().all(|matcher| matcher.matches(self.0.labels()));
                Ok(is_match.then(|| self.0.clone() as Arc<dyn Series>).into_iter().collect())
            }
        }

        let source = SingleSeries(Arc::new(RisingCounter(Labels::new([("__name__", "commits_total"), ("node", "n1")]))));
        let query = Query::parse("sum by (node) (rate(commits_total[1m]))")?;
        let Answer::Vector(samples) = query.instant(&source, 600_000, &Settings::default())? else { unreachable!() };
        assert_eq!(samples[0].labels.to_string(), r#"{node="n1"}"#);
        assert_eq!(samples[0].value, Sample::Float(10.0));
        Ok::<(), QueryError>(())
    }
    run().unwrap();
}
