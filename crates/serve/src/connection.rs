//! The state machine of one client connection.
//!
//! | From | On | To |
//! |---|---|---|
//! | `Reading` | a complete request, including any form in its body | `Pending` |
//! | `Reading` | an invalid, oversized or late request | `Sending` |
//! | `Pending` | `respond` | `Sending` |
//! | `Pending` | `open_events` | `EventStream` |
//! | `Pending` | `await_call` | `Evaluating` |
//! | `Evaluating` | `deliver` | `Sending`, or `DashboardStream` for a dashboard's first update |
//! | `Sending` | the end of the response | `Reading` with keep-alive, otherwise `Closing` |
//!
//! `EventStream` and `DashboardStream` last until the connection ends. A `DashboardStream`
//! connection repeats its API call for each update.
//!
//! Every state that waits for the client or for the pool (the threads that handle API calls) has a
//! deadline, so a stalled connection always ends:
//!
//! - `Reading`: the request timeout (status 408 if a request has begun), or the idle timeout
//!   between requests.
//! - `Evaluating`: the query timeout plus a grace period, shortened if the client half-closes. The
//!   client then gets an error and the connection closes. Leaving this state cancels the call.
//! - `Sending`: the write timeout.
//! - `EventStream`: the write timeout while there is data to send, and otherwise the time of the
//!   next heartbeat.
//! - `Closing`: the linger timeout. Remaining input is discarded in this state, so that a TCP reset
//!   does not overtake the response.
//!
//! The stream is non-blocking and readiness is edge-triggered. `Progress::Waiting` means that the
//! stream returned `WouldBlock`. After `Progress::Again` the stream has not blocked, so the event
//! loop must call `step` again without waiting for an event. Each step handles at most one request,
//! so a client that pipelines requests cannot starve other clients.
//!
//! Time is an argument and the stream is a trait, so tests need neither sockets nor sleeps.

mod streams;

use crate::access::Peer;
use crate::dashboard::DashboardStream;
use crate::dispatch::{ApiCall, ApiError, Queue};
use crate::events::{EventStream, HEARTBEAT};
use crate::limits::{
    HTTP_IDLE_TIMEOUT, HTTP_LEAVE_PATIENCE, HTTP_LINGER, HTTP_WRITE_TIMEOUT, MAX_HTTP_REQUESTS,
};
use crate::metrics::{CloseReason, Code};
use crate::outbox::Outbox;
use crate::reply::Reply;
use crate::request::{Parsed, RequestInfo, Route, parse};
use crate::service::Service;
use crate::transport::Stream;
use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Instant;

/// The maximum number of bytes to read at once.
const READ_BYTES: usize = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Nothing to do until the stream is ready, the event loop responds or the deadline passes.
    Waiting,
    /// More work may be possible. Step again after the other connections.
    Again,
    /// The connection has ended; drop it.
    Ended,
}

pub(crate) struct Connection<S: ?Sized = dyn Stream> {
    pub(crate) stream: Box<S>,
    /// When the current state times out or, between dashboard updates, when the next update is due.
    pub(crate) deadline: Instant,
    /// Whether the connection was accepted beyond the connection limit. Such a connection may send
    /// one request, so that a listener at its limit still answers health probes.
    pub(crate) is_excess: bool,
    /// The properties of the current request that determine how its response is sent.
    pub(crate) request_info: RequestInfo,
    /// The route of a request that has just been read. The event loop takes it and must respond.
    pub(crate) route: Option<Route>,
    /// Whether the connection has a query that is queued, running or being sent.
    pub(crate) has_query: bool,
    pub(crate) outbox: Outbox,
    pub(crate) service: Arc<Service>,
    peer: Peer,
    state: State,
    /// Bytes of the next request, and of any pipelined ones.
    input: Vec<u8>,
    /// The total length in bytes of the next request, if its headers have arrived but its body is
    /// incomplete.
    request_len: Option<usize>,
    /// Whether the client has closed its write half.
    is_read_closed: bool,
    responses_started: u32,
    /// When the connection was accepted, or last finished reading a request or sending a response.
    last_active: Instant,
    /// Set while the pool is handling a call for this connection. The pool checks a `Weak`
    /// reference to this `Arc`, and cancels the call once the `Arc` is dropped.
    cancel_guard: Option<Arc<()>>,
}

enum State {
    Reading,
    /// A request has been read, and the event loop has yet to act on it.
    Pending,
    /// The pool is handling a call. `opens_dashboard` is set if the call starts a dashboard's
    /// stream.
    Evaluating {
        opens_dashboard: bool,
    },
    Sending,
    EventStream(EventStream),
    DashboardStream(DashboardStream),
    Closing,
}

impl<S: Stream + ?Sized> Connection<S> {
    pub(crate) fn new(stream: Box<S>, peer: Peer, now: Instant, service: Arc<Service>) -> Self {
        Connection {
            stream,
            peer,
            deadline: now + service.config.limits.request_timeout,
            is_excess: false,
            request_info: RequestInfo::UNKNOWN,
            route: None,
            has_query: false,
            outbox: Outbox::default(),
            state: State::Reading,
            input: Vec::new(),
            request_len: None,
            is_read_closed: false,
            responses_started: 0,
            last_active: now,
            cancel_guard: None,
            service,
        }
    }

    /// Whether the client has yet to send a complete request.
    pub(crate) fn is_awaiting_request(&self) -> bool {
        matches!(self.state, State::Reading)
    }

    /// Returns when the connection became idle, or `None` if it is in use.
    pub(crate) fn idle_since(&self) -> Option<Instant> {
        (self.is_awaiting_request() && self.input.is_empty()).then_some(self.last_active)
    }

    /// Makes progress until the stream blocks or one request is ready.
    pub(crate) fn step(&mut self, now: Instant) -> Progress {
        match self.state {
            State::Reading => self.read_request(now),
            State::Pending => Progress::Waiting,
            State::Evaluating { .. } => self.poll_disconnect(now),
            State::Sending => self.send_response(now),
            State::EventStream(_) => self.send_events(now),
            State::DashboardStream(_) => self.flush_updates(),
            State::Closing => self.discard_input(),
        }
    }

    /// Responds to the current request, and records the response in the listener's metrics.
    pub(crate) fn respond(&mut self, reply: Reply, now: Instant) -> Progress {
        self.service.metrics.record_response(self.request_info.path_label, reply.code);
        self.responses_started += 1;
        if self.request_info.keep_alive && self.responses_started == MAX_HTTP_REQUESTS {
            self.service.metrics.record_closed(CloseReason::Requests);
            self.request_info.keep_alive = false;
        }
        self.start_response(reply, now)
    }

    /// Responds with status 503 and closes the connection.
    pub(crate) fn reject_over_limit(&mut self, now: Instant) -> Progress {
        self.service.metrics.record_refused();
        self.request_info = RequestInfo::UNKNOWN;
        self.start_response(Reply::overloaded("too many open connections"), now)
    }

    /// Marks the connection as waiting, until `deadline`, for the pool to handle `call`. Returns a
    /// reference that can be upgraded only while the client is waiting.
    pub(crate) fn await_call(&mut self, call: &ApiCall, deadline: Instant) -> Weak<()> {
        if let State::Pending = self.state {
            let opens_dashboard = call.asks_for_stream() && !self.request_info.omits_body;
            self.state = State::Evaluating { opens_dashboard };
        }
        self.has_query = call.queue() == Queue::Queries;
        self.deadline = deadline;
        Arc::downgrade(self.cancel_guard.insert(Arc::new(())))
    }

    /// Sends the response to `call`, unless the client has stopped waiting for it.
    pub(crate) fn deliver(&mut self, call: ApiCall, reply: Reply, now: Instant) -> Progress {
        if self.cancel_guard.take().is_none() {
            return Progress::Waiting;
        }
        match self.state {
            State::Evaluating { opens_dashboard } if !opens_dashboard || reply.code != Code::Ok => {
                self.respond(reply, now)
            }
            // This is a dashboard's successful first update, or any later update.
            _ => self.send_update(call, reply, now),
        }
    }

    /// Handles the current state's timeout, if the deadline has passed.
    pub(crate) fn expire(&mut self, now: Instant) -> Progress {
        if now < self.deadline {
            return Progress::Waiting;
        }

        let is_idle = self.outbox.buffer.is_empty() && self.cancel_guard.is_none();
        match self.state {
            State::Reading if self.is_excess => self.reject_over_limit(now),
            State::Reading if self.input.is_empty() => {
                self.service.metrics.record_closed(CloseReason::Idle);
                Progress::Ended
            }
            State::Reading => {
                let reason = "timed out while reading the request";
                self.reject_invalid(Code::RequestTimeout, reason, now)
            }
            State::Pending => Progress::Waiting,
            State::Evaluating { .. } => {
                self.cancel_guard = None;
                // Close the connection after responding. The call's result may still arrive, and
                // could otherwise be mistaken for the result of a later call.
                self.request_info.keep_alive = false;
                self.respond(expired_call_error(self.is_read_closed).into_reply(), now)
            }
            State::EventStream(_) if is_idle => {
                self.outbox.buffer.extend_from_slice(HEARTBEAT);
                self.deadline = now + HTTP_WRITE_TIMEOUT;
                self.send_events(now)
            }
            // Between updates, `take_due_update` maintains the deadline.
            State::DashboardStream(_) if is_idle => Progress::Waiting,
            // The client is not reading, or the data source hangs while an update is evaluated.
            State::Sending | State::EventStream(_) | State::DashboardStream(_) => {
                self.service.metrics.record_closed(CloseReason::Write);
                Progress::Ended
            }
            State::Closing => Progress::Ended,
        }
    }

    /// Rejects an invalid request and closes the connection, because it is unknown where the next
    /// request would start.
    fn reject_invalid(&mut self, code: Code, reason: &str, now: Instant) -> Progress {
        self.request_info = RequestInfo::UNKNOWN;
        self.respond(Reply::error(code, reason), now)
    }

    fn start_response(&mut self, reply: Reply, now: Instant) -> Progress {
        self.outbox = Outbox::new(reply, self.request_info);
        self.state = State::Sending;
        self.deadline = now + HTTP_WRITE_TIMEOUT;
        self.send_response(now)
    }

    fn send_response(&mut self, now: Instant) -> Progress {
        match self.outbox.send(&mut self.stream) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waiting,
            Err(_) => return Progress::Ended,
        }

        match self.outbox.load_next_chunk() {
            Ok(true) => return Progress::Again,
            Ok(false) => {}
            Err(error) => {
                let reason =
                    format!("a response was cut short: {error}; see /stats for the budget");
                self.service.metrics.report_failed_scrape(&reason);
                return Progress::Ended;
            }
        }

        if self.outbox.scrape_id.is_some() {
            self.service.metrics.record_scrape(self.last_active.elapsed());
        }

        // This releases the response's memory reservation.
        self.outbox = Outbox::default();
        self.has_query = false;
        self.last_active = now;
        if self.request_info.keep_alive {
            let request_timeout = self.service.config.limits.request_timeout;
            let timeout = if self.input.is_empty() { HTTP_IDLE_TIMEOUT } else { request_timeout };
            self.state = State::Reading;
            self.deadline = now + timeout;
        } else {
            self.stream.shutdown_write();
            self.state = State::Closing;
            self.deadline = now + HTTP_LINGER;
        }
        Progress::Again
    }

    fn read_request(&mut self, now: Instant) -> Progress {
        let limits = self.service.config.limits;
        loop {
            // If the request's length is known, wait for all of it, so that the headers are not
            // parsed again for each part of the body. Otherwise, parse as soon as there is input.
            if self.input.len() >= self.request_len.unwrap_or(1) {
                match parse(&self.input, self.peer, &self.service.config) {
                    Parsed::Complete { request_info, route, len } => {
                        self.input.drain(..len);
                        self.input.shrink_to(limits.header_bytes);
                        self.request_len = None;
                        self.request_info = request_info;
                        self.route = Some(route);
                        self.state = State::Pending;
                        self.last_active = now;
                        return Progress::Waiting;
                    }
                    Parsed::Partial { len } => self.request_len = len,
                    Parsed::Invalid(code, reason) => {
                        return self.reject_invalid(code, reason, now);
                    }
                }
            }

            let max_len = self.request_len.unwrap_or(limits.header_bytes);
            if self.input.len() >= max_len {
                let reason = "the request line and headers are too long";
                return self.reject_invalid(Code::HeaderTooLarge, reason, now);
            }
            if self.is_read_closed && self.request_len.is_some() {
                let reason = "the request body is shorter than its Content-Length";
                return self.reject_invalid(Code::BadRequest, reason, now);
            }
            if self.is_read_closed {
                return Progress::Ended;
            }

            let was_idle = self.input.is_empty() && self.responses_started > 0;
            let progress = self.read_input(max_len);
            // The first byte of a later request replaces the idle timeout with the request timeout.
            if was_idle && !self.input.is_empty() {
                self.deadline = now + limits.request_timeout;
            }
            if progress != Progress::Again {
                return progress;
            }
        }
    }

    /// Detects a disconnect during a call. Any input is buffered for the next request.
    fn poll_disconnect(&mut self, now: Instant) -> Progress {
        let max_len = self.service.config.limits.header_bytes;
        while !self.is_read_closed && self.input.len() < max_len {
            let progress = self.read_input(max_len);
            if progress != Progress::Again {
                return progress;
            }
            if self.is_read_closed {
                // A client that closed only its write half can still read, so give the call a
                // short time to finish.
                self.deadline = self.deadline.min(now + HTTP_LEAVE_PATIENCE);
            }
        }
        Progress::Waiting
    }

    /// Discards one buffer of input, and detects whether the client has closed the connection.
    fn discard_input(&mut self) -> Progress {
        self.input.clear();
        let progress = self.read_input(READ_BYTES);
        if self.is_read_closed { Progress::Ended } else { progress }
    }

    /// Reads from the stream once, so that `input` grows to at most `max_len` bytes. The caller
    /// must ensure that `input` is shorter than `max_len`.
    fn read_input(&mut self, max_len: usize) -> Progress {
        let mut buffer = [0; READ_BYTES];
        let read_len = READ_BYTES.min(max_len - self.input.len());
        match self.stream.read(&mut buffer[..read_len]) {
            Ok(0) => self.is_read_closed = true,
            Ok(len) => self.input.extend_from_slice(&buffer[..len]),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waiting,
            Err(_) => return Progress::Ended,
        }
        Progress::Again
    }
}

/// Returns the error for a call that missed its deadline. If the client has closed its write half,
/// it has usually disconnected, so the error is a cancellation rather than a timeout.
fn expired_call_error(is_half_closed: bool) -> ApiError {
    if is_half_closed {
        let reason =
            "the query was cancelled because the client closed or half-closed the connection";
        return ApiError::new("canceled", reason);
    }
    let reason = "reading the series timed out; request fewer series or a shorter range";
    ApiError::new("timeout", reason)
}
