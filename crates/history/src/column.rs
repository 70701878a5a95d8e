//! The column of one series in one block: the rows that contain the series, and its values in them.
//!
//! Timestamps belong to the block and are shared by all series. While the block is open, a column
//! is a growable [`Head`](head::Head). When the block closes, the column becomes an immutable
//! [`Chunk`](chunk::Chunk).

pub(crate) mod chunk;
pub(crate) mod head;

use crate::encoding::plain;
use crate::float_histogram;
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::{BucketDelta, HistogramExt as _};

/// The overhead of an allocation, in bytes.
pub(crate) const ALLOCATION_OVERHEAD: usize = 16;
/// The overhead of an `Arc`'s allocation, including the strong and weak counts, in bytes.
pub(crate) const ARC_OVERHEAD: usize = ALLOCATION_OVERHEAD + 16;

/// Returns `bytes` plus the overhead of allocating them. An empty collection allocates nothing.
pub(crate) fn allocated(bytes: usize) -> usize {
    if bytes > 0 { bytes + ALLOCATION_OVERHEAD } else { 0 }
}

/// How the first value of a [`Run`] relates to the series' value in the preceding row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Origin {
    /// The run continues from the previous row.
    Continues,
    /// The series started from zero after the previous row.
    #[default]
    New,
    /// The history did not observe the earlier values of the series.
    Unknown,
}

/// Consecutive rows that contain a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    /// The index of the first row in the block.
    pub(crate) start: u16,
    pub(crate) len: u16,
    pub(crate) origin: Origin,
}

impl Run {
    /// The index of the row after the run.
    pub(crate) fn end(self) -> usize {
        usize::from(self.start) + usize::from(self.len)
    }
}

/// The runs of one column. Almost every column has a single run.
#[derive(Clone, Debug)]
pub(crate) struct Runs {
    /// Has a length of 0 if the column has no rows.
    pub(crate) first: Run,
    extra: Option<Box<ExtraRuns>>,
}

/// The runs after the first.
#[derive(Clone, Debug, Default)]
struct ExtraRuns {
    runs: Vec<Run>,
    /// For each run with `Origin::Unknown`, its first row and the histogram's value in that row.
    /// The value is stored because it cannot be derived from the deltas of earlier rows.
    bases: Vec<(u16, Base)>,
}

impl Runs {
    const NONE: Runs = Runs { first: Run { start: 0, len: 0, origin: Origin::New }, extra: None };

    /// A single run that covers a block of `rows` rows and continues from the previous block.
    pub(crate) fn whole_block(rows: usize) -> Runs {
        let first = Run { start: 0, len: rows as u16, origin: Origin::Continues };
        Runs { first, extra: None }
    }

    fn last(&mut self) -> &mut Run {
        self.extra.as_mut().and_then(|extra| extra.runs.last_mut()).unwrap_or(&mut self.first)
    }

    /// Adds `row`, either by extending the last run or by starting a new one.
    fn push(&mut self, row: u16, origin: Origin) {
        let last = self.last();
        if last.len == 0 {
            *last = Run { start: row, len: 1, origin };
        } else if origin == Origin::Continues && last.end() == usize::from(row) {
            last.len += 1;
        } else {
            // A series that reappears after a gap has been reset.
            let origin = if origin == Origin::Continues { Origin::New } else { origin };
            self.extra.get_or_insert_default().runs.push(Run { start: row, len: 1, origin });
        }
    }

    /// Stores the value of a histogram at `row`, which must be the first row of the second or a
    /// later run.
    fn push_base(&mut self, row: u16, base: Base) {
        self.extra.get_or_insert_default().bases.push((row, base.compressed()));
    }

    /// The value that [`Runs::push_base`] has set for `row`.
    fn base(&self, row: usize) -> Option<&Base> {
        let mut bases = self.extra.as_ref()?.bases.iter();
        bases.find(|(start, _)| usize::from(*start) == row).map(|(_, base)| base)
    }

    /// Appends `rows` rows starting at `row`, each of which continues the previous one.
    fn extend(&mut self, row: u16, rows: u16) {
        self.push(row, Origin::Continues);
        self.last().len += rows - 1;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Run> + '_ {
        let first = (self.first.len > 0).then_some(self.first);
        first.into_iter().chain(self.extra.iter().flat_map(|extra| extra.runs.iter().copied()))
    }

    /// The number of rows in all runs.
    pub(crate) fn row_count(&self) -> usize {
        self.iter().map(|run| usize::from(run.len)).sum()
    }

    /// The heap memory that the runs use, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let Some(ExtraRuns { runs, bases }) = self.extra.as_deref() else { return 0 };
        let list_bytes =
            runs.capacity() * size_of::<Run>() + bases.capacity() * size_of::<(u16, Base)>();
        let base_bytes: usize = bases.iter().map(|(_, base)| base.heap_bytes()).sum();
        // The three allocations are the box and its two lists.
        size_of::<ExtraRuns>() + 3 * ALLOCATION_OVERHEAD + list_bytes + base_bytes
    }

    /// Frees spare capacity. Call it after the last run has been added.
    pub(crate) fn compact(&mut self) {
        if let Some(extra) = &mut self.extra {
            extra.runs.shrink_to_fit();
            extra.bases.shrink_to_fit();
        }
    }

    /// Whether the series continues from the previous block and is present in all `rows` rows.
    pub(crate) fn is_whole_block(&self, rows: usize) -> bool {
        self.extra.is_none() && self.first == Runs::whole_block(rows).first
    }
}

/// The cumulative value of a histogram before the first row of a block.
#[derive(Clone, Debug, Default)]
pub(crate) enum Base {
    /// The histogram was empty, or did not exist yet.
    #[default]
    None,
    /// The histogram as a snapshot holds it, uncompressed.
    Uncompressed(Arc<HistogramSnapshot>),
    /// The histogram as encoded by [`Base::compress`].
    Compressed(Arc<[u8]>),
}

impl Base {
    pub(crate) fn of(histogram: Option<Arc<HistogramSnapshot>>) -> Base {
        histogram.map_or(Base::None, Base::Uncompressed)
    }

    /// Compresses the cumulative value of a histogram, given as one delta from zero.
    pub(crate) fn compress(cumulative: &BucketDelta) -> Base {
        Base::Compressed(plain::encode_cumulative(cumulative).into())
    }

    /// Returns the cumulative value as one delta from zero, or `None` for [`Base::None`].
    pub(crate) fn delta(&self) -> Option<BucketDelta> {
        match self {
            Base::None => None,
            Base::Uncompressed(histogram) => Some(float_histogram::cumulative_delta(histogram)),
            Base::Compressed(bytes) => Some(plain::decode_cumulative(bytes)),
        }
    }

    /// Returns `true` if the histogram has no values.
    pub(crate) fn is_empty(&self) -> bool {
        self.delta().is_none_or(|delta| delta.is_empty())
    }

    /// Returns the same value in a compact encoding that is fast to decode.
    pub(crate) fn compressed(&self) -> Base {
        match self {
            Base::Uncompressed(histogram) => {
                Base::compress(&float_histogram::cumulative_delta(histogram))
            }
            _ => self.clone(),
        }
    }

    /// The heap memory that the value uses, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        match self {
            Base::None => 0,
            Base::Uncompressed(histogram) => histogram_bytes(histogram),
            Base::Compressed(bytes) => bytes.len() + ARC_OVERHEAD,
        }
    }
}

/// The size of a histogram in bytes, counted as if the history were its only owner.
pub(crate) fn histogram_bytes(histogram: &HistogramSnapshot) -> usize {
    let explicit =
        histogram.explicit().map_or(0, |buckets| size_of_val(buckets.cumulative()) + ARC_OVERHEAD);
    explicit
        + histogram.counts().heap_bytes()
        + size_of::<HistogramSnapshot>()
        + ARC_OVERHEAD
        + 3 * ALLOCATION_OVERHEAD
}
