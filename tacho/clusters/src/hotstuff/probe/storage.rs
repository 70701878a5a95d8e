//! The hooks for the store and for the application's state.
//!
//! A `started_at` argument is [`Stamp::NONE`] if the operation is not timed.

use tachometer::{Sampler, group};

use super::{CacheResult, KeyType, Outcome, Probe, StorageOperation, Validity, elapsed_ns};
use crate::clock::Stamp;
use crate::hotstuff::app::VALIDATION_SAMPLE_EVERY;
use crate::hotstuff::store::{READ_SAMPLE_EVERY, WRITE_SAMPLE_EVERY};
use crate::profiler::enter_hook;

impl Probe {
    /// Counts a read that is about to start. Returns the current time if `sampler` selects the read
    /// for timing, and otherwise [`Stamp::NONE`].
    #[inline]
    pub fn read_started(&self, sampler: &mut Sampler) -> Stamp {
        let Some(handles) = self.active_handles() else { return Stamp::NONE };
        handles.metrics.storage.storage_operations.at((StorageOperation::Read, Outcome::Ok)).inc();
        if sampler.draw().is_some() { Stamp::now() } else { Stamp::NONE }
    }

    /// A timed read finished. Only one read in [`READ_SAMPLE_EVERY`] is timed, so the duration is
    /// recorded that many times.
    #[cold]
    pub fn timed_read_finished(&self, key: KeyType, started_at: Stamp) {
        if let Some(duration_ns) = elapsed_ns(started_at)
            && let Some(handles) = self.active_handles()
        {
            let histogram = handles.metrics.storage.storage_read_duration.at(key);
            histogram.record_n(duration_ns, READ_SAMPLE_EVERY.get().into());
        }
    }

    /// A timed write of a key finished. Only one write in [`WRITE_SAMPLE_EVERY`] is timed, so the
    /// duration is recorded that many times. `batch_written` counts the writes.
    #[cold]
    pub fn timed_write_finished(&self, key: KeyType, started_at: Stamp) {
        let _section = enter_hook();
        if let Some(duration_ns) = elapsed_ns(started_at)
            && let Some(handles) = self.active_handles()
        {
            let histogram = handles.metrics.storage.storage_write_duration.at(key);
            histogram.record_n(duration_ns, WRITE_SAMPLE_EVERY.get().into());
        }
    }

    /// A batch with `operations` changes was written. `deleted_keys` includes the keys of pruned
    /// blocks.
    pub fn batch_written(
        &self,
        operations: u64,
        written_keys: u64,
        deleted_keys: u64,
        started_at: Stamp,
    ) {
        let _section = enter_hook();
        let Some(handles) = self.active_handles() else { return };
        let Some(duration_ns) = elapsed_ns(started_at) else { return };
        let storage = &handles.metrics.storage;
        let group = group();
        group.add(
            storage.storage_operations.at((StorageOperation::Write, Outcome::Ok)),
            written_keys,
        );
        group.add(
            storage.storage_operations.at((StorageOperation::Delete, Outcome::Ok)),
            deleted_keys,
        );
        group.record(&storage.storage_batch_duration, duration_ns);
        group.record(&storage.storage_batch_operations, operations);
    }

    /// A block was looked up in the cache of recent blocks.
    pub fn cache_lookup(&self, result: CacheResult) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.storage.cache_requests.at(result).inc();
        }
    }

    /// A block's transactions were executed.
    pub fn block_applied(&self, started_at: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles()
            && let Some(duration_ns) = elapsed_ns(started_at)
        {
            let group = group();
            group.add(&handles.metrics.state.state_transitions, 1);
            group.record(&handles.metrics.state.state_transition_duration, duration_ns);
        }
    }

    /// A transaction was validated. One in [`VALIDATION_SAMPLE_EVERY`] is timed.
    pub fn transaction_validated(&self, validity: Validity, started_at: Stamp) {
        let _section = enter_hook();
        let Some(handles) = self.active_handles() else { return };
        let state = &handles.metrics.state;
        state.transaction_validations.at(validity).inc();
        if let Some(duration_ns) = elapsed_ns(started_at) {
            let weight = VALIDATION_SAMPLE_EVERY.get().into();
            state.transaction_validation_duration.record_n(duration_ns, weight);
        }
    }

    /// A client queried an account.
    pub fn state_queried(&self, started_at: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles()
            && let Some(duration_ns) = elapsed_ns(started_at)
        {
            let group = group();
            group.add(&handles.metrics.state.state_queries, 1);
            group.record(&handles.metrics.state.state_query_duration, duration_ns);
        }
    }

    /// A snapshot of the store was taken.
    pub fn snapshot_taken(&self, started_at: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles()
            && let Some(duration_ns) = elapsed_ns(started_at)
        {
            let group = group();
            group.add(&handles.metrics.state.state_snapshots, 1);
            group.record(&handles.metrics.state.state_snapshot_duration, duration_ns);
        }
    }
}
