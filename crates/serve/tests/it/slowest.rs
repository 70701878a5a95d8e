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
            let total = metric(&format!("{name}_seconds")).timing().unwrap();
            clock.drive_timers(|| {
                let mut timer = StageTimer::start();
                clock.advance(Duration::from_millis(millis));
                timer.end_stage(Stage::Disk);
                let elapsed = Stages::with_timing(&total, &stages).unwrap().finish(timer, id);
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

labels! { enum WriteStage("stage") { LogWrite = "log_write", Replication = "replication" } }

/// What the followers 2 and 3 record in the second in which a write waits 800 ms for replication.
#[derive(Clone, Copy)]
struct Followers {
    /// The milliseconds for which the quorum waited for each follower.
    waited_ms: [u64; 2],
    /// The number of log writes of follower 3, and their total milliseconds. Before that second, a
    /// log write takes 1 ms. With `None`, nothing is known about the follower.
    log_writes: Option<(u64, u64)>,
}

/// Returns the notes of two writes of node 1: one that waits for replication, and one that waits for
/// the leader's own disk. The label `place` distinguishes the nodes.
fn notes_with(place: &str, followers: Followers) -> [Value; 2] {
    const MILLISECOND: u64 = 1_000_000;
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(START)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let node = |group: &str, id: &str| {
        let scope = registry.scope([("group", group), (place, &format!("n{id}"))]).unwrap();
        scope.metric("raft_node_info", "ID.").label("node", id).gauge().unwrap().set(1.0);
        scope
    };
    let wait = |leader: &Registry, follower: &str, millis: u64| {
        let waits = leader.metric("raft_quorum_wait_seconds_total", "Waits.");
        let waits = waits.unit(Unit::Nanoseconds).label("follower", follower);
        waits.counter().unwrap().add(millis * MILLISECOND);
    };
    let append = |node: &Registry, (count, millis): (u64, u64)| {
        let appends = node.metric("raft_log_append_duration_seconds", "Appends.");
        let appends = appends.unit(Unit::Nanoseconds).histogram().unwrap();
        appends.record_n(millis * MILLISECOND / count, count);
    };
    let leader = node("a", "1");
    let metric = |name: &str| leader.metric(name, "Timed.").unit(Unit::Nanoseconds);
    let stages: EnumFamily<Counter, WriteStage> =
        metric("raft_write_stage_seconds_total").enum_family().unwrap();
    let total = metric("raft_write_duration_seconds").timing().unwrap();
    let write = |stage: WriteStage, millis: u64| {
        let mut timer = StageTimer::start();
        clock.advance(Duration::from_millis(millis));
        timer.end_stage(stage);
        Stages::with_timing(&total, &stages).unwrap().finish(timer, 1);
    };
    clock.drive_timers(|| {
        for second in 0..10 {
            let usual = Followers { waited_ms: [20, 0], log_writes: Some((100, 100)) };
            let Followers { waited_ms, log_writes } = if second == 5 { followers } else { usual };
            clock.advance(Duration::from_millis(if second == 5 { 100 } else { 1_000 }));
            if second == 5 {
                write(WriteStage::Replication, 800);
                write(WriteStage::LogWrite, 100);
            }
            wait(&leader, "2", waited_ms[0]);
            wait(&leader, "3", waited_ms[1]);
            if let Some(log_writes) = log_writes.filter(|_| followers.log_writes.is_some()) {
                append(&node("a", "3"), log_writes);
            }
            // Another group has the same IDs, and other problems.
            wait(&node("b", "1"), "2", 5_000);
            append(&node("b", "3"), (1, 900));
            engine.refresh();
        }
    });
    let builder = Listener::builder().query(std::sync::Arc::new(history), Settings::default());
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let response = get(listener.local_addr(), "/api/v1/slowest").body;
    let response: Value = serde_json::from_str(&response).unwrap();
    [0, 1].map(|index| response["data"][index]["note"].clone())
}

#[test]
fn a_note_names_the_follower_that_the_quorum_waited_for_and_the_state_of_its_disk() {
    run_isolated(|| {
        let known = "The quorum waited for node 3 (n3).";
        let slow = "Its disk was slow then: a log write took";
        let unknown_disk = "The data does not show whether its disk was slow then.";
        let unknown = "The data does not show which follower the quorum waited for.";
        let healthy = format!("{known} Its disk was no slower than usual then.");
        for (waited_ms, log_writes, expected) in [
            ([20, 800], Some((1, 790)), format!("{known} {slow} 790 ms on average.")),
            // One stalled log write among many fast ones.
            ([20, 800], Some((100, 890)), format!("{known} {slow} 8.9 ms on average.")),
            ([20, 800], Some((100, 110)), healthy.clone()),
            // A busy disk is not a slow disk.
            ([20, 800], Some((900, 900)), healthy),
            ([20, 800], Some((1_000, 1_500)), format!("{known} {unknown_disk}")),
            ([20, 800], None, format!("The quorum waited for node 3. {unknown_disk}")),
            ([800, 900], Some((1, 790)), unknown.to_owned()),
            ([20, 0], Some((1, 790)), unknown.to_owned()),
        ] {
            for place in ["instance", "replica"] {
                let notes = notes_with(place, Followers { waited_ms, log_writes });
                assert_eq!(notes, [json!(expected), Value::Null]);
            }
        }
    });
}
