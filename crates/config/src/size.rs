//! Sizes as people write them: `256MiB`, `64 kB`, or bytes as a number.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Parses a size such as `256MiB`, `64 kB` or `1024` into a number of bytes.
///
/// # Errors
/// Returns an error if `text` is not a valid size, or if its unit is ambiguous, as in `256M`.
pub fn parse_size(text: &str) -> Result<u64, String> {
    // As the reader of TOML begins, so that what may be a secret is not shown.
    let wrong =
        || format!("invalid size {text:?}, expected a number of bytes, or a size as in \"256MiB\"");
    let is_digit = |c: char| c.is_ascii_digit() || "._".contains(c);
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(|c| !is_digit(c)).unwrap_or(text.len()));
    let unit = unit.trim_start().to_ascii_lowercase();
    if unit.len() == 1 && "kmgt".contains(&unit) {
        // 1,000 to some and 1,024 to others.
        return Err(format!("invalid size {text:?}, expected {text}iB or {text}B"));
    }
    let (prefix, base) = match unit.strip_suffix("ib") {
        Some(prefix) => (prefix, 1_024_u64),
        None => (unit.strip_suffix('b').unwrap_or(&unit), 1_000),
    };
    let power = ["", "k", "m", "g", "t"].iter().position(|known| *known == prefix);
    let bytes = base.pow(power.ok_or_else(wrong)? as u32);
    let number = number.replace('_', "");
    let size = match number.parse::<u64>() {
        Ok(whole) => whole.checked_mul(bytes),
        Err(_) => number.parse::<f64>().ok().map(|part| (part * bytes as f64) as u64),
    };
    size.ok_or_else(wrong)
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number of bytes, or a size as in \"256MiB\"")]
enum Size<N> {
    Bytes(N),
    Text(String),
}

/// For `#[serde(deserialize_with)]`.
pub(super) fn bytes<'de, N, D>(from: D) -> Result<N, D::Error>
where
    N: TryFrom<u64> + Deserialize<'de>,
    D: Deserializer<'de>,
{
    let size = match Size::deserialize(from)? {
        Size::Bytes(bytes) => return Ok(bytes),
        Size::Text(text) => parse_size(&text).map_err(D::Error::custom)?,
    };
    N::try_from(size).map_err(|_| D::Error::custom("it is more than there can be"))
}

/// As [`bytes`], for a key that may be missing.
pub(super) fn some<'de, N, D>(from: D) -> Result<Option<N>, D::Error>
where
    N: TryFrom<u64> + Deserialize<'de>,
    D: Deserializer<'de>,
{
    bytes(from).map(Some)
}
