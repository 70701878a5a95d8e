//! The engine's time while the wall's clock is set: short jumps reach nobody, what lasts is followed.

use std::time::Duration;
use tachometer::limits::{CLOCK_PATIENCE, CLOCK_SLEW};
use tachometer::{Counter, Engine, ManualClock, Registry};
use test_support::process::stderr_of;

const START: Duration = Duration::from_secs(1_700_000_000);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);

struct Host {
    clock: ManualClock,
    engine: Engine,
    work: Counter,
}

fn host(start: Duration) -> Host {
    let (registry, clock) = (Registry::new(), ManualClock::at(start));
    let work = registry.counter("work_total", "Work.").unwrap();
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    Host { clock, engine: engine.start().unwrap(), work }
}

impl Host {
    /// The time of a generation after so much time.
    fn after(&self, passed: Duration) -> Duration {
        self.clock.advance(passed);
        self.engine.refresh().unix_time()
    }

    /// What the next generation says of the clock: jumps, and seconds that it is off.
    fn told(&self) -> (u64, f64) {
        let now = self.engine.refresh();
        let off = now.gauge("tachometer_clock_off_seconds").unwrap();
        (now.counter("tachometer_clock_jumps_total").unwrap(), off)
    }
}

#[test]
fn a_short_jump_reaches_nobody_and_is_counted() {
    let host = host(START);
    assert_eq!(host.after(SECOND), START + SECOND);
    for (jumps, wall) in [(1, START + 2 * DAY), (3, START - HOUR)] {
        let before = host.engine.snapshot().unix_time();
        host.clock.set_wall(wall);
        for second in 1..=3 {
            assert_eq!(host.after(SECOND), before + second * SECOND);
        }
        assert_eq!(host.told().0, jumps);
        assert!(host.told().1.abs() > 3_000.0);
        host.clock.set_wall(before + 3 * SECOND);
        assert_eq!(host.after(SECOND), before + 4 * SECOND);
        assert_eq!(host.told(), (jumps + 1, 0.0));
    }
}

#[test]
fn a_clock_that_stays_ahead_is_followed() {
    let host = host(START);
    host.clock.set_wall(START + 2 * DAY);
    assert_eq!(host.after(SECOND), START + SECOND);
    assert_eq!(host.after(CLOCK_PATIENCE - SECOND), START + CLOCK_PATIENCE);
    assert_eq!(host.after(SECOND), START + 2 * DAY + CLOCK_PATIENCE + SECOND);
}

#[test]
fn a_clock_that_was_never_set_is_followed_at_once() {
    let host = host(60 * SECOND);
    host.clock.set_wall(START);
    assert_eq!(host.after(SECOND), START + SECOND);
}

#[test]
fn a_small_step_back_is_absorbed_without_distorting_rates() {
    let host = host(START);
    host.clock.set_wall(START - CLOCK_SLEW);
    let (mut last, mut elapsed) = (START, 0);
    while last != START - CLOCK_SLEW + elapsed * SECOND {
        let now = host.after(100 * SECOND);
        assert!(now - last >= Duration::from_millis(99_900), "rates are at most 0.1 % off");
        (last, elapsed) = (now, elapsed + 100);
        assert!(elapsed * SECOND < 9 * HOUR, "the clocks do not converge");
    }
}

#[test]
fn a_large_step_back_is_followed_in_one_step() {
    let host = host(START);
    host.clock.set_wall(START - HOUR);
    assert_eq!(host.after(SECOND), START + SECOND);
    let followed = host.after(CLOCK_PATIENCE);
    assert_eq!(followed, START - HOUR + SECOND + CLOCK_PATIENCE);
    assert_eq!(host.after(SECOND), followed + SECOND);
}

#[test]
fn a_clock_that_was_days_ahead_is_followed_back_and_no_series_is_younger_than_now() {
    let host = host(START + DAY);
    host.work.inc();
    host.after(SECOND);
    host.clock.set_wall(START);
    assert_eq!(host.after(SECOND), START + DAY + 2 * SECOND);
    assert!(DAY > CLOCK_SLEW);
    let now = host.after(CLOCK_PATIENCE);
    assert_eq!(now, START + CLOCK_PATIENCE + SECOND);
    let created = || {
        let now = host.engine.snapshot();
        now.series().map(|series| series.created).max().unwrap()
    };
    assert_eq!(created(), now);
    host.after(SECOND);
    assert_eq!(created(), now, "it began once");
}

#[test]
fn time_goes_on_while_a_machine_sleeps() {
    let host = host(START);
    assert_eq!(host.after(2 * DAY), START + 2 * DAY);
    assert_eq!(host.told(), (0, 0.0));
}

#[test]
fn a_jump_is_told_once_on_standard_error() {
    let Some(said) = stderr_of(|| {
        let host = host(START);
        for wall in [2 * DAY, Duration::ZERO, 2 * DAY] {
            host.clock.set_wall(START + wall);
            host.after(SECOND);
        }
    }) else {
        return;
    };
    assert_eq!(said.matches("the system clock jumped and is now +172800 s off").count(), 1);
}
