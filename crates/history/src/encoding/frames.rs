//! An appendable list of scalars, compressed in short frames.
//!
//! A frame is quick to compress, and reading a value decodes only its frame. Frames take somewhat
//! more space than compressing the block as a whole. They are therefore used only while a block is
//! still growing, and in the finest tier, whose blocks are read most often.

use crate::column::allocated;
use crate::encoding::numbers;
use crate::limits::{HISTORY_BLOCK_ROWS, MAX_STAGED_ROWS};
use tachometer_engine::columns::prefetch;

/// The size of a frame's header, which has its number of values and its length in bytes.
const HEADER_BYTES: usize = 4;

/// A frame with this many values is not extended any more. Values mostly arrive in batches of up to
/// [`MAX_STAGED_ROWS`]. This threshold is below that size, so that a nearly full batch also fills a
/// frame.
const FULL_FRAME: usize = MAX_STAGED_ROWS * 3 / 4;

/// A growable list of numbers, stored as independently compressed frames.
#[derive(Clone, Debug, Default)]
pub(crate) struct FrameList {
    /// The frames, concatenated.
    pub(crate) compressed: Vec<u8>,
    /// The number of values in all frames.
    count: u16,
    /// The offset of the last frame in `compressed`.
    last_offset: u16,
    /// The number of values in the last frame.
    last_count: u16,
    /// Uncompressed values that follow the frames. Only a copy that was made for reading has any.
    tail: Option<Box<Tail>>,
}

/// Uncompressed values. Most lists have none, so [`FrameList`] boxes them to keep its `tail` field
/// to one word.
#[derive(Clone, Debug)]
struct Tail(Vec<u64>);

impl FrameList {
    fn tail(&self) -> &[u64] {
        self.tail.as_ref().map_or(&[], |tail| &tail.0)
    }

    /// Appends `times` copies of `value`. `times` must not exceed the number of rows in a block.
    pub(crate) fn repeat(&mut self, value: u64, times: usize, is_float: bool) {
        self.extend(&[value; HISTORY_BLOCK_ROWS][..times], is_float);
    }

    /// Adds and compresses `values`. `is_float` is whether they are the bits of floats.
    ///
    /// If there are only a few values and the last frame is short, they are merged into that frame.
    /// They are not buffered until a frame is full, because for a slowly changing series the buffer
    /// would take more memory than all of the frames.
    pub(crate) fn extend(&mut self, values: &[u64], is_float: bool) {
        debug_assert!(self.tail().is_empty(), "no frame may follow the uncompressed values");
        let offset = usize::from(self.last_offset);
        let last_count = usize::from(self.last_count);
        if values.is_empty() {
            return;
        }
        if last_count == 0 || last_count.max(values.len()) >= FULL_FRAME {
            return self.compress(values, is_float);
        }
        let mut buffer = [0; 2 * FULL_FRAME];
        let joined = &mut buffer[..last_count + values.len()];
        let last_frame = &self.compressed[offset + HEADER_BYTES..];
        numbers::decompress_into(last_frame, &mut joined[..last_count]);
        joined[last_count..].copy_from_slice(values);
        self.compressed.truncate(offset);
        self.count -= self.last_count;
        self.compress(joined, is_float);
    }

    /// Appends values without compressing them, for a column that is about to be read.
    pub(crate) fn extend_uncompressed(&mut self, values: &[u64]) {
        self.tail = Some(Box::new(Tail([self.tail(), values].concat())));
    }

    /// Compresses `values` into a new frame.
    fn compress(&mut self, values: &[u64], is_float: bool) {
        let (mut stack_buffer, mut heap_buffer) = ([0; 2 * FULL_FRAME], Vec::new());
        let scratch = stack_buffer.get_mut(..values.len()).unwrap_or_else(|| {
            heap_buffer.resize(values.len(), 0);
            &mut heap_buffer
        });
        self.last_offset = self.compressed.len() as u16;
        self.last_count = values.len() as u16;
        let header = |bytes| (values.len() as u32 | (bytes as u32) << 16).to_le_bytes();
        numbers::compress_frame::<HEADER_BYTES>(
            values,
            is_float,
            scratch,
            &mut self.compressed,
            header,
        );
        self.count += values.len() as u16;
    }

    /// Prefetches the last frame.
    pub(crate) fn prefetch(&self) {
        prefetch::slice(&self.compressed[self.last_offset.into()..]);
    }

    pub(crate) fn len(&self) -> usize {
        usize::from(self.count) + self.tail().len()
    }

    pub(crate) fn values(&self) -> Vec<u64> {
        let mut values = values(&self.compressed, self.len());
        values.extend_from_slice(self.tail());
        values
    }

    pub(crate) fn value(&self, index: usize) -> Option<u64> {
        match index.checked_sub(self.count.into()) {
            Some(index) => self.tail().get(index).copied(),
            None => value(&self.compressed, index),
        }
    }

    /// The heap memory used, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let tail = |tail: &Tail| allocated(size_of::<Tail>()) + allocated(8 * tail.0.capacity());
        allocated(self.compressed.capacity()) + self.tail.as_deref().map_or(0, tail)
    }
}

/// Iterates over the frames in `compressed`, each with its number of values.
fn frames(mut compressed: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    std::iter::from_fn(move || {
        let (header, rest) = compressed.split_first_chunk::<HEADER_BYTES>()?;
        let header = u32::from_le_bytes(*header) as usize;
        let (frame, rest) = rest.split_at_checked(header >> 16)?;
        compressed = rest;
        Some((header & 0xffff, frame))
    })
}

/// Decompresses all frames into a vector with this `capacity`.
pub(crate) fn values(compressed: &[u8], capacity: usize) -> Vec<u64> {
    let mut values = Vec::with_capacity(capacity);
    for (count, frame) in frames(compressed) {
        let start = values.len();
        values.resize(start + count, 0);
        numbers::decompress_into(frame, &mut values[start..]);
    }
    values
}

/// Returns the value at `index`, and decodes only its frame.
pub(crate) fn value(compressed: &[u8], mut index: usize) -> Option<u64> {
    for (count, frame) in frames(compressed) {
        if index < count {
            return Some(numbers::value_in_frame(frame, index));
        }
        index -= count;
    }
    None
}

/// Offsets fit in 16 bits. In the worst case each number is a frame of its own and takes 64 bytes:
/// eight for the number, and less than 56 for the headers.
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
            batch_lens in proptest::collection::vec(1..=MAX_STAGED_ROWS, 1..8),
            is_float in any::<bool>(),
            order in 0..3,
        ) {
            let mut frames = FrameList::default();
            frames.repeat(same, times, is_float);
            let mut expected = vec![same; times];
            // With an `order` above 0, small random numbers are summed that many times, which gives
            // values that suit delta encoding of that order.
            let noise = |(value, shift): (u64, u32)| value >> if order > 0 { 56 } else { shift };
            let mut values: Vec<u64> = values.into_iter().map(noise).collect();
            for _ in 0..order {
                for index in 1..values.len() {
                    values[index] += values[index - 1];
                }
            }
            if is_float && order > 0 {
                for value in values.iter_mut() {
                    *value = (*value as f64 / 100.0).to_bits();
                }
            }
            let mut rest = &values[..];
            for batch_len in batch_lens.into_iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                let (batch, remainder) = rest.split_at(batch_len.min(rest.len()));
                frames.extend(batch, is_float);
                expected.extend_from_slice(batch);
                if batch_len % 4 == 0 {
                    frames.repeat(batch[0], times, is_float);
                    expected.resize(expected.len() + times, batch[0]);
                }
                prop_assert_eq!(frames.len(), expected.len());
                rest = remainder;
            }
            prop_assert_eq!(frames.values(), &expected[..]);
            let compacted = frames.compressed.clone();
            prop_assert_eq!(super::values(&compacted, 0), &expected[..]);
            for index in 0..=expected.len() {
                prop_assert_eq!(value(&compacted, index), expected.get(index).copied());
            }
            frames.extend_uncompressed(&values);
            expected.extend_from_slice(&values);
            for (index, value) in expected.iter().enumerate() {
                prop_assert_eq!(frames.value(index), Some(*value));
            }
            prop_assert_eq!(frames.values(), expected);
        }
    }

    #[test]
    fn a_noisy_column_compresses_to_at_most_half_its_size() {
        for is_float in [true, false] {
            let mut frames = FrameList::default();
            for index in 0..HISTORY_BLOCK_ROWS as u64 {
                // A multiplicative hash gives pseudo-random noise of about 11 bits.
                let noise = index * index * 2_654_435_761 % 2_003;
                let value = if is_float {
                    (noise as f64 / 100.0).to_bits()
                } else {
                    index * 15_000 + noise
                };
                frames.extend(&[value], is_float);
                // Two bytes per value, plus an allowance for the headers and the allocation.
                assert!(frames.heap_bytes() <= 2 * frames.len() + 96);
            }
            assert!(frames.heap_bytes() <= 4 * HISTORY_BLOCK_ROWS, "{} bytes", frames.heap_bytes());
        }
    }
}
