//! Tests with servers that hang, trickle, flood, or send compression bombs or invalid responses.
//! Each such server makes the poll fail within its time and size limits, and does not affect other
//! sources.

use crate::Fixture;
use flate2::{Compression, write::GzEncoder};
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};
use tachometer::source::{PageSource, PollLimits, PollSettings, Samples, Source, SourceError};
use test_support::push::fake::{FakeServer, send_text};

const LONG_TIMEOUT: Duration = Duration::from_secs(60);

/// Scrapes `address` once, with the timeout `time` and a limit of `bytes` on the response.
fn poll(address: SocketAddr, time: Duration, bytes: usize) -> Result<Samples, SourceError> {
    let mut limits = PollLimits::default();
    (limits.time, limits.bytes) = (time, bytes);
    PageSource::new("s", format!("http://{address}/metrics")).unwrap().poll(&limits)
}

fn server(response: impl Fn(&mut TcpStream) + Send + Sync + 'static) -> FakeServer {
    FakeServer::with_handler("127.0.0.1:0", move |_, stream| response(stream))
}

/// The status line and headers of a response, without the empty line that ends them.
const HEAD: &str = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\n";

#[test]
fn invalid_responses_have_descriptive_errors() {
    let compress = |text: &[u8]| {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(text).unwrap();
        gzip.finish().unwrap()
    };
    let bomb = compress(&vec![b'#'; 10 << 20]);
    let head = |headers: &str| format!("{HEAD}{headers}\r\n").into_bytes();
    let response_with = |headers: &str, body: &[u8]| [&head(headers)[..], body].concat();
    let status = |line: &str| format!("HTTP/1.1 {line}\r\nContent-Length: 0\r\n\r\n").into_bytes();
    let long_encoding = format!("Content-Encoding: {}\r\n", "x".repeat(1_000));
    let shortened_encoding = format!("with \"{}\",", "x".repeat(40));
    for (response, reason, expected) in [
        (response_with(&long_encoding, b"x"), "malformed", shortened_encoding.as_str()),
        (response_with("", b"up{ 1\n"), "malformed", "line 1"),
        (response_with("", b"\xff\xfe"), "malformed", "UTF-8"),
        (response_with("", &[b'#'; 2 << 20]), "too_large", "1048576 bytes"),
        (response_with("Content-Encoding: gzip\r\n", &bomb), "too_large", "1048576 bytes"),
        (response_with("Content-Encoding: gzip\r\n", b"no gzip"), "malformed", "gzip"),
        (response_with("Content-Encoding: br\r\n", b"x"), "malformed", "\"br\""),
        (response_with("Content-Length: 50\r\n", b"up 1\n"), "unreachable", "127.0.0.1"),
        (
            b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: 1\r\n\r\nx".to_vec(),
            "malformed",
            "text/html",
        ),
        (
            b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}"
                .to_vec(),
            "malformed",
            "format",
        ),
        (b"no HTTP at all\r\n\r\n".to_vec(), "malformed", "not HTTP"),
        (Vec::new(), "unreachable", "127.0.0.1"),
        (status("302 Go"), "denied", "final URL"),
        (status("401 No"), "denied", "credentials"),
        (status("404 No"), "denied", "URL"),
        (status("500 Oops"), "denied", "internal error"),
    ] {
        let excerpt = String::from_utf8_lossy(&response[..response.len().min(90)]).into_owned();
        let fake = server(move |stream| {
            let _ = stream.write_all(&response);
        });
        let error = poll(fake.address, LONG_TIMEOUT, 1 << 20).unwrap_err();
        assert_eq!(error.reason(), reason, "{excerpt}: {error}");
        assert!(error.to_string().contains(expected), "{excerpt}: {error}");
    }
}

#[test]
fn endless_responses_stop_at_the_time_or_size_limit() {
    // The server hangs before the first byte, in the head or in the body, or trickles the body.
    let prefixes = ["", "HTTP/1.1 200 OK\r\nX", &format!("{HEAD}\r\nup "), &format!("{HEAD}\r\n")];
    for (case, prefix) in prefixes.into_iter().enumerate() {
        let prefix = prefix.to_owned();
        let trickles = case == 3;
        let fake = server(move |stream| {
            send_text(stream, &prefix);
            let start = Instant::now();
            // Keep the connection open until the client closes it, which makes a write fail or a
            // peek return 0.
            while start.elapsed() < LONG_TIMEOUT && (!trickles || stream.write_all(b"#").is_ok()) {
                std::thread::sleep(Duration::from_millis(10));
                if !trickles && stream.peek(&mut [0]).is_ok_and(|read| read == 0) {
                    break;
                }
            }
        });
        let limit = Duration::from_millis(200);
        let error = poll(fake.address, limit, 1 << 20).unwrap_err();
        assert_eq!(error, SourceError::TimedOut { limit }, "{case}");
    }
    // This response never ends.
    let flood = server(|stream| {
        send_text(stream, &format!("{HEAD}\r\n"));
        while stream.write_all(&[b'#'; 1 << 16]).is_ok() {}
    });
    let error = poll(flood.address, LONG_TIMEOUT, 16 << 20).unwrap_err();
    assert_eq!(error, SourceError::TooLarge { limit: 16 << 20 });
}

#[test]
fn failing_sources_do_not_affect_a_healthy_one() {
    let good = server(|stream| send_text(stream, &format!("{HEAD}\r\nup 1\n")));
    let flood = server(|stream| {
        send_text(stream, &format!("{HEAD}\r\n"));
        while stream.write_all(&[b'#'; 1 << 16]).is_ok() {}
    });
    let garbage = server(|stream| send_text(stream, "garbage"));
    let fixture = Fixture::with_own_metrics();
    for (name, fake) in [("flood", &flood), ("garbage", &garbage), ("good", &good)] {
        let source = PageSource::new(name, format!("http://{}/", fake.address)).unwrap();
        fixture.sources.add(source, PollSettings::new().max_bytes(1 << 20)).unwrap();
    }
    fixture.advance(0);
    let now = fixture.engine.refresh();
    assert_eq!(now.gauge_with("up", &[("source", "good")]), Ok(1.0));
    let failed = |source, reason| {
        let labels = [("source", source), ("reason", reason)];
        now.counter_with("tachometer_source_failures_total", &labels)
    };
    assert_eq!((failed("flood", "too_large"), failed("garbage", "malformed")), (Ok(1), Ok(1)));
}
