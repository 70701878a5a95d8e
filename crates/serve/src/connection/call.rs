//! A call on a connection: reads its form, waits for the pool, and delivers the answer.

use super::{Connection, Progress, State, Stream};
use crate::calls::{Call, Lane};
use crate::events::OPENING;
use crate::live::LiveStream;
use crate::own::Code;
use crate::request::Asks;
use crate::response::Outbox;
use crate::site::{Reply, Site, open_events};
use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Instant;
use tachometer_limits::{HTTP_LEAVE_PATIENCE, HTTP_WRITE_TIMEOUT};

impl<S: Stream> Connection<S> {
    pub(super) fn read_form(&mut self, now: Instant, site: &Site) -> Progress {
        loop {
            let State::Form { request, missing } = &mut self.state else {
                return Progress::Waiting;
            };
            if *missing == 0 {
                self.state = State::Asked { request: request.clone(), since: now };
                return Progress::Asked;
            }
            // While some is missing, the buffer is empty: all that had come belongs to the form.
            let most = self.buffer.len().min(*missing);
            let Asks::Api(call) = &mut request.asks else { return Progress::Ended };
            match self.stream.read(&mut self.buffer[..most]) {
                Ok(0) => {
                    let why = "the request body is shorter than its Content-Length";
                    return self.refuse(Code::BadRequest, why, now, site);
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

    /// Takes the waiting call, for the pool to answer by `deadline`, and what is gone once nobody waits for the answer.
    pub(crate) fn call(&mut self, deadline: Instant) -> Option<(Call, Weak<()>)> {
        let State::Asked { request, .. } = &mut self.state else { return None };
        let Asks::Api(call) = &mut request.asks else { return None };
        let taken = call.clone();
        // A stream makes the same call again.
        if !taken.is_repeated() {
            call.body = Vec::new();
        }
        let asker = Arc::new(());
        let waits = Arc::downgrade(&asker);
        self.state = State::Evaluating { request: request.clone(), asker };
        self.deadline = deadline;
        Some((taken, waits))
    }

    /// Sees whether the client leaves while its call is answered. What it says meanwhile is kept for later.
    pub(super) fn watch(&mut self, now: Instant) -> Progress {
        while !self.all_read && self.filled < self.buffer.len() {
            match self.stream.read(&mut self.buffer[self.filled..]) {
                Ok(0) => {
                    // One that closes its half alone still reads: it gets its answer, if that does not take long.
                    self.all_read = true;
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

    /// Whether a query of this connection waits, is evaluated or is being answered.
    pub(crate) fn has_query(&self) -> bool {
        match &self.state {
            State::Live(live) => live.asked.is_some() && live.call.lane() == Lane::Queries,
            State::Evaluating { request, .. } => request.asks_query(),
            State::Sending { query, .. } => *query,
            _ => false,
        }
    }

    /// Sends the answer of a call; of a tick, `is_slow` says whether the next one will take long.
    pub(crate) fn deliver(
        &mut self,
        (reply, is_slow): (Reply, bool),
        now: Instant,
        site: &Site,
    ) -> Progress {
        if let State::Live(live) = &mut self.state {
            live.call.is_slow = is_slow;
            live.push(&reply);
            self.deadline = now + HTTP_WRITE_TIMEOUT;
            return self.live_on();
        }
        let State::Evaluating { request, .. } = &self.state else { return Progress::Waiting };
        let request = request.clone();
        site.own.answered(request.path, reply.code);
        if let Asks::Api(call) = &request.asks
            && request.asks_live()
            && reply.code == Code::Ok
        {
            // It begins with the first tick.
            let mut live = LiveStream {
                call: Call { is_slow, ..call.clone() },
                out: Outbox::stream(&open_events(), OPENING),
                asked: None,
                last: (now, site.generation()),
            };
            live.push(&reply);
            self.state = State::Live(live);
            self.deadline = now + HTTP_WRITE_TIMEOUT;
            return self.live_on();
        }
        self.respond(request, reply, now, now, site)
    }
}
