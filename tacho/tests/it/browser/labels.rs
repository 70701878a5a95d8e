//! The words and numbers on charts: the names in legends, and the ticks of axes.

use serde_json::json;
use tachometer::Registry;
use tachometer::catalogue::raft::{Outcome, RaftMetrics};
use tachometer::rules::RuleFile;

use crate::browser::driver::{Browser, ENTER};
use crate::browser::{save_screenshot, scroll_to, wait_for_texts};
use crate::common::broker::Process;

fn serve(registry: &Registry) -> Process {
    let has_health = false;
    Process::start(registry, RuleFile::parse("rules.yml", "groups: []").expect("rules"), has_health)
}

/// Opens the dashboard of three Raft nodes. The first two report each other as followers.
fn open() -> (Process, Browser) {
    let registry = Registry::new();
    let mut nodes = Vec::new();
    for (own, other, lag) in [("1", "2", 0.5), ("2", "1", 0.25)] {
        let raft = RaftMetrics::register(&registry.scope([("replica", own)]).expect("a scope"));
        let raft = raft.expect("a bundle");
        raft.current_term.set(1.0);
        let peer = raft.peer(other);
        peer.lag_seconds.set(lag);
        nodes.push((raft, peer));
    }
    let idle = RaftMetrics::register(&registry.scope([("replica", "3")]).expect("a scope"));
    idle.expect("a bundle").current_term.set(1.0);
    let mut process = serve(&registry);
    for _ in 0..5 {
        nodes[0].0.proposals.at(Outcome::Ok).add(4);
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    browser.wait("the panels", |browser| browser.text("#panels .panel"));
    (process, browser)
}

#[test]
#[ignore = "needs Chromium"]
fn a_legend_keeps_names_from_values_and_says_which_node_reports() {
    let (_process, browser) = open();
    let legend = |metric: &str| {
        let panel = format!("[data-metric={metric}]");
        let script = format!(
            "return [...document.querySelectorAll('{panel} .legend .value')].map((value) => value.previousSibling.textContent
               + getComputedStyle(value, '::before').content.replace(/none|\"/g, '') + ` ${{value.textContent}}`)"
        );
        browser.wait(metric, |browser| {
            scroll_to(browser, &panel);
            Some(browser.run(&script)).filter(|entries| *entries != json!([]))
        })
    };
    assert_eq!(legend("raft_current_term"), json!(["node 1: 1", "node 2: 1", "node 3: 1"]));
    let lags = ["follower 2 seen by node 1: 500 ms", "follower 1 seen by node 2: 250 ms"];
    assert_eq!(legend("raft_follower_lag_seconds"), json!(lags));

    // Series that stay at zero are only counted, until the user asks for them.
    let writes = "[data-metric=raft_proposals_total]";
    assert_eq!(legend("raft_proposals_total"), json!(["node 1 · result ok: 4/s"]));
    assert_eq!(browser.text(&format!("{writes} .more")).as_deref(), Some("5 more at 0"));
    browser.click(&format!("{writes} .more"));
    assert_eq!(browser.count(&format!("{writes} .legend .value")), 6);

    for (labels, declared, expected) in [
        (json!({ "result": "ok", "replica": "1" }), "{{result}}", "ok · node 1"),
        (json!({ "peer": "2", "replica": "1" }), "{{peer}}", "peer 2 seen by node 1"),
        (json!({ "code": "500", "shard": "5" }), "{{code}}", "code 500 · shard 5"),
        (json!({ "code": "500" }), "HTTP {{code}}", "HTTP 500"),
        (json!({ "node": "2", "replica": "1" }), "", "node 2 seen by node 1"),
        (json!({ "node": "1", "replica": "1" }), "", "node 1"),
        (json!({ "follower": "3", "group": "a/1" }), "", "a/1 · follower 3"),
    ] {
        let script = format!(
            "const labels = {labels};
             return import('./page/format.js').then(({{ named }}) => named(labels, {declared:?}, Object.keys(labels), ''))"
        );
        assert_eq!(browser.run(&script), expected);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn a_lane_of_terms_says_so_beside_its_group() {
    let (_process, browser) = open();
    let script = "return import('./page/timeline.js').then(({ drawTimeline }) => [['a'], ['a', 'b']].map((groups) => {
        const chart = { panel: {}, draw() {} };
        const rows = groups.map((group) => ({ name: group, labels: { group }, values: [1] }));
        drawTimeline(chart, { times: [1], step: 1 }, { all: [], states: [], numbers: [{ title: 'Term', rows }], changes: [] });
        return chart.lanes.drawn.map(({ name }) => name);
      }))";
    assert_eq!(browser.run(script), json!([["term"], ["a · term", "b · term"]]));
}

#[test]
#[ignore = "needs Chromium"]
fn the_throughput_adds_up_groups_that_differ_in_a_label_without_a_role() {
    let registry = Registry::new();
    let mut replicas = Vec::new();
    for topic in ["orders", "payments"] {
        for (replica, in_sync) in [("1", 2.0), ("2", 0.0)] {
            let scope =
                registry.scope([("topic", topic), ("partition", "0"), ("replica", replica)]);
            let raft = RaftMetrics::register(&scope.expect("a scope")).expect("a bundle");
            raft.isr_size.set(in_sync);
            replicas.push(raft);
        }
    }
    let mut process = serve(&registry);
    for _ in 0..20 {
        for raft in &replicas {
            raft.entries_committed.add(10);
        }
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    browser.wait("the entries of both topics", |browser| {
        let text = browser.text("[data-metric=throughput]")?;
        text.split("entries").nth(1)?.trim_start().starts_with("20/s").then_some(())
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_group_is_found_by_any_label_of_a_group_without_the_ids_of_its_nodes() {
    for (labels, text, chips) in [
        (&["partition"][..], "partition=2", &["partition = 2"][..]),
        (&["shard", "partition"], "shard=2", &["shard = 2", "partition = 2"]),
    ] {
        let registry = Registry::new();
        let _replicas = ["1", "2"].map(|value| {
            let scope = registry.scope(labels.iter().map(|name| (*name, value))).expect("a scope");
            let raft = RaftMetrics::register(&scope).expect("a bundle");
            raft.current_term.set(1.0);
            raft
        });
        let mut process = serve(&registry);
        process.advance(1);
        let browser = Browser::start(1440, 900);
        browser.go(&process.url());
        browser.wait("the search box", |browser| {
            (browser.count("#search:not([hidden])") == 1).then_some(())
        });
        browser.run("document.getElementById('group').focus()");
        browser.press(&format!("{text}{ENTER}"));
        wait_for_texts(&browser, "#filters .name", chips);
        save_screenshot(&browser, "partition.png");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn only_a_typed_query_is_told_of_a_similar_name() {
    let (_process, browser) = open();
    let script = "return import('./page/panel.js').then(({ Panel }) => Promise.all([
        { kind: 'lines', targets: [{ expression: 'raft_current_team', legend: '' }] },
        { kind: 'heatmap', histogram: 'raft_current_team', targets: [] },
        { kind: 'lines', targets: [{ expression: 'raft_current_team', legend: '' }], isQuery: true },
      ].map(async (spec) => {
        const clock = { now: Number((await (await fetch('api/v1/query?query=time()')).json()).data.result[1]), least: 1 };
        const panel = new Panel({ metric: 'raft_current_team', title: '', thresholds: [], labels: [], ...spec }, () => clock, () => {}, () => {});
        await panel.load();
        return panel.error?.message ?? panel.element.textContent.includes('did you mean raft_current_term');
      })))";
    assert_eq!(browser.run(script), json!([false, false, true]));
}

#[test]
#[ignore = "needs Chromium"]
fn a_timestamp_is_charted_as_its_age() {
    let registry = Registry::new();
    let backup = registry.gauge("backup_timestamp_seconds", "The last backup.").expect("a gauge");
    let mut process = serve(&registry);
    backup.set(process.now() as f64);
    for _ in 0..7 {
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    wait_for_texts(&browser, "[data-metric=backup_timestamp_seconds] .figure", &["7 s"]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_ticks_of_an_axis_are_round_and_have_one_unit_and_precision() {
    const MIB: f64 = 1_048_576.0;
    let (_process, browser) = open();
    let cases: [(&str, [f64; 2], &[&str]); 8] = [
        ("number", [0.0, 0.018], &["0", "0.005", "0.010", "0.015"]),
        ("bytes", [27.5 * MIB, 34.5 * MIB], &["28 MiB", "30 MiB", "32 MiB", "34 MiB"]),
        ("bytes_per_second", [0.0, 3_500.0], &["0", "1 KiB/s", "2 KiB/s", "3 KiB/s"]),
        ("seconds", [0.0, 1.7], &["0", "0.5 s", "1.0 s", "1.5 s"]),
        ("seconds", [0.0, 1_000.0], &["0", "5 min", "10 min", "15 min"]),
        ("per_second", [0.0, 17_000.0], &["0", "5 k/s", "10 k/s", "15 k/s"]),
        ("ratio", [1.0, 1.0], &["0", "25 %", "50 %", "75 %", "100 %"]),
        // There is nothing between two terms.
        ("number", [5.0, 6.0], &["5", "6"]),
    ];
    for (unit, values, expected) in cases {
        let script = format!(
            "return import('./page/chart.js').then(async ({{ Chart, Frame, drawLines }}) => {{
               const chart = new Chart(document.body.appendChild(document.createElement('div')), {{ unit: '{unit}' }}, {{}});
               drawLines(chart, new Frame(1, 2, 1), [{{ key: 'a', values: {values:?} }}], {{ from: 1, to: 2 }});
               await new Promise((done) => setTimeout(done));
               return chart.plot.axes[1]._values;
             }})"
        );
        assert_eq!(browser.run(&script), json!(expected), "{unit} {values:?}");
    }
}
