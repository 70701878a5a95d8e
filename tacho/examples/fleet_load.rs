//! Measures the cost of `tacho fleet`, which scrapes many targets.
//!
//! Usage: `fleet_load [TARGETS] [SERIES] [SECONDS]`. By default, the fleet polls 100 targets with
//! 1,000 series each every 5 s, for 40 s.
//!
//! Every target is a real engine with a listener. The targets run in child processes, whose cost is
//! not counted. One percent of a target's series are HDR histograms, and all series change between
//! polls. The report shows CPU time by thread, memory, the number and duration of polls, and the
//! maximum age of samples.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use tacho::fleet::{Fleet, FleetArgs};
use tachometer::{Counter, Engine, Histogram, Listener, Registry, Unit};

/// The number of child processes, among which the targets are divided.
const PROCESSES: usize = 4;
/// The interval between two polls of a target.
const INTERVAL: Duration = Duration::from_secs(5);

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |index: usize, default: usize| {
        arguments
            .get(index)
            .map_or(Ok(default), |text| text.parse())
            .context("the arguments must be numbers")
    };
    // The child processes run this program as `fleet_load serve TARGETS SERIES`.
    if arguments.first().is_some_and(|word| word == "serve") {
        return serve(number(1, 25)?, number(2, 1_000)?);
    }
    let (targets, series, seconds) = (number(0, 100)?, number(1, 1_000)?, number(2, 40)?);
    let mut children = Vec::new();
    let mut args = FleetArgs {
        targets: Vec::new(),
        interval: INTERVAL,
        listen: Some("127.0.0.1:0".parse().map_err(anyhow::Error::msg)?),
        config: None,
        rules: Vec::new(),
        expected_latency: None,
        label_roles: Vec::new(),
        backend: None,
        credentials: Default::default(),
        event_store_prefix: "allsource_".to_owned(),
    };
    for process in 0..PROCESSES {
        let count = targets / PROCESSES + usize::from(process < targets % PROCESSES);
        let mut child = Command::new(std::env::current_exe()?)
            .args(["serve", &count.to_string(), &series.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let out = child.stdout.take().context("the child has no standard output")?;
        children.push(Server(child));
        for line in BufReader::new(out).lines().take(count) {
            let target = format!("n{}={}", args.targets.len(), line?);
            args.targets.push(target.parse().map_err(anyhow::Error::msg)?);
        }
    }
    let fleet = Fleet::start(&args)?;
    // Wait until polls are spread over the interval and every series has been seen.
    std::thread::sleep(INTERVAL * 2);
    let polls = || fleet.sources().status().iter().map(|target| target.polls).sum::<u64>();
    let start = Instant::now();
    let cpu_before = CpuTime::now()?;
    let polls_before = polls();
    let mut max_age = Duration::ZERO;
    while start.elapsed() < Duration::from_secs(seconds as u64) {
        std::thread::sleep(Duration::from_millis(500));
        let ages = fleet.sources().status().into_iter().filter_map(|target| target.age);
        max_age = ages.fold(max_age, Duration::max);
    }
    let took = start.elapsed().as_secs_f64();
    let cpu_after = CpuTime::now()?;
    let poll_count = polls() - polls_before;
    let status = fleet.sources().status();
    let mut durations: Vec<Duration> = status.iter().map(|target| target.took).collect();
    durations.sort();
    let percentile = |percent: usize| {
        durations.get(durations.len() * percent / 100).copied().unwrap_or_default()
    };
    let exported: usize = status.iter().map(|target| target.series).sum();
    let up = status.iter().filter(|target| target.up).count();
    let failures: u64 = status.iter().map(|target| target.failures).sum();
    println!("{up} of {} targets up, {exported} series exported", status.len());
    let expected_polls = targets as f64 * took / INTERVAL.as_secs_f64();
    println!(
        "{poll_count} polls of {expected_polls:.0} due in {took:.1} s; {failures} polls failed since the start"
    );
    println!("maximum sample age: {max_age:.1?}, at a poll interval of {INTERVAL:?}");
    let longest = durations.last().copied().unwrap_or_default();
    println!(
        "poll duration: median {:.1?}, p99 {:.1?}, longest {longest:.1?}",
        percentile(50),
        percentile(99)
    );
    let cpu_seconds = cpu_after.total - cpu_before.total;
    println!("the fleet used {:.1} % of one core", cpu_seconds / took * 100.0);
    for (name, used) in &cpu_after.threads {
        let share = (used - cpu_before.threads.get(name).unwrap_or(&0.0)) / took * 100.0;
        // Skip the threads whose share would print as 0.0 %.
        if share >= 0.05 {
            println!("  {name}: {share:.1} %");
        }
    }
    let resident = memory_kb("VmRSS:")? / 1_000;
    let peak = memory_kb("VmHWM:")? / 1_000;
    let history = fleet.engine().snapshot().gauge("tachometer_history_bytes")? / 1e6;
    println!("resident memory: {resident} MB, peak {peak} MB; history: {history:.1} MB");
    fleet.stop();
    Ok(())
}

/// A child process that serves targets, and is killed on drop.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs `count` engines with `series` series each until the process is killed, and prints their
/// addresses.
fn serve(count: usize, series: usize) -> anyhow::Result<()> {
    let mut engines: Vec<(Engine, Listener, Vec<Counter>, Vec<Histogram>)> = Vec::new();
    for _ in 0..count {
        let registry = Registry::new();
        let histograms = series / 100;
        let counters: Result<Vec<_>, _> = (0..series - histograms)
            .map(|index| {
                let metric = registry.metric(format!("load_{}_total", index % 50), "Load.");
                metric.label("part", format!("p{}", index / 50)).counter()
            })
            .collect();
        let latencies: Result<Vec<_>, _> = (0..histograms)
            .map(|index| {
                let metric = registry.metric("load_wait_seconds", "Load.").unit(Unit::Nanoseconds);
                metric.label("part", format!("p{index}")).histogram()
            })
            .collect();
        let engine = Engine::builder().registry(&registry).own_metrics(false);
        let engine = engine.interval(INTERVAL).start()?;
        let listener = Listener::bind(&engine, "127.0.0.1:0")?;
        println!("{}", listener.local_addr());
        engines.push((engine, listener, counters?, latencies?));
    }
    std::io::stdout().flush()?;
    let mut round = 1u64;
    loop {
        for (_, _, counters, latencies) in &engines {
            for counter in counters {
                counter.add(round % 7 + 1);
            }
            for latency in latencies {
                // Two arbitrary primes scatter the values from 0 to 100 ms.
                for index in 1..200u64 {
                    latency.record((round * 7_919 + index * index * 10_007) % 100_000_000);
                }
            }
        }
        round += 1;
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// The CPU time of this process, in seconds.
struct CpuTime {
    total: f64,
    /// The time of live threads, by name.
    threads: BTreeMap<String, f64>,
}

impl CpuTime {
    fn now() -> anyhow::Result<CpuTime> {
        let mut threads = BTreeMap::new();
        for thread in fs::read_dir("/proc/self/task")? {
            let folder = thread?.path();
            let read = |file| fs::read_to_string(folder.join(file)).unwrap_or_default();
            let ns: f64 =
                read("schedstat").split(' ').next().unwrap_or_default().parse().unwrap_or(0.0);
            *threads.entry(read("comm").trim().to_owned()).or_default() += ns / 1e9;
        }
        // Read the total from `stat`, which includes threads that have exited. The user and system
        // times are the 12th and 13th fields after the command name, in ticks of 10 ms.
        let text = fs::read_to_string("/proc/self/stat")?;
        let fields = text.rsplit_once(')').context("/proc/self/stat")?.1.split_whitespace();
        let ticks: f64 =
            fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<f64>().ok()).sum();
        Ok(CpuTime { total: ticks / 100.0, threads })
    }
}

/// Returns the value of the line of `/proc/self/status` that starts with `name`.
fn memory_kb(name: &'static str) -> anyhow::Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find(|line| line.starts_with(name)).context(name)?;
    line.split_whitespace().nth(1).context(name)?.parse().context(name)
}
