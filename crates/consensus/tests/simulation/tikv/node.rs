//! The `Ready` loop of one simulated node of tikv's `raft`. Writing to its disk and applying
//! entries take simulated time.

use super::record::NodeTruth;
use super::requests::{Envelope, is_response};
use super::storage::{Disk, Store};
use super::waiting::Waiting;
use super::{ELECTION_TICKS, TICK};
use crate::cluster::Operation;
use crate::environment::{Environment, Id, NodeFault, Setup, ms};
use crate::stages::Activity;
use crate::truth::Check;
use raft::eraftpb::{ConfChangeV2, Entry, EntryType};
use raft::{Config, RawNode, Ready, SnapshotStatus, Storage as _};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;
use tachometer::catalogue::raft::SnapshotTrigger;
use tachometer::facade::raft::{Probe, ProbedNode};
use tokio::sync::oneshot::Sender;

pub const PAYLOAD_BYTES: usize = 100;

/// An event or request that a node handles.
pub enum Input {
    Tick,
    Message(Box<Envelope>),
    Write,
    Read,
    /// A write or a read whose outcome the application waits for.
    Awaited(Operation, Sender<bool>),
    Reconfigure(ConfChangeV2),
    /// Transfers leadership to the given node.
    Transfer(Id),
    RequestSnapshot,
    /// Reports that a message could not be delivered to the given node.
    Unreachable(Id),
    /// Reports the result of sending a snapshot to the given node, and when that began.
    SnapshotSent(Id, SnapshotStatus, Duration),
}

/// A `Ready` that is being written to the disk.
struct Write {
    /// The `Ready`'s sequence number.
    number: u64,
    started_at: Duration,
    /// When the write ends, unless the disk hangs.
    due: Duration,
    /// The index of the last entry, if there are entries.
    last_entry: Option<u64>,
    /// The last index of the snapshot that is being installed, if any.
    snapshot: Option<u64>,
    /// The messages that may be sent only after the write.
    messages: Vec<Envelope>,
    /// The `Ready` itself, if the loop waits for the write.
    awaited: Option<Ready>,
    /// The committed entries that are applied only after the write.
    committed: Vec<Entry>,
}

/// Committed entries that are being applied.
struct Batch {
    started_at: Duration,
    /// When the batch ends, unless the state machine hangs.
    due: Duration,
    entries: Vec<Entry>,
}

pub struct Node {
    id: Id,
    setup: Setup,
    /// The adapter's object that records this node's metrics. It survives restarts.
    pub probe: Probe,
    store: Store,
    /// The Raft node, wrapped by the adapter. It is `None` while the node is stopped.
    raw: Option<ProbedNode<Store>>,
    pub inbox: VecDeque<Input>,
    writes: VecDeque<Write>,
    batches: VecDeque<Batch>,
    /// The number of reads so far, which gives each read a unique context.
    reads: u64,
    waiting: Waiting,
    /// What really happened to the node, for comparison with its metrics.
    pub truth: NodeTruth,
    /// When the loop last ran, while it is stopped.
    stopped_at: Option<Duration>,
    /// When the node last ticked, if it has since it started.
    ticked_at: Option<Duration>,
}

impl Node {
    pub fn new(id: Id, setup: Setup, probe: Probe, disk: Disk) -> Node {
        let truth = NodeTruth::new(&disk);
        let store = Store(Rc::new(RefCell::new(disk)));
        let (inbox, writes, batches) = (VecDeque::new(), VecDeque::new(), VecDeque::new());
        Node {
            id,
            setup,
            probe,
            store,
            raw: None,
            inbox,
            writes,
            batches,
            reads: 0,
            waiting: Waiting::default(),
            truth,
            stopped_at: None,
            ticked_at: None,
        }
    }

    pub fn raw(&self) -> Option<&ProbedNode<Store>> {
        self.raw.as_ref()
    }

    /// Starts or restarts the node. On a restart, the new Raft node is created before the old one
    /// is dropped, as happens in an application that writes `node = probe.follow(new)`.
    pub fn start(&mut self, environment: &mut Environment) {
        let _predecessor = self.raw.take();
        self.stop(environment);
        // Give each node its own fixed election timeout, because the seed does not control the
        // random timeouts of `raft`.
        self.ticked_at = None;
        let timeout = (ELECTION_TICKS + (self.id + self.setup.seed) % 10) as usize;
        let config = Config {
            election_tick: ELECTION_TICKS as usize,
            min_election_tick: timeout,
            max_election_tick: timeout + 1,
            heartbeat_tick: 2,
            pre_vote: true,
            check_quorum: self.setup.checks_quorum,
            max_size_per_msg: 1 << 16,
            applied: self.store.0.borrow().applied,
            ..Config::new(self.id)
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut raw =
            self.probe.follow(RawNode::new(&config, self.store.clone(), &logger).unwrap());
        // The adapter learns from the first `Ready` that this loop reports appends and applies apart.
        if !raw.has_ready() {
            let ready = raw.ready();
            let _ = raw.advance_append(ready);
        }
        self.truth.started(&raw.raft, environment.now());
        self.raw = Some(raw);
    }

    pub fn stop(&mut self, environment: &mut Environment) {
        environment.disturb();
        if self.is_blocked() {
            self.truth.writes.timeline.end(Activity::AwaitingLog, environment.now());
        }
        self.raw = None;
        self.inbox.clear();
        self.writes.clear();
        self.batches.clear();
        self.waiting = Waiting::default();
        self.truth.stopped();
    }

    pub fn declare_idle(&mut self) {
        self.raw.iter_mut().for_each(ProbedNode::idle);
    }

    /// Whether the loop is waiting for a write, and so handles nothing else.
    fn is_blocked(&self) -> bool {
        self.writes.front().is_some_and(|write| write.awaited.is_some())
    }

    /// Ticks the node. If the loop is blocked, at most one tick is queued for later, like a timer
    /// that skips missed ticks.
    pub fn tick(&mut self, environment: &mut Environment) {
        if self.raw.is_some() && !self.is_blocked() && self.stopped_at.is_none() {
            self.handle(Input::Tick, environment);
        } else if !self.inbox.iter().any(|input| matches!(input, Input::Tick)) {
            self.inbox.push_back(Input::Tick);
        }
    }

    /// Returns when the oldest write ends, or `None` if there is none or the disk hangs.
    fn write_due(&self, environment: &Environment) -> Option<Duration> {
        let write = self.writes.front().filter(|_| !environment.has(self.id, NodeFault::HungDisk));
        write.map(|write| write.due)
    }

    /// Returns when the oldest batch ends, or `None` if there is none or it cannot proceed.
    fn batch_due(&self, environment: &Environment) -> Option<Duration> {
        let is_stuck = self.is_blocked() || environment.has(self.id, NodeFault::HungApply);
        self.batches.front().filter(|_| !is_stuck).map(|batch| batch.due)
    }

    /// Returns the next time at which [`Node::work`] has something to do.
    pub fn next_work(&self, environment: &Environment) -> Option<Duration> {
        self.raw.as_ref().filter(|_| self.stopped_at.is_none())?;
        let input = (!self.inbox.is_empty() && !self.is_blocked()).then(|| environment.now());
        [input, self.write_due(environment), self.batch_due(environment)]
            .into_iter()
            .flatten()
            .min()
    }

    /// Finishes the writes and batches that are due, then handles the inbox and each `Ready`.
    pub fn work(&mut self, environment: &mut Environment, outbox: &mut Vec<Envelope>) {
        if self.raw.is_none() {
            return self.inbox.clear();
        }
        let now = environment.now();
        if environment.has(self.id, NodeFault::StoppedLoop) {
            self.stopped_at.get_or_insert(now);
            return;
        }
        if let Some(stopped_at) = self.stopped_at.take() {
            self.truth.requests.blocked(stopped_at + 2 * TICK..now);
        }
        while self.write_due(environment).is_some_and(|due| due <= now) {
            self.finish_write(environment, outbox);
        }
        if self.is_blocked() {
            return;
        }
        while self.batch_due(environment).is_some_and(|due| due <= now) {
            self.finish_batch(environment);
        }
        while let Some(input) = self.inbox.pop_front() {
            self.handle(input, environment);
        }
        while !self.is_blocked() && self.raw.as_ref().unwrap().has_ready() {
            self.handle_ready(environment, outbox);
        }
        self.waiting.answer(&self.raw.as_ref().unwrap().raft);
    }

    fn handle(&mut self, input: Input, environment: &mut Environment) {
        let raw = self.raw.as_mut().unwrap();
        let truth = &mut self.truth;
        let now = environment.now();
        let (mut request, earlier_messages) = (None, raw.raft.msgs.len());
        let is_tick = matches!(input, Input::Tick);
        match input {
            Input::Tick => {
                raw.tick();
                truth.ticked(now);
                self.ticked_at = Some(now);
            }
            Input::Message(envelope) => {
                truth.receiving(&raw.raft, &envelope, now);
                request = envelope.request;
                let _ = raw.step(envelope.message);
            }
            Input::Write => {
                let is_accepted = raw.propose(Vec::new(), vec![0; PAYLOAD_BYTES]).is_ok();
                truth.proposed(&raw.raft, is_accepted, now);
            }
            Input::Reconfigure(change) => {
                let is_accepted = raw.propose_conf_change(Vec::new(), change).is_ok();
                truth.proposed(&raw.raft, is_accepted, now);
            }
            Input::Read => {
                self.reads += 1;
                raw.read_index(self.reads.to_le_bytes().into());
                truth.read_requested(self.reads, now);
            }
            Input::Awaited(operation, sender) => self.waiting.submit(raw, operation, sender),
            Input::Transfer(to) => raw.transfer_leader(to),
            Input::RequestSnapshot => drop(raw.request_snapshot()),
            Input::Unreachable(id) => {
                raw.report_unreachable(id);
                truth.requests.unreachable(id);
            }
            Input::SnapshotSent(id, status, sent_at) => {
                truth.requests.snapshot_sent(id, status, now - sent_at);
                raw.report_snapshot(id, status);
                let outcome =
                    if status == SnapshotStatus::Finish { "send,ok" } else { "send,error" };
                truth.tally.add("snapshot_transfers_total", outcome, 1);
            }
        }
        let responses = raw.raft.msgs[earlier_messages..].iter().filter(|sent| is_response(sent));
        truth.requests.answered.extend(responses.map(|_| request));
        truth.record_state(&raw.raft, environment);
        if is_tick {
            truth.record_quorum(&raw.raft, now);
        }
    }

    fn handle_ready(&mut self, environment: &mut Environment, outbox: &mut Vec<Envelope>) {
        let (raw, now) = (self.raw.as_mut().unwrap(), environment.now());
        let mut ready = raw.ready();
        self.waiting.confirm(ready.read_states());
        self.truth.record_ready(&raw.raft, &ready, now);
        outbox.extend(self.truth.send(ready.take_messages(), now));
        let snapshot =
            (!ready.snapshot().is_empty()).then(|| ready.snapshot().get_metadata().index);
        if snapshot.is_some() {
            // The snapshot includes the entries that are waiting to be applied, so discard them.
            for batch in &mut self.batches {
                batch.entries.clear();
            }
        }
        let mut committed = ready.take_committed_entries();
        let messages = self.truth.send(ready.take_persisted_messages(), now);
        let needs_disk = ready.must_sync();
        let due = if needs_disk { now + environment.write_time(self.id) } else { now };
        let (number, last_entry) = (ready.number(), ready.entries().last().map(|last| last.index));
        let awaited = if self.setup.writes_in_background {
            self.store.0.borrow_mut().write(&ready);
            raw.advance_append_async(ready);
            None
        } else {
            self.truth.writes.timeline.begin(Activity::AwaitingLog, now);
            Some(ready)
        };
        let is_blocked = awaited.is_some() && needs_disk;
        self.writes.push_back(Write {
            number,
            started_at: now,
            due,
            last_entry,
            snapshot,
            messages,
            awaited,
            committed: if is_blocked { std::mem::take(&mut committed) } else { Vec::new() },
        });
        self.begin_batch(committed, environment);
        if !needs_disk && self.writes.len() == 1 {
            self.finish_write(environment, outbox);
        }
    }

    fn finish_write(&mut self, environment: &mut Environment, outbox: &mut Vec<Envelope>) {
        let (raw, now) = (self.raw.as_mut().unwrap(), environment.now());
        let write = self.writes.pop_front().unwrap();
        let tally = &mut self.truth.tally;
        let took = now - write.started_at;
        if write.snapshot.is_some() {
            tally.time("snapshot_apply_duration_seconds", took);
            tally.add("snapshot_transfers_total", "receive,ok", 1);
        } else if write.last_entry.is_some() {
            tally.time("log_append_duration_seconds", took);
        }
        if let Some(index) = write.last_entry {
            self.truth.writes.reached(index, |entry| &mut entry.durable, now);
        }
        outbox.extend(write.messages);
        let mut committed = Vec::new();
        if let Some(ready) = write.awaited {
            self.store.0.borrow_mut().write(&ready);
            let mut light = raw.advance_append(ready);
            self.truth.writes.timeline.end(Activity::AwaitingLog, now);
            self.truth.requests.blocked(write.started_at..now);
            self.truth.record_batch(light.committed_entries());
            outbox.extend(self.truth.send(light.take_messages(), now));
            committed = light.take_committed_entries();
        } else {
            raw.on_persist_ready(write.number);
        }
        if let Some(index) = write.snapshot {
            raw.advance_apply_to(index);
            self.truth.reads.applied(index, now);
            for batch in self.batches.drain(..) {
                self.truth.tally.time("apply_duration_seconds", now - batch.started_at);
            }
        }
        self.truth.record_state(&raw.raft, environment);
        self.begin_batch(write.committed, environment);
        self.begin_batch(committed, environment);
    }

    fn begin_batch(&mut self, entries: Vec<Entry>, environment: &mut Environment) {
        if !entries.is_empty() {
            let started_at = environment.now();
            self.batches.push_back(Batch {
                started_at,
                due: started_at + environment.apply_time(self.id),
                entries,
            });
        }
    }

    fn finish_batch(&mut self, environment: &mut Environment) {
        let Some(last) = self.batches[0].entries.last().map(|entry| entry.index) else {
            // A snapshot has replaced this batch's entries. Keep the batch waiting: `finish_write`
            // ends it once the snapshot is installed.
            self.batches[0].due = Duration::MAX;
            return;
        };
        let raw = self.raw.as_mut().unwrap();
        let batch = self.batches.pop_front().unwrap();
        for entry in &batch.entries {
            if entry.get_entry_type() == EntryType::EntryConfChangeV2 {
                let change: ConfChangeV2 =
                    protobuf::Message::parse_from_bytes(&entry.data).unwrap();
                let members = raw.apply_conf_change(&change).unwrap();
                self.store.0.borrow_mut().members = members;
                self.truth.reconfigured(&raw.raft, environment.now());
            }
        }
        self.store.0.borrow_mut().applied = last;
        raw.advance_apply_to(last);
        let took = environment.now() - batch.started_at;
        self.truth.tally.time("apply_duration_seconds", took);
        self.truth.record_state(&raw.raft, environment);
        self.truth.applied(last, environment.now());
        // Once the log has 400 applied entries, report a snapshot (8 bytes per entry, built in
        // 7 ms) and purge all but the last 100 of those entries.
        if self.setup.compacts && last >= self.store.first_index().unwrap() + 400 {
            raw.snapshot_created(SnapshotTrigger::Size, last, 8 * last, ms(7));
            self.store.0.borrow_mut().purge(last - 100);
            self.truth.compacted(last, 8 * last, ms(7));
        }
    }

    /// Compares the node's series with what really happened.
    pub fn check(&mut self, environment: &Environment, check: &mut Check<'_>) {
        // Returns the start times of the selected writes in progress.
        let writes = |select: fn(&Write) -> bool| -> Vec<_> {
            self.writes.iter().filter(|write| select(write)).map(|write| write.started_at).collect()
        };
        let ready = check.operations(
            "ready",
            &writes(|write| write.awaited.is_some() && write.snapshot.is_none()),
        );
        let log_write = check.operations(
            "log_write",
            &writes(|write| write.last_entry.is_some() && write.snapshot.is_none()),
        );
        check.operations("snapshot_install", &writes(|write| write.snapshot.is_some()));
        let batches = self.batches.iter().map(|batch| batch.started_at);
        let apply = check.operations("apply", &batches.collect::<Vec<_>>());
        check.within("unflushed_age_seconds", "", 0.0, log_write.as_secs_f64());
        // A loop shows its presence every 20 ms, and has stalled after 3 s.
        let stalled = [ms(0), ms(20)].map(|slack| {
            let silence = self.stopped_at.map(|at| (check.now - at + slack).as_secs_f64());
            silence.filter(|seconds| *seconds > 3.0).unwrap_or(0.0)
        });
        check.within("loop_stalled_seconds", "", stalled[0], stalled[1]);
        match self.ticked_at.filter(|_| self.raw.is_some()) {
            Some(ticked_at) => {
                let [least, most] = [self.stopped_at.unwrap_or(check.now), ticked_at - ms(20)]
                    .map(|since| (check.now - since).as_secs_f64());
                check.within("loop_silence_seconds", "", least, most);
            }
            None => check.has_no_value("loop_silence_seconds"),
        }
        let raft = self.raw.as_ref().map(|raw| &raw.raft);
        self.truth.check(raft, ready.max(log_write).max(apply), self.setup, environment, check);
    }
}
