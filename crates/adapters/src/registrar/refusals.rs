//! Counts the updates that an adapter could not record.

use crate::series_cache::{EndFlag, SeriesCache};
use tachometer_engine::adapter::{ADAPTER_REFUSALS, SlotGuard, register_slot};
use tachometer_engine::{Counter, Error, Kind, Registry, WeakRegistry};

/// One counter for each reason.
#[derive(Debug)]
pub(crate) struct RefusalCounters {
    /// Updates of metrics that are registered with another type, or cannot be registered at all.
    pub(crate) conflict: RefusalCounter,
    /// New series beyond a metric's limit.
    pub(crate) limit: RefusalCounter,
    /// Values that the metric cannot hold.
    pub(crate) value: RefusalCounter,
}

impl RefusalCounters {
    pub(super) fn new(registry: &Registry, adapter: &'static str) -> Result<Self, Error> {
        Ok(RefusalCounters {
            conflict: RefusalCounter::new(registry, adapter, "conflict")?,
            limit: RefusalCounter::new(registry, adapter, "limit")?,
            value: RefusalCounter::new(registry, adapter, "value")?,
        })
    }
}

/// A counter that returns after it was unregistered, as the adapter's other series do.
#[derive(Debug)]
pub(crate) struct RefusalCounter {
    counter: Counter,
    ended: EndFlag,
    /// The series that has replaced `counter`.
    returned: SeriesCache<(), Counter>,
    registry: WeakRegistry,
    adapter: &'static str,
    reason: &'static str,
}

impl RefusalCounter {
    fn new(
        registry: &Registry,
        adapter: &'static str,
        reason: &'static str,
    ) -> Result<Self, Error> {
        let slot = register(registry, adapter, reason)?;
        let ended = EndFlag::of(&slot);
        let counter = slot.into_handle().expect("the series is a counter");
        let (returned, registry) = (SeriesCache::new(), registry.downgrade());
        Ok(RefusalCounter { counter, ended, returned, registry, adapter, reason })
    }

    pub(crate) fn inc(&self) {
        self.add(1);
    }

    #[inline(never)]
    pub(crate) fn add(&self, n: u64) {
        if !self.ended.is_set() {
            self.counter.add(n);
        } else if n > 0 {
            let create = || {
                let slot = register(&self.registry.upgrade()?, self.adapter, self.reason).ok()?;
                Some((slot.clone().into_handle()?, Some(()), vec![slot]))
            };
            self.returned.with_or_insert(0, |_| true, |counter| counter.add(n), create);
        }
    }
}

fn register(registry: &Registry, adapter: &str, reason: &str) -> Result<SlotGuard, Error> {
    let help = "Metrics or updates that an adapter could not record unchanged, by reason.";
    let metric = registry.metric(ADAPTER_REFUSALS, help);
    register_slot(metric.label("facade", adapter).label("reason", reason), Kind::Counter)
}
