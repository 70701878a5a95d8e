//! Tests the dashboard's controls for panels and for the time range. The service under test runs on
//! a manual clock.

use serde_json::json;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::rules::RuleFile;
use tachometer::{Counter, FamilyOf, Histogram, Registry, Unit};

use crate::browser::check_phone_layout;
use crate::browser::driver::{Browser, ENTER};
use crate::common::broker::Process;

const COMMITTED: &str = "[data-metric=raft_entries_committed_total]";
const TERM: &str = "[data-metric=raft_current_term]";
const DURATION: &str = "[data-metric=shop_request_duration_seconds]";
const ORDERS: &str = "[data-metric=shop_orders]";
const REQUESTS: &str = "[data-metric=shop_requests_total]";
const STOCK: &str = "[data-metric=shop_stock]";

/// Runs a service for a minute. It has two Raft groups of three nodes, which commit 10 and 30
/// entries per second. It also has three routes with 5 requests per second each. One route is slow,
/// and one has a very long name that looks like markup.
fn shop() -> Process {
    let registry = Registry::new();
    let mut replicas = Vec::new();
    for (group, commits) in [("a", 10), ("b", 30)] {
        for replica in 1..=3 {
            let scope = registry.scope([("group", group), ("replica", &*replica.to_string())]);
            let raft = RaftMetrics::register(&scope.expect("a scope")).expect("a bundle");
            raft.current_term.set(f64::from(replica) + commits as f64);
            replicas.push((raft, commits));
        }
    }
    let durations = registry.metric("shop_request_duration_seconds", "Request duration.");
    let durations: FamilyOf<Histogram, [String; 1]> =
        durations.unit(Unit::Nanoseconds).keys(["route"]).family_of().expect("a family");
    let requests: FamilyOf<Counter, [String; 1]> = registry
        .metric("shop_requests_total", "Requests.")
        .keys(["route"])
        .family_of()
        .expect("a family");
    let stock = registry.gauge("shop_stock", "Items in stock.").expect("a gauge");
    let orders = registry.gauge("shop_orders", "Open orders.").expect("a gauge");
    let rule = "{alert: Busy, expr: 'shop_requests_total > 0', labels: {severity: critical}, \
                annotations: {summary: '{{ $labels.route }} is busy'}}";
    let rules = RuleFile::parse("rules.yml", &format!("groups: [{{name: g, rules: [{rule}]}}]"));
    let has_health = true;
    let mut process = Process::start(&registry, rules.expect("rules"), has_health);
    let long = format!("<img>{}", "W".repeat(240));
    for second in 1..=60 {
        for (route, milliseconds) in [("/cart", 2), ("/search", 400), (&*long, 1)] {
            durations.at([route]).record(milliseconds * 1_000_000);
            requests.at([route]).add(5);
        }
        for (raft, commits) in &replicas {
            raft.entries_committed.add(*commits);
        }
        stock.set(123_456_000.0 + f64::from(second));
        orders.set(f64::from(second));
        process.advance(1);
    }
    process
}

/// Waits until the element `part` of `panel` has exactly `text`. Both are CSS selectors. Scrolls to
/// the panel first, because only visible panels load.
fn wait_for_text(browser: &Browser, panel: &str, part: &str, text: &str) {
    browser.wait(&format!("{text:?} in {panel} {part}"), |browser| {
        browser.run(&format!("document.querySelector('{panel}')?.scrollIntoView()"));
        browser.text(&format!("{panel} {part}")).filter(|found| found == text)
    });
}

fn reload(browser: &Browser) {
    let link = browser.run("return location.href");
    browser.go("about:blank");
    browser.go(link.as_str().expect("an address"));
}

fn check_totals(browser: &Browser) {
    wait_for_text(browser, REQUESTS, ".figure", "total 15/s");
    // All three nodes count every entry of their group, but the total counts each entry only once.
    wait_for_text(browser, COMMITTED, ".figure", "total 40/s");
    browser.click(&format!("{COMMITTED} [data-tool=split]"));
    browser.click(&format!("{COMMITTED} [data-label='*']"));
    wait_for_text(browser, COMMITTED, ".figure", "40/s");
    browser.click(&format!("{COMMITTED} [data-label=group]"));
    // A legend's text has no separators. This one reads "b", "30/s", "a", "10/s".
    wait_for_text(browser, COMMITTED, ".legend", "b30/sa10/s");
    browser.click(&format!("{COMMITTED} [data-label=replica]"));
    wait_for_text(browser, COMMITTED, ".legend", "node 140/snode 240/snode 340/s");
    wait_for_text(browser, COMMITTED, "h4", "Entries committed per second · total by node");
}

fn check_splitting(browser: &Browser) {
    // A gauge shows the maximum of each group instead of the sum: 33 for "b" and 13 for "a".
    browser.click(&format!("{TERM} [data-tool=split]"));
    wait_for_text(browser, TERM, ".split", "DefaultBy groupBy node");
    browser.click(&format!("{TERM} [data-label=group]"));
    wait_for_text(browser, TERM, ".legend", "b33a13");

    browser.click(&format!("{DURATION} [data-tool=split]"));
    browser.click(&format!("{DURATION} [data-label=route]"));
    wait_for_text(browser, DURATION, ".legend .name", "route /search");
    reload(browser);
    wait_for_text(browser, DURATION, ".legend .name", "route /search");
    let p99 = browser.text(&format!("{DURATION} .legend .value")).expect("a value");
    let milliseconds = p99.strip_suffix(" ms").and_then(|number| number.parse::<u32>().ok());
    assert!(milliseconds.is_some_and(|value| value.abs_diff(400) <= 4), "{p99}");
    browser.click(&format!("{DURATION} [data-tool=split]"));
    browser.click(&format!("{DURATION} .split button:not([data-label])"));
    wait_for_text(browser, DURATION, ".legend .name", "p50");
}

/// Enlarges the panel of a gauge with large values, and checks the labels on its value axis.
fn check_enlarging_and_axis_labels(browser: &Browser) {
    wait_for_text(browser, STOCK, ".figure", "123 M");
    browser.run(
        // Record the left edge of each canvas label that ends in " M" (millions).
        "const prototype = CanvasRenderingContext2D.prototype, { fillText } = prototype;
         window.leftEdges = {};
         prototype.fillText = function (text, x, y) {
           if (`${text}`.endsWith(' M')) leftEdges[text] = x - this.measureText(text).width;
           fillText.call(this, text, x, y);
         }",
    );
    let wait_for_size = |is_enlarged: bool| {
        let script = format!(
            "const box = document.querySelector('{STOCK} canvas')?.getBoundingClientRect();
             return box && [box.width > innerWidth * 0.9, box.height > 300]"
        );
        let expected = json!([is_enlarged, is_enlarged]);
        browser
            .wait("the chart's size", |browser| (browser.run(&script) == expected).then_some(()));
    };
    browser.click(&format!("{STOCK} [data-tool=enlarge]"));
    wait_for_size(true);
    let labels = browser.wait("distinct labels", |browser| {
        browser.run("return leftEdges").as_object().filter(|labels| labels.len() > 3).cloned()
    });
    assert!(labels.contains_key("123.45603 M"), "{labels:?}");
    assert!(labels.values().all(|left| left.as_f64() >= Some(0.0)), "cut off: {labels:?}");
    reload(browser);
    wait_for_size(true);
    browser.click(&format!("{STOCK} [data-tool=enlarge]"));
    wait_for_size(false);
}

/// Checks that typing a time range or moving it updates the URL, and that typed times are parsed
/// correctly. `now` is the end of the data, in Unix seconds.
fn check_time_range(browser: &Browser, now: u64) {
    let wait_for_range = |range: &str| {
        let script = "return location.hash.slice(1).split('&').filter((part) => /^(from|to|range)=/.test(part)).join('&')";
        browser.wait(range, |browser| (browser.run(script) == range).then_some(()));
    };
    let seconds_ago = |from: u64, to: u64| format!("from={}&to={}", now - from, now - to);
    let enter = |from: &str, to: &str| {
        for (id, text) in [("from", from), ("to", to)] {
            browser.run(&format!(
                "const box = document.getElementById('{id}'); box.focus(); box.select()"
            ));
            browser.press(text);
        }
        browser.press(ENTER);
    };
    browser.click("#custom");
    enter("noon", "now");
    let error = browser.text("#times-error").expect("a message");
    assert!(error.starts_with("\"noon\" is not a time."), "{error}");
    enter("now-40s", "now-20s");
    wait_for_range(&seconds_ago(40, 20));
    // The chart ends with the range, after 40 of the 60 seconds.
    wait_for_text(browser, ORDERS, ".figure", "40");
    browser.click("#earlier");
    wait_for_range(&seconds_ago(50, 30));
    browser.click("#wider");
    wait_for_range(&seconds_ago(60, 20));
    browser.click("#later");
    wait_for_range("range=40");

    // 2026-03-01 12:00 in a time zone that is nine hours ahead of UTC.
    const NOON: i64 = 1_772_334_000;
    browser.cdp("Emulation.setTimezoneOverride", &json!({ "timezoneId": "Asia/Tokyo" }));
    let since_noon = |from: i64, to: i64| json!({ "from": NOON + from, "to": NOON + to });
    for (from, to, expected) in [
        ("now-1h30m", "now", json!({ "range": 5_400, "from": null, "to": null })),
        (" 9:00", "11:59:30", since_noon(-10_800, -30)),
        ("2026-02-28", "2026-02-28 12:00", since_noon(-129_600, -86_400)),
        ("2026-03-01T02:00:00Z", "1772333999", since_noon(-3_600, -1)),
        ("11:00", "10:00", json!("The end must be later than the start")),
        ("13:00", "14:00", json!("The start is later than the newest data")),
        ("now-60w", "now", json!("The range must not be longer than a year")),
        ("2026-02-30", "now", json!("\"2026-02-30\" is not a time")),
        ("11:00", "25:00", json!("\"25:00\" is not a time")),
        ("", "now", json!("\"\" is not a time")),
    ] {
        let script = format!(
            "return import('/page/times.js').then((times) => times.parseRange({from:?}, {to:?}, {NOON}))
               .catch((error) => error.message.split('.')[0])"
        );
        assert_eq!(browser.run(&script), expected, "{from} to {to}");
    }
}

/// Checks that the list of slowest operations is not offered, and the notes that replace it if a
/// link opens it. The service records plain durations rather than stages, so no operations are kept.
fn check_missing_operations(browser: &Browser, now: u64) {
    let wait_for_note = |start: &str| {
        browser.wait(start, |browser| {
            browser.text(".slowest .note").filter(|text| text.starts_with(start))
        })
    };
    wait_for_text(browser, DURATION, ".legend .name", "p50");
    let press_enter = || {
        browser.run(&format!("document.querySelector('{DURATION} .chart').focus()"));
        browser.press(ENTER);
    };
    press_enter();
    assert_eq!(browser.count("[data-tool=slowest]:not([hidden]), .slowest:not([hidden])"), 0);
    browser.run("location.hash += '&slowest=shop_request_duration_seconds=1-2'");
    wait_for_note("No operations were kept for this time.");
    press_enter();
    let hash = browser.run("return decodeURIComponent(location.hash)").to_string();
    assert!(
        hash.contains(&format!("slowest=shop_request_duration_seconds={}-{now}", now - 3)),
        "{hash}"
    );
    // Simulate a server of an earlier version, which has no `/slowest` route.
    browser.run(
        "const { fetch } = window;
         window.fetch = async (url, options) => `${url}`.includes('/slowest') ? new Response('', { status: 404 }) : fetch(url, options)",
    );
    browser.click(&format!("{DURATION} .slowest .actions button"));
    wait_for_note("This server does not keep the slowest operations.");
    browser.click(&format!("{DURATION} [data-tool=slowest]"));
    assert_eq!(browser.count(".slowest:not([hidden]), .panel.wide"), 0);
}

/// Checks that the long route name neither widens the page nor is interpreted as markup, in a
/// legend, an alert or a filter.
fn check_long_label(browser: &Browser) {
    let long = format!("{REQUESTS} .legend li:has([title^='route <img>']) button");
    wait_for_text(browser, REQUESTS, ".figure", "total 15/s");
    let overflow = "return document.documentElement.scrollWidth - innerWidth";
    assert_eq!(browser.run(overflow), 0);
    check_phone_layout(browser, "long-label-phone.png");
    browser.run(&format!(
        "document.querySelector({long:?}).dispatchEvent(new MouseEvent('click', {{ shiftKey: true }}))"
    ));
    browser.wait("the filter", |browser| browser.text("#filters .chip"));
    assert_eq!(browser.run(overflow), 0);
    check_phone_layout(browser, "long-filter-phone.png");
    assert_eq!(browser.count("main img"), 0);
    browser.click("#filters .chip");
}

#[test]
#[ignore = "needs Chromium"]
fn panels_can_be_split_enlarged_and_moved_in_time() {
    let process = shop();
    let browser = Browser::start(1440, 900);
    browser.go(&format!("{}/#open=other/shop", process.url()));
    wait_for_text(&browser, "#health", ".chip.critical", "other critical");
    check_totals(&browser);
    check_splitting(&browser);
    check_missing_operations(&browser, process.now());
    check_long_label(&browser);
    check_enlarging_and_axis_labels(&browser);
    check_time_range(&browser, process.now());
    assert_eq!(browser.console_errors(), [""; 0]);
}
