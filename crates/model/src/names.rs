//! Validates the names of metrics and labels, and label values.

use crate::kind::is_histogram;
use crate::limits::{MAX_LABEL_VALUE_BYTES, MAX_NAME_BYTES};
use crate::{Error, Kind};

/// Returns the offset of the first byte that a name must not have there, or else its length.
const fn valid_len(name: &str, allows_colon: bool) -> usize {
    let (bytes, mut len) = (name.as_bytes(), 0);
    while len < bytes.len()
        && match bytes[len] {
            b'_' | b'a'..=b'z' | b'A'..=b'Z' => true,
            b':' => allows_colon,
            b'0'..=b'9' => len > 0,
            _ => false,
        }
    {
        len += 1;
    }
    len
}

const fn is_name(name: &str, allows_colon: bool) -> bool {
    !name.is_empty() && name.len() <= MAX_NAME_BYTES && valid_len(name, allows_colon) == name.len()
}

/// Whether `name` passes [`check_metric_name`].
pub const fn is_metric_name(name: &str) -> bool {
    is_name(name, true)
}

/// Whether `name` passes [`check_label_name`] for a kind that reserves no label.
pub const fn is_label_name(name: &str) -> bool {
    is_name(name, false) && !matches!(name.as_bytes(), [b'_', b'_', ..])
}

/// Whether the name of a metric ends in `ending`, such as `_bytes`, before any `_total`.
pub const fn has_unit(name: &str, ending: &str) -> bool {
    let stem = match strip_suffix(name.as_bytes(), b"_total") {
        Some(stem) => stem,
        None => name.as_bytes(),
    };
    strip_suffix(stem, ending.as_bytes()).is_some()
}

/// Like `<[u8]>::strip_suffix`, which is not a `const fn`.
pub const fn strip_suffix<'a>(mut text: &'a [u8], mut suffix: &[u8]) -> Option<&'a [u8]> {
    while let ([front @ .., last], [rest @ .., wanted]) = (text, suffix)
        && *last == *wanted
    {
        (text, suffix) = (front, rest);
    }
    if suffix.is_empty() { Some(text) } else { None }
}

/// Validates a metric or label name. `what` is "metric" or "label", for the error message.
fn check_name(name: &str, what: &str, allows_colon: bool) -> Result<(), Error> {
    let invalid_name = |reason: String| Err(Error::InvalidName { name: name.to_owned(), reason });
    if name.is_empty() {
        return invalid_name(format!("a {what} name must not be empty"));
    }
    if name.len() > MAX_NAME_BYTES {
        let len = name.len();
        return invalid_name(format!(
            "the name has {len} bytes, but the limit is {MAX_NAME_BYTES}"
        ));
    }
    let allowed = if allows_colon { "digits, '_' and ':'" } else { "digits and '_'" };
    let offset = valid_len(name, allows_colon);
    match name[offset..].chars().next() {
        Some(c) => invalid_name(format!(
            "invalid character {c:?} at byte {offset}; a {what} name may contain only ASCII letters, \
             {allowed}, and must not start with a digit"
        )),
        None => Ok(()),
    }
}

/// Checks a metric's name.
pub fn check_metric_name(name: &str) -> Result<(), Error> {
    let allows_colon = true;
    check_name(name, "metric", allows_colon)
}

/// Checks a label's name for a metric of `kind`.
pub fn check_label_name(name: &str, kind: Kind) -> Result<(), Error> {
    let allows_colon = false;
    check_name(name, "label", allows_colon)?;
    let invalid_name =
        |reason: &str| Err(Error::InvalidName { name: name.to_owned(), reason: reason.to_owned() });
    if !is_label_name(name) {
        return invalid_name("label names that start with __ are reserved by Prometheus");
    }
    if is_histogram(kind) && name == "le" {
        return invalid_name("le is reserved for histogram buckets");
    }
    Ok(())
}

/// Validates a label value at registration.
pub fn check_label_value(name: &str, value: &str) -> Result<(), Error> {
    if value.len() > MAX_LABEL_VALUE_BYTES {
        return Err(Error::TooMany {
            what: format!("bytes in the value of label {name:?} ({})", value.len()),
            limit: MAX_LABEL_VALUE_BYTES,
            advice: "shorten the label value",
        });
    }
    Ok(())
}
