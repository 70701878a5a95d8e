//! The rings that hold a timeline's appends and commits.

use crate::recording::stages::{Moment, Write};
use crate::time::Instant;
use std::ops::Range;
use tachometer_engine::adapter::Ring;
use tachometer_engine::adapter::probe::RecordSlots;

/// The ring buffers in which the log's task records appends and commits. They are replaced by
/// larger ones if more than `max_pending` batches wait.
#[derive(Debug)]
pub(super) struct Marks {
    pub max_pending: u64,
    /// The first index of each append, followed by its moment.
    pub appends: Ring<5>,
    /// The moment at which each append became durable. A moment before the append's own is left
    /// over from an older append. A record is pending while its append is known to be in progress.
    pub durable: RecordSlots<4>,
    /// The words of each [`Commit`].
    pub commits: Ring<7>,
}

/// Entries of one append that were committed together.
pub(super) struct Commit {
    pub indexes: Range<u64>,
    /// The number of the append.
    pub append: u64,
    pub moment: Moment,
}

impl Commit {
    #[inline(always)]
    pub fn to_words(&self) -> [u64; 7] {
        let [at, log, machine, delay] = self.moment.to_words();
        [self.indexes.start, self.indexes.end, self.append, at, log, machine, delay]
    }

    #[inline(always)]
    pub fn from_words([first, end, append, moment @ ..]: [u64; 7]) -> Commit {
        Commit { indexes: first..end, append, moment: Moment::from_words(moment) }
    }
}

impl Marks {
    pub fn new(max_pending: u64) -> Marks {
        let slots = 2 * max_pending as usize;
        let durable = RecordSlots::new(slots);
        Marks { max_pending, appends: Ring::new(slots), durable, commits: Ring::new(slots) }
    }

    pub fn grown(&self, max_pending: u64) -> Marks {
        let slots = 2 * max_pending as usize;
        // Also copy the slot of the next append. Its flush may have begun, and written to that
        // slot, before the append itself is recorded.
        let durable = self.durable.grown(slots, self.appends.next_number() + 1);
        let (appends, commits) = (self.appends.grown(slots), self.commits.grown(slots));
        Marks { max_pending, appends, durable, commits }
    }

    /// Returns the moments of a write in the append with this number. It is taken to be proposed at
    /// its append, and committed and applied at `step`. Returns `None` if that append has been
    /// overwritten.
    #[inline(always)]
    pub fn write(&self, append: u64, step: Moment) -> Option<Write> {
        // Read `appends` after `durable`. If a later append has reused the slot meanwhile, the ring
        // then has no record, and the result is `None`.
        let pending = Moment { at: Instant::NEVER, ..Moment::default() };
        let durable = self.durable.get(append)?.read().map_or(pending, Moment::from_words);
        let [_, appended @ ..] = self.appends.get(append)?;
        let appended = Moment::from_words(appended);
        Some(Write { appended, durable, ..Write::at_once(appended, step, step) })
    }
}
