//! The steps of a cut. A process runs one cut at a time, which covers all of its registries.
//!
//! A cut consists of rounds. Each round flips to the next epoch, waits for the updates of the
//! old epoch, and reads the buffers that hold them. The [crate documentation](crate)
//! describes the protocol and its terms.
//!
//! `is_weakened` is always `false`, except in mutation tests that break one step of the protocol.

use super::histograms::Histograms;
use super::modes::{BucketUse, Modes};
use super::residency::Residency;
use super::scalars::Scalars;
use super::wait::{StampedBuffer, StuckThreads, Waiter};
use crate::buffer::{ReadMode, journal};
use crate::census::Census;
use crate::domain::domain;
use crate::epoch::parity;
use crate::limits::MAX_STRAGGLERS;
use crate::platform::clock::monotonic;
use crate::platform::time::Instant;
use crate::refs::SlotRef;
use crate::retired::{RETIRED, Retired, RetiredRange};
use crate::shard::close_gates;
use crate::shared::Shared;
use crate::slots::{Class, SlotRange};
use crate::storage::layout::{DEFERRED, GROUP_FLAGS, GROUPED, JOURNAL_BYTES, SLOTS_PER_LINE, TORN};
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{Ordering, barrier, fence};
use std::cell::LazyCell;
use std::time::Duration;

/// The maximum number of flips that a cut makes to find a moment at which no group is open. It is
/// also the limit for flips that tear a group, which are counted separately. A flip *tears* a group
/// if the group writes both before and after the flip.
const MAX_ROUNDS: u32 = if cfg!(tachometer_loom) { 3 } else { 64 };
/// A cut does not give up before this many flips have torn a group, even if its timeout has passed.
const MIN_TORN_ROUNDS: u32 = 16;
/// The most time that one call of [`Cutter::skip_time`] skips. It exceeds every period that the
/// cutter measures.
const LONGEST_SKIP: Duration = Duration::from_secs(3_600);

/// The outcome of a cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// The number of stragglers. A thread is a straggler if the cut stopped waiting for it, or if
    /// its group was torn by the last flip. All shardless writers count as one.
    pub stragglers: usize,
    /// The thread IDs of the first stragglers. Zero stands for the shardless writers.
    pub threads: [u32; MAX_STRAGGLERS],
    /// The number of staged groups that were open across the last flip, and are left to the next
    /// cut.
    pub deferred: usize,
    /// The number of buffers that the cut read.
    pub buffers_read: usize,
    /// The number of heavy barriers that the cut issued. Each one interrupts every running thread
    /// of the process.
    pub barriers: usize,
    /// The time that the cut spent flipping and waiting.
    pub waited: Duration,
    /// Whether the cut found that `membarrier` is no longer available.
    pub lost_barrier: bool,
    /// See [`Cut::is_settled`].
    is_settled: bool,
}

impl Cut {
    /// Whether the totals are a consistent cut.
    pub fn is_complete(&self) -> bool {
        self.stragglers == 0
    }

    /// Whether the totals include every update that had looked up its slot before the cut began.
    ///
    /// This holds for a complete cut, and also if the stuck threads are between two updates of a
    /// group.
    pub fn is_settled(&self) -> bool {
        self.is_settled
    }
}

/// The totals of the process, and the state that cuts need to update them.
#[derive(Debug)]
pub struct Cutter {
    pub(super) scalars: Scalars,
    pub(super) histograms: Histograms,
    waiter: Waiter,
    modes: Modes,
    residency: Residency,
    /// The state in which each of the two shared buffers was left when its last epoch ended.
    shared_buffers: [DrainState; 2],
    /// Slots and memory that are to be freed once no update can still use them.
    retired: Retired,
    /// Retired slots in which the holder of a [`SlotRef`] may still begin an update.
    referenced: Vec<RetiredRange>,
    /// The total number of bytes read from journals.
    journal_bytes: u64,
    /// The time of the latest cut or poll, which includes `skipped`.
    now: Duration,
    /// The sum of the calls of [`Cutter::skip_time`].
    skipped: Duration,
    /// Ranges of slots that were reset and can be allocated again.
    pub(crate) recycled: Vec<SlotRange>,
}

/// Whether a shared buffer was drained, or what kind of stuck thread prevented that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DrainState {
    Drained,
    /// Only owners of shards were stuck.
    StuckOwner,
    /// A shardless writer was among the stuck threads.
    StuckShardless,
}

/// The result of one round of a cut: a flip, and the wait for the old epoch's updates.
struct Round {
    /// The epoch that the flip ended.
    epoch: u64,
    /// The buffers in which no update is in progress any more.
    quiescent: Vec<StampedBuffer>,
    stuck: StuckThreads,
    /// The threads whose groups wrote on both sides of the flip. Zero stands for the shardless
    /// writers.
    torn: Vec<u32>,
    /// The number of staged groups that were open across the flip.
    deferred: usize,
}

impl Cutter {
    /// Creates a cutter with empty totals, for which [`Cutter::cuts`] starts at `cuts`.
    pub(crate) const fn new(cuts: u64) -> Self {
        Cutter {
            scalars: Scalars::new(),
            histograms: Histograms::new(cuts + 1),
            waiter: Waiter::new(),
            modes: Modes::new(),
            residency: Residency::new(),
            shared_buffers: [DrainState::Drained; 2],
            retired: Retired::new(),
            referenced: Vec::new(),
            journal_bytes: 0,
            now: Duration::ZERO,
            skipped: Duration::ZERO,
            recycled: Vec::new(),
        }
    }

    /// Resets the totals, in a forked child.
    pub(crate) fn restart(&mut self) {
        let retired = std::mem::take(&mut self.retired);
        let referenced = std::mem::take(&mut self.referenced);
        *self = Cutter { retired, referenced, ..Cutter::new(self.cuts()) };
    }

    /// The number of cuts so far.
    #[inline]
    pub fn cuts(&self) -> u64 {
        self.histograms.version - 1
    }

    /// Whether any retired slots are waiting for a cut to free them, or any retired memory, which
    /// [may own slots](crate::refs::drop_after_lookups).
    pub(crate) fn has_retired(&self) -> bool {
        let mut census = Census::begin();
        !(self.retired.is_empty() && RETIRED.lock().is_empty())
            || self.referenced.iter().any(|range| !SlotRef::exists_in(range.keeper, &mut census))
    }

    /// Decides what this cut may free. That must precede the flip, so that the cut includes the
    /// last update that was made through a reference.
    fn collect_retired(&mut self) {
        let Retired { collected, mut slots, memory } = RETIRED.lock().collect();
        self.retired.collected = collected;
        self.retired.memory.extend(memory);
        slots.append(&mut self.referenced);
        let mut census = Census::begin();
        for range in slots {
            if SlotRef::exists_in(range.keeper, &mut census) {
                self.referenced.push(range);
            } else {
                self.retired.slots.push(range);
            }
        }
    }

    /// Brings the totals up to date with every update that has ended. `timeout` is how long to wait
    /// for a stuck thread.
    pub fn cut(&mut self, timeout: Duration) -> Cut {
        domain().used_shards.remove_unused();
        domain().ref_tables.remove_unused();
        self.collect_retired();
        if !(is_weakened(Site::RollBack) && self.cuts() > 0) {
            self.scalars.begin_cut();
        }
        self.histograms.roll_back();

        self.read_clock();
        let began = Instant::now();
        let mut cut = Cut::default();
        let mut torn_rounds = 0;
        for round_number in 1.. {
            let round = self.run_round(round_number, timeout, &mut cut);
            if !round.torn.is_empty() {
                torn_rounds += 1;
                // The torn group may have had too many updates for its thread's small staging log,
                // so give a large log to each thread that has requested one.
                for shard in domain().shards.iter() {
                    shard.staging.allocate_if_requested();
                }
            }

            let has_time = began.elapsed() < timeout;
            // The shared buffer of the new epoch may still hold updates of an earlier epoch.
            // Draining that buffer takes another round.
            let has_earlier_updates =
                self.shared_buffers[parity(round.epoch + 1)] != DrainState::Drained;
            let is_last = if round.stuck.len() > 0 {
                true
            } else if has_earlier_updates && !is_weakened(Site::SharedPending) {
                false
            } else if !round.torn.is_empty() {
                torn_rounds >= MAX_ROUNDS || (torn_rounds >= MIN_TORN_ROUNDS && !has_time)
            } else {
                // After the first round, a deferred group must have been opened after this cut
                // began, so the cut may leave it out.
                round.deferred == 0 || round_number >= MAX_ROUNDS || (round_number > 1 && !has_time)
            };

            self.read_buffers(&round, is_last);
            if is_last {
                self.scalars.end_cut();
                self.finish_cut(&round, &mut cut);
                break;
            }
        }

        self.modes.end_cut(self.now);
        self.residency.trim(self.histograms.version, self.now);
        for shard in domain().shards.iter() {
            shard.staging.trim();
        }
        self.histograms.version += 1;
        cut
    }

    /// Closes the gates, flips, and waits. The first round of a cut has the number 1.
    ///
    /// A cut that flips twice is likely to flip many times, so from the second round on the gates
    /// stay closed, and the next round needs no barrier. Closed gates send every update down the
    /// slow path, so the gates are allowed to open again if the wait is long.
    fn run_round(&mut self, round_number: u32, timeout: Duration, cut: &mut Cut) -> Round {
        let began = Instant::now();
        let epoch_cell = &domain().epoch;
        let old_epoch = epoch_cell.load();
        let epoch = old_epoch.number();
        let are_gates_closed =
            old_epoch.is_closing() || (round_number > 2 && is_weakened(Site::KeepClosed));
        if !are_gates_closed {
            epoch_cell.store(old_epoch.closing());
            close_all_gates(epoch, cut);
        }

        let stays_closed = round_number > 1 && !is_weakened(Site::KeepClosed);
        let new_epoch = old_epoch.flipped();
        epoch_cell.store(if stays_closed { new_epoch.closing() } else { new_epoch });
        if !is_weakened(Site::FlipFence) {
            fence(Ordering::SeqCst);
        }

        let mut quiescent: Vec<_> = StampedBuffer::up_to(epoch).collect();
        let stuck = self.waiter.wait(&quiescent, epoch, timeout, || {
            if epoch_cell.load().is_closing() {
                epoch_cell.store(epoch_cell.load().reopened());
            }
        });
        cut.waited += began.elapsed();
        cut.buffers_read += quiescent.len();
        quiescent
            .retain(|buffer| stuck.buffers.iter().all(|(other, _)| other.key() != buffer.key()));

        // Collect the reports of groups that were open across the flip. Shardless writers report in
        // the shared buffer, which is skipped while a stuck thread may still write it.
        let shared = if stuck.len() == 0 { domain().shared() } else { None };
        let thread_buffers = quiescent.iter().map(|buffer| (buffer.ptr(), buffer.shard.owner()));
        let shared_buffer = shared.map(|shared| (shared.buffer(epoch), 0));
        let mut torn = Vec::new();
        let mut deferred = 0;
        for (buffer, thread) in thread_buffers.chain(shared_buffer) {
            let flags = buffer.take(GROUP_FLAGS);
            if flags & TORN != 0 {
                torn.push(thread);
            }
            deferred += usize::from(flags & DEFERRED != 0);
        }
        Round { epoch, quiescent, stuck, torn, deferred }
    }

    /// Reads the buffers of a round. Scalars (counters and gauges) are read first, because gauge
    /// updates and groups take the slow path until the gauges have been read.
    fn read_buffers(&mut self, round: &Round, is_last: bool) {
        let is_stuck = round.stuck.len() > 0;
        let shared = domain().shared();
        if let Some(shared) = shared {
            self.read_scalars(round, shared);
        }
        if is_last {
            domain().epoch.store(domain().epoch.load().after_cut());
        }

        for &buffer in &round.quiescent {
            self.drain_histograms(buffer);
        }
        self.shared_buffers[parity(round.epoch)] = match round.stuck.shardless {
            Some(_) => DrainState::StuckShardless,
            None if is_stuck => DrainState::StuckOwner,
            None => DrainState::Drained,
        };
        if !is_stuck && let Some(shared) = shared {
            self.histograms.read_pool(shared.pool(round.epoch), ReadMode::Drain);
            self.residency.clear_shared(shared, round.epoch);
        }
        for &(buffer, _) in &round.stuck.buffers {
            self.read_journal(buffer);
        }
        if is_last && !is_weakened(Site::Flush) {
            self.histograms.flush();
        }

        // Pools that a stuck thread may still write cannot be drained, so their values are added
        // provisionally.
        for &(buffer, _) in &round.stuck.buffers {
            self.histograms.read_pool(buffer.pool(), ReadMode::Peek);
        }
        if is_stuck && let Some(shared) = shared {
            self.histograms.read_pool(shared.pool(0), ReadMode::Peek);
            self.histograms.read_pool(shared.pool(1), ReadMode::Peek);
        }
    }

    /// Adds the counter deltas of a round to the totals, and reads the gauges that changed.
    fn read_scalars(&mut self, round: &Round, shared: &Shared) {
        let committed_slots = shared.arena.committed_scalars();
        let quiescent = round.quiescent.iter().map(|&buffer| (buffer, ReadMode::Drain));
        let stuck = round.stuck.buffers.iter().map(|&(buffer, _)| (buffer, ReadMode::Peek));
        for (buffer, read_mode) in quiescent.chain(stuck) {
            let slots = committed_slots.min(buffer.shard.arena.committed_scalars());
            self.scalars.read(buffer.ptr(), slots, read_mode, |_| ());
        }

        if round.stuck.len() > 0 {
            // A stuck thread can write to either shared buffer, so neither is drained, and the
            // gauge values that were saved at the flip may be stale.
            for buffer in shared.arena.buffers {
                self.scalars.read(buffer, committed_slots, ReadMode::Peek, |_| ());
            }
            return self.scalars.read_gauges(shared, None);
        }
        self.scalars.read(shared.buffer(round.epoch), committed_slots, ReadMode::Drain, |first| {
            for slot in first..first + SLOTS_PER_LINE {
                shared.clear_saved(round.epoch, slot);
            }
        });
        self.scalars.read_gauges(shared, Some(round.epoch));
    }

    /// Drains the journal and the pool of a buffer whose scalars have been drained, and returns the
    /// buffer to its thread.
    fn drain_histograms(&mut self, buffer: StampedBuffer) {
        self.read_journal(buffer);
        journal::rewind(buffer.ptr());
        let pool = buffer.pool();
        let (blocks, values) = self.histograms.read_pool(pool, ReadMode::Drain);
        // Double the usable size of a pool that ran out of space.
        if pool.take_exhausted() {
            pool.arena.commit_pool(2 * pool.arena.committed_pool_bytes());
        }

        let backlog = self.residency.take_backlog(buffer);
        let bytes = pool.used_bytes() - journal::bytes_in_pool(pool.buffer);
        // Drop buckets that are no faster than the journal, and resize the journal. A thread that
        // stays in buckets allocates them again, without those of histograms that have ended.
        let used = BucketUse { blocks, values, bytes };
        if !self.modes.review_buckets(buffer.shard, used, self.now) || pool.has_discarded() {
            let capacity = journal::capacity(pool.buffer);
            journal::reset(pool, next_journal_bytes(capacity, backlog, values, bytes));
            if journal::capacity(pool.buffer) != capacity {
                self.residency.shrink_pool(buffer, self.now);
            }
        }
        buffer.shard.free_buffer(buffer.index);
    }

    /// Reads the new entries of a buffer's journal. Returns their size in bytes.
    fn read_journal(&mut self, buffer: StampedBuffer) -> usize {
        self.modes.review_journal(buffer, self.now);
        let bytes = self.histograms.read_journal(buffer.ptr());
        self.journal_bytes += bytes as u64;
        self.residency.record_use(buffer, bytes, self.histograms.version, self.now);
        bytes
    }

    /// Fills in `cut` from the last round. Frees the slots and memory that were retired before the
    /// cut, if no update can still use them.
    fn finish_cut(&mut self, round: &Round, cut: &mut Cut) {
        let stuck = round.stuck.buffers.iter().map(|(buffer, _)| buffer.shard.owner());
        let mut threads: Vec<_> = stuck.chain(round.stuck.shardless.map(|_| 0)).collect();
        cut.deferred = round.deferred;
        // A state of exactly `GROUPED` means that a group is open, but no update is in progress.
        let are_all_between_updates = round.deferred == 0
            && !self.shared_buffers.contains(&DrainState::StuckShardless)
            && round.stuck.buffers.iter().all(|(_, state)| *state == GROUPED);
        cut.is_settled = threads.is_empty() || are_all_between_updates;
        if threads.is_empty() {
            self.recycle();
            threads.clone_from(&round.torn);
        }
        cut.stragglers = threads.len();
        for (id, thread) in cut.threads.iter_mut().zip(threads) {
            *id = thread;
        }
        if cut.is_settled {
            self.retired.free_memory();
        }
    }

    /// Resets the totals of the retired slots, and moves the slots to `recycled`.
    fn recycle(&mut self) {
        let Some(shared) = domain().shared() else { return };
        if self.retired.slots.is_empty() {
            return;
        }
        let sampling_shards = Vec::from_iter(domain().shards.iter().filter(|it| it.has_sampled()));
        // The shared pools keep no buckets, because each drain clears them.
        let pools = LazyCell::new(|| {
            let pools = StampedBuffer::all().map(StampedBuffer::pool);
            Vec::from_iter(pools.filter(|pool| pool.used_bytes() > 0))
        });
        for RetiredRange { range, .. } in self.retired.slots.drain(..) {
            for slot in range.slot..range.slot + range.len {
                match range.class {
                    Class::Scalar => self.scalars.reset(shared, slot),
                    Class::Histogram(_) => {
                        self.histograms.reset(slot);
                        sampling_shards.iter().for_each(|shard| shard.reset_sampling(slot));
                        if !is_weakened(Site::DiscardBuckets) {
                            pools.iter().for_each(|pool| pool.discard(slot));
                        }
                    }
                }
            }
            self.recycled.push(range);
        }
    }

    /// Reads the journals between two cuts, so that they do not fill up, and makes the pages ahead
    /// of their threads resident. Returns the most data that one journal held, as a multiple of a
    /// journal's initial capacity.
    ///
    /// The caller must not read any histogram until after the next cut.
    pub fn poll(&mut self) -> f64 {
        self.read_clock();
        self.histograms.roll_back();
        let buffers = StampedBuffer::up_to(domain().epoch.load().number());
        let polled = Vec::from_iter(buffers.map(|buffer| (buffer, self.read_journal(buffer))));
        self.residency.populate(&polled, self.histograms.version, self.now);
        polled.iter().map(|(_, bytes)| *bytes).max().unwrap_or(0) as f64 / JOURNAL_BYTES as f64
    }

    /// Moves the cutter's clock forward, for an engine whose clock is simulated. The clock affects
    /// only where threads record and how long their memory stays resident.
    pub fn skip_time(&mut self, time: Duration) {
        self.skipped += time.min(LONGEST_SKIP);
    }

    fn read_clock(&mut self) {
        // Tests and models must not depend on the real time.
        let is_real = !cfg!(any(test, tachometer_loom));
        self.now = self.skipped + if is_real { monotonic() } else { Duration::ZERO };
    }

    /// Returns the total amount of journal data that cuts and polls have read, as a multiple of one
    /// journal's initial capacity.
    pub fn journals_read(&self) -> f64 {
        self.journal_bytes as f64 / JOURNAL_BYTES as f64
    }
}

/// Closes the gates of the buffers of `epoch` and of earlier epochs. The epoch word must already be
/// marked as closing.
fn close_all_gates(epoch: u64, cut: &mut Cut) {
    // Pairs with the fence in `Local::enter`; see claim 1 in the crate documentation.
    fence(Ordering::SeqCst);
    let mut needs_barrier = false;
    for buffer in StampedBuffer::up_to(epoch) {
        needs_barrier = true;
        if !is_weakened(Site::CloseGates) {
            close_gates(buffer.ptr());
        }
    }
    if needs_barrier {
        cut.barriers += 1;
        cut.lost_barrier |= !barrier::heavy();
    }
}

/// Returns the capacity that a journal should have in its next epoch.
///
/// In the last epoch, the journal had a size of `capacity` bytes, of which at most `backlog` were
/// in use at once. `values` is the number of values that went to dense buckets instead, and
/// `bucket_bytes` is the size of those buckets.
///
/// A burst that is spread over thousands of histograms fills each block with a few values. Such
/// blocks take much more memory than journal entries, and much longer to read. So after such a
/// burst, the journal grows to hold all values plus a quarter. Otherwise it shrinks to at most
/// twice its backlog.
fn next_journal_bytes(capacity: usize, backlog: usize, values: u64, bucket_bytes: usize) -> usize {
    let are_buckets_large = bucket_bytes > JOURNAL_BYTES / 8;
    // A journal entry takes 8 bytes.
    let are_entries_smaller = values > 0 && values < bucket_bytes as u64 / 8;
    if are_buckets_large && are_entries_smaller {
        (backlog + 8 * values as usize) / 4 * 5
    } else {
        capacity.min(2 * backlog)
    }
}
