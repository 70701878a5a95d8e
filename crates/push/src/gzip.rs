//! Gzip compression of payloads in any format.

use super::protocol::Payload;
use crate::limits::MAX_PUSH_SPOOL_BYTES;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use std::io::Write as _;
use tachometer_support::input::read_at_most;

/// Compresses a payload, unless it already has a content encoding.
pub(super) fn compress(payload: &mut Payload) {
    if has_content_encoding(payload) {
        return;
    }
    // The fastest level already finds the repetition that makes up most of a payload. Higher levels
    // take several times as long and save only a few percent.
    let mut encoder =
        GzEncoder::new(Vec::with_capacity(payload.body.len() / 8), Compression::fast());
    let compressed = encoder.write_all(&payload.body).and_then(|()| encoder.finish());
    payload.body = compressed.expect("writing to a `Vec` cannot fail");
    payload.headers.push(("Content-Encoding".to_owned(), "gzip".to_owned()));
}

/// Returns the body as it was before [`compress`], or `None` if it is corrupt or too large.
pub(super) fn decompress(payload: &Payload) -> Option<Vec<u8>> {
    if !has_content_encoding(payload) {
        return Some(payload.body.clone());
    }
    read_at_most(GzDecoder::new(&payload.body[..]), MAX_PUSH_SPOOL_BYTES).ok()?
}

fn has_content_encoding(payload: &Payload) -> bool {
    payload.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("Content-Encoding"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_is_compressed_only_once() {
        let mut payload = Payload::new(b"value ".repeat(100), "text/plain");
        compress(&mut payload);
        assert!(payload.body.len() < 100);
        let compressed = payload.clone();
        compress(&mut payload);
        assert_eq!(payload, compressed);
    }
}
