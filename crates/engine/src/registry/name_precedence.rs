//! Metrics that give way to the application's metrics of the same name.
//!
//! A program may have its own metric with the name of one that a probe or collector registers. The
//! built-in metric is therefore registered through [`giving_way`]. Whichever of the two is
//! registered first, the application's is exported, and the handles of the other record nowhere.
//!
//! A global struct that is not used yet is exported as *placeholders*: series at zero, to which no
//! handle exists. A placeholder takes only a free name, and gives way to every other metric. The
//! first use of its own struct adopts it, so that the series continue.

use super::external::Cause;
use super::registration::Flag;
use super::unregister::RemovedItems;
use super::{MetricFamily, Registry, Tables};
use crate::external::is_process_metric;
use crate::logging::{Level, log_message};
use crate::{Definition, Error, Kind};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::durations::warn_about_fractional_bounds;
use tachometer_model::layout::Labels;
use tachometer_support::map::Map;

/// Returns a view of `registry` whose metrics give way to the application's. Such a metric is left
/// out, with one warning in the log, if the application uses its name before or afterwards, or if it
/// has a label of the registry's scope. Its handles then still work, but record nothing.
///
/// If the application registers the identical metric, the two share it as usual.
pub fn giving_way(registry: &Registry) -> Registry {
    registry.with_precedence(GivesWay::ToApplication)
}

/// Which other metrics those of a view give way to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum GivesWay {
    /// They are the application's.
    #[default]
    Never,
    /// They are the application's, and belong to the global struct at this address.
    #[cfg(feature = "derive")]
    NeverAsGlobal(usize),
    /// They are built in.
    ToApplication,
    /// They are placeholders, which the global struct at this address may adopt.
    ToAll(Option<usize>),
}

impl GivesWay {
    fn is_placeholder(self) -> bool {
        matches!(self, GivesWay::ToAll(_))
    }

    /// Whether the metrics belong to a global struct, and so are [early](super::early_metrics).
    pub(super) fn is_global(self) -> bool {
        !matches!(self, GivesWay::Never | GivesWay::ToApplication)
    }
}

/// The metrics of a registry that give way.
#[derive(Debug, Default)]
pub(super) struct GivingWay {
    /// The definitions by each name that they use. An entry counts only while its family has that
    /// very allocation, because another family may take the name of one that was unregistered.
    metrics: Map<String, (Arc<Definition>, GivesWay)>,
    /// The names of the metrics that were left out.
    left_out: BTreeSet<String>,
}

fn names_of(definition: &Definition) -> impl Iterator<Item = String> {
    definition.sample_names().chain([definition.name.clone()])
}

impl GivingWay {
    /// Keeps the existing placeholders from being adopted, because their settings are outdated.
    pub(super) fn disown_placeholders(&mut self) {
        for (_, gives_way) in self.metrics.values_mut() {
            if let GivesWay::ToAll(owner) = gives_way {
                *owner = None;
            }
        }
    }

    fn leave_out(&mut self, name: &str, reason: impl Display) {
        if self.left_out.insert(name.to_owned()) {
            let message = format!(
                "the built-in metric {name:?} is not exported, so its panels and alerts do not work: \
                 {reason}; to get it, rename the application's metric or label"
            );
            log_message(Level::Warn, message);
        }
    }
}

impl Registry {
    pub(crate) fn with_precedence(&self, gives_way: GivesWay) -> Registry {
        Registry { gives_way, ..self.clone() }
    }

    /// Handles the `error` of registering `definition`. If the metric gives way, returns a registry
    /// that nothing exports, to register it in instead.
    pub(super) fn give_way(&self, definition: &Definition, error: Error) -> Result<Self, Error> {
        if self.gives_way != GivesWay::ToApplication || matches!(error, Error::TooMany { .. }) {
            return Err(error);
        }
        self.inner.with_tables(|tables| tables.giving_way.leave_out(&definition.name, error));
        Ok(Registry::new())
    }
}

impl Tables {
    /// Frees the names of `definition` from the metrics that have a lower precedence, and checks
    /// that no other metric has them.
    pub(super) fn claim_names(
        &mut self,
        definition: &Definition,
        gives_way: GivesWay,
    ) -> Result<(), Error> {
        match gives_way {
            GivesWay::Never => self.displace_for(definition),
            #[cfg(feature = "derive")]
            GivesWay::NeverAsGlobal(owner) => {
                self.displace_placeholders(definition, Some(owner));
                self.displace_for(definition);
            }
            GivesWay::ToApplication => {
                self.displace_placeholders(definition, None);
                if self.is_imported_from_application(&definition.name) {
                    self.check_identical(definition)?;
                }
                self.evict_conflicting(definition);
                return self.check_identical(definition);
            }
            GivesWay::ToAll(_) => {
                if let Some(other) = self.families.get(&definition.name) {
                    let existing = other.definition.to_string();
                    return Err(Error::Conflict { existing, refused: definition.to_string() });
                }
                return self.check_conflicts(definition);
            }
        }
        self.evict_conflicting(definition);
        self.check_conflicts(definition)
    }

    /// Like [`Tables::check_conflicts`], but the help text must match too. An application's metric
    /// with its own text is a second measurement of the same thing, so sharing would count twice.
    pub(super) fn check_identical(&self, definition: &Definition) -> Result<(), Error> {
        match self.families.get(&definition.name) {
            Some(other) if *other.definition != *definition => {
                let existing = other.definition.to_string();
                Err(Error::Conflict { existing, refused: definition.to_string() })
            }
            _ => self.check_conflicts(definition),
        }
    }

    /// Whether the metric `name` has standalone series, or has displaced a metric before. Other
    /// imported series can be evicted, because their table offers them again.
    fn is_imported_from_application(&self, name: &str) -> bool {
        let Some(family) = self.families.get(name).filter(|family| family.is_imported) else {
            return false;
        };
        self.giving_way.left_out.contains(name)
            || family.all_series().any(|series| series.registration.borrowed().is_some())
    }

    /// Returns the shared definition of a metric that has [claimed](Tables::claim_names) its names.
    /// Creates its family if necessary.
    pub(super) fn define(
        &mut self,
        definition: &Definition,
        gives_way: GivesWay,
    ) -> Arc<Definition> {
        if definition.kind == Kind::Histogram && !self.families.contains_key(&definition.name) {
            warn_about_fractional_bounds(definition);
        }
        let is_displaceable = matches!(gives_way, GivesWay::ToApplication | GivesWay::ToAll(_))
            && self.families.get(&definition.name).is_none_or(|other| other.is_imported);
        let shared = self.family_unchecked(definition).definition.clone();
        if is_displaceable {
            for name in names_of(definition) {
                self.giving_way.metrics.insert(name, (shared.clone(), gives_way));
            }
        }
        shared
    }

    /// Returns a family that gives way, and uses one of the names of `definition`.
    pub(super) fn family_giving_way(&self, definition: &Definition) -> Option<&MetricFamily> {
        self.find_giving_way(definition, |_| true).map(|(family, _)| family)
    }

    pub(super) fn is_placeholder(&self, family: &MetricFamily) -> bool {
        self.giving_way.metrics.get(&family.definition.name).is_some_and(|(other, gives_way)| {
            Arc::ptr_eq(&family.definition, other) && gives_way.is_placeholder()
        })
    }

    fn find_giving_way(
        &self,
        definition: &Definition,
        is_wanted: fn(GivesWay) -> bool,
    ) -> Option<(&MetricFamily, GivesWay)> {
        if self.giving_way.metrics.is_empty() {
            return None;
        }
        names_of(definition).find_map(|name| {
            let (other, gives_way) = self.giving_way.metrics.get(&name)?;
            let family = self.families.get(&other.name)?;
            let is_match = Arc::ptr_eq(&family.definition, other) && is_wanted(*gives_way);
            is_match.then_some((family, *gives_way))
        })
    }

    /// Makes way for the application's metric `definition`.
    pub(super) fn displace_for(&mut self, definition: &Definition) {
        self.displace_placeholders(definition, None);
        while let Some(family) = self.family_giving_way(definition) {
            let other = family.definition.clone();
            self.giving_way.metrics.retain(|_, (metric, _)| metric.name != other.name);
            // An identical metric stays, and is the application's from now on.
            if *other != *definition {
                self.displace(&other.name);
                self.giving_way
                    .leave_out(&other.name, format!("the application has the {definition}"));
            }
        }
    }

    /// Frees the names of `definition` from placeholders. If `definition` belongs to the global
    /// struct `owner`, it adopts that struct's own placeholder instead.
    ///
    /// Another struct's placeholder is removed even if its definition is identical, because its
    /// labels or its limit may differ.
    pub(super) fn displace_placeholders(&mut self, definition: &Definition, owner: Option<usize>) {
        while let Some((family, gives_way)) =
            self.find_giving_way(definition, GivesWay::is_placeholder)
        {
            let other = family.definition.clone();
            for name in names_of(&other) {
                self.giving_way.metrics.remove(&name);
            }
            let is_own = owner.is_some() && gives_way == GivesWay::ToAll(owner);
            if !is_own || *other != *definition {
                self.displace(&other.name);
            }
        }
    }

    /// Makes way for an external series of this process that would otherwise be refused. Another
    /// library's `process_*` series only duplicates the built-in one, which stays.
    pub(super) fn displace_for_external(&mut self, definition: &Definition, labels: &Labels) {
        let is_refused = self.family_giving_way(definition).is_some_and(|family| {
            if family.definition.name == definition.name && family.accepts(definition) {
                family.live_series(labels.into()).is_some()
            } else {
                family.conflict_cause(definition) == Cause::Conflict
            }
        });
        if is_refused && !is_process_metric(&definition.name) {
            self.displace_for(definition);
        }
    }

    /// Ends the series of the metric `name`, and frees the name at once, without a last snapshot.
    fn displace(&mut self, name: &str) {
        let family = &self.families[name];
        let dynamic = Vec::from_iter(family.dynamic_families.iter().map(|one| one.family.clone()));
        let series = Vec::from_iter(family.all_series().map(|series| series.registration.clone()));
        for family in dynamic {
            // No scope is removed here, because each still lists its family.
            family.end(self, &mut RemovedItems::default());
        }
        for registration in &series {
            if registration.scope.is_some() && !registration.has(Flag::Ended) {
                self.push_ended(registration);
                self.scopes.remove_expired(registration);
            }
            // This keeps a final value from being added to a series of the successor.
            registration.set(Flag::Superseded);
        }
        self.evict_family(name);
        self.slowest.remove(name);
    }
}
