//! Makes the rules of bundles, and adapts them to the operator's settings: to the latency that clients
//! expect, to the roles of labels, and to the operator's own rules. This module is only
//! for the other tachometer crates.

mod bundle;
mod portable;
mod thresholds;

use crate::rules::{Group, GroupState, Rule, RuleFile, visit};
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;
use tachometer_catalogue::meaning;
use tachometer_catalogue::thresholds::{DEFAULT_LATENCY, EXPECTED_LATENCY_SERIES, Latencies};
use tachometer_catalogue::unbundled::roster;
use tachometer_diagnosis::latency::{move_limit, without_guard};
use tachometer_diagnosis::{ROLE_SERIES, Roles};
use tachometer_engine::declare::Bound;
use tachometer_query::Query;
use tachometer_query::syntax::{Inspect, Node, Op};

pub use portable::make_portable;
pub use tachometer_catalogue::unbundled::roster::Scraper;

/// Returns the limit of `alert` in seconds, if it follows from the expected `latency`.
fn limit(alert: &str, latency: f64) -> Option<f64> {
    let seconds = meaning::limit(alert)?(Latencies::expecting(latency));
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

/// Moves the limits of the Raft bundles' rules in `files` to those for the expected `latency`, and
/// adds a first rule that records it. Rules that are not from bundles are never changed, and nothing
/// changes for the default latency.
pub fn expect_latency(files: &mut Vec<RuleFile>, latency: Duration) {
    if latency.as_secs_f64() == DEFAULT_LATENCY {
        return;
    }
    let groups = files.iter_mut().flat_map(|file| &mut file.groups);
    for group in groups.filter(|group| group.is_from_bundle) {
        set_latency(group, latency.as_secs_f64());
    }

    if rules_of(files).any(|rule| rule.name == EXPECTED_LATENCY_SERIES) {
        return;
    }
    let query = Query::parse(&format!("vector({})", latency.as_secs_f64()));
    let rule = query.map(|query| Rule::recording(EXPECTED_LATENCY_SERIES.to_owned(), query));
    record_setting(files, "raft_latency", Vec::from_iter(rule.ok()));
}

/// Gives the rules of a bundle the limits for the expected `latency`, as counts at bucket bounds.
fn set_latency(group: &mut Group, latency: f64) {
    for rule in &mut group.rules {
        // A recording rule begins with its bundle's prefix, which the name of the group does not depend on.
        let declared = match rule.name.split_once(':') {
            Some((_, rest)) if group.name.starts_with("raft") => format!("raft:{rest}"),
            _ => rule.name.clone(),
        };
        if let Some((from, to)) = limit(&declared, DEFAULT_LATENCY).zip(limit(&declared, latency)) {
            let mut root = rule.query.root().clone();
            move_limit(&mut root, from, to);
            rule.set_expression(&root);
        }
    }
}

/// Puts `rules` before all others, if need be in a file with this `name`.
fn record_setting(files: &mut Vec<RuleFile>, name: &str, rules: Vec<Rule>) {
    // A separate file would outlive the setting in a directory of generated files.
    match files.first_mut().and_then(|file| file.groups.first_mut()) {
        Some(group) if group.is_from_bundle => drop(group.rules.splice(..0, rules)),
        _ => {
            let groups = vec![Group::new(name.to_owned(), rules)];
            let name = format!("{name}.yml");
            files.insert(0, RuleFile { name, groups, expanded_bytes: 0 });
        }
    }
}

/// Returns `raft_targets.yml`, which remembers the nodes that `scraper` scrapes every `interval`.
pub fn roster_rules(scraper: Scraper, interval: Duration) -> RuleFile {
    let file = RuleFile::of_bundles("raft_targets.yml", [&roster::rules(scraper)]);
    let file = file.expect("the rules are valid");
    file.sampled_every(interval)
}

/// Lets a server evaluate `files` once per `interval`, whatever its own default is.
pub fn evaluate_every(files: &mut [RuleFile], interval: Duration) {
    for group in files.iter_mut().flat_map(|file| &mut file.groups) {
        group.interval = Some(interval);
    }
}

/// Declares that the recording rules of `file` need only two samples, so that no alert waits for their
/// ranges to fill.
pub fn unbiased(mut file: RuleFile) -> RuleFile {
    file.groups.iter_mut().for_each(|group| group.is_unbiased = true);
    file
}

/// Adds rules that record the [checked](crate::check_label_role) roles of labels. The rule engine and the
/// diagnosis then follow them.
pub fn record_roles(files: &mut Vec<RuleFile>, roles: &BTreeMap<String, String>) {
    let rules = roles.iter().map(|(name, role)| {
        format!("{{record: '{ROLE_SERIES}', expr: vector(1), labels: {{label: '{name}', role: {role}}}}}")
    });
    let text = format!("groups: [{{name: roles, rules: [{}]}}]", Vec::from_iter(rules).join(", "));
    if !roles.is_empty()
        && let Ok(file) = RuleFile::parse("", &text)
    {
        record_setting(files, "raft_labels", rules_of(&[file]).cloned().collect());
    }
}

/// Gives the built-in rules the usual roles of labels and `roles`, for a server that finds none itself.
pub fn fix_roles(files: &mut Vec<RuleFile>, roles: &BTreeMap<String, String>) {
    let all = Roles::usual().with(roles.iter().map(|(name, role)| (&**name, &**role)));
    for group in files.iter_mut().flat_map(|file| &mut file.groups) {
        apply_roles(group, &all);
    }
    record_roles(files, roles);
}

/// Returns the roles that the operator has given.
pub(crate) fn given_roles(groups: &[GroupState]) -> Roles {
    Roles::default().with(recorded_roles(groups))
}

/// Returns the labels and the roles that the rules in `groups` record.
pub fn recorded_roles(groups: &[GroupState]) -> impl Iterator<Item = (&str, &str)> {
    let rules = groups.iter().flat_map(|state| state.group.rules());
    let roles = rules.filter(|rule| rule.name == ROLE_SERIES).filter_map(|rule| {
        let value = |name: &str| Some(rule.labels().find(|(key, _)| *key == name)?.1);
        value("label").zip(value("role"))
    });
    roles.filter(|(name, role)| crate::check_label_role(name, role).is_ok())
}

/// Applies `roles` to a built-in group. Returns the group as it was, unless it is sure to be unchanged.
pub(crate) fn apply_roles(group: &mut Group, roles: &Roles) -> Option<Group> {
    let written = (group.is_from_bundle && *roles != Roles::default()).then(|| group.clone())?;
    for rule in &mut group.rules {
        let mut root = rule.query.root().clone();
        visit(&mut root, &mut |node| match node {
            Node::Aggregate(aggregate) => roles.apply(&mut aggregate.grouping),
            Node::Binary(binary) => roles.apply(&mut binary.matching.labels),
            _ => {}
        });
        rule.set_expression(&root);
    }
    Some(written)
}

/// Returns the expected latency that a rule in `groups` records as a constant.
pub fn expected_latency(groups: &[GroupState]) -> Option<Duration> {
    let mut rules = groups.iter().flat_map(|state| state.group.rules());
    let rule = rules.find(|rule| rule.name == EXPECTED_LATENCY_SERIES)?;
    let seconds = rule.formatted.strip_prefix("vector(")?.strip_suffix(')')?;
    Duration::try_from_secs_f64(seconds.parse().ok()?).ok()
}

/// Returns the upper limit with which `groups` evaluate a bundle's `alert`.
pub fn limit_in_force(groups: &[GroupState], alert: &str) -> Option<Bound> {
    let built_in = groups.iter().filter(|state| state.group.is_from_bundle);
    let rule = built_in.flat_map(|state| state.group.rules()).find(|rule| rule.name == alert)?;
    let Node::Binary(binary) = without_guard(rule.query.root()) else { return None };
    let Node::Number(limit) = binary.rhs else { return None };
    (binary.op == Op::Greater).then_some(Bound::Above(limit))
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
