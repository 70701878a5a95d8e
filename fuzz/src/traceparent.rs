//! Fuzzes the `traceparent` header parser against a naive implementation of the W3C grammar
//! (<https://www.w3.org/TR/trace-context/#traceparent-header>). A valid header must also survive a
//! round trip.

use arbitrary::Arbitrary;
use http::{HeaderMap, HeaderValue};
use tachometer::facade::TraceContext;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub enum Plan {
    /// An arbitrary header value.
    Bytes(Vec<u8>),
    /// A header that is built from its fields and then changed. `tail` is appended after a dash,
    /// which only versions after 0 allow.
    Fields { version: u8, trace: u128, span: u64, flags: u8, tail: Option<String>, change: Change },
}

/// A change to a well-formed header.
#[derive(Arbitrary, Debug)]
pub enum Change {
    None,
    /// Overwrites one byte: its offset and new value.
    Byte(u8, u8),
    Uppercase,
    /// Truncates the header to this length.
    Truncate(u8),
}

/// Runs one input.
pub fn run(plan: &Plan) {
    let header = match plan {
        Plan::Bytes(bytes) => bytes.clone(),
        Plan::Fields { version, trace, span, flags, tail, change } => {
            let mut text = format!("{version:02x}-{trace:032x}-{span:016x}-{flags:02x}");
            if let Some(tail) = tail {
                text.push('-');
                text.push_str(tail);
            }
            let mut header = text.into_bytes();
            match *change {
                Change::None => {
                    // The specification forbids IDs of zero, and version 255.
                    let is_valid = *trace != 0
                        && *span != 0
                        && match version {
                            0 => tail.is_none(),
                            255 => false,
                            _ => true,
                        };
                    let expected = is_valid.then(|| TraceContext {
                        trace_id: trace.to_be_bytes(),
                        span_id: span.to_be_bytes(),
                        sampled: flags % 2 == 1,
                    });
                    assert_eq!(TraceContext::from_traceparent(&header), expected);
                }
                Change::Byte(offset, byte) => {
                    let offset = usize::from(offset) % header.len();
                    header[offset] = byte;
                }
                Change::Uppercase => header.make_ascii_uppercase(),
                Change::Truncate(length) => header.truncate(usize::from(length)),
            }
            header
        }
    };
    let parsed = TraceContext::from_traceparent(&header);
    assert_eq!(parsed, parse_naively(&header));
    // The HTTP layer must give the same result.
    if let Ok(value) = HeaderValue::from_bytes(&header) {
        let mut headers = HeaderMap::new();
        headers.append("traceparent", value.clone());
        let parse_headers = |headers: &HeaderMap| {
            tachometer::facade::tower::traceparent(headers, &http::Extensions::new())
        };
        assert_eq!(parse_headers(&headers), parsed);
        headers.append("traceparent", value);
        assert_eq!(parse_headers(&headers), None, "duplicate headers are ignored");
    }
}

/// Parses the header field by field.
fn parse_naively(header: &[u8]) -> Option<TraceContext> {
    let mut fields = header.splitn(5, |&byte| byte == b'-');
    let mut field = |length: usize| {
        let field = std::str::from_utf8(fields.next()?).ok()?;
        let is_hex = field.chars().all(|c| "0123456789abcdef".contains(c));
        (field.len() == length && is_hex).then(|| field.to_owned())
    };
    let (version, trace, span, flags) = (field(2)?, field(32)?, field(16)?, field(2)?);
    let has_more_fields = fields.next().is_some();
    if version == "ff" || (version == "00" && has_more_fields) {
        return None;
    }
    let trace = u128::from_str_radix(&trace, 16).ok().filter(|&trace| trace != 0)?;
    let span = u64::from_str_radix(&span, 16).ok().filter(|&span| span != 0)?;
    let sampled = u8::from_str_radix(&flags, 16).ok()? & 1 == 1;
    Some(TraceContext { trace_id: trace.to_be_bytes(), span_id: span.to_be_bytes(), sampled })
}
