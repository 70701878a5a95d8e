//! Responses on their way: head and a short text in one buffer, then what is not copied: a page that all who get it share, a longer text,
//! or the pieces of one that is written while it is sent.

use super::own::Code;
use super::site::{Body, Long, Place, Reply};
use std::fmt::Write as _;
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use tachometer_engine::resources::Room;

/// A text of up to so many bytes goes with its head.
const SHORT: usize = 16 << 10;

/// What is on its way to a client; empty once the client has all of it.
pub(super) struct Outbox {
    /// The head, and a short text or a piece of a long one.
    text: Vec<u8>,
    /// What follows.
    page: Option<Arc<Vec<u8>>>,
    /// The number of the page that this is, if it is one.
    id: Option<u64>,
    /// What is written once all of this was sent, and from where on.
    long: Option<(Arc<dyn Long>, Place)>,
    sent: usize,
    /// What it takes of the memory for requests.
    room: Option<Arc<Room>>,
}

impl Code {
    pub(super) fn number(self) -> u16 {
        // Three digits each, by the table below.
        self.phrase()[..3].parse().unwrap_or(500)
    }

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
    /// A whole response. One that is `bare`, to a `HEAD`, is sent without its body.
    pub(super) fn new(reply: Reply, bare: bool, keep: bool) -> Outbox {
        // The length of what a client has already is that of the whole, of which nothing is sent.
        let length = (reply.code != Code::NotModified).then(|| reply.body.length());
        let text = head(&reply, length, keep);
        let mut out = Outbox { text, page: None, id: None, long: None, sent: 0, room: reply.room };
        match reply.body {
            _ if bare => {}
            Body::Page(page) => {
                (out.page, out.id, out.room) = (Some(page.bytes), Some(page.id), page.room);
            }
            Body::Long(long) => out.long = Some((long, (0, 0))),
            other => match other.into_bytes() {
                short if short.len() <= SHORT => out.text.extend_from_slice(&short),
                long => out.page = Some(long),
            },
        }
        out
    }

    /// The beginning of a response whose end is that of the connection.
    pub(super) fn stream(reply: &Reply, opening: &[u8]) -> Outbox {
        let text = [&head(reply, None, false), opening].concat();
        Outbox { text, page: None, id: None, long: None, sent: 0, room: None }
    }

    /// The number of the page that this keeps in memory.
    pub(super) fn page(&self) -> Option<u64> {
        self.id
    }

    pub(super) fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// The text, to be added to.
    pub(super) fn text(&mut self) -> &mut Vec<u8> {
        &mut self.text
    }

    /// Writes the next piece, to be sent in a turn of its own: others are served meanwhile. Nothing, if all was sent.
    pub(super) fn goes_on(&mut self) -> bool {
        let Some((long, place)) = self.long.take() else {
            self.room = None;
            return false;
        };
        let next = long.write(place, &mut self.text);
        self.long = next.map(|place| (long, place));
        true
    }

    /// Sends what there is. `WouldBlock` if the client has to read first.
    pub(super) fn send(&mut self, stream: &mut impl Write) -> io::Result<()> {
        // Not `write_vectored`: unlike `write` it would raise SIGPIPE where a host that is not a
        // Rust program left it on.
        loop {
            let page = self.page.as_ref().map_or(&[][..], |page| page);
            let left = match self.sent.checked_sub(self.text.len()) {
                None => &self.text[self.sent..],
                Some(at) => &page[at..],
            };
            if left.is_empty() {
                break;
            }
            match stream.write(left) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(sent) => self.sent += sent,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        // What a stream that encrypts holds back must have gone as well.
        stream.flush()?;
        self.text.clear();
        (self.page, self.id, self.sent) = (None, None, 0);
        Ok(())
    }
}

fn head(reply: &Reply, length: Option<usize>, keep: bool) -> Vec<u8> {
    // A clock before 1970 has no date in HTTP.
    let now = httpdate::HttpDate::from(SystemTime::now().max(UNIX_EPOCH));
    let mut head = format!("HTTP/1.1 {}\r\nDate: {now}\r\n", reply.code.phrase());
    // Writing to a string does not fail.
    for (name, value) in &reply.headers {
        let _ = write!(head, "{name}: {value}\r\n");
    }
    if let Some(length) = length {
        let _ = write!(head, "Content-Length: {length}\r\n");
    }
    let _ = write!(head, "Connection: {}\r\n\r\n", if keep { "keep-alive" } else { "close" });
    head.into_bytes()
}
