//! What [`FamilyOf::at`](crate::FamilyOf::at) returns.
//!
//! A lookup owns its labels, which it needs to format a value when its series is created.

use super::element::Element;
use super::labels::Labels;
use super::search::{Key, Search};
use super::table::SeriesTable;
use crate::record::current_trace::TraceIds;
use crate::record::methods::prelude::*;
use crate::record::timer::TimerTarget;
use crate::registry::dynamic::key::Packed;
use crate::registry::dynamic::{Format, hash_of};
use crate::{
    Counter, FloatCounter, FloatHistogram, Gauge, Histogram, IntGauge, IntHistogram, Summary,
    Timing, UpDownCounter,
};
use std::fmt;
use std::marker::PhantomData;

/// The label values of one lookup. `V` is `L::Values<'a>`.
///
/// It is a parameter because the compiler forgets that `L` is `'static` when it checks whether a
/// future is `Send`. It could then not resolve a field of the type `L::Values<'a>`.
pub(super) struct Values<'a, L, V>(V, PhantomData<fn() -> (&'a (), L)>);

impl<L, V: Copy> Copy for Values<'_, L, V> {}

impl<L, V: Copy> Clone for Values<'_, L, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<'a, L: Labels> Values<'a, L, L::Values<'a>> {
    #[inline(always)]
    pub(super) fn new(values: L::Values<'a>) -> Self {
        Values(values, PhantomData)
    }
}

impl<'a, L: Labels> Key for Values<'a, L, L::Values<'a>> {
    #[inline(always)]
    fn with_packed<T>(&self, f: impl FnOnce(u64, &[Packed<'_>]) -> T) -> T {
        L::with_key(
            &self.0,
            #[inline(always)]
            |key| f(hash_of(key), key),
        )
    }

    #[inline]
    fn with_format<T>(&self, f: impl FnOnce(u64, &[Packed<'_>], Format<'_>) -> T) -> T {
        self.with_packed(|hash, values| f(hash, values, Some(&|| L::texts(&self.0))))
    }
}

/// A series of a [`FamilyOf`](crate::FamilyOf), identified by its labels. It has the methods of `M`, each of which
/// looks the series up. Leave out the parameter `V`.
///
/// ```
/// # async fn example(calls: &tachometer::FamilyOf<tachometer::Timing, &'static str>) {
/// let _stopwatch = calls.at("append").start();
/// let body = calls.at("fetch").time_future(async { "the response" }).await;
/// # }
/// ```
#[must_use = "the series is not looked up until a value is recorded"]
pub struct LookupOf<'a, M, L: Labels, V = <L as Labels>::Values<'a>>(
    Search<'a, M, Values<'a, L, V>>,
);

impl<M, L: Labels, V: Copy> Copy for LookupOf<'_, M, L, V> {}

impl<M, L: Labels, V: Copy> Clone for LookupOf<'_, M, L, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M, L: Labels> fmt::Debug for LookupOf<'_, M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, values) = (self.0.family_name(), L::texts(&self.0.key.0));
        f.debug_struct("LookupOf").field("family", &name).field("values", &values).finish()
    }
}

impl<'a, M: Element, L: Labels> LookupOf<'a, M, L> {
    #[inline(always)]
    pub(super) fn new(table: Option<&'a SeriesTable>, labels: L::Values<'a>) -> Self {
        LookupOf(Search::new(table, Values::new(labels)))
    }

    #[inline(always)]
    fn target(self) -> Search<'a, M, Values<'a, L, L::Values<'a>>> {
        self.0
    }

    #[inline(always)]
    fn shared_target(&self) -> Search<'a, M, &Values<'a, L, L::Values<'a>>> {
        self.0.by_ref()
    }
}

impl<L: Labels> LookupOf<'_, Counter, L> {
    counter_methods!([]);
}

impl<L: Labels> LookupOf<'_, UpDownCounter, L> {
    up_down_methods!([]);
}

impl<L: Labels> LookupOf<'_, Gauge, L> {
    gauge_methods!([]);
}

impl<L: Labels> LookupOf<'_, IntGauge, L> {
    int_gauge_methods!([]);
}

impl<L: Labels> LookupOf<'_, FloatCounter, L> {
    float_counter_methods!([]);
}

impl<L: Labels> LookupOf<'_, IntHistogram, L> {
    int_histogram_methods!([]);
}

impl<L: Labels> LookupOf<'_, Summary, L> {
    summary_methods!([]);
}

impl<L: Labels> LookupOf<'_, Histogram, L> {
    histogram_methods!([] Self, use<L>);
}

impl<L: Labels> LookupOf<'_, FloatHistogram, L> {
    float_histogram_methods!([] Self, use<L>);
}

impl<L: Labels> LookupOf<'_, Timing, L> {
    timing_methods!([] Self, use<L>);
}

macro_rules! timed_lookups {
    ($($element:ty),+) => {$(
        impl<L: Labels> TimerTarget for LookupOf<'_, $element, L> {
            #[inline(always)]
            fn recorder(&self) -> impl Record {
                self.0.by_ref()
            }

            #[inline(always)]
            fn reserve(&mut self) {
                self.0.reserve();
            }

            #[inline(always)]
            fn sampling_slot(&self) -> u32 {
                self.0.by_ref().sampling_slot()
            }
        }
    )+};
}
timed_lookups!(Histogram, FloatHistogram, Timing);

/// Records a duration in a series of a family, with the IDs of a trace and a span as its exemplar.
pub fn record_duration_with_exemplar<L: Labels>(
    series: LookupOf<'_, Histogram, L>,
    duration: Duration,
    ids: TraceIds,
) {
    series.0.record_traced_duration(duration, ids);
}
