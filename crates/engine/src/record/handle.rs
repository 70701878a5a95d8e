//! The part common to all handles: a *slot*, which is the index of the series' storage. A handle is
//! bound to its slot at registration or on first use.
//!
//! A handle records through its *route*: the slot, with flags that decide whether an update may
//! take the fast path. A route is *unbound* until the handle is registered. It is *diverted* to the
//! slow path while a warning about an [ignored setter](super::ignored) is pending.

use super::details::Details;
use super::ignored::Setter;
use crate::options::Options;
use crate::registry::{HeldSlot, Inner, Registry};
use crate::time::clock;
use crate::{Buckets, Definition, Error, Kind, Precision, Unit};
use std::fmt;
use std::sync::Arc;
use tachometer_kernel::binding::{Binding, Route};
use tachometer_kernel::slots::{NOWHERE, SINK};
use tachometer_kernel::sync::held::Busy;

/// The label names and values of each series that a handle registers.
pub(crate) type Combinations = Vec<Vec<(String, String)>>;

/// The labels of a handle that has one series.
pub(crate) fn single_series() -> Combinations {
    vec![vec![]]
}

/// A handle's slot, and the reference that keeps it alive.
///
/// The slot of a bound route never changes. It comes from the registry, so no setter can affect
/// where the handle records. The global registry never frees the slot of a `static`.
#[repr(C)]
pub struct HandleSlot {
    binding: Binding,
    details: Details,
}

impl fmt::Debug for HandleSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slot = self.route().is_bound().then(|| self.route().slot());
        f.debug_struct("HandleSlot").field("name", &self.name()).field("slot", &slot).finish()
    }
}

impl HandleSlot {
    const fn new(route: Route, details: Details) -> Self {
        HandleSlot { binding: Binding::new(route), details }
    }

    pub(crate) const fn unbound(name: &'static str, help: &'static str) -> Self {
        Self::new(Route::UNBOUND, Details::declared(name, help))
    }

    pub(crate) fn bound(held: HeldSlot) -> Self {
        prepare_timers(held.definition().kind);
        Self::new(held.route(), Details::holding(held))
    }

    /// Returns a slot whose updates are discarded.
    pub(crate) fn discarding(kind: Kind) -> Self {
        Self::new(discard_route(kind), Details::declared("", ""))
    }

    /// Unregisters the series, unless the handle is a `static`.
    pub(crate) fn unregister(&self) {
        if let Some(held) = self.details.held() {
            held.unregister();
        }
    }

    pub(crate) fn name(&self) -> String {
        let held = self.details.held();
        held.map_or_else(|| self.details.name().to_owned(), |held| held.definition().name.clone())
    }

    /// The reference that keeps the slot alive, unless the handle is a `static`.
    pub(crate) fn held(&self) -> Option<HeldSlot> {
        self.details.held()
    }

    pub(crate) fn unit(&self) -> Unit {
        self.details.held().map_or_else(|| self.details.unit(), |held| held.definition().unit)
    }

    /// The registry of the series, if it still exists.
    pub(crate) fn registry(&self) -> Option<Arc<Inner>> {
        let global = || Some(Registry::global().inner.clone());
        self.details.held().map_or_else(global, |held| held.registry())
    }

    /// The current route, which may be unbound or diverted.
    #[inline(always)]
    pub(crate) fn route(&self) -> Route {
        self.binding.load()
    }

    /// Returns the slot of a metric that holds a single number, such as a counter or a gauge.
    /// Registers the handle if necessary.
    #[inline(always)]
    pub(crate) fn scalar(&self, kind: Kind, combinations: impl FnOnce() -> Combinations) -> u32 {
        match self.route() {
            route if route.is_ready() => route.scalar(),
            _ => self.resolve(kind, &Buckets::Auto, combinations).slot(),
        }
    }

    /// Returns the definition of a `static` handle. Returns `None` if a setter was ignored after
    /// the handle was registered, because [`Details::ignore`] overwrites the help text.
    fn definition(&self, kind: Kind, buckets: Buckets) -> Option<Definition> {
        let (name, help) = (self.details.name(), self.details.help()?);
        let (unit, precision) = (self.details.unit(), self.details.precision());
        let options = Options { unit, precision, buckets, ..Options::DEFAULT };
        Some(options.definition(Registry::global(), kind, name, help))
    }

    /// Registers a `static` handle, and returns the reason if the registry rejects it.
    pub(crate) fn register(
        &self,
        kind: Kind,
        buckets: &Buckets,
        combinations: impl Fn() -> Combinations,
    ) -> Result<(), Error> {
        // A handle without a declared name came from a registry, so it needs no registration.
        if !self.details.name().is_empty() {
            if let Some(definition) = self.definition(kind, *buckets) {
                Registry::global().bind(&definition, &combinations())?;
            }
            self.resolve(kind, buckets, combinations);
        }
        Ok(())
    }

    /// Returns a usable route. Registers the handle if it is unbound, and logs a warning if its
    /// route was diverted by an ignored setter.
    ///
    /// Both steps allocate, so they are skipped on reentry into the engine, which happens when a
    /// global allocator records a metric. An unbound handle then discards the update.
    ///
    /// `extern "C"` guarantees that this does not unwind. Registration never panics.
    #[cold]
    #[inline(never)]
    #[allow(improper_ctypes_definitions)]
    pub(crate) extern "C" fn resolve(
        &self,
        kind: Kind,
        buckets: &Buckets,
        combinations: impl FnOnce() -> Combinations,
    ) -> Route {
        let route = self.route();
        if route.is_bound() {
            if route.is_diverted() {
                self.warn_about_ignored_setters();
            }
            return route.resumed();
        }
        let Some(_busy) = Busy::begin() else { return discard_route(kind) };
        let Some(definition) = self.definition(kind, *buckets) else { return discard_route(kind) };
        prepare_timers(kind);
        let route = Registry::global().bind_static(&definition, &combinations());
        self.binding.publish(route);
        route
    }

    fn warn_about_ignored_setters(&self) {
        if let Some(_busy) = Busy::begin()
            && self.binding.resume()
        {
            self.details.ignored().warn(&self.name());
        }
    }

    /// Returns whether `setter` can still take effect. If it cannot, records the call, so that the
    /// handle's next use logs a warning.
    #[track_caller]
    pub(crate) const fn accepts(&mut self, setter: Setter) -> bool {
        let is_bound = self.binding.divert();
        if is_bound {
            self.details.ignore(setter);
        }
        !is_bound
    }

    #[track_caller]
    pub(crate) const fn set_unit(&mut self, unit: Unit) {
        if self.accepts(Setter::Unit) {
            self.details.set_unit(unit);
        }
    }

    #[track_caller]
    pub(crate) const fn set_precision(&mut self, precision: Precision) {
        if self.accepts(Setter::Precision) {
            self.details.set_precision(precision);
        }
    }

    /// Returns a slot for another handle that records through `route`, which must lead to one of
    /// the slots that this handle keeps alive.
    pub(crate) fn with_route(&self, route: Route) -> HandleSlot {
        Self::new(route, self.details.held().map_or(Details::declared("", ""), Details::holding))
    }

    /// Returns the slot for a clone of the handle. The caller must have [resolved](Self::resolve)
    /// the handle.
    pub(crate) fn duplicate(&self) -> HandleSlot {
        Self::new(self.route(), self.details.clone())
    }
}

/// Calibrates the clock when a histogram is registered, so that its first timer is not delayed.
fn prepare_timers(kind: Kind) {
    if kind == Kind::Histogram {
        clock::calibrate();
    }
}

/// Returns a route whose updates appear in no series.
pub(crate) fn discard_route(kind: Kind) -> Route {
    Route::new(if kind == Kind::Histogram { NOWHERE } else { SINK }, 0).into_sink()
}

/// Defines the handle type `$name` and its borrowed form `$reference`, for a metric that holds a
/// single number. `$kind` is a variant of [`Kind`].
macro_rules! scalar_handle {
    ($(#[$doc:meta])* $name:ident, $(#[$ref_doc:meta])* $reference:ident, $kind:ident) => {
        $(#[$doc])*
        pub struct $name {
            /// The slot that the handle records in.
            place: $crate::record::handle::HandleSlot,
        }

        $(#[$ref_doc])*
        #[derive(Clone, Copy, Debug)]
        pub struct $reference<'a> {
            pub(crate) slot: u32,
            pub(crate) handle: std::marker::PhantomData<&'a ()>,
        }

        impl $name {
            /// Creates a handle for use in a `static`. It registers itself in
            /// [`Registry::global`](crate::Registry::global) on first use.
            ///
            /// If the registry rejects the name or definition,
            /// [`Registry::rejected`](crate::Registry::rejected) reports it. Call
            /// [`Self::register`] at startup to receive the error directly.
            pub const fn new(name: &'static str, help: &'static str) -> Self {
                Self { place: $crate::record::handle::HandleSlot::unbound(name, help) }
            }

            /// Sets the unit; see [`Unit`](crate::Unit) for the suffix that the name must have.
            ///
            /// Has no effect on a registered handle, whose next use then logs a warning.
            #[track_caller]
            pub const fn unit(mut self, unit: $crate::Unit) -> Self {
                self.place.set_unit(unit);
                self
            }

            /// Registers a `static` handle immediately, so that its series is exported before its
            /// first use.
            ///
            /// # Errors
            /// Returns an error if the name is invalid or is already registered with a different
            /// definition.
            pub fn register(&self) -> Result<(), $crate::Error> {
                let (kind, buckets) = ($crate::Kind::$kind, &$crate::Buckets::Auto);
                self.place.register(kind, buckets, $crate::record::handle::single_series)
            }

            /// Unregisters the series, and the rest of its enum family if it has one, as described
            /// for [`Registry::unregister`](crate::Registry::unregister).
            ///
            /// This affects every handle to the same series. It does nothing if one of those
            /// handles is a `static`.
            pub fn unregister(&self) {
                self.place.unregister();
            }

            pub(crate) fn from_slot(place: $crate::record::handle::HandleSlot) -> Self {
                Self { place }
            }

            /// Returns a borrowed reference to the series, and registers a `static` if necessary.
            #[inline(always)]
            pub(crate) fn as_ref(&self) -> $reference<'_> {
                let slot = self.place.scalar($crate::Kind::$kind, $crate::record::handle::single_series);
                $reference { slot, handle: std::marker::PhantomData }
            }
        }

        impl Clone for $name {
            /// Returns another handle to the same series. Registers a `static` first if necessary.
            fn clone(&self) -> Self {
                self.as_ref();
                Self { place: self.place.duplicate() }
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name)).field("place", &self.place).finish()
            }
        }

        impl<'a> From<&'a $name> for $reference<'a> {
            #[inline(always)]
            fn from(handle: &'a $name) -> Self {
                handle.as_ref()
            }
        }
    };
}
pub(crate) use scalar_handle;

/// Defines the setters of a handle type that can hold histograms. The type must have the fields
/// `place: HandleSlot` and `buckets: Buckets`.
macro_rules! histogram_setters {
    () => {
        /// Sets the unit; see [`Unit`](crate::Unit) for the suffix that the name must have.
        ///
        /// Has no effect after registration. The next use then logs a warning.
        #[track_caller]
        pub const fn unit(mut self, unit: $crate::Unit) -> Self {
            self.place.set_unit(unit);
            self
        }

        /// Sets the precision of a histogram. Defaults to the [registry's
        /// setting](crate::RegistrySettings).
        ///
        /// Has no effect after registration. The next use then logs a warning.
        #[track_caller]
        pub const fn precision(mut self, precision: $crate::Precision) -> Self {
            self.place.set_precision(precision);
            self
        }

        /// Sets the bucket bounds of a histogram, for export formats that need fixed bounds.
        ///
        /// Has no effect after registration. The next use then logs a warning.
        #[track_caller]
        pub const fn buckets(mut self, buckets: $crate::Buckets) -> Self {
            if self.place.accepts($crate::record::ignored::Setter::Buckets) {
                self.buckets = buckets;
            }
            self
        }
    };
}
pub(crate) use histogram_setters;
