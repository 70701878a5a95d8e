//! The sentences that the server writes and the dashboard shows: diagnoses, the annotations of
//! alerts, and notes on slow operations. The responses are made up here.

use serde_json::{Value, json};
use tachometer::rules::RuleFile;
use tachometer::{Registry, Unit};

use crate::browser::check_phone_layout;
use crate::browser::driver::Browser;
use crate::common::broker::Process;

/// Opens the dashboard of a service with one histogram.
fn open() -> (Process, Browser) {
    let registry = Registry::new();
    let writes = registry.metric("write_seconds", "Writes.").unit(Unit::Nanoseconds);
    let writes = writes.histogram().expect("a histogram");
    let rules = RuleFile::parse("rules.yml", "groups: []").expect("rules");
    let has_health = true;
    let mut process = Process::start(&registry, rules, has_health);
    for _ in 0..5 {
        writes.record(1_000_000);
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    browser.wait("the heat map", |browser| browser.text(".heatmap:has(canvas)"));
    (process, browser)
}

#[test]
#[ignore = "needs Chromium"]
fn a_row_leads_with_its_diagnosis_and_follows_its_changes() {
    let (process, browser) = open();
    let tick = |diagnosis: &str| {
        let annotations = json!({
            "summary": "Commits are slow",
            "description": "The longest stage is apply.",
            "action": "Run `tacho <slowest>` now.",
        });
        let alert = json!({ "labels": { "alertname": "Slow" }, "annotations": annotations, "state": "firing" });
        let cause = |node: &str, severity: &str, diagnosis: Value| {
            json!({
                "node": node, "state": "firing", "severity": severity, "since": "2023-11-14T22:13:20Z",
                "groups": 1, "rules": [], "alerts": [0], "diagnosis": diagnosis,
            })
        };
        // The server's order stands, although the second row is more severe.
        let causes = [
            cause("node 3", "warning", json!({ "text": diagnosis })),
            cause("node 1", "critical", Value::Null),
        ];
        json!({ "alerts": [alert], "causes": causes })
    };
    let script = format!(
        "return import('/page/alerts.js').then(({{ showAlerts }}) => [{}, {}].map((tick) => {{
           showAlerts(tick, null, 1700000010);
           return [...document.querySelectorAll('.alert')].map((row) =>
             [...row.querySelectorAll('.node, .lead, .description, .action, .action code')].map((part) => part.textContent));
         }}))",
        tick("Its disk takes 2 s."),
        tick("Its disk takes <b>3</b> s."),
    );
    let rows = |diagnosis: &str| {
        let (action, code) = ("Run tacho <slowest> now.", "tacho <slowest>");
        json!([
            ["node 3", diagnosis, "Commits are slow: The longest stage is apply.", action, code],
            ["node 1", "Commits are slow", "The longest stage is apply.", action, code],
        ])
    };
    let expected = json!([rows("Its disk takes 2 s."), rows("Its disk takes <b>3</b> s.")]);
    assert_eq!(browser.run(&script), expected);
    // Updates would replace the rows.
    process.stop_listening();
    browser.wait_for_health("unknown");
    browser.run(&script);
    check_phone_layout(&browser, "alerts-phone.png");
}

#[test]
#[ignore = "needs Chromium"]
fn no_firing_row_is_scrolled_out_of_view() {
    let (_process, browser) = open();
    let alert = json!({ "labels": { "alertname": "Slow" }, "state": "firing" });
    let cause = json!({
        "node": "node 1", "state": "firing", "since": "2023-11-14T22:13:20Z", "groups": 1, "rules": [], "alerts": [0],
    });
    let tick = json!({ "alerts": [alert], "causes": vec![cause; 8] });
    let script = format!(
        "return import('/page/alerts.js').then(({{ showAlerts }}) => {{
           showAlerts({tick}, null, 1700000010);
           const list = document.querySelector('.alerts');
           return [list.children.length, list.scrollHeight - list.clientHeight];
         }})"
    );
    assert_eq!(browser.run(&script), json!([8, 0]));
}

#[test]
#[ignore = "needs Chromium"]
fn a_slow_operation_shows_its_instance_and_note_and_no_name_reverses_its_duration() {
    let (process, browser) = open();
    let operation = |stage: &str| {
        json!({
            "metric": "write_seconds", "labels": { "instance": "n1" }, "id": "7", "start": process.now(),
            "duration": 0.123, "stages": [{ "name": stage, "duration": 0.123 }], "note": "Waited for node 3.",
        })
    };
    let operations = [operation("a\u{202e}b"), operation("\u{2069}\u{202e}"), operation("שלב")];
    let response = json!({ "status": "success", "data": operations });
    browser.run(&format!(
        "const {{ fetch }} = window;
         window.fetch = async (url, options) => `${{url}}`.includes('/slowest') ? Response.json({response}) : fetch(url, options)"
    ));
    browser.click("[data-tool=slowest]:not([hidden])");
    let remark = browser.wait("the note", |browser| browser.text(".slowest .remark"));
    assert_eq!(remark, "Waited for node 3.");
    assert_eq!(browser.text(".slowest .node").as_deref(), Some("n1"));
    // On the screen, the name's first character and those of "123 ms" must run from left to right.
    let is_in_order = "return [...document.querySelectorAll('td.longest')].map((cell) => {
        const edge = (text, at) => {
          const range = new Range();
          range.setStart(text, at);
          range.setEnd(text, at + 1);
          return range.getBoundingClientRect().left;
        };
        const name = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT).nextNode();
        const edges = [edge(name, 0), ...[6, 5, 4, 2, 1].map((back) => edge(cell.lastChild, cell.lastChild.length - back))];
        return edges.every((left, at) => at === 0 || left > edges[at - 1]);
      })";
    assert_eq!(browser.run(is_in_order), json!([true, true, true]));
}
