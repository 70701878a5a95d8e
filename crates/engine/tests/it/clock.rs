//! The engine's time ignores short wall clock jumps and follows lasting ones.
//!
//! A jump is followed once it has lasted for `CLOCK_PATIENCE`. If the wall clock is then at most
//! `CLOCK_SLEW` behind, the engine's time runs 0.1 % slow instead of stepping back.

use std::time::Duration;
use tachometer::limits::{CLOCK_PATIENCE, CLOCK_SLEW};
use tachometer::{Counter, Engine, ManualClock, Registry};
use test_support::process::isolated_stderr;

const START: Duration = Duration::from_secs(1_700_000_000);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);

struct App {
    clock: ManualClock,
    engine: Engine,
    work: Counter,
}

fn start_app(start: Duration) -> App {
    let (registry, clock) = (Registry::new(), ManualClock::at(start));
    let work = registry.counter("work_total", "Work.").unwrap();
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    App { clock, engine: engine.start().unwrap(), work }
}

impl App {
    /// Advances the clock, and returns the time of the next snapshot.
    fn snapshot_time_after(&self, elapsed_time: Duration) -> Duration {
        self.clock.advance(elapsed_time);
        self.engine.refresh().unix_time()
    }

    /// Takes a snapshot, and returns the number of jumps and how many seconds the wall clock is
    /// ahead of the engine's time.
    fn jumps_and_offset(&self) -> (u64, f64) {
        let now = self.engine.refresh();
        let offset = now.gauge("tachometer_clock_off_seconds").unwrap();
        (now.counter("tachometer_clock_jumps_total").unwrap(), offset)
    }
}

#[test]
fn a_short_jump_is_ignored_and_counted() {
    let app = start_app(START);
    assert_eq!(app.snapshot_time_after(SECOND), START + SECOND);
    // Each round makes two jumps: one away from the true time, by at least an hour, and one back.
    for (jumps, wall) in [(1, START + 2 * DAY), (3, START - HOUR)] {
        let before = app.engine.snapshot().unix_time();
        app.clock.set_wall(wall);
        for second in 1..=3 {
            assert_eq!(app.snapshot_time_after(SECOND), before + second * SECOND);
        }
        assert_eq!(app.jumps_and_offset().0, jumps);
        assert!(app.jumps_and_offset().1.abs() > 3_000.0);
        app.clock.set_wall(before + 3 * SECOND);
        assert_eq!(app.snapshot_time_after(SECOND), before + 4 * SECOND);
        assert_eq!(app.jumps_and_offset(), (jumps + 1, 0.0));
    }
}

#[test]
fn a_clock_that_stays_ahead_is_followed() {
    let app = start_app(START);
    app.clock.set_wall(START + 2 * DAY);
    assert_eq!(app.snapshot_time_after(SECOND), START + SECOND);
    assert_eq!(app.snapshot_time_after(CLOCK_PATIENCE - SECOND), START + CLOCK_PATIENCE);
    assert_eq!(app.snapshot_time_after(SECOND), START + 2 * DAY + CLOCK_PATIENCE + SECOND);
}

#[test]
fn a_clock_that_was_never_set_is_followed_at_once() {
    let app = start_app(60 * SECOND);
    app.clock.set_wall(START);
    assert_eq!(app.snapshot_time_after(SECOND), START + SECOND);
}

#[test]
fn a_small_step_back_is_absorbed_without_distorting_rates() {
    let app = start_app(START);
    app.clock.set_wall(START - CLOCK_SLEW);
    let (mut last, mut elapsed_secs) = (START, 0);
    while last != START - CLOCK_SLEW + elapsed_secs * SECOND {
        let now = app.snapshot_time_after(100 * SECOND);
        assert!(now - last >= Duration::from_millis(99_900), "rates are at most 0.1 % off");
        last = now;
        elapsed_secs += 100;
        // At 0.1 %, absorbing the 30 seconds of `CLOCK_SLEW` takes 8 hours and 20 minutes.
        assert!(elapsed_secs * SECOND < 9 * HOUR, "the clocks do not converge");
    }
}

#[test]
fn a_large_step_back_is_followed_in_one_step() {
    let app = start_app(START);
    app.clock.set_wall(START - HOUR);
    assert_eq!(app.snapshot_time_after(SECOND), START + SECOND);
    let time_after_jump = app.snapshot_time_after(CLOCK_PATIENCE);
    assert_eq!(time_after_jump, START - HOUR + SECOND + CLOCK_PATIENCE);
    assert_eq!(app.snapshot_time_after(SECOND), time_after_jump + SECOND);
}

#[test]
fn a_large_step_back_leaves_no_start_time_in_the_future() {
    let app = start_app(START + DAY);
    app.work.inc();
    app.snapshot_time_after(SECOND);
    app.clock.set_wall(START);
    assert_eq!(app.snapshot_time_after(SECOND), START + DAY + 2 * SECOND);
    assert!(DAY > CLOCK_SLEW);
    let now = app.snapshot_time_after(CLOCK_PATIENCE);
    assert_eq!(now, START + CLOCK_PATIENCE + SECOND);
    let created = || {
        let now = app.engine.snapshot();
        now.series().map(|series| series.created).max().unwrap()
    };
    assert_eq!(created(), now);
    app.snapshot_time_after(SECOND);
    assert_eq!(created(), now, "the start time must not change again");
}

#[test]
fn time_advances_during_suspend() {
    let app = start_app(START);
    assert_eq!(app.snapshot_time_after(2 * DAY), START + 2 * DAY);
    assert_eq!(app.jumps_and_offset(), (0, 0.0));
}

#[test]
fn a_jump_is_logged_once() {
    let Some(log) = isolated_stderr(|| {
        let app = start_app(START);
        for wall in [2 * DAY, Duration::ZERO, 2 * DAY] {
            app.clock.set_wall(START + wall);
            app.snapshot_time_after(SECOND);
        }
    }) else {
        return;
    };
    assert_eq!(log.matches("the system clock jumped and is now +172800 s off").count(), 1);
}
