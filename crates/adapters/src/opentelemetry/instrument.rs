//! Synchronous instruments, which find the series for the attributes of each update.

use super::record::Record;
use crate::cache::HASHER;
use crate::registrar::{BeyondLimit, Conversion, NativeMetric, Registrar, ResolvedSeries};
#[cfg(feature = "opentelemetry-bound")]
use crate::series_cache::EndFlag;
use crate::series_cache::SeriesCache;
use opentelemetry::KeyValue;
#[cfg(feature = "opentelemetry-bound")]
use opentelemetry::metrics::BoundSyncInstrument;
use opentelemetry::metrics::SyncInstrument;
use std::borrow::Cow;
use std::hash::BuildHasher as _;
use std::sync::Arc;

/// One instrument, with a cache that maps attributes to its series. `M` is the metric type, and `F`
/// is the `Record` implementation that records a value in it.
#[derive(Clone)]
pub(super) struct Instrument<M, F> {
    registrar: Arc<Registrar>,
    name: Cow<'static, str>,
    /// How values in the instrument's unit are converted to integers. `None` unless the instrument
    /// was built with a unit of time or size.
    conversion: Option<Conversion>,
    series: SeriesCache<Arc<[KeyValue]>, Arc<ResolvedSeries<M>>>,
    record: F,
}

impl<M: NativeMetric + Send + Sync, F> Instrument<M, F> {
    pub(super) fn new(
        registrar: Arc<Registrar>,
        name: Cow<'static, str>,
        conversion: Option<Conversion>,
        record: F,
    ) -> Self {
        Instrument { registrar, name, conversion, series: SeriesCache::new(), record }
    }

    /// Applies `read` to the series of `attributes`, which is created if it is new. Returns `None`
    /// if the name is registered with another type.
    fn with_series<R>(
        &self,
        attributes: &[KeyValue],
        beyond_limit: BeyondLimit,
        read: impl Fn(&ResolvedSeries<M>) -> R,
    ) -> Option<R> {
        let create = || {
            let values: Vec<_> = attributes.iter().map(|pair| pair.value.as_str()).collect();
            let keys = attributes.iter().map(|pair| pair.key.as_str());
            let labels = keys.zip(values.iter().map(|value| &**value));
            let mut resolved =
                self.registrar.find_or_register::<M>(&self.name, labels, beyond_limit)?;
            // Instruments with the same name may have different units, such as seconds and
            // milliseconds. If both convert to the same recorded unit, use this instrument's scale.
            if let Some(conversion) = self.conversion
                && conversion.unit == resolved.conversion.unit
            {
                resolved.conversion = conversion;
            }
            let key =
                self.registrar.may_cache(&resolved, self.series.len()).then(|| attributes.into());
            let slots = vec![resolved.slot.clone()];
            Some((Arc::new(resolved), key, slots))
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
        let record =
            |resolved: &ResolvedSeries<M>| self.record.record(resolved, value, &self.registrar);
        if !self.record.accepts(value) {
            refused.value.inc();
        } else if self.with_series(attributes, F::BEYOND_LIMIT, record).is_none() {
            refused.conflict.inc();
        }
    }

    #[cfg(feature = "opentelemetry-bound")]
    fn bind(&self, attributes: &[KeyValue]) -> Box<dyn BoundSyncInstrument<T> + Send + Sync> {
        let Some(resolved) = self.with_series(attributes, F::BEYOND_LIMIT, ResolvedSeries::clone)
        else {
            return Box::new(ConflictingBound(self.registrar.clone()));
        };
        let ended = EndFlag::of(&resolved.slot);
        Box::new(Bound { resolved, ended, instrument: self.clone(), attributes: attributes.into() })
    }
}

/// The result of `bind`: one series of an instrument, whose attributes were looked up in advance.
#[cfg(feature = "opentelemetry-bound")]
struct Bound<M, F> {
    resolved: ResolvedSeries<M>,
    /// Once this is set, each update looks the series up.
    ended: EndFlag,
    instrument: Instrument<M, F>,
    attributes: Box<[KeyValue]>,
}

#[cfg(feature = "opentelemetry-bound")]
impl<M, F> Bound<M, F> {
    #[cold]
    #[inline(never)]
    fn measure_unbound<T>(&self, value: T)
    where
        Instrument<M, F>: SyncInstrument<T>,
    {
        self.instrument.measure(value, &self.attributes);
    }
}

#[cfg(feature = "opentelemetry-bound")]
impl<M, T, F> BoundSyncInstrument<T> for Bound<M, F>
where
    M: NativeMetric + Clone + Send + Sync,
    T: Copy,
    F: Record<M, T>,
{
    fn measure(&self, value: T) {
        if self.ended.is_set() {
            return self.measure_unbound(value);
        }
        let Instrument { record, registrar, .. } = &self.instrument;
        record.record(&self.resolved, value, registrar);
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
