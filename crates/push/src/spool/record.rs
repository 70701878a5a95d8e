//! The format of a spool file, which stores a push target's queue of payloads. The file has a magic
//! number, followed by records that [`tachometer_records`] frames with a length and a checksum.
//!
//! A record starts with one byte for its kind, followed by the payload's number as a little-endian
//! `u64`. An `ENTRY` record queues a payload. A `REMOVAL` record with the same number removes that
//! payload, because it was delivered or dropped.

use crate::protocol::Payload;
use std::collections::BTreeMap;
use tachometer_records::{Checksum, HEADER_BYTES, push, scan};

/// The first bytes of every spool file.
pub const MAGIC: [u8; 16] = *b"tachometer-spl 1";

const ENTRY: u8 = 1;
const REMOVAL: u8 = 2;

/// The state that the records of a file describe.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The payloads that are still queued, by number.
    pub queued_payloads: BTreeMap<u64, Payload>,
    /// The next unused payload number.
    pub next_number: u64,
    /// The length of the valid prefix of the file.
    pub valid_len: usize,
}

/// Appends the record of a queued payload.
pub fn write_entry(number: u64, payload: &Payload, out: &mut Vec<u8>) {
    push(out, |out| {
        out.push(ENTRY);
        out.extend_from_slice(&number.to_le_bytes());
        write_text(payload.query.as_bytes(), out);
        out.extend_from_slice(&(payload.headers.len() as u32).to_le_bytes());
        for (name, value) in &payload.headers {
            write_text(name.as_bytes(), out);
            write_text(value.as_bytes(), out);
        }
        out.extend_from_slice(&payload.body);
    });
}

/// Returns the size of the record that [`write_entry`] writes: the frame, kind, number, query,
/// header count, headers and body. A four-byte length precedes the query and each header name and
/// value.
pub(super) fn entry_bytes(payload: &Payload) -> usize {
    let headers: usize = payload.headers.iter().map(|(n, v)| n.len() + v.len() + 8).sum();
    HEADER_BYTES + 1 + 8 + 4 + payload.query.len() + 4 + headers + payload.body.len()
}

/// Appends the record that removes payload `number` from the queue.
pub fn write_removal(number: u64, out: &mut Vec<u8>) {
    push(out, |out| {
        out.push(REMOVAL);
        out.extend_from_slice(&number.to_le_bytes());
    });
}

fn write_text(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

/// Parses a file. Returns `None` if it is not a spool file.
pub fn read(bytes: &[u8]) -> Option<Contents> {
    let mut contents = Contents::default();
    let Some(records) = bytes.strip_prefix(&MAGIC) else {
        // A crash during the file's creation can leave just part of the magic number.
        return MAGIC.starts_with(bytes).then_some(contents);
    };
    let byte_range = MAGIC.len() as u64..bytes.len() as u64;
    let scanned = scan(records, byte_range, Checksum::Payload, usize::MAX, |record| {
        apply_record(Reader(record), &mut contents).ok_or("the record is not a valid spool entry")
    });
    contents.valid_len = scanned.end as usize;
    Some(contents)
}

/// Applies a record to `contents`. Returns `None` if it is invalid or of an unknown kind.
fn apply_record(mut record: Reader<'_>, contents: &mut Contents) -> Option<()> {
    let kind = record.bytes(1)?[0];
    let number = u64::from_le_bytes(record.bytes(8)?.try_into().ok()?);
    let next = number.checked_add(1)?;
    match kind {
        ENTRY => {
            let query = record.text()?;
            let header_count = record.length()?;
            let headers = (0..header_count).map(|_| Some((record.text()?, record.text()?)));
            let headers = headers.collect::<Option<_>>()?;
            let payload = Payload { body: record.0.to_vec(), headers, query };
            contents.queued_payloads.insert(number, payload);
        }
        REMOVAL if record.0.is_empty() => {
            contents.queued_payloads.remove(&number);
        }
        _ => return None,
    }
    contents.next_number = contents.next_number.max(next);
    Some(())
}

/// The part of a record that has not been read yet.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, len: usize) -> Option<&'a [u8]> {
        self.0.split_off(..len)
    }

    /// Reads the length of a text or of the header list.
    fn length(&mut self) -> Option<u32> {
        Some(u32::from_le_bytes(self.bytes(4)?.try_into().ok()?))
    }

    fn text(&mut self) -> Option<String> {
        let len = self.length()? as usize;
        Some(std::str::from_utf8(self.bytes(len)?).ok()?.to_owned())
    }
}
