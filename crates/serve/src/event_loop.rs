//! The listener thread's event loop. Each iteration accepts connections, reads
//! requests, responds, and expires overdue connections. API calls may be slow, so they are
//! passed to a thread pool.
//!
//! The order matters. Reading precedes responding, so that the iteration's snapshot is taken after
//! all the requests that it serves have arrived. Reading also precedes expiry, so that a client
//! does not time out because this thread was slow. Each iteration calls [`Connection::step`] at
//! most once for each connection.
//!
//! A few *excess* connections are accepted beyond the connection limit, so that a listener at its
//! limit still answers health probes.

use crate::connection::{Connection, Progress};
use crate::dashboard::UpdateSchedule;
use crate::dispatch::{ApiCall, Job, Pool, Queue, too_many_dashboards, too_many_queries};
use crate::events::Subscriber;
use crate::limits::{
    HTTP_ACCEPT_PAUSE, HTTP_IDLE_TIMEOUT, HTTP_LIVE_TIME_LIMIT, HTTP_QUERY_GRACE,
    MAX_HTTP_LIVE_STREAMS, MAX_HTTP_PAGES, MAX_HTTP_QUERIES, MAX_HTTP_REFUSALS,
};
use crate::metrics::CloseReason;
use crate::request::Route;
use crate::scrape::ScrapeKey;
use crate::service::Service;
use crate::transport::{Accepted, Encryption, Socket, aborted};
use mio::{Events, Poll, Token, Waker};
use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tachometer_engine::resources::{CpuGuard, Work};
use tachometer_engine::runtime::EngineHandle;
use tachometer_support::worker::Mailbox;

/// Other threads wake the event loop with this token when it must stop, or when the results of
/// calls or new alert events are ready.
const WAKE: Token = Token(0);
/// The token of the listening socket.
const ACCEPT: Token = Token(1);
/// The token of the first connection. Later ones count up from it.
const FIRST_CONNECTION: usize = 2;

pub(crate) struct EventLoop {
    poll: Poll,
    pub(crate) waker: Arc<Waker>,
    socket: Socket,
    encryption: Option<Encryption>,
    /// When to call `accept` again. It stays set while the backlog may hold connections, because
    /// readiness is edge-triggered and no further event would report them.
    next_accept_at: Option<Instant>,
    /// Keyed by ID, which is the connection's token. IDs increase, and are never reused.
    connections: HashMap<usize, Connection>,
    next_token: usize,
    /// Connections to step in the next iteration, even if they get no readiness event.
    runnable_ids: Vec<usize>,
    /// The pending scrapes, oldest first.
    scrapes: Vec<ScrapeBatch>,
    service: Arc<Service>,
    /// `None` if there is neither a query API nor a custom endpoint.
    pool: Option<Pool>,
}

/// Connections that wait for the same scrape response.
struct ScrapeBatch {
    key: ScrapeKey,
    connections: Vec<usize>,
}

impl Subscriber for Waker {
    #[cfg(all(feature = "history", feature = "rules"))]
    fn wake(&self) {
        // This fails only if the listener has stopped.
        let _ = Waker::wake(self);
    }
}

impl EventLoop {
    pub(crate) fn new(
        socket: Socket,
        encryption: Option<Encryption>,
        service: Service,
    ) -> io::Result<EventLoop> {
        let poll = Poll::new()?;
        let waker = Arc::new(Waker::new(poll.registry(), WAKE)?);
        socket.register(poll.registry(), ACCEPT)?;
        let pool = if service.dispatcher.is_empty() {
            None
        } else {
            Some(Pool::start(&service.dispatcher, service.config.has_dashboard(), &waker)?)
        };

        if let Some(events) = &service.config.events {
            events.subscribe(&waker);
        }

        Ok(EventLoop {
            poll,
            waker,
            socket,
            encryption,
            next_accept_at: None,
            connections: HashMap::new(),
            next_token: FIRST_CONNECTION,
            runnable_ids: Vec::new(),
            scrapes: Vec::new(),
            service: Arc::new(service),
            pool,
        })
    }

    /// Runs the event loop until `mailbox` is stopped or polling fails, then closes all
    /// connections.
    pub(crate) fn run(mut self, mailbox: &Mailbox) -> io::Result<()> {
        let mut events = Events::with_capacity(1024);
        loop {
            match self.poll.poll(&mut events, self.poll_timeout()) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                // Other code in the process closed the poll descriptor, so serving is impossible.
                Err(error) => return Err(error),
            }

            // Attribute this thread's CPU time to serving HTTP requests.
            let _cpu_guard = CpuGuard::begin(Work::Responses);
            let now = Instant::now();
            let mut ready_ids = mem::take(&mut self.runnable_ids);
            for event in &events {
                match event.token() {
                    WAKE if mailbox.is_stopping() => return Ok(()),
                    WAKE => ready_ids.extend(self.ids_where(Connection::is_event_stream)),
                    ACCEPT => self.next_accept_at = Some(now),
                    Token(id) => ready_ids.push(id),
                }
            }
            self.run_iteration(ready_ids, now);
        }
    }

    /// Returns how long to wait for events: zero if there is work, or until the next deadline.
    fn poll_timeout(&self) -> Option<Duration> {
        if !self.runnable_ids.is_empty() || !self.scrapes.is_empty() {
            return Some(Duration::ZERO);
        }
        let deadlines = self.connections.values().map(|connection| connection.deadline);
        let next = deadlines.chain(self.next_accept_at).min()?;
        Some(next.saturating_duration_since(Instant::now()))
    }

    /// Runs one iteration of the event loop. `ready_ids` holds the IDs of the connections to step.
    fn run_iteration(&mut self, mut ready_ids: Vec<usize>, now: Instant) {
        if self.next_accept_at.is_some_and(|retry_at| retry_at <= now) {
            self.accept(&mut ready_ids, now);
        }

        ready_ids.sort_unstable();
        ready_ids.dedup();
        for &id in &ready_ids {
            self.with_connection(id, |connection| connection.step(now));
        }

        let mut calls = Vec::new();
        for id in ready_ids {
            match self.take_admitted_request(id, now) {
                None => {}
                Some(Route::Scrape(key)) => self.queue_scrape(id, key),
                Some(Route::Call(call)) => calls.push((id, call)),
                Some(Route::Events(last_id)) => {
                    self.with_connection(id, |connection| {
                        connection.open_events(last_id.as_deref(), now)
                    });
                }
                Some(route) => {
                    let reply = self.service.reply(route, None);
                    self.with_connection(id, |connection| connection.respond(reply, now));
                }
            }
        }

        self.deliver_results(now);
        self.submit_calls(calls, now);
        self.respond_to_scrapes();
        self.submit_dashboard_updates(now);
        for id in self.ids_where(|connection| connection.deadline <= now) {
            self.with_connection(id, |connection| connection.expire(now));
        }
        // Relaxed: the value is only a statistic.
        self.service.metrics.totals.open.store(self.connections.len() as u64, Ordering::Relaxed);
    }

    /// Accepts pending connections and adds their IDs to `ready_ids`. One iteration accepts at most
    /// as many connections as the connection limit.
    fn accept(&mut self, ready_ids: &mut Vec<usize>, now: Instant) {
        let limit = self.service.config.limits.connections;
        let mut excess_ids = self.ids_where(|connection| connection.is_excess);
        let first_new_token = self.next_token;
        for _ in 0..limit {
            // Once there are `MAX_HTTP_REFUSALS` excess connections, a new connection replaces the
            // oldest excess connection.
            let is_excess = self.connections.len() - excess_ids.len() == limit;
            let must_evict = is_excess && excess_ids.len() == MAX_HTTP_REFUSALS;
            if must_evict && excess_ids.first().is_some_and(|oldest| *oldest >= first_new_token) {
                // The oldest excess connection was accepted in this iteration, so its request has
                // not been read yet. Keep it, and accept the remaining connections in the next
                // iteration.
                return;
            }

            let id = self.next_token;
            let (stream, peer) = match self.accept_stream(Token(id)) {
                Ok(Some(accepted)) => accepted,
                Ok(None) => {
                    self.service.metrics.record_closed(CloseReason::Network);
                    continue;
                }
                // The client disconnected early, or its connection could not be set up.
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => continue,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    // If descriptors or memory ran out, retry after a backoff.
                    let needs_retry = error.kind() != ErrorKind::WouldBlock;
                    self.next_accept_at = needs_retry.then(|| now + HTTP_ACCEPT_PAUSE);
                    return;
                }
            };

            if must_evict {
                let oldest = self.connections.remove(&excess_ids.remove(0));
                if oldest.is_some_and(|oldest| oldest.is_awaiting_request()) {
                    self.service.metrics.record_refused();
                }
            }

            let mut connection = Connection::new(stream, peer, now, self.service.clone());
            if is_excess {
                connection.is_excess = true;
                excess_ids.push(id);
            }

            self.next_token += 1;
            self.connections.insert(id, connection);
            ready_ids.push(id);
        }
    }

    /// Accepts one connection. Returns `None` if the client is not in the allow list.
    fn accept_stream(&self, token: Token) -> io::Result<Option<Accepted>> {
        match (self.socket.accept(self.poll.registry(), token)?, &self.encryption) {
            (Some((stream, peer)), Some(encrypt)) => {
                Ok(Some((encrypt(stream).map_err(aborted)?, peer)))
            }
            (accepted, _) => Ok(accepted),
        }
    }

    /// Returns the route of the request that connection `id` has just read, unless the request is
    /// rejected because of the connection limit.
    ///
    /// An excess connection becomes a regular one if the listener is no longer at its limit, or if
    /// it can replace an idle connection. Otherwise, only a health probe is answered.
    fn take_admitted_request(&mut self, id: usize, now: Instant) -> Option<Route> {
        let connection = self.connections.get_mut(&id)?;
        let route = connection.route.take()?;
        if !connection.is_excess {
            return Some(route);
        }
        let admitted = self.connections.values().filter(|other| !other.is_excess).count();
        if admitted < self.service.config.limits.connections || self.close_longest_idle(now) {
            self.connections.get_mut(&id)?.is_excess = false;
        } else if matches!(route, Route::Health(_)) {
            self.connections.get_mut(&id)?.request_info.keep_alive = false;
        } else {
            self.with_connection(id, |connection| connection.reject_over_limit(now));
            return None;
        }
        Some(route)
    }

    /// Closes the connection that has been idle longest, provided that it has been idle for as long
    /// as the request timeout. A connection that was used more recently is kept, because its client
    /// is likely to use it again. Returns whether a connection was closed.
    fn close_longest_idle(&mut self, now: Instant) -> bool {
        let admitted = self.connections.iter().filter(|(_, connection)| !connection.is_excess);
        let idle = admitted.filter_map(|(id, connection)| Some((connection.idle_since()?, *id)));
        let Some((idle_since, id)) = idle.min() else { return false };
        if now < idle_since + self.service.config.limits.request_timeout {
            return false;
        }
        self.connections.remove(&id);
        self.service.metrics.record_closed(CloseReason::Idle);
        true
    }

    /// Passes the result of each finished call to the connection that made the call.
    fn deliver_results(&mut self, now: Instant) {
        while let Some((job, reply)) = self.pool.as_ref().and_then(Pool::next_finished) {
            self.with_connection(job.connection_id, |connection| {
                connection.deliver(job.call, reply, now)
            });
        }
    }

    /// Submits each connection's call to the pool, or rejects it if a limit has been reached.
    fn submit_calls(&mut self, calls: Vec<(usize, ApiCall)>, now: Instant) {
        if calls.is_empty() {
            return;
        }

        let timeout = self.service.dispatcher.query_timeout.saturating_add(HTTP_QUERY_GRACE);
        // The addition overflows only if the configured timeout is practically unlimited.
        let deadline = now.checked_add(timeout).unwrap_or(now + HTTP_IDLE_TIMEOUT);
        let mut queries = self.ids_where(|connection| connection.has_query).len();
        let mut dashboards = self.ids_where(Connection::is_dashboard_stream).len();
        for (id, call) in calls {
            let Some(connection) = self.connections.get_mut(&id) else { continue };

            let opens_dashboard = call.asks_for_stream() && !connection.request_info.omits_body;
            let is_query = call.queue() == Queue::Queries;
            let refusal = if opens_dashboard && dashboards >= MAX_HTTP_LIVE_STREAMS {
                too_many_dashboards()
            } else if is_query && queries >= MAX_HTTP_QUERIES {
                too_many_queries()
            } else {
                dashboards += usize::from(opens_dashboard);
                queries += usize::from(is_query);
                let cancel_token = connection.await_call(&call, deadline);
                if let Some(pool) = &self.pool {
                    pool.submit(Job { connection_id: id, call, cancel_token });
                }
                // Step the connection again, because the client may already have disconnected.
                self.runnable_ids.push(id);
                continue;
            };
            self.with_connection(id, |connection| connection.respond(refusal, now));
        }
    }

    /// Submits the dashboard updates that are due.
    fn submit_dashboard_updates(&mut self, now: Instant) {
        let Some(pool) = &self.pool else { return };
        if !self.connections.values().any(Connection::is_dashboard_stream) {
            return;
        }
        let generation = self.service.generation();
        let interval = self.service.engine.if_alive().map(EngineHandle::interval);
        let config = &self.service.config;
        let schedule = UpdateSchedule::new(interval, config.serves_rules(), config.has_backend);
        let deadline = now + HTTP_LIVE_TIME_LIMIT + HTTP_QUERY_GRACE;
        for (id, connection) in &mut self.connections {
            if let Some(call) = connection.take_due_update(now, generation, schedule) {
                let cancel_token = connection.await_call(&call, deadline);
                pool.submit(Job { connection_id: *id, call, cancel_token });
            }
        }
    }

    fn queue_scrape(&mut self, id: usize, key: ScrapeKey) {
        match self.scrapes.iter_mut().find(|batch| batch.key.is_same_response(&key)) {
            Some(batch) => {
                // Take a fresh snapshot if any of the requests needs one.
                batch.key.options.allow_cached &= key.options.allow_cached;
                batch.key.delivery.needs_length |= key.delivery.needs_length;
                batch.key.delivery.is_shared = true;
                batch.connections.push(id);
            }
            None => self.scrapes.push(ScrapeBatch { key, connections: vec![id] }),
        }
    }

    /// Responds to the pending scrapes from one snapshot. Batches beyond the render limit wait for
    /// the next iteration.
    fn respond_to_scrapes(&mut self) {
        let mut count = self.scrapes.len().min(self.service.config.limits.renders);
        if count > 0 && self.is_encoding_a_stream() {
            // That response waits for this thread rather than for its client, so it is too early to
            // tell which clients are slow. It ends or blocks soon.
            count = count.min(MAX_HTTP_PAGES.saturating_sub(self.scrapes_in_flight().len()));
        }
        if count == 0 {
            return;
        }

        let batches: Vec<_> = self.scrapes.drain(..count).collect();
        self.evict_oldest_scrapes(count);
        let allow_cached = batches.iter().all(|batch| batch.key.options.allow_cached);
        let snapshot = self.service.snapshot(allow_cached);
        for batch in batches {
            let scrape = self.service.render(snapshot.as_ref(), &batch.key);
            // Read the clock again, so that rendering does not count towards the write timeout.
            let now = Instant::now();
            for id in batch.connections {
                self.with_connection(id, |connection| {
                    connection.respond(connection.service.scrape_reply(&scrape), now)
                });
            }
        }
    }

    /// Whether a streamed scrape continues in the next iteration.
    fn is_encoding_a_stream(&self) -> bool {
        let mut runnable = self.runnable_ids.iter().filter_map(|id| self.connections.get(id));
        runnable.any(|connection| connection.outbox.is_streaming_scrape())
    }

    /// Returns the IDs of the distinct scrape responses that are being sent, oldest first.
    fn scrapes_in_flight(&self) -> Vec<u64> {
        let connections = self.connections.values();
        let mut in_flight: Vec<u64> =
            connections.filter_map(|connection| connection.outbox.scrape_in_flight()).collect();
        in_flight.sort();
        in_flight.dedup();
        in_flight
    }

    /// Frees capacity for `additional` scrape responses, by closing the connections whose clients
    /// are still reading the oldest responses. At most `MAX_HTTP_PAGES` distinct responses may be
    /// in flight at once.
    fn evict_oldest_scrapes(&mut self, additional: usize) {
        let in_flight = self.scrapes_in_flight();
        let excess = (in_flight.len() + additional).saturating_sub(MAX_HTTP_PAGES);
        for oldest in in_flight.into_iter().take(excess) {
            for id in self.ids_where(|reader| reader.outbox.scrape_in_flight() == Some(oldest)) {
                self.connections.remove(&id);
                self.service.metrics.record_closed(CloseReason::Scrapes);
                self.service.metrics.report_failed_scrape(
                    "clients read too slowly, so the connections with the oldest responses are \
                     closed",
                );
            }
        }
    }

    /// Returns the IDs of the connections that meet `condition`, oldest first.
    fn ids_where(&self, condition: impl Fn(&Connection) -> bool) -> Vec<usize> {
        let matching = self.connections.iter().filter(|(_, connection)| condition(connection));
        let mut ids: Vec<usize> = matching.map(|(id, _)| *id).collect();
        ids.sort_unstable();
        ids
    }

    /// Applies `action` to a connection if it still exists, and handles the resulting progress.
    fn with_connection(&mut self, id: usize, action: impl FnOnce(&mut Connection) -> Progress) {
        match self.connections.get_mut(&id).map(action) {
            None | Some(Progress::Waiting) => {}
            Some(Progress::Again) => self.runnable_ids.push(id),
            Some(Progress::Ended) => drop(self.connections.remove(&id)),
        }
    }
}
