//! Applies random updates by every recording path, and compares each cut with totals that the test
//! computes itself.

use super::*;
use crate::histogram::{Counts, Extremes, Shape};
use crate::record::FastAccess;
use crate::sync::barrier;

/// A way in which an application can apply updates.
#[derive(Clone, Copy)]
enum Path {
    /// As a metric's handle does, by a fast path if possible.
    Handle,
    /// Always by the slow path.
    Slow,
    /// Through a `FastAccess` if possible, and otherwise by the slow path.
    Fast,
    /// In this many nested groups.
    Groups(usize),
    /// Like `Handle`, but while the thread's journal of histogram values is full.
    FullJournal,
}

/// The paths to choose from. The first five need no journal.
const PATHS: [Path; 7] = {
    use Path::*;
    [Handle, Slow, Fast, Groups(1), Groups(2), FullJournal, FullJournal]
};

fn apply_by_path(path: Path, updates: &[Update]) {
    let apply_each = || {
        for &next in updates {
            update(next);
        }
    };
    match path {
        Path::Handle => apply_each(),
        Path::Slow => {
            for &update in updates {
                record::apply(update);
            }
        }
        Path::Fast => {
            for &update in updates {
                if !FastAccess::try_enter().is_some_and(|access| access.try_apply(update)) {
                    record::apply(update);
                }
            }
        }
        Path::Groups(depth) => {
            for _ in 0..depth {
                open_group();
            }
            apply_each();
            for _ in 0..depth {
                close_group();
            }
        }
        Path::FullJournal => with_full_journal(apply_each),
    }
}

/// Makes 24 rounds of random updates on three threads, and checks the cut after each round.
fn compare_with_totals(seed: u64) {
    let mut random = Random(seed);
    // The even elements of `scalars` are counters, and the odd ones are gauges. The slots are
    // spread out, because a cut reads scalars in runs of 8 and histograms in runs of 64.
    let first = allocate(Class::Scalar, 140);
    let scalars = [0, 1, 6, 7, 62, 63, 138, 139].map(|offset| first + offset);
    let histograms = [1, 2, 3].map(|figures| allocate(Class::Histogram(figures), 50) + 49);
    let mut totals = [0u64; 8];
    let mut counts = [1, 2, 3].map(|figures| Counts::new(Shape::new(figures)));
    let shardless = Worker::shardless();
    let mut workers = [Worker::new(), Worker::new(), shardless];
    for round in 1..=24 {
        let (previous_totals, mut recent_extremes) = (totals, [Extremes::default(); 3]);
        let versions = histograms.map(|slot| locks::cutter().version(slot as usize));
        for _ in 0..random.below(6) {
            let mut updates = Vec::new();
            for _ in 0..random.below(12) {
                let (index, n) = (random.below(8), random.next());
                updates.push(if random.below(2) == 0 {
                    // Most values have a weight of 1. A value has up to 1, 5, 9 or 50 bits.
                    let histogram = index % 3;
                    let weight = [1, 1, 1, 3][random.below(4)];
                    let value = random.next() >> [63, 59, 55, 14][random.below(4)];
                    counts[histogram].record_n(value, weight);
                    recent_extremes[histogram].widen(Extremes::new(value, value));
                    Update::Record { slot: histograms[histogram], value, n: weight }
                } else if index % 2 == 0 {
                    totals[index] = totals[index].wrapping_add(n);
                    Update::Add { slot: scalars[index], n }
                } else {
                    let value = (n % 100) as f64;
                    let (change, gauge_value) = match random.below(2) {
                        0 => (GaugeChange::Set(value.to_bits()), value),
                        _ => (GaugeChange::Add(value), f64::from_bits(totals[index]) + value),
                    };
                    totals[index] = gauge_value.to_bits();
                    Update::Gauge { slot: scalars[index], change }
                });
            }
            let worker = random.below(3);
            // Worker 2 is the shardless writer, which has no journal to fill.
            let path = PATHS[random.below(if worker == 2 { 5 } else { PATHS.len() })];
            workers[worker].run(move || apply_by_path(path, &updates));
            // Occasionally replace a thread, or read the journals between cuts. `poll` returns how
            // full they were, which must be under 1%.
            match random.below(12) {
                0 => workers[0] = Worker::new(),
                1 => assert!(locks::cutter().poll() < 0.01),
                _ => {}
            }
        }
        let cut = cut();
        assert!(cut.is_complete() && cut.is_settled() && cut.deferred == 0 && !cut.lost_barrier);
        assert_eq!((scalars.map(total), epoch()), (totals, round + 1));
        assert_eq!(record::gauge(scalars[7]), totals[7]);

        let mut cutter = locks::cutter();
        assert_eq!(cutter.cuts(), round);
        let changed: Vec<_> = cutter.changed_scalars(round - 1).unwrap().collect();
        assert!(changed.iter().all(|&slot| scalars.contains(&(slot as u32))));
        for (index, slot) in scalars.into_iter().enumerate() {
            assert_eq!(changed.contains(&(slot as usize)), totals[index] != previous_totals[index]);
        }
        for (index, slot) in histograms.map(|slot| slot as usize).into_iter().enumerate() {
            let expected = Some(&counts[index]).filter(|counts| counts.count() > 0);
            assert_eq!(cutter.counts(slot).map(|counts| &**counts), expected);
            assert_eq!(cutter.take_extremes(slot), recent_extremes[index]);
            assert_eq!(
                cutter.version(slot),
                if recent_extremes[index].is_empty() { versions[index] } else { round }
            );
        }
    }
}

#[test]
fn cuts_match_plain_totals() {
    in_new_process(|| compare_with_totals(3));
}

#[test]
fn cuts_match_plain_totals_with_fences() {
    in_new_process(|| {
        assert!(barrier::choose(Mode::Fence) && !barrier::choose(Mode::Membarrier));
        compare_with_totals(4);
        add(1, 1);
        assert!(!record::try_add(1, 1));
    });
}
