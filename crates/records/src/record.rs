//! Frames records with a length and a checksum, and reads them back up to the first invalid one.

use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::ops::Range;

/// The size in bytes of the header that precedes each payload: a length and a checksum.
pub const HEADER_BYTES: usize = 8;

/// The data that each record's checksum covers.
#[derive(Clone, Copy, Debug)]
pub enum Checksum {
    /// Only the record's payload.
    Payload,
    /// The record's length and payload, and all preceding data, so that a record is valid only at
    /// the position where it was written. The field is the checksum of the preceding data.
    Chained(u32),
}

impl Checksum {
    /// Starts a checksum chain from a file's header.
    pub fn chained(header: &[u8]) -> Checksum {
        Checksum::Chained(crc32fast::hash(header))
    }

    /// Returns the checksum of the next record, and advances the chain. `length` is the encoded
    /// length from the record's header.
    fn next(&mut self, length: &[u8], payload: &[u8]) -> [u8; 4] {
        let checksum = match self {
            Checksum::Payload => crc32fast::hash(payload),
            Checksum::Chained(last) => {
                let mut hasher = crc32fast::Hasher::new_with_initial(*last);
                hasher.update(length);
                hasher.update(payload);
                *last = hasher.finalize();
                *last
            }
        };
        checksum.to_le_bytes()
    }
}

/// Writes the header of a record into its first [`HEADER_BYTES`] bytes. The rest of `record` is the
/// payload.
pub fn seal(record: &mut [u8], checksum: &mut Checksum) {
    let (header, payload) = record.split_at_mut(HEADER_BYTES);
    header[..4].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    let checksum = checksum.next(&header[..4], payload);
    header[4..].copy_from_slice(&checksum);
}

/// Appends a record to `out`, calling `write` to append the payload. Uses [`Checksum::Payload`].
/// Returns the result of `write`.
pub fn push<R>(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> R) -> R {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER_BYTES]);
    let written = write(out);
    seal(&mut out[start..], &mut Checksum::Payload);
    written
}

/// The result of [`scan`].
#[derive(Debug)]
pub struct ScanResult {
    /// The offset at which the last valid record ends.
    pub end: u64,
    /// The reason why the scan stopped, or `None` if it reached the end of the file.
    pub stopped: Option<StopReason>,
}

/// The reason why a scan stopped before the end of the file.
#[derive(Debug)]
pub enum StopReason {
    /// The file ends inside a record, as it does after a crash during a write.
    Torn,
    /// A record is corrupt, or the caller rejected it.
    Damaged(&'static str),
    /// The operating system failed to read the rest of the file.
    Unreadable(io::Error),
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopReason::Torn => f.write_str("the file ends in the middle of a record"),
            StopReason::Damaged(reason) => f.write_str(reason),
            StopReason::Unreadable(error) => error.fmt(f),
        }
    }
}

/// Reads the records in the range `bytes` of a file, and calls `on_payload` for each record.
/// `reader` must be positioned at the start of the range.
///
/// Stops at the first record that is invalid, is longer than `max_payload_len`, or is rejected by
/// `on_payload`.
pub fn scan(
    mut reader: impl Read,
    bytes: Range<u64>,
    mut checksum: Checksum,
    max_payload_len: usize,
    mut on_payload: impl FnMut(&[u8]) -> Result<(), &'static str>,
) -> ScanResult {
    let mut payload = Vec::new();
    let mut read_record = |remaining: u64| {
        let mut header = [0; HEADER_BYTES];
        reader.read_exact(&mut header)?;
        let [a, b, c, d, stored_checksum @ ..] = header;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        // A length of zero is invalid because, after a power failure, data that was appended but
        // not synced can read as zeros.
        if length == 0 || length > max_payload_len {
            return Err(StopReason::Damaged("a record has an invalid length"));
        }
        if (HEADER_BYTES + length) as u64 > remaining {
            return Err(StopReason::Torn);
        }
        payload.resize(length, 0);
        reader.read_exact(&mut payload)?;
        if checksum.next(&header[..4], &payload) != stored_checksum {
            return Err(StopReason::Damaged("a record has an incorrect checksum"));
        }
        on_payload(&payload).map_err(StopReason::Damaged)?;
        Ok((HEADER_BYTES + length) as u64)
    };

    let mut end = bytes.start;
    while end < bytes.end {
        match read_record(bytes.end - end) {
            Ok(record_len) => end += record_len,
            Err(stopped) => return ScanResult { end, stopped: Some(stopped) },
        }
    }
    ScanResult { end, stopped: None }
}

impl From<io::Error> for StopReason {
    fn from(error: io::Error) -> StopReason {
        match error.kind() {
            ErrorKind::UnexpectedEof => StopReason::Torn,
            _ => StopReason::Unreadable(error),
        }
    }
}
