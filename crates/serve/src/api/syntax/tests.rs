use super::*;
use tachometer_query::Query;
use tachometer_query::syntax::Inspect;

fn of(text: &str) -> Value {
    tree(Query::parse(text).unwrap().root())
}

fn a_selector(name: &str) -> Value {
    json!({
        "type": "vectorSelector", "name": name, "offset": 0, "timestamp": null, "startOrEnd": null,
        "matchers": [{ "name": "__name__", "value": name, "type": "=" }], "anchored": false, "smoothed": false,
    })
}

#[test]
fn selectors_have_their_matchers_and_times() {
    assert_eq!(of("up"), a_selector("up"));
    let mut wanted = a_selector("a");
    wanted["matchers"] = json!([
        { "name": "b", "value": "x.*", "type": "=~" },
        { "name": "__name__", "value": "a", "type": "=" },
    ]);
    wanted["type"] = json!("matrixSelector");
    wanted["range"] = json!(300_000);
    wanted["offset"] = json!(-60_000);
    wanted["timestamp"] = json!(1_500);
    assert_eq!(of("a{b=~\"x.*\"}[5m] @ 1.5 offset -1m"), wanted);
    let subquery = of("up[1h:1m] @ end()");
    assert_eq!(
        (&subquery["range"], &subquery["step"], &subquery["startOrEnd"], &subquery["expr"]),
        (&json!(3_600_000), &json!(60_000), &json!("end"), &a_selector("up"))
    );
}

#[test]
fn operators_have_their_matching() {
    let matching = |text: &str| of(text)["matching"].clone();
    let none = json!({ "lhs": null, "rhs": null });
    let one = |card: &str, on: bool, labels: &[&str], include: &[&str]| json!({ "card": card, "on": on, "labels": labels, "include": include, "fillValues": none });
    assert_eq!(matching("a + b"), one("one-to-one", false, &[], &[]));
    let text = "a * on (x, \"y z, )\") group_left (v) b";
    assert_eq!(matching(text), one("many-to-one", true, &["x", "y z, )"], &["v"]));
    assert_eq!(
        matching("a > bool ignoring (x) group_right b"),
        one("one-to-many", false, &["x"], &[])
    );
    assert_eq!(matching("a unless on (x) b"), one("many-to-many", true, &["x"], &[]));
    assert_eq!(matching("a + 1"), Value::Null);
    let less = of("-time() < bool 2");
    assert_eq!(
        (&less["op"], &less["bool"], &less["lhs"]["type"]),
        (&json!("<"), &json!(true), &json!("unaryExpr"))
    );
    assert_eq!(less["rhs"], json!({ "type": "numberLiteral", "val": "2" }));
}

#[test]
fn calls_and_aggregations_have_their_parts() {
    let sum = of("topk without (x) (3, (a))");
    assert_eq!(
        (&sum["op"], &sum["without"], &sum["grouping"]),
        (&json!("topk"), &json!(true), &json!(["x"]))
    );
    assert_eq!(sum["param"], json!({ "type": "numberLiteral", "val": "3" }));
    assert_eq!(sum["expr"], json!({ "type": "parenExpr", "expr": a_selector("a") }));
    let all = of("sum(a)");
    assert_eq!(
        (&all["param"], &all["without"], &all["grouping"]),
        (&Value::Null, &json!(false), &json!([]))
    );
    let function = |text: &str| of(text)["func"].clone();
    assert_eq!(
        function("histogram_quantile(0.9, rate(a[5m]))"),
        json!({ "name": "histogram_quantile", "argTypes": ["scalar", "vector"], "variadic": 0, "returnType": "vector" })
    );
    assert_eq!(
        function("round(a)"),
        json!({ "name": "round", "argTypes": ["vector", "scalar"], "variadic": 1, "returnType": "vector" })
    );
    assert_eq!(
        function("time()"),
        json!({ "name": "time", "argTypes": [], "variadic": 0, "returnType": "scalar" })
    );
}
