//! The *track* of a series holds its rows in one tier, as either a [constant](super::constant) or
//! [columns](super::columns).
//!
//! A series starts as a constant, and gets columns with its first change. It becomes a constant
//! again when the tier has dropped all rows in which it changed.

use crate::column::chunk::Chunk;
use crate::column::head::Head;
use crate::column::{Base, Origin};
use crate::store::columns::{Columns, SizeChange, staged_end};
use crate::store::constant::{ABSENT, Presences, TierRun};
use crate::store::staged::State;
use crate::store::tier::{RowPosition, Tier};
use tachometer_engine::Kind;
use tachometer_engine::columns::{Gain, is_gauge, prefetch};

/// The type of the values in a series' columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Counter,
    Integer,
    /// The bits of floats.
    Float,
    /// The bits of floats, where a decrease is a reset.
    FloatCounter,
    Histogram,
}

impl Class {
    pub(crate) fn of(kind: Kind) -> Class {
        match kind {
            Kind::Counter => Class::Counter,
            Kind::FloatCounter => Class::FloatCounter,
            Kind::Histogram | Kind::FloatHistogram => Class::Histogram,
            kind if is_gauge(kind) => Class::Float,
            _ => Class::Integer,
        }
    }

    /// Returns `value`, unless this is the class of histograms.
    pub(super) fn scalar(self, value: u64) -> Option<u64> {
        (self != Class::Histogram).then_some(value)
    }

    pub(crate) fn is_float(self) -> bool {
        matches!(self, Class::Float | Class::FloatCounter)
    }
}

/// How the next row of a series relates to its last one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NextOrigin {
    /// The origin of the next row, if it does not continue the last one.
    origin: Option<Origin>,
    /// Whether `origin` is set only because all rows were dropped from memory. The log still has
    /// those rows, so it must not record this origin.
    cleared: bool,
}

impl NextOrigin {
    fn restart(origin: Origin) -> NextOrigin {
        NextOrigin { origin: Some(origin), cleared: false }
    }
}

#[derive(Debug)]
pub(super) enum Track {
    /// `value` is 0 for a histogram. `presence` is an ID in [`Tracks::presences`].
    Constant {
        value: u64,
        presence: u32,
        next: NextOrigin,
    },
    Columns(Box<Columns>),
}

impl Track {
    fn without_rows(next: NextOrigin) -> Track {
        Track::Constant { value: 0, presence: ABSENT, next }
    }

    fn unused() -> Track {
        Track::without_rows(NextOrigin::restart(Origin::New))
    }

    fn next(&mut self) -> &mut NextOrigin {
        match self {
            Track::Constant { next, .. } => next,
            Track::Columns(columns) => &mut columns.next,
        }
    }
}

/// The tracks of all series in one tier.
#[derive(Debug, Default)]
pub(crate) struct Tracks {
    /// By ID.
    all: Vec<Track>,
    pub(super) presences: Presences,
    /// The number of series that have columns.
    pub(super) with_columns: usize,
}

impl Tracks {
    /// Grows the table to `series` entries.
    pub(super) fn grow(&mut self, series: usize) {
        self.all.reserve_exact(series - self.all.len());
        self.all.resize_with(series, Track::unused);
    }

    #[inline]
    pub(super) fn get(&self, id: u32) -> &Track {
        &self.all[id as usize]
    }

    /// The columns of a series, unless it is constant.
    #[inline]
    pub(crate) fn columns(&self, id: u32) -> Option<&Columns> {
        match self.get(id) {
            Track::Constant { .. } => None,
            Track::Columns(columns) => Some(columns),
        }
    }

    /// Like [`Tracks::columns`], but mutable.
    pub(crate) fn columns_mut(&mut self, id: u32) -> Option<&mut Columns> {
        match &mut self.all[id as usize] {
            Track::Constant { .. } => None,
            Track::Columns(columns) => Some(columns),
        }
    }

    /// Prefetches the entry of a series in the table.
    pub(crate) fn prefetch(&self, id: u32) {
        prefetch::value(self.get(id));
    }

    /// The number of the row after the last one in the series' track. Staged rows do not count.
    pub(crate) fn end(&self, id: u32) -> u64 {
        match self.get(id) {
            Track::Constant { presence, .. } => self.presences.get(*presence).end(),
            Track::Columns(columns) => columns.end,
        }
    }

    /// Restarts a series in its next row, with the given `origin`.
    pub(crate) fn restart(&mut self, id: u32, origin: Origin) {
        *self.all[id as usize].next() = NextOrigin::restart(origin);
    }

    /// Returns the origin of `row`, which must be the series' next row, and whether the log should
    /// record that origin.
    pub(super) fn take_origin(&mut self, id: u32, row: RowPosition) -> (Origin, bool) {
        let is_adjacent = row.number > 0 && self.end(id) == row.number;
        let default_origin = if is_adjacent { Origin::Continues } else { Origin::New };
        let next = self.all[id as usize].next();
        (next.origin.take().unwrap_or(default_origin), !std::mem::take(&mut next.cleared))
    }

    /// Like [`Tracks::take_origin`], for a row that was loaded from the log with `origin`.
    pub(crate) fn take_logged_origin(&mut self, id: u32, origin: Origin) -> Origin {
        let next = self.all[id as usize].next();
        next.cleared = false;
        next.origin.take().filter(|_| origin == Origin::Continues).unwrap_or(origin)
    }

    /// Replaces the track of a series by a constant, and returns the change in size.
    fn replace(&mut self, id: u32, constant: Track) -> SizeChange {
        match std::mem::replace(&mut self.all[id as usize], constant) {
            Track::Constant { presence, .. } => {
                self.presences.release(presence);
                SizeChange::default()
            }
            Track::Columns(columns) => {
                self.with_columns -= 1;
                let (bytes, chunks) = (columns.bytes() as isize, columns.chunks.len() as isize);
                SizeChange { bytes: -bytes, chunks: -chunks }
            }
        }
    }

    /// Drops the rows of a series, so that its ID can be reused.
    pub(super) fn remove(&mut self, id: u32) -> SizeChange {
        self.replace(id, Track::unused())
    }

    /// Drops the rows of all series. Their next rows have an unknown origin.
    pub(super) fn clear(&mut self) -> SizeChange {
        let mut size_change = SizeChange::default();
        for id in 0..self.all.len() as u32 {
            let NextOrigin { origin, cleared } = *self.all[id as usize].next();
            let cleared = cleared || origin.is_none();
            let next = NextOrigin { origin: origin.or(Some(Origin::Unknown)), cleared };
            size_change.add(self.replace(id, Track::without_rows(next)));
        }
        self.presences = Presences::default();
        size_change
    }

    /// Checks `with_columns` and the reference counts of the presences against the tracks.
    #[cfg(test)]
    pub(super) fn check_counts(&self) {
        let has_columns = |track: &&Track| matches!(track, Track::Columns(_));
        assert_eq!(self.all.iter().filter(has_columns).count(), self.with_columns);
        let has_presence = |track: &&Track| matches!(track, Track::Constant { presence, .. } if *presence != ABSENT);
        assert_eq!(self.all.iter().filter(has_presence).count(), self.presences.users());
    }
}

impl Tier {
    /// Calls `update` with the columns of a series. A constant series gets columns first.
    #[inline]
    pub(crate) fn update_columns(
        &mut self,
        id: u32,
        class: Class,
        update: impl FnOnce(&mut Columns, &Tier) -> SizeChange,
    ) -> SizeChange {
        let track = std::mem::replace(&mut self.tracks.all[id as usize], Track::unused());
        let (mut columns, mut size_change) = match track {
            Track::Columns(columns) => (columns, SizeChange::default()),
            Track::Constant { value, presence, next } => {
                let rows = (value, self.tracks.presences.get(presence));
                let (columns, size_change) = Columns::of_constant(self, class, rows, next);
                self.tracks.presences.release(presence);
                self.tracks.with_columns += 1;
                (Box::new(columns), size_change)
            }
        };
        size_change.add(update(&mut columns, self));
        self.tracks.all[id as usize] = Track::Columns(columns);
        size_change
    }

    /// Adds `row` to a constant series, which must have no staged rows. `value` is 0 for an empty
    /// histogram. Returns `false`, and adds nothing, if the series needs columns for this row.
    pub(crate) fn push_constant(
        &mut self,
        id: u32,
        row: RowPosition,
        origin: Origin,
        value: u64,
    ) -> bool {
        self.append_constant(id, TierRun { start: row.number, end: row.number + 1, origin }, value)
    }

    /// Adds `row` to a scalar series, which must have no staged rows.
    pub(crate) fn push_scalar(
        &mut self,
        id: u32,
        class: Class,
        (row, origin): (RowPosition, Origin),
        value: u64,
    ) -> SizeChange {
        if self.push_constant(id, row, origin, value) {
            return SizeChange::default();
        }
        self.update_columns(id, class, |columns, tier| {
            columns.push_scalar((tier, row), origin, value, class)
        })
    }

    /// Adds the staged rows of a constant series to its *presence*: the set of rows that contain
    /// it.
    pub(super) fn catch_up_constant(&mut self, id: u32) {
        if let Track::Constant { value, .. } = *self.tracks.get(id)
            && self.staged.state(id) == State::Idle
        {
            let (start, end) = (self.tracks.end(id), self.staged.end);
            if start < end {
                // This extends or replaces the last run, so it cannot fail.
                self.append_constant(id, TierRun { start, end, origin: Origin::Continues }, value);
            }
        }
    }

    /// Adds `run` to a constant series. Returns `false` if the series has columns, or needs them
    /// because its value differs or it has too many runs.
    fn append_constant(&mut self, id: u32, run: TierRun, new_value: u64) -> bool {
        let first_row = self.first_row();
        let Tracks { all, presences, .. } = &mut self.tracks;
        let Track::Constant { value, presence, .. } = &mut all[id as usize] else { return false };
        if *presence != ABSENT && *value != new_value {
            return false;
        }
        let Some(appended) = presences.append(*presence, run, first_row) else { return false };
        (*value, *presence) = (new_value, appended);
        true
    }

    /// Replaces the columns of a series by a constant, if it is a scalar that has been idle in all
    /// retained rows, or if it has ended and has no rows left. The columns must be up to date.
    pub(super) fn drop_unneeded_columns(&mut self, id: u32, class: Class) -> SizeChange {
        let first_row = self.first_row();
        let Some(columns) = self.tracks.columns(id) else { return SizeChange::default() };
        let (value, next) = (columns.value, columns.next);
        let constant = if self.staged.state(id) == State::Stopped {
            // A series that is in the last row can still continue.
            let has_ended = columns.end < self.rows && columns.last_histogram.is_none();
            (has_ended && columns.is_empty()).then(|| Track::without_rows(next))
        } else {
            let is_constant = class != Class::Histogram
                && first_row < self.staged.end
                && self.staged.is_idle_before(id, first_row);
            is_constant.then(|| {
                let run =
                    TierRun { start: first_row, end: first_row + 1, origin: Origin::Continues };
                Track::Constant { value, presence: self.tracks.presences.acquire(&[run]), next }
            })
        };
        constant.map_or_else(SizeChange::default, |constant| self.tracks.replace(id, constant))
    }

    /// Returns `true` if a retained row may contain the series.
    pub(super) fn contains(&self, id: u32) -> bool {
        match self.tracks.columns(id) {
            Some(columns) => !columns.is_empty(),
            None if self.staged.state(id) == State::Idle => self.first_row() < self.rows,
            None => self.first_row() < self.tracks.end(id),
        }
    }

    /// The column of a series in a block.
    pub(super) fn column(&self, id: u32, class: Class, block: u32) -> Option<Chunk> {
        let (mut head, state) = (Head::EMPTY, self.staged.state(id));
        let columns = match self.tracks.get(id) {
            Track::Columns(columns) => columns,
            Track::Constant { value, presence, .. } => {
                let presence = self.tracks.presences.get(*presence);
                for run in presence.in_block(self, block, state == State::Idle) {
                    head.push_constant(block, run, class.scalar(*value));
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
        if let Some(span) = self.span_in(block, columns.end..staged_end(self, class, state)) {
            columns.extend(&mut head, self, &span, (class, state), true);
        }
        if let Some(now) = self.staged.held(id).filter(|_| block == self.open_block()) {
            let mut gain = Gain::default();
            let origin = columns.gained(Origin::Continues, now, &mut gain, None);
            let (row, base) =
                ((block, self.last_row().index), || Base::of(columns.last_histogram.clone()));
            head.push_histogram(row, (&gain, id as usize), origin, base);
        }
        head.finish()
    }
}
