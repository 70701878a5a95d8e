//! The declaration of a family with run-time labels, which is registered on first use.

use super::element::{Element, FoundSeries};
use super::labels::Labels;
use super::search::Key;
use super::table::SeriesTable;
use crate::logging::{Level, log_message};
use crate::options::{Encoding, Options};
use crate::record::ignored::{IgnoredSetters, Setter};
use crate::record::late::Late;
use crate::registry::Registry;
use crate::registry::dynamic::{DynamicFamily, Purpose};
use crate::time::clock;
use crate::{Definition, Error, Kind, MetricBuilder};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_model::definition::DefinitionExt as _;

/// What the type of a family says about its series.
#[derive(Clone, Copy, Debug)]
pub(super) struct FamilyType {
    kind: Kind,
    is_timing: bool,
    is_whole: bool,
    encodings: &'static [Encoding],
    /// `None` if there can be any number of labels.
    label_count: Option<usize>,
    /// Whether registration [creates all series](DynamicFamily::create_all_members) if it can.
    starts_at_zero: bool,
}

impl FamilyType {
    pub(super) const fn of<M: Element, L: Labels>() -> FamilyType {
        FamilyType {
            kind: M::SERIES_KIND,
            is_timing: M::IS_TIMING,
            is_whole: M::IS_WHOLE,
            encodings: L::ENCODINGS,
            label_count: L::COUNT,
            starts_at_zero: L::STARTS_AT_ZERO,
        }
    }

    /// Returns the kind of the series, and makes the unit in `options` match it.
    fn kind(self, options: &mut Options) -> Kind {
        options.is_whole = self.is_whole;
        if self.is_timing {
            options.set_timing();
        }
        self.kind
    }

    pub(super) fn register(
        self,
        mut metric: MetricBuilder<'_>,
    ) -> Result<Arc<DynamicFamily>, Error> {
        if let Some(count) = self.label_count.filter(|count| *count != metric.keys.len()) {
            let reason = format!("{} has {count} labels, not {}", metric.name, metric.keys.len());
            return Err(Error::InvalidSetting { setting: "keys", reason });
        }
        metric.options.encodings = self.encodings;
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
        let family = metric.register_dynamic(kind)?;
        if self.starts_at_zero {
            family.create_all_members();
        }
        Ok(family)
    }
}

/// The part of a [`FamilyOf`](crate::FamilyOf) that is not generic.
pub(super) struct LazyFamily {
    /// Set when the family is registered.
    family: Late<SeriesTable>,
    /// Holds the family if a setter was called after registration. That setter leaves `family`
    /// empty, so that the next use takes the slow path and logs a warning.
    awaiting_warning: Late<SeriesTable>,
    /// Whether `family` is set. This is a separate flag because a `const fn` cannot read a
    /// `OnceBox`.
    is_bound: AtomicBool,
    ignored: IgnoredSetters,
    pub(super) name: &'static str,
    help: &'static str,
    pub(super) keys: &'static [&'static str],
    family_type: FamilyType,
    pub(super) options: Options,
}

impl LazyFamily {
    pub(super) const fn new(
        family_type: FamilyType,
        name: &'static str,
        help: &'static str,
        keys: &'static [&'static str],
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
            options: Options { encodings: family_type.encodings, ..Options::DEFAULT },
        }
    }

    /// Wraps a family that is already registered.
    #[inline]
    pub(super) fn from_registered(family_type: FamilyType, table: SeriesTable) -> Self {
        let mut lazy = Self::new(family_type, "", "", &[]);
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
            self.register_globally(self.keys)?;
        }
        self.table();
        Ok(())
    }

    /// Returns names for the labels if the declaration has none, and logs that. The compiler cannot
    /// find a missing call of `keys`, and the updates are worth more than the names.
    fn substitute_keys(&self) -> Option<Vec<String>> {
        let count = self.family_type.label_count.filter(|count| *count > self.keys.len())?;
        let names = Vec::from_iter((1..=count).map(|number| format!("label_{number}")));
        let message = format!(
            "the family {:?} does not name its labels, so they are exported as {names:?}; add \
             `.keys(&[…])` to its declaration",
            self.name
        );
        log_message(Level::Error, message);
        Some(names)
    }

    fn register_globally(&self, keys: &[&str]) -> Result<Arc<DynamicFamily>, Error> {
        let mut metric = Registry::global().metric(self.name, self.help).keys(keys);
        metric.options = self.options;
        self.family_type.register(metric)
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
            let kind = match self.family_type.kind(&mut options) {
                Kind::Summary => Kind::FloatHistogram,
                kind => kind,
            };
            let definition = Definition::new(self.name, self.help, kind, options.unit);
            let substitutes = self.substitute_keys();
            let keys = match &substitutes {
                Some(names) => &Vec::from_iter(names.iter().map(String::as_str)),
                None => self.keys,
            };
            let register = || self.register_globally(keys);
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
}
