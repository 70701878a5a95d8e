//! The time that instrumentation adds. Clusters with and without it take turns, and each figure is
//! the median difference between two turns.

use crate::openraft_nodes::{Pace, Start, Work, v0_9, v0_10};
use crate::quartiles::quartiles;
use crate::ready_loop::{BLOCK_BYTES, BLOCKS, Rounds};
use crate::variants::{VARIANTS, Variant};
use crate::{assert_recorded, start_engine};
use std::fs::{self, File};
use std::io::Write as _;
use std::time::Instant;
use tachometer::Stamp;
use tachometer_kernel::thread_time;

pub fn of_openraft() {
    const TURNS: usize = 101;
    const WRITES_PER_TURN: usize = 500;
    for (version, start) in [("0.9", v0_9::start as Start), ("0.10", v0_10::start)] {
        let (registry, engine) = start_engine();
        let mut clusters =
            [None, Some(&registry)].map(|registry| start(registry, Pace::Timed, Work::default()));
        let turns = Vec::from_iter((0..TURNS).map(|_| {
            clusters.each_mut().map(|write| {
                let started = Instant::now();
                write(WRITES_PER_TURN);
                started.elapsed().as_nanos() as f64 / WRITES_PER_TURN as f64
            })
        }));
        assert_recorded(&engine, "adapter", TURNS * WRITES_PER_TURN);
        let [_, without, _] = quartiles(turns.iter().map(|[without, _]| *without));
        let [low, added, high] = quartiles(turns.iter().map(|[without, with]| with - without));
        println!(
            "openraft {version:<4} {without:>6.0} ns per entry without probes, \
             {added:>5.0} ns more with them (quartiles {low:.0} and {high:.0})"
        );
    }
}

#[derive(Clone, Copy)]
struct Shape {
    /// The proposals before each `Ready` of the leader.
    entries: usize,
    batch_append: bool,
    /// Whether each append is followed by `fdatasync`, which leaves the caches cold.
    syncs: bool,
}

const SHAPES: [Shape; 7] = [
    Shape { entries: 1, batch_append: false, syncs: false },
    Shape { entries: 16, batch_append: false, syncs: false },
    Shape { entries: 256, batch_append: false, syncs: false },
    Shape { entries: 16, batch_append: true, syncs: false },
    Shape { entries: 256, batch_append: true, syncs: false },
    Shape { entries: 1, batch_append: false, syncs: true },
    Shape { entries: 16, batch_append: true, syncs: true },
];

pub fn of_raft() {
    println!("raft 0.7, per entry. A second plain cluster shows the noise.");
    SHAPES.into_iter().for_each(measure);
}

/// One turn of one cluster, in nanoseconds per entry.
struct Turn {
    cpu: f64,
    /// What variants are compared by: the CPU time, or in a shape that syncs, the time outside the
    /// syncs. The CPU time of a sync varies by more than any variant adds.
    compared: f64,
}

fn take_turn(cluster: &mut dyn Rounds, shape: Shape, rounds: usize) -> Turn {
    cluster.compact();
    // Not timed, because the other variants have used the caches.
    cluster.round(shape.entries);
    let (synced_before, cpu_before, started) = (cluster.sync_ns(), thread_time(), Stamp::now());
    (0..rounds).for_each(|_| cluster.round(shape.entries));
    let elapsed = Stamp::now().ns_since(started) as f64;
    let cpu = (thread_time() - cpu_before).as_nanos() as f64;
    let outside_syncs = elapsed - (cluster.sync_ns() - synced_before) as f64;
    let entries = (rounds * shape.entries) as f64;
    Turn { cpu: cpu / entries, compared: if shape.syncs { outside_syncs } else { cpu } / entries }
}

fn create_log_file() -> File {
    let path = format!("raft_hooks.{}.wal", std::process::id());
    let mut file = File::create_new(&path)
        .unwrap_or_else(|error| panic!("cannot create {path} in the current folder: {error}"));
    fs::remove_file(path).unwrap();
    file.write_all(&vec![0; BLOCKS * BLOCK_BYTES]).unwrap();
    file
}

/// Shuffles with a linear congruential generator, so that every run has the same orders.
fn shuffle(order: &mut [usize], state: &mut u64) {
    for at in 1..order.len() {
        *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        order.swap(at, (*state >> 33) as usize % (at + 1));
    }
}

fn measure(shape: Shape) {
    let (registry, engine) = start_engine();
    let variants: Vec<&Variant> = VARIANTS[..1].iter().chain(VARIANTS).collect();
    let mut clusters =
        Vec::from_iter(variants.iter().map(|variant| variant.start(shape.batch_append, &registry)));
    if shape.syncs {
        let file = create_log_file();
        clusters.iter_mut().for_each(|cluster| cluster.sync_to(file.try_clone().unwrap()));
    }
    let (turn_count, rounds) = if shape.syncs { (1_001, 1) } else { (301, 256 / shape.entries) };
    let mut turns = Vec::from_iter(variants.iter().map(|_| Vec::new()));
    let (mut order, mut random) = (Vec::from_iter(0..variants.len()), 1);
    for _ in 0..turn_count {
        shuffle(&mut order, &mut random);
        for &at in &order {
            turns[at].push(take_turn(&mut *clusters[at], shape, rounds));
        }
    }

    let calls = Vec::from_iter(clusters.iter_mut().map(|cluster| cluster.storage_calls() as f64));
    let entries = turn_count * (rounds + 1) * shape.entries;
    let [_, cpu, _] = quartiles(turns[0].iter().map(|turn| turn.cpu));
    println!(
        "{} per Ready{}{}: {cpu:.0} ns of CPU time without metrics",
        shape.entries,
        if shape.batch_append { ", batch_append" } else { "" },
        if shape.syncs { ", fdatasync" } else { "" },
    );
    for (at, variant) in variants.iter().enumerate().skip(1) {
        if variant.has_probe {
            assert_recorded(&engine, variant.name, entries);
        }
        let pairs = turns[at].iter().zip(&turns[0]);
        let [low, added, high] =
            quartiles(pairs.map(|(with, plain)| with.compared - plain.compared));
        println!(
            "  {:<10} adds {:>5.1} %, {added:>5.0} ns (quartiles {low:>5.0} and {high:>5.0}) \
             and {:>5.2} calls into the storage",
            variant.name,
            100.0 * added / cpu,
            (calls[at] - calls[0]) / entries as f64,
        );
    }
}
