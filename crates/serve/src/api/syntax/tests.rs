//! Tests the syntax trees that `/api/v1/parse_query` returns.

use super::*;
use tachometer_query::Query;
use tachometer_query::syntax::Inspect;

fn parse_tree(text: &str) -> Value {
    tree(Query::parse(text).unwrap().root()).unwrap()
}

fn selector_json(name: &str) -> Value {
    json!({
        "type": "vectorSelector", "name": name, "offset": 0, "timestamp": null, "startOrEnd": null,
        "matchers": [{ "name": "__name__", "value": name, "type": "=" }],
        "anchored": false, "smoothed": false,
    })
}

#[test]
fn selectors_include_matchers_and_time_modifiers() {
    assert_eq!(parse_tree("up"), selector_json("up"));
    let mut expected = selector_json("a");
    expected["matchers"] = json!([
        { "name": "b", "value": "x.*", "type": "=~" },
        { "name": "__name__", "value": "a", "type": "=" },
    ]);
    expected["type"] = json!("matrixSelector");
    expected["range"] = json!(300_000);
    expected["offset"] = json!(-60_000);
    expected["timestamp"] = json!(1_500);
    assert_eq!(parse_tree("a{b=~\"x.*\"}[5m] @ 1.5 offset -1m"), expected);
    let subquery = parse_tree("up[1h:1m] @ end()");
    assert_eq!(
        (&subquery["range"], &subquery["step"], &subquery["startOrEnd"], &subquery["expr"]),
        (&json!(3_600_000), &json!(60_000), &json!("end"), &selector_json("up"))
    );
}

#[test]
fn selectors_with_alternatives_are_rejected() {
    for text in ["{a='1' or b='2'}", "1 + sum(rate(up{a='1' or b='2'}[1m]))"] {
        let error = tree(Query::parse(text).unwrap().root()).unwrap_err();
        assert_eq!(error.into_reply().code.number(), 400, "{text}");
    }
    assert_eq!(parse_tree("{a='1'} or {b='2'}")["op"], "or");
}

#[test]
fn binary_operators_include_vector_matching() {
    let matching = |text: &str| parse_tree(text)["matching"].clone();
    let no_fill = json!({ "lhs": null, "rhs": null });
    let expected_matching = |card: &str, on: bool, labels: &[&str], include: &[&str]| {
        json!({
            "card": card, "on": on, "labels": labels, "include": include, "fillValues": no_fill,
        })
    };
    assert_eq!(matching("a + b"), expected_matching("one-to-one", false, &[], &[]));
    let text = "a * on (x, \"y z, )\") group_left (v) b";
    assert_eq!(matching(text), expected_matching("many-to-one", true, &["x", "y z, )"], &["v"]));
    assert_eq!(
        matching("a > bool ignoring (x) group_right b"),
        expected_matching("one-to-many", false, &["x"], &[])
    );
    assert_eq!(matching("a unless on (x) b"), expected_matching("many-to-many", true, &["x"], &[]));
    assert_eq!(matching("a + 1"), Value::Null);
    let comparison = parse_tree("-time() < bool 2");
    assert_eq!(
        (&comparison["op"], &comparison["bool"], &comparison["lhs"]["type"]),
        (&json!("<"), &json!(true), &json!("unaryExpr"))
    );
    assert_eq!(comparison["rhs"], json!({ "type": "numberLiteral", "val": "2" }));
}

#[test]
fn calls_and_aggregations_include_their_parameters() {
    let topk = parse_tree("topk without (x) (3, (a))");
    assert_eq!(
        (&topk["op"], &topk["without"], &topk["grouping"]),
        (&json!("topk"), &json!(true), &json!(["x"]))
    );
    assert_eq!(topk["param"], json!({ "type": "numberLiteral", "val": "3" }));
    assert_eq!(topk["expr"], json!({ "type": "parenExpr", "expr": selector_json("a") }));
    let ungrouped = parse_tree("sum(a)");
    assert_eq!(
        (&ungrouped["param"], &ungrouped["without"], &ungrouped["grouping"]),
        (&Value::Null, &json!(false), &json!([]))
    );
    let function = |text: &str| parse_tree(text)["func"].clone();
    assert_eq!(
        function("histogram_quantile(0.9, rate(a[5m]))"),
        json!({
            "name": "histogram_quantile", "argTypes": ["scalar", "vector"],
            "variadic": 0, "returnType": "vector",
        })
    );
    assert_eq!(
        function("round(a)"),
        json!({
            "name": "round", "argTypes": ["vector", "scalar"],
            "variadic": 1, "returnType": "vector",
        })
    );
    assert_eq!(
        function("time()"),
        json!({ "name": "time", "argTypes": [], "variadic": 0, "returnType": "scalar" })
    );
}
