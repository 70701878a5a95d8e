//! The format of a segment file: a header, followed by rows of one tier.
//!
//! | bytes | header field |
//! |---|---|
//! | 8 | `tachhist` |
//! | 4 | version |
//! | 4 | CRC-32 of the preceding 12 bytes; all versions share the fields up to here |
//! | 8, 8 | the tier's step and span, in milliseconds |
//! | 1 | whether it is the finest tier |
//! | 8 | the segment's number, from one sequence for all tiers |
//! | 8 | the random ID of the registry |
//! | 4 | CRC-32 of the preceding 33 bytes |
//!
//! Each record is one row in a [`tachometer_records`] frame. Checksums are chained from the header,
//! so a row is valid only at the position where it was written. All numbers are little-endian.

use std::fmt;

/// The version that is written. Version 2 added float counters, float histograms and summaries,
/// version 3 the slowest operations, and version 4 the [pieces](crate::pieces) of histograms. Each
/// version only extends the previous one, so one decoder reads all versions.
const VERSION: u32 = 4;
const MAGIC: [u8; 8] = *b"tachhist";
/// The size in bytes of the prelude: the leading fields, which all versions share.
const PRELUDE_BYTES: usize = 16;
/// The size of a header in bytes: the prelude, 33 bytes of fields, and their checksum.
pub(super) const HEADER_BYTES: usize = PRELUDE_BYTES + 33 + 4;

/// The header of a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Header {
    /// The interval between the tier's rows, in milliseconds.
    pub(crate) step_ms: i64,
    /// How long the tier keeps its rows, in milliseconds.
    pub(crate) span_ms: i64,
    /// Whether the segment belongs to the finest tier.
    pub(crate) is_finest: bool,
    /// The sequence number of the segment, counted across all tiers.
    pub(crate) number: u64,
    /// The random ID of the registry that wrote the segment.
    pub(crate) registry_id: u64,
}

/// Why a file is not a segment of a known version.
#[derive(Debug)]
pub(crate) enum HeaderError {
    /// The file has this unsupported format version.
    Version(u32),
    /// The magic bytes are wrong.
    BadMagic,
    /// The header is truncated.
    Torn,
    /// A checksum or a field is invalid.
    Damaged,
}

impl fmt::Display for HeaderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HeaderError::Version(version) => write!(
                f,
                "the file has format version {version}, but this program supports up to \
                 {VERSION}: upgrade the program, or choose another directory"
            ),
            HeaderError::BadMagic => {
                f.write_str("the file is not a history segment and is left unchanged")
            }
            HeaderError::Torn => f.write_str("the header is truncated"),
            HeaderError::Damaged => f.write_str("the header is damaged"),
        }
    }
}

impl Header {
    pub(crate) fn write(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
        bytes.extend_from_slice(&self.step_ms.to_le_bytes());
        bytes.extend_from_slice(&self.span_ms.to_le_bytes());
        bytes.push(self.is_finest.into());
        bytes.extend_from_slice(&self.number.to_le_bytes());
        bytes.extend_from_slice(&self.registry_id.to_le_bytes());
        bytes.extend_from_slice(&crc32fast::hash(&bytes[PRELUDE_BYTES..]).to_le_bytes());
        bytes
    }

    /// Parses the header at the start of `bytes`.
    pub(super) fn read(bytes: &[u8]) -> Result<Header, HeaderError> {
        let Some(prelude) = bytes.first_chunk::<PRELUDE_BYTES>() else {
            let has_magic_prefix = MAGIC.starts_with(bytes.get(..8).unwrap_or(bytes));
            return Err(if has_magic_prefix { HeaderError::Torn } else { HeaderError::BadMagic });
        };
        if bytes.iter().all(|byte| *byte == 0) {
            // The file was created but not synced before a power failure.
            return Err(HeaderError::Torn);
        }
        if prelude[..8] != MAGIC {
            return Err(HeaderError::BadMagic);
        }
        if crc32fast::hash(&prelude[..12]).to_le_bytes() != prelude[12..] {
            return Err(HeaderError::Damaged);
        }
        let version = u32::from_le_bytes(first_bytes(&prelude[8..]));
        if !(1..=VERSION).contains(&version) {
            return Err(HeaderError::Version(version));
        }

        let body = bytes.get(PRELUDE_BYTES..HEADER_BYTES).ok_or(HeaderError::Torn)?;
        let header = Header {
            step_ms: i64::from_le_bytes(first_bytes(body)),
            span_ms: i64::from_le_bytes(first_bytes(&body[8..])),
            is_finest: body[16] == 1,
            number: u64::from_le_bytes(first_bytes(&body[17..])),
            registry_id: u64::from_le_bytes(first_bytes(&body[25..])),
        };
        if crc32fast::hash(&body[..33]).to_le_bytes() != body[33..] || header.step_ms <= 0 {
            return Err(HeaderError::Damaged);
        }
        Ok(header)
    }
}

/// Returns the first `N` bytes. Callers have already checked the length.
fn first_bytes<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.first_chunk().copied().unwrap_or([0; N])
}

/// The name of a segment's file, such as `000000000042-15000ms.history`.
pub(super) fn name(step_ms: i64, number: u64) -> String {
    format!("{number:012}-{step_ms}ms.history")
}

/// Parses the segment number from a file name.
pub(super) fn number_of(name: &str) -> Option<u64> {
    let (number, step_ms) = name.strip_suffix("ms.history")?.split_once('-')?;
    let is_numeric =
        |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    (is_numeric(number) && is_numeric(step_ms)).then(|| number.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_segment_file_names_have_a_number() {
        assert_eq!(number_of(&name(15_000, 42)), Some(42));
        for other in ["x.history", "1-.history", "-1ms.history", "a-1ms.history", "1-1ms.historyx"]
        {
            assert_eq!(number_of(other), None, "{other}");
        }
    }
}
