//! Binds a metric to storage: finds or creates its series, and returns their slots, which are their
//! positions in each thread's storage.

use super::allocation::{Allocation, class_of, is_float};
use super::labels::check_and_sort;
use super::registration::Flag;
use super::series_labels::{SeriesLabels, as_strs};
use super::{Registration, Registry, Rejected, SlotGuard};
use crate::limits::{DEFAULT_CUT_TIMEOUT, MAX_REJECTED};
use crate::logging::{Level, log_message};
use crate::{Definition, Kind, Unit};
use std::sync::Arc;
use tachometer_kernel::binding::Route;
use tachometer_kernel::locks::{self, reclaim};
use tachometer_kernel::slots::Class;
use tachometer_model::Error;
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::layout::ValueSource;
use tachometer_model::snapshot::REJECTED_RECORDS;
use tachometer_model::summary::settings_of;

impl Registry {
    /// Registers one series for each label set in `combinations`, in neighbouring slots, or finds
    /// the series if they are already registered. Each series also gets the labels of the scope.
    pub(crate) fn bind(
        &self,
        definition: &Definition,
        combinations: &[Vec<(String, String)>],
    ) -> Result<SlotGuard, Error> {
        retry_after_reclaim(|| self.try_bind(definition, combinations))
            .or_else(|error| self.give_way(definition, error)?.bind(definition, combinations))
    }

    fn try_bind(
        &self,
        definition: &Definition,
        combinations: &[Vec<(String, String)>],
    ) -> Result<SlotGuard, Error> {
        definition.check()?;
        let label_sets = combinations
            .iter()
            .map(|labels| self.checked_own_labels(labels.iter().map(as_strs), definition))
            .collect::<Result<Vec<_>, _>>()?;
        if label_sets.is_empty() {
            let reason = "it has no series: its label enum has no values".to_owned();
            return Err(Error::InvalidName { name: definition.name.clone(), reason });
        }
        check_distinct(definition, &label_sets)?;

        let mut slots = locks::setup();
        let mut tables = self.inner.lock();
        let labels: Vec<_> =
            label_sets.iter().map(|set| tables.interner.intern_pairs(set)).collect();
        // The application's metrics take precedence, so evict any conflicting series that were
        // imported from another library or process.
        tables.claim_names(definition, self.gives_way)?;
        for own_labels in &labels {
            tables.evict(&definition.name, SeriesLabels::new(&self.scope, own_labels));
        }
        if let Some(existing) = tables.find(definition, &self.scope, &labels)? {
            let scope = self.contents(&mut tables.scopes).scope.clone();
            for registration in existing.owners() {
                tables.scopes.join(registration, &scope, self.owner.as_ref());
            }
            return Ok(existing);
        }

        let allocation = Allocation::new(&mut slots, definition, labels.len())?;
        // Create the family only now, so that a failed allocation does not claim the name.
        let definition = tables.define(definition, self.gives_way);
        let contents = self.contents(&mut tables.scopes);
        let guard = SlotGuard::owning(definition, allocation, &contents.scope, &labels);
        contents.add(guard.registration());
        contents.owners.claim(self.owner.as_ref(), guard.registration());
        let metric = tables.families.get_mut(&guard.definition().name).expect("made above");
        metric.add_origin(None);
        metric.pass_refusals_to(guard.registration(), None);
        tables.insert(guard.registration());
        Ok(guard)
    }

    /// Validates the labels that a series has in addition to those of this scope, and returns them
    /// as [`checked_labels`](super::checked_labels) does.
    ///
    /// The state label of a state set stays even if it is empty, because OpenMetrics requires it.
    pub(super) fn checked_own_labels<'a>(
        &self,
        own_labels: impl Iterator<Item = (&'a str, &'a str)>,
        definition: &Definition,
    ) -> Result<Vec<(&'a str, &'a str)>, Error> {
        let mut own_labels: Vec<_> = own_labels.collect();
        if settings_of(definition).is_some() {
            // A summary adds the label `quantile`, and has no `le`.
            own_labels.push(("quantile", ""));
            check_and_sort(&self.scope, &mut own_labels, Kind::Summary)?;
        } else {
            check_and_sort(&self.scope, &mut own_labels, definition.kind)?;
        }
        own_labels.retain(|(name, value)| {
            !value.is_empty() || definition.kind == Kind::StateSet && *name == definition.name
        });
        Ok(own_labels)
    }

    /// Registers a series whose value comes from `source` instead of a slot. Registering the same
    /// series again succeeds only for an info metric or a statistic of the process.
    pub(crate) fn bind_without_slot(
        &self,
        definition: &Definition,
        own_labels: Vec<(String, String)>,
        source: ValueSource,
    ) -> Result<(), Error> {
        self.try_bind_without_slot(definition, own_labels, source)
            .or_else(|error| self.give_way(definition, error).map(drop))
    }

    fn try_bind_without_slot(
        &self,
        definition: &Definition,
        own_labels: Vec<(String, String)>,
        source: ValueSource,
    ) -> Result<(), Error> {
        definition.check()?;
        let own_labels = self.checked_own_labels(own_labels.iter().map(as_strs), definition)?;

        let _setup = locks::setup();
        let mut tables = self.inner.lock();
        let own_labels = tables.interner.intern_pairs(&own_labels);
        let labels = SeriesLabels::new(&self.scope, &own_labels);
        tables.claim_names(definition, self.gives_way)?;
        tables.evict(&definition.name, labels);
        let definition = tables.define(definition, self.gives_way);
        if let Some(series) = tables.families[&definition.name].live_series(labels) {
            let existing = series.registration.clone();
            match (&source, series.source()) {
                (ValueSource::Callback(_), _) if tables.put_on_standby(&existing, self) => {}
                (ValueSource::Callback(_), _) => {
                    return Err(Error::InvalidSetting {
                        setting: "gauge_from",
                        reason: format!(
                            "{:?} already has a series with the labels {:?}; unregister its scope, or \
                         call `unregister_series`, before you give it a callback",
                            definition.name,
                            labels.to_labels()
                        ),
                    });
                }
                (_, ValueSource::Process(_) | ValueSource::One) => {
                    let scope = self.contents(&mut tables.scopes).scope.clone();
                    tables.scopes.join(&existing, &scope, self.owner.as_ref());
                    return Ok(());
                }
                _ => {
                    return Err(Error::Conflict {
                        existing: format!("{definition}, registered by the application"),
                        refused: definition.to_string(),
                    });
                }
            }
        }

        let contents = self.contents(&mut tables.scopes);
        let registration = Registration::without_slot(
            definition,
            source,
            Some(contents.scope.clone()),
            own_labels,
        );
        contents.add(&registration);
        contents.owners.claim(self.owner.as_ref(), &registration);
        tables.insert(&registration);
        Ok(())
    }

    /// Binds a `static` handle, which cannot report an error. A rejected handle still gets slots.
    /// The number of updates to those slots is exported in [`REJECTED_RECORDS`], and
    /// [`Registry::rejected`] lists the reason.
    #[cold]
    pub(crate) fn bind_static(
        &self,
        definition: &Definition,
        combinations: &[Vec<(String, String)>],
    ) -> Route {
        match self.bind(definition, combinations) {
            Ok(guard) => {
                // If another thread has just unregistered the series, register them again.
                if !self.pin(&guard) {
                    return self.bind_static(definition, combinations);
                }
                // A `static` cannot store the `SlotGuard`, so leak it to keep the series in use.
                // Otherwise a family or an adapter that shares the series could expire it as idle.
                std::mem::ManuallyDrop::new(guard).route()
            }
            Err(error) => {
                let route = self.reject(definition, combinations.len().max(1), error).route();
                // The slot counts updates, so the fast path must not add floats to it.
                if is_float(definition.kind) { route.into_sink() } else { route }
            }
        }
    }

    /// Keeps the series of `guard` from being unregistered. Returns `false` if they were
    /// unregistered in the meantime.
    pub(crate) fn pin(&self, guard: &SlotGuard) -> bool {
        let _setup = locks::setup();
        let _tables = self.inner.lock();
        for registration in guard.owners() {
            registration.set(Flag::Pinned);
        }
        guard.owners().all(|registration| !registration.has(Flag::Ended))
    }

    /// Logs the rejection, and returns slots for the `len` series of a rejected `static` handle.
    #[cold]
    pub(crate) fn reject(&self, definition: &Definition, len: usize, error: Error) -> SlotGuard {
        let message = format!(
            "the metric {:?} is refused: {error} (its updates are counted in {REJECTED_RECORDS})",
            definition.name
        );
        let (guard, is_new) = self.bind_rejected(definition, len, error);
        if is_new {
            log_message(Level::Error, message);
        }
        guard
    }

    /// Returns the slots of a rejected handle, and whether this is its first rejection.
    fn bind_rejected(
        &self,
        definition: &Definition,
        len: usize,
        error: Error,
    ) -> (SlotGuard, bool) {
        let mut slots = locks::setup();
        let mut tables = self.inner.lock();
        let class = class_of(definition);
        let is_same = |entry: &&Rejected| {
            (&entry.name, entry.kind) == (&definition.name, definition.kind)
                && entry.slots.range().is_some_and(|range| range.class == class && range.len == len)
        };
        if let Some(existing) = tables.rejected.iter().find(is_same) {
            return (existing.slots.clone(), false);
        }

        let has_capacity = tables.rejected.len() < MAX_REJECTED;
        let range = if has_capacity { slots.allocate(class, len).ok() } else { None };
        // Only the number of updates is exported, so the unit does not matter. Use nanoseconds,
        // because a histogram in some other units needs a second slot for durations.
        let counting_definition =
            Arc::new(Definition { unit: Unit::Nanoseconds, ..definition.clone() });
        let guard = match range {
            Some(range) => SlotGuard::unlabelled(counting_definition, range),
            None => SlotGuard::sink(counting_definition),
        };

        // Handles that got no slots share a sink slot: one for histograms, and one for all other
        // kinds. The updates of a sink are exported under the name of its first handle, so only
        // that handle is added to the list.
        let shares_sink = |entry: &Rejected| {
            entry.slots.range().is_none()
                && (entry.kind == Kind::Histogram) == (class != Class::Scalar)
        };
        let is_new = range.is_some() || !tables.rejected.iter().any(shares_sink);
        if is_new {
            let name = definition.name.clone();
            tables.rejected.push(Rejected {
                name,
                error,
                slots: guard.clone(),
                kind: definition.kind,
            });
            // Make the next snapshot rebuild its list of series, so that it includes the new entry.
            tables.edits.discard();
        }
        (guard, is_new)
    }
}

/// Calls `register`. If that fails because of a limit, reclaims unused slots and retries once.
pub(super) fn retry_after_reclaim<T>(register: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    match register() {
        Err(Error::TooMany { .. }) if reclaim(DEFAULT_CUT_TIMEOUT) => register(),
        result => result,
    }
}

/// Checks that no two combinations of labels are equal, because two series would then be exported
/// under the same labels.
fn check_distinct(definition: &Definition, labels: &[Vec<(&str, &str)>]) -> Result<(), Error> {
    let mut sorted: Vec<_> = labels.iter().collect();
    sorted.sort();
    let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) else { return Ok(()) };
    let reason = format!(
        "two of its series have the labels {:?}; give each variant of a label enum a distinct value",
        pair[0]
    );
    Err(Error::InvalidName { name: definition.name.clone(), reason })
}
