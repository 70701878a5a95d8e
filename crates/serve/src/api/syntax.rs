//! `/api/v1/format_query` and `/api/v1/parse_query`: an expression as people read it, and as a tree, both as Prometheus 3 has them.

use super::parameters::query;
use super::write::{plain, written};
use super::{Data, Form};
use serde_json::{Value, json};
use tachometer_query::Matcher;
use tachometer_query::syntax::Inspect;
use tachometer_query::syntax::{At, Binary, Ends, Grouping, ManySide, Node, Selector, Shift, Type};

pub(super) fn format(form: &Form) -> Data {
    Ok(written(&*query(form)?.root().pretty())?)
}

pub(super) fn parse(form: &Form) -> Data {
    let tree = tree(query(form)?.root()).to_string();
    Ok(written(crate::json::raw(tree))?)
}

fn tree(node: &Node) -> Value {
    match node {
        Node::Number(value) => {
            let mut text = String::new();
            plain(&mut text, *value);
            json!({ "type": "numberLiteral", "val": text })
        }
        Node::Text(text) => json!({ "type": "stringLiteral", "val": text }),
        Node::Selector(one) => selector(one, "vectorSelector"),
        Node::Matrix(one, range_ms) => {
            let mut tree = selector(one, "matrixSelector");
            tree["range"] = json!(range_ms);
            tree
        }
        Node::Subquery(one) => {
            let (timestamp, edge) = moment(&one.shift);
            json!({
                "type": "subquery", "expr": tree(&one.inner), "range": one.range_ms, "offset": one.shift.offset_ms,
                "step": one.step_ms.unwrap_or(0), "timestamp": timestamp, "startOrEnd": edge,
            })
        }
        Node::Paren(inner) => json!({ "type": "parenExpr", "expr": tree(inner) }),
        Node::Negate(inner) => json!({ "type": "unaryExpr", "op": "-", "expr": tree(inner) }),
        Node::Binary(one) => {
            let is_vector = [&one.lhs, &one.rhs].iter().all(|side| side.returns() == Type::Vector);
            json!({
                "type": "binaryExpr", "op": one.op.name(), "lhs": tree(&one.lhs), "rhs": tree(&one.rhs),
                "matching": is_vector.then(|| matching(one)), "bool": one.return_bool,
            })
        }
        Node::Aggregate(one) => {
            let (is_by, labels) = grouping(&one.grouping);
            json!({
                "type": "aggregation", "op": one.op.name(), "expr": tree(&one.inner), "param": one.param.as_ref().map(tree),
                "without": !is_by, "grouping": labels,
            })
        }
        Node::Call(name, function, args) => {
            let (types, variadic) = function.parameters();
            let types: Vec<_> = types.iter().map(|one| one.word()).collect();
            json!({
                "type": "call", "args": args.iter().map(tree).collect::<Vec<_>>(),
                "func": { "name": name, "argTypes": types, "variadic": variadic, "returnType": node.returns().word() },
            })
        }
    }
}

/// Whether these labels are the only ones, and which they are.
fn grouping(grouping: &Grouping) -> (bool, &[String]) {
    match grouping {
        Grouping::Only(labels) => (true, labels),
        Grouping::Without(labels) => (false, labels),
    }
}

fn matching(Binary { op, matching, .. }: &Binary) -> Value {
    let card = match matching.side {
        _ if ["and", "or", "unless"].contains(&op.name()) => "many-to-many",
        ManySide::Left => "many-to-one",
        ManySide::Right => "one-to-many",
        ManySide::None => "one-to-one",
    };
    let ((on, labels), [lhs, rhs]) = (grouping(&matching.labels), matching.fill);
    json!({
        "card": card, "on": on, "labels": labels, "include": matching.include, "fillValues": { "lhs": lhs, "rhs": rhs },
    })
}

fn selector(one: &Selector, kind: &str) -> Value {
    let matcher = |one: &Matcher| json!({ "name": one.name(), "value": one.value(), "type": one.op().as_str() });
    // A name before the braces comes last.
    let (name, others) = one.matchers.split_at(usize::from(one.is_named));
    let (timestamp, edge) = moment(&one.shift);
    json!({
        "type": kind, "name": name.first().map_or("", |name| name.value()), "offset": one.shift.offset_ms,
        "matchers": others.iter().chain(name).map(matcher).collect::<Vec<_>>(),
        "timestamp": timestamp, "startOrEnd": edge, "anchored": one.ends == Ends::Anchored,
        "smoothed": one.ends == Ends::Smoothed,
    })
}

/// What stands behind `@`: a time in milliseconds, or `start` or `end`.
fn moment(shift: &Shift) -> (Option<i64>, Option<&'static str>) {
    match shift.at {
        Some(At::Start) => (None, Some("start")),
        Some(At::End) => (None, Some("end")),
        Some(At::Time(time_ms)) => (Some(time_ms), None),
        None => (None, None),
    }
}

#[cfg(test)]
mod tests;
