//! Runs each plan with full and with sampled timing, at a rate at which the probes sample.

use super::plan::{Plan, Traffic};
use super::samples::Scraped;
use super::{oracle, pages, record};
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tachometer::query::Labels;

const ESTIMATED: &str = "raft_estimated_observations_total";

/// tokio's `watch` wakes its receivers in a random order, so two runs of openraft can serve their clients
/// a little differently. Their pages may then begin and end this far apart.
const MAX_SHIFT_SECONDS: usize = 2;

thread_local! {
    /// Whether the probes of this thread's run sample, if that run is a busy one.
    static IS_SAMPLED: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Applies the mode of the current run to a new probe.
pub fn timing<P>(probe: P, sample: fn(P) -> P) -> P {
    if IS_SAMPLED.get() == Some(true) { sample(probe) } else { probe }
}

/// Returns the milliseconds between two actions of the clients.
pub fn step_ms(usual: usize) -> usize {
    IS_SAMPLED.get().map_or(usual, |_| 1)
}

/// Whether each second has no more `pages` than the `others` have within `shift` seconds of it.
fn is_within(pages: &[usize], others: &[usize], shift: usize) -> bool {
    pages.iter().enumerate().all(|(second, count)| {
        let near = second.saturating_sub(shift)..others.len().min(second + shift + 1);
        others[near].iter().any(|other| other >= count)
    })
}

#[test]
#[ignore = "simulates about 150,000 requests for each seed"]
fn sampled_timing_pages_like_full_timing() {
    let (rules, has_sampled) = (pages::rules(1), AtomicBool::new(false));
    let metrics = [pages::words(&rules), vec![ESTIMATED.to_owned()]].concat();
    let failed = crate::failing_seeds(crate::seeds(11..12), |seed| {
        let plan = Plan { neighbor: None, ..Plan::new(*seed) };
        let traffic = Traffic {
            clients: 30,
            per_minute: 36_000,
            is_closed_loop: true,
            is_irregular: true,
            ..plan.traffic
        };
        let plan = Plan { traffic, ..plan };
        let [(full_requests, full), (sampled_requests, sampled)] =
            [false, true].map(|is_sampled| {
                IS_SAMPLED.set(Some(is_sampled));
                let record = record(&plan, &metrics);
                let mut scraped = Scraped::new(plan.monitor_start, 1, plan.has_classic_histograms);
                scraped.add_cluster("cluster", "own", &record.exports);
                scraped.add_canary(&record.canary);
                let pages: Vec<Vec<Labels>> = pages::evaluate(&rules, &scraped);
                let findings = Vec::from_iter(oracle::judge(&plan, &record, &pages).into_keys());
                let estimated: f64 = record.exports.iter().map(|it| it.highest(ESTIMATED)).sum();
                println!("seed {seed}, {:?}, {estimated} estimated: {findings:?}", plan.library);
                has_sampled.fetch_or(estimated > 0.0, Relaxed);
                let requests = record.log.iter().map(|request| (request.sent_at, request.took));
                (Vec::from_iter(requests), Vec::from_iter(pages.iter().map(Vec::len)))
            });
        let is_same_run = full_requests == sampled_requests;
        println!("seed {seed}, same requests: {is_same_run}, same pages: {}", full == sampled);
        let shift = if is_same_run { 0 } else { MAX_SHIFT_SECONDS };
        !is_within(&full, &sampled, shift) || !is_within(&sampled, &full, shift)
    });
    assert_eq!(failed, [0; 0], "the pages of these seeds differ in some second");
    assert!(has_sampled.into_inner(), "no run was ever calm enough to be sampled");
}
