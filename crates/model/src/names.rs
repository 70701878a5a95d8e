//! Validates the names of metrics and labels, and label values.

use crate::kind::is_histogram;
use crate::limits::{MAX_LABEL_VALUE_BYTES, MAX_NAME_BYTES};
use crate::{Error, Kind};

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
    let is_valid = |(i, c): (usize, char)| {
        c == '_'
            || c.is_ascii_alphabetic()
            || (allows_colon && c == ':')
            || (i > 0 && c.is_ascii_digit())
    };
    let allowed = if allows_colon { "digits, '_' and ':'" } else { "digits and '_'" };
    match name.char_indices().find(|&indexed_char| !is_valid(indexed_char)) {
        Some((offset, c)) => invalid_name(format!(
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
    if name.starts_with("__") {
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
