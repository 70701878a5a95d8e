//! The cost of each update that cannot take the fast path; see "Slow paths" in docs/engine/recording.md.
//!
//! `cargo bench --bench slow_paths`. Each case is timed call by call, so the times include two
//! readings of the clock.

use bench_harness::median;
use std::hint::black_box;
use std::sync::Barrier;
use std::time::{Duration, Instant};
use tachometer::{Counter, Engine, Error, FamilyOf, ManualClock, Registry, group, prepare_thread};

const RUNS: usize = 1_000;
const THREADS: usize = 32;

/// Times `run`, without the time to drop its result.
fn time<T>(run: impl FnOnce() -> T) -> Duration {
    let start = Instant::now();
    let result = black_box(run());
    let elapsed = start.elapsed();
    drop(result);
    elapsed
}

fn report(case: &str, times: impl IntoIterator<Item = Duration>) {
    let seconds = Vec::from_iter(times.into_iter().map(|time| time.as_secs_f64()));
    let max = seconds.iter().copied().fold(0.0, f64::max);
    let [median, max] = [median(seconds), max].map(Duration::from_secs_f64);
    println!("{case:<52} median {median:>10.2?}, max {max:>10.2?}");
}

/// Runs `measure` on several new threads, one at a time. They all stay alive, so that none reuses
/// the shard (per-thread storage) of another.
fn on_new_threads(measure: impl Fn() -> Duration + Sync) -> Vec<Duration> {
    let all_measured = Barrier::new(THREADS + 1);
    let (sender, results) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        let measure_on_thread = |_| {
            scope.spawn(|| {
                sender.send(measure()).expect("the receiver is waiting");
                all_measured.wait();
            });
            results.recv().expect("the sender exists")
        };
        let times = (0..THREADS).map(measure_on_thread).collect();
        all_measured.wait();
        times
    })
}

fn main() -> Result<(), Error> {
    let registry = Registry::new();
    report(
        "first registration in the process",
        [time(|| registry.counter("steps_total", "Steps."))],
    );
    report("first registration of a histogram", [time(|| registry.histogram("sizes", "Sizes."))]);
    let counter = registry.counter("steps_total", "Steps.")?;
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    report("fast path, for comparison", (0..RUNS).map(|_| time(|| counter.inc())));

    report("first update of an unprepared thread", on_new_threads(|| time(|| counter.inc())));
    // The threads of the previous case have ended, so these threads reuse their shards.
    report(
        "the same, with the shard of an ended thread",
        on_new_threads(|| time(|| counter.inc())),
    );
    report("prepare_thread", on_new_threads(|| time(prepare_thread)));
    let prepared = || {
        prepare_thread().expect("a shard");
        time(|| counter.inc())
    };
    report("first update of a prepared thread", on_new_threads(prepared));

    let after_snapshot = |_| {
        engine.refresh();
        time(|| counter.inc())
    };
    report("first update after a snapshot", (0..RUNS).map(after_snapshot));
    let in_group = |_| {
        let _group = group();
        time(|| counter.inc())
    };
    report("update through a plain handle inside a group", (0..RUNS).map(in_group));

    let first_use = |index| {
        let unregistered = Counter::new(format!("static_{index}_total").leak(), "A static handle.");
        time(|| unregistered.inc())
    };
    report("first use of an unregistered static", (0..RUNS).map(first_use));

    let family: FamilyOf<Counter, [String; 1]> =
        registry.metric("sent_total", "Sent.").limit(RUNS).keys(["peer"]).family_of()?;
    let peers: Vec<_> = (0..2 * RUNS).map(|peer| peer.to_string()).collect();
    let send = |peer: &String| time(|| family.at([peer]).inc());
    report("new label value", peers[..RUNS].iter().map(send));
    report("new label value of a full family", peers[RUNS..].iter().map(send));
    Ok(())
}
