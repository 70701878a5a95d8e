//! Finds the families whose values OpenMetrics does not allow for their type.
//!
//! A strict parser rejects the whole response if a family breaks one of these rules:
//!
//! - A counter, and the sum of a histogram or summary, must be neither negative nor NaN.
//! - A quantile must not be negative, and the count of a summary must be an integer.
//! - A histogram with a negative bound must have no sum. The encoder always writes the sum, so any
//!   negative bound breaks this rule.
//!
//! Only metrics with float values can break the rules.

use crate::summaries::{Role, Summaries, SummaryPoint};
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Kind, Snapshot};

/// Returns the indices of the families with invalid values, in ascending order. `summaries` must
/// match the snapshot's layout.
#[inline]
pub(super) fn invalid_families(
    snapshot: &Snapshot,
    summaries: &Summaries,
) -> impl Iterator<Item = usize> {
    let columns = snapshot.columns();
    let is_valid_total = |value: f64| value >= 0.0;
    let is_valid_summary = move |point: &SummaryPoint| {
        is_valid_total(point.sum.value(snapshot))
            && is_valid_total(point.count.value(snapshot))
            && point.count.value(snapshot).fract() == 0.0
            && !point.quantiles.iter().any(|(_, quantile)| quantile.value(snapshot) < 0.0)
    };
    (0..columns.layout.families.len()).filter(move |&family_index| {
        let family = &columns.layout.families[family_index];
        let definition = &family.definition;
        let mut value_indexes = family.series.iter().map(|series| series.value_index);
        let is_valid = match definition.kind {
            Kind::FloatCounter => {
                value_indexes.all(|index| is_valid_total(f64::from_bits(columns.scalars[index])))
            }
            Kind::FloatHistogram => {
                definition.buckets.bounds(definition.unit).iter().all(|bound| *bound >= 0.0)
                    && value_indexes
                        .all(|index| is_valid_total(columns.histograms[index].sum_exported()))
            }
            _ => match summaries.role(family_index) {
                Role::Quantiles(summary) => {
                    summaries.all[summary].points.iter().all(is_valid_summary)
                }
                _ => true,
            },
        };
        !is_valid
    })
}
