//! The application on the nodes, which reports each request that it handles with `Probe::requests`.
//! A request waits unseen in the socket of a paused process, and a dead process reports nothing.

use super::plan::{Kind, Traffic};
use super::processes::Processes;
use crate::cluster::{Cluster, Operation, Outcome};
use crate::environment::{Id, ms};
use std::time::Duration;
use tachometer::facade::consensus::{PendingRequest, Reply};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::oneshot::{self, Receiver, Sender};

/// How long a handler waits for Raft or for the leader.
const HANDLER_TIMEOUT: Duration = ms(10_000);

#[derive(Clone, Copy, PartialEq)]
pub enum Response {
    Served,
    Failed,
    /// Try the given leader, or any other node.
    Redirect(Option<Id>),
}

enum Stage {
    Arrived,
    InRaft(Outcome),
    Forwarded(Receiver<Response>),
    /// The forwarded request or its response is lost.
    Lost,
    RespondsAt(Duration),
}

struct Handler {
    node: Id,
    /// The start of the process that has the connection.
    process: Duration,
    operation: Operation,
    is_forwarded: bool,
    arrives_at: Duration,
    report: Option<PendingRequest>,
    stage: Stage,
    client: Sender<Response>,
}

pub struct Application<C> {
    pub processes: Processes<C>,
    traffic: Traffic,
    handlers: Vec<Handler>,
    /// The reports of the deadlocked handlers whose clients have left, by node.
    blocked: Vec<(Id, Vec<PendingRequest>)>,
}

impl<C: Cluster> Application<C> {
    pub fn new(processes: Processes<C>, traffic: Traffic) -> Self {
        let blocked = (1..=processes.voters).map(|id| (id, Vec::new())).collect();
        Application { processes, traffic, handlers: Vec::new(), blocked }
    }

    /// Sends a request to `node`. The result closes if the connection is refused or reset.
    pub fn send(
        &mut self,
        node: Id,
        operation: Operation,
        is_forwarded: bool,
        arrives_at: Duration,
    ) -> Receiver<Response> {
        let (client, response) = oneshot::channel();
        if let Some(process) = self.processes.running.get(&node).filter(|it| it.requests.is_some())
            && !self.processes.faults(node).contains(&Kind::Deaf)
        {
            let (process, report, stage) = (process.started_at, None, Stage::Arrived);
            self.handlers.push(Handler {
                node,
                process,
                operation,
                is_forwarded,
                arrives_at,
                report,
                stage,
                client,
            });
        }
        response
    }

    /// Lets each handler proceed whose process runs.
    pub fn work(&mut self, now: Duration) {
        for (id, reports) in &mut self.blocked {
            if !reports.is_empty() && !self.processes.faults(*id).contains(&Kind::Deadlock) {
                reports.clear();
            }
        }
        for mut handler in std::mem::take(&mut self.handlers) {
            let process = self.processes.running.get(&handler.node);
            let Some(process) = process.filter(|it| it.started_at == handler.process) else {
                continue;
            };
            let is_abandoned = handler.client.is_closed();
            if is_abandoned && handler.report.is_none() {
                continue;
            }
            if process.paused_at.is_some() || now < handler.arrives_at {
                self.handlers.push(handler);
                continue;
            }
            let requests = process.requests.as_ref().unwrap();
            handler.report.get_or_insert_with(|| match handler.operation {
                Operation::Write => requests.start_write(),
                Operation::Read => requests.start_read(),
            });
            let is_blocked = matches!(handler.stage, Stage::Arrived)
                && self.processes.faults(handler.node).contains(&Kind::Deadlock);
            if is_blocked && is_abandoned {
                self.blocked[handler.node as usize - 1].1.extend(handler.report);
            } else if is_abandoned && self.traffic.cancels {
                let reply = if handler.is_forwarded { Reply::Ignored } else { Reply::Cancelled };
                handler.report.unwrap().reply(reply);
            } else if !is_blocked && let Some(response) = self.proceed(&mut handler, now) {
                handler.report.unwrap().reply(match response {
                    _ if handler.is_forwarded => Reply::Ignored,
                    Response::Served => Reply::Served,
                    Response::Failed => Reply::Failed,
                    Response::Redirect(_) => Reply::Redirected,
                });
                let _ = handler.client.send(response);
            } else {
                self.handlers.push(handler);
            }
        }
    }

    fn proceed(&mut self, handler: &mut Handler, now: Duration) -> Option<Response> {
        match &mut handler.stage {
            _ if now > handler.arrives_at + HANDLER_TIMEOUT => Some(Response::Failed),
            Stage::Arrived => self.route(handler, now),
            Stage::InRaft(outcome) => match outcome.try_recv() {
                Err(TryRecvError::Empty) => None,
                Ok(true) => self.respond(handler, now),
                _ => Some(Response::Failed),
            },
            Stage::Forwarded(response) => match response.try_recv() {
                Err(TryRecvError::Empty) => None,
                Ok(Response::Served) => Some(Response::Served),
                _ => Some(Response::Failed),
            },
            Stage::Lost => None,
            Stage::RespondsAt(time) => (now >= *time).then_some(Response::Served),
        }
    }

    fn route(&mut self, handler: &mut Handler, now: Duration) -> Option<Response> {
        let (cluster, node) = (&mut self.processes.cluster, handler.node);
        handler.stage = match cluster.leader_known_to(node) {
            Some(leader) if leader == node => {
                Stage::InRaft(cluster.submit(node, handler.operation))
            }
            Some(leader) if self.traffic.forwards && !handler.is_forwarded => {
                match cluster
                    .environment(|it| Some(it.transit(node, leader)? + it.transit(leader, node)?))
                {
                    Some(delay) => {
                        Stage::Forwarded(self.send(leader, handler.operation, true, now + delay))
                    }
                    None => Stage::Lost,
                }
            }
            None if !self.traffic.redirects_blindly => return Some(Response::Failed),
            leader => return Some(Response::Redirect(leader)),
        };
        None
    }

    /// Applies the application's own faults to a request that Raft has served.
    fn respond(&mut self, handler: &mut Handler, now: Duration) -> Option<Response> {
        for kind in self.processes.faults(handler.node) {
            let draw = self.processes.cluster.environment(|it| it.random.below(1_000));
            match kind {
                Kind::Errors(share) if draw < share => return Some(Response::Failed),
                Kind::Delays(share) if draw < share => {
                    handler.stage = Stage::RespondsAt(now + ms(400));
                    return None;
                }
                _ => {}
            }
        }
        Some(Response::Served)
    }
}
