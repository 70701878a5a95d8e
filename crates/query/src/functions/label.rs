//! Functions that change labels or sort by them, and the result of `absent`.

use crate::ast::Node;
use crate::error::{QueryError, Result};
use crate::eval::Evaluator;
use crate::labels::{Labels, is_metadata};
use crate::matcher::MatchOp;
use crate::pattern::anchored_regex;
use crate::request::Request;
use crate::value::{Point, Points, StepSeries, merge_duplicates};
use std::cmp::Ordering;
use tachometer_engine::limits::MAX_LABEL_VALUE_BYTES;

/// Returns the value of a string literal, or an empty string for any other node.
pub(super) fn text(node: &Node) -> &str {
    match node.unwrap_parens() {
        Node::Text(text) => text,
        _ => "",
    }
}

/// Fails if `name` is empty. Every other string is a valid label name. `role` (`source` or
/// `destination`) and `function` appear in the error message.
fn check_name(name: &str, role: &str, function: &str) -> Result<()> {
    let invalid = || format!("invalid {role} label name in {function}(): {name:?}");
    if name.is_empty() { Err(QueryError::execution(invalid())) } else { Ok(()) }
}

/// Warns that sorting has no effect in a range query.
pub(super) fn warn_if_range_query(evaluator: &Evaluator<'_>, args: &[Node]) {
    if evaluator.step_ms > 0 {
        let message =
            "sort is ineffective for range queries since results are always ordered by labels";
        evaluator.annotator(args[0].position()).warn(message);
    }
}

/// Sets a label, after checking its length and counting its memory.
fn set_label(request: &Request, labels: &Labels, name: &str, value: &str) -> Result<Labels> {
    if value.len() > MAX_LABEL_VALUE_BYTES {
        return Err(QueryError::TooMany {
            what: "bytes in a label value",
            limit: MAX_LABEL_VALUE_BYTES as u64,
            advice: "build the value from fewer or shorter labels",
        });
    }
    request.charge(labels.bytes() + value.len())?;
    Ok(labels.with(name, value))
}

/// Returns what `label_replace` with these arguments makes of a series' labels.
pub(crate) fn replacer(args: &[Node]) -> Result<impl Fn(&Request, &Labels) -> Result<Labels>> {
    let [destination, replacement, source, pattern] = [1, 2, 3, 4].map(|index| text(&args[index]));
    let (regex, _) = anchored_regex(pattern)?;
    check_name(destination, "destination", "label_replace")?;
    Ok(move |request: &Request, labels: &Labels| {
        let Some(captures) = regex.captures(labels.get(source).unwrap_or_default()) else {
            return Ok(labels.clone());
        };
        let mut value = String::new();
        captures.expand(replacement, &mut value);
        set_label(request, labels, destination, &value)
    })
}

/// Evaluates `label_replace`.
pub(crate) fn replace(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    let mut vector = evaluator.vector(&args[0])?;
    let replace = replacer(args)?;
    for series in &mut vector {
        evaluator.count_work(1)?;
        series.labels = replace(&evaluator.request, &series.labels)?;
    }
    merge_duplicates(vector)
}

/// Evaluates `label_join`.
pub(crate) fn join(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    let mut vector = evaluator.vector(&args[0])?;
    let (destination, separator) = (text(&args[1]), text(&args[2]));
    let names: Vec<_> = args[3..].iter().map(text).collect();
    for name in &names {
        check_name(name, "source", "label_join")?;
    }
    check_name(destination, "destination", "label_join")?;
    for series in &mut vector {
        evaluator.count_work(1)?;
        let values = names.iter().map(|name| series.labels.get(name).unwrap_or_default());
        let value = values.collect::<Vec<_>>().join(separator);
        series.labels = set_label(&evaluator.request, &series.labels, destination, &value)?;
    }
    merge_duplicates(vector)
}

/// Evaluates `sort_by_label` and `sort_by_label_desc`, which only affect instant queries.
pub(crate) fn sort_by_label(
    evaluator: &mut Evaluator<'_>,
    args: &[Node],
    descending: bool,
) -> Result<Vec<StepSeries>> {
    let mut vector = evaluator.vector(&args[0])?;
    warn_if_range_query(evaluator, args);
    let names: Vec<_> = args[1..].iter().map(text).collect();
    let ascending = |a: &StepSeries, b: &StepSeries| {
        let by_label = names.iter().map(|name| {
            let [a, b] = [a, b].map(|series| series.labels.get(name).unwrap_or_default());
            natural_cmp(a, b)
        });
        by_label.fold(Ordering::Equal, Ordering::then).then_with(|| a.labels.cmp(&b.labels))
    };
    if evaluator.steps.count == 1 {
        evaluator.count_work(vector.len())?;
        vector.sort_by(|a, b| if descending { ascending(b, a) } else { ascending(a, b) });
    }
    Ok(vector)
}

/// Compares in natural order, in which runs of digits are compared as numbers: `n2` comes before
/// `n10`.
fn natural_cmp(mut a: &str, mut b: &str) -> Ordering {
    while !a.is_empty() && !b.is_empty() {
        let (left, right) = (take_run(&mut a), take_run(&mut b));
        let is_number = |run: &str| run.starts_with(|first: char| first.is_ascii_digit());
        let order = if is_number(left) && is_number(right) {
            let [left, right] = [left, right].map(|run| run.trim_start_matches('0'));
            // Without leading zeros, the number with more digits is the larger one.
            left.len().cmp(&right.len()).then_with(|| left.cmp(right))
        } else {
            left.cmp(right)
        };
        if order.is_ne() {
            return order;
        }
    }
    a.len().cmp(&b.len())
}

/// Removes and returns the leading run of digits, or of non-digits.
fn take_run<'a>(text: &mut &'a str) -> &'a str {
    let starts_with_digit = text.as_bytes().first().is_some_and(u8::is_ascii_digit);
    let end = text.bytes().position(|byte| byte.is_ascii_digit() != starts_with_digit);
    let (run, rest) = text.split_at(end.unwrap_or(text.len()));
    *text = rest;
    run
}

/// Returns the result of `absent`: a series that is 1 at each step where `node` has no series.
/// `present` has one entry per step, which is `true` if `node` has a series at that step.
pub(crate) fn absent_result(node: &Node, present: &[bool]) -> Vec<StepSeries> {
    let steps = present.iter().enumerate().filter(|(_, present)| !**present);
    let points: Points = steps.map(|(step, _)| Point::float(step, 1.0)).collect();
    if points.is_empty() {
        return Vec::new();
    }
    vec![StepSeries { labels: absent_labels(node), points }]
}

/// Returns the labels for the result of `absent(node)`, which come from the `=` matchers if `node`
/// is a selector: `absent(up{job="a"})` has the labels `{job="a"}`. A label is left out if another
/// matcher on the same label follows its `=` matcher.
pub(crate) fn absent_labels(node: &Node) -> Labels {
    let (Node::Selector(selector) | Node::Matrix(selector, _)) = node.unwrap_parens() else {
        return Labels::empty();
    };

    // A selector with `or` alternatives has no single set of labels.
    if !selector.or_matchers.is_empty() {
        return Labels::empty();
    }
    let mut labels: Vec<(&str, &str)> = Vec::new();
    let mut equal_names: Vec<&str> = Vec::new();
    for matcher in selector.matchers.iter().filter(|matcher| !is_metadata(matcher.name())) {
        if matcher.op() == MatchOp::Equal && !equal_names.contains(&matcher.name()) {
            labels.push((matcher.name(), matcher.value()));
            equal_names.push(matcher.name());
        } else {
            labels.retain(|(name, _)| *name != matcher.name());
        }
    }
    Labels::new(labels)
}
