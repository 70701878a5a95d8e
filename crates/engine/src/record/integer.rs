//! The arguments of the methods that take any integer without a cast.

use crate::logging::warn_once;
use std::sync::atomic::AtomicBool;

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

/// Converts what is added to a counter. Returns `None` if it is out of range.
#[inline(always)]
pub(crate) fn whole_count(n: impl Integer) -> Option<u64> {
    #[cold]
    fn warn(n: i128) {
        static WARNED: AtomicBool = AtomicBool::new(false);
        let advice = "use an `UpDownCounter` for a count that can decrease";
        warn_once(&WARNED, format_args!("a counter ignored {n}, which is not a `u64`; {advice}"));
    }
    let n = n.to_i128();
    u64::try_from(n).inspect_err(|_| warn(n)).ok()
}

/// Converts what is recorded in a histogram. Returns `None` if it is out of range.
#[inline(always)]
pub(crate) fn whole_value(value: impl Integer) -> Option<u64> {
    #[cold]
    fn warn(value: i128) {
        static WARNED: AtomicBool = AtomicBool::new(false);
        let advice = "use an `IntHistogram` for values that can be negative";
        warn_once(
            &WARNED,
            format_args!("a histogram ignored {value}, which is not a `u64`; {advice}"),
        );
    }
    let value = value.to_i128();
    u64::try_from(value).inspect_err(|_| warn(value)).ok()
}

/// Converts what is added to an up-down counter to its two's complement, so that the sum over all
/// threads wraps to the right value. Returns `None` if it is out of range.
#[inline(always)]
pub(crate) fn signed_count(n: impl Integer) -> Option<u64> {
    #[cold]
    fn warn(n: i128) {
        static WARNED: AtomicBool = AtomicBool::new(false);
        warn_once(&WARNED, format_args!("an up-down counter ignored {n}, which is not an `i64`"));
    }
    let n = n.to_i128();
    i64::try_from(n).inspect_err(|_| warn(n)).ok().map(i64::cast_unsigned)
}
