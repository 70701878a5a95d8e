//! Checks the windows of the built-in rules, the mapping and the diagnosis against the scrape interval.

use tachometer_diagnosis::survey;
use tachometer_query::syntax::Node;

use super::recordings::{LAST, built_in, load};
use super::*;

struct Logging(Mapped, Mutex<Vec<Query>>);

impl Source for Logging {
    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        self.1.lock().push(query.clone());
        self.0.evaluate(query, times, settings)
    }

    forward_source!(self => self.0; select, evaluates);
}

/// Finds the longest window over each metric, for each sample that its function needs.
fn windows(node: &mut Node, longest: &mut BTreeMap<String, i64>) {
    if let Node::Call(function, _, arguments) = node
        && let Some(Node::Matrix(selector, range_ms)) = arguments.last()
    {
        let name = selector.matchers.iter().find_map(Matcher::metric).unwrap_or_default();
        let ms = longest.entry(name.to_owned()).or_default();
        *ms = (*ms).max(range_ms / if function.ends_with("_over_time") { 1 } else { 2 });
    }
    node.children_mut().into_iter().for_each(|child| windows(child, longest));
}

#[test]
fn every_shipped_query_has_enough_samples() {
    for interval in [15, 30, 60] {
        let files = [built_in("", interval), vec![rule_file()]].concat();
        let rules = files.iter().flat_map(RuleFile::groups).flat_map(Group::rules);
        let mut queries = Vec::from_iter(rules.map(|rule| rule.query().clone()));
        // These faults make the diagnosis ask its optional queries too.
        for fault in ["dead-follower", "slow-databases"] {
            let source =
                Logging(Mapped::new(Arc::new(load(fault, interval, None))), Mutex::default());
            survey(&source, START_MS + LAST * 1_000, &Settings::default(), None, &[]).unwrap();
            assert!(source.1.lock().len() > 80);
            queries.extend(source.1.into_inner());
        }
        for query in queries {
            let mut longest = BTreeMap::new();
            windows(&mut query.root().clone(), &mut longest);
            longest.retain(|_, ms| *ms < interval as i64 * 1_000);
            assert!(longest.is_empty(), "{longest:?} at {interval} s in {}", query.text());
        }
    }
}
