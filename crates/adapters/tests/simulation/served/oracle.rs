//! Judges the pages of a run by the clients' log.
//!
//! - If over a tenth of at least 30 requests in a minute fail or are late, a page fires in that minute or
//!   the next 30 s. This holds for each minute that the monitor watches.
//! - A page fires only if, in a minute that ended in the last 30 s, at least a hundredth of the requests
//!   failed or were late, or the group lacked its quorum.
//! - No page fires for a single election or a rolling restart, whatever it costs.

use super::Record;
use super::plan::{Plan, SECONDS};
use std::collections::BTreeMap;
use std::ops::Range;
use tachometer::query::Labels;

/// The name of the healthy second cluster.
pub const NEIGHBOR: &str = "neighbor";

const MINUTE: usize = 60;
const GRACE: usize = 30;
/// The seconds before and after the election of a leader whose requests that election can affect.
const ELECTION: [usize; 2] = [8, 5];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Finding {
    PagedOutage,
    /// A single election or a rolling restart cost over a tenth, and did not page.
    CostlyRoutine,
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
    let (mut sent, mut suffered) = ([0; SECONDS], [0; SECONDS]);
    for request in &record.log {
        let second = request.sent_at.as_secs() as usize;
        sent[second] += 1;
        suffered[second] += u32::from(request.has_suffered());
    }
    let count = |seconds: Range<usize>| {
        [&sent, &suffered].map(|all| all[seconds.clone()].iter().sum::<u32>())
    };
    let is_quiet = |seconds: Range<usize>| pages[seconds].iter().all(Vec::is_empty);
    let mut findings =
        BTreeMap::from_iter(is_quiet(0..SECONDS).then(|| (Finding::NoPage, String::new())));

    for start in plan.monitor_start..SECONDS - MINUTE - GRACE {
        let end = start + MINUTE;
        let [all, bad] = count(start..end);
        if all < 30 || 10 * bad <= all {
            continue;
        }
        let affected =
            |at: &usize| at.saturating_sub(ELECTION[0]).max(start)..(at + ELECTION[1]).min(end);
        let elections =
            Vec::from_iter(record.elections.iter().map(affected).filter(|it| !it.is_empty()));
        let finding = match &elections[..] {
            _ if !is_quiet(start..end + GRACE + 1) => Finding::PagedOutage,
            _ if plan.is_routine => Finding::CostlyRoutine,
            [only] if 10 * (bad - count(only.clone())[1]) <= all => Finding::CostlyRoutine,
            _ => Finding::MissedOutage,
        };
        findings.entry(finding).or_insert_with(|| format!("of {bad} in {all} from {start} s"));
    }

    // A healthy cluster has no quorum either before its clients begin.
    let first = sent.iter().position(|count| *count > 0).unwrap();
    let allows_page = |last: usize| {
        let minute = (last + 1).saturating_sub(MINUTE).max(first)..last + 1;
        let [all, bad] = count(minute.clone());
        bad > 0 && 100 * bad >= all || record.has_quorum[minute].contains(&false)
    };
    for (second, pages) in pages.iter().enumerate().filter(|(_, pages)| !pages.is_empty()) {
        let is_allowed =
            !plan.is_routine && (second.saturating_sub(GRACE).max(first)..=second).any(allows_page);
        for page in pages {
            if !is_allowed || page.iter().any(|(_, value)| value.starts_with(NEIGHBOR)) {
                let example = || format!("at {second} s: {page:?}");
                findings.entry(Finding::FalsePage).or_insert_with(example);
            }
        }
    }
    findings
}
