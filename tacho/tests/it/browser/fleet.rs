//! The top of a fleet's dashboard.

use tachometer::Registry;
use tachometer::catalogue::event_store::EventStoreMetrics;
use tachometer::catalogue::fleet::FleetMetrics;
use tachometer::rules::RuleFile;

use crate::browser::driver::Browser;
use crate::common::broker::Process;

fn start(registry: &Registry) -> Process {
    let file = "groups: [{name: g, rules: [{alert: QueueLong, expr: queue > 5}]}]";
    let has_health = false;
    Process::start(registry, RuleFile::parse("rules.yml", file).expect("rules"), has_health)
}

#[test]
#[ignore = "needs Chromium"]
fn a_fleet_shows_how_many_targets_are_up() {
    let registry = Registry::new();
    let fleet = FleetMetrics::register(&registry).expect("a registry of its own");
    fleet.targets.set(1_000.0);
    let mut process = start(&registry);
    process.advance(1);
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    let wait_for = |part: &str, expected: &str| {
        let selector = format!("#targets {part}");
        browser.wait(expected, |browser| browser.text(&selector).filter(|text| text == expected));
    };
    wait_for("strong", "0 of 1,000 up");

    let mut states = Vec::new();
    for index in 0..990 {
        let up = fleet.target_up.member([&format!("n{index}")]);
        up.set(f64::from(index < 970));
        states.push(up);
    }
    process.advance(1);
    wait_for("strong", "970 of 1,000 up");
    wait_for(".quiet", "20 down, 10 not scraped yet");
}

#[test]
#[ignore = "needs Chromium"]
fn the_ingestion_of_event_stores_is_on_the_first_screen() {
    let registry = Registry::new();
    let fleet = FleetMetrics::register(&registry).expect("a registry of its own");
    fleet.targets.set(1.0);
    let store = EventStoreMetrics::register(&registry).expect("a registry of its own");
    let mut process = start(&registry);
    for _ in 0..10 {
        store.events_ingested.add(7);
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    let panel = "[data-metric=allsource_events_ingested_total]";
    let figure = format!("#staged {panel} .figure");
    browser.wait("the rate", |browser| browser.text(&figure).filter(|text| text == "7/s"));
    assert_eq!(browser.count(panel), 1);
    let bottom = format!("return document.querySelector('{panel}').getBoundingClientRect().bottom");
    assert!(browser.run(&bottom).as_f64().is_some_and(|bottom| bottom < 900.0));
}
