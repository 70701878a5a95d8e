//! Tests of counting open requests: in a forked child, and how much work it takes.
//!
//! They run on real threads, and cover requests that are still open when their threads end. The work
//! of a snapshot must grow neither with the threads that have ended nor with the requests that hang.

use super::*;
use crate::census;
use crate::cohorts::Cohorts;
use crate::limits::MAX_THREAD_REFS;
use crate::ref_table::ENTRIES_READ;
use crate::refs::{Owner, Ref, Slot, SlotRef, drop_orphans};
use crate::retire;
use crate::slots::SlotRange;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Barrier, Mutex};

type Requests = Cohorts<(), ()>;

/// Reviews `requests`, and returns how many are open.
fn open<T: Clone + Send + Sync>(requests: &Cohorts<T, ()>) -> usize {
    let mut open = 0;
    requests.review(|| (), |(), (), count| open += count);
    open
}

/// Does what a snapshot does, and returns the open requests of each group.
fn snapshot(groups: &[Requests]) -> Vec<usize> {
    let census = census::share();
    let counts = Vec::from_iter(groups.iter().map(open));
    drop(census);
    cut();
    counts
}

/// Returns the number of entries of the threads' tables that `work` reads.
fn entries_read<T>(work: impl FnOnce() -> T) -> usize {
    let before = ENTRIES_READ.get();
    work();
    ENTRIES_READ.get() - before
}

/// Calls `work` on each of `count` threads that are alive at once, and waits until they have ended.
fn on_threads<T: Send>(count: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let all_alive = Barrier::new(count);
    let work = |number| {
        let result = work(number);
        all_alive.wait();
        result
    };
    thread::scope(|scope| {
        let threads = Vec::from_iter((0..count).map(|number| scope.spawn(move || work(number))));
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

#[test]
fn no_count_reads_the_tables_of_threads_that_have_ended() {
    in_new_process(|| {
        let (owner, slot) = (Owner::new(()), new_histogram());
        let groups = Vec::from_iter((0..100).map(|_| Requests::new(())));
        drop(owner.take_ref());
        let costs = || {
            cut();
            [
                entries_read(|| owner.ref_count()),
                entries_read(|| SlotRef::exists(Slot::Histogram(slot))),
                entries_read(|| drop(Owner::new(()))),
                entries_read(|| open(&groups[0])),
                entries_read(cut),
            ]
        };
        let before = costs();
        // The second time, the threads use the tables of the first.
        for _ in 0..2 {
            let references = on_threads(70, |_| owner.take_ref());
            cut();
            assert_eq!(owner.ref_count(), 70);
            drop(references);
            assert_eq!(costs(), before);
        }
    });
}

#[test]
fn a_snapshot_reads_each_table_about_once_however_many_requests_hang() {
    in_new_process(|| {
        const THREADS: usize = 8;
        let groups = Vec::from_iter((0..2_000).map(|_| Requests::new(())));
        let mut hung = Vec::new();
        for second in 1..=6 {
            hung.push(on_threads(THREADS, |thread| {
                Vec::from_iter(groups.iter().skip(thread).step_by(THREADS).map(Requests::join))
            }));
            let read = entries_read(|| assert_eq!(snapshot(&groups), vec![second; groups.len()]));
            assert!(read <= 4 * THREADS * MAX_THREAD_REFS, "{read} entries in second {second}");
        }
        drop(hung);
        let read = entries_read(|| assert_eq!(snapshot(&groups), vec![0; groups.len()]));
        assert!(read <= 4 * THREADS * MAX_THREAD_REFS, "{read} entries to free the cohorts");
    });
}

#[test]
fn many_orphans_and_retired_slots_share_one_pass_over_the_tables() {
    in_new_process(|| {
        const THREADS: usize = 8;
        let class = Class::Histogram(2);
        let first = allocate(class, 2_000);
        let references = on_threads(THREADS, |_| {
            let orphans = Vec::from_iter((0..250).map(|_| Owner::new(()).take_ref()));
            (orphans, SlotRef::new(Slot::Histogram(first + 1_999)))
        });
        retire(SlotRange { class, slot: first as usize, len: 2_000 });
        for read in [entries_read(drop_orphans), entries_read(cut)] {
            assert!(read <= 2 * THREADS * MAX_THREAD_REFS, "{read} entries");
        }
        drop(references);
    });
}

/// Threads start, leave requests behind and end, while snapshots remove their tables from the list
/// and free cohorts.
#[test]
fn requests_that_outlive_their_threads_are_counted_while_tables_come_and_go() {
    in_new_process(|| {
        new_scalar();
        let value = Arc::new(());
        let groups = Vec::from_iter((0..50).map(|_| Cohorts::<_, ()>::new(value.clone())));
        let hung = Vec::from_iter(groups.iter().map(|_| Mutex::new(Vec::<Ref<_>>::new())));
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    let _census = census::share();
                    groups.iter().for_each(|group| _ = open(group));
                    cut();
                    thread::yield_now();
                }
            });
            let check = scope.spawn(|| {
                for round in 0..300 {
                    on_threads(3, |thread| {
                        let mut random = Random((3 * round + thread) as u64);
                        for _ in 0..random.below(4) {
                            drop(groups[random.below(groups.len())].join());
                            let group = random.below(groups.len());
                            hung[group].lock().unwrap().push(groups[group].join());
                        }
                    });
                    let mut expected = Vec::new();
                    for hung in &hung {
                        let mut hung = hung.lock().unwrap();
                        hung.retain(|request| round % 3 > 0 && Arc::ptr_eq(request, &value));
                        expected.push(hung.len());
                    }
                    // The other thread may be closing a cohort, which it lists a moment later.
                    let count = || {
                        let _census = census::share();
                        Vec::from_iter(groups.iter().map(open))
                    };
                    let began = std::time::Instant::now();
                    while count() != expected {
                        assert!(began.elapsed().as_secs() < 60, "miscounted in round {round}");
                        thread::yield_now();
                    }
                }
            });
            let result = check.join();
            is_done.store(true, Ordering::Relaxed);
            result.unwrap();
        });
        drop(hung);
        cut();
        assert!(groups.iter().all(|group| open(group) == 0));
        assert_eq!(Arc::strong_count(&value), 1 + groups.len(), "a closed cohort is left");
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_forked_child_counts_only_its_own_requests() {
    use super::process::in_child;
    in_new_process(|| {
        new_scalar();
        let requests: &Requests = Box::leak(Box::new(Requests::new(())));
        let workers = [Worker::shardless(), Worker::new()];
        let hang = || workers.iter().for_each(|it| it.run(|| std::mem::forget(requests.join())));
        // The parent has requests in a closed cohort and in the current one.
        hang();
        assert_eq!(open(requests), 2);
        hang();
        let mut inherited = Some(requests.join());
        in_child(|| assert_eq!(open(requests), 0));
        in_child(|| {
            let own = requests.join();
            // The end of the parent's request must not hide the child's.
            drop(inherited.take());
            cut();
            assert_eq!(open(requests), 1);
            in_child(|| assert_eq!(open(requests), 0));
            drop(own);
            assert_eq!(open(requests), 0);
        });
        assert_eq!(open(requests), 5);
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_fork_waits_for_a_review_but_not_for_its_clock() {
    use super::process::in_child;
    in_new_process(|| {
        new_scalar();
        let requests = Requests::new(());
        let _request = requests.join();
        let (reached, has_reached) = channel();
        let (forked, has_forked) = channel();
        thread::scope(|scope| {
            let requests = &requests;
            scope.spawn(move || {
                let now = || {
                    reached.send(()).unwrap();
                    has_forked.recv().unwrap()
                };
                requests.review(now, |(), (), _| {
                    reached.send(()).unwrap();
                    thread::sleep(Duration::from_millis(50));
                });
                // A thread must not end during a fork.
                has_forked.recv().unwrap();
            });
            for forked in [forked.clone(), forked] {
                has_reached.recv().unwrap();
                in_child(|| {
                    // SAFETY: takes no pointers. It ends a child that hangs.
                    unsafe { libc::alarm(60) };
                    assert_eq!(open(requests), 0);
                });
                forked.send(()).unwrap();
            }
        });
    });
}
