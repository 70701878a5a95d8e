//! What monitoring with the defaults of `tachometer::start` costs, in health and in an incident.

use super::host::{Fault, Host, Load};
use super::{Result, START_UNIX_TIME};
use std::time::{Duration, Instant};
use tachometer::rules::AlertState;
use tachometer::{Engine, ManualClock, Monitor, Registry};
use test_support::process::cpu_time;

/// The name of each phase, and its length in seconds.
const PHASES: [(&str, u32); 3] = [("start", 70), ("health", 30), ("incident", 60)];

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
                _ => it.busy = word.parse().map_err(|_| super::USAGE)?,
            }
        }
        Ok(it)
    }
}

fn resident_bytes() -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let value = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    Ok(value.ok_or("/proc/self/status has no VmRSS")?.trim().parse::<f64>()? * 1024.0)
}

fn thread_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for writing.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Returns the time that the evaluations of the rules have taken, including the diagnosis.
fn seconds_in_rules(monitor: &Monitor) -> f64 {
    let durations = monitor.engine().snapshot().histogram(RULE_DURATIONS);
    durations.map_or(0.0, |durations| durations.sum() as f64 / 1e9)
}

/// Returns the number of firing alerts, and whether one of them pages. Fails if a rule has.
fn firing(monitor: &Monitor) -> Result<(usize, bool)> {
    monitor.rules().ok_or("there are no rules")?.read(|rules| {
        super::check_rules(rules)?;
        let mut firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        let pages = firing.any(|(.., alert)| alert.labels.get("severity") == Some("critical"));
        Ok((rules.count(AlertState::Firing), pages))
    })
}

pub fn measure(groups: usize, words: &[&str]) -> Result {
    let Workload { busy, rest, fault, is_local, has_requests, has_churn, is_real } =
        Workload::parse(groups, words)?;
    let clock = (!is_real).then(|| ManualClock::at(START_UNIX_TIME));
    let builder = match &clock {
        Some(clock) => Monitor::builder().manual(clock).process_metrics(false),
        None => Monitor::builder(),
    };
    let monitor = builder.listen("127.0.0.1:0").start()?;
    // The busy groups are spread among the others.
    let loads =
        (0..groups).map(|number| if number * busy % groups < busy { Load::Busy } else { rest });
    let mut host = Host::start(Registry::global(), clock, loads)?;
    if has_requests {
        host.report_requests();
    }
    println!("{groups} groups {}", words.join(" "));
    let mut age = 0_usize;
    for (name, seconds) in PHASES.into_iter().take(2 + usize::from(fault.is_some())) {
        let fault = fault.filter(|_| name == "incident");
        for group in host.groups.iter_mut().take(if is_local { 1 } else { groups }) {
            group.fault = fault;
        }
        let rules_before = seconds_in_rules(&monitor);
        let (began, cpu_before, own_before) = (Instant::now(), cpu_time(), thread_time());
        let elapsed =
            |second: u32| if is_real { began.elapsed().as_secs_f64() } else { second.into() };
        let (mut refreshing, mut diagnosed, mut paged) = (Duration::ZERO, None, None);
        for second in 1..=seconds {
            if has_churn && age.is_multiple_of(2) {
                host.replace_group(age / 2)?;
            }
            age += 1;
            host.run_one_second();
            if !is_real {
                let before = thread_time();
                host.timed(|| monitor.engine().refresh());
                refreshing += thread_time() - before;
            }
            let report = monitor.health().report();
            if let Some(diagnosis) = report.diagnoses.first() {
                diagnosed.get_or_insert_with(|| (elapsed(second), diagnosis.text.clone()));
                paged = paged.or((!report.ok).then(|| elapsed(second)));
            }
        }
        let own = thread_time() - own_before - refreshing;
        let percent = 100.0 * (cpu_time() - cpu_before - own).as_secs_f64() / elapsed(seconds);
        let in_rules = 100.0 * (seconds_in_rules(&monitor) - rules_before) / elapsed(seconds);
        let history = monitor.history().ok_or("there is no history")?.bytes() as f64;
        let (count, pages) = firing(&monitor)?;
        println!(
            "  {name}: {percent:.3} % of a core, of which rules {in_rules:.3} %, {:.0} MB of history \
             and {:.0} MB besides, {count} alerts",
            history / 1e6,
            (resident_bytes()? - history) / 1e6
        );
        diagnosed.inspect(|(seconds, text)| println!("    after {seconds:.0} s: {text}"));
        paged.inspect(|seconds| println!("    paged after {seconds:.0} s"));
        let should_page = fault.is_some_and(|fault| fault != Fault::Peer);
        if (count > 0, pages) != (fault.is_some(), should_page) {
            return Err(format!("the alerts are wrong: {count} fire, and paging is {pages}").into());
        }
    }
    Ok(())
}

/// Prints the memory of busy groups without a history or rules, while they record.
pub fn measure_memory(groups: usize) -> Result {
    let (registry, clock) = (Registry::new(), ManualClock::at(START_UNIX_TIME));
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let before = resident_bytes()?;
    let mut host = Host::start(&registry, Some(clock), std::iter::repeat_n(Load::Busy, groups))?;
    for _ in 0..60 {
        host.run_one_second();
        host.timed(|| engine.refresh());
    }
    let kilobytes = (resident_bytes()? - before) / 1e3 / groups as f64;
    println!("{groups} busy groups without a history or rules: {kilobytes:.0} KB each");
    Ok(())
}
