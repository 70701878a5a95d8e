//! The records of a timeline's appends and commits, and the rings that hold them.

use crate::consensus::stages::{Moment, Write};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer_engine::adapter::Ring;

/// The rings that the log's task writes, in one size.
#[derive(Debug)]
pub(super) struct Marks {
    pub max_pending: u64,
    pub appends: Ring<8>,
    /// The moment at which each append became durable, in the same slots. An earlier one is that of an
    /// older append. The time is [`NONE`](super::NONE) while the append is known to be in progress.
    durable: Box<[[AtomicU64; 4]]>,
    /// The committed part of an append, followed by the moment of the commit.
    pub commits: Ring<12>,
}

/// Consecutive entries that were appended together.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub indexes: Range<u64>,
    /// The number of the append.
    pub number: u64,
    /// The time is [`NONE`](super::NONE) if no client waits for the entries.
    pub proposed: Moment,
    pub appended: Moment,
}

impl Batch {
    #[inline]
    pub fn to_words(&self) -> [u64; 8] {
        let Batch { indexes, number, proposed, appended } = self;
        let Moment { at, log, inline_apply, .. } = *appended;
        [indexes.start, indexes.end, *number, proposed.at, proposed.log, at, log, inline_apply]
    }

    #[inline]
    pub fn from_words(words: [u64; 8]) -> Batch {
        let [first, end, number, proposed_at, proposed_log, at, log, inline_apply] = words;
        // No stage depends on the other clocks at these moments.
        let appended = Moment { at, log, machine: 0, inline_apply };
        let proposed = Moment { at: proposed_at, log: proposed_log, ..appended };
        Batch { indexes: first..end, number, proposed, appended }
    }

    #[inline]
    pub fn to_commit(&self, committed: Moment) -> [u64; 12] {
        let ([a, b, c, d, e, f, g, h], [i, j, k, l]) = (self.to_words(), committed.to_words());
        [a, b, c, d, e, f, g, h, i, j, k, l]
    }

    #[inline]
    pub fn from_commit([batch @ .., i, j, k, l]: [u64; 12]) -> (Batch, Moment) {
        (Batch::from_words(batch), Moment::from_words([i, j, k, l]))
    }
}

#[inline]
fn load(words: &[AtomicU64; 4]) -> [u64; 4] {
    words.each_ref().map(|word| word.load(Relaxed))
}

impl Marks {
    pub fn new(max_pending: u64) -> Marks {
        let slots = 2 * max_pending as usize;
        let durable = (0..slots).map(|_| Default::default()).collect();
        Marks { max_pending, appends: Ring::new(slots), durable, commits: Ring::new(slots) }
    }

    pub fn grown(&self, max_pending: u64) -> Marks {
        let slots = 2 * max_pending as usize;
        // The old slots repeat, so each append finds its time in its new slot too.
        let old = self.durable.iter().cycle().take(slots);
        let durable = old.map(|words| load(words).map(AtomicU64::new)).collect();
        let (appends, commits) = (self.appends.grown(slots), self.commits.grown(slots));
        Marks { max_pending, appends, durable, commits }
    }

    /// Returns the moment at which an append became durable, unless a later append has its slot.
    #[inline]
    pub fn durable(&self, number: u64) -> Option<&[AtomicU64; 4]> {
        let slot = number as usize & (self.durable.len() - 1);
        (number >= self.appends.numbers().start).then(|| &self.durable[slot])
    }

    #[inline]
    pub fn write(
        &self,
        batch: &Batch,
        proposed: Moment,
        committed: Moment,
        applied: Moment,
        ended: Moment,
    ) -> Write {
        let durable = Moment::from_words(self.durable(batch.number).map_or([0; 4], load));
        Write { proposed, appended: batch.appended, durable, committed, applied, ended }
    }
}
