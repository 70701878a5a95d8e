//! Records as bytes: framing, checksums, and reading up to the first that is not whole.

use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::ops::Range;

/// Bytes before a payload.
pub const FRAME: usize = 8;

/// What the checksums of a file's records cover.
#[derive(Clone, Copy, Debug)]
pub enum Checksum {
    /// Each its own payload.
    Payload,
    /// Each its length and payload, going on from this checksum of what stands before: a record counts only where it was
    /// written.
    Chained(u32),
}

impl Checksum {
    /// Chained from the header of a file.
    pub fn chained(header: &[u8]) -> Checksum {
        Checksum::Chained(crc32fast::hash(header))
    }

    /// The checksum of the next record.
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

/// Fills in the frame of a record: the first [`FRAME`] bytes, behind which its payload stands.
pub fn seal(record: &mut [u8], checksum: &mut Checksum) {
    let (frame, payload) = record.split_at_mut(FRAME);
    frame[..4].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    let checksum = checksum.next(&frame[..4], payload);
    frame[4..].copy_from_slice(&checksum);
}

/// Appends a record to `out`, whose payload `write` appends. Its checksum is [`Checksum::Payload`].
pub fn push<R>(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> R) -> R {
    let start = out.len();
    out.extend_from_slice(&[0; FRAME]);
    let written = write(out);
    seal(&mut out[start..], &mut Checksum::Payload);
    written
}

/// How far a file can be read.
#[derive(Debug)]
pub struct Scanned {
    /// Where the last sound record ends.
    pub end: u64,
    /// Why there is no further one; `None` if the file ends there.
    pub stopped: Option<Stopped>,
}

/// Why a file cannot be read further.
#[derive(Debug)]
pub enum Stopped {
    /// It ends within a record: the process was killed while it wrote.
    Torn,
    /// A record is not what was written, or was refused.
    Damaged(&'static str),
    /// The system does not give the rest.
    Unreadable(io::Error),
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stopped::Torn => f.write_str("the file ends in the middle of a record"),
            Stopped::Damaged(reason) => f.write_str(reason),
            Stopped::Unreadable(error) => error.fmt(f),
        }
    }
}

/// Reads the records in `bytes` of a file, which `from` gives, and calls `each` with their payloads until one is not sound,
/// is longer than `longest`, or is refused with a reason.
pub fn scan(
    mut from: impl Read,
    bytes: Range<u64>,
    mut checksum: Checksum,
    longest: usize,
    mut each: impl FnMut(&[u8]) -> Result<(), &'static str>,
) -> Scanned {
    let (mut end, mut payload) = (bytes.start, Vec::new());
    let mut next = |left: u64| {
        let mut frame = [0; FRAME];
        from.read_exact(&mut frame)?;
        let [a, b, c, d, sum @ ..] = frame;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        // Zeros stand where the file grew and its content was not synced.
        if length == 0 || length > longest {
            return Err(Stopped::Damaged("a record has an invalid length"));
        }
        if (FRAME + length) as u64 > left {
            return Err(Stopped::Torn);
        }
        payload.resize(length, 0);
        from.read_exact(&mut payload)?;
        if checksum.next(&frame[..4], &payload) != sum {
            return Err(Stopped::Damaged("a record has an incorrect checksum"));
        }
        each(&payload).map_err(Stopped::Damaged)?;
        Ok((FRAME + length) as u64)
    };
    while end < bytes.end {
        match next(bytes.end - end) {
            Ok(read) => end += read,
            Err(stopped) => return Scanned { end, stopped: Some(stopped) },
        }
    }
    Scanned { end, stopped: None }
}

impl From<io::Error> for Stopped {
    fn from(error: io::Error) -> Stopped {
        match error.kind() {
            ErrorKind::UnexpectedEof => Stopped::Torn,
            _ => Stopped::Unreadable(error),
        }
    }
}
