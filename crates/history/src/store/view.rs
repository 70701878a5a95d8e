//! Views, which read a column in place instead of copying it. The store stays locked while a view
//! exists.

use crate::column::chunk::Chunk;
use crate::column::head::Head;
use crate::column::{Origin, Run};
use crate::store::columns::staged_end;
use crate::store::constant::RowSet;
use crate::store::series::Series;
use crate::store::staged::{Staged, State};
use crate::store::storage::SeriesStorage;
use crate::store::tier::Tier;

/// The values of one series in one block.
#[derive(Clone, Copy, Debug)]
pub(crate) enum View<'a> {
    /// The immutable column of a block that receives no more rows.
    Closed(&'a Chunk),
    /// A growing column, and the staged rows that have not been written to it. The column is `None`
    /// if all of the series' rows in the block are staged.
    Open(Option<&'a Head>, StagedRows<'a>),
    /// The column of a [constant](super::constant) series.
    Constant {
        value: u64,
        /// The rows that contain the series.
        row_set: &'a RowSet,
        tier: &'a Tier,
        /// Whether the series is also in the tier's staged rows, which `row_set` leaves out.
        is_active: bool,
    },
}

/// The rows of one block that have not yet been written to a series' column.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StagedRows<'a> {
    values: Values<'a>,
    /// The index within the block of the first staged row.
    start: u16,
    /// The number of rows.
    rows: u16,
}

/// The source of the values of [`StagedRows`].
#[derive(Clone, Copy, Debug)]
enum Values<'a> {
    /// All rows repeat this value.
    Constant(u64),
    /// The values are in the series' `slot` in `staged`, from the tier's row number `first_row` on.
    Staged { staged: &'a Staged, slot: usize, first_row: u64 },
}

impl Series {
    /// Returns this series' column in a block of `tier`, or `None` if it has no rows there.
    ///
    /// If the series is a [deferred](super::staged) histogram, whose increase in the tier's last
    /// row has not been computed yet, the view leaves out that row.
    pub(crate) fn view<'a>(&self, block: u32, tier: &'a Tier) -> Option<View<'a>> {
        if tier.has_dropped(self, block) {
            return None;
        }
        let staged = &tier.staged;
        let state = tier.staged.state(self.id);
        let columns = match *tier.storage.get(self.id) {
            SeriesStorage::Columns { ref columns, .. } => columns,
            SeriesStorage::Constant { value, row_set, .. } => {
                let row_set = tier.storage.row_sets.get(row_set);
                let is_active = state == State::Idle;
                let has_rows = row_set.in_block(tier, block, is_active).next().is_some();
                return has_rows.then_some(View::Constant { value, row_set, tier, is_active });
            }
        };
        if let Some(chunk) = columns.closed(block) {
            return Some(View::Closed(chunk));
        }

        let block_rows =
            tier.rows_in_block(block, columns.end..staged_end(tier, self.value_type, state));
        let values = match (state, &block_rows) {
            (State::Slot(slot), Some(block_rows)) => {
                Values::Staged { staged, slot, first_row: block_rows.rows.start }
            }
            _ => Values::Constant(columns.value),
        };
        let (start, rows) =
            block_rows.map_or((0, 0), |block_rows| (block_rows.index, block_rows.len()));
        let head = columns.open(block);
        let has_rows = head.is_some() || rows > 0;
        has_rows.then_some(View::Open(head, StagedRows { values, start, rows }))
    }
}

impl View<'_> {
    /// Calls `each` with every run of the series in `block`, which has `rows` rows.
    pub(crate) fn for_each_run(self, block: u32, rows: usize, mut each: impl FnMut(Run)) {
        match self {
            View::Closed(chunk) => chunk.runs(block, rows).for_each(each),
            View::Constant { row_set, tier, is_active, .. } => {
                row_set.in_block(tier, block, is_active).for_each(each);
            }
            View::Open(head, staged_rows) => {
                for run in head.iter().flat_map(|head| head.runs.iter()) {
                    each(run);
                }
                let StagedRows { start, rows: len, .. } = staged_rows;
                if len > 0 {
                    each(Run { start, len, origin: Origin::Continues });
                }
            }
        }
    }

    /// Returns the value at `index`, counting only the rows in which the series is present.
    pub(crate) fn value(self, index: usize) -> u64 {
        match self {
            View::Closed(chunk) => chunk.value(index),
            View::Constant { value, .. } => value,
            View::Open(Some(head), _) if index < head.runs.row_count() => head.value(index),
            View::Open(head, staged_rows) => match staged_rows.values {
                Values::Constant(value) => value,
                Values::Staged { staged, slot, first_row } => {
                    let written_rows = head.map_or(0, |head| head.runs.row_count());
                    staged.value(slot, first_row + (index - written_rows) as u64)
                }
            },
        }
    }
}
