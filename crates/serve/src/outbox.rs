//! Buffers outgoing responses. The head (the status line and headers) and a short body share one
//! buffer. A longer body is sent without copying, or is generated in chunks while it is sent.

use crate::events::PREAMBLE;
use crate::metrics::Code;
use crate::reply::{Body, Chunks, Reply};
use crate::request::RequestInfo;
use crate::scrape::{Charge, ScrapeStream};
use std::fmt::Write as _;
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use tachometer_engine::resources::Reservation;

/// Bodies up to this size, in bytes, are copied into the head's buffer. The body of a scrape is
/// always shared instead, whatever its size.
const MAX_INLINE_BYTES: usize = 16 << 10;
/// The most that the chunked transfer coding adds to a chunk: 16 digits and two line ends.
const CHUNK_FRAME_BYTES: usize = 20;

/// Data that has yet to be sent to a client.
#[derive(Default)]
pub(crate) struct Outbox {
    /// The head and a short body, one chunk of a streaming body, or server-sent events.
    pub(crate) buffer: Vec<u8>,
    /// If the response is to a scrape, the ID of its body.
    pub(crate) scrape_id: Option<u64>,
    /// The body that follows `buffer`.
    shared_body: Option<Arc<Vec<u8>>>,
    /// The chunks that have yet to be generated.
    chunks: Option<Chunks>,
    /// The same for a scrape. Unless it has a length, it is sent in the chunked transfer coding.
    scrape: Option<Box<ScrapeStream>>,
    /// The number of bytes of `buffer` and `shared_body` that have been sent.
    sent_bytes: usize,
    /// This response's share of the memory budget for requests.
    _reservation: Option<Arc<Reservation>>,
    _charge: Option<Arc<Charge>>,
}

impl Outbox {
    /// Buffers a complete response to the request that `request_info` describes.
    pub(crate) fn new(mut reply: Reply, request_info: RequestInfo) -> Outbox {
        // Omit `Content-Length` from a 304 response. The header would have to give the length of
        // the unmodified file, not of the empty body.
        let length = reply.body.length().filter(|_| reply.code != Code::NotModified);
        if reply.body.length().is_none() {
            reply = reply.with_header("Transfer-Encoding", "chunked");
        }
        let mut outbox = Outbox {
            buffer: format_head(&reply, length, request_info.keep_alive),
            scrape_id: reply.scrape_id,
            _reservation: reply.reservation,
            _charge: reply.charge,
            ..Outbox::default()
        };

        match reply.body {
            _ if request_info.omits_body => {}
            Body::Bytes(bytes) if bytes.len() <= MAX_INLINE_BYTES && outbox.scrape_id.is_none() => {
                outbox.buffer.extend_from_slice(&bytes);
            }
            Body::Bytes(bytes) => outbox.shared_body = Some(bytes),
            #[cfg(feature = "promql")]
            Body::Streaming { chunks, .. } => outbox.chunks = Some(chunks),
            Body::Scrape(stream) => outbox.scrape = Some(stream),
        }
        outbox
    }

    /// Starts a response of server-sent events, which ends when the connection closes.
    pub(crate) fn event_stream() -> Outbox {
        // The head has no `Content-Length`, and disables keep-alive.
        let buffer = [&format_head(&Reply::event_stream(), None, false), PREAMBLE].concat();
        Outbox { buffer, ..Outbox::default() }
    }

    /// Returns the ID of the encoded snapshot that this response keeps in memory, if any.
    pub(crate) fn scrape_in_flight(&self) -> Option<u64> {
        self.scrape_id.filter(|_| self.shared_body.is_some() || self.is_streaming_scrape())
    }

    pub(crate) fn is_streaming_scrape(&self) -> bool {
        self.scrape.is_some()
    }

    /// Generates the next chunk, or returns `false` if there is none. The caller sends the chunk in
    /// a later iteration of the event loop, so that other clients are served in between.
    ///
    /// After an error, the caller must close the connection. The response then lacks its last chunk
    /// or some of its length, so the client does not take it for complete.
    pub(crate) fn load_next_chunk(&mut self) -> io::Result<bool> {
        let Some(stream) = &mut self.scrape else {
            let Some(chunk) = self.chunks.as_mut().and_then(Iterator::next) else {
                return Ok(false);
            };
            self.buffer = chunk;
            return Ok(true);
        };
        let is_chunked = stream.length().is_none();
        let chunk = stream.next_chunk()?;
        self.buffer.reserve_exact(chunk.len() + CHUNK_FRAME_BYTES);
        if is_chunked {
            // An empty chunk ends the body.
            write!(self.buffer, "{:x}\r\n", chunk.len())?;
            self.buffer.extend_from_slice(chunk);
            self.buffer.extend_from_slice(b"\r\n");
        } else {
            self.buffer.extend_from_slice(chunk);
        }
        if chunk.is_empty() {
            self.scrape = None;
        }
        Ok(!self.buffer.is_empty())
    }

    /// Sends all buffered data. Returns `WouldBlock` if the client has to read first.
    pub(crate) fn send(&mut self, stream: &mut impl Write) -> io::Result<()> {
        // Avoid `write_vectored`: unlike `write`, it can raise SIGPIPE, which a non-Rust
        // application may not ignore.
        loop {
            let shared_body = self.shared_body.as_ref().map_or(&[][..], |shared_body| shared_body);
            // Send `buffer` first, and then `shared_body`.
            let remaining = match self.sent_bytes.checked_sub(self.buffer.len()) {
                None => &self.buffer[self.sent_bytes..],
                Some(offset) => &shared_body[offset..],
            };
            if remaining.is_empty() {
                break;
            }
            match stream.write(remaining) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(len) => self.sent_bytes += len,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }

        // A TLS stream may still hold buffered data.
        stream.flush()?;
        self.buffer.clear();
        self.shared_body = None;
        self.sent_bytes = 0;
        Ok(())
    }
}

/// Formats the status line and the headers. `length` is the `Content-Length`, if there is one.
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
