//! The interface through which the store passes on each row, so that it can be kept elsewhere.

use crate::column::Origin;
use crate::store::compaction::Renumbering;
use crate::store::table::SeriesTable;
use std::fmt::Debug;
use tachometer_engine::columns::BucketDelta;
use tachometer_engine::{HistogramSnapshot, SlowOperation};

/// The value of a series in a row.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Value<'a> {
    Scalar {
        bits: u64,
        is_float: bool,
    },
    /// A histogram, and its increase since the previous row.
    Histogram(&'a HistogramSnapshot, &'a BucketDelta),
}

/// Receives the rows of all tiers, each as the list of its changes. A series keeps its value in the
/// following rows until it is added again or ends.
pub(crate) trait RowSink: Debug + Send {
    /// Starts a row of `tier`. Returns `true` if this row must also list the unchanged series.
    ///
    /// `zero_time` is the time at which the row's new series had the value zero. It is `None`
    /// except in a tier's very first row.
    fn begin_row(&mut self, tier: usize, time: i64, zero_time: Option<i64>) -> bool;

    /// Adds the series `id` of `table` to the row. `origin` is how `value` relates to the series'
    /// previous value, or `None` if the store has dropped that value.
    fn add_series(
        &mut self,
        tier: usize,
        table: &SeriesTable,
        id: u32,
        value: Value<'_>,
        origin: Option<Origin>,
    );

    /// Whether the row has the series so far.
    fn has_series(&self, tier: usize, id: u32) -> bool;

    /// Leaves a series out of the tier's next rows.
    fn end_series(&mut self, tier: usize, id: u32);

    /// Finishes the row. `aging_time` is its time on the scale of
    /// [`Timeline::without_gaps`](super::timeline::Timeline::without_gaps).
    fn end_row(&mut self, tier: usize, aging_time: i64, slowest: &[SlowOperation]);

    /// The number of tiers, from the finest on, whose rows it keeps once it has taken over.
    fn kept_tiers(&self) -> usize;

    /// Tells a sink to keep the next rows of the finer tiers too, which it has only followed so far.
    fn take_over(&mut self);

    /// Forgets a series that the store has removed, so that its ID can be reused.
    fn forget(&mut self, id: u32);

    /// Forgets all series, because the next rows come from another store.
    fn forget_all(&mut self);

    /// Follows a change of the store's IDs.
    fn renumber(&mut self, renumbering: &Renumbering);

    /// Frees the buffers that are kept between rows.
    fn release_buffers(&mut self);

    /// The memory that counts against the store's limit, in bytes.
    fn heap_bytes(&self) -> usize;
}
