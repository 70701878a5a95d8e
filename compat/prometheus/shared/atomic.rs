//! The number types of counters and gauges.

use std::ops::{AddAssign, SubAssign};
use std::sync::atomic::{self, Ordering};

/// A type that the value of a metric can have.
pub trait Number:
    Sized + AddAssign + SubAssign + PartialOrd + PartialEq + Copy + Send + Sync + 'static
{
    /// Converts from an `i64`, like `as`.
    fn from_i64(v: i64) -> Self;
    /// Converts to an `f64`, like `as`.
    fn into_f64(self) -> f64;
}

macro_rules! impl_number {
    ($($type:ty),*) => {$(
        impl Number for $type {
            #[inline]
            fn from_i64(v: i64) -> Self {
                v as Self
            }

            #[inline]
            fn into_f64(self) -> f64 {
                self as f64
            }
        }
    )*};
}
impl_number!(i64, u64, f64);

/// A number that threads share.
pub trait Atomic: Send + Sync + 'static {
    /// The type of the number.
    type T: Number;
    /// Creates an atomic number with the value `val`.
    fn new(val: Self::T) -> Self;
    /// Replaces the value.
    fn set(&self, val: Self::T);
    /// Returns the value.
    fn get(&self) -> Self::T;
    /// Adds `delta`.
    fn inc_by(&self, delta: Self::T);
    /// Subtracts `delta`.
    fn dec_by(&self, delta: Self::T);
}

macro_rules! atomic_integer {
    ($name:ident, $type:ty) => {
        #[doc = concat!("A shared `", stringify!($type), "`.")]
        #[derive(Debug)]
        pub struct $name(atomic::$name);

        impl Atomic for $name {
            type T = $type;

            fn new(val: $type) -> Self {
                Self(val.into())
            }

            #[inline]
            fn set(&self, val: $type) {
                self.0.store(val, Ordering::Relaxed);
            }

            #[inline]
            fn get(&self) -> $type {
                self.0.load(Ordering::Relaxed)
            }

            #[inline]
            fn inc_by(&self, delta: $type) {
                self.0.fetch_add(delta, Ordering::Relaxed);
            }

            #[inline]
            fn dec_by(&self, delta: $type) {
                self.0.fetch_sub(delta, Ordering::Relaxed);
            }
        }
    };
}
atomic_integer!(AtomicI64, i64);
atomic_integer!(AtomicU64, u64);

impl AtomicU64 {
    /// Adds `delta` with the given memory ordering.
    pub fn inc_by_with_ordering(&self, delta: u64, ordering: Ordering) {
        self.0.fetch_add(delta, ordering);
    }

    /// Replaces the value and returns the previous one.
    pub fn swap(&self, val: u64, ordering: Ordering) -> u64 {
        self.0.swap(val, ordering)
    }
}

/// A shared `f64`.
#[derive(Debug)]
pub struct AtomicF64(atomic::AtomicU64);

impl AtomicF64 {
    /// Replaces the value and returns the previous one.
    pub fn swap(&self, val: f64, ordering: Ordering) -> f64 {
        f64::from_bits(self.0.swap(val.to_bits(), ordering))
    }
}

impl Atomic for AtomicF64 {
    type T = f64;

    fn new(val: f64) -> Self {
        Self(val.to_bits().into())
    }

    #[inline]
    fn set(&self, val: f64) {
        self.0.store(val.to_bits(), Ordering::Relaxed);
    }

    #[inline]
    fn get(&self) -> f64 {
        f64::from_bits(self.0.load(Ordering::Relaxed))
    }

    #[inline]
    fn inc_by(&self, delta: f64) {
        let add = |bits| Some((f64::from_bits(bits) + delta).to_bits());
        let _ = self.0.fetch_update(Ordering::Release, Ordering::Acquire, add);
    }

    #[inline]
    fn dec_by(&self, delta: f64) {
        self.inc_by(-delta);
    }
}
