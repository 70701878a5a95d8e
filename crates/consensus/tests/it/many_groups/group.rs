//! A small model of a Raft group with pre-votes, which reports to the public probe.
//!
//! Each tick has two halves, so that a healthy write takes the millisecond between them. Times are in ticks.

use super::fault::{Faults, GroupFault};
use std::collections::VecDeque;
use std::time::Duration;
use tachometer::Registry;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Node, PendingRequest, Probe, Reply, Request, Requests, Role};

const ELECTION_TIMEOUT: u64 = 3;
const CLIENT_TIMEOUT: u64 = 10;
/// How long a late application holds its replies back.
const DELAY: u64 = 2;

struct Replica {
    id: u64,
    node: Node,
    requests: Requests,
    probe: Probe,
    term: u64,
    role: Role,
    /// When it last heard from its leader, or as a leader from a follower.
    heard_at: u64,
    last: u64,
    durable: u64,
    committed: u64,
    applied: u64,
    /// The start and the last index of the append in progress.
    append: Option<(u64, u64)>,
    /// The start and the index of each write that has no reply.
    writes: VecDeque<(u64, u64, PendingRequest)>,
}

impl Replica {
    fn set_role(&mut self, term: u64, role: Role, now: u64) {
        (self.term, self.role, self.heard_at) = (term, role, now);
        self.node.set_role(term, role);
    }

    fn apply(&mut self) {
        self.node.committed(self.committed);
        let index = self.committed.min(self.durable);
        if index > self.applied {
            self.node.apply_began(self.applied + 1..index + 1);
            self.node.apply_ended(index);
            self.applied = index;
        }
    }

    fn reply(&mut self, fault: Option<GroupFault>, now: u64) {
        while let Some(&(start, index, _)) = self.writes.front() {
            let is_held = fault == Some(GroupFault::Late) && now < start + DELAY;
            let reply = if fault == Some(GroupFault::Failing) || now >= start + CLIENT_TIMEOUT {
                Reply::Failed
            } else if index <= self.applied && !is_held {
                Reply::Served
            } else {
                return;
            };
            self.writes.pop_front().unwrap().2.reply(reply);
        }
    }
}

pub struct Group {
    number: usize,
    replicas: Vec<Replica>,
    /// The appends that have arrived, with the positions of their senders and receivers.
    delivered: Vec<(usize, usize, Request)>,
}

impl Group {
    /// Starts a group that the first of its `members` leads.
    pub fn start(number: usize, members: [u64; 3], scope: impl Fn(u64) -> Registry) -> Group {
        let mut replicas = Vec::new();
        for id in members {
            let probe = Probe::register(&scope(id)).unwrap().always_ticks();
            let role = if id == members[0] { Role::Leader } else { Role::Follower(members[0]) };
            let mut node = probe.start(id);
            node.set_members(&[&members], &[]);
            node.set_role(1, role);
            node.committed(0);
            replicas.push(Replica {
                id,
                node,
                requests: probe.requests(),
                probe,
                term: 1,
                role,
                heard_at: 0,
                last: 0,
                durable: 0,
                committed: 0,
                applied: 0,
                append: None,
                writes: VecDeque::new(),
            });
        }
        Group { number, replicas, delivered: Vec::new() }
    }

    /// Ends the series of the replica `id`, as a failed scrape does.
    pub fn hide(&self, id: u64) {
        for replica in self.replicas.iter().filter(|replica| replica.id == id) {
            replica.probe.unregister();
        }
    }

    /// Moves the replica `from`, if there is one, to the node `to` with its log and its role.
    pub fn relocate(&mut self, from: u64, to: u64, scope: &Registry) {
        self.hide(from);
        let Some(replica) = self.replicas.iter_mut().find(|it| it.id == from) else { return };
        let probe = Probe::register(scope).unwrap().always_ticks();
        (replica.id, replica.node, replica.requests) = (to, probe.start(to), probe.requests());
        replica.probe = probe;
        replica.node.set_role(replica.term, replica.role);
        let members = Vec::from_iter(self.replicas.iter().map(|it| it.id));
        for replica in &mut self.replicas {
            replica.node.set_members(&[&members], &[]);
        }
    }

    /// Stops all replicas without an error, and returns their probes.
    pub fn stop(&mut self) -> Vec<Probe> {
        self.replicas.drain(..).map(|replica| replica.probe).collect()
    }

    /// Returns the positions of the replicas whose loops run.
    fn running(&self, faults: &Faults) -> Vec<usize> {
        (0..self.replicas.len()).filter(|at| !faults.is_dead(self.replicas[*at].id)).collect()
    }

    fn reaches(&self, faults: &Faults, from: usize, to: usize) -> bool {
        faults.of_group(self.number) != Some(GroupFault::Leaderless)
            && faults.reaches(self.replicas[from].id, self.replicas[to].id)
    }

    pub fn first_half(&mut self, faults: &Faults, now: u64) {
        let running = self.running(faults);
        for &at in &running {
            let replica = &mut self.replicas[at];
            replica.node.tick();
            let stays = replica.role == Role::Leader && faults.keeps_stale_leaders;
            if now > replica.heard_at + ELECTION_TIMEOUT && !stays {
                replica.set_role(replica.term, Role::PreCandidate, now);
                self.campaign(at, faults, now);
            }
        }
        let leaders = running.iter().copied().filter(|at| self.replicas[*at].role == Role::Leader);
        let leaders = Vec::from_iter(leaders);
        if let Some(&at) = leaders.iter().max_by_key(|at| self.replicas[**at].term) {
            let leader = &mut self.replicas[at];
            leader.last += 1;
            leader.writes.push_back((now, leader.last, leader.requests.start_write()));
            leader.node.proposed(leader.last..leader.last + 1, Duration::ZERO);
        } else if let Some(&at) = running.first() {
            self.replicas[at].requests.start_write().reply(Reply::Failed);
        }
        for at in leaders {
            self.replicate(at, faults, now);
        }
        for at in running {
            let replica = &mut self.replicas[at];
            if replica.append.is_none() && replica.last > replica.durable {
                replica.node.append_began(replica.durable + 1..replica.last + 1, 10);
                replica.append = Some((now, replica.last));
            }
        }
    }

    fn campaign(&mut self, at: usize, faults: &Faults, now: u64) {
        let mut has_vote = false;
        for other in (0..3).filter(|other| *other != at) {
            let Replica { id, role, .. } = self.replicas[other];
            let request = self.replicas[at].node.sent(id, Rpc::Vote, 0);
            if self.reaches(faults, at, other) && self.reaches(faults, other, at) {
                self.replicas[at].node.answered(id, Some(request));
                has_vote |= role == Role::PreCandidate;
            }
        }
        if has_vote {
            // With the longest log, no entry has to be truncated.
            self.replicas[at].last = self.replicas.iter().map(|it| it.last).max().unwrap();
            let term = self.replicas.iter().map(|it| it.term).max().unwrap() + 1;
            self.replicas[at].set_role(term, Role::Leader, now);
        }
    }

    fn replicate(&mut self, at: usize, faults: &Faults, now: u64) {
        let Replica { id, term, last, committed, .. } = self.replicas[at];
        for other in (0..3).filter(|other| *other != at) {
            let peer = self.replicas[other].id;
            let request = self.replicas[at].node.sent(peer, Rpc::AppendEntries, 10);
            if self.reaches(faults, at, other) && self.replicas[other].term <= term {
                let follower = &mut self.replicas[other];
                follower.set_role(term, Role::Follower(id), now);
                follower.node.received(id);
                (follower.last, follower.committed) = (last, committed.max(follower.committed));
                self.delivered.push((at, other, request));
            }
        }
    }

    pub fn second_half(&mut self, faults: &Faults, now: u64) {
        let (running, fault) = (self.running(faults), faults.of_group(self.number));
        for &at in &running {
            let replica = &mut self.replicas[at];
            if let Some((start, index)) = replica.append
                && now - start >= faults.ticks_to_append(replica.id)
            {
                replica.node.append_ended();
                (replica.durable, replica.append) = (index, None);
            }
        }
        for (at, other, request) in std::mem::take(&mut self.delivered) {
            if self.reaches(faults, other, at) {
                let Replica { id, durable, .. } = self.replicas[other];
                let leader = &mut self.replicas[at];
                leader.node.accepted(id, Some(request), durable);
                leader.committed = leader.committed.max(durable.min(leader.durable));
                leader.heard_at = now;
            }
        }
        for at in running {
            let replica = &mut self.replicas[at];
            if fault != Some(GroupFault::Stuck) || at > 0 {
                replica.apply();
            } else if faults.group_since == now {
                replica.node.committed(replica.committed);
                replica.node.apply_began(replica.applied + 1..replica.applied + 2);
            }
            replica.reply(fault, now);
        }
    }
}
