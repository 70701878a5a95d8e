//! The series behind the handle of a float histogram, and the registration of a `static` one.

use super::buckets::ExactBuckets;
use crate::record::builder::register_slot;
use crate::record::late::Late;
use crate::record::target::{Change, IfMissing, Record, Storage, Target, update_at};
use crate::registry::allocation::{NO_HDR_SLOT, Place};
use crate::registry::{Holder, SlotGuard};
use crate::{Definition, Error, Kind, Registry, Unit};
use std::sync::Arc;
use tachometer_kernel::binding::Route;
use tachometer_kernel::record::Update;
use tachometer_kernel::slots::SINK;
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_model::definition::DefinitionExt as _;

/// One series of a float histogram.
#[derive(Clone, Debug)]
pub(crate) struct FloatSeries {
    route: Route,
    hdr_slot: u32,
    /// `None` if there is no `guard`.
    buckets: Option<&'static ExactBuckets>,
    /// Keeps the series' storage allocated. If the metric has no storage for floats, this is the
    /// slot of a counter of its updates, and `route` is unbound.
    guard: Result<SlotGuard, u32>,
    holder: Option<Arc<Holder>>,
}

/// The series of a `static` that cannot register itself now.
static DISCARDING: FloatSeries = FloatSeries::rejected(SINK as u32);

impl FloatSeries {
    #[inline]
    pub(crate) fn new(guard: SlotGuard, buckets: Option<&'static ExactBuckets>) -> FloatSeries {
        let route = Route::new(guard.slot(), 0);
        FloatSeries { route, hdr_slot: guard.hdr_slot(), buckets, guard: Ok(guard), holder: None }
    }

    /// Returns the series of a float histogram that was just registered.
    pub(crate) fn of(guard: SlotGuard) -> FloatSeries {
        let buckets = ExactBuckets::of(guard.definition());
        FloatSeries::new(guard, Some(buckets))
    }

    /// Like [`FloatSeries::of`], for a series that was registered through `registry`.
    pub(crate) fn owned(guard: SlotGuard, registry: &Registry) -> FloatSeries {
        FloatSeries { holder: registry.holder(), ..FloatSeries::of(guard) }
    }

    /// Returns a series that only counts its updates, in the integer counter in `slot`.
    pub(crate) const fn rejected(slot: u32) -> FloatSeries {
        FloatSeries {
            route: Route::UNBOUND,
            hdr_slot: NO_HDR_SLOT,
            buckets: None,
            holder: None,
            guard: Err(slot),
        }
    }

    #[cold]
    #[inline(never)]
    fn update_slowly(&self, change: impl Change) {
        match &self.guard {
            Ok(guard) => change.apply_slowly(guard.place()),
            Err(slot) => update_at(Place::of(*slot), |slot| Update::Add { slot, n: 1 }),
        }
    }
}

impl Record for &FloatSeries {
    #[inline(always)]
    fn update(self, change: impl Change) {
        let slot = self.route.scalar();
        if !change.try_apply(Place { slot, hdr_slot: self.hdr_slot }) {
            self.update_slowly(change);
        }
    }

    #[inline(always)]
    fn storage(&self) -> Storage {
        self.buckets.map_or(Storage::Scalar, Storage::Exact)
    }
}

impl Target for &FloatSeries {
    #[inline(always)]
    fn with_series<T>(
        self,
        if_missing: IfMissing,
        f: impl FnOnce(Place, Option<&SlotGuard>) -> T,
    ) -> Option<T> {
        match (&self.guard, if_missing) {
            (Ok(guard), _) => {
                Some(f(Place { slot: guard.slot() as u32, hdr_slot: self.hdr_slot }, Some(guard)))
            }
            (Err(slot), IfMissing::Create) => Some(f(Place::of(*slot), None)),
            (Err(_), IfMissing::Skip) => None,
        }
    }

    fn unregister(self) {
        if let Ok(guard) = &self.guard {
            guard.unregister(self.holder.as_deref());
        }
    }
}

/// What a `static` float histogram is registered as.
#[derive(Clone, Copy, Debug)]
pub(super) struct Declaration {
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    pub(super) bounds: &'static [f64],
    /// Whether the handle takes only integers.
    pub(super) is_whole: bool,
}

impl Declaration {
    /// Registers the series in the global registry, which then keeps it for good.
    #[inline]
    fn register(&self) -> Result<SlotGuard, Error> {
        let registry = Registry::global();
        // Another thread can unregister the series before it is pinned.
        loop {
            let mut metric = registry.metric(self.name, self.help);
            metric.options.is_whole = self.is_whole;
            let guard = register_slot(metric.with_bounds(self.bounds)?, Kind::FloatHistogram)?;
            if registry.pin(&guard) {
                return Ok(guard);
            }
        }
    }
}

/// The untyped core of the handle of a float histogram.
#[derive(Debug)]
pub(crate) struct FloatHandle(Late<FloatSeries, Declaration>);

impl FloatHandle {
    pub(super) const fn declared(declaration: Declaration) -> FloatHandle {
        FloatHandle(Late::declared(declaration))
    }

    #[inline]
    pub(crate) fn bound(series: FloatSeries) -> FloatHandle {
        FloatHandle(Late::Given(series))
    }

    /// Returns the series, and registers a `static` if necessary.
    #[inline(always)]
    pub(crate) fn series(&self) -> &FloatSeries {
        match self.0.get() {
            Some(series) => series,
            None => self.bind(),
        }
    }

    /// Registering allocates, so it is skipped on reentry into the engine.
    #[cold]
    #[inline]
    fn bind(&self) -> &FloatSeries {
        let Some(_busy) = Busy::begin() else { return &DISCARDING };
        self.0.get_or_init(|declaration| match declaration.register() {
            Ok(guard) => FloatSeries::of(guard),
            Err(error) => {
                let counter = Definition::new(declaration.name, "", Kind::Counter, Unit::None);
                FloatSeries::rejected(Registry::global().reject(&counter, 1, error).slot() as u32)
            }
        })
    }

    /// Registers a `static` handle, and returns the reason if the registry rejects it.
    #[inline]
    pub(super) fn register(&self) -> Result<(), Error> {
        if let Late::Declared(_, declaration) = &self.0 {
            declaration.register()?;
            self.series();
        }
        Ok(())
    }
}

impl Clone for FloatHandle {
    #[inline]
    fn clone(&self) -> FloatHandle {
        FloatHandle::bound(self.series().clone())
    }
}
