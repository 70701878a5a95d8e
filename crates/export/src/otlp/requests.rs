//! Splits a snapshot into requests of a limited size, and tracks which of them were delivered.

use super::plan::Format as _;
use super::{Encoding, Json, OtlpEncoder, Protobuf};
use crate::Encoder as _;
use tachometer_engine::Snapshot;

/// Encodes the OTLP requests for one receiver, which may accept some and reject others.
#[derive(Debug)]
pub struct OtlpRequests {
    encoder: OtlpEncoder,
    /// For each request of the last snapshot: where its metrics end in `RequestPlan::metrics`, and
    /// whether it was delivered.
    requests: Vec<(usize, bool)>,
    /// The number of those requests whose outcome has not been [reported](Self::settle) yet.
    unsettled: usize,
}

impl OtlpRequests {
    /// Wraps an encoder that has not been used for another receiver.
    pub fn new(encoder: OtlpEncoder) -> OtlpRequests {
        OtlpRequests { encoder, requests: Vec::new(), unsettled: 0 }
    }

    /// Returns the `Content-Type` of the requests.
    pub fn content_type(&self) -> &str {
        self.encoder.content_type()
    }

    /// Returns `true` if requests contain deltas. In that case, the outcome of every request must
    /// be [reported](Self::settle) before the next snapshot is encoded.
    pub fn is_delta(&self) -> bool {
        self.encoder.is_delta()
    }

    /// Raises the limit on buckets, for requests that are converted to explicit buckets afterwards.
    pub fn keep_all_buckets(&mut self) {
        self.encoder.settings.max_buckets = 1 << 16;
        // No layout has ID 0, so the next snapshot rebuilds the plan. It cannot be rebuilt now,
        // because requests whose outcome is not yet reported still refer to it.
        self.encoder.layout_id = 0;
    }

    /// Returns the request bodies for `snapshot`. Each has at most `max_bytes` bytes, unless a
    /// single metric is larger.
    pub fn encode(&mut self, snapshot: &Snapshot, max_bytes: usize) -> Vec<Vec<u8>> {
        let encoded = self.encoder.to_vec(snapshot);
        let (open, close) = match self.encoder.encoding {
            Encoding::Protobuf(_) => (Protobuf::OPEN, Protobuf::CLOSE),
            Encoding::Json(_) => (Json::OPEN, Json::CLOSE),
        };
        let part_ends = &self.encoder.part_ends;
        let (mut bodies, mut from) = (Vec::new(), open.len());
        self.requests.clear();
        for (at, &(end, metrics_end)) in part_ends.iter().enumerate() {
            // The size of this request if the next part were added to it.
            let extended_len =
                part_ends.get(at + 1).map(|next| next.0 - from + open.len() + close.len());
            if from < end && extended_len.is_none_or(|len| len > max_bytes) {
                let parts = &encoded[from..end];
                // In JSON, remove the comma that separated these parts from the previous ones.
                bodies.push([open, parts.strip_prefix(b",").unwrap_or(parts), close].concat());
                self.requests.push((metrics_end, false));
                from = end;
            }
        }
        self.unsettled = bodies.len();
        bodies
    }

    /// Reports whether the request at `index` was delivered or lost. With delta temporality, the
    /// next requests include the lost data. With cumulative temporality, they repeat only the
    /// markers for ended series.
    pub fn settle(&mut self, index: usize, delivered: bool) {
        if !self.is_delta() {
            return if delivered { self.encoder.commit() } else { self.encoder.rollback() };
        }
        if let Some(request) = self.requests.get_mut(index) {
            request.1 = delivered;
        }
        self.unsettled = self.unsettled.saturating_sub(1);
        if self.unsettled == 0 {
            self.commit_delivered();
        }
    }

    /// Commits the series of the delivered requests, and rolls back those of the lost ones.
    fn commit_delivered(&mut self) {
        let OtlpEncoder { plan, cursor, .. } = &mut self.encoder;
        if !self.requests.iter().any(|&(_, delivered)| delivered) {
            return cursor.rollback();
        }
        let mut from = 0;
        for &(to, delivered) in &self.requests {
            for metric in plan.metrics[from..to].iter().filter(|_| !delivered) {
                let points = &plan.points[metric.points.clone()];
                for point in points {
                    cursor.rollback_series(metric.kind, point.value);
                }
            }
            from = to;
        }
        cursor.commit();
    }
}
