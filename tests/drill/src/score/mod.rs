//! Compares what the monitoring reported in a run with what happened. All times are in seconds.

#[cfg(test)]
mod tests;

use crate::operator::{Alert, View};
use crate::reading::{first_cause, named_nodes};
use std::collections::{BTreeMap, BTreeSet};

/// Writes that fail or are slow for this long are an outage, which must page.
const OUTAGE: f64 = 15.0;
/// If clients suffer for less than this, as in an election, one lost replica must not page.
const BLIP: f64 = 8.0;
/// Bad writes that are at most this far apart belong to one period of suffering.
const GAP: f64 = 1.5;
/// The time in which a surviving node must report a lost quorum.
const QUORUM_DEADLINE: f64 = 15.0;
/// A fault is watched for at least this long, and for [`STABLE`] after a right diagnosis.
const SHORTEST_WATCH: f64 = 22.0;
const STABLE: f64 = 10.0;

#[derive(Clone, Debug)]
pub struct Identity {
    pub id: String,
    pub instance: String,
}

#[derive(Clone, Debug)]
pub struct Sample {
    pub at: f64,
    /// The node that served the view, or `None` for the fleet.
    pub node: Option<usize>,
    /// The node that was running outside the membership.
    pub outsider: Option<usize>,
    pub view: View,
}

/// What happened in a run. Nodes are referred to by their index in `nodes`.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pub nodes: Vec<Identity>,
    /// When the first fault or the routine operation began.
    pub began: f64,
    /// Each faulty node, with the right cause. Empty for a routine operation.
    pub faults: Vec<(usize, &'static str)>,
    /// When the drill's actions left no quorum.
    pub quorum_lost: Option<f64>,
    /// The start and end of each write that failed or was slow.
    pub bad_writes: Vec<(f64, f64)>,
    pub samples: Vec<Sample>,
    /// The firing alerts that the webhook received.
    pub notifications: Vec<(f64, Alert)>,
}

impl Record {
    fn fleet(&self) -> impl DoubleEndedIterator<Item = &Sample> {
        self.samples.iter().filter(|sample| sample.node.is_none())
    }

    fn is_faulty(&self, node: usize) -> bool {
        self.faults.iter().any(|(faulty, _)| *faulty == node)
    }

    fn first_named(&self, view: &View) -> Vec<usize> {
        view.rows.first().map(|row| named_nodes(row, &self.nodes)).unwrap_or_default()
    }

    fn is_right(&self, view: &View) -> bool {
        let (named, cause) = (self.first_named(view), first_cause(view, &self.nodes));
        self.faults.iter().any(|(node, right)| named == [*node] && cause == Some(right))
    }

    /// Returns the length of the longest period in which clients suffered between two times, and
    /// when the last such period ended.
    fn suffering(&self, since: f64, until: f64) -> (f64, f64) {
        let writes = self.bad_writes.iter().map(|(start, end)| (start.max(since), end.min(until)));
        let mut writes: Vec<_> = writes.filter(|(start, end)| start < end).collect();
        writes.sort_by(|a, b| a.0.total_cmp(&b.0));
        let (mut longest, mut from, mut to) = (0.0_f64, 0.0, f64::NEG_INFINITY);
        for (start, end) in writes {
            if start > to + GAP {
                from = start;
            }
            to = to.max(end);
            longest = longest.max(to - from);
        }
        (longest, to)
    }
}

/// A requirement on a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    /// Clients do not suffer without a fault. Otherwise the machine is too busy for the drill.
    Fair,
    /// Before the fault, the fleet is healthy and nothing pages.
    Before,
    /// At the end, the first row names a faulty node.
    Node,
    /// At the end, the first row names a faulty node and its cause.
    Cause,
    /// The first row never names a healthy node.
    Innocent,
    /// No faulty node ever has two rows.
    OneRow,
    /// An outage pages.
    Pages,
    /// A surviving node reports a lost quorum in time.
    Quorum,
    /// One faulty node does not page if clients hardly suffer.
    Warns,
    /// A routine operation fires nothing critical, on the fleet or on a node.
    Quiet,
    /// A node outside the membership fires nothing, and has no row in the fleet.
    Outsider,
}

impl Check {
    pub const ALL: [Self; 11] = {
        use Check::*;
        [Fair, Before, Node, Cause, Innocent, OneRow, Pages, Quorum, Warns, Quiet, Outsider]
    };
}

#[derive(Debug, Default)]
pub struct Score {
    /// The checks that apply to the run. A failed one has its evidence.
    pub verdicts: BTreeMap<Check, Result<(), String>>,
    /// The time until the first row became right and stayed so.
    pub diagnosed: Option<f64>,
    pub paged: Option<f64>,
    pub quorum_reported: Option<f64>,
    /// The longest period of failed or slow writes.
    pub suffered: f64,
    /// What the fleet's first row says at the end.
    pub sentence: String,
    /// Whether the run can end before its time limit.
    pub is_settled: bool,
}

/// Passes if there is no `evidence`.
fn unless(evidence: impl Iterator<Item = impl Into<String>>) -> Result<(), String> {
    let evidence = Vec::from_iter(evidence.map(Into::into).collect::<BTreeSet<String>>());
    if evidence.is_empty() { Ok(()) } else { Err(evidence.join(",")) }
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

impl Score {
    pub fn new(record: &Record, now: f64) -> Self {
        let began = record.began;
        let (suffered, last_suffered) = record.suffering(began, now);
        let pages = record.notifications.iter().filter(|(_, alert)| alert.is_critical());
        let (early_pages, pages): (Vec<_>, Vec<_>) = pages.partition(|(at, _)| *at < began);
        let page_names = || pages.iter().map(|(_, alert)| alert.name());
        let mut score = Self {
            suffered,
            paged: pages.first().map(|(at, _)| at - began),
            sentence: record
                .fleet()
                .next_back()
                .map(|last| sentence(&last.view))
                .unwrap_or_default(),
            ..Self::default()
        };

        let before = record.fleet().rfind(|sample| sample.at < began);
        let outline = before.map_or("no answer".to_owned(), |sample| sample.view.outline());
        let early_pages = early_pages.iter().map(|(_, alert)| alert.name());
        let problems = early_pages.chain((outline != "healthy").then_some(outline.as_str()));
        score.verdicts.insert(Check::Before, unless(problems));
        score.judge_outsider(record);

        let is_outage = suffered >= OUTAGE || record.quorum_lost.is_some();
        let is_starved =
            record.suffering(0.0, began).0 >= BLIP || (is_outage && record.faults.is_empty());
        score.verdicts.insert(Check::Fair, require(!is_starved, "use fewer jobs"));
        if record.faults.is_empty() {
            let samples = record.samples.iter().filter(|sample| sample.at >= began);
            let alerts = samples.flat_map(|sample| sample.view.alerts());
            let critical = alerts.filter(|alert| alert.is_critical()).map(Alert::name);
            score.verdicts.insert(Check::Quiet, unless(critical.chain(page_names())));
        } else if is_outage {
            score.verdicts.insert(Check::Pages, require(!pages.is_empty(), "no page"));
        } else if record.faults.len() == 1 && suffered < BLIP {
            score.verdicts.insert(Check::Warns, unless(page_names()));
        }
        if !record.faults.is_empty() {
            score.judge_rows(record);
            score.judge_quorum(record);
        }

        // A failing write is recorded only when its client gives up.
        let may_need_page = is_outage || now - last_suffered < 5.0;
        score.is_settled = now - began >= SHORTEST_WATCH
            && score.diagnosed.is_some_and(|after| now - began - after >= STABLE)
            && (score.paged.is_some() || !may_need_page);
        score
    }

    fn judge_rows(&mut self, record: &Record) {
        let samples: Vec<_> = record.fleet().filter(|sample| sample.at >= record.began).collect();
        let right = samples.iter().rev().take_while(|sample| record.is_right(&sample.view));
        self.diagnosed = right.last().map(|sample| sample.at - record.began);
        let last = samples.last().map(|sample| &sample.view);
        let named = last.map(|view| record.first_named(view)).unwrap_or_default();
        let is_faulty = matches!(named[..], [node] if record.is_faulty(node));
        let cause = last.and_then(|view| first_cause(view, &record.nodes)).unwrap_or("no row");

        let ever_first = samples.iter().flat_map(|sample| record.first_named(&sample.view));
        let innocent = ever_first.filter(|node| !record.is_faulty(*node));
        let is_split = |node: &usize| {
            samples.iter().any(|sample| {
                let rows = sample.view.rows.iter();
                rows.filter(|row| named_nodes(row, &record.nodes).contains(node)).count() > 1
            })
        };
        let split = record.faults.iter().map(|(node, _)| *node).filter(is_split);
        let name = |node: usize| format!("node {}", record.nodes[node].id);
        let wrong_node = named.iter().map(|node| name(*node)).collect::<Vec<_>>().join(",");
        self.verdicts.extend([
            (Check::Node, require(is_faulty, if named.is_empty() { "none" } else { &wrong_node })),
            (Check::Cause, require(self.diagnosed.is_some(), cause)),
            (Check::Innocent, unless(innocent.map(name))),
            (Check::OneRow, unless(split.map(name))),
        ]);
    }

    fn judge_quorum(&mut self, record: &Record) {
        let Some(lost) = record.quorum_lost else { return };
        let report = record.samples.iter().find(|sample| {
            sample.at >= lost
                && sample.node.is_some_and(|node| !record.is_faulty(node))
                && sample.view.alerts().any(|alert| alert.name() == "RaftNoQuorum")
        });
        self.quorum_reported = report.map(|sample| sample.at - lost);
        let is_in_time = self.quorum_reported.is_some_and(|after| after <= QUORUM_DEADLINE);
        let problem = if report.is_some() { "late" } else { "never" };
        self.verdicts.insert(Check::Quorum, require(is_in_time, problem));
    }

    fn judge_outsider(&mut self, record: &Record) {
        let Some(outsider) = record.samples.iter().find_map(|sample| sample.outsider) else {
            return;
        };
        let samples = record.samples.iter().filter(|sample| sample.outsider.is_some());
        let rows = samples.flat_map(|sample| {
            sample.view.rows.iter().filter(|row| match sample.node {
                Some(node) => node == outsider,
                None => named_nodes(row, &record.nodes).contains(&outsider),
            })
        });
        let alerts = rows.flat_map(|row| &row.alerts).map(Alert::name);
        self.verdicts.insert(Check::Outsider, unless(alerts));
    }
}

fn sentence(view: &View) -> String {
    match view.rows.first().and_then(|row| row.diagnosis.as_ref()) {
        Some(diagnosis) => diagnosis.text.clone(),
        None => view.outline(),
    }
}
