//! Counts the arrivals and the late or failed operations of one of a node's [many
//! groups](crate::groups). The shared series cannot show these, because they mix all groups.
//!
//! The counts are taken when the groups are scanned. A scan that takes a count also sees what came
//! before it, such as an open request.

use crate::primitives::arrivals::Arrivals;
use crate::primitives::tally::Tally;
use crate::series::{KINDS, Kind};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use tachometer_catalogue::served::CANCELLED_PER_ANSWER;
use tachometer_catalogue::thresholds::Latencies;

/// The kinds whose arrivals are counted.
pub(crate) const CLIENTS: [Kind; 3] = [Kind::WriteRequest, Kind::ReadRequest, Kind::Read];

/// The counts of one group's requests and bad outcomes since the node's groups were last scanned.
/// For a healthy group, a scan reads only the first cache line.
#[derive(Debug, Default)]
#[repr(C, align(64))]
pub(crate) struct Symptoms {
    /// Counts the changes that neither the indexes nor the operations show. Any of them makes the
    /// next scan run the group's collectors.
    pub changes: Tally,
    pub arrivals: [Arrivals; CLIENTS.len()],
    /// Rises after any of `late` and `failed` has, so that a scan reads those only if it must.
    pub bad_outcomes: Tally,
    /// The bits of the expected latency in seconds. Relaxed: it publishes nothing.
    latency: AtomicU64,
    /// The numbers of writes and of reads that were cancelled since one was last answered. Relaxed:
    /// they publish nothing.
    cancelled: [AtomicU32; 2],
    pub late: [Tally; KINDS],
    pub failed: [Tally; KINDS],
}

impl Symptoms {
    pub fn expect(&self, limits: &Latencies) {
        self.latency.store(limits.request.to_bits(), Relaxed);
    }

    /// Called once a request of one of the [`CLIENTS`] is open.
    #[inline]
    pub fn on_arrived(&self, kind: Kind) {
        if let Some(position) = CLIENTS.iter().position(|client| *client == kind) {
            self.arrivals[position].add_one();
        }
    }

    /// Counts operations that took `duration_ns`, if that is too long.
    pub fn on_ended(&self, kind: Kind, duration_ns: u64, count: u64) {
        let limits = Latencies::expecting(f64::from_bits(self.latency.load(Relaxed)));
        let limit = match kind {
            Kind::Batch => return,
            Kind::Append => limits.append,
            Kind::Apply => limits.apply,
            Kind::RoundTrip => limits.round_trip,
            _ => limits.request,
        };
        if duration_ns as f64 > limit * 1e9 {
            self.late[kind as usize].add(count);
            self.bad_outcomes.add(1);
        }
    }

    #[inline]
    pub fn on_answered(&self, kind: Kind) {
        let cancelled = &self.cancelled[usize::from(kind == Kind::ReadRequest)];
        // Store only if the value changes, so that the threads can keep sharing the cache line.
        if cancelled.load(Relaxed) != 0 {
            cancelled.store(0, Relaxed);
        }
    }

    /// Counts a request as late if so many in a row were cancelled that the group may be unserved.
    pub fn on_cancelled(&self, kind: Kind) {
        let cancelled = &self.cancelled[usize::from(kind == Kind::ReadRequest)];
        if cancelled.fetch_add(1, Relaxed) >= CANCELLED_PER_ANSWER {
            self.late[kind as usize].add(1);
            self.bad_outcomes.add(1);
        }
    }

    pub fn on_failed(&self, kind: Kind, count: u64) {
        self.failed[kind as usize].add(count);
        self.bad_outcomes.add(1);
    }
}
