//! `FloatCounter`: a total with a fraction.

use crate::logging::warn_once;
use crate::record::counter::add_slowly;
use crate::record::handle::{RawHandle, single_series};
use crate::record::methods::prelude::*;
use crate::record::target::Change;
use crate::registry::SlotGuard;
use crate::registry::allocation::Place;
use crate::{Buckets, Error, Kind};
use std::sync::atomic::AtomicBool;
use tachometer_kernel::binding::Route;

/// A total that only increases and can have a fraction, such as an amount of money or of CPU time.
///
/// Like a [`Counter`](crate::Counter), it is consistent with the other metrics in a snapshot, and
/// its updates join the thread's open [group](crate::group). Each thread adds up its own part of
/// the total, so floating-point rounding happens separately for each thread.
///
/// ```
/// let registry = tachometer::Registry::new();
/// let spent = registry.metric("spent_euros_total", "Money spent.").float_counter()?;
/// spent.add(0.25);
/// assert_eq!(spent.value(), 0.25);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct FloatCounter {
    /// If the registry has rejected the metric, its route leads to a sink, which counts the updates
    /// as an integer.
    pub(crate) raw: RawHandle,
}

impl FloatCounter {
    /// Creates a handle for use in a `static`; see [`Counter::new`](crate::Counter::new).
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        FloatCounter { raw: RawHandle::unbound(name, help) }
    }

    /// Registers a `static` handle immediately, so that its series is exported before its first
    /// use.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or is already registered with a different
    /// definition.
    #[inline]
    pub fn register(&self) -> Result<(), Error> {
        self.raw.register(Kind::FloatCounter, &Buckets::Auto, single_series)
    }

    /// Returns the route, and registers a `static` if necessary.
    #[inline]
    fn resolve(&self) -> Route {
        self.raw.resolve(Kind::FloatCounter, &Buckets::Auto, single_series)
    }

    #[cold]
    #[inline(never)]
    fn update_slowly(&self, change: impl Change) {
        match self.resolve() {
            route if route.is_sink() => add_slowly(route.slot(), 1),
            route => change.apply_slowly(Place::of(route.slot())),
        }
    }

    #[inline(always)]
    fn target(&self) -> &Self {
        self
    }

    float_counter_methods!([&]);
}

impl Record for &FloatCounter {
    #[inline(always)]
    fn update(self, change: impl Change) {
        if !change.try_apply(Place::of(self.raw.route().scalar())) {
            self.update_slowly(change);
        }
    }
}

impl Target for &FloatCounter {
    #[inline]
    fn with_series<T>(
        self,
        _: IfMissing,
        f: impl FnOnce(Place, Option<&SlotGuard>) -> T,
    ) -> Option<T> {
        self.raw.with_guard(|guard| match guard {
            Some(guard) => Some(f(Place::of(guard.slot() as u32), Some(guard))),
            None => {
                let route = self.resolve();
                (!route.is_sink()).then(|| f(Place::of(route.slot()), None))
            }
        })
    }

    fn unregister(self) {
        self.raw.unregister();
    }
}

impl Clone for FloatCounter {
    /// Returns another handle to the same series. Registers a `static` first if necessary.
    #[inline]
    fn clone(&self) -> Self {
        if !self.raw.route().is_ready() {
            self.resolve();
        }
        FloatCounter { raw: self.raw.duplicate() }
    }
}

#[cold]
pub(crate) fn warn_invalid(value: f64) {
    static WARNED: AtomicBool = AtomicBool::new(false);
    let advice = "use a gauge for a value that can decrease";
    warn_once(&WARNED, format_args!("a float counter ignored {value}; {advice}"));
}
