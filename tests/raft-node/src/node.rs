//! The `Ready` loop.

use crate::network::Network;
use crate::protocol::{Packed, Put, Request, Status};
use crate::store::{State, Store};
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeType, ConfChangeV2, Entry, EntryType, Message};
use raft::{INVALID_ID, RawNode, SnapshotStatus, StateRole};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use std::sync::mpsc::Receiver;
use std::thread;
use std::time::{Duration, Instant};
use tachometer::catalogue::raft::SnapshotTrigger;
use tachometer::facade::raft::ProbedNode;
use tokio::sync::{oneshot, watch};

/// The most events that one turn takes.
const MAX_BATCH: usize = 1_024;
/// A snapshot is taken after this many entries.
const SNAPSHOT_AFTER: u64 = 500;

/// The error that sends a client to another node.
pub const NOT_LEADER: &str = "this node is not the leader";

type Fallible<T = ()> = Result<T, Box<dyn Error>>;
type Reply = oneshot::Sender<Result<Option<u64>, String>>;

#[derive(Debug)]
pub enum Event {
    Job(Job),
    Message(Box<Packed<Message>>),
    Unreachable(u64),
    SnapshotSent(u64, SnapshotStatus),
}

#[derive(Debug)]
pub struct Job {
    pub request: Request,
    pub arrived: Instant,
    /// Closed when the request has timed out.
    pub reply: Reply,
}

/// What a request that was accepted still waits for.
enum Wait {
    /// Nothing. Its response is this index.
    Done(Option<u64>),
    /// The apply of the log's last entry.
    Apply,
    /// The read state with this context.
    Quorum(Vec<u8>),
}

#[derive(Debug)]
pub struct Settings {
    pub leader_tick: Duration,
    pub follower_tick: Duration,
    /// The most commands that are proposed and not applied.
    pub window: u64,
    /// The time that each command takes.
    pub work: Duration,
    pub keep_entries: u64,
    /// Whether to make the probe's optional calls.
    pub is_full: bool,
}

#[derive(Debug)]
pub struct Node {
    raft: ProbedNode<Store>,
    network: Network,
    status: watch::Sender<Status>,
    settings: Settings,
    /// The reads and writes that have not begun.
    queue: VecDeque<Job>,
    /// By the index and the term of their entry.
    proposals: BTreeMap<(u64, u64), Reply>,
    reads: BTreeMap<Vec<u8>, Reply>,
    read_count: u64,
    wants_snapshot: bool,
}

pub fn status_of(node: &RawNode<Store>) -> Status {
    let members = node.raft.prs().conf().to_conf_state();
    let known = |value: u64| (value != 0).then_some(value);
    Status {
        leader: known(node.raft.leader_id),
        voters: members.voters.into_iter().chain(members.voters_outgoing).collect(),
        learners: members.learners.into_iter().collect(),
        applied: known(node.store().applied()),
        purged: known(node.store().purged()),
    }
}

impl Node {
    pub fn new(
        raft: ProbedNode<Store>,
        network: Network,
        status: watch::Sender<Status>,
        settings: Settings,
    ) -> Self {
        let (queue, proposals, reads, read_count, wants_snapshot) = Default::default();
        Self {
            raft,
            network,
            status,
            settings,
            queue,
            proposals,
            reads,
            read_count,
            wants_snapshot,
        }
    }

    /// Runs until a file cannot be written.
    pub fn run(mut self, inbox: &Receiver<Event>) -> Fallible {
        let mut next_tick = Instant::now();
        loop {
            let has_work = self.raft.has_ready() || self.can_dequeue();
            let until = if has_work { Instant::now() } else { next_tick };
            let first = inbox.recv_timeout(until.saturating_duration_since(Instant::now())).ok();
            for event in first.into_iter().chain(inbox.try_iter()).take(MAX_BATCH) {
                self.handle(event);
            }
            let now = Instant::now();
            if now >= next_tick {
                self.raft.tick();
                let Settings { leader_tick, follower_tick, .. } = self.settings;
                let tick = if self.is_leader() { leader_tick } else { follower_tick };
                // Ticks that were missed are skipped.
                next_tick = if now < next_tick + tick { next_tick + tick } else { now + tick };
            }
            for _ in 0..MAX_BATCH {
                let job = if self.can_dequeue() { self.queue.pop_front() } else { None };
                let Some(job) = job else { break };
                self.begin(job);
            }
            if self.raft.has_ready() {
                self.handle_ready()?;
            }
            // `raft` leaves it to the application to depose a leader that was removed.
            if self.is_leader() && !self.raft.raft.promotable() {
                let term = self.raft.raft.term;
                self.raft.raft.become_follower(term, INVALID_ID);
            }
            if !self.is_leader() {
                self.proposals.clear();
            }
            self.reads.retain(|_, reply| !reply.is_closed());
            self.take_snapshot_if_due()?;
            self.status.send_replace(status_of(&self.raft));
        }
    }

    fn is_leader(&self) -> bool {
        self.raft.raft.state == StateRole::Leader
    }

    /// Whether the first request in the queue fits into the window, or only needs to be refused.
    fn can_dequeue(&self) -> bool {
        let log = &self.raft.raft.raft_log;
        let has_room = log.last_index() - log.applied < self.settings.window;
        self.queue.front().is_some_and(|job| has_room || !self.is_leader() || job.reply.is_closed())
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Job(job) => match job.request {
                Request::Put(_) | Request::Get(_) => self.queue.push_back(job),
                Request::Deadlock => {
                    let _ = job.reply.send(Ok(None));
                    loop {
                        thread::park();
                    }
                }
                _ => self.begin(job),
            },
            // This fails for a response from a node that has been removed.
            Event::Message(message) => drop(self.raft.step(message.0)),
            Event::Unreachable(id) => self.raft.report_unreachable(id),
            Event::SnapshotSent(id, status) => self.raft.report_snapshot(id, status),
        }
    }

    fn begin(&mut self, Job { request, arrived, reply }: Job) {
        if reply.is_closed() {
            return;
        }
        match self.submit(request, arrived) {
            Ok(Wait::Done(index)) => drop(reply.send(Ok(index))),
            Ok(Wait::Apply) => {
                let raft = &self.raft.raft;
                self.proposals.insert((raft.raft_log.last_index(), raft.term), reply);
            }
            Ok(Wait::Quorum(context)) => drop(self.reads.insert(context, reply)),
            Err(error) => drop(reply.send(Err(error.to_string()))),
        }
    }

    fn submit(&mut self, request: Request, arrived: Instant) -> Fallible<Wait> {
        Ok(match request {
            Request::TakeSnapshot => {
                self.wants_snapshot = true;
                Wait::Done(None)
            }
            _ if !self.is_leader() => return Err(NOT_LEADER.into()),
            Request::Put(put) => {
                let data = serde_json::to_vec(&put)?;
                if self.settings.is_full {
                    self.raft.propose_after(arrived.elapsed(), Vec::new(), data)?;
                } else {
                    self.raft.propose(Vec::new(), data)?;
                }
                Wait::Apply
            }
            Request::Get(_) if !self.raft.raft.commit_to_current_term() => {
                return Err("the leader has not committed an entry yet".into());
            }
            Request::Get(_) => {
                self.read_count += 1;
                let context = self.read_count.to_be_bytes().to_vec();
                self.raft.read_index(context.clone());
                Wait::Quorum(context)
            }
            Request::AddLearner(id) if self.raft.raft.prs().get(id).is_some() => self.change(&[])?,
            Request::AddLearner(id) if id == INVALID_ID || !self.network.knows(id) => {
                return Err(format!("start each node with --peer {id}=ADDRESS").into());
            }
            Request::AddLearner(id) => self.change(&[(ConfChangeType::AddLearnerNode, id)])?,
            Request::SetVoters(ids) => self.set_voters(&ids)?,
            Request::TransferLeader(id) => {
                self.raft.transfer_leader(id);
                Wait::Done(None)
            }
            request => unreachable!("{request:?} is handled elsewhere"),
        })
    }

    fn set_voters(&mut self, ids: &BTreeSet<u64>) -> Fallible<Wait> {
        let Status { voters, learners, .. } = status_of(&self.raft);
        if ids.is_empty() || !ids.difference(&voters).all(|id| learners.contains(id)) {
            return Err("name at least one voter, and add each new one as a learner first".into());
        }
        let added = ids.difference(&voters).map(|id| (ConfChangeType::AddNode, *id));
        let removed = voters.difference(ids).map(|id| (ConfChangeType::RemoveNode, *id));
        self.change(&Vec::from_iter(added.chain(removed)))
    }

    fn change(&mut self, steps: &[(ConfChangeType, u64)]) -> Fallible<Wait> {
        if self.raft.raft.has_pending_conf() {
            return Err("the membership may still be changing; try again".into());
        } else if steps.is_empty() {
            return Ok(Wait::Done(Some(self.raft.store().applied())));
        }
        let mut change = ConfChangeV2::new();
        for (kind, id) in steps {
            let step = change.mut_changes().push_default();
            (step.change_type, step.node_id) = (*kind, *id);
        }
        self.raft.propose_conf_change(Vec::new(), change)?;
        Ok(Wait::Apply)
    }

    fn handle_ready(&mut self) -> Fallible {
        let mut ready = self.raft.ready();
        self.send(ready.take_messages());
        for read in ready.take_read_states() {
            if let Some(reply) = self.reads.remove(&read.request_ctx) {
                let _ = reply.send(Ok(Some(read.index)));
            }
        }
        if !ready.snapshot().is_empty() {
            self.raft.mut_store().install(ready.snapshot().clone())?;
        }
        if self.settings.is_full {
            self.raft.appending();
        }
        if ready.must_sync() {
            let hard_state = self.raft.raft.hard_state();
            self.raft.mut_store().append(ready.entries(), hard_state)?;
        }
        self.send(ready.take_persisted_messages());
        let mut committed = ready.take_committed_entries();
        let mut light = self.raft.advance_append(ready);
        self.send(light.take_messages());
        committed.extend(light.take_committed_entries());
        if self.settings.is_full {
            self.raft.applying();
        }
        self.apply(&committed)?;
        self.raft.advance_apply();
        Ok(())
    }

    fn send(&self, messages: Vec<Message>) {
        messages.into_iter().for_each(|message| self.network.send(message));
    }

    fn apply(&mut self, entries: &[Entry]) -> Fallible {
        let Some(last) = entries.last() else { return Ok(()) };
        let mut change = State { index: last.index, term: last.term, ..State::default() };
        for entry in entries {
            if entry.get_entry_type() == EntryType::EntryConfChangeV2 {
                let members = ConfChangeV2::parse_from_bytes(&entry.data)?;
                change.members = Some(Packed(self.raft.apply_conf_change(&members)?));
            } else if !entry.data.is_empty() {
                let Put { key, value } = serde_json::from_slice(&entry.data)?;
                change.values.insert(key, value);
                thread::sleep(self.settings.work);
            }
        }
        self.raft.mut_store().apply(change)?;
        self.status.send_replace(status_of(&self.raft));
        for entry in entries {
            if let Some(reply) = self.proposals.remove(&(entry.index, entry.term)) {
                let _ = reply.send(Ok(Some(entry.index)));
            }
        }
        Ok(())
    }

    fn take_snapshot_if_due(&mut self) -> Fallible {
        // A new member needs a snapshot that lists it.
        let is_wanted =
            std::mem::take(&mut self.wants_snapshot) || self.raft.store().has_new_members();
        let (store, start) = (self.raft.mut_store(), Instant::now());
        let index = store.applied();
        let trigger = match index - store.snapshot_index() {
            SNAPSHOT_AFTER.. => SnapshotTrigger::Size,
            _ if is_wanted && index > 0 => SnapshotTrigger::Manual,
            _ => return Ok(()),
        };
        let (bytes, duration) = (store.take_snapshot()?, start.elapsed());
        store.compact(self.settings.keep_entries)?;
        if self.settings.is_full {
            self.raft.snapshot_created(trigger, index, bytes, duration);
        }
        Ok(())
    }
}
