//! Splits a snapshot into requests of a limited size, and tracks which of them were delivered.

use super::plan::Format as _;
use super::resend::MarkerTracker;
use super::writer::SplitPoint;
use super::{Encoding, Json, OtlpEncoder, Protobuf};
use crate::{Encoder as _, Sink};
use std::ops::Range;
use tachometer_engine::Snapshot;

/// Encodes the OTLP requests for one receiver, which may accept some and reject others.
#[derive(Debug)]
pub struct OtlpRequests {
    encoder: OtlpEncoder,
    markers: MarkerTracker,
    /// The requests of the last snapshot.
    requests: Vec<SentRequest>,
    /// The number of those requests whose outcome has not been [reported](Self::report_outcome)
    /// yet.
    unreported_count: usize,
}

#[derive(Debug)]
struct SentRequest {
    /// The range of `RequestPlan::metrics` that the request contains.
    metrics: Range<usize>,
    is_delivered: bool,
}

impl OtlpRequests {
    /// Wraps an encoder that has not been used for another receiver.
    #[inline]
    pub fn new(encoder: OtlpEncoder) -> OtlpRequests {
        OtlpRequests {
            encoder,
            markers: MarkerTracker::new(),
            requests: Vec::new(),
            unreported_count: 0,
        }
    }

    /// Returns the `Content-Type` of the requests.
    #[inline]
    pub fn content_type(&self) -> &str {
        self.encoder.content_type()
    }

    /// Returns `true` if requests contain deltas. In that case, the outcome of every request must
    /// be [reported](Self::report_outcome) before the next snapshot is encoded.
    #[inline]
    pub fn is_delta(&self) -> bool {
        self.encoder.is_delta()
    }

    /// Raises the bucket limit so that buckets are never merged. Use this if the requests'
    /// exponential buckets are converted to explicit buckets afterwards.
    #[inline]
    pub fn keep_all_buckets(&mut self) {
        // Even at the finest scale, all 64-bit values together span only about 2^14 buckets.
        self.encoder.settings.max_buckets = 1 << 16;
        // No layout has ID 0, so the next snapshot rebuilds the encoder's plan (its list of metrics
        // and points). The plan cannot be rebuilt now, because requests whose outcome is not yet
        // reported still refer to it.
        self.encoder.layout_id = 0;
    }

    /// Returns the request bodies for `snapshot`. Each has at most `max_bytes` bytes, unless a
    /// single metric is larger.
    #[inline]
    pub fn encode(&mut self, snapshot: &Snapshot, max_bytes: usize) -> Vec<Vec<u8>> {
        let markers = self.markers.take_due(snapshot, &self.encoder.settings);
        let mut encoded = Vec::new();
        self.encoder
            .encode_with_markers(snapshot, Some(&markers), &mut Sink::memory(&mut encoded))
            .expect("writing to memory cannot fail");
        let (open, close) = match self.encoder.encoding {
            Encoding::Protobuf(_) => (Protobuf::OPEN, Protobuf::CLOSE),
            Encoding::Json(_) => (Json::OPEN, Json::CLOSE),
        };
        // Each body gets as many consecutive `ResourceMetrics` messages as fit.
        let split_points = &self.encoder.scratch.split_points;
        let mut bodies = Vec::new();
        let mut start = SplitPoint { offset: open.len(), metric_count: 0 };
        self.requests.clear();
        for (index, &end) in split_points.iter().enumerate() {
            let fits = |next: &SplitPoint| {
                open.len() + next.offset - start.offset + close.len() <= max_bytes
            };
            if split_points.get(index + 1).is_some_and(fits) {
                continue;
            }
            let body = &encoded[start.offset..end.offset];
            // In JSON, remove the comma that separated these messages from the previous ones.
            bodies.push([open, body.strip_prefix(b",").unwrap_or(body), close].concat());
            let metrics = start.metric_count..end.metric_count;
            self.requests.push(SentRequest { metrics, is_delivered: false });
            start = end;
        }
        self.unreported_count = bodies.len();

        // End markers follow the plan's metrics, so only the last requests can contain them.
        let metric_count = self.encoder.plan.metrics.len();
        let first_request =
            self.requests.partition_point(|request| request.metrics.end < metric_count);
        self.markers.track(markers, snapshot.generation(), first_request);
        bodies
    }

    /// Reports whether the request at `index` of snapshot `generation` was delivered or lost.
    /// Requests must be delivered in order, but may be lost in any order.
    ///
    /// If a request is lost, the next requests repeat its end markers (the points that mark series
    /// as ended). With delta temporality, they also include its data.
    #[inline]
    pub fn report_outcome(&mut self, generation: u64, index: usize, is_delivered: bool) {
        self.markers.report_outcome(generation, index, is_delivered);
        if !self.is_delta() {
            return;
        }
        if let Some(request) = self.requests.get_mut(index) {
            request.is_delivered = is_delivered;
        }
        self.unreported_count = self.unreported_count.saturating_sub(1);
        if self.unreported_count == 0 {
            self.commit_delivered();
        }
    }

    /// Returns whether the next requests would repeat lost end markers.
    #[inline]
    pub fn has_lost_markers(&self) -> bool {
        self.markers.has_lost()
    }

    /// Commits the series of the delivered requests, and rolls back those of the lost ones.
    #[inline]
    fn commit_delivered(&mut self) {
        let OtlpEncoder { plan, cursor, .. } = &mut self.encoder;
        if !self.requests.iter().any(|request| request.is_delivered) {
            return cursor.rollback();
        }
        for lost_request in self.requests.iter().filter(|request| !request.is_delivered) {
            for metric in &plan.metrics[lost_request.metrics.clone()] {
                for point in &plan.points[metric.points.clone()] {
                    cursor.rollback_series(metric.kind, point.value_index);
                }
            }
        }
        cursor.commit();
    }
}
