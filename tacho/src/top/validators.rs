//! The table of a chain's validators, worst first. The dashboard has the same in `validators.js`.

use std::collections::BTreeMap;
use std::time::Duration;

use ratatui::style::Stylize;
use ratatui::text::Line as Row;
use tachometer::catalogue::hotstuff2::Conduct;
use tachometer::query::InstantSample;
use tachometer_catalogue::charts::exact_count;

use super::format::format_value;
use super::names::LabelRoles;

/// A process with this metric has validators.
pub(super) const STATE: &str = "hotstuff_validator_state";

/// Each node, with its own ID in the label `validator`. On Kubernetes, that ID is in `exported_node`.
const NODES: &str = r#"label_replace(label_replace(raft_node_info == 1, "validator", "$1", "node", "(.+)"), "validator", "$1", "exported_node", "(.+)")"#;

#[derive(Clone, Debug)]
pub struct Validator {
    name: String,
    /// Its state, its missed proposals, its missed votes and its power, which is the order of sorting.
    facts: [f64; 4],
}

/// Returns a query for the states that peers report, and for "stopped" if all of a validator's own
/// nodes say so. Its peers need some views to miss it.
fn states(chain: &str) -> String {
    format!(
        "min by (validator, {chain}) ({NODES} * ignoring (validator, node, exported_node) group_left () \
         max without (node) (hotstuff_own_state)) == {} and on (validator, {chain}) {STATE} or {STATE}",
        Conduct::Stopped.value()
    )
}

/// Returns one query for all facts, with the misses in `range`. Each is the worst that a node reports.
pub(super) fn query(roles: &LabelRoles, range: Duration) -> String {
    let chain = roles.groups.join(", ");
    let missed = |duty| {
        let seconds = range.as_secs().max(1);
        exact_count(&format!("hotstuff_validator_missed_{duty}_total"), &format!("{seconds}s"))
    };
    let power = "hotstuff_validator_power_ratio".to_owned();
    let facts = [states(&chain), missed("proposals"), missed("votes"), power];
    let facts = facts.iter().enumerate().map(|(index, fact)| {
        format!(r#"label_replace(max by (validator, {chain}) ({fact}), "fact", "{index}", "", "")"#)
    });
    Vec::from_iter(facts).join(" or ")
}

/// Reads the result of [`query`].
pub(super) fn worst_first(roles: &LabelRoles, samples: &[InstantSample]) -> Vec<Validator> {
    let mut all: BTreeMap<_, [Option<f64>; 4]> = BTreeMap::new();
    for InstantSample { labels, value, .. } in samples {
        let chain = roles.groups.iter().filter_map(|name| labels.get(name));
        let name = labels.get("validator").unwrap_or_default();
        let facts = all.entry((Vec::from_iter(chain).join(" "), name)).or_default();
        if let Some(fact) =
            labels.get("fact").and_then(|it| facts.get_mut(it.parse::<usize>().ok()?))
        {
            *fact = value.as_float();
        }
    }
    // One that has left the set has misses, but no state.
    all.retain(|_, facts| facts[0].is_some());
    let is_one_chain = all.keys().next().map(|it| &it.0) == all.keys().last().map(|it| &it.0);
    let mut validators = Vec::from_iter(all.into_iter().map(|((chain, name), facts)| Validator {
        name: if is_one_chain { name.to_owned() } else { format!("{name} ({chain})") },
        facts: facts.map(Option::unwrap_or_default),
    }));
    // The bits of floats that are not negative have their order.
    validators.sort_by_key(|it| std::cmp::Reverse(it.facts.map(f64::to_bits)));
    validators
}

/// Returns the headings, and a row for each validator.
pub(super) fn rows(validators: &[Validator]) -> Vec<Row<'static>> {
    let row = |[name, state, power, proposals, votes]: [&str; 5]| {
        Row::from(format!("{name:17.17} {state:20} {power:>7} {proposals:>17} {votes:>13}"))
    };
    let rows =
        validators.iter().map(|Validator { name, facts: [state, proposals, votes, power] }| {
            let (conduct, power) = (Conduct::of(*state), format_value(*power, "ratio"));
            let row =
                row([name, conduct.text(), &power, &proposals.to_string(), &votes.to_string()]);
            if conduct == Conduct::Active { row } else { row.yellow() }
        });
    let headings = row(["validator", "state", "power", "missed proposals", "missed votes"]).dim();
    std::iter::once(headings).chain(rows).collect()
}

#[cfg(test)]
mod tests {
    use tachometer::query::{Answer, METRIC_NAME, Query, Settings};
    use test_support::promql::memory::MemorySource;

    use super::*;

    /// Returns the name and the state in each row, for two validators `a` that differ only in `label`.
    fn table(roles: &LabelRoles, label: &str) -> Vec<(String, f64)> {
        let mut source = MemorySource::default();
        for (value, state) in [("prod", 0.0), ("staging", 1.0)] {
            let labels = [(METRIC_NAME, STATE), ("validator", "a"), (label, value)];
            source = source.with(&labels, &[(0, state)]);
        }
        names_and_states(roles, &source)
    }

    fn names_and_states(roles: &LabelRoles, source: &MemorySource) -> Vec<(String, f64)> {
        let query = Query::parse(&query(roles, Duration::from_secs(60))).unwrap();
        let answer = query.instant(source, 0, &Settings::default()).unwrap();
        let Answer::Vector(samples) = answer else { panic!("{answer:?}") };
        worst_first(roles, &samples).into_iter().map(|it| (it.name, it.facts[0])).collect()
    }

    #[test]
    fn misses_are_not_extrapolated() {
        let labels = |name| [(METRIC_NAME, name), ("validator", "a")];
        let misses = [(-50_000, 7.0), (-35_000, 8.0), (-20_000, 9.0), (-5_000, 10.0)];
        let source = MemorySource::default()
            .with(&labels(STATE), &[(0, 0.0)])
            .with(&labels("hotstuff_validator_missed_proposals_total"), &misses);
        let roles = LabelRoles::default();
        let query = Query::parse(&query(&roles, Duration::from_secs(60))).unwrap();
        let answer = query.instant(&source, 0, &Settings::default()).unwrap();
        let Answer::Vector(samples) = answer else { panic!("{answer:?}") };
        assert_eq!(worst_first(&roles, &samples)[0].facts[1], 3.0);
    }

    #[test]
    fn the_validators_of_two_chains_have_a_row_each() {
        let apart = [("a (staging)".to_owned(), 1.0), ("a (prod)".to_owned(), 0.0)];
        for label in ["cluster", "env", "environment"] {
            assert_eq!(table(&LabelRoles::default(), label), apart, "{label}");
        }
        assert_eq!(table(&LabelRoles::default(), "site"), [("a".to_owned(), 1.0)]);
        let given = serde_json::from_str(r#"{"clusters": ["site"], "groups": ["site"]}"#).unwrap();
        assert_eq!(table(&given, "site"), apart);
    }

    #[test]
    fn a_validator_is_stopped_if_all_of_its_own_nodes_are() {
        let (active, stopped) = (Conduct::Active.value(), Conduct::Stopped.value());
        // Validator `a` has moved to another instance, and `observer` is not in the set.
        let nodes = [
            ("1", "a", stopped),
            ("2", "a", active),
            ("3", "b", stopped),
            ("4", "observer", stopped),
        ];
        for id_label in ["node", "exported_node"] {
            let mut source = MemorySource::default();
            for name in ["a", "b"] {
                let labels = [(METRIC_NAME, STATE), ("instance", "2"), ("validator", name)];
                source = source.with(&labels, &[(0, active)]);
            }
            for (instance, name, state) in nodes {
                let mut target = vec![("instance", instance)];
                if id_label == "exported_node" {
                    target.push(("node", "machine"));
                }
                let info = [&target[..], &[(METRIC_NAME, "raft_node_info"), (id_label, name)]];
                source = source.with(&info.concat(), &[(0, 1.0)]);
                let own = [&target[..], &[(METRIC_NAME, "hotstuff_own_state")]];
                source = source.with(&own.concat(), &[(0, state)]);
            }
            let expected = [("b".to_owned(), stopped), ("a".to_owned(), active)];
            assert_eq!(names_and_states(&LabelRoles::default(), &source), expected, "{id_label}");
        }
    }
}
