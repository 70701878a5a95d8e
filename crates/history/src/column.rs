//! The column of one series in one block of rows: in which rows the series was there, and what it had in them.
//!
//! The rows' times belong to the block and are shared by all series. In the open block a column is a [`Head`](head::Head),
//! which grows. When the block has closed it becomes a [`Chunk`](chunk::Chunk), which never changes.

pub(crate) mod chunk;
pub(crate) mod head;

use crate::explicit;
use crate::packing::plain;
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::Gain;
use tachometer_engine::columns::HistogramExt as _;

/// What an allocation costs beside its bytes.
pub(crate) const ALLOCATION: usize = 16;
/// What a reference-counted allocation costs beside its bytes.
pub(crate) const SHARED: usize = ALLOCATION + 16;

/// What came before a run of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The row before: the run goes on.
    Continues,
    /// Nothing: the series began after the row before, from zero.
    #[default]
    New,
    /// Something that history did not see.
    Unknown,
}

/// Rows, one after the other, in which a series was there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) start: u16,
    pub(crate) len: u16,
    pub(crate) origin: Origin,
}

impl Run {
    pub(crate) fn end(self) -> usize {
        usize::from(self.start) + usize::from(self.len)
    }
}

/// The runs of one column: almost always one.
#[derive(Clone, Debug)]
pub(crate) struct Runs {
    pub(crate) first: Run,
    more: Option<Box<Later>>,
}

/// The runs after the first.
#[derive(Clone, Debug, Default)]
struct Later {
    runs: Vec<Run>,
    /// The value of a histogram in the first row of each run of unknown origin. It does not follow from the gains before it.
    bases: Vec<(u16, Base)>,
}

impl Runs {
    const NONE: Runs = Runs { first: Run { start: 0, len: 0, origin: Origin::New }, more: None };

    /// All rows of a block of so many, which go on from those of the block before.
    pub(crate) fn whole(rows: usize) -> Runs {
        let first = Run { start: 0, len: rows as u16, origin: Origin::Continues };
        Runs { first, more: None }
    }

    fn last(&mut self) -> &mut Run {
        self.more.as_mut().and_then(|more| more.runs.last_mut()).unwrap_or(&mut self.first)
    }

    fn push(&mut self, row: u16, origin: Origin) {
        let last = self.last();
        if last.len == 0 {
            *last = Run { start: row, len: 1, origin };
        } else if origin == Origin::Continues && last.end() == usize::from(row) {
            last.len += 1;
        } else {
            // What comes back after rows without it began anew.
            let origin = if origin == Origin::Continues { Origin::New } else { origin };
            self.more.get_or_insert_default().runs.push(Run { start: row, len: 1, origin });
        }
    }

    /// Sets the value of a histogram in `row`, in which a run other than the first starts.
    fn push_base(&mut self, row: u16, base: Base) {
        self.more.get_or_insert_default().bases.push((row, base.packed()));
    }

    /// The value that [`Runs::push_base`] has set for `row`.
    fn base(&self, row: usize) -> Option<&Base> {
        let mut bases = self.more.as_ref()?.bases.iter();
        bases.find(|(start, _)| usize::from(*start) == row).map(|(_, base)| base)
    }

    /// Adds so many rows, each of which continues.
    fn extend(&mut self, row: u16, rows: u16) {
        self.push(row, Origin::Continues);
        self.last().len += rows - 1;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Run> + '_ {
        let first = (self.first.len > 0).then_some(self.first);
        first.into_iter().chain(self.more.iter().flat_map(|more| more.runs.iter().copied()))
    }

    pub(crate) fn len(&self) -> usize {
        self.iter().map(|run| usize::from(run.len)).sum()
    }

    pub(crate) fn heap(&self) -> usize {
        let Some(Later { runs, bases }) = self.more.as_deref() else { return 0 };
        let lists =
            runs.capacity() * size_of::<Run>() + bases.capacity() * size_of::<(u16, Base)>();
        let packed: usize = bases.iter().map(|(_, base)| base.heap()).sum();
        size_of::<Later>() + 3 * ALLOCATION + lists + packed
    }

    /// No run is added any more.
    pub(crate) fn settle(&mut self) {
        if let Some(more) = &mut self.more {
            more.runs.shrink_to_fit();
            more.bases.shrink_to_fit();
        }
    }

    /// Whether the series was there in all of so many rows, and before them.
    pub(crate) fn is_whole(&self, rows: usize) -> bool {
        self.more.is_none() && self.first == Runs::whole(rows).first
    }
}

/// What a histogram had before the first row of a block.
#[derive(Clone, Debug, Default)]
pub(crate) enum Base {
    /// It had not begun.
    #[default]
    None,
    Live(Arc<HistogramSnapshot>),
    Packed(Arc<[u8]>),
}

impl Base {
    pub(crate) fn of(histogram: Option<Arc<HistogramSnapshot>>) -> Base {
        histogram.map_or(Base::None, Base::Live)
    }

    /// Packs all counts of a histogram.
    pub(crate) fn pack(all: &Gain) -> Base {
        Base::Packed(plain::whole(all).into())
    }

    pub(crate) fn gain(&self) -> Option<Gain> {
        match self {
            Base::None => None,
            Base::Live(histogram) => Some(explicit::whole(histogram)),
            Base::Packed(bytes) => Some(plain::take_whole(bytes)),
        }
    }

    /// The same in as few bytes as are quickly read.
    pub(crate) fn packed(&self) -> Base {
        match self {
            Base::Live(histogram) => Base::pack(&explicit::whole(histogram)),
            _ => self.clone(),
        }
    }

    pub(crate) fn heap(&self) -> usize {
        match self {
            Base::None => 0,
            Base::Live(histogram) => weight(histogram),
            Base::Packed(bytes) => bytes.len() + SHARED,
        }
    }
}

/// Bytes of a histogram, counted as if the history alone held it.
pub(crate) fn weight(histogram: &HistogramSnapshot) -> usize {
    let explicit = histogram.explicit().map_or(0, |it| size_of_val(it.cumulative()) + SHARED);
    explicit + histogram.counts().heap() + size_of::<HistogramSnapshot>() + SHARED + 3 * ALLOCATION
}
