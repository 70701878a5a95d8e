//! Reads snapshots in bulk, for encoders and the history.
//!
//! A snapshot consists of [`Columns`] of values (see [`SnapshotExt`]), and a [`Layout`] that gives each series its index in them. Snapshots share a layout
//! until a series is added or removed, so a reader renders names and labels once for each layout and then reads only numbers.
//!
//! A [`Cursor`] tells a reader what has started, changed, reset or ended since the snapshot that it last committed.
//!
//! [`Outgoing`] and [`LabelSums`] derive snapshots that have a different set of series. [`Parts`],
//! [`HistogramCells`] and [`Gain`] give access to histogram buckets. An *octave* is a power-of-two
//! range of buckets, and an *ordinal* is a bucket's index across all octaves.

pub use crate::registry::definition::{
    add_scalars, explicit_definition, is_counter, is_cumulative, is_gauge, is_histogram,
    is_summary, precision_of, shape_of,
};
pub use crate::registry::layout::{
    Changes, FamilyLayout, Identity, Layout, Position, SeriesIter, SeriesLayout, SeriesList,
};
pub use crate::snapshot::Columns;
pub use crate::snapshot::SnapshotExt;
pub use crate::snapshot::cursor::{
    Change, CounterIncrease, Cursor, Diff, Ended, HistogramIncrease, Tracked,
};
pub use crate::snapshot::gain::{Gain, Gains};
#[cfg(feature = "hdr-v2")]
pub use crate::snapshot::hdr_v2;
#[cfg(feature = "hdr-v2")]
pub use crate::snapshot::histogram::parts::octaves_of;
pub use crate::snapshot::histogram::parts::{HistogramCells, Parts, Sums, ends, most_ordinals};
pub use crate::snapshot::histogram::{HistogramExt, bucket_bounds, recorded_bounds};
pub use crate::snapshot::outgoing::{Gone, Outgoing};
pub use crate::snapshot::sums::{LabelSums, SumOver};
pub use tachometer_kernel::histogram::{Cells, Extremes};
