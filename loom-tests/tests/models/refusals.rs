//! Models of the updates that a full family of gauges refuses while another thread creates, removes
//! or clears their series. The numbered claims are those of the kernel's module `refusals`.
//!
//! The family has one gauge, and refuses whatever finds no series. Only the main thread creates one.

use crate::{models, mutation_tests};
use loom::sync::Mutex;
use loom::sync::atomic::{AtomicBool, Ordering};
use loom::thread::JoinHandle;
use loom_tests::{Kind, Message, Process, SCALARS, Start, Thread, assert_reachable};
use std::sync::Arc;
use tachometer_kernel::record::{self, Access, GaugeChange, Update};
use tachometer_kernel::refusals::{Refusals, Ticket};
use tachometer_kernel::table::{Hashed, Table};

const HASH: u64 = 0;

struct Member(u32);

impl Hashed for Member {
    fn hash(&self) -> u64 {
        HASH
    }
}

/// Makes the calls of the engine's `DynamicFamily`.
struct Family {
    refusals: Refusals<()>,
    table: Table<Member>,
    /// The registry's lock, with the slot and the owner of the series.
    registry: Mutex<Option<(u32, Arc<()>)>>,
    may_share: AtomicBool,
}

/// A guard of the amount 1.
enum Guard {
    InSlot(u32),
    Refused(Ticket),
}

fn add(slot: u32, amount: f64) {
    record::apply(Update::Gauge { slot, change: GaugeChange::Add(amount) });
}

fn set(slot: u32, value: f64) {
    record::apply(Update::Gauge { slot, change: GaugeChange::Set(value.to_bits()) });
}

fn value(slot: u32) -> f64 {
    f64::from_bits(record::gauge(slot))
}

/// Unlike `finish`, this also explores what `thread` does after the main thread's last step.
fn join<T>(thread: JoinHandle<T>) -> T {
    let result = thread.join().unwrap();
    loom::skip_branch();
    result
}

impl Family {
    /// Begins an execution. Also returns a second thread, and the slots for two series.
    fn new() -> (Arc<Family>, Thread, [u32; 2]) {
        let (mut process, series) = Process::new(SCALARS, [Kind::Gauge; 2]);
        let (registry, may_share) = Default::default();
        let family =
            Family { refusals: Refusals::new(0), table: Table::new(), registry, may_share };
        (Arc::new(family), Thread::new(&mut process, Start::Warm), series.map(|it| it.slot))
    }

    fn spawn<T: 'static>(
        self: &Arc<Self>,
        thread: Thread,
        body: impl FnOnce(&Family) -> T + 'static,
    ) -> JoinHandle<T> {
        let family = self.clone();
        thread.spawn(move || body(&family))
    }

    fn get(&self) -> Option<u32> {
        self.table.get(&Access::enter(), HASH, |_| true).map(|member| member.0)
    }

    fn find_after_refusal(&self) -> Option<u32> {
        let may_exist = || self.may_share.load(Ordering::Relaxed) || self.get().is_some();
        let find = || self.registry.lock().unwrap().as_ref().map(|(slot, _)| *slot);
        self.refusals.may_have_missed(HASH, may_exist).then(find)?
    }

    fn track(&self) -> Guard {
        let mut slot = self.get();
        if slot.is_none() {
            let ticket = self.refusals.guards.count(HASH);
            slot = self.find_after_refusal();
            if slot.is_none() {
                return Guard::Refused(ticket);
            }
            self.refusals.guards.uncount(HASH, ticket);
        }
        let slot = slot.unwrap();
        add(slot, 1.0);
        Guard::InSlot(slot)
    }

    fn end(&self, guard: Guard) {
        match guard {
            Guard::InSlot(slot) => add(slot, -1.0),
            Guard::Refused(ticket) => {
                self.refusals.guards.subtract(HASH, ticket, 1.0);
                self.refusals.guards.uncount(HASH, ticket);
            }
        }
    }

    fn add(&self, amount: f64) {
        if let Some(slot) = self.get() {
            return add(slot, amount);
        }
        self.refusals.changes.add(HASH, amount);
        if let Some(slot) = self.find_after_refusal() {
            self.refusals.spoil(HASH, slot);
        }
    }

    /// Creates the series as a `set` does, or as a handle does if there is no `value`.
    fn create(&self, slot: u32, value: Option<f64>) {
        let mut registry = self.registry.lock().unwrap();
        let (_, owner) = registry.insert((slot, Arc::new(())));
        let creation = self.refusals.pass_to(HASH, owner, slot);
        value.inspect(|&value| set(slot, value));
        self.table.insert(Arc::new(Member(slot)));
        drop(creation);
    }

    /// Creates the series as a registration outside the family does.
    fn create_outside(&self, slot: u32) {
        let mut registry = self.registry.lock().unwrap();
        let (_, owner) = registry.insert((slot, Arc::new(())));
        self.may_share.store(true, Ordering::Relaxed);
        drop(self.refusals.pass_to(HASH, owner, slot));
    }

    fn remove(&self, ending: Ending) {
        let mut registry = self.registry.lock().unwrap();
        if ending == Ending::Clear {
            self.refusals.clear();
        }
        self.table.to_vec().iter().for_each(|member| self.table.remove(member));
        *registry = None;
        if ending == Ending::Prune {
            assert_eq!(self.refusals.guards.prune(), 0);
        }
    }

    /// Sets the series in `slot` to 10, ends `guard`, and returns the value.
    fn value_without(&self, slot: u32, guard: Guard) -> f64 {
        set(slot, 10.0);
        self.end(guard);
        value(slot)
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Ending {
    Remove,
    Clear,
    /// A removal, after which the heirs are pruned.
    Prune,
}

/// Claims 1 and 2: a guard begins while `create` makes its series, which may have an earlier guard.
fn guard_and_creation(has_earlier: bool, create: fn(&Family, u32)) {
    let (family, thread, [slot, _]) = Family::new();
    let earlier = has_earlier.then(|| family.track());
    let thread = family.spawn(thread, Family::track);
    create(&family, slot);
    let guard = join(thread);
    assert_reachable("the guard stays refused", matches!(guard, Guard::Refused(_)));
    assert_reachable("the guard gets the series", matches!(guard, Guard::InSlot(_)));
    assert!(value(slot).is_nan() || value(slot) == 1.0 && !has_earlier, "the guard is missing");
    for guard in [guard].into_iter().chain(earlier) {
        assert_eq!(family.value_without(slot, guard), 9.0, "the guard is missing from its heir");
    }
    assert!(!family.refusals.is_unknown(HASH), "miscounted");
}

fn by_handle(family: &Family, slot: u32) {
    family.create(slot, None);
}

/// Claim 1: an addition is made while its series is created.
fn addition_and_creation(create: fn(&Family, u32)) {
    let (family, thread, [slot, next]) = Family::new();
    let thread = family.spawn(thread, |family| family.add(1.0));
    create(&family, slot);
    join(thread);
    assert!(value(slot).is_nan() || value(slot) == 1.0, "the addition is missing");
    family.remove(Ending::Remove);
    family.add(-1.0);
    family.create(next, None);
    assert!(value(next).is_nan(), "the addition has outlived its series");
}

/// Claim 3: a guard ends while a `set` creates its heir, which replaces that of an earlier guard.
fn end_and_creation() {
    let (family, thread, [first, second]) = Family::new();
    let earlier = family.track();
    family.create(first, None);
    family.remove(Ending::Remove);
    let guard = family.track();
    let (is_set, sees_set) = Message::pair();
    let thread = family.spawn(thread, move |family| {
        let is_after_set = sees_set.receive() == 1;
        family.end(guard);
        is_after_set
    });
    family.create(second, Some(5.0));
    is_set.send(1);
    let is_after_set = join(thread);
    let left = value(second);
    assert!(left == 4.0 || !is_after_set && (left == 5.0 || left.is_nan()), "{left} is left");
    assert_reachable("the guard ends before the set", left == 5.0);
    assert_reachable("the guard ends after the set", is_after_set);
    assert_eq!(family.value_without(second, earlier), 10.0, "subtracted from a later series");
}

/// Claims 2, 4 and 5: a guard begins while one series is created and ends, and another is created.
fn guard_and_two_series(ending: Ending) {
    let (family, thread, [first, second]) = Family::new();
    let earlier = family.track();
    let (has_ended, sees_end) = Message::pair();
    let thread = family.spawn(thread, move |family| (sees_end.receive() == 1, family.track()));
    family.create(first, None);
    family.remove(ending);
    has_ended.send(1);
    family.create(second, None);
    let (is_after_end, guard) = join(thread);
    let is_refused = matches!(guard, Guard::Refused(_));
    assert_reachable("the second series inherits the guard", is_after_end && is_refused);

    let before = value(second);
    let left = family.value_without(second, guard);
    let may_be_unknown = |left: f64| left.is_nan() && ending == Ending::Prune;
    if is_after_end || left == 9.0 {
        assert!(before.is_nan() || before == 1.0, "the guard is missing");
        assert_eq!(left, 9.0, "the guard is missing from its heir");
    } else {
        assert!(before.is_nan() || before == 0.0, "the guard was added but not subtracted");
        assert!(left == 10.0 || may_be_unknown(left), "{left} is left");
    }
    let left = family.value_without(second, earlier);
    assert!(left == 10.0 || may_be_unknown(left), "subtracted from a later series");
    assert!(!family.refusals.is_unknown(HASH), "miscounted");
}

/// Claim 4: a guard ends while the family is cleared, refuses another, and creates the series.
fn end_and_clearing() {
    let (family, thread, [slot, _]) = Family::new();
    let forgotten = family.track();
    let thread = family.spawn(thread, |family| family.end(forgotten));
    family.remove(Ending::Clear);
    let guard = family.track();
    family.create(slot, Some(5.0));
    join(thread);
    assert_eq!(value(slot), 5.0, "subtracted from a later series");
    assert!(family.refusals.is_unknown(HASH), "miscounted");
    assert_eq!(family.value_without(slot, guard), 9.0, "the guard is missing from its heir");
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_new_series_has_a_guard_or_is_unknown: 3, guard_and_creation(false, by_handle);
    an_heir_gets_a_guard_that_begins_during_its_creation: 3, guard_and_creation(true, by_handle);
    a_series_outside_the_family_has_a_guard_or_is_unknown:
        3, guard_and_creation(false, Family::create_outside);
    a_new_series_has_an_addition_or_is_unknown: 3, addition_and_creation(by_handle);
    a_series_outside_the_family_has_an_addition_or_is_unknown:
        3, addition_and_creation(Family::create_outside);
    a_guard_ends_before_or_after_a_set: 3, end_and_creation();
    a_guard_belongs_to_one_side_of_a_removal: 2, guard_and_two_series(Ending::Remove);
    a_guard_belongs_to_one_side_of_a_clearing: 2, guard_and_two_series(Ending::Clear);
    pruning_leaves_no_wrong_number: 2, guard_and_two_series(Ending::Prune);
    a_forgotten_guard_has_no_effect: 3, end_and_clearing();
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_the_fence_of_a_refusal:
        RefusalFence, "is missing", 3, guard_and_creation(false, by_handle);
    fails_without_the_fence_of_a_creation:
        CreationFence, "is missing", 3, guard_and_creation(false, by_handle);
    fails_without_the_mark: CreationMark, "is missing", 3, guard_and_creation(true, by_handle);
    fails_if_an_addition_sees_no_mark:
        CreationMark, "is missing", 3, addition_and_creation(by_handle);
    fails_if_clearing_the_mark_is_relaxed:
        CreationEnd, "is missing", 3, guard_and_creation(false, by_handle);
    fails_if_a_late_addition_can_be_cancelled:
        SpoiledChange, "has outlived", 3, addition_and_creation(by_handle);
    fails_without_tickets: HeirTickets, "a later series", 2, guard_and_two_series(Ending::Remove);
    fails_if_pruning_leaves_no_note:
        HeirPruned, "a later series", 2, guard_and_two_series(Ending::Prune);
    fails_if_an_heir_takes_any_generation: HeirGeneration, "a later series", 3, end_and_clearing();
    fails_if_a_forgotten_guard_uncounts: RefusalUncount, "miscounted", 3, end_and_clearing();
}
