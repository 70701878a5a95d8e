//! One client: what it sent, what it is being sent, and until when it may take.
//!
//! States, and what leads from one to the next:
//!
//! ```text
//!     Reading ──a whole request──► Asked ──answer()──► Sending ──all sent, keep──► Reading
//!        │ └──a head, and a form to come──► Form ──all of it──► Asked ──call()──► Evaluating ──deliver()──► Sending
//!        │                                                │
//!        └──not a request, too large, too late──► Sending └──all sent, close──► Closing ──► gone
//! ```
//!
//! From `Asked` a stream of events leads to `Streaming`, which only the end of the connection ends; so does, from `Evaluating`, the
//! first tick of a stream of the live page to `Live`, from where calls are made again and again.
//!
//! Each state has a deadline, so a connection that nobody moves ends: `Reading` at the time limit
//! for a request (a 408 if it was begun), or between requests at the idle limit; `Sending` at the
//! write limit; `Closing`, where the client has been told and its leftovers are read away so that a
//! reset does not overtake the response, at the linger limit. `Form` has the deadline of `Reading`. `Evaluating` (a call of
//! the query API, which other threads answer) has the query's own time limit and some grace; who meets it is told, and closed. So is,
//! soon, who closes meanwhile; whatever ends this state ends the evaluation.
//! `Streaming` has the write limit while there is something to send, and the time of a heartbeat, which it then sends, while there is
//! nothing.
//!
//! The stream does not block, and sockets report readiness once: after `Progress::Waiting` the
//! stream has said `WouldBlock`, and after `Progress::Again` it has not, so the worker must come
//! back by itself. One step handles one request, so that a client who pipelines takes turns with
//! the others.
//!
//! Time is an argument, and the stream a trait: tests run this without sockets and without waiting.

use super::calls::{left, too_late};
use super::events::{EventStream, HEARTBEAT, OPENING};
use super::live::LiveStream;
use super::own::{Code, Limit, OwnMetrics, Path};
use super::page::{Key, Page};
use super::request::{Asks, Parsed, Request, parse};
use super::response::Outbox;
use super::settings::Limits;
use super::site::{Body, Reply, Site};
use std::io::{ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::Instant;
use tachometer_limits::{HTTP_IDLE_TIMEOUT, HTTP_LINGER, HTTP_WRITE_TIMEOUT, MAX_HTTP_REQUESTS};

mod call;
mod extra;
mod streams;

/// A connection's stream.
pub(super) trait Stream: Read + Write {
    /// Tells the client that nothing more will be sent.
    fn end(&mut self);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// Nothing to do until the stream is ready or the deadline passes.
    Waiting,
    /// There may be more to do at once, after the other connections' turn.
    Again,
    /// A request waits for [`Connection::answer`].
    Asked,
    /// The connection has ended; drop it.
    Ended,
}

pub(super) struct Connection<S> {
    stream: S,
    limits: Limits,
    /// Bytes of the next request, and perhaps of those after it.
    buffer: Box<[u8]>,
    filled: usize,
    /// The client sends no more.
    all_read: bool,
    answered: u32,
    /// Over the limit on connections. Its first request decides whether it is admitted.
    is_extra: bool,
    /// When the connection was accepted, or its last response was sent.
    idle_since: Instant,
    state: State,
    deadline: Instant,
}

enum State {
    Reading,
    Asked {
        request: Request,
        since: Instant,
    },
    /// A head, and how many bytes of its form are missing.
    Form {
        request: Request,
        missing: usize,
    },
    /// The pool answers.
    Evaluating {
        request: Request,
        #[expect(dead_code, reason = "whoever evaluates stops once it is gone")]
        asker: Arc<()>,
    },
    Sending {
        response: Outbox,
        keep: bool,
        scrape: Option<Instant>,
        /// Whether it answers a query.
        query: bool,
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
            all_read: false,
            answered: 0,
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

    /// Goes as far as the stream and one request allow.
    pub(super) fn step(&mut self, now: Instant, site: &Site) -> Progress {
        match self.state {
            State::Reading => self.read(now, site),
            State::Asked { .. } => Progress::Asked,
            State::Form { .. } => self.read_form(now, site),
            State::Evaluating { .. } => self.watch(now),
            State::Sending { .. } => self.send(now, &site.own),
            State::Streaming { .. } => self.stream_on(now, &site.own),
            State::Live(_) => self.live_on(),
            State::Closing => self.read_away(),
        }
    }

    /// The number of the page that is being sent.
    pub(super) fn sends_page(&self) -> Option<u64> {
        let State::Sending { response, .. } = &self.state else { return None };
        response.page()
    }

    /// The page that the waiting request asks for.
    pub(super) fn wants_page(&self) -> Option<&Key> {
        match &self.state {
            State::Asked { request: Request { asks: Asks::Page(key), .. }, .. } => Some(key),
            _ => None,
        }
    }

    /// Answers the waiting request. There is no page once the engine has ended.
    pub(super) fn answer(&mut self, page: Option<Page>, now: Instant, site: &Site) -> Progress {
        let State::Asked { request, since } = &self.state else { return Progress::Waiting };
        let (request, since) = (request.clone(), *since);
        if let Asks::Events(last) = &request.asks
            && !request.bare
        {
            return match site.events(last.as_deref()) {
                Ok((events, reply)) => {
                    self.state = State::Streaming { events, out: Outbox::stream(&reply, OPENING) };
                    self.deadline = now + HTTP_WRITE_TIMEOUT;
                    self.stream_on(now, &site.own)
                }
                Err(reply) => self.respond(request, reply, since, now, site),
            };
        }
        let reply = site.reply(&request, page, None, now);
        self.respond(request, reply, since, now, site)
    }

    /// Answers `request`, which was read at `since`.
    fn respond(
        &mut self,
        mut request: Request,
        reply: Reply,
        since: Instant,
        now: Instant,
        site: &Site,
    ) -> Progress {
        self.answered += 1;
        if request.keep_alive && self.answered == MAX_HTTP_REQUESTS {
            site.own.closed(Limit::Requests);
            request.keep_alive = false;
        }
        self.begin(reply, Some((&request, since)), now);
        self.send(now, &site.own)
    }

    /// Acts on the deadline, if it has passed.
    pub(super) fn expire(&mut self, now: Instant, site: &Site) -> Progress {
        if now < self.deadline {
            return Progress::Waiting;
        }
        match self.state {
            State::Reading | State::Form { .. } if self.is_extra => self.turn_away(now, site),
            State::Reading if self.filled == 0 => {
                site.own.closed(Limit::Idle);
                Progress::Ended
            }
            State::Reading | State::Form { .. } => {
                let why = "timed out while reading the request";
                self.refuse(Code::RequestTimeout, why, now, site)
            }
            State::Evaluating { ref mut request, .. } => {
                // The answer may still come, and must not meet another call.
                request.keep_alive = false;
                let reply = if self.all_read { left() } else { too_late() };
                self.deliver((reply, false), now, site)
            }
            State::Streaming { ref mut out, .. } if out.is_empty() => {
                out.text().extend_from_slice(HEARTBEAT);
                self.deadline = now + HTTP_WRITE_TIMEOUT;
                self.stream_on(now, &site.own)
            }
            // Between ticks, `tick` sees to the deadline.
            State::Live(ref live) if live.out.is_empty() && live.asked.is_none() => {
                Progress::Waiting
            }
            // The client does not read; or, of the live page, the source does not return.
            State::Sending { .. } | State::Streaming { .. } | State::Live(_) => {
                site.own.closed(Limit::Write);
                Progress::Ended
            }
            State::Asked { .. } => Progress::Asked,
            State::Closing => Progress::Ended,
        }
    }

    /// Begins to send an answer: without a request the last one.
    fn begin(&mut self, reply: Reply, to: Option<(&Request, Instant)>, now: Instant) {
        let (bare, keep) = to.map_or((false, false), |(to, _)| (to.bare, to.keep_alive));
        let scrape = to.filter(|_| matches!(reply.body, Body::Page(_))).map(|(_, since)| since);
        let query = to.is_some_and(|(to, _)| to.asks_query());
        self.state =
            State::Sending { response: Outbox::new(reply, bare, keep), keep, scrape, query };
        self.deadline = now + HTTP_WRITE_TIMEOUT;
    }

    /// Answers something that is not a request, and closes: what follows cannot be understood either.
    fn refuse(&mut self, code: Code, why: &str, now: Instant, site: &Site) -> Progress {
        site.own.answered(Path::Other, code);
        self.begin(Reply::error(code, why), None, now);
        self.send(now, &site.own)
    }

    fn send(&mut self, now: Instant, own: &OwnMetrics) -> Progress {
        let State::Sending { response, keep, scrape, .. } = &mut self.state else {
            return Progress::Again;
        };
        match response.send(&mut self.stream) {
            Ok(()) if response.goes_on() => return Progress::Again,
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waiting,
            Err(_) => return Progress::Ended,
        }
        if let Some(since) = scrape {
            own.scraped(since.elapsed());
        }
        if *keep {
            (self.state, self.idle_since) = (State::Reading, now);
            let begun = self.filled > 0;
            self.deadline = now + if begun { self.limits.request_time } else { HTTP_IDLE_TIMEOUT };
        } else {
            self.stream.end();
            self.state = State::Closing;
            self.deadline = now + HTTP_LINGER;
        }
        Progress::Again
    }

    fn read(&mut self, now: Instant, site: &Site) -> Progress {
        if self.buffer.is_empty() {
            self.buffer = vec![0; self.limits.header_bytes].into();
        }
        loop {
            match parse(&self.buffer[..self.filled], &site.rules) {
                Parsed::Whole(request, len) => {
                    self.buffer.copy_within(len..self.filled, 0);
                    self.filled -= len;
                    self.state = State::Asked { request, since: now };
                    return Progress::Asked;
                }
                Parsed::Head(mut request, len, form) => {
                    let here = form.min(self.filled - len);
                    let Asks::Api(call) = &mut request.asks else { return Progress::Ended };
                    call.body.extend_from_slice(&self.buffer[len..len + here]);
                    self.buffer.copy_within(len + here..self.filled, 0);
                    self.filled -= len + here;
                    self.state = State::Form { request, missing: form - here };
                    return self.read_form(now, site);
                }
                Parsed::Refused(code, why) => {
                    return self.refuse(code, why, now, site);
                }
                Parsed::Partial if self.filled == self.buffer.len() => {
                    let why = "the request line and headers are too long";
                    return self.refuse(Code::HeaderTooLarge, why, now, site);
                }
                Parsed::Partial if self.all_read => return Progress::Ended,
                Parsed::Partial => {}
            }
            match self.stream.read(&mut self.buffer[self.filled..]) {
                Ok(0) => self.all_read = true,
                Ok(len) => {
                    if self.filled == 0 && self.answered > 0 {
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

    fn read_away(&mut self) -> Progress {
        let mut waste = [0; 4096];
        match self.stream.read(&mut waste) {
            Ok(0) => Progress::Ended,
            Ok(_) => Progress::Again,
            Err(error) if error.kind() == ErrorKind::Interrupted => Progress::Again,
            Err(error) if error.kind() == ErrorKind::WouldBlock => Progress::Waiting,
            Err(_) => Progress::Ended,
        }
    }
}
