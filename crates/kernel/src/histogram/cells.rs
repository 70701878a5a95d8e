//! Bucket counts, stored in the narrowest integer type that holds them all. A *cell* is the integer
//! that stores one bucket's count.

use std::ops::Range;

/// Evaluates `$body` with `$cells` bound to the contents of a [`Cells`] or a [`CellVec`], whatever
/// its width.
macro_rules! any_width {
    ($kind:ident, $value:expr, $cells:ident => $body:expr) => {
        match $value {
            $kind::U8($cells) => $body,
            $kind::U16($cells) => $body,
            $kind::U32($cells) => $body,
            $kind::U64($cells) => $body,
        }
    };
}
pub(super) use any_width;

/// An integer type that stores the count of a bucket.
pub(super) trait Cell: Copy + Default + Into<u64> + TryFrom<u64> {
    #[inline]
    fn get(self) -> u64 {
        self.into()
    }

    /// Adds `n`, saturating at `u64::MAX`. Returns `false`, and changes nothing, if the result
    /// needs a wider type.
    #[inline]
    fn try_add(&mut self, n: u64) -> bool {
        Self::try_from(self.get().saturating_add(n)).map(|sum| *self = sum).is_ok()
    }
}

impl Cell for u8 {}
impl Cell for u16 {}
impl Cell for u32 {}
impl Cell for u64 {}

/// The bucket counts of one octave, which is a power-of-two range of values.
#[derive(Clone, Copy, Debug)]
pub enum Cells<'a> {
    /// 8-bit counts.
    U8(&'a [u8]),
    /// 16-bit counts.
    U16(&'a [u16]),
    /// 32-bit counts.
    U32(&'a [u32]),
    /// 64-bit counts.
    U64(&'a [u64]),
}

impl<'a> Cells<'a> {
    /// The number of buckets.
    #[inline]
    pub fn len(self) -> usize {
        any_width!(Cells, self, cells => cells.len())
    }

    /// The index and the count of each bucket that is not empty, ascending.
    #[inline]
    pub fn non_empty(self) -> impl Iterator<Item = (usize, u64)> + 'a {
        let mut next = 0;
        std::iter::from_fn(move || {
            any_width!(Cells, self, cells => {
                let index = next + cells[next..].iter().position(|&count| count != 0)?;
                next = index + 1;
                Some((index, cells[index].get()))
            })
        })
    }

    /// Appends all counts to `out`.
    #[inline]
    pub fn append_to(self, out: &mut Vec<u64>) {
        any_width!(Cells, self, cells => out.extend(cells.iter().map(|count| count.get())));
    }

    /// Calls `changed` for each bucket whose count differs between `self` and `before`, in
    /// ascending order. The arguments are the index, the count in `self` and the count in `before`.
    /// `before` must be the same octave of another histogram.
    #[inline]
    pub fn for_each_change(self, before: Cells<'_>, changed: impl FnMut(usize, u64, u64)) {
        any_width!(Cells, self, now => {
            any_width!(Cells, before, before => for_each_change(now, before, changed))
        });
    }

    /// The count of the bucket at `index`.
    #[inline]
    pub(super) fn get(self, index: usize) -> u64 {
        any_width!(Cells, self, cells => cells[index].get())
    }

    /// The sum of the counts in `range`.
    #[inline]
    pub(super) fn sum(self, range: Range<usize>) -> u64 {
        // An octave has at most 2¹¹ buckets, so narrow cells add up in 32 bits, which vectorizes
        // better.
        match self {
            Cells::U8(cells) => cells[range].iter().map(|&n| u32::from(n)).sum::<u32>().into(),
            Cells::U16(cells) => cells[range].iter().map(|&n| u32::from(n)).sum::<u32>().into(),
            Cells::U32(cells) => cells[range].iter().map(|&n| u64::from(n)).sum(),
            Cells::U64(cells) => cells[range].iter().sum(),
        }
    }
}

/// Implements [`Cells::for_each_change`] for one pair of widths.
fn for_each_change<A: Cell, B: Cell>(
    now: &[A],
    before: &[B],
    mut changed: impl FnMut(usize, u64, u64),
) {
    for (chunk, (now, before)) in now.chunks(64).zip(before.chunks(64)).enumerate() {
        // Store each comparison in a byte, so that the loop vectorizes. Then pack the bytes into a
        // bit mask, and visit only the set bits.
        let mut bytes = [0; 64];
        for (differs, (now, before)) in bytes.iter_mut().zip(now.iter().zip(before)) {
            *differs = u8::from(now.get() != before.get());
        }
        let words = bytes.as_chunks().0.iter().rev();
        let mut changed_bits = words.fold(0, |bits, &word| (bits << 8) + pack(word));
        while changed_bits != 0 {
            let index = changed_bits.trailing_zeros() as usize;
            changed(chunk * 64 + index, now[index].get(), before[index].get());
            changed_bits &= changed_bits - 1;
        }
    }
}

/// Packs eight bytes that are 0 or 1 into eight bits, the first one lowest.
#[inline]
fn pack(bytes: [u8; 8]) -> u64 {
    // The multiplication moves the low bit of byte `i` to bit `56 + i`.
    u64::from_le_bytes(bytes).wrapping_mul(0x0102_0408_1020_4080) >> 56
}

/// The counts of all buckets of a histogram. It has no spare capacity.
#[derive(Clone, Debug)]
pub(super) enum CellVec {
    U8(Vec<u8>),
    U16(Vec<u16>),
    U32(Vec<u32>),
    U64(Vec<u64>),
}

impl CellVec {
    pub(super) fn len(&self) -> usize {
        any_width!(CellVec, self, cells => cells.len())
    }

    /// The size of the allocation in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        fn bytes<T>(cells: &Vec<T>) -> usize {
            cells.capacity() * size_of::<T>()
        }
        any_width!(CellVec, self, cells => bytes(cells))
    }

    #[inline]
    pub(super) fn slice(&self, range: Range<usize>) -> Cells<'_> {
        match self {
            CellVec::U8(cells) => Cells::U8(&cells[range]),
            CellVec::U16(cells) => Cells::U16(&cells[range]),
            CellVec::U32(cells) => Cells::U32(&cells[range]),
            CellVec::U64(cells) => Cells::U64(&cells[range]),
        }
    }

    /// Inserts `len` cells with a count of zero before cell `index`.
    pub(super) fn insert(&mut self, index: usize, len: usize) {
        any_width!(CellVec, self, cells => {
            cells.reserve_exact(len);
            cells.resize(cells.len() + len, 0);
            cells[index..].rotate_right(len);
        });
    }

    /// Adds `n` to cell `index`, saturating at `u64::MAX`. Widens all cells if necessary.
    #[inline]
    pub(super) fn add(&mut self, index: usize, n: u64) {
        while !any_width!(CellVec, self, cells => cells[index].try_add(n)) {
            self.widen();
        }
    }

    #[cold]
    fn widen(&mut self) {
        match self {
            CellVec::U8(cells) => *self = CellVec::U16(cells.iter().map(|&n| n.into()).collect()),
            CellVec::U16(cells) => *self = CellVec::U32(cells.iter().map(|&n| n.into()).collect()),
            CellVec::U32(cells) => *self = CellVec::U64(cells.iter().map(|&n| n.into()).collect()),
            CellVec::U64(_) => unreachable!("64-bit cells saturate"),
        }
    }
}

impl PartialEq for CellVec {
    fn eq(&self, other: &Self) -> bool {
        any_width!(CellVec, self, left => any_width!(CellVec, other, right => {
            have_equal_counts(left, right)
        }))
    }
}

impl Eq for CellVec {}

/// Compares cells of one pair of widths. It is compiled 16 times, so it uses no iterator adapters.
fn have_equal_counts<A: Cell, B: Cell>(left: &[A], right: &[B]) -> bool {
    if left.len() != right.len() {
        return false;
    }
    for index in 0..left.len() {
        if left[index].get() != right[index].get() {
            return false;
        }
    }
    true
}
