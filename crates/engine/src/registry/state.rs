//! The tables of a registry.

use super::durations::DurationScale;
use super::held::{HeldSlot, Life};
use super::interner::Interner;
use super::layout::{Labels, ValueSource};
use super::members::Members;
use super::scan::List;
use super::{Definition, Kind, Rejected, expiry, settings};
use crate::error::Error;
use std::any::Any;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::locks;
use tachometer_kernel::sync::held::{Held, lock};

#[derive(Debug, Default)]
pub(crate) struct Inner {
    state: Mutex<Tables>,
    /// Held while waiting for `state`, so that a thread which reads in chunks cannot overtake a waiting one.
    turnstile: Mutex<()>,
}

/// The tables of a registry. Locked only under [`locks::setup`] or [`locks::cutter`], which `fork` waits for.
#[derive(Debug, Default)]
pub(crate) struct Tables {
    pub(crate) families: BTreeMap<String, Family>,
    /// Name on the page, to the family that claims it.
    pub(super) claims: BTreeMap<String, String>,
    /// The histograms whose series have a [pair of slots](super::durations). Once one has a duration, the definition that snapshots
    /// show for it.
    pub(super) paired: BTreeMap<String, Option<Arc<Definition>>>,
    /// All families with dynamic labels, for expiry.
    pub(super) dynamic: List<Arc<Members>>,
    pub(super) labels: Interner,
    /// The number of layouts that were started, modulo 2³².
    pub(super) epoch: u32,
    pub(crate) rejected: Vec<Rejected>,
    pub(crate) settings: settings::Settings,
    /// What is called before each cut.
    pub(super) collectors: List<Collector>,
    /// State of collectors and adapters.
    pub(super) attached: super::attached::Attached,
    /// What lets idle series of a facade go after each cut.
    pub(super) sweepers: List<Weak<dyn expiry::Sweep>>,
    /// Rises with every change of what a page shows.
    pub(crate) version: u64,
    /// The fork generation in which an engine runs on this registry.
    pub(crate) running: Option<u64>,
    /// The last complete snapshot of the engine that ran before, with its fork generation. It has the creation times of the series.
    pub(super) left: Option<(u64, Arc<dyn Any + Send + Sync>)>,
    /// What the bundles registered here say of themselves.
    pub(super) bundles: Vec<Arc<crate::declare::Bundle>>,
    /// Drawn at random: tells its counts from those of another registry or process.
    pub(super) run: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Family {
    pub(crate) definition: Arc<Definition>,
    pub(crate) series: BTreeMap<Labels, Series>,
    /// Its families with dynamic labels, by scope.
    pub(super) dynamic: BTreeMap<Labels, Arc<Members>>,
    /// Only [`outside`](super::outside) has registered it.
    pub(crate) outside: bool,
}

#[derive(Debug)]
pub(crate) struct Series {
    /// Keeps the slots until the series goes; handles hold it too.
    pub(super) life: Arc<Life>,
    /// The distance from the first slot of `life`, in slots; in a state set, the index of the state.
    offset: u32,
    /// Equal to [`Tables::epoch`] if the series was registered after the latest layout was started.
    pub(super) epoch: u32,
}

impl Series {
    pub(super) fn source(&self) -> ValueSource {
        self.life.source(self.offset as usize)
    }

    /// Holds the slot of the series, if it has one.
    pub(super) fn hold(&self) -> Option<HeldSlot> {
        Some(HeldSlot::sharing(self.source().slot()?, &[&self.life]))
    }
}

/// A function of the host's that is called before each cut.
#[derive(Clone)]
pub(crate) struct Collector {
    pub(crate) call: Arc<dyn Fn() + Send + Sync>,
    /// It goes with that.
    pub(super) owner: Option<Weak<dyn Any + Send + Sync>>,
}

crate::debug! { Collector {} }

impl Inner {
    pub(crate) fn lock(&self) -> Held<'_, Tables> {
        let _turn = lock(&self.turnstile);
        lock(&self.state)
    }

    /// Marks the registry as served by an engine of fork generation `generation`. Returns what the one before left.
    pub(crate) fn claim_engine<T: Any + Send + Sync>(
        &self,
        generation: u64,
    ) -> Result<Option<Arc<T>>, Error> {
        let _setup = locks::setup();
        let mut state = self.lock();
        if state.running == Some(generation) {
            return Err(Error::AlreadyRunning);
        }
        state.running = Some(generation);
        let left = state.left.take().filter(|left| left.0 == generation);
        Ok(left.and_then(|left| left.1.downcast().ok()))
    }

    /// The engine has stopped, and leaves its last complete snapshot to the next.
    pub(crate) fn release_engine<T: Any + Send + Sync>(
        &self,
        generation: u64,
        left: Option<Arc<T>>,
    ) {
        let _setup = locks::setup();
        let mut state = self.lock();
        state.running = None;
        state.left = left.map(|left| (generation, left as _));
    }

    /// What is to be called before a cut. Takes the cutter's lock.
    pub(crate) fn collectors(&self) -> Vec<Collector> {
        let _no_fork = locks::cutter();
        let is_alive = |one: &Collector| one.owner.as_ref().is_none_or(|o| o.strong_count() > 0);
        let mut all = Vec::new();
        self.for_each(
            |tables| &mut tables.collectors,
            |one| is_alive(one).then(|| one.clone()),
            |one| all.push(one),
        );
        all
    }
}

impl Tables {
    /// Whether a family of `definition` is registered, or may be.
    pub(crate) fn check(&self, definition: &Definition) -> Result<(), Error> {
        let other = match self.families.get(&definition.name) {
            Some(family) => (*family.definition != *definition).then_some(family),
            None => {
                let taken = definition.claims().find_map(|claim| self.claims.get(&claim));
                taken.map(|owner| &self.families[owner])
            }
        };
        match other.map(|family| family.definition.to_string()) {
            Some(existing) => Err(Error::Conflict { existing, refused: definition.to_string() }),
            None => Ok(()),
        }
    }

    /// The family of `definition`, made now if its name is free.
    pub(crate) fn family(&mut self, definition: &Definition) -> Result<&mut Family, Error> {
        self.check(definition)?;
        if !self.families.contains_key(&definition.name) {
            for claim in definition.claims() {
                self.claims.insert(claim, definition.name.clone());
            }
            if DurationScale::of(definition).is_paired() {
                self.paired.insert(definition.name.clone(), None);
            }
            let definition = Arc::new(definition.clone());
            let name = definition.name.clone();
            let (series, dynamic) = Default::default();
            self.families.insert(name, Family { definition, series, dynamic, outside: false });
            self.version += 1;
        }
        let family = self.families.get_mut(&definition.name).expect("inserted above");
        family.outside = false;
        Ok(family)
    }

    /// The series of `labels`, if they are registered, in neighbouring slots.
    pub(super) fn find(
        &self,
        definition: &Definition,
        labels: &[Labels],
    ) -> Result<Option<HeldSlot>, Error> {
        let Some(family) = self.families.get(&definition.name) else { return Ok(None) };
        let series = &family.series;
        let found: Vec<_> = labels.iter().filter_map(|l| series.get(l)).collect();
        if found.is_empty() {
            return Ok(None);
        }
        let slots: Vec<_> = found.iter().filter_map(|s| s.source().slot()).collect();
        let width = DurationScale::of(definition).width();
        let expected = |index| ValueSource::nth(definition.kind, slots[0], index * width);
        let mut sources = found.iter().map(|series| series.source()).enumerate();
        let mut whole = slots.len() == labels.len()
            && sources.all(|(index, source)| source.is_same(&expected(index)));
        if definition.kind == Kind::StateSet {
            // Not some of the states of another set.
            whole &= found[0].life.states() == Some(labels.len());
        }
        if !whole {
            let existing = format!(
                "{definition}, some of the series as single ones, with a callback, or with other states"
            );
            let refused = format!("{definition} with {} series", labels.len());
            return Err(Error::Conflict { existing, refused });
        }
        // Series that were registered separately could otherwise expire separately.
        let mut owners: Vec<_> = found.iter().map(|series| &series.life).collect();
        owners.dedup_by(|a, b| Arc::ptr_eq(a, b));
        Ok(Some(HeldSlot::sharing(slots[0], &owners)))
    }

    /// Adds the series at `offset` in `life` to the family `name`, or replaces that of the same labels. Returns the shared labels.
    pub(super) fn insert(
        &mut self,
        name: &str,
        labels: Labels,
        life: Arc<Life>,
        offset: usize,
    ) -> Labels {
        let labels = self.labels.intern(labels);
        let family = self.families.get_mut(name).expect("made by `family`");
        let series = Series { life, offset: offset as u32, epoch: self.epoch };
        match family.series.entry(labels.clone()) {
            Entry::Vacant(entry) => drop(entry.insert(series)),
            // A layout that is being built still needs a series of these labels.
            Entry::Occupied(mut entry) => {
                drop(entry.insert(Series { epoch: entry.get().epoch, ..series }))
            }
        }
        self.version += 1;
        labels
    }

    /// Makes `held` the series of `labels`, unless it was adopted from that series. Returns the shared labels.
    pub(super) fn insert_held(&mut self, labels: Labels, held: &HeldSlot) -> Labels {
        let name = &held.definition().name;
        match self.families.get(name).and_then(|family| family.series.get_key_value(&labels)) {
            Some((labels, series)) if series.source().slot() == Some(held.slot()) => labels.clone(),
            _ => self.insert(name, labels, held.life.clone(), 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Engine, Gauge, ManualClock, Registry};
    use std::sync::Arc;
    use std::time::Duration;

    #[test]
    fn what_an_owner_has_called_before_snapshots_goes_with_it() {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let calls = registry.gauge("calls", "Calls.").unwrap();
        // It holds the registry, as one does that registers series.
        let owner = Arc::new((registry.clone(), calls));
        registry.before_snapshots_of(&owner, |(_, calls): &(Registry, Gauge)| calls.add(1.0));
        registry.before_snapshots(|| ());
        assert_eq!([1.0, 2.0], [(); 2].map(|()| engine.refresh().gauge("calls").unwrap()));
        assert_eq!(registry.inner.collectors().len(), 2);
        drop(owner);
        engine.refresh();
        assert_eq!(registry.inner.collectors().len(), 1);
    }
}
