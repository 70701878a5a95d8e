//! Fuzzes the parsers for the contents of a gRPC response: the length-prefixed message, the status
//! text and the retry delay. The HTTP/2 framing is not covered.

use arbitrary::Arbitrary;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use prost::Message as _;
use std::time::Duration;
use tachometer_push::response;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub enum Plan {
    /// Arbitrary bytes.
    Raw(Vec<u8>),
    /// A message, and the damage done to it after its length prefix is added.
    Message(Vec<u8>, Corruption),
    /// A status text, and the maximum number of characters to decode.
    Text(String, u8),
    /// Status details, which may contain a retry delay.
    Details(Details),
}

#[derive(Arbitrary, Debug)]
pub enum Corruption {
    None,
    /// Truncates the bytes to this length, removing at least one.
    Truncate(u8),
    /// Appends these bytes.
    Append(Vec<u8>),
    /// Overwrites the compression flag with this value.
    Compressed(u8),
}

/// The contents of a `google.rpc.Status`, and how to encode it.
#[derive(Arbitrary, Debug)]
pub struct Details {
    code: i32,
    message: String,
    /// The type URL and value of each detail that precedes the `RetryInfo`.
    other_details: Vec<(Vec<u8>, Vec<u8>)>,
    /// The `RetryInfo`, if any, and its optional delay in seconds and nanoseconds.
    retry: Option<Option<(i64, i32)>>,
    /// Whether the base64 encoding has padding.
    is_padded: bool,
    /// The length to which the status is truncated before base64 encoding.
    truncated_len: Option<u16>,
}

/// `google.rpc.Status`.
#[derive(Clone, PartialEq, prost::Message)]
struct Status {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Clone, PartialEq, prost::Message)]
struct Any {
    #[prost(bytes = "vec", tag = "1")]
    type_url: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `google.rpc.RetryInfo`.
#[derive(Clone, PartialEq, prost::Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    retry_delay: Option<ProtoDuration>,
}

/// `google.protobuf.Duration`.
#[derive(Clone, PartialEq, prost::Message)]
struct ProtoDuration {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

const RETRY_INFO_TYPE: &str = "type.googleapis.com/google.rpc.RetryInfo";

/// Runs one input.
pub fn run(plan: &Plan) {
    match plan {
        Plan::Raw(bytes) => check_raw(bytes),
        Plan::Message(message, corruption) => check_framing(message, corruption),
        Plan::Text(text, max_chars) => check_percent_decoding(text, usize::from(*max_chars)),
        Plan::Details(details) => check_retry_delay(details),
    }
}

fn check_raw(bytes: &[u8]) {
    if let Some(message) = response::grpc_message(bytes) {
        let len = u32::try_from(message.len()).expect("four bytes of length");
        assert_eq!(bytes, [&[0][..], &len.to_be_bytes(), message].concat());
    }
    let text = response::grpc_text(bytes, 50);
    assert!(!text.contains(char::is_control), "{text:?}");
    response::grpc_retry_delay(bytes);
    let encoded = STANDARD.encode(bytes);
    if response::grpc_retry_delay(encoded.as_bytes()).is_some() {
        let type_url = b"google.rpc.RetryInfo";
        assert!(bytes.windows(type_url.len()).any(|window| window == type_url));
    }
}

fn check_framing(message: &[u8], corruption: &Corruption) {
    let len = u32::try_from(message.len()).expect("short").to_be_bytes();
    // The prefix is a compression flag of one byte, and a length of four bytes.
    let mut bytes = [&[0][..], &len, message].concat();
    match corruption {
        Corruption::None => assert_eq!(response::grpc_message(&bytes), Some(message)),
        Corruption::Truncate(new_len) => {
            bytes.truncate(usize::from(*new_len).min(bytes.len() - 1));
            assert_eq!(response::grpc_message(&bytes), None);
        }
        Corruption::Append(more) if more.is_empty() => {}
        Corruption::Append(more) => {
            bytes.extend_from_slice(more);
            assert_eq!(response::grpc_message(&bytes), None);
        }
        Corruption::Compressed(flag) => {
            bytes[0] = *flag;
            assert_eq!(response::grpc_message(&bytes).is_some(), *flag == 0);
        }
    }
}

/// Checks that `text` survives a round trip through the encoding of a status text. gRPC
/// percent-encodes the percent sign and every byte that is not printable ASCII.
fn check_percent_decoding(text: &str, max_chars: usize) {
    let encode_byte = |byte: u8| match byte {
        b' '..=b'~' if byte != b'%' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    let encoded: String = text.bytes().map(encode_byte).collect();
    let truncated: String = text.chars().take(max_chars).collect();
    let expected = truncated.escape_debug().to_string();
    assert_eq!(response::grpc_text(encoded.as_bytes(), max_chars), expected);
    assert_eq!(response::grpc_text(encoded.to_lowercase().as_bytes(), 0), "");
}

fn check_retry_delay(plan: &Details) {
    let others = plan
        .other_details
        .iter()
        .filter(|(type_url, _)| !type_url.ends_with(b"/google.rpc.RetryInfo"));
    let any = |(type_url, value): &(Vec<u8>, Vec<u8>)| Any {
        type_url: type_url.clone(),
        value: value.clone(),
    };
    let mut details: Vec<Any> = others.map(any).collect();
    if let Some(delay) = plan.retry {
        let delay = delay.map(|(seconds, nanos)| ProtoDuration { seconds, nanos });
        let value = RetryInfo { retry_delay: delay }.encode_to_vec();
        details.push(Any { type_url: RETRY_INFO_TYPE.into(), value });
    }
    let status = Status { code: plan.code, message: plan.message.clone(), details };
    let mut bytes = status.encode_to_vec();
    let full_len = bytes.len();
    if let Some(len) = plan.truncated_len {
        bytes.truncate(usize::from(len));
    }
    let encoded =
        if plan.is_padded { STANDARD.encode(&bytes) } else { STANDARD_NO_PAD.encode(&bytes) };
    let parsed = response::grpc_retry_delay(encoded.as_bytes());
    // The delay is the last field, so a truncated status has no delay.
    let retry = if bytes.len() == full_len { plan.retry } else { None };
    let expected = retry.map(|delay| {
        let (seconds, nanos) = delay.unwrap_or_default();
        let nanos = nanos.clamp(0, 999_999_999).unsigned_abs();
        Duration::new(seconds.max(0).unsigned_abs(), nanos)
    });
    assert_eq!(parsed, expected);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random_inputs::run_random_inputs;

    #[test]
    fn random_inputs_agree_with_their_oracles() {
        run_random_inputs(5_000, 200, run);
    }
}
