//! Tests of the types whose state is an atomic word (the epoch, the shardless writer counts, a
//! lease and a route), and of `Publisher` and `Busy`.

use super::{FOREVER, in_new_process};
use crate::binding::{Binding, Route};
use crate::epoch::EpochCell;
use crate::lease::Lease;
use crate::limits::MAX_SCALARS;
use crate::publish::Publisher;
use crate::record::Access;
use crate::shared::{SectionKind, ShardlessWriters};
use crate::sync::AtomicU64;
use crate::sync::reentrancy::{Busy, lock};
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[test]
fn an_epoch_closes_flips_and_finishes() {
    let cell = EpochCell(AtomicU64::new(0));
    let state = || (cell.load().number(), cell.load().is_closing(), cell.load().is_cutting());
    assert_eq!(state(), (1, false, false));
    for number in 1..6 {
        cell.store(cell.load().closing().closing());
        assert_eq!(state(), (number, true, false));
        cell.store(cell.load().flipped());
        assert_eq!(state(), (number + 1, false, true));
        cell.store(cell.load().after_cut());
        assert_eq!(state(), (number + 1, false, false));
    }
}

#[test]
fn shardless_writers_are_counted_by_parity() {
    let (shardless, cell) =
        (ShardlessWriters([0, 0].map(AtomicU64::new)), EpochCell(AtomicU64::new(0)));
    assert_eq!(shardless.enter(&cell, SectionKind::Group), 1);
    // Epochs 1 and 3 share a count, because both are odd.
    assert_eq!(
        [1, 2, 3].map(|epoch| shardless.section_in_progress(epoch)),
        [Some(SectionKind::Group), None, Some(SectionKind::Group)]
    );
    shardless.enter_unchecked(1, SectionKind::Update);
    shardless.enter_unchecked(1, SectionKind::Update);
    shardless.leave(1, SectionKind::Group);
    assert_eq!(shardless.section_in_progress(1), Some(SectionKind::Update));
    shardless.clear();
    assert_eq!(shardless.section_in_progress(1), None);
}

#[test]
fn a_lease_is_either_claimed_or_ended() {
    in_new_process(|| {
        let (lease, access) = (Lease::new(7), Access::enter());
        assert!(!lease.end());
        assert_eq!((lease.claim(), lease.peek(&access)), (Some(7), 7));
        lease.revoke();
        assert!(lease.peek(&access) as usize >= MAX_SCALARS);
        // Claiming a revoked lease renews it, so the attempt to end it fails.
        assert_eq!((lease.claim(), lease.peek(&access), lease.end()), (Some(7), 7, false));
        lease.revoke();
        assert!(lease.end() && lease.end());
        assert_eq!((lease.claim(), lease.claim(), lease.end()), (None, None, true));
        assert!(lease.peek(&access) as usize >= MAX_SCALARS);
        lease.renew(9);
        assert_eq!((lease.claim(), lease.peek(&access)), (Some(9), 9));
    });
}

#[test]
fn only_a_ready_route_allows_the_fast_path() {
    // A route is the word in which a handle stores its slot. A gate admits an update to the fast
    // path if the route's `scalar` or `histogram` value is a valid slot. The tag 0xA5 is arbitrary.
    let flags =
        |route: Route| [route.is_ready(), route.is_bound(), route.is_sink(), route.is_diverted()];
    let (last_slot, route) = (MAX_SCALARS as u32 - 1, Route::new(MAX_SCALARS - 1, 0xA5));
    assert_eq!((route.slot(), route.histogram(), route.tag()), (last_slot, last_slot, 0xA5));
    assert_eq!((flags(route), Route::new(5, 0).scalar()), ([true, true, false, false], 5));
    let sink = route.into_sink().into_sink().with_slot(3);
    assert_eq!((flags(sink), sink.slot(), sink.tag()), ([false, true, true, false], 3, 0xA5));

    let mut binding = Binding::new(Route::UNBOUND);
    assert!(!binding.divert());
    assert_eq!(flags(binding.load()), [false; 4]);
    binding.publish(route);
    assert!(!binding.resume() && binding.divert() && binding.divert());
    let diverted = binding.load();
    assert_eq!((flags(diverted), diverted.resumed()), ([false, true, false, true], route));
    assert!(binding.resume() && !binding.resume());
    assert_eq!((binding.load(), route.resumed()), (route, route));
    for route in [Route::UNBOUND, sink, diverted] {
        assert!(route.scalar() > last_slot && route.histogram() > last_slot);
    }
}

#[test]
fn a_waiter_sees_a_value_published_after_its_check() {
    let publisher = Publisher::new(Arc::new(0));
    assert_eq!(publisher.wait(Duration::ZERO, |&n| n == 1), None);
    // The condition itself publishes the next value, so each value arrives just after a check.
    let publish_next = |&n: &u32| {
        publisher.publish(Arc::new(n + 1));
        n == 3
    };
    assert_eq!(publisher.wait(FOREVER, publish_next), Some(Arc::new(3)));
    assert_eq!(*publisher.latest(), 4);
}

#[test]
fn a_thread_is_busy_while_it_holds_a_lock() {
    let (mutex, busy) = (Mutex::new(()), Busy::begin().unwrap());
    let held = lock(&mutex);
    drop(busy);
    assert!(Busy::begin().is_none());
    drop(held);
    assert!(Busy::begin().is_some());
}
