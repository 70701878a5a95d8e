//! The tables in which a registry keeps the slowest operations of each metric until the next
//! snapshot.

use crate::limits::{MAX_STAGES, SLOWEST_OPERATIONS};
use crate::logging::{Level, log_message};
use crate::{Error, Registry, SlowOperation, Stamp};
use std::cmp::Reverse;
use std::sync::{Arc, Once};
use std::time::Duration;
use tachometer_kernel::slowest::Table;
use tachometer_kernel::sync::forking::{ResetInChild, reset_in_children};
use tachometer_kernel::sync::{Ordering, fence};
use tachometer_model::layout::Layout;
use tachometer_model::snapshot::slow::{SlowOperationParts, StagedMetric};

/// The number of records in a table. The records beyond [`SLOWEST_OPERATIONS`] are spares for
/// concurrent insertions.
const TABLE_CAPACITY: usize = 64;

/// An operation as a table holds it: the slot of its histogram, its ID, its start time, and the
/// duration of each of its stages in nanoseconds.
type Record = [u64; HEADER_WORDS + MAX_STAGES];
/// The number of words before the stages in a [`Record`].
const HEADER_WORDS: usize = 3;

/// The slowest operations of all series of one metric.
#[derive(Debug)]
pub(crate) struct SlowestTable {
    metric: Arc<StagedMetric>,
    table: Table<{ HEADER_WORDS + MAX_STAGES }>,
    /// Ensures that the warning about missed operations is logged only once.
    warning: Once,
}

impl SlowestTable {
    /// Returns `false` if an operation that took `total_ns` is too fast to be kept, so that the
    /// caller can skip [`SlowestTable::offer`].
    #[inline(always)]
    pub(crate) fn admits(&self, total_ns: u64) -> bool {
        self.table.admits(total_ns)
    }

    /// Adds an operation to the table if it is among the slowest. The operation took `total_ns`,
    /// and was recorded in the histogram at `slot`. `nanos` has the duration of each stage.
    #[cold]
    pub(crate) fn offer(&self, slot: u32, id: u64, start: Stamp, total_ns: u64, nanos: &[u64]) {
        self.table.offer(total_ns, || {
            let mut record: Record = Default::default();
            record[..HEADER_WORDS].copy_from_slice(&[slot.into(), id, start.to_bits()]);
            for (word, nanos) in record[HEADER_WORDS..].iter_mut().zip(nanos) {
                *word = *nanos;
            }
            record
        });
    }
}

impl ResetInChild for SlowestTable {
    fn reset_in_child(&self) {
        self.table.wipe();
    }
}

/// The tables of the slowest operations in a registry, one for each metric.
#[derive(Debug, Default)]
pub(crate) struct SlowestTables(Vec<Arc<SlowestTable>>);

/// Adds operations that another process timed to the next snapshot of `registry`. Like the
/// registry's own, only the [`SLOWEST_OPERATIONS`] slowest of each metric are kept.
#[inline]
pub fn add_slow_operations(registry: &Registry, operations: Vec<SlowOperation>) {
    registry.inner.with_tables(|tables| {
        let all = &mut tables.external_operations;
        all.extend(operations);
        all.sort_by(|a, b| a.metric().cmp(b.metric()).then(b.duration().cmp(&a.duration())));
        let by_metric = all.chunk_by(|a, b| a.metric() == b.metric());
        *all = by_metric.flat_map(|same| same.iter().take(SLOWEST_OPERATIONS).cloned()).collect();
    });
}

impl SlowestTables {
    /// Returns the table of the histogram `name`, and creates it if necessary.
    pub(crate) fn get_or_create(
        &mut self,
        name: &str,
        stages: &[&str],
    ) -> Result<Arc<SlowestTable>, Error> {
        if let Some(existing) = self.0.iter().find(|existing| existing.metric.name == name) {
            if existing.metric.stages == stages {
                return Ok(existing.clone());
            }
            let reason = format!(
                "{name} already has the stages {:?}; use the same stages for all series of a metric",
                existing.metric.stages
            );
            return Err(Error::InvalidSetting { setting: "stages", reason });
        }
        let stages = stages.iter().map(|stage| (*stage).to_owned()).collect();
        let slowest = Arc::new(SlowestTable {
            metric: Arc::new(StagedMetric { name: name.to_owned(), stages }),
            table: Table::new(SLOWEST_OPERATIONS, TABLE_CAPACITY),
            warning: Once::new(),
        });
        reset_in_children(&slowest);
        self.0.push(slowest.clone());
        Ok(slowest)
    }

    /// Stops reporting the operations of the histogram `name`, so that another can take the name.
    pub(super) fn remove(&mut self, name: &str) {
        self.0.retain(|table| table.metric.name != name);
    }

    /// Returns all tables, and removes from the list those that no handle refers to any more. The
    /// result includes the removed tables, so that their last operations are still reported.
    pub(crate) fn list_and_prune(&mut self) -> Vec<Arc<SlowestTable>> {
        let mut tables: Vec<_> =
            self.0.extract_if(.., |table| Arc::strong_count(table) == 1).collect();
        // Pairs with the release that drops a handle, so that its last operations are visible.
        fence(Ordering::Acquire);
        tables.extend(self.0.iter().cloned());
        tables
    }
}

/// The operations that were drained from the tables. They have no labels yet.
#[derive(Debug)]
pub(crate) struct DrainedOperations {
    /// Each metric that had operations, with their records.
    by_metric: Vec<(Arc<StagedMetric>, Vec<Record>)>,
    /// The time of the drain, or `None` if there were no operations.
    now: Option<Stamp>,
}

impl DrainedOperations {
    /// Empties `tables`. Call this before reading the values for a snapshot, so that the snapshot's
    /// histograms include all of these operations.
    pub(crate) fn from_tables(tables: &[Arc<SlowestTable>]) -> DrainedOperations {
        let drain = |slowest: &Arc<SlowestTable>| {
            let mut records = Vec::new();
            let missed = slowest.table.take(|record| records.push(record));
            if missed > 0 {
                let name = &slowest.metric.name;
                let threads = TABLE_CAPACITY - SLOWEST_OPERATIONS;
                let message = format!(
                    "{missed} operations of {name} were left out of its slowest, because {threads} \
                     other threads were adding one at the same time"
                );
                slowest.warning.call_once(|| log_message(Level::Warn, message));
            }
            (!records.is_empty()).then(|| (slowest.metric.clone(), records))
        };
        let by_metric: Vec<_> = tables.iter().filter_map(drain).collect();
        // Read the clock only if there are operations. The first reading calibrates the clock, and
        // a program without timers should not pay for that.
        let now = (!by_metric.is_empty()).then(Stamp::now);
        DrainedOperations { by_metric, now }
    }

    /// Returns the operations whose series are in `layout`, and the `external` ones, slowest first.
    /// `unix_now` is the Unix time at which they were drained.
    pub(crate) fn resolve(
        self,
        layout: &Layout,
        unix_now: Duration,
        external: Vec<SlowOperation>,
    ) -> Vec<SlowOperation> {
        let mut operations = external;
        for (metric, records) in self.by_metric {
            let Some((family, now)) = layout.family(&metric.name).zip(self.now) else { continue };
            for series in &family.series {
                let slot = series.source.slot().map(|slot| slot as u64);
                let series_records = records.iter().filter(|record| Some(record[0]) == slot);
                for [_slot, id, start, nanos @ ..] in series_records {
                    let age = Duration::from_nanos(now.ns_since(Stamp::from_bits(*start)));
                    let parts = SlowOperationParts {
                        metric: metric.clone(),
                        labels: series.labels.clone(),
                        id: *id,
                        start: unix_now.saturating_sub(age),
                        nanos: *nanos,
                    };
                    operations.push(parts.assemble());
                }
            }
        }
        operations.sort_by_key(|operation| (Reverse(operation.duration()), operation.start()));
        operations
    }
}
