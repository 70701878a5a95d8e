//! Every outage pages, and nothing else does, as judged by the clients' own log.
//!
//! A seed selects a [`plan`]. Its [`clients`] use an [`application`] in faulty [`processes`]. Two fleets
//! scrape the [`samples`] of that run, and the [`oracle`] compares their [`pages`] with the log.

mod application;
mod canary;
mod clients;
mod oracle;
mod pages;
mod plan;
mod processes;
pub mod sampled;
mod samples;

use crate::cluster::Cluster;
use crate::environment::ms;
use crate::run::EPOCH;
use crate::{open, tikv};
use application::Application;
use clients::{Clients, Logged};
use oracle::Finding;
use plan::{Library, Plan, SECONDS};
use processes::Processes;
use samples::{Exports, Scraped};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{LazyLock, Mutex};
use tachometer::ManualClock;

/// The seconds between the scrapes of each fleet. The second is the default.
const INTERVALS: [usize; 2] = [1, 5];

#[test]
#[ignore = "slow"]
fn pages_agree_with_the_log_of_the_clients() {
    check(crate::seeds(0..6));
}

/// All nodes are dead when the fleet starts, or die later.
#[test]
fn a_short_loss_of_all_nodes_pages() {
    check([2329, 2063].into_iter());
}

/// A follower is paused, a leader was cut off before the fleet started, or the leader keeps handing over.
#[test]
#[ignore = "slow"]
fn interruptions_that_clients_hardly_notice_do_not_page() {
    check([1247, 20097, 30014].into_iter());
}

/// The leaders fail in turn, a fault comes with an election, or the fleet starts just after a single one.
#[test]
#[ignore = "slow"]
fn an_election_hides_no_outage() {
    check([100_497, 100_000, 100_123].into_iter());
}

/// A rolling restart begins before the fleet or is quick, or restarts take the quorum beside a paused node.
#[test]
#[ignore = "slow"]
fn restarts_are_routine_while_they_leave_a_quorum() {
    check([200_320, 300_473, 200_350].into_iter());
}

/// Without a canary, no node can tell that the clients whom it redirects find no leader.
#[test]
#[ignore = "slow"]
fn redirects_alone_require_no_page() {
    check([75, 472].into_iter());
}

fn check(seeds: impl Iterator<Item = u64> + Send) {
    let rules = INTERVALS.map(pages::rules);
    let metrics = pages::words(&rules[0]);
    let healthy = LazyLock::new(|| record(&Plan { faults: Vec::new(), ..Plan::new(6) }, &metrics));
    let runs = Mutex::new(BTreeMap::<Finding, u64>::new());
    let failed = crate::failing_seeds(seeds, |seed| {
        let plan = Plan::new(*seed);
        let (record, mut findings) = (record(&plan, &metrics), BTreeSet::new());
        for (interval, rules) in INTERVALS.into_iter().zip(&rules) {
            let mut scraped =
                Scraped::new(plan.monitor_start, interval, plan.has_classic_histograms);
            scraped.add_cluster(plan.neighbor.unwrap_or("cluster"), "own", &record.exports);
            scraped.add_canary(&record.canary);
            if let Some(label) = plan.neighbor {
                scraped.add_cluster(label, oracle::NEIGHBOR, &healthy.exports);
            }
            for (finding, example) in
                oracle::judge(&plan, &record, &pages::evaluate(rules, &scraped))
            {
                if finding.is_failure() {
                    println!(
                        "seed {seed}, scraped every {interval} s: {finding:?} {example}\n  {plan:?}"
                    );
                }
                findings.insert(finding);
            }
        }
        for finding in &findings {
            *runs.lock().unwrap().entry(*finding).or_default() += 1;
        }
        findings.into_iter().any(Finding::is_failure)
    });
    println!("Runs with each finding: {:?}", runs.lock().unwrap());
    assert_eq!(failed, [0; 0], "these seeds failed");
}

/// What happened in a run.
struct Record {
    log: Vec<Logged>,
    /// Whether the group had its quorum, for each second.
    has_quorum: Vec<bool>,
    /// The canary's log.
    canary: Vec<Logged>,
    exports: Vec<Exports>,
}

/// Runs `plan`, and keeps the `metrics` with these names.
fn record(plan: &Plan, metrics: &[String]) -> Record {
    let clock = ManualClock::at(EPOCH);
    clock.drive_timers(|| match plan.library {
        Library::Raft => run::<tikv::Nodes>(plan, metrics, &clock),
        Library::Openraft0_9 => run::<open::Nodes<open::V0_9>>(plan, metrics, &clock),
        Library::Openraft0_10 => run::<open::Nodes<open::V0_10>>(plan, metrics, &clock),
    })
}

fn run<C: Cluster>(plan: &Plan, metrics: &[String], clock: &ManualClock) -> Record {
    let mut application = Application::new(Processes::<C>::start(plan, clock), plan.traffic);
    let mut clients = Clients::new(plan, plan.traffic);
    let mut canary = Clients::new(plan, canary::traffic(plan));
    let mut exports = vec![Exports::of(metrics); plan.setup.voters as usize];
    let mut has_quorum = vec![false];
    for now_ms in (20..1_000 * SECONDS).step_by(sampled::step_ms(20)) {
        let (now, second, is_tick) = (ms(now_ms as u64), now_ms / 1_000, now_ms % 100 == 0);
        if !is_tick && !clients.are_in_a_hurry(now) && !canary.are_in_a_hurry(now) {
            continue;
        }
        let processes = &mut application.processes;
        processes.cluster.step_to(now);
        if is_tick {
            processes.export(second, &mut exports);
            processes.inject(now);
        }
        if now_ms % 1_000 == 0 {
            has_quorum.push(processes.has_quorum());
        }
        // Neither a request nor its response waits for the next step.
        application.work(now);
        clients.work(&mut application, now);
        canary.work(&mut application, now);
        application.work(now);
    }
    Record { log: clients.log, has_quorum, canary: canary.log, exports }
}
