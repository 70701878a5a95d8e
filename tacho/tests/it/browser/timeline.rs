//! The dashboard's event timeline: when past alerts fired and resolved, and when the process
//! restarted with a new version.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, FamilyOf, Gauge, History, Listener, ManualClock, Registry};

use crate::browser::driver::Browser;
use crate::browser::history::StopOnDrop;
use crate::browser::{pixels, save_screenshot, wait_for_state};
use crate::common::broker::Process;

const RULES: &str = "groups: [{name: g, rules: [{alert: QueueLong, expr: queue > 5, labels: {severity: critical}}, \
                     {alert: QueueVeryLong, expr: queue > 50}]}]";
const PANEL: &str = "[data-metric=ALERTS]";
/// The time between snapshots. This and the following durations are in seconds.
const STEP: u64 = 15;
const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;

/// One run of a service on a manual clock, with a gauge for the length of its queue.
struct Service {
    queue: Gauge,
    clock: ManualClock,
    engine: Engine,
    history: History,
    manager: RuleManager,
}

impl Service {
    fn start(directory: &Path, version: &str, now: u64) -> Service {
        let registry = Registry::new();
        let queue = registry.gauge("queue", "Orders that wait.").expect("its own registry");
        let info = registry.info("orders_build_info", "What runs.", [("version", version)]);
        info.expect("its own registry");
        let clock = ManualClock::at(Duration::from_secs(now));
        let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
        let engine = engine.start().expect("an engine");
        let history = History::builder().directory(directory).start(&engine).expect("a directory");
        let rules = RuleFile::parse("rules.yml", RULES).expect("rules");
        let manager = RuleManager::builder().file(rules).start(&engine, &history);
        Service { queue, clock, engine, history, manager: manager.expect("a manager") }
    }

    /// Advances the clock by `seconds` and takes a snapshot.
    fn step(&self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
        self.engine.refresh();
    }

    /// Sets the queue's length, and takes a snapshot every [`STEP`] for `seconds`.
    fn run_for(&self, queue: f64, seconds: u64) {
        self.queue.set(queue);
        for step in 0..seconds / STEP {
            self.step(STEP);
            // Flush regularly. With a manual clock, snapshots can arrive faster than the history
            // writes them to disk, and the history drops them once its queue of writes is full.
            if step % 100 == 0 {
                self.history.flush(Duration::from_secs(60)).expect("a disk");
            }
        }
    }
}

/// Returns the panel's events, latest first, as Unix seconds and text.
fn listed_events(browser: &Browser) -> Vec<(u64, String)> {
    let script = format!(
        "return [...document.querySelectorAll('{PANEL} .events li')].map((one) => \
         [Math.round(Number(one.dataset.time)), one.lastChild.textContent.trim()])"
    );
    let events = browser.run(&script);
    let event = |event: &Value| Some((event[0].as_u64()?, event[1].as_str()?.to_owned()));
    events.as_array().expect("a list").iter().filter_map(event).collect()
}

#[test]
#[ignore = "needs Chromium"]
fn past_alerts_and_restarts_appear_on_the_timeline() {
    let folder = tempfile::tempdir().expect("a folder");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    let started_at = (now - 20 * HOUR) / STEP * STEP;
    let old = Service::start(folder.path(), "1.4.1", started_at);
    old.run_for(1.0, 2 * HOUR);
    old.run_for(60.0, 20 * MINUTE);
    old.run_for(1.0, 5 * HOUR);
    old.run_for(7.0, STEP);
    old.run_for(1.0, 5 * HOUR);
    let ended = started_at + 12 * HOUR + 20 * MINUTE + STEP;
    old.history.flush(Duration::from_secs(60)).expect("a disk");
    drop(old);
    let new = Service::start(folder.path(), "1.4.2", ended + MINUTE);
    new.run_for(1.0, now - ended - MINUTE);

    let settings = Settings { clock: Arc::new(new.clock.clone()), ..Settings::default() };
    let builder = Listener::builder().query(new.manager.source(), settings).rules(&new.manager);
    let listener = builder.bind(&new.engine, "127.0.0.1:0").expect("a port");
    let is_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // Keep taking snapshots, or the dashboard would report stale data.
        scope.spawn(|| {
            while !is_stopped.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_secs(1));
                new.step(1);
            }
        });
        let stop_guard = StopOnDrop(&is_stopped);
        let browser = Browser::start(1440, 900);
        let url = format!("http://{}/", listener.local_addr());
        browser.go(&format!("{url}#range=86400"));
        wait_for_state(&browser, "live");
        let expected = [
            (ended + MINUTE, "process started · orders version 1.4.1 → 1.4.2"),
            (started_at + 7 * HOUR + 20 * MINUTE, "QueueLong fired"),
            (started_at + 2 * HOUR, "QueueVeryLong fired"),
            (started_at + 2 * HOUR, "QueueLong fired"),
        ];
        let events = browser.wait("the past events", |browser| {
            Some(listed_events(browser)).filter(|events| events.len() == expected.len())
        });
        for (time, prefix) in expected {
            let is_match = |event: &&(u64, String)| {
                event.0.abs_diff(time) <= 60 && event.1.starts_with(prefix)
            };
            assert!(events.iter().any(|event| is_match(&event)), "{time} {prefix}: {events:?}");
        }
        // Both alerts fired for the 20 minutes in which the queue's length was 60.
        let is_long =
            |event: &&(u64, String)| event.1.contains(", 19 min") || event.1.contains(", 20 min");
        assert_eq!(events.iter().filter(is_long).count(), 2, "{events:?}");
        assert!(pixels(&browser, PANEL, "bad") > 100 && pixels(&browser, PANEL, "mark") > 20);
        save_screenshot(&browser, "happened-24h.png");
        // Open a link to the time around the restart, when no alert fired.
        browser.go("about:blank");
        browser.go(&format!("{url}#from={}&to={}", ended - HOUR, ended + HOUR));
        wait_for_state(&browser, "live");
        let events = browser.wait("the restart", |browser| {
            Some(listed_events(browser)).filter(|events| events.len() == 1)
        });
        assert!(events[0].1.starts_with("process started"), "{events:?}");
        assert!(events[0].0.abs_diff(ended + MINUTE) <= 30, "{events:?}");
        assert_eq!(browser.run("return document.getElementById('asof').hidden"), false);
        save_screenshot(&browser, "happened-restart.png");
        drop(stop_guard);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn an_event_names_its_groups_unless_they_are_many() {
    let registry = Registry::new();
    let queues =
        registry.metric("queue", "Orders that wait.").keys(["shard", "partition"]).family_of();
    let queues: FamilyOf<Gauge, [String; 2]> = queues.expect("a family");
    let rules = RuleFile::parse("rules.yml", RULES).expect("rules");
    let mut process = Process::start(&registry, rules, false);
    for (partition, length) in [("0", 7.0), ("1", 60.0), ("2", 7.0), ("3", 60.0), ("4", 7.0)] {
        queues.at(["a", partition]).set(length);
    }
    for _ in 0..10 {
        process.advance(1);
    }
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    let expected = [
        "QueueLong started firing · in more than 3 groups",
        "QueueVeryLong started firing · in shard=a, partition=1; shard=a, partition=3",
    ];
    browser.wait("the groups of both events", |browser| {
        let mut texts = Vec::from_iter(listed_events(browser).into_iter().map(|(_, text)| text));
        texts.sort();
        (texts == expected).then_some(())
    });
}
