//! The numbers of one series in an open block or in the finest tier: packed in pieces, the last ones as they came.
//!
//! A piece is packed fast, and one number is read from its piece alone. Pieces take somewhat more bytes than a block that is
//! packed as a whole, as coarser tiers do when a block has closed.

use crate::column::ALLOCATION;
use crate::limits::HISTORY_STAGED_ROWS;
use crate::packing::numbers;
use std::sync::Arc;
use tachometer_limits::HISTORY_BLOCK_ROWS;

/// How many numbers a piece has, and how many bytes.
const HEAD: usize = 4;

/// So many numbers that come together are packed at once, with those that are there already.
const TOGETHER: usize = HISTORY_STAGED_ROWS * 3 / 4;

#[derive(Clone, Debug, Default)]
pub(crate) struct Pieces {
    /// Pieces, one after the other.
    packed: Vec<u8>,
    /// Numbers in the pieces.
    count: u16,
    /// Numbers behind them.
    tail: Vec<u64>,
}

impl Pieces {
    /// Adds `value` so many `times`, at most those of a block.
    pub(crate) fn repeat(&mut self, value: u64, times: usize, floats: bool) {
        if times >= TOGETHER {
            // In a piece of its own, it takes no bits per number.
            self.pack_tail(floats);
        }
        self.extend(&[value; HISTORY_BLOCK_ROWS][..times], floats);
    }

    /// Adds numbers that come together.
    pub(crate) fn extend(&mut self, values: &[u64], floats: bool) {
        if self.tail.is_empty() && values.len() >= TOGETHER {
            return self.pack(values, floats);
        }
        self.append(values);
        if self.tail.len() >= TOGETHER {
            self.pack_tail(floats);
        }
    }

    fn pack_tail(&mut self, floats: bool) {
        let tail = std::mem::take(&mut self.tail);
        if !tail.is_empty() {
            self.pack(&tail, floats);
        }
    }

    /// Adds numbers unpacked, for a column that is read at once.
    pub(crate) fn append(&mut self, values: &[u64]) {
        self.tail.reserve_exact(values.len());
        self.tail.extend_from_slice(values);
    }

    /// Adds a piece of these numbers.
    fn pack(&mut self, values: &[u64], floats: bool) {
        let (mut short, mut long) = ([0; HISTORY_STAGED_ROWS], Vec::new());
        let scratch = short.get_mut(..values.len()).unwrap_or_else(|| {
            long.resize(values.len(), 0);
            &mut long
        });
        let header = |bytes| (values.len() as u32 | (bytes as u32) << 16).to_le_bytes();
        numbers::pack_frame::<HEAD>((values, floats), scratch, &mut self.packed, header);
        self.count += values.len() as u16;
    }

    /// Packs all numbers, for [`values`] and [`value`].
    pub(crate) fn settled(&self, floats: bool) -> Arc<[u8]> {
        if self.tail.is_empty() {
            return self.packed[..].into();
        }
        let mut last = Pieces::default();
        last.pack(&self.tail, floats);
        self.packed.iter().chain(&last.packed).copied().collect()
    }

    pub(crate) fn len(&self) -> usize {
        usize::from(self.count) + self.tail.len()
    }

    pub(crate) fn values(&self) -> Vec<u64> {
        let mut values = values(&self.packed, self.len());
        values.extend_from_slice(&self.tail);
        values
    }

    pub(crate) fn value(&self, index: usize) -> Option<u64> {
        match index.checked_sub(self.count.into()) {
            Some(index) => self.tail.get(index).copied(),
            None => value(&self.packed, index),
        }
    }

    pub(crate) fn heap(&self) -> usize {
        let allocation = |bytes: usize| if bytes > 0 { bytes + ALLOCATION } else { 0 };
        allocation(self.packed.capacity()) + allocation(8 * self.tail.capacity())
    }
}

/// The pieces in `packed`, each with how many numbers it has.
fn pieces(mut packed: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    std::iter::from_fn(move || {
        let (head, after) = packed.split_first_chunk::<HEAD>()?;
        let head = u32::from_le_bytes(*head) as usize;
        let (piece, after) = after.split_at_checked(head >> 16)?;
        packed = after;
        Some((head & 0xffff, piece))
    })
}

/// Unpacks all pieces into a vector with this `capacity`.
pub(crate) fn values(packed: &[u8], capacity: usize) -> Vec<u64> {
    let mut values = Vec::with_capacity(capacity);
    pieces(packed).for_each(|(count, piece)| values.extend(numbers::unpack(piece, count)));
    values
}

/// Returns one number, and decodes only its piece.
pub(crate) fn value(packed: &[u8], mut index: usize) -> Option<u64> {
    for (count, piece) in pieces(packed) {
        if index < count {
            return Some(numbers::unpack_from_frame(piece, index));
        }
        index -= count;
    }
    None
}

/// A piece of numbers of which nothing can be said takes eight bytes each, and less than that for its head.
const _: () = assert!(16 * (HISTORY_BLOCK_ROWS + TOGETHER) < u16::MAX as usize);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn what_was_pushed_is_read(
            values in proptest::collection::vec((any::<u64>(), 0u32..64), 0..HISTORY_BLOCK_ROWS),
            (same, times) in (any::<u64>(), 0usize..HISTORY_BLOCK_ROWS),
            together in proptest::collection::vec(1..=HISTORY_STAGED_ROWS, 1..8),
            floats in any::<bool>(),
            order in 0..3,
        ) {
            let mut pieces = Pieces::default();
            pieces.repeat(same, times, floats);
            let mut expected = vec![same; times];
            let noise = |(value, shift): (u64, u32)| value >> if order > 0 { 56 } else { shift };
            let mut values: Vec<u64> = values.into_iter().map(noise).collect();
            for _ in 0..order {
                (1..values.len()).for_each(|at| values[at] += values[at - 1]);
            }
            if floats && order > 0 {
                values.iter_mut().for_each(|value| *value = (*value as f64 / 100.0).to_bits());
            }
            let mut rest = &values[..];
            for many in together.into_iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                let (some, more) = rest.split_at(many.min(rest.len()));
                pieces.extend(some, floats);
                expected.extend_from_slice(some);
                if many % 4 == 0 {
                    pieces.repeat(some[0], times, floats);
                    expected.resize(expected.len() + times, some[0]);
                }
                prop_assert_eq!(pieces.len(), expected.len());
                rest = more;
            }
            prop_assert_eq!(pieces.values(), &expected[..]);
            let settled = pieces.settled(floats);
            prop_assert_eq!(super::values(&settled, 0), &expected[..]);
            for at in 0..=expected.len() {
                prop_assert_eq!(value(&settled, at), expected.get(at).copied());
            }
            pieces.append(&values);
            expected.extend_from_slice(&values);
            for (at, value) in expected.iter().enumerate() {
                prop_assert_eq!(pieces.value(at), Some(*value));
            }
            prop_assert_eq!(pieces.values(), expected);
        }
    }

    #[test]
    fn a_noisy_column_takes_half_of_its_numbers_at_most() {
        for floats in [true, false] {
            let mut pieces = Pieces::default();
            for at in 0..HISTORY_BLOCK_ROWS as u64 {
                let noise = at * at * 2_654_435_761 % 2_003;
                let value =
                    if floats { (noise as f64 / 100.0).to_bits() } else { at * 15_000 + noise };
                pieces.extend(&[value], floats);
                assert!(pieces.heap() <= 8 * TOGETHER + 2 * pieces.len() + 64);
            }
            assert!(pieces.heap() <= 4 * HISTORY_BLOCK_ROWS, "{} bytes", pieces.heap());
        }
    }
}
