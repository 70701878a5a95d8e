//! Adapts the rules of bundles to the operator's settings: to the latency that clients expect, and
//! to the operator's own rules. This module is only for the other tachometer crates.

use super::file::{Group, Rule, RuleFile};
use super::rule_state::GroupState;
use super::sampling::visit;
use std::collections::HashSet;
use std::time::Duration;
use tachometer_engine::declare::Bound;
use tachometer_query::Query;
use tachometer_query::syntax::{Inspect, Node, Op};
use tachometer_support::thresholds::{DEFAULT_LATENCY, EXPECTED_LATENCY_SERIES, Latencies};

/// Returns the limit of `alert` in seconds, if it follows from the expected `latency`.
fn limit(alert: &str, latency: f64) -> Option<f64> {
    let limits = Latencies::expecting(latency);
    let seconds = match alert {
        "RaftWritesSlow"
        | "RaftReadsSlow"
        | "RaftCommitLatencyHigh"
        | "RaftLeaderUnstable"
        | "RaftLeaderPaused" => limits.request,
        "RaftApplySlow" => limits.apply,
        "RaftDiskSlow" | "RaftTurnsSlow" => limits.append,
        "RaftFollowerSlow" => limits.round_trip,
        "RaftFollowerLag" => limits.lag,
        "RaftNodeSlowerThanPeers" => limits.noticeable,
        _ => return None,
    };
    // Rule files and panels show the number, so remove the rounding error.
    Some((seconds * 1e9).round() / 1e9)
}

/// Returns the bound that `alert` has instead of `declared` if clients expect `latency`.
pub fn bound_expecting(alert: &str, declared: Bound, latency: Duration) -> Bound {
    match (limit(alert, DEFAULT_LATENCY), limit(alert, latency.as_secs_f64())) {
        (Some(default), Some(limit)) if declared == Bound::Above(default) => Bound::Above(limit),
        _ => declared,
    }
}

/// Moves the limits of the Raft bundles' alerts in `files` to those for the expected `latency`, and
/// adds a first rule that records it. Rules that are not from bundles are never changed, and nothing
/// changes for the default latency.
pub fn expect_latency(files: &mut Vec<RuleFile>, latency: Duration) {
    if latency.as_secs_f64() == DEFAULT_LATENCY {
        return;
    }
    let groups = files.iter_mut().flat_map(|file| &mut file.groups);
    for rule in groups.filter(|group| group.is_from_bundle).flat_map(|group| &mut group.rules) {
        let mut root = rule.query.root().clone();
        visit(&mut root, &mut |node| {
            if let Node::Binary(binary) = node
                && binary.op == Op::Greater
                && let Node::Number(seconds) = &mut binary.rhs
            {
                *seconds = bound_expecting(&rule.name, Bound::Above(*seconds), latency).value();
            }
        });
        rule.set_expression(&root);
    }

    if rules_of(files).any(|rule| rule.name == EXPECTED_LATENCY_SERIES) {
        return;
    }
    let query = Query::parse(&format!("vector({})", latency.as_secs_f64()));
    let rule = query.map(|query| Rule::recording(EXPECTED_LATENCY_SERIES.to_owned(), query));
    let rules = Vec::from_iter(rule.ok());
    // A separate file would outlive the setting in a directory of generated files.
    match files.first_mut().and_then(|file| file.groups.first_mut()) {
        Some(group) if group.is_from_bundle => drop(group.rules.splice(..0, rules)),
        _ => {
            let groups = vec![Group::new("raft_latency".to_owned(), rules)];
            let name = "raft_latency.yml".to_owned();
            files.insert(0, RuleFile { name, groups, expanded_bytes: 0 });
        }
    }
}

/// Returns the expected latency that a rule in `groups` records as a constant.
pub fn expected_latency(groups: &[GroupState]) -> Option<Duration> {
    let mut rules = groups.iter().flat_map(|state| state.group.rules());
    let rule = rules.find(|rule| rule.name == EXPECTED_LATENCY_SERIES)?;
    let seconds = rule.formatted.strip_prefix("vector(")?.strip_suffix(')')?;
    Duration::try_from_secs_f64(seconds.parse().ok()?).ok()
}

/// Removes each rule from `built_in` that has the name of a rule in `own`, and returns those names.
pub fn remove_overridden(built_in: &mut Vec<RuleFile>, own: &[RuleFile]) -> Vec<String> {
    let names: HashSet<_> = rules_of(own).map(|rule| (rule.is_alert, rule.name())).collect();
    let mut removed = Vec::new();
    for file in &mut *built_in {
        for group in &mut file.groups {
            let is_overridden = |rule: &mut Rule| names.contains(&(rule.is_alert, &*rule.name));
            removed.extend(group.rules.extract_if(.., is_overridden).map(|rule| rule.name));
        }
        file.groups.retain(|group| !group.rules.is_empty());
    }
    built_in.retain(|file| !file.groups.is_empty());
    removed
}

fn rules_of(files: &[RuleFile]) -> impl Iterator<Item = &Rule> {
    files.iter().flat_map(RuleFile::groups).flat_map(Group::rules)
}
