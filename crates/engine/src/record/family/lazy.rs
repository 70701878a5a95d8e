//! The declaration of a family with run-time labels, which is registered on first use.

use super::element::{Element, FoundSeries};
use super::search::Key;
use super::table::SeriesTable;
use crate::options::{Encoding, Options};
use crate::record::ignored::{IgnoredSetters, Setter};
use crate::record::late::Late;
use crate::record::timing::timing_kind;
use crate::registry::Registry;
use crate::registry::dynamic::{DynamicFamily, Purpose};
use crate::time::clock;
use crate::{Definition, Error, Kind, MetricBuilder};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, mem};
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_model::definition::DefinitionExt as _;

/// What the type of a family says about its series.
#[derive(Clone, Copy, Debug)]
pub(super) struct FamilyType {
    kind: Kind,
    is_timing: bool,
    /// Whether registration [creates all series](DynamicFamily::create_all_members) if it can.
    starts_at_zero: bool,
}

impl FamilyType {
    pub(super) const fn of<M: Element>() -> FamilyType {
        FamilyType { kind: M::SERIES_KIND, is_timing: M::IS_TIMING, starts_at_zero: false }
    }

    pub(super) const fn starting_at_zero(self, starts_at_zero: bool) -> FamilyType {
        FamilyType { starts_at_zero, ..self }
    }

    /// Returns the kind of the series, and makes the unit in `options` match it.
    fn kind(self, options: &mut Options) -> Kind {
        if self.is_timing { timing_kind(options) } else { self.kind }
    }

    /// Registers `metric`, which must have `label_count` labels.
    pub(super) fn register(
        self,
        mut metric: MetricBuilder<'_>,
        label_count: usize,
    ) -> Result<Arc<DynamicFamily>, Error> {
        let kind = self.kind(&mut metric.options);
        match kind {
            Kind::FloatCounter => metric = metric.check_float_settings(&[])?,
            Kind::FloatHistogram => {
                let bounds = metric.take_bounds();
                metric = metric.with_bounds(bounds)?;
            }
            // Calibrate the clock now, so that the first timer is not delayed.
            Kind::Histogram => clock::calibrate(),
            _ => {}
        }
        let family = metric.register_dynamic(kind, label_count)?;
        if self.starts_at_zero {
            family.create_all_members();
        }
        Ok(family)
    }
}

/// The state and logic common to all families with run-time labels. `K` is the list of label names.
pub(super) struct LazyFamily<K> {
    /// Set when the family is registered.
    family: Late<SeriesTable>,
    /// Holds the family if a setter was called after registration. That setter leaves `family`
    /// empty, so that the next use takes the slow path and logs a warning.
    awaiting_warning: Late<SeriesTable>,
    /// Whether `family` is set. This is a separate flag because a `const fn` cannot read a
    /// `OnceBox`.
    is_bound: AtomicBool,
    ignored: IgnoredSetters,
    name: &'static str,
    help: &'static str,
    pub(super) keys: K,
    family_type: FamilyType,
    pub(super) options: Options,
}

impl<K: AsRef<[&'static str]>> LazyFamily<K> {
    pub(super) const fn new(
        family_type: FamilyType,
        name: &'static str,
        help: &'static str,
        keys: K,
        encodings: &'static [Encoding],
    ) -> Self {
        LazyFamily {
            family: Late::declared(()),
            awaiting_warning: Late::declared(()),
            is_bound: AtomicBool::new(false),
            ignored: IgnoredSetters::NONE,
            name,
            help,
            keys,
            family_type,
            options: Options { encodings, ..Options::DEFAULT },
        }
    }

    /// Wraps a family that is already registered. `keys` are placeholders.
    #[inline]
    pub(super) fn from_registered<M: Element>(table: SeriesTable, keys: K) -> Self {
        let mut lazy = Self::new(FamilyType::of::<M>(), "", "", keys, &[]);
        lazy.is_bound = AtomicBool::new(true);
        lazy.family = Late::Given(table);
        lazy
    }

    /// Returns whether `setter` can still take effect. If it cannot, records the call, so that the
    /// family's next use logs a warning.
    #[track_caller]
    pub(super) const fn accepts(&mut self, setter: Setter) -> bool {
        if mem::replace(&mut self.is_bound, AtomicBool::new(false)).into_inner() {
            let family = mem::replace(&mut self.family, Late::declared(()));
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
            self.register_globally()?;
        }
        self.table();
        Ok(())
    }

    fn register_globally(&self) -> Result<Arc<DynamicFamily>, Error> {
        let keys = self.keys.as_ref();
        let mut metric = Registry::global().metric(self.name, self.help);
        metric.keys = keys.iter().map(|key| (*key).to_owned()).collect();
        metric.options = self.options;
        // A family of strings has no encodings.
        let label_count = if self.options.encodings.is_empty() {
            keys.len()
        } else {
            self.options.encodings.len()
        };
        self.family_type.register(metric, label_count)
    }

    /// Returns the family, and registers it if necessary.
    #[inline(always)]
    pub(super) fn table(&self) -> &SeriesTable {
        match self.family.get() {
            Some(table) => table,
            None => self.bind(),
        }
    }

    /// Returns the family if it is already registered.
    fn registered(&self) -> Option<&SeriesTable> {
        self.family.get().or_else(|| self.awaiting_warning.get())
    }

    /// Returns the family, for an update. Returns `None` if the family is not registered and the
    /// thread is already inside the engine, which happens when a global allocator records during a
    /// registration.
    #[inline(always)]
    pub(super) fn table_for_update(&self) -> Option<&SeriesTable> {
        self.family.get().or_else(|| self.bind_for_update())
    }

    /// The slow path of [`Self::table_for_update`].
    #[cold]
    #[inline(never)]
    fn bind_for_update(&self) -> Option<&SeriesTable> {
        Busy::begin().map(|_busy| self.bind()).or_else(|| self.registered())
    }

    /// Registers the family and stores it in `self.family`. If an ignored setter has moved the
    /// family to `awaiting_warning`, logs the warning and reuses that family instead.
    #[cold]
    #[inline(never)]
    fn bind(&self) -> &SeriesTable {
        self.family.get_or_init(|()| {
            // Relaxed: only `accepts` reads the flag, and it has exclusive access.
            self.is_bound.store(true, Ordering::Relaxed);
            if let Some(table) = self.awaiting_warning.get() {
                self.ignored.warn(table.family.name());
                return table.clone();
            }
            let mut options = self.options;
            let kind = self.family_type.kind(&mut options);
            let definition = Definition::new(self.name, self.help, kind, options.unit);
            let (keys, register) = (self.keys.as_ref(), || self.register_globally());
            SeriesTable::new(DynamicFamily::register_static(&definition, keys, options, &register))
        })
    }

    /// Returns a handle to the series of `key`.
    #[inline]
    pub(super) fn handle<M: Element>(&self, key: impl Key, purpose: Purpose) -> M {
        M::from_series(match self.table_for_update() {
            Some(table) => key.with_format(|_, values, format| table.find(values, format, purpose)),
            None => FoundSeries::NONE,
        })
    }

    pub(super) fn remove(&self, key: impl Key) -> bool {
        let family = &self.table().family;
        key.with_format(|_, values, format| family.remove_formatted(values, format))
    }

    pub(super) fn name(&self) -> &str {
        self.registered().map_or(self.name, |table| table.family.name())
    }

    pub(super) fn debug(&self, name: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(name).field("name", &self.name).field("keys", &self.keys.as_ref()).finish()
    }
}

/// Defines the methods of a family that has a field `inner` of the type [`LazyFamily`]. They take
/// label values of the type `$values`, which the function `$key` turns into a [`Key`].
macro_rules! family_methods {
    ($values:ty, $key:expr) => {
        /// Returns an owned handle to the series with the label values `values`, which saves the
        /// lookup. The series does not expire while a handle exists.
        ///
        /// This takes no lock if the series exists, unless it is a gauge or holds floats. But all
        /// threads share a series' count of handles, so keep the handle, or use [`at`](Self::at).
        pub fn handle(&self, values: $values) -> M {
            self.inner.handle($key(values), $crate::registry::dynamic::Purpose::Handle)
        }

        /// Returns a handle that owns the series with the label values `values`.
        ///
        /// The series is removed when its last handle is dropped, regardless of
        /// [`expire_after`](Self::expire_after). Store the handle with the thing that it describes,
        /// such as a peer.
        ///
        /// The last update appears in at least one complete snapshot. Two snapshots later, the
        /// series is removed and push targets are notified that it has ended. If a new handle is
        /// created before the removal, the series continues from its previous value. After the
        /// removal, it starts from zero. Updates through [`at`](Self::at) also keep the series
        /// alive, but only until the first snapshot without a new update.
        pub fn member(&self, values: $values) -> M {
            self.inner.handle($key(values), $crate::registry::dynamic::Purpose::OwningHandle)
        }

        /// Removes all series whose label `label` is exported as `value`, for example after a peer
        /// has left.
        ///
        /// A series that has handles is removed once they are dropped. A counter or histogram that
        /// is still being updated is removed after the first snapshot without a new update. A gauge
        /// is not removed if it is set through [`at`](Self::at) after this call.
        ///
        /// Using a removed series again restores it, as described for [`member`](Self::member).
        /// This method does nothing if the family has no label named `label`.
        ///
        /// If label values come and go, prefer [`expire_after`](Self::expire_after), which removes
        /// idle series automatically.
        pub fn forget(&self, label: &str, value: &str) {
            self.inner.table().family.forget(label, value);
        }

        /// Removes the series with the label values `values`, even if it has handles. Returns
        /// `false` if there is no such series.
        ///
        /// The series ends as described for [`Registry::unregister`](crate::Registry::unregister):
        /// its final value appears in one more snapshot, and later updates through its handles are
        /// not exported. The series immediately stops counting towards the family's limit, and
        /// using the same values again starts a new series from zero.
        ///
        /// An update through the family, such as `at(..).add(..)`, is not lost to a concurrent
        /// removal.
        ///
        /// If label values come and go, prefer [`expire_after`](Self::expire_after), which removes
        /// idle series automatically.
        #[doc(alias = "remove_label_values")]
        pub fn remove(&self, values: $values) -> bool {
            self.inner.remove($key(values))
        }

        /// [Removes](Self::remove) every series except the overflow series. The family stays
        /// registered.
        ///
        /// Prefer [`expire_after`](Self::expire_after) to remove idle series, or [unregister the
        /// scope](crate::Registry::unregister) of a component that goes away.
        pub fn clear(&self) {
            self.inner.table().family.clear();
        }

        /// Unregisters the family and all of its series, as described for
        /// [`Registry::unregister`](crate::Registry::unregister). Later updates through this value
        /// or its clones are discarded.
        ///
        /// A `static` family stays registered, and is only [cleared](Self::clear).
        pub fn unregister(&self) {
            self.inner.table().family.unregister();
        }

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

        /// Sets the bucket bounds of the family's histograms.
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
        /// therefore expires only if it was changed through [handles](Self::handle) alone and they
        /// have been dropped, or after a call to [`forget`](Self::forget). One for which a lookup
        /// has made a [guard](crate::GaugeGuard) also expires when its value is zero.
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
pub(crate) use family_methods;
