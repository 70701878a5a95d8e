//! Tests the routes on more samples than one query may read.

use tachometer::serve::EndpointAnswer;
use tachometer::{Engine, History, Listener, ManualClock, Registry};
use test_support::promql::memory::MemorySource;

use super::*;
use crate::time::unix_now;

const SECOND: Duration = Duration::from_secs(1);

/// Answers a request with `handler`, and returns the time at which the samples begin and the answer.
///
/// For 200 s, three stores each ingest N events a second of the type N, from 1 to 40.
fn answer(
    handler: fn(&Dashboard, &EndpointRequest<'_>) -> JsonResult,
    parameters: &str,
    max_samples: u64,
) -> (f64, Value) {
    let registry = Registry::new();
    let stores = ["a", "b", "c"].map(|name| {
        EventStoreMetrics::register(&registry.scope([("store", name)]).unwrap()).unwrap()
    });
    let start = Duration::from_secs(unix_now().as_secs() - 300);
    let clock = ManualClock::at(start);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let history = History::builder().tier(SECOND, 3_600 * SECOND).start(&engine).unwrap();
    for _ in 0..200 {
        for store in &stores {
            for events in 1..=40_u64 {
                store.events_ingested_by_type.at([&format!("type{events}")]).add(events);
                store.events_ingested.add(events);
            }
        }
        clock.advance(SECOND);
        engine.refresh();
    }

    // The types have 24,000 samples.
    let settings = Settings { max_samples, clock: Arc::new(clock), ..Settings::default() };
    let dashboard =
        Dashboard { settings, ..Dashboard::new(Arc::new(history), "allsource_", SECOND) };
    let builder = Listener::builder().endpoint("/route", move |request| {
        Ok(EndpointAnswer::json(handler(&dashboard, request)?.to_string()))
    });
    let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    let response = responder.respond("GET", &format!("/route?range=1h&{parameters}"), []);
    let json: Value = serde_json::from_slice(response.body()).unwrap();
    assert_eq!(response.status(), 200, "{json}");
    (start.as_secs_f64(), json)
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or(f64::NAN)
}

#[test]
fn entities_are_ranked_over_all_batches() {
    // An exact count reads each sample at least four times.
    let (_, top) = answer(Dashboard::top_entities, "limit=2", 50_000);
    assert_eq!(top["entities"][0]["entity"], "type40", "{top}");
    assert_eq!(top["entities"][1]["entity"], "type39", "{top}");
    let rate = number(&top["entities"][0]["events_per_second"]);
    assert!((rate - 120.0).abs() < 3.0, "{top}");
    // The types 1 to 38 have 741 events for every 40 of the first entity.
    let remainder = number(&top["remainder"]["events_per_second"]);
    assert!((remainder / rate * 40.0 - 741.0).abs() < 0.01, "{top}");
}

#[test]
fn a_time_series_is_the_sum_of_all_batches() {
    let (start, series) = answer(Dashboard::timeseries, "metric=events_ingested_by_type", 5_000);
    let points = series["points"].as_array().unwrap();
    let middle = points.iter().find(|point| number(&point["time"]) > start + 100.0).unwrap();
    assert!((number(&middle["value"]) - 3.0 * 820.0).abs() < 0.01, "{series}");
}

#[test]
fn counters_that_otlp_has_renamed_are_read() {
    let now = now_ms();
    // Each counter gains two events a second.
    let samples = Vec::from_iter((0..=400).map(|n| (now + (n - 200) * 1_000, 2.0 * n as f64)));
    let mut source = MemorySource::default();
    for (suffix, instance) in [("", "scraped"), ("_total", "pushed")] {
        let name = format!("allsource_events_ingested_by_type{suffix}");
        let labels = [("__name__", &*name), ("instance", instance), ("event_type", "order")];
        source = source.with(&labels, &samples);
    }
    let dashboard = Arc::new(Dashboard::new(Arc::new(source), "allsource_", SECOND));
    let engine = test_support::manual_engine(&Registry::new());
    let answer = |handler: fn(&Dashboard, &EndpointRequest<'_>) -> JsonResult| -> Value {
        let dashboard = dashboard.clone();
        let builder = Listener::builder().endpoint("/route", move |request| {
            Ok(EndpointAnswer::json(handler(&dashboard, request)?.to_string()))
        });
        let path = "/route?range=1m&metric=events_ingested_by_type";
        let response = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into()).respond(
            "GET",
            path,
            [],
        );
        serde_json::from_slice(response.body()).unwrap()
    };
    let (top, series) = (answer(Dashboard::top_entities), answer(Dashboard::timeseries));
    assert_eq!(number(&top["entities"][0]["events"]).round(), 240.0, "{top}");
    assert_eq!(number(&series["points"][30]["value"]).round(), 4.0, "{series}");
}

#[test]
fn the_events_of_entities_are_not_extrapolated() {
    let now = now_ms();
    let mut source = MemorySource::default();
    for (entity, values) in [("order", [7, 7, 8, 9, 10]), ("refund", [7, 7, 7, 8, 8])] {
        let samples =
            (0..).zip(values).map(|(n, value)| (now - 130_000 + n * 30_000, value.into()));
        let labels = [("__name__", "allsource_events_ingested_by_type"), ("event_type", entity)];
        source = source.with(&labels, &Vec::from_iter(samples));
    }
    let dashboard = Dashboard::new(Arc::new(source), "allsource_", SECOND);
    let names = ["allsource_events_ingested_by_type".to_owned()];
    let totals = dashboard.increases(&names, "event_type", 120 * SECOND, now).unwrap();
    assert_eq!(Vec::from_iter(totals.into_values()), [3.0, 1.0]);
}

#[test]
fn the_panels_of_a_counter_read_the_name_that_otlp_gives_it() {
    let registry = Registry::new();
    let _store = EventStoreMetrics::register(&registry).unwrap();
    let engine = test_support::manual_engine(&registry);
    let builder = Listener::builder().query(Arc::new(MemorySource::default()), Settings::default());
    let response = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into()).respond(
        "GET",
        "/api/v1/bundles",
        [],
    );
    let bundles = String::from_utf8_lossy(response.body());
    assert!(bundles.contains(" or rate(allsource_events_ingested_by_type_total[$window])"));
}
