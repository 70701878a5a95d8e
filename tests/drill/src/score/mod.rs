//! Compares what the monitoring reported in a run with what happened. All times are in seconds.

mod messages;
mod paging;
mod smoke;
#[cfg(test)]
mod tests;

pub use paging::is_outage_unfinished;

use crate::fault::{Answer, Truth};
use crate::operator::{Alert, Diagnosis, Row, View};
use crate::plan::Kind;
use crate::record::Record;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Writes that fail or are slow for this long are more than an election explains.
pub const OUTAGE: f64 = 15.0;
/// If clients suffer for this long before the fault, the machine is too busy.
const BLIP: f64 = 8.0;
/// The time in which a surviving node must report a lost quorum.
const QUORUM_DEADLINE: f64 = 15.0;

/// A requirement on a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Check {
    /// Clients do not suffer without a fault. Otherwise the machine is too busy for the drill.
    Fair,
    /// Before the fault, the fleet is healthy and nothing pages.
    Before,
    /// At the end of the fault, the first row names a faulty node, or none if none is at fault.
    Node,
    /// It also gives the right cause.
    Cause,
    /// So does `tacho diagnose --at`, after the recovery.
    Past,
    /// No sentence ever names a healthy node.
    Innocent,
    /// No wrong cause stands for long.
    Truthful,
    /// A fault of one node never has two rows, and a shared one for at most a scrape.
    OneRow,
    /// In a replay, a single fault is at most one page and four messages.
    OnePage,
    /// A lost quorum pages.
    Pages,
    /// A page comes in time whenever the oracle requires one.
    Unserved,
    /// No page is firing while the oracle forbids one.
    Served,
    /// A surviving node reports a lost quorum in time.
    Quorum,
    /// A routine operation that spares the clients fires nothing critical, on the fleet or on a node.
    Quiet,
    /// A node outside the membership fires nothing, and has no row in the fleet.
    Outsider,
    /// With `--smoke`: in the end a fault has a row, and a lost quorum is reported and pages.
    Noticed,
}

impl Check {
    pub const ALL: [Self; 16] = {
        use Check::*;
        [
            Fair, Before, Node, Cause, Past, Innocent, Truthful, OneRow, OnePage, Pages, Unserved,
            Served, Quorum, Quiet, Outsider, Noticed,
        ]
    };
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Score {
    /// The checks that apply to the run. A failed one has its evidence.
    pub verdicts: BTreeMap<Check, Result<(), String>>,
    /// The checks that do not count, because the machine disturbed the run.
    pub unjudged: Vec<Check>,
    /// The failures that do not count, if the seed is listed for a wrong cause.
    pub excused: Option<BTreeMap<Check, String>>,
    /// The time until the first row became right and stayed so.
    pub diagnosed: Option<f64>,
    pub paged: Option<f64>,
    /// The name of the alert that paged first.
    pub first_page: Option<String>,
    pub quorum_reported: Option<f64>,
    /// The longest period of failed or slow writes.
    pub suffered: f64,
    /// How often another node began to accept the writes.
    pub new_leaders: usize,
    /// What the first row says at the end of the fault or the operation.
    pub sentence: String,
    /// In a replay, the labels of the firing alerts at each second, for the test with an Alertmanager.
    pub firing: Vec<Vec<BTreeMap<String, String>>>,
    /// Whether the fault can end before its time limit.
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
        let (began, ended, pace) = (record.began, record.ended.unwrap_or(now), record.pace);
        let (suffered, last_suffered) = record.suffering(began, ended);
        let pages = record.notifications.iter();
        let pages = pages.filter(|(_, alert)| alert.is_firing() && alert.is_critical());
        let (early_pages, pages): (Vec<_>, Vec<_>) = pages.partition(|(at, _)| *at < began);
        let last = record.fleet().rfind(|sample| sample.at <= ended);
        let mut score = Self {
            suffered,
            paged: pages.first().map(|(at, _)| at - began),
            first_page: pages.first().map(|(_, alert)| alert.name().to_owned()),
            new_leaders: record.leaders_since(began).len(),
            sentence: last.map(|last| sentence(&last.view)).unwrap_or_default(),
            ..Self::default()
        };

        let before = record.fleet().rfind(|sample| sample.at < began);
        let outline = before.map_or("no answer".to_owned(), |sample| sample.view.outline());
        let early_pages = early_pages.iter().map(|(_, alert)| alert.name());
        let problems = early_pages.chain((outline != "healthy").then_some(outline.as_str()));
        if record.watched <= began {
            score.verdicts.insert(Check::Before, unless(problems));
        }
        score.judge_outsider(record);
        score.judge_sentences(record, now);

        let faults: Vec<&Truth> = record.faults().collect();
        let is_outage = suffered >= OUTAGE || record.quorum_lost.is_some();
        let is_starved = record.suffering(0.0, began).0 >= BLIP || (is_outage && faults.is_empty());
        score.verdicts.insert(Check::Fair, require(!is_starved, "use fewer jobs"));
        score.judge_paging(record, now);
        score.judge_messages(record);
        // A generated fault may be too mild to show, or be hidden by another. No node sees a dead listener.
        let has_evidence = !matches!(record.kind, Some(Kind::Generated | Kind::DeadListeners));
        if !faults.is_empty() && has_evidence {
            score.judge_rows(record, ended);
            score.judge_quorum(record);
        }

        // A failing write is recorded only when its client gives up.
        let may_need_page = is_outage || now - last_suffered < 5.0;
        score.is_settled = now - began >= pace.shortest_watch
            && score.diagnosed.is_some_and(|after| now - began - after >= pace.stable)
            && (score.paged.is_some() || !may_need_page);
        score
    }

    /// Judges all that was said, in any row and any notification.
    fn judge_sentences(&mut self, record: &Record, now: f64) {
        let (mut accused, mut wrong) = (Vec::new(), Vec::new());
        let mut judge = |sentence: &Diagnosis, at: f64, stood: f64| {
            let named = record.named_by(sentence);
            let healthy = named.iter().filter(|node| record.is_healthy(**node, at));
            accused.extend(healthy.map(|node| record.name(*node)));
            let is_wrong = sentence.cause != "unknown" && !record.is_true(sentence, at);
            if is_wrong && stood > record.pace.tolerance {
                wrong.push(sentence.cause.clone());
            }
            is_wrong
        };

        // One wrong cause that replaces another does not restart the time.
        let mut wrong_since = None;
        for sample in record.fleet() {
            let (since, mut is_wrong) = (wrong_since.unwrap_or(sample.at), false);
            for sentence in sample.view.rows.iter().flat_map(|row| &row.diagnosis) {
                is_wrong |= judge(sentence, sample.at, sample.at - since);
            }
            wrong_since = is_wrong.then_some(since);
        }
        // A notification stands until the next one about its alert.
        for (index, (at, alert)) in record.notifications.iter().enumerate() {
            let Some(sentence) = alert.diagnosis().filter(|_| alert.is_firing()) else { continue };
            let corrects = |other: &Alert| {
                let cause = other.diagnosis().map(|other| other.cause);
                other.labels == alert.labels
                    && (!other.is_firing() || cause.as_ref() != Some(&sentence.cause))
            };
            let next = record.notifications[index..].iter().find(|(_, other)| corrects(other));
            judge(&sentence, *at, next.map_or(now, |(at, _)| *at) - at);
        }
        let past = record.hindsight.iter().flat_map(|view| &view.rows);
        for sentence in past.flat_map(|row| &row.diagnosis) {
            judge(sentence, record.ended.unwrap_or(now), 0.0);
        }

        // Without a sentence, the first row of a fault still points to a node.
        let during = record.fleet().filter(|sample| record.is_during_fault(sample.at));
        for (at, row) in during.filter_map(|sample| Some((sample.at, sample.view.rows.first()?))) {
            let healthy = record.named_in(row).into_iter().filter(|n| record.is_healthy(*n, at));
            accused.extend(healthy.map(|node| record.name(node)));
        }
        self.verdicts.insert(Check::Innocent, unless(accused.into_iter()));
        self.verdicts.insert(Check::Truthful, unless(wrong.into_iter()));
    }

    fn judge_rows(&mut self, record: &Record, ended: f64) {
        let samples: Vec<_> = record.fleet().filter(|sample| sample.at >= record.began).collect();
        let during = || samples.iter().rev().filter(|sample| sample.at <= ended);
        let right = during().take_while(|sample| record.is_right(&sample.view));
        self.diagnosed = right.last().map(|sample| sample.at - record.began);
        let first = during().next().and_then(|sample| sample.view.rows.first());
        let named = first.map(|row| record.named_in(row));
        let is_located =
            named.as_ref().is_some_and(|named| record.faults().any(|f| f.is_located_by(named)));
        let names = named.iter().flatten().map(|node| record.name(*node)).collect::<Vec<_>>();
        let names = if names.is_empty() { "none".to_owned() } else { names.join(",") };

        let is_about = |fault: &Truth, row: &Row| {
            let named = record.named_in(row);
            named.iter().any(|node| fault.nodes.contains(node))
                || (named.is_empty() && fault.answer != Answer::Node)
        };
        let is_split = |fault: &&Truth| {
            let has_two_rows =
                |view: &View| view.rows.iter().filter(|row| is_about(fault, row)).count() > 1;
            if fault.answer == Answer::Node {
                return samples.iter().any(|sample| has_two_rows(&sample.view));
            }
            // The nodes of a shared fault are scraped one by one, and recover one by one.
            let mut split_for = 0.0;
            let mut next_at = ended;
            for sample in during() {
                if has_two_rows(&sample.view) {
                    split_for += next_at - sample.at;
                }
                next_at = sample.at;
            }
            split_for > record.pace.scrape + record.pace.poll
        };
        self.verdicts.extend([
            (Check::Node, require(is_located, &names)),
            (Check::Cause, require(self.diagnosed.is_some(), cause_in(first))),
            (Check::OneRow, unless(record.faults().filter(is_split).map(|fault| &fault.cause))),
        ]);
        if let Some(view) = &record.hindsight {
            let verdict = require(record.is_right(view), cause_in(view.rows.first()));
            self.verdicts.insert(Check::Past, verdict);
        }
    }

    fn judge_quorum(&mut self, record: &Record) {
        let Some(lost) = record.quorum_lost else { return };
        let survives = |node| record.faults().all(|fault| !fault.nodes.contains(&node));
        if record.is_replay || !(0..record.nodes.len()).any(survives) {
            return;
        }
        let report = record.samples.iter().find(|sample| {
            sample.at >= lost
                && sample.node.is_some_and(survives)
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
                None => record.named_in(row).contains(&outsider),
            })
        });
        let alerts = rows.flat_map(|row| &row.alerts).map(Alert::name);
        self.verdicts.insert(Check::Outsider, unless(alerts));
    }
}

fn cause_in(row: Option<&Row>) -> &str {
    row.map_or("no row", |row| row.diagnosis.as_ref().map_or("no sentence", |found| &found.cause))
}

fn sentence(view: &View) -> String {
    match view.rows.first().and_then(|row| row.diagnosis.as_ref()) {
        Some(diagnosis) => diagnosis.text.clone(),
        None => view.outline(),
    }
}
