//! Sets a histogram in the form that its metric allows: converted to the metric's buckets, or split
//! into `_bucket`, `_sum` and `_count` series.

use super::{Describe, PendingSeries, Update};
use crate::external::reshape::{from_buckets, reshape};
use crate::external::table::{InterruptedSeries, Origin, Table};
use crate::external::value::ReportedBuckets;
use crate::external::{ExternalValue, LabelPairs, SeriesKey};
use crate::registry::external::{Cause, Refusal};
use crate::{Definition, HistogramSnapshot, Kind, Registry, Unit};
use std::sync::Arc;
use tachometer_model::definition::{DefinitionExt as _, canonical_bound};
use tachometer_model::external::Baseline;

impl Update<'_> {
    /// Whether the registry has a histogram with which the series `NAME_bucket` would conflict.
    /// Such buckets can only be [joined](Update::join_histogram) to that histogram, so this table
    /// stops splitting its own histogram `name`.
    #[inline]
    pub fn has_histogram(&mut self, name: &str) -> bool {
        let exists = self.table.registry.upgrade().is_some_and(|it| it.has_histogram(name));
        if exists {
            self.table.split_histograms.remove(name);
        }
        exists
    }

    /// Returns the float histogram as which series that have counts at the ascending, finite `bounds`
    /// may [join](Update::join_histogram) the histogram `name`, or `None` if there is none.
    #[inline]
    pub fn histogram_to_join(&self, name: &str, bounds: &[f64]) -> Option<Arc<Definition>> {
        self.table.registry.upgrade()?.histogram_to_join(name, bounds)
    }

    /// Sets a series of the histogram `target` from pairs of an upper bound and a cumulative count.
    /// `labels` is only called for a new series. Returns `false` and sets nothing if the count at a
    /// bound of `target` is unknown.
    pub fn join_histogram(
        &mut self,
        key: SeriesKey<'_>,
        target: &Definition,
        (buckets, count, sum): (&[(f64, f64)], f64, f64),
        labels: impl Fn() -> LabelPairs,
    ) -> bool {
        let received = Arc::new(from_buckets(buckets, count, sum, target));
        let reported = ReportedBuckets::of(ExternalValue::Histogram(&received));
        let Some(histogram) = reshape(&received, target) else { return false };
        let is_counted_from_zero = self.table.origin == Origin::Collected;
        let histogram = Arc::new(histogram);
        let (value, describe) =
            (ExternalValue::Histogram(&histogram), || (target.clone(), labels()));
        self.set_series(key, target.kind, (value, reported), &describe, is_counted_from_zero);
        true
    }

    /// Converts `histogram` if it belongs to a metric with a different bucket layout. Returns that
    /// metric's definition and the converted histogram. The registry refuses a histogram that
    /// cannot be converted.
    #[inline]
    pub(super) fn reshape_if_needed(
        &mut self,
        key: SeriesKey<'_>,
        histogram: &HistogramSnapshot,
    ) -> Option<(Arc<Definition>, Arc<HistogramSnapshot>)> {
        let (target, last_set) = self.table.reshaped_histograms.get_mut(key.name)?;
        *last_set = self.table.update_number;
        let target = target.clone();
        let histogram = reshape(histogram, &target)?;
        Some((target, Arc::new(histogram)))
    }

    /// Whether the histogram `name` is published as `_bucket`, `_sum` and `_count` series.
    pub(in crate::external) fn is_split(&self, name: &str) -> bool {
        self.table.split_histograms.contains_key(name)
    }

    /// Sets a histogram as `_bucket`, `_sum` and `_count` series. The metric stays split for as
    /// long as it has series.
    pub(in crate::external) fn set_split_histogram(
        &mut self,
        histogram_key: SeriesKey<'_>,
        buckets: impl Iterator<Item = (f64, u64)>,
        sum: f64,
        count: u64,
        describe: Describe<'_>,
    ) {
        self.table.split_histograms.insert(histogram_key.name.to_owned(), self.table.update_number);
        let mut set = |suffix, bound: Option<f64>, kind, value| {
            let describe = || {
                let (Definition { name, help, .. }, mut labels) = describe();
                labels.extend(bound.map(|bound| ("le".to_owned(), canonical_bound(bound))));
                (Definition::new(&(name + suffix), &help, kind, Unit::None), labels)
            };
            // These values may already have been exported as a single histogram, so they do not
            // count as an increase.
            let is_counted_from_zero = false;
            let key = SeriesKey { suffix, bound, ..histogram_key };
            let reading = (value, ReportedBuckets::default());
            self.set_series(key, kind, reading, &describe, is_counted_from_zero);
        };
        let number = |count: u64| ExternalValue::Number(count as f64);
        for (bound, cumulative_count) in buckets.chain([(f64::INFINITY, count)]) {
            set("_bucket", Some(bound), Kind::FloatCounter, number(cumulative_count));
        }
        set("_sum", None, Kind::Gauge, ExternalValue::SummarySum { sum, count: count as f64 });
        set("_count", None, Kind::FloatCounter, number(count));
    }
}

impl Table {
    /// If the refused `series` is a histogram, prepares the next update to publish it in a form
    /// that the registry accepts.
    #[inline]
    pub(super) fn adapt_histogram(
        &mut self,
        registry: &Registry,
        series: PendingSeries,
        refusal: &Refusal,
    ) {
        let PendingSeries {
            key,
            histogram: Some((name, bounds)),
            reported,
            start,
            resumed_id,
            last_update,
        } = series
        else {
            return;
        };
        let resumed = if refusal.cause == Cause::Bounds {
            self.split_histograms.insert(name, self.update_number);
            Some((Kind::FloatHistogram, start))
        } else if refusal.cause == Cause::BucketLayout
            && let Some(target) = (registry.histogram_to_join(&refusal.name, bounds))
                .or_else(|| registry.definition_of(&refusal.name))
        {
            let convert = |baseline: &Baseline| {
                Some(Baseline::Histogram(Arc::new(reshape(baseline.histogram()?, &target)?)))
            };
            let converted = start.converted(convert).map(|start| (target.kind, start));
            self.reshaped_histograms.insert(name, (target, self.update_number));
            converted
        } else {
            None
        };
        // The new form counts from the last value that snapshots had of the refused series.
        if let Some((kind, start)) = resumed
            && let Some(value) = start.resumed_from().cloned()
        {
            let interrupted = InterruptedSeries {
                kind,
                reported,
                total: None,
                value,
                start,
                first_id: resumed_id,
                update_number: last_update,
                missed_updates: 0,
            };
            self.interrupted.insert(key, interrupted);
        }
    }
}
