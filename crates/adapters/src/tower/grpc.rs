//! Reads the status of a gRPC call.

use http::HeaderMap;
use http::header::CONTENT_TYPE;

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
    pub(super) const UNIMPLEMENTED: Code = Code(12);

    /// Parses the `grpc-status` field of headers or trailers. Returns `None` if the field is
    /// missing, and `UNKNOWN` if its value is not a known code.
    pub(super) fn from_headers(headers: &HeaderMap) -> Option<Code> {
        let number = headers.get("grpc-status")?.to_str().ok().and_then(|text| text.parse().ok());
        Some(number.filter(|number| *number < CODES.len()).map_or(Code::UNKNOWN, Code))
    }

    pub(super) fn name(self) -> &'static str {
        CODES[self.0].0
    }

    pub(super) fn http_status(self) -> &'static str {
        CODES[self.0].1
    }
}

/// Whether the content type is gRPC. gRPC-Web does not count, because its trailers are inside the
/// body.
pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let suffix = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.as_bytes().strip_prefix(b"application/grpc"));
    matches!(suffix, Some([] | [b'+' | b';', ..]))
}
