//! Joins the meanings that the bundles declare, and searches them by name.

use super::{Limit, Meaning, Pattern, Role, Topic};
use crate::{
    canary, deployment, event_store, fleet, hotstuff2, http, mixnet, node, process, raft, system,
    unbundled,
};

/// The tables of all bundles. The generated file for Alertmanager lists the alerts in this order.
/// The frequent alerts come early, because the search is linear.
static MEANINGS: &[&[Meaning]] = &[
    &unbundled::MEANINGS,
    raft::MEANINGS,
    hotstuff2::MEANINGS,
    fleet::MEANINGS,
    process::MEANINGS,
    canary::MEANINGS,
    http::MEANINGS,
    event_store::MEANINGS,
    node::MEANINGS,
    deployment::MEANINGS,
    mixnet::MEANINGS,
    system::MEANINGS,
    &unbundled::configured::MEANINGS,
];

static PATTERNS: &[&[Pattern]] =
    &[raft::PATTERNS, hotstuff2::PATTERNS, fleet::PATTERNS, process::PATTERNS];

/// Returns the meanings of all built-in alerts.
pub fn all() -> impl Iterator<Item = &'static Meaning> {
    MEANINGS.iter().copied().flatten()
}

fn built_in(alert: &str) -> Option<&'static Meaning> {
    all().find(|meaning| meaning.name == alert)
}

fn pattern(rule: &str) -> Option<&'static Pattern> {
    PATTERNS.iter().copied().flatten().find(|(name, ..)| match name.strip_suffix('*') {
        Some(beginning) => rule.starts_with(beginning),
        None => rule == *name,
    })
}

/// Returns the role of the alert with this name, if it is built in.
pub fn role(alert: &str) -> Option<Role> {
    Some(built_in(alert)?.role)
}

/// Returns the names of the alerts that have `role`.
#[inline]
pub fn names(role: Role) -> Vec<&'static str> {
    all().filter(|meaning| meaning.role == role).map(|meaning| meaning.name).collect()
}

/// Returns the topic of the alert with this name.
pub fn topic(alert: &str) -> Option<Topic> {
    match built_in(alert) {
        Some(meaning) => meaning.topic,
        None => Some(pattern(alert)?.1),
    }
}

/// Returns the limit of the rule with this name, if it follows from the expected latency.
pub fn limit(rule: &str) -> Option<Limit> {
    match built_in(rule) {
        Some(meaning) => meaning.limit,
        None => pattern(rule)?.2,
    }
}

/// Whether the alert with this name reports that its node is cut off from its quorum. The
/// operator's own alerts say so by ending like the built-in ones.
pub fn is_about_isolation(alert: &str) -> bool {
    match built_in(alert) {
        Some(meaning) => meaning.topic == Some(Topic::Isolation),
        None => alert.ends_with("NoLeader") || alert.ends_with("Isolated"),
    }
}

/// Whether the alert with this name pages for the clients of a server's routes.
#[inline]
pub fn is_about_routes(alert: &str) -> bool {
    built_in(alert).is_some_and(|meaning| meaning.judges_routes)
}

/// Whether the alert with this name is a fleet's warning that it cannot scrape a target.
#[inline]
pub fn is_target_down(alert: &str) -> bool {
    alert == fleet::TARGET_DOWN
}

/// Whether the alert with this name reports that replicas may disagree. No threshold affects such
/// an alert.
pub fn is_about_safety(alert: &str) -> bool {
    matches!(topic(alert), Some(Topic::Safety | Topic::SeveralLeaders))
}
