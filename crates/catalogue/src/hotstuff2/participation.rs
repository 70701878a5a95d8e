//! Whether the chain commits, and which validators take part. `facade::consensus::Validator` judges
//! both in views, so these alerts suit any block time.

use super::limits::{BEHIND_BLOCKS, BEHIND_WINDOW};
use super::{ConsensusMetrics, MAX_VALIDATORS};
use crate::labels::CLUSTER_LABELS;
use crate::served::node_labels;
use std::time::Duration;
use tachometer_engine::Combine::{Max, Min};
use tachometer_engine::declare::{Alert, Severity};
use tachometer_engine::{Counter, FamilyOf, Gauge, Unit, bundle};

/// The values of `hotstuff_validator_state` and `hotstuff_own_state`. If several apply, the highest
/// is reported.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Conduct {
    Outside = -1,
    #[default]
    Active,
    Misbehaves,
    MissesProposals,
    MissesVotes,
    DoesNotVote,
    BlocksCommits,
    Stopped,
}

const STATES: &[(f64, &str)] = &[
    (-1.0, "not a validator"),
    (0.0, "active"),
    (1.0, "misbehaves"),
    (2.0, "misses its proposals"),
    (3.0, "misses many votes"),
    (4.0, "does not vote"),
    (5.0, "blocks commits"),
    (6.0, "stopped"),
];

impl Conduct {
    pub fn value(self) -> f64 {
        f64::from(self as i8)
    }

    pub fn of(value: f64) -> Conduct {
        use Conduct::*;
        let all = [
            Outside,
            Misbehaves,
            MissesProposals,
            MissesVotes,
            DoesNotVote,
            BlocksCommits,
            Stopped,
        ];
        all.into_iter().find(|it| it.value() == value).unwrap_or(Active)
    }

    pub fn text(self) -> &'static str {
        STATES[(self as i8 + 1) as usize].1
    }
}

/// Returns PromQL for the nodes whose commits are overdue. With the `operator` `and`, it selects
/// them if another node of their chain still commits. With `unless`, it selects them if none does.
fn stalled(operator: &str) -> String {
    format!(
        "hotstuff_stalled_seconds > 0 {operator} ignoring ({}) \
         (hotstuff_stalled_seconds == 0 unless hotstuff_own_state == {})",
        node_labels(),
        Conduct::Stopped.value(),
    )
}

/// The recorded series with the number of blocks by which a validator is [`behind`] its peers.
const BEHIND: &str = "hotstuff:blocks_behind:count";

/// Selects the validators that are behind a visible peer. It compares the peer's lowest height in
/// the window with the validator's highest, so that heights which restart with an epoch do not
/// count.
fn behind() -> String {
    let (height, nodes) = ("hotstuff_committed_height", node_labels());
    format!(
        "max without ({nodes}) (min_over_time({height}[{BEHIND_WINDOW}]) and {height} offset {BEHIND_WINDOW} \
         and hotstuff_own_state < {}) - ignoring ({nodes}) group_right () \
         (max_over_time({height}[{BEHIND_WINDOW}]) > 0) > {BEHIND_BLOCKS} and hotstuff_own_state >= 0",
        Conduct::Stopped.value(),
    )
}

/// Selects the scrape targets that once had a validator of a running chain, and no longer export
/// one. It reads the series in which `unbundled::roster` remembers nodes. Other alerts page if no
/// node is left, or if the scrapes of a fleet fail.
#[inline]
fn gone() -> String {
    // Do not match on `region`. A chain may have one validator in each region, and no label tells a
    // scraper that they belong together.
    let mut chain = CLUSTER_LABELS.to_vec();
    chain.retain(|name| *name != "region");
    format!(
        "raft:node_known:timestamp_seconds > 0 and on (job, instance) up \
         unless on (job, instance) raft_commit_index unless on (instance) fleet_target_up == 0 \
         and on ({}) hotstuff_own_state",
        chain.join(", ")
    )
}

/// Selects the nodes that restart again and again before their first commit is due.
const RESTARTING: &str = "hotstuff_own_state and changes(hotstuff_committed_height[2m]) == 0 \
    and (resets(hotstuff_commit_age_seconds[2m]) > 1 or resets(raft_running[2m]) > 1)";

bundle! {
    /// The progress of a BFT chain and the participation of its validators, as one node sees them.
    #[non_exhaustive]
    pub struct ParticipationMetrics("hotstuff_", "HotStuff-2 participation"; beside ConsensusMetrics) {
        "Chain":
        /// Time since this node last committed a block, or since it started.
        pub commit_age: Gauge = "commit_age_seconds", unit(Unit::Seconds)
            => asks("When was the last block committed?"), titled("Age of the last commit"), combined(Max), headline();
        /// The age of the last commit if the timeouts of failed leaders do not explain it, and otherwise
        /// 0. NaN while the node starts, is idle or has stopped.
        pub stalled: Gauge = "stalled_seconds", unit(Unit::Seconds)
            => asks("Has the chain halted?"), titled("Time stalled"), combined(Max),
               alert(Alert::when("HotStuffChainHalted", stalled("unless"))
                   .hold(Duration::from_secs(1))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("No blocks are committed")
                   .description("This node has committed nothing for {{ $value | humanizeDuration }}, and no other is known to commit.")
                   .action("Check that this node reaches its peers, and that over two thirds of the voting power is running."));
        /// The share of the voting power that votes, minus two thirds. The chain halts at 0 or less.
        pub spare_power: Gauge = "spare_power_ratio", unit(Unit::Ratio)
            => asks("How much more voting power can the chain lose?"), titled("Spare voting power"), low_is_worse(), headline();
        /// The share of the voting power that this node has heard from in a view that failed, or 0 if it
        /// heard only itself. NaN after a view that succeeded, or if the votes go elsewhere.
        pub heard_power: Gauge = "heard_power_ratio", unit(Unit::Ratio)
            => asks("Is this node cut off?"), titled("Power heard in a failed view"), combined(Min);
        /// This node's own `hotstuff_validator_state`; -1 if it has never had voting power, 4 if it has lost it, and 6
        /// once it has stopped.
        pub own_state: Gauge = "own_state"
            => asks("Does this validator vote and propose?"), titled("Own participation"), combined(Max), states(STATES),
               step(BEHIND, behind()),
               alert(Alert::when("HotStuffOwnValidatorFailing", format!("hotstuff_own_state > 0 or {} or {BEHIND} or {} or {RESTARTING}", stalled("and"), gone()))
                   .hold(Duration::from_secs(3))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("This validator is failing its duties")
                   .description("This validator is down, has lost its seat, misses votes or proposals, misbehaves, or no longer follows its chain.")
                   .action("Check this node's log, its signing key, its disk and its network connection."));
        /// This node's own share of the voting power, or 0 if it has none.
        pub own_power: Gauge = "own_power_ratio", unit(Unit::Ratio)
            => asks("Does this validator have its seat?"), titled("Own voting power"), low_is_worse();
        /// The shortest timeout of this node's views since its last commit, or 0 before its first view.
        /// The limits for its writes and executions follow from it.
        pub own_timeout: Gauge = "own_timeout_seconds", unit(Unit::Seconds)
            => asks("How long may a view take?"), titled("View timeout"), combined(Max);

        "Validators":
        /// A validator's share of the voting power.
        pub power: FamilyOf<Gauge, [String; 1]> = "validator_power_ratio", unit(Unit::Ratio), keys(["validator"]), limit(MAX_VALIDATORS)
            => asks("How is the voting power divided?"), titled("Voting power"), combined(Max);
        /// What a validator does: 0 active, 1 misbehaves, 2 misses its proposals, 3 misses many votes,
        /// 4 does not vote, 5 fails so many views that nothing is committed.
        pub state: FamilyOf<Gauge, [String; 1]> = "validator_state", keys(["validator"]), limit(MAX_VALIDATORS)
            => asks("Which validators do not take part?"), titled("Participation"), combined(Max), states(STATES),
               alert(Alert::when(
                       "HotStuffValidatorAbsent",
                       format!("max without ({}) (hotstuff_validator_state > {})", node_labels(), Conduct::Misbehaves.value()),
                   )
                   .hold(Duration::from_secs(3))
                   .component("consensus")
                   .summary("Validator {{ $labels.validator }} misses votes or proposals")
                   .description("The validator was absent from views in which it would have been seen.")
                   .action("Tell the validator's operator, and watch the spare voting power."));
        /// Views in which this node would have seen a validator's vote, and did not.
        pub missed_votes: FamilyOf<Counter, [String; 1]> = "validator_missed_votes_total", keys(["validator"]), limit(MAX_VALIDATORS)
            => asks("Who misses votes?"), titled("Missed votes");
        /// Views that failed for lack of a proposal, by their leader.
        pub missed_proposals: FamilyOf<Counter, [String; 1]> = "validator_missed_proposals_total", keys(["validator"]), limit(MAX_VALIDATORS)
            => asks("Who misses proposals?"), titled("Missed proposals");
    }
}
