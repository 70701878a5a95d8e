//! The untyped core of all handles.
//!
//! A handle records through a [`Route`], which has the slot of the series in each thread's storage,
//! and flags that can disable the fast path. A `static` handle is bound to its slot on first use.
//! The route is diverted to the slow path while a warning about an [ignored setter](super::ignored)
//! is pending.

use super::ignored::Setter;
use super::metadata::Metadata;
use super::mistakes::{check_metric, check_unit};
use super::target::{Change, IfMissing, Target};
use crate::options::Options;
use crate::registry::allocation::Place;
use crate::registry::{Registry, SlotGuard};
use crate::time::clock;
use crate::{Buckets, Definition, Error, Kind, Precision, Unit};
use std::fmt;
use tachometer_kernel::binding::{Binding, Route};
use tachometer_kernel::slots::{DISCARD_SLOT, SINK};
use tachometer_kernel::sync::reentrancy::Busy;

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
pub struct RawHandle {
    binding: Binding,
    metadata: Metadata,
}

impl fmt::Debug for RawHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slot = self.route().is_bound().then(|| self.route().slot());
        f.debug_struct("RawHandle").field("name", &self.name()).field("slot", &slot).finish()
    }
}

impl RawHandle {
    const fn new(route: Route, metadata: Metadata) -> Self {
        RawHandle { binding: Binding::new(route), metadata }
    }

    #[track_caller]
    pub(crate) const fn unbound(name: &'static str, help: &'static str) -> Self {
        check_metric(name, help);
        Self::new(Route::UNBOUND, Metadata::declared(name, help))
    }

    pub(crate) fn bound(guard: SlotGuard) -> Self {
        prepare_timers(guard.definition().kind);
        Self::new(guard.route(), Metadata::with_guard(guard))
    }

    /// Like [`RawHandle::bound`], for series that were registered through `registry`.
    pub(crate) fn owned(guard: SlotGuard, registry: &Registry) -> Self {
        let Some(holder) = registry.holder() else { return Self::bound(guard) };
        prepare_timers(guard.definition().kind);
        Self::new(guard.route(), Metadata::with_holder(guard, holder))
    }

    /// Returns a handle whose updates are discarded.
    pub(crate) fn discarding(kind: Kind) -> Self {
        Self::of_sink(discard_route(kind))
    }

    /// Returns a handle whose updates go to the sink of `route`, which is never freed.
    pub(crate) fn of_sink(route: Route) -> Self {
        Self::new(route, Metadata::declared("", ""))
    }

    /// Unregisters the series, unless the handle is a `static`.
    pub(crate) fn unregister(&self) {
        if let Some(guard) = self.metadata.borrow_guard() {
            guard.unregister(self.metadata.holder());
        }
    }

    pub(crate) fn name(&self) -> String {
        let guard = self.metadata.guard();
        guard.map_or_else(
            || self.metadata.name().to_owned(),
            |guard| guard.definition().name.clone(),
        )
    }

    /// Calls `f` with the reference that keeps the slot alive, which a `static` does not have.
    #[inline(always)]
    pub(crate) fn with_guard<T>(&self, f: impl FnOnce(Option<&SlotGuard>) -> T) -> T {
        f(self.metadata.borrow_guard().as_deref())
    }

    pub(crate) fn unit(&self) -> Unit {
        self.metadata.guard().map_or_else(|| self.metadata.unit(), |guard| guard.definition().unit)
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

    /// Returns the definition of a `static` handle. Returns `None` for one series of a family, and
    /// if a setter was ignored after registration: [`Metadata::ignore`] overwrites the help text.
    fn definition(&self, kind: Kind, buckets: Buckets) -> Option<Definition> {
        let (name, help) = (self.metadata.name(), self.metadata.help()?);
        let (unit, precision) = (self.metadata.unit(), self.metadata.precision());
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
        // A handle from a registry has no declared name, and needs no registration. A `static`
        // with an empty name differs from it in having neither a route nor a guard.
        let has_slot = self.route().is_bound() || self.metadata.borrow_guard().is_some();
        if !self.metadata.name().is_empty() || !has_slot {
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
            self.metadata.ignored().warn(&self.name());
        }
    }

    /// Returns whether `setter` can still take effect. If it cannot, records the call, so that the
    /// handle's next use logs a warning.
    #[track_caller]
    pub(crate) const fn accepts(&mut self, setter: Setter) -> bool {
        let is_bound = self.binding.divert();
        if is_bound {
            self.metadata.ignore(setter);
        }
        !is_bound
    }

    #[track_caller]
    pub(crate) const fn set_unit(&mut self, unit: Unit) {
        if self.accepts(Setter::Unit) {
            check_unit(self.metadata.name(), unit);
            self.metadata.set_unit(unit);
        }
    }

    #[track_caller]
    pub(crate) const fn set_precision(&mut self, precision: Precision) {
        if self.accepts(Setter::Precision) {
            self.metadata.set_precision(precision);
        }
    }

    /// Returns another handle that records through `route`, which must lead to one of the slots
    /// that this handle keeps alive.
    pub(crate) fn with_route(&self, route: Route) -> RawHandle {
        Self::new(route, self.metadata.for_series())
    }

    /// Clones the handle, which the caller must have [resolved](Self::resolve).
    #[inline]
    pub(crate) fn duplicate(&self) -> RawHandle {
        Self::new(self.route(), self.metadata.clone())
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
    Route::new(if kind == Kind::Histogram { DISCARD_SLOT } else { SINK }, 0).into_sink()
}

/// Updates the series of `handle`. The fast path tries `route`, which it rejects unless the handle
/// is ready.
#[inline(always)]
pub(crate) fn update_handle(handle: impl Target, route: u32, change: impl Change) {
    #[cold]
    #[inline(never)]
    fn update_slowly(handle: impl Target, change: impl Change) {
        handle.with_series(IfMissing::Create, |place, _| change.apply_slowly(place));
    }
    if !change.try_apply(Place::of(route)) {
        update_slowly(handle, change);
    }
}

/// Implements [`Target`] for the handle type `$name` and for its borrowed form
/// `$reference`.
macro_rules! targets {
    ($name:ident, $reference:ident) => {
        impl $name {
            #[inline(always)]
            fn target(&self) -> &Self {
                self
            }
        }

        impl Target for &$name {
            #[inline(always)]
            fn with_series<T>(
                self,
                if_missing: IfMissing,
                f: impl FnOnce(
                    $crate::registry::allocation::Place,
                    Option<&$crate::registry::SlotGuard>,
                ) -> T,
            ) -> Option<T> {
                self.as_ref().with_series(if_missing, f)
            }

            fn unregister(self) {
                self.raw.unregister();
            }
        }

        impl $reference<'_> {
            #[inline(always)]
            fn target(self) -> Self {
                self
            }

            #[inline(always)]
            fn place(self) -> $crate::registry::allocation::Place {
                $crate::registry::allocation::Place::of(self.slot)
            }
        }

        impl Target for $reference<'_> {
            #[inline(always)]
            fn with_series<T>(
                self,
                _: IfMissing,
                f: impl FnOnce(
                    $crate::registry::allocation::Place,
                    Option<&$crate::registry::SlotGuard>,
                ) -> T,
            ) -> Option<T> {
                Some(match self.handle {
                    Some(handle) => handle.with_guard(
                        #[inline(always)]
                        |guard| f(self.place(), guard),
                    ),
                    None => f(self.place(), None),
                })
            }

            fn unregister(self) {
                if let Some(handle) = self.handle {
                    handle.unregister();
                }
            }
        }
    };
}
pub(crate) use targets;

/// Defines the handle type `$name` and its borrowed form `$reference`, for a metric that holds a
/// single number. `$name` must also be a variant of [`Kind`].
macro_rules! scalar_handle {
    ($(#[$doc:meta])* $name:ident, $(#[$ref_doc:meta])* $reference:ident) => {
        $(#[$doc])*
        pub struct $name {
            pub(super) raw: $crate::record::handle::RawHandle,
        }

        $(#[$ref_doc])*
        #[derive(Clone, Copy, Debug)]
        pub struct $reference<'a> {
            pub(crate) slot: u32,
            /// What keeps the slot allocated, unless the creator of the reference does that.
            pub(crate) handle: Option<&'a $crate::record::handle::RawHandle>,
        }

        impl $name {
            /// Creates a handle for use in a `static`. It registers itself in
            /// [`Registry::global`](crate::Registry::global) on first use.
            ///
            /// If the registry rejects the definition,
            /// [`Registry::rejected`](crate::Registry::rejected) reports it. Call
            /// [`Self::register`] at startup to receive the error directly.
            ///
            /// # Panics
            /// Panics if the name is invalid or the help text is too long, so such a `static` does
            /// not compile. The setters do the same for a unit that the name lacks, for bounds that
            /// are out of order, and for invalid names of labels.
            #[track_caller]
            pub const fn new(name: &'static str, help: &'static str) -> Self {
                Self { raw: $crate::record::handle::RawHandle::unbound(name, help) }
            }

            /// Sets the unit; see [`Unit`](crate::Unit) for the suffix that the name must have.
            ///
            /// Has no effect on a registered handle, whose next use then logs a warning.
            #[track_caller]
            pub const fn unit(mut self, unit: $crate::Unit) -> Self {
                self.raw.set_unit(unit);
                self
            }

            /// Registers a `static` handle immediately, so that its series is exported before its
            /// first use.
            ///
            /// # Errors
            /// Returns an error if the name is already registered with a different definition.
            pub fn register(&self) -> Result<(), $crate::Error> {
                let kind = $crate::Kind::$name;
                self.raw.register(kind, &$crate::Buckets::Auto, $crate::record::handle::single_series)
            }

            pub(crate) fn from_raw(raw: $crate::record::handle::RawHandle) -> Self {
                Self { raw }
            }

            /// Returns a borrowed reference to the series, and registers a `static` if necessary.
            #[inline(always)]
            pub(crate) fn as_ref(&self) -> $reference<'_> {
                let slot = self.raw.scalar($crate::Kind::$name, $crate::record::handle::single_series);
                $reference { slot, handle: Some(&self.raw) }
            }
        }

        impl Record for &$name {
            #[inline(always)]
            fn update(self, change: impl $crate::record::target::Change) {
                $crate::record::handle::update_handle(self, self.raw.route().scalar(), change);
            }
        }

        $crate::record::handle::targets!($name, $reference);

        impl Record for $reference<'_> {
            #[inline(always)]
            fn update(self, change: impl $crate::record::target::Change) {
                $crate::record::target::update_at(self.place(), change);
            }
        }

        impl Clone for $name {
            /// Returns another handle to the same series. Registers a `static` first if necessary.
            fn clone(&self) -> Self {
                self.as_ref();
                Self { raw: self.raw.duplicate() }
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name)).field("raw", &self.raw).finish()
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
/// `raw: RawHandle` and `buckets: Buckets`.
macro_rules! histogram_setters {
    () => {
        /// Sets the unit; see [`Unit`](crate::Unit) for the suffix that the name must have.
        ///
        /// Has no effect after registration. The next use then logs a warning.
        #[track_caller]
        pub const fn unit(mut self, unit: $crate::Unit) -> Self {
            self.raw.set_unit(unit);
            self
        }

        /// Sets the precision of a histogram. Defaults to the [registry's
        /// setting](crate::RegistrySettings).
        ///
        /// Has no effect after registration. The next use then logs a warning.
        #[track_caller]
        pub const fn precision(mut self, precision: $crate::Precision) -> Self {
            self.raw.set_precision(precision);
            self
        }

        /// Sets the bucket bounds of a histogram, for export formats that need fixed bounds.
        ///
        /// Has no effect after registration. The next use then logs a warning.
        #[track_caller]
        pub const fn buckets(mut self, buckets: $crate::Buckets) -> Self {
            if self.raw.accepts($crate::record::ignored::Setter::Buckets) {
                $crate::record::mistakes::check_buckets(buckets);
                self.buckets = buckets;
            }
            self
        }
    };
}
pub(crate) use histogram_setters;
