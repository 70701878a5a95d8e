//! Adapts rules that assume one sample per second to series that are sampled less often.

use super::evaluate::duration_to_ms;
use super::file::{Rule, RuleFile};
use std::time::Duration;
use tachometer_query::syntax::{Inspect, Node, Op};
use tachometer_support::late::{LATE_INTERVALS, WINDOW_INTERVALS};

/// The sampling interval that rules are assumed to be written for.
const ASSUMED_INTERVAL: Duration = Duration::from_secs(1);
/// Longer intervals are clamped to this value, so that adapted durations stay valid.
const LONGEST_INTERVAL: Duration = Duration::from_secs(86_400);

impl RuleFile {
    /// Adapts the rules to series that have one sample per `interval`, such as a scrape or push
    /// interval. Nothing changes for an interval of a second or less.
    ///
    /// | Part of a rule | Becomes at least |
    /// |---|---|
    /// | a range such as `[15s]`, and an `offset` that equals a range of the same rule | four intervals |
    /// | `keep_firing_for`, if set | four intervals |
    /// | `N` in `time() - x > N` | three intervals |
    /// | `for`, if set, unless the expression calls `time` or `timestamp` | one and a half intervals, so that one sample cannot fire the alert |
    /// | `for`, if it is longer than the original length of a range that is extended | four intervals, so that one event in that range still cannot fire the alert |
    ///
    /// Annotations are not changed.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::rules::RuleFile;
    /// let text = "groups: [{name: g, rules: [{alert: Idle, expr: 'rate(jobs_total[1m]) == 0'}]}]";
    /// let file = RuleFile::parse("jobs.yml", text)?.sampled_every(Duration::from_secs(30));
    /// assert_eq!(file.groups()[0].rules()[0].query().text(), "rate(jobs_total[2m]) == 0");
    /// # Ok::<(), tachometer::rules::RuleErrors>(())
    /// ```
    #[must_use]
    pub fn sampled_every(mut self, interval: Duration) -> RuleFile {
        if interval > ASSUMED_INTERVAL {
            let interval_ms = duration_to_ms(interval.min(LONGEST_INTERVAL));
            for rule in self.groups.iter_mut().flat_map(|group| &mut group.rules) {
                adapt(rule, interval_ms);
            }
        }
        self
    }
}

/// Applies the changes listed at [`RuleFile::sampled_every`] to one rule.
fn adapt(rule: &mut Rule, interval_ms: i64) {
    let min_range_ms = i64::from(WINDOW_INTERVALS) * interval_ms;
    let mut root = rule.query.root().clone();
    // `short_ranges` collects the original lengths of the ranges that are extended.
    let mut short_ranges = Vec::new();
    let mut measures_age = false;
    visit(&mut root, &mut |node| match node {
        Node::Matrix(_, range_ms) if *range_ms < min_range_ms => {
            short_ranges.push(std::mem::replace(range_ms, min_range_ms));
        }
        Node::Subquery(subquery) if subquery.range_ms < min_range_ms => {
            short_ranges.push(std::mem::replace(&mut subquery.range_ms, min_range_ms));
        }
        Node::Binary(binary)
            if matches!(binary.op, Op::Greater | Op::GreaterEqual) && is_age(&binary.lhs) =>
        {
            if let Node::Number(seconds) = &mut binary.rhs {
                *seconds = seconds.max((i64::from(LATE_INTERVALS) * interval_ms) as f64 / 1_000.0);
            }
        }
        Node::Call(name, ..) => measures_age |= name == "time" || name == "timestamp",
        _ => {}
    });

    // In `rate(x[1m]) and x offset 1m`, the offset tests whether `x` has existed for the whole
    // range. Such an offset must grow with its range.
    visit(&mut root, &mut |node| {
        if let Node::Selector(selector) | Node::Matrix(selector, _) = node
            && short_ranges.contains(&selector.time_modifiers.offset_ms)
        {
            selector.time_modifiers.offset_ms = min_range_ms;
        }
    });

    rule.set_expression(&root);

    let extend = |duration: &mut Duration, min_ms: i64| {
        if !duration.is_zero() {
            *duration = Duration::from_millis(min_ms.unsigned_abs()).max(*duration);
        }
    };
    extend(&mut rule.keep_firing, min_range_ms);
    // A single event keeps a condition true for the length of its range. A `for` duration that was
    // longer than the range ignored such an event, so it must grow with the range.
    if short_ranges.iter().any(|range_ms| *range_ms < duration_to_ms(rule.hold)) {
        extend(&mut rule.hold, min_range_ms);
    }

    // A `for` duration of one and a half intervals makes the alert wait for a second sample. An
    // expression that measures an age, such as `time() - x`, need not wait: one sample already
    // shows how long the condition has held.
    if !measures_age {
        extend(&mut rule.hold, interval_ms + interval_ms / 2);
    }
}

/// Whether `node` has the form `time() - x`.
fn is_age(node: &Node) -> bool {
    let Node::Binary(binary) = node.unwrap_parens() else { return false };
    binary.op == Op::Sub
        && matches!(binary.lhs.unwrap_parens(), Node::Call(name, ..) if name == "time")
}

/// Calls `visitor` with `node` and all of its descendants.
pub(crate) fn visit(node: &mut Node, visitor: &mut dyn FnMut(&mut Node)) {
    visitor(node);
    node.children_mut().into_iter().for_each(|child| visit(child, visitor));
}
