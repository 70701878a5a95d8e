//! Computes the key of a label value from its type and its `Hash`.
//!
//! Keys are not compared any further, so different values must get different digests. foldhash
//! gives that only for values that call the hasher in the same way: it can lose the length of a
//! slice, and the order of calls. A digest therefore also covers the value's *shape*, which is its
//! type and the size of each call in order. The compiler computes the shape of a value without
//! slices.

use crate::registry::dynamic::key::{Packed, fold};
use foldhash::SharedSeed;
use foldhash::fast::FoldHasher;
use std::any::TypeId;
use std::hash::{Hash, Hasher};

/// The seeds of the two halves of a digest.
const SEEDS: [u64; 2] = [0x243F_6A88_85A3_08D3, 0x1319_8A2E_0370_7344];
/// An arbitrary odd number, which mixes the length of a slice into a shape.
const SLICE_FACTOR: u64 = 0x9E37_79B9_7F4A_7C15;
/// The same for the width of an integer. It is small enough to be part of an instruction.
const INTEGER_FACTOR: u64 = 0x9E_3773;

/// Returns the digest of `value`, whose type is `T` apart from lifetimes.
#[inline]
pub(super) fn digest_of<T: 'static>(value: &impl Hash) -> Packed<'static> {
    // The shared seed differs between processes, so that values which collide cannot be prepared in
    // advance.
    let shared = SharedSeed::global_random();
    // One hasher for both halves would be too large for the compiler to inline its `write_str`.
    let mut first = FoldHasher::with_seed(SEEDS[0], shared);
    value.hash(&mut first);
    let first = first.finish();
    let mut second =
        ShapeHasher { contents: FoldHasher::with_seed(SEEDS[1], shared), shape: type_bits::<T>() };
    value.hash(&mut second);
    Packed::digest([first, second.finish()])
}

/// Returns bits that identify `T`. The compiler reduces this to a constant.
#[inline(always)]
pub(super) fn type_bits<T: 'static>() -> u64 {
    let mut hasher = TypeHasher(0);
    TypeId::of::<T>().hash(&mut hasher);
    hasher.finish()
}

/// Extracts the bits of a [`TypeId`], which are a hash already.
struct TypeHasher(u64);

impl Hasher for TypeHasher {
    #[inline(always)]
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    #[inline(always)]
    fn finish(&self) -> u64 {
        self.0
    }
}

/// Hashes a value together with its shape.
struct ShapeHasher {
    contents: FoldHasher<'static>,
    shape: u64,
}

/// Implements the methods of [`Hasher`] for unsigned integers. Those for signed integers call them.
macro_rules! write_integers {
    ($($method:ident: $type:ty),+) => {$(
        #[inline(always)]
        fn $method(&mut self, number: $type) {
            // This step is linear, so that the compiler can merge those of successive integers.
            let width = u64::from(<$type>::BITS);
            self.shape = self.shape.wrapping_add(width).wrapping_mul(INTEGER_FACTOR);
            self.contents.$method(number);
        }
    )+};
}

impl Hasher for ShapeHasher {
    write_integers!(write_u8: u8, write_u16: u16, write_u32: u32, write_u64: u64);
    write_integers!(write_u128: u128, write_usize: usize);

    #[inline(always)]
    fn write(&mut self, bytes: &[u8]) {
        self.shape = fold(self.shape ^ bytes.len() as u64, SLICE_FACTOR);
        self.contents.write(bytes);
    }

    #[inline(always)]
    fn finish(&self) -> u64 {
        self.contents.finish() ^ self.shape
    }
}
