//! `/api/v1/format_query` and `/api/v1/parse_query`, which pretty-print an expression and return
//! its syntax tree, respectively. Both produce the same output as Prometheus 3.

use super::parameters::query;
use super::serialize::to_json;
use super::{ApiError, Form, JsonResult};
use serde_json::{Value, json};
use tachometer_query::Matcher;
use tachometer_query::number::number_text;
use tachometer_query::syntax::{
    At, Binary, Boundary, Grouping, Inspect, ManySide, Node, Selector, TimeModifiers, Type,
};

pub(super) fn format(form: &Form) -> JsonResult {
    to_json(&*query(form)?.root().pretty())
}

pub(super) fn parse(form: &Form) -> JsonResult {
    to_json(tree(query(form)?.root())?)
}

/// Converts `node` and its children to Prometheus's JSON syntax tree.
fn tree(node: &Node) -> Result<Value, ApiError> {
    Ok(match node {
        Node::Number(value) => json!({ "type": "numberLiteral", "val": number_text(*value) }),
        Node::Text(text) => json!({ "type": "stringLiteral", "val": text }),
        Node::Selector(expr) => selector(expr, "vectorSelector")?,
        Node::Matrix(expr, range_ms) => {
            let mut tree = selector(expr, "matrixSelector")?;
            tree["range"] = json!(range_ms);
            tree
        }
        Node::Subquery(expr) => {
            let (timestamp, start_or_end) = at_modifier(&expr.time_modifiers);
            json!({
                "type": "subquery",
                "expr": tree(&expr.inner)?,
                "range": expr.range_ms,
                "offset": expr.time_modifiers.offset_ms,
                "step": expr.step_ms.unwrap_or(0),
                "timestamp": timestamp,
                "startOrEnd": start_or_end,
            })
        }
        Node::Paren(inner) => json!({ "type": "parenExpr", "expr": tree(inner)? }),
        Node::Negate(inner) => json!({ "type": "unaryExpr", "op": "-", "expr": tree(inner)? }),
        Node::Binary(expr) => {
            let both_are_vectors =
                [&expr.lhs, &expr.rhs].iter().all(|side| side.value_type() == Type::Vector);
            json!({
                "type": "binaryExpr",
                "op": expr.op.name(),
                "lhs": tree(&expr.lhs)?,
                "rhs": tree(&expr.rhs)?,
                "matching": both_are_vectors.then(|| matching(expr)),
                "bool": expr.return_bool,
            })
        }
        Node::Aggregate(expr) => {
            let (is_by, labels) = grouping(&expr.grouping);
            json!({
                "type": "aggregation",
                "op": expr.op.name(),
                "expr": tree(&expr.inner)?,
                "param": expr.param.as_ref().map(tree).transpose()?,
                "without": !is_by,
                "grouping": labels,
            })
        }
        Node::Call(name, function, args) => {
            let (types, variadic) = function.parameters();
            let types: Vec<_> = types.iter().map(|kind| kind.api_name()).collect();
            json!({
                "type": "call",
                "args": args.iter().map(tree).collect::<Result<Vec<_>, _>>()?,
                "func": {
                    "name": name,
                    "argTypes": types,
                    "variadic": variadic,
                    "returnType": node.value_type().api_name(),
                },
            })
        }
    })
}

/// Returns whether the clause is `by` or `on` (rather than `without` or `ignoring`), and its
/// labels.
fn grouping(grouping: &Grouping) -> (bool, &[String]) {
    match grouping {
        Grouping::Only(labels) => (true, labels),
        Grouping::Without(labels) => (false, labels),
    }
}

/// Describes how a binary operator matches the series of its two operands.
fn matching(Binary { op, matching, .. }: &Binary) -> Value {
    let cardinality = match matching.side {
        _ if ["and", "or", "unless"].contains(&op.name()) => "many-to-many",
        ManySide::Left => "many-to-one",
        ManySide::Right => "one-to-many",
        ManySide::None => "one-to-one",
    };
    let (on, labels) = grouping(&matching.labels);
    let [lhs, rhs] = matching.fill;
    json!({
        "card": cardinality,
        "on": on,
        "labels": labels,
        "include": matching.include,
        "fillValues": { "lhs": lhs, "rhs": rhs },
    })
}

/// Converts a selector to a node whose `type` is `kind`.
fn selector(expr: &Selector, kind: &str) -> Result<Value, ApiError> {
    if !expr.or_matchers.is_empty() {
        let reason = "the syntax tree cannot represent `or` inside a selector; write each \
                      alternative as a separate selector";
        return Err(ApiError::parameter("query", reason));
    }

    let matcher =
        |m: &Matcher| json!({ "name": m.name(), "value": m.value(), "type": m.op().as_str() });
    // If the metric name precedes the braces, Prometheus lists its matcher last.
    let (name, label_matchers) = expr.matchers.split_at(usize::from(expr.is_named));
    let (timestamp, start_or_end) = at_modifier(&expr.time_modifiers);
    Ok(json!({
        "type": kind,
        "name": name.first().map_or("", |name| name.value()),
        "offset": expr.time_modifiers.offset_ms,
        "matchers": label_matchers.iter().chain(name).map(matcher).collect::<Vec<_>>(),
        "timestamp": timestamp,
        "startOrEnd": start_or_end,
        "anchored": expr.boundary == Boundary::Anchored,
        "smoothed": expr.boundary == Boundary::Smoothed,
    }))
}

/// Returns the argument of the `@` modifier, either as a time in milliseconds or as the word
/// `start` or `end`. At most one of the two is `Some`.
fn at_modifier(time_modifiers: &TimeModifiers) -> (Option<i64>, Option<&'static str>) {
    match time_modifiers.at {
        Some(At::Start) => (None, Some("start")),
        Some(At::End) => (None, Some("end")),
        Some(At::Time(time_ms)) => (Some(time_ms), None),
        None => (None, None),
    }
}

#[cfg(test)]
mod tests;
