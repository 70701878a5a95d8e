//! The numbers of Prometheus text and OpenMetrics, with their exemplars.

use crate::exemplars::{latest_in_bucket, write_exemplar};
use crate::number;
use tachometer_engine::columns::Columns;
use tachometer_engine::{Kind, Unit};

/// A number in the output. The first field of each variant is an index among the snapshot's
/// histograms or scalars.
#[derive(Clone, Copy, Debug)]
pub(super) enum Number {
    Scalar(u32, Kind, Unit),
    /// The index of a histogram and of a bound. The number is the cumulative count at that bound,
    /// or the total count if the second index is past the last bound.
    Bucket(u32, u32),
    Count(u32),
    Sum(u32),
}

impl Number {
    /// `exemplar_family` is the index of the number's family, if its buckets have exemplars.
    #[inline(always)]
    pub(super) fn write(self, out: &mut Vec<u8>, columns: &Columns, exemplar_family: Option<u32>) {
        match self {
            Number::Scalar(index, kind, unit) => {
                number::write_prometheus(out, columns.scalars[index as usize], kind, unit);
            }
            Number::Bucket(index, bound) => {
                let (index, bound) = (index as usize, bound as usize);
                let histogram = || &columns.histograms[index];
                let count = columns.cumulative(index).get(bound).copied();
                number::write_unsigned(out, count.unwrap_or_else(|| histogram().count()));
                if let Some(family) = exemplar_family
                    && let Some(exemplars) = &columns.exemplars[index]
                    && let family = &columns.layout.families[family as usize]
                    && let Some(exemplar) = latest_in_bucket(exemplars, family, bound)
                {
                    write_exemplar(out, &exemplar, histogram().unit());
                }
            }
            Number::Count(index) => {
                number::write_unsigned(out, columns.histograms[index as usize].count());
            }
            Number::Sum(index) => {
                let histogram = &columns.histograms[index as usize];
                match histogram.explicit() {
                    Some(explicit) => number::write_without_exponent(out, explicit.sum()),
                    None => number::write_decimal(out, histogram.sum(), histogram.unit().divisor()),
                }
            }
        }
    }
}
