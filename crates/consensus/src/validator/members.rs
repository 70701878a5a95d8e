//! The validators of an epoch, and the conduct that follows from the duties that each has missed.

use std::collections::HashMap;
use std::time::Duration;
use tachometer_catalogue::hotstuff2::{
    ByzantineBehavior, Conduct, ConsensusMetrics, ParticipationMetrics,
};
use tachometer_engine::{Counter, Gauge, LabelEnum};

/// A validator counts as not voting once it has missed this many votes in a row.
const VOTES_IN_A_ROW: u32 = 3;
/// A validator counts as missing many votes once it has missed this many of its last 32.
const MANY_VOTES: u32 = 10;
const PROPOSALS_IN_A_ROW: u32 = 2;
/// A failed view extends the deadline for the next commit if its leader may just be absent. Between
/// two commits, at most this many views do so for one leader.
pub(super) const EXCUSES_PER_LEADER: u32 = 6;
const MISBEHAVIOR_MEMORY: Duration = Duration::from_secs(300);

/// A set of recent views, with one bit for each view that is still remembered.
pub(super) type ViewSet = u128;

pub(super) struct Member {
    name: String,
    power: u64,
    /// The first view in which the validator has duties.
    pub first_view: u64,
    /// The views in which the validator has cast its final vote for the block, has signed a
    /// certificate, and has voted to skip the view.
    pub voted: ViewSet,
    pub signed: ViewSet,
    pub skipped: ViewSet,
    /// The views in which it voted in an earlier phase. Such a vote shows that it is present, but
    /// does not fulfil its duty.
    pub prevoted: ViewSet,
    /// The number of failed views that the validator's absence would explain. It is reset once
    /// enough views have succeeded in a row for a commit.
    pub excuses: u32,
    /// Whether the validator is this node, and only syncs: it commits blocks without entering their
    /// views.
    pub only_follows: bool,
    /// One bit for each of its last votes, set if the vote was missed, with the newest in the
    /// lowest bit. A run of misses sets at most [`VOTES_IN_A_ROW`] bits, so that the validator is
    /// cleared by its first vote after an outage.
    recent_misses: u32,
    /// The proposals that the validator has missed since it last proposed. `silent_streak` counts
    /// those since it last voted.
    proposal_streak: u32,
    silent_streak: u32,
    misbehaves_until: Duration,
    pub votes_received: Counter,
    missed_votes: Counter,
    missed_proposals: Counter,
    behaviors: Box<[Counter]>,
    share: Gauge,
    state: Gauge,
}

impl Member {
    pub fn new(
        name: &str,
        consensus: &ConsensusMetrics,
        participation: &ParticipationMetrics,
    ) -> Member {
        let kinds = ByzantineBehavior::VALUES.iter();
        Member {
            name: name.to_owned(),
            power: 0,
            first_view: 0,
            voted: 0,
            signed: 0,
            skipped: 0,
            prevoted: 0,
            excuses: 0,
            only_follows: false,
            recent_misses: 0,
            proposal_streak: 0,
            silent_streak: 0,
            misbehaves_until: Duration::ZERO,
            votes_received: consensus.votes_received.member(["generic", name]),
            missed_votes: participation.missed_votes.member([name]),
            missed_proposals: participation.missed_proposals.member([name]),
            behaviors: kinds
                .map(|kind| consensus.byzantine_behaviors.member([kind, name]))
                .collect(),
            share: participation.power.member([name]),
            state: participation.state.member([name]),
        }
    }

    /// Sets the validator's power. If it had none, its earlier misses are forgotten, and its duties
    /// begin in `first_view`.
    fn set_power(&mut self, power: u64, first_view: u64) {
        if std::mem::replace(&mut self.power, power) == 0 {
            self.first_view = first_view;
            (self.recent_misses, self.proposal_streak, self.silent_streak) = (0, 0, 0);
        }
    }

    fn misses_proposals(&self) -> bool {
        self.proposal_streak >= PROPOSALS_IN_A_ROW
    }

    fn is_absent(&self) -> bool {
        self.only_follows || self.recent_misses.trailing_ones() >= VOTES_IN_A_ROW
    }

    pub fn has_duty_in(&self, view: u64) -> bool {
        self.power > 0 && view >= self.first_view
    }

    pub fn on_vote(&mut self) {
        // When an absent validator votes again, forget its missed proposals. It should not have to
        // wait for its next turn as the leader to be cleared.
        if self.is_absent() || self.silent_streak >= PROPOSALS_IN_A_ROW {
            self.proposal_streak = 0;
        }
        self.silent_streak = 0;
        self.recent_misses <<= 1;
    }

    pub fn on_missed_votes(&mut self, count: u64) {
        self.missed_votes.add(count);
        for _ in 0..count.min((VOTES_IN_A_ROW - self.recent_misses.trailing_ones()).into()) {
            self.recent_misses = self.recent_misses << 1 | 1;
        }
    }

    pub fn on_proposal(&mut self) {
        (self.proposal_streak, self.silent_streak) = (0, 0);
    }

    pub fn on_missed_proposal(&mut self) {
        self.missed_proposals.inc();
        self.proposal_streak = self.proposal_streak.saturating_add(1);
        self.silent_streak = self.silent_streak.saturating_add(1);
    }

    pub fn on_misbehavior(&mut self, kind: ByzantineBehavior, now: Duration) {
        self.behaviors[kind.index()].inc();
        self.misbehaves_until = now + MISBEHAVIOR_MEMORY;
    }

    /// Returns the views in which it has voted for the block, in any phase.
    pub fn supported(&self) -> ViewSet {
        self.voted | self.prevoted
    }

    pub fn forget(&mut self, views: ViewSet) {
        for set in [&mut self.voted, &mut self.signed, &mut self.skipped, &mut self.prevoted] {
            *set &= !views;
        }
    }

    fn conduct(&self, is_absent: bool, may_block: bool, now: Duration) -> Conduct {
        let misses_proposals = self.misses_proposals();
        match () {
            _ if self.power == 0 => Conduct::Active,
            _ if may_block && misses_proposals && self.excuses > EXCUSES_PER_LEADER => {
                Conduct::BlocksCommits
            }
            _ if is_absent => Conduct::DoesNotVote,
            _ if self.recent_misses.count_ones() >= MANY_VOTES => Conduct::MissesVotes,
            _ if misses_proposals => Conduct::MissesProposals,
            _ if now < self.misbehaves_until => Conduct::Misbehaves,
            _ => Conduct::Active,
        }
    }
}

/// A part of the voting power.
#[derive(Clone, Copy)]
pub(super) struct Power {
    part: u128,
    total: u128,
}

impl Power {
    pub fn is_zero(self) -> bool {
        self.part == 0
    }

    /// Whether this is over a third of the power, which is more than the faulty validators may
    /// have.
    pub fn exceeds_third(self) -> bool {
        3 * self.part > self.total
    }

    pub fn is_quorum(self) -> bool {
        3 * self.part > 2 * self.total
    }

    fn share(self) -> f64 {
        self.part as f64 / self.total as f64
    }
}

/// Selects the validators that have voted in a view that has failed or is overdue.
#[derive(Clone, Copy)]
pub(super) struct Responders {
    view: ViewSet,
    /// Whether only votes to skip the view count as answers. Those are sent to all validators, so a
    /// missing one is meaningful. Otherwise any vote counts.
    pub is_of_skips: bool,
}

impl Responders {
    pub fn new(view: ViewSet, members: &Members) -> Responders {
        let is_of_skips = match members.own {
            Some(own) => members.all[own].skipped & view != 0,
            None => members.heard(|it| it.skipped & view != 0).exceeds_third(),
        };
        Responders { view, is_of_skips }
    }

    fn has(self, member: &Member) -> bool {
        (member.skipped | if self.is_of_skips { 0 } else { member.supported() }) & self.view != 0
    }

    /// Whether over a third of the power has answered, so that this node is not cut off, but less
    /// than a quorum, so that the chain cannot go on.
    pub fn lacks_quorum(self, members: &Members) -> bool {
        let heard = members.heard(|it| self.has(it));
        heard.exceeds_third() && !heard.is_quorum()
    }

    /// Returns the share of the power that has answered, or `None` if the answers may have been
    /// sent to another node.
    pub fn share(self, members: &Members) -> Option<f64> {
        let heard = members.heard(|it| self.has(it));
        (self.is_of_skips || heard.exceeds_third()).then(|| heard.share())
    }
}

#[derive(Default)]
pub(super) struct Members {
    pub all: Vec<Member>,
    /// The position of this node, if it is a validator.
    pub own: Option<usize>,
    /// Whether this node is too slow to tell who else is absent.
    pub is_held_up: bool,
    /// Whether this node has ever had voting power.
    had_power: bool,
    total: u128,
}

impl Members {
    /// Replaces the validators, and returns the new position of each former one.
    pub fn replace(
        &mut self,
        validators: Vec<(String, u64)>,
        own_name: &str,
        first_view: u64,
        new: &dyn Fn(&str) -> Member,
    ) -> Vec<Option<usize>> {
        let mut positions = vec![None; self.all.len()];
        let former = self.all.drain(..).enumerate();
        let mut former: HashMap<_, _> = former.map(|it| (it.1.name.clone(), it)).collect();
        self.total = validators.iter().map(|(_, power)| u128::from(*power)).sum();
        self.own = validators.iter().position(|(name, _)| name == own_name);
        for (name, power) in validators {
            let kept = former.remove(&name).map(|(position, member)| {
                positions[position] = Some(self.all.len());
                member
            });
            let mut member = kept.unwrap_or_else(|| new(&name));
            member.set_power(power, first_view);
            member.share.set(power as f64 / self.total as f64);
            self.all.push(member);
        }
        self.had_power |= self.own_with_power().is_some();
        positions
    }

    /// Returns this node, if it has voting power.
    fn own_with_power(&self) -> Option<&Member> {
        self.own.map(|own| &self.all[own]).filter(|own| own.power > 0)
    }

    pub fn set_only_follows(&mut self, only_follows: bool) {
        if let Some(own) = self.own {
            self.all[own].only_follows = only_follows;
        }
    }

    pub fn power(&self, is_counted: impl Fn(&Member) -> bool) -> Power {
        let counted = self.all.iter().filter(|it| is_counted(it));
        Power { part: counted.map(|it| u128::from(it.power)).sum(), total: self.total }
    }

    /// Returns the voting power of the validators for which `is_heard` holds, or zero if that is
    /// only this node itself.
    pub fn heard(&self, is_heard: impl Fn(&Member) -> bool) -> Power {
        let own = self.own.map(|own| &self.all[own]).filter(|own| is_heard(own));
        let power = self.power(&is_heard);
        let is_alone = own.is_some_and(|own| power.part == u128::from(own.power));
        if is_alone { Power { part: 0, ..power } } else { power }
    }

    /// Sets the gauges. If the current view is overdue, its `responders` decide who is absent,
    /// instead of the earlier views.
    pub fn publish(
        &self,
        now: Duration,
        responders: Option<Responders>,
        metrics: &ParticipationMetrics,
    ) {
        // If the view lacks a quorum, first try blaming only the validators that sent no vote at
        // all. One that has voted for the block may not vote to skip, because it is still waiting
        // for that block.
        let any_votes = responders
            .filter(|it| it.lacks_quorum(self))
            .map(|it| Responders { is_of_skips: false, ..it });
        let responders = any_votes.into_iter().chain(responders).find(|it| it.lacks_quorum(self));
        // Blame a halt on absent leaders only if they explain over two thirds of the failed views.
        // So each failure of a leader that is present counts twice against them.
        let blame =
            |it: &Member| i64::from(it.excuses) * if it.misses_proposals() { 1 } else { -2 };
        let may_block = self.all.iter().map(blame).sum::<i64>() > 0;
        let is_absent =
            |it: &Member| responders.map_or(it.is_absent(), |responders| !responders.has(it));
        let conduct = |it: &Member| it.conduct(is_absent(it), may_block, now);
        self.all.iter().for_each(|it| it.state.set(conduct(it).value()));
        let (own, own_power) = match self.own_with_power() {
            Some(own) => (conduct(own), own.power as f64 / self.total as f64),
            // A node that has lost its power keeps paging. A chain jails a validator for its
            // misses, and that does not mend their cause.
            None if self.had_power => (Conduct::DoesNotVote, 0.0),
            None => (Conduct::Outside, 0.0),
        };
        metrics.own_state.set(own.value());
        metrics.own_power.set(own_power);
        // Also count a validator as absent if it misses its proposals and no vote of it is seen. If
        // it is the leader before this node, this node collects no votes, and only the proposals
        // show its absence.
        let is_unheard =
            |it: &Member| responders.is_none() && it.silent_streak >= PROPOSALS_IN_A_ROW;
        metrics
            .spare_power
            .set(self.power(|it| !is_absent(it) && !is_unheard(it)).share() - 2.0 / 3.0);
    }
}
