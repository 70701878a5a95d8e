//! The state machine of one client connection.
//!
//! | From | On | To |
//! |---|---|---|
//! | `Reading` | a complete request | `RequestReady` |
//! | `Reading` | a request head with a form to follow | `Form` |
//! | `Reading`, `Form` | an invalid, oversized or late request | `Sending` |
//! | `Form` | the end of the form | `RequestReady` |
//! | `RequestReady` | `answer` | `Sending`, or `Streaming` for events |
//! | `RequestReady` | `take_call` | `Evaluating` |
//! | `Evaluating` | `deliver` | `Sending`, or `Live` for a dashboard's first tick |
//! | `Sending` | the end of the response | `Reading` with keep-alive, otherwise `Closing` |
//!
//! `Streaming` and `Live` last until the connection ends. A *call* is a request that the thread
//! pool handles, and a *tick* is an update of the dashboard. A `Live` connection repeats its call
//! for each tick.
//!
//! Every state has a deadline, so a stalled connection always ends:
//!
//! - `Reading` and `Form`: the request timeout (status 408 if a request has begun), or the idle
//!   timeout between requests.
//! - `Evaluating`: the query timeout plus a grace period, shortened if the client half-closes. The
//!   client then gets an error and the connection closes. Leaving this state cancels the call.
//! - `Sending`: the write timeout.
//! - `Streaming`: the write timeout while there is data to send, and otherwise the time of the next
//!   heartbeat.
//! - `Closing`: the linger timeout. Remaining input is discarded in this state, so that a TCP reset
//!   does not overtake the response.
//!
//! The stream is non-blocking and readiness is edge-triggered. `Progress::Waiting` means that the
//! stream returned `WouldBlock`. After `Progress::Again` the stream has not blocked, so the worker
//! must step the connection again without an event. Each step handles at most one request, so a
//! client that pipelines cannot starve the others.
//!
//! Time is an argument and the stream is a trait, so tests need neither sockets nor sleeps.

use super::calls::{client_closed, timed_out};
use super::events::{EventStream, HEARTBEAT, PREAMBLE};
use super::live::LiveStream;
use super::metrics::{Code, Limit, ListenerMetrics, Path};
use super::request::{Parsed, Request, Route, parse};
use super::response::Outbox;
use super::scrape::{Scrape, ScrapeKey};
use super::service::{Body, Reply, Service};
use super::settings::Limits;
use std::io::{ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::Instant;
use tachometer_support::limits::{
    HTTP_IDLE_TIMEOUT, HTTP_LINGER, HTTP_WRITE_TIMEOUT, MAX_HTTP_REQUESTS,
};

mod call;
mod extra;
mod streams;

/// A connection's stream.
pub(super) trait Stream: Read + Write {
    /// Shuts down the write half.
    fn shutdown_write(&mut self);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// Nothing to do until the stream is ready or the deadline passes.
    Waiting,
    /// More work may be possible. Step again after the other connections.
    Again,
    /// A request is waiting for [`Connection::answer`].
    RequestReady,
    /// The connection has ended; drop it.
    Ended,
}

pub(super) struct Connection<S> {
    stream: S,
    limits: Limits,
    /// Bytes of the next request, and of any pipelined ones.
    buffer: Box<[u8]>,
    /// The number of bytes in use at the start of `buffer`.
    filled: usize,
    /// Whether the client has closed its write half.
    read_closed: bool,
    responses_started: u32,
    /// Whether the connection was accepted beyond the connection limit. If so, the worker decides
    /// whether to admit it when its first request arrives.
    is_extra: bool,
    /// When the connection was accepted, or its last response was sent.
    idle_since: Instant,
    state: State,
    deadline: Instant,
}

enum State {
    Reading,
    RequestReady {
        request: Request,
        since: Instant,
    },
    /// The request head is parsed, and `missing` bytes of its form have yet to arrive.
    Form {
        request: Request,
        missing: usize,
    },
    /// The pool is handling the call.
    Evaluating {
        request: Request,
        #[expect(dead_code, reason = "dropping it cancels the evaluation")]
        requester: Arc<()>,
    },
    Sending {
        response: Outbox,
        keep_alive: bool,
        /// If this is the response to a scrape, when its request was read.
        scrape_start: Option<Instant>,
        /// Whether this is the response to a query.
        is_query: bool,
    },
    Streaming {
        events: EventStream,
        out: Outbox,
    },
    Live(LiveStream),
    Closing,
}

impl<S: Stream> Connection<S> {
    pub(super) fn new(stream: S, limits: Limits, now: Instant) -> Self {
        Connection {
            stream,
            limits,
            buffer: Box::default(),
            filled: 0,
            read_closed: false,
            responses_started: 0,
            is_extra: false,
            idle_since: now,
            state: State::Reading,
            deadline: now + limits.request_time,
        }
    }

    pub(super) fn stream(&mut self) -> &mut S {
        &mut self.stream
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Makes progress until the stream blocks or one request is ready.
    pub(super) fn step(&mut self, now: Instant, service: &Service) -> Progress {
        match self.state {
            State::Reading => self.read(now, service),
            State::RequestReady { .. } => Progress::RequestReady,
            State::Form { .. } => self.read_form(now, service),
            State::Evaluating { .. } => self.poll_disconnect(now),
            State::Sending { .. } => self.send(now, &service.metrics),
            State::Streaming { .. } => self.send_events(now, &service.metrics),
            State::Live(_) => self.send_live(),
            State::Closing => self.drain(),
        }
    }

    /// Returns the ID of the scrape response that is being sent.
    pub(super) fn sending_scrape(&self) -> Option<u64> {
        let State::Sending { response, .. } = &self.state else { return None };
        response.scrape_id()
    }

    /// Returns the key of the waiting request, if it is a scrape.
    pub(super) fn requested_scrape(&self) -> Option<&ScrapeKey> {
        match &self.state {
            State::RequestReady { request: Request { route: Route::Scrape(key), .. }, .. } => {
                Some(key)
            }
            _ => None,
        }
    }

    /// Responds to the waiting request. `scrape` is `None` once the engine has stopped.
    pub(super) fn answer(
        &mut self,
        scrape: Option<Scrape>,
        now: Instant,
        service: &Service,
    ) -> Progress {
        let State::RequestReady { request, since } = &self.state else { return Progress::Waiting };
        let (request, since) = (request.clone(), *since);
        if let Route::Events(last_id) = &request.route
            && !request.is_head
        {
            return match service.events(last_id.as_deref()) {
                Ok((events, reply)) => {
                    self.state = State::Streaming { events, out: Outbox::stream(&reply, PREAMBLE) };
                    self.deadline = now + HTTP_WRITE_TIMEOUT;
                    self.send_events(now, &service.metrics)
                }
                Err(reply) => self.respond(request, reply, since, now, service),
            };
        }
        let reply = service.reply(&request, scrape, None, now);
        self.respond(request, reply, since, now, service)
    }

    /// Responds to `request`, which was read at `since`.
    fn respond(
        &mut self,
        mut request: Request,
        reply: Reply,
        since: Instant,
        now: Instant,
        service: &Service,
    ) -> Progress {
        self.responses_started += 1;
        if request.keep_alive && self.responses_started == MAX_HTTP_REQUESTS {
            service.metrics.record_closed(Limit::Requests);
            request.keep_alive = false;
        }
        self.start_response(reply, Some((&request, since)), now);
        self.send(now, &service.metrics)
    }

    /// Handles the current state's timeout, if the deadline has passed.
    pub(super) fn expire(&mut self, now: Instant, service: &Service) -> Progress {
        if now < self.deadline {
            return Progress::Waiting;
        }
        match self.state {
            State::Reading | State::Form { .. } if self.is_extra => {
                self.reject_over_limit(now, service)
            }
            State::Reading if self.filled == 0 => {
                service.metrics.record_closed(Limit::Idle);
                Progress::Ended
            }
            State::Reading | State::Form { .. } => {
                let reason = "timed out while reading the request";
                self.reject_invalid(Code::RequestTimeout, reason, now, service)
            }
            State::Evaluating { ref mut request, .. } => {
                // The result may still arrive, and must not be mistaken for that of a later call.
                request.keep_alive = false;
                let reply = if self.read_closed { client_closed() } else { timed_out() };
                self.deliver(reply, false, now, service)
            }
            State::Streaming { ref mut out, .. } if out.is_empty() => {
                out.text().extend_from_slice(HEARTBEAT);
                self.deadline = now + HTTP_WRITE_TIMEOUT;
                self.send_events(now, &service.metrics)
            }
            // Between ticks, `tick` maintains the deadline.
            State::Live(ref live) if live.out.is_empty() && live.in_flight.is_none() => {
                Progress::Waiting
            }
            // The client is not reading, or the source of a dashboard tick hangs.
            State::Sending { .. } | State::Streaming { .. } | State::Live(_) => {
                service.metrics.record_closed(Limit::Write);
                Progress::Ended
            }
            State::RequestReady { .. } => Progress::RequestReady,
            State::Closing => Progress::Ended,
        }
    }

    /// Starts sending `reply`. `request` is the request being answered and the time at which it was
    /// read. If it is `None`, the connection closes after the response.
    fn start_response(&mut self, reply: Reply, request: Option<(&Request, Instant)>, now: Instant) {
        let (is_head, keep_alive) =
            request.map_or((false, false), |(request, _)| (request.is_head, request.keep_alive));
        let scrape_start =
            request.filter(|_| matches!(reply.body, Body::Scrape(_))).map(|(_, since)| since);
        let is_query = request.is_some_and(|(request, _)| request.is_query());
        self.state = State::Sending {
            response: Outbox::new(reply, is_head, keep_alive),
            keep_alive,
            scrape_start,
            is_query,
        };
        self.deadline = now + HTTP_WRITE_TIMEOUT;
    }

    /// Rejects an invalid request and closes the connection, because it is unknown where the next
    /// request would start.
    fn reject_invalid(
        &mut self,
        code: Code,
        reason: &str,
        now: Instant,
        service: &Service,
    ) -> Progress {
        service.metrics.record_response(Path::Other, code);
        self.start_response(Reply::error(code, reason), None, now);
        self.send(now, &service.metrics)
    }

    fn send(&mut self, now: Instant, metrics: &ListenerMetrics) -> Progress {
        let State::Sending { response, keep_alive, scrape_start, .. } = &mut self.state else {
            return Progress::Again;
        };
        match response.send(&mut self.stream) {
            Ok(()) if response.refill() => return Progress::Again,
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waiting,
            Err(_) => return Progress::Ended,
        }
        if let Some(since) = scrape_start {
            metrics.record_scrape(since.elapsed());
        }
        if *keep_alive {
            (self.state, self.idle_since) = (State::Reading, now);
            let has_input = self.filled > 0;
            self.deadline =
                now + if has_input { self.limits.request_time } else { HTTP_IDLE_TIMEOUT };
        } else {
            self.stream.shutdown_write();
            self.state = State::Closing;
            self.deadline = now + HTTP_LINGER;
        }
        Progress::Again
    }

    fn read(&mut self, now: Instant, service: &Service) -> Progress {
        if self.buffer.is_empty() {
            self.buffer = vec![0; self.limits.header_bytes].into();
        }
        loop {
            match parse(&self.buffer[..self.filled], &service.config) {
                Parsed::Complete(request, len) => {
                    self.buffer.copy_within(len..self.filled, 0);
                    self.filled -= len;
                    self.state = State::RequestReady { request, since: now };
                    return Progress::RequestReady;
                }
                Parsed::Head(mut request, len, form_len) => {
                    let buffered = form_len.min(self.filled - len);
                    let Route::Api(call) = &mut request.route else { return Progress::Ended };
                    call.body.extend_from_slice(&self.buffer[len..len + buffered]);
                    self.buffer.copy_within(len + buffered..self.filled, 0);
                    self.filled -= len + buffered;
                    self.state = State::Form { request, missing: form_len - buffered };
                    return self.read_form(now, service);
                }
                Parsed::Refused(code, reason) => {
                    return self.reject_invalid(code, reason, now, service);
                }
                Parsed::Partial if self.filled == self.buffer.len() => {
                    let reason = "the request line and headers are too long";
                    return self.reject_invalid(Code::HeaderTooLarge, reason, now, service);
                }
                Parsed::Partial if self.read_closed => return Progress::Ended,
                Parsed::Partial => {}
            }
            match self.stream.read(&mut self.buffer[self.filled..]) {
                Ok(0) => self.read_closed = true,
                Ok(len) => {
                    // The first byte of a later request replaces the idle timeout with the request
                    // timeout.
                    if self.filled == 0 && self.responses_started > 0 {
                        self.deadline = now + self.limits.request_time;
                    }
                    self.filled += len;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waiting,
                Err(_) => return Progress::Ended,
            }
        }
    }

    /// Discards one buffer of input, and detects whether the client has closed the connection.
    fn drain(&mut self) -> Progress {
        let mut discarded = [0; 4096];
        match self.stream.read(&mut discarded) {
            Ok(0) => Progress::Ended,
            Ok(_) => Progress::Again,
            Err(error) if error.kind() == ErrorKind::Interrupted => Progress::Again,
            Err(error) if error.kind() == ErrorKind::WouldBlock => Progress::Waiting,
            Err(_) => Progress::Ended,
        }
    }
}
