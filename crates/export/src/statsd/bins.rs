//! Turns the difference of a histogram into values with sample rates.

use crate::limits::MAX_STATSD_LINES;
use once_cell::race::OnceBox;
use std::io::Write as _;
use tachometer_engine::Precision;
use tachometer_engine::columns::bucket_bounds;
use tachometer_engine::columns::shape_of;

/// Calls `line` with the middle of each bucket, in the recorded unit, and its count. If there are more than
/// [`MAX_STATSD_LINES`] buckets, neighbours are joined, with the mean of their middles. No value is outside of the extremes.
///
/// `octaves` are ascending octaves with their cells.
pub(super) fn each<'a>(
    precision: Precision,
    octaves: impl Iterator<Item = (usize, &'a [u64])> + Clone,
    extremes: (u64, u64),
    mut line: impl FnMut(u64, u64),
) {
    let shift = shift(precision, octaves.clone());
    let mut bin = Bin { key: usize::MAX, count: 0, sum: 0 };
    for (ordinal, middle, count) in middles(precision, octaves, extremes) {
        let key = ordinal >> shift;
        if key != bin.key {
            bin.write(&mut line);
            bin = Bin { key, count: 0, sum: 0 };
        }
        bin.add(middle, count);
    }
    bin.write(&mut line);
}

/// As [`each`], but each line stands for as many values as the others, or one more: the smallest, the next ones, and so on.
pub(super) fn even<'a>(
    precision: Precision,
    octaves: impl Iterator<Item = (usize, &'a [u64])> + Clone,
    extremes: (u64, u64),
    mut line: impl FnMut(u64, u64),
) {
    let all: u64 = octaves.clone().flat_map(|(_, cells)| cells).sum();
    let lines = all.min(MAX_STATSD_LINES as u64);
    // Values in the lines up to that of a key.
    let upto = |key: usize| (u128::from(all) * (key as u128 + 1) / u128::from(lines)) as u64;
    let (mut bin, mut done) = (Bin { key: 0, count: 0, sum: 0 }, 0);
    for (_, middle, mut count) in middles(precision, octaves, extremes) {
        while count > 0 {
            let some = count.min(upto(bin.key) - done);
            bin.add(middle, some);
            (count, done) = (count - some, done + some);
            if done == upto(bin.key) {
                bin.write(&mut line);
                bin = Bin { key: bin.key + 1, count: 0, sum: 0 };
            }
        }
    }
}

/// The lines in an order in which any stretch has some of all of them, and the last is from the middle: that of their positions with
/// the bits reversed.
pub(super) fn scattered<T: Copy>(lines: &[T; MAX_STATSD_LINES]) -> impl Iterator<Item = T> {
    const { assert!(MAX_STATSD_LINES.is_power_of_two()) };
    let unused = usize::BITS - MAX_STATSD_LINES.ilog2();
    (0..MAX_STATSD_LINES)
        .map(move |at| lines[(at.reverse_bits() >> unused) ^ (MAX_STATSD_LINES / 2)])
}

/// Ordinal, middle and count of each bucket that has any. No middle is outside of the extremes.
fn middles<'a>(
    precision: Precision,
    octaves: impl Iterator<Item = (usize, &'a [u64])>,
    (min, max): (u64, u64),
) -> impl Iterator<Item = (usize, u64, u64)> {
    octaves.flat_map(move |(octave, cells)| {
        let first = shape_of(precision).first_ordinal(octave);
        let counted = cells.iter().enumerate().filter(|(_, count)| **count > 0);
        counted.map(move |(index, &count)| {
            let (low, high) = bucket_bounds(shape_of(precision), octave, index);
            (first + index, (low + (high - low) / 2).clamp(min, max), count)
        })
    })
}

struct Bin {
    key: usize,
    count: u64,
    sum: u128,
}

impl Bin {
    fn add(&mut self, value: u64, count: u64) {
        self.count += count;
        self.sum += u128::from(value) * u128::from(count);
    }

    #[inline]
    fn write(&self, line: &mut impl FnMut(u64, u64)) {
        if self.count == 0 {
            return;
        }
        let (sum, count) = (self.sum + u128::from(self.count / 2), self.count);
        // The usual case: a division of 128 bits takes ten times as long.
        let mean = match u64::try_from(sum) {
            Ok(sum) => sum / count,
            Err(_) => (sum / u128::from(count)) as u64,
        };
        line(mean, count);
    }
}

/// The logarithm of how many neighbours are joined: as few as possible. Octaves begin at multiples of powers of two, so that joined
/// buckets have the same relative width everywhere.
fn shift<'a>(precision: Precision, octaves: impl Iterator<Item = (usize, &'a [u64])>) -> u32 {
    // For each bit the number of neighbours that differ in it as their highest: they are joined from the next shift on.
    let mut apart = [0usize; usize::BITS as usize];
    let mut last = None;
    for (octave, cells) in octaves {
        let first = shape_of(precision).first_ordinal(octave);
        for (index, _) in cells.iter().enumerate().filter(|(_, count)| **count > 0) {
            let ordinal = first + index;
            if let Some(last) = last.replace(ordinal) {
                let differ: usize = last ^ ordinal;
                apart[differ.ilog2() as usize] += 1;
            }
        }
    }
    let mut bins = usize::from(last.is_some());
    for shift in (0..usize::BITS).rev() {
        bins += apart[shift as usize];
        if bins > MAX_STATSD_LINES {
            return shift + 1;
        }
    }
    0
}

/// Writes the sample rate for `count`: receivers compute one over it, and some truncate that to an integer, so it is never less than
/// `count`. It has no exponent, which some receivers cannot read.
pub(super) fn rate(out: &mut Vec<u8>, count: u64) {
    match Rates::shared().of(count) {
        Some(rate) => out.extend_from_slice(rate),
        None => write_rate(out, count),
    }
}

/// Rendered rates of small counts: finding the shortest digits of a float takes much longer than the rest of a line.
#[derive(Debug)]
struct Rates {
    text: Vec<u8>,
    /// The end of each count's text; those of zero and one are empty.
    ends: Vec<usize>,
}

impl Rates {
    /// Higher counts are rare in one bucket.
    const KEPT: u64 = 2_048;

    fn shared() -> &'static Rates {
        static RATES: OnceBox<Rates> = OnceBox::new();
        RATES.get_or_init(|| {
            let mut rates = Rates { text: Vec::new(), ends: vec![0, 0] };
            for count in 2..Self::KEPT {
                write_rate(&mut rates.text, count);
                rates.ends.push(rates.text.len());
            }
            Box::new(rates)
        })
    }

    fn of(&self, count: u64) -> Option<&[u8]> {
        if !(2..Self::KEPT).contains(&count) {
            return None;
        }
        let at = count as usize;
        Some(&self.text[self.ends[at - 1]..self.ends[at]])
    }
}

fn write_rate(out: &mut Vec<u8>, count: u64) {
    let mut rate = 1.0 / count as f64;
    while 1.0 / rate < count as f64 {
        rate = rate.next_down();
    }
    // Writing to a vector does not fail.
    let _ = write!(out, "{rate}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_give_the_count_back() {
        let near = (1..60).flat_map(|bit| [(1u64 << bit) - 1, 1 << bit, (1 << bit) + 1]);
        for count in (2..100_000).chain(near.filter(|&count| count < 1 << 52)) {
            let mut text = Vec::new();
            rate(&mut text, count);
            let text = String::from_utf8(text).unwrap();
            let rate: f64 = text.parse().unwrap();
            assert!(0.0 < rate && rate <= 1.0 && !text.contains('e'), "{text}");
            assert_eq!((1.0 / rate) as u64, count, "{text}");
            assert_eq!((1.0 / rate).round() as u64, count, "{text}");
        }
    }
}
