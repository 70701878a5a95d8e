//! Converts between the text of a label value and its form in a [key](super::key). Updates of
//! existing series do not need these conversions.

use super::key::Packed;
use crate::Error;
use crate::limits::MAX_LABEL_VALUE_BYTES;
use crate::logging::{Level, log_message};
use crate::options::{DigestedType, Encoding};
use std::any::TypeId;
use std::borrow::Cow;
use std::collections::BTreeSet;

impl Encoding {
    /// Returns the encoding of the label at `index`. `encodings` is empty if all labels are
    /// strings.
    pub(super) fn nth(encodings: &[Encoding], index: usize) -> Encoding {
        encodings.get(index).copied().unwrap_or(Encoding::Text)
    }

    /// Returns the encoding of a label whose keys are digests of the type `T`.
    pub const fn digest<T: 'static>() -> Encoding {
        Encoding::Digest(DigestedType { id: TypeId::of::<T>, has_few_values: false })
    }

    /// Returns the encoding of an `Option<T>`, if this is the encoding of `T`.
    pub(crate) const fn optional<T: 'static>(self) -> Encoding {
        Encoding::Digest(DigestedType {
            id: TypeId::of::<T>,
            has_few_values: self.has_few_values(),
        })
    }

    /// Whether the label is an enum or a boolean, or an `Option` of one.
    pub(super) const fn has_few_values(self) -> bool {
        matches!(
            self,
            Encoding::OneOf(..) | Encoding::Digest(DigestedType { has_few_values: true, .. })
        )
    }

    pub(crate) const fn is_digest(self) -> bool {
        matches!(self, Encoding::Digest(_))
    }

    /// Whether keys of both encodings can be in one family, because equal keys have equal texts.
    pub(super) fn is_compatible(self, other: Encoding) -> bool {
        self == other || self.is_digest() && other.is_digest()
    }

    /// Returns the name that an enum declares for its label, or an empty string.
    pub(crate) const fn declared_name(self) -> &'static str {
        match self {
            Encoding::OneOf(_, name) => name.0,
            _ => "",
        }
    }

    /// Checks that the variants of an enum label have distinct texts. `label` is the label's name.
    pub(super) fn check(self, label: &str) -> Result<(), Error> {
        let Encoding::OneOf(texts, _) = self else { return Ok(()) };
        let mut seen = BTreeSet::new();
        match texts.iter().find(|text| !seen.insert(**text)) {
            Some(text) => Err(Error::InvalidSetting {
                setting: "labels",
                reason: format!(
                    "two variants of the label {label:?} are called {text:?}; rename one of them"
                ),
            }),
            None => Ok(()),
        }
    }

    /// Whether `value` is valid: an enum index must be in range, and the text must not be too long.
    pub(super) fn is_valid(self, value: Packed<'_>) -> bool {
        let text = match self {
            Encoding::OneOf(texts, _) => texts.get(value.as_number() as usize).copied(),
            _ => Some(value.as_text()),
        };
        text.is_some_and(|text| text.len() <= MAX_LABEL_VALUE_BYTES)
    }

    /// Formats a [valid](Encoding::is_valid) value as text.
    pub(super) fn format(self, value: Packed<'_>) -> Cow<'_, str> {
        match self {
            Encoding::Text | Encoding::Digest(_) => value.as_text().into(),
            Encoding::Unsigned => value.as_number().to_string().into(),
            Encoding::Signed => value.as_number().cast_signed().to_string().into(),
            Encoding::OneOf(texts, _) => texts[value.as_number() as usize].into(),
        }
    }

    /// The inverse of [`Encoding::format`]. Returns `None` if no value is formatted exactly as
    /// `text`, and for a digest.
    pub(super) fn parse(self, text: &str) -> Option<Packed<'_>> {
        let number = match self {
            Encoding::Text => return Some(Packed::text(text)),
            Encoding::Digest(_) => return None,
            Encoding::Unsigned => text.parse().ok()?,
            Encoding::Signed => text.parse::<i64>().ok()?.cast_unsigned(),
            Encoding::OneOf(texts, _) => texts.iter().position(|variant| *variant == text)? as u64,
        };
        Some(Packed::number(number)).filter(|value| self.format(*value) == text)
    }
}

/// Handles a list of label `names` that puts the name that an enum declares on another label.
///
/// If the list only exchanges the names of enums, returns it with each name on its own enum. In
/// any other case the list may be intended, so it is returned unchanged. Both cases are logged.
pub(super) fn in_declared_order<'a>(
    metric: &str,
    names: &[&'a str],
    encodings: &[Encoding],
) -> Vec<&'a str> {
    let declared = |index| Encoding::nth(encodings, index).declared_name();
    let mut corrected = names.to_vec();
    let mut misplaced = None;
    for (index, name) in corrected.iter_mut().enumerate() {
        let own_name = declared(index);
        let holder = names.iter().position(|name| *name == own_name);
        // Two labels of the same enum cannot both have its name.
        if holder.is_some_and(|holder| declared(holder) != own_name) {
            *name = own_name;
            misplaced = Some(own_name);
        }
    }
    let Some(misplaced) = misplaced else { return corrected };
    let is_exchange = names.iter().all(|name| corrected.contains(name));
    let outcome = if is_exchange {
        format!("each enum is exported under its own name; write {corrected:?}")
    } else {
        "check that they are in the order of the types".to_owned()
    };
    let message = format!(
        "the labels {names:?} of {metric:?} put {misplaced:?} on another label than the enum of \
         that name: {outcome}"
    );
    log_message(Level::Warn, message);
    if is_exchange { corrected } else { names.to_vec() }
}
