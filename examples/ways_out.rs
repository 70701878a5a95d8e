//! Shows each way to export metrics. The pages under `docs/` quote this file.
//!
//! Without arguments, the program prints the size of a snapshot in every format. Otherwise, the
//! first argument selects a function to run: `pull`, `pull-guarded PASSWORD`, `push TOKEN`,
//! `notify TOKEN`, `configured FILE` or `thresholds FILE`. For example:
//! `cargo run --example ways_out --all-features -- pull`.

use std::error::Error;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::notify::{Alertmanager, Callback, Log, Notifier, Webhook};
use tachometer::rules::RuleFile;
use tachometer::rules::recipes::{Anomaly, Recipe};
use tachometer::{
    Budget, CsvEncoder, Encoder, Engine, GraphiteEncoder, InfluxEncoder, JsonEncoder, Listener,
    OpenMetricsEncoder, OtlpEncoder, ProtobufEncoder, Pusher, Registry, RemoteWriteEncoder,
    RemoteWriteVersion, StatsdEncoder, Target, Temporality, TextEncoder, Unit,
};

/// Keeps `running` alive for ten seconds.
fn keep_running<T>(running: T) -> Result<(), Box<dyn Error>> {
    std::thread::sleep(Duration::from_secs(10));
    drop(running);
    Ok(())
}

/// Encodes a snapshot in every format, and prints the sizes.
fn formats(engine: &Engine) -> Result<(), Box<dyn Error>> {
    let snapshot = engine.refresh();
    let mut page = Vec::new(); // reuse the buffer, so that encoding does not allocate
    TextEncoder::new().encode(&snapshot, &mut page); // reuse the encoder, which caches names

    let delta = OtlpEncoder::protobuf().resource("service.name", "orders")?;
    let encoders: [(&str, Box<dyn Encoder>); 10] = [
        ("Prometheus text 0.0.4", Box::new(TextEncoder::new())),
        ("OpenMetrics 1.0", Box::new(OpenMetricsEncoder::new())),
        ("Prometheus protobuf", Box::new(ProtobufEncoder::new())),
        ("OTLP, JSON", Box::new(OtlpEncoder::json())),
        ("OTLP, protobuf, deltas", Box::new(delta.temporality(Temporality::Delta))),
        ("InfluxDB lines", Box::new(InfluxEncoder::new())),
        ("Graphite", Box::new(GraphiteEncoder::new())),
        ("DogStatsD", Box::new(StatsdEncoder::new())),
        ("CSV", Box::new(CsvEncoder::new())),
        ("JSON", Box::new(JsonEncoder::new())),
    ];
    for (name, mut encoder) in encoders {
        let output = encoder.to_vec(&snapshot);
        println!("{name}: {} bytes of {}", output.len(), encoder.content_type());
    }
    let mut remote = RemoteWriteEncoder::new(RemoteWriteVersion::V2);
    let bodies = remote.encode(&snapshot).map(<[u8]>::len).collect::<Vec<_>>();
    println!("remote write 2.0: requests of {bodies:?} bytes");
    Ok(())
}

/// Serves scrapes over HTTP.
fn pull(engine: &Engine) -> Result<(), Box<dyn Error>> {
    let listener = Listener::bind(engine, "127.0.0.1:9464")?; // `/metrics`, `/health`, `/stats`
    keep_running(listener)
}

/// Serves scrapes over HTTPS, only to clients in one network that send the password.
fn pull_guarded(engine: &Engine, password: &str) -> Result<(), Box<dyn Error>> {
    let listener = Listener::builder()
        .tls_pem_files("tls.crt", "tls.key") // feature `tls`
        .basic_auth("prometheus", password)
        .allow("10.0.0.0/8".parse()?)
        .bind(engine, "[::]:9464")?;
    keep_running(listener)
}

/// Pushes snapshots to several kinds of target.
fn push(engine: &Engine, token: &str) -> Result<(), Box<dyn Error>> {
    let otlp = Target::otlp("http://127.0.0.1:4318").resource("service.name", "orders");
    let remote = Target::remote_write("https://store:8428/api/v1/write").ca_file("ca.pem");
    let influx_2 = Target::influx_v2("http://127.0.0.1:8087", "org", "bucket").token(token);
    let pusher = Pusher::builder(engine)
        .target("collector", otlp.temporality(Temporality::Delta))
        .target("collector by gRPC", Target::otlp_grpc("http://127.0.0.1:4317"))
        .target("store", remote.version(RemoteWriteVersion::V2).spool_file("store.spool"))
        .target("influx 1", Target::influx("http://127.0.0.1:8086", "db"))
        .target("influx 2", influx_2)
        .target("gateway", Target::pushgateway("http://127.0.0.1:9091", "nightly"))
        .target("graphite", Target::graphite("127.0.0.1:2003"))
        .target("statsd", Target::statsd("127.0.0.1:8125"))
        .target("telegraf", Target::telegraf("127.0.0.1:8126"))
        .start()?;
    keep_running(pusher)
}

/// Starts a notifier, which delivers alerts to its handlers.
fn notify(engine: &Engine, token: &str) -> Result<(), Box<dyn Error>> {
    let notifier = Notifier::builder(engine)
        .handler("on call", Alertmanager::new(["http://am-1:9093", "http://am-2:9093"]))
        .handler("pager", Webhook::new("https://pager.example.com/hook").bearer_token(token))
        .handler("log", Log::new()) // standard error
        .handler("mine", Callback::new(|notice| println!("{} {:?}", notice.rule, notice.to)))
        .start()?;
    keep_running(notifier)
}

/// Starts the engine, the listener and the pusher from the configuration file at `path`.
fn configured(path: &str) -> Result<(), Box<dyn Error>> {
    let config = Config::load(Some(path.as_ref()))?; // an error names file, line, key and what was expected
    config.apply_process_wide()?; // sections such as [process] and [budget]
    config.recording.apply(Registry::global())?; // call this before registering any metric
    Budget::new().memory(256 << 20).processor(0.05).apply()?; // or [budget] in a configuration
    let engine = config.engine.builder().start()?;
    let listener = config.listener.bind(&engine)?; // `None` if it is disabled
    let pusher = config.pusher(&engine)?.map(|pusher| pusher.start()).transpose()?;
    keep_running((listener, pusher))
}

/// Prints a rule file with the configured alert thresholds and two further recipes. A recipe is a
/// builder for a common kind of alerting rule.
fn thresholds(path: &str) -> Result<(), Box<dyn Error>> {
    let config = Config::load(Some(path.as_ref()))?;
    let ten_minutes = Duration::from_secs(600);
    let mut recipes = config.alerts.recipes()?;
    let queue = Anomaly::of("hotstuff_message_queue_length", ten_minutes);
    recipes.push(Recipe::anomaly("QueueUnusual", queue.above(4.0)));
    recipes.push(Recipe::dead_mans_switch("AlertsArrive"));
    let file = RuleFile::of_recipes("alerts.yml", "alerts", &recipes)?;
    println!("{}", file.to_yaml());
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let command = arguments.next();
    let mut next_argument = || arguments.next().ok_or("one more argument, please");
    if command.as_deref() == Some("configured") {
        return configured(&next_argument()?);
    }
    if command.as_deref() == Some("thresholds") {
        return thresholds(&next_argument()?);
    }
    let registry = Registry::new();
    registry.counter("orders_total", "Orders placed.")?.add(3);
    let latency = registry.metric("order_seconds", "From click to mail.").unit(Unit::Nanoseconds);
    let latency = latency.histogram()?;
    for value in 1..=1_000 {
        latency.record(value * 1_000);
    }
    let engine = Engine::builder().registry(&registry).start()?;
    match command.as_deref() {
        None => formats(&engine),
        Some("pull") => pull(&engine),
        Some("pull-guarded") => pull_guarded(&engine, &next_argument()?),
        Some("push") => push(&engine, &next_argument()?),
        Some("notify") => notify(&engine, &next_argument()?),
        Some(other) => {
            let commands = "pull, pull-guarded, push, notify, configured or thresholds";
            Err(format!("{other}: {commands}").into())
        }
    }
}
