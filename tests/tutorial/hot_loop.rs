//! Generated from docs/start/tutorial.md by `the_first_programs_are_tests`.

use std::time::Duration;
use tachometer::{Counter, Engine, Timing};

static STEPS: Counter = Counter::new("steps_total", "Steps taken.");
static STEP_TIME: Timing = Timing::new("step_seconds", "Time per step.");

pub fn main() -> Result<(), Box<dyn std::error::Error>> {
    let engine = Engine::builder().start()?;

    // Optional: do the one-time setup now, instead of in the first step.
    STEPS.register()?;
    STEP_TIME.register()?;
    tachometer::prepare_thread()?;

    for step in 0..10_000 {
        let _timer = STEP_TIME.start(); // records the duration when it is dropped
        STEPS.inc();
        if step % 50 == 0 {
            std::thread::sleep(Duration::from_millis(1)); // 2 % of the steps are slow
        }
    }

    let snapshot = engine.refresh();
    let p99 = snapshot.histogram("step_seconds")?.quantile_duration(0.99).ok_or("no steps")?;
    println!("{} steps, p99 {p99:?}", snapshot.counter("steps_total")?);
    super::assert_slow_steps_are_seen(&snapshot, p99);
    Ok(())
}
