//! Tests of the parsers for gRPC status details and OTLP responses.

use base64::Engine as _;
use std::time::Duration;
use tachometer_export::wire::Wire as _;
use tachometer_push::response::{grpc_message, grpc_retry_delay, grpc_text, otlp_partial_success};

#[test]
fn grpc_body_must_be_exactly_one_uncompressed_message() {
    let framed =
        |message: &[u8]| [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat();
    assert_eq!(grpc_message(&framed(b"")), Some(&b""[..]));
    assert_eq!(grpc_message(&framed(b"abc")), Some(&b"abc"[..]));
    // A body is a compression flag, a 4-byte length and the message. These bodies are empty, have a
    // partial header, are too short, are too long, or are compressed.
    for bad in [&b""[..], b"\0\0\0\0", b"\0\0\0\0\x02a", b"\0\0\0\0\x01ab", b"\x01\0\0\0\0"] {
        assert_eq!(grpc_message(bad), None, "{bad:?}");
    }
}

#[test]
fn grpc_text_is_decoded_escaped_and_truncated() {
    // The second argument is the maximum number of characters.
    assert_eq!(grpc_text(b"plain 100%", 99), "plain 100%");
    assert_eq!(grpc_text(b"a%20b%0A%e2%98%83 %zz%4", 99), "a b\\n\u{2603} %zz%4");
    assert_eq!(grpc_text(b"%ff", 99), "\u{fffd}");
    assert_eq!(grpc_text(b"abcdef", 3), "abc");
}

/// Encodes a `google.rpc.Status` with an unrelated detail, followed by one of type `kind`.
fn status(kind: &str, value: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut status = Vec::new();
    // The fields are 1: the code (8 is `RESOURCE_EXHAUSTED`), 2: the message, and 3: a detail. The
    // fields of a detail are 1: its type, and 2: its value.
    status.uint(1, 8);
    status.bytes(2, b"slow");
    status.message(3, |any| any.bytes(1, b"type.googleapis.com/google.rpc.ErrorInfo"));
    status.message(3, |any| {
        any.bytes(1, kind.as_bytes());
        any.message(2, value);
    });
    status
}

#[test]
fn retry_delay_is_parsed_from_status_details() {
    const RETRY_INFO_TYPE: &str = "type.googleapis.com/google.rpc.RetryInfo";
    let delay = |seconds: i64, nanos: i64| {
        status(RETRY_INFO_TYPE, |info| {
            info.message(1, |delay| {
                delay.uint(1, seconds as u64);
                delay.uint(2, nanos as u64);
            });
        })
    };
    let encoded = |status: &[u8]| base64::engine::general_purpose::STANDARD.encode(status);
    let parse = |status: &[u8]| grpc_retry_delay(encoded(status).as_bytes());
    let expected = Some(Duration::from_millis(1_500));
    let complete = delay(1, 500_000_000);
    assert_eq!(parse(&complete), expected);
    assert_eq!(parse(&delay(-1, 0)), Some(Duration::ZERO));
    assert_eq!(parse(&delay(1, -1)), Some(Duration::from_secs(1)));
    assert_eq!(parse(&delay(i64::MAX, i64::MAX)).unwrap().as_secs(), i64::MAX as u64);
    assert_eq!(parse(&status(RETRY_INFO_TYPE, |_| {})), Some(Duration::ZERO));
    assert_eq!(parse(&status("type.googleapis.com/x.Y", |_| {})), None);
    assert_eq!(parse(&complete[..complete.len() - 1]), None);
    assert_eq!(parse(b""), None);
    let complete = encoded(&complete);
    assert_eq!(grpc_retry_delay(complete.trim_end_matches('=').as_bytes()), expected);
    assert_eq!(grpc_retry_delay(b"!"), None);
}

#[test]
fn unusual_otlp_responses_are_tolerated() {
    // Each parser returns the number of rejected points and the server's message, if the response
    // reports a partial success.
    let parse_protobuf = |body: &[u8]| otlp_partial_success(false, body);
    let parse_json = |body: &[u8]| otlp_partial_success(true, body);
    for body in [&b""[..], b"\x0a", b"\x0a\x7f", b"<html>", &[0xff; 40], b"\x12\x00"] {
        assert_eq!(parse_protobuf(body), None, "{body:?}");
    }
    let null = b"{\"partialSuccess\":null}";
    for body in [&b""[..], b"{}", null, b"[1]", b"<html>", b"{\"partialSuccess\":", b"\xff"] {
        assert_eq!(parse_json(body), None, "{body:?}");
    }
    let number = br#"{"partialSuccess":{"rejectedDataPoints":3,"errorMessage":"x"}}"#;
    assert_eq!(parse_json(&number[..]), Some((3, "x".to_owned())));
    // The partial success is empty, is truncated, or has a negative count.
    for partial in [&b"\x0a\x00"[..], b"\x0a\x02\x08\x80", b"\x0a\x02\x12\x05"] {
        assert_eq!(parse_protobuf(partial), Some((0, String::new())), "{partial:?}");
    }
    let negative = [&b"\x0a\x0b\x08"[..], &[0xff; 9], &[1]].concat();
    assert_eq!(parse_protobuf(&negative[..]), Some((0, String::new())));
    let negative = br#"{"partialSuccess":{"rejectedDataPoints":-1,"errorMessage":7}}"#;
    assert_eq!(parse_json(&negative[..]), Some((0, String::new())));
}
