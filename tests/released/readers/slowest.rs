//! The slowest operations and peaks in a history and over HTTP, and a run artifact of version 2.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::testing::artifact::{Artifact, Run, Status};
use tachometer::{
    Engine, EnumFamily, Histogram, History, JsonValue, Listener, ManualClock, Peaks, Registry,
    StageTimer, Stages, Unit, labels,
};
use test_support::http::client::get;
use test_support::loopback::WAIT_TIMEOUT;

use crate::Result;

/// Parameters of `/api/v1/slowest`, each with the number of operations that it lists.
const FILTERS: [(&str, usize); 5] = [
    ("limit=0", 20),
    ("limit=3", 3),
    ("metric=write_seconds", 20),
    ("metric=read_seconds", 0),
    ("match[]=write_seconds", 20),
];
const START: Duration = Duration::from_secs(1_700_000_000);
/// One write is made in each second. The nth waits for 5 ms, and then uses the disk for 10 n ms.
const WRITES: u64 = 20;

labels! { enum Stage("stage") { Queue = "queue", Disk = "disk" } }

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn write(folder: &Path) -> Result {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let scope = registry.scope([("group", "orders/7")])?;
    let metric = |name| scope.metric(name, "Writes.").unit(Unit::Nanoseconds);
    let by_stage: EnumFamily<Histogram, Stage> = metric("write_stage_seconds").enum_family()?;
    let writes = Stages::with_timing(&metric("write_seconds").timing()?, &by_stage)?;
    let queue = scope.metric("queue_length", "Jobs waiting.").peak_gauge()?;
    let spent = scope.metric("spent_total", "Money.").float_counter()?;

    let engine = Engine::builder().registry(&registry).manual(&clock);
    let engine = engine.peaks(Peaks::new().histograms(["write_seconds"]));
    let engine = engine.cut_timeout(Duration::from_secs(60)).start()?;
    let history = History::builder().directory(folder.join("history")).start(&engine)?;
    clock.drive_timers(|| {
        for n in 1..=WRITES {
            let mut timer = StageTimer::start();
            clock.advance(millis(5));
            timer.end_stage(Stage::Queue);
            clock.advance(millis(10 * n));
            timer.end_stage(Stage::Disk);
            let took = writes.finish(timer, n);
            queue.set(if n == 3 { 500.0 } else { 2.0 });
            queue.set(1.0);
            spent.add(0.25);
            clock.advance(Duration::from_secs(1) - took);
            engine.refresh();
        }
    });
    history.sync(Duration::from_secs(60))?;

    let artifact = Artifact::builder("floats").clock(clock.clone());
    let artifact = artifact.create(folder.join("run.json"))?;
    artifact.metrics(&engine.snapshot());
    artifact.fail("the disk is slow")?;
    Ok(())
}

fn check_history(history: &History) -> Result {
    assert!(history.damage().is_empty(), "{:?}", history.damage());
    let end = START + Duration::from_secs(WRITES);
    let slowest = history.slowest(START, end);
    assert_eq!(slowest.len() as u64, WRITES);
    for (n, write) in (1..=WRITES).rev().zip(&slowest) {
        assert_eq!((write.metric(), write.id()), ("write_seconds", n));
        assert_eq!(write.labels().collect::<Vec<_>>(), [("group", "orders/7")]);
        assert_eq!(write.start(), START + Duration::from_secs(n - 1));
        let stages: Vec<_> = write.stages().collect();
        assert_eq!(stages, [("queue", millis(5)), ("disk", millis(10 * n))]);
    }

    let values = [
        ("queue_length", 1.0),
        ("queue_length_max", 500.0),
        ("write_seconds_max", 0.205),
        ("histogram_count(write_seconds)", 20.0),
        ("spent_total", 5.0),
    ];
    for (query, expected) in values {
        let time = end.as_millis() as i64;
        let answer = Query::parse(query)?.instant(history, time, &Settings::default())?;
        let Answer::Vector(samples) = answer else { return Err(query.into()) };
        let found: Vec<_> = samples.iter().map(|sample| sample.value.as_float()).collect();
        assert_eq!(found, [Some(expected)], "{query}");
    }
    Ok(())
}

fn check_routes(history: History) -> Result {
    let clock = ManualClock::at(START + Duration::from_secs(WRITES));
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start()?;
    let settings = Settings { clock: Arc::new(clock), ..Settings::default() };
    let listener =
        Listener::builder().request_time(WAIT_TIMEOUT).query(Arc::new(history), settings);
    let listener = listener.bind(&engine, "127.0.0.1:0")?;
    for (filter, count) in FILTERS {
        let target = format!("/api/v1/slowest?start=1700000000&end=1700000020&{filter}");
        let response = get(listener.local_addr(), &target);
        assert_eq!(response.status, 200, "{filter}: {}", response.body);
        let body: serde_json::Value = serde_json::from_str(&response.body)?;
        let writes = body["data"].as_array().ok_or(filter)?;
        assert_eq!(writes.len(), count, "{filter}");
        if let Some(write) = writes.first() {
            assert_eq!(write["metric"], "write_seconds");
            assert_eq!(write["labels"]["group"], "orders/7");
            assert_eq!(write["id"], "20");
            assert_eq!(write["start"].as_f64(), Some(1_700_000_019.0));
            assert_eq!(write["duration"], 0.205);
            assert_eq!(write["stages"][1]["name"], "disk");
            assert_eq!(write["stages"][1]["duration"], 0.2);
        }
    }
    Ok(())
}

fn check_run(file: &Path) -> Result {
    let run = Run::read(file)?;
    assert_eq!((&*run.name, run.status), ("floats", Status::Failed));
    let metrics = run.metrics.ok_or("the run has no metrics")?;
    let spent = metrics.families.iter().find(|family| family.name == "spent_total");
    assert_eq!(spent.ok_or("no spent_total")?.series[0].value, JsonValue::FloatCounter(5.0));
    Ok(())
}

fn check(folder: &Path) -> Result {
    // `open` only reads, so the stored directory needs no copy.
    let history = History::builder().directory(folder.join("history")).open()?;
    check_history(&history)?;
    check_routes(history)?;
    check_run(&folder.join("run.json"))
}

#[test]
fn stored_data_opens() {
    crate::check_stored(&crate::in_each_release("slowest"), check);
}

#[test]
fn new_data_opens() {
    crate::check_new("slowest", write, check);
}
