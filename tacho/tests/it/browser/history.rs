//! The dashboard's view of old data: a process that has run for a day, and a history that has
//! ended. Every time range has data, although older data is stored at a coarser resolution.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tachometer::query::Settings;
use tachometer::{Counter, Engine, Histogram, History, Listener, ManualClock, Registry, Unit};

use crate::browser::driver::Browser;
use crate::browser::{pixels, save_screenshot, wait_for_state};

tachometer::bundle! {
    /// The metrics of a store.
    pub struct StoreMetrics("store_", "Store") {
        "Writes":
        /// Writes that were done.
        pub writes: Counter = "writes_total" => asks("How much is written?"), titled("Writes"), headline();
        /// How long a write took.
        pub wait: Histogram = "write_duration_seconds", unit(Unit::Nanoseconds)
            => asks("How long does a write take?"), titled("Write latency"), headline();
    }
}

const DAY: u64 = 86_400;

/// Records `seconds` of writes at a constant rate.
fn write(store: &StoreMetrics, seconds: u64) {
    store.writes.add(10 * seconds);
    for index in 0..10 * seconds {
        store.wait.record(1_000_000 + index % 7 * 500_000);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn panels_are_drawn_for_every_time_range() {
    let registry = Registry::new();
    let store = StoreMetrics::register(&registry).expect("its own registry");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    // Start 25 hours ago, in the last second of one of the history's 15-second steps, so that the
    // stored samples are evenly spaced.
    let clock = ManualClock::at(Duration::from_secs((now - DAY - 3_600) / 15 * 15 - 1));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().expect("an engine");
    let history = History::builder().start(&engine).expect("default settings");
    // Take a snapshot every 15 seconds, except in the last 20 minutes, which get one per second.
    let steps = std::iter::repeat_n(15, (DAY + 2_400) as usize / 15);
    let step = |seconds| {
        write(&store, seconds);
        clock.advance(Duration::from_secs(seconds));
        engine.refresh();
    };
    for seconds in steps.chain(std::iter::repeat_n(1, 1_200)) {
        step(seconds);
    }
    let settings = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
    let builder = Listener::builder().query(Arc::new(history), settings);
    let listener = builder.bind(&engine, "127.0.0.1:0").expect("a port");

    let is_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // Keep taking snapshots, or the dashboard would report stale data.
        scope.spawn(|| {
            while !is_stopped.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_secs(1));
                step(1);
            }
        });
        let stop_guard = StopOnDrop(&is_stopped);
        let browser = Browser::start(1440, 900);
        browser.go(&format!("http://{}/", listener.local_addr()));
        wait_for_state(&browser, "live");
        for (range, name) in
            [(300, "5m"), (900, "15m"), (3_600, "1h"), (21_600, "6h"), (DAY, "24h")]
        {
            browser.run(&format!("document.querySelector('[data-range=\"{range}\"]').click()"));
            for (panel, colour, min_pixels) in [
                ("store_writes_total", "series-0", 300),
                ("store_write_duration_seconds", "p50", 300),
            ] {
                let panel = format!("[data-metric={panel}]");
                browser.wait(&format!("{panel} of {name}"), |browser| {
                    let is_loaded = browser.count("[aria-busy=true]") == 0;
                    let is_drawn = browser
                        .count(&format!("{panel}[data-seconds='{range}']:not(.none) canvas"))
                        == 1;
                    (is_loaded && is_drawn && pixels(browser, &panel, colour) > min_pixels)
                        .then_some(())
                });
            }
            save_screenshot(&browser, &format!("past-{name}.png"));
        }
        drop(stop_guard);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn ended_history_is_not_live_and_alert_links_open_their_query() {
    let registry = Registry::new();
    let store = StoreMetrics::register(&registry).expect("its own registry");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    // After the 60 snapshots below, the history ends ten seconds ago.
    let clock = ManualClock::at(now - Duration::from_secs(70));
    let engine = Engine::builder().registry(&registry).label("service", "orders").manual(&clock);
    let engine = engine.start().expect("an engine");
    let history = History::builder().start(&engine).expect("default settings");
    for _ in 0..60 {
        write(&store, 1);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let settings = Settings { clock: Arc::new(clock), ..Settings::default() };
    let builder = Listener::builder().query(Arc::new(history), settings);
    let listener = builder.bind(&engine, "127.0.0.1:0").expect("a port");
    let is_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // As in `tacho open`, snapshots continue while the clock is stopped.
        scope.spawn(|| {
            while !is_stopped.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(500));
                engine.refresh();
            }
        });
        let _stop_guard = StopOnDrop(&is_stopped);
        let browser = Browser::start(1440, 900);
        let link = "graph?g0.expr=rate%28store_writes_total%5B30s%5D%29+%3E+0.02&g0.tab=1";
        browser.go(&format!("http://{}/{link}", listener.local_addr()));
        wait_for_state(&browser, "past");
        let state = browser.text("#state").expect("a state");
        let age = browser.text("#age").expect("an age");
        assert!(state.starts_with("as of ") && age.ends_with(" ago"), "{state}, {age}");
        assert_eq!(browser.text("#name").as_deref(), Some("orders"));
        assert_eq!(browser.run("return document.title"), "orders");
        let query_text = browser.run("return document.querySelector('#query').value");
        assert_eq!(query_text, "rate(store_writes_total[30s]) > 0.02");
        browser.wait("its answer", |browser| (browser.count("#answer canvas") == 1).then_some(()));
        save_screenshot(&browser, "past-link.png");
    });
}

/// Sets a flag on drop, so that the background thread stops even after a panic.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
