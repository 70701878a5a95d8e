//! Buffers outgoing responses. The head and a short body share one buffer. A longer body is sent
//! without copying, or is generated in chunks while it is sent.

use super::metrics::Code;
use super::service::{Body, Position, Reply, StreamingBody};
use std::fmt::Write as _;
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use tachometer_engine::resources::Room;

/// Bodies up to this size, in bytes, are copied into the head's buffer.
const MAX_INLINE_BYTES: usize = 16 << 10;

/// Data that has yet to be sent to a client.
#[derive(Default)]
pub(super) struct Outbox {
    /// The head and a short body, or one chunk of a streaming body.
    text: Vec<u8>,
    /// The body that follows `text`.
    shared_body: Option<Arc<Vec<u8>>>,
    /// If `shared_body` is a scrape response, its ID.
    scrape_id: Option<u64>,
    /// A body with more chunks to generate, and the position of the next one.
    streaming: Option<(Arc<dyn StreamingBody>, Position)>,
    /// The number of bytes of `text` and `shared_body` that have been sent.
    sent: usize,
    /// This response's share of the memory budget for requests.
    reservation: Option<Arc<Room>>,
}

impl Code {
    pub(super) fn number(self) -> u16 {
        // Every phrase starts with the three-digit status code.
        self.phrase()[..3].parse().unwrap_or(500)
    }

    /// Returns the status code and its reason phrase, as in a status line.
    pub(super) fn phrase(self) -> &'static str {
        match self {
            Code::Ok => "200 OK",
            Code::NotModified => "304 Not Modified",
            Code::Unauthorized => "401 Unauthorized",
            Code::NotAcceptable => "406 Not Acceptable",
            Code::BadRequest => "400 Bad Request",
            Code::NotFound => "404 Not Found",
            Code::MethodNotAllowed => "405 Method Not Allowed",
            Code::RequestTimeout => "408 Request Timeout",
            Code::LengthRequired => "411 Length Required",
            Code::ContentTooLarge => "413 Content Too Large",
            Code::Unprocessable => "422 Unprocessable Content",
            Code::Internal => "500 Internal Server Error",
            Code::NotImplemented => "501 Not Implemented",
            Code::HeaderTooLarge => "431 Request Header Fields Too Large",
            Code::Unavailable => "503 Service Unavailable",
        }
    }
}

impl Outbox {
    /// Buffers a complete response. The body is omitted if `is_head` is set.
    pub(super) fn new(reply: Reply, is_head: bool, keep_alive: bool) -> Outbox {
        // A 304 response has no body, and a `Content-Length` would have to be that of the full
        // file.
        let length = (reply.code != Code::NotModified).then(|| reply.body.length());
        let text = format_head(&reply, length, keep_alive);
        let mut out = Outbox { text, reservation: reply.reservation, ..Outbox::default() };
        match reply.body {
            _ if is_head => {}
            Body::Scrape(scrape) => {
                out.shared_body = Some(scrape.bytes);
                out.scrape_id = Some(scrape.id);
                out.reservation = scrape.reservation;
            }
            Body::Streaming(streaming) => out.streaming = Some((streaming, (0, 0))),
            other => match other.into_bytes() {
                short if short.len() <= MAX_INLINE_BYTES => out.text.extend_from_slice(&short),
                large => out.shared_body = Some(large),
            },
        }
        out
    }

    /// Starts a response that ends when the connection closes. `preamble` is the start of its body.
    pub(super) fn stream(reply: &Reply, preamble: &[u8]) -> Outbox {
        let text = [&format_head(reply, None, false), preamble].concat();
        Outbox { text, ..Outbox::default() }
    }

    /// Returns the ID of the scrape response that is being sent, if any.
    pub(super) fn scrape_id(&self) -> Option<u64> {
        self.scrape_id
    }

    pub(super) fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Returns the buffer, for appending to it.
    pub(super) fn text(&mut self) -> &mut Vec<u8> {
        &mut self.text
    }

    /// Generates the next chunk, or returns `false` if there is none. The caller sends the chunk in
    /// a later turn of the event loop, so that other clients are served in between.
    pub(super) fn refill(&mut self) -> bool {
        let Some((streaming, position)) = self.streaming.take() else {
            self.reservation = None;
            return false;
        };
        let next = streaming.write(position, &mut self.text);
        self.streaming = next.map(|position| (streaming, position));
        true
    }

    /// Sends all buffered data. Returns `WouldBlock` if the client has to read first.
    pub(super) fn send(&mut self, stream: &mut impl Write) -> io::Result<()> {
        // Avoid `write_vectored`: unlike `write`, it can raise SIGPIPE, which a non-Rust
        // application may not ignore.
        loop {
            let shared_body = self.shared_body.as_ref().map_or(&[][..], |shared_body| shared_body);
            let remaining = match self.sent.checked_sub(self.text.len()) {
                None => &self.text[self.sent..],
                Some(offset) => &shared_body[offset..],
            };
            if remaining.is_empty() {
                break;
            }
            match stream.write(remaining) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(sent) => self.sent += sent,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        // A TLS stream may still hold buffered data.
        stream.flush()?;
        self.text.clear();
        (self.shared_body, self.scrape_id, self.sent) = (None, None, 0);
        Ok(())
    }
}

fn format_head(reply: &Reply, length: Option<usize>, keep_alive: bool) -> Vec<u8> {
    // HTTP dates cannot represent times before 1970.
    let now = httpdate::HttpDate::from(SystemTime::now().max(UNIX_EPOCH));
    let mut head = format!("HTTP/1.1 {}\r\nDate: {now}\r\n", reply.code.phrase());
    // Writing to a string does not fail.
    for (name, value) in &reply.headers {
        let _ = write!(head, "{name}: {value}\r\n");
    }
    if let Some(length) = length {
        let _ = write!(head, "Content-Length: {length}\r\n");
    }
    let _ = write!(head, "Connection: {}\r\n\r\n", if keep_alive { "keep-alive" } else { "close" });
    head.into_bytes()
}
