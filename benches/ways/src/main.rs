//! Runs the ways to record for `.ci/instructions`, and prints the name and the number of calls of
//! each. With an argument, it runs only the ways whose name contains that text.

use recording_ways::{Caller, WARM_UP_CALLS, ways};
use std::time::Duration;
use tachometer_engine::{Engine, ManualClock};

const COUNTED_CALLS: u64 = 2_000;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let text = std::env::args().nth(1).unwrap_or_default();
    let ways = ways()?;
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().manual(&clock).start()?;
    for way in ways.iter().filter(|way| way.name.contains(&text)) {
        // Start each way with an empty journal. The pause keeps the thread's rate too low for it to
        // be moved to buckets, so a way's count does not depend on the ways before it.
        clock.advance(Duration::from_secs(60));
        engine.refresh();
        let mut caller = way.caller();
        caller.call(WARM_UP_CALLS);
        counted_calls(&mut caller);
        println!("{} {COUNTED_CALLS}", way.name);
    }
    Ok(())
}

/// Callgrind counts only inside this function, and writes a file each time that it returns.
#[unsafe(no_mangle)]
#[inline(never)]
fn counted_calls(caller: &mut Caller) {
    caller.call(COUNTED_CALLS);
    // Prevents a tail call.
    std::hint::black_box(caller);
}
