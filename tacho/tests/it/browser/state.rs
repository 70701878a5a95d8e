//! The dashboard's one state: every part follows the filter and the time, the URL restores the
//! place, and what is not current does not look it. The process runs on a manual clock.

use serde_json::json;
use std::time::Duration;
use tachometer::Registry;
use tachometer::catalogue::raft::{
    ElectionResult, NodeState, Outcome, RaftMetrics, RaftOperationMetrics,
};
use tachometer::rules::RuleFile;

use crate::browser::driver::{BACKSPACE, Browser, ENTER, ESCAPE};
use crate::browser::{save_screenshot, visible_texts, wait_for_texts};
use crate::common::broker::Process;

const RULES: &str = "groups: [{name: g, rules: [
    {alert: TermHigh, expr: 'raft_current_term > 1000', labels: {severity: critical}}]}]";
const VALUES: &str = "#answer td.number";

/// A Raft group of which node 1 is the leader.
struct Group {
    scope: Registry,
    raft: RaftMetrics,
    operations: RaftOperationMetrics,
}

impl Group {
    fn register(registry: &Registry, name: &str) -> Group {
        let scope = registry.scope([("group", name), ("replica", "1")]).expect("a scope");
        let raft = RaftMetrics::register(&scope).expect("a bundle");
        let operations = RaftOperationMetrics::register(&scope).expect("a bundle");
        raft.running.set(1.0);
        raft.current_leader.set(1.0);
        raft.node_state.member(["1"]).set(NodeState::Leader.value());
        Group { scope, raft, operations }
    }
}

/// Runs the groups "a" and "b" for 30 seconds. In second N, their terms are N and 100 + N.
fn start(registry: &Registry) -> (Process, [Group; 2]) {
    let groups = ["a", "b"].map(|name| Group::register(registry, name));
    let has_health = true;
    let rules = RuleFile::parse("rules.yml", RULES).expect("rules");
    let mut process = Process::start(registry, rules, has_health);
    for second in 1..=30 {
        for (group, first_term) in groups.iter().zip([0, 100]) {
            group.raft.current_term.set(f64::from(first_term + second));
            group.raft.entries_committed.inc();
            group.raft.proposals.at(Outcome::Ok).inc();
            group.operations.write_duration.record(Duration::from_millis(1));
            group.raft.commit_latency.record(1_000_000);
        }
        process.advance(1);
    }
    (process, groups)
}

fn open(browser: &Browser, address: &str) {
    browser.go("about:blank");
    browser.go(address);
}

fn wait_until(browser: &Browser, condition: &str) {
    let script = format!("return {condition}");
    browser.wait(condition, |browser| (browser.run(&script) == true).then_some(()));
}

/// Waits until an element is wholly within the window, and clear of the bar.
fn wait_in_view(browser: &Browser, selector: &str) {
    let condition = format!(
        "[document.querySelector({selector:?})?.getBoundingClientRect()].every((box) => box?.height > 0 \
         && box.top >= document.getElementById('sections').getBoundingClientRect().bottom && box.bottom <= innerHeight)"
    );
    wait_until(browser, &condition);
}

fn type_group(browser: &Browser, keys: &str) {
    wait_until(browser, "!document.getElementById('search').hidden");
    browser.run("document.getElementById('group').focus(); document.activeElement.select()");
    browser.press(keys);
}

#[test]
#[ignore = "needs Chromium"]
fn a_query_follows_the_filter_and_the_time_and_retries() {
    let (process, _groups) = start(&Registry::new());
    let (url, now) = (process.url(), process.now());
    let browser = Browser::start(1440, 900);
    browser.go(&format!("{url}/#q=sum(raft_current_term)"));
    wait_for_texts(&browser, VALUES, &["160"]);
    type_group(&browser, &format!("b{ENTER}"));
    wait_for_texts(&browser, "#answer :is(.figure, td.number)", &["130", "130"]);
    wait_for_texts(&browser, "#top #filters .name", &["group = b"]);

    // While queries fail, no figure of the previous range remains.
    let view = |query: &str, to: u64| {
        let hash = format!("q={query}&filter=group=b&from={}&to={to}", now - 25);
        browser.run(&format!("location.hash = {hash:?}"));
    };
    browser.run(
        "const send = fetch;
         window.isDown = true;
         window.fetch = (url, options) => isDown && `${url}`.includes('/query') ? Promise.reject(new TypeError('down')) : send(url, options)",
    );
    browser.click("#earlier");
    browser.wait("errors instead of values", |browser| {
        let values = browser.count("#answer :is(canvas, td.number, .figure:not(:empty))");
        (values == 0 && browser.text("#answer .error")? == "down").then_some(())
    });
    browser.run("isDown = false");
    browser.wait("a retry", |browser| {
        (browser.count("#answer :is(canvas, td.number)") == 2).then_some(())
    });

    view("sum(raft_current_term)", now - 10);
    wait_for_texts(&browser, "#answer :is(.figure, td.number)", &["120", "120"]);
    view("raft_current_term[3s]", now - 10);
    let samples = "[...document.querySelectorAll('.samples li')].map((one) => one.firstChild.data)";
    wait_until(&browser, &format!("{samples}.join() === '120,119,118'"));

    view("sum(raft_current_term)", now + 3600);
    wait_for_texts(&browser, VALUES, &["130"]);
    wait_for_texts(&browser, "#nodes tbody th", &["node 1"]);
    type_group(&browser, BACKSPACE);
    wait_for_texts(&browser, VALUES, &["160"]);
    assert_eq!(browser.count("#filters .chip"), 0);
}

#[test]
#[ignore = "needs Chromium"]
fn a_link_restores_its_place_and_a_phone_begins_with_what_matters() {
    const ELECTIONS: &str = "[data-metric=raft_elections_total]";

    let (process, _groups) = start(&Registry::new());
    let browser = Browser::start(1440, 900);
    let reopen = || open(&browser, browser.run("return location.href").as_str().expect("a URL"));
    browser.go(&process.url());
    // The two Raft bundles share one section.
    wait_for_texts(&browser, "#sections button", &["Overview", "Query", "Raft"]);
    browser.click("[data-section='raft/Elections'] summary");
    wait_until(&browser, "location.hash.includes('Elections')");
    reopen();
    wait_in_view(&browser, &format!("{ELECTIONS} canvas"));

    browser.run("scrollTo(0, 0)");
    wait_until(&browser, "location.hash.includes('at=overview')");
    open(&browser, &format!("{}/graph?g0.expr=raft_current_term", process.url()));
    wait_in_view(&browser, "#answer tbody");

    // An alert's panel and a recorded series both have this title.
    browser.press(&format!("fleader changes in 5{ENTER}"));
    wait_for_texts(&browser, "#matches h4", &["Leader changes in 5 minutes"]);
    browser.press(ESCAPE);
    wait_until(&browser, "!document.body.matches('.finding')");

    let phone = json!({ "width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": true });
    browser.cdp("Emulation.setDeviceMetricsOverride", &phone);
    open(&browser, &process.url());
    for part in ["#health h2", "#nodes tbody tr", "#overview .heatmap:has(canvas) .figure"] {
        wait_in_view(&browser, part);
    }
    save_screenshot(&browser, "first-screen-phone.png");
}

#[test]
#[ignore = "needs Chromium"]
fn counts_are_exact_and_what_has_ended_does_not_look_current() {
    let registry = Registry::new();
    let (mut process, [a, b]) = start(&registry);
    // `increase` extrapolates three elections to four, in an old series and in a new one.
    let c = Group::register(&registry, "c");
    for group in [&a, &c] {
        group.raft.elections.at(ElectionResult::Won).add(3);
    }
    b.scope.unregister();
    process.advance(1);
    process.advance(1);
    let browser = Browser::start(1440, 900);
    browser.go(&format!("{}/#find=raft_elections_total", process.url()));
    wait_for_texts(&browser, "#matches .legend .value", &["3", "3"]);

    let offered = "[...document.querySelectorAll('#groups option')].map(({ value }) => value)";
    wait_until(&browser, &format!("{offered}.join() === 'a,c'"));
    type_group(&browser, &format!("b{ENTER}"));
    browser.wait_for_health("gone");
    type_group(&browser, &format!("a{ENTER}"));
    browser.wait_for_health("healthy");

    a.raft.current_term.set(2000.0);
    process.advance(1);
    browser.wait_for_health("critical");
    process.stop_listening();
    browser.wait_for_health("unknown");
    assert_eq!(visible_texts(&browser, "#health .chip"), json!([]));
    let filter = browser.run("return getComputedStyle(document.getElementById('alerts')).filter");
    assert_eq!(filter, "grayscale(1)");
}
