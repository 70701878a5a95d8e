//! The history's self-monitoring metrics, which are registered if the engine has self-monitoring
//! enabled.

use super::ending::EndingMetrics;
use super::log;
use super::store::{Store, StoreStats};
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::register_self_metrics;
use tachometer_engine::{Counter, EnumFamily, Error, Gauge, Histogram, Registry, Unit};
use tachometer_support::sync::Mutex;

tachometer_engine::labels! {
    /// Why data was deleted: it expired, or the size limit was reached.
    enum Deleted("reason") { Age = "age", Bytes = "bytes" }
}

tachometer_engine::labels! {
    /// Why rows were not written: the queue was full, or the write failed.
    enum Unwritten("reason") { Waiting = "waiting", Failed = "failed" }
}

tachometer_engine::bundle! {
    /// Metrics of the in-memory history.
    struct InMemory("tachometer_history_") {
        "History":
        /// Memory used by the history.
        bytes: Gauge = "bytes", unit(Unit::Bytes);
        /// Series in the history, including those that have ended.
        series: Gauge = "series";
        /// Chunks in the history's closed blocks.
        chunks: Gauge = "chunks";
        /// Chunks removed from the history because they expired or the memory limit was reached.
        dropped: EnumFamily<Counter, Deleted> = "dropped_chunks_total";
        /// Series that the history refused because it was full.
        refused: Counter = "refused_series_total";
        /// Rows of coarser tiers written before the end of their step because a series was reset.
        early: Counter = "early_rows_total";
        /// Times that the engine's clock was earlier than the previous snapshot.
        clock_steps: Counter = "clock_steps_total";
        /// Time to append one snapshot to the history.
        append: Histogram = "append_seconds", unit(Unit::Nanoseconds),
            buckets(tachometer_engine::runtime::WORK_BUCKETS);
    }
}

tachometer_engine::bundle! {
    /// Additional metrics of a history that is stored on disk.
    struct OnDisk("tachometer_history_log_") {
        "History on disk":
        /// History segments found damaged at startup. Each is skipped from the damage onward.
        damaged_segments: Gauge = "damaged_segments";
        /// Damaged bytes of the history that were skipped at startup.
        damaged_bytes: Gauge = "damaged_bytes", unit(Unit::Bytes);
        /// Time taken to load the history at startup.
        replay: Gauge = "replay_seconds", unit(Unit::Seconds);
        /// Disk space used by the history.
        bytes: Gauge = "bytes", unit(Unit::Bytes);
        /// Files of the history on disk.
        segments: Gauge = "segments";
        /// Bytes of the history that were written to disk.
        written: Counter = "written_bytes_total", unit(Unit::Bytes);
        /// History rows not written because the queue was full, the disk was full, or the write
        /// failed.
        dropped: EnumFamily<Counter, Unwritten> = "dropped_rows_total";
        /// History segments deleted because they expired or the size limit was reached.
        deleted: EnumFamily<Counter, Deleted> = "deleted_segments_total";
        /// Failed attempts to write, sync or delete history files.
        errors: Counter = "errors_total";
    }
}

/// Returns the declarations of the metrics that a history records about itself.
pub fn self_monitoring_declarations() -> Vec<Bundle> {
    vec![InMemory::declaration(), OnDisk::declaration(), EndingMetrics::declaration()]
}

/// The metrics of a history and of its log, if any. Records nothing if self-monitoring is off.
#[derive(Debug, Default)]
pub(super) struct SelfMetrics {
    in_memory: Option<InMemory>,
    on_disk: Option<OnDisk>,
    /// The log's counts at the last update.
    last_log_stats: Mutex<log::LogStats>,
}

impl SelfMetrics {
    pub(super) fn register(registry: &Registry, has_log: bool) -> Result<SelfMetrics, Error> {
        let metrics = register_self_metrics(registry, |registry| {
            let on_disk = if has_log { Some(OnDisk::register(registry)?) } else { None };
            let in_memory = Some(InMemory::register(registry)?);
            Ok(SelfMetrics { in_memory, on_disk, last_log_stats: Mutex::default() })
        });
        Ok(metrics?.unwrap_or_default())
    }

    /// Updates the metrics after a snapshot, which took `elapsed` to append. `before` holds the
    /// store's counts from before the append.
    pub(super) fn record_append(&self, store: &Store, before: StoreStats, elapsed: Duration) {
        let Some(metrics) = &self.in_memory else { return };
        metrics.bytes.set(store.bytes() as f64);
        metrics.series.set(store.series().len() as f64);
        metrics.chunks.set(store.chunks() as f64);
        metrics.clock_steps.add(store.stats().clock_steps - before.clock_steps);
        metrics.append.record_duration(elapsed);
        self.record_stats(store.stats(), before);
    }

    /// Adds the increase of the store's counts to the counters.
    pub(super) fn record_stats(&self, now: StoreStats, before: StoreStats) {
        let Some(metrics) = &self.in_memory else { return };
        metrics.dropped.at(Deleted::Age).add(now.expired_chunks - before.expired_chunks);
        metrics.dropped.at(Deleted::Bytes).add(now.evicted_chunks - before.evicted_chunks);
        metrics.refused.add(now.refused - before.refused);
        metrics.early.add(now.early_rows - before.early_rows);
    }

    /// Updates the metrics of the log.
    pub(super) fn record_log_stats(
        &self,
        now: &log::LogStats,
        load_report: Option<&log::LoadReport>,
    ) {
        let Some(metrics) = &self.on_disk else { return };
        let last = std::mem::replace(&mut *self.last_log_stats.lock(), now.clone());
        metrics.bytes.set(now.bytes as f64);
        metrics.segments.set(now.segments as f64);
        metrics.written.add(now.written_bytes - last.written_bytes);
        let queue_full = now.dropped_queue_full - last.dropped_queue_full;
        metrics.dropped.at(Unwritten::Waiting).add(queue_full);
        metrics.dropped.at(Unwritten::Failed).add(now.dropped_failed - last.dropped_failed);
        metrics.deleted.at(Deleted::Age).add(now.expired_segments - last.expired_segments);
        metrics.deleted.at(Deleted::Bytes).add(now.evicted_segments - last.evicted_segments);
        metrics.errors.add(now.errors - last.errors);
        if let Some(load_report) = load_report {
            metrics.damaged_segments.set(load_report.damaged as f64);
            metrics.damaged_bytes.set(load_report.damaged_bytes as f64);
            metrics.replay.set(load_report.time.as_secs_f64());
        }
    }
}
