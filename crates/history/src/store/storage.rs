//! Stores the values of each series in one tier, as either a [constant](super::constant) or
//! [columns](super::columns). The newest rows may still be in the tier's
//! [write buffer](super::staged).
//!
//! A series starts as a constant, and gets columns with its first change. It becomes a constant
//! again when the tier has dropped all rows in which the series changed.

use crate::column::chunk::Chunk;
use crate::column::head::Head;
use crate::column::{Base, Origin};
use crate::store::columns::{Columns, staged_end};
use crate::store::compaction::Renumbering;
use crate::store::constant::{ABSENT, RowSets, TierRun};
use crate::store::staged::State;
use crate::store::tier::Tier;
use tachometer_engine::Kind;
use tachometer_engine::columns::{BucketDelta, is_gauge, prefetch};

/// The type of the values in a series' columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueType {
    Counter,
    Integer,
    /// The bits of floats.
    Float,
    /// The bits of floats, where a decrease is a reset.
    FloatCounter,
    Histogram,
}

impl ValueType {
    pub(crate) fn of(kind: Kind) -> ValueType {
        match kind {
            Kind::Counter => ValueType::Counter,
            Kind::FloatCounter => ValueType::FloatCounter,
            Kind::Histogram | Kind::FloatHistogram => ValueType::Histogram,
            kind if is_gauge(kind) => ValueType::Float,
            _ => ValueType::Integer,
        }
    }

    /// Returns `value`, or `None` for [`ValueType::Histogram`], which has no scalar value.
    pub(super) fn scalar(self, value: u64) -> Option<u64> {
        (self != ValueType::Histogram).then_some(value)
    }

    pub(crate) fn is_float(self) -> bool {
        matches!(self, ValueType::Float | ValueType::FloatCounter)
    }
}

/// How the next row of a series relates to the series' last row.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextOrigin {
    /// The origin that the next row must have. If this is `None`, the next row continues the series
    /// when it directly follows the series' last row, and otherwise starts the series from zero.
    origin: Option<Origin>,
    /// Whether `origin` is set only because all rows were dropped from memory. The log on disk
    /// still has the dropped rows, so the log must not record this origin.
    is_due_to_clearing: bool,
}

impl NextOrigin {
    fn restart(origin: Origin) -> NextOrigin {
        NextOrigin { origin: Some(origin), is_due_to_clearing: false }
    }
}

#[derive(Debug)]
pub(super) enum SeriesStorage {
    /// A series that has the same `value` in all of its rows. `value` is 0 for a histogram.
    /// `row_set` is an ID in [`TierStorage::row_sets`], and identifies the rows that have the
    /// series.
    Constant {
        value: u64,
        row_set: u32,
        next: NextOrigin,
    },
    Columns {
        columns: Box<Columns>,
        next: NextOrigin,
    },
}

impl SeriesStorage {
    fn without_rows(next: NextOrigin) -> SeriesStorage {
        SeriesStorage::Constant { value: 0, row_set: ABSENT, next }
    }

    fn unused() -> SeriesStorage {
        SeriesStorage::without_rows(NextOrigin::restart(Origin::New))
    }

    fn next_origin_mut(&mut self) -> &mut NextOrigin {
        let (SeriesStorage::Constant { next, .. } | SeriesStorage::Columns { next, .. }) = self;
        next
    }

    /// The number of [`Chunk`]s. A column that is still growing counts as one chunk. So does a
    /// constant series that has any rows.
    fn chunks(&self) -> u64 {
        match self {
            SeriesStorage::Constant { row_set, .. } => u64::from(*row_set != ABSENT),
            SeriesStorage::Columns { columns, .. } => {
                columns.chunks.len() as u64 + u64::from(!columns.head.is_empty())
            }
        }
    }
}

/// The storage of all series in one tier.
#[derive(Debug, Default)]
pub(crate) struct TierStorage {
    /// Indexed by series ID.
    all: Vec<SeriesStorage>,
    /// The rows that contain each constant series.
    pub(super) row_sets: RowSets,
    /// The number of series that have columns.
    pub(super) with_columns: usize,
    /// The sum of [`Columns::bytes`].
    pub(super) bytes: usize,
    /// The number of chunks in all columns.
    pub(super) chunks: usize,
    /// Whether the store has a finer tier than this one.
    pub(super) is_coarse: bool,
}

impl TierStorage {
    /// Grows the table to `series` entries.
    pub(super) fn grow(&mut self, series: usize) {
        self.all.reserve_exact(series - self.all.len());
        self.all.resize_with(series, SeriesStorage::unused);
    }

    pub(super) fn renumber(&mut self, renumbering: &Renumbering) {
        renumbering.apply(&mut self.all);
    }

    #[inline]
    pub(super) fn get(&self, id: u32) -> &SeriesStorage {
        &self.all[id as usize]
    }

    /// The columns of a series, or `None` if the series is constant.
    #[inline]
    pub(crate) fn columns(&self, id: u32) -> Option<&Columns> {
        match self.get(id) {
            SeriesStorage::Constant { .. } => None,
            SeriesStorage::Columns { columns, .. } => Some(columns),
        }
    }

    /// Prefetches the entry of a series in the table.
    pub(crate) fn prefetch(&self, id: u32) {
        prefetch::value(self.get(id));
    }

    /// The number of the row after the last one stored for the series. Staged rows do not count.
    pub(crate) fn end(&self, id: u32) -> u64 {
        match self.get(id) {
            SeriesStorage::Constant { row_set, .. } => self.row_sets.get(*row_set).end(),
            SeriesStorage::Columns { columns, .. } => columns.end,
        }
    }

    /// Restarts a series in its next row, with the given `origin`.
    pub(crate) fn restart(&mut self, id: u32, origin: Origin) {
        *self.all[id as usize].next_origin_mut() = NextOrigin::restart(origin);
    }

    /// Returns the origin of row `number`, and whether the log should record that origin. The row
    /// must be the series' next row. Clears any pending restart.
    pub(super) fn take_origin(&mut self, id: u32, number: u64) -> (Origin, bool) {
        let is_adjacent = number > 0 && self.end(id) == number;
        let default_origin = if is_adjacent { Origin::Continues } else { Origin::New };
        let next = self.all[id as usize].next_origin_mut();
        let should_log = !std::mem::take(&mut next.is_due_to_clearing);
        (next.origin.take().unwrap_or(default_origin), should_log)
    }

    /// Like [`TierStorage::take_origin`], for a row that was loaded from the log with `origin`. A
    /// pending restart replaces the logged `origin` only if that is [`Origin::Continues`].
    pub(crate) fn take_logged_origin(&mut self, id: u32, origin: Origin) -> Origin {
        let next = self.all[id as usize].next_origin_mut();
        next.is_due_to_clearing = false;
        let restart = next.origin.take();
        if origin == Origin::Continues { restart.unwrap_or(origin) } else { origin }
    }

    /// Replaces the storage of a series, and returns the old storage. This subtracts the old
    /// storage from the totals (`with_columns`, `bytes` and `chunks`), but does not add the new
    /// storage.
    fn replace(&mut self, id: u32, storage: SeriesStorage) -> SeriesStorage {
        let old = std::mem::replace(&mut self.all[id as usize], storage);
        match &old {
            SeriesStorage::Constant { row_set, .. } => self.row_sets.release(*row_set),
            SeriesStorage::Columns { columns, .. } => self.subtract(columns),
        }
        old
    }

    /// Includes `columns` in the totals.
    #[inline]
    fn add(&mut self, columns: &Columns) {
        self.with_columns += 1;
        self.bytes += columns.bytes(self.is_coarse);
        self.chunks += columns.chunks.len();
    }

    /// Undoes [`TierStorage::add`].
    #[inline]
    fn subtract(&mut self, columns: &Columns) {
        self.with_columns -= 1;
        self.bytes -= columns.bytes(self.is_coarse);
        self.chunks -= columns.chunks.len();
    }

    /// Drops the rows of a series, so that its ID can be reused. Returns the number of chunks
    /// that were dropped.
    pub(super) fn remove(&mut self, id: u32) -> u64 {
        self.replace(id, SeriesStorage::unused()).chunks()
    }

    /// Drops the rows of all series, and returns the number of dropped chunks. The next row of each
    /// series gets [`Origin::Unknown`], unless the series already has a pending restart.
    pub(super) fn clear(&mut self) -> u64 {
        let mut chunks = 0;
        for id in 0..self.all.len() as u32 {
            let mut next = *self.all[id as usize].next_origin_mut();
            if next.origin.is_none() {
                next = NextOrigin { origin: Some(Origin::Unknown), is_due_to_clearing: true };
            }
            chunks += self.replace(id, SeriesStorage::without_rows(next)).chunks();
        }
        self.row_sets = RowSets::default();
        chunks
    }

    /// Checks the totals and the reference counts of the row sets against a recount.
    #[cfg(test)]
    pub(super) fn check_counts(&self) {
        let mut recount = TierStorage { is_coarse: self.is_coarse, ..TierStorage::default() };
        let mut ref_count = 0;
        for storage in &self.all {
            match storage {
                SeriesStorage::Constant { row_set, .. } => {
                    ref_count += usize::from(*row_set != ABSENT)
                }
                SeriesStorage::Columns { columns, .. } => {
                    let chunk_bytes: usize = columns.chunks.iter().map(Chunk::heap_bytes).sum();
                    assert_eq!(columns.chunk_bytes, chunk_bytes);
                    recount.add(columns);
                }
            }
        }
        assert_eq!(self.with_columns, recount.with_columns);
        assert_eq!((self.bytes, self.chunks), (recount.bytes, recount.chunks));
        assert_eq!(self.row_sets.ref_count(), ref_count);
    }
}

impl Tier {
    /// Calls `edit` with the columns of a series, and accounts for their new size. Does nothing if
    /// the series is constant.
    #[inline]
    pub(crate) fn edit_columns(&mut self, id: u32, edit: impl FnOnce(&mut Columns, &Tier)) {
        // The storage is taken out of the tier, so that `edit` can borrow the columns and the tier.
        let mut storage =
            std::mem::replace(&mut self.storage.all[id as usize], SeriesStorage::unused());
        if let SeriesStorage::Columns { columns, .. } = &mut storage {
            self.storage.subtract(columns);
            edit(columns, self);
            self.storage.add(columns);
        }
        self.storage.all[id as usize] = storage;
    }

    /// Like [`Tier::edit_columns`], for adding rows. A constant series gets columns first.
    #[inline]
    pub(crate) fn append(
        &mut self,
        id: u32,
        value_type: ValueType,
        add: impl FnOnce(&mut Columns, &Tier),
    ) {
        self.create_columns(id, value_type);
        let bytes_before = self.storage.bytes;
        self.edit_columns(id, add);
        self.open_bytes += self.storage.bytes as isize - bytes_before as isize;
    }

    /// Gives a series columns, unless it has them already.
    pub(crate) fn create_columns(&mut self, id: u32, value_type: ValueType) {
        let SeriesStorage::Constant { value, row_set, next } = *self.storage.get(id) else {
            return;
        };
        let columns =
            Columns::of_constant(self, value_type, value, self.storage.row_sets.get(row_set));
        self.open_bytes += columns.bytes(self.storage.is_coarse) as isize;
        self.storage.add(&columns);
        self.storage.replace(id, SeriesStorage::Columns { columns: Box::new(columns), next });
    }

    /// Adds the tier's last row to a constant series, which must have no staged rows. `value` is 0
    /// for an empty histogram. Returns `false`, and adds nothing, if the series needs columns for
    /// the row.
    pub(crate) fn push_constant(&mut self, id: u32, origin: Origin, value: u64) -> bool {
        self.append_constant(id, TierRun { start: self.rows - 1, end: self.rows, origin }, value)
    }

    /// Adds the tier's last row to a scalar series, which must have no staged rows.
    pub(crate) fn push_scalar(
        &mut self,
        id: u32,
        value_type: ValueType,
        origin: Origin,
        value: u64,
    ) {
        if !self.push_constant(id, origin, value) {
            self.append(id, value_type, |columns, tier| {
                columns.begin_row(tier, tier.last_row());
                columns.head.push_scalar(tier.last_row(), value, origin, value_type.is_float());
                columns.value = value;
            });
        }
    }

    /// Adds the staged rows of a constant series to its row set.
    pub(super) fn flush_constant(&mut self, id: u32) {
        if let SeriesStorage::Constant { value, .. } = *self.storage.get(id)
            && self.staged.state(id) == State::Idle
        {
            let (start, end) = (self.storage.end(id), self.staged.end);
            if start < end {
                // The new run extends or replaces the last run of the row set. The number of runs
                // does not grow, so the call cannot fail.
                self.append_constant(id, TierRun { start, end, origin: Origin::Continues }, value);
            }
        }
    }

    /// Adds the rows of `run` to a constant series. Returns `false` if the series has columns, or
    /// needs columns because `new_value` differs from its value or it would have too many runs.
    fn append_constant(&mut self, id: u32, run: TierRun, new_value: u64) -> bool {
        let first_row = self.first_row();
        let TierStorage { all, row_sets, .. } = &mut self.storage;
        let SeriesStorage::Constant { value, row_set, .. } = &mut all[id as usize] else {
            return false;
        };
        if *row_set != ABSENT && *value != new_value {
            return false;
        }
        let Some(appended) = row_sets.append(*row_set, run, first_row) else { return false };
        *value = new_value;
        *row_set = appended;
        true
    }

    /// Replaces the columns of a series by a constant in two cases: the series has ended and has no
    /// rows left, or it is a scalar that has not changed in any retained row. The staged rows of
    /// the series must have been written to the columns.
    pub(super) fn drop_unneeded_columns(&mut self, id: u32, value_type: ValueType) {
        let start = self.first_row();
        let &SeriesStorage::Columns { ref columns, next } = self.storage.get(id) else { return };
        if self.staged.state(id) == State::Inactive {
            // A series that is in the tier's last row can still continue, so it keeps its columns.
            if columns.end < self.rows && columns.last_histogram.is_none() && columns.is_empty() {
                self.storage.replace(id, SeriesStorage::without_rows(next));
            }
        } else if value_type != ValueType::Histogram
            && start < self.staged.end
            && self.staged.is_idle_before(id, start)
        {
            let value = columns.value;
            // A run of one row is enough, because the last run of an idle series extends implicitly
            // to the tier's newest row.
            let run = TierRun { start, end: start + 1, origin: Origin::Continues };
            let row_set = self.storage.row_sets.acquire(&[run]);
            self.storage.replace(id, SeriesStorage::Constant { value, row_set, next });
        }
    }

    /// Returns `true` if a retained row may contain the series.
    pub(super) fn contains(&self, id: u32) -> bool {
        match self.storage.columns(id) {
            Some(columns) => !columns.is_empty(),
            None if self.staged.state(id) == State::Idle => self.first_row() < self.rows,
            None => self.first_row() < self.storage.end(id),
        }
    }

    /// Returns a copy of the column of a series in `block`, including its staged rows. Returns
    /// `None` if the series has no rows in that block.
    pub(crate) fn column(&self, id: u32, value_type: ValueType, block: u32) -> Option<Chunk> {
        let mut head = Head::EMPTY;
        let state = self.staged.state(id);
        let columns = match self.storage.get(id) {
            SeriesStorage::Columns { columns, .. } => columns,
            SeriesStorage::Constant { value, row_set, .. } => {
                let row_set = self.storage.row_sets.get(*row_set);
                for run in row_set.in_block(self, block, state == State::Idle) {
                    head.push_constant(block, run, value_type.scalar(*value));
                }
                return head.finish();
            }
        };
        if let Some(chunk) = columns.closed(block) {
            return Some(chunk.clone());
        }

        if let Some(open) = columns.open(block) {
            head = open.clone();
        }
        let staged_rows = columns.end..staged_end(self, value_type, state);
        if let Some(block_rows) = self.rows_in_block(block, staged_rows) {
            let is_read_only = true;
            columns.extend(&mut head, self, &block_rows, value_type, state, is_read_only);
        }

        // A deferred histogram has a cumulative value for the last row, but its increase in that
        // row has not been computed yet. Compute the increase for this copy.
        if let Some(deferred) = self.staged.deferred(id)
            && block == self.open_block()
        {
            let mut delta = BucketDelta::default();
            let origin = columns.compute_delta(Origin::Continues, deferred, &mut delta, None);
            let base = || Base::of(columns.last_histogram.clone());
            head.push_histogram(self.last_row(), id, &delta, origin, base);
        }
        head.finish()
    }
}
