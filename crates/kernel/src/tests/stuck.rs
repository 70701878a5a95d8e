//! Tests of cuts that stop waiting for a thread that is stuck in an update or a group.
//!
//! `Cut::stragglers` counts such threads and `Cut::threads` has their IDs, where zero stands for
//! the *shardless writers*, which record in a shared buffer instead of their own. A cut without
//! stragglers is *complete*. See also [`Cut::is_settled`].

use super::*;
use crate::limits::MAX_STRAGGLERS;

#[test]
fn provisional_totals_are_counted_once() {
    in_new_process(|| {
        let (counter, gauge) = (new_scalar(), new_scalar());
        let (first, second) = (new_histogram(), new_histogram());
        let record = move || {
            add(counter, 1);
            add_to_gauge(gauge, 1.0);
            for (slot, value) in [(first, 5), (first, 900), (second, 7)] {
                observe(slot, value);
            }
        };
        // Checks that the totals include exactly `n` calls of `record`.
        let check = |n: u64| {
            assert_eq!((total(counter), gauge_value(gauge)), (n, n as f64));
            assert_eq!(
                [first, second].map(count_and_sum),
                [(2 * n, 905 * n as u128), (n, 7 * n as u128)]
            );
        };
        let (shardless, stuck) = (Worker::shardless(), Worker::new());
        stuck.run(record);
        stuck.run(move || with_full_journal(record));
        stuck.run(open_group);
        for round in 1..=3 {
            stuck.run(record);
            shardless.run(record);
            record();
            let cut = cut();
            assert_eq!((cut.stragglers, cut.threads[0], cut.buffers_read), (1, stuck.id(), 2));
            assert!(!cut.is_complete() && cut.is_settled());
            // `record` ran twice before the loop, and runs three times in each round.
            check(2 + 3 * round);
            if round == 2 {
                locks::cutter().poll();
            }
        }
        stuck.run(close_group);
        for _ in 0..3 {
            assert!(cut().is_complete());
            check(11);
        }
    });
}

#[test]
fn a_stuck_shardless_writer_is_in_the_next_complete_cut() {
    in_new_process(|| {
        let (slot, shardless) = (new_scalar(), Worker::new());
        // The main thread has the only shard, so the worker becomes a shardless writer.
        sizes::configure(None, 1);
        shardless.run(begin_update);
        let incomplete = cut();
        assert_eq!(
            (incomplete.stragglers, incomplete.threads[0], incomplete.is_settled()),
            (1, 0, false)
        );
        // Even and odd epochs each have a shared buffer, and the shardless writer is stuck in epoch
        // 1. Until its buffer is drained, each cut advances by two epochs, so that it also ends an
        // odd epoch.
        assert_eq!((cut().stragglers, epoch()), (1, 4));
        shardless.run(move || end_update(Update::Add { slot, n: 1 }));
        assert!(cut().is_complete());
        assert_eq!((total(slot), epoch()), (1, 6));
        assert_eq!((cut().stragglers, epoch()), (0, 7));
    });
}

#[test]
fn a_cut_gives_up_on_blocked_threads_and_names_up_to_max_stragglers() {
    in_new_process(|| {
        new_scalar();
        let workers: Vec<_> = (0..=MAX_STRAGGLERS).map(|_| Worker::new()).collect();
        for worker in workers.iter() {
            worker.run(open_group);
        }
        workers[0].run(begin_update);
        let incomplete = locks::cut(&mut locks::cutter(), Duration::from_micros(100));
        let newest: Vec<_> = workers[1..].iter().rev().map(Worker::id).collect();
        assert_eq!((incomplete.stragglers, &incomplete.threads[..]), (workers.len(), &newest[..]));
        assert!(!incomplete.is_settled());
        workers[0].run(|| end_update(NO_OP));
        assert!(cut().is_settled());
    });
}

#[test]
fn a_cut_does_not_wait_for_the_group_of_its_own_thread() {
    in_new_process(|| {
        new_scalar();
        open_group();
        let cut = locks::cut(&mut locks::cutter(), FOREVER);
        assert_eq!((cut.stragglers, cut.threads[0]), (1, platform::thread::id()));
    });
}

#[test]
fn a_thread_whose_buffers_are_both_old_is_a_shardless_writer() {
    in_new_process(|| {
        let slot = new_scalar();
        for _ in 0..3 {
            add(slot, 1);
            // Switch to the next epoch as a cut would, but drain nothing. The first two updates
            // thus occupy both buffers, and the third goes to the shared buffer.
            local_shard().arena.buffers.into_iter().for_each(crate::shard::close_gates);
            domain().epoch.store(domain().epoch.load().flipped().after_cut());
        }
        assert_eq!(crate::statistic(crate::Statistic::OverflowRecords), 1);
        assert_eq!((cut().buffers_read, cut().buffers_read, total(slot)), (2, 0, 3));
    });
}

#[test]
fn a_stuck_shardless_writer_keeps_later_cuts_from_settling() {
    in_new_process(|| {
        let (slot, shardless) = (new_scalar(), Worker::shardless());
        shardless.run(open_group);
        assert!(!cut().is_settled());
        shardless.run(move || add(slot, 1));
        // With a group open on this thread, the next cut stops after ending epoch 2. It checks only
        // the shardless writers of even epochs, so it must remember that a shardless writer is
        // stuck in epoch 1.
        open_group();
        assert!(!cut().is_settled());
        assert_eq!((total(slot), epoch()), (1, 3));
    });
}

#[test]
fn half_written_extremes_are_fitted_to_the_buckets() {
    in_new_process(|| {
        let slot = new_histogram();
        with_full_journal(|| observe(slot, 601));
        let (buffer, start) = (local_buffer(), local_shard().arena.plan.pool_start());
        begin_update();
        // Finds the first word that holds the recorded value, and overwrites it to imitate extremes
        // that are only partly updated.
        let extreme_offset =
            (start..start + 4_096).step_by(8).find(|&offset| buffer.load(offset) == 601);
        buffer.store(extreme_offset.unwrap(), u64::MAX);
        cut();
        let extremes = locks::cutter().counts(slot as usize).unwrap().extremes();
        // The overwritten minimum is replaced by the lower bound of the value's bucket.
        assert_eq!((!extremes.not_min, extremes.max), (600, 601));
    });
}
