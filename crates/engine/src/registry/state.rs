//! The tables of a registry, and what holds the slots of its series.

use super::bind::class_of;
use super::durations::DurationScale;
use super::layout::{Labels, ValueSource};
use super::members::Members;
use super::{Definition, Kind, Rejected, expiry, settings};
use crate::Snapshot;
use crate::error::Error;
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::locks;
use tachometer_kernel::shard::binding::Route;
use tachometer_kernel::shard::layout::Range;
use tachometer_kernel::slots::is_sink;
use tachometer_kernel::sync::Ordering;
use tachometer_kernel::sync::held::{Held, lock};

#[derive(Debug, Default)]
pub(crate) struct Inner {
    state: Mutex<Tables>,
}

/// The tables of a registry. Changed only under [`locks::setup`].
#[derive(Debug, Default)]
pub(crate) struct Tables {
    pub(crate) families: BTreeMap<String, Family>,
    /// Name on the page, to the family that claims it.
    pub(super) claims: BTreeMap<String, String>,
    /// The histograms whose series have a [pair of slots](super::durations). Once one has a duration, the definition that snapshots
    /// show for it.
    pub(super) paired: BTreeMap<String, Option<Arc<Definition>>>,
    /// Families with dynamic labels.
    pub(crate) dynamic: Vec<Arc<Members>>,
    pub(crate) rejected: Vec<Rejected>,
    pub(crate) settings: settings::Settings,
    /// What is called before each cut.
    pub(super) collectors: Vec<Collector>,
    /// State of collectors and adapters.
    pub(super) attached: super::attached::Attached,
    /// What lets idle series of a facade go after each cut.
    pub(super) sweepers: Vec<Weak<dyn expiry::Sweep>>,
    /// Rises with every change of what a page shows.
    pub(crate) version: u64,
    /// The fork generation in which an engine runs on this registry.
    pub(crate) running: Option<u64>,
    /// The last complete snapshot of the engine that ran before, with its fork generation: exact sums go on from it.
    pub(super) left: Option<(u64, Arc<Snapshot>)>,
    /// What the bundles registered here say of themselves.
    pub(super) bundles: Vec<Arc<crate::declare::Bundle>>,
    /// Drawn at random: tells its counts from those of another registry or process.
    pub(super) run: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Family {
    pub(crate) definition: Arc<Definition>,
    pub(crate) series: BTreeMap<Labels, Series>,
    /// Only [`outside`](super::outside) has registered it.
    pub(crate) outside: bool,
}

#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) source: ValueSource,
    /// Keeps the slots until the series goes; handles hold it too.
    pub(crate) life: Arc<Life>,
}

/// A function of the host's that is called before each cut.
#[derive(Clone)]
pub(crate) struct Collector {
    pub(crate) call: Arc<dyn Fn() + Send + Sync>,
    /// It goes with that.
    pub(super) owner: Option<Weak<dyn Any + Send + Sync>>,
}

crate::debug! { Collector {} }

/// Holds slots; gives them up when the last handle and the registry have gone.
#[derive(Debug)]
pub(crate) struct Life(pub(crate) Option<Range>);

impl Drop for Life {
    #[allow(unsafe_code)]
    fn drop(&mut self) {
        if let Some(range) = self.0 {
            // SAFETY: a `Life` is made once for each allocated range, and whatever records in the range keeps it.
            unsafe { locks::retire(range) };
        }
    }
}

/// Where a handle records, and what keeps that place.
#[derive(Clone, Debug)]
pub struct HeldSlot {
    pub(crate) slot: usize,
    /// What the slot was allocated for. It decides how the slot is written.
    pub(crate) definition: Arc<Definition>,
    pub(crate) life: Arc<Life>,
    /// Keeps the following slots of an enum family whose series were registered separately.
    _others: Option<Arc<Vec<Arc<Life>>>>,
    /// Dropped after the hold on the slot.
    _let_go: LetGo,
}

impl HeldSlot {
    pub(crate) fn new(slot: usize, definition: Arc<Definition>, life: Arc<Life>) -> HeldSlot {
        HeldSlot { slot, definition, life, _others: None, _let_go: LetGo }
    }

    #[doc(hidden)]
    pub fn slot(&self) -> usize {
        self.slot
    }

    /// How a handle records in the slot.
    pub(crate) fn route(&self) -> Route {
        let route = match self.definition.kind {
            Kind::Histogram => {
                let scale = DurationScale::of(&self.definition);
                Route::histogram(self.slot, self.definition.precision.figures(), scale.0)
            }
            _ => Route::scalar(self.slot),
        };
        if is_sink(self.slot) { route.into_sink() } else { route }
    }
}

/// Counts how often a slot was let go in this process, so that series which wait for that are looked at only then.
#[derive(Clone, Debug)]
struct LetGo;

static LET_GO: AtomicU64 = AtomicU64::new(1);

impl Drop for LetGo {
    fn drop(&mut self) {
        // Release: whoever sees the number sees that the slot has a hold less.
        LET_GO.fetch_add(1, Ordering::Release);
    }
}

/// A number that changes whenever a slot is let go. Never 0.
pub(crate) fn let_go() -> u64 {
    // Acquire: see `LetGo`.
    LET_GO.load(Ordering::Acquire)
}

impl Inner {
    pub(crate) fn lock(&self) -> Held<'_, Tables> {
        lock(&self.state)
    }
}

impl Inner {
    /// Marks the registry as served by an engine of fork generation `generation`. Returns what the one before left.
    pub(crate) fn claim_engine(&self, generation: u64) -> Result<Option<Arc<Snapshot>>, Error> {
        let _setup = locks::setup();
        let mut state = self.lock();
        if state.running == Some(generation) {
            return Err(Error::AlreadyRunning);
        }
        state.running = Some(generation);
        Ok(state.left.take().filter(|left| left.0 == generation).map(|left| left.1))
    }

    /// The engine has stopped, and leaves its last complete snapshot to the next.
    pub(crate) fn release_engine(&self, generation: u64, left: Option<Arc<Snapshot>>) {
        let _setup = locks::setup();
        let mut state = self.lock();
        state.running = None;
        state.left = left.map(|left| (generation, left));
    }

    /// What is to be called before a cut.
    pub(crate) fn collectors(&self) -> Vec<Collector> {
        // As for a change: `fork` knows this lock, not the registry's own.
        let _setup = locks::setup();
        let collectors = &mut self.lock().collectors;
        let is_gone = |owner: &Weak<_>| owner.strong_count() == 0;
        collectors.retain(|collector| !collector.owner.as_ref().is_some_and(is_gone));
        collectors.clone()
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
            self.families
                .insert(name, Family { definition, series: BTreeMap::new(), outside: false });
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
        let slots: Vec<_> = found.iter().filter_map(|s| s.source.slot()).collect();
        let (class, width) = (class_of(definition), DurationScale::of(definition).width());
        let expected = |index| ValueSource::nth(definition.kind, class, slots[0], index * width);
        let mut sources = found.iter().map(|series| &series.source).enumerate();
        let mut whole = slots.len() == labels.len()
            && sources.all(|(index, source)| source.is_same(&expected(index)));
        if definition.kind == Kind::StateSet {
            // Not some of the states of another set.
            let of_set = series.values().filter(|s| s.source.slot() == slots.first().copied());
            whole &= of_set.count() == labels.len();
        }
        if !whole {
            let existing = format!(
                "{definition}, some of the series as single ones, with a callback, or with other states"
            );
            let refused = format!("{definition} with {} series", labels.len());
            return Err(Error::Conflict { existing, refused });
        }
        let first = HeldSlot::new(slots[0], family.definition.clone(), found[0].life.clone());
        // Series that were registered separately could otherwise expire separately.
        let lives = found.iter().map(|series| &series.life);
        let others: Vec<_> =
            lives.filter(|life| !Arc::ptr_eq(life, &first.life)).cloned().collect();
        Ok(Some(HeldSlot { _others: (!others.is_empty()).then(|| Arc::new(others)), ..first }))
    }

    pub(crate) fn insert(&mut self, definition: &Definition, labels: Labels, series: Series) {
        let family = self.families.get_mut(&definition.name).expect("made by `family`");
        family.series.insert(labels, series);
        self.version += 1;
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
