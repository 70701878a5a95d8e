//! Canaries in code and in the configuration, and the series that they feed.
//!
//! A canary runs on the system's clock. Its latency here is either too long or too short to be in doubt.

use released::server::{Server, wait_until};
use std::error::Error;
use std::sync::mpsc;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::canary::Canary;
use tachometer::testing::Collector;
use tachometer::{Engine, ManualClock, Monitor, Registry};

const INTERVAL: Duration = Duration::from_millis(5);

fn count(engine: &Engine, canary: &str, result: &str) -> u64 {
    let labels = [("cluster", "orders"), ("canary", canary), ("result", result)];
    engine.refresh().counter_with("canary_requests_total", &labels).unwrap_or(0)
}

fn in_code() -> Result<(), Box<dyn Error>> {
    let test = Collector::new();
    let (engine, scope) = (test.engine(), test.registry().scope([("cluster", "orders")])?);
    let start = |name, latency| {
        // Each attempt waits for its response.
        let (respond, responses) = mpsc::channel::<Result<u64, String>>();
        let attempt = move || responses.recv().map_err(|error| error.to_string())?;
        let builder = Canary::builder(name).interval(INTERVAL).latency(latency);
        builder.start(&scope, attempt).map(|canary| (canary, respond))
    };

    let (write, respond) = start("write", Duration::from_secs(60))?;
    for response in [Ok(1), Err("refused".to_owned()), Ok(2)] {
        respond.send(response)?;
    }
    wait_until("two served writes", || count(engine, "write", "ok") == 2);
    assert_eq!(["error", "late"].map(|result| count(engine, "write", result)), [1, 0]);
    let labels = [("canary", "write")];
    test.total().assert_histogram("canary_request_duration_seconds", &labels).count(2);
    // This neither waits for the attempt in progress nor leaves the series.
    drop(write);
    wait_until("the end of the series", || {
        engine.refresh().select("canary_requests_total", &labels).count() == 0
    });

    let (_read, respond) = start("read", Duration::from_micros(1))?;
    wait_until("a hanging read", || count(engine, "read", "hanging") > 0);
    respond.send(Ok(1))?;
    wait_until("a late read", || count(engine, "read", "late") == 1);
    assert_eq!(count(engine, "read", "ok"), 0);
    Ok(())
}

fn configured() -> Result<(), Box<dyn Error>> {
    let server = Server::start(|request| {
        (if request.head.contains("/broken") { 503 } else { 200 }, "", Vec::new())
    })?;
    let (broken, working) = (server.url("/broken"), server.url("/kv"));
    let (config, shared) = Config::parse_all(&format!(
        "[canary.write]\nurls = ['{broken}', '{working}']\nmethod = 'PUT'\nbody = 'alive'\n\
         headers.X-Tenant = 'a'\nlabels.cluster = 'orders'\ntimeout = '1m'\nlatency = '1m'"
    ))?;
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let monitor = Monitor::builder().config(config, shared).registry(&Registry::new());
    let monitor = monitor.manual(&clock).process_metrics(false).start_without_listener()?;
    wait_until("a served write", || count(monitor.engine(), "write", "ok") > 0);
    assert_eq!(count(monitor.engine(), "write", "error"), 0);
    let requests = server.requests();
    let served = requests.iter().find(|it| it.head.starts_with("PUT /kv ")).ok_or("no PUT")?;
    assert_eq!((&*served.text(), served.header("x-tenant")), ("alive", Some("a")));
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    in_code()?;
    configured()
}
