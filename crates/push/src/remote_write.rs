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
/// until the receiver has acknowledged them. If a request is dropped unanswered, they are sent
/// again with the next snapshot. If it is refused, exemplars are not, and the rest at most once.
#[derive(Debug)]
pub(super) struct RemoteWrite {
    encoder: RemoteWriteEncoder,
    /// Whether to send a staleness marker for every series when the pusher stops.
    end_series: bool,
    /// Whether native histograms are on trial: the user has not asked for them, and the receiver
    /// has not yet reported that it wrote any.
    needs_confirmation: bool,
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
    /// Creates the protocol. `classic` is the form of histograms, if the user has chosen one.
    pub(super) fn new(
        version: RemoteWriteVersion,
        classic: Option<bool>,
        end_series: bool,
    ) -> RemoteWrite {
        let mut encoder = RemoteWriteEncoder::new(version);
        if let Some(classic) = classic {
            encoder = encoder.classic_histograms(classic);
        }
        let needs_confirmation = classic.is_none();
        RemoteWrite { encoder, end_series, needs_confirmation, pending: VecDeque::new() }
    }

    /// Switches to classic histograms, and converts `payload` if it has native ones.
    fn convert_to_classic(&mut self, payload: &Payload) -> Option<Payload> {
        let body = fall_back_to_classic(&mut self.encoder, &payload.body, version_of(payload))?;
        Some(new_payload(RemoteWriteVersion::V1, body))
    }

    /// Switches to 1.0, and converts `payload`.
    fn convert_to_v1(&mut self, payload: &Payload) -> Option<Payload> {
        self.encoder.set_version(RemoteWriteVersion::V1);
        // A 1.0 receiver cannot confirm native histograms.
        if self.needs_confirmation
            && let Some(classic) = self.convert_to_classic(payload)
        {
            return Some(classic);
        }
        downgrade::convert_body(&payload.body).map(|body| new_payload(RemoteWriteVersion::V1, body))
    }

    /// Returns whether the receiver has taken `payload` without any of its native histograms, which
    /// were on trial. Ends the trial if it has written some.
    fn has_failed_trial(&mut self, payload: &Payload, answer: &Answer<'_>) -> bool {
        if !self.needs_confirmation || version_of(payload) == RemoteWriteVersion::V1 {
            return false;
        }
        let [samples, histograms] = written_points(answer);
        self.needs_confirmation = histograms == 0;
        self.needs_confirmation
            && (answer.is_success() || (answer.status == 400 && samples > 0))
            && downgrade::count_points(&payload.body).is_some_and(|[_, sent]| sent > 0)
    }

    /// Stops waiting for the requests of `generation`, and returns what they sent only once.
    fn take_sent_once(&mut self, generation: u64) -> Option<SentOnce> {
        let index = self.pending_index(generation)?;
        self.pending.remove(index).map(|pending| pending.sent_once)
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

/// Returns the number of samples, and of native histograms, that a 2.0 `answer` reports as written.
fn written_points(answer: &Answer<'_>) -> [u64; 2] {
    let [samples_header, histograms_header, _] = RemoteWriteVersion::COUNTED;
    let count = |name| answer.header(name)?.parse::<u64>().ok();
    [samples_header, histograms_header].map(|name| count(name).unwrap_or(0))
}

/// Returns the number of rejected samples and histograms if `answer` reports a partial write.
///
/// Only version 2.0 reports partial writes. The response then has status 400, and its headers give
/// the number of points that were written. The payload's remaining points were rejected.
fn rejected_points(payload: &Payload, answer: &Answer<'_>) -> Option<u64> {
    let written = written_points(answer).into_iter().fold(0, u64::saturating_add);
    if answer.status != 400 || written == 0 || version_of(payload) == RemoteWriteVersion::V1 {
        return None;
    }
    let [samples, histograms] = downgrade::count_points(&payload.body)?;
    (samples + histograms).checked_sub(written)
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
        if has_counts && self.has_failed_trial(payload, answer) {
            return self.convert_to_classic(payload).map_or(Verdict::Refused, Verdict::Instead);
        }
        match version_of(payload).answer(answer.status, has_counts) {
            RemoteWriteAnswer::Written => {
                if let Some(part) = part {
                    self.acknowledged(part, answer.body);
                }
                Verdict::Taken
            }
            RemoteWriteAnswer::FallBack => {
                self.convert_to_v1(payload).map_or(Verdict::Refused, Verdict::Instead)
            }
            RemoteWriteAnswer::Refused | RemoteWriteAnswer::TryAgain => {
                let Some(rejected) = rejected_points(payload, answer) else {
                    return Verdict::Refused;
                };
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
        self.convert_to_classic(payload).map(Verdict::Instead)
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
        if let Some(sent_once) = self.take_sent_once(part.generation) {
            sent_once.send_again(&mut self.encoder);
        }
    }

    fn rejected(&mut self, part: Part, resends_markers: bool) {
        if let Some(sent_once) = self.take_sent_once(part.generation)
            && resends_markers
        {
            sent_once.send_again(&mut self.encoder);
        }
    }
}
