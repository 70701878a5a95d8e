//! HTTP responses, before they are written to a connection.

use crate::metrics::Code;
use crate::scrape::{Charge, ScrapeStream};
use std::sync::Arc;
use tachometer_engine::resources::Reservation;

/// An HTTP response.
pub(crate) struct Reply {
    pub(crate) code: Code,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: Body,
    /// The memory that is reserved for the body in the budget for requests. The reservation is held
    /// until the body has been sent.
    pub(crate) reservation: Option<Arc<Reservation>>,
    /// The same for the whole body of a scrape.
    pub(crate) charge: Option<Arc<Charge>>,
    /// If this is the response to a scrape, the ID of the body. Responses that share a body have
    /// the same ID.
    pub(crate) scrape_id: Option<u64>,
}

pub(crate) enum Body {
    Bytes(Arc<Vec<u8>>),
    /// A body of `length` bytes that is generated while it is sent, so that it is never in memory
    /// as a whole.
    #[cfg(feature = "promql")]
    Streaming {
        length: usize,
        chunks: Chunks,
    },
    /// A scrape that is encoded while it is sent. Only a listener's connection asks for one.
    Scrape(Box<ScrapeStream>),
}

pub(crate) type Chunks = Box<dyn Iterator<Item = Vec<u8>> + Send>;

impl From<String> for Body {
    fn from(text: String) -> Body {
        Body::Bytes(Arc::new(text.into_bytes()))
    }
}

impl Body {
    /// Returns the length, or `None` if it is known only at the end.
    pub(crate) fn length(&self) -> Option<usize> {
        match self {
            Body::Bytes(bytes) => Some(bytes.len()),
            #[cfg(feature = "promql")]
            Body::Streaming { length, .. } => Some(*length),
            Body::Scrape(stream) => stream.length(),
        }
    }

    /// Returns the whole body, for callers that do not send it in chunks.
    pub(crate) fn into_bytes(self) -> Arc<Vec<u8>> {
        match self {
            Body::Bytes(bytes) => bytes,
            #[cfg(feature = "promql")]
            Body::Streaming { length, chunks } => {
                let mut bytes = Vec::with_capacity(length);
                for chunk in chunks {
                    bytes.extend_from_slice(&chunk);
                }
                Arc::new(bytes)
            }
            Body::Scrape(_) => unreachable!("the request did not allow a stream"),
        }
    }
}

impl Reply {
    /// Creates a response without headers.
    pub(crate) fn new(code: Code, body: impl Into<Body>) -> Reply {
        Reply {
            code,
            headers: Vec::new(),
            body: body.into(),
            reservation: None,
            charge: None,
            scrape_id: None,
        }
    }

    /// Creates a response with live data, which must not be cached.
    pub(crate) fn uncached(code: Code, content_type: &str, body: impl Into<Body>) -> Reply {
        Reply::new(code, body)
            .with_header("Content-Type", content_type)
            .with_header("Cache-Control", "no-store")
    }

    pub(crate) fn json(code: Code, body: impl Into<Body>) -> Reply {
        Reply::uncached(code, "application/json", body)
    }

    /// Creates an error response with a one-line plain text body.
    pub(crate) fn error(code: Code, reason: &str) -> Reply {
        Reply::uncached(code, "text/plain; charset=utf-8", format!("{}: {reason}\n", code.phrase()))
    }

    /// Creates a 503 response for a request that was rejected at a limit but can be retried.
    pub(crate) fn overloaded(reason: &str) -> Reply {
        Reply::error(Code::Unavailable, reason).with_header("Retry-After", "1")
    }

    /// Creates the response head for server-sent events.
    pub(crate) fn event_stream() -> Reply {
        // `X-Accel-Buffering` prevents proxies from buffering the events.
        Reply::uncached(Code::Ok, "text/event-stream", String::new())
            .with_header("X-Accel-Buffering", "no")
    }

    pub(crate) fn with_header(mut self, name: &'static str, value: impl Into<String>) -> Reply {
        self.headers.push((name, value.into()));
        self
    }
}

impl Code {
    pub(crate) fn number(self) -> u16 {
        // Every phrase starts with the three-digit status code.
        self.phrase()[..3].parse().unwrap_or(500)
    }

    /// Returns the status code and its reason phrase, as in a status line.
    pub(crate) fn phrase(self) -> &'static str {
        match self {
            Code::Ok => "200 OK",
            Code::NotModified => "304 Not Modified",
            Code::Unauthorized => "401 Unauthorized",
            Code::Forbidden => "403 Forbidden",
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
