//! Reads snapshots in bulk, for encoders and the history.
//!
//! A snapshot consists of [`Columns`] of values (see [`SnapshotExt`]), and a [`Layout`] that gives
//! each series its index in them. Snapshots share a layout until a series is added or removed, so a
//! reader renders names and labels once for each layout and then reads only numbers.
//!
//! A [`Cursor`] remembers the last snapshot that a reader has processed, and reports which series
//! have started, changed, reset or ended since then.
//!
//! [`Parts`], [`HistogramCells`] and [`BucketDelta`] give access to histogram buckets. With the features
//! `outgoing` and `sums`, `SnapshotPreparer` and `LabelSums` derive snapshots that have a different set
//! of series.

#[cfg(feature = "sums")]
pub use crate::sums::{
    Filter, LabelSums, LabelTest, SelectorParser, SumOver, SumState, SumTracker,
};
pub use tachometer_kernel::histogram::{Cells, Extremes};
pub use tachometer_kernel::histogram::{Piece, Split};
pub use tachometer_kernel::prefetch;
pub use tachometer_model::definition::{
    is_counter, is_cumulative, is_gauge, is_histogram, is_summary, precision_of, recorded_bounds,
    shape_of, to_recorded_unit,
};
pub use tachometer_model::layout::{
    Changes, FamilyLayout, Identity, Layout, Position, SeriesIter, SeriesLayout, SeriesList,
    ValueSource,
};
pub use tachometer_model::snapshot::Columns;
pub use tachometer_model::snapshot::SnapshotExt;
pub use tachometer_model::snapshot::bucket_delta::{BucketDelta, BucketDeltas};
pub use tachometer_model::snapshot::cursor::{
    Change, CounterIncrease, Cursor, Diff, EndedSeries, HistogramIncrease, Tracked,
};
#[cfg(feature = "hdr-v2")]
pub use tachometer_model::snapshot::hdr_v2;
pub use tachometer_model::snapshot::histogram::HistogramExt;
#[cfg(feature = "hdr-v2")]
pub use tachometer_model::snapshot::histogram::parts::octaves_of;
pub use tachometer_model::snapshot::histogram::parts::{
    HistogramCells, Parts, Sums, bucket_count_of, bucket_range,
};
#[cfg(feature = "outgoing")]
pub use tachometer_model::snapshot::outgoing::{RemovedSeries, SnapshotPreparer};
pub use tachometer_model::snapshot::slow::{SlowOperationParts, StagedMetric};
