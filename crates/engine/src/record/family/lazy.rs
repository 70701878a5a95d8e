//! The declaration of a family with run-time labels, which is registered on first use.

use super::Metric;
use crate::options::{Encoding, Options};
use crate::record::handle::RawHandle;
use crate::record::ignored::{IgnoredSetters, Setter};
use crate::registry::Registry;
use crate::registry::dynamic::key::Packed;
use crate::registry::dynamic::{DynamicFamily, Purpose};
use crate::{Definition, Error, Kind};
use once_cell::race::OnceBox;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, mem};
use tachometer_kernel::sync::reentrancy::Busy;

/// The state and logic common to [`Family`](crate::Family) and [`TypedFamily`](crate::TypedFamily).
/// `K` is the array of label names.
pub(super) struct LazyFamily<K> {
    /// Set when the family is registered.
    family: OnceBox<Arc<DynamicFamily>>,
    /// Holds the family if a setter was called after registration. That setter leaves `family`
    /// empty, so that the next use takes the slow path and logs a warning.
    awaiting_warning: OnceBox<Arc<DynamicFamily>>,
    /// Whether `family` is set. This is a separate flag because a `const fn` cannot read a
    /// `OnceBox`.
    is_bound: AtomicBool,
    ignored: IgnoredSetters,
    name: &'static str,
    help: &'static str,
    keys: K,
    kind: Kind,
    pub(super) options: Options,
}

impl<K: AsRef<[&'static str]>> LazyFamily<K> {
    pub(super) const fn new(
        kind: Kind,
        name: &'static str,
        help: &'static str,
        keys: K,
        encodings: &'static [Encoding],
    ) -> Self {
        LazyFamily {
            family: OnceBox::new(),
            awaiting_warning: OnceBox::new(),
            is_bound: AtomicBool::new(false),
            ignored: IgnoredSetters::NONE,
            name,
            help,
            keys,
            kind,
            options: Options { encodings, ..Options::DEFAULT },
        }
    }

    /// Wraps a family that is already registered. `keys` are placeholders.
    pub(super) fn from_registered(family: Arc<DynamicFamily>, keys: K) -> Self {
        let mut lazy = Self::new(family.definition().kind, "", "", keys, &[]);
        lazy.is_bound = AtomicBool::new(true);
        // The cell is still empty, so this cannot fail.
        let _ = lazy.family.set(Box::new(family));
        lazy
    }

    /// Returns whether `setter` can still take effect. If it cannot, records the call, so that the
    /// family's next use logs a warning.
    #[track_caller]
    pub(super) const fn accepts(&mut self, setter: Setter) -> bool {
        if mem::replace(&mut self.is_bound, AtomicBool::new(false)).into_inner() {
            let family = mem::replace(&mut self.family, OnceBox::new());
            // A `const fn` cannot drop the previous value of `awaiting_warning`, so forget it. That
            // value is usually empty. It leaks a reference only if an earlier setter was ignored
            // and the family has been used since.
            mem::forget(mem::replace(&mut self.awaiting_warning, family));
        } else if self.ignored.is_empty() {
            return true;
        }
        self.ignored.add(setter);
        false
    }

    /// Registers a `static` family now, and returns the reason if the registry rejects it.
    pub(super) fn register(&self) -> Result<(), Error> {
        // A family that came from a registry or from `clone` is already registered, and its `name`
        // field is empty.
        if !self.name.is_empty() || self.registered().is_none() {
            let keys = self.keys.as_ref();
            let registry = Registry::global();
            DynamicFamily::register(registry, Vec::new(), &self.definition(), keys, self.options)?;
        }
        self.family();
        Ok(())
    }

    fn definition(&self) -> Definition {
        self.options.definition(Registry::global(), self.kind, self.name, self.help)
    }

    /// Returns the family, and registers it if necessary.
    #[inline(always)]
    pub(super) fn family(&self) -> &Arc<DynamicFamily> {
        match self.family.get() {
            Some(family) => family,
            None => self.bind(),
        }
    }

    /// Returns the family if it is already registered.
    fn registered(&self) -> Option<&Arc<DynamicFamily>> {
        self.family.get().or_else(|| self.awaiting_warning.get())
    }

    /// Returns the family, for an update. Returns `None` if the family is not registered and the
    /// thread is already inside the engine, which happens when a global allocator records during a
    /// registration.
    #[inline(always)]
    pub(super) fn family_for_update(&self) -> Option<&DynamicFamily> {
        self.family.get().or_else(|| self.bind_for_update()).map(|family| &**family)
    }

    /// The slow path of [`Self::family_for_update`].
    #[cold]
    #[inline(never)]
    fn bind_for_update(&self) -> Option<&Arc<DynamicFamily>> {
        Busy::begin().map(|_busy| self.bind()).or_else(|| self.registered())
    }

    /// Registers the family and stores it in `self.family`. If an ignored setter has moved the
    /// family to `awaiting_warning`, logs the warning and reuses that family instead.
    #[cold]
    #[inline(never)]
    fn bind(&self) -> &Arc<DynamicFamily> {
        self.family.get_or_init(|| {
            // Relaxed: only `accepts` reads the flag, and it has exclusive access.
            self.is_bound.store(true, Ordering::Relaxed);
            Box::new(match self.awaiting_warning.get() {
                Some(family) => {
                    self.ignored.warn(family.name());
                    family.clone()
                }
                None => DynamicFamily::register_static(
                    &self.definition(),
                    self.keys.as_ref(),
                    self.options,
                ),
            })
        })
    }

    /// Returns a handle to the series of `values`. If the thread is already inside the engine,
    /// creating a series would deadlock, so this returns a handle to the overflow series instead.
    /// That series is shared by all label values that have no series of their own.
    pub(super) fn handle<M: Metric>(&self, values: &[Packed<'_>], purpose: Purpose) -> M {
        if purpose == Purpose::Handle
            && let Some(guard) = self.family.get().and_then(|family| family.try_acquire(values))
        {
            return M::handle(RawHandle::bound(guard));
        }
        M::handle(match (Busy::begin(), self.registered()) {
            (Some(_busy), _) => {
                let guard = self.family().get_or_overflow(values, None, purpose);
                self.family().export_pending_overflow();
                guard.map_or_else(|| RawHandle::discarding(M::KIND), RawHandle::bound)
            }
            (None, Some(family)) if !family.has_ended() => {
                RawHandle::bound(family.overflow_with_pending_export().clone())
            }
            (None, _) => RawHandle::discarding(M::KIND),
        })
    }

    pub(super) fn debug(&self, name: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(name).field("name", &self.name).field("keys", &self.keys.as_ref()).finish()
    }
}

/// Defines the setters of a family that has a field `inner` of the type [`LazyFamily`].
macro_rules! family_setters {
    () => {
        /// Sets the unit; see [`Unit`](crate::Unit) for the suffix that the name must have.
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn unit(mut self, unit: $crate::Unit) -> Self {
            if self.inner.accepts($crate::record::ignored::Setter::Unit) {
                self.inner.options.unit = unit;
            }
            self
        }

        /// Sets the precision of the family's histograms. Defaults to the [registry's
        /// setting](crate::RegistrySettings).
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn precision(mut self, precision: $crate::Precision) -> Self {
            if self.inner.accepts($crate::record::ignored::Setter::Precision) {
                self.inner.options.precision = Some(precision);
            }
            self
        }

        /// Sets the histogram bucket bounds for export formats that need fixed bounds.
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn buckets(mut self, buckets: $crate::Buckets) -> Self {
            if self.inner.accepts($crate::record::ignored::Setter::Buckets) {
                self.inner.options.buckets = buckets;
            }
            self
        }

        /// Sets the maximum number of series. Defaults to the [registry's
        /// setting](crate::RegistrySettings).
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn limit(mut self, series: usize) -> Self {
            if self.inner.accepts($crate::record::ignored::Setter::Limit) {
                self.inner.options.limit = Some(series);
            }
            self
        }

        /// Removes series that have no handle and have not been updated for the given time.
        ///
        /// An [`UpDownCounter`](crate::UpDownCounter) series expires only when its value is zero,
        /// because any other value means that the series is still in use.
        ///
        /// The value of a [`Gauge`](crate::Gauge) stays valid without updates. A gauge series
        /// therefore expires only after a [handle](Self::handle) to it has been created and
        /// dropped, or after a call to [`forget`](Self::forget).
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn expire_after(mut self, idle: std::time::Duration) -> Self {
            if self.inner.accepts($crate::record::ignored::Setter::ExpireAfter) {
                self.inner.options.expire_after = Some(idle);
            }
            self
        }
    };
}
pub(crate) use family_setters;
