//! A model of the metrics that etcd's server, WAL and transport record by hand, with shared atomics.
//!
//! The number of updates and clock reads comes from reading etcd's source. The model leaves out the
//! look-ups of labels, and the metrics of gRPC and of the store.

use crate::ready_loop::{Node, Raw};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::util::entry_approximate_size;
use raft::{LightReady, Ready};
use std::collections::VecDeque;
use std::hint::black_box;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// A classic histogram with doubling bounds from 10 µs. The values here fall into its first
/// buckets, which favours it.
struct Histogram {
    bounds: Vec<f64>,
    counts: Vec<AtomicU64>,
    sum: AtomicU64,
    count: AtomicU64,
}

impl Default for Histogram {
    fn default() -> Self {
        const BOUNDS: usize = 26;
        Self {
            bounds: (0..BOUNDS).map(|power| 1e-5 * f64::from(1 << power)).collect(),
            counts: (0..=BOUNDS).map(|_| AtomicU64::new(0)).collect(),
            sum: AtomicU64::new(0),
            count: AtomicU64::new(0),
        }
    }
}

impl Histogram {
    #[inline(never)]
    fn observe(&self, value: f64) {
        let bucket = self.bounds.iter().position(|bound| value <= *bound);
        self.counts[bucket.unwrap_or(self.bounds.len())].fetch_add(1, Relaxed);
        add_float(&self.sum, value);
        self.count.fetch_add(1, Relaxed);
    }
}

fn add_float(word: &AtomicU64, value: f64) {
    let add = |bits| Some((f64::from_bits(bits) + value).to_bits());
    let _ = word.fetch_update(Relaxed, Relaxed, add);
}

fn seconds_since(start: Instant) -> f64 {
    Instant::now().saturating_duration_since(start).as_secs_f64()
}

fn size_of_message(message: &Message) -> u64 {
    20 + message.entries.iter().map(|entry| entry_approximate_size(entry) as u64).sum::<u64>()
}

#[derive(Default)]
struct Metrics {
    apply_duration: Histogram,
    request_duration: Histogram,
    wal_write_duration: Histogram,
    wal_sync_duration: Histogram,
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
    wal_bytes: AtomicU64,
    pending: AtomicU64,
    committed: AtomicU64,
    applied: AtomicU64,
}

pub struct Etcd {
    node: Raw,
    metrics: Metrics,
    /// The index and the start of each proposal that is not applied yet.
    requests: VecDeque<(u64, Instant)>,
    syncing_since: Option<Instant>,
}

impl Etcd {
    pub fn new(node: Raw) -> Self {
        Self { node, metrics: Metrics::default(), requests: VecDeque::new(), syncing_since: None }
    }

    fn send(&self, messages: &[Message]) {
        for message in messages {
            self.metrics.sent_bytes.fetch_add(size_of_message(message), Relaxed);
            if message.get_msg_type() == MessageType::MsgAppend {
                black_box(seconds_since(Instant::now()));
            }
        }
    }

    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.metrics.apply_duration.observe(seconds_since(Instant::now()));
            black_box(Instant::now());
            if let Some(&(index, start)) = self.requests.front()
                && index <= entry.index
            {
                self.requests.pop_front();
                add_float(&self.metrics.pending, -1.0);
                self.metrics.request_duration.observe(seconds_since(start));
            }
        }
        if let Some(last) = entries.last() {
            self.metrics.applied.store(last.index, Relaxed);
        }
    }
}

impl Node for Etcd {
    fn raw(&mut self) -> &mut Raw {
        &mut self.node
    }

    fn propose(&mut self, data: Vec<u8>) {
        black_box(Instant::now());
        let start = Instant::now();
        add_float(&self.metrics.pending, 1.0);
        self.node.propose(Vec::new(), data).unwrap();
        self.requests.push_back((self.node.raft.raft_log.last_index(), start));
    }

    fn step(&mut self, message: Message) {
        self.metrics.received_bytes.fetch_add(size_of_message(&message), Relaxed);
        self.node.step(message).unwrap();
    }

    fn ready(&mut self) -> Ready {
        let ready = self.node.ready();
        self.send(ready.messages());
        self.send(ready.persisted_messages());
        for _record in 0..ready.entries().len() + usize::from(ready.hs().is_some()) {
            let start = Instant::now();
            self.metrics.wal_bytes.fetch_add(8, Relaxed);
            self.metrics.wal_write_duration.observe(seconds_since(start));
            self.metrics.wal_bytes.fetch_add(24, Relaxed);
        }
        if let Some(state) = ready.hs() {
            self.metrics.committed.store(state.commit, Relaxed);
        }
        if !ready.entries().is_empty() {
            self.syncing_since = Some(Instant::now());
        }
        self.apply(ready.committed_entries());
        ready
    }

    fn advance(&mut self, ready: Ready) -> LightReady {
        if let Some(start) = self.syncing_since.take() {
            self.metrics.wal_sync_duration.observe(seconds_since(start));
        }
        let light_ready = self.node.advance(ready);
        self.send(light_ready.messages());
        self.apply(light_ready.committed_entries());
        light_ready
    }
}
