//! The public lookup of a [`Family`](crate::Family) and of a [`TypedFamily`](crate::TypedFamily).

use super::Metric;
use super::label_set::LabelSet;
use super::search::{Search, lookup_targets, timed_lookup};
use super::table::SeriesTable;
use crate::record::current_trace::TraceIds;
use crate::record::methods::prelude::*;
use crate::record::timer::{LookupTimer, TimerTarget};
use crate::{Counter, Gauge, Histogram, UpDownCounter};
use std::fmt;

/// A series of a [`Family`](crate::Family) or a [`TypedFamily`](crate::TypedFamily), identified by
/// its label values. It has the methods of `M`, each of which looks the series up.
#[derive(Clone, Copy)]
#[must_use = "the series is not looked up until a value is recorded"]
pub struct Lookup<'a, M: Metric, const N: usize>(Search<'a, M, LabelSet<'a, N>>);

impl<M: Metric, const N: usize> fmt::Debug for Lookup<'_, M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, values) = (self.0.family_name(), &self.0.key.values);
        f.debug_struct("Lookup").field("family", &name).field("values", values).finish()
    }
}

impl<'a, M: Metric, const N: usize> Lookup<'a, M, N> {
    #[inline(always)]
    pub(super) fn new(table: Option<&'a SeriesTable>, labels: LabelSet<'a, N>) -> Self {
        Lookup(Search::new(table, labels))
    }

    lookup_targets!(M, LabelSet<'a, N>);
}

impl<const N: usize> Lookup<'_, Counter, N> {
    counter_methods!([]);
}

impl<const N: usize> Lookup<'_, UpDownCounter, N> {
    up_down_methods!([]);
}

impl<const N: usize> Lookup<'_, Gauge, N> {
    gauge_methods!([]);
}

impl<'a, const N: usize> Lookup<'a, Histogram, N> {
    histogram_methods!([] Self, LookupTimer<'a, N>, SampledTimer<'a, Self>, use<N>);
}

impl<const N: usize> TimerTarget for Lookup<'_, Histogram, N> {
    timed_lookup!();
}

/// Records a duration in a series of a family, with the IDs of a trace and a span as its exemplar.
pub fn record_duration_with_exemplar<const N: usize>(
    series: Lookup<'_, Histogram, N>,
    duration: Duration,
    ids: TraceIds,
) {
    series.0.record_traced_duration(duration, ids);
}
