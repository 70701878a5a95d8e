//! Reads a float histogram, which has explicit bucket bounds, from its
//! [cells](crate::record::float::cells): one word for the sum, and one for each bucket's count.

use crate::{Definition, HistogramSnapshot};
use tachometer_kernel::histogram::SharedCounts;
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::snapshot::columns::SpareRows;
use tachometer_model::snapshot::histogram::HistogramExt as _;

/// Returns the sum and the number of values in one histogram's `cells`. The first cell is the sum,
/// and the others are buckets. Missing trailing cells count as zero.
pub(super) fn sum_and_count(cells: &[u64]) -> (f64, u64) {
    let (sum, buckets) = cells.split_first().unwrap_or((&0, &[]));
    (f64::from_bits(*sum), buckets.iter().fold(0, |total, count| total.wrapping_add(*count)))
}

/// Returns whether a histogram's `cells` differ from its `last` snapshot.
pub(super) fn has_changed(cells: &[u64], last: &HistogramSnapshot) -> bool {
    let (sum, count) = sum_and_count(cells);
    sum.to_bits() != last.sum_exported().to_bits() || count != last.count()
}

/// Builds a histogram snapshot from its `cells`. If the histogram also counts its values in finer
/// HDR buckets, `hdr_counts` holds those counts. `spare_rows` supplies allocations for reuse.
pub(super) fn histogram(
    definition: &Definition,
    cells: &[u64],
    hdr_counts: Option<&SharedCounts>,
    spare_rows: &mut SpareRows,
) -> HistogramSnapshot {
    let (sum, count) = sum_and_count(cells);
    let mut running_count = 0_u64;
    let cumulative = spare_rows.explicit_counts((0..definition.bounds().len()).map(|bucket| {
        running_count = running_count.wrapping_add(cells.get(1 + bucket).copied().unwrap_or(0));
        running_count
    }));
    match hdr_counts {
        Some(hdr_counts) => HistogramSnapshot::from_counts(definition, hdr_counts.clone())
            .with_explicit(definition, cumulative, count, sum),
        None => HistogramSnapshot::from_explicit(definition, cumulative, count, sum),
    }
}

/// Like [`histogram`], for `cells` that have only the values that `hdr_counts` omit.
pub(super) fn with_omitted(
    definition: &Definition,
    cells: &[u64],
    hdr_counts: Option<&SharedCounts>,
    spare_rows: &mut SpareRows,
) -> HistogramSnapshot {
    let omitted = histogram(definition, cells, None, spare_rows);
    let Some(counts) = hdr_counts else { return omitted };
    let held = HistogramSnapshot::from_all_counts(definition, counts.clone());
    let [first, second] = [&held, &omitted].map(|it| it.explicit().expect("a float histogram"));
    // The cells can have a sum without any value, which a merge would leave out.
    let (count, sum) = (first.count().saturating_add(second.count()), first.sum() + second.sum());
    let pairs = first.cumulative().iter().zip(second.cumulative());
    let cumulative = spare_rows.explicit_counts(pairs.map(|(a, b)| a.saturating_add(*b)));
    held.with_explicit(definition, cumulative, count, sum)
}
