//! Runs one [`Plan`], and judges the alerts and the diagnosis.

use crate::diagnoses::{self, Absence, Diagnosis};
use crate::plan::{AFTER_RETURN, Fault, Plan};
use crate::{FAULTY_GROUP, Result, group_name, process};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use test_support::http::client::Client;
use test_support::prometheus::server::query;

pub const HEALTHY_FOR: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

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
    /// When the healthy time began, and then when the fault did.
    began: Instant,
    /// By severity and name.
    fired: BTreeMap<(String, String), Fired>,
    /// When each critical alert was first and last seen to be pending.
    pending: BTreeMap<String, [Duration; 2]>,
    diagnoses: Vec<Diagnosis>,
}

/// Runs `plan` on three new nodes with this many `groups`, and prints the alerts. Fails if they are wrong.
pub fn run(plan: Plan, tacho: &str, groups: usize) -> Result {
    // Only the server evaluates rules.
    let mut nodes =
        process::start_three(plan.fault.election_ticks(), groups, "history.enabled = false")?;
    let targets = Vec::from_iter(nodes.iter().map(|node| format!("--target={}", node.listener)));
    let server = plan.evaluator.start(tacho, &targets);
    let begin_watching = || {
        let (fired, pending, diagnoses) = Default::default();
        let (server, began) = (server.address, Instant::now());
        Scenario { plan, tacho, groups, server, began, fired, pending, diagnoses }
    };

    let mut healthy = begin_watching();
    healthy.watch(HEALTHY_FOR)?;
    let (served, fired) = (healthy.served_groups(), healthy.fired.keys());
    if served != groups || !healthy.fired.is_empty() {
        return Err(format!("without a fault, {served} are served and {fired:?} fired").into());
    }
    diagnoses::check(&healthy.diagnoses, None, plan.evaluator)
        .map_err(|error| format!("without a fault, {error}"))?;

    let mut scenario = begin_watching();
    for id in plan.fault.nodes() {
        nodes[id - 1].begin(plan.fault)?;
    }
    let node = plan.fault.nodes()[0];
    let mut absence = None;
    if let Some(away) = plan.away {
        std::thread::scope(|scope| {
            let reboot = scope.spawn(|| process::bring_back(&mut nodes, node - 1, away));
            scenario.watch_until(|| reboot.is_finished())?;
            reboot.join().map_err(|_| "the reboot panicked")?
        })?;
        absence = Some(Absence { node, span: Duration::ZERO..scenario.began.elapsed() });
        scenario.watch(AFTER_RETURN)?;
    } else {
        scenario.watch(plan.span())?;
        if plan.fault == Fault::SlowElections {
            absence = Some(Absence { node, span: Duration::ZERO..scenario.began.elapsed() });
        }
    }
    if !scenario.report(absence.as_ref()) {
        return Err("the alerts are wrong".into());
    }
    diagnoses::check(&scenario.diagnoses, absence.as_ref(), plan.evaluator)
}

impl Scenario<'_> {
    fn watch(&mut self, span: Duration) -> Result {
        let end = Instant::now() + span;
        self.watch_until(|| Instant::now() >= end)
    }

    fn watch_until(&mut self, is_over: impl Fn() -> bool) -> Result {
        let Plan { fault, evaluator, .. } = self.plan;
        let mut diagnosed_at = Instant::now();
        while !is_over() {
            std::thread::sleep(POLL_INTERVAL);
            self.poll(self.began.elapsed())?;
            if fault.is_routine() && diagnosed_at.elapsed() >= diagnoses::INTERVAL {
                diagnosed_at = Instant::now();
                let after = self.began.elapsed();
                self.diagnoses.push(Diagnosis::run(self.tacho, evaluator, self.server, after)?);
            }
        }
        Ok(())
    }

    fn poll(&mut self, after: Duration) -> Result {
        let response = Client::connect(self.server).get_until_close("/api/v1/alerts");
        let json: Value = serde_json::from_str(&response.body)?;
        for alert in json["data"]["alerts"].as_array().ok_or(response.body)? {
            let label = |name| alert["labels"][name].as_str().unwrap_or("none").to_owned();
            if alert["state"] == "firing" {
                let entry = self.fired.entry((label("severity"), label("alertname")));
                let fired = entry.or_insert(Fired { after, groups: BTreeSet::new() });
                fired.groups.insert(label("group"));
            } else if label("severity") == "critical" {
                self.pending.entry(label("alertname")).or_insert([after; 2])[1] = after;
            }
        }
        Ok(())
    }

    fn served_groups(&self) -> usize {
        let served = query(self.server, r#"sum(raft_groups{condition="serving"})"#);
        served.unwrap_or(0.0) as usize
    }

    /// Prints the alerts and the diagnoses, and returns whether the alerts are right.
    fn report(&self, absence: Option<&Absence>) -> bool {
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
        if self.plan.fault.is_routine() {
            for (name, times) in &self.pending {
                let [first, last] = times.map(|time| time.as_secs_f64());
                println!("  {first:>5.1} s  pending {name}, last after {last:.1} s");
            }
        }
        diagnoses::print_changes(&self.diagnoses);
        if let Some(Absence { node, span }) = absence.filter(|_| self.plan.away.is_some()) {
            println!("  node {node} returned after {:.0?}", span.end);
        }
        match pages.iter().min() {
            Some(first) => println!("  paged after {:.0} s", first.as_secs_f64()),
            None => println!("  no page in {:.0?}", self.began.elapsed()),
        }
        match self.plan.fault {
            Fault::Moves | Fault::Churn | Fault::SlowElections => pages.is_empty(),
            Fault::Reboot => {
                let has_returned =
                    query(self.server, "count(raft_groups_expected > 0)") == Some(3.0);
                pages.is_empty() && has_returned && served == self.groups
            }
            Fault::Quorum | Fault::Apply => named == BTreeSet::from([group_name(FAULTY_GROUP)]),
            Fault::Death => !pages.is_empty(),
            Fault::CutOff => pages.is_empty() && !self.fired.is_empty(),
        }
    }
}
