//! Segments: what a file begins with, and how records follow each other in it.
//!
//! | bytes | of the header |
//! |---|---|
//! | 8 | `tachhist` |
//! | 4 | version |
//! | 4 | CRC-32 of the twelve bytes before: so much any version has |
//! | 8, 8 | the tier's step and span, in milliseconds |
//! | 1 | whether it is the finest tier |
//! | 8 | the segment's number, which rises over all tiers |
//! | 8 | whose counts these are: the registry's, drawn at random |
//! | 4 | CRC-32 of the 33 bytes before |
//!
//! Then records in the frames of [`tachometer_log`], each of which is one row. Their checksums are chained from the header:
//! a row counts only where it was written. All numbers are little-endian.

use std::io::Read;
use tachometer_limits::MAX_HISTORY_RECORD_BYTES;
use tachometer_log::{Checksum, FRAME, Scanned, scan, seal};

/// The version that is written. Version 2 adds float counters, float histograms and summaries to version 1, so one decoder reads both.
pub(super) const VERSION: u32 = 2;
const MAGIC: [u8; 8] = *b"tachhist";
const PRELUDE: usize = 16;
/// Bytes of a header.
pub(super) const HEADER: usize = PRELUDE + 33 + 4;

/// What a segment says of itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    pub(super) step: i64,
    pub(super) span: i64,
    pub(super) finest: bool,
    pub(super) number: u64,
    pub(super) run: u64,
}

/// Why a file is not a segment of a known version.
#[derive(Debug)]
pub(super) enum Unfit {
    Version(u32),
    /// It does not even begin like one.
    Foreign,
    /// It ends within its header.
    Torn,
    Damaged,
}

impl Header {
    pub(super) fn write(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
        bytes.extend_from_slice(&self.step.to_le_bytes());
        bytes.extend_from_slice(&self.span.to_le_bytes());
        bytes.push(self.finest.into());
        bytes.extend_from_slice(&self.number.to_le_bytes());
        bytes.extend_from_slice(&self.run.to_le_bytes());
        bytes.extend_from_slice(&crc32fast::hash(&bytes[PRELUDE..]).to_le_bytes());
        bytes
    }

    /// The header at the beginning of `bytes`.
    pub(super) fn read(bytes: &[u8]) -> Result<Header, Unfit> {
        let (Some(prelude), whole) =
            (bytes.first_chunk::<PRELUDE>(), bytes.first_chunk::<HEADER>())
        else {
            let begins = MAGIC.starts_with(bytes.get(..8).unwrap_or(bytes));
            return Err(if begins { Unfit::Torn } else { Unfit::Foreign });
        };
        if bytes.iter().all(|byte| *byte == 0) {
            // Made before a loss of power, and not synced.
            return Err(Unfit::Torn);
        }
        if prelude[..8] != MAGIC {
            return Err(Unfit::Foreign);
        }
        if crc32fast::hash(&prelude[..12]).to_le_bytes() != prelude[12..] {
            return Err(Unfit::Damaged);
        }
        let version = u32::from_le_bytes(word(&prelude[8..]));
        if !(1..=VERSION).contains(&version) {
            return Err(Unfit::Version(version));
        }
        let body = &whole.ok_or(Unfit::Torn)?[PRELUDE..];
        let header = Header {
            step: i64::from_le_bytes(word(body)),
            span: i64::from_le_bytes(word(&body[8..])),
            finest: body[16] == 1,
            number: u64::from_le_bytes(word(&body[17..])),
            run: u64::from_le_bytes(word(&body[25..])),
        };
        if crc32fast::hash(&body[..33]).to_le_bytes() != body[33..] || header.step <= 0 {
            return Err(Unfit::Damaged);
        }
        Ok(header)
    }
}

/// The first bytes, as many as are needed; there are always enough.
fn word<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.first_chunk().copied().unwrap_or([0; N])
}

/// Calls `each` with the rows of a segment of `length` bytes, whose header was read already, until one is damaged or refused.
pub(super) fn rows(
    from: impl Read,
    header: &[u8],
    length: u64,
    each: impl FnMut(&[u8]) -> Result<(), &'static str>,
) -> Scanned {
    let checksum = Checksum::chained(header);
    scan(from, HEADER as u64..length, checksum, MAX_HISTORY_RECORD_BYTES, each)
}

/// A segment of these rows, none of which is empty.
pub(crate) fn assemble(step: i64, finest: bool, number: u64, rows: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = Header { step, span: step, finest, number, run: 0 }.write();
    let mut checksum = Checksum::chained(&bytes);
    for row in rows {
        let start = bytes.len();
        bytes.extend_from_slice(&[0; FRAME]);
        bytes.extend_from_slice(row);
        seal(&mut bytes[start..], &mut checksum);
    }
    bytes
}

/// The rows of a segment, up to what is damaged.
pub(crate) fn take_apart(segment: &[u8]) -> Vec<Vec<u8>> {
    let Some((header, rest)) = segment.split_at_checked(HEADER) else { return Vec::new() };
    let mut found = Vec::new();
    rows(rest, header, segment.len() as u64, |row| {
        found.push(row.to_vec());
        Ok(())
    });
    found
}

/// The name of a segment's file.
pub(super) fn name(step: i64, number: u64) -> String {
    format!("{number:012}-{step}ms.history")
}

/// The number in the name of a segment's file, if it is one.
pub(super) fn number_of(name: &str) -> Option<u64> {
    let (number, step) = name.strip_suffix("ms.history")?.split_once('-')?;
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    (digits(number) && digits(step)).then(|| number.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_known_by_their_names() {
        assert_eq!(number_of(&name(15_000, 42)), Some(42));
        for other in ["x.history", "1-.history", "-1ms.history", "a-1ms.history", "1-1ms.historyx"]
        {
            assert_eq!(number_of(other), None, "{other}");
        }
    }
}
