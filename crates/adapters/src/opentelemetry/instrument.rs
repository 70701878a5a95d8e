//! Synchronous instruments, which find the series for the attributes of each update.

use super::record::Record;
use crate::cache::{Cache, HASHER};
use crate::registrar::{Conversion, NativeMetric, Registrar, ResolvedSeries};
use opentelemetry::KeyValue;
#[cfg(feature = "opentelemetry-bound")]
use opentelemetry::metrics::BoundSyncInstrument;
use opentelemetry::metrics::SyncInstrument;
use std::borrow::Cow;
use std::hash::BuildHasher as _;
use std::sync::Arc;

/// One instrument, with a cache that maps attributes to its series. `M` is the metric type, and `F`
/// is the `Record` implementation that records a value in it.
pub(super) struct Instrument<M, F> {
    registrar: Arc<Registrar>,
    name: Cow<'static, str>,
    /// How values in the instrument's unit are converted to integers. `None` unless the instrument
    /// was built with a unit of time or size.
    conversion: Option<Conversion>,
    series: Cache<Arc<[KeyValue]>, Arc<ResolvedSeries<M>>>,
    record: F,
}

impl<M: NativeMetric, F> Instrument<M, F> {
    pub(super) fn new(
        registrar: Arc<Registrar>,
        name: Cow<'static, str>,
        conversion: Option<Conversion>,
        record: F,
    ) -> Self {
        Instrument { registrar, name, conversion, series: Cache::new(), record }
    }

    /// Applies `read` to the series of `attributes`, which is created if it is new. Returns `None`
    /// if the name is registered with another type.
    fn with_series<R>(
        &self,
        attributes: &[KeyValue],
        read: impl Fn(&ResolvedSeries<M>) -> R,
    ) -> Option<R> {
        let create = || {
            let values: Vec<_> = attributes.iter().map(|pair| pair.value.as_str()).collect();
            let keys = attributes.iter().map(|pair| pair.key.as_str());
            let labels = keys.zip(values.iter().map(|value| &**value));
            let mut resolved = self.registrar.find_or_register::<M>(&self.name, labels)?;
            // Instruments with the same name may have different units, such as seconds and
            // milliseconds. If both convert to the same recorded unit, use this instrument's scale.
            if let Some(conversion) = self.conversion
                && conversion.unit == resolved.conversion.unit
            {
                resolved.conversion = conversion;
            }
            let key =
                self.registrar.may_cache(&resolved, self.series.len()).then(|| attributes.into());
            Some((Arc::new(resolved), key))
        };
        let hash = HASHER.hash_one(attributes);
        let is_key = |key: &Arc<[KeyValue]>| **key == *attributes;
        self.series.with_or_insert(hash, is_key, |resolved| read(resolved), create)
    }
}

impl<M, T, F> SyncInstrument<T> for Instrument<M, F>
where
    M: NativeMetric + Clone + Send + Sync,
    T: Copy,
    F: Record<M, T>,
{
    fn measure(&self, value: T, attributes: &[KeyValue]) {
        let refused = &self.registrar.refused;
        let record = |resolved: &ResolvedSeries<M>| self.record.record(resolved, value, refused);
        if !self.record.accepts(value) {
            refused.value.inc();
        } else if self.with_series(attributes, record).is_none() {
            refused.conflict.inc();
        }
    }

    #[cfg(feature = "opentelemetry-bound")]
    fn bind(&self, attributes: &[KeyValue]) -> Box<dyn BoundSyncInstrument<T> + Send + Sync> {
        let registrar = self.registrar.clone();
        match self.with_series(attributes, ResolvedSeries::clone) {
            Some(resolved) => Box::new(Bound { resolved, registrar, record: self.record }),
            None => Box::new(ConflictingBound(registrar)),
        }
    }
}

/// The result of `bind`: one series of an instrument, whose attributes were looked up in advance.
#[cfg(feature = "opentelemetry-bound")]
struct Bound<M, F> {
    resolved: ResolvedSeries<M>,
    registrar: Arc<Registrar>,
    record: F,
}

#[cfg(feature = "opentelemetry-bound")]
impl<M: Send + Sync, T, F: Record<M, T>> BoundSyncInstrument<T> for Bound<M, F> {
    fn measure(&self, value: T) {
        self.record.record(&self.resolved, value, &self.registrar.refused);
    }
}

/// The bound series of an instrument whose name is registered with another type. Every update is
/// refused.
#[cfg(feature = "opentelemetry-bound")]
struct ConflictingBound(Arc<Registrar>);

#[cfg(feature = "opentelemetry-bound")]
impl<T> BoundSyncInstrument<T> for ConflictingBound {
    fn measure(&self, _: T) {
        self.0.refused.conflict.inc();
    }
}
