//! Encodes and decodes spool files, in which a push target queues its payloads on disk.

use tachometer_push::{Payload, spool_format};

/// Returns the bytes of a spool file: the numbered `payloads`, followed by records that mark the
/// numbers in `removed` as no longer queued.
pub fn write(payloads: &[(u64, Payload)], removed: &[u64]) -> Vec<u8> {
    let mut out = spool_format::MAGIC.to_vec();
    for (number, payload) in payloads {
        spool_format::write_entry(*number, payload, &mut out);
    }
    for number in removed {
        spool_format::write_removal(*number, &mut out);
    }
    out
}

/// Returns the queued payloads with their numbers, and the length in bytes of the file's valid
/// prefix. Returns `None` if `bytes` is not a spool file.
pub fn read(bytes: &[u8]) -> Option<(Vec<(u64, Payload)>, usize)> {
    let contents = spool_format::read(bytes)?;
    Some((contents.queued_payloads.into_iter().collect(), contents.valid_len))
}
