//! The Prometheus remote write protocol: encodes snapshots as requests and interprets the
//! responses. If a request is dropped, resends the data that is normally sent only once, such as
//! staleness markers.

use super::protocol::{Answer, Part, Payload, Protocol, Verdict};
use std::collections::VecDeque;
use std::sync::Arc;
use tachometer_engine::Snapshot;
use tachometer_export::remote_write::{SentOnce, downgrade, fall_back_to_classic};
use tachometer_export::{RemoteWriteAnswer, RemoteWriteEncoder, RemoteWriteVersion};

/// Encodes each snapshot once, with its own timestamp. A retry sends the same bytes.
///
/// Staleness markers, exemplars and (in 1.0) metadata are normally sent only once, so they are kept
/// until the receiver has acknowledged them. If a request is dropped, they are sent again with the
/// next snapshot. A series that ends may therefore get two staleness markers, but always gets at
/// least one.
#[derive(Debug)]
pub(super) struct RemoteWrite {
    encoder: RemoteWriteEncoder,
    /// Whether to send a staleness marker for every series when the pusher stops.
    end_series: bool,
    /// The snapshots whose [`SentOnce`] data is not yet acknowledged, oldest first.
    pending: VecDeque<PendingSnapshot>,
}

/// A snapshot whose requests include data that is sent only once.
#[derive(Debug)]
struct PendingSnapshot {
    /// The snapshot's sequence number.
    generation: u64,
    /// The number of requests that were neither acknowledged nor dropped.
    queued_requests: usize,
    sent_once: SentOnce,
}

impl RemoteWrite {
    pub(super) fn new(encoder: RemoteWriteEncoder, end_series: bool) -> RemoteWrite {
        RemoteWrite { encoder, end_series, pending: VecDeque::new() }
    }

    /// Returns the index of `generation` in `pending`.
    fn pending_index(&self, generation: u64) -> Option<usize> {
        self.pending.iter().position(|pending| pending.generation == generation)
    }
}

fn new_payload(version: RemoteWriteVersion, body: Vec<u8>) -> Payload {
    let headers = version.headers().map(|(name, value)| (name.to_owned(), value.to_owned()));
    Payload { body, headers: headers.into(), query: String::new() }
}

/// Returns the version of a payload from its headers. It can differ from the encoder's version, for
/// example if an earlier process prepared the payload.
fn version_of(payload: &Payload) -> RemoteWriteVersion {
    let [content_type, ..] = RemoteWriteVersion::V2.headers();
    let is_v2 = payload.headers.iter().any(|(name, value)| (&**name, &**value) == content_type);
    if is_v2 { RemoteWriteVersion::V2 } else { RemoteWriteVersion::V1 }
}

/// Returns the number of rejected samples and histograms if `answer` reports a partial write.
///
/// Only version 2.0 reports partial writes. The response then has status 400, and its headers give
/// the number of points that were written. The payload's remaining points were rejected.
fn rejected_points(payload: &Payload, answer: &Answer<'_>) -> Option<u64> {
    let [samples_header, histograms_header, _] = RemoteWriteVersion::COUNTED;
    let count = |name| answer.header(name)?.parse::<u64>().ok();
    let counts = [samples_header, histograms_header].map(count);
    let written_points = counts.into_iter().flatten().fold(0, u64::saturating_add);
    if answer.status != 400 || written_points == 0 || version_of(payload) == RemoteWriteVersion::V1
    {
        return None;
    }
    downgrade::count_points(&payload.body)?.checked_sub(written_points)
}

impl Protocol for RemoteWrite {
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        let version = self.encoder.version();
        let first_payload = payloads.len();
        let bodies = self.encoder.encode(snapshot);
        payloads.extend(bodies.map(|body| new_payload(version, body.to_vec())));
        let sent_once = SentOnce::from_encoder(&self.encoder);
        let queued_requests = payloads.len() - first_payload;
        if !sent_once.is_empty() && queued_requests > 0 {
            let generation = snapshot.generation();
            self.pending.push_back(PendingSnapshot { generation, queued_requests, sent_once });
        }
    }

    fn acknowledged(&mut self, part: Part, _body: &[u8]) {
        if let Some(index) = self.pending_index(part.generation) {
            self.pending[index].queued_requests -= 1;
            if self.pending[index].queued_requests == 0 {
                self.pending.remove(index);
            }
        }
    }

    fn answered(&mut self, part: Option<Part>, payload: &Payload, answer: &Answer<'_>) -> Verdict {
        let has_counts =
            RemoteWriteVersion::COUNTED.iter().any(|name| answer.header(name).is_some());
        match version_of(payload).answer(answer.status, has_counts) {
            RemoteWriteAnswer::Written => {
                if let Some(part) = part {
                    self.acknowledged(part, answer.body);
                }
                Verdict::Taken
            }
            RemoteWriteAnswer::FallBack => {
                // The receiver does not support 2.0. Use 1.0 from now on, and convert this payload.
                self.encoder.set_version(RemoteWriteVersion::V1);
                let v1_body = downgrade::convert_body(&payload.body);
                let fallback = v1_body.map(|body| new_payload(RemoteWriteVersion::V1, body));
                fallback.map_or(Verdict::Refused, Verdict::Instead)
            }
            RemoteWriteAnswer::Refused | RemoteWriteAnswer::TryAgain => {
                let Some(rejected) = rejected_points(payload, answer) else {
                    return Verdict::Refused;
                };
                // The response does not show whether the staleness markers were written, so treat
                // them as lost and send them again.
                if let Some(part) = part {
                    self.lost(part);
                }
                let message = String::from_utf8_lossy(answer.body).into_owned();
                Verdict::Partly { rejected, message }
            }
        }
    }

    fn unavailable(
        &mut self,
        _part: Option<Part>,
        payload: &Payload,
        answer: &Answer<'_>,
    ) -> Option<Verdict> {
        if !answer.rejects_native_histograms() {
            return None;
        }
        let classic = fall_back_to_classic(&mut self.encoder, &payload.body, version_of(payload))?;
        Some(Verdict::Instead(new_payload(RemoteWriteVersion::V1, classic)))
    }

    fn finish(&mut self, last: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        if self.end_series {
            let version = self.encoder.version();
            let bodies = self.encoder.end(last.unix_time());
            payloads.extend(bodies.map(|body| new_payload(version, body.to_vec())));
        }
    }

    fn lost(&mut self, part: Part) {
        self.encoder.lost(part.generation);
        if let Some(index) = self.pending_index(part.generation)
            && let Some(pending) = self.pending.remove(index)
        {
            pending.sent_once.send_again(&mut self.encoder);
        }
    }
}
