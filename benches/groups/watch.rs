//! What monitoring with the defaults of `tachometer::start` costs, in health and in an incident.

use super::host::{Fault, Host, Load, Setup, TURNS_PER_SECOND};
use super::{Result, START_UNIX_TIME};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::{Duration, Instant};
use tachometer::config::{Config, Span};
use tachometer::facade::consensus::Groups;
use tachometer::rules::AlertState;
use tachometer::{Engine, ManualClock, Monitor, Registry};
use test_support::http::client::Client;
use test_support::loopback::NEVER;
use test_support::process::{cpu_time, resident_bytes, thread_time};

/// The name of each phase, and its length in seconds.
const PHASES: [(&str, u32); 3] = [("start", 70), ("health", 30), ("incident", 60)];

/// The snapshots after the last registration, whose delay is still charged to registering.
const SNAPSHOTS_AFTER_REGISTERING: u32 = 3;

const RULE_DURATIONS: &str = "tachometer_rule_evaluation_duration_seconds";

struct Workload {
    busy: usize,
    rest: Load,
    fault: Option<Fault>,
    /// Whether the fault hits only one group.
    is_local: bool,
    has_requests: bool,
    has_churn: bool,
    is_real: bool,
    has_rows: bool,
    interval: Option<Span>,
}

impl Workload {
    fn parse(groups: usize, words: &[&str]) -> Result<Workload> {
        let mut it = Workload {
            busy: groups,
            rest: Load::Ticking,
            fault: None,
            is_local: false,
            has_requests: false,
            has_churn: false,
            is_real: false,
            has_rows: false,
            interval: None,
        };
        for word in words {
            match *word {
                "idle" => it.rest = Load::Idle,
                "peer" => it.fault = Some(Fault::Peer),
                "quorum" => it.fault = Some(Fault::Quorum),
                "slow" => it.fault = Some(Fault::Slow),
                "hung" => it.fault = Some(Fault::Hung),
                "one" => it.is_local = true,
                "requests" => it.has_requests = true,
                "churn" => it.has_churn = true,
                "real" => it.is_real = true,
                "rows" => it.has_rows = true,
                "5s" => it.interval = Some(Span::from_secs(5)),
                _ => it.busy = word.parse().map_err(|_| super::USAGE)?,
            }
        }
        Ok(it)
    }
}

/// Returns the time that the evaluations of the rules have taken, including the diagnosis.
fn seconds_in_rules(monitor: &Monitor) -> f64 {
    let durations = monitor.engine().snapshot().histogram(RULE_DURATIONS);
    durations.map_or(0.0, |durations| durations.sum() as f64 / 1e9)
}

#[derive(Default)]
struct Firing {
    count: usize,
    names: BTreeSet<String>,
    pages: bool,
}

/// Returns the firing alerts. Fails if a rule has.
fn firing(monitor: &Monitor) -> Result<Firing> {
    monitor.rules().ok_or("there are no rules")?.read(|rules| {
        let mut statuses = rules.status().flat_map(|(_, _, rules)| rules);
        if let Some(status) = statuses.find(|status| status.failures > 0) {
            return Err(format!("a rule failed: {status:?}").into());
        }
        let mut firing = Firing::default();
        for (_, name, alert) in rules.alerts() {
            if alert.state == AlertState::Firing {
                firing.count += 1;
                firing.names.insert(name.to_owned());
                firing.pages |= alert.labels.get("severity") == Some("critical");
            }
        }
        Ok(firing)
    })
}

/// Prints the longest time between the arrivals of two snapshots, until soon after `registering` closes.
fn print_longest_gap(engine: &Engine, registering: &Receiver<()>) {
    let (mut generation, mut arrived) = (engine.snapshot().generation(), Instant::now());
    let (mut longest, mut later) = (Duration::ZERO, 0);
    while later < SNAPSHOTS_AFTER_REGISTERING {
        let next = engine.wait_for(NEVER, |next| next.generation() > generation);
        longest = longest.max(arrived.elapsed());
        (generation, arrived) = (next.expect("a snapshot").generation(), Instant::now());
        if registering.try_recv() == Err(TryRecvError::Disconnected) {
            later += 1;
        }
    }
    println!(
        "    meanwhile and for {later} more, snapshots were at most {:.2} s apart (interval {:?})",
        longest.as_secs_f64(),
        engine.interval()
    );
}

fn print_scrapes(address: SocketAddr) {
    for format in ["text/plain", "application/openmetrics-text"] {
        let mut client = Client::connect(address);
        client.send(format!(
            "GET /metrics?refresh=0 HTTP/1.1\r\nHost: bench\r\nAccept: {format}\r\n\
             Accept-Encoding: gzip\r\n\r\n"
        ));
        let (response, body) = client.read_binary_response();
        let result = match response.status {
            200 => format!("{:.1} KB", body.len() as f64 / 1e3),
            status => format!("status {status}, {}", String::from_utf8_lossy(&body).trim()),
        };
        println!("    scrape of {format} with gzip: {result}");
    }
}

struct Run {
    workload: Workload,
    monitor: &'static Monitor,
    host: Host,
    /// The resident bytes before the monitor started.
    resident_before: f64,
    /// The seconds of all phases so far.
    age: usize,
}

impl Run {
    /// Starts the monitor, and registers the groups.
    fn start(groups: usize, workload: Workload) -> Result<Run> {
        let Workload { busy, rest, has_requests, is_real, .. } = workload;
        let resident_before = resident_bytes() as f64;
        let mut config = Config::load(None)?;
        config.engine.interval = workload.interval.unwrap_or(config.engine.interval);
        let mut builder = Monitor::builder().config(config).listen("127.0.0.1:0");
        let clock = (!is_real).then(|| ManualClock::at(START_UNIX_TIME));
        if let Some(clock) = &clock {
            builder = builder.manual(clock).process_metrics(false);
        }
        let monitor = builder.start()?.keep_running();
        let (_registering, receiver) = mpsc::channel();
        if is_real {
            std::thread::spawn(move || print_longest_gap(monitor.engine(), &receiver));
        }

        let began = Instant::now();
        let registry = Registry::global().clone();
        let rows = match &clock {
            _ if !workload.has_rows => None,
            Some(clock) => Some(clock.drive_timers(|| Groups::register(&registry))?),
            None => Some(Groups::register(&registry)?),
        };
        // The busy groups are spread among the others.
        let loads =
            (0..groups).map(|number| if number * busy % groups < busy { Load::Busy } else { rest });
        let host = Host::start(Setup { registry, rows, has_requests }, clock, loads)?;
        println!("  registering: {:.2} s", began.elapsed().as_secs_f64());
        Ok(Run { workload, monitor, host, resident_before, age: 0 })
    }

    /// Runs for `seconds` by the engine's clock, and prints what that has cost.
    fn run_phase(&mut self, name: &str, seconds: u32) -> Result {
        let Run { workload, monitor, host, age, .. } = self;
        let interval = monitor.engine().interval().as_secs().max(1) as usize;
        let (rules_before, turns_before) = (seconds_in_rules(monitor), host.turn);
        let (began, cpu_before, own_before) = (Instant::now(), cpu_time(), thread_time());
        let (mut refreshing, mut in_turns) = (Duration::ZERO, Duration::ZERO);
        let (mut elapsed, mut diagnosed, mut paged) = (0.0, None, None);
        while elapsed < f64::from(seconds) {
            if workload.has_churn && age.is_multiple_of(2) {
                host.replace_group(*age / 2)?;
            }
            *age += 1;
            let before = thread_time();
            host.run_one_second();
            in_turns += thread_time() - before;
            if !workload.is_real && age.is_multiple_of(interval) {
                let before = thread_time();
                host.timed(|| monitor.engine().refresh());
                refreshing += thread_time() - before;
            }
            elapsed = if workload.is_real { began.elapsed().as_secs_f64() } else { elapsed + 1.0 };
            let report = monitor.health().report();
            if let Some(diagnosis) = report.diagnoses.first() {
                diagnosed.get_or_insert_with(|| (elapsed, diagnosis.text.clone()));
                paged = paged.or((!report.ok).then_some(elapsed));
            }
        }
        let own = thread_time() - own_before - refreshing;
        let percent = 100.0 * (cpu_time() - cpu_before - own).as_secs_f64() / elapsed;
        let in_rules = 100.0 * (seconds_in_rules(monitor) - rules_before) / elapsed;
        println!("  {name}: {percent:.3} % of a core; rules ran {in_rules:.3} % of the time");
        let turns = (host.turn - turns_before) as f64;
        println!(
            "    the host's thread: {:.3} ms of CPU time per turn, {:.1} of {TURNS_PER_SECOND} turns per second",
            1e3 * in_turns.as_secs_f64() / turns,
            turns / elapsed
        );
        diagnosed.inspect(|(seconds, text)| println!("    after {seconds:.0} s: {text}"));
        paged.inspect(|seconds| println!("    paged after {seconds:.0} s"));
        Ok(())
    }

    fn print_memory(&self) -> Result {
        let history = self.monitor.history().ok_or("there is no history")?.bytes() as f64;
        let resident = resident_bytes() as f64;
        println!(
            "    memory: {:.1} KB per group with the history; {:.0} MB of history and {:.0} MB besides",
            (resident - self.resident_before) / 1e3 / self.host.groups.len() as f64,
            history / 1e6,
            (resident - history) / 1e6
        );
        Ok(())
    }

    /// Scrapes between two phases. The groups go on meanwhile, or they would count as stuck.
    fn scrape(&mut self) -> Result {
        let address = self.monitor.listener().ok_or("there is no listener")?.local_addr();
        let scraper = std::thread::spawn(move || print_scrapes(address));
        while self.workload.is_real && !scraper.is_finished() {
            self.host.run_one_second();
        }
        if scraper.join().is_err() {
            println!("    the scrape got no response");
        }
        Ok(())
    }
}

pub fn measure(groups: usize, words: &[&str]) -> Result {
    let workload = Workload::parse(groups, words)?;
    let Workload { fault, is_local, is_real, .. } = workload;
    let phases = &PHASES[..2 + usize::from(fault.is_some())];
    println!("{groups} groups {}", words.join(" "));
    if is_real {
        println!(
            "  The phases take {} s, with fewer turns if those overrun. Registering and scrapes are outside them.",
            phases.iter().map(|(_, seconds)| seconds).sum::<u32>()
        );
    }
    let mut run = Run::start(groups, workload)?;
    let mut result = Ok(());
    for &(name, seconds) in phases {
        let fault = fault.filter(|_| name == "incident");
        for group in run.host.groups.iter_mut().take(if is_local { 1 } else { groups }) {
            group.fault = fault;
        }
        run.run_phase(name, seconds)?;
        run.print_memory()?;
        let Firing { count, names, pages } = firing(run.monitor)?;
        println!("    {count} alerts {names:?}");
        if name != "start" {
            run.scrape()?;
        }
        let should_page = fault.is_some_and(|fault| fault != Fault::Peer);
        if (count > 0, pages) != (fault.is_some(), should_page) {
            result = Err(format!("the alerts of `{name}` are wrong, and paging is {pages}").into());
        }
    }
    run.host.timed(|| run.monitor.stop());
    result
}
