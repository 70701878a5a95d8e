//! The records in which changes to a Raft log are stored on disk.
//!
//! Each record is encoded with postcard, and framed by [`tachometer_records`] with its length and
//! checksum. The records are appended to a sequence of files, called segments.

use postcard::Error as CodecError;
use serde::{Deserialize, Serialize};
use tachometer_records::Checksum;

use crate::raft::types::{Entry, LogId, Vote};

/// One change to the log. Replaying all changes in order gives the log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Record {
    /// The first record of every segment. It holds all state other than entries, so that older
    /// segments can be deleted.
    State {
        vote: Option<Vote>,
        last_purged: Option<LogId>,
    },
    Entry(Entry),
    Vote(Vote),
    /// Removes the entries from this index on.
    Truncate(u64),
    /// Removes the entries up to and including this one.
    Purge(LogId),
}

/// A borrowed [`Record`] for writing, with the same encoding.
#[derive(Clone, Copy, Debug, Serialize)]
pub enum RecordRef<'a> {
    State { vote: Option<Vote>, last_purged: Option<LogId> },
    Entry(&'a Entry),
    Vote(Vote),
    Truncate(u64),
    Purge(LogId),
}

/// The maximum size of a record in bytes. A longer record counts as corrupt. A full batch of
/// commands needs less than 16 KiB.
const MAX_RECORD_BYTES: usize = 1 << 20;

/// Encodes `record` and appends it to `buffer`.
pub fn encode(record: RecordRef<'_>, buffer: &mut Vec<u8>) -> Result<(), CodecError> {
    tachometer_records::push(buffer, |buffer| postcard::to_io(&record, buffer).map(drop))
}

/// Calls `visit` with each record of a segment. Stops at the first record that is incomplete or
/// corrupt, or that `visit` rejects. Returns the offset after the last accepted record.
pub fn decode(segment: &[u8], mut visit: impl FnMut(Record) -> Result<(), &'static str>) -> u64 {
    let range = 0..segment.len() as u64;
    tachometer_records::scan(segment, range, Checksum::Payload, MAX_RECORD_BYTES, |payload| {
        visit(postcard::from_bytes(payload).map_err(|_| "the record is invalid")?)
    })
    .end
}

#[cfg(test)]
pub(super) mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::*;
    use crate::clock::Stamp;
    use crate::raft::types::Command;

    pub fn log_id(term: u64, index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(term, 1), index)
    }

    pub fn entry(term: u64, index: u64, commands: u64) -> Entry {
        let proposed_at = Stamp::now();
        let command =
            |n: u64| Command { proposed_at, key: index * 1_000 + n, value: [n as u8; 16] };
        let payload = EntryPayload::Normal((0..commands).map(command).collect());
        Entry { log_id: log_id(term, index), payload }
    }

    /// Encodes one record of each kind.
    fn encoded(entry: &Entry) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode(RecordRef::State { vote: Some(Vote::new(3, 2)), last_purged: None }, &mut bytes)
            .unwrap();
        encode(RecordRef::Entry(entry), &mut bytes).unwrap();
        encode(RecordRef::Truncate(7), &mut bytes).unwrap();
        encode(RecordRef::Vote(Vote::new_committed(4, 1)), &mut bytes).unwrap();
        encode(RecordRef::Purge(log_id(4, 9)), &mut bytes).unwrap();
        bytes
    }

    /// The records of a segment, and where they end.
    fn decoded(bytes: &[u8]) -> (Vec<Record>, usize) {
        let mut records = Vec::new();
        let end = decode(bytes, |record| {
            records.push(record);
            Ok(())
        });
        (records, end as usize)
    }

    /// A log must stay readable by earlier and later releases.
    #[test]
    fn the_encoding_is_stable() {
        let mut bytes = Vec::new();
        encode(RecordRef::State { vote: None, last_purged: None }, &mut bytes).unwrap();
        encode(RecordRef::Truncate(7), &mut bytes).unwrap();
        // Each record is a 4-byte length, a 4-byte CRC-32, the variant's index and its fields.
        let state = b"\x03\0\0\0\x12\xd9\x41\xff\0\0\0";
        let truncate = b"\x02\0\0\0\x9f\xd4\x90\xf4\x03\x07";
        assert_eq!(bytes, [&state[..], truncate].concat());
    }

    #[test]
    fn records_round_trip() {
        let entry = entry(3, 7, 5);
        let bytes = encoded(&entry);
        let expected = [
            Record::State { vote: Some(Vote::new(3, 2)), last_purged: None },
            Record::Entry(entry),
            Record::Truncate(7),
            Record::Vote(Vote::new_committed(4, 1)),
            Record::Purge(log_id(4, 9)),
        ];
        assert_eq!(decoded(&bytes), (expected.to_vec(), bytes.len()));
    }

    #[test]
    fn truncated_or_corrupt_records_are_rejected() {
        let mut bytes = Vec::new();
        encode(RecordRef::Entry(&entry(1, 1, 3)), &mut bytes).unwrap();
        for end in 0..bytes.len() {
            assert_eq!(decoded(&bytes[..end]), (Vec::new(), 0), "cut at {end}");
        }
        for position in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[position] ^= 0x10;
            assert_eq!(decoded(&damaged), (Vec::new(), 0), "changed at {position}");
        }
    }
}
