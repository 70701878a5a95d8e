//! Judges the pages of a run by the clients' log, with the [table](test_support::oracle) that the drill uses too.
//!
//! With a canary, all requests can demand a page. Without one, only those can that reached a handler which did
//! more than redirect them. A rolling restart that hands over the lead must not page, whatever it costs.

use super::Record;
use super::clients::Logged;
use super::plan::{Plan, SECONDS};
use crate::cluster::Operation;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::query::Labels;
use test_support::oracle::{Request, may_page, must_page};

/// The name of the healthy second cluster.
pub const NEIGHBOR: &str = "neighbor";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Finding {
    PagedOutage,
    /// An outage did not page, and consists of requests that neither a handler nor a canary could see.
    UnseenOutage,
    NoPage,
    MissedOutage,
    FalsePage,
}

impl Finding {
    pub fn is_failure(self) -> bool {
        matches!(self, Finding::MissedOutage | Finding::FalsePage)
    }
}

/// Returns each finding with its first example. `pages` has the alerts that fire in each second.
pub fn judge(plan: &Plan, record: &Record, pages: &[Vec<Labels>]) -> BTreeMap<Finding, String> {
    let mut findings = BTreeMap::new();
    if pages.iter().all(Vec::is_empty) {
        findings.insert(Finding::NoPage, String::new());
    }

    let watched = time(plan.monitor_start)..time(SECONDS - 1);
    for operation in [Operation::Write, Operation::Read] {
        let (mut all, mut visible) = (Vec::new(), Vec::new());
        for logged in record.log.iter().filter(|logged| logged.operation == operation) {
            all.push(request(logged));
            if plan.has_canary || !(logged.has_suffered() && logged.missed_a_handler) {
                visible.push(request(logged));
            }
        }
        for (log, if_quiet) in [(visible, Finding::MissedOutage), (all, Finding::UnseenOutage)] {
            for span in must_page(&log, watched.clone()) {
                let seconds = span.start.as_secs() as usize..=span.end.as_secs() as usize;
                let is_quiet = pages[seconds].iter().all(Vec::is_empty);
                let finding = if is_quiet { if_quiet } else { Finding::PagedOutage };
                findings.entry(finding).or_insert_with(|| {
                    let first = pages.iter().position(|pages| !pages.is_empty());
                    format!("of {operation:?} in {span:?}, with the first page at {first:?}")
                });
            }
        }
    }

    let suffered = record.log.iter().chain(&record.canary).filter(|logged| logged.has_suffered());
    let suffered = Vec::from_iter(suffered.map(request));
    // A healthy cluster has no quorum either before its clients begin. A run is shorter than the oracle's memory.
    let first = record.log[0].sent_at.as_secs() as usize;
    for (second, pages) in pages.iter().enumerate().filter(|(_, pages)| !pages.is_empty()) {
        // A routine election is an interruption, and no loss of the quorum.
        let has_lost_quorum =
            !plan.is_routine && (first..=second).any(|second| !record.has_quorum[second]);
        let is_allowed = !plan.hands_over && (has_lost_quorum || may_page(&suffered, time(second)));
        for page in pages {
            if !is_allowed || page.iter().any(|(_, value)| value.starts_with(NEIGHBOR)) {
                let example = || format!("at {second} s: {page:?}");
                findings.entry(Finding::FalsePage).or_insert_with(example);
            }
        }
    }
    findings
}

fn time(second: usize) -> Duration {
    Duration::from_secs(second as u64)
}

fn request(logged: &Logged) -> Request {
    let ended = logged.sent_at + logged.took;
    Request { sent: logged.sent_at, ended, has_suffered: logged.has_suffered() }
}
