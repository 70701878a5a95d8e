//! Tests of [`Staging`], which holds back the updates of a group until the group closes.

use super::*;
use crate::update::TracedValue;

/// An empty staging area that has only its small log.
fn staging() -> Staging {
    // Claiming that `usize::MAX` shards already exist selects the plan of a small shard.
    Staging::new(Arena::create(crate::sizes::shard_plan(usize::MAX), |arena| arena).unwrap())
}

/// A staging area that has a large log.
fn with_large_log() -> Staging {
    let staging = staging();
    // Overflowing the small log requests the large log.
    while staging.push(value(0, 0)) {}
    staging.allocate_if_requested();
    drain(&staging);
    staging
}

fn drain(staging: &Staging) -> Vec<Update> {
    let mut updates = Vec::new();
    staging.drain(|update| updates.push(update));
    assert!(staging.is_empty());
    updates
}

/// An update that records one histogram value.
fn value(slot: u32, value: u64) -> Update {
    Update::Record { slot, value, n: 1 }
}

fn traced(slot: u32, value: u64) -> Update {
    Update::Traced { slot, traced: TracedValue { value, trace: [!value, 2], span: 3 } }
}

/// Adds an update to a plain list, combining updates as a log does.
fn push_to_model(updates: &mut Vec<Update>, new: Update) {
    use GaugeChange::{Add, AddInteger, Set};
    for old in updates.iter_mut() {
        match (old, new) {
            (Update::Add { slot, n }, Update::Add { slot: other, n: more }) if *slot == other => {
                *n = n.wrapping_add(more);
            }
            (Update::AddFloat { slot, value }, Update::AddFloat { slot: other, value: more })
                if *slot == other =>
            {
                *value += more;
            }
            (Update::Gauge { slot, change }, Update::Gauge { slot: other, change: next })
                if *slot == other =>
            {
                *change = match (*change, next) {
                    (Add(first), Add(second)) => Add(first + second),
                    (AddInteger(first), AddInteger(second)) => {
                        AddInteger(first.wrapping_add(second))
                    }
                    (Set(bits), _) | (_, Set(bits)) => Set(next.apply(bits)),
                    _ => unreachable!("a gauge holds floats or integers"),
                };
            }
            _ => continue,
        }
        return;
    }
    updates.push(new);
}

#[test]
fn random_updates_match_a_plain_list() {
    let (staging, mut seed) = (with_large_log(), 1u64);
    // A linear congruential generator.
    let mut random = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        seed.rotate_left(24)
    };
    // Each case is one group: its number of updates, and the number of slots that they are spread
    // over. Groups of 3,000 or more updates need the large log, and the others fit in the small
    // log.
    for (len, slots) in [(0, 1), (40, 2), (3_000, 900), (600, 300), (5_000, 3), (40, 900)] {
        let mut expected = Vec::new();
        for _ in 0..len {
            let (slot, n) = (u32::MAX - (random() % slots) as u32, random());
            let float = (n % 1_000) as f64 / 7.0;
            let update = match random() % 8 {
                0 => Update::Add { slot, n },
                1 => Update::AddFloat { slot, value: float },
                2 => Update::Gauge { slot, change: GaugeChange::Set(float.to_bits()) },
                // Even slots are integer gauges, and odd slots are float gauges.
                3 if slot % 2 == 0 => Update::Gauge { slot, change: GaugeChange::AddInteger(n) },
                3 => Update::Gauge { slot, change: GaugeChange::Add(float) },
                4 => Update::Record { slot, value: random(), n },
                5 => traced(slot, n),
                _ => value(slot, n),
            };
            assert!(staging.push(update));
            push_to_model(&mut expected, update);
        }
        assert_eq!(staging.large_state.load(Ordering::Relaxed) == IN_USE, len >= 3_000);
        for update in &expected {
            if let Update::Gauge { slot, change } = *update {
                assert_eq!(staging.gauge_change(slot), Some(change));
            }
        }
        assert_eq!(staging.gauge_change(0), None);
        assert_eq!(drain(&staging), expected);
    }
}

#[test]
fn the_documented_number_of_the_longest_updates_fits() {
    let staging = with_large_log();
    let updates = (0..MAX_STAGED_UPDATES as u64).map(|n| traced(1, n));
    assert!(updates.clone().all(|update| staging.push(update)));
    assert!(!staging.push(value(1, 1)) && !staging.push(Update::Add { slot: 1, n: 1 }));
    assert!(drain(&staging).into_iter().eq(updates));
}

#[test]
fn a_batch_takes_one_word_for_each_value() {
    let staging = staging();
    let values = (0..).take_while(|&n| staging.push(value(1, n))).count();
    // The values fill every word except the index and one header.
    assert_eq!(values, SMALL_WORDS - SMALL_INDEX - 1);
}

#[test]
fn finding_a_scalar_takes_few_steps_however_many_are_staged() {
    let staging = with_large_log();
    for counters in [700, 30_000] {
        for stride in [1, 2, 7, 60, 64, 128] {
            let slots = (0..counters).map(|n| n * stride);
            assert!(slots.clone().all(|slot| staging.push(Update::Add { slot, n: 1 })));
            let steps: usize = slots.map(|slot| staging.current.get().chain(slot).count()).sum();
            assert!(steps <= 4 * counters as usize, "{steps} steps for {counters} by {stride}");
            assert_eq!(drain(&staging).len(), counters as usize);
        }
    }
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "the log is never freed")]
fn the_large_log_is_allocated_on_request_and_freed_when_idle() {
    let staging = staging();
    // 5,000 values fit only in the large log.
    let push_large_group = || (0..5_000).all(|n| staging.push(value(1, n)));
    let run_cuts = |count| (0..count).for_each(|_| staging.trim());
    for _ in 0..2 {
        // Nothing is allocated until a group that does not fit has requested the large log.
        staging.allocate_if_requested();
        assert!(staging.large.get().is_none() && !push_large_group());
        drain(&staging);
        staging.allocate_if_requested();
        run_cuts(MAX_IDLE_CUTS - 1);
        assert!(push_large_group());
        // The log is not freed while it holds updates, and draining it restarts the countdown.
        run_cuts(2 * MAX_IDLE_CUTS);
        assert_eq!(drain(&staging).len(), 5_000);
        run_cuts(MAX_IDLE_CUTS - 1);
        assert!(staging.large.get().is_some());
        run_cuts(1);
    }
}

#[test]
fn wiping_empties_both_logs() {
    let staging = with_large_log();
    for counters in [10, 5_000] {
        let updates = (0..counters).map(|slot| Update::Add { slot, n: 1 });
        assert!(updates.clone().all(|update| staging.push(update)));
        staging.wipe();
        assert!(updates.clone().all(|update| staging.push(update)));
        assert!(drain(&staging).into_iter().eq(updates));
    }
}
