//! Bodies packed with gzip, whatever the format.

use super::protocol::Payload;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use std::io::Write as _;
use tachometer_input::read_at_most;
use tachometer_limits::MAX_PUSH_SPOOL_BYTES;

/// Packs a payload, unless it is encoded already.
pub(super) fn pack(payload: &mut Payload) {
    if payload.headers.iter().any(|header| header.0.eq_ignore_ascii_case("Content-Encoding")) {
        return;
    }
    // The other levels take several times as long for a few percent: most of a page is repetition that any of them
    // finds.
    let mut packer =
        GzEncoder::new(Vec::with_capacity(payload.body.len() / 8), Compression::fast());
    let packed = packer.write_all(&payload.body).and_then(|()| packer.finish());
    payload.body = packed.expect("memory takes whatever is written");
    payload.headers.push(("Content-Encoding".to_owned(), "gzip".to_owned()));
}

/// Returns the body as it was before [`pack`], or `None` if it is corrupt.
pub(super) fn unpack(payload: &Payload) -> Option<Vec<u8>> {
    if !payload.headers.iter().any(|header| header.0.eq_ignore_ascii_case("Content-Encoding")) {
        return Some(payload.body.clone());
    }
    read_at_most(GzDecoder::new(&payload.body[..]), MAX_PUSH_SPOOL_BYTES).ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_packed_once() {
        let mut payload = Payload::new(b"value ".repeat(100), "text/plain");
        pack(&mut payload);
        assert!(payload.body.len() < 100);
        let packed = payload.clone();
        pack(&mut payload);
        assert_eq!(payload, packed);
    }
}
