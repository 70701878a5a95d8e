//! Times all ways to record in under a minute, or runs them for `.ci/instructions`:
//!
//! ```sh
//! cargo run -p recording-ways --profile bench -- [count] [TEXT...]
//! ```
//!
//! With TEXT, only the ways whose name contains one of the texts are run.

use recording_ways::{Threads, WARM_UP_CALLS, Way, ways};
use std::error::Error;
use std::time::Duration;
use tachometer_engine::{Engine, ManualClock};

/// The way that the others are compared with: a borrowed timer.
const REFERENCE: &str = "timer";
/// The number of bursts of each way on each number of threads.
const ROUNDS: usize = 41;
/// The length of a burst on one thread. Most bursts this short are not preempted.
const BURST: Duration = Duration::from_micros(700);
/// A burst counts only if the threads overlapped for this share of it.
const MIN_OVERLAP: f64 = 0.7;
const COUNTED_CALLS: u64 = 2_000;

fn main() -> Result<(), Box<dyn Error>> {
    let mut texts = Vec::from_iter(std::env::args().skip(1));
    let is_counting = texts.first().is_some_and(|first| first == "count");
    if is_counting {
        texts.remove(0);
    }
    let mut ways = ways()?;
    ways.retain(|way| {
        let is_selected = texts.is_empty() || texts.iter().any(|text| way.name.contains(text));
        is_selected || (way.name == REFERENCE && !is_counting)
    });
    if is_counting { count(&ways) } else { time(&ways) }
}

/// Runs each way inside [`counted_calls`], and prints its name and the number of calls.
fn count(ways: &[Way]) -> Result<(), Box<dyn Error>> {
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().manual(&clock).start()?;
    for way in ways {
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
fn counted_calls(caller: &mut recording_ways::Caller) {
    caller.call(COUNTED_CALLS);
    // Prevents a tail call.
    std::hint::black_box(caller);
}

/// Prints the time of each way on one thread and on two, beside an aggregator. The ways take turns,
/// so a slow phase of the machine affects them all.
fn time(ways: &[Way]) -> Result<(), Box<dyn Error>> {
    let _engine = Engine::builder().start()?;
    // For each way, the nanoseconds per call in each burst on one thread and on two.
    let mut samples = vec![[Vec::new(), Vec::new()]; ways.len()];
    std::thread::scope(|scope| {
        let mut teams = [1, 2].map(|threads| Threads::spawn(scope, ways, threads));
        let calls = Vec::from_iter((0..ways.len()).map(|way| calls_per_burst(&mut teams[0], way)));
        for _ in 0..ROUNDS {
            for (way, &calls) in calls.iter().enumerate() {
                for (team, samples) in teams.iter_mut().zip(&mut samples[way]) {
                    let burst = team.burst(way, calls);
                    if burst.overlap >= burst.elapsed.mul_f64(MIN_OVERLAP) {
                        samples.push(burst.elapsed.as_nanos() as f64 / calls as f64);
                    }
                }
            }
        }
    });

    let reference = ways.iter().position(|way| way.name == REFERENCE).expect("it is always run");
    let [timer_one, timer_two] = samples[reference].clone().map(median);
    println!("Medians of {ROUNDS} bursts on 1 and 2 threads, and ratios to `{REFERENCE}`.");
    println!("The last column is the number of bursts in which both threads ran together.\n");
    println!(
        "{:<40}{:>8}{:>8}{:>9}{:>9}{:>13}{:>8}",
        "way", "ns, 1", "ns, 2", "ratio, 1", "ratio, 2", "allocations", "bursts"
    );
    for (Way { name, allocations, .. }, samples) in ways.iter().zip(samples) {
        let bursts = samples[1].len();
        let [one, two] = samples.map(median);
        let (ratio_one, ratio_two) = (one / timer_one, two / timer_two);
        println!(
            "{name:<40}{one:>8.1}{two:>8.1}{ratio_one:>9.2}{ratio_two:>9.2}{allocations:>13}{bursts:>8}"
        );
    }
    Ok(())
}

/// Returns how many calls of a way take about as long as [`BURST`].
fn calls_per_burst(threads: &mut Threads<'_>, way: usize) -> u64 {
    const CALLS: u64 = 1_000;
    let fastest = (0..5).map(|_| threads.burst(way, CALLS).elapsed).min().expect("five bursts");
    CALLS * BURST.as_nanos() as u64 / (fastest.as_nanos() as u64).max(CALLS / 10)
}

/// Returns NaN if there are no values.
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}
