//! The numbers of one series in an open block or in the finest tier, packed in short pieces.
//!
//! A piece is quick to pack, and reading a number decodes only its piece. Pieces take somewhat more
//! space than packing the block as a whole, which coarser tiers do once the block has closed.

use crate::column::allocated;
use crate::limits::HISTORY_STAGED_ROWS;
use crate::packing::numbers;
use tachometer_engine::columns::prefetch;
use tachometer_support::limits::HISTORY_BLOCK_ROWS;

/// The size of a piece's header, which has its number of values and its length in bytes.
const HEADER_BYTES: usize = 4;

/// A piece with this many numbers is not extended any more.
const FULL_PIECE: usize = HISTORY_STAGED_ROWS * 3 / 4;

#[derive(Clone, Debug, Default)]
pub(crate) struct Pieces {
    /// The pieces, concatenated.
    pub(crate) packed: Vec<u8>,
    /// The number of values in all pieces.
    count: u16,
    /// The offset and the number of values of the last piece.
    last: (u16, u16),
    /// Unpacked values that follow the pieces. Only a reader's copy has any.
    tail: Option<Box<Tail>>,
}

/// Boxed, so that it takes only one word in each growing column.
#[derive(Clone, Debug)]
struct Tail(Vec<u64>);

impl Pieces {
    fn tail(&self) -> &[u64] {
        self.tail.as_ref().map_or(&[], |tail| &tail.0)
    }

    /// Appends `times` copies of `value`, which must fit in a block.
    pub(crate) fn repeat(&mut self, value: u64, times: usize, floats: bool) {
        self.extend(&[value; HISTORY_BLOCK_ROWS][..times], floats);
    }

    /// Adds and packs `values`.
    ///
    /// If there are only a few values and the last piece is short, they are merged into that piece.
    /// Keeping them unpacked until a piece is full would take more memory than all pieces of a
    /// slowly changing series.
    pub(crate) fn extend(&mut self, values: &[u64], floats: bool) {
        debug_assert!(self.tail().is_empty(), "a reader's copy must only grow through `append`");
        let (offset, last_count) = (usize::from(self.last.0), usize::from(self.last.1));
        if values.is_empty() {
            return;
        }
        if last_count == 0 || last_count.max(values.len()) >= FULL_PIECE {
            return self.pack(values, floats);
        }
        let mut buffer = [0; 2 * FULL_PIECE];
        let joined = &mut buffer[..last_count + values.len()];
        numbers::unpack_into(&self.packed[offset + HEADER_BYTES..], &mut joined[..last_count]);
        joined[last_count..].copy_from_slice(values);
        self.packed.truncate(offset);
        self.count -= self.last.1;
        self.pack(joined, floats);
    }

    /// Appends values without compressing them, for a column that is about to be read.
    pub(crate) fn append(&mut self, values: &[u64]) {
        self.tail = Some(Box::new(Tail([self.tail(), values].concat())));
    }

    /// Compresses `values` into a new piece.
    fn pack(&mut self, values: &[u64], floats: bool) {
        let (mut short, mut long) = ([0; 2 * FULL_PIECE], Vec::new());
        let scratch = short.get_mut(..values.len()).unwrap_or_else(|| {
            long.resize(values.len(), 0);
            &mut long
        });
        self.last = (self.packed.len() as u16, values.len() as u16);
        let header = |bytes| (values.len() as u32 | (bytes as u32) << 16).to_le_bytes();
        numbers::pack_frame::<HEADER_BYTES>(values, floats, scratch, &mut self.packed, header);
        self.count += values.len() as u16;
    }

    /// Prefetches the last piece.
    pub(crate) fn prefetch(&self) {
        prefetch::slice(&self.packed[self.last.0.into()..]);
    }

    pub(crate) fn len(&self) -> usize {
        usize::from(self.count) + self.tail().len()
    }

    pub(crate) fn values(&self) -> Vec<u64> {
        let mut values = values(&self.packed, self.len());
        values.extend_from_slice(self.tail());
        values
    }

    pub(crate) fn value(&self, index: usize) -> Option<u64> {
        match index.checked_sub(self.count.into()) {
            Some(index) => self.tail().get(index).copied(),
            None => value(&self.packed, index),
        }
    }

    pub(crate) fn heap(&self) -> usize {
        let tail = |tail: &Tail| allocated(size_of::<Tail>()) + allocated(8 * tail.0.capacity());
        allocated(self.packed.capacity()) + self.tail.as_deref().map_or(0, tail)
    }
}

/// Iterates over the pieces in `packed`, each with its number of values.
fn pieces(mut packed: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    std::iter::from_fn(move || {
        let (head, after) = packed.split_first_chunk::<HEADER_BYTES>()?;
        let head = u32::from_le_bytes(*head) as usize;
        let (piece, after) = after.split_at_checked(head >> 16)?;
        packed = after;
        Some((head & 0xffff, piece))
    })
}

/// Unpacks all pieces into a vector with this `capacity`.
pub(crate) fn values(packed: &[u8], capacity: usize) -> Vec<u64> {
    let mut values = Vec::with_capacity(capacity);
    for (count, piece) in pieces(packed) {
        let start = values.len();
        values.resize(start + count, 0);
        numbers::unpack_into(piece, &mut values[start..]);
    }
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

/// Offsets fit in 16 bits: an incompressible number takes eight bytes, and the headers of a piece
/// take less than 56 bytes.
const _: () = assert!(64 * HISTORY_BLOCK_ROWS < u16::MAX as usize);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 96,
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn appended_values_round_trip(
            values in proptest::collection::vec((any::<u64>(), 0u32..64), 0..HISTORY_BLOCK_ROWS),
            (same, times) in (any::<u64>(), 0usize..HISTORY_BLOCK_ROWS),
            batch_lens in proptest::collection::vec(1..=HISTORY_STAGED_ROWS, 1..8),
            floats in any::<bool>(),
            order in 0..3,
        ) {
            let mut pieces = Pieces::default();
            pieces.repeat(same, times, floats);
            let mut expected = vec![same; times];
            let noise = |(value, shift): (u64, u32)| value >> if order > 0 { 56 } else { shift };
            let mut values: Vec<u64> = values.into_iter().map(noise).collect();
            for _ in 0..order {
                for index in 1..values.len() {
                    values[index] += values[index - 1];
                }
            }
            if floats && order > 0 {
                for value in values.iter_mut() {
                    *value = (*value as f64 / 100.0).to_bits();
                }
            }
            let mut rest = &values[..];
            for batch_len in batch_lens.into_iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                let (some, more) = rest.split_at(batch_len.min(rest.len()));
                pieces.extend(some, floats);
                expected.extend_from_slice(some);
                if batch_len % 4 == 0 {
                    pieces.repeat(some[0], times, floats);
                    expected.resize(expected.len() + times, some[0]);
                }
                prop_assert_eq!(pieces.len(), expected.len());
                rest = more;
            }
            prop_assert_eq!(pieces.values(), &expected[..]);
            let compacted = pieces.packed.clone();
            prop_assert_eq!(super::values(&compacted, 0), &expected[..]);
            for index in 0..=expected.len() {
                prop_assert_eq!(value(&compacted, index), expected.get(index).copied());
            }
            pieces.append(&values);
            expected.extend_from_slice(&values);
            for (index, value) in expected.iter().enumerate() {
                prop_assert_eq!(pieces.value(index), Some(*value));
            }
            prop_assert_eq!(pieces.values(), expected);
        }
    }

    #[test]
    fn a_noisy_column_compresses_to_at_most_half_its_size() {
        for floats in [true, false] {
            let mut pieces = Pieces::default();
            for index in 0..HISTORY_BLOCK_ROWS as u64 {
                let noise = index * index * 2_654_435_761 % 2_003;
                let value =
                    if floats { (noise as f64 / 100.0).to_bits() } else { index * 15_000 + noise };
                pieces.extend(&[value], floats);
                assert!(pieces.heap() <= 2 * pieces.len() + 96);
            }
            assert!(pieces.heap() <= 4 * HISTORY_BLOCK_ROWS, "{} bytes", pieces.heap());
        }
    }
}
