//! The value of an external series, and whether it continues the series' earlier values.

use super::table::{Entry, InterruptedSeries};
use crate::registry::external::ExternalHandle;
use crate::{HistogramSnapshot, Kind};
use std::hash::BuildHasher as _;
use std::sync::Arc;
use tachometer_model::definition::is_counter;
use tachometer_model::external::{Baseline, Role, StoreIndex, Values, VersionedHistogram};
use tachometer_model::layout::Start;
use tachometer_model::snapshot::histogram::{has_grown, has_same_buckets};

/// The value of an external series. Numbers are in the exported unit.
#[derive(Clone, Copy, Debug)]
pub enum ExternalValue<'a> {
    /// The value of a counter, a gauge or a quantile.
    Number(f64),
    /// The `_sum` of a summary, or of a histogram with separate series. The sum can decrease, so
    /// only the count indicates a reset.
    SummarySum {
        /// The sum of all values.
        sum: f64,
        /// The number of values.
        count: f64,
    },
    /// The value of [`SCRAPE_TIME`](super::SCRAPE_TIME).
    ScrapeTime(f64),
    /// The contents of a histogram.
    Histogram(&'a Arc<HistogramSnapshot>),
}

/// A fingerprint of the buckets in which a histogram was reported, before any
/// [conversion](super::reshape). Other series have the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ReportedBuckets(u32);

impl ReportedBuckets {
    #[inline]
    pub(super) fn of(value: ExternalValue<'_>) -> ReportedBuckets {
        let ExternalValue::Histogram(histogram) = value else { return ReportedBuckets::default() };
        let state = foldhash::fast::FixedState::default();
        let hash = match histogram.explicit() {
            Some(explicit) => (explicit.bounds().iter())
                .fold(0, |hash: u64, bound| state.hash_one((hash, bound.to_bits()))),
            None => state.hash_one((histogram.precision().figures(), histogram.unit().divisor())),
        };
        ReportedBuckets(hash as u32)
    }
}

/// The value of a series in the form of its metric, and the buckets in which it was reported.
pub(super) type Reading<'a> = (ExternalValue<'a>, ReportedBuckets);

/// Whether the buckets of a histogram cannot be compared with those of its previous value. Only its
/// count then shows whether it was reset.
#[inline]
pub(super) fn has_other_buckets(
    (current, reported): (&HistogramSnapshot, ReportedBuckets),
    (previous, reported_before): (&HistogramSnapshot, ReportedBuckets),
) -> bool {
    // A conversion gives both the same buckets, but may have moved earlier values between them.
    let contains_previous = || {
        let added = current.since(previous);
        added
            .is_ok_and(|added| added.count().checked_add(previous.count()) == Some(current.count()))
    };
    !has_same_buckets(current, previous) || reported != reported_before && !contains_previous()
}

impl ExternalValue<'_> {
    /// For a cumulative scalar, returns the number that decreases only when the series is reset.
    #[inline]
    pub(super) fn total(self, kind: Kind) -> Option<f64> {
        match self {
            ExternalValue::Number(value) if is_counter(kind) => Some(value),
            ExternalValue::SummarySum { count, .. } => Some(count),
            _ => None,
        }
    }

    #[inline]
    fn number(self) -> Option<f64> {
        match self {
            ExternalValue::Number(value) | ExternalValue::ScrapeTime(value) => Some(value),
            ExternalValue::SummarySum { sum, .. } => Some(sum),
            ExternalValue::Histogram(_) => None,
        }
    }

    #[inline]
    pub(super) fn role(self) -> Role {
        match self {
            ExternalValue::SummarySum { .. } => Role::SummarySum,
            ExternalValue::ScrapeTime(_) => Role::ScrapeTime,
            _ => Role::Plain,
        }
    }

    #[inline]
    pub(super) fn is_zero(self, kind: Kind) -> bool {
        match self {
            ExternalValue::Histogram(histogram) => histogram.count() == 0,
            _ => self.total(kind) == Some(0.0),
        }
    }

    /// Returns the start of a series that returns with this value, or `None` if the interrupted
    /// series `last` says nothing about it.
    #[inline]
    pub(super) fn start_after(
        self,
        kind: Kind,
        last: InterruptedSeries,
    ) -> Option<(Start, Option<u64>)> {
        let has_grown = match (self, &last.value) {
            _ if kind != last.kind => return None,
            (ExternalValue::Histogram(current), Baseline::Histogram(previous)) => {
                has_grown(current, previous)
            }
            _ if self.total(kind).is_none() => return None,
            _ => continues(self.total(kind), last.total),
        };
        match last.start.baseline() {
            _ if !has_grown => Some((Start::RESET, None)),
            Some(Baseline::Float(baseline)) if !baseline.is_finite() => {
                Some((Start::unknown(), None))
            }
            _ => Some((last.start, last.first_id)),
        }
    }
}

impl Entry {
    /// Stores the next value of the series. Returns `false` and changes nothing if a new series
    /// must replace it.
    #[inline]
    pub(super) fn try_continue(
        &mut self,
        kind: Kind,
        (value, reported): Reading<'_>,
        values: &mut Values,
    ) -> bool {
        let is_live = |handle: &&ExternalHandle| kind == self.kind && !handle.is_evicted();
        let Some(handle) = self.handle.as_ref().filter(is_live) else { return false };
        match (self.store_index, value, value.number()) {
            (StoreIndex::Histogram(index), ExternalValue::Histogram(current), _) => {
                let previous = &values.histograms[index].histogram;
                if !has_grown(current, previous)
                    || reported != self.reported
                        && has_other_buckets((current, reported), (previous, self.reported))
                {
                    return false;
                }
                self.reported = reported;
                if current != previous {
                    values.histograms[index] = VersionedHistogram::new(current.clone());
                }
            }
            (StoreIndex::Scalar(index), _, Some(number)) => {
                let total = value.total(kind);
                // A series that has only been NaN has had no first reading yet.
                let is_first_number = self.total.is_some_and(f64::is_nan)
                    && total.is_some_and(|total| !total.is_nan())
                    && !handle.value().start.is_zero();
                if is_first_number || !continues(total, self.total) {
                    return false;
                }
                // Use `max` to keep the previous total if the new one is NaN. A stored NaN would
                // hide a later reset, because no total compares as less than NaN.
                self.total = total.zip(self.total).map(|(current, previous)| current.max(previous));
                // Do not store NaN in an integer counter. It would be exported as zero, which looks
                // like a reset.
                if !(number.is_nan() && handle.definition().kind == Kind::Counter) {
                    values.scalars[index] = number;
                }
            }
            _ => return false,
        }
        true
    }
}

/// Whether a scalar with the [total](ExternalValue::total) `current` continues a series whose total
/// was `previous`.
#[inline]
fn continues(current: Option<f64>, previous: Option<f64>) -> bool {
    let has_decreased = current < previous;
    current.is_some() == previous.is_some() && !has_decreased
}
