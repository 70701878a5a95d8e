//! The arguments of the methods that take any integer without a cast.

/// A primitive integer.
#[diagnostic::on_unimplemented(
    message = "this metric takes an integer, not `{Self}`",
    note = "declare a `Gauge` or a `FloatHistogram` for values with a fraction"
)]
pub trait Integer: Copy {
    fn to_f64(self) -> f64;
    /// Returns the value, or `i128::MAX` if it is greater.
    fn to_i128(self) -> i128;
}

macro_rules! integers {
    ($($type:ty),+) => {$(
        impl Integer for $type {
            #[inline(always)]
            fn to_f64(self) -> f64 {
                self as f64
            }

            #[inline(always)]
            fn to_i128(self) -> i128 {
                i128::try_from(self).unwrap_or(i128::MAX)
            }
        }
    )+};
}
integers!(u8, u16, u32, u64, u128, usize, i8, i16, i32, i64, i128, isize);
