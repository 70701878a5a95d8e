//! The OTLP protocol: encodes snapshots as requests, and parses partial-success responses.

pub(crate) mod environment;
mod explicit;

use super::gzip;
use super::protocol::{Answer, Part, Payload, Protocol, Verdict};
use crate::limits::MAX_OTLP_REQUEST_BYTES;
use explicit::Bounds;
use serde_json::Value as Json;
use std::sync::Arc;
use tachometer_engine::Snapshot;
use tachometer_export::fields::Fields;
use tachometer_export::{OtlpEncoder, OtlpRequests};

/// The OTLP push protocol, which encodes each snapshot as an `ExportMetricsServiceRequest`.
///
/// See [`Target::otlp`](super::Target::otlp) for how deltas and rejected points are handled.
///
/// A protocol that wraps this one should tell it whether each payload was delivered or lost. The
/// data points that mark series as ended can then be resent if they were lost.
///
/// ```
/// use tachometer::push::OtlpProtocol;
/// use tachometer::{OtlpEncoder, Target};
/// let encoder = OtlpEncoder::json().resource("service.name", "orders")?;
/// let protocol = OtlpProtocol::new(encoder);
/// # let target =
/// Target::http_with("http://127.0.0.1:4318/v1/metrics", protocol);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct OtlpProtocol {
    requests: OtlpRequests,
    /// The bucket bounds with which histograms are converted to explicit buckets.
    bounds: Bounds,
    /// Whether histograms are sent with explicit buckets.
    uses_explicit_buckets: bool,
}

impl OtlpProtocol {
    /// Creates a protocol that uses `encoder`. The encoder must not have been used for another
    /// receiver.
    pub fn new(encoder: OtlpEncoder) -> OtlpProtocol {
        OtlpProtocol {
            requests: OtlpRequests::new(encoder),
            bounds: Bounds::default(),
            uses_explicit_buckets: false,
        }
    }

    /// Converts the histograms of all later requests to explicit buckets.
    pub(super) fn use_explicit_buckets(&mut self) {
        if !std::mem::replace(&mut self.uses_explicit_buckets, true) {
            self.requests.keep_all_buckets();
        }
    }

    /// Handles an error response. If the receiver does not accept exponential histograms, converts
    /// `payload` to explicit buckets. Otherwise the payload is refused.
    fn fall_back(&mut self, payload: &Payload, answer: &Answer<'_>) -> Verdict {
        if !answer.rejects_native_histograms() {
            return Verdict::Refused;
        }
        self.use_explicit_buckets();
        let is_json = is_json(payload);
        let content_type = if is_json { OtlpEncoder::JSON } else { OtlpEncoder::PROTOBUF };
        // The payload may have been encoded with buckets that are coarser than the recorded ones.
        let has_full_resolution = false;
        let body = gzip::decompress(payload)
            .and_then(|body| self.bounds.convert(&body, is_json, has_full_resolution));
        body.map_or(Verdict::Refused, |body| Verdict::Instead(Payload::new(body, content_type)))
    }
}

impl Protocol for OtlpProtocol {
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        // The size limit applies before the conversion to explicit buckets, which can make a
        // request several times as large. Lower the limit to allow for that growth.
        let max_growth = if self.uses_explicit_buckets { 16 } else { 1 };
        let limit = MAX_OTLP_REQUEST_BYTES / max_growth;
        // A snapshot without metrics produces no request.
        let bodies = self.requests.encode(snapshot, limit);
        self.bounds.update(snapshot);
        let content_type = self.requests.content_type();
        for mut body in bodies {
            let is_json = content_type == OtlpEncoder::JSON;
            if self.uses_explicit_buckets {
                let has_full_resolution = true;
                body = self.bounds.convert(&body, is_json, has_full_resolution).unwrap_or(body);
            }
            payloads.push(Payload::new(body, content_type));
        }
    }

    fn waits(&self) -> bool {
        self.requests.is_delta()
    }

    fn acknowledged(&mut self, part: Part, _body: &[u8]) {
        let is_delivered = true;
        self.requests.report_outcome(part.generation, part.index, is_delivered);
    }

    /// Retries only 429, 502, 503 and 504, as the specification requires
    /// (<https://opentelemetry.io/docs/specs/otlp/#failures-1>). The pusher still repeats a delta
    /// that gets 500 twice in a row, because every later one would include it.
    fn unavailable(
        &mut self,
        _part: Option<Part>,
        payload: &Payload,
        answer: &Answer<'_>,
    ) -> Option<Verdict> {
        let is_retryable = matches!(answer.status, 429 | 502..=504);
        if is_retryable { None } else { Some(self.fall_back(payload, answer)) }
    }

    fn answered(&mut self, part: Option<Part>, payload: &Payload, answer: &Answer<'_>) -> Verdict {
        if !answer.is_success() {
            return self.fall_back(payload, answer);
        }
        if let Some(part) = part {
            self.acknowledged(part, answer.body);
        }
        match partial_success(is_json(payload), answer.body) {
            Some((rejected, message)) if rejected > 0 || !message.is_empty() => {
                Verdict::Partly { rejected, message }
            }
            _ => Verdict::Taken,
        }
    }

    fn lost(&mut self, part: Part) {
        let is_delivered = false;
        self.requests.report_outcome(part.generation, part.index, is_delivered);
    }

    fn rejected(&mut self, part: Part, resends_markers: bool) {
        // The request is cumulative, so counting it as delivered only ends the wait of its markers.
        self.requests.report_outcome(part.generation, part.index, !resends_markers);
    }

    fn has_lost_markers(&self) -> bool {
        self.requests.has_lost_markers()
    }
}

fn is_json(payload: &Payload) -> bool {
    payload.headers.iter().any(|(_, value)| value == OtlpEncoder::JSON)
}

/// Parses the number of rejected points and the message from a protobuf response. Returns `None` if
/// they are absent. An invalid body is not an error, because the status has already confirmed
/// delivery.
fn parse_protobuf(body: &[u8]) -> Option<(u64, String)> {
    let mut result = None;
    // Field 1 is `partial_success`, whose fields are 1 `rejected_data_points` and 2
    // `error_message`. If a field occurs more than once, protobuf keeps the last value of a scalar
    // and merges messages.
    for partial in Fields::new(body).filter_map(|field| field.bytes(1)) {
        let (rejected, message) = result.get_or_insert((0, String::new()));
        for field in Fields::new(partial) {
            if let Some(count) = field.uint(1) {
                *rejected = (count as i64).max(0) as u64;
            } else if let Some(text) = field.bytes(2) {
                *message = String::from_utf8_lossy(text).into_owned();
            }
        }
    }
    result
}

/// Like [`parse_protobuf`], but for a JSON response.
fn parse_json(body: &[u8]) -> Option<(u64, String)> {
    let response: Json = serde_json::from_slice(body).ok()?;
    // `null` is equivalent to a missing field.
    let partial = response.get("partialSuccess").filter(|partial| !partial.is_null())?;
    // Protobuf's JSON mapping writes 64-bit integers as strings, but parsers must also accept
    // numbers.
    let rejected: i64 = match partial.get("rejectedDataPoints") {
        Some(Json::String(number)) => number.parse().unwrap_or(0),
        Some(number) => number.as_i64().unwrap_or(0),
        None => 0,
    };
    let message = partial.get("errorMessage").and_then(Json::as_str).unwrap_or_default();
    Some((rejected.max(0) as u64, message.to_owned()))
}

/// Parses a response body as JSON or protobuf. Returns the number of points that the receiver
/// rejected from an accepted request, and the receiver's message.
pub fn partial_success(is_json: bool, body: &[u8]) -> Option<(u64, String)> {
    if is_json { parse_json(body) } else { parse_protobuf(body) }
}
