//! Tells a handle where to record.
//!
//! A `static` handle is registered by the first thread that uses it, while other threads may be using it too. Its [`Binding`] holds
//! a [`Route`]: one word with the slot and everything else that a record must know about the slot.
//!
//! # The protocol
//!
//! - To register: allocate the slot and prepare its memory · [`Binding::publish`] (release).
//! - To record: [`Binding::load`] (acquire) · if the route is unbound, register · write to the route's slot.
//!
//! *Claim 1: a record never combines a slot with the wrong shape, and never uses a slot that it has not seen.* The slot, the shape
//! and the fact that there is a slot are the same atomic word. There is no second load that could return an older value.
//!
//! *Claim 2: the slot's memory is ready.* The registration opens the slot's cells in every arena, creates the shared arena and
//! assigns the histogram's region before its release store. A thread that acquires the route therefore sees all three. Without that
//! ordering it could find no shared arena or no region, and lose the record.
//!
//! *Claim 3: registrations may race.* The registry gives the same slot to the same definition, so they publish the same word.
//!
//! Model: `loom-tests/tests/models/binding.rs`.

use super::find::{Common, Counting};
use super::layout::{ROOMY, Shape};
use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicUsize, Ordering};

/// The bits below this hold the slot.
const SLOT_END: usize = 1 << 27;
/// A histogram that is not recorded by [`Common`].
const UNCOMMON: usize = SLOT_END;
/// The CPU cannot record by [`Counting`].
const PORTABLE: usize = 1 << 29;
/// The slot is a sink, which has no neighbours.
const SINK: usize = 1 << 30;
/// The next use must take the slow path; see [`Binding::divert`].
const DIVERTED: usize = 1 << 31;
/// A histogram's route also has a byte for the caller's tag and one for [`Shape::half_bits`].
const TAG_SHIFT: u32 = 32;
const SHAPE_SHIFT: u32 = 56;
const _: () = assert!(ROOMY.blocks() / 2 <= SLOT_END, "every slot fits below the flags");

/// A slot and how to record in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub struct Route(usize);

impl Route {
    /// The route of a handle that is not registered yet.
    pub const UNBOUND: Route = Route(usize::MAX);

    /// The route to a scalar.
    pub const fn scalar(slot: usize) -> Route {
        Route(slot)
    }

    /// The route to a histogram with 1 to 3 significant `figures`. The `tag` is the caller's, and does not slow records down.
    pub fn histogram(slot: usize, figures: u8, tag: u8) -> Route {
        let shape = Shape::new(figures);
        let flags = match (Common::of(shape), Counting::of(shape)) {
            (Some(_), _) => 0,
            (None, Some(_)) => UNCOMMON,
            (None, None) => UNCOMMON | PORTABLE,
        };
        let half_bits = shape.half_bits() as usize;
        Route(slot | flags | usize::from(tag) << TAG_SHIFT | half_bits << SHAPE_SHIFT)
    }

    /// The same route, marked as leading to a sink.
    pub const fn into_sink(self) -> Route {
        Route(self.0 | SINK)
    }

    /// The same kind of route to another slot.
    pub const fn with_slot(self, slot: usize) -> Route {
        Route(self.0 & !(SLOT_END - 1) | slot)
    }

    /// The slot of a bound route.
    #[inline(always)]
    pub const fn slot(self) -> usize {
        self.0 & (SLOT_END - 1)
    }

    /// The slot of a scalar, if it is below `limit` and the route [is ready](Route::is_ready). One comparison.
    #[inline(always)]
    pub const fn slot_below(self, limit: usize) -> Option<usize> {
        if self.0 < limit && self.0 < SLOT_END { Some(self.0) } else { None }
    }

    /// The slot of a histogram, if it is recorded by [`Common`] and the route [is ready](Route::is_ready). One comparison.
    #[inline(always)]
    pub const fn common_slot(self) -> Option<usize> {
        let low = self.0 as u32;
        if low < SLOT_END as u32 { Some(low as usize) } else { None }
    }

    /// Whether the route is bound, not diverted, and not that of a sink.
    #[inline(always)]
    pub const fn is_ready(self) -> bool {
        (self.0 as u32) < SINK as u32
    }

    /// Whether the route has a slot.
    pub const fn is_bound(self) -> bool {
        self.0 != Route::UNBOUND.0
    }

    /// Whether a bound route leads to a sink.
    pub const fn is_sink(self) -> bool {
        self.0 & SINK != 0
    }

    /// Whether a bound route is diverted.
    pub const fn is_diverted(self) -> bool {
        self.0 & DIVERTED != 0
    }

    /// A bound route without its diversion.
    pub const fn resumed(self) -> Route {
        Route(self.0 & !DIVERTED)
    }

    /// Whether a histogram's route was made on a CPU that cannot record by [`Counting`].
    #[inline(always)]
    pub const fn is_portable(self) -> bool {
        self.0 & PORTABLE != 0
    }

    /// The shape of a histogram.
    #[inline(always)]
    pub const fn shape(self) -> Shape {
        Shape::with_half_bits((self.0 >> SHAPE_SHIFT) as u32)
    }

    /// The tag that was passed to [`Route::histogram`].
    #[inline(always)]
    pub const fn tag(self) -> u8 {
        (self.0 >> TAG_SHIFT) as u8
    }
}

/// A handle's [`Route`], shared between threads.
#[derive(Debug)]
pub struct Binding(AtomicUsize);

impl Binding {
    #[cfg(not(tachometer_loom))]
    pub const fn new(route: Route) -> Binding {
        Binding(AtomicUsize::new(route.0))
    }

    #[cfg(tachometer_loom)]
    pub fn new(route: Route) -> Binding {
        Binding(AtomicUsize::new(route.0))
    }

    /// The current route.
    #[inline(always)]
    pub fn load(&self) -> Route {
        // Acquire, partner `publish`: claim 2. A plain load on x86-64.
        Route(self.0.load(order(Site::BindingLoad, Ordering::Acquire)))
    }

    /// Publishes the route of a slot whose registration is complete.
    pub fn publish(&self, route: Route) {
        // Release, partner `load`: claim 2.
        self.0.store(route.0, order(Site::BindingPublish, Ordering::Release));
    }

    /// Makes the route fail every fast check until [`Binding::resume`]. Returns `false`, and does nothing, if it is unbound.
    ///
    /// This lets a `const fn` leave work for the handle's next use at no cost to other handles.
    #[cfg(not(tachometer_loom))]
    pub const fn divert(&mut self) -> bool {
        // `get_mut` is not `const`. An unbound route has all bits set, so it stays as it is.
        let word = std::mem::replace(&mut self.0, AtomicUsize::new(0)).into_inner();
        self.0 = AtomicUsize::new(word | DIVERTED);
        Route(word).is_bound()
    }

    /// Ends the diversion of a bound route. Returns `true` to exactly one of the threads that call it.
    pub fn resume(&self) -> bool {
        // Relaxed: `divert` had exclusive access, so the registration happens before every thread that can get here.
        self.0.fetch_and(!DIVERTED, Ordering::Relaxed) & DIVERTED != 0
    }
}
