//! Reads the deadline and the status of a gRPC call.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use http::header::HeaderName;

pub(super) static STATUS: HeaderName = HeaderName::from_static("grpc-status");
static TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// The first byte of the frame in which gRPC-Web sends its trailers.
const TRAILERS_FLAG: u8 = 0x80;
/// How that frame begins in Base64.
const TRAILERS_IN_TEXT: &[u8] = b"gA";

/// The name of each gRPC status code and the equivalent HTTP status, as defined by
/// `google.rpc.Code`. The array is indexed by the numeric code.
const CODES: [(&str, &str); 17] = [
    ("OK", "200"),
    ("CANCELLED", "499"),
    ("UNKNOWN", "500"),
    ("INVALID_ARGUMENT", "400"),
    ("DEADLINE_EXCEEDED", "504"),
    ("NOT_FOUND", "404"),
    ("ALREADY_EXISTS", "409"),
    ("PERMISSION_DENIED", "403"),
    ("RESOURCE_EXHAUSTED", "429"),
    ("FAILED_PRECONDITION", "400"),
    ("ABORTED", "409"),
    ("OUT_OF_RANGE", "400"),
    ("UNIMPLEMENTED", "501"),
    ("INTERNAL", "500"),
    ("UNAVAILABLE", "503"),
    ("DATA_LOSS", "500"),
    ("UNAUTHENTICATED", "401"),
];

/// A gRPC status code, which is a valid index into [`CODES`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Code(usize);

impl Code {
    pub(super) const UNKNOWN: Code = Code(2);
    pub(super) const DEADLINE_EXCEEDED: Code = Code(4);
    pub(super) const UNIMPLEMENTED: Code = Code(12);

    /// Parses the `grpc-status` field of headers or trailers. Returns `None` if the field is
    /// missing, and `UNKNOWN` if its value is not a known code.
    #[inline]
    pub(super) fn from_headers(headers: &HeaderMap) -> Option<Code> {
        Some(Code::parse(headers.get(&STATUS)?.as_bytes()))
    }

    pub(super) fn parse(value: &[u8]) -> Code {
        let number = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
        number.filter(|number| *number < CODES.len()).map_or(Code::UNKNOWN, Code)
    }

    #[cfg(feature = "tonic")]
    pub(super) fn of_status(status: &tonic::Status) -> Code {
        let number = status.code() as usize;
        if number < CODES.len() { Code(number) } else { Code::UNKNOWN }
    }

    pub(super) fn name(self) -> &'static str {
        CODES[self.0].0
    }

    pub(super) fn http_status(self) -> &'static str {
        CODES[self.0].1
    }
}

/// What the content type of a request or a response says.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Protocol {
    Http,
    Grpc,
    /// gRPC-Web, whose trailers are inside the body.
    Web,
    /// gRPC-Web in Base64.
    WebText,
}

impl Protocol {
    #[inline]
    pub(super) fn of(content_type: &[u8]) -> Protocol {
        let Some(rest) = content_type.strip_prefix(b"application/grpc") else {
            return Protocol::Http;
        };
        match rest.split(|byte| matches!(byte, b'+' | b';')).next() {
            Some(b"") => Protocol::Grpc,
            Some(b"-web") => Protocol::Web,
            Some(b"-web-text") => Protocol::WebText,
            _ => Protocol::Http,
        }
    }

    /// Returns the status if this `chunk` of a body is the trailers of gRPC-Web. tonic-web sends them in a
    /// chunk of their own.
    #[inline]
    pub(super) fn code_in_body(self, chunk: &[u8]) -> Option<Code> {
        match self {
            Protocol::Web => code_in_frame(chunk),
            Protocol::WebText if chunk.starts_with(TRAILERS_IN_TEXT) => {
                code_in_frame(&STANDARD.decode(chunk).ok()?)
            }
            _ => None,
        }
    }
}

fn code_in_frame(frame: &[u8]) -> Option<Code> {
    let (length, lines) = frame.strip_prefix(&[TRAILERS_FLAG])?.split_first_chunk()?;
    if u32::from_be_bytes(*length) as usize != lines.len() {
        return None;
    }
    let mut lines = lines.split(|byte| *byte == b'\n');
    Some(Code::parse(lines.find_map(|line| line.strip_prefix(b"grpc-status:"))?.trim_ascii()))
}

/// Returns the `grpc-timeout` of a call, such as `500m`, unless it is missing or invalid.
pub(super) fn timeout_ns(headers: &HeaderMap) -> Option<u64> {
    let (unit, digits) = headers.get(&TIMEOUT)?.as_bytes().split_last()?;
    let unit_ns: u64 = match unit {
        b'H' => 3_600_000_000_000,
        b'M' => 60_000_000_000,
        b'S' => 1_000_000_000,
        b'm' => 1_000_000,
        b'u' => 1_000,
        b'n' => 1,
        _ => return None,
    };
    unit_ns.checked_mul(str::from_utf8(digits).ok()?.parse().ok()?)
}
