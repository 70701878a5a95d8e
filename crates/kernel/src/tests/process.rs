//! Tests that involve the operating system: forks, thread states, sandboxes, resource limits and
//! thread exit.

use super::*;
use crate::platform::thread::Activity;
use crate::sync::fork_lock::ForkLock;
use crate::sync::reentrancy::Busy;
use crate::{Statistic, Usage, statistic};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs `test` in a forked child. All other threads must be waiting.
pub(super) fn in_child(test: impl FnOnce()) {
    // SAFETY: the child runs the test and exits, and the parent waits for it.
    unsafe {
        let (child, mut status) = (libc::fork(), -1);
        if child == 0 {
            end_with_parent();
            libc::_exit(catch_unwind(AssertUnwindSafe(test)).is_err().into());
        }
        assert_eq!((libc::waitpid(child, &mut status, 0), status), (child, 0));
    }
}

/// The holder of a lock waits for a thread that wants to become busy while a fork is waiting.
#[test]
fn a_waiting_fork_does_not_block_a_thread_that_a_busy_thread_waits_for() {
    in_new_process(|| {
        static LOCK: ForkLock<u8> = ForkLock::new(0);
        let (locked, is_locked) = channel();
        let holder = thread::spawn(move || {
            let mut value = LOCK.lock();
            locked.send(()).unwrap();
            for _ in 0..3 {
                thread::sleep(Duration::from_millis(5));
                thread::spawn(|| drop(locks::setup())).join().unwrap();
                *value += 1;
            }
        });
        is_locked.recv().unwrap();
        in_child(|| assert_eq!(LOCK.try_lock().as_deref(), Some(&3)));
        holder.join().unwrap();
    });
}

#[test]
fn a_forked_child_starts_from_zero() {
    in_new_process(|| {
        static LOCK: ForkLock<u8> = ForkLock::new(7);
        let (counter, gauge, histogram) = (new_scalar(), new_scalar(), new_histogram());
        let record = move || {
            add(counter, 1);
            add_to_gauge(gauge, 1.0);
            observe(histogram, 1);
        };
        // Checks that the totals include exactly `n` calls of `record`.
        let check = |n| {
            assert_eq!(
                (total(counter), gauge_value(gauge), count_and_sum(histogram).0),
                (n, n as f64, n)
            )
        };
        // At the fork, the parent has totals, two open groups and a slot that awaits reuse.
        let workers = [Worker::shardless(), Worker::new()];
        record();
        cut();
        record();
        for worker in &workers {
            worker.run(open_group);
            worker.run(record);
        }
        let retired = new_scalar();
        crate::retire(crate::slots::SlotRange {
            class: Class::Scalar,
            slot: retired as usize,
            len: 1,
        });
        cut();
        in_child(|| {
            assert_eq!((locks::forks(), *LOCK.lock(), Usage::now().owned), (1, 7, 1));
            assert_eq!((statistic(Statistic::OverflowRecords), locks::cutter().cuts()), (0, 2));
            assert!(Busy::begin().is_some());
            check(0);
            assert_eq!(cut().buffers_read, 0);
            record();
            assert!(cut().is_complete());
            check(1);
            assert_eq!(new_scalar(), retired);
            in_child(|| assert_eq!((locks::forks(), total(counter)), (2, 0)));
        });
        for worker in workers.iter() {
            worker.run(close_group);
        }
        assert!(cut().is_complete());
        assert_eq!((locks::forks(), *LOCK.lock()), (0, 7));
        // The main thread recorded twice, and each worker once.
        check(4);
    });
}

#[test]
fn a_fork_before_the_first_update_frees_the_shards_of_other_threads() {
    in_new_process(|| {
        let worker = Worker::new();
        worker.run(|| _ = new_scalar());
        in_child(|| assert_eq!((Usage::now().shards, Usage::now().owned), (1, 0)));
    });
}

#[test]
fn a_group_stays_open_in_a_forked_child() {
    in_new_process(|| {
        let slot = new_scalar();
        for worker in [Worker::shardless(), Worker::new()] {
            worker.run(move || {
                open_group();
                add(slot, 1);
                in_child(|| {
                    add(slot, 10);
                    assert_eq!(cut().stragglers, 1);
                    close_group();
                    assert!(cut().is_complete());
                    assert_eq!(total(slot), 10);
                });
                close_group();
                in_child(|| assert_eq!((cut().buffers_read, cut().stragglers), (0, 0)));
            });
        }
        cut();
        assert_eq!(total(slot), 2);
    });
}

#[test]
fn scheduler_state_distinguishes_running_and_blocked_threads() {
    let (own_id, worker) = (platform::thread::id(), Worker::new());
    let earlier_cpu_time = crate::thread_time();
    let Activity::Runnable(cpu_time) = platform::thread::activity(own_id) else {
        panic!("this thread is running")
    };
    assert!(earlier_cpu_time <= cpu_time && cpu_time <= crate::thread_time());
    assert!(!crate::uptime().is_zero());
    let worker_id = worker.id();
    assert_ne!(worker_id, own_id);
    while platform::thread::activity(worker_id) != Activity::Blocked {
        thread::yield_now();
    }
}

/// Makes `membarrier` fail for the calling thread, as a sandbox may. Returns `false` if seccomp
/// filters are unavailable.
fn forbid_membarrier() -> bool {
    use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W, c_ulong};
    let instruction = |code: u32, k, jf| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    // Load the system call's number. Return `EPERM` if it is `membarrier`, and otherwise allow it.
    let mut instructions = [
        instruction(BPF_LD | BPF_W | BPF_ABS, 0, 0),
        instruction(BPF_JMP | BPF_JEQ, libc::SYS_membarrier as u32, 1),
        instruction(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32, 0),
        instruction(BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
    ];
    let program =
        libc::sock_fprog { len: instructions.len() as u16, filter: instructions.as_mut_ptr() };
    let (enable, unused, filter): (c_ulong, c_ulong, c_ulong) =
        (1, 0, libc::SECCOMP_MODE_FILTER.into());
    // SAFETY: the system copies the program.
    unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, enable, unused, unused, unused) == 0
            && libc::prctl(libc::PR_SET_SECCOMP, filter, &raw const program) == 0
    }
}

#[test]
fn a_process_that_loses_membarrier_continues_with_fences() {
    in_new_process(|| {
        let slot = new_scalar();
        let is_barrier_lost = has_fast_paths() && forbid_membarrier();
        // No thread has recorded yet, so this cut needs no barrier.
        assert!(!cut().lost_barrier);
        add(slot, 1);
        assert_eq!(cut().lost_barrier, is_barrier_lost);
        add(slot, 1);
        assert!(!(is_barrier_lost && (has_fast_paths() || record::try_add(slot, 1))));
        assert_eq!((cut().lost_barrier, total(slot)), (false, 2));
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "no address space is reserved")]
fn a_thread_without_address_space_gets_an_error() {
    in_new_process(|| {
        // Register a metric while shards are forbidden, so that this thread still needs a shard.
        sizes::configure(None, 0);
        new_scalar();
        sizes::configure(None, 8);
        // The child has no other thread that could need memory.
        in_child(|| {
            let zero_limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
            // SAFETY: reads only `zero_limit`.
            assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_AS, &zero_limit) }, 0);
            assert_eq!(locks::setup().prepare_thread(), Err(crate::slots::AllocError::NoMemory));
        });
    });
}

#[test]
fn a_shard_is_released_after_its_thread_has_lost_its_thread_locals() {
    in_new_process(|| {
        let slot = new_scalar();
        let owned = Usage::now().owned;
        for updates_afterwards in [0, 1, 0, 1] {
            Worker::new().run(move || {
                add(slot, 1);
                record::lose_thread_locals();
                // The destructor of another thread-local can record before the exit hook runs.
                for _ in 0..updates_afterwards {
                    add(slot, 1);
                }
            });
            assert_eq!(Usage::now().owned, owned);
        }
        // All four threads used the same shard, and made six updates in total.
        assert_eq!(domain().shards.len(), owned + 1);
        assert!(cut().is_complete());
        assert_eq!(total(slot), 6);
    });
}

#[test]
fn a_leaked_group_keeps_its_shard_after_the_thread_locals_are_lost() {
    in_new_process(|| {
        new_scalar();
        let owned = Usage::now().owned;
        Worker::new().run(|| {
            open_group();
            record::lose_thread_locals();
        });
        assert_eq!(Usage::now().owned, owned + 1);
    });
}
