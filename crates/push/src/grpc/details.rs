//! Builds the length prefix of a gRPC request, and parses the parts of a response other than its
//! status: the length-prefixed message, the percent-encoded `grpc-message`, and the retry delay
//! from `google.rpc.RetryInfo` in `grpc-status-details-bin`.

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use std::time::Duration;
use tachometer_export::fields::Fields;
use tachometer_net::secret::Redactor;

/// Returns the prefix of a message of `len` bytes: a compression flag and the big-endian length.
pub(crate) fn message_prefix(is_compressed: bool, len: u32) -> [u8; 5] {
    let [a, b, c, d] = len.to_be_bytes();
    [u8::from(is_compressed), a, b, c, d]
}

/// Returns the single message in a response body, or `None` if it is truncated, compressed or
/// followed by more data.
pub fn message(bytes: &[u8]) -> Option<&[u8]> {
    let (prefix, message) = bytes.split_first_chunk::<5>()?;
    let [0, a, b, c, d] = *prefix else { return None };
    let len = usize::try_from(u32::from_be_bytes([a, b, c, d])).ok()?;
    (message.len() == len).then_some(message)
}

/// Decodes up to `max_chars` characters of a `grpc-message` header. Secrets are redacted, and
/// control characters are escaped.
pub(crate) fn decode_status_message(
    encoded: &[u8],
    redactor: &Redactor,
    max_chars: usize,
) -> String {
    let text = percent_encoding::percent_decode(encoded).decode_utf8_lossy();
    // Redact first, because a truncated or escaped secret would no longer be recognized.
    let text: String = redactor.redact(&text).chars().take(max_chars).collect();
    text.escape_debug().to_string()
}

/// Returns the delay of the first `RetryInfo` in a `google.rpc.Status`. `encoded` is Base64, with
/// or without padding.
pub fn retry_delay(encoded: &[u8]) -> Option<Duration> {
    const LENIENT: GeneralPurposeConfig =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    const ENGINE: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::STANDARD, LENIENT);
    let status = ENGINE.decode(encoded).ok()?;
    // Field 3 of `google.rpc.Status` is `details`.
    Fields::new(&status).filter_map(|field| field.bytes(3)).find_map(delay_of_detail)
}

/// Parses a protobuf `Any`, and returns its delay if it is a `RetryInfo`. The fields of `Any` are
/// 1 `type_url` and 2 `value`.
fn delay_of_detail(detail: &[u8]) -> Option<Duration> {
    let mut type_url: &[u8] = &[];
    let mut value: &[u8] = &[];
    for field in Fields::new(detail) {
        type_url = field.bytes(1).unwrap_or(type_url);
        value = field.bytes(2).unwrap_or(value);
    }
    if !type_url.ends_with(b"/google.rpc.RetryInfo") {
        return None;
    }

    // Field 1 of `RetryInfo` is a `Duration`, whose fields are 1 `seconds` and 2 `nanos`.
    let (mut seconds, mut nanos) = (0, 0);
    for field in Fields::new(value).filter_map(|field| field.bytes(1)).flat_map(Fields::new) {
        seconds = field.uint(1).unwrap_or(seconds);
        nanos = field.uint(2).unwrap_or(nanos);
    }
    // Both fields are signed. Treat negative values as zero.
    let seconds = u64::try_from(seconds as i64).unwrap_or(0);
    let nanos = u32::try_from(nanos as i64).unwrap_or(0).min(999_999_999);
    Some(Duration::new(seconds, nanos))
}
