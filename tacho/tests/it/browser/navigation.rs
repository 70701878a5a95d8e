//! Finding one's way: the first screen, the bar of sections, the search for panels, and what the
//! dashboard says where it has nothing to show.

use serde_json::json;
use std::time::Duration;
use tachometer::Registry;
use tachometer::catalogue::hotstuff2::HotStuffMetrics;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::rules::RuleFile;

use crate::browser::driver::{Browser, ENTER, ESCAPE};
use crate::browser::{check_phone_layout, visible_texts, wait_for_texts};
use crate::common::broker::{Broker, Process};

fn start(registry: &Registry) -> Process {
    let has_health = true;
    Process::start(registry, RuleFile::parse("rules.yml", "groups: []").expect("rules"), has_health)
}

/// Opens the dashboard of a Raft node that has further metrics, one of which has markup in its help.
fn open() -> (Process, Browser) {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).expect("a bundle");
    raft.running.set(1.0);
    registry.gauge("shop_stock", "<img> Items on the shelves.").expect("a gauge").set(7.0);
    registry.gauge("shop_shelves", "Their number.").expect("a gauge").set(2.0);
    registry.gauge("tachometer_example", "A metric of monitoring.").expect("a gauge").set(1.0);
    let mut process = start(&registry);
    for _ in 0..70 {
        raft.entries_committed.add(5);
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    browser.wait("the panels", |browser| browser.text("#panels .panel"));
    (process, browser)
}

/// Chooses a section with the keyboard, and checks that it has the focus and is in view below the bar.
fn check_jump(browser: &Browser, name: &str) {
    browser.run(&format!(
        "[...document.querySelectorAll('#sections button')].find((one) => one.textContent === {name:?}).focus()"
    ));
    browser.press(ENTER);
    let found = browser.run(
        "const bar = document.getElementById('sections').getBoundingClientRect();
         const { top } = document.activeElement.getBoundingClientRect();
         return [document.activeElement.ariaLabel, bar.top >= 0, top >= bar.bottom && top < innerHeight]",
    );
    assert_eq!(found, json!([name, true, true]));
    wait_for_texts(browser, "#sections [aria-current]", &[name]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_bar_jumps_to_each_section_and_follows_scrolling() {
    let (_process, browser) = open();
    let names = ["Overview", "Query", "Raft", "Other metrics", "Monitoring"];
    assert_eq!(visible_texts(&browser, "#sections button"), json!(names));
    for name in names.into_iter().rev() {
        check_jump(&browser, name);
    }
    browser.run("document.querySelector('[data-bundle=raft]').scrollIntoView(); scrollBy(0, 100)");
    wait_for_texts(&browser, "#sections [aria-current]", &["Raft"]);

    check_phone_layout(&browser, "sections-phone.png");
    let phone = json!({ "width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": true });
    browser.cdp("Emulation.setDeviceMetricsOverride", &phone);
    check_jump(&browser, "Raft");
    check_jump(&browser, "Overview");
    assert_eq!(browser.console_errors(), [""; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn a_search_shows_the_matching_panels_of_collapsed_sections() {
    let (_process, browser) = open();
    browser.press("f");
    assert_eq!(browser.run("return document.activeElement.id"), "find");
    // A match in the title comes before one in the description.
    browser.press("SHELVES");
    wait_for_texts(&browser, ".panel h4", &["shop_shelves", "shop_stock"]);
    wait_for_texts(&browser, ".panel .figure", &["2", "7"]);
    assert_eq!(browser.text("#matches .origin").as_deref(), Some("Other metrics › shop"));
    assert_eq!(visible_texts(&browser, "#health h2"), json!(["healthy"]));

    // Each word narrows the search, and the address keeps it.
    browser.press(&format!(" <img>{ENTER}"));
    assert_eq!(browser.run("return document.activeElement.id"), "matches");
    let link = browser.run("return location.href");
    browser.go("about:blank");
    browser.go(link.as_str().expect("an address"));
    wait_for_texts(&browser, ".panel h4", &["shop_stock"]);
    wait_for_texts(&browser, "#match-count", &["1 panel matches \"SHELVES <img>\"."]);
    assert_eq!(browser.count("main img"), 0);
    check_phone_layout(&browser, "search-phone.png");

    browser.press(&format!("fnowhere{ENTER}"));
    let text = browser.text("#match-count").expect("a summary");
    assert!(text.starts_with("No panel matches \"nowhere\"."), "{text}");
    browser.press(&format!("f{ESCAPE}"));
    wait_for_texts(&browser, "#panels h2", &["Raft", "Other metrics", "Monitoring"]);
    assert_eq!(browser.run("return location.hash"), "");

    // A jump ends a search.
    browser.press(&format!("raft{ENTER}"));
    assert_eq!(browser.count("#matches .panel"), 24);
    check_jump(&browser, "Monitoring");
    assert_eq!(browser.count("#matches .panel"), 0);
    assert_eq!(browser.console_errors(), [""; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn health_takes_one_line_and_leaves_the_first_screen_to_the_cluster() {
    let broker = Broker::start(1);
    let browser = Browser::start(1440, 900);
    browser.go(&broker.process.url());
    browser.wait_for_health("healthy");
    wait_for_texts(&browser, "#alerts h2", &["No alerts"]);
    let edge = |selector: &str, side: &str| {
        let script =
            format!("return document.querySelector({selector:?})?.getBoundingClientRect().{side}");
        browser.wait(selector, |browser| browser.run(&script).as_f64())
    };
    let height = edge("#nodes", "top") - edge("#health", "top");
    assert!(height < 70.0, "{height}");
    for chart in ["[data-metric=throughput] canvas", ".heatmap canvas"] {
        assert!(edge(&format!("#overview {chart}"), "bottom") < 700.0, "{chart}");
    }

    // The sentence has only what the chips and the alerts do not say.
    let script = "return import('./page/health.js').then(({ showHealth }) => [
        ['disk has a warning, an unnamed component is failing', []],
        ['disk has a warning; rules are behind', [{ what: 'An alert' }]],
        ['disk has a warning', [{ check: 'space', what: 'the disk is <b>full</b>' }]],
        ['the engine has stopped', []],
      ].map(([why, issues]) => {
        showHealth({ health: { status: 'warning', why, components: [{ name: 'disk', state: 'warning', issues }] } });
        return document.querySelector('#health .why').textContent;
      }))";
    let expected = ["", "rules are behind", "the disk is <b>full</b>", "the engine has stopped"];
    assert_eq!(browser.run(script), json!(expected));
}

#[test]
#[ignore = "needs Chromium"]
fn the_first_screen_of_a_chain_has_its_throughput_and_latency() {
    let registry = Registry::new();
    let chain = HotStuffMetrics::register(&registry).expect("a bundle");
    let mut process = start(&registry);
    for _ in 0..10 {
        chain.performance.transactions_committed.add(20);
        chain.consensus.block_commit_duration.record(Duration::from_millis(1));
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    let titles = ["Transactions committed", "Block commit latency"];
    wait_for_texts(&browser, "#overview .panel:has(canvas) h4", &titles);
    assert_eq!(browser.count("[data-metric=hotstuff_transactions_committed_total]"), 1);
}

#[test]
#[ignore = "needs Chromium"]
fn the_suggested_query_has_a_result_and_what_is_empty_says_why() {
    let (process, browser) = open();
    let suggestion = browser.run("return document.getElementById('query').placeholder");
    browser.press(&format!("/{}{ENTER}", suggestion.as_str().expect("a query")));
    wait_for_texts(&browser, "#answer td.number", &["5"]);

    let show = |view: &str, selector: &str, expected: &str| {
        browser.go("about:blank");
        browser.go(&format!("{}/#{view}", process.url()));
        wait_for_texts(&browser, selector, &[expected]);
    };
    let advice =
        "No series matches now. Check the names and labels, or widen the window of a rate.";
    show("q=nothing", "#answer .table", advice);
    let empty = "#matches .empty";
    show("find=raft_follower_lag_seconds", empty, "This metric has not been recorded");
    show("find=shop_stock&from=100&to=200", empty, "No data in this time range");
    let filtered = "No data for this filter in this time range";
    show("find=shop_stock&from=100&to=200&filter=a=b", empty, filtered);
}

#[test]
#[ignore = "needs Chromium"]
fn an_application_without_metrics_gets_a_hint_until_it_has_one() {
    let registry = Registry::new();
    registry.gauge("process_threads", "Every process has this.").expect("a gauge").set(1.0);
    let mut process = start(&registry);
    process.advance(1);
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    wait_for_texts(&browser, "#welcome h2", &["This application has recorded no metrics yet"]);
    check_phone_layout(&browser, "welcome-phone.png");

    registry.gauge("queue", "Orders that are waiting.").expect("a gauge").set(3.0);
    process.advance(1);
    wait_for_texts(&browser, "[data-metric=queue] .figure", &["3"]);
    assert_eq!(visible_texts(&browser, "#welcome"), json!([]));
}
