//! Validates the labels of a series, and brings them into their canonical form.

use crate::limits::MAX_LABELS;
use tachometer_model::layout::Labels;
use tachometer_model::names::{check_label_name, check_label_value};
use tachometer_model::{Error, Kind};

/// Validates labels and returns their canonical form: sorted by name, without those whose value is
/// empty.
///
/// In the Prometheus data model an empty label is a missing label, so both forms must identify the
/// same series.
pub fn checked_labels(mut labels: Vec<(String, String)>, kind: Kind) -> Result<Labels, Error> {
    check_and_sort(&[], &mut labels, kind)?;
    labels.retain(|(_, value)| !value.is_empty());
    Ok(labels.into())
}

/// Validates the `labels` that a series has in addition to those of `scope`, and sorts `labels` by
/// name. The labels of `scope` must already be valid.
pub(super) fn check_and_sort<S: AsRef<str> + Ord>(
    scope: &[(String, String)],
    labels: &mut [(S, S)],
    kind: Kind,
) -> Result<(), Error> {
    if scope.len() + labels.len() > MAX_LABELS {
        return Err(Error::TooMany {
            what: format!("labels on one series ({})", scope.len() + labels.len()),
            limit: MAX_LABELS,
            advice: "each label multiplies the number of series; remove labels that you do not query",
        });
    }
    for (name, value) in &*labels {
        check_label_name(name.as_ref(), kind)?;
        check_label_value(name.as_ref(), value.as_ref())?;
    }
    labels.sort_unstable();
    for (index, (name, _)) in labels.iter().enumerate() {
        let is_repeated = labels.get(index + 1).is_some_and(|next| next.0 == *name);
        if is_repeated || scope.iter().any(|other| other.0 == name.as_ref()) {
            let reason = "the label occurs twice, counting constant labels".to_owned();
            return Err(Error::InvalidName { name: name.as_ref().to_owned(), reason });
        }
    }
    Ok(())
}

/// Returns the labels of `scope` that a series does not override with one of its `own_labels`.
pub(crate) fn inherited_labels<'a>(
    scope: &'a [(String, String)],
    own_labels: &'a [(String, String)],
) -> impl Iterator<Item = &'a (String, String)> {
    scope.iter().filter(|(name, _)| own_labels.iter().all(|other| other.0 != *name))
}
