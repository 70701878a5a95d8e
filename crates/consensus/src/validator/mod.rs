//! The calls for protocols whose leader rotates.
//!
//! The loop owns all state, and sets the gauges itself, so a loop that hangs accuses nobody.
//! [`views`] keeps who was seen in the recent views, and judges each view once its late votes are
//! in. [`members`] turns those judgements into each validator's conduct. [`progress`] decides when
//! a commit is overdue, and is the only part with a collector. [`delays`] decides when the node is
//! too slow to judge the others.

mod delays;
mod members;
mod progress;
mod rounds;
mod views;

use crate::probe::{Node, Probe};
use crate::replica::requests::Requests;
use delays::{Delays, Operation};
use members::{Member, Members};
use progress::Progress;
use rounds::Rounds;
use std::fmt::Display;
use std::time::Duration;
use tachometer_catalogue::hotstuff2::{
    ByzantineBehavior, Conduct, ConsensusMetrics, ParticipationMetrics, SafetyViolation,
    ViewChange, VotePhase,
};
use tachometer_engine::adapter::giving_way;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Error, Registry, Unregister as _};
use views::Views;

/// The most blocks of one epoch that a node is assumed to commit after the next epoch has begun.
const TRAILING_COMMITS: u64 = 64;

/// Reports what one node of a BFT chain sees. `docs/consensus/bft.md` has a complete example.
///
/// ```
/// use std::time::Duration;
/// use tachometer::facade::consensus::Validator;
///
/// let mut validator = Validator::register(&tachometer::Registry::new(), "a")?;
/// validator.set_validators([("a", 30), ("b", 30), ("c", 20), ("d", 20)]);
/// validator.view_began(1, 2, Duration::from_secs(1));
/// validator.proposed(1);
/// validator.voted(1, 0);
/// validator.certified(1, [0, 1, 2]);
/// validator.committed(1);
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// A validator is identified by its position in the last [`set_validators`](Self::set_validators).
/// A quorum is over two thirds of the power. The node counts as stopped when this is dropped, which
/// pages.
///
/// Within an epoch, the calls take no lock and do not allocate, once the thread has recorded each
/// series. Ticks and the calls that begin or fail a view visit each validator.
///
/// # When a commit is overdue
///
/// A commit is overdue after 7 s, or 3 s after the view's timeout if that is later. A node has a
/// minute for its first commit, unless it sees the others wait for a quorum after view 1.
///
/// Each failed view moves the deadline to 3 s after the next view's timeout, as long as the leaders
/// of the failed views together have at most a third of the power. At most 16 views do so, and at
/// most 6 for one leader. A view in which no quorum is seen counts as four.
///
/// # What counts as a miss
///
/// This node's own vote is due in each view that it skips, and in each that had a block or a commit
/// and did not fail. Another validator's vote counts as missed only in a view whose votes came to
/// this node. A proposal counts as missed only while this node hears the others.
///
/// A vote has until the end of the next view and at least a second to arrive, but at most 96 views.
/// A missing signature in a certificate is not a miss. A vote to skip a view that fails is a miss
/// only from the third failed leader in a row, because a leader can withhold its proposal.
///
/// This node also pages in these cases:
///
/// - It is behind: it lacks more than 5 of the blocks that a visible peer had 20 s ago.
/// - It only syncs: it has committed five blocks since its last view timed out, without entering a
///   new view.
/// - It keeps restarting without a commit, or its series are gone from its scrape target.
///
/// A node that has just started has a minute for its first commit, unless it is behind or sees that
/// the others lack a quorum.
///
/// A write holds the node up if it takes over a fifth of the shortest timeout since the last
/// commit, and over 100 ms. An execution does if it takes over half of that timeout, and over
/// 250 ms. A shorter operation does not count as slow, and is not given as a cause.
pub struct Validator {
    name: String,
    node: Node,
    probe: Probe,
    consensus: ConsensusMetrics,
    participation: ParticipationMetrics,
    members: Members,
    rounds: Rounds,
    views: Views,
    progress: Progress,
    delays: Delays,
    height: Option<u64>,
    /// The height at which a new epoch restarted the views. It is kept until it is clear whether
    /// the heights restart too.
    restart_height: Option<u64>,
    /// When the first of the consecutive failed views timed out.
    failing_since: Option<Duration>,
    /// The numbers of appends and applies so far. They are passed to `node` as log indexes, which a
    /// validator does not have.
    appends: u64,
    applies: u64,
    has_logged_position: bool,
}

tachometer_engine::debug! { Validator { name, height } }

impl Validator {
    /// Registers the series of the node that is called `name` among the validators.
    ///
    /// If the process has several nodes, give each a [scope](Registry::scope) with the label
    /// `replica`. To restart a node, drop its `Validator` first, and then register another.
    ///
    /// # Errors
    /// See [`Probe::register`].
    pub fn register(registry: &Registry, name: impl Display) -> Result<Validator, Error> {
        // Use a nested scope, so that a validator has series of its own even if `registry` is the
        // scope of a group in `Groups`.
        let registry = &registry.scope::<&str, &str>([])?;
        let participation = ParticipationMetrics::register(&giving_way(registry))?;
        let consensus = ConsensusMetrics::register(&giving_way(registry))?;
        let (probe, name) = (Probe::register(registry)?.always_ticks(), name.to_string());
        probe.shared.replica.condition.name.get_or_init(|| name.clone());
        let mut validator = Validator {
            name,
            node: probe.start(0),
            probe,
            consensus,
            progress: Progress::new(registry, &participation),
            participation,
            members: Members::default(),
            rounds: Rounds::default(),
            views: Views::default(),
            delays: Delays::default(),
            height: None,
            restart_height: None,
            failing_since: None,
            appends: 0,
            applies: 0,
            has_logged_position: false,
        };
        validator.node.set_log(1..1, 0);
        validator.publish(Duration::ZERO);
        Ok(validator)
    }

    /// Reports the distinct name and the voting power of each validator, at the start and in each
    /// new epoch. Those that stay keep their records. This locks and allocates.
    ///
    /// If this node had power and now has none, it pages until it has some again, or
    /// [unregisters](Self::unregister).
    pub fn set_validators(&mut self, validators: impl IntoIterator<Item = (impl Display, u64)>) {
        let validators = validators.into_iter().map(|(name, power)| (name.to_string(), power));
        let first_view = self.views.current().map_or(0, |view| view.saturating_add(1));
        let new = |name: &str| Member::new(name, &self.consensus, &self.participation);
        let positions = self.members.replace(validators.collect(), &self.name, first_view, &new);
        self.views.begin_epoch(&positions);
        self.publish(self.progress.now());
    }

    /// Reports that this node has entered `view`, and will give up on its `leader` after `timeout`.
    ///
    /// Number the views consecutively. Once this node has committed a block, each view that it
    /// skips counts as a missed vote. A view that is not later than the last is ignored, except
    /// that an epoch's first may be lower.
    pub fn view_began(&mut self, view: u64, leader: usize, timeout: Duration) {
        if !self.views.is_new(view, &self.members) {
            return;
        }
        let (now, leader) = (self.progress.now(), self.checked(leader));
        if Some(view) < self.views.current() {
            self.restart_height = self.height;
        }
        let has_skipped = self.views.current().is_some_and(|last| view.saturating_sub(last) > 1);
        // The skipped views are not missed votes if the node has not committed yet, and so is
        // replaying its log, or if the chain was idle.
        if has_skipped && (self.height.is_none() || self.views.is_idle()) {
            self.views.clear(&mut self.members);
        }
        let failure = self.views.begin(view, leader, now, timeout, &mut self.members);
        match &failure {
            Some(failure) => {
                self.consensus.view_changes.at(failure.reason).inc();
                self.failing_since.get_or_insert(failure.at);
            }
            None if has_skipped => self.consensus.view_changes.at(ViewChange::Sync).inc(),
            None => {}
        }
        self.progress.on_view(now, timeout, failure, &mut self.members);
        self.consensus.current_view.set(view as f64);
        self.participation.own_timeout.set(self.delays.on_view(timeout).as_secs_f64());
        self.publish(now);
    }

    /// Like [`view_began`](Self::view_began), for a protocol that counts rounds from 0 within each
    /// height, as Tendermint does. Use only one of the two. [`view_of`](Self::view_of) gives the
    /// view for the other calls.
    ///
    /// A round has failed if another of its height begins. An earlier round is ignored, except that
    /// an epoch's first height may be lower.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::facade::consensus::Validator;
    ///
    /// let mut validator = Validator::register(&tachometer::Registry::new(), "a")?;
    /// validator.set_validators([("a", 1), ("b", 1), ("c", 1), ("d", 1)]);
    /// let (height, round) = (500, 0);
    /// validator.round_began(height, round, 2, Duration::from_secs(3));
    /// let view = validator.view_of(height, round);
    /// validator.prevoted(view, 0);
    /// validator.voted(view, 0);
    /// validator.committed(height);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn round_began(&mut self, height: u64, round: u64, leader: usize, timeout: Duration) {
        if let Some((last_height, last_round)) = self.rounds.current() {
            if height < last_height && self.views.is_new_epoch() {
                self.rounds.clear();
            } else if (height, round) < (last_height, last_round) {
                return;
            } else if height == last_height
                && round > last_round
                && let Some(last) = self.views.get(self.rounds.view(height, last_round))
            {
                last.failed_at.get_or_insert(self.progress.now());
            }
        }
        let view = self.rounds.enter(height, round);
        self.view_began(view, leader, timeout);
    }

    /// Returns the view of a round, if this node calls [`round_began`](Self::round_began). The
    /// round may be a recent one, or one that has not begun yet. The number has no meaning on other
    /// nodes.
    pub fn view_of(&self, height: u64, round: u64) -> u64 {
        self.rounds.view(height, round)
    }

    /// Reports that `view` has timed out here, or was abandoned. A view may time out repeatedly.
    pub fn view_failed(&mut self, view: u64) {
        let now = self.progress.now();
        self.consensus.liveness_timeouts.inc();
        if let Some(view) = self.views.get(view) {
            view.failed_at.get_or_insert(now);
        }
        self.publish(now);
    }

    /// Reports that this node has sent or received the proposal of `view`.
    pub fn proposed(&mut self, view: u64) {
        let Some(view) = self.views.get(view).filter(|view| !view.has_proposal) else { return };
        (view.has_proposal, view.is_late) = (true, view.failed_at.is_some());
        let elapsed = |since| self.progress.now().saturating_sub(since);
        if view.leader.is_some() && view.leader == self.members.own {
            self.consensus.blocks_proposed.inc();
            self.consensus.block_proposal_duration.record_duration(elapsed(view.began_at));
        }
        if let Some(since) = self.failing_since.take() {
            self.consensus.view_change_duration.record_duration(elapsed(since));
        }
    }

    /// Reports a final vote for the block of `view`, such as a precommit, that this node has sent
    /// or received. It fulfils the validator's duty, so report earlier phases with
    /// [`prevoted`](Self::prevoted).
    ///
    /// Always report this node's own votes. Report those of others only if that includes the ones
    /// that arrive after the quorum, or else the slowest validators seem absent.
    pub fn voted(&mut self, view: u64, validator: usize) {
        let Some(validator) = self.checked(validator) else { return };
        self.members.all[validator].voted |= self.views.bit(view);
        self.count_vote(validator);
    }

    /// Like [`voted`](Self::voted), for a phase before the last, such as a prevote. It shows who is
    /// left in a halt. A validator that casts only these misses its votes.
    pub fn prevoted(&mut self, view: u64, validator: usize) {
        let Some(validator) = self.checked(validator) else { return };
        self.members.all[validator].prevoted |= self.views.bit(view);
        self.count_vote(validator);
    }

    /// Reports a vote to give up on `view`, such as a timeout, nullify or nil vote, that this node
    /// has sent or received. These show who is left in a halt. Report them only if they are sent to
    /// all validators.
    pub fn voted_to_skip(&mut self, view: u64, validator: usize) {
        if let Some(validator) = self.checked(validator) {
            self.members.all[validator].skipped |= self.views.bit(view);
        }
    }

    /// Reports a certificate of the final votes for the block of `view`, with those of its
    /// `signers` that are known. They have voted, and nothing follows about the others.
    pub fn certified(&mut self, view: u64, signers: impl IntoIterator<Item = usize>) {
        let bit = self.views.bit(view);
        for signer in signers {
            if let Some(signer) = self.checked(signer) {
                self.members.all[signer].signed |= bit;
            }
        }
        if self.views.certify(view) {
            self.consensus.quorum_certificates.inc();
        }
    }

    /// Reports that this node has committed one block. A `height` that has not risen is ignored,
    /// unless an epoch has just restarted both the views and the heights.
    pub fn committed(&mut self, height: u64) {
        // A view has at most one block. So a height that exceeds the view number cannot be from a
        // restarted epoch, and is a trailing commit of the former one.
        let may_be_new = self.views.current().is_some_and(|view| height <= view.saturating_add(1));
        let restarts = Some(height) < self.restart_height && may_be_new;
        self.restart_height.take_if(|it| restarts || height.saturating_sub(*it) > TRAILING_COMMITS);
        if Some(height) > self.height || restarts {
            self.height = Some(height);
            self.views.on_commit();
            self.consensus.committed_height.set(height as f64);
            self.consensus.blocks_committed.inc();
            self.delays.on_commit();
            self.progress.on_commit(self.views.current().is_some(), &mut self.members);
        }
    }

    /// Reports that a validator's own messages prove a violation of the protocol.
    pub fn misbehaved(&mut self, validator: usize, kind: ByzantineBehavior) {
        if let Some(validator) = self.checked(validator) {
            self.members.all[validator].on_misbehavior(kind, self.progress.now());
        }
    }

    /// Reports proof that safety was violated.
    pub fn safety_violated(&mut self, kind: SafetyViolation) {
        self.consensus.safety_violations.at(kind).inc();
    }

    /// Reports that the loop runs. Call it at least once a second, also while no view ends. After
    /// the first tick, a loop without one for 3 s is stuck.
    pub fn tick(&mut self) {
        self.node.show_tick();
        self.publish(self.progress.now());
    }

    /// Reports that the chain has nothing to commit. No block is due until the next view begins,
    /// and the loop may stop ticking.
    pub fn idle(&mut self) {
        self.node.idle();
        self.views.on_idle();
        self.progress.on_idle();
    }

    /// Reports that the node begins a durable write, such as that of its vote or of a block.
    pub fn append_began(&mut self) {
        self.delays.begin(Operation::Write, self.progress.now());
        self.appends += 1;
        self.node.append_began(self.appends..self.appends + 1, 0);
    }

    /// Reports that all writes so far are durable.
    pub fn append_ended(&mut self) {
        self.delays.end(Operation::Write, self.progress.now());
        self.node.append_ended();
    }

    /// Reports that the node begins to execute a block.
    pub fn apply_began(&mut self) {
        self.delays.begin(Operation::Execution, self.progress.now());
        self.applies += 1;
        self.node.apply_began(self.applies..self.applies + 1);
    }

    /// Reports that all blocks so far are executed.
    pub fn apply_ended(&mut self) {
        self.delays.end(Operation::Execution, self.progress.now());
        self.node.apply_ended(self.applies);
    }

    /// Returns a handle that reports how the application answers its clients.
    pub fn requests(&self) -> Requests {
        self.probe.requests()
    }

    /// Ends the node's series, so that it leaves its process without an alert.
    ///
    /// To go on following the chain after leaving the set of validators, register anew.
    pub fn unregister(self) {
        self.probe.unregister();
        self.consensus.unregister();
        self.participation.unregister();
    }

    fn count_vote(&self, validator: usize) {
        if Some(validator) == self.members.own {
            self.consensus.votes_sent.at(VotePhase::Generic).inc();
        } else {
            self.members.all[validator].votes_received.inc();
        }
    }

    /// Returns `position` if a validator has it. The first wrong one is logged.
    fn checked(&mut self, position: usize) -> Option<usize> {
        let count = self.members.all.len();
        if position >= count && !std::mem::replace(&mut self.has_logged_position, true) {
            let message = format!(
                "validator {} ignores calls about position {position}, because it knows {count} \
                 validators; call set_validators first, and count from 0",
                self.name
            );
            log_message(Level::Warn, message);
        }
        (position < count).then_some(position)
    }

    fn publish(&mut self, now: Duration) {
        self.members.is_held_up = self.delays.is_held_up(now);
        self.views.judge_due(now, &mut self.members);
        let responders = self.views.overdue_responders(now, &self.members);
        // A node that has just started has a minute for its first commit. End that early if the
        // others are seen to wait for a quorum. View 1 does not count, because the validators of a
        // new chain wait for each other in it.
        if self.views.current() > Some(1)
            && responders.is_some_and(|it| it.is_of_skips && it.lacks_quorum(&self.members))
        {
            self.progress.on_quorum_missing();
        }
        let heard = match responders {
            Some(responders) => responders.share(&self.members),
            None if self.members.is_held_up => None,
            None => self.views.last_heard,
        };
        self.participation.heard_power.set(heard.unwrap_or(f64::NAN));
        self.members.publish(now, responders, &self.participation);
    }
}

impl Drop for Validator {
    fn drop(&mut self) {
        let ParticipationMetrics { commit_age, stalled, spare_power, heard_power, .. } =
            &self.participation;
        for gauge in [commit_age, stalled, spare_power, heard_power] {
            gauge.set(f64::NAN);
        }
        self.participation.own_state.set(Conduct::Stopped.value());
    }
}
