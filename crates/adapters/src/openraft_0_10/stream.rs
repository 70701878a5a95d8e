//! Pairs the requests of an append-entries stream with its responses.
//!
//! Responses arrive in order, but a transport may merge or split requests. A response therefore
//! completes the oldest pending request, and any later requests up to the last acknowledged entry.

use crate::openraft_common::{Connection, Request, UNTIMED};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{Rpc, RpcError};
use tachometer_engine::Sampler;
use tachometer_support::sync::Mutex;

/// The state that the streams of one connection share.
pub(super) struct RpcRecorder<Id, K> {
    pub connection: Connection<Id, K>,
    /// Chooses the requests to time.
    pub sampler: Mutex<Sampler>,
}

/// The pending requests of one stream. The transport may read requests and responses on different
/// tasks.
pub(super) struct AppendStream<Id, K> {
    recorder: Arc<RpcRecorder<Id, K>>,
    timeout: Duration,
    pending: Mutex<PendingRequests>,
}

#[derive(Default)]
struct PendingRequests {
    /// The attempt to open the stream. It counts as a failed request if the stream fails before the
    /// transport has read any request.
    opening: Option<Request>,
    /// The requests that are not fully acknowledged, each with the index of its last entry. The
    /// `Request` is counted and replaced by `None` when its first response arrives.
    requests: VecDeque<(Option<u64>, Option<Request>)>,
}

impl<Id, K> AppendStream<Id, K> {
    pub fn new(recorder: Arc<RpcRecorder<Id, K>>, timeout: Duration) -> Self {
        let opening = Some(Request::start(Rpc::AppendEntries, timeout, UNTIMED));
        let pending = Mutex::new(PendingRequests { opening, requests: VecDeque::new() });
        AppendStream { recorder, timeout, pending }
    }

    pub fn connection(&self) -> &Connection<Id, K> {
        &self.recorder.connection
    }

    /// Called when the transport has opened the stream.
    pub fn on_opened(&self) {
        self.pending.lock().opening = None;
    }

    /// Called when the transport reads a request that ends at `last_index` and has `bytes` of
    /// entries.
    pub fn on_sent(&self, last_index: Option<u64>, bytes: u64) {
        let weight = self.recorder.sampler.lock().draw();
        let request = Request::start(Rpc::AppendEntries, self.timeout, weight);
        self.connection().count_append_sent(bytes);
        self.connection().peer().response_timer.on_request_sent(request.started);
        let mut pending = self.pending.lock();
        pending.opening = None;
        pending.requests.push_back((last_index, Some(request)));
    }

    /// Called for each successful response, with the index of the last entry that it acknowledges.
    pub fn on_acknowledged(&self, index: Option<u64>) {
        self.connection().peer().link.on_acknowledged(index.unwrap_or(0));
        let mut pending = self.pending.lock();
        while let Some((last_index, request)) = pending.requests.front_mut() {
            let last_index = *last_index;
            if let Some(request) = request.take() {
                self.connection().finish(request, Ok(()));
            }
            if last_index <= index {
                pending.requests.pop_front();
            }
            if last_index >= index {
                break;
            }
        }
        // `finish` has reset the response timer. Resume it if later requests have no response yet.
        if let Some(request) = pending.requests.iter().find_map(|(_, request)| request.as_ref()) {
            self.connection().peer().response_timer.on_request_sent(request.started);
        }
    }

    /// Called when a rejection (`Ok`) or a transport error (`Err`) ends the stream. The result is
    /// recorded for the oldest pending request only. A rejection counts as a successful RPC.
    pub fn on_ended(&self, result: Result<(), RpcError>) {
        let oldest =
            self.pending.lock().requests.iter_mut().find_map(|(_, request)| request.take());
        if let Some(request) = oldest {
            self.connection().finish(request, result);
        } else if result.is_err() {
            // A transport error counts as one failed RPC even if no request is pending.
            let request = Request::start(Rpc::AppendEntries, self.timeout, UNTIMED);
            self.connection().finish(request, result);
        }
        *self.pending.lock() = PendingRequests::default();
    }
}

impl<Id, K> Drop for AppendStream<Id, K> {
    fn drop(&mut self) {
        let PendingRequests { opening, requests } = std::mem::take(&mut *self.pending.lock());
        for request in requests.into_iter().filter_map(|(_, request)| request).chain(opening) {
            self.connection().abandon(request);
            self.connection().peer().response_timer.close_request();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openraft_common::ProbeState;
    use std::num::NonZeroU32;
    use tachometer_engine::{ManualClock, Registry};

    fn recorder(registry: &Registry) -> Arc<RpcRecorder<u64, ()>> {
        let state = Arc::new(ProbeState::register(registry, 1, (), false).unwrap());
        let sampler = Mutex::new(Sampler::one_in(NonZeroU32::MIN));
        Arc::new(RpcRecorder { connection: Connection::new(&state, &2), sampler })
    }

    /// Returns the number of requests that succeeded and that failed.
    fn results(recorder: &RpcRecorder<u64, ()>) -> [u64; 2] {
        let counters = recorder.connection.peer().metrics.requests(Rpc::AppendEntries);
        [counters.ok.value(), counters.error.value()]
    }

    #[test]
    fn each_request_counts_once_when_the_transport_merges_or_splits_them() {
        let registry = Registry::new();
        let recorder = recorder(&registry);
        let stream = AppendStream::new(recorder.clone(), Duration::MAX);
        for last_index in [10, 20, 20, 30, 40, 50] {
            stream.on_sent(Some(last_index), 1);
        }
        // The first request is split, the third has no entries, and the fourth and fifth are
        // merged.
        for (index, succeeded) in [(5, 1), (10, 1), (20, 2), (20, 3), (40, 5)] {
            stream.on_acknowledged(Some(index));
            assert_eq!(results(&recorder), [succeeded, 0], "after {index}");
        }
        stream.on_ended(Err(RpcError::Network));
        drop(stream);
        assert_eq!(results(&recorder), [5, 1]);
    }

    #[test]
    fn a_stream_that_cannot_be_opened_is_one_failure() {
        let registry = Registry::new();
        let recorder = recorder(&registry);
        AppendStream::new(recorder.clone(), Duration::ZERO).on_ended(Err(RpcError::Network));
        assert_eq!(results(&recorder), [0, 1]);
        drop(AppendStream::new(recorder.clone(), Duration::ZERO));
        assert_eq!(
            results(&recorder),
            [0, 2],
            "a stream that is dropped at its deadline has timed out"
        );
        AppendStream::new(recorder.clone(), Duration::ZERO).on_opened();
        assert_eq!(results(&recorder), [0, 2]);
    }

    #[test]
    fn the_waiting_time_grows_while_a_request_hangs_without_a_timeout() {
        test_support::run_isolated(|| {
            let clock = ManualClock::at(Duration::ZERO);
            clock.drive_timers(|| {
                let registry = Registry::new();
                let recorder = recorder(&registry);
                let stream = AppendStream::new(recorder.clone(), Duration::from_millis(50));
                let seconds_waited_after = |seconds| {
                    clock.advance(Duration::from_secs(seconds));
                    recorder.connection.peer().response_timer.duration().as_secs()
                };
                // Without an open request, at most one second of waiting is counted.
                assert_eq!(seconds_waited_after(100), 1, "an idle group does not wait");
                stream.on_sent(Some(1), 0);
                assert_eq!(seconds_waited_after(20), 20);
                stream.on_ended(Err(RpcError::Network));
                assert_eq!(seconds_waited_after(0), 20);
                stream.on_sent(Some(1), 0);
                stream.on_acknowledged(Some(1));
                assert_eq!(seconds_waited_after(100), 1);
                stream.on_sent(Some(2), 0);
                stream.on_sent(Some(3), 0);
                stream.on_acknowledged(Some(2));
                assert_eq!(seconds_waited_after(20), 20, "a pipelined request is pending");
            });
        });
    }
}
