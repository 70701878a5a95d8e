//! Functions that change or sort by labels, and the series that `absent` results in.

use super::super::error::{QueryError, Result};
use super::super::eval::Evaluation;
use super::super::labels::{Labels, is_of_metric};
use super::super::matcher::{MatchOp, anchored};
use super::super::plan::Node;
use super::super::request::Request;
use super::super::value::{Line, Point, Points, assemble};
use std::cmp::Ordering;
use tachometer_engine::limits::MAX_LABEL_VALUE_BYTES;

pub(super) fn text(node: &Node) -> &str {
    match node.bare() {
        Node::Text(text) => text,
        _ => "",
    }
}

/// Refuses what `function` is to use as a label's name, if it is none.
fn check_name(name: &str, what: &str, function: &str) -> Result<()> {
    let invalid = || format!("invalid {what} label name in {function}(): {name:?}");
    if name.is_empty() { Err(QueryError::execution(invalid())) } else { Ok(()) }
}

/// Says that sorting is of no use in a range query.
pub(super) fn check_sorted(evaluation: &Evaluation<'_>, args: &[Node]) {
    if evaluation.is_range {
        evaluation.warn(args[0].at(), || {
            "sort is ineffective for range queries since results are always ordered by labels"
                .into()
        });
    }
}

/// The labels with one more, which is new.
fn with(request: &Request, labels: &Labels, name: &str, value: &str) -> Result<Labels> {
    if value.len() > MAX_LABEL_VALUE_BYTES {
        return Err(QueryError::TooMany {
            what: "bytes in a label value",
            limit: MAX_LABEL_VALUE_BYTES as u64,
            advice: "build the value from fewer or shorter labels",
        });
    }
    request.take(labels.bytes() + value.len())?;
    Ok(labels.with(name, value))
}

/// `label_replace`
pub(crate) fn replace(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let mut lines = evaluation.vector(&args[0])?;
    let [to, replacement, from, pattern] = [1, 2, 3, 4].map(|index| text(&args[index]));
    let (regex, _) = anchored(pattern)?;
    check_name(to, "destination", "label_replace")?;
    for line in &mut lines {
        evaluation.worked(1)?;
        if let Some(captures) = regex.captures(line.labels.get(from).unwrap_or_default()) {
            let mut value = String::new();
            captures.expand(replacement, &mut value);
            line.labels = with(&evaluation.request, &line.labels, to, &value)?;
        }
    }
    assemble(lines)
}

/// `label_join`
pub(crate) fn join(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let mut lines = evaluation.vector(&args[0])?;
    let (to, separator) = (text(&args[1]), text(&args[2]));
    let names: Vec<_> = args[3..].iter().map(text).collect();
    names.iter().try_for_each(|name| check_name(name, "source", "label_join"))?;
    check_name(to, "destination", "label_join")?;
    for line in &mut lines {
        evaluation.worked(1)?;
        let values = names.iter().map(|name| line.labels.get(name).unwrap_or_default());
        let value = values.collect::<Vec<_>>().join(separator);
        line.labels = with(&evaluation.request, &line.labels, to, &value)?;
    }
    assemble(lines)
}

/// `sort_by_label` and `sort_by_label_desc`, in an instant query; a range query has no use for them.
pub(crate) fn sorted(
    evaluation: &mut Evaluation<'_>,
    args: &[Node],
    descending: bool,
) -> Result<Vec<Line>> {
    let mut lines = evaluation.vector(&args[0])?;
    check_sorted(evaluation, args);
    let names: Vec<_> = args[1..].iter().map(text).collect();
    let ascending = |a: &Line, b: &Line| {
        let by_label = names.iter().map(|name| {
            let [a, b] = [a, b].map(|line| line.labels.get(name).unwrap_or_default());
            natural(a, b)
        });
        by_label.fold(Ordering::Equal, Ordering::then).then_with(|| a.labels.cmp(&b.labels))
    };
    if evaluation.steps.count == 1 {
        evaluation.worked(lines.len())?;
        lines.sort_by(|a, b| if descending { ascending(b, a) } else { ascending(a, b) });
    }
    Ok(lines)
}

/// Natural order: digits compare as numbers, `n2` before `n10`.
fn natural(a: &str, b: &str) -> Ordering {
    let (mut a, mut b) = (a, b);
    while !a.is_empty() && !b.is_empty() {
        let (mine, theirs);
        (mine, a) = piece(a);
        (theirs, b) = piece(b);
        let digits = |piece: &str| piece.starts_with(|first: char| first.is_ascii_digit());
        let order = if digits(mine) && digits(theirs) {
            let [mine, theirs] = [mine, theirs].map(|piece| piece.trim_start_matches('0'));
            mine.len().cmp(&theirs.len()).then_with(|| mine.cmp(theirs))
        } else {
            mine.cmp(theirs)
        };
        if order.is_ne() {
            return order;
        }
    }
    a.len().cmp(&b.len())
}

/// Splits off the longest beginning of digits only, or without any.
fn piece(text: &str) -> (&str, &str) {
    let digit = |byte: &u8| byte.is_ascii_digit();
    let first = text.as_bytes().first().is_some_and(digit);
    let end = text.bytes().position(|byte| byte.is_ascii_digit() != first);
    text.split_at(end.unwrap_or(text.len()))
}

/// The series with the value 1 at the steps where `node` has no series.
pub(crate) fn missing(node: &Node, present: &[bool]) -> Vec<Line> {
    let steps = present.iter().enumerate().filter(|(_, present)| !**present);
    let points: Points = steps.map(|(step, _)| Point::float(step, 1.0)).collect();
    if points.is_empty() {
        return Vec::new();
    }
    vec![Line { labels: missing_labels(node), points }]
}

/// The labels that a selector asks for by a single `=`.
fn missing_labels(node: &Node) -> Labels {
    let (Node::Selector(selector) | Node::Matrix(selector, _)) = node.bare() else {
        return Labels::empty();
    };
    if !selector.others.is_empty() {
        return Labels::empty();
    }
    let mut labels: Vec<(&str, &str)> = Vec::new();
    let mut had: Vec<&str> = Vec::new();
    for matcher in selector.matchers.iter().filter(|matcher| !is_of_metric(matcher.name())) {
        if matcher.op() == MatchOp::Equal && !had.contains(&matcher.name()) {
            labels.push((matcher.name(), matcher.value()));
            had.push(matcher.name());
        } else {
            labels.retain(|(name, _)| *name != matcher.name());
        }
    }
    Labels::new(labels)
}
