//! The OTLP receiver's handling of histogram points.

use super::nanoseconds;
use crate::exponential::representatives;
use opentelemetry_proto::tonic::metrics::v1::{Exemplar, ExponentialHistogramDataPoint, exemplar};
use std::collections::BTreeMap;
use tachometer::{HistogramSnapshot, Precision, SeriesView, Unit};

/// An OTLP exponential histogram.
#[derive(Clone, Debug)]
pub struct Histogram {
    /// The resolution: each power of two is divided into `2^scale` buckets.
    pub scale: i32,
    /// The number of values that are zero.
    pub zeros: u64,
    /// The counts of the non-empty buckets, by index.
    pub buckets: BTreeMap<i32, u64>,
    pub count: u64,
    pub sum: f64,
    /// The minimum and the maximum.
    pub extremes: Option<(f64, f64)>,
}

impl Histogram {
    /// Validates and converts a data point, which may have at most `max_buckets` buckets.
    pub fn from_point(
        point: &ExponentialHistogramDataPoint,
        precision: Precision,
        max_buckets: usize,
    ) -> Histogram {
        assert_eq!((point.flags, point.zero_threshold), (0, 0.0));
        assert!(point.negative.is_none());
        let positive = point.positive.clone().unwrap_or_default();
        let counts = &positive.bucket_counts;
        assert!(counts.len() <= max_buckets, "{} buckets", counts.len());
        let counted: u64 = counts.iter().sum::<u64>() + point.zero_count;
        assert_eq!(counted, point.count, "every value is in a bucket");
        if let (Some(first), Some(last)) = (counts.first(), counts.last()) {
            assert!(*first > 0 && *last > 0, "empty buckets at the ends");
        }
        // The largest scale that the encoder uses for each precision.
        let finest = match precision {
            Precision::One => 3,
            Precision::Two => 6,
            Precision::Three => 8,
        };
        assert!(point.scale <= finest);
        // The scale must be the finest that fits in `max_buckets`. The next finer scale needs
        // about twice as many buckets, so a coarser scale is valid only if it uses at least half of
        // `max_buckets`.
        if point.scale < finest {
            assert!(counts.len() * 2 >= max_buckets, "{} of {max_buckets} buckets", counts.len());
        }
        assert_eq!(point.count == 0, point.min.is_none());
        let buckets = counts.iter().enumerate().filter(|(_, count)| **count > 0);
        Histogram {
            scale: point.scale,
            zeros: point.zero_count,
            buckets: buckets.map(|(position, &n)| (positive.offset + position as i32, n)).collect(),
            count: point.count,
            sum: point.sum.expect("a sum"),
            extremes: point.min.zip(point.max),
        }
    }

    /// Merges adjacent buckets to reduce the histogram's scale to `scale`.
    pub fn downscale(self, scale: i32) -> Histogram {
        let mut buckets = BTreeMap::new();
        for (index, count) in &self.buckets {
            *buckets.entry(index >> (self.scale - scale)).or_insert(0) += count;
        }
        Histogram { scale, buckets, ..self }
    }

    /// Adds two histograms, at the coarser of their scales.
    pub fn merge(self, other: Histogram) -> Histogram {
        let scale = self.scale.min(other.scale);
        let (mut total, other) = (self.downscale(scale), other.downscale(scale));
        for (index, count) in other.buckets {
            *total.buckets.entry(index).or_insert(0) += count;
        }
        total.zeros += other.zeros;
        total.count += other.count;
        total.sum += other.sum;
        total.extremes = match (total.extremes, other.extremes) {
            (Some(a), Some(b)) => Some((a.0.min(b.0), a.1.max(b.1))),
            (a, b) => a.or(b),
        };
        total
    }
}

/// Checks that `sent` are the exemplars of `series`. For a delta, `after` is its start in Unix
/// nanoseconds, and only later exemplars are expected.
pub fn check_exemplars(sent: &[Exemplar], series: &SeriesView<'_>, after: Option<u64>) {
    let unit = series.definition.unit;
    let is_new = |candidate: &&tachometer::Exemplar| {
        after.is_none_or(|t| nanoseconds(candidate.unix_time) > t)
    };
    let expected: Vec<_> = series.exemplars().iter().filter(is_new).collect();
    assert_eq!(sent.len(), expected.len(), "exemplars of {}", series.definition.name);
    for (sent, expected) in sent.iter().zip(expected) {
        assert!(sent.filtered_attributes.is_empty());
        assert_eq!(sent.time_unix_nano, nanoseconds(expected.unix_time));
        assert_eq!(sent.trace_id, expected.trace_id);
        let span = if expected.span_id == [0; 8] { &[][..] } else { &expected.span_id };
        assert_eq!(sent.span_id, span);
        match sent.value.expect("a value") {
            exemplar::Value::AsInt(value) => {
                assert_eq!((value as u64, value >= 0), (expected.value, true));
                assert_ne!(unit, Unit::Nanoseconds);
            }
            exemplar::Value::AsDouble(value) => {
                assert!(unit == Unit::Nanoseconds || expected.value > i64::MAX as u64);
                assert_eq!(value, expected.value as f64 / unit.divisor() as f64);
            }
        }
    }
}

/// Computes the expected OTLP buckets at `scale`. OTLP defines a value's index as
/// `ceil(log2(value) * 2^scale) - 1`.
pub fn expected_buckets(histogram: &HistogramSnapshot, scale: i32) -> BTreeMap<i32, u64> {
    let mut buckets = BTreeMap::new();
    for (exported, count) in representatives(histogram).into_iter().filter(|it| it.0 > 0.0) {
        let index = (exported.log2() * f64::from(scale).exp2()).ceil() as i32 - 1;
        *buckets.entry(index).or_insert(0) += count;
    }
    buckets
}
