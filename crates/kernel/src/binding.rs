//! Binds a metric's handle to the *slot* that it records in. A slot is an index into the recording
//! buffers.
//!
//! A `static` handle is registered by the first thread that uses it, while other threads may be
//! using it too. Its [`Binding`] holds a [`Route`]: one word with the slot and all other
//! information that an update needs.
//!
//! The registration makes the slot's memory writable and then stores the route with release
//! ordering. An update loads the route with acquire ordering. So a thread that sees a slot also
//! sees the writable memory and, for a histogram, its bucket layout. Racing registrations of one
//! handle are harmless, because they get the same slot.

use crate::limits::MAX_SCALARS;
use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicU32, Ordering};

/// The lowest bit of a route that is not part of the slot. The flags start at this bit, so a route
/// with any flag set is greater than every slot. It therefore fails every fast path, because a fast
/// path accepts only values below the number of usable slots.
const SLOT_END: u32 = 1 << 22;
/// Set if the slot is a *sink*, which is shared by all metrics whose registration was refused. A
/// handle that normally uses several adjacent slots must then use only the sink.
const SINK: u32 = SLOT_END;
/// Set if the handle's next use must take the slow path; see [`Binding::divert`].
const DIVERTED: u32 = 1 << 23;
/// The route of an unregistered handle: a sink in the highest slot. No real sink uses that slot, so
/// no registered handle has this route.
const UNBOUND: u32 = SINK | (SLOT_END - 1);
/// The tag is the most significant byte of a route.
const TAG_SHIFT: u32 = 24;
const _: () = assert!(MAX_SCALARS <= SLOT_END as usize);

/// A slot, some flags and a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub struct Route(u32);

impl Route {
    /// The route of a handle that is not registered yet.
    pub const UNBOUND: Route = Route(UNBOUND);

    /// Creates a route to `slot`. The caller defines the meaning of `tag`, which must be zero for a
    /// scalar (a counter or a gauge).
    pub const fn new(slot: usize, tag: u8) -> Route {
        Route((tag as u32) << TAG_SHIFT).with_slot(slot)
    }

    /// The same route, marked as leading to a sink.
    pub const fn into_sink(self) -> Route {
        Route(self.0 | SINK)
    }

    /// Returns a route to `slot` with the same flags and tag.
    #[inline(always)]
    pub const fn with_slot(self, slot: usize) -> Route {
        Route(self.0 / SLOT_END * SLOT_END + slot as u32 % SLOT_END)
    }

    /// The slot of a bound route.
    #[inline(always)]
    pub const fn slot(self) -> u32 {
        self.0 % SLOT_END
    }

    /// Returns the value to pass to a scalar's fast path: the slot if the route [is
    /// ready](Route::is_ready), and otherwise a number greater than any slot.
    #[inline(always)]
    pub const fn scalar(self) -> u32 {
        self.0
    }

    /// Like [`Route::scalar`], but for a histogram's fast path. The result omits the tag.
    #[inline(always)]
    pub const fn histogram(self) -> u32 {
        self.0 % (1 << TAG_SHIFT)
    }

    /// Whether the route is bound, is not diverted, and does not lead to a sink.
    #[inline(always)]
    pub const fn is_ready(self) -> bool {
        self.0 & (SINK | DIVERTED) == 0
    }

    /// Whether the handle has been registered.
    pub const fn is_bound(self) -> bool {
        self.0 != UNBOUND
    }

    /// Whether updates go to the shared slot of refused metrics.
    pub const fn is_sink(self) -> bool {
        self.0 & SINK != 0 && self.is_bound()
    }

    /// Whether updates must take the slow path.
    pub const fn is_diverted(self) -> bool {
        self.0 & DIVERTED != 0
    }

    /// Clears the flags of a bound route, so that it [is ready](Route::is_ready). The caller must
    /// not access neighbouring slots, because the slot may be a sink.
    #[inline(always)]
    pub const fn without_flags(self) -> Route {
        Route(self.0 & !(SINK | DIVERTED))
    }

    /// Returns the route without the flag that [`Binding::divert`] sets.
    pub const fn resumed(self) -> Route {
        Route(self.0 & !DIVERTED)
    }

    /// Returns the tag that is stored with the slot.
    #[inline(always)]
    pub const fn tag(self) -> u8 {
        (self.0 >> TAG_SHIFT) as u8
    }
}

/// A handle's [`Route`], shared between threads.
#[derive(Debug)]
pub struct Binding(AtomicU32);

impl Binding {
    /// Creates a binding to `route`.
    #[cfg(not(tachometer_loom))]
    pub const fn new(route: Route) -> Binding {
        Binding(AtomicU32::new(route.0))
    }

    /// Like the regular constructor, but not `const`, because loom's `AtomicU32::new` is not.
    #[cfg(tachometer_loom)]
    pub fn new(route: Route) -> Binding {
        Binding(AtomicU32::new(route.0))
    }

    /// Returns the current route.
    #[inline(always)]
    pub fn load(&self) -> Route {
        Route(self.0.load(order(Site::BindingLoad, Ordering::Acquire)))
    }

    /// Publishes the route of a slot whose registration is complete.
    pub fn publish(&self, route: Route) {
        self.0.store(route.0, order(Site::BindingPublish, Ordering::Release));
    }

    /// Makes the route fail every fast path until [`Binding::resume`]. Returns `false`, and does
    /// nothing, if the route is unbound.
    ///
    /// This lets a `const fn` defer work to the handle's next use, at no cost to other handles.
    #[cfg(not(tachometer_loom))]
    pub const fn divert(&mut self) -> bool {
        // Replace the whole atomic, because `AtomicU32::get_mut` is not `const`.
        let route = Route(std::mem::replace(&mut self.0, AtomicU32::new(UNBOUND)).into_inner());
        if route.is_bound() {
            self.0 = AtomicU32::new(route.0 | DIVERTED);
        }
        route.is_bound()
    }

    /// Undoes [`Binding::divert`] on a bound route. If several threads call this method on a
    /// diverted route, exactly one of them gets `true`.
    pub fn resume(&self) -> bool {
        // Relaxed: `divert` had exclusive access, so the registration happens before every call of
        // this method.
        self.0.fetch_and(!DIVERTED, Ordering::Relaxed) & DIVERTED != 0
    }
}
