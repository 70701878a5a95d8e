//! Synchronous instruments, which find the series for the attributes of each update.

use super::record::Record;
use crate::cache::HASHER;
use crate::registrar::{
    BeyondLimit, Conversion, NativeMetric, Registrar, ResolvedSeries, Rounding,
};
#[cfg(feature = "opentelemetry-bound")]
use crate::series_cache::EndFlag;
use crate::series_cache::SeriesCache;
#[cfg(feature = "opentelemetry-bound")]
use opentelemetry::metrics::BoundSyncInstrument;
use opentelemetry::metrics::SyncInstrument;
use opentelemetry::{KeyValue, Value};
use std::borrow::Cow;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use tachometer_engine::adapter::GaugeChange;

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
            let values = texts_of(attributes);
            let labels = labels_of(attributes, &values);
            let booleans = labels.clone().zip(attributes);
            let booleans = booleans.filter(|(_, pair)| matches!(pair.value, Value::Bool(_)));
            let kept = Vec::from_iter(booleans.map(|(label, _)| label));
            let mut resolved =
                self.registrar.find_or_register::<M>(&self.name, labels, &kept, beyond_limit)?;
            // Instruments with the same name may have different units, such as seconds and
            // milliseconds. If both convert to the same recorded unit, use this instrument's scale.
            if let Some(conversion) = self.conversion
                && conversion.unit == resolved.rounding.conversion.unit
            {
                resolved.rounding = Rounding::of(resolved.slot.definition(), conversion);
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

    /// Notes that an up-down counter adds `amount` to its overflow series. Returns `false` instead
    /// if `attributes` no longer belong there.
    #[cold]
    fn note_overflow(&self, attributes: &[KeyValue], amount: f64) -> bool {
        let (values, change) = (texts_of(attributes), GaugeChange::Add(amount));
        let labels = labels_of(attributes, &values);
        self.registrar.change_balance(&self.name, labels, BeyondLimit::Overflow, change)
    }
}

fn texts_of(attributes: &[KeyValue]) -> Vec<Cow<'_, str>> {
    attributes.iter().map(|pair| pair.value.as_str()).collect()
}

/// Pairs the keys of `attributes` with `values`, which are their [`texts_of`].
fn labels_of<'a>(
    attributes: &'a [KeyValue],
    values: &'a [Cow<'a, str>],
) -> impl Iterator<Item = (&'a str, &'a str)> + Clone {
    attributes.iter().map(|pair| pair.key.as_str()).zip(values.iter().map(|value| &**value))
}

impl<M, T, F> SyncInstrument<T> for Instrument<M, F>
where
    M: NativeMetric + Clone + Send + Sync,
    T: Copy,
    F: Record<M, T>,
{
    fn measure(&self, value: T, attributes: &[KeyValue]) {
        let refused = &self.registrar.refused;
        if !self.record.accepts(value) {
            return refused.value.inc();
        }
        let try_record = |resolved: &ResolvedSeries<M>| {
            if let Some(amount) = self.record.signed_amount(value)
                && resolved.is_overflow
                && !self.note_overflow(attributes, amount)
            {
                return false;
            }
            self.record.record(resolved, value, &self.registrar);
            true
        };
        loop {
            match self.with_series(attributes, F::BEYOND_LIMIT, try_record) {
                Some(true) => return,
                Some(false) => {}
                None => return refused.conflict.inc(),
            }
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
        let Instrument { record, registrar, .. } = &self.instrument;
        let has_balance = record.signed_amount(value).is_some() && self.resolved.is_overflow;
        if self.ended.is_set() || has_balance {
            return self.measure_unbound(value);
        }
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
