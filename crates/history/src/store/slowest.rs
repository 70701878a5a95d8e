//! The slowest operations of each row.
//!
//! Each snapshot lists its slowest timed operations. A tier stores only some snapshots as rows, so
//! it collects the operations of all snapshots since its last row, and stores the slowest of each
//! metric with its next row. Start times are stored on the store's [timeline](super::timeline).

use crate::limits::{COARSE_SLOWEST_OPERATIONS, SLOWEST_DIVISOR};
use crate::store::Store;
use crate::store::timeline::{duration_from_millis, millis};
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;
use tachometer_engine::SlowOperation;
use tachometer_engine::columns::SlowOperationParts;
use tachometer_engine::limits::SLOWEST_OPERATIONS;

/// The slowest operations of one tier.
#[derive(Debug, Default)]
pub(crate) struct Slowest {
    /// The operations for the next row, sorted by metric and then slowest first.
    pub(super) pending: Vec<SlowOperation>,
    /// The operations of earlier rows, oldest first, with the time of the row.
    stored: VecDeque<(i64, SlowOperation)>,
    /// The estimated size of `stored`, in bytes.
    pub(super) bytes: usize,
}

/// Estimates the size of a stored operation in bytes, assuming that its labels are not shared and
/// that only half of the capacity of `stored` is in use.
fn bytes_of(operation: &SlowOperation) -> usize {
    let label_bytes =
        |(name, value): (&str, &str)| name.len() + value.len() + 2 * size_of::<String>();
    2 * size_of::<(i64, SlowOperation)>() + operation.labels().map(label_bytes).sum::<usize>()
}

/// Returns `operation` with a start that is later by `shift_ms` milliseconds, or earlier if
/// `shift_ms` is negative.
fn shifted(operation: &SlowOperation, shift_ms: i64) -> SlowOperation {
    let mut parts = SlowOperationParts::of(operation).clone();
    let shift = Duration::from_millis(shift_ms.unsigned_abs());
    parts.start = if shift_ms < 0 {
        parts.start.saturating_sub(shift)
    } else {
        parts.start.saturating_add(shift)
    };
    parts.assemble()
}

impl Slowest {
    /// Adds operations to the next row, which keeps the `max_count` slowest of each metric.
    fn add(&mut self, operations: impl Iterator<Item = SlowOperation>, max_count: usize) {
        let mut all = std::mem::take(&mut self.pending);
        all.extend(operations);
        all.sort_by(|a, b| a.metric().cmp(b.metric()).then(b.duration().cmp(&a.duration())));
        let by_metric = all.chunk_by(|a, b| a.metric() == b.metric());
        self.pending =
            by_metric.flat_map(|slowest| slowest.iter().take(max_count).cloned()).collect();
    }

    /// Drops operations, oldest first, while `should_drop` returns `true`. Its arguments are the
    /// time of the oldest operation's row, and the size of all stored operations in bytes.
    pub(crate) fn drop_while(&mut self, should_drop: impl Fn(i64, usize) -> bool) {
        while let Some((time, operation)) = self.stored.front()
            && should_drop(*time, self.bytes)
        {
            self.bytes -= bytes_of(operation);
            self.stored.pop_front();
        }
        if self.stored.capacity() > 2 * self.stored.len() {
            self.stored.shrink_to(self.stored.len() * 3 / 2);
        }
    }
}

impl Store {
    /// Adds the operations of a snapshot to the next row of each tier.
    pub(crate) fn add_slowest(&mut self, operations: &[SlowOperation]) {
        if operations.is_empty() {
            return;
        }
        for (index, tier) in self.tiers.iter_mut().enumerate() {
            let max_count = if index == 0 { SLOWEST_OPERATIONS } else { COARSE_SLOWEST_OPERATIONS };
            let with_stored_times =
                operations.iter().map(|operation| shifted(operation, self.timeline.ahead_ms));
            tier.slowest.add(with_stored_times, max_count);
        }
    }

    /// Stores the operations of the row at `time`, and drops those that are too old or do not fit.
    pub(super) fn store_slowest(&mut self, tier: usize, time: i64, operations: Vec<SlowOperation>) {
        let limit = self.memory.max_bytes / SLOWEST_DIVISOR / self.tiers.len();
        let oldest = self.timeline.without_gaps(time).saturating_sub(self.tiers[tier].span_ms);
        let slowest = &mut self.tiers[tier].slowest;
        for operation in operations {
            slowest.bytes += bytes_of(&operation);
            slowest.stored.push_back((time, operation));
        }
        slowest.drop_while(|row, bytes| bytes > limit || self.timeline.without_gaps(row) < oldest);
    }

    /// Returns the operations that overlap `from..=to`, slowest first.
    pub(crate) fn slowest(&self, from: Duration, to: Duration) -> Vec<SlowOperation> {
        let stored = self.tiers.iter().flat_map(|tier| &tier.slowest.stored);
        let overlapping = stored.filter_map(|(_, operation)| {
            let start = millis(operation.start());
            let shift_ms = self.timeline.to_engine_time(start) - start;
            let start = operation.start().saturating_sub(duration_from_millis(-shift_ms));
            let overlaps = start <= to && start.saturating_add(operation.duration()) >= from;
            overlaps.then(|| shifted(operation, shift_ms))
        });
        let mut all: Vec<_> = overlapping.collect();
        all.sort_by(|a, b| {
            let [a, b] = [a, b].map(|operation| {
                let SlowOperationParts { metric, labels, id, start, .. } =
                    SlowOperationParts::of(operation);
                (Reverse(operation.duration()), start, id, &metric.name, labels)
            });
            a.cmp(&b)
        });
        // Several tiers can have the same operation.
        all.dedup();
        all
    }
}
