//! Concurrent recording and reading with a background engine: no update is lost, and a window never
//! splits a group (updates that must appear in the same snapshot).

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tachometer::{Counter, Engine, Gauge, History, Registry};

/// Stops the threads on drop, even if an assertion fails.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
#[ignore = "slow"]
fn windows_contain_whole_groups_and_lose_no_updates_while_threads_record() {
    let registry = Registry::new();
    let started = registry.counter("started_total", "Started.").unwrap();
    let ended = registry.counter("ended_total", "Ended.").unwrap();
    let sizes = registry.histogram("size", "Size.").unwrap();
    let metric =
        registry.metric("coming_total", "Come and go.").expire_after(Duration::from_millis(5));
    let expiring = metric.keys(["key"]).family_of::<Counter, [String; 1]>().unwrap();
    let levels: Vec<Gauge> = (0..50)
        .map(|at| registry.metric("level", "Level.").label("at", at.to_string()).gauge().unwrap())
        .collect();
    let builder = Engine::builder().registry(&registry).interval(Duration::from_millis(1));
    // With a long timeout, a snapshot waits for a thread that is preempted within a group.
    // Otherwise the snapshot would be incomplete.
    let builder = builder.cut_timeout(Duration::from_secs(20));
    let engine = builder.own_metrics(true).start().unwrap();
    let millis = Duration::from_millis;
    let builder =
        History::builder().tier(millis(1), millis(400)).tier(millis(20), Duration::from_secs(600));
    let history = builder.start(&engine).unwrap();
    // Windows include all updates after this snapshot.
    engine.refresh();
    let (stop, hour) = (AtomicBool::new(false), Duration::from_secs(3600));
    let recorded: u64 = std::thread::scope(|scope| {
        let stop_guard = StopOnDrop(&stop);
        let record = |thread: u64| {
            let (stop, started, ended, sizes, expiring) =
                (&stop, &started, &ended, &sizes, &expiring);
            scope.spawn(move || {
                let mut groups = 0u64;
                while !stop.load(Ordering::Relaxed) {
                    let group = tachometer::group();
                    group.add(started, 1);
                    group.record(sizes, groups % 1_000);
                    group.add(ended, 1);
                    drop(group);
                    groups += 1;
                    if groups.is_multiple_of(5_000) {
                        expiring.at([&(groups / 5_000 % 7 + 7 * thread).to_string()]).inc();
                        std::thread::sleep(Duration::from_millis(1));
                    }
                }
                groups
            })
        };
        let threads: Vec<_> = (0..2).map(record).collect();
        let deadline = Instant::now() + test_support::stress_duration();
        let mut round = 0;
        while Instant::now() < deadline {
            for level in &levels {
                level.set(f64::from(round));
            }
            let window = history
                .window("size", &[], Duration::from_millis(50 * (round as u64 % 20)))
                .unwrap();
            let histogram = window.histogram().unwrap();
            let (low, high) = window.bounds();
            let increase_of =
                |name| history.between(name, &[], low, high).unwrap().increase().unwrap();
            // The finest tier may drop rows between these reads, which changes the bounds of a
            // window. Compare the counts only if all windows have the same bounds.
            let starts = history.between("started_total", &[], low, high).unwrap();
            // A window that reaches back beyond the oldest row also counts that row's updates,
            // whereas `History::between` only uses the row at `low` as its baseline.
            let has_baseline = history.kept().is_some_and(|(oldest, _)| low > oldest);
            if starts.bounds() == (low, high) && has_baseline {
                let ended = increase_of("ended_total");
                let start_count = starts.increase().unwrap();
                let ends = history.between("ended_total", &[], low, high).unwrap();
                if ends.bounds() == (low, high) {
                    assert_eq!(
                        (start_count, ended),
                        (histogram.count(), histogram.count()),
                        "{round}"
                    );
                }
            }
            round += 1;
        }
        drop(stop_guard);
        threads.into_iter().map(|thread| thread.join().unwrap()).sum()
    });
    let last = engine.stop();
    let is_complete = last.counter("tachometer_incomplete_cuts_total").unwrap() == 0;
    let total = |name| history.window(name, &[], hour).unwrap().increase().unwrap();
    // The last snapshot has all updates, and so does the history.
    assert_eq!(last.counter("started_total"), Ok(recorded), "complete: {is_complete}");
    assert_eq!((total("started_total"), total("ended_total")), (recorded, recorded));
    assert_eq!(
        history.window("size", &[], hour).unwrap().count().unwrap(),
        recorded,
        "complete: {is_complete}"
    );
    assert_eq!(last.counter("tachometer_callback_panics_total"), Ok(0));
}

#[test]
fn all_updates_after_the_history_starts_are_counted() {
    let millis = Duration::from_millis;
    // `rows` varies the position within the coarse tier's step of 20 ms. `stall` is a final pause,
    // in milliseconds, that is longer than the finest tier's span.
    for (rows, stall) in [0, 7, 19].into_iter().flat_map(|rows| [401, 1_000].map(|s| (rows, s))) {
        let registry = Registry::new();
        let clock = tachometer::ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let work = registry.counter("work_total", "Work.").unwrap();
        let sizes = registry.histogram("size", "Size.").unwrap();
        // In some cases the engine already has a snapshot.
        if rows > 0 {
            engine.refresh();
            clock.advance(millis(rows));
        }
        let builder = History::builder().tier(millis(1), millis(400));
        let history = builder.tier(millis(20), Duration::from_secs(600)).start(&engine).unwrap();
        engine.refresh();
        let step = |amount: u64| {
            work.add(amount);
            sizes.record_n(1, amount);
            clock.advance(millis(amount));
            engine.refresh();
        };
        for _ in 0..500 + rows {
            step(1);
        }
        step(stall);
        let hour = Duration::from_secs(3600);
        let total = history.window("work_total", &[], hour).unwrap().increase().unwrap();
        let count = history.window("size", &[], hour).unwrap().count().unwrap();
        assert_eq!((total, count), (500 + rows + stall, 500 + rows + stall), "{rows} {stall}");
    }
}
