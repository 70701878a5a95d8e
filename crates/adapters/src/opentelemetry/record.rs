//! Records a value of the OpenTelemetry API in a series of each metric type.

use crate::registrar::{BeyondLimit, NativeMetric, Registrar, ResolvedSeries};
use tachometer_engine::adapter::{OmittedValues, current_trace};
use tachometer_engine::{
    Counter, FloatCounter, FloatHistogram, Gauge, Histogram, Kind, UpDownCounter,
};

/// Records an OpenTelemetry value of type `T` in a series of type `M`.
pub(super) trait Record<M: NativeMetric, T>: Copy + Send + Sync + 'static {
    const BEYOND_LIMIT: BeyondLimit = BeyondLimit::of(M::KIND);

    /// Whether `value` is valid. An invalid value must not create a series.
    #[inline(always)]
    fn accepts(self, _value: T) -> bool {
        true
    }

    /// For an up-down counter, returns the amount by which `value` changes it.
    #[inline(always)]
    fn signed_amount(self, _value: T) -> Option<f64> {
        None
    }

    fn record(self, resolved: &ResolvedSeries<M>, value: T, registrar: &Registrar);
}

impl<M: NativeMetric, T, F: Fn(&ResolvedSeries<M>, T, &Registrar) + Copy + Send + Sync + 'static>
    Record<M, T> for F
{
    #[inline(always)]
    fn record(self, resolved: &ResolvedSeries<M>, value: T, registrar: &Registrar) {
        self(resolved, value, registrar);
    }
}

/// A `Record` implementation that adds floats. It refuses values that are not finite. A counter
/// also refuses negative values.
#[derive(Clone, Copy)]
pub(super) struct AddFloat;

/// Implements `Record` for `AddFloat` on `$metric`. `$minimum` is the smallest accepted value.
macro_rules! impl_add_float {
    ($metric:ident, $minimum:expr) => {
        impl Record<$metric, f64> for AddFloat {
            const BEYOND_LIMIT: BeyondLimit = BeyondLimit::Overflow;

            #[inline(always)]
            fn accepts(self, value: f64) -> bool {
                ($minimum..=f64::MAX).contains(&value)
            }

            #[inline(always)]
            fn signed_amount(self, value: f64) -> Option<f64> {
                (<$metric>::KIND == Kind::Gauge).then_some(value)
            }

            #[inline(always)]
            fn record(self, resolved: &ResolvedSeries<$metric>, value: f64, registrar: &Registrar) {
                if Record::<$metric, f64>::accepts(self, value) {
                    resolved.metric.add(value);
                } else {
                    registrar.refused.value.inc();
                }
            }
        }
    };
}
impl_add_float!(FloatCounter, 0.0);
impl_add_float!(Gauge, f64::MIN);

/// A `Record` implementation that records a histogram's values in their own unit. It refuses values
/// that are not finite.
#[derive(Clone, Copy)]
pub(super) struct RecordUnscaled {
    /// Whether values get an exemplar of the current trace.
    pub(super) is_traced: bool,
}

impl Record<FloatHistogram, f64> for RecordUnscaled {
    #[inline]
    fn record(self, resolved: &ResolvedSeries<FloatHistogram>, value: f64, registrar: &Registrar) {
        if !value.is_finite() {
            registrar.refused.value.inc();
        } else if self.is_traced
            && let Some((trace_id, span_id)) = current_trace()
        {
            resolved.metric.record_with_exemplar(value, trace_id, span_id);
        } else {
            resolved.metric.record(value);
        }
    }
}

impl Record<FloatHistogram, u64> for RecordUnscaled {
    #[inline]
    fn record(self, resolved: &ResolvedSeries<FloatHistogram>, value: u64, registrar: &Registrar) {
        self.record(resolved, value as f64, registrar);
    }
}

#[inline]
pub(super) fn add(resolved: &ResolvedSeries<Counter>, value: u64, _: &Registrar) {
    resolved.metric.add(value);
}

/// A `Record` implementation that adds integers to an up-down counter.
#[derive(Clone, Copy)]
pub(super) struct AddSigned;

impl Record<UpDownCounter, i64> for AddSigned {
    #[inline(always)]
    fn signed_amount(self, value: i64) -> Option<f64> {
        Some(value as f64)
    }

    #[inline(always)]
    fn record(self, resolved: &ResolvedSeries<UpDownCounter>, value: i64, _: &Registrar) {
        resolved.metric.add(value);
    }
}

/// Records an integer without converting it to a float, which could round it.
#[inline]
pub(super) fn record_integer<const IS_TRACED: bool>(
    resolved: &ResolvedSeries<Histogram>,
    value: u64,
    registrar: &Registrar,
) {
    let recorded = match resolved.rounding.conversion.scale {
        1.0 => Some(value),
        scale => value.checked_mul(scale as u64),
    };
    match recorded {
        Some(recorded) => observe::<IS_TRACED>(&resolved.metric, recorded),
        None => record_omitted(resolved, resolved.rounding.to_exported(value as f64), registrar),
    }
}

#[inline]
pub(super) fn record_float<const IS_TRACED: bool>(
    resolved: &ResolvedSeries<Histogram>,
    value: f64,
    registrar: &Registrar,
) {
    match resolved.rounding.to_integer(value) {
        Some(recorded) => observe::<IS_TRACED>(&resolved.metric, recorded),
        None => record_omitted(resolved, resolved.rounding.to_exported(value), registrar),
    }
}

/// Records a value, in the exported unit, that the histogram's buckets cannot hold. Like the SDK,
/// it ignores one that is not finite.
#[cold]
fn record_omitted(resolved: &ResolvedSeries<Histogram>, value: f64, registrar: &Registrar) {
    let find = || OmittedValues::of(&registrar.registry.upgrade()?, &resolved.slot);
    if value.is_finite()
        && let Some(omitted) = resolved.omitted.get_or_init(find)
    {
        omitted.record(value, 1);
    } else {
        registrar.refused.value.inc();
    }
}

/// Records `value`, with an exemplar if `IS_TRACED` is set and there is a current trace.
#[inline(always)]
fn observe<const IS_TRACED: bool>(histogram: &Histogram, value: u64) {
    if IS_TRACED && let Some((trace_id, span_id)) = current_trace() {
        histogram.record_with_exemplar(value, trace_id, span_id);
    } else {
        histogram.record(value);
    }
}
