//! Tells the history what the rules read, and pages if it cannot keep what pages need.

use crate::rules::evaluate::duration_to_ms;
use crate::rules::presence::reads_any;
use crate::rules::rule_state::GroupState;
use crate::rules::{Group, Rule, RuleFile, Rules};
use std::collections::HashSet;
use tachometer_engine::declare::Severity;
use tachometer_history::rules::{Losses, Purpose, RuleSelectors};
use tachometer_query::Matcher;
use tachometer_query::syntax::Inspect;

const FILE: &str = "tachometer_history.yml";
const GROUP: &str = "tachometer_history";

/// Returns `true` for the severities that make a component's health critical or failing.
pub(super) fn is_at_least_critical(severity: &str) -> bool {
    crate::severity::parse(severity) >= Some(Severity::Critical)
}

fn may_page(rule: &Rule) -> bool {
    let severity = rule.labels().find(|(name, _)| *name == "severity");
    rule.is_alert
        && severity.is_some_and(|(_, text)| is_at_least_critical(text) || text.contains("{{"))
}

/// Returns the selectors of `rule`, each with the age in milliseconds of the oldest sample that it reads.
pub(super) fn read_by<'a>(
    group: &Group,
    rule: &'a Rule,
) -> impl Iterator<Item = (&'a [Matcher], i64)> {
    let offset_ms = duration_to_ms(group.query_offset());
    let selectors = rule.query.selectors().into_iter();
    selectors.map(move |(matchers, age_ms)| (matchers, age_ms.saturating_add(offset_ms)))
}

/// Marks the rules that do not page, and on which no page depends.
pub(super) fn mark_pages(rules: &mut Rules) {
    let groups = rules.groups.iter_mut();
    let all = groups.flat_map(|GroupState { group, rules, .. }| group.rules.iter().zip(rules));
    let (mut paging, others): (Vec<_>, Vec<_>) = all.partition(|(rule, _)| may_page(rule));
    // A page also depends on the rules whose output it reads.
    let mut others =
        Vec::from_iter(others.into_iter().map(|it| (HashSet::from([it.0.common_labels()]), it)));
    while let Some((reader, state)) = paging.pop() {
        state.serves_no_page = false;
        let read = others.extract_if(.., |(output, _)| reads_any(&reader.query, output));
        paging.extend(read.map(|(_, rule)| rule));
    }
    for (_, (_, state)) in others {
        state.serves_no_page = true;
    }
}

/// Returns the selectors of `rules` and of their diagnosis. Call [`mark_pages`] first.
pub(super) fn selectors(rules: &Rules) -> RuleSelectors {
    let mut selectors = RuleSelectors::default();
    for (group, rule, state) in rules.iter() {
        let purpose = if state.serves_no_page { Purpose::Rules } else { Purpose::Pages };
        read_by(group, rule)
            .for_each(|(matchers, age_ms)| selectors.add(matchers, age_ms, purpose));
    }
    for query in rules.diagnoser.queries(&rules.groups) {
        for (matchers, age_ms) in query.selectors() {
            selectors.add(matchers, age_ms, Purpose::Explanations);
        }
    }
    selectors
}

/// Marks the rules that read samples which the history has dropped, if they are evaluated at `now_ms`.
pub(super) fn follow_losses(losses: &Losses, now_ms: i64, rules: &mut Rules) {
    let is_dropped = |(matchers, age_ms): (&[Matcher], i64)| {
        age_ms > 0 && losses.complete_from_ms(matchers) > Some(now_ms.saturating_sub(age_ms))
    };
    for GroupState { group, rules, .. } in &mut rules.groups {
        for (rule, state) in group.rules.iter().zip(rules) {
            state.reads_dropped_samples =
                !losses.is_empty() && read_by(group, rule).any(is_dropped);
        }
    }
}

/// Tells the diagnosis if it is `starved` of series, and has the alert `HistoryTooSmall` while pages are.
pub(super) fn follow_shortage(starved: Purpose, rules: &mut Rules) {
    rules.diagnoser.set_lacks_series(starved >= Purpose::Explanations);
    let is_too_small = starved == Purpose::Pages;
    if is_too_small != rules.groups.iter().any(|group| group.file == FILE) {
        let others = rules.files().into_iter().filter(|file| file.name != FILE);
        let own = is_too_small.then(|| {
            let alert = rules.diagnoser.shortage_alert();
            RuleFile::of_recipes(FILE, GROUP, &[alert]).expect("the rule is valid")
        });
        rules.replace(others.chain(own));
    }
}
