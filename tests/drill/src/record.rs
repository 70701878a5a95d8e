//! What happened in a run, and what was said about it. All times are in seconds.

use crate::clients::{Outcome, Request};
use crate::fault::{Answer, Truth};
use crate::operator::{Alert, Diagnosis, Row, View};
use crate::plan::Kind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Bad writes that are at most this far apart belong to one period of suffering.
const GAP: f64 = 1.5;

/// A beginning and an end.
pub type Span = (f64, f64);

pub fn overlap(a: Span, b: Span) -> bool {
    a.0 <= b.1 && b.0 <= a.1
}

/// The times that depend on how often the nodes are scraped.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    pub scrape: f64,
    /// The time between two readings of the diagnosis.
    pub poll: f64,
    pub warm_up: f64,
    /// A fault lasts for at least this long, and for `stable` after a right diagnosis.
    pub shortest_watch: f64,
    pub stable: f64,
    pub longest_watch: f64,
    /// How much longer than usual a routine operation is watched, and a page may take.
    pub extra_watch: f64,
    /// How long a wrong cause may stand.
    pub tolerance: f64,
}

impl Pace {
    pub const FLEET: Self = Self {
        scrape: 5.0,
        poll: 1.0,
        warm_up: 10.0,
        shortest_watch: 22.0,
        stable: 10.0,
        longest_watch: 60.0,
        extra_watch: 0.0,
        tolerance: 10.0,
    };
    pub const PROMETHEUS: Self = Self {
        scrape: 15.0,
        poll: 5.0,
        warm_up: 50.0,
        shortest_watch: 60.0,
        stable: 30.0,
        longest_watch: 150.0,
        extra_watch: 60.0,
        tolerance: 30.0,
    };
}

impl Default for Pace {
    fn default() -> Self {
        Self::FLEET
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Identity {
    pub id: String,
    pub instance: String,
}

#[derive(Clone, Debug)]
pub struct Sample {
    pub at: f64,
    /// The node that served the view, or `None` for the fleet or `tacho diagnose`.
    pub node: Option<usize>,
    /// The node that was running outside the membership.
    pub outsider: Option<usize>,
    pub view: View,
}

/// Nodes are referred to by their index in `nodes`.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pub kind: Option<Kind>,
    pub pace: Pace,
    /// When the monitoring started.
    pub watched: f64,
    pub nodes: Vec<Identity>,
    /// When the first fault or the routine operation began.
    pub began: f64,
    /// When the drill began to heal the faults.
    pub ended: Option<f64>,
    pub truths: Vec<Truth>,
    /// When the drill's actions left no quorum.
    pub quorum_lost: Option<f64>,
    /// The times for which the faults of a generated run left no quorum.
    pub quorum_gaps: Vec<Span>,
    /// When each node began to run outside the membership, or none did any more.
    pub outsiders: Vec<(f64, Option<usize>)>,
    /// The node that was removed without learning of it.
    pub unaware: Option<usize>,
    /// The clients' writes, in the order in which they ended.
    pub requests: Vec<Request>,
    /// Those of the second cluster.
    pub neighbour: Vec<Request>,
    /// Those of the canary, if the run has one.
    pub canary: Vec<Request>,
    /// Until when each node was last stopped or starved, so that requests waited in its sockets.
    pub stopped_until: BTreeMap<usize, f64>,
    /// Whether this is a rolling restart in which each leader hands over before it stops.
    pub hands_over: bool,
    /// A write that takes longer is slow.
    pub expected_latency: f64,
    /// The most time that a thread of the drill lost to the machine in 5 s of sleeping.
    pub delay: f64,
    /// A replay has no views from the nodes.
    pub is_replay: bool,
    /// Further lines for the timeline.
    pub notes: Vec<(f64, String)>,
    pub samples: Vec<Sample>,
    /// What was said after the recovery about the time `ended`.
    pub hindsight: Option<View>,
    /// The alerts that the webhook received.
    pub notifications: Vec<(f64, Alert)>,
}

impl Record {
    /// Records that a process has started. If it was down, that and the restart explain the alerts
    /// that linger for seven more scrapes.
    pub fn note_start(&mut self, node: usize, at: f64) {
        let (until, mut was_down) = (at + 7.0 * self.pace.scrape, false);
        for truth in self.truths.iter_mut().filter(|truth| truth.nodes.contains(&node)) {
            if truth.cause == "down" && truth.until.is_infinite() {
                (truth.until, was_down) = (until, true);
            }
        }
        let restarted = Truth::new("restarts", vec![node], Answer::Aside, at);
        self.truths.extend(was_down.then_some(Truth { until, ..restarted }));
    }

    pub fn note_quorum(&mut self, at: f64, has_quorum: bool) {
        match self.quorum_gaps.last_mut().filter(|gap| gap.1.is_infinite()) {
            Some(gap) if has_quorum => gap.1 = at,
            None if !has_quorum => self.quorum_gaps.push((at, f64::INFINITY)),
            _ => {}
        }
    }

    pub fn note_stopped(&mut self, node: usize, at: f64, is_stopped: bool) {
        if is_stopped {
            self.stopped_until.insert(node, f64::INFINITY);
        } else if let Some(until) = self.stopped_until.get_mut(&node) {
            *until = until.min(at);
        }
    }

    /// Returns the entry of the log for a write that has just ended.
    pub fn request(&self, (start, end): Span, outcome: Outcome) -> Request {
        let has_run = |node| self.stopped_until.get(&node).is_none_or(|until| *until < start);
        let request = Request::new(start, end, outcome.accepted_by);
        if outcome.first_answered_by.is_some_and(has_run) { request } else { request.unseen() }
    }

    /// The truths that a diagnosis must find. A routine operation has none.
    pub fn faults(&self) -> impl Iterator<Item = &Truth> {
        self.truths.iter().filter(|truth| truth.answer != Answer::Aside)
    }

    pub fn is_during_fault(&self, at: f64) -> bool {
        self.faults().any(|fault| fault.since <= at) && self.ended.is_none_or(|ended| at <= ended)
    }

    /// The views of the whole cluster.
    pub fn fleet(&self) -> impl DoubleEndedIterator<Item = &Sample> {
        self.samples.iter().filter(|sample| sample.node.is_none())
    }

    /// Returns the nodes that began to accept writes, in order.
    pub fn leaders_since(&self, since: f64) -> Vec<usize> {
        let accepted = self.requests.iter().filter_map(|write| Some((write.end(), write.node()?)));
        let mut leaders: Vec<_> = accepted.collect();
        leaders.dedup_by_key(|(_, node)| *node);
        leaders.iter().filter(|(at, _)| *at >= since).map(|(_, node)| *node).collect()
    }

    pub fn outsider(&self, at: f64) -> Option<usize> {
        self.outsiders.iter().rfind(|(since, _)| *since <= at)?.1
    }

    /// Returns the notes, the notifications and the changes of each view, with their seconds since
    /// the first fault.
    pub fn timeline(&self) -> String {
        let (mut lines, mut outlines) = (self.notes.clone(), BTreeMap::new());
        lines.extend(self.ended.map(|at| (at, "healing".to_owned())));
        for (from, to) in bad_periods(&self.requests, self.expected_latency, (0.0, f64::INFINITY)) {
            let sent = self.requests.iter().filter(|write| (from..=to).contains(&write.start()));
            let bad = sent.clone().filter(|write| write.is_bad(self.expected_latency)).count();
            lines.push((
                from,
                format!("clients: {bad} of {} bad in {:.1} s", sent.count(), to - from),
            ));
        }
        for Sample { at, node, view, .. } in &self.samples {
            let outline = view.outline();
            if outlines.insert(node, outline.clone()).as_deref().unwrap_or("healthy") != outline {
                let sentences = view.rows.iter().flat_map(|row| &row.diagnosis);
                let text: String = sentences.map(|found| format!(" {}", found.text)).collect();
                lines.push((*at, format!("{}: {outline}{text}", self.viewer(*node))));
            }
        }
        for (at, alert) in &self.notifications {
            let diagnosis = alert.annotations.get("diagnosis").map_or("", String::as_str);
            let level = if alert.is_firing() { alert.label("severity") } else { "resolved" };
            lines.push((*at, format!("webhook: {level} {} {diagnosis}", alert.name())));
        }
        lines.sort_by(|a, b| a.0.total_cmp(&b.0));
        lines.iter().map(|(at, text)| format!("    {:+6.1} {text}\n", at - self.began)).collect()
    }

    /// Names the source of a [`Sample`].
    pub fn viewer(&self, node: Option<usize>) -> String {
        node.map_or("cluster".to_owned(), |node| self.name(node))
    }

    pub fn name(&self, node: usize) -> String {
        format!("node {}", self.nodes[node].id)
    }

    /// Returns the nodes that `sentence` names. There are two if its ID and its instance disagree.
    pub fn named_by(&self, sentence: &Diagnosis) -> Vec<usize> {
        self.find(sentence.node.as_deref(), sentence.instance.as_deref())
    }

    /// Returns the nodes that the row's sentence names, or without one, its heading.
    pub fn named_in(&self, row: &Row) -> Vec<usize> {
        let name = row.node.as_deref();
        match &row.diagnosis {
            Some(sentence) => self.named_by(sentence),
            None => self.find(name.and_then(|name| name.strip_prefix("node ")), name),
        }
    }

    fn find(&self, id: Option<&str>, instance: Option<&str>) -> Vec<usize> {
        let is_named = |node: &Identity| id == Some(&node.id) || instance == Some(&node.instance);
        (0..self.nodes.len()).filter(|index| is_named(&self.nodes[*index])).collect()
    }

    /// A node that had a fault may be named until the end of the run.
    pub fn is_healthy(&self, node: usize, at: f64) -> bool {
        !self.truths.iter().any(|truth| {
            truth.nodes.contains(&node)
                && truth.since <= at
                && (at <= truth.until || truth.answer != Answer::Aside)
        })
    }

    /// Whether the sentence's cause holds for its node, or without a node, anywhere.
    pub fn is_true(&self, sentence: &Diagnosis, at: f64) -> bool {
        let named = self.named_by(sentence);
        let keeps_restarting = |node: &usize| {
            let starts =
                self.truths.iter().filter(|it| it.cause == "restarts" && it.nodes.contains(node));
            starts.filter(|it| (at - 120.0..=at).contains(&it.since)).count() > 1
        };
        if sentence.cause == "restarts" && !named.is_empty() && named.iter().all(keeps_restarting) {
            return true;
        }
        self.truths.iter().any(|truth| {
            truth.cause == sentence.cause
                && (truth.since..=truth.until).contains(&at)
                && named.iter().all(|node| truth.nodes.contains(node))
        })
    }

    /// Whether the first row gives the place and the cause of a fault.
    pub fn is_right(&self, view: &View) -> bool {
        view.rows.first().and_then(|row| row.diagnosis.as_ref()).is_some_and(|sentence| {
            let named = self.named_by(sentence);
            self.faults().any(|fault| fault.cause == sentence.cause && fault.is_located_by(&named))
        })
    }

    /// Returns the length of the longest period in which clients suffered between two times, and
    /// when the last such period ended.
    pub fn suffering(&self, since: f64, until: f64) -> (f64, f64) {
        let periods = bad_periods(&self.requests, self.expected_latency, (since, until));
        let longest = periods.iter().map(|(from, to)| to - from).fold(0.0, f64::max);
        (longest, periods.last().map_or(f64::NEG_INFINITY, |last| last.1))
    }
}

/// Returns the periods between two times in which writes failed or took longer than `latency`.
pub fn bad_periods(writes: &[Request], latency: f64, (since, until): Span) -> Vec<Span> {
    let writes = writes.iter().filter(|write| write.is_bad(latency));
    let writes = writes.map(|write| (write.start().max(since), write.end().min(until)));
    let mut writes: Vec<_> = writes.filter(|(start, end)| start < end).collect();
    writes.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut periods: Vec<Span> = Vec::new();
    for (start, end) in writes {
        match periods.last_mut() {
            Some((_, to)) if start <= *to + GAP => *to = to.max(end),
            _ => periods.push((start, end)),
        }
    }
    periods
}
