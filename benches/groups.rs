//! Many Raft groups in one process, with default settings, a history and the built-in rules.
//!
//! `cargo bench --bench groups` measures everything. Arguments select one
//! measurement:
//!
//! - `watch GROUPS SECONDS [BUSY [heartbeats]]`: the memory and CPU time of monitoring. After the
//!   first second, only `BUSY` groups have work. The others send no messages, or only heartbeats.
//! - `churn GROUPS SECONDS`: like `watch`, but the oldest group is replaced every two seconds.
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
//! Each group has the series and the callbacks of a Raft adapter. In a busy group, this process
//! replicates to two followers and commits ten entries per second. One group in a hundred reports
//! that it has no leader, which fires two alerts.

#[path = "groups/replica.rs"]
mod replica;

use replica::Group;
use std::error::Error;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics, RaftOperationMetrics};
use tachometer::query::{Answer, Query, Settings};
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Engine, EngineBuilder, Health, History, Listener, ManualClock, Registry, Worst};
use test_support::loopback::wait_until;
use test_support::process::{cpu_time, signal};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const START_UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);
/// One group in this many has no leader.
const LEADERLESS_EVERY: usize = 100;
/// `RaftNoLeader` and `RaftNoQuorum`.
const ALERTS_PER_LEADERLESS_GROUP: usize = 2;
const SECONDS_PER_REPLACEMENT: u64 = 2;
const SCRAPE_INTERVAL: Duration = Duration::from_secs(15);
const MIB: f64 = (1 << 20) as f64;

fn main() -> Result {
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    match &args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => {
            let measurements: [&[&str]; 7] = [
                &["watch", "1000", "1200"],
                &["watch", "10000", "400"],
                &["watch", "10000", "400", "100"],
                &["churn", "1000", "400"],
                &["dashboard", "1000", "400"],
                &["scrape", "1000"],
                &["open", "1000", "660"],
            ];
            measurements.into_iter().try_for_each(run_in_fresh_process)
        }
        ["watch", groups, seconds] => {
            measure_monitoring(groups.parse()?, seconds.parse()?, |_, _| Ok(()))
        }
        ["watch", groups, seconds, busy, idle @ ..] if matches!(idle, [] | ["heartbeats"]) => {
            let (busy, has_heartbeats) = (busy.parse()?, !idle.is_empty());
            measure_monitoring(groups.parse()?, seconds.parse()?, |node, second| {
                if second > 1 {
                    (node.busy_count, node.has_idle_heartbeats) = (busy, has_heartbeats);
                }
                Ok(())
            })
        }
        ["churn", groups, seconds] => {
            measure_monitoring(groups.parse()?, seconds.parse()?, replace_group)
        }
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
        _ => Err("usage: groups [watch GROUPS SECONDS [BUSY [heartbeats]] \
                  | churn|dashboard|open GROUPS SECONDS | scrape|worst GROUPS]"
            .into()),
    }
}

fn run_in_fresh_process(args: &[&str]) -> Result {
    let status = Command::new(std::env::current_exe()?).args(args).status()?;
    if status.success() { Ok(()) } else { Err(format!("{args:?} ended with {status}").into()) }
}

/// Reads a size from /proc/self/status, in bytes.
fn status_bytes(field: &str) -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_suffix("kB"));
    Ok(value.ok_or("no such field")?.trim().parse::<f64>()? * 1024.0)
}

fn group_scope(registry: &Registry, number: usize) -> Result<Registry> {
    Ok(registry.scope([("group", format!("orders/{number}"))])?)
}

/// A simulated process that holds one replica of each group.
struct Node {
    groups: Vec<Group>,
    /// The number of groups that have work. They are spread evenly among the others.
    busy_count: usize,
    has_idle_heartbeats: bool,
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    /// The state of a xorshift generator.
    random: u64,
}

impl Node {
    fn start(group_count: usize) -> Result<Node> {
        Node::start_with(group_count, Engine::builder())
    }

    fn start_with(group_count: usize, engine: EngineBuilder) -> Result<Node> {
        let registry = Registry::new();
        let clock = ManualClock::at(START_UNIX_TIME);
        let mut groups = Vec::new();
        for group in 0..group_count {
            let has_leader = !group.is_multiple_of(LEADERLESS_EVERY);
            groups.push(Group::register(
                &group_scope(&registry, group)?,
                has_leader,
                START_UNIX_TIME,
            )?);
        }
        let engine = engine.registry(&registry).own_metrics(true).manual(&clock);
        let engine = engine.label("service", "broker").label("node", "1").start()?;
        let (busy_count, random) = (group_count, 88_172_645_463_325_252);
        Ok(Node { groups, busy_count, has_idle_heartbeats: false, registry, clock, engine, random })
    }

    /// Records one second of work, and returns the CPU time of the snapshot after it.
    fn run_one_second(&mut self, second: u64) -> Duration {
        self.record_one_second(second);
        let before = cpu_time();
        self.engine.refresh();
        cpu_time() - before
    }

    /// Records one second of work, and advances the clock.
    fn record_one_second(&mut self, second: u64) {
        let random = &mut self.random;
        // Returns a value between `min` and four times `min`.
        let mut random_value = |min: u64| {
            *random ^= *random << 13;
            *random ^= *random >> 7;
            *random ^= *random << 17;
            min + *random % (3 * min)
        };
        for (number, group) in (1..).zip(&self.groups) {
            if number * self.busy_count % self.groups.len() < self.busy_count {
                group.commit_for_one_second(second, &mut random_value);
            } else if self.has_idle_heartbeats {
                group.send_heartbeats_for_one_second(&mut random_value);
            }
        }
        replica::set_time(START_UNIX_TIME + Duration::from_secs(second));
        self.clock.advance(Duration::from_secs(1));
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

/// Fails unless every evaluation succeeded and only the alerts of the leaderless groups are firing.
fn check_alerts(manager: &RuleManager, groups: usize) -> Result {
    manager.read(|rules| {
        let mut statuses = rules.status().flat_map(|(_, _, rules)| rules);
        if let Some(status) = statuses.find(|status| status.failures > 0) {
            return Err(format!("a rule failed: {status:?}").into());
        }
        let firing = rules.count(AlertState::Firing);
        let expected = ALERTS_PER_LEADERLESS_GROUP * groups.div_ceil(LEADERLESS_EVERY);
        if firing == expected {
            Ok(())
        } else {
            Err(format!("{firing} alerts, not {expected}").into())
        }
    })
}

/// Replaces the oldest group once every `SECONDS_PER_REPLACEMENT`. The leaderless groups stay, so
/// that their alerts keep firing.
fn replace_group(node: &mut Node, second: u64) -> Result {
    let count = node.groups.len();
    let oldest = (second / SECONDS_PER_REPLACEMENT) as usize;
    if !second.is_multiple_of(SECONDS_PER_REPLACEMENT)
        || (oldest % count).is_multiple_of(LEADERLESS_EVERY)
    {
        return Ok(());
    }
    let (scope, now) =
        (group_scope(&node.registry, oldest + count)?, node.engine.snapshot().unix_time());
    node.groups[oldest % count] = Group::register(&scope, true, now)?;
    group_scope(&node.registry, oldest)?.unregister();
    Ok(())
}

/// Simulates `seconds` of work, and prints the memory and CPU time of monitoring. Calls
/// `before_second` before each second.
fn measure_monitoring(
    groups: usize,
    seconds: u64,
    before_second: impl Fn(&mut Node, u64) -> Result,
) -> Result {
    let initial_resident = status_bytes("VmRSS:")?;
    let mut node = Node::start(groups)?;
    let history = History::builder().start(&node.engine)?;
    let manager = RuleManager::builder().file(raft_rules()?).start(&node.engine, &history)?;
    let mut times = Vec::new();
    let mut history_bytes = 0;
    for second in 1..=seconds {
        before_second(&mut node, second)?;
        times.push(node.run_one_second(second));
        history_bytes = history.bytes().max(history_bytes);
    }
    check_alerts(&manager, groups)?;
    let snapshot = node.engine.snapshot();
    let peak_bytes = status_bytes("VmHWM:")? - initial_resident;
    let second_half = &times[times.len() / 2..];
    let core_share = second_half.iter().sum::<Duration>().as_secs_f64() / second_half.len() as f64;
    // Dividing by 1e7 converts nanoseconds per second to percent.
    let percent_of_run =
        |name| -> Result<f64> { Ok(snapshot.histogram(name)?.sum() as f64 / 1e7 / seconds as f64) };
    let (from, to) = history.kept().ok_or("the history is empty")?;
    println!(
        "{groups} groups, {} of them busy, for {seconds} s: {} series",
        node.busy_count,
        snapshot.len()
    );
    println!("  stored: {} series, all of them for {} s", history.series(), (to - from).as_secs());
    println!(
        "  peak resident memory: {:.0} MiB, of which the history {:.0} MiB and the rest {:.1} KB per group",
        peak_bytes / MIB,
        history_bytes as f64 / MIB,
        (peak_bytes - history_bytes as f64) / 1e3 / groups as f64
    );
    println!("  CPU time in the second half: {:.1} % of a core", 100.0 * core_share);
    println!(
        "  elapsed time over the whole run: history {:.1} %, rules {:.1} %",
        percent_of_run("tachometer_history_append_seconds")?,
        percent_of_run("tachometer_rule_evaluation_duration_seconds")?
    );
    Ok(())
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
    for second in 1..=seconds {
        node.run_one_second(second);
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
        let snapshot_time = node.run_one_second(seconds + second);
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
    for second in 1..=60 {
        node.run_one_second(second);
    }
    let summed = Listener::builder().sum_over("group", ["raft_*"]);
    for (name, builder) in [("all series", Listener::builder()), ("with sum_over", summed)] {
        let response = builder.responder(&node.engine)?.respond("GET", "/metrics", []);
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
        for group in node.groups.iter().rev().take(slow_group_count) {
            group.raft.commit_latency.record(100_000_000);
        }
        node.record_one_second(second);
        if second % SCRAPE_INTERVAL.as_secs() != 0 {
            continue;
        }
        node.engine.refresh();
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
    for second in 1..=seconds {
        node.run_one_second(second);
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
    let firing =
        Query::parse(r#"ALERTS{alertstate="firing"} and ignoring (alertstate) ALERTS_FOR_STATE"#)?;
    let stored = firing.instant(&history, to.as_millis() as i64, &Settings::default())?;
    let expected = ALERTS_PER_LEADERLESS_GROUP * groups.div_ceil(LEADERLESS_EVERY);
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
