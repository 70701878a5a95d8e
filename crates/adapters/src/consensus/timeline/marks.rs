//! The rings that hold a timeline's appends and commits.

use crate::consensus::stages::{Moment, Write};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer_engine::adapter::Ring;

/// The rings that the log's task writes, in one size.
#[derive(Debug)]
pub(super) struct Marks {
    pub max_pending: u64,
    /// The first index of each append, followed by its moment.
    pub appends: Ring<5>,
    /// The moment at which each append became durable, in the same slots. An earlier one is that of an
    /// older append. The time is [`NONE`](super::NONE) while the append is known to be in progress.
    durable: Box<[[AtomicU64; 4]]>,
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
        let Moment { at, log, machine, held } = self.moment;
        [self.indexes.start, self.indexes.end, self.append, at, log, machine, held]
    }

    #[inline(always)]
    pub fn from_words([first, end, append, moment @ ..]: [u64; 7]) -> Commit {
        Commit { indexes: first..end, append, moment: Moment::from_words(moment) }
    }
}

#[inline(always)]
fn load(words: &[AtomicU64; 4]) -> [u64; 4] {
    std::array::from_fn(|word| words[word].load(Relaxed))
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

    /// Returns the slot for the moment at which an append became durable.
    #[inline(always)]
    pub fn durable(&self, append: u64) -> &[AtomicU64; 4] {
        &self.durable[append as usize & (self.durable.len() - 1)]
    }

    /// Returns the moment from which `append` has waited for nothing but its replication.
    #[inline(always)]
    pub fn replicated_from(&self, append: u64) -> Option<Moment> {
        let Write { appended, durable, .. } = self.write(append, Moment::default())?;
        Some(if (appended.at..super::NONE).contains(&durable.at) { durable } else { appended })
    }

    /// Returns a write that was proposed when `append` began, and committed and applied at `step`.
    #[inline(always)]
    pub fn write(&self, append: u64, step: Moment) -> Option<Write> {
        let durable = Moment::from_words(load(self.durable(append)));
        let [_, appended @ ..] = self.appends.get(append)?;
        let appended = Moment::from_words(appended);
        Some(Write { appended, durable, ..Write::at_once(appended, step, step) })
    }
}
