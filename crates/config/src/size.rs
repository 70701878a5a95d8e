//! Parses sizes: a number of bytes, or a string such as `256MiB` or `64 kB`.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Parses a size such as `256MiB`, `64 kB` or `1024` into a number of bytes.
///
/// # Errors
/// Returns an error if `text` is not a valid size, or if its unit is ambiguous, as in `256M`.
pub fn parse_size(text: &str) -> Result<u64, String> {
    // The error messages quote `text`, which could be a misplaced secret. They must start with
    // "invalid ", because `error::redact_value` removes the value only from such messages.
    let text = text.trim();
    // Reject a size such as `256M`, which could mean either `256MB` or `256MiB`.
    if text.ends_with(|unit: char| "kmgtpe".contains(unit.to_ascii_lowercase()))
        && ::parse_size::parse_size(text).is_ok()
    {
        return Err(format!("invalid size {text:?}, expected {text}iB or {text}B"));
    }
    ::parse_size::parse_size(text).map_err(|_| {
        format!("invalid size {text:?}, expected a number of bytes, or a size such as \"256MiB\"")
    })
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number of bytes, or a size such as \"256MiB\"")]
enum Size<N> {
    Bytes(N),
    Text(String),
}

/// Deserializes a size, for `#[serde(deserialize_with)]`.
pub(super) fn bytes<'de, N, D>(deserializer: D) -> Result<N, D::Error>
where
    N: TryFrom<u64> + Deserialize<'de>,
    D: Deserializer<'de>,
{
    let size = match Size::deserialize(deserializer)? {
        Size::Bytes(bytes) => return Ok(bytes),
        Size::Text(text) => parse_size(&text).map_err(D::Error::custom)?,
    };
    N::try_from(size).map_err(|_| D::Error::custom("the size is too large"))
}

/// Like [`bytes`], for an optional key.
pub(super) fn optional_bytes<'de, N, D>(deserializer: D) -> Result<Option<N>, D::Error>
where
    N: TryFrom<u64> + Deserialize<'de>,
    D: Deserializer<'de>,
{
    bytes(deserializer).map(Some)
}
