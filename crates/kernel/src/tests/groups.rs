//! Tests of groups, especially those that are open when a cut flips (switches to the next epoch).
//!
//! A *direct* group writes its thread's buffer at once, and is *torn* if it is open across a flip.
//! A *staged* group holds its updates back until it closes, and is *deferred* if it is open across
//! a flip. `Cut::stragglers` counts the threads that a cut gave up on, or whose groups it left
//! torn.

use super::*;
use crate::Usage;
use crate::shared::SectionKind;
use crate::staging::MAX_IDLE_CUTS;
use crate::storage::layout::{DEFERRED, GROUP_FLAGS, GROUPED, STAGED, STATE, TORN};

/// More updates than a thread can stage before a cut has given it a large staging log.
const MANY: u64 = 4_000;

/// The state of the calling thread's current buffer. The state of its other buffer is zero.
fn state() -> u64 {
    local_shard().arena.buffers.iter().map(|buffer| buffer.load(STATE)).sum()
}

#[test]
fn a_direct_group_uses_the_fast_paths() {
    in_new_process(|| {
        let (counter, histogram) = (new_scalar(), new_histogram());
        // The first group opens the gates, and the second finds them open.
        for _ in 0..2 {
            let group = Group::open();
            assert_eq!(group.try_add(counter, 2), has_fast_paths());
            assert_eq!(group.try_record(histogram, 3, 1), has_fast_paths());
            assert_eq!(group.try_record(histogram, 4, 2), has_fast_paths());
            assert_eq!(group.try_record_all(histogram, &[5, 6]), has_fast_paths());
            // Slots that were never allocated fail the fast paths. So does `record::try_add`, which
            // is for updates outside a group.
            assert!(!group.try_add(1 << 19, 1) && !group.try_record(1 << 16, 1, 1));
            assert!(!group.try_record_all(1 << 16, &[1]) && !record::try_add(counter, 1));
            record::apply(Update::Add { slot: counter, n: 10 });
            assert_eq!(state(), GROUPED);
            // SAFETY: the group is open.
            unsafe { group.close() };
            assert_eq!((state(), record::try_add(counter, 0)), (0, has_fast_paths()));
            assert_eq!(record::try_change_gauge(0, GaugeChange::Set(1)), has_fast_paths());
        }
        assert!(cut().is_complete());
        // Each group adds 10 by the slow path. With fast paths, it also adds 2 and records the
        // values 3, 4, 4, 5 and 6.
        let expected = if has_fast_paths() { (24, (10, 44)) } else { (20, (0, 0)) };
        assert_eq!((total(counter), count_and_sum(histogram)), expected);
        // The cut flipped once. It ignores gauges in slot 0, which is reserved for metrics that
        // got no slot of their own.
        assert_eq!((epoch(), total(0)), (2, 0));
    });
}

#[test]
fn the_second_group_after_a_registration_uses_the_fast_path_for_the_new_slots() {
    in_new_process(|| {
        add(new_scalar(), 1);
        let slot = allocate(Class::Scalar, 1_000) + 999;
        for is_fast in [false, has_fast_paths()] {
            open_group();
            assert_eq!(update(Update::Add { slot, n: 1 }), is_fast);
            close_group();
        }
        cut();
        assert_eq!(total(slot), 2);
    });
}

#[test]
fn nested_groups_stay_open_until_the_last_one_closes() {
    in_new_process(|| {
        let slot = new_scalar();
        let shardless = Worker::shardless();
        // Each worker adds 3 to the same counter.
        for (worker, sum) in [(shardless, 3), (Worker::new(), 6)] {
            for _ in 0..3 {
                worker.run(open_group);
            }
            for _ in 0..3 {
                assert_eq!(cut().stragglers, 1);
                worker.run(move || add(slot, 1));
                worker.run(close_group);
            }
            assert!(cut().is_complete());
            assert_eq!(total(slot), sum);
        }
    });
}

#[test]
fn a_cut_includes_the_updates_that_happened_before_a_torn_group() {
    in_new_process(|| {
        let (cause, effect) = (new_scalar(), new_scalar());
        let shardless = Worker::shardless();
        for (worker, sum) in [(shardless, 1), (Worker::new(), 2)] {
            worker.run(open_group);
            let (first_epoch, cut) = (epoch(), begin_cut());
            add(cause, 1);
            worker.run(move || add(effect, 1));
            worker.run(close_group);
            assert!(cut.join().unwrap().is_complete());
            assert_eq!((total(cause), total(effect), epoch()), (sum, sum, first_epoch + 2));
        }
    });
}

#[test]
fn a_staged_group_is_written_when_it_closes() {
    in_new_process(|| {
        let (counter, gauge, other) = (new_scalar(), new_scalar(), new_scalar());
        let histogram = new_histogram();
        let blocker = Worker::new();
        set_gauge(gauge, 1.0);
        blocker.run(begin_update);
        let running = begin_cut();
        open_group();
        for _ in 0..MANY {
            add(counter, 1);
        }
        add(other, 5);
        add_to_gauge(gauge, 2.0);
        observe(histogram, 7);
        assert_eq!(state(), STAGED);
        assert_eq!((record::gauge(gauge), record::gauge(other)), (3f64.to_bits(), 0));
        blocker.run(move || assert_eq!(record::gauge(gauge), 1f64.to_bits()));
        close_group();
        blocker.run(move || assert_eq!(record::gauge(gauge), 3f64.to_bits()));
        open_group();
        close_group();
        blocker.run(move || end_update(Update::Add { slot: other, n: 1 }));
        assert!(running.join().unwrap().is_complete());
        assert_eq!(
            (total(counter), total(other), gauge_value(gauge), count_and_sum(histogram).0),
            (0, 1, 1.0, 0)
        );
        cut();
        assert_eq!(
            (total(counter), total(other), gauge_value(gauge), count_and_sum(histogram).0),
            (MANY, 6, 3.0, 1)
        );
        assert_eq!(epoch(), 3);
    });
}

#[test]
fn a_staged_group_holds_a_large_batch() {
    in_new_process(|| {
        let (slot, blocker) = (new_histogram(), Worker::new());
        blocker.run(begin_update);
        let running = begin_cut();
        open_group();
        record::record_all(slot, &Vec::from_iter(1..=3_000));
        assert_eq!(state(), STAGED);
        close_group();
        blocker.run(|| end_update(NO_OP));
        assert!(running.join().unwrap().is_complete() && cut().is_complete());
        assert_eq!(count_and_sum(slot), (3_000, 3_000 * 3_001 / 2));
    });
}

#[test]
fn a_staged_group_becomes_direct_when_the_cut_is_over() {
    in_new_process(|| {
        let (slot, blocker) = (new_histogram(), Worker::new());
        blocker.run(begin_update);
        let running = begin_cut();
        open_group();
        observe(slot, 1);
        blocker.run(|| end_update(NO_OP));
        running.join().unwrap();
        assert_eq!(state(), STAGED);
        observe(slot, 1);
        assert_eq!(state(), GROUPED);
        close_group();
        cut();
        assert_eq!(count_and_sum(slot).0, 2);
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "the log is never freed")]
fn large_groups_are_staged_once_one_has_been_torn() {
    in_new_process(|| {
        let (first, histogram) = (allocate(Class::Scalar, 2 * MANY as usize), new_histogram());
        let float = locks::setup().try_allocate_counters(1, true).unwrap().slot as u32;
        let workers = [Worker::new(), Worker::new()];
        let begin_group = move || {
            open_group();
            record::record_all(histogram, &[2; MANY as usize]);
            for slot in (first..).step_by(2).take(MANY as usize) {
                add(slot, 1);
                add_to_gauge(slot + 1, 1.0);
                observe(histogram, 3);
                update(Update::AddFloat { slot: float, value: 0.5 });
            }
        };
        // Checks the totals after `begin_group` has run `groups` times.
        let check = |groups: u64| {
            assert_eq!(
                count_and_sum(histogram),
                (2 * MANY * groups, u128::from(5 * MANY * groups))
            );
            assert_eq!(gauge_value(float), (MANY * groups / 2) as f64);
            for slot in (first..).step_by(2).take(MANY as usize) {
                assert_eq!((total(slot), gauge_value(slot + 1)), (groups, groups as f64));
            }
        };
        // The groups overlap. The first opens before the cut. Each of the next two is the first
        // group on its thread to need the large log, so it is not staged.
        workers[0].run(begin_group);
        let running = begin_cut();
        for (round, expected) in (1..).zip([GROUPED, GROUPED, STAGED, STAGED]) {
            workers[round % 2].run(begin_group);
            workers[round % 2].run(move || assert_eq!(state(), expected));
            workers[(round + 1) % 2].run(close_group);
            wait_for_epoch(round as u64 + 2, &running);
        }
        workers[0].run(close_group);
        assert!(running.join().unwrap().is_complete());
        check(5);

        // The large logs are freed when idle, so the next large group is direct again.
        for _ in 0..MAX_IDLE_CUTS {
            cut();
        }
        workers[0].run(begin_update);
        let running = begin_cut();
        workers[1].run(begin_group);
        workers[1].run(|| assert_eq!(state(), GROUPED));
        workers[1].run(close_group);
        workers[0].run(|| end_update(NO_OP));
        assert!(running.join().unwrap().is_complete() && cut().is_complete());
        check(6);
    });
}

#[test]
fn a_deferred_group_makes_the_cut_flip_again() {
    in_new_process(|| {
        let (slot, gauge, torn_worker) = (new_scalar(), new_scalar(), Worker::new());
        torn_worker.run(open_group);
        let cut = begin_cut();
        open_group();
        add(slot, 1);
        add_to_gauge(gauge, 2.0);
        torn_worker.run(close_group);
        wait_for_epoch(3, &cut);
        close_group();
        let cut = cut.join().unwrap();
        assert_eq!((cut.stragglers, cut.deferred, epoch()), (0, 0, 4));
        assert_eq!((total(slot), gauge_value(gauge)), (1, 2.0));
    });
}

#[test]
fn groups_that_overlap_without_a_gap_are_left_whole_to_the_next_cut() {
    in_new_process(|| {
        let (slot, workers) = (new_scalar(), [Worker::new(), Worker::new()]);
        let begin_group = move || {
            open_group();
            add(slot, 1);
        };
        workers[0].run(begin_group);
        let running = begin_cut();
        // A cut flips at most 64 times. One of the 64 groups is open across each flip.
        for round in 1..=64 {
            wait_for_epoch(round as u64 + 1, &running);
            if round < 64 {
                workers[round % 2].run(begin_group);
            }
            workers[(round + 1) % 2].run(move || add(slot, 1));
            workers[(round + 1) % 2].run(close_group);
        }
        let last = running.join().unwrap();
        // Each group adds 2, and the last group is left to the next cut.
        assert_eq!((last.stragglers, last.deferred, total(slot)), (0, 1, 126));
        assert!(last.is_settled());
        // The first two flips each need a barrier. A later flip needs one only after a wait of more
        // than a millisecond, during which the gates reopen.
        assert!((2..=2 + last.waited.as_millis() as usize).contains(&last.barriers), "{last:?}");
        assert_eq!((cut().deferred, total(slot)), (0, 128));
    });
}

#[test]
fn gates_open_again_during_a_long_wait() {
    in_new_process(|| {
        let (slot, workers) = (new_scalar(), [Worker::new(), Worker::new()]);
        workers[0].run(open_group);
        let running = begin_cut();
        workers[1].run(open_group);
        workers[0].run(close_group);
        wait_for_epoch(3, &running);
        while domain().epoch.load().is_closing() {
            thread::yield_now();
        }
        add(slot, 1);
        assert_eq!(update(Update::Add { slot, n: 1 }), has_fast_paths());
        workers[1].run(close_group);
        let cut = running.join().unwrap();
        // The gates had reopened, so the third flip needed a barrier like the first two.
        assert_eq!((cut.stragglers, cut.barriers, total(slot), epoch()), (0, 3, 2, 4));
        add(slot, 1);
        assert_eq!(update(Update::Add { slot, n: 1 }), has_fast_paths());
    });
}

#[test]
fn the_flips_of_one_cut_are_limited() {
    in_new_process(|| {
        new_scalar();
        let (shardless, short_timeout) = (&domain().shardless, Duration::from_nanos(1));
        let torn_while_looking_for_a_gap = [vec![DEFERRED; 63], vec![TORN, DEFERRED]].concat();
        // Each case has the flag that a group reports at each flip, the timeout of the cut, and the
        // expected `(stragglers, deferred)`. A cut stops after 64 flips. After its timeout, it
        // stops once 16 flips have torn a group, or at the second flip that only defers a group.
        for (flags, timeout, outcome) in [
            (vec![TORN; 64], FOREVER, (1, 0)),
            (vec![TORN; 16], short_timeout, (1, 0)),
            (vec![DEFERRED; 2], short_timeout, (0, 1)),
            (torn_while_looking_for_a_gap, FOREVER, (0, 1)),
        ] {
            // This thread acts as a shardless writer in the middle of an update. After each flip,
            // the cut waits for the shardless writer, which stores the flag in the shared buffer
            // before it leaves.
            let (first, flips) = (epoch(), flags.len() as u64);
            shardless.enter_unchecked(first, SectionKind::Update);
            let cut = thread::spawn(move || locks::cut(&mut locks::cutter(), timeout));
            for (old_epoch, flag) in (first..).zip(flags) {
                wait_for_epoch(old_epoch + 1, &cut);
                if old_epoch + 1 < first + flips {
                    shardless.enter_unchecked(old_epoch + 1, SectionKind::Update);
                }
                domain().shared().unwrap().pool(old_epoch).buffer.store(GROUP_FLAGS, flag);
                shardless.leave(old_epoch, SectionKind::Update);
            }
            let cut = cut.join().unwrap();
            assert_eq!((epoch(), (cut.stragglers, cut.deferred)), (first + flips, outcome));
            assert!(cut.is_settled() && !cut.waited.is_zero());
        }
    });
}

#[test]
fn a_group_that_outlives_its_thread_keeps_the_shard_until_it_closes() {
    in_new_process(|| {
        let (slot, worker) = (new_scalar(), Worker::new());
        worker.run(move || {
            open_group();
            // As if a thread-local destructor ran after the exit hook.
            record::end_thread();
            add(slot, 1);
            // The main thread owns the other shard.
            assert_eq!(Usage::now().owned, 2);
            close_group();
            assert_eq!(Usage::now().owned, 1);
            add(slot, 2);
            assert_eq!(Usage::now().owned, 1);
        });
        assert!(cut().is_complete());
        assert_eq!(total(slot), 3);
    });
}
