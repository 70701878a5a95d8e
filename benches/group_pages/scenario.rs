//! Runs one [`Plan`], and judges the alerts and the diagnosis.

use crate::evaluator::Evaluator;
use crate::plan::{Fault, Plan};
use crate::{FAULTY_GROUP, Result, group_name, process};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};
use test_support::http::client::Client;
use test_support::prometheus::server::query;

pub const HEALTHY_FOR: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(15);

/// The alerts of one name and severity that have fired.
struct Fired {
    /// When the first did.
    after: Duration,
    groups: BTreeSet<String>,
}

struct Scenario<'a> {
    plan: Plan,
    tacho: &'a str,
    groups: usize,
    /// The address of the server that evaluates the rules.
    server: SocketAddr,
    /// By severity and name.
    fired: BTreeMap<(String, String), Fired>,
    /// Each node and known cause that `tacho diagnose` has named.
    blamed: BTreeSet<(String, String)>,
}

/// Runs `plan` on three new nodes with this many `groups`, and prints the alerts. Fails if they are wrong.
pub fn run(plan: Plan, tacho: &str, groups: usize) -> Result {
    // Only the server evaluates rules.
    let mut nodes =
        process::start_three(plan.fault.election_ticks(), groups, "history.enabled = false")?;
    let targets = Vec::from_iter(nodes.iter().map(|node| format!("--target={}", node.listener)));
    let server = plan.evaluator.start(tacho, &targets);
    let (fired, blamed) = Default::default();
    let mut scenario = Scenario { plan, tacho, groups, server: server.address, fired, blamed };

    scenario.watch(HEALTHY_FOR)?;
    let (served, fired) = (scenario.served_groups(), scenario.fired.keys());
    if served != groups || !scenario.fired.is_empty() {
        return Err(format!("without a fault, {served} are served and {fired:?} fired").into());
    }

    for id in plan.fault.nodes() {
        nodes[id - 1].begin(plan.fault)?;
    }
    std::thread::scope(|scope| {
        let watcher = scope.spawn(|| scenario.watch(plan.span()));
        if let Some(away) = plan.away {
            process::bring_back(&mut nodes, plan.fault.nodes()[0] - 1, away)?;
        }
        watcher.join().map_err(|_| "the server did not answer")?
    })?;
    if scenario.report() { Ok(()) } else { Err("the alerts are wrong".into()) }
}

impl Scenario<'_> {
    fn watch(&mut self, span: Duration) -> Result {
        let began = Instant::now();
        let mut diagnosed_at = began;
        while began.elapsed() < span {
            std::thread::sleep(POLL_INTERVAL);
            self.poll(began.elapsed())?;
            if self.plan.fault.is_routine() && diagnosed_at.elapsed() >= DIAGNOSIS_INTERVAL {
                self.diagnose()?;
                diagnosed_at = Instant::now();
            }
        }
        Ok(())
    }

    fn poll(&mut self, after: Duration) -> Result {
        let response = Client::connect(self.server).get_until_close("/api/v1/alerts");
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

    fn diagnose(&mut self) -> Result {
        let server = match self.plan.evaluator {
            Evaluator::Prometheus => format!("--prometheus={}", self.server),
            Evaluator::Fleet => format!("--url={}", self.server),
        };
        let output = Command::new(self.tacho).args(["diagnose", "--json", &server]).output()?;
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
        let served = query(self.server, r#"sum(raft_groups{condition="serving"})"#);
        served.unwrap_or(0.0) as usize
    }

    /// Prints the alerts, and returns whether they are right.
    fn report(&self) -> bool {
        let (mut pages, mut named) = (Vec::new(), BTreeSet::new());
        let served = self.served_groups();
        // The lock keeps the reports of other scenarios out of this one.
        let _output = std::io::stdout().lock();
        println!("{}, which leaves {served} served", self.plan.title());
        for ((severity, name), Fired { after, groups }) in &self.fired {
            println!("  {:>5.1} s  {severity} {name} {groups:?}", after.as_secs_f64());
            if severity == "critical" {
                pages.push(*after);
                named.extend(groups.iter().filter(|name| name.starts_with("orders/")).cloned());
            }
        }
        match pages.iter().min() {
            Some(first) => println!("  paged after {:.0} s", first.as_secs_f64()),
            None => println!("  no page in {:?}", self.plan.span()),
        }
        for (node, cause) in &self.blamed {
            println!("  blamed node {node}: {cause}");
        }
        match self.plan.fault {
            Fault::Moves | Fault::Churn => pages.is_empty() && self.blamed.is_empty(),
            Fault::SlowElections => pages.is_empty() && self.blamed.iter().all(|it| it.0 == "3"),
            Fault::Reboot => {
                let has_returned =
                    query(self.server, "count(raft_groups_expected > 0)") == Some(3.0);
                let is_quiet = pages.is_empty() && self.blamed.iter().all(|it| it.0 == "3");
                is_quiet && has_returned && served == self.groups
            }
            Fault::Quorum | Fault::Apply => named == BTreeSet::from([group_name(FAULTY_GROUP)]),
            Fault::Death => !pages.is_empty(),
            Fault::CutOff => pages.is_empty() && !self.fired.is_empty(),
        }
    }
}
