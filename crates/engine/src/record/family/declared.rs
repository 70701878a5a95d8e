//! The declaration of a family with run-time labels, which is registered on first use.

use super::Metric;
use crate::options::{Encoding, Options};
use crate::record::handle::HandleSlot;
use crate::record::ignored::{IgnoredSetters, Setter};
use crate::registry::Registry;
use crate::registry::members::key::Packed;
use crate::registry::members::{Members, Purpose};
use crate::{Definition, Error, Kind};
use once_cell::race::OnceBox;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, mem};
use tachometer_kernel::sync::held::Busy;

/// The state and logic common to [`Family`](crate::Family) and [`TypedFamily`](crate::TypedFamily).
/// `K` is the array of label names.
pub(super) struct Declared<K> {
    /// The table of the family's series. It is set when the family is registered.
    members: OnceBox<Arc<Members>>,
    /// A setter that is called after registration moves `members` here, so that the next use takes
    /// the slow path and logs a warning.
    parked: OnceBox<Arc<Members>>,
    /// Whether `members` is set. This is a separate flag because a `const fn` cannot read a
    /// `OnceBox`.
    is_bound: AtomicBool,
    ignored: IgnoredSetters,
    name: &'static str,
    help: &'static str,
    keys: K,
    kind: Kind,
    pub(super) options: Options,
}

impl<K: AsRef<[&'static str]>> Declared<K> {
    pub(super) const fn new(
        kind: Kind,
        name: &'static str,
        help: &'static str,
        keys: K,
        encodings: &'static [Encoding],
    ) -> Self {
        Declared {
            members: OnceBox::new(),
            parked: OnceBox::new(),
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
    pub(super) fn from_members(members: Arc<Members>, keys: K) -> Self {
        let mut family = Self::new(members.definition().kind, "", "", keys, &[]);
        family.is_bound = AtomicBool::new(true);
        // `members` is still empty, so this cannot fail.
        let _ = family.members.set(Box::new(members));
        family
    }

    /// Returns whether `setter` can still take effect. If it cannot, records the call, so that the
    /// family's next use logs a warning.
    #[track_caller]
    pub(super) const fn accepts(&mut self, setter: Setter) -> bool {
        if mem::replace(&mut self.is_bound, AtomicBool::new(false)).into_inner() {
            let members = mem::replace(&mut self.members, OnceBox::new());
            // A `const fn` cannot drop the previous value of `parked`, so forget it. That value is
            // empty unless an earlier setter was ignored and its warning was logged, so leaks are
            // rare.
            mem::forget(mem::replace(&mut self.parked, members));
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
            let (registry, definition) = (Registry::global(), self.definition());
            Members::register(registry, Vec::new(), &definition, self.keys.as_ref(), self.options)?;
        }
        self.members();
        Ok(())
    }

    fn definition(&self) -> Definition {
        self.options.definition(Registry::global(), self.kind, self.name, self.help)
    }

    /// Returns the table of the family's series, and registers the family if necessary.
    #[inline(always)]
    pub(super) fn members(&self) -> &Arc<Members> {
        match self.members.get() {
            Some(members) => members,
            None => self.bind(),
        }
    }

    /// Returns the table of the family's series if the family is already registered.
    fn registered(&self) -> Option<&Arc<Members>> {
        self.members.get().or_else(|| self.parked.get())
    }

    /// Returns the table of the family's series, for an update. Returns `None` if the family is not
    /// registered and the thread is already inside the engine, which happens when a global
    /// allocator records during a registration.
    #[inline(always)]
    pub(super) fn members_for_record(&self) -> Option<&Members> {
        self.members.get().or_else(|| self.bind_for_record()).map(|members| &**members)
    }

    /// The slow path of [`Self::members_for_record`].
    #[cold]
    #[inline(never)]
    fn bind_for_record(&self) -> Option<&Arc<Members>> {
        Busy::begin().map(|_busy| self.bind()).or_else(|| self.registered())
    }

    /// Sets `members` by registering the family. If an ignored setter has moved the table to
    /// `parked`, logs the warning and restores `members` from `parked` instead.
    #[cold]
    #[inline(never)]
    fn bind(&self) -> &Arc<Members> {
        self.members.get_or_init(|| {
            // Relaxed: only `accepts` reads the flag, and it has exclusive access.
            self.is_bound.store(true, Ordering::Relaxed);
            Box::new(match self.parked.get() {
                Some(members) => {
                    self.ignored.warn(members.name());
                    members.clone()
                }
                None => {
                    Members::register_static(&self.definition(), self.keys.as_ref(), self.options)
                }
            })
        })
    }

    /// Returns a handle to the series of `values`. If the thread is already inside the engine,
    /// creating a series would deadlock, so this returns a handle to the overflow series instead.
    /// That series is shared by all label values that have no series of their own.
    pub(super) fn handle<M: Metric>(&self, values: &[Packed<'_>], purpose: Purpose) -> M {
        M::handle(match (Busy::begin(), self.registered()) {
            (Some(_busy), _) => {
                let held = self.members().join_or_overflow(values, purpose);
                self.members().export_pending_overflow();
                held.map_or_else(|| HandleSlot::discarding(M::KIND), HandleSlot::bound)
            }
            (None, Some(members)) if !members.has_ended() => {
                HandleSlot::bound(members.overflow_with_pending_export().clone())
            }
            (None, _) => HandleSlot::discarding(M::KIND),
        })
    }

    pub(super) fn debug(&self, name: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(name).field("name", &self.name).field("keys", &self.keys.as_ref()).finish()
    }
}

/// Defines the setters of a family that has a field `declared` of the type [`Declared`].
macro_rules! family_setters {
    () => {
        /// Sets the unit; see [`Unit`](crate::Unit) for the suffix that the name must have.
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn unit(mut self, unit: $crate::Unit) -> Self {
            if self.declared.accepts($crate::record::ignored::Setter::Unit) {
                self.declared.options.unit = unit;
            }
            self
        }

        /// Sets the precision of the family's histograms. Defaults to the [registry's
        /// setting](crate::RegistrySettings).
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn precision(mut self, precision: $crate::Precision) -> Self {
            if self.declared.accepts($crate::record::ignored::Setter::Precision) {
                self.declared.options.precision = Some(precision);
            }
            self
        }

        /// Sets the histogram bucket bounds for export formats that need fixed bounds.
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn buckets(mut self, buckets: $crate::Buckets) -> Self {
            if self.declared.accepts($crate::record::ignored::Setter::Buckets) {
                self.declared.options.buckets = buckets;
            }
            self
        }

        /// Sets the maximum number of series. Defaults to the [registry's
        /// setting](crate::RegistrySettings).
        ///
        /// Has no effect on a registered family, whose next use then logs a warning.
        #[track_caller]
        pub const fn limit(mut self, series: usize) -> Self {
            if self.declared.accepts($crate::record::ignored::Setter::Limit) {
                self.declared.options.limit = Some(series);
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
            if self.declared.accepts($crate::record::ignored::Setter::ExpireAfter) {
                self.declared.options.expire_after = Some(idle);
            }
            self
        }
    };
}
pub(crate) use family_setters;
