//! What happened in a run, and what was said about it. All times are in seconds.

use crate::fault::{Answer, Truth};
use crate::operator::{Alert, Diagnosis, Row, View};

/// Bad writes that are at most this far apart belong to one period of suffering.
const GAP: f64 = 1.5;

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
    /// How much longer than usual a routine operation is watched.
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

#[derive(Clone, Debug)]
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
    pub pace: Pace,
    pub nodes: Vec<Identity>,
    /// When the first fault or the routine operation began.
    pub began: f64,
    /// When the drill began to heal the faults.
    pub ended: Option<f64>,
    pub truths: Vec<Truth>,
    /// When the drill's actions left no quorum.
    pub quorum_lost: Option<f64>,
    /// The start and end of each write that failed or was slow.
    pub bad_writes: Vec<(f64, f64)>,
    /// When each node began to accept writes.
    pub leaders: Vec<(f64, usize)>,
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

    pub fn leaders_since(&self, since: f64) -> Vec<usize> {
        self.leaders.iter().filter(|(at, _)| *at >= since).map(|(_, node)| *node).collect()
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
