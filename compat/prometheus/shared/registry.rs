//! Registries, which hold collectors and gather their metrics.
//!
//! A registry can also be included in the snapshots of a target `tachometer::Registry`; see
//! [`Registry::include_in`].

use super::bridge::{Decoration, Export};
use super::metric::Native;
use super::reader::Reader;
use crate::core::{Collector, Desc};
use crate::proto::{self, LabelPair, MetricFamily};
use crate::{Error, Result};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, LazyLock};
use tachometer_engine::WeakRegistry;
use tachometer_engine::standalone::{Busy, BusyMutexGuard, ForkLock, Totals};

/// A set of collectors. Clones are the same registry.
#[derive(Clone, Default)]
pub struct Registry(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// The prefix and the labels that are added to each series.
    decoration: Decoration,
    tables: ForkLock<Tables>,
}

#[derive(Default)]
struct Tables {
    /// The collectors, keyed by the sorted IDs of their descriptors.
    collectors: BTreeMap<Vec<u64>, RegisteredCollector>,
    /// The IDs of all registered descriptors.
    ids: HashSet<u64>,
    /// The [`Desc::dim_hash`] of each name that was ever registered.
    dim_hashes: HashMap<String, u64>,
    /// The tachometer registries that include this one and on which an engine has started.
    targets: Vec<Target>,
    /// The metric names whose collectors are excluded from snapshots.
    excluded_names: HashSet<String>,
}

/// The locked tables of a registry.
struct TablesGuard<'a> {
    tables: BusyMutexGuard<'a, Tables>,
    /// Keeps the targets alive until `tables` is unlocked. A target's destructor locks the tables
    /// too, so running it earlier would deadlock.
    _targets: Vec<tachometer_engine::Registry>,
}

impl Deref for TablesGuard<'_> {
    type Target = Tables;

    fn deref(&self) -> &Tables {
        &self.tables
    }
}

impl DerefMut for TablesGuard<'_> {
    fn deref_mut(&mut self) -> &mut Tables {
        &mut self.tables
    }
}

/// A `tachometer::Registry` whose snapshots include this registry.
pub(super) struct Target {
    /// The ID that `Registry::remove_target` takes.
    pub(super) id: usize,
    pub(super) registry: WeakRegistry,
}

/// A collector in a registry.
pub(super) struct RegisteredCollector {
    pub(super) reader: Arc<Reader>,
    /// The metric in the engine's storage, if the collector is one of this crate's metrics or
    /// vectors. `None` for any other (custom) collector.
    pub(super) native: Option<Native>,
    /// The metric names in the collector's descriptors.
    pub(super) names: Vec<String>,
    /// The constant labels of its first descriptor. With the first name, they identify the collector
    /// within its registry.
    pub(super) labels: Vec<LabelPair>,
    /// For each target, its ID and the guard that keeps the collector's series in its snapshots.
    exports: Vec<(usize, Export)>,
}

impl RegisteredCollector {
    /// Adds the collector's series to the snapshots of `target`, unless one of its metric names is
    /// excluded or the target has been dropped.
    fn export_to(
        &mut self,
        target: &Target,
        decoration: &Decoration,
        excluded_names: &HashSet<String>,
    ) {
        if !self.names.iter().any(|name| excluded_names.contains(name))
            && let Some(registry) = target.registry.upgrade()
        {
            self.exports.push((target.id, Export::new(self, decoration, &registry)));
        }
    }
}

fn sorted_ids(descs: &[&Desc]) -> Vec<u64> {
    let mut ids: Vec<_> = descs.iter().map(|desc| desc.id).collect();
    ids.sort_unstable();
    ids
}

impl Registry {
    /// Creates an empty registry.
    pub fn new() -> Registry {
        Registry::default()
    }

    /// Creates a registry that puts `prefix` and `_` before each name, and adds `labels` to each
    /// series.
    ///
    /// Returns an error if the prefix is empty.
    pub fn new_custom(
        prefix: Option<String>,
        labels: Option<HashMap<String, String>>,
    ) -> Result<Registry> {
        if prefix.as_deref() == Some("") {
            return Err(Error::Msg("the prefix of a registry is empty; pass None".to_owned()));
        }
        let mut labels: Vec<_> = labels.into_iter().flatten().collect();
        labels.sort();
        let decoration = Decoration { prefix, labels };
        Ok(Registry(Arc::new(Inner { decoration, tables: ForkLock::default() })))
    }

    fn lock_tables(&self) -> TablesGuard<'_> {
        let tables = self.0.tables.lock();
        let targets = tables.targets.iter().filter_map(|target| target.registry.upgrade());
        TablesGuard { _targets: targets.collect(), tables }
    }

    /// Adds a collector.
    ///
    /// Returns [`Error::AlreadyReg`] if the registry already has one of the collector's metrics.
    /// Returns another error if one of the collector's metric names was registered with different
    /// label names or a different help text.
    pub fn register(&self, c: Box<dyn Collector>) -> Result<()> {
        let collector: Arc<dyn Collector> = c.into();
        let descs = collector.desc();
        let native = collector.tachometer_series();
        let tables = &mut *self.lock_tables();

        let mut new_ids = HashSet::new();
        let mut dim_hashes = HashMap::new();
        for Desc { fq_name, id, dim_hash, .. } in descs.iter().copied() {
            if tables.ids.contains(id) {
                return Err(Error::AlreadyReg);
            }
            let previous_hash = dim_hashes.insert(fq_name.clone(), *dim_hash);
            let previous_hash = previous_hash.as_ref().or(tables.dim_hashes.get(fq_name));
            if previous_hash.is_some_and(|hash| hash != dim_hash) {
                return Err(Error::Msg(format!(
                    "{fq_name:?} was previously registered with different label names or a different help string"
                )));
            }
            if !new_ids.insert(*id) {
                return Err(Error::Msg(format!("the collector describes {fq_name:?} twice")));
            }
        }

        let Entry::Vacant(vacant) = tables.collectors.entry(sorted_ids(&descs)) else {
            return Err(Error::AlreadyReg);
        };
        let names = descs.iter().map(|desc| desc.fq_name.clone()).collect();
        let registered = RegisteredCollector {
            reader: Arc::new(Reader::new(collector.clone())),
            native,
            names,
            labels: descs.first().map_or(Vec::new(), |desc| desc.const_label_pairs.clone()),
            exports: Vec::new(),
        };
        let registered = vacant.insert(registered);
        for target in &tables.targets {
            registered.export_to(target, &self.0.decoration, &tables.excluded_names);
        }
        tables.ids.extend(new_ids);
        tables.dim_hashes.extend(dim_hashes);
        Ok(())
    }

    /// Removes the collector that has the same descriptors as `c`. Returns an error if there is
    /// none.
    pub fn unregister(&self, c: Box<dyn Collector>) -> Result<()> {
        let descs = c.desc();
        let mut ids = sorted_ids(&descs);
        ids.dedup();
        let mut tables = self.lock_tables();
        let Some(mut removed) = tables.collectors.remove(&ids) else {
            let names: Vec<_> = descs.iter().map(|desc| &desc.fq_name).collect();
            return Err(Error::Msg(format!("the collector of {names:?} is not registered")));
        };
        for id in &ids {
            tables.ids.remove(id);
        }
        // Drop the exports under the lock, so that the collector's series end before they can be
        // registered again.
        removed.exports.clear();
        // Unlock first, because the collector's destructor may use the registry.
        drop(tables);
        Ok(())
    }

    /// Excludes every collector that describes the metric `name` from tachometer's snapshots,
    /// including collectors that are registered later.
    ///
    /// An engine calls custom collectors for each snapshot that is requested, and for the periodic ones
    /// unless the program calls [`gather`](Registry::gather). Use this method for a collector that only
    /// `gather` may call.
    /// `name` does not include the registry's prefix. The original crate does not have this method.
    pub fn exclude_from_snapshots(&self, name: &str) {
        let mut tables = self.lock_tables();
        tables.excluded_names.insert(name.to_owned());
        for registered in tables.collectors.values_mut() {
            if registered.names.iter().any(|described| described == name) {
                registered.exports.clear();
            }
        }
    }

    pub(super) fn add_target(&self, target: Target) {
        let tables = &mut *self.lock_tables();
        for registered in tables.collectors.values_mut() {
            registered.export_to(&target, &self.0.decoration, &tables.excluded_names);
        }
        tables.targets.push(target);
    }

    pub(super) fn remove_target(&self, id: usize) {
        let mut tables = self.lock_tables();
        tables.targets.retain(|target| target.id != id);
        for registered in tables.collectors.values_mut() {
            registered.exports.retain(|(target, _)| *target != id);
        }
    }

    /// Collects all metrics. Families are sorted by name and their series by label values.
    /// Families without series are left out.
    ///
    /// The counters, gauges and histograms that are registered directly are read consistently: if
    /// the result includes an update, it also includes every update that happened before that one.
    /// Custom collectors are called first, before those metrics are read.
    pub fn gather(&self) -> Vec<MetricFamily> {
        let tables = self.lock_tables();
        let custom = tables.collectors.values().filter(|entry| entry.native.is_none());
        let custom: Vec<_> =
            custom.map(|entry| (entry.reader.clone(), !entry.exports.is_empty())).collect();
        // Unlock first, because a collector may use the registry.
        drop(tables);
        let mut collected: Vec<_> = custom
            .iter()
            .flat_map(|(reader, has_engine)| reader.read_for_gather(*has_engine))
            .collect();

        // List the series on both sides of the cut; see `Totals::series_at_cut`.
        let list = |native: &Native| (Arc::as_ptr(&native.desc), native.metric.series());
        let earlier_metrics = self.native_metrics();
        let mut earlier: HashMap<_, _> = earlier_metrics.iter().map(list).collect();
        let totals = Totals::of_all();
        let later_metrics = self.native_metrics();
        let later: Vec<_> = later_metrics.iter().map(list).collect();
        for (native, (key, later)) in later_metrics.iter().zip(later) {
            let series = totals.series_at_cut(earlier.remove(&key).unwrap_or_default(), later);
            collected.push(native.read(series, &totals));
        }

        let mut families = BTreeMap::new();
        for mut family in collected.into_iter().filter(|family| !family.get_metric().is_empty()) {
            match families.entry(family.name().to_owned()) {
                Entry::Vacant(vacant) => drop(vacant.insert(family)),
                Entry::Occupied(occupied) => {
                    occupied.into_mut().mut_metric().extend(family.take_metric())
                }
            }
        }
        families.into_values().map(|family| self.sort_and_decorate(family)).collect()
    }

    /// Returns the collectors that are read from the engine's storage.
    fn native_metrics(&self) -> Vec<Native> {
        self.lock_tables().collectors.values().filter_map(|entry| entry.native.clone()).collect()
    }

    /// Sorts the series, and applies the prefix and the labels.
    fn sort_and_decorate(&self, mut family: MetricFamily) -> MetricFamily {
        fn values(metric: &proto::Metric) -> impl Iterator<Item = &str> {
            metric.get_label().iter().map(LabelPair::value)
        }
        family.mut_metric().sort_by(|a, b| {
            let by_label_count = a.get_label().len().cmp(&b.get_label().len());
            by_label_count
                .then_with(|| values(a).cmp(values(b)))
                .then(a.timestamp_ms().cmp(&b.timestamp_ms()))
        });
        family.set_name(self.0.decoration.prefixed_name(family.name()));
        for metric in family.mut_metric().iter_mut() {
            let labels = self.0.decoration.labels.iter().cloned();
            let labels = labels.map(|(name, value)| LabelPair::from_parts(name, value));
            metric.mut_label().extend(labels);
        }
        family
    }

    /// Returns an ID that is unique among the registries that currently exist.
    pub(crate) fn address(&self) -> usize {
        Arc::as_ptr(&self.0).addr()
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let collectors = self.lock_tables().collectors.len();
        f.debug_struct("Registry").field("collectors", &collectors).finish_non_exhaustive()
    }
}

// A panic cannot leave the tables in an inconsistent state.
impl std::panic::UnwindSafe for Registry {}
impl std::panic::RefUnwindSafe for Registry {}

/// Returns the registry of the `register_*!` macros. It is [included](Registry::include_in) in
/// tachometer's global registry.
///
/// With the feature `process` on Linux, it starts with a collector of the process's metrics.
pub fn default_registry() -> &'static Registry {
    static DEFAULT: LazyLock<Registry> = LazyLock::new(|| {
        let registry = Registry::new();
        #[cfg(all(feature = "process", target_os = "linux"))]
        registry
            .register(Box::new(crate::process_collector::ProcessCollector::for_self()))
            .expect("the registry is empty");
        registry.include_in(tachometer_engine::Registry::global());
        registry
    });
    let _no_fork = Busy::enter();
    LazyLock::force(&DEFAULT)
}

/// Adds a collector to the default registry; see [`Registry::register`].
pub fn register(c: Box<dyn Collector>) -> Result<()> {
    default_registry().register(c)
}

/// Removes a collector from the default registry; see [`Registry::unregister`].
pub fn unregister(c: Box<dyn Collector>) -> Result<()> {
    default_registry().unregister(c)
}

/// Collects the metrics of the default registry; see [`Registry::gather`].
pub fn gather() -> Vec<MetricFamily> {
    default_registry().gather()
}
