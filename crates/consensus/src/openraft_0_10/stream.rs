//! Pairs the requests of an append-entries stream with its responses.
//!
//! Responses arrive in order, but a transport may merge or split requests. A response therefore
//! completes the oldest pending request, and any later requests up to the last acknowledged entry.
//!
//! The transport may read requests and responses on different tasks, which share a ring of the
//! pending requests. While the ring is full, further requests are counted but not timed.
//!
//! The two halves of a stream, `Requests` and `Responses`, share only a [`Ring`] and [`Published`]
//! words, each with one writer. A request's record is written before `sent` counts it, so a reader
//! that loads `sent` first finds the record, if the request has one. A record is not reused before
//! `next_record` has passed it. The counts of responses are private to `Responses`.

use crate::openraft_common::{Connection, Request};
use crate::time::{RunningTime, now};
use std::sync::Arc;

use std::time::Duration;
use tachometer_catalogue::raft::{Rpc, RpcError};
use tachometer_engine::adapter::Ring;
use tachometer_engine::adapter::probe::Published;

/// The number of pending requests that are timed.
const MAX_TIMED: u64 = 63;

/// Returns the two halves of a stream that is being opened.
pub(super) fn open<Id, K>(
    connection: Arc<Connection<Id, K>>,
    timeout: Duration,
) -> (Requests<Id, K>, Responses<Id, K>) {
    let (sent, newest, next_record, is_closed) = Default::default();
    let records = Ring::new(MAX_TIMED as usize + 1);
    let opening = Some(connection.start_request(Rpc::AppendEntries, timeout));
    let shared = Arc::new(Shared { connection, sent, newest, next_record, is_closed, records });
    let responses = Responses { shared: shared.clone(), timeout, opening, counted: 0, complete: 0 };
    (Requests(shared), responses)
}

#[repr(C)]
struct Shared<Id, K> {
    connection: Arc<Connection<Id, K>>,
    /// The number of requests so far. It is set after `newest`, and read before it.
    sent: Published,
    /// The index after the last entry of the newest request, and the running time when that was
    /// sent.
    newest: [Published; 2],
    /// The position in `records` of the oldest request that is not fully acknowledged. A stale
    /// value only makes the ring seem fuller.
    next_record: Published,
    /// 1 once openraft has dropped the responses. A task of the transport may go on reading
    /// requests after that.
    is_closed: Published,
    /// A record of each timed request: its number, the index after its last entry, and the running
    /// time when it was sent.
    records: Ring<3>,
}

#[inline]
fn end_of(last_index: Option<u64>) -> u64 {
    last_index.map_or(0, |index| index.saturating_add(1))
}

/// The half of a stream that sees its requests.
pub(super) struct Requests<Id, K>(Arc<Shared<Id, K>>);

impl<Id, K> Requests<Id, K> {
    pub fn connection(&self) -> &Connection<Id, K> {
        &self.0.connection
    }

    /// Called when the transport reads a request that ends at `last_index` and has `bytes` of
    /// entries.
    #[inline]
    pub fn on_sent(&mut self, last_index: Option<u64>, bytes: u64) {
        let Shared { connection, sent, newest, next_record, is_closed, records } = &*self.0;
        if is_closed.get() != 0 {
            return;
        }
        let (number, end, now) = (sent.get(), end_of(last_index), connection.running(now()));
        connection.count_append_sent(bytes);
        connection.link.on_request(now);
        if records.next_number() < next_record.get() + MAX_TIMED {
            records.push([number, end, now.0]);
        }
        newest[0].set(end);
        newest[1].set(now.0);
        sent.set(number + 1);
    }
}

/// The half of a stream that sees its responses. Dropping it abandons the pending requests.
pub(super) struct Responses<Id, K> {
    shared: Arc<Shared<Id, K>>,
    timeout: Duration,
    /// The attempt to open the stream. It counts as a failed request if the stream fails before the
    /// transport has read any request.
    opening: Option<Request>,
    /// The number of requests that have had a response.
    counted: u64,
    /// The number of requests whose last entry is acknowledged.
    complete: u64,
}

impl<Id, K> Responses<Id, K> {
    pub fn connection(&self) -> &Connection<Id, K> {
        &self.shared.connection
    }

    /// Called when the transport has opened the stream.
    pub fn on_opened(&mut self) {
        self.opening = None;
    }

    /// Returns the request `number` if it was sent, and the index after its last entry. If the ring
    /// had no room for the request, it is untimed, and borrows the values of the next known
    /// request.
    #[inline]
    fn pending(&self, number: u64) -> Option<(Request, u64)> {
        let Shared { sent, newest, next_record, records, .. } = &*self.shared;
        if number >= sent.get() {
            return None;
        }
        let mut later = (next_record.get()..).map_while(|at| records.get(at));
        let [recorded, end, sent_at] = later
            .find(|record| record[0] >= number)
            .unwrap_or_else(|| [u64::MAX, newest[0].get(), newest[1].get()]);
        let (started, is_timed) = (RunningTime(sent_at), recorded == number);
        Some((Request { rpc: Rpc::AppendEntries, timeout: self.timeout, started, is_timed }, end))
    }

    #[inline]
    fn complete_oldest(&mut self, is_timed: bool) {
        self.complete += 1;
        self.shared.next_record.add(is_timed.into());
    }

    /// Called for each successful response, with the index of the last entry that it acknowledges.
    #[inline]
    pub fn on_acknowledged(&mut self, index: Option<u64>) {
        let (acknowledged_end, now) = (end_of(index), now());
        self.connection().link.on_acknowledged(index.unwrap_or(0), || now);
        // Read the count first. A request that is sent from now on cannot be covered by this
        // response.
        let sent = self.shared.sent.get();
        while let Some((request, end)) = self.pending(self.complete) {
            let is_timed = request.is_timed;
            if self.counted == self.complete {
                self.counted += 1;
                self.connection().finish(request, Ok(()), now);
            }
            // An untimed request is completed by any response. Its `end` is borrowed from a later
            // request, and so is only an upper bound.
            if end <= acknowledged_end || !is_timed {
                self.complete_oldest(is_timed);
            }
            // Stop at a request that ends exactly here. A later one that ends at the same index,
            // such as a heartbeat, gets its own response.
            let is_last = self.complete == sent || (end == acknowledged_end && is_timed);
            if end > acknowledged_end || is_last {
                break;
            }
        }
        // `finish` has recorded that the leader no longer waits for this follower. Restart that
        // wait if later requests have no response yet.
        if let Some((request, _)) = self.pending(self.counted) {
            self.connection().link.on_request(request.started);
        }
    }

    /// Called when a rejection (`Ok`) or a transport error (`Err`) ends the stream. The result is
    /// recorded for the oldest pending request only. A rejection counts as a successful RPC.
    pub fn on_ended(&mut self, result: Result<(), RpcError>) {
        let oldest = self.pending(self.counted).map(|(request, _)| request);
        // A transport error counts as one failed RPC even if no request is pending.
        let failure = || {
            result
                .is_err()
                .then(|| self.connection().start_request(Rpc::AppendEntries, self.timeout))
        };
        if let Some(request) = oldest.or_else(failure) {
            self.connection().finish(request, result, now());
        }
        while let Some((request, _)) = self.pending(self.complete) {
            self.complete_oldest(request.is_timed);
        }
        (self.opening, self.counted) = (None, self.complete);
    }
}

impl<Id, K> Drop for Responses<Id, K> {
    fn drop(&mut self) {
        self.shared.is_closed.set(1);
        let opening = self.opening.take().filter(|_| self.pending(0).is_none());
        let pending = (self.counted..).map_while(|number| Some(self.pending(number)?.0));
        for request in pending.chain(opening) {
            self.connection().abandon(request);
            self.connection().link.on_cancelled(self.connection().running(now()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openraft_common::ProbeState;
    use tachometer_engine::{ManualClock, Registry};

    fn connect(registry: &Registry) -> Arc<Connection<u64, ()>> {
        let state = Arc::new(ProbeState::register(registry, 1, (), false, false).unwrap());
        Arc::new(Connection::new(&state, &2))
    }

    /// Returns the numbers of successful and failed requests.
    fn results(connection: &Connection<u64, ()>) -> [u64; 2] {
        let series = connection.peer().series();
        let counters = series.peer().requests(Rpc::AppendEntries);
        [counters.ok.value(), counters.error.value()]
    }

    #[test]
    fn each_request_counts_once_when_the_transport_merges_or_splits_them() {
        let connection = connect(&Registry::new());
        let (mut requests, mut responses) = open(connection.clone(), Duration::MAX);
        for last_index in [10, 20, 20, 30, 40, 50] {
            requests.on_sent(Some(last_index), 1);
        }
        // The first request is split, the third has no entries, and the fourth and fifth are
        // merged.
        for (index, succeeded) in [(5, 1), (10, 1), (20, 2), (20, 3), (40, 5)] {
            responses.on_acknowledged(Some(index));
            assert_eq!(results(&connection), [succeeded, 0], "after {index}");
        }
        responses.on_ended(Err(RpcError::Network));
        drop(responses);
        assert_eq!(results(&connection), [5, 1]);
    }

    #[test]
    fn requests_beyond_the_ring_are_counted_and_their_timings_reported_as_dropped() {
        let connection = connect(&Registry::new());
        let (mut requests, mut responses) = open(connection.clone(), Duration::ZERO);
        (1..=1_000).for_each(|index| requests.on_sent(Some(index), 1));
        for index in 1..=500 {
            responses.on_acknowledged(Some(index));
            assert_eq!(results(&connection), [index, 0]);
        }
        (1_001..=1_100).for_each(|index| requests.on_sent(Some(index), 1));
        responses.on_acknowledged(Some(1_010));
        assert_eq!(results(&connection), [1_010, 0]);
        let dropped = connection.state.replica.series().condition.dropped_timings.value();
        assert_eq!(dropped, 1_000 - MAX_TIMED);
        drop(responses);
        assert_eq!(results(&connection), [1_010, 90]);
    }

    #[test]
    fn one_response_can_acknowledge_all_requests_beyond_the_ring() {
        let connection = connect(&Registry::new());
        let (mut requests, mut responses) = open(connection.clone(), Duration::ZERO);
        (1..=100).for_each(|index| requests.on_sent(Some(index), 1));
        responses.on_acknowledged(Some(100));
        assert_eq!(results(&connection), [100, 0]);
    }

    #[test]
    fn every_request_counts_once_while_another_thread_sends() {
        const REQUESTS: u64 = 200_000;
        let connection = connect(&Registry::new());
        let (mut requests, mut responses) = open(connection.clone(), Duration::ZERO);
        let (sender, receiver) = std::sync::mpsc::sync_channel(100);
        let thread = std::thread::spawn(move || {
            for index in 1..=REQUESTS {
                requests.on_sent(Some(index), 1);
                sender.send(index).unwrap();
            }
        });
        for index in receiver {
            responses.on_acknowledged(Some(index));
            assert_eq!(responses.counted, index);
        }
        thread.join().unwrap();
        drop(responses);
        assert_eq!(results(&connection), [REQUESTS, 0]);
    }

    #[test]
    fn a_stream_that_cannot_be_opened_is_one_failure() {
        let connection = connect(&Registry::new());
        let open = || open(connection.clone(), Duration::ZERO).1;
        open().on_ended(Err(RpcError::Network));
        assert_eq!(results(&connection), [0, 1]);
        drop(open());
        assert_eq!(
            results(&connection),
            [0, 2],
            "a stream that is dropped at its deadline has timed out"
        );
        open().on_opened();
        assert_eq!(results(&connection), [0, 2]);
    }

    #[test]
    fn the_waiting_time_grows_while_a_request_hangs_without_a_timeout() {
        test_support::run_isolated(|| {
            let clock = ManualClock::at(Duration::ZERO);
            clock.drive_timers(|| {
                let connection = connect(&Registry::new());
                let (mut requests, mut responses) =
                    open(connection.clone(), Duration::from_millis(50));
                let seconds_waited_after = |seconds| {
                    clock.advance(Duration::from_secs(seconds));
                    connection.link.silence(connection.running(now())).as_secs()
                };
                // Without an open request, at most one second of waiting is counted.
                assert_eq!(seconds_waited_after(100), 1, "an idle group does not wait");
                requests.on_sent(Some(1), 0);
                assert_eq!(seconds_waited_after(20), 21);
                responses.on_ended(Err(RpcError::Network));
                assert_eq!(seconds_waited_after(0), 21);
                requests.on_sent(Some(1), 0);
                responses.on_acknowledged(Some(1));
                assert_eq!(seconds_waited_after(100), 1);
                requests.on_sent(Some(2), 0);
                requests.on_sent(Some(3), 0);
                responses.on_acknowledged(Some(2));
                assert_eq!(seconds_waited_after(20), 20, "a pipelined request is pending");
            });
        });
    }
}
