//! Fuzzes the history's compression. Histograms and numbers must survive a round trip. Arbitrary or
//! corrupted bytes must decode to ordered rows without a panic.
//!
//! The history stores a series in blocks, with one *row* for each point in time. A block of
//! histograms has either the *plain* encoding, or the smaller *dense* one. A `SparseHistogram` is a
//! list of `(bucket index, count)` pairs, followed by the sum of the values.

use arbitrary::Arbitrary;
use std::collections::BTreeMap;
use tachometer::limits::HISTORY_BLOCK_ROWS;
use tachometer_history::formats::{self, SparseHistogram};

/// A histogram's increase in one row: bucket indexes with their counts, and the sum of the values.
#[derive(Arbitrary, Debug)]
pub struct Increment {
    /// Buckets with small indexes and counts.
    small_buckets: Vec<(u8, u8)>,
    /// One bucket with any index and count.
    any_bucket: Option<(u32, u64)>,
    sum: u128,
}

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub enum Plan {
    /// Histograms to encode and decode.
    Histograms {
        /// Selects the precision, in significant figures.
        figures: u8,
        /// The histogram's value before the first row. Only the dense encoding stores it.
        base: Option<Increment>,
        /// Each increase, with a byte that selects how many rows to skip before it.
        rows: Vec<(u8, Increment)>,
        /// Whether to use the dense encoding instead of the plain one.
        dense: bool,
        /// The offset of a byte to corrupt, and a mask of the bits to invert.
        corruption: Option<(u16, u8)>,
    },
    /// Arbitrary bytes to decode as histograms in the dense encoding.
    Bytes { figures: u8, bytes: Vec<u8> },
    /// Numbers to encode and decode.
    Numbers {
        values: Vec<u64>,
        /// Whether `values` holds the bits of floats instead of integers.
        floats: bool,
    },
    /// Arbitrary bytes to decode as `count` numbers.
    NumberBytes { bytes: Vec<u8>, count: u8 },
}

/// Runs one input.
pub fn run(plan: &Plan) {
    match plan {
        Plan::Histograms { figures, base, rows, dense, corruption } => {
            let convert = |increment: &Increment| to_sparse(*figures, increment);
            let base = base.as_ref().filter(|_| *dense).map(convert);
            let mut next_row = 0;
            let mut numbered_rows = Vec::new();
            for (gap, increment) in rows {
                next_row += u32::from(gap % 8);
                if next_row as usize >= HISTORY_BLOCK_ROWS {
                    break;
                }
                numbered_rows.push((next_row, convert(increment)));
                next_row += 1;
            }
            let packed =
                formats::compress_histograms(*figures, base.as_ref(), &numbered_rows, *dense);
            let Some(mut bytes) = packed else {
                // Encoding may fail only if a count is too large for the dense encoding.
                let has_huge_count =
                    |sparse: &SparseHistogram| sparse.0.iter().any(|bucket| bucket.1 > 1 << 30);
                assert!(
                    base.iter().chain(numbered_rows.iter().map(|row| &row.1)).any(has_huge_count)
                );
                return;
            };
            if *dense {
                // Check the sums over ranges of rows. The ends of the ranges come from the input,
                // so that they vary.
                let row_number = |row: Option<&(u32, SparseHistogram)>| row.map_or(0, |row| row.0);
                let first = row_number(numbered_rows.first());
                let mid = row_number(numbered_rows.get(numbered_rows.len() / 2));
                for rows in [first..mid, mid..HISTORY_BLOCK_ROWS as u32, first + 1..mid + 1] {
                    let within = numbered_rows.iter().filter(|row| rows.contains(&row.0));
                    assert_eq!(
                        formats::histogram_increase(*figures, &bytes, rows.clone()),
                        sum_rows(within)
                    );
                }
            }
            assert_eq!(
                formats::decompress_histograms(*figures, &bytes, *dense),
                (base, numbered_rows)
            );
            if let Some((offset, flip_mask)) = *corruption
                && *dense
                && !bytes.is_empty()
            {
                let offset = usize::from(offset) % bytes.len();
                bytes[offset] ^= flip_mask;
                check_decodes(*figures, &bytes);
            }
        }
        Plan::Bytes { figures, bytes } => check_decodes(*figures, bytes),
        Plan::Numbers { values, floats } => {
            let values = &values[..values.len().min(HISTORY_BLOCK_ROWS)];
            let bytes = formats::compress_numbers(values, *floats);
            assert_eq!(formats::decompress_numbers(&bytes, values.len()), values);
        }
        Plan::NumberBytes { bytes, count } => {
            let count = usize::from(*count);
            assert_eq!(formats::decompress_numbers(bytes, count).len(), count);
        }
    }
}

/// Returns the sum of the rows.
fn sum_rows<'a>(rows: impl Iterator<Item = &'a (u32, SparseHistogram)>) -> SparseHistogram {
    let (mut buckets, mut sum) = (BTreeMap::new(), 0u128);
    for (_, sparse) in rows {
        for (index, count) in &sparse.0 {
            *buckets.entry(*index).or_insert(0) += count;
        }
        sum = sum.wrapping_add(sparse.1);
    }
    (buckets.into_iter().collect(), sum)
}

/// Converts `increment`, leaving out the buckets that are empty or out of range.
fn to_sparse(figures: u8, increment: &Increment) -> SparseHistogram {
    let small = increment.small_buckets.iter();
    let small = small.map(|&(index, count)| (u32::from(index) * 2, u64::from(count)));
    let counts: BTreeMap<u32, u64> = small.chain(increment.any_bucket).collect();
    let bucket_limit = formats::buckets(figures);
    let valid = counts.into_iter().filter(|&(index, count)| index < bucket_limit && count > 0);
    (valid.collect(), increment.sum)
}

/// Decodes arbitrary `bytes` with the dense encoding, and checks that the rows are in order.
fn check_decodes(figures: u8, bytes: &[u8]) {
    let (_, rows) = formats::decompress_histograms(figures, bytes, true);
    assert!(rows.iter().all(|row| (row.0 as usize) < HISTORY_BLOCK_ROWS));
    assert!(rows.is_sorted_by_key(|row| row.0));
    // Sum a range that starts and ends inside the block. The result for arbitrary bytes is
    // unspecified, but the call must not panic.
    formats::histogram_increase(figures, bytes, 7..HISTORY_BLOCK_ROWS as u32 - 100);
}
