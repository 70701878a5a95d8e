//! Responses of HTTP servers, in pieces of any size.

use tachometer::limits::{MAX_PUSH_RESPONSE_BYTES, MAX_PUSH_RESPONSE_HEAD_BYTES};
use tachometer_push::outside::{Response, response};

/// The response in `bytes`, read `step` bytes at a time, and whether it was whole.
fn read(bytes: &[u8], step: usize) -> Result<(Option<Response>, bool), &'static str> {
    response(bytes.chunks(step))
}

fn check(bytes: &[u8], status: u16, body: &[u8], whole: bool) {
    for step in [1, 2, 3, 7, 1 << 20] {
        let (response, ended) = read(bytes, step).unwrap();
        let (found, _, found_body) = response.expect("a head");
        assert_eq!((found, &found_body[..]), (status, body), "{step}");
        assert_eq!(ended, whole, "{step}");
    }
}

#[test]
fn the_ways_to_end_a_body() {
    check(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello, more", 200, b"hello", true);
    check(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhello", 200, b"hello", false);
    check(b"HTTP/1.1 204 No Content\r\n\r\n", 204, b"", true);
    check(b"HTTP/1.0 200 OK\r\n\r\nall of it", 200, b"all of it", false);
    let chunked = b"HTTP/1.1 400 Bad\r\nTransfer-Encoding: chunked\r\n\r\n\
                    5;x=y\r\nhello\r\n1\r\n!\r\n0\r\n\r\n";
    check(chunked, 400, b"hello!", true);
    check(&chunked[..chunked.len() - 7], 400, b"hello!", false);
}

#[test]
fn a_sound_head_stands_whatever_follows() {
    let chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\nhello";
    check(chunked, 200, b"", true);
    let chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nhello";
    check(chunked, 200, b"h", true);
    check(b"HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\nhello", 200, b"", true);
    let two = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nhello";
    check(two, 200, b"", true);
    let huge = [&b"HTTP/1.1 200 OK\r\n\r\n"[..], &vec![b'x'; 1 << 20]].concat();
    check(&huge, 200, &[b'x'; MAX_PUSH_RESPONSE_BYTES], true);
}

#[test]
fn interim_responses_are_passed_over() {
    let bytes = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 Wait\r\nA: b\r\n\r\n\
                  HTTP/1.1 200 OK\r\nContent-Length: 0\r\nRetry-After:  7 \r\n\r\n";
    check(bytes, 200, b"", true);
    let (response, _) = read(bytes, 5).unwrap();
    assert_eq!(response.unwrap().1, Some(7));
}

#[test]
fn what_is_no_response() {
    for bytes in [
        &b"220 mail.example.com ESMTP\r\n"[..],
        b"\x16\x03\x01\x02\x00",
        b"HTTP/2.0 200 OK\r\n\r\n",
        b"HTTP/1.1 101 Switching\r\n\r\n",
        b"HTTP/1.1 999 Odd\r\n\r\n",
    ] {
        assert!(read(bytes, 1).is_err(), "{bytes:?}");
    }
    let long = [&b"HTTP/1.1 200 OK\r\nA: "[..], &[b'x'; MAX_PUSH_RESPONSE_HEAD_BYTES]].concat();
    assert!(read(&long, 1000).is_err());
    let many = format!("HTTP/1.1 200 OK\r\n{}\r\n", "A: b\r\n".repeat(1000));
    assert!(read(many.as_bytes(), 1 << 20).is_err());
    let interim = "HTTP/1.1 100 Continue\r\n\r\n".repeat(1000);
    assert!(read(interim.as_bytes(), 1000).is_err());
    assert_eq!(read(b"HTTP/1.1 200 OK\r\nA: b", 4), Ok((None, false)));
}
