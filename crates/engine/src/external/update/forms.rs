//! Continues the count of a scraped histogram that changes its form.
//!
//! A histogram is either one series, or has separate `_count`, `_sum` and perhaps `_bucket` series.
//! The form changes with the format or the filter of its source. Each value must be an increase in
//! only one of the forms. Likewise, a histogram that stays one series may change its buckets.

use super::Update;
use crate::HistogramSnapshot;
use crate::external::table::InterruptedSeries;
use crate::external::value::{Reading, ReportedBuckets, has_other_buckets};
use crate::external::{ExternalValue, Origin, SeriesKey};
use std::sync::Arc;
use tachometer_model::external::Baseline;
use tachometer_model::layout::Start;
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_model::snapshot::histogram::parts::{Parts, Sums};

impl Update<'_> {
    /// Returns the start of a histogram whose buckets differ from those of its `previous` value, or
    /// `None` for any other series. `last` is the series with that value, if it was interrupted.
    #[inline]
    pub(super) fn start_with_other_buckets(
        &self,
        (value, reported): Reading<'_>,
        (previous, reported_before): (Baseline, ReportedBuckets),
        last: Option<&InterruptedSeries>,
    ) -> Option<Start> {
        let (ExternalValue::Histogram(current), Some(previous)) = (value, previous.histogram())
        else {
            return None;
        };
        // A histogram of this process gets other buckets only by being created again.
        if self.table.origin == Origin::Collected
            || !has_other_buckets((current, reported), (previous, reported_before))
        {
            return None;
        }
        if previous.is_empty() || current.count() < previous.count() {
            return Some(Start::RESET);
        }
        let previous = last.and_then(|last| last.counted().histogram()).unwrap_or(previous);
        let has_same_scale = current.unit().divisor() == previous.unit().divisor();
        let sum = Some(previous.sum_exported()).filter(|sum| has_same_scale && sum.is_finite());
        let counted = rewind(current, None, previous.count(), sum);
        Some(counted.map_or_else(Start::unknown, |it| Start::at(Baseline::Histogram(Arc::new(it)))))
    }

    /// Returns the part of `value` that the new series `key` shares with the other form of its
    /// histogram, if the source had that form after the update `last_update`. `earlier` is the
    /// value of a histogram in that update.
    #[inline]
    pub(super) fn counted_in_other_form(
        &self,
        key: SeriesKey<'_>,
        value: ExternalValue<'_>,
        last_update: u64,
        earlier: Option<&HistogramSnapshot>,
    ) -> Option<Baseline> {
        if self.table.origin != Origin::Scraped {
            return None;
        }
        let other = |name, suffix| {
            self.last_value(
                SeriesKey { name, suffix, labels: key.labels, bound: None },
                last_update,
            )
        };
        match value {
            ExternalValue::Histogram(current) => {
                let number = |suffix| match other(key.name, suffix)? {
                    Baseline::Float(number) => Some(number).filter(|number| number.is_finite()),
                    _ => None,
                };
                let counted = rewind(current, earlier, number("_count")? as u64, number("_sum"))?;
                Some(Baseline::Histogram(Arc::new(counted)))
            }
            ExternalValue::Number(current) => {
                let (name, part) = match key.suffix.strip_prefix('_') {
                    Some(part) => (key.name, part),
                    None => key.name.rsplit_once('_')?,
                };
                let whole = other(name, "")?;
                let whole = whole.histogram()?;
                let counted = match (part, key.bound) {
                    ("count", None) | ("bucket", Some(f64::INFINITY)) => whole.count() as f64,
                    // The sum of a histogram may have been rounded.
                    ("sum", None) => whole.sum_exported().min(current),
                    ("bucket", Some(bound)) => count_up_to(whole, bound).unwrap_or(current),
                    _ => return None,
                };
                (counted <= current).then_some(Baseline::Float(counted))
            }
            _ => None,
        }
    }

    /// Returns the last [counted](InterruptedSeries::counted) value of the series `key`, if it was
    /// last set after the update `after` and before this one.
    #[inline]
    fn last_value(&self, key: SeriesKey<'_>, after: u64) -> Option<Baseline> {
        let mut bytes = Vec::new();
        key.encode_into(&mut bytes);
        let counted = |series: &InterruptedSeries| (series.update_number, series.counted().clone());
        let (update_number, value) = match self.table.series.get(&bytes[..]) {
            Some(entry) if entry.is_evicted() => counted(&entry.to_interrupted(&self.values)?),
            Some(entry) => (entry.update_number, self.values.get(entry.store_index)),
            None => counted(self.table.interrupted.get(&bytes[..])?),
        };
        (after < update_number && update_number < self.table.update_number).then_some(value)
    }
}

/// Returns the number of values up to `bound`, if `histogram` knows it exactly.
#[inline]
fn count_up_to(histogram: &HistogramSnapshot, bound: f64) -> Option<f64> {
    let explicit = histogram.explicit()?;
    let index = explicit.bounds().iter().position(|other| *other == bound)?;
    Some(explicit.cumulative()[index] as f64)
}

/// Returns `current` as it was when it had `count` values with this `sum`, or `None` if it has
/// fewer. The buckets of the later values are unknown, so they are taken in proportion from all
/// values since `earlier`.
#[inline]
fn rewind(
    current: &HistogramSnapshot,
    earlier: Option<&HistogramSnapshot>,
    count: u64,
    sum: Option<f64>,
) -> Option<HistogramSnapshot> {
    let later_count = current.count().checked_sub(count)?;
    if later_count == 0 {
        return Some(current.clone());
    }
    let recent = earlier.and_then(|earlier| current.since(earlier).ok());
    let recent = recent.as_ref().filter(|recent| recent.count() >= later_count).unwrap_or(current);
    let share = |cumulative: u64| {
        (u128::from(cumulative) * u128::from(later_count) / u128::from(recent.count())) as u64
    };
    let mean = recent.sum_exported() / recent.count() as f64;
    let sum = sum.unwrap_or(current.sum_exported() - mean * later_count as f64);

    if let (Some(all), Some(recent)) = (current.explicit(), recent.explicit()) {
        let pairs = all.cumulative().iter().zip(recent.cumulative());
        let cumulative = pairs.map(|(all, recent)| all.saturating_sub(share(*recent))).collect();
        let bounds = all.bounds().to_vec();
        return Some(current.hdr_only().with_received_explicit(bounds, cumulative, count, sum));
    }
    let (mut buckets, mut cumulative) = (Vec::new(), 0_u64);
    for (ordinal, in_bucket) in recent.bucket_counts().ordinals() {
        let below = share(cumulative);
        cumulative = cumulative.saturating_add(in_bucket);
        buckets.extend(Some((ordinal, share(cumulative) - below)).filter(|bucket| bucket.1 > 0));
    }
    let (precision, unit) = (current.precision(), current.unit());
    let recorded_sum = (sum * unit.divisor() as f64).round() as u128;
    let sums = Sums::Total(current.sum().saturating_sub(recorded_sum));
    current
        .since(&Parts { precision, unit, buckets: &buckets, sums, extremes: None }.assemble())
        .ok()
}
