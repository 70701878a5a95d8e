//! Many Raft groups in one process, with default settings, a history and the built-in rules.
//!
//! `cargo bench --bench groups` measures everything. Arguments select one
//! measurement:
//!
//! - `watch GROUPS [BUSY] [idle] [peer|quorum|slow|hung] [one] [requests] [churn] [real] [rows] [5s]`: the CPU time,
//!   the memory and the scrape of monitoring, in health and with that fault in all groups, or in `one`. Only `BUSY` groups
//!   have writes. The others tick, unless they are `idle`. With `requests`, the groups report the requests of
//!   their clients. `churn` replaces a group every two seconds, and `real` uses the system's clock. With `rows`, the
//!   groups share their series through `Groups`. `5s` sets `engine.interval`.
//! - `memory GROUPS`: the memory of a busy group without a history or rules.
//! - `dashboard GROUPS SECONDS`: the CPU time of monitoring for one more minute, while Chromium
//!   shows the dashboard.
//! - `scrape GROUPS`: the size of `/metrics` in full, summed over all groups, and limited to the
//!   ten worst groups. `worst GROUPS` measures only the size with the ten worst groups.
//! - `open GROUPS SECONDS`: the CPU time to open a history directory and read its alerts, as
//!   `tacho open` does, and then to replay the rules, as `tacho open --rules` does.
//!
//! Each measurement runs in a fresh process. The clock is manual, so snapshots, the history and the
//! rules all run inside `Engine::refresh`. The CPU time of that call therefore corresponds to the
//! CPU time of the monitoring threads in a real process.
//!
//! Each group has a real probe. A busy one replicates to two followers and commits ten entries per
//! second. For `dashboard`, `scrape` and `open`, one group in a hundred has no quorum.

#[path = "groups/host.rs"]
mod host;
#[path = "groups/watch.rs"]
mod watch;

use host::{Fault, Host, Load, Setup};
use std::error::Error;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics, RaftOperationMetrics};
use tachometer::query::{Answer, Query, Settings};
use tachometer::rules::{AlertState, RuleFile, RuleManager, Rules};
use tachometer::{Engine, EngineBuilder, Health, History, Listener, ManualClock, Registry, Worst};
use test_support::loopback::wait_until;
use test_support::process::{cpu_time, signal};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const START_UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);
/// One group in this many has no quorum.
const FAULTY_EVERY: usize = 100;
const USAGE: &str = "usage: groups [watch GROUPS [BUSY] [idle] [peer|quorum|slow|hung] [one] \
                     [requests] [churn] [real] [rows] [5s] | dashboard|open GROUPS SECONDS | memory|scrape|worst GROUPS]";
const SCRAPE_INTERVAL: Duration = Duration::from_secs(15);
const MIB: f64 = (1 << 20) as f64;

fn main() -> Result {
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    match &args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => {
            let measurements: [&[&str]; 11] = [
                &["watch", "1", "real"],
                &["watch", "1", "real", "5s"],
                &["watch", "100000", "100", "peer", "requests", "real", "rows"],
                &["watch", "1000", "slow"],
                &["watch", "10000", "100", "peer"],
                &["watch", "10000", "100", "idle", "quorum"],
                &["watch", "1000", "churn"],
                &["memory", "1000"],
                &["dashboard", "1000", "400"],
                &["scrape", "1000"],
                &["open", "1000", "660"],
            ];
            measurements.into_iter().try_for_each(run_in_fresh_process)
        }
        ["watch", groups, words @ ..] => watch::measure(groups.parse()?, words),
        ["memory", groups] => watch::measure_memory(groups.parse()?),
        ["dashboard", groups, seconds] => measure_dashboard(groups.parse()?, seconds.parse()?),
        ["scrape", groups] => measure_scrape_size(groups.parse()?)
            .and_then(|()| run_in_fresh_process(&["worst", groups])),
        ["worst", groups] => measure_worst_groups_size(groups.parse()?),
        ["open", groups, seconds] => {
            let name = format!("tachometer-groups-{}", std::process::id());
            let directory = std::env::temp_dir().join(name);
            let path = directory.to_str().ok_or("the temporary directory's name is not UTF-8")?;
            let result = run_in_fresh_process(&["write", groups, seconds, path])
                .and_then(|()| measure_open(groups.parse()?, &directory));
            std::fs::remove_dir_all(&directory)?;
            result
        }
        // `write` and `read` are the two halves of `open`.
        ["write", groups, seconds, path] => {
            write_history(groups.parse()?, seconds.parse()?, Path::new(path))
        }
        ["read", groups, path] => measure_open(groups.parse()?, Path::new(path)),
        _ => Err(USAGE.into()),
    }
}

fn run_in_fresh_process(args: &[&str]) -> Result {
    let status = Command::new(std::env::current_exe()?).args(args).status()?;
    if status.success() { Ok(()) } else { Err(format!("{args:?} ended with {status}").into()) }
}

/// A host of busy groups, and its engine.
struct Node {
    host: Host,
    clock: ManualClock,
    engine: Engine,
}

impl Node {
    fn start(group_count: usize) -> Result<Node> {
        Node::start_with(group_count, Engine::builder())
    }

    fn start_with(group_count: usize, engine: EngineBuilder) -> Result<Node> {
        let registry = Registry::new();
        let clock = ManualClock::at(START_UNIX_TIME);
        let mut host = Host::start(
            Setup::full_series(&registry),
            Some(clock.clone()),
            std::iter::repeat_n(Load::Busy, group_count),
        )?;
        host.groups
            .iter_mut()
            .step_by(FAULTY_EVERY)
            .for_each(|group| group.fault = Some(Fault::Quorum));
        let engine = engine.registry(&registry).own_metrics(true).manual(&clock);
        let engine = engine.label("service", "broker").start()?;
        Ok(Node { host, clock, engine })
    }

    /// Records one second of work, and returns the CPU time of the snapshot after it.
    fn run_one_second(&mut self) -> Duration {
        self.host.run_one_second();
        let before = cpu_time();
        self.host.timed(|| self.engine.refresh());
        cpu_time() - before
    }
}

/// Returns the rules that the Raft bundles declare.
fn raft_rules() -> Result<RuleFile> {
    let bundles = [
        RaftMetrics::declaration(),
        RaftOperationMetrics::declaration(),
        RaftConditionMetrics::declaration(),
    ];
    Ok(RuleFile::of_bundles("raft.yml", &bundles)?)
}

fn check_rules(rules: &Rules) -> Result {
    let failed = rules.status().flat_map(|(_, _, rules)| rules).find(|status| status.failures > 0);
    failed.map_or(Ok(()), |status| Err(format!("a rule failed: {status:?}").into()))
}

/// Fails unless every evaluation succeeded and the groups without a quorum page.
fn check_alerts(manager: &RuleManager, groups: usize) -> Result {
    manager.read(|rules| {
        check_rules(rules)?;
        let firing = rules.alerts().filter(|(_, name, alert)| {
            *name == "RaftWritesFailing" && alert.state == AlertState::Firing
        });
        let (firing, expected) = (firing.count(), groups.div_ceil(FAULTY_EVERY));
        if firing == expected {
            Ok(())
        } else {
            Err(format!("{firing} alerts, not {expected}").into())
        }
    })
}

/// Simulates `seconds` of work, then continues in real time while Chromium shows the dashboard, and
/// prints the CPU time of monitoring during that period.
fn measure_dashboard(groups: usize, seconds: u64) -> Result {
    const LOADING_SECONDS: u64 = 15;
    const MEASURED_SECONDS: u64 = 60;
    let mut node = Node::start(groups)?;
    let history = History::builder().start(&node.engine)?;
    let health = Health::builder().start(&node.engine)?;
    let manager = RuleManager::builder().file(raft_rules()?).observer(Arc::new(health.clone()));
    let manager = manager.start(&node.engine, &history)?;
    let settings = Settings { clock: Arc::new(node.clock.clone()), ..Settings::default() };
    let listener =
        Listener::builder().query(manager.source(), settings).rules(&manager).health(&health);
    let listener = listener.bind(&node.engine, "127.0.0.1:0")?;
    for _ in 0..seconds {
        node.run_one_second();
    }

    let profile = std::env::temp_dir().join(format!("tachometer-groups-{}", std::process::id()));
    let flags = "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking \
                 --disable-component-update --disable-sync --window-size=1440,900 --remote-debugging-port=0";
    // SAFETY: `geteuid` has no preconditions.
    let is_root = unsafe { libc::geteuid() } == 0;
    let mut browser = Command::new("chromium")
        .args(flags.split_whitespace().chain(is_root.then_some("--no-sandbox")))
        .arg(format!("--user-data-dir={}", profile.display()))
        .arg(format!("http://{}/", listener.local_addr()))
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| format!("cannot run chromium: {error}"))?;
    let mut total_snapshot_time = Duration::ZERO;
    let mut serving_time = Duration::ZERO;
    for second in 1..=LOADING_SECONDS + MEASURED_SECONDS {
        let start = Instant::now();
        let snapshot_time = node.run_one_second();
        let before = cpu_time();
        std::thread::sleep(Duration::from_secs(1).saturating_sub(start.elapsed()));
        if second > LOADING_SECONDS {
            total_snapshot_time += snapshot_time;
            serving_time += cpu_time() - before;
        }
    }
    signal(&browser, libc::SIGTERM);
    browser.wait()?;
    wait_until("Chromium's processes stop writing", || std::fs::remove_dir_all(&profile).is_ok());

    check_alerts(&manager, groups)?;
    let query_labels = [("path", "/api/v1"), ("code", "200")];
    let snapshot = node.engine.snapshot();
    if snapshot.counter_with("tachometer_http_requests_total", &query_labels)? == 0 {
        return Err("the dashboard sent no query".into());
    }
    let percent_of_core = |time: Duration| 100.0 * time.as_secs_f64() / MEASURED_SECONDS as f64;
    println!(
        "{groups} groups with one dashboard, for {MEASURED_SECONDS} s after {} s",
        seconds + LOADING_SECONDS
    );
    println!(
        "  CPU time: {:.1} % of a core, of which {:.1} % between snapshots, for the dashboard",
        percent_of_core(total_snapshot_time + serving_time),
        percent_of_core(serving_time)
    );
    Ok(())
}

/// Prints the size of `/metrics` with all series, and with the Raft series summed over groups.
fn measure_scrape_size(groups: usize) -> Result {
    let mut node = Node::start(groups)?;
    for _ in 0..60 {
        node.run_one_second();
    }
    let summed = Listener::builder().sum_over("group", ["raft_*"]);
    for (name, builder) in [("all series", Listener::builder()), ("with sum_over", summed)] {
        let response = builder.responder(&node.engine)?.respond("GET", "/metrics?refresh=0", []);
        let status = response.status();
        let megabytes = response.body().len() as f64 / 1e6;
        println!("/metrics for {groups} groups, {name}: status {status}, {megabytes:.1} MB");
    }
    Ok(())
}

/// Scrapes every 15 s, and prints the size of `/metrics` when only the ten worst groups are
/// exported.
///
/// After the second scrape, ten different groups become the slowest. Later responses therefore
/// contain both the old and the new worst groups, and then the final values of the old groups.
fn measure_worst_groups_size(groups: usize) -> Result {
    const COUNT: usize = 10;
    let engine =
        Engine::builder().export_worst(Worst::new("group", COUNT).handover(SCRAPE_INTERVAL));
    let mut node = Node::start_with(groups, engine)?;
    let responder = Listener::builder().responder(&node.engine)?;
    for second in 1..=5 * SCRAPE_INTERVAL.as_secs() {
        let slow_group_count = if second > 2 * SCRAPE_INTERVAL.as_secs() { COUNT } else { 0 };
        for group in node.host.groups.iter_mut().rev().take(slow_group_count) {
            group.fault = Some(Fault::Slow);
        }
        node.host.run_one_second();
        if second % SCRAPE_INTERVAL.as_secs() != 0 {
            continue;
        }
        node.host.timed(|| node.engine.refresh());
        let kilobytes = |format: &str, encoding: &str| {
            let headers = [("accept", format.as_bytes()), ("accept-encoding", encoding.as_bytes())];
            let response = responder.respond("GET", "/metrics?refresh=0", headers);
            match response.status() {
                200 => Ok(response.body().len() as f64 / 1e3),
                status => Err(format!("/metrics has status {status}")),
            }
        };
        println!(
            "/metrics for {groups} groups, the worst {COUNT}, after {second} s: {:.0} KB as text, \
             {:.1} KB with gzip, {:.1} KB as OpenMetrics with gzip",
            kilobytes("text/plain", "identity")?,
            kilobytes("text/plain", "gzip")?,
            kilobytes("application/openmetrics-text", "gzip")?
        );
    }
    Ok(())
}

/// Writes the history that `measure_open` reads.
fn write_history(groups: usize, seconds: u64, directory: &Path) -> Result {
    let mut node = Node::start(groups)?;
    let history = History::builder().directory(directory).start(&node.engine)?;
    let _manager = RuleManager::builder().file(raft_rules()?).start(&node.engine, &history)?;
    for _ in 0..seconds {
        node.run_one_second();
        history.flush(Duration::from_secs(60))?;
    }
    let bytes = history.persistence().map_or(0, |log| log.bytes);
    println!("{groups} groups for {seconds} s: {:.0} MiB on disk", bytes as f64 / MIB);
    Ok(())
}

/// Prints the CPU time to open the history in `directory`, read its alerts and replay the rules.
fn measure_open(groups: usize, directory: &Path) -> Result {
    let start = cpu_time();
    let history = History::builder().directory(directory).max_bytes(1 << 30).open()?;
    let opened = cpu_time();
    let (from, to) = history.kept().ok_or("the history is empty")?;
    let firing = Query::parse(
        r#"ALERTS{alertname="RaftWritesFailing", alertstate="firing"} and ignoring (alertstate) ALERTS_FOR_STATE"#,
    )?;
    let stored = firing.instant(&history, to.as_millis() as i64, &Settings::default())?;
    let expected = groups.div_ceil(FAULTY_EVERY);
    if !matches!(&stored, Answer::Vector(alerts) if alerts.len() == expected) {
        return Err(format!("expected {expected} stored alerts, found {stored:?}").into());
    }
    let alerts_read = cpu_time();
    println!(
        "  CPU time: {:.2} s to open {} series, {:.3} s to read the stored alerts",
        (opened - start).as_secs_f64(),
        history.series(),
        (alerts_read - opened).as_secs_f64()
    );
    let clock = ManualClock::at(from);
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start()?;
    let manager = RuleManager::builder().file(raft_rules()?);
    let manager = manager.start_over(&engine, Arc::new(history.clone()))?;
    while engine.refresh().unix_time() < to {
        clock.advance((to - engine.snapshot().unix_time()).min(Duration::from_secs(5)));
    }
    check_alerts(&manager, groups)?;
    println!("  CPU time to replay the rules: {:.2} s", (cpu_time() - alerts_read).as_secs_f64());
    Ok(())
}
