//! A column that is read in place.

use crate::column::chunk::Chunk;
use crate::column::head::Head;
use crate::column::{Origin, Run};
use crate::reading::Column;
use crate::store::series::Series;
use crate::store::staged::{Staged, State};
use crate::store::tier::Tier;
use crate::store::track::staged_end;

#[derive(Clone, Copy, Debug)]
pub(crate) enum View<'a> {
    Closed(&'a Chunk),
    /// A growing column, and the staged rows that have not been written to it.
    Open(Option<&'a Head>, PendingRows<'a>),
}

/// The rows of one block that have not yet been written to a series' column.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingRows<'a> {
    values: Values<'a>,
    /// The index of the first row in the block.
    start: u16,
    pub(crate) rows: usize,
}

#[derive(Clone, Copy, Debug)]
enum Values<'a> {
    Same(u64),
    Staged { staged: &'a Staged, slot: usize, first_row: u64 },
}

impl PendingRows<'_> {
    /// The rows, if there are any.
    pub(crate) fn run(self) -> Option<Run> {
        let (start, len) = (self.start, self.rows as u16);
        (len > 0).then_some(Run { start, len, origin: Origin::Continues })
    }

    pub(crate) fn value(self, index: usize) -> u64 {
        match self.values {
            Values::Same(value) => value,
            Values::Staged { staged, slot, first_row } => {
                staged.value(slot, first_row + index as u64)
            }
        }
    }
}

impl Series {
    /// The column of a block in `tier`, whose index is `tier_index`. The view excludes the row of a
    /// held histogram.
    pub(crate) fn view<'a>(
        &'a self,
        tier_index: usize,
        block: u32,
        tier: &'a Tier,
    ) -> Option<View<'a>> {
        let track = &self.tracks[tier_index];
        if let Some(chunk) = track.closed(block) {
            return Some(View::Closed(chunk));
        }
        let (staged, state) = (&tier.staged, tier.staged.state(self.id));
        let span = tier.span_in(block, track.end..staged_end(tier, self.class, state));
        let values = match (state, &span) {
            (State::Slot(slot), Some(span)) => {
                Values::Staged { staged, slot, first_row: span.rows.start }
            }
            _ => Values::Same(track.value),
        };
        let (start, rows) = span.map_or((0, 0), |span| (span.index, span.len().into()));
        let head = track.open(block);
        (head.is_some() || rows > 0)
            .then_some(View::Open(head, PendingRows { values, start, rows }))
    }
}

impl Column for View<'_> {
    fn runs(self, block: u32, rows: usize, mut each: impl FnMut(Run)) {
        match self {
            View::Closed(chunk) => chunk.runs(block, rows).for_each(each),
            View::Open(head, pending) => {
                head.into_iter().flat_map(Head::runs).for_each(&mut each);
                if let Some(run) = pending.run() {
                    each(run);
                }
            }
        }
    }

    fn value(self, index: usize) -> u64 {
        match self {
            View::Closed(chunk) => chunk.value(index),
            View::Open(head, pending) => match head.filter(|head| index < head.len()) {
                Some(head) => head.value(index),
                None => pending.value(index - head.map_or(0, Head::len)),
            },
        }
    }
}
