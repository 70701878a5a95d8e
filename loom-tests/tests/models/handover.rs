//! An outlet moves to another series while a thread records through it, as when a Raft group is promoted. The old
//! series ends with the next settled cut, which must have all of its updates.
//!
//! This module compiles the engine's file, and stands in for the types that it uses.

#[allow(dead_code, reason = "the engine uses more of this file")]
#[path = "../../../crates/engine/src/record/outlet.rs"]
mod outlet;

mod group {
    pub struct Group {
        pub inner: tachometer_kernel::record::Group,
    }
}

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Histogram};
use loom_tests::Start::{self, Idle, Shardless, Warm};
use loom_tests::{Process, SCALARS, Series, Thread, assert_reachable, close, finish};
use outlet::{CounterOutlet, HistogramOutlet};
use std::marker::PhantomData;
use std::sync::Arc;
use tachometer_kernel::cut::Cut;
use tachometer_kernel::record::{Update, apply};

/// Stands in for a borrowed counter or histogram.
pub struct Handle<'a> {
    slot: u32,
    handle: PhantomData<&'a ()>,
}

#[derive(Default)]
struct Outlets {
    counter: CounterOutlet,
    histogram: HistogramOutlet,
}

impl Outlets {
    fn connect(&self, series: Series) {
        let handle = Handle { slot: series.slot, handle: PhantomData };
        match series.kind {
            Histogram => self.histogram.connect(handle),
            _ => self.counter.connect(handle),
        }
    }

    fn alone(&self, update: Update) {
        match update {
            Update::Record { value, n, .. } => self.histogram.record(value, n),
            _ => self.counter.inc(),
        }
    }

    fn in_group(&self, update: Update) {
        let group = group::Group { inner: tachometer_kernel::record::Group::open() };
        match update {
            Update::Record { value, n, .. } => self.histogram.record_in(&group, value, n),
            _ => self.counter.add_in(&group, 1),
        }
        close(group.inner);
    }

    /// The mutation: the slot is read before the update begins, as that of an ordinary handle is.
    fn read_early(&self, _: Update) {
        let slot = self.histogram.0.claim().unwrap();
        apply(Series { kind: Histogram, slot }.update());
    }
}

fn hand_over(kind: Kind, start: Start, record: fn(&Outlets, Update), cut: fn(&mut Process) -> Cut) {
    let (mut process, [old, new]) = Process::new(SCALARS, [kind, kind]);
    let outlets = Arc::new(Outlets::default());
    outlets.connect(old);
    let shared = outlets.clone();
    let thread = Thread::new(&mut process, start).spawn(move || record(&shared, old.update()));
    outlets.connect(new);
    let last = cut(&mut process).is_settled().then(|| process.value(old));
    finish(thread);
    process.cut();
    let total = process.value(old);
    assert!(last.is_none_or(|last| last == total), "an update went to a series that had ended");
    assert_eq!(total + process.value(new), 1);
    assert_reachable("the old series ends with the update", last == Some(1));
    assert_reachable("the new series has it", total == 0);
}

const WAITING: fn(&mut Process) -> Cut = Process::cut;
const GIVING_UP: fn(&mut Process) -> Cut = Process::cut_without_waiting;

models! {
    a_count_is_in_one_series: 2, hand_over(Counter, Warm, Outlets::alone, WAITING);
    a_value_is_in_one_series: 2, hand_over(Histogram, Warm, Outlets::alone, WAITING);
    so_is_one_by_the_slow_path: 2, hand_over(Counter, Idle, Outlets::alone, WAITING);
    so_is_one_of_a_shardless_writer: 2, hand_over(Histogram, Shardless, Outlets::alone, WAITING);
    so_is_one_in_a_group: 2, hand_over(Histogram, Warm, Outlets::in_group, WAITING);
    so_is_one_in_a_stuck_group: 2, hand_over(Counter, Warm, Outlets::in_group, GIVING_UP);
    so_is_a_value_in_a_stuck_group: 2, hand_over(Histogram, Warm, Outlets::in_group, GIVING_UP);
}

mutation_tests! {
    fails_if_a_group_does_not_read_the_slot_again:
        Lease, "had ended", 2, hand_over(Counter, Warm, Outlets::in_group, GIVING_UP);
    fails_if_the_slot_is_read_before_the_update:
        None, "had ended", 2, hand_over(Histogram, Warm, Outlets::read_early, WAITING);
}
