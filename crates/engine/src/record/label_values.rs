//! Turns the application's label values into plain text before a lookup.
//!
//! `AsRef<str>` runs application code. During a lookup it could close a group, which ends the
//! update that keeps the lookup's table alive. It could also return a different string each time.
//! It is therefore called once for each value, before the lookup begins.

/// The number of values that are converted without an allocation.
const INLINE: usize = 8;

/// Calls `then` with the text of each value.
#[inline(always)]
pub(crate) fn with_text<T>(values: &[impl AsRef<str>], then: impl FnOnce(&[&str]) -> T) -> T {
    let (mut inline, spilled);
    let text = if values.len() <= INLINE {
        inline = [""; INLINE];
        for (text, value) in inline.iter_mut().zip(values) {
            *text = value.as_ref();
        }
        &inline[..values.len()]
    } else {
        spilled = Vec::from_iter(values.iter().map(AsRef::as_ref));
        &spilled[..]
    };
    then(text)
}
