//! Rewrites a query that reads the series of recording rules, so that it also works on a source in
//! which those rules were never evaluated.
//!
//! Each read of a rule's series `m` becomes `(EXPRESSION or m)`, so other series of that name are
//! still found. The expression comes first, because recorded results lag behind their inputs.
//! A name with a colon is a step that only these rules record. Unless it keeps its last results, it
//! becomes just its expression, so that a condition does not outlast its end by that lag.

use std::collections::{BTreeMap, BTreeSet};

use tachometer::query::{MatchOp, Matcher, Query, QueryError};
use tachometer::rules::Rule;
use tachometer_query::syntax::{Inspect, Node, Op, Selector, TimeModifiers};

/// The most steps at which a rule is evaluated to fill one range.
const MAX_STEPS: i64 = 300;

/// The range and step in which the last results of a rule that keeps them are looked for.
const MEMORY: &str = "1h:10s";

/// Returns the step at which to evaluate a rule over `range_ms`, in whole seconds.
pub(super) fn step_ms(range_ms: i64) -> i64 {
    (range_ms / MAX_STEPS / 1_000).max(1) * 1_000
}

#[derive(Debug, Default)]
pub(super) struct Rewriter {
    /// The expressions of recording rules, by the name that they record.
    expressions: BTreeMap<String, Node>,
    /// The names whose recorded series are not read.
    steps: BTreeSet<String>,
}

impl Rewriter {
    /// Each rule may read the rules before it.
    pub(super) fn new<'a>(rules: impl Iterator<Item = &'a Rule>) -> Result<Self, QueryError> {
        let mut rewriter = Rewriter::default();
        for rule in rules {
            let remembered = without_recursion(rule)?;
            if remembered.is_none() && rule.name().contains(':') {
                rewriter.steps.insert(rule.name().to_owned());
            }
            let mut expression = remembered.unwrap_or_else(|| rule.query().root().clone());
            rewriter.replace(&mut expression)?;
            rewriter.expressions.insert(rule.name().to_owned(), expression);
        }
        Ok(rewriter)
    }

    /// Returns the name and the expression of the rule whose series `matchers` select by name.
    pub(super) fn rule<'a>(&'a self, matchers: &'a [Matcher]) -> Option<(&'a str, &'a Node)> {
        let name = matchers.iter().find_map(Matcher::metric)?;
        Some((name, self.expressions.get(name)?))
    }

    pub(super) fn rewrite(&self, query: &Query) -> Result<Query, QueryError> {
        let mut root = query.root().clone();
        self.replace(&mut root)?;
        Query::parse(&root.to_string())
    }

    fn replace(&self, node: &mut Node) -> Result<(), QueryError> {
        let expansion = match &*node {
            Node::Selector(selector) => self.of_selector(selector),
            // Series are absent only if there are none of either kind.
            Node::Call(function, _, arguments) if function == "absent_over_time" => {
                let mut present = parse(&format!("count_over_time({})", arguments[0]))?;
                self.replace(&mut present)?;
                *node = parse(&format!("({node} unless on () {present})"))?;
                return Ok(());
            }
            Node::Call(..) => self.of_call(node),
            _ => None,
        };
        let is_step = |name| self.steps.contains(name);
        let reads_step = matches!(&*node, Node::Selector(selector)
            if selector.matchers.iter().find_map(Matcher::metric).is_some_and(is_step));
        match expansion {
            Some(text) if reads_step => *node = parse(&text)?,
            Some(text) => *node = parse(&format!("({text} or {node})"))?,
            None => node.children_mut().into_iter().try_for_each(|child| self.replace(child))?,
        }
        Ok(())
    }

    fn of_selector(&self, selector: &Selector) -> Option<String> {
        let (name, expression) = self.rule(&selector.matchers)?;
        let expression = shifted(expression, selector.time_modifiers);
        Some(named(&filtered(expression.to_string(), &selector.matchers), name))
    }

    /// Expands a call that reads the samples of a rule's series, rather than their current values.
    fn of_call(&self, call: &Node) -> Option<String> {
        let Node::Call(function, _, arguments) = call else { return None };
        let (position, selector, range_ms) =
            arguments.iter().enumerate().find_map(|(at, node)| match node.unwrap_parens() {
                Node::Matrix(selector, range_ms) => Some((at, selector, Some(*range_ms))),
                Node::Selector(selector) if function == "timestamp" => Some((at, selector, None)),
                _ => None,
            })?;
        let (name, expression) = self.rule(&selector.matchers)?;
        let mut expression = shifted(expression, selector.time_modifiers);
        // The function commutes with changes of labels. If the rule does nothing else, the function
        // thus gets the original samples, with their times.
        let values = before_relabeling(&mut expression);
        let argument = match (&*values, range_ms) {
            (Node::Selector(original), Some(range_ms)) => Node::Matrix(original.clone(), range_ms),
            (_, Some(range_ms)) => {
                // The branches of a rule can leave different names on what is one series.
                let values = named(&values.to_string(), name);
                parse(&format!("({values})[{range_ms}ms:{}ms]", step_ms(range_ms))).ok()?
            }
            (_, None) => values.clone(),
        };
        *values = call.clone();
        *values.children_mut().swap_remove(position) = argument;
        let text = filtered(expression.to_string(), &selector.matchers);
        // Of these functions, only this one keeps the metric's name.
        Some(if function == "last_over_time" { named(&text, name) } else { text })
    }
}

/// If `rule` keeps its last results with `or` and its own name, returns an expression in which a
/// subquery finds them instead.
fn without_recursion(rule: &Rule) -> Result<Option<Node>, QueryError> {
    match rule.query().root() {
        Node::Binary(binary) if binary.op == Op::Or && binary.rhs.to_string() == rule.name() => {
            parse(&format!("last_over_time(({})[{MEMORY}])", binary.lhs)).map(Some)
        }
        _ => Ok(None),
    }
}

fn parse(text: &str) -> Result<Node, QueryError> {
    Ok(Query::parse(text)?.root().clone())
}

/// Returns the expression inside any outer calls of `label_replace`.
fn before_relabeling(node: &mut Node) -> &mut Node {
    if matches!(node, Node::Call(function, ..) if function == "label_replace") {
        return before_relabeling(node.children_mut().swap_remove(0));
    }
    node
}

/// Returns `expression` with the `offset` and `@` of `by` applied to all that it reads.
fn shifted(expression: &Node, by: TimeModifiers) -> Node {
    fn shift(node: &mut Node, by: TimeModifiers) {
        let own = match node {
            Node::Selector(selector) | Node::Matrix(selector, _) => &mut selector.time_modifiers,
            Node::Subquery(subquery) => &mut subquery.time_modifiers,
            _ => return node.children_mut().into_iter().for_each(|child| shift(child, by)),
        };
        own.offset_ms += by.offset_ms;
        own.at = own.at.or(by.at);
    }
    let mut expression = expression.clone();
    shift(&mut expression, by);
    expression
}

fn named(expression: &str, name: &str) -> String {
    format!(r#"label_replace({expression}, "__name__", "{name}", "", "")"#)
}

/// Keeps the results of `expression` that satisfy the label matchers. PromQL has matchers only in
/// selectors, where the labels that a rule adds do not exist yet, so this marks the matches instead.
fn filtered(expression: String, matchers: &[Matcher]) -> String {
    let labels = matchers.iter().filter(|matcher| matcher.metric().is_none());
    labels.fold(expression, |expression, matcher| {
        let (name, value) = (matcher.name(), matcher.value());
        let pattern = match matcher.op() {
            MatchOp::Equal | MatchOp::NotEqual => escape(value),
            _ => value.to_owned(),
        };
        let is_positive = matches!(matcher.op(), MatchOp::Equal | MatchOp::Regex);
        let operator = if is_positive { "and" } else { "unless" };
        let [name, pattern] = [name.to_owned(), pattern].map(Node::Text);
        let marked = format!(r#"label_replace({expression}, "__match", "1", {name}, {pattern})"#);
        let mark = r#"label_replace(vector(1), "__match", "1", "", "")"#;
        format!(r#"label_replace({marked} {operator} on (__match) {mark}, "__match", "", "", "")"#)
    })
}

/// Returns a regular expression that matches only `text`.
pub(crate) fn escape(text: &str) -> String {
    let is_special = |character| r"\.+*?()|[]{}^$".contains(character);
    text.chars().flat_map(|one| is_special(one).then_some('\\').into_iter().chain([one])).collect()
}
