//! `/api/v1/slowest`, which lists the slowest operations that the history has stored.

use serde_json::{Value, json};
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::{
    Counter, EnumFamily, History, Listener, ManualClock, Registry, StageTimer, Stages, Unit, labels,
};
use test_support::http::client::get;
use test_support::{manual_engine_with_clock, run_isolated};

labels! { enum Stage("stage") { Queue = "queue", Disk = "disk" } }

/// The time at which the engine's clock starts, in seconds since the Unix epoch.
const START: u64 = 1_700_000_000;

#[test]
fn operations_are_selected_by_time_metric_and_labels() {
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(START)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        // Each operation starts ten seconds after the previous one, and has a snapshot of its own.
        let run_operation = |name: &str, group: &str, id: u64, millis: u64| {
            let scope = registry.scope([("group", group)]).unwrap();
            let metric = |name: &str| scope.metric(name, "Timed.").unit(Unit::Nanoseconds);
            let stages = metric(&format!("{name}_stage_seconds_total")).enum_family();
            let stages: EnumFamily<Counter, Stage> = stages.unwrap();
            let total = metric(&format!("{name}_seconds")).histogram().unwrap();
            clock.drive_timers(|| {
                let mut timer = StageTimer::start();
                clock.advance(Duration::from_millis(millis));
                timer.end_stage(Stage::Disk);
                let elapsed = Stages::new(&total, &stages).unwrap().finish(timer, id);
                clock.advance(Duration::from_secs(10) - elapsed);
                engine.refresh();
            });
        };
        run_operation("write", "a", u64::MAX, 500);
        for id in 1..=30 {
            run_operation("write", ["a", "b"][id as usize % 2], id, id);
        }
        run_operation("read", "c", 31, 250);

        let builder = Listener::builder().query(std::sync::Arc::new(history), Settings::default());
        let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
        let send_request = |query: &str| {
            let response = get(listener.local_addr(), &format!("/api/v1/slowest?{query}"));
            (response.status, serde_json::from_str::<Value>(&response.body).unwrap())
        };
        let ids = |query: &str| -> Vec<u64> {
            let id = |operation: &Value| operation["id"].as_str().unwrap().parse().unwrap();
            send_request(query).1["data"].as_array().unwrap().iter().map(id).collect()
        };
        let first = json!({
            "metric": "write_seconds", "labels": { "group": "a" }, "id": u64::MAX.to_string(),
            "start": START, "duration": 0.5,
            "stages": [{ "name": "queue", "duration": 0 }, { "name": "disk", "duration": 0.5 }],
        });
        let response = send_request(&format!("start={START}&limit=1"));
        assert_eq!(response, (200, json!({ "status": "success", "data": [first] })));
        // The default is the 20 slowest operations of the last five minutes.
        assert_eq!(ids(""), Vec::from_iter((12..=31).rev()));
        // The last five minutes begin during write 2, so that write is the oldest one listed.
        assert_eq!(ids("limit=0"), Vec::from_iter((2..=31).rev()));
        assert_eq!(ids(&format!("start={}&end={}", START + 10, START + 25)), [2, 1]);
        assert_eq!(ids(&format!("end={}", START + 15)), [u64::MAX, 1]);
        assert_eq!(ids("metric=write_seconds&limit=2"), [30, 29]);
        // The second selector is `{group="b"}`.
        assert_eq!(ids("match[]=read_seconds&match[]=%7Bgroup%3D%22b%22%7D&limit=3"), [31, 29, 27]);
        assert!(ids("metric=other").is_empty());
        for query in ["start=x", "start=2&end=1", "limit=-1", "match[]=1%2B1"] {
            let (status, response) = send_request(query);
            assert_eq!((status, &response["errorType"]), (400, &json!("bad_data")), "{query}");
        }
    });
}
