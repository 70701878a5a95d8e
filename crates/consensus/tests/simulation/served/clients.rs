//! The clients and their log. A client stays with the node that last served it, follows redirects, and
//! moves on from a node that fails or does not answer.

use super::application::{Application, Response};
use super::plan::{Plan, Traffic};
use crate::cluster::{Cluster, Operation};
use crate::environment::{Id, ms};
use std::time::Duration;
use test_support::random::Random;
use tokio::sync::oneshot::Receiver;
use tokio::sync::oneshot::error::TryRecvError;

/// The clients begin when a healthy cluster has its first leader.
const START: Duration = ms(4_000);
/// The default expected latency.
pub const LATE: Duration = ms(250);
/// The time between two tries of a request, and the age at which it is not tried again.
const BACKOFF: Duration = ms(300);
const DEADLINE: Duration = ms(4_000);
/// How many redirects and refused connections make one try fail.
const HOPS: u32 = 4;

/// A request with all of its tries.
#[derive(Clone, Copy)]
pub struct Logged {
    pub sent_at: Duration,
    pub took: Duration,
    pub has_failed: bool,
    pub operation: Operation,
    /// Whether a try went to a process that was dead, paused or not listening, or got only redirects.
    pub missed_a_handler: bool,
}

impl Logged {
    pub fn has_suffered(&self) -> bool {
        self.has_failed || self.took > LATE
    }
}

struct Client {
    node: Id,
    next_at: Duration,
    open: u32,
}

struct Request {
    client: usize,
    /// Its position in the log.
    number: usize,
    operation: Operation,
    node: Id,
    hops: u32,
    /// `None` between two tries.
    response: Option<Receiver<Response>>,
    /// The end of the timeout or of the backoff.
    due_at: Duration,
}

pub struct Clients {
    traffic: Traffic,
    random: Random,
    clients: Vec<Client>,
    open: Vec<Request>,
    pub log: Vec<Logged>,
}

impl Clients {
    pub fn new(plan: &Plan, traffic: Traffic) -> Clients {
        let mut random = Random::new(plan.setup.seed ^ 1 << 40);
        let client = |nth| Client {
            node: 1 + random.below(plan.setup.voters),
            next_at: START + ms(nth * 60_000 / traffic.per_minute),
            open: 0,
        };
        let clients = (0..traffic.clients).map(client).collect();
        Clients { traffic, random, clients, open: Vec::new(), log: Vec::new() }
    }

    /// Whether a request is due, or is open and could still be in time.
    pub fn are_in_a_hurry(&self, now: Duration) -> bool {
        self.open.last().is_some_and(|request| self.log[request.number].took <= LATE)
            || self.clients.iter().any(|client| client.next_at <= now)
    }

    pub fn work(&mut self, application: &mut Application<impl Cluster>, now: Duration) {
        self.begin_requests(now);
        for mut request in std::mem::take(&mut self.open) {
            if self.proceed(&mut request, application, now) {
                self.open.push(request);
            } else {
                self.clients[request.client].open -= 1;
            }
        }
    }

    fn begin_requests(&mut self, now: Duration) {
        let Clients { traffic, random, .. } = self;
        let mean_ms = 60_000 * traffic.clients / traffic.per_minute;
        for (client, Client { node, next_at, open }) in self.clients.iter_mut().enumerate() {
            while *next_at <= now {
                *next_at +=
                    ms(if traffic.is_irregular { random.below(2 * mean_ms) } else { mean_ms });
                if traffic.is_closed_loop && *open > 0 {
                    continue;
                }
                *open += 1;
                let is_read = random.below(100) < traffic.read_percent;
                let operation = if is_read { Operation::Read } else { Operation::Write };
                let (number, node) = (self.log.len(), *node);
                self.open.push(Request {
                    client,
                    number,
                    operation,
                    node,
                    hops: 0,
                    response: None,
                    due_at: now,
                });
                self.log.push(Logged {
                    sent_at: now,
                    took: Duration::ZERO,
                    has_failed: false,
                    operation,
                    missed_a_handler: false,
                });
            }
        }
    }

    /// Returns whether the request is still open.
    fn proceed(
        &mut self,
        request: &mut Request,
        application: &mut Application<impl Cluster>,
        now: Duration,
    ) -> bool {
        let (client, logged) = (&mut self.clients[request.client], &mut self.log[request.number]);
        logged.took = now - logged.sent_at;
        if request.response.is_some() && !application.processes.handles_requests(request.node) {
            logged.missed_a_handler = true;
        }
        let next = request.node % application.processes.voters + 1;
        request.node = match request.response.as_mut().map(Receiver::try_recv) {
            None | Some(Err(TryRecvError::Empty)) if now < request.due_at => return true,
            None => client.node,
            Some(Ok(Response::Served)) => {
                client.node = request.node;
                return false;
            }
            Some(Ok(Response::Redirect(leader))) if request.hops < HOPS => leader.unwrap_or(next),
            Some(Err(TryRecvError::Closed)) if request.hops < HOPS => next,
            Some(response) => {
                if response.is_ok_and(|response| response != Response::Failed) {
                    logged.missed_a_handler = true;
                }
                if client.node == request.node {
                    client.node = next;
                }
                (request.response, request.hops, request.due_at) = (None, 0, now + BACKOFF);
                logged.has_failed = !self.traffic.retries || logged.took > DEADLINE;
                return !logged.has_failed;
            }
        };
        if request.hops > 0 {
            client.node = request.node;
        }
        request.hops += 1;
        request.response = Some(application.send(request.node, request.operation, false, now));
        request.due_at = now + self.traffic.timeout;
        true
    }
}
