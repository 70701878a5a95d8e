//! PromQL that finds a halt or an absent validator from counters alone. The block time is unknown,
//! so each query has several windows, and uses one only if enough should have happened in it.

use crate::labels::ALERT_LABELS;

/// A series that only a node with the [participation](super::participation) bundle has. The queries
/// here exclude such nodes, because that bundle has better alerts.
const JUDGES_VIEWS: &str = "hotstuff_stalled_seconds";

/// Selects the nodes without a commit for six to nine of their block times, from 8 to 90 s.
///
/// The block time is estimated from the number of samples that show commits, not from the number of
/// blocks, so that catching up does not look like a fast chain. The alert reads its own `ALERTS`
/// series, so that it keeps firing after the last commit has left the ranges. A pending alert
/// counts too: the stall is then proven and goes on, but its range may match for one evaluation only.
pub(super) fn stalled_commits() -> String {
    let blocks = "hotstuff_blocks_committed_total";
    let changes = |seconds: u32| format!("changes({blocks}[{seconds}s])");
    let usual = [8, 12, 18, 27, 40, 60]
        .map(|seconds| format!("{} == 0 and {} >= 18", changes(seconds), changes(4 * seconds)));
    format!(
        "({} or {} == 0 and {blocks} offset 90s or {} == 0 and ignoring ({ALERT_LABELS}) \
         ALERTS{{alertname=\"HotStuffCommitsStalled\"}}) and {blocks} unless {JUDGES_VIEWS}",
        usual.join(" or "),
        changes(90),
        changes(8),
    )
}

/// Returns PromQL for the timeouts of the last five minutes. On a node with a `Validator`, they
/// count only while new ones occur. Otherwise they would delay the resolution of the incident that
/// caused them.
pub(super) fn timeouts() -> String {
    let all = "hotstuff_liveness_timeouts_total";
    format!(
        "round({}) unless (changes({all}[30s]) == 0 and {JUDGES_VIEWS})",
        crate::charts::events_in_5m(all)
    )
}

/// Selects the peers that sent nothing while a quarter of the peers voted repeatedly. The
/// comparison uses votes, because a node that is sent one peer's votes should get those of all.
pub(super) fn silent_peers() -> String {
    let all = "hotstuff_messages_received_total";
    let silent = |window: &str, votes: u32, is_known: &str| {
        format!(
            "sum without (kind) (increase({all}{{peer!=\"\"}}[{window}])) == 0 and {is_known} \
             and ignoring (peer) quantile without (peer) (0.75, \
             sum without (kind) (increase({all}{{kind=~\"vote|timeout\"}}[{window}]))) > {votes}"
        )
    };
    let long = ["30s", "3m"].map(|window| {
        silent(window, 5, &format!("ignoring (kind) {all}{{kind=\"vote\"}} offset {window}"))
    });
    format!("{} or {}", silent("4s", 10, &format!("ignoring (kind) {all} > 0")), long.join(" or "))
}

/// Selects the validators that have stopped voting while a quarter of them voted repeatedly.
pub(super) fn missing_votes() -> String {
    let all = "hotstuff_votes_received_total{validator!=\"\"}";
    let missing = ["30s", "3m"].map(|window| {
        let votes = format!("sum without (phase) (increase({all}[{window}]))");
        format!(
            "{votes} == 0 and ignoring (validator) quantile without (validator) (0.75, {votes}) > 5"
        )
    });
    format!(
        "({}) and ignoring (phase) {all} > 0 unless ignoring (validator) {JUDGES_VIEWS}",
        missing.join(" or ")
    )
}

/// Selects the peers that sent no proposal while views failed, although by their share of the
/// earlier proposals they should have sent ten.
pub(super) fn missing_proposals() -> String {
    let all = "hotstuff_messages_received_total{kind=\"proposal\"}";
    let missing = ["1m", "5m"].map(|window| {
        let recent = format!("increase({all}[{window}])");
        format!(
            "{recent} == 0 and {all} * ignoring (peer) group_left () \
             (sum without (peer) ({recent}) / sum without (peer) ({all})) > 10 and ignoring (kind, peer, reason) \
             increase(hotstuff_view_changes_total{{reason!=\"sync\"}}[{window}]) > 5"
        )
    });
    format!("({}) unless ignoring (kind, peer) {JUDGES_VIEWS}", missing.join(" or "))
}

/// Selects the nodes that have stopped voting, and still commit.
pub(super) fn missing_own_votes() -> String {
    let all = "hotstuff_votes_sent_total";
    let missing = ["15s", "2m"].map(|window| {
        format!(
            "sum without (phase) (increase({all}[{window}])) == 0 \
             and increase(hotstuff_blocks_committed_total[{window}]) > 8"
        )
    });
    format!("({}) and ignoring (phase) {all} > 0 unless {JUDGES_VIEWS}", missing.join(" or "))
}
