//! The dashboard of a service that has only plain metrics, and declares no bundles of panels.

use tachometer::rules::RuleFile;
use tachometer::{Counter, Gauge, Registry, Unit};
use tachometer_engine::diagnostics::{Level, Part};
use tachometer_engine::runtime::EngineExt as _;

use crate::browser::driver::Browser;
use crate::browser::{pixels, save_screenshot};
use crate::common::broker::Process;

fn rules() -> RuleFile {
    let rule = "{alert: QueueLong, expr: queue > 5, for: 10s, labels: {severity: critical}}";
    RuleFile::parse("rules.yml", &format!("groups: [{{name: g, rules: [{rule}]}}]")).expect("rules")
}

#[test]
#[ignore = "needs Chromium"]
fn static_metrics_are_charted_even_if_first_used_after_the_page_has_loaded() {
    static ORDERS: Counter = Counter::new("orders_total", "Orders placed.");
    static QUEUE: Gauge = Gauge::new("queue", "Orders that are waiting.");
    let has_health = false;
    let mut process = Process::start(Registry::global(), rules(), has_health);
    // Calls `record` once per second for five seconds, and returns the dashboard's URL.
    let mut run = |record: fn()| {
        for _ in 0..5 {
            record();
            process.advance(1);
        }
        process.url()
    };
    let browser = Browser::start(1440, 900);
    let wait_for_figure = |metric: &str, figure: &str| {
        let selector = format!("[data-metric={metric}]:has(canvas) .figure");
        browser.wait(metric, |browser| browser.text(&selector).filter(|text| text == figure));
    };
    browser.go(&run(|| ORDERS.add(7)));
    wait_for_figure("orders_total", "7/s");
    run(|| QUEUE.set(3.0));
    wait_for_figure("queue", "3");
    save_screenshot(&browser, "static.png");
}

#[test]
#[ignore = "needs Chromium"]
fn a_peak_gauge_is_one_panel_with_a_band_and_a_maximum_has_its_unit() {
    let registry = Registry::new();
    let wait = registry.metric("wait_seconds", "The wait.").unit(Unit::Seconds);
    let wait = wait.peak_gauge().expect("a gauge");
    registry.gauge("write_seconds_max", "The slowest write.").expect("a gauge").set(0.25);
    let has_health = false;
    let mut process = Process::start(&registry, rules(), has_health);
    for _ in 0..20 {
        wait.set(9.0);
        wait.set(2.0);
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    for (metric, figure) in [("wait_seconds", "2 s (0 s to 9 s)"), ("write_seconds_max", "250 ms")]
    {
        let selector = format!("[data-metric={metric}] .figure");
        browser.wait(figure, |browser| browser.text(&selector).filter(|text| text == figure));
    }
    assert_eq!(browser.count("#panels .panel"), 2);
    // The band covers most of the chart, and is translucent, unlike the line.
    let covered = "const canvas = document.querySelector('[data-metric=wait_seconds] canvas');
        const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
        return 4 * data.filter((value, at) => at % 4 === 3 && value > 0 && value < 100).length / data.length";
    browser.wait("the band", |browser| browser.run(covered).as_f64().filter(|share| *share > 0.4));
    assert!(pixels(&browser, "[data-metric=wait_seconds]", "series-0") > 100);
    save_screenshot(&browser, "peak.png");
}

#[test]
#[ignore = "needs Chromium"]
fn the_page_is_only_healthy_while_nothing_is_pending_firing_degraded_or_unknown() {
    let registry = Registry::new();
    let queue = registry.gauge("queue", "Orders that are waiting.").expect("a gauge");
    let has_health = false;
    let mut process = Process::start(&registry, rules(), has_health);
    process.advance(1);
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    for (length, seconds, status) in
        [(1.0, 1, "healthy"), (9.0, 1, "pending"), (9.0, 10, "critical"), (1.0, 1, "healthy")]
    {
        queue.set(length);
        process.advance(seconds);
        browser.wait_for_health(status);
    }

    // Report a problem with monitoring itself. It lasts until `condition` is dropped.
    let condition = process.engine.handle().condition(Part::History, "the history has room again");
    condition.raise(Level::Warn, format_args!("the history is full"));
    process.advance(1);
    browser.wait_for_health("degraded");
    assert!(browser.text("#health").is_some_and(|text| text.contains("the history is full")));
    drop(condition);
    process.advance(1);
    browser.wait_for_health("healthy");

    process.stop_listening();
    browser.wait_for_health("unknown");
}

#[test]
#[ignore = "needs Chromium"]
fn a_component_is_unknown_until_one_of_its_alerting_rules_has_data() {
    let rule = "{alert: QueueLong, expr: queue > 5, labels: {component: orders}}";
    let file = RuleFile::parse("rules.yml", &format!("groups: [{{name: g, rules: [{rule}]}}]"));
    let registry = Registry::new();
    let has_health = true;
    let mut process = Process::start(&registry, file.expect("rules"), has_health);
    process.advance(1);
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    let text = browser.wait("the chip", |browser| browser.text("#health .chip.unknown"));
    assert_eq!(text, "orders unknown");
    let title = browser.run("return document.querySelector('#health .chip.unknown').title");
    assert_eq!(title, "It has no checks, and no alerting rule with data.");

    registry.gauge("queue", "Orders that are waiting.").expect("a gauge").set(1.0);
    process.advance(1);
    browser.wait("the healthy chip", |browser| {
        browser.text("#health .chips").filter(|text| text.contains("orders healthy"))
    });
    assert_eq!(browser.count("#health .chip.unknown"), 0);
}
