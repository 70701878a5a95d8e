//! Tracks the scalars (counters and gauges) that changed in recent [cuts](super). An engine uses
//! these lists to bring the values of an old snapshot up to date.

use std::collections::VecDeque;

/// The number of cuts whose changes are kept. An engine needs the changes since its second-to-last
/// snapshot, and other engines may have made cuts in between.
const REMEMBERED_CUTS: usize = 8;
/// The maximum number of changes tracked per cut. With more, reading all scalars is just as fast.
const MAX_CHANGES: usize = 1 << 16;

#[derive(Debug)]
pub(super) struct Changes {
    /// The slots that changed in each cut, oldest first. `None` means more than [`MAX_CHANGES`].
    cuts: VecDeque<Option<Vec<u32>>>,
    /// The slots that will count as changed in the next cut.
    pub(super) upcoming: Vec<u32>,
}

impl Changes {
    pub(super) const fn new() -> Self {
        Changes { cuts: VecDeque::new(), upcoming: Vec::new() }
    }

    pub(super) fn begin_cut(&mut self) {
        if self.cuts.len() == REMEMBERED_CUTS {
            self.cuts.pop_front();
        }
        self.cuts.push_back(Some(std::mem::take(&mut self.upcoming)));
    }

    /// Records that `slot` changed in the current cut.
    #[inline]
    pub(super) fn push(&mut self, slot: usize) {
        match self.cuts.back_mut() {
            Some(Some(slots)) if slots.len() < MAX_CHANGES => slots.push(slot as u32),
            Some(slots) => *slots = None,
            None => {}
        }
    }

    /// The slots that changed in the last `cuts` cuts, or `None` if they were not all tracked. A
    /// slot can occur more than once.
    pub(super) fn changed_in_last(&self, cuts: u64) -> Option<impl Iterator<Item = usize>> {
        let lists = self.cuts.range(self.cuts.len().checked_sub(usize::try_from(cuts).ok()?)?..);
        let are_all_tracked = lists.clone().all(Option::is_some);
        are_all_tracked.then(|| lists.flatten().flatten().map(|&slot| slot as usize))
    }
}
