//! What all handles share: a slot that is known, or will be on first use.

use super::ignored::{IgnoredSetters, Setter};
use crate::registry::{Definition, HeldSlot, Kind, Precision, Registry};
use tachometer_kernel::shard::binding::{Binding, Route};
use tachometer_kernel::shard::layout::{FAR, nowhere, scalar};
use tachometer_kernel::sync::held::Busy;

/// The labels of each series that a handle registers.
pub(crate) type Combinations = Vec<Vec<(String, String)>>;

/// The slot of a handle, and what keeps it.
///
/// A bound route never changes. It comes from the registry, together with the shape of its slot, so nothing that is set on the handle
/// can affect where or how it records.
#[derive(Debug)]
pub struct HandleSlot {
    binding: Binding,
    /// Keeps the slot; `None` in a `static`, whose slot the global registry keeps for ever.
    held: Option<HeldSlot>,
    ignored: IgnoredSetters,
}

impl HandleSlot {
    const fn new(route: Route, held: Option<HeldSlot>) -> Self {
        HandleSlot { binding: Binding::new(route), held, ignored: IgnoredSetters::NONE }
    }

    pub(crate) const fn unbound() -> Self {
        Self::new(Route::UNBOUND, None)
    }

    pub(crate) fn bound(held: HeldSlot) -> Self {
        Self::new(held.route(), Some(held))
    }

    /// The slot of a handle whose records are not kept.
    pub(crate) fn discarding(kind: Kind) -> Self {
        Self::new(discard_route(kind), None)
    }

    /// The current route, which may be unbound or diverted.
    #[inline(always)]
    pub(crate) fn route(&self) -> Route {
        self.binding.load()
    }

    /// The slot of a scalar, registered now if need be.
    #[inline(always)]
    pub(crate) fn scalar(
        &self,
        text: &Text,
        describe: impl FnOnce() -> (Definition, Combinations),
    ) -> usize {
        // A record compares with the same limit next, so the compiler drops one of the comparisons.
        match self.route().slot_below(FAR) {
            Some(slot) => slot,
            None => self.resolve(Kind::Counter, text, describe).slot(),
        }
    }

    /// A route to record by. Registers an unbound handle, and logs the ignored setters of a diverted one.
    ///
    /// Both allocate, so neither is done while the thread is already inside the engine, as it is when a global allocator records.
    /// An unbound handle then discards the record.
    ///
    /// `extern "C"`: does not unwind, see `shard::local`. Nothing in a registration panics.
    #[cold]
    #[inline(never)]
    #[allow(improper_ctypes_definitions)]
    pub(crate) extern "C" fn resolve(
        &self,
        kind: Kind,
        text: &Text,
        describe: impl FnOnce() -> (Definition, Combinations),
    ) -> Route {
        let route = self.route();
        if route.is_bound() {
            if route.is_diverted() {
                self.warn_of_setters(text);
            }
            return route.resumed();
        }
        let Some(_busy) = Busy::begin() else { return discard_route(kind) };
        let (definition, combinations) = describe();
        let route = Registry::global().bind_static(&definition, &combinations);
        self.binding.publish(route);
        route
    }

    fn warn_of_setters(&self, text: &Text) {
        if let Some(_busy) = Busy::begin()
            && self.binding.resume()
        {
            self.ignored.warn(self.held.as_ref().map_or(text.name, |held| &held.definition().name));
        }
    }

    /// Whether `setter` can still take effect. If not, the handle's next use logs a warning.
    #[track_caller]
    pub(crate) const fn accepts(&mut self, setter: Setter) -> bool {
        let is_bound = self.binding.divert();
        if is_bound {
            self.ignored.add(setter);
        }
        !is_bound
    }

    /// The slot for another handle that records by `route`, which leads to one of the slots that this one keeps.
    pub(crate) fn share(&self, route: Route) -> HandleSlot {
        Self::new(route, self.held.clone())
    }

    /// The slot for a clone of the handle, which the caller has resolved.
    pub(crate) fn duplicate(&self) -> HandleSlot {
        HandleSlot { ignored: self.ignored, ..self.share(self.route()) }
    }
}

/// The route to a slot whose records no series shows.
pub(crate) fn discard_route(kind: Kind) -> Route {
    match kind {
        Kind::Histogram => Route::histogram(nowhere(), Precision::Two.figures(), 0).into_sink(),
        _ => Route::scalar(scalar(0)).into_sink(),
    }
}

/// Name, help and unit of a handle, as a `static` carries them. Bound handles leave them empty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Text {
    pub(crate) name: &'static str,
    pub(crate) help: &'static str,
    pub(crate) unit: crate::Unit,
}

impl Text {
    pub(crate) const fn new(name: &'static str, help: &'static str) -> Self {
        Text { name, help, unit: crate::Unit::None }
    }

    pub(crate) fn definition(&self, kind: Kind) -> Definition {
        Definition::new(self.name, self.help, kind, self.unit)
    }
}

/// Writes the parts of a scalar handle type that differ only in name and kind.
macro_rules! scalar_handle {
    ($(#[$doc:meta])* $name:ident, $(#[$ref_doc:meta])* $reference:ident, $kind:ident) => {
        $(#[$doc])*
        pub struct $name {
            place: $crate::record::handle::HandleSlot,
            text: $crate::record::handle::Text,
        }

        $(#[$ref_doc])*
        #[derive(Clone, Copy, Debug)]
        pub struct $reference<'a> {
            pub(crate) slot: usize,
            pub(crate) handle: std::marker::PhantomData<&'a ()>,
        }

        impl $name {
            /// A handle for a `static`: registered in [`Registry::global`](crate::Registry::global) on its first use.
            ///
            /// A name or definition that the registry refuses is reported by
            /// [`Registry::rejected`](crate::Registry::rejected); call [`Self::register`] early to get the error itself.
            pub const fn new(name: &'static str, help: &'static str) -> Self {
                Self {
                    place: $crate::record::handle::HandleSlot::unbound(),
                    text: $crate::record::handle::Text::new(name, help),
                }
            }

            /// Sets the unit; see [`Unit`](crate::Unit) for the suffix that the name must have.
            ///
            /// Has no effect on a registered handle, whose next use then logs a warning.
            #[track_caller]
            pub const fn unit(mut self, unit: $crate::Unit) -> Self {
                if self.place.accepts($crate::record::ignored::Setter::Unit) {
                    self.text.unit = unit;
                }
                self
            }

            /// Registers a `static` handle now, so that its series is on the page before its first use.
            ///
            /// # Errors
            /// The name is invalid, or registered with another definition.
            pub fn register(&self) -> Result<(), $crate::Error> {
                if !self.text.name.is_empty() {
                    $crate::Registry::global().bind(&self.definition(), &[vec![]])?;
                    self.as_ref();
                }
                Ok(())
            }

            pub(crate) fn from_slot(place: $crate::record::handle::HandleSlot) -> Self {
                Self { place, text: $crate::record::handle::Text::new("", "") }
            }

            fn definition(&self) -> $crate::registry::Definition {
                self.text.definition($crate::registry::Kind::$kind)
            }

            /// The handle's place, for a [`Group`](crate::Group) or to record several times.
            #[inline(always)]
            pub(crate) fn as_ref(&self) -> $reference<'_> {
                let slot = self.place.scalar(&self.text, || (self.definition(), vec![vec![]]));
                $reference { slot, handle: std::marker::PhantomData }
            }
        }

        impl Clone for $name {
            /// The same series; a `static` is registered if it was not.
            fn clone(&self) -> Self {
                self.as_ref();
                Self { place: self.place.duplicate(), text: self.text }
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
