//! The registry's side of [external series](crate::external), whose values are set directly instead
//! of being recorded through handles.
//!
//! The values of all series of one table are replaced together, so a snapshot has all values of one
//! update or none.
//!
//! The application's metrics take precedence. An external series is evicted if the application
//! registers the same series, or the same name with a different definition. The
//! [`Table`](crate::external::Table) that owns the series detects the eviction with
//! [`ExternalHandle::is_evicted`].
//!
//! No two metrics share the name of a sample, with one exception. A process that drops the buckets
//! of a histogram exports only `NAME_count` and `NAME_sum`. Such scraped series can exist beside the
//! histogram `NAME` of other processes, if their labels differ.
//!
//! A series that has only counts at bounds cannot be given HDR buckets without inventing values.
//! When it joins an imported HDR histogram, snapshots therefore have that metric as a float histogram,
//! in which the other series keep their HDR buckets. See [`Tables::float_form`]. The application's
//! own histogram keeps its form, so it refuses such a series.

use super::registration::Flag;
use super::series_labels::SeriesLabels;
use super::{MetricFamily, Registration, Registry, Tables, checked_labels};
use crate::{Definition, Error, Kind};
use std::borrow::Cow;
use std::sync::Arc;
use tachometer_kernel::locks;
use tachometer_model::bounds;
use tachometer_model::definition::{DefinitionExt as _, as_exported, is_counter, widened};
use tachometer_model::external::ExternalSeries;
use tachometer_model::layout::{Labels, ValueSource};
use tachometer_model::summary::settings_of;

/// An external series to be added to a registry.
#[derive(Debug)]
pub(crate) struct NewSeries {
    pub(crate) definition: Definition,
    /// The labels, in any order. They take precedence over the labels of the scope.
    pub(crate) labels: Vec<(String, String)>,
    /// The location of the series' value in its table.
    pub(crate) external: ExternalSeries,
}

/// An external series that the registry refused.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// The name of its metric.
    pub name: String,
    /// The class of the problem.
    pub cause: Cause,
    /// The details.
    pub error: Error,
}

/// Why an external series was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Its name or a label breaks a rule or a limit.
    Invalid,
    /// The series occurs twice in one update.
    Duplicate,
    /// The registry has the same series, or a metric of that name of another kind.
    Conflict,
    /// The series is a float histogram that conflicts with other external series. Either its bounds
    /// differ from theirs, or they already use the name `NAME_bucket`.
    Bounds,
    /// The series is a histogram that must be converted to the bucket layout of the existing
    /// histogram with the same name.
    BucketLayout,
}

/// A handle to an external series that has been added to a registry.
#[derive(Debug)]
pub(crate) struct ExternalHandle {
    registration: Arc<Registration>,
}

impl ExternalHandle {
    /// Returns `true` if the registry has removed the series, because the application registered
    /// the same series or metric name.
    pub(crate) fn is_evicted(&self) -> bool {
        // The registry has dropped its reference, so only this handle's is left.
        Arc::strong_count(&self.registration) == 1
    }

    /// The definition that the registry had for the metric when the series was added.
    pub(crate) fn definition(&self) -> &Definition {
        &self.registration.definition
    }

    /// The ID of the series' registration, or of the first one if the series was resumed.
    pub(crate) fn first_id(&self) -> u64 {
        self.value().resumed_id.unwrap_or(self.registration.id())
    }

    /// Returns the location of the series' value.
    pub(crate) fn value(&self) -> Arc<ExternalSeries> {
        match self.registration.source(0) {
            ValueSource::External(external) => external,
            _ => unreachable!("the handle refers to an external series"),
        }
    }
}

impl Registry {
    /// Calls `set_values`, removes series and adds others, with no snapshot in between. Returns one
    /// result for each series in `added`.
    pub(crate) fn replace_external(
        &self,
        removed: &[&ExternalHandle],
        added: Vec<NewSeries>,
        set_values: impl FnOnce(),
    ) -> Vec<Result<ExternalHandle, Refusal>> {
        let check = |NewSeries { definition, labels, external }| {
            let all_labels =
                super::inherited_labels(&self.scope, &labels).chain(&labels).cloned().collect();
            match definition.check().and_then(|()| checked_labels(all_labels, definition.kind)) {
                Ok(labels) => Ok((definition, labels, external)),
                Err(error) => Err(Refusal { name: definition.name, cause: Cause::Invalid, error }),
            }
        };
        let checked: Vec<_> = added.into_iter().map(check).collect();

        // No snapshot can be taken while the cutter's lock is held. The registry's lock can
        // therefore be released between series without exposing a partial update.
        let _cutter = locks::cutter();
        set_values();
        for handle in removed {
            self.inner.lock().remove_external(handle);
        }
        let insert_external = |(definition, labels, external)| {
            self.inner.lock().insert_external(definition, labels, external)
        };
        checked.into_iter().map(|checked| checked.and_then(insert_external)).collect()
    }

    /// Returns the definition of the metric `name`.
    pub(crate) fn definition_of(&self, name: &str) -> Option<Arc<Definition>> {
        self.inner
            .with_tables(|tables| tables.families.get(name).map(MetricFamily::exported_definition))
    }

    /// See [`Update::histogram_to_join`](crate::external::Update::histogram_to_join).
    pub(crate) fn histogram_to_join(&self, name: &str, bounds: &[f64]) -> Option<Arc<Definition>> {
        self.inner.with_tables(|tables| {
            let family = tables.families.get(name).filter(|family| family.keeps_its_samples())?;
            let definition = family.exported_definition();
            if definition.kind == Kind::FloatHistogram {
                return Some(definition);
            }
            tables.float_form(name, bounds)
        })
    }

    /// See [`Update::has_histogram`](crate::external::Update::has_histogram).
    pub(crate) fn has_histogram(&self, name: &str) -> bool {
        self.inner.with_tables(|tables| {
            tables.families.get(name).is_some_and(MetricFamily::keeps_its_samples)
        })
    }

    /// [Ends](super::unregister) the given series. Their table must hold their final values, and
    /// must not be updated again.
    pub(crate) fn end_external(&self, handles: &[&ExternalHandle]) {
        self.inner.unregister_with(|tables, _| {
            for handle in handles {
                tables.push_ended(&handle.registration);
            }
        });
    }
}

/// Asks each source that scrapes another program to publish the time of every scrape. The history
/// store calls this when it is attached to the engine of `registry`.
pub fn request_scrape_times(registry: &Registry) {
    registry.inner.with_tables(|tables| tables.needs_scrape_times = true);
}

/// Returns `true` if [`request_scrape_times`] was called.
pub fn needs_scrape_times(registry: &Registry) -> bool {
    registry.inner.with_tables(|tables| tables.needs_scrape_times)
}

impl MetricFamily {
    /// Whether an external series that has `definition` can join this family. The family's own
    /// definition does not change when a series joins.
    ///
    /// The result never depends on the series' value. For example, a float counter can always join
    /// a counter of integers, and is then exported without its fraction.
    pub(super) fn accepts(&self, definition: &Definition) -> bool {
        let current = &*as_exported(&self.definition);
        let has_same_hdr_buckets =
            (current.unit, current.precision) == (definition.unit, definition.precision);
        match (current.kind, definition.kind) {
            _ if self.is_summary() => false,
            _ if is_counter(current.kind) && is_counter(definition.kind) => true,
            // Programs may disagree about a metric's type, or omit it. A family of these kinds
            // stores floats, so it can hold the value of any of these series.
            (
                Kind::FloatCounter | Kind::Gauge | Kind::Summary,
                Kind::Counter | Kind::FloatCounter | Kind::Gauge | Kind::Summary,
            ) if self.is_imported => true,
            (Kind::Gauge, Kind::Gauge | Kind::Summary) => current.unit == definition.unit,
            (Kind::Histogram, Kind::Histogram) => has_same_hdr_buckets,
            (Kind::FloatHistogram, Kind::FloatHistogram) => {
                has_same_hdr_buckets && current.bounds() == definition.bounds()
            }
            _ => current.kind == definition.kind && current.unit == definition.unit,
        }
    }

    /// Returns why an external series of `definition` conflicts with this family. The cause tells
    /// the series' table whether to split the histogram into plain series (`Bounds`), convert its
    /// buckets (`BucketLayout`), or give up (`Conflict`).
    pub(super) fn conflict_cause(&self, definition: &Definition) -> Cause {
        let current = &*as_exported(&self.definition);
        let are_float_histograms =
            current.kind == Kind::FloatHistogram && definition.kind == Kind::FloatHistogram;
        if self.is_imported && (are_float_histograms || is_buckets_of(current, definition)) {
            Cause::Bounds
        } else if current.name == definition.name
            && !self.is_summary()
            && can_reshape(definition, current)
        {
            Cause::BucketLayout
        } else {
            Cause::Conflict
        }
    }

    /// Returns the definition that external series need, to join this family.
    fn exported_definition(&self) -> Arc<Definition> {
        match as_exported(&self.definition) {
            Cow::Borrowed(_) => self.definition.clone(),
            Cow::Owned(exported) => Arc::new(exported),
        }
    }

    /// Whether this is a summary that the application records.
    pub(super) fn is_summary(&self) -> bool {
        settings_of(&self.definition).is_some()
    }

    /// Whether this is a histogram that does not give way to series named `NAME_bucket`, as an
    /// imported float histogram does.
    fn keeps_its_samples(&self) -> bool {
        let kind = self.definition.kind;
        !self.is_summary()
            && (kind == Kind::Histogram || kind == Kind::FloatHistogram && !self.is_imported)
    }

    /// Whether the application has neither registered this metric nor any series of it.
    fn is_all_external(&self) -> bool {
        self.is_imported && self.all_series().all(|series| series.is_external())
    }

    fn has_live_series(&self) -> bool {
        self.all_series().any(|series| !series.registration.has(Flag::Ended))
    }
}

/// Whether `metric` has the name of the `_bucket` samples of the float histogram `histogram`.
fn is_buckets_of(metric: &Definition, histogram: &Definition) -> bool {
    histogram.kind == Kind::FloatHistogram
        && metric.name.strip_suffix("_bucket") == Some(&histogram.name)
}

/// Whether a histogram defined by `from` can be converted to the different bucket layout of `to`.
fn can_reshape(from: &Definition, to: &Definition) -> bool {
    match (from.kind, to.kind) {
        (Kind::FloatHistogram, Kind::FloatHistogram) => true,
        (Kind::FloatHistogram, Kind::Histogram) | (Kind::Histogram, Kind::FloatHistogram) => {
            from.unit.divisor() == to.unit.divisor()
        }
        _ => false,
    }
}

/// Returns those of `bounds` that are also in `others`. Both lists are ascending.
pub fn shared_bounds(bounds: &[f64], others: &[f64]) -> Vec<f64> {
    let is_shared =
        |bound: &f64| others.get(others.partition_point(|it| it < bound)) == Some(bound);
    bounds.iter().copied().filter(is_shared).collect()
}

impl Tables {
    /// Returns the float histogram as which snapshots have the metric `name`, if its definition is
    /// of another kind.
    fn current_float_form(&self, name: &str) -> Option<&Arc<Definition>> {
        let converted = self.converted_histograms.get(name)?.as_ref();
        converted.filter(|converted| converted.kind == Kind::FloatHistogram)
    }

    /// Returns the float histogram that the HDR histogram `name` becomes when a series with counts
    /// at `bounds` joins it. Returns `None` if there is no such histogram, or it cannot change.
    ///
    /// HDR buckets give a count at any bound, so the result has the bounds that all the other series
    /// share, in whichever order they join.
    fn float_form(&self, name: &str, bounds: &[f64]) -> Option<Arc<Definition>> {
        let family = self.families.get(name).filter(|family| !family.is_summary())?;
        if as_exported(&family.definition).kind != Kind::Histogram {
            return None;
        }
        let shared = match self.current_float_form(name) {
            Some(current) => {
                let shared = shared_bounds(current.bounds(), bounds);
                if shared == current.bounds() {
                    return Some(current.clone());
                }
                shared
            }
            None => bounds.iter().copied().filter(|bound| *bound >= 0.0).collect(),
        };
        if !family.is_all_external() {
            return None;
        }
        // Lists of bounds are never freed, so this one counts towards the limit on received lists.
        let buckets = bounds::received(&shared)?;
        Some(Arc::new(Definition { buckets, ..widened(&family.definition) }))
    }

    /// Makes snapshots have a histogram as its [float form](Tables::float_form) `form`.
    fn set_float_form(&mut self, form: Arc<Definition>) {
        match self.current_float_form(&form.name) {
            Some(current) if Arc::ptr_eq(current, &form) => return,
            // A series of a float histogram cannot change its bounds. The tables offer the evicted
            // series again, and resume them.
            Some(_) => self.evict_series(&form.name),
            None => self.edits.discard(),
        }
        self.converted_histograms.insert(form.name.clone(), Some(form));
    }

    /// Adds an external series, and creates its family if necessary.
    fn insert_external(
        &mut self,
        definition: Definition,
        labels: Labels,
        external: ExternalSeries,
    ) -> Result<ExternalHandle, Refusal> {
        let refuse = |cause, existing: String| {
            let error =
                Error::Conflict { existing, refused: format!("{definition}, from a source") };
            Refusal { name: definition.name.clone(), cause, error }
        };
        self.had_imported_series = true;
        self.displace_placeholders(&definition, None);
        if !external.store.is_scraped() {
            self.displace_for_external(&definition, &labels);
        }
        // A histogram at full resolution replaces the imported `_bucket`, `_sum` and `_count` series
        // of its name. Their tables then join the histogram.
        let replaces_buckets = definition.kind == Kind::Histogram
            && !self.families.contains_key(&definition.name)
            && (self.families.get(&format!("{}_bucket", definition.name)))
                .is_some_and(|buckets| buckets.is_imported && is_counter(buckets.definition.kind));
        let may_share_names = external.store.is_scraped() && !replaces_buckets;
        let is_form_of_series = |form: &Arc<Definition>| {
            (form.unit, form.precision, form.bounds())
                == (definition.unit, definition.precision, definition.bounds())
        };
        let float_form = (definition.kind == Kind::FloatHistogram)
            .then(|| self.float_form(&definition.name, definition.bounds()))
            .flatten()
            .filter(is_form_of_series);
        while float_form.is_none()
            && let Some(conflicting) = self.conflicting_family(&definition, may_share_names)
        {
            let current = conflicting.definition.clone();
            // Evict an imported family whose series have all ended. Also evict the external float
            // histogram `NAME` if the new series is named `NAME_bucket`. The table that owns the
            // histogram then splits it into plain `_bucket`, `_sum` and `_count` series. Likewise,
            // an info metric gives way to the gauge that a process exports after dropping a label.
            // External float histograms give way to a histogram at full resolution, and then join it.
            let can_evict = conflicting.is_imported
                && (replaces_buckets
                    || definition.kind == Kind::Histogram
                        && current.name == definition.name
                        && can_reshape(&current, &definition)
                        && conflicting.is_all_external()
                    || !conflicting.has_live_series()
                    || is_buckets_of(&definition, &current)
                    || (current.kind, definition.kind) == (Kind::Info, Kind::Gauge)
                        && current.name == definition.name);
            if !can_evict {
                return Err(refuse(conflicting.conflict_cause(&definition), current.to_string()));
            }
            self.evict_family(&current.name);
        }

        let has_labels = |other: &&MetricFamily| other.live_series((&labels).into()).is_some();
        if let Some(other) = self.sample_name_owners(&definition).find(has_labels) {
            let existing = format!("{} with the same labels", other.definition);
            return Err(refuse(Cause::Conflict, existing));
        }

        let labels = self.interner.intern(&labels);
        let family = match self.families.get_mut(&definition.name) {
            Some(family) => family,
            None => {
                let family = self.family_unchecked(&definition);
                family.is_imported = true;
                family
            }
        };
        let current = &family.definition;
        if family.live_series((&labels).into()).is_some() {
            return Err(refuse(Cause::Conflict, format!("{current} with the same labels")));
        }

        // Add the new series' bounds to the bounds that the metric exports. This is possible
        // because the count at any bound can be computed from the histogram's HDR buckets.
        let mut has_new_bounds = false;
        if family.is_imported
            && current.kind == Kind::Histogram
            && let Some(buckets) =
                bounds::union_if_larger(current.buckets, definition.buckets, current.unit)
        {
            family.definition = Arc::new(Definition { buckets, ..(**current).clone() });
            has_new_bounds = true;
        }

        let source = ValueSource::External(Arc::new(external));
        let registration =
            Registration::without_slot(family.definition.clone(), source, None, labels);
        if has_new_bounds {
            // The definition has changed, so the next layout must be built from scratch.
            self.edits.discard();
        }
        if let Some(form) = float_form {
            self.set_float_form(form);
        }
        self.insert(&registration);
        Ok(ExternalHandle { registration })
    }

    /// Returns the family that conflicts with an external series of `definition`, either by its
    /// metric name or by a derived name such as `NAME_bucket`. With `may_share_names`, a histogram
    /// does not conflict with an imported `NAME_count` or `NAME_sum`.
    fn conflicting_family(
        &self,
        definition: &Definition,
        may_share_names: bool,
    ) -> Option<&MetricFamily> {
        let is_total = |metric: &Definition| {
            matches!(metric.kind, Kind::FloatCounter | Kind::Gauge)
                && !metric.name.ends_with("_bucket")
        };
        let can_share = |other: &MetricFamily| {
            may_share_names
                && (is_total(definition) || other.is_imported && is_total(&other.definition))
        };
        match self.families.get(&definition.name) {
            Some(family) => (!family.accepts(definition)).then_some(family),
            None => self.sample_name_owners(definition).find(|other| !can_share(other)),
        }
    }

    fn remove_external(&mut self, handle: &ExternalHandle) {
        self.remove(&handle.registration, handle.registration.labels_at(0));
        self.remove_family_if_unused(&handle.registration.definition.name);
    }

    /// Removes a family that is imported or gives way, with all of its series.
    pub(super) fn evict_family(&mut self, name: &str) {
        self.evict_series(name);
        self.remove_family_if_unused(name);
    }

    /// Removes all series of the family `name`.
    fn evict_series(&mut self, name: &str) {
        if let Some(family) = self.families.get_mut(name) {
            family.series = Default::default();
            family.waiting = Default::default();
        }
        // These removals were not logged as edits, so the next layout must be built from scratch.
        self.edits.discard();
    }

    /// Evicts the imported metrics that conflict with the application's metric `definition`. A
    /// metric conflicts if it has a different definition, and uses the same metric name or the same
    /// sample name, such as `NAME_bucket`.
    pub(crate) fn evict_conflicting(&mut self, definition: &Definition) {
        // If the application has already registered this metric, no imported metric can have any of
        // its names.
        if !self.had_imported_series
            || self.families.get(&definition.name).is_some_and(|family| !family.is_imported)
        {
            return;
        }
        // The application's histogram must not inherit the bounds of external series.
        if self.current_float_form(&definition.name).is_some()
            && self.families.get(&definition.name).is_some_and(MetricFamily::is_all_external)
        {
            self.evict_family(&definition.name);
        }
        // A histogram with explicit bounds is exported like the imported one, whose series can stay.
        if let Cow::Owned(exported) = as_exported(definition)
            && let Some(family) = self.families.get_mut(&definition.name)
            && *family.definition == exported
        {
            let exported = std::mem::replace(&mut family.definition, Arc::new(definition.clone()));
            self.converted_histograms.insert(definition.name.clone(), Some(exported));
            self.edits.discard();
        }
        let owners = self.sample_name_owners(definition).map(|other| other.definition.name.clone());
        let names: Vec<String> = owners.chain([definition.name.clone()]).collect();
        for name in names {
            let conflicts =
                |family: &MetricFamily| family.is_imported && *family.definition != *definition;
            if self.families.get(&name).is_some_and(conflicts) {
                self.evict_family(&name);
            }
        }
    }

    /// Removes the series that has `labels`, if it is external or [standalone](crate::standalone).
    pub(super) fn evict(&mut self, name: &str, labels: SeriesLabels<'_>) {
        // Another series with these labels may be waiting to replace the removed series, and may
        // have to be evicted too.
        while self.had_imported_series
            && let Some(series) =
                self.families.get(name).and_then(|family| family.series.get(labels))
            && (series.is_external() || series.registration.borrowed().is_some())
        {
            self.remove(&series.registration.clone(), labels);
        }
    }
}
