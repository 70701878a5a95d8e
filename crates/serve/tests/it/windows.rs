//! In a query, `$window` stands for a range that the server chooses. Rates that use it have a value
//! at every step of a day, although the history keeps most of that day at a resolution of fifteen
//! seconds.

use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::serve::Responder;
use tachometer::{Engine, History, Listener, ManualClock, Registry, Unit};

/// The start time in Unix seconds. It is the last second of one of the history's 15-second steps,
/// so that the stored samples are evenly spaced.
const START: u64 = 1_700_000_009;
const DAY: u64 = 86_400;

/// Simulates 25 hours with ten events per second, each lasting a millisecond. Returns the engine,
/// a responder that answers queries, and the end time in Unix seconds.
fn simulate_day() -> (Engine, Responder, u64) {
    let registry = Registry::new();
    let done = registry.counter("done_total", "What was done.").unwrap();
    let wait =
        registry.metric("wait_seconds", "A wait.").unit(Unit::Nanoseconds).histogram().unwrap();
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    // Only the last twenty minutes need a snapshot every second, because the history keeps older
    // samples at a coarser resolution.
    let steps = std::iter::repeat_n(15, (DAY + 2_400) as usize / 15);
    let mut now = START;
    for step in steps.chain(std::iter::repeat_n(1, 1_200)) {
        done.add(10 * step);
        for _ in 0..10 * step {
            wait.record(1_000_000);
        }
        clock.advance(Duration::from_secs(step));
        engine.refresh();
        now += step;
    }
    let settings = Settings { clock: Arc::new(clock), ..Settings::default() };
    let builder = Listener::builder().query(Arc::new(history), settings);
    let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    (engine, responder, now)
}

/// Asserts that a request for `/api/v1/{path}` succeeds, and returns the response's `data` field.
fn data(responder: &Responder, path: &str) -> Value {
    let response = responder.respond("GET", &format!("/api/v1/{path}"), []);
    assert_eq!(response.status(), 200, "{path}");
    serde_json::from_slice::<Value>(response.body()).unwrap()["data"].take()
}

#[test]
#[ignore = "slow"]
fn rates_with_an_automatic_window_have_a_value_at_every_step() {
    let (_engine, responder, now) = simulate_day();
    let assert_near = |text: &Value, expected: f64| {
        let value = text.as_str().map_or(text.as_f64(), |text| text.parse().ok()).unwrap();
        assert!((value - expected).abs() < 0.05 * expected, "{value}, not {expected}");
    };
    for range in [300, 900, 3_600, 6 * 3_600, DAY] {
        // Use the same step and alignment as the dashboard.
        let step = range.div_ceil(300);
        let start = (now - range) / step * step;
        let span = format!("start={start}&end={now}&step={step}");
        let response =
            data(&responder, &format!("query_range?query=rate(done_total%5B$window%5D)&{span}"));
        let values = response["result"][0]["values"].as_array().unwrap();
        assert_eq!(values.len() as u64, (now - start) / step + 1, "{range}");
        for value in values {
            assert_near(&value[1], 10.0);
        }

        let response =
            data(&responder, &format!("heatmap?query=increase(wait_seconds%5B$window%5D)&{span}"));
        let columns = response["columns"].as_array().unwrap();
        assert_eq!(columns.len(), values.len(), "{range}");
        assert!(columns.iter().all(|column| column["count"].as_f64() >= Some(9.0)), "{range}");

        // A dashboard update (tick) continues the range with consistent values.
        let tick = data(
            &responder,
            &format!(
                "live?query=rate(done_total%5B$window%5D)&heatmap=increase(wait_seconds%5B$window%5D)&range={range}&step={step}"
            ),
        );
        assert_near(&tick["values"][0]["result"][0]["value"][1], 10.0);
        assert_eq!(tick["heatmaps"][0]["columns"].as_array().map(Vec::len), Some(1), "{tick}");
    }
    // Column numbers in errors refer to the query before `$window` was expanded.
    let invalid =
        responder.respond("GET", "/api/v1/query?query=rate(done_total%5B$window%5D)%20%2B)", []);
    let body = String::from_utf8_lossy(invalid.body());
    assert!(invalid.status() == 400 && body.contains("1:28: parse error"), "{body}");
}

#[test]
fn no_value_falls_between_the_columns_of_a_heat_map() {
    for stall_at in 30..42 {
        let registry = Registry::new();
        let wait = registry.metric("wait", "A wait.").histogram().unwrap();
        let clock = ManualClock::at(Duration::from_secs(START));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let history = History::builder().start(&engine).unwrap();
        wait.record(1);
        for second in 0..60 {
            if second == stall_at {
                wait.record(1_000);
            }
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
        let settings = Settings { clock: Arc::new(clock), ..Settings::default() };
        let builder = Listener::builder().query(Arc::new(history), settings);
        let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
        for step in [2, 3, 12] {
            let span = format!("start={}&end={}&step={step}", START + 24, START + 60);
            let map =
                data(&responder, &format!("heatmap?query=increase(wait%5B$window%5D)&{span}"));
            let columns = map["columns"].as_array().unwrap();
            let hits = columns.iter().filter(|column| column["count"].as_f64() > Some(0.0));
            assert_eq!(hits.count(), 1, "at {stall_at} s, in steps of {step} s");
        }
    }
}
