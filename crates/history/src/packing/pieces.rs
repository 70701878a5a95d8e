//! The numbers of one series in an open block or in the finest tier: packed in pieces, the last ones as they came.
//!
//! A piece is packed fast, and one number is read from its piece alone. Pieces take somewhat more bytes than a block that is
//! packed as a whole, as coarser tiers do when a block has closed.

use crate::column::ALLOCATION;
use crate::limits::HISTORY_STAGED_ROWS;
use crate::packing::numbers;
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

    /// Whether all numbers are packed.
    pub(crate) fn is_settled(&self) -> bool {
        self.tail.is_empty()
    }

    /// The same, all of it packed, without room for more.
    pub(crate) fn settled(&self, floats: bool) -> Self {
        let mut pieces =
            Pieces { packed: self.packed.clone(), count: self.count, tail: Vec::new() };
        if !self.tail.is_empty() {
            pieces.pack(&self.tail, floats);
        }
        pieces
    }

    pub(crate) fn len(&self) -> usize {
        usize::from(self.count) + self.tail.len()
    }

    /// The packed pieces, each with how many numbers it has.
    fn pieces(&self) -> impl Iterator<Item = (usize, &[u8])> {
        let mut rest = &*self.packed;
        std::iter::from_fn(move || {
            let (head, after) = rest.split_first_chunk::<HEAD>()?;
            let [count, length] = [[head[0], head[1]], [head[2], head[3]]]
                .map(|bytes| usize::from(u16::from_le_bytes(bytes)));
            let (piece, after) = after.split_at(length.min(after.len()));
            rest = after;
            Some((count, piece))
        })
    }

    pub(crate) fn values(&self) -> Vec<u64> {
        let mut values = Vec::with_capacity(self.len());
        self.pieces().for_each(|(count, piece)| values.extend(numbers::unpack(piece, count)));
        values.extend_from_slice(&self.tail);
        values
    }

    /// One of the numbers: no piece but its own is read.
    pub(crate) fn value(&self, index: usize) -> Option<u64> {
        let mut before = 0;
        for (count, piece) in self.pieces() {
            if index < before + count {
                return Some(numbers::unpack_from_frame(piece, index - before));
            }
            before += count;
        }
        self.tail.get(index - before).copied()
    }

    pub(crate) fn heap(&self) -> usize {
        let allocation = |bytes: usize| if bytes > 0 { bytes + ALLOCATION } else { 0 };
        allocation(self.packed.capacity()) + allocation(8 * self.tail.capacity())
    }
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
            prop_assert!(settled.is_settled());
            prop_assert_eq!((settled.len(), settled.values()), (expected.len(), expected.clone()));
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
