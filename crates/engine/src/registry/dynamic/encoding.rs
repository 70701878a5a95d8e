//! Converts between the text of a label value and its form in a [key](super::key). Updates of
//! existing series do not need these conversions.

use super::key::Packed;
use crate::Error;
use crate::limits::MAX_LABEL_VALUE_BYTES;
use crate::options::Encoding;
use std::borrow::Cow;
use std::collections::BTreeSet;

impl Encoding {
    /// Returns the encoding of the label at `index`. `encodings` is empty if all labels are
    /// strings.
    pub(super) fn nth(encodings: &[Encoding], index: usize) -> Encoding {
        encodings.get(index).copied().unwrap_or(Encoding::Text)
    }

    /// Checks that the variants of an enum label have distinct texts. `label` is the label's name.
    pub(super) fn check(self, label: &str) -> Result<(), Error> {
        let Encoding::OneOf(texts) = self else { return Ok(()) };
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
            Encoding::OneOf(texts) => texts.get(value.as_number() as usize).copied(),
            _ => Some(value.as_text()),
        };
        text.is_some_and(|text| text.len() <= MAX_LABEL_VALUE_BYTES)
    }

    /// Formats a [valid](Encoding::is_valid) value as text.
    pub(super) fn format(self, value: Packed<'_>) -> Cow<'_, str> {
        match self {
            Encoding::Text => value.as_text().into(),
            Encoding::Unsigned => value.as_number().to_string().into(),
            Encoding::Signed => value.as_number().cast_signed().to_string().into(),
            Encoding::OneOf(texts) => texts[value.as_number() as usize].into(),
        }
    }

    /// The inverse of [`Encoding::format`]. Returns `None` if no value is formatted exactly as
    /// `text`.
    pub(super) fn parse(self, text: &str) -> Option<Packed<'_>> {
        let number = match self {
            Encoding::Text => return Some(Packed::text(text)),
            Encoding::Unsigned => text.parse().ok()?,
            Encoding::Signed => text.parse::<i64>().ok()?.cast_unsigned(),
            Encoding::OneOf(texts) => texts.iter().position(|variant| *variant == text)? as u64,
        };
        Some(Packed::number(number)).filter(|value| self.format(*value) == text)
    }
}
