//! The numbers of one series in an open block or in the finest tier: packed in pieces, the last ones as they came.
//!
//! A piece is packed fast, and one number is read from its piece alone. Pieces take somewhat more bytes than a block that is
//! packed as a whole, as coarser tiers do when a block has closed.

use crate::column::ALLOCATION;
use crate::limits::{HISTORY_PIECE_ROWS, HISTORY_STAGED_ROWS};
use crate::packing::numbers;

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
    /// `value` so many times.
    pub(crate) fn repeated(value: u64, times: usize, floats: bool) -> Self {
        let mut pieces = Pieces::default();
        pieces.extend(&vec![value; times], floats);
        pieces
    }

    /// Adds numbers that come together.
    pub(crate) fn extend(&mut self, values: &[u64], floats: bool) {
        if self.tail.is_empty() && values.len() >= TOGETHER {
            return self.pack(values, floats);
        }
        self.append(values);
        if self.tail.len() >= TOGETHER {
            let tail = std::mem::take(&mut self.tail);
            self.pack(&tail, floats);
        }
    }

    /// Adds numbers unpacked, for a column that is read at once.
    pub(crate) fn append(&mut self, values: &[u64]) {
        self.tail.reserve_exact(values.len());
        self.tail.extend_from_slice(values);
    }

    /// Adds one number. Columns of one row grow at different rows, as `stagger` says.
    pub(crate) fn push(&mut self, value: u64, floats: bool, stagger: usize) {
        // The first piece is the shorter one, so that not all columns pack theirs at the same row.
        let most = match self.count {
            0 => HISTORY_PIECE_ROWS - stagger % (HISTORY_PIECE_ROWS * 3 / 4),
            _ => HISTORY_PIECE_ROWS,
        };
        if self.tail.len() >= most {
            let mut tail = std::mem::take(&mut self.tail);
            self.pack(&tail, floats);
            tail.clear();
            self.tail = tail;
        }
        if self.tail.len() == self.tail.capacity() {
            let more = (self.tail.len() / 2).max(8) + stagger % 8;
            let room = HISTORY_PIECE_ROWS.saturating_sub(self.tail.len());
            self.tail.reserve_exact(more.min(room).max(1));
        }
        self.tail.push(value);
    }

    /// Adds a piece of these numbers.
    fn pack(&mut self, values: &[u64], floats: bool) {
        let bytes = numbers::pack(values, floats, false);
        self.packed.reserve_exact(HEAD + bytes.len());
        self.packed.extend_from_slice(&(values.len() as u16).to_le_bytes());
        self.packed.extend_from_slice(&(bytes.len() as u16).to_le_bytes());
        self.packed.extend_from_slice(&bytes);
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
                return numbers::unpack_some(piece, count, index - before + 1).pop();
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
const _: () = assert!(16 * HISTORY_PIECE_ROWS < u16::MAX as usize);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tachometer_limits::HISTORY_BLOCK_ROWS;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn what_was_pushed_is_read(
            values in proptest::collection::vec((any::<u64>(), 0u32..64), 0..HISTORY_BLOCK_ROWS),
            (same, times) in (any::<u64>(), 0usize..HISTORY_BLOCK_ROWS),
            together in proptest::collection::vec(1..=HISTORY_STAGED_ROWS, 1..8),
            floats in any::<bool>(),
            stagger in any::<usize>(),
        ) {
            let mut pieces = Pieces::repeated(same, times, floats);
            let mut expected = vec![same; times];
            let values: Vec<u64> = values.into_iter().map(|(value, shift)| value >> shift).collect();
            let mut rest = &values[..];
            for many in together.into_iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                let (some, more) = rest.split_at(many.min(rest.len()));
                match some {
                    [value] => pieces.push(*value, floats, stagger),
                    _ => pieces.extend(some, floats),
                }
                expected.extend_from_slice(some);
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
        for (floats, stagger) in [(true, 0), (true, 44), (false, 17)] {
            let mut pieces = Pieces::default();
            for at in 0..HISTORY_BLOCK_ROWS as u64 {
                let noise = at * at * 2_654_435_761 % 2_003;
                let value =
                    if floats { (noise as f64 / 100.0).to_bits() } else { at * 15_000 + noise };
                pieces.push(value, floats, stagger);
                assert!(pieces.heap() <= 8 * HISTORY_PIECE_ROWS + 2 * pieces.len() + 64);
            }
            assert!(pieces.heap() <= 4 * HISTORY_BLOCK_ROWS, "{} bytes", pieces.heap());
        }
    }
}
