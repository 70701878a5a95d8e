//! Counts the updates that an adapter could not record.

use crate::series_cache::EndFlag;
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
        Ok(RefusalCounter { counter, ended, registry: registry.downgrade(), adapter, reason })
    }

    pub(crate) fn inc(&self) {
        self.add(1);
    }

    #[inline(never)]
    pub(crate) fn add(&self, n: u64) {
        if !self.ended.is_set() {
            self.counter.add(n);
        } else if n > 0
            && let Some(registry) = self.registry.upgrade()
            && let Ok(slot) = register(&registry, self.adapter, self.reason)
            && let Some(counter) = slot.into_handle::<Counter>()
        {
            counter.add(n);
        }
    }
}

fn register(registry: &Registry, adapter: &str, reason: &str) -> Result<SlotGuard, Error> {
    let help = "Metrics or updates that an adapter could not record unchanged, by reason.";
    let metric = registry.metric(ADAPTER_REFUSALS, help);
    register_slot(metric.label("facade", adapter).label("reason", reason), Kind::Counter)
}
