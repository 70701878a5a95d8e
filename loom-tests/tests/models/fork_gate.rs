//! Models of the gate that makes `fork` wait for *busy* threads, which are those that hold a lock.
//!
//! Loom cannot copy a process. A fork is therefore an access to the data that busy threads write,
//! and loom reports a race if the gate does not order the two.

use crate::{RACE, models, mutation_tests};
use loom::cell::UnsafeCell;
use loom::thread;
use loom_tests::assert_reachable;
use std::rc::Rc;
use tachometer_kernel::sync::fork_gate::Gate;

#[derive(Default)]
struct Memory {
    gate: Gate,
    /// Two steps make one change, so the value is odd while a change is half made.
    steps: UnsafeCell<u32>,
}

impl Memory {
    fn step(&self) -> u32 {
        // SAFETY: loom fails the model before it allows an access that races with another.
        self.steps.with_mut(|steps| unsafe { steps.replace(*steps + 1) })
    }

    /// Returns the steps that the child inherits.
    fn fork(&self) -> u32 {
        self.gate.close();
        // SAFETY: as in `step`. The access counts as a write, so that two forks race too.
        let inherited = self.steps.with_mut(|steps| unsafe { *steps });
        self.gate.open();
        assert_eq!(inherited % 2, 0, "the child inherits half a change");
        inherited
    }
}

/// Runs `other` on a second thread while the main thread forks. Returns what the child inherits.
fn fork_during(other: fn(&Memory)) -> u32 {
    let memory = Rc::new(Memory::default());
    let shared = memory.clone();
    let thread = thread::spawn(move || other(&shared));
    let inherited = memory.fork();
    thread.join().unwrap();
    inherited
}

fn two_changes() {
    let inherited = fork_during(|memory| {
        for _ in 0..2 {
            memory.gate.enter();
            memory.step();
            thread::yield_now();
            memory.step();
            memory.gate.leave();
        }
    });
    assert_reachable("the fork is first", inherited == 0);
    assert_reachable("the fork is between the changes", inherited == 2);
    assert_reachable("the fork is last", inherited == 4);
}

/// A busy thread cannot finish before a newcomer has passed the gate. The gate does not know which
/// thread calls it, so one thread plays both parts.
fn busy_thread_waits_for_newcomer() {
    fork_during(|memory| {
        memory.gate.enter();
        memory.step();
        memory.gate.enter();
        memory.gate.leave();
        memory.step();
        memory.gate.leave();
    });
}

fn two_forks() {
    fork_during(|memory| _ = memory.fork());
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_child_inherits_no_half_made_change: 3, two_changes();
    a_waiting_fork_lets_a_newcomer_pass: 3, busy_thread_waits_for_newcomer();
    one_thread_forks_at_a_time: 3, two_forks();
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_an_overdue_thread_passes_a_closed_gate: ForkClosed, RACE, 3, two_changes();
    fails_if_leaving_is_relaxed: ForkLeave, RACE, 3, two_changes();
    fails_if_opening_is_relaxed: ForkOpen, RACE, 3, two_changes();
    fails_if_a_newcomer_waits_forever:
        ForkOverdue, "maximum number of branches", 3, busy_thread_waits_for_newcomer();
}
