//! The listener thread's event loop. Each turn accepts connections, reads requests, responds, and
//! expires overdue connections.
//!
//! The order matters. Reading precedes responding, so that the turn's snapshot is taken after all
//! the requests that it serves have arrived. Reading also precedes expiry, so that a client does
//! not time out because this thread was slow. Each connection takes one step per turn.

use super::calls::{self, Job, Lane, Pool};
use super::connection::{Connection, Progress};
use super::events::Subscriber;
use super::metrics::Limit;
use super::network::Network;
use super::scrape::{Scrape, ScrapeKey, ScrapeRenderer};
use super::service::Service;
use super::transport::{Encryption, Socket, Transport};
use mio::{Events, Interest, Poll, Token, Waker};
use std::collections::{BTreeSet, HashMap};
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tachometer_engine::resources::{Work, Working};
use tachometer_support::limits::{
    HTTP_ACCEPT_PAUSE, HTTP_IDLE_TIMEOUT, HTTP_LIVE_TIME_LIMIT, HTTP_QUERY_GRACE,
    MAX_HTTP_LIVE_STREAMS, MAX_HTTP_PAGES, MAX_HTTP_QUERIES, MAX_HTTP_REFUSALS,
};

/// Other threads wake the worker with this token when it must stop, or when results or events are
/// ready.
const WAKE: Token = Token(0);
const ACCEPT: Token = Token(1);
/// The token of the first connection. Later ones count up from it.
const FIRST_CONNECTION: usize = 2;

/// The listening socket, with its allow list and TLS configuration.
pub(super) struct Acceptor {
    pub(super) socket: Socket,
    /// An empty list allows all clients.
    pub(super) allowed: Vec<Network>,
    pub(super) encryption: Option<Encryption>,
}

impl Acceptor {
    /// Whether a client may connect. A client without an address uses a Unix socket, whose
    /// permissions control access.
    fn allows(&self, peer: Option<IpAddr>) -> bool {
        self.allowed.is_empty()
            || peer.is_none_or(|peer| self.allowed.iter().any(|network| network.contains(peer)))
    }
}

pub(super) struct Worker {
    poll: Poll,
    acceptor: Acceptor,
    /// When to call `accept` again. It stays set while the backlog may hold connections, because
    /// readiness is edge-triggered and no further event would report them.
    accept_at: Option<Instant>,
    /// Keyed by token. Tokens are never reused.
    connections: HashMap<usize, Connection<Transport>>,
    next_token: usize,
    /// Connections to step in the next turn without an event.
    runnable: Vec<usize>,
    renderer: ScrapeRenderer,
    service: Service,
    stopping: Arc<AtomicBool>,
    pool: Option<Pool>,
}

impl Subscriber for Waker {
    fn wake(&self) {
        // This fails only if the listener has stopped.
        let _ = Waker::wake(self);
    }
}

impl Worker {
    pub(super) fn new(
        mut acceptor: Acceptor,
        service: Service,
    ) -> io::Result<(Worker, Arc<Waker>, Arc<AtomicBool>)> {
        let poll = Poll::new()?;
        let waker = Arc::new(Waker::new(poll.registry(), WAKE)?);
        let stopping = Arc::<AtomicBool>::default();
        acceptor.socket.register(poll.registry(), ACCEPT)?;
        let pool = if service.calls.is_empty() {
            None
        } else {
            Some(Pool::start(service.calls.clone(), service.config.has_dashboard(), waker.clone())?)
        };
        if let Some(events) = &service.events {
            let subscriber: Arc<dyn Subscriber> = waker.clone();
            events.subscribe(Arc::downgrade(&subscriber));
        }
        let worker = Worker {
            poll,
            acceptor,
            accept_at: None,
            connections: HashMap::new(),
            next_token: FIRST_CONNECTION,
            runnable: Vec::new(),
            renderer: ScrapeRenderer::new(&service),
            service,
            stopping: stopping.clone(),
            pool,
        };
        Ok((worker, waker, stopping))
    }

    /// Runs the event loop until the listener is stopped or polling fails, then closes all
    /// connections.
    pub(super) fn run(mut self) -> io::Result<()> {
        let mut events = Events::with_capacity(1024);
        loop {
            match self.poll.poll(&mut events, self.poll_timeout()) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                // Other code in the process closed the poll descriptor, so serving is impossible.
                Err(error) => return Err(error),
            }
            let (now, _working) = (Instant::now(), Working::begin(Work::Pages));
            let mut ready = std::mem::take(&mut self.runnable);
            for event in &events {
                match event.token() {
                    // Acquire pairs with the release in `Listener::stop`.
                    WAKE if self.stopping.load(Ordering::Acquire) => return Ok(()),
                    WAKE => {
                        let streams = self
                            .connections
                            .iter()
                            .filter(|(_, connection)| connection.is_streaming());
                        ready.extend(streams.map(|(id, _)| *id));
                    }
                    ACCEPT => self.accept_at = Some(now),
                    Token(id) => ready.push(id),
                }
            }
            self.turn(ready, now);
        }
    }

    /// Returns how long to wait for events: zero if there is work, or until the next deadline.
    fn poll_timeout(&self) -> Option<Duration> {
        if !self.runnable.is_empty() {
            return Some(Duration::ZERO);
        }
        let deadlines = self.connections.values().map(Connection::deadline);
        let next = deadlines.chain(self.accept_at).min()?;
        Some(next.saturating_duration_since(Instant::now()))
    }

    fn turn(&mut self, mut ready: Vec<usize>, now: Instant) {
        if self.accept_at.is_some_and(|at| at <= now) {
            self.accept(&mut ready, now);
        }
        ready.sort_unstable();
        ready.dedup();
        let mut pending = Vec::new();
        for id in ready {
            self.with_connection(id, |connection, service| match connection.step(now, service) {
                Progress::RequestReady => {
                    pending.push(id);
                    Progress::Waiting
                }
                progress => progress,
            });
        }
        pending.retain(|id| self.admit(*id, now));
        self.dispatch_calls(&mut pending, now);
        self.answer_pending(pending);
        self.tick(now);
        self.expire(now);
        // Relaxed: the value is only a statistic.
        self.service.metrics.totals.open.store(self.connections.len() as u64, Ordering::Relaxed);
    }

    /// Accepts pending connections, up to the limit for one turn.
    fn accept(&mut self, ready: &mut Vec<usize>, now: Instant) {
        let mut extras = self.extras();
        let mut free_slots =
            self.service.limits.connections - (self.connections.len() - extras.len());
        let first_new_token = self.next_token;
        for _ in 0..self.service.limits.connections {
            // `extras` are the connections beyond the connection limit. Once there are
            // `MAX_HTTP_REFUSALS` of them, a new connection replaces the oldest.
            let is_full = free_slots == 0 && extras.len() == MAX_HTTP_REFUSALS;
            if is_full && extras.first().is_some_and(|oldest| *oldest >= first_new_token) {
                // Never evict a connection whose request has not been read yet. The next turn
                // accepts the remaining connections.
                return;
            }
            let (stream, peer) = match self.acceptor.socket.accept() {
                Ok(accepted) => accepted,
                // The client disconnected before it was accepted.
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => continue,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    // If descriptors or memory ran out, the connection stays queued. Retry after a
                    // backoff.
                    let needs_retry = error.kind() != ErrorKind::WouldBlock;
                    self.accept_at = needs_retry.then(|| now + HTTP_ACCEPT_PAUSE);
                    return;
                }
            };
            if !self.acceptor.allows(peer) {
                self.service.metrics.record_closed(Limit::Network);
                continue;
            }
            let encrypted = match &self.acceptor.encryption {
                Some(encrypt) => encrypt(stream),
                None => Ok(stream),
            };
            // Drop the connection if its TLS session cannot be allocated.
            let Ok(stream) = encrypted else { continue };
            let mut connection = if free_slots == 0 {
                Connection::extra(stream, self.service.limits, now)
            } else {
                Connection::new(stream, self.service.limits, now)
            };
            let (socket, id) = (connection.stream().socket(), self.next_token);
            let events = Interest::READABLE | Interest::WRITABLE;
            // The connection cannot be served without events, so close it.
            if self.poll.registry().register(socket, Token(id), events).is_err() {
                continue;
            }
            if is_full {
                let oldest = extras.pop_first().and_then(|id| self.connections.remove(&id));
                if oldest.is_some_and(|oldest| oldest.awaits_request()) {
                    self.service.metrics.record_refused();
                }
            }
            extras.extend(connection.is_extra().then_some(id));
            free_slots = free_slots.saturating_sub(1);
            self.next_token += 1;
            self.connections.insert(id, connection);
            ready.push(id);
        }
    }

    /// Returns the connections beyond the limit, oldest first.
    fn extras(&self) -> BTreeSet<usize> {
        self.connections
            .iter()
            .filter(|(_, connection)| connection.is_extra())
            .map(|(id, _)| *id)
            .collect()
    }

    /// Returns `true` if the waiting request of connection `id` may be answered. Otherwise rejects
    /// the request.
    ///
    /// A connection beyond the limit takes a free slot, or replaces the connection that has been
    /// idle longest. If neither is possible, only a health probe is answered.
    fn admit(&mut self, id: usize, now: Instant) -> bool {
        if !self.connections.get(&id).is_some_and(Connection::is_extra) {
            return true;
        }
        let admitted = self.connections.len() - self.extras().len();
        let has_slot = admitted < self.service.limits.connections || self.close_longest_idle(now);
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        if has_slot {
            connection.admit();
        } else if !connection.prepare_if_probe() {
            self.with_connection(id, |connection, service| {
                connection.reject_over_limit(now, service)
            });
            return false;
        }
        true
    }

    fn close_longest_idle(&mut self, now: Instant) -> bool {
        let connections = self.connections.iter();
        let idle = connections
            .filter_map(|(id, connection)| Some((connection.replaceable_since(now)?, *id)));
        let Some((_, id)) = idle.min() else { return false };
        self.connections.remove(&id);
        self.service.metrics.record_closed(Limit::Idle);
        true
    }

    /// Delivers the pool's results, and moves the calls among `pending` to the pool.
    fn dispatch_calls(&mut self, pending: &mut Vec<usize>, now: Instant) {
        for (Job { connection: id, call, .. }, reply) in
            self.pool.as_ref().map(Pool::take_finished).unwrap_or_default()
        {
            self.with_connection(id, |connection, service| {
                connection.deliver(reply, call.is_slow, now, service)
            });
        }
        let Some(pool) = &self.pool else { return };
        let mut refused = Vec::new();
        let limit = self.service.calls.time_limit().saturating_add(HTTP_QUERY_GRACE);
        let deadline = now.checked_add(limit).unwrap_or(now + HTTP_IDLE_TIMEOUT);
        let mut query_count =
            self.connections.values().filter(|connection| connection.has_query()).count();
        let mut viewer_count =
            self.connections.values().filter(|connection| connection.is_live()).count();
        pending.retain(|id| {
            let Some(connection) = self.connections.get_mut(id) else { return false };
            let wants_live_stream = connection.wants_live_stream();
            let Some((call, requester)) = connection.take_call(deadline) else { return true };
            let is_query = call.lane() == Lane::Queries;
            let refusal = if wants_live_stream && viewer_count >= MAX_HTTP_LIVE_STREAMS {
                Some(calls::too_many_viewers())
            } else {
                (is_query && query_count >= MAX_HTTP_QUERIES).then(calls::too_many_queries)
            };
            match refusal {
                Some(reply) => refused.push((*id, reply)),
                None => {
                    viewer_count += usize::from(connection.is_live());
                    query_count += usize::from(is_query);
                    pool.submit(Job { connection: *id, call, requester });
                    // Step the connection again, because the client may already have disconnected.
                    self.runnable.push(*id);
                }
            }
            false
        });
        for (id, reply) in refused {
            self.with_connection(id, |connection, service| {
                connection.deliver(reply, false, now, service)
            });
        }
    }

    /// Submits the dashboard updates (*ticks*) that are due.
    fn tick(&mut self, now: Instant) {
        let Some(pool) = &self.pool else { return };
        if !self.connections.values().any(Connection::is_live) {
            return;
        }
        let (generation, pace) = (self.service.generation(), self.service.pace());
        let deadline = now + HTTP_LIVE_TIME_LIMIT + HTTP_QUERY_GRACE;
        for (id, connection) in &mut self.connections {
            if let Some((call, requester)) = connection.tick(now, deadline, generation, pace) {
                pool.submit(Job { connection: *id, call, requester });
            }
        }
    }

    /// Responds to the `pending` requests from one snapshot, rendering each combination of format,
    /// coding and filter once. Scrapes beyond the render limit wait for the next turn.
    fn answer_pending(&mut self, pending: Vec<usize>) {
        let mut keys: Vec<ScrapeKey> = Vec::new();
        let mut to_answer = Vec::with_capacity(pending.len());
        for id in pending {
            let requested = self.connections.get(&id).and_then(Connection::requested_scrape);
            let key_index = match requested {
                None => None,
                Some(key) => match keys.iter().position(|other| other.is_same_response(key)) {
                    Some(index) => {
                        // Take a fresh snapshot if any of the requests needs one.
                        keys[index].query.latest &= key.query.latest;
                        Some(index)
                    }
                    None if keys.len() == self.service.limits.renders => {
                        self.runnable.push(id);
                        continue;
                    }
                    None => {
                        keys.push(key.clone());
                        Some(keys.len() - 1)
                    }
                },
            };
            to_answer.push((id, key_index));
        }
        let scrapes = self.render(&keys);
        // Rendering may have taken a while.
        let now = Instant::now();
        for (id, index) in to_answer {
            let scrape = index.and_then(|index| scrapes.get(index)).cloned();
            self.with_connection(id, |connection, service| connection.answer(scrape, now, service));
        }
    }

    /// Renders a response for each of `keys`, all from the same snapshot. Returns an empty list
    /// once the engine has stopped.
    fn render(&mut self, keys: &[ScrapeKey]) -> Vec<Scrape> {
        if keys.is_empty() {
            return Vec::new();
        }
        self.evict_oldest_scrapes(keys.len());
        let allow_cached = keys.iter().all(|key| key.query.latest);
        let Some(snapshot) = self.service.snapshot(allow_cached) else { return Vec::new() };
        keys.iter().map(|key| self.renderer.render(&snapshot, key)).collect()
    }

    /// Frees capacity for `additional` scrape responses, by closing the connections whose clients
    /// are still reading the oldest responses.
    fn evict_oldest_scrapes(&mut self, additional: usize) {
        let mut in_flight: BTreeSet<u64> =
            self.connections.values().filter_map(Connection::sending_scrape).collect();
        while in_flight.len() + additional > MAX_HTTP_PAGES {
            let Some(oldest) = in_flight.pop_first() else { return };
            self.connections.retain(|_, connection| {
                let keep = connection.sending_scrape() != Some(oldest);
                if !keep {
                    self.service.metrics.record_closed(Limit::Scrapes);
                    self.service.metrics.scrape_failed("clients read too slowly, so the connections with the oldest responses are closed");
                }
                keep
            });
        }
    }

    fn expire(&mut self, now: Instant) {
        let overdue = self.connections.iter().filter(|(_, c)| c.deadline() <= now);
        let overdue: Vec<usize> = overdue.map(|(id, _)| *id).collect();
        for id in overdue {
            self.with_connection(id, |connection, service| connection.expire(now, service));
        }
    }

    /// Applies `action` to a connection if it still exists, and handles the resulting progress.
    fn with_connection(
        &mut self,
        id: usize,
        action: impl FnOnce(&mut Connection<Transport>, &Service) -> Progress,
    ) {
        match self.connections.get_mut(&id).map(|connection| action(connection, &self.service)) {
            None | Some(Progress::Waiting) => {}
            Some(Progress::Again | Progress::RequestReady) => self.runnable.push(id),
            Some(Progress::Ended) => drop(self.connections.remove(&id)),
        }
    }
}
