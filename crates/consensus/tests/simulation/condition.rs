//! Checks whether a node has a quorum and serves, and for how long.

use crate::environment::ms;
use crate::truth::Check;
use std::time::Duration;

/// A leader does not serve while a commit or a storage operation has been outstanding for longer.
pub const STALL_LIMIT: Duration = ms(3_000);

/// When a node had a quorum, since it last started.
#[derive(Default)]
pub struct QuorumHistory {
    started_at: Duration,
    /// The node had a quorum, or needed none, until this time or later.
    present_at: Duration,
    /// The node has had no quorum since this time or earlier.
    absent_since: Option<Duration>,
    /// Whether the node has a quorum, or `None` if the adapter may report either.
    has_quorum: Option<bool>,
}

impl QuorumHistory {
    pub fn starting_at(now: Duration) -> QuorumHistory {
        QuorumHistory { started_at: now, present_at: now, ..QuorumHistory::default() }
    }

    /// Records whether the node has a quorum. If it does, `confirmed_at` is the time of the oldest
    /// response that the quorum needs.
    pub fn record(&mut self, has_quorum: Option<bool>, confirmed_at: Duration, now: Duration) {
        self.has_quorum = has_quorum;
        self.absent_since = (has_quorum == Some(false)).then(|| self.absent_since.unwrap_or(now));
        if has_quorum == Some(true) {
            self.present_at = confirmed_at;
        }
    }
}

/// The state of a running node.
pub struct Condition<'a> {
    /// `None` during a joint membership change.
    pub is_member: Option<bool>,
    pub leads: bool,
    pub accepts_proposals: bool,
    pub quorum: &'a QuorumHistory,
    /// The age of the oldest log write or apply in progress.
    pub longest_operation: Duration,
    /// The same without a log write that followers can make up for.
    pub blocking_operation: Duration,
    /// When the oldest entry was appended that is not committed, or whose client the node keeps waiting.
    pub uncommitted_since: Option<Duration>,
}

impl Check<'_> {
    pub fn condition(&mut self, condition: Condition<'_>) {
        let Condition {
            is_member,
            leads,
            accepts_proposals,
            quorum,
            longest_operation,
            blocking_operation,
            uncommitted_since,
        } = condition;
        let now = self.now;
        self.equals("node_info", self.id, 1);
        if let Some(is_member) = is_member {
            self.equals("member", "", (is_member || leads && accepts_proposals).into());
        }
        let age = |since: Duration| (now - since).as_secs_f64();
        let longest = if quorum.has_quorum == Some(true) { 0.0 } else { age(quorum.present_at) };
        self.within("quorum_absent_seconds", "", quorum.absent_since.map_or(0.0, age), longest);

        let may_serve = leads
            && accepts_proposals
            && quorum.has_quorum != Some(false)
            && blocking_operation <= STALL_LIMIT;
        let must_serve = may_serve
            && longest_operation <= STALL_LIMIT
            && quorum.has_quorum == Some(true)
            && uncommitted_since.is_none_or(|since| now - since <= STALL_LIMIT);
        self.within("serving", "", must_serve.into(), may_serve.into());
        // A snapshot stands for the interval before it, unless the node restarted in between.
        let interval = (now - self.previous_at).as_nanos() as f64;
        let low = if must_serve && quorum.started_at < self.previous_at { interval } else { 0.0 };
        self.grew("serving_seconds_total", "", low, if may_serve { interval } else { 0.0 });
    }
}
