//! Groups that are open when the epoch flips.

use super::*;
use crate::Usage;
use crate::limits::MAX_STAGED_UPDATES;
use crate::shared::Visit;
use crate::storage::layout::{DEFERRED, GROUPED, OVERLAP, STAGED, STATE, TORN};

fn state() -> u64 {
    own_shard().arena.banks.iter().map(|bank| bank.load(STATE)).sum()
}

#[test]
fn a_direct_group_uses_the_fast_paths() {
    fresh(|| {
        let (counter, histogram) = (scalar(), histogram());
        // The first group opens the gates, and the second finds them open.
        for _ in 0..2 {
            let group = Group::open();
            assert_eq!(group.try_add(counter, 2), has_fast_paths());
            assert_eq!(group.try_record(histogram, 3, 1), has_fast_paths());
            assert_eq!(group.try_record(histogram, 4, 2), has_fast_paths());
            assert_eq!(group.try_record_all(histogram, &[5, 6]), has_fast_paths());
            assert!(!group.try_add(1 << 19, 1) && !group.try_record(1 << 16, 1, 1));
            assert!(!group.try_record_all(1 << 16, &[1]) && !record::try_add(counter, 1));
            record::apply(Update::Add { slot: counter, n: 10 });
            assert_eq!(state(), GROUPED);
            // SAFETY: it is open.
            unsafe { group.close() };
            assert_eq!((state(), record::try_add(counter, 0)), (0, has_fast_paths()));
            assert_eq!(record::try_change_gauge(0, GaugeChange::Set(1)), has_fast_paths());
        }
        assert!(cut().is_complete());
        let expected = if has_fast_paths() { (24, (10, 44)) } else { (20, (0, 0)) };
        assert_eq!((total(counter), summary(histogram)), expected);
        assert_eq!((epoch(), total(0)), (2, 0));
    });
}

#[test]
fn a_group_after_a_registration_gets_wider_gates() {
    fresh(|| {
        add(scalar(), 1);
        let slot = allot(Class::Scalar, 1_000) + 999;
        for is_fast in [false, has_fast_paths()] {
            open();
            assert_eq!(update(Update::Add { slot, n: 1 }), is_fast);
            close();
        }
        cut();
        assert_eq!(total(slot), 2);
    });
}

#[test]
fn the_last_of_nested_groups_ends_them_all() {
    fresh(|| {
        let slot = scalar();
        let guest = Worker::guest();
        for (worker, sum) in [(guest, 3), (Worker::new(), 6)] {
            (0..3).for_each(|_| worker.run(open));
            for _ in 0..3 {
                assert_eq!(cut().moving, 1);
                worker.run(move || add(slot, 1));
                worker.run(close);
            }
            assert!(cut().is_complete());
            assert_eq!(total(slot), sum);
        }
    });
}

#[test]
fn a_torn_group_brings_its_causes_into_the_cut() {
    fresh(|| {
        let (cause, effect) = (scalar(), scalar());
        let guest = Worker::guest();
        for (worker, sum) in [(guest, 1), (Worker::new(), 2)] {
            worker.run(open);
            let (first, cut) = (epoch(), begin_cut());
            add(cause, 1);
            worker.run(move || add(effect, 1));
            worker.run(close);
            assert!(cut.join().unwrap().is_complete());
            assert_eq!((total(cause), total(effect), epoch()), (sum, sum, first + 2));
        }
    });
}

#[test]
fn a_staged_group_is_written_when_it_closes() {
    fresh(|| {
        let (counter, gauge, other, histogram) = (scalar(), scalar(), scalar(), histogram());
        let holder = Worker::new();
        set(gauge, 1.0);
        holder.run(begin_update);
        let running = begin_cut();
        open();
        for _ in 0..2 * MAX_STAGED_UPDATES {
            add(counter, 1);
        }
        add(other, 5);
        raise(gauge, 2.0);
        observe(histogram, 7);
        assert_eq!(state(), STAGED);
        assert_eq!((record::gauge(gauge), record::gauge(other)), (3f64.to_bits(), 0));
        holder.run(move || assert_eq!(record::gauge(gauge), 1f64.to_bits()));
        close();
        holder.run(move || assert_eq!(record::gauge(gauge), 3f64.to_bits()));
        open();
        close();
        holder.run(move || end_update(Update::Add { slot: other, n: 1 }));
        assert!(running.join().unwrap().is_complete());
        assert_eq!(
            (total(counter), total(other), level(gauge), summary(histogram).0),
            (0, 1, 1.0, 0)
        );
        cut();
        assert_eq!(
            (total(counter), total(other), level(gauge), summary(histogram).0),
            (2 * MAX_STAGED_UPDATES as u64, 6, 3.0, 1)
        );
        assert_eq!(epoch(), 3);
    });
}

#[test]
fn a_staged_group_holds_a_large_batch() {
    fresh(|| {
        let (slot, holder) = (histogram(), Worker::new());
        holder.run(begin_update);
        let running = begin_cut();
        open();
        record::record_all(slot, &Vec::from_iter(1..=700));
        assert_eq!(state(), STAGED);
        close();
        holder.run(|| end_update(Update::Add { slot: 0, n: 0 }));
        assert!(running.join().unwrap().is_complete() && cut().is_complete());
        assert_eq!(summary(slot), (700, 245_350));
    });
}

#[test]
fn a_staged_group_becomes_direct_when_it_is_full_or_the_cut_is_over() {
    fresh(|| {
        let (slot, holder) = (histogram(), Worker::new());
        for staged in [MAX_STAGED_UPDATES, 1] {
            holder.run(begin_update);
            let mut running = Some(begin_cut());
            let mut finish = || {
                if let Some(cut) = running.take() {
                    holder.run(|| end_update(Update::Add { slot: 0, n: 0 }));
                    cut.join().unwrap();
                }
            };
            open();
            (0..staged).for_each(|_| observe(slot, 1));
            if staged == 1 {
                finish();
            }
            assert_eq!(state(), STAGED);
            observe(slot, 1);
            assert_eq!(state(), GROUPED);
            close();
            finish();
        }
        cut();
        assert_eq!(summary(slot).0, MAX_STAGED_UPDATES as u64 + 3);
    });
}

#[test]
fn a_deferred_group_makes_the_cut_flip_again() {
    fresh(|| {
        let (slot, gauge, torn) = (scalar(), scalar(), Worker::new());
        torn.run(open);
        let cut = begin_cut();
        open();
        add(slot, 1);
        raise(gauge, 2.0);
        torn.run(close);
        wait_for_epoch(3, &cut);
        close();
        let cut = cut.join().unwrap();
        assert_eq!((cut.moving, cut.deferred, epoch()), (0, 0, 4));
        assert_eq!((total(slot), level(gauge)), (1, 2.0));
    });
}

#[test]
fn groups_that_overlap_without_a_gap_are_left_whole_to_the_next_cut() {
    fresh(|| {
        let (slot, workers) = (scalar(), [Worker::new(), Worker::new()]);
        let begin = move || {
            open();
            add(slot, 1);
        };
        workers[0].run(begin);
        let running = begin_cut();
        for turn in 1..=64 {
            wait_for_epoch(turn as u64 + 1, &running);
            if turn < 64 {
                workers[turn % 2].run(begin);
            }
            workers[(turn + 1) % 2].run(move || add(slot, 1));
            workers[(turn + 1) % 2].run(close);
        }
        let last = running.join().unwrap();
        assert_eq!((last.moving, last.deferred, total(slot)), (0, 1, 126));
        assert!(last.is_settled());
        assert_eq!((cut().deferred, total(slot)), (0, 128));
    });
}

#[test]
fn the_flips_of_one_cut_are_limited() {
    fresh(|| {
        scalar();
        let (guests, brief) = (&domain().guests, Duration::from_nanos(1));
        for (overlap, timeout, flips) in
            [(TORN, FOREVER, 64), (TORN, brief, 16), (DEFERRED, brief, 2)]
        {
            // A guest in the middle of an update holds up each turn, and reports the overlap.
            let first = epoch();
            guests.join(first, Visit::Update);
            let cut = thread::spawn(move || locks::cut(&mut locks::cutter(), timeout));
            for old in first..first + flips {
                wait_for_epoch(old + 1, &cut);
                if old + 1 < first + flips {
                    guests.join(old + 1, Visit::Update);
                }
                domain().shared().unwrap().pool(old).bank.store(OVERLAP, overlap);
                guests.leave(old, Visit::Update);
            }
            let cut = cut.join().unwrap();
            assert_eq!(epoch(), first + flips);
            assert_eq!((cut.moving, cut.deferred), if overlap == TORN { (1, 0) } else { (0, 1) });
            assert!(cut.is_settled() && !cut.waited.is_zero());
        }
    });
}

#[test]
fn a_group_that_outlives_its_thread_keeps_the_shard_until_it_closes() {
    fresh(|| {
        let (slot, worker) = (scalar(), Worker::new());
        worker.run(move || {
            open();
            // As if a thread-local destructor ran after the exit hook.
            record::end_thread();
            add(slot, 1);
            assert_eq!(Usage::now().owned, 2);
            close();
            assert_eq!(Usage::now().owned, 1);
            add(slot, 2);
            assert_eq!(Usage::now().owned, 1);
        });
        assert!(cut().is_complete());
        assert_eq!(total(slot), 3);
    });
}
