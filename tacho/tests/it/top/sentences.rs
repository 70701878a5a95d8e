//! The sentences that the server writes and `tacho top` shows: diagnoses, the descriptions of
//! alerts, and notes on slow operations.

use serde_json::{Value, json};
use tachometer::Registry;
use tachometer::rules::RuleFile;

use crate::common::broker::Process;
use crate::common::command::{output, tacho};
use crate::common::scrape::get;
use crate::inputs::server;

const DIAGNOSIS: &str = "The disk of node 3 (n3) is slow: its log appends take 2.1 s, while those of \
                         the other nodes take 1.2 ms, and the quorum waits for it.";

fn response(request: &str) -> Value {
    let annotations =
        json!({ "summary": "Commits are slow", "description": "The longest stage is apply." });
    let alert = |severity: &str| {
        let labels = json!({ "alertname": "Slow", "severity": severity });
        json!({ "labels": labels, "annotations": annotations, "state": "firing" })
    };
    let cause = |node: &str, alert: u32, diagnosis: Value| {
        json!({
            "node": node, "since": "2023-11-14T22:13:20Z", "groups": 1, "alerts": [alert],
            "rules": [{ "firing": 7, "pending": 1 }], "diagnosis": diagnosis,
        })
    };
    if request.contains("/health") {
        json!({ "status": "critical", "generated_at": 1_700_000_012,
                "components": [{ "name": "storage", "state": "healthy", "pending": [{ "what": DIAGNOSIS }] }] })
    } else if request.contains("/live?stream=false") {
        let causes = [
            cause("node 3", 0, json!({ "text": DIAGNOSIS, "advice": "Check the disk." })),
            cause("node 1", 1, Value::Null),
        ];
        json!({ "data": { "alerts": [alert("warning"), alert("critical")], "causes": causes } })
    } else if request.contains("/slowest") {
        let stages = json!([{ "name": "queue", "duration": 0.125 }, { "name": "replication", "duration": 2.0 }]);
        json!({ "data": [{
            "metric": "write_seconds", "labels": { "instance": "n1" }, "id": "7", "duration": 2.125,
            "stages": stages, "note": "The quorum waited for node 3.",
        }] })
    } else {
        json!({ "data": [] })
    }
}

#[test]
fn a_row_leads_with_its_diagnosis_and_an_operation_has_its_note() {
    let url = server(|request| (200, response(request).to_string()));
    let (output, text, err) = output(tacho("top --once").arg(url));
    assert!(output.status.success(), "{err}");
    let words = text.replace('│', " ").split_whitespace().collect::<Vec<_>>().join(" ");
    for expected in [
        // The server's order stands, although the second row is more severe.
        &*format!(
            "firing warning {DIAGNOSIS} node 3 Commits are slow for 12s Slow +7 \
             The longest stage is apply. Check the disk. firing critical node 1 Commits are slow"
        ),
        "storage pending",
        "replication 2.00 s, queue 125 ms instance=n1 id 7 write_seconds The quorum waited for node 3.",
    ] {
        assert!(words.contains(expected), "{expected:?} is missing in\n{text}");
    }
}

#[test]
fn with_shared_series_the_number_of_groups_is_left_out() {
    let url = server(|request| {
        let mut body = response(request);
        if request.contains("/bundles") {
            body["data"] =
                json!([{ "id": "raft_group_counts", "title": "Groups", "sections": [] }]);
        } else if request.contains("/live") {
            body["data"]["causes"][0]["groups"] = json!(3);
        }
        (200, body.to_string())
    });
    let (_, text, err) = output(tacho("top --once").arg(url));
    assert!(text.contains("node 3 Commits are slow") && !text.contains("3 groups"), "{text}{err}");
}

#[test]
fn the_sections_about_the_process_come_last() {
    let url = server(|request| {
        let mut body = response(request);
        if request.contains("/bundles") {
            let bundle = |id: &str| json!({ "id": id, "title": id, "sections": [{ "title": "", "panels": [] }] });
            body["data"] = json!([bundle("process"), bundle("raft")]);
        }
        (200, body.to_string())
    });
    let (_, text, err) = output(tacho("top --once").arg(url));
    assert!(text.contains("Overview  raft  process"), "{text}{err}");
}

#[test]
fn a_bundle_that_nothing_records_comes_last_and_is_not_in_the_overview() {
    let url = server(|request| {
        let mut body = response(request);
        if request.contains("/bundles") {
            let bundle = |id: &str| {
                let title = format!("Panel of {id}");
                let panel = json!({ "metric": id, "title": title, "headline": true });
                json!({ "id": id, "title": id, "sections": [{ "title": "", "panels": [panel] }] })
            };
            body["data"] = json!([bundle("store"), bundle("process"), bundle("raft")]);
        } else if request.contains("/label/__name__/values") {
            body["data"] = json!(["process", "raft_bucket"]);
        }
        (200, body.to_string())
    });
    let (_, text, err) = output(tacho("top --once").arg(url));
    assert!(text.contains("Overview  raft  process  store"), "{text}{err}");
    assert!(text.contains("Panel of raft") && !text.contains("Panel of store"), "{text}");
}

#[test]
fn a_legend_has_the_label_remainder_only_if_it_says_more_than_the_group() {
    let url = server(|request| {
        let mut body = response(request);
        if request.contains("/bundles") {
            let panel =
                json!({ "headline": true, "targets": [{ "expression": "lag", "legend": "" }] });
            let section = json!({ "title": "", "panels": [panel] });
            body["data"] = json!([{ "id": "kv", "title": "Store", "sections": [section] }]);
        } else if request.contains("/query_range") {
            let values = json!([[1_700_000_010, "1"]]);
            let result = json!([
                { "metric": { "group": "a" }, "values": values },
                { "metric": { "group": "(other)", "remainder": "true" }, "values": values },
                { "metric": { "group": "(other)", "remainder": "until 17" }, "values": values },
            ]);
            body["status"] = json!("success");
            body["data"] = json!({ "resultType": "matrix", "result": result });
        }
        (200, body.to_string())
    });
    let (output, text, err) = output(tacho("top --once").arg(url));
    assert!(output.status.success(), "{err}");
    assert!(text.matches("(other)").count() == 2 && !text.contains("true"), "{text}");
    assert!(text.contains("until 17"), "{text}");
}

#[test]
fn a_listener_sends_a_single_update_on_request() {
    let file = "groups: [{name: g, rules: [{alert: Always, expr: vector(1)}]}]";
    let rules = RuleFile::parse("rules.yml", file).expect("rules");
    let has_health = true;
    let mut process = Process::start(&Registry::new(), rules, has_health);
    process.advance(1);
    let address = process.url().trim_start_matches("http://").parse().expect("an address");
    let (status, body) = get(address, "/api/v1/live?limit=5&stream=false").expect("a response");
    let update: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!((status, &update["data"]["causes"][0]["rules"][0]["name"]), (200, &json!("Always")));
}
