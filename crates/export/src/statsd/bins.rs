//! Converts the new observations of a histogram to StatsD lines. Each line has a value and a sample
//! rate. The rate is the reciprocal of the number of observations that the line represents.

use crate::limits::MAX_STATSD_LINES;
use once_cell::race::OnceBox;
use std::io::Write as _;
use tachometer_engine::Precision;
use tachometer_engine::columns::shape_of;

/// Calls `emit_line` with the midpoint and the count of each non-empty bucket. Midpoints are in the
/// recorded unit, and are clamped to `extremes`, the minimum and the maximum. If there are more
/// than [`MAX_STATSD_LINES`] such buckets, adjacent ones are merged into one line, whose value is
/// the weighted mean of their midpoints.
///
/// `octaves` yields the index and the bucket counts of each power-of-two range, in ascending order.
#[inline(never)] // Inlined, it is slower. As it is generic, it is still compiled only where it is used.
pub(super) fn by_bucket<'a>(
    precision: Precision,
    octaves: impl Iterator<Item = (usize, &'a [u64])> + Clone,
    extremes: (u64, u64),
    mut emit_line: impl FnMut(u64, u64),
) {
    let shift = merge_shift(precision, octaves.clone());
    let mut bin = Bin { key: usize::MAX, count: 0, sum: 0 };
    for (ordinal, midpoint, count) in midpoints(precision, octaves, extremes) {
        let key = ordinal >> shift;
        if key != bin.key {
            bin.write(&mut emit_line);
            bin = Bin { key, count: 0, sum: 0 };
        }
        bin.add(midpoint, count);
    }
    bin.write(&mut emit_line);
}

/// Like [`by_bucket`], but divides the sorted observations evenly among the lines, so that counts
/// differ by at most one.
#[inline]
pub(super) fn by_rank<'a>(
    precision: Precision,
    octaves: impl Iterator<Item = (usize, &'a [u64])> + Clone,
    extremes: (u64, u64),
    mut emit_line: impl FnMut(u64, u64),
) {
    let total: u64 = octaves.clone().flat_map(|(_, counts)| counts).sum();
    let line_count = total.min(MAX_STATSD_LINES as u64);
    // The number of observations in lines `0..=key`.
    let cumulative_count =
        |key: usize| (u128::from(total) * (key as u128 + 1) / u128::from(line_count)) as u64;
    let mut bin = Bin { key: 0, count: 0, sum: 0 };
    let mut assigned_count = 0;
    for (_, midpoint, mut count) in midpoints(precision, octaves, extremes) {
        while count > 0 {
            let added_count = count.min(cumulative_count(bin.key) - assigned_count);
            bin.add(midpoint, added_count);
            count -= added_count;
            assigned_count += added_count;
            if assigned_count == cumulative_count(bin.key) {
                bin.write(&mut emit_line);
                bin = Bin { key: bin.key + 1, count: 0, sum: 0 };
            }
        }
    }
}

/// Returns the lines in bit-reversed order, so that any run of consecutive lines is spread over the
/// whole distribution. The two halves of `lines` are also swapped, so that the last line comes from
/// the middle. With eight lines, the order would be 4, 0, 6, 2, 5, 1, 7, 3.
#[inline]
pub(super) fn bit_reversed<T: Copy>(lines: &[T; MAX_STATSD_LINES]) -> impl Iterator<Item = T> {
    const { assert!(MAX_STATSD_LINES.is_power_of_two()) };
    let unused_bits = usize::BITS - MAX_STATSD_LINES.ilog2();
    (0..MAX_STATSD_LINES)
        .map(move |index| lines[(index.reverse_bits() >> unused_bits) ^ (MAX_STATSD_LINES / 2)])
}

/// Returns the ordinal (position among all HDR buckets), midpoint and count of each non-empty
/// bucket. Midpoints are clamped to the extremes.
#[inline]
fn midpoints<'a>(
    precision: Precision,
    octaves: impl Iterator<Item = (usize, &'a [u64])>,
    (min, max): (u64, u64),
) -> impl Iterator<Item = (usize, u64, u64)> {
    octaves.flat_map(move |(octave, counts)| {
        let first = shape_of(precision).first_ordinal(octave);
        let non_empty = counts.iter().enumerate().filter(|(_, count)| **count > 0);
        non_empty.map(move |(index, &count)| {
            let (low, high) = shape_of(precision).bounds(octave, index);
            (first + index, (low + (high - low) / 2).clamp(min, max), count)
        })
    })
}

/// The observations that one line represents. `key` identifies the line.
struct Bin {
    key: usize,
    count: u64,
    sum: u128,
}

impl Bin {
    #[inline]
    fn add(&mut self, value: u64, count: u64) {
        self.count += count;
        self.sum += u128::from(value) * u128::from(count);
    }

    /// Calls `emit_line` with the mean and the count of the observations, unless there are none.
    #[inline]
    fn write(&self, emit_line: &mut impl FnMut(u64, u64)) {
        if self.count == 0 {
            return;
        }
        // Adding half of the count rounds the mean to the nearest integer.
        let sum = self.sum + u128::from(self.count / 2);
        let count = self.count;
        // Prefer 64-bit division, which is ten times as fast as 128-bit division.
        let mean = match u64::try_from(sum) {
            Ok(sum) => sum / count,
            Err(_) => (sum / u128::from(count)) as u64,
        };
        emit_line(mean, count);
    }
}

/// Returns the smallest `shift` such that merging buckets in groups of `1 << shift` leaves at most
/// [`MAX_STATSD_LINES`] lines.
///
/// Buckets are merged if their ordinals are equal after the shift. The first ordinal of each
/// power-of-two range is a multiple of the number of buckets in that range, so merged buckets have
/// the same relative width in every range.
#[inline]
fn merge_shift<'a>(precision: Precision, octaves: impl Iterator<Item = (usize, &'a [u64])>) -> u32 {
    // For each pair of consecutive non-empty buckets, find the highest bit in which their ordinals
    // differ. `boundaries[bit]` counts the pairs for that bit. A shift above `bit` merges them.
    let mut boundaries = [0usize; usize::BITS as usize];
    let mut last = None;
    for (octave, counts) in octaves {
        let first = shape_of(precision).first_ordinal(octave);
        for (index, _) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
            let ordinal = first + index;
            if let Some(last) = last.replace(ordinal) {
                let differing_bits: usize = last ^ ordinal;
                boundaries[differing_bits.ilog2() as usize] += 1;
            }
        }
    }

    let mut bins = usize::from(last.is_some());
    for shift in (0..usize::BITS).rev() {
        bins += boundaries[shift as usize];
        if bins > MAX_STATSD_LINES {
            return shift + 1;
        }
    }
    0
}

/// Writes the sample rate for `count`. Some receivers truncate the rate's reciprocal to an integer,
/// so the rate is rounded down until its reciprocal is at least `count`. There is no exponent,
/// because some receivers cannot parse one.
#[inline]
pub(super) fn write_rate(out: &mut Vec<u8>, count: u64) {
    if !(2..Rates::CACHED_COUNTS).contains(&count) {
        return format_rate(out, count);
    }
    let Rates { text, ends } = Rates::shared();
    let index = count as usize;
    out.extend_from_slice(&text[ends[index - 1]..ends[index]]);
}

/// Pre-rendered rates for small counts. Formatting a float takes much longer than writing the rest
/// of a line.
#[derive(Debug)]
struct Rates {
    text: Vec<u8>,
    /// The end offset of each count's text. The texts for zero and one are empty.
    ends: Vec<usize>,
}

impl Rates {
    /// Rates are pre-rendered for counts below this. A bucket rarely has a higher count.
    const CACHED_COUNTS: u64 = 2_048;

    #[inline]
    fn shared() -> &'static Rates {
        static RATES: OnceBox<Rates> = OnceBox::new();
        RATES.get_or_init(|| {
            let mut rates = Rates { text: Vec::new(), ends: vec![0, 0] };
            for count in 2..Self::CACHED_COUNTS {
                format_rate(&mut rates.text, count);
                rates.ends.push(rates.text.len());
            }
            Box::new(rates)
        })
    }
}

#[inline]
fn format_rate(out: &mut Vec<u8>, count: u64) {
    let mut rate = 1.0 / count as f64;
    while 1.0 / rate < count as f64 {
        rate = rate.next_down();
    }
    // Writing to a `Vec` cannot fail.
    let _ = write!(out, "{rate}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reciprocal_of_a_rate_is_the_count() {
        let near_powers_of_two =
            (1..60).flat_map(|bit| [(1u64 << bit) - 1, 1 << bit, (1 << bit) + 1]);
        for count in (2..100_000).chain(near_powers_of_two.filter(|&count| count < 1 << 52)) {
            let mut text = Vec::new();
            write_rate(&mut text, count);
            let text = String::from_utf8(text).unwrap();
            let rate: f64 = text.parse().unwrap();
            assert!(0.0 < rate && rate <= 1.0 && !text.contains('e'), "{text}");
            assert_eq!((1.0 / rate) as u64, count, "{text}");
            assert_eq!((1.0 / rate).round() as u64, count, "{text}");
        }
    }
}
