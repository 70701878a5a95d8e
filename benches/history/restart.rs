//! The time from a restart until rules fire, with a long history on disk.

use crate::fixture::Random;
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};
use tachometer::history::HistoryBuilder;
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Engine, History, ManualClock, Registry};

const SERIES: usize = 12_500;
const STEP: Duration = Duration::from_secs(15);
const DAY: Duration = Duration::from_secs(86_400);
const TIMEOUT: Duration = Duration::from_secs(3_600);

/// Each alert fires in the first evaluation of its rule that succeeds.
const RULES: &str = "
groups:
- name: restart
  rules:
  - {alert: Present, expr: broken > 0}
  - {alert: FiveMinutes, expr: 'max_over_time(broken[5m]) > 0'}
  - {alert: OneDay, expr: 'max_over_time(broken[1d]) > 0'}
";

fn builder(directory: &Path, days: u32) -> HistoryBuilder {
    let builder = History::builder().directory(directory).tier(STEP, DAY * days);
    builder.max_bytes(8 << 30).disk_bytes(32 << 30)
}

/// Writes a history that ends before the present.
fn record(directory: &Path, days: u32) {
    let registry = Registry::new();
    let now = UNIX_EPOCH.elapsed().expect("the clock is set");
    let clock = ManualClock::at(now - DAY * days - STEP);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().expect("an engine");
    let history = builder(directory, days).start(&engine).expect("a history");
    let counter = |index: usize| {
        let metric = registry.metric("events_total", "Events.").label("at", index.to_string());
        metric.counter().expect("a counter")
    };
    let counters: Vec<_> = (0..SERIES).map(counter).collect();
    let mut random = Random(7);
    for _ in 0..(DAY * days).as_secs() / STEP.as_secs() {
        for counter in &counters {
            counter.add((100.0 * random.next()) as u64);
        }
        clock.advance(STEP);
        engine.refresh();
    }
    history.sync(TIMEOUT).expect("the history is written");
}

pub fn print_restart_times(directory: &Path, days: u32) {
    record(directory, days);
    let registry = Registry::new();
    let broken = registry.gauge("broken", "Whether the service is broken.").expect("a gauge");
    broken.set(1.0);
    let file = RuleFile::parse("restart.yml", RULES).expect("valid rules");

    println!("A restart with {days} days of {SERIES} series:");
    let start = Instant::now();
    let engine = Engine::builder().registry(&registry).start().expect("an engine");
    let history = builder(directory, days).start(&engine).expect("a history");
    let manager = RuleManager::builder().file(file).start(&engine, &history).expect("a manager");
    for name in ["Present", "FiveMinutes", "OneDay"] {
        let is_firing = || {
            manager.read(|rules| {
                let mut alerts = rules.alerts();
                alerts.any(|(_, rule, alert)| rule == name && alert.state == AlertState::Firing)
            })
        };
        while !is_firing() {
            assert!(start.elapsed() < TIMEOUT, "{name} did not fire");
            std::thread::sleep(Duration::from_millis(10));
        }
        println!("  the rule {name} was first evaluated after {:.1?}", start.elapsed());
    }
    history.loaded(TIMEOUT).expect("the history loads");
    println!("  the history was loaded after {:.1?}", start.elapsed());
    manager.stop();
}
