//! The time until Prometheus pages, for `raft` nodes whose groups share their series.
//!
//! `cargo bench --bench group_pages -- TACHO` needs the absolute path of `tacho`, and `prometheus` on the `PATH`.
//! Each fault has three processes and a Prometheus of its own, with the files of `tacho generate prometheus`.
//! So does each kind of routine work, which must neither page nor blame a node that runs.
//! All run side by side, for four minutes. The times follow from intervals and timeouts, so a debug build will do.
//!
//! `cargo bench --bench group_pages -- cost GROUPS` measures the [cost] of monitoring the same nodes.

mod cost;
mod node;
mod process;

use process::Process;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use test_support::http::client::Client;
use test_support::prometheus::server::query;
use test_support::servers::Server;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const GROUPS: usize = 300;
/// The first groups have a write in every tick.
const BUSY_GROUPS: usize = 10;
const FAULTY_GROUP: usize = 7;
/// Of both scrapes and evaluations.
const INTERVAL: &str = "15s";
const HEALTHY_FOR: Duration = Duration::from_secs(90);
const FAULTY_FOR: Duration = Duration::from_secs(150);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Quorum,
    Apply,
    Death,
    CutOff,
    Moves,
    SlowElections,
    Churn,
}

impl Fault {
    const ALL: [Fault; 7] = [
        Fault::Quorum,
        Fault::Apply,
        Fault::Death,
        Fault::CutOff,
        Fault::Moves,
        Fault::SlowElections,
        Fault::Churn,
    ];

    fn title(self) -> &'static str {
        match self {
            Fault::Quorum => "one group loses its quorum",
            Fault::Apply => "one group's apply hangs on all nodes",
            Fault::Death => "two nodes die",
            Fault::CutOff => "one node is cut off from its peers",
            Fault::Moves => "replicas are removed from one node, which is not told",
            Fault::SlowElections => "one node dies, and elections begin after 10 to 20 s",
            Fault::Churn => "five groups come and go in each second",
        }
    }

    fn nodes(self) -> &'static [usize] {
        match self {
            Fault::Quorum | Fault::Apply | Fault::Churn => &[1, 2, 3],
            Fault::Death => &[2, 3],
            Fault::CutOff | Fault::SlowElections => &[3],
            Fault::Moves => &[1, 2],
        }
    }

    fn election_ticks(self) -> usize {
        if self == Fault::SlowElections { node::SLOW_ELECTION_TICKS } else { node::ELECTION_TICKS }
    }

    fn is_routine(self) -> bool {
        matches!(self, Fault::Moves | Fault::SlowElections | Fault::Churn)
    }
}

fn group_name(group: usize) -> String {
    format!("orders/{group}")
}

/// The alerts of one name and severity that have fired.
struct Fired {
    /// When the first did.
    after: Duration,
    groups: BTreeSet<String>,
}

struct Scenario {
    fault: Fault,
    nodes: Vec<Process>,
    prometheus: Server,
    /// By severity and name.
    fired: BTreeMap<(String, String), Fired>,
    /// Each node and known cause that `tacho diagnose` has named.
    blamed: BTreeSet<(String, String)>,
}

fn start_prometheus(tacho: &str, targets: &[String]) -> Server {
    Server::start_with_ready_path("prometheus", 1, "/-/ready", |folder, ports| {
        let mut generate = Command::new(tacho);
        generate.args(["generate", "prometheus", "--bundle", "raft", "--interval", INTERVAL]);
        generate.args(targets).arg("--out").arg(folder).stdout(Stdio::null());
        let status = generate.status().unwrap_or_else(|error| panic!("{tacho}: {error}"));
        assert!(status.success(), "{generate:?} ended with {status}");
        let mut command = Command::new("prometheus");
        command.current_dir(folder).arg(format!("--web.listen-address={}", ports[0]));
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command
    })
}

impl Scenario {
    fn start(fault: Fault, tacho: &str) -> Result<Scenario> {
        // Only Prometheus evaluates rules.
        let nodes =
            process::start_three(fault.election_ticks(), GROUPS, "history.enabled = false")?;
        let targets =
            Vec::from_iter(nodes.iter().map(|node| format!("--target={}", node.listener)));
        let prometheus = start_prometheus(tacho, &targets);
        Ok(Scenario { fault, nodes, prometheus, fired: BTreeMap::new(), blamed: BTreeSet::new() })
    }

    fn poll(&mut self, after: Duration) -> Result {
        let response = Client::connect(self.prometheus.address).get_until_close("/api/v1/alerts");
        let json: Value = serde_json::from_str(&response.body)?;
        for alert in json["data"]["alerts"].as_array().ok_or(response.body)? {
            if alert["state"] == "firing" {
                let label = |name| alert["labels"][name].as_str().unwrap_or("none").to_owned();
                let entry = self.fired.entry((label("severity"), label("alertname")));
                let fired = entry.or_insert(Fired { after, groups: BTreeSet::new() });
                fired.groups.insert(label("group"));
            }
        }
        Ok(())
    }

    fn diagnose(&mut self, tacho: &str) -> Result {
        let server = format!("--prometheus={}", self.prometheus.address);
        let output = Command::new(tacho).args(["diagnose", "--json", &server]).output()?;
        let json: Value = serde_json::from_slice(&output.stdout)?;
        for fault in json["faults"].as_array().ok_or("the diagnosis has no list of faults")? {
            let field = |name| fault[name].as_str().unwrap_or("none").to_owned();
            if fault["cause"] != "unknown" {
                self.blamed.insert((field("node"), field("cause")));
            }
        }
        Ok(())
    }

    fn served_groups(&self) -> usize {
        let served = query(self.prometheus.address, r#"sum(raft_groups{condition="serving"})"#);
        served.unwrap_or(0.0) as usize
    }

    /// Prints the alerts, and returns whether they are right.
    fn report(&self) -> bool {
        let (mut pages, mut named) = (Vec::new(), BTreeSet::new());
        println!("{}, which leaves {} served", self.fault.title(), self.served_groups());
        for ((severity, name), Fired { after, groups }) in &self.fired {
            println!("  {:>5.1} s  {severity} {name} {groups:?}", after.as_secs_f64());
            if severity == "critical" {
                pages.push(*after);
                named.extend(groups.iter().filter(|name| name.starts_with("orders/")).cloned());
            }
        }
        match pages.iter().min() {
            Some(first) => println!("  paged after {:.0} s", first.as_secs_f64()),
            None => println!("  no page in {FAULTY_FOR:?}"),
        }
        for (node, cause) in &self.blamed {
            println!("  blamed node {node}: {cause}");
        }
        match self.fault {
            Fault::Moves | Fault::Churn => pages.is_empty() && self.blamed.is_empty(),
            Fault::SlowElections => pages.is_empty() && self.blamed.iter().all(|it| it.0 == "3"),
            Fault::Quorum | Fault::Apply => named == BTreeSet::from([group_name(FAULTY_GROUP)]),
            Fault::Death => !pages.is_empty(),
            Fault::CutOff => pages.is_empty() && !self.fired.is_empty(),
        }
    }
}

fn watch(scenarios: &mut [Scenario], span: Duration, tacho: &str) -> Result {
    let began = Instant::now();
    let mut diagnosed_at = began;
    while began.elapsed() < span {
        std::thread::sleep(POLL_INTERVAL);
        for scenario in &mut *scenarios {
            scenario.poll(began.elapsed())?;
        }
        if diagnosed_at.elapsed() >= DIAGNOSIS_INTERVAL {
            for scenario in scenarios.iter_mut().filter(|it| it.fault.is_routine()) {
                scenario.diagnose(tacho)?;
            }
            diagnosed_at = Instant::now();
        }
    }
    Ok(())
}

fn measure(tacho: &str) -> Result {
    let election = node::TICK * node::ELECTION_TICKS as u32;
    println!("{GROUPS} groups, {BUSY_GROUPS} of them busy; elections after {election:?} or more");
    println!(
        "Prometheus scrapes and evaluates every {INTERVAL}. Each of the two delays a page by up to that, by chance."
    );
    if cfg!(debug_assertions) {
        println!("This is a debug build. The times follow from intervals, not from the CPU.");
    }
    let mut scenarios = Vec::new();
    for fault in Fault::ALL {
        scenarios.push(Scenario::start(fault, tacho)?);
    }
    watch(&mut scenarios, HEALTHY_FOR, tacho)?;
    for scenario in &scenarios {
        let (served, fired) = (scenario.served_groups(), scenario.fired.keys());
        if served != GROUPS || !scenario.fired.is_empty() {
            return Err(format!("without a fault, {served} are served and {fired:?} fired").into());
        }
    }
    println!("no alert in {HEALTHY_FOR:?} without a fault");
    for Scenario { fault, nodes, .. } in &mut scenarios {
        for id in fault.nodes() {
            nodes[id - 1].begin(*fault)?;
        }
    }
    watch(&mut scenarios, FAULTY_FOR, tacho)?;
    let mut result = Ok(());
    for scenario in &scenarios {
        if !scenario.report() {
            result = Err(format!("the alerts are wrong if {}", scenario.fault.title()).into());
        }
    }
    result
}

fn main() -> Result {
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|word| word != "--bench"));
    match &arguments[..] {
        [tacho] => measure(tacho),
        [mode, groups] if mode == "cost" => cost::measure(groups.parse()?),
        [mode, id, ticks, groups, settings] if mode == "node" => {
            node::run(id.parse()?, ticks.parse()?, groups.parse()?, settings)
        }
        _ => Err("usage: cargo bench --bench group_pages -- /path/to/tacho | cost GROUPS".into()),
    }
}
