//! The tables of a registry.

use super::combinations::SharedCombinations;
use super::contents::Scopes;
use super::dynamic::{DynamicFamily, RecentKeys};
use super::edits::{Edit, EditLog};
use super::family::MetricFamily;
use super::hook::{Hooks, StartCallback};
use super::idle::Sweep;
use super::interner::Interner;
use super::late_gauges::LateGauges;
use super::list::List;
use super::name_precedence::GivingWay;
use super::registration::{Registration, SlotGuard};
use super::rejected::Rejected;
use super::remainder::SharedRemainder;
use super::resume_state::ResumeState;
use super::scope::Scope;
use super::series::Series;
use super::series_labels::SeriesLabels;
use super::settings::{RegistrySettings, Settings};
use super::side_table::Notes;
use super::slowest::SlowestTables;
use super::watch::Watches;
use once_cell::race::OnceBox;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::locks;
use tachometer_kernel::sync::reentrancy::{BusyMutexGuard, lock};
use tachometer_kernel::time::Instant;
use tachometer_model::definition::{DefinitionExt as _, as_exported, is_cumulative, is_histogram};
use tachometer_model::durations::DurationScale;
use tachometer_model::layout::{Labels, ValueSource, next_id};
use tachometer_model::snapshot::Snapshot;
use tachometer_model::summary::settings_of;
use tachometer_model::{Definition, Error, Kind};

/// The state that all clones and scopes of a registry share.
#[derive(Debug, Default)]
pub(crate) struct RegistryInner {
    tables: Mutex<Tables>,
    /// Makes locking fair. A thread holds this while it waits for `tables`, so a scan that unlocks
    /// and relocks `tables` for each chunk cannot overtake the waiting thread.
    turnstile: Mutex<()>,
    pub(super) created: CreationTime,
    pub(crate) combinations: SharedCombinations,
    pub(crate) remainder: SharedRemainder,
    /// A copy of the settings that can be read without the lock. It is set when a histogram first
    /// uses the settings, after which they cannot change.
    pub(super) final_settings: OnceBox<RegistrySettings>,
    /// Whether a collector was ever added. Relaxed: a snapshot has to call only the collectors
    /// whose registration happened before it.
    pub(super) had_collectors: AtomicBool,
    /// Whether an engine has begun the cut of a snapshot. Relaxed: it publishes nothing.
    had_snapshot: AtomicBool,
}

/// When a registry was created.
#[derive(Debug)]
pub(super) struct CreationTime(pub(super) Instant);

impl Default for CreationTime {
    fn default() -> Self {
        CreationTime(Instant::now())
    }
}

/// The tables of a registry.
#[derive(Debug, Default)]
pub(crate) struct Tables {
    /// The metrics, by name.
    pub(crate) families: BTreeMap<String, MetricFamily>,
    /// The histograms that snapshots have with another definition, by name. For one whose series have
    /// a [pair of slots](tachometer_model::durations), the value is `None` until it has recorded a
    /// duration. The others have [explicit bounds](as_exported), or were [widened](super::widen).
    pub(super) converted_histograms: BTreeMap<String, Option<Arc<Definition>>>,
    pub(crate) omitted: super::omitted::Omitted,
    /// The registrations of each scope.
    pub(super) scopes: Scopes,
    /// The registrations that have [ended](super::unregister) and are still exported, oldest first.
    pub(super) ended: VecDeque<Arc<Registration>>,
    /// The families of up-down counters that have an overflow series.
    pub(super) overflowed_families: List<Weak<DynamicFamily>>,
    /// See [`RegistryInner::take_refusing_families`].
    pub(super) refusing_families: BTreeSet<String>,
    /// The series that were added and removed since the latest [layout](super::layout).
    pub(super) edits: EditLog,
    /// The label sets that series share.
    pub(super) interner: Interner,
    /// The lookup keys that members of different families share.
    pub(super) member_keys: RecentKeys,
    /// Whether the registry has ever had an [external](super::external) or a
    /// [standalone](crate::standalone) series.
    pub(super) had_imported_series: bool,
    /// What standalone series need in order to continue earlier registrations.
    pub(super) resume_state: ResumeState,
    /// For each series that families have adopted, their constant labels. A family stays listed until
    /// the series ends, and there is at most one for each subset of the series' labels.
    pub(super) adopters: Notes<Vec<Labels>>,
    /// The adapters to tell when a series is unregistered.
    pub(super) watches: Notes<Watches>,
    /// The recorded counters that copy a total from elsewhere.
    pub(super) copied_totals: super::start_times::CopiedTotals,
    /// The ID of the latest layout. Registrations with a higher serial number are not in it.
    pub(super) last_layout_id: u64,
    /// The names of the histograms that have [gauges beside them](super::companions).
    pub(super) histograms_with_companions: BTreeSet<String>,
    /// See [`request_scrape_times`](super::external::request_scrape_times).
    pub(super) needs_scrape_times: bool,
    /// The number of layout builds that were started, modulo 256.
    pub(super) build_number: u8,
    /// `Some` from the start of a snapshot's cut until its layout is built.
    pub(super) late_gauges: Option<LateGauges>,
    pub(crate) rejected: Vec<Rejected>,
    pub(super) giving_way: GivingWay,
    pub(crate) settings: Settings,
    /// The hooks that are called before each snapshot.
    pub(super) collectors: Hooks,
    /// The collectors that have asked to amend the next snapshot.
    pub(crate) amenders: Vec<super::values_after_cut::Amender>,
    /// The slowest operations of each metric that has stages.
    pub(crate) slowest: SlowestTables,
    /// See [`add_slow_operations`](super::slowest::add_slow_operations).
    pub(crate) external_operations: Vec<crate::SlowOperation>,
    /// The callbacks to run when an engine starts.
    pub(super) start_callbacks: Vec<StartCallback>,
    /// See [`keep_while_running`](super::collectors::keep_while_running).
    pub(super) kept_while_running: Vec<Arc<dyn std::any::Any + Send + Sync>>,
    /// The callbacks that run during each snapshot, for example to expire idle series of adapters.
    pub(super) sweepers: List<Weak<dyn Sweep>>,
    /// `Some` while an engine runs on this registry. The value is [`locks::forks`] in the process
    /// that started the engine, so a forked child can tell that the engine is not its own.
    engine_fork_generation: Option<u64>,
    /// The previous engine's `engine_fork_generation` and its last complete snapshot. The next
    /// engine takes the creation times of the series from that snapshot.
    pub(super) last_snapshot: Option<(u64, Arc<Snapshot>)>,
    /// The descriptions of the bundles that are registered here.
    pub(super) bundles: super::bundles::Bundles,
    /// The descriptions of global structs that were not used when an engine started.
    pub(super) unused_bundles: Vec<Arc<crate::declaration::Bundle>>,
    /// The metrics that were registered without making the settings final.
    pub(super) early_metrics: Vec<super::early_metrics::EarlyMetric>,
    /// A random ID that distinguishes this registry's counts from those of another registry or
    /// process.
    pub(super) random_id: Option<u64>,
}

impl Scope {
    /// Returns the registry of the scope, if it still exists.
    pub(super) fn registry(&self) -> Option<Arc<RegistryInner>> {
        self.owner.upgrade()?.downcast().ok()
    }
}

impl SlotGuard {
    /// Returns the registry of the series, if it still exists.
    pub(crate) fn registry(&self) -> Option<Arc<RegistryInner>> {
        self.owners().next()?.scope.as_ref()?.registry()
    }
}

impl RegistryInner {
    pub(crate) fn lock(&self) -> BusyMutexGuard<'_, Tables> {
        let _turnstile = lock(&self.turnstile);
        lock(&self.tables)
    }

    /// Calls `access` with the locked tables. It first takes [`locks::setup`].
    pub(crate) fn with_tables<T>(&self, access: impl FnOnce(&mut Tables) -> T) -> T {
        let _setup = locks::setup();
        access(&mut self.lock())
    }

    /// Records that an engine is about to cut.
    pub(crate) fn begin_snapshot(&self) {
        self.had_snapshot.store(true, Ordering::Relaxed);
    }

    /// Whether a new series starts at a snapshot, rather than with the registry's first engine.
    pub(crate) fn had_snapshot(&self) -> bool {
        self.had_snapshot.load(Ordering::Relaxed)
    }

    /// Marks the registry as served by an engine. Returns the last snapshot of the previous engine
    /// in this process, or an error if an engine is already running.
    pub(crate) fn claim_engine(&self) -> Result<Option<Arc<Snapshot>>, Error> {
        let _setup = locks::setup();
        let mut tables = self.lock();
        if tables.has_engine() {
            return Err(Error::AlreadyRunning);
        }
        tables.engine_fork_generation = Some(locks::forks());
        // A forked child may have inherited the gauges of its parent's engine.
        tables.remove_companions();
        let last = tables.last_snapshot.take().filter(|(forks, _)| *forks == locks::forks());
        Ok(last.map(|(_, snapshot)| snapshot))
    }

    /// Marks the engine as stopped, and keeps its last complete snapshot for the next engine.
    pub(crate) fn release_engine(&self, fork_generation: u64, snapshot: Option<Arc<Snapshot>>) {
        // Drop the removed series only after the locks are released, because the destructor of a
        // gauge callback may use the registry.
        let _removed = self.with_tables(|tables| {
            tables.engine_fork_generation = None;
            tables.last_snapshot = snapshot.map(|snapshot| (fork_generation, snapshot));
            tables.edits.discard();
            tables.remove_companions();
            (tables.remove_ended(usize::MAX), std::mem::take(&mut tables.kept_while_running))
        });
    }
}

impl Tables {
    pub(super) fn series_count(&self) -> usize {
        self.families.values().map(|family| family.series.len()).sum()
    }

    /// Returns the number of series, unless they are those of the layout with this ID.
    pub(crate) fn changed_series_count(&self, layout_id: u64) -> Option<usize> {
        (!self.edits.is_empty_since(layout_id)).then(|| self.series_count())
    }

    /// Whether an engine runs on the registry in this process.
    pub(super) fn has_engine(&self) -> bool {
        self.engine_fork_generation == Some(locks::forks())
    }

    /// Checks that `definition` does not conflict with a registered family.
    pub(crate) fn check_conflicts(&self, definition: &Definition) -> Result<(), Error> {
        let other = match self.families.get(&definition.name) {
            Some(family) => (!family.definition.is_same_metric(definition)).then_some(family),
            None => self.sample_name_owners(definition).next(),
        };
        let Some(other) = other else { return Ok(()) };
        let existing = other.definition.to_string();
        Err(Error::Conflict { existing, refused: definition.to_string() })
    }

    /// Returns the families of other names that use a sample name of `definition`: the histogram
    /// `size` for a metric `size_count`, and the reverse.
    pub(super) fn sample_name_owners<'a>(
        &'a self,
        definition: &Definition,
    ) -> impl Iterator<Item = &'a MetricFamily> {
        // A summary has samples both with suffixes and without.
        let has_own_name = |it: &Definition| !is_histogram(it.kind) || settings_of(it).is_some();
        let (name, has_suffixes) = (&definition.name, is_histogram(definition.kind));
        let uses_own_name = has_own_name(definition);
        ["_bucket", "_count", "_sum"].into_iter().flat_map(move |suffix| {
            let longer =
                has_suffixes.then(|| self.families.get(&format!("{name}{suffix}"))).flatten();
            let stem = name.strip_suffix(suffix).filter(|_| uses_own_name);
            let shorter = stem.and_then(|stem| self.families.get(stem));
            let longer = longer.filter(|other| has_own_name(&other.definition));
            longer.into_iter().chain(shorter.filter(|other| is_histogram(other.definition.kind)))
        })
    }

    /// Returns the family of `definition`, creating it if its name is free.
    #[cfg(feature = "standalone")]
    pub(crate) fn get_or_create_family(
        &mut self,
        definition: &Definition,
    ) -> Result<&mut MetricFamily, Error> {
        self.check_conflicts(definition)?;
        Ok(self.family_unchecked(definition))
    }

    /// Returns the family of a `definition` that has passed [`Tables::check_conflicts`]. Creates
    /// the family if necessary, and clears its `is_imported` flag.
    pub(super) fn family_unchecked(&mut self, definition: &Definition) -> &mut MetricFamily {
        let family = self.families.entry(definition.name.clone()).or_insert_with(|| {
            if let Cow::Owned(exported) = as_exported(definition) {
                self.converted_histograms.insert(definition.name.clone(), Some(Arc::new(exported)));
            } else if DurationScale::of(definition).is_paired() {
                self.converted_histograms.insert(definition.name.clone(), None);
            }
            MetricFamily::new(Arc::new(definition.clone()))
        });
        family.is_imported = false;
        family
    }

    /// Frees the name of a family without series, so that short-lived names do not accumulate. The
    /// name is kept if a dynamic family may still add series.
    pub(super) fn remove_family_if_unused(&mut self, name: &str) {
        let is_unused =
            |family: &MetricFamily| family.series.is_empty() && family.dynamic_families.is_empty();
        if !self.families.get(name).is_some_and(is_unused) {
            return;
        }
        self.converted_histograms.remove(name);
        self.families.remove(name);
    }

    /// Looks up one series in `scope` for each label set in `labels`, and returns their slots.
    /// Returns `None` if none of the series is registered. Returns an error if only some are
    /// registered, or if they are not in consecutive slots.
    pub(super) fn find(
        &self,
        definition: &Definition,
        scope: &Labels,
        labels: &[Labels],
    ) -> Result<Option<SlotGuard>, Error> {
        let Some(family) = self.families.get(&definition.name) else { return Ok(None) };
        let matches: Vec<_> = labels
            .iter()
            .filter_map(|own_labels| family.live_series(SeriesLabels::new(scope, own_labels)))
            .collect();
        if matches.is_empty() {
            return Ok(None);
        }

        let slots: Vec<_> = matches.iter().filter_map(|series| series.source().slot()).collect();
        let width = DurationScale::of(definition).width();
        let expected = |index| ValueSource::nth(definition.kind, slots[0], index * width);
        let mut sources = matches.iter().map(|series| series.source()).enumerate();
        let mut is_complete = slots.len() == labels.len()
            && (definition.kind == Kind::FloatHistogram
                || sources.all(|(index, source)| source.is_same(&expected(index))));
        if definition.kind == Kind::StateSet {
            // Requesting only some of the states of an existing state set is a conflict.
            is_complete &= matches[0].registration.labels().len() == labels.len();
        }
        if !is_complete {
            let existing = format!(
                "{definition}, with some series registered individually, with a callback, or with other states"
            );
            let refused = format!("{definition} with {} series", labels.len());
            return Err(Error::Conflict { existing, refused });
        }

        // Hold every registration involved. Otherwise, series that were registered separately could
        // expire separately.
        let mut owners: Vec<_> = matches.iter().map(|series| &series.registration).collect();
        owners.dedup_by(|a, b| Arc::ptr_eq(a, b));
        Ok(Some(SlotGuard::sharing(slots[0], &owners)))
    }

    /// Adds the series of `registration` to their family. No live series may have the same labels.
    pub(super) fn insert(&mut self, registration: &Arc<Registration>) {
        let definition = &registration.definition;
        let family =
            self.families.get_mut(&definition.name).expect("made by `get_or_create_family`");
        let converted = if is_histogram(definition.kind) {
            self.converted_histograms.get(&definition.name).and_then(Option::as_ref)
        } else {
            None
        };
        let mut late = self.late_gauges.as_mut().filter(|_| registration.is_recorded_gauge());
        if let Some(late) = &mut late {
            late.registrations.push(Arc::downgrade(registration));
        }
        let build_number = late.as_ref().map_or(self.build_number, |late| late.build_number);
        for (index, labels) in registration.labels().enumerate() {
            let series = Series::new(registration, index, build_number);
            match family.series.get_mut(labels) {
                // A late gauge enters a layout only when it is shown.
                None if late.is_some() => family.series.insert(series),
                Some(_) if late.is_some() => family.waiting.push(series),
                None => {
                    self.edits.push(|| Edit::add(&family.definition, converted, &series));
                    family.series.insert(series);
                }
                // Make the new series wait until the final value of the ended series has been
                // published. External gauges wait too, because the `_sum` of a summary is an
                // external gauge and must stay consistent with the `_count`.
                Some(ended) if is_cumulative(definition.kind) || ended.is_external() => {
                    family.waiting.push(series);
                }
                // For other kinds, only the latest value matters, so replace the ended series now.
                Some(ended) => {
                    self.edits.push(|| Edit::remove(ended));
                    self.edits.push(|| Edit::add(&family.definition, converted, &series));
                    ended.replace(series);
                }
            }
        }
    }

    /// Removes the series that `registration` has under `labels`, if it still has one. The oldest
    /// waiting series takes its place.
    pub(super) fn remove(&mut self, registration: &Arc<Registration>, labels: SeriesLabels<'_>) {
        let name = &registration.definition.name;
        let Some(family) = self.families.get_mut(name) else { return };
        let Some(entry) = family.series.get_mut(labels) else { return };
        if !entry.belongs_to(registration) {
            return family.waiting.remove(labels, registration);
        }

        self.edits.push(|| Edit::remove(entry));
        let Some(next) = family.waiting.take_oldest(labels) else {
            family.series.take(labels);
            return;
        };
        if let Some(borrowed) = next.registration.borrowed() {
            // The ID must show that the series is newer than the layouts that it has missed.
            borrowed.state().restarted_id = Some(next_id());
        }
        let converted = self.converted_histograms.get(name).and_then(Option::as_ref);
        self.edits.push(|| Edit::add(&family.definition, converted, &next));
        entry.replace(next);
    }
}
