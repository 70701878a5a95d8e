//! Wraps the log: records appends, votes, purges and commits.

use super::SAMPLE_EVERY;
use super::contents::Contents;
use super::marks::Marks;
use super::shared::{ProbeState, locked, recording};
use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{LogId, OptionalSend, RaftLogId, RaftLogReader, RaftTypeConfig, StorageError, Vote};
use std::fmt::Debug;
use std::num::NonZeroU32;
use std::ops::RangeBounds;
use std::sync::Arc;
use tachometer_engine::{Histogram, Sampler, Stamp};

/// A log wrapper that records appends, votes and purges. Created by
/// [`Probe::log`](super::Probe::log).
///
/// An append is timed until the log's `append` returns, because openraft's completion callback
/// cannot be wrapped. A log that makes entries durable later must time its own appends: see
/// [`ProbedLog::times_itself`].
pub struct ProbedLog<C: RaftTypeConfig, L, K> {
    log: L,
    shared: Option<Arc<ProbeState<C, K>>>,
    sampler: Option<Sampler>,
    is_restored: bool,
}

impl<C: RaftTypeConfig, L, K> ProbedLog<C, L, K> {
    pub(super) fn new(log: L, shared: Option<Arc<ProbeState<C, K>>>) -> Self {
        let sampler = shared.is_some().then(|| Sampler::one_in(SAMPLE_EVERY));
        Self { log, shared, sampler, is_restored: false }
    }

    /// Disables the wrapper's timing of appends. Use this if the log makes entries durable after
    /// `append` has returned and times that with an [`AppendTimer`].
    pub fn times_itself(mut self) -> Self {
        self.sampler = None;
        self
    }
}

debug_as! { ProbedLog, log }

/// Times appends from the request until the entries are durable. Created by
/// [`Probe::append_timer`](super::Probe::append_timer).
#[derive(Debug)]
pub struct AppendTimer {
    pub(super) histogram: Option<Histogram>,
    pub(super) sampler: Sampler,
}

impl AppendTimer {
    /// Marks the start of an append. One in [`SAMPLE_EVERY`] appends is timed.
    #[inline]
    pub fn start(&mut self) -> Appending {
        let Some(histogram) = &self.histogram else { return Appending(None) };
        let weight = self.sampler.draw();
        Appending(weight.map(|weight| (histogram.clone(), Stamp::now(), weight)))
    }
}

/// An append in progress. Dropping it records nothing.
#[derive(Debug)]
pub struct Appending(Option<(Histogram, Stamp, NonZeroU32)>);

impl Appending {
    /// Marks the entries as durable, to the extent that the log guarantees, and records the
    /// duration if this append was sampled.
    #[inline]
    pub fn durable(self) {
        if let Some((histogram, started, weight)) = self.0 {
            histogram.record_n(started.elapsed_ns(), weight.get().into());
        }
    }
}

impl<C, L, K> ProbedLog<C, L, K>
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    K: Contents<C>,
{
    /// Begins with the log as it is. Nothing of it is read: it may be large, and the node starts only then.
    fn restore(&self, state: &LogState<C>) {
        let Some(shared) = &self.shared else { return };
        let purged = state.last_purged_log_id.as_ref().map_or(0, |id| id.index + 1);
        let end = state.last_log_id.as_ref().map_or(0, |id| id.index + 1);
        shared.found(end.saturating_sub(1));
        let bytes = size_of::<C::Entry>() as u64;
        *locked(&shared.marks) = Marks::of_log(purged..end, bytes, Stamp::now());
    }
}

impl<C, L, K> RaftLogReader<C> for ProbedLog<C, L, K>
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    K: Contents<C>,
{
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<C::Entry>, StorageError<C::NodeId>> {
        self.log.try_get_log_entries(range).await
    }
}

impl<C, L, K> RaftLogStorage<C> for ProbedLog<C, L, K>
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    K: Contents<C>,
{
    type LogReader = L::LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<C>, StorageError<C::NodeId>> {
        let state = self.log.get_log_state().await?;
        if !self.is_restored {
            self.is_restored = true;
            self.restore(&state);
        }
        Ok(state)
    }

    async fn get_log_reader(&mut self) -> L::LogReader {
        self.log.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        self.log.save_vote(vote).await?;
        if let Some(shared) = &self.shared {
            shared.vote_saved(vote);
        }
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<C::NodeId>>, StorageError<C::NodeId>> {
        let vote = self.log.read_vote().await?;
        if let (Some(shared), Some(vote)) = (&self.shared, &vote) {
            shared.vote_restored(vote);
        }
        Ok(vote)
    }

    async fn save_committed(
        &mut self,
        committed: Option<LogId<C::NodeId>>,
    ) -> Result<(), StorageError<C::NodeId>> {
        if let Some(shared) = &self.shared {
            shared.committed(committed.as_ref().map_or(0, |id| id.index));
        }
        self.log.save_committed(committed).await
    }

    async fn read_committed(
        &mut self,
    ) -> Result<Option<LogId<C::NodeId>>, StorageError<C::NodeId>> {
        let committed = self.log.read_committed().await?;
        if let (Some(shared), Some(id)) = (&self.shared, &committed) {
            shared.committed(id.index);
        }
        Ok(committed)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<C>,
    ) -> Result<(), StorageError<C::NodeId>>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let Some(shared) = recording(&self.shared) else {
            return self.log.append(entries, callback).await;
        };
        let timed = self.sampler.as_mut().and_then(Sampler::draw);
        let (started, mut first) = (Stamp::now(), None);
        let (mut count, mut bytes) = (0, 0);
        let weighed = entries.into_iter().inspect(|entry| {
            first.get_or_insert(entry.get_log_id().index);
            count += 1;
            bytes += shared.contents.bytes(entry);
        });
        self.log.append(weighed, callback).await?;
        if let Some(weight) = timed {
            let took = started.elapsed_ns();
            shared.metrics.log_append_duration.record_n(took, weight.get().into());
        }
        locked(&shared.marks).append(first.unwrap_or(0), count, bytes, started);
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        if let Some(shared) = &self.shared {
            locked(&shared.marks).truncate(from.index);
        }
        self.log.truncate(from).await
    }

    async fn purge(&mut self, upto: LogId<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        let index = upto.index;
        self.log.purge(upto).await?;
        if let Some(shared) = &self.shared {
            locked(&shared.marks).purge(index);
            shared.metrics.log_compactions.inc();
        }
        Ok(())
    }
}
