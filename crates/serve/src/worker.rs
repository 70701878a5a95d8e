//! The listener's thread: waits for events, and in each turn accepts, reads, answers, and ends what
//! is overdue.
//!
//! The order within a turn is the protocol. Reading comes before answering, so that the one
//! snapshot of a turn was asked for after all requests it answers had arrived. Reading also comes
//! before expiry, so that a client is not blamed for the time that the thread itself took. A
//! connection takes one step a turn.

use super::calls::{self, Job, Lane, Pool};
use super::connection::{Connection, Progress};
use super::events::Sleeper;
use super::line::{Encryption, Line, Socket};
use super::network::Network;
use super::own::Limit;
use super::page::{Key, Page, Pages};
use super::site::Site;
use mio::{Events, Interest, Poll, Token, Waker};
use std::collections::{BTreeSet, HashMap};
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tachometer_engine::resources::{Work, Working};
use tachometer_limits::{
    HTTP_ACCEPT_PAUSE, HTTP_IDLE_TIMEOUT, HTTP_LIVE_TIME_LIMIT, HTTP_QUERY_GRACE,
    MAX_HTTP_LIVE_STREAMS, MAX_HTTP_PAGES, MAX_HTTP_QUERIES, MAX_HTTP_REFUSALS,
};

/// Another thread wakes the worker: to stop, for answers, or for events.
const WAKE: Token = Token(0);
const ACCEPT: Token = Token(1);
const FIRST_CONNECTION: usize = 2;

/// The listening socket, and who may connect.
pub(super) struct Door {
    pub(super) socket: Socket,
    /// Everybody, if it is empty.
    pub(super) allowed: Vec<Network>,
    pub(super) encryption: Option<Encryption>,
}

impl Door {
    /// Whether a client may connect. One without an address came through a Unix socket, whose mode decides.
    fn lets_in(&self, from: Option<IpAddr>) -> bool {
        self.allowed.is_empty()
            || from.is_none_or(|from| self.allowed.iter().any(|network| network.contains(from)))
    }
}

pub(super) struct Worker {
    poll: Poll,
    door: Door,
    /// When to accept without an event, if connections may be waiting.
    accept_at: Option<Instant>,
    /// By token, which is never used again.
    connections: HashMap<usize, Connection<Line>>,
    next: usize,
    /// Connections to step in the next turn without an event.
    again: Vec<usize>,
    pages: Pages,
    site: Site,
    stopping: Arc<AtomicBool>,
    pool: Option<Pool>,
}

impl Sleeper for Waker {
    fn wake(&self) {
        // Fails only if the listener is gone.
        let _ = Waker::wake(self);
    }
}

impl Worker {
    pub(super) fn new(
        mut door: Door,
        site: Site,
    ) -> io::Result<(Worker, Arc<Waker>, Arc<AtomicBool>)> {
        let poll = Poll::new()?;
        let waker = Arc::new(Waker::new(poll.registry(), WAKE)?);
        let stopping = Arc::<AtomicBool>::default();
        door.socket.register(poll.registry(), ACCEPT)?;
        let pool = match site.calls.is_empty() {
            true => None,
            false => Some(Pool::start(site.calls.clone(), site.rules.has_page(), waker.clone())?),
        };
        if let Some(events) = &site.events {
            let sleeper: Arc<dyn Sleeper> = waker.clone();
            events.wake(Arc::downgrade(&sleeper));
        }
        let worker = Worker {
            poll,
            door,
            accept_at: None,
            connections: HashMap::new(),
            next: FIRST_CONNECTION,
            again: Vec::new(),
            pages: Pages::new(&site),
            site,
            stopping: stopping.clone(),
            pool,
        };
        Ok((worker, waker, stopping))
    }

    /// The thread. Returns, and closes everything, when it is woken to stop.
    pub(super) fn run(mut self) {
        let mut events = Events::with_capacity(1024);
        loop {
            match self.poll.poll(&mut events, self.patience()) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                // The descriptor is not one any more: somebody closed what is not theirs. Nothing
                // can be served.
                Err(_) => return,
            }
            let (now, _working) = (Instant::now(), Working::begin(Work::Pages));
            let mut ready = std::mem::take(&mut self.again);
            for event in &events {
                match event.token() {
                    // Acquire, with the release in `Listener::stop`.
                    WAKE if self.stopping.load(Ordering::Acquire) => return,
                    WAKE => {
                        let streams = self.connections.iter().filter(|(_, one)| one.streams());
                        ready.extend(streams.map(|(id, _)| *id));
                    }
                    ACCEPT => self.accept_at = Some(now),
                    Token(id) => ready.push(id),
                }
            }
            self.turn(ready, now);
        }
    }

    /// How long to wait for events: not at all if there is work, else until the next deadline.
    fn patience(&self) -> Option<Duration> {
        if !self.again.is_empty() {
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
        let mut asked = Vec::new();
        for id in ready {
            self.with(id, |connection, site| match connection.step(now, site) {
                Progress::Asked => {
                    asked.push(id);
                    Progress::Waiting
                }
                progress => progress,
            });
        }
        asked.retain(|id| self.admit(*id, now));
        self.evaluate(&mut asked, now);
        self.answer(asked);
        self.tick(now);
        self.expire(now);
        // Relaxed: for whoever is curious.
        self.site.own.tally.open.store(self.connections.len() as u64, Ordering::Relaxed);
    }

    /// Accepts waiting connections, up to a turn's worth.
    fn accept(&mut self, ready: &mut Vec<usize>, now: Instant) {
        let mut extras = self.extras();
        let mut free = self.site.limits.connections - (self.connections.len() - extras.len());
        let first_new = self.next;
        for _ in 0..self.site.limits.connections {
            let is_full = free == 0 && extras.len() == MAX_HTTP_REFUSALS;
            if is_full && extras.first().is_some_and(|oldest| *oldest >= first_new) {
                // No connection is displaced before it was read. The next turn accepts the rest.
                return;
            }
            let (line, from) = match self.door.socket.accept() {
                Ok(accepted) => accepted,
                // The client was gone before it was accepted.
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => continue,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    // Without a descriptor or memory the connection keeps waiting.
                    let is_waiting = error.kind() != ErrorKind::WouldBlock;
                    self.accept_at = is_waiting.then(|| now + HTTP_ACCEPT_PAUSE);
                    return;
                }
            };
            if !self.door.lets_in(from) {
                self.site.own.closed(Limit::Network);
                continue;
            }
            let encrypted = match &self.door.encryption {
                Some(encrypt) => encrypt(line),
                None => Ok(line),
            };
            // Without memory for a session it could not be served.
            let Ok(line) = encrypted else { continue };
            let mut connection = match free {
                0 => Connection::extra(line, self.site.limits, now),
                _ => Connection::new(line, self.site.limits, now),
            };
            let (socket, id) = (connection.stream().socket(), self.next);
            let events = Interest::READABLE | Interest::WRITABLE;
            // Without events it could not be served; dropping it tells the client.
            if self.poll.registry().register(socket, Token(id), events).is_err() {
                continue;
            }
            if is_full {
                let oldest = extras.pop_first().and_then(|id| self.connections.remove(&id));
                if oldest.is_some_and(|oldest| oldest.awaits_request()) {
                    self.site.own.refused();
                }
            }
            extras.extend(connection.is_extra().then_some(id));
            free = free.saturating_sub(1);
            self.next += 1;
            self.connections.insert(id, connection);
            ready.push(id);
        }
    }

    /// Returns the connections beyond the limit, oldest first.
    fn extras(&self) -> BTreeSet<usize> {
        self.connections.iter().filter(|(_, one)| one.is_extra()).map(|(id, _)| *id).collect()
    }

    /// Decides whether the request that connection `id` has sent is answered, and rejects it otherwise.
    ///
    /// A connection beyond the limit takes a place that has become free, or that of the longest-idle connection. Failing that,
    /// only a health probe is answered.
    fn admit(&mut self, id: usize, now: Instant) -> bool {
        if !self.connections.get(&id).is_some_and(Connection::is_extra) {
            return true;
        }
        let admitted = self.connections.len() - self.extras().len();
        let has_place = admitted < self.site.limits.connections || self.close_longest_idle(now);
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        if has_place {
            connection.admit();
        } else if !connection.allow_probe() {
            self.with(id, |connection, site| connection.turn_away(now, site));
            return false;
        }
        true
    }

    fn close_longest_idle(&mut self, now: Instant) -> bool {
        let all = self.connections.iter();
        let idle = all.filter_map(|(id, one)| Some((one.replaceable_since(now)?, *id)));
        let Some((_, id)) = idle.min() else { return false };
        self.connections.remove(&id);
        self.site.own.closed(Limit::Idle);
        true
    }

    /// Has the pool answer calls, and sends what it has answered.
    fn evaluate(&mut self, asked: &mut Vec<usize>, now: Instant) {
        for (Job { connection: id, call, .. }, reply) in
            self.pool.as_ref().map(Pool::done).unwrap_or_default()
        {
            self.with(id, |connection, site| connection.deliver((reply, call.is_slow), now, site));
        }
        let Some(pool) = &self.pool else { return };
        let mut refused = Vec::new();
        let limit = self.site.calls.time_limit().saturating_add(HTTP_QUERY_GRACE);
        let deadline = now.checked_add(limit).unwrap_or(now + HTTP_IDLE_TIMEOUT);
        let mut waiting = self.connections.values().filter(|one| one.has_query()).count();
        let mut live = self.connections.values().filter(|one| one.is_live()).count();
        asked.retain(|id| {
            let Some(connection) = self.connections.get_mut(id) else { return false };
            let asks_live = connection.asks_live();
            let Some((call, asker)) = connection.call(deadline) else { return true };
            let is_query = call.lane() == Lane::Queries;
            let refusal = if asks_live && live >= MAX_HTTP_LIVE_STREAMS {
                Some(calls::too_many_viewers())
            } else {
                (is_query && waiting >= MAX_HTTP_QUERIES).then(calls::too_many)
            };
            match refusal {
                Some(reply) => refused.push((*id, reply)),
                None => {
                    live += usize::from(connection.is_live());
                    waiting += usize::from(is_query);
                    pool.submit(Job { connection: *id, call, asker });
                    // It may have left already.
                    self.again.push(*id);
                }
            }
            false
        });
        for (id, reply) in refused {
            self.with(id, |connection, site| connection.deliver((reply, false), now, site));
        }
    }

    /// Has the pool evaluate the ticks of the live page that are due.
    fn tick(&mut self, now: Instant) {
        let Some(pool) = &self.pool else { return };
        if !self.connections.values().any(Connection::is_live) {
            return;
        }
        let (generation, pace) = (self.site.generation(), self.site.pace());
        let deadline = now + HTTP_LIVE_TIME_LIMIT + HTTP_QUERY_GRACE;
        for (id, connection) in &mut self.connections {
            if let Some((call, asker)) = connection.tick((now, deadline), generation, pace) {
                pool.submit(Job { connection: *id, call, asker });
            }
        }
    }

    /// Answers those who asked, all from one snapshot: a page for each format, coding and filter, up to a turn's worth.
    /// Who asked for one more waits for the next turn.
    fn answer(&mut self, asked: Vec<usize>) {
        let mut keys: Vec<Key> = Vec::new();
        let mut due = Vec::with_capacity(asked.len());
        for id in asked {
            let wanted = self.connections.get(&id).and_then(Connection::wants_page);
            let page = match wanted {
                None => None,
                Some(key) => match keys.iter().position(|known| known.is_same_page(key)) {
                    Some(at) => {
                        keys[at].query.latest &= key.query.latest;
                        Some(at)
                    }
                    None if keys.len() == self.site.limits.renders => {
                        self.again.push(id);
                        continue;
                    }
                    None => {
                        keys.push(key.clone());
                        Some(keys.len() - 1)
                    }
                },
            };
            due.push((id, page));
        }
        let pages = self.make(&keys);
        // Making the pages took its time.
        let now = Instant::now();
        for (id, at) in due {
            let page = at.and_then(|at| pages.get(at)).cloned();
            self.with(id, |connection, site| connection.answer(page, now, site));
        }
    }

    /// The pages of one snapshot for `keys`; none once the engine has ended.
    fn make(&mut self, keys: &[Key]) -> Vec<Page> {
        if keys.is_empty() {
            return Vec::new();
        }
        self.make_room(keys.len());
        let latest_will_do = keys.iter().all(|key| key.query.latest);
        let Some(cut) = self.site.snapshot(latest_will_do) else { return Vec::new() };
        keys.iter().map(|key| self.pages.page(&cut, key)).collect()
    }

    /// Keeps the pages in memory within the limit: closes the connections that still read the oldest.
    fn make_room(&mut self, further: usize) {
        let mut sent: BTreeSet<u64> =
            self.connections.values().filter_map(Connection::sends_page).collect();
        while sent.len() + further > MAX_HTTP_PAGES {
            let Some(oldest) = sent.pop_first() else { return };
            self.connections.retain(|_, connection| {
                let keep = connection.sends_page() != Some(oldest);
                if !keep {
                    self.site.own.closed(Limit::Pages);
                    self.site.own.scrape_failed("clients read too slowly, so the connections with the oldest responses are closed");
                }
                keep
            });
        }
    }

    fn expire(&mut self, now: Instant) {
        let overdue = self.connections.iter().filter(|(_, c)| c.deadline() <= now);
        let overdue: Vec<usize> = overdue.map(|(id, _)| *id).collect();
        for id in overdue {
            self.with(id, |connection, site| connection.expire(now, site));
        }
    }

    /// Does something with a connection, if it is still there.
    fn with(&mut self, id: usize, act: impl FnOnce(&mut Connection<Line>, &Site) -> Progress) {
        match self.connections.get_mut(&id).map(|connection| act(connection, &self.site)) {
            None | Some(Progress::Waiting) => {}
            Some(Progress::Again | Progress::Asked) => self.again.push(id),
            Some(Progress::Ended) => drop(self.connections.remove(&id)),
        }
    }
}
