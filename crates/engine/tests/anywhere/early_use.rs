//! A fork does not deadlock, although the engine was used before the allocator had installed its
//! fork handlers.
//!
//! Like jemalloc, the allocator here installs its handlers at its first allocation, and they lock
//! it during a fork. A thread that would have to wait for that lock notes this instead, and carries
//! on.

use std::cell::Cell;
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc;
use tachometer::{Counter, Gauge, Kind, Metrics, Registry};
use tachometer_engine::adapter::register_slot;
use tachometer_kernel::record::keep_across_forks;
use tachometer_kernel::sync::reentrancy::Busy;
use test_support::forked::{ChildExit, run_forked};
use test_support::process::{thread_id, wait_until_blocked};
use test_support::run_isolated;

/// Its constructor runs before each of these tests.
#[derive(Metrics)]
struct Linked {
    links: Counter,
}
tachometer::global!(static LINKED: Linked);

static IS_LOCKED: AtomicBool = AtomicBool::new(false);
static HAS_DEADLOCKED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// Whether this thread's next allocation counts as the allocator's first.
    static IS_UNSTARTED: Cell<bool> = const { Cell::new(false) };
    /// Whether the fork waits for this thread.
    static IS_AWAITED: Cell<bool> = const { Cell::new(false) };
}

/// Called for each allocation.
pub fn enter_allocator() {
    extern "C" fn lock() {
        IS_LOCKED.store(true, SeqCst);
    }
    extern "C" fn unlock() {
        IS_LOCKED.store(false, SeqCst);
    }
    if IS_UNSTARTED.replace(false) {
        // SAFETY: the handlers only store a flag.
        unsafe { libc::pthread_atfork(Some(lock), Some(unlock), Some(unlock)) };
    }
    if IS_AWAITED.get() && IS_LOCKED.load(SeqCst) {
        HAS_DEADLOCKED.store(true, SeqCst);
    }
}

/// Runs `early_use` before the allocator's first allocation. Then forks while another thread
/// allocates inside the engine.
fn fork_after(early_use: fn()) {
    run_isolated(|| {
        // The harness's main thread allocates until it waits for this test. If it recorded that, it
        // would start the engine, but not this thread's allocator.
        wait_until_blocked(std::process::id() as libc::pid_t);
        IS_UNSTARTED.set(true);
        early_use();
        drop(black_box(Box::new(0)));
        LINKED.links.inc();
        // The fork saves an inherited gauge, which allocates.
        let slot = register_slot(Registry::global().metric("kept", "Kept."), Kind::Gauge).unwrap();
        keep_across_forks(slot.slot());
        let kept: Gauge = slot.into_handle().unwrap();
        kept.set(7.0);

        let forking_thread = thread_id();
        let is_forking = &AtomicBool::new(false);
        let (entered, has_entered) = mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let _busy = Busy::enter();
                IS_AWAITED.set(true);
                entered.send(()).unwrap();
                while !is_forking.load(SeqCst) {
                    std::thread::yield_now();
                }
                wait_until_blocked(forking_thread);
                drop(black_box(Box::new(0)));
                IS_AWAITED.set(false);
            });
            has_entered.recv().unwrap();
            IS_AWAITED.set(true);
            is_forking.store(true, SeqCst);
            assert_eq!(run_forked(|| assert_eq!(kept.value(), 7.0)), ChildExit::Returned);
        });
        assert!(!HAS_DEADLOCKED.load(SeqCst));
    });
}

#[test]
fn after_the_constructor_of_a_global_struct() {
    fork_after(|| ());
}

#[test]
fn after_a_registration() {
    fork_after(|| drop(Registry::global().counter("early_total", "Early.")));
}

#[test]
fn after_a_group_that_allocates_nothing() {
    fork_after(|| drop(tachometer::group()));
}

#[test]
fn after_the_allocator_has_recorded() {
    fork_after(|| super::IS_ENABLED.store(true, SeqCst));
}
