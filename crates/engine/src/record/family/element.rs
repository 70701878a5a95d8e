//! The types of handle that a family can contain.

use crate::record::float::buckets::ExactBuckets;
use crate::record::float::series::{FloatHandle, FloatSeries};
use crate::record::handle::RawHandle;
use crate::registry::SlotGuard;
use crate::{
    Counter, FloatCounter, FloatHistogram, Gauge, Histogram, IntGauge, IntHistogram, Kind, Summary,
    Timing, UpDownCounter,
};
use tachometer_kernel::slots::SINK;

/// A handle that a family can contain. Other crates cannot name this trait, which seals it.
#[diagnostic::on_unimplemented(
    message = "a family cannot contain `{Self}`",
    note = "write the handle first and the labels second, as in `FamilyOf<Counter, MyLabels>`"
)]
pub trait Element: Sized + 'static {
    const SERIES_KIND: Kind;
    /// Whether the series are [`Timing`]s.
    const IS_TIMING: bool = false;
    /// Whether the series are [`IntHistogram`]s.
    const IS_WHOLE: bool = false;

    fn from_series(series: FoundSeries) -> Self;
}

/// What a family has found for a handle.
#[derive(Debug)]
pub struct FoundSeries {
    /// `None` if the handle's updates are to be discarded.
    pub(super) guard: Option<SlotGuard>,
    pub(super) buckets: Option<&'static ExactBuckets>,
    /// Whether the slot of `guard` only counts the updates of a rejected family.
    pub(super) is_rejected: bool,
}

impl FoundSeries {
    pub(super) const NONE: FoundSeries =
        FoundSeries { guard: None, buckets: None, is_rejected: false };

    #[inline]
    fn into_raw(self, kind: Kind) -> RawHandle {
        self.guard.map_or_else(|| RawHandle::discarding(kind), RawHandle::bound)
    }

    #[inline]
    fn into_float_counter(self) -> RawHandle {
        match &self.guard {
            Some(guard) if self.is_rejected => RawHandle::of_sink(guard.route().into_sink()),
            _ => self.into_raw(Kind::FloatCounter),
        }
    }

    #[inline]
    fn into_float(self) -> FloatHandle {
        FloatHandle::bound(match self.guard {
            Some(guard) if self.is_rejected => FloatSeries::rejected(guard.slot() as u32),
            Some(guard) => FloatSeries::new(guard, self.buckets),
            None => FloatSeries::rejected(SINK as u32),
        })
    }
}

macro_rules! elements {
    ($($handle:ident: $kind:ident $($flag:ident)?, |$series:ident| $make:expr;)+) => {$(
        impl Element for $handle {
            const SERIES_KIND: Kind = Kind::$kind;
            $(const $flag: bool = true;)?

            #[inline]
            fn from_series($series: FoundSeries) -> Self {
                $make
            }
        }
    )+};
}

elements! {
    Counter: Counter, |series| Counter::from_raw(series.into_raw(Kind::Counter));
    UpDownCounter: UpDownCounter, |series| UpDownCounter::from_raw(series.into_raw(Kind::UpDownCounter));
    Gauge: Gauge, |series| Gauge::from_raw(series.into_raw(Kind::Gauge));
    IntGauge: Gauge, |series| IntGauge(Gauge::from_series(series));
    Histogram: Histogram, |series| Histogram::from_raw(series.into_raw(Kind::Histogram));
    Timing: Histogram IS_TIMING, |series| Timing(Histogram::from_series(series));
    FloatCounter: FloatCounter, |series| FloatCounter { raw: series.into_float_counter() };
    FloatHistogram: FloatHistogram, |series| FloatHistogram(series.into_float());
    IntHistogram: FloatHistogram IS_WHOLE, |series| IntHistogram(series.into_float());
    Summary: Summary, |series| Summary(series.into_float());
}
