//! Turns the application's label values into plain text before a lookup.
//!
//! `AsRef<str>` runs application code. A lookup runs in a critical section that keeps the family's
//! table alive, and application code could end that section by dropping a [`Group`](crate::Group).
//! The code could also return a different string each time. `as_ref` is therefore called once for
//! each value, before the lookup begins.

use crate::registry::dynamic::key::Packed;

/// The number of values that are converted without an allocation.
const MAX_INLINE_VALUES: usize = 8;

/// Converts all `values` to the form that a family's table compares, and calls `f` once with the
/// result.
#[inline(always)]
pub(crate) fn with_packed<T>(values: &[impl AsRef<str>], f: impl FnOnce(&[Packed<'_>]) -> T) -> T {
    let (mut inline, spilled);
    let packed = if values.len() <= MAX_INLINE_VALUES {
        inline = [Packed::text(""); MAX_INLINE_VALUES];
        for (packed, value) in inline.iter_mut().zip(values) {
            *packed = Packed::text(value.as_ref());
        }
        &inline[..values.len()]
    } else {
        spilled = Vec::from_iter(values.iter().map(|value| Packed::text(value.as_ref())));
        &spilled[..]
    };
    f(packed)
}
