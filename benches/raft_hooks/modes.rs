//! Full and sampled timing side by side, for writes and for reads.

use crate::openraft_nodes::{Pace, Start, Work, v0_9, v0_10};
use crate::quartiles::quartiles;
use crate::variants::VARIANTS;
use std::hint::black_box;
use std::time::{Duration, Instant};
use tachometer::facade::consensus::{Probe, Reply};
use tachometer::{Engine, ManualClock, Registry};
use tachometer_kernel::thread_time;

const TURNS: usize = 31;

/// A turn is longer than the time between two windows, so that its median includes their cost.
const TURN: Duration = Duration::from_millis(20);

/// The operations of one call of a [`Batch`].
const OPERATIONS: usize = 64;

type Batch = Box<dyn FnMut()>;

pub fn compare() {
    println!("CPU time in ns: without probes, and added by full and by sampled timing (quartiles)");
    for (name, reads) in [("write", false), ("read", true)] {
        for (version, start) in [("0.9", v0_9::start as Start), ("0.10", v0_10::start)] {
            measure(&format!("openraft {version}, {name}"), |registry, is_sampled| {
                let mut run = start(registry, Pace::Counted, Work { is_sampled, reads });
                Box::new(move || run(OPERATIONS))
            });
        }
    }
    for (name, entries) in [("1 per Ready", 1), ("16 per Ready", 16), ("read", 0)] {
        measure(&format!("raft, {name}"), |registry, is_sampled| {
            let variant = &VARIANTS[usize::from(registry.is_some())];
            let mut cluster =
                variant.start_timing(false, registry.unwrap_or(&Registry::new()), is_sampled);
            Box::new(move || {
                match OPERATIONS.checked_div(entries) {
                    Some(rounds) => (0..rounds).for_each(|_| cluster.round(entries)),
                    None => (0..OPERATIONS).for_each(|_| cluster.read()),
                }
                cluster.compact();
            })
        });
    }
    measure("Requests::read", |registry, is_sampled| {
        let Some(registry) = registry else { return Box::new(|| ()) };
        let probe = Probe::register(registry).unwrap();
        let requests = if is_sampled { probe.sampled_timing() } else { probe }.requests();
        Box::new(move || {
            (0..OPERATIONS).for_each(|_| requests.read(|| black_box(()), |()| Reply::Served))
        })
    });
}

/// Returns the CPU nanoseconds of one operation.
fn run_for(time: Duration, batch: &mut Batch) -> f64 {
    let (started, cpu_before, mut operations) = (Instant::now(), thread_time(), 0);
    while operations == 0 || started.elapsed() < time {
        batch();
        operations += OPERATIONS;
    }
    (thread_time() - cpu_before).as_nanos() as f64 / operations as f64
}

/// `start` gets a registry if it is to use probes, and whether those sample.
fn measure(name: &str, start: impl Fn(Option<&Registry>, bool) -> Batch) {
    let (registries, clock) = ([(); 2].map(|()| Registry::new()), ManualClock::at(Duration::ZERO));
    let engines = registries
        .each_ref()
        .map(|it| Engine::builder().registry(it).manual(&clock).start().unwrap());
    let mut batches =
        [start(None, false), start(Some(&registries[0]), false), start(Some(&registries[1]), true)];
    let refresh = || {
        engines.each_ref().map(Engine::refresh)[1]
            .counter("raft_estimated_observations_total")
            .unwrap()
    };
    // The probes adapt to their rate before each snapshot, so there is none while they take turns.
    for _ in 0..2 {
        run_for(TURN, &mut batches[1]);
        run_for(Duration::from_millis(500), &mut batches[2]);
        refresh();
    }
    let turns = [(); TURNS].map(|()| batches.each_mut().map(|batch| run_for(TURN, batch)));
    if refresh() == 0 {
        return println!("  {name:<22}was not sampled, because the machine is too busy");
    }
    let [full, sampled] = [1, 2].map(|at| {
        let [low, added, high] = quartiles(turns.map(|turn| turn[at] - turn[0]));
        format!("{added:>6.0} ({low:>5.0} to {high:>5.0})")
    });
    println!("  {name:<22}{:>7.0} {full} {sampled}", quartiles(turns.map(|turn| turn[0]))[1]);
}
