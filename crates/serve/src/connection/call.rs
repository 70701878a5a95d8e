//! Calls on a connection: reading the form, waiting for the pool and delivering the response.

use super::{Connection, Progress, State, Stream};
use crate::calls::{Call, Lane};
use crate::events::PREAMBLE;
use crate::live::LiveStream;
use crate::metrics::Code;
use crate::request::Route;
use crate::response::Outbox;
use crate::service::{Reply, Service, event_stream_head};
use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Instant;
use tachometer_support::limits::{HTTP_LEAVE_PATIENCE, HTTP_WRITE_TIMEOUT};

impl<S: Stream> Connection<S> {
    pub(super) fn read_form(&mut self, now: Instant, service: &Service) -> Progress {
        loop {
            let State::Form { request, missing } = &mut self.state else {
                return Progress::Waiting;
            };
            if *missing == 0 {
                self.state = State::RequestReady { request: request.clone(), since: now };
                return Progress::RequestReady;
            }
            // The buffer can be overwritten, because its contents were already moved to the form.
            let max = self.buffer.len().min(*missing);
            let Route::Api(call) = &mut request.route else { return Progress::Ended };
            match self.stream.read(&mut self.buffer[..max]) {
                Ok(0) => {
                    let reason = "the request body is shorter than its Content-Length";
                    return self.reject_invalid(Code::BadRequest, reason, now, service);
                }
                Ok(len) => {
                    call.body.extend_from_slice(&self.buffer[..len]);
                    *missing -= len;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waiting,
                Err(_) => return Progress::Ended,
            }
        }
    }

    /// Takes the waiting call, which the pool must handle by `deadline`. The returned reference can
    /// be upgraded only while the client is waiting.
    pub(crate) fn take_call(&mut self, deadline: Instant) -> Option<(Call, Weak<()>)> {
        let State::RequestReady { request, .. } = &mut self.state else { return None };
        let Route::Api(call) = &mut request.route else { return None };
        let submitted = call.clone();
        // Free the body, unless a dashboard stream needs it to repeat the call.
        if !submitted.is_repeated() {
            call.body = Vec::new();
        }
        let requester = Arc::new(());
        let weak = Arc::downgrade(&requester);
        self.state = State::Evaluating { request: request.clone(), requester };
        self.deadline = deadline;
        Some((submitted, weak))
    }

    /// Detects a disconnect during a call. Any input is buffered for the next request.
    pub(super) fn poll_disconnect(&mut self, now: Instant) -> Progress {
        while !self.read_closed && self.filled < self.buffer.len() {
            match self.stream.read(&mut self.buffer[self.filled..]) {
                Ok(0) => {
                    // A client that closed only its write half can still read, so give the call a
                    // short time to finish.
                    self.read_closed = true;
                    self.deadline = self.deadline.min(now + HTTP_LEAVE_PATIENCE);
                }
                Ok(len) => self.filled += len,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(_) => return Progress::Ended,
            }
        }
        Progress::Waiting
    }

    /// Whether this connection has a query that is queued, running or being sent.
    pub(crate) fn has_query(&self) -> bool {
        match &self.state {
            State::Live(live) => live.in_flight.is_some() && live.call.lane() == Lane::Queries,
            State::Evaluating { request, .. } => request.is_query(),
            State::Sending { is_query, .. } => *is_query,
            _ => false,
        }
    }

    /// Sends the response to a call. For a dashboard tick, `is_slow` says whether the next tick
    /// must run on the query threads.
    pub(crate) fn deliver(
        &mut self,
        reply: Reply,
        is_slow: bool,
        now: Instant,
        service: &Service,
    ) -> Progress {
        if let State::Live(live) = &mut self.state {
            live.call.is_slow = is_slow;
            live.push(&reply);
            self.deadline = now + HTTP_WRITE_TIMEOUT;
            return self.send_live();
        }
        let State::Evaluating { request, .. } = &self.state else { return Progress::Waiting };
        let request = request.clone();
        service.metrics.record_response(request.path, reply.code);
        if let Route::Api(call) = &request.route
            && request.wants_live_stream()
            && reply.code == Code::Ok
        {
            // The first tick starts the stream.
            let mut live = LiveStream {
                call: Call { is_slow, ..call.clone() },
                out: Outbox::stream(&event_stream_head(), PREAMBLE),
                in_flight: None,
                last_tick: (now, service.generation()),
            };
            live.push(&reply);
            self.state = State::Live(live);
            self.deadline = now + HTTP_WRITE_TIMEOUT;
            return self.send_live();
        }
        self.respond(request, reply, now, now, service)
    }
}
