//! The documentation examples that were added or changed after c2d01f54. Most of those of the manual
//! are only compiled. Those that use `global!` are in `../linked`.

fn main() -> Result<(), tachometer::Error> {
    example_1()?;
    example_2()?;
    example_3()?;
    example_4();
    example_5();
    example_6();
    example_7();
    example_8()?;
    example_9();
    example_10();
    example_11();
    example_12();
    example_13()?;
    example_14()?;
    example_15();
    example_16();
    example_17();
    example_18()?;
    example_19()?;
    example_20();
    example_21()?;
    example_22()?;
    example_23()?;
    example_30::main()?;
    example_34::main()?;
    example_35::main();
    example_38::main()?;
    example_39::main()?;
    Ok(())
}

/// crates/adapters/src/opentelemetry.rs:155
fn example_1() -> Result<(), tachometer::Error> {
    use opentelemetry::metrics::MeterProvider as _;
    use tachometer::{Engine, Registry, facade::opentelemetry::MeterProvider};
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry)?.prometheus_compat(true).meter("orders");
    meter.u64_counter("orders.sent").with_unit("By").build().add(512, &[]);
    let engine = Engine::builder().registry(&registry).start()?;
    assert_eq!(engine.refresh().counter("orders_sent_bytes_total")?, 512);
    Ok::<(), tachometer::Error>(())
}

/// crates/adapters/src/tower/mod.rs:295
fn example_2() -> Result<(), tachometer::Error> {
    use tachometer::{Registry, facade::tower::HttpLayer};
    let layer = HttpLayer::new(&Registry::new())?.without_alerts("/ready");
    let _ = layer;
    Ok::<(), tachometer::Error>(())
}

/// crates/adapters/src/tracing.rs:3
fn example_3() -> Result<(), tachometer::Error> {
    use std::time::Duration;
    use tachometer::{Engine, ManualClock, Registry, facade::tracing::MetricsLayer};
    use tracing_subscriber::{
        Layer as _, filter::LevelFilter, layer::SubscriberExt as _, registry,
    };
    let registry_of_metrics = Registry::new();
    let layer = MetricsLayer::builder().span_targets(true).field("table");
    let layer = layer.build(&registry_of_metrics)?.with_filter(LevelFilter::INFO);
    tracing::subscriber::with_default(registry().with(layer), || {
        tracing::info_span!("query", table = "users").in_scope(|| tracing::warn!("slow"));
    });
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry_of_metrics).manual(&clock).start()?;
    let now = engine.refresh();
    let query = [("span", "query"), ("table", "users")];
    assert_eq!(now.histogram_with("tracing_span_duration_seconds", &query)?.count(), 1);
    assert_eq!(now.counter_with("tracing_events_total", &[("level", "warn")])?, 1);
    Ok::<(), tachometer::Error>(())
}

/// crates/derive/src/labels.md:12
fn example_4() {
    use tachometer::Labels;

    #[derive(Labels, Clone, Copy)]
    enum Kind {
        RequestVote, // "request_vote"
        #[metrics(name = "append")]
        AppendEntries,
    }

    #[derive(Labels)]
    struct Message {
        peer: std::net::SocketAddr,
        r#type: Kind,
    }
}

/// crates/derive/src/metrics.md:3
fn example_5() {
    use tachometer::{Counter, FamilyOf, IntGauge, Metrics, Timing, Unit, exponential_buckets};

    #[derive(Metrics, Clone)]
    #[metrics(prefix = "log")]
    struct LogMetrics {
        /// Entries committed.
        commits: Counter, // log_commits_total
        /// The last committed entry.
        commit_index: IntGauge, // log_commit_index
        /// Time to apply a batch.
        #[metrics(buckets = exponential_buckets::<12>(0.001, 2.0))]
        apply: Timing, // log_apply_seconds
        /// Bytes appended.
        #[metrics(unit = Unit::Bytes, labels = ["stream"])]
        appended: FamilyOf<Counter, String>, // log_appended_bytes_total{stream}
    }
}

/// crates/engine/src/derived/buckets.rs:5
fn example_6() {
    const BOUNDS: &[f64] = &tachometer::exponential_buckets::<4>(0.25, 2.0);
    assert_eq!(BOUNDS, [0.25, 0.5, 1.0, 2.0]);
}

/// crates/engine/src/derived/buckets.rs:21
fn example_7() {
    const BOUNDS: &[f64] = &tachometer::linear_buckets::<3>(20.0, 4.0);
    assert_eq!(BOUNDS, [20.0, 24.0, 28.0]);
}

/// crates/engine/src/derived/family.rs:105
fn example_8() -> Result<(), tachometer::Error> {
    use tachometer::{Counter, FamilyOf, Labels, Metrics, Registry};

    #[derive(Labels, Clone, Copy)]
    enum Kind {
        Vote,
        Append,
    }

    #[derive(Labels)]
    struct Message {
        peer: u64,
        kind: Kind,
    }

    #[derive(Metrics)]
    struct PeerMetrics {
        /// Messages sent.
        sent: FamilyOf<Counter, Message>,
    }

    let peers = PeerMetrics::register(Registry::global())?;
    peers.sent.at(Message { peer: 2, kind: Kind::Vote }).inc();
    assert_eq!(peers.sent.handle(Message { peer: 2, kind: Kind::Vote }).value(), 1);
    Ok::<(), tachometer::Error>(())
}

/// crates/engine/src/derived/family.rs:260
fn example_9() {
    fn example(calls: &tachometer::FamilyOf<tachometer::Timing, &'static str>) {
        let _stopwatch = calls.at("append").start();
    }
}

/// crates/engine/src/derived/handles.rs:40
fn example_10() {
    use tachometer::IntGauge;
    static QUEUED: IntGauge = IntGauge::new("jobs_queued", "Jobs in the queue.");
    QUEUED.set(["a", "b"].len());
    QUEUED.dec();
    assert_eq!(QUEUED.value(), 1);
}

/// crates/engine/src/derived/handles.rs:100
fn example_11() {
    use tachometer::IntGauge;
    static OPEN: IntGauge = IntGauge::new("connections_open", "Connections now open.");
    let connection = OPEN.track(1);
    assert_eq!(OPEN.value(), 1);
    drop(connection);
    assert_eq!(OPEN.value(), 0);
}

/// crates/engine/src/derived/handles.rs:135
fn example_12() {
    use tachometer::Counter;
    static READS: Counter = Counter::new("disk_reads_total", "Reads, as the disk counts them.");
    READS.advance_to(40);
    READS.advance_to(42);
    assert_eq!(READS.value(), 42);
}

/// crates/engine/src/derived/handles.rs:157
fn example_13() -> Result<(), tachometer::Error> {
    use tachometer::{IntHistogram, Metrics, Registry};

    #[derive(Metrics)]
    struct LogMetrics {
        /// Entries per batch.
        #[metrics(buckets = [1.0, 10.0, 100.0])]
        batch_entries: IntHistogram,
    }

    LogMetrics::register(Registry::global())?.batch_entries.record(["a", "b"].len());
    Ok::<(), tachometer::Error>(())
}

/// crates/engine/src/derived/handles.rs:186
fn example_14() -> Result<(), tachometer::Error> {
    use std::time::Duration;
    use tachometer::{Metrics, Registry, Timing};

    #[derive(Metrics)]
    struct LogMetrics {
        /// Time to apply a batch.
        apply: Timing,
    }

    let log = LogMetrics::register(Registry::global())?;
    log.apply.record(Duration::from_millis(5));
    let sum: u64 = log.apply.time(|| (0..100).sum());
    Ok::<(), tachometer::Error>(())
}

/// crates/engine/src/derived/handles.rs:256
fn example_15() {
    async fn example(fetch: tachometer::Timing) {
        let body = fetch.time_future(async { "the response" }).await;
    }
}

/// crates/engine/src/derived/handles.rs:313
fn example_16() {
    fn example(apply: &tachometer::Timing) {
        let stopwatch = apply.start();
        // … the work …
        let took = stopwatch.stop();
    }
}

/// crates/engine/src/derived/labels.rs:37
fn example_17() {
    use std::net::IpAddr;
    use tachometer::{Counter, FamilyOf, Labels, Metrics};

    #[derive(Labels)]
    struct Request<'a> {
        client: IpAddr,
        table: &'a str,
    }

    #[derive(Metrics)]
    struct StoreMetrics {
        /// Reads.
        reads: FamilyOf<Counter, Request<'static>>,
        /// Writes.
        #[metrics(labels = ["table", "synced"])]
        writes: FamilyOf<Counter, (String, bool)>,
    }

    fn count(store: &StoreMetrics, client: IpAddr, table: &str) {
        store.reads.at(Request { client, table }).inc();
        store.writes.at((table, true)).inc();
    }
}

/// crates/engine/src/derived/metrics.rs:20
fn example_18() -> Result<(), tachometer::Error> {
    use tachometer::{Counter, Metrics, Registry};

    #[derive(Metrics)]
    #[metrics(prefix = "log")]
    struct LogMetrics {
        /// Entries committed.
        commits: Counter,
    }

    let log = LogMetrics::register(&Registry::global().scope([("group", "orders")])?)?;
    log.commits.inc();
    assert_eq!(LogMetrics::declaration().series()[0].full_name(), "log_commits_total");
    Ok::<(), tachometer::Error>(())
}

/// crates/engine/src/record/group.rs:62
fn example_19() -> Result<(), tachometer::Error> {
    use tachometer::{Engine, Registry};
    let registry = Registry::new();
    let batches = registry.counter("batches_total", "Batches written.")?;
    let entries = registry.counter("entries_total", "Entries written.")?;
    let engine = Engine::builder().registry(&registry).start()?;

    let writer = std::thread::spawn(move || {
        for _ in 0..1_000 {
            let _group = tachometer::group(); // `let _ =` would close it at once
            batches.inc();
            entries.add(32);
        }
    });
    let snapshot = engine.refresh(); // while the writer may still be running
    if snapshot.is_complete() {
        assert_eq!(snapshot.counter("entries_total")?, 32 * snapshot.counter("batches_total")?);
    }
    writer.join().unwrap();
    assert_eq!(engine.refresh().counter("entries_total")?, 32_000);
    Ok::<(), tachometer::Error>(())
}

/// crates/engine/src/record/owned_timer.rs:136
fn example_20() {
    use tachometer::{Histogram, OwnedTimer};
    struct Job {
        queued: OwnedTimer,
    }
    fn enqueue(wait: &Histogram) -> Job {
        Job { queued: wait.start_owned() }
    }
}

/// crates/engine/src/registry/mod.rs:107
fn example_21() -> Result<(), tachometer::Error> {
    use tachometer::{Engine, Registry};
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).start()?;

    registry.counter("starts_total", "Starts.")?.inc();
    registry.counter("starts_total", "Starts.")?.inc(); // the same series
    assert!(registry.gauge("starts_total", "Starts.").is_err());

    let mail = registry.scope([("queue", "mail")])?;
    mail.counter("jobs_total", "Jobs done.")?.add(3);

    let snapshot = engine.refresh();
    assert_eq!(snapshot.counter("starts_total")?, 2);
    assert_eq!(snapshot.counter_with("jobs_total", &[("queue", "mail")])?, 3);
    Ok::<(), tachometer::Error>(())
}

/// crates/model/src/snapshot/mod.rs:44
fn example_22() -> Result<(), tachometer::Error> {
    use tachometer::{Engine, Registry};
    let registry = Registry::new();
    let jobs = registry.counter("jobs_total", "Jobs done.")?;
    let engine = Engine::builder().registry(&registry).start()?;

    jobs.add(3);
    let earlier = engine.refresh();
    jobs.add(2);
    let later = engine.refresh();
    assert_eq!(earlier.counter("jobs_total")?, 3);
    assert_eq!(later.counter("jobs_total")?, 5);
    assert_eq!(later.since(&earlier).counter("jobs_total")?, 2);
    Ok::<(), tachometer::Error>(())
}

/// crates/testing/src/soak/mod.rs:48
fn example_23() -> Result<(), tachometer::Error> {
    use std::time::Duration;
    use tachometer::testing::{Collector, Soak};
    let test = Collector::new();
    let latency = test.registry().histogram("request_duration_seconds", "Requests.")?;
    let mut soak = Soak::builder("request_duration_seconds", &[])
        .max_p99(Duration::from_millis(20))
        .max_memory_growth(0.2)
        .start(&test.engine().refresh())?;
    soak.follow(test.engine());
    for _ in 0..600 {
        latency.record_duration(Duration::from_millis(3)); // the system under test would do this
        test.advance(Duration::from_secs(1));
        soak.observe(&test.engine().refresh(), Some(64 << 20));
    }
    soak.report().assert_passed();
    Ok::<(), tachometer::Error>(())
}

/// docs/bundles.md:10
mod example_24 {
    use std::time::Duration;
    use tachometer::declare::{Alert, Bound, Severity};
    use tachometer::rules::AlertState;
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

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        // Test the alert with a manual clock (feature `start`).
        let (registry, clock) =
            (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
        let wal = WalMetrics::register(&registry)?;
        let metrics =
            Monitor::builder().registry(&registry).manual(&clock).start_without_listener()?;
        wal.unsynced.set(2000.0);
        for _ in 0..=5 {
            clock.advance(Duration::from_secs(1));
            metrics.engine().refresh();
        }
        let firing = metrics.rules().unwrap().read(|rules| rules.count(AlertState::Firing));
        assert_eq!(firing, 1);

        // The same alert as a Prometheus rule file (feature `generate`).
        assert_eq!(tachometer::generate::rules([&WalMetrics::declaration()])?.len(), 1);
        Ok(())
    }
}

/// docs/coming-from.md:64
mod example_25 {
    use tachometer::Registry;
    use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let compat =
            PrometheusCompat::new().buckets_for(Matcher::Suffix("_gas".into()), &[1e6, 1e8]);
        Recorder::new(Registry::global())?.prometheus_compat(compat)?.install()?;
        Ok(())
    }
}

/// docs/exporting.md:10
mod example_26 {
    use tachometer::{Engine, Listener};

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let engine = Engine::builder().start()?;
        let _listener = Listener::bind(&engine, "127.0.0.1:9464")?; // `/metrics`, `/health`, `/stats`
        // … run the application …
        Ok(())
    }
}

/// docs/facades.md:35
mod example_27 {
    use tachometer::{Registry, facade};
    use tracing_subscriber::{Layer as _, filter::LevelFilter, layer::SubscriberExt as _};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        // metrics: every crate that uses `counter!`, `gauge!`, `histogram!`
        facade::metrics::Recorder::new(Registry::global())?.install()?;

        // tracing: durations by span, events by level, exemplars of the current trace
        let layer = facade::tracing::MetricsLayer::builder().span_targets(true).exemplars(true);
        let layer = layer.build(Registry::global())?.with_filter(LevelFilter::INFO);
        tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer))?;

        // OpenTelemetry's API: counters, up-down counters, gauges, histograms, observables
        let provider = facade::opentelemetry::MeterProvider::new(Registry::global())?;
        opentelemetry::global::set_meter_provider(provider.prometheus_compat(true));

        // the process (CPU, memory, files, faults, disk, network) and a tokio runtime
        facade::process::register(Registry::global())?;
        facade::tokio::register(Registry::global(), &tokio::runtime::Handle::current())?;
        Ok(())
    }
}

/// docs/facades.md:72
mod example_28 {
    use opentelemetry::{Context, trace::TraceContextExt as _};
    use tachometer::facade::{TraceContext, exemplars_from};

    fn main() -> Result<(), tachometer::Error> {
        exemplars_from(|| {
            Context::map_current(|context| {
                let span = context.span();
                let ids = Some(span.span_context()).filter(|ids| ids.is_sampled())?;
                TraceContext::new(ids.trace_id().to_bytes(), ids.span_id().to_bytes())
            })
        })
    }
}

/// docs/facades.md:100
mod example_29 {
    use tachometer::{Registry, source};

    fn main() {
        source::include(Registry::global(), |text| {
            prometheus::TextEncoder::new().encode_utf8(&prometheus::gather(), text)
        });

        let client = prometheus_client::registry::Registry::default();
        source::include(Registry::global(), move |text| {
            prometheus_client::encoding::text::encode(text, &client)
        });
    }
}

/// docs/formats.md:21
mod example_30 {
    use tachometer::{Engine, TextEncoder};

    pub fn main() -> Result<(), tachometer::Error> {
        let engine = Engine::builder().start()?;
        // Reuse both, so that encoding does not allocate.
        let (mut encoder, mut body) = (TextEncoder::new(), Vec::new());
        encoder.encode(&engine.refresh(), &mut body);
        Ok(())
    }
}

/// docs/http.md:10
mod example_31 {
    use axum::{Router, http::Method, routing::get};
    use std::time::Duration;
    use tachometer::{Registry, facade::tower::HttpLayer};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let _monitor = tachometer::start("127.0.0.1:9464")?;
        let requests = HttpLayer::new(Registry::global())?
            .latency(Method::GET, "/users/{id}", Duration::from_millis(200))
            .without_alerts("/ready");

        let app = Router::new()
            .route("/users/{id}", get(|| async { "a user" }))
            .route("/ready", get(|| async { "yes" }))
            // Add timeouts and load shedding here, so that the layer sees what the client gets.
            .layer(requests);
        axum::serve(tokio::net::TcpListener::bind("127.0.0.1:8080").await?, app).await?;
        Ok(())
    }
}

/// docs/http.md:39
mod example_32 {
    use std::time::Duration;
    use tachometer::{Registry, facade::tower::HttpLayer};
    use tonic::{service::Routes, transport::Server};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let _monitor = tachometer::start("127.0.0.1:9464")?;
        let calls = HttpLayer::new(Registry::global())?
            .grpc_methods(true)
            .latency(http::Method::POST, "/shop.Shop/Order", Duration::from_millis(200))
            .without_alerts("/grpc.health.v1.Health/Check");

        let services = Routes::default(); // .add_service(ShopServer::new(shop))
        Server::builder()
            .timeout(Duration::from_secs(5))
            .layer(tower::ServiceBuilder::new().layer(calls).load_shed().concurrency_limit(1_000))
            .add_routes(services)
            .serve("127.0.0.1:50051".parse()?)
            .await?;
        Ok(())
    }
}

/// docs/pushing.md:21
mod example_33 {
    use tachometer::{Engine, Pusher, Target, Temporality};

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let engine = Engine::builder().start()?;
        let otlp = Target::otlp("http://127.0.0.1:4318").resource("service.name", "orders");
        let _pusher = Pusher::builder(&engine)
            .target("collector", otlp.temporality(Temporality::Delta))
            .target(
                "store",
                Target::remote_write("https://store:8428/api/v1/write").spool_file("store.spool"),
            )
            .start()?;
        // … run the application …
        Ok(())
    }
}

/// docs/recording.md:14
mod example_34 {
    use tachometer::{Counter, Registry, Unit};

    static STARTS: Counter = Counter::new("replica_starts_total", "Replicas started.");

    pub fn main() -> Result<(), tachometer::Error> {
        STARTS.inc();

        let registry = Registry::global();
        let commits = registry.counter("log_commits_total", "Entries committed.")?;
        commits.inc();

        // `metric` returns a builder, for a unit, labels and other settings.
        let sizes =
            registry.metric("entry_size_bytes", "Entry sizes.").unit(Unit::Bytes).histogram()?;
        sizes.record(512);
        Ok(())
    }
}

/// docs/recording.md:66
mod example_35 {
    use tachometer::{Counter, Histogram};

    static BATCHES: Counter = Counter::new("batches_total", "Batches written.");
    static ENTRIES: Histogram = Histogram::new("batch_entries", "Entries per batch.");

    pub fn main() {
        let group = tachometer::group();
        group.add(&BATCHES, 1);
        group.record(&ENTRIES, 32);
        drop(group); // closes the group
    }
}

/// docs/soak.md:11
mod example_36 {
    use std::time::Duration;
    use tachometer::testing::{Soak, artifact::Artifact};
    use tachometer::{Counter, Engine, Family, Histogram, Unit};

    static DURATION: Histogram =
        Histogram::new("request_duration_seconds", "Time per request.").unit(Unit::Nanoseconds);
    static REQUESTS: Family<Counter, 1> = Family::new("requests_total", "Requests.", ["result"]);

    fn main() -> Result<(), tachometer::Error> {
        let engine = Engine::builder().start()?;
        REQUESTS.at(["failed"]).add(0);
        let mut soak = Soak::builder("request_duration_seconds", &[])
            .errors("requests_total", &[("result", "failed")])
            .max_p99(Duration::from_millis(20))
            .max_error_rate(0.001)
            .start(&engine.refresh())?;
        let path = std::env::temp_dir().join(format!("soak-{}.json", std::process::id()));
        let artifact = Artifact::builder("orders").create(&path)?;

        // This thread stands in for your system and its load.
        std::thread::spawn(|| {
            loop {
                DURATION.record_duration(Duration::from_millis(1));
                REQUESTS.at(["ok"]).inc();
                std::thread::sleep(Duration::from_millis(1));
            }
        });

        // Store the windows along the way, so that a killed run leaves them too.
        for _ in 0..2 {
            artifact.windows(&soak.run(&engine, Duration::from_secs(1))); // in a real test, minutes
        }
        let report = soak.report();
        println!("{report}\nThe artifact is {}", path.display());
        report.assert_passed(); // a panic also fails the artifact
        artifact.pass()
    }
}

/// docs/starting.md:5
mod example_37 {
    fn main() -> Result<(), tachometer::StartError> {
        let _metrics = tachometer::start("127.0.0.1:9464")?;
        // Run the application here.
        Ok(())
    }
}

/// docs/timing.md:35
mod example_38 {
    use tachometer::{Operations, Registry};

    pub fn main() -> Result<(), tachometer::Error> {
        // The gauges disk_writes_in_progress and disk_writes_oldest_age_seconds.
        let writes =
            Operations::register(Registry::global(), "disk_writes", "Writes to the disk.", 64)?;
        let write = writes.start();
        // … write …
        write.stop(); // returns the duration
        Ok(())
    }
}

/// docs/timing.md:55
mod example_39 {
    use tachometer::{EnumFamily, Histogram, Registry, StageTimer, Stages, Unit, labels};

    labels! { enum Stage("stage") { Queue = "queue", Disk = "disk" } }

    pub fn main() -> Result<(), tachometer::Error> {
        let metric = |name| Registry::global().metric(name, "Writes.").unit(Unit::Nanoseconds);
        let by_stage: EnumFamily<Histogram, Stage> = metric("write_stage_seconds").enum_family()?;
        let writes = Stages::new(&metric("write_seconds").histogram()?, &by_stage)?;

        let mut timer = StageTimer::start();
        timer.end_stage(Stage::Queue);
        timer.end_stage(Stage::Disk);
        writes.finish(timer, 7); // an ID, such as the log index
        Ok(())
    }
}
