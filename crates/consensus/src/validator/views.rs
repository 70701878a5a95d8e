//! The recent views, and who has missed a duty in each.
//!
//! Absence counts only where this node could have seen the validator:
//!
//! - A missing vote counts if the votes of that view came to this node: those of a quorum, or of
//!   over a third of the power in a view that failed. So no setting has to say where votes go.
//! - A missing proposal counts if its view failed while this node was in touch with the chain.
//! - Neither counts against another validator while this node is [held up](super::delays).

use super::members::{Members, Responders, ViewSet};
use std::cmp::Ordering;
use std::time::Duration;
use tachometer_catalogue::hotstuff2::ViewChange;

/// The number of views that are kept, and how many of those may precede the current one. The rest
/// are for messages that arrive early.
const KEPT: u64 = ViewSet::BITS as u64;
const KEPT_PAST: u64 = KEPT * 3 / 4;
/// How long a vote may take after its view has ended or failed.
const LATENESS: Duration = Duration::from_secs(1);

/// A validator that votes to skip a failed view has not missed its vote, as long as no more than
/// this many leaders in a row have failed. Their proposals may have reached only some validators.
const WITHHOLDING_LEADERS: u32 = 2;

#[derive(Clone, Copy, Default)]
pub(super) struct View {
    pub leader: Option<usize>,
    pub has_proposal: bool,
    pub began_at: Duration,
    pub failed_at: Option<Duration>,
    /// When this node left the view. It is `None` unless the node has both entered and left it.
    ended_at: Option<Duration>,
    is_certified: bool,
    /// Whether this node has committed a block while it was in this view.
    has_commit: bool,
    /// Whether the chain has gone idle in it, so that it cannot fail.
    is_idle: bool,
    /// Whether its proposal came after its timeout.
    pub is_late: bool,
}

/// A view that has ended without a certificate.
pub(super) struct Failure {
    pub at: Duration,
    pub reason: ViewChange,
    /// The validator whose absence would explain the failure. That is the view's leader, or if
    /// there was a proposal, the next leader, who collects the votes.
    pub suspect: Option<usize>,
    /// Whether a quorum was seen to take part.
    pub has_quorum: bool,
}

pub(super) struct Views {
    ring: Box<[View]>,
    /// The oldest view for which it has not yet been decided who missed a vote or a proposal.
    first: u64,
    current: Option<u64>,
    timeout: Duration,
    is_new_epoch: bool,
    last_certified: Option<u64>,
    /// Whether a view has succeeded since this node last led one.
    have_others_succeeded: bool,
    /// The number of leaders in a row whose views have all failed, and the last of those leaders.
    failed_leaders: (u32, Option<usize>),
    /// The share of the power that was heard in the previous view, if that failed.
    pub last_heard: Option<f64>,
}

impl Default for Views {
    fn default() -> Views {
        Views {
            ring: vec![View::default(); KEPT as usize].into(),
            first: 0,
            current: None,
            timeout: Duration::ZERO,
            is_new_epoch: false,
            last_certified: None,
            have_others_succeeded: false,
            failed_leaders: (0, None),
            last_heard: None,
        }
    }
}

fn slot(view: u64) -> usize {
    (view % KEPT) as usize
}

impl Views {
    pub fn current(&self) -> Option<u64> {
        self.current
    }

    /// Whether `view` has yet to be entered. The current view counts too if the chain went idle in
    /// it without a block, because an idle chain can resume in the same view.
    pub fn is_new(&self, view: u64, members: &Members) -> bool {
        match Some(view).cmp(&self.current) {
            Ordering::Greater => true,
            Ordering::Equal => self.is_idle() && !self.has_block(view, members),
            Ordering::Less => self.is_new_epoch,
        }
    }

    /// Whether the validators were set since the last view began.
    pub fn is_new_epoch(&self) -> bool {
        self.is_new_epoch
    }

    pub fn is_idle(&self) -> bool {
        self.current.is_some_and(|view| self.ring[slot(view)].is_idle)
    }

    pub fn on_idle(&mut self) {
        if let Some(view) = self.current {
            (self.ring[slot(view)].is_idle, self.last_heard) = (true, None);
        }
    }

    pub fn on_commit(&mut self) {
        if let Some(view) = self.current {
            self.ring[slot(view)].has_commit = true;
        }
    }

    /// Returns the bit of `view` in a [`ViewSet`], or 0 if that view is not kept.
    pub fn bit(&self, view: u64) -> ViewSet {
        ViewSet::from(view.checked_sub(self.first).is_some_and(|ahead| ahead < KEPT)) << slot(view)
    }

    pub fn get(&mut self, view: u64) -> Option<&mut View> {
        (self.bit(view) != 0).then(|| &mut self.ring[slot(view)])
    }

    /// Takes note of a certificate, and returns whether it is the highest so far.
    pub fn certify(&mut self, view: u64) -> bool {
        if let Some(view) = self.get(view) {
            view.is_certified = true;
        }
        let is_highest = Some(view) > self.last_certified;
        self.last_certified = self.last_certified.max(Some(view));
        is_highest
    }

    /// Starts an epoch, and renumbers the leaders of the kept views. `positions` has the new
    /// position of each former validator.
    pub fn begin_epoch(&mut self, positions: &[Option<usize>]) {
        self.is_new_epoch = true;
        for view in &mut self.ring {
            view.leader = view.leader.and_then(|leader| positions[leader]);
        }
    }

    /// Forgets all views, without counting any vote or proposal in them as missed.
    pub fn clear(&mut self, members: &mut Members) {
        self.ring.fill(View::default());
        (self.current, self.last_certified, self.last_heard) = (None, None, None);
        for member in &mut members.all {
            member.forget(ViewSet::MAX);
            member.first_view = 0;
        }
    }

    /// Enters a [new](Self::is_new) view, and returns the failure of the last one.
    pub fn begin(
        &mut self,
        view: u64,
        leader: Option<usize>,
        now: Duration,
        timeout: Duration,
        members: &mut Members,
    ) -> Option<Failure> {
        let mut failure = None;
        if let Some(last) = self.current.filter(|last| *last < view) {
            failure = self.end(last, leader, now, members);
            self.judge_before(view.saturating_sub(KEPT_PAST), members);
        } else if self.current == Some(view) {
            self.ring[slot(view)] = View::default();
        } else {
            self.clear(members);
            self.first = view;
        }
        (self.current, self.timeout, self.is_new_epoch) = (Some(view), timeout, false);
        let entered = &mut self.ring[slot(view)];
        (entered.leader, entered.began_at) = (leader, now);
        failure
    }

    fn end(
        &mut self,
        view: u64,
        next_leader: Option<usize>,
        now: Duration,
        members: &Members,
    ) -> Option<Failure> {
        (self.ring[slot(view)].ended_at, self.last_heard) = (Some(now), None);
        if !self.has_failed(view, members) {
            return None;
        }
        let (View { leader, failed_at, .. }, bit) = (self.ring[slot(view)], self.bit(view));
        self.last_heard = Responders::new(bit, members).share(members);
        Some(Failure {
            at: failed_at.unwrap_or(now),
            reason: if failed_at.is_some() { ViewChange::Timeout } else { ViewChange::NewLeader },
            suspect: if self.has_block(view, members) { next_leader } else { leader },
            has_quorum: members.power(|it| (it.supported() | it.skipped) & bit != 0).is_quorum(),
        })
    }

    fn has_failed(&self, view: u64, members: &Members) -> bool {
        let (View { failed_at, is_certified, is_idle, .. }, bit) =
            (self.ring[slot(view)], self.bit(view));
        !(is_certified || is_idle)
            && (failed_at.is_some() || members.power(|it| it.skipped & bit != 0).exceeds_third())
    }

    fn has_block(&self, view: u64, members: &Members) -> bool {
        let (View { has_proposal, is_certified, .. }, bit) =
            (self.ring[slot(view)], self.bit(view));
        has_proposal || is_certified || members.all.iter().any(|it| it.supported() & bit != 0)
    }

    fn has_succeeded(&self, view: u64, members: &Members) -> bool {
        self.has_block(view, members) && !self.has_failed(view, members)
    }

    /// Returns who has answered in the current view, once all answers should be in.
    pub fn overdue_responders(&self, now: Duration, members: &Members) -> Option<Responders> {
        if self.is_idle() || members.is_held_up {
            return None;
        }
        let current = self.current?;
        let View { began_at, failed_at, is_certified, .. } = self.ring[slot(current)];
        let due = failed_at.unwrap_or(began_at.saturating_add(self.timeout));
        // Validators need not answer once there is a certificate, unless the view fails all the
        // same.
        let needs_answers = failed_at.is_some() || !is_certified;
        (now.saturating_sub(due) >= LATENESS && needs_answers)
            .then(|| Responders::new(self.bit(current), members))
    }

    /// Counts the missed votes and proposals of each view that is over: its late votes have had
    /// time to arrive, and the view after it has ended too.
    pub fn judge_due(&mut self, now: Duration, members: &mut Members) {
        while Some(self.first.saturating_add(1)) < self.current
            && self.ring[slot(self.first)].ended_at.is_none_or(|at| at + LATENESS <= now)
        {
            self.judge_first(members);
        }
    }

    fn judge_before(&mut self, end: u64, members: &mut Members) {
        for _ in 0..end.saturating_sub(self.first).min(KEPT) {
            self.judge_first(members);
        }
        if self.first < end {
            if let Some(own) = members.own {
                members.all[own].on_missed_votes(end - self.first);
            }
            self.first = end;
        }
    }

    fn judge_first(&mut self, members: &mut Members) {
        let (view, bit) = (self.first, self.bit(self.first));
        let was_entered = self.ring[slot(view)].ended_at.is_some();
        let has_failed = self.has_failed(view, members);
        let votes = members.heard(|it| it.voted & bit != 0);
        let answers = members.heard(|it| (it.supported() | it.skipped) & bit != 0);
        let has_votes = if has_failed { votes.exceeds_third() } else { votes.is_quorum() };
        // Missing answers count only if there was no quorum. Once a quorum has voted to skip, the
        // others need not send their votes.
        let lacks_answers = has_failed && answers.exceeds_third() && !answers.is_quorum();
        // A commit during the view suggests that it had a block, unless the view failed or was
        // idle. The commit may then be that of an earlier block.
        let View { has_commit, is_idle, .. } = self.ring[slot(view)];
        let had_block = self.has_block(view, members) || (has_commit && !is_idle);
        let is_own_due = !has_failed && (had_block || !was_entered);
        // Count the failed leaders in a row. A vote to skip is right if a leader withholds its
        // proposal, but it is unlikely that many in a row do.
        let ((count, last), leader) = (self.failed_leaders, self.ring[slot(view)].leader);
        self.failed_leaders = if has_failed {
            (count.saturating_add((leader != last).into()), leader)
        } else {
            (0, None)
        };
        let may_skip = has_failed && self.failed_leaders.0 <= WITHHOLDING_LEADERS;
        let has_support = !members.heard(|it| it.supported() & bit != 0).is_zero();
        self.judge_leader(view, answers.exceeds_third(), has_support, members);

        for (position, member) in members.all.iter_mut().enumerate() {
            // Decide whether this validator owed a vote. If too few final votes came to this node,
            // only a validator that gave no answer at all has missed one.
            let is_due = if member.skipped & bit == 0 {
                has_votes || (lacks_answers && member.prevoted & bit == 0)
            } else {
                has_votes && !may_skip
            };
            // This node always sees its own votes, even in a view that it skipped or while it is
            // held up.
            let is_missed = if Some(position) == members.own {
                was_entered && is_due || is_own_due
            } else {
                was_entered && is_due && !members.is_held_up
            };
            if (member.voted | member.signed) & bit != 0 {
                member.on_vote();
            } else if is_missed && member.has_duty_in(view) {
                member.on_missed_votes(1);
            }
            member.forget(bit);
        }
        self.ring[slot(view)] = View::default();
        self.first += 1;
    }

    fn judge_leader(
        &mut self,
        view: u64,
        is_in_touch: bool,
        has_support: bool,
        members: &mut Members,
    ) {
        let Some(leader) = self.ring[slot(view)].leader else { return };
        let (is_own, has_failed) = (Some(leader) == members.own, self.has_failed(view, members));
        let has_block = self.has_block(view, members);
        // This node always sees its own proposal, so `has_block` does not show that it arrived. It
        // counts as lost if nobody else voted for it, although other views succeed and the next
        // leader is present.
        let is_lost = is_own
            && !has_support
            && self.have_others_succeeded
            && self.ring[slot(view + 1)].leader != Some(leader)
            && self.has_block(view + 1, members);
        let is_in_touch = is_in_touch || self.has_succeeded(view + 1, members);
        // A proposal after this node's timeout is the leader's fault only if others have given up
        // too.
        let is_late = self.ring[slot(view)].is_late
            && members.heard(|it| it.skipped & self.bit(view) != 0).exceeds_third();
        let lacks_timely_proposal = !has_block || is_lost || is_late;
        // Blame the leader only if this node was in touch with the chain. A node that is cut off
        // sees no proposal either.
        if has_failed && is_in_touch && lacks_timely_proposal {
            if is_own || !members.is_held_up {
                members.all[leader].on_missed_proposal();
            }
        } else if has_block && !(is_own && has_failed) {
            members.all[leader].on_proposal();
        }
        self.have_others_succeeded = !is_own && (self.have_others_succeeded || !has_failed);
    }
}
