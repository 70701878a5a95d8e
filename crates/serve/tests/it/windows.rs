//! Panels that look back: rates have values over the whole of a day, though a history has only every fifteenth second of most of it.

use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::serve::Responder;
use tachometer::{Engine, History, Listener, ManualClock, Registry, Unit};

/// The last second of a step of the history, so that its rows are evenly apart.
const START: u64 = 1_700_000_009;
const DAY: u64 = 86_400;

/// A process that has run for a day and an hour: ten events a second, each of a millisecond.
fn process() -> (Engine, Responder, u64) {
    let registry = Registry::new();
    let done = registry.counter("done_total", "What was done.").unwrap();
    let wait =
        registry.metric("wait_seconds", "A wait.").unit(Unit::Nanoseconds).histogram().unwrap();
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    // Every second of the last twenty minutes is enough: the rows before them are further apart.
    let steps = std::iter::repeat_n(15, (DAY + 2_400) as usize / 15);
    let mut now = START;
    for step in steps.chain(std::iter::repeat_n(1, 1_200)) {
        done.add(10 * step);
        (0..10 * step).for_each(|_| wait.record(1_000_000));
        clock.advance(Duration::from_secs(step));
        engine.refresh();
        now += step;
    }
    let settings = Settings { clock: Arc::new(clock), ..Settings::default() };
    let builder = Listener::builder().query(Arc::new(history), settings);
    let responder = builder.responder(&engine).unwrap();
    (engine, responder, now)
}

fn data(process: &Responder, path: &str) -> Value {
    let answer = process.respond("GET", &format!("/api/v1/{path}"), []);
    assert_eq!(answer.status(), 200, "{path}");
    serde_json::from_slice::<Value>(answer.body()).unwrap()["data"].take()
}

#[test]
fn rates_are_there_over_every_range() {
    let (_engine, process, now) = process();
    let near = |text: &Value, wanted: f64| {
        let value = text.as_str().map_or(text.as_f64(), |text| text.parse().ok()).unwrap();
        assert!((value - wanted).abs() < 0.05 * wanted, "{value}, not {wanted}");
    };
    for range in [300, 900, 3_600, 6 * 3_600, DAY] {
        // As the page asks.
        let step = range.div_ceil(300);
        let start = (now - range) / step * step;
        let span = format!("start={start}&end={now}&step={step}");
        let answer =
            data(&process, &format!("query_range?query=rate(done_total%5B$window%5D)&{span}"));
        let values = answer["result"][0]["values"].as_array().unwrap();
        assert_eq!(values.len() as u64, (now - start) / step + 1, "{range}");
        values.iter().for_each(|value| near(&value[1], 10.0));

        let answer =
            data(&process, &format!("heatmap?query=increase(wait_seconds%5B$window%5D)&{span}"));
        let columns = answer["columns"].as_array().unwrap();
        assert_eq!(columns.len(), values.len(), "{range}");
        assert!(columns.iter().all(|column| column["count"].as_f64() >= Some(9.0)), "{range}");

        // The newest values go on as the others are.
        let tick = data(
            &process,
            &format!(
                "live?query=rate(done_total%5B$window%5D)&heatmap=increase(wait_seconds%5B$window%5D)&range={range}&step={step}"
            ),
        );
        near(&tick["values"][0]["result"][0]["value"][1], 10.0);
        assert_eq!(tick["heatmaps"][0]["columns"].as_array().map(Vec::len), Some(1), "{tick}");
    }
    // What is wrong has its place, as if nothing stood in the place of the window.
    let wrong =
        process.respond("GET", "/api/v1/query?query=rate(done_total%5B$window%5D)%20%2B)", []);
    let said = String::from_utf8_lossy(wrong.body());
    assert!(wrong.status() == 400 && said.contains("1:28: parse error"), "{said}");
}
