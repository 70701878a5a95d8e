//! The routes that summarize a fleet's event stores.

use serde_json::Value;
use tacho::fleet::Fleet;
use test_support::loopback::wait;

use super::fixtures::{Node, args, get_json, wait_for_number};

/// Requests a route until `is_ready` accepts the answer, and returns that answer.
fn answer(fleet: &Fleet, route: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
    wait(|| {
        let (status, answer) = get_json(fleet, &format!("/api/v1/dashboard/{route}"));
        assert_eq!(status, 200, "{answer}");
        if is_ready(&answer) { Ok(answer) } else { Err(answer.to_string()) }
    })
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or(f64::NAN)
}

#[test]
fn the_default_time_series_is_the_ingestion_rate() {
    let node = Node::start();
    let fleet = Fleet::start(&args(&[node.target("a")])).expect("the fleet starts");
    for route in ["timeseries", "timeseries?metric=ingestion_rate"] {
        let series = answer(&fleet, route, |series| series["points"][0].is_object());
        assert_eq!(series["metric"], "allsource_events_ingested_total");
        assert_eq!(series["shows"], "rate");
    }
    fleet.stop();
}

#[test]
fn entities_without_a_series_are_part_of_the_remainder() {
    let node = Node::start();
    let by_type = &node.store.events_ingested_by_type;
    // A type that is too long is counted like one beyond the limit of series.
    let unnamed = "x".repeat(tachometer::limits::MAX_LABEL_VALUE_BYTES + 1);
    for name in ["type0", "type1", "idle", &unnamed] {
        by_type.at([name]).add(1_000_000);
    }
    let fleet = Fleet::start(&args(&[node.target("a")])).expect("the fleet starts");
    wait_for_number(&fleet, "count(allsource_events_ingested_by_type)", 4.0);
    for (name, events) in [("type0", 20), ("type1", 10), (&*unnamed, 400)] {
        by_type.at([name]).add(events);
    }
    wait_for_number(&fleet, "count(increase(allsource_events_ingested_by_type[1h]) > 0)", 3.0);

    let top = answer(&fleet, "top_entities?limit=1&range=1h", |top| top["entities"][0].is_object());
    assert_eq!(top["entities"][0]["entity"], "type0", "{top}");
    assert!(top["entities"][1].is_null(), "{top}");
    // All increases are extrapolated by the same factor.
    let factor = number(&top["entities"][0]["events"]) / 20.0;
    let remainder = |key: &str| (number(&top["remainder"][key]) / factor).round();
    assert_eq!((remainder("events"), remainder("unnamed_events")), (410.0, 400.0), "{top}");
    fleet.stop();
}

#[test]
fn a_young_fleet_divides_by_the_time_that_it_covers() {
    let node = Node::start();
    let fleet = Fleet::start(&args(&[node.target("a")])).expect("the fleet starts");
    let top = answer(&fleet, "top_entities?by=node&range=30d", |top| {
        node.store.events_ingested.add(100);
        top["entities"][0].is_object()
    });
    let (covered, entity) = (number(&top["covered_seconds"]), &top["entities"][0]);
    assert_eq!(top["range_seconds"], 2_592_000.0);
    assert!(covered > 0.0 && covered < 86_400.0, "{top}");
    let events = number(&entity["events_per_second"]) * covered;
    assert!((events / number(&entity["events"]) - 1.0).abs() < 1e-9, "{top}");

    // With 300 points over 30 days, the step would be 8,640 s.
    let route = "timeseries?metric=events_ingested_total&range=30d";
    let series = answer(&fleet, route, |series| series["points"][0].is_object());
    assert!(number(&series["step_seconds"]) < 8_640.0, "{series}");
    assert!(number(&series["covered_seconds"]) < 86_400.0, "{series}");
    fleet.stop();
}

#[test]
fn storage_usage_is_that_of_the_stores_with_a_capacity() {
    let nodes = [Node::start(), Node::start()];
    nodes[0].store.storage_size.set(250.0);
    nodes[1].store.storage_size.set(9_000.0);
    let targets = [nodes[0].target("a"), nodes[1].target("b")];
    let fleet = Fleet::start(&args(&targets)).expect("the fleet starts");
    let unknown = answer(&fleet, "overview", |all| all["health"]["storage_size_bytes"] == 9_250.0);
    assert_eq!(unknown["health"].get("storage_usage_percent"), Some(&Value::Null));
    nodes[0].set_capacity(1_000.0);
    let known = answer(&fleet, "overview", |all| !all["health"]["storage_usage_percent"].is_null());
    assert_eq!(known["health"]["storage_usage_percent"], 25.0);
    fleet.stop();
}
