//! The counter of updates through `static` handles whose registration was rejected. A snapshot does
//! not list this counter among its metrics, so each encoder writes it after those metrics.

use tachometer_engine::naming::Labels;
use tachometer_engine::{Buckets, Definition, Kind, Precision, Snapshot, Unit};

pub(crate) use tachometer_engine::diagnostics::REJECTED_RECORDS as NAME;

/// The OpenMetrics family name, which omits the `_total` suffix.
pub(crate) const FAMILY: &str = "tachometer_rejected_records";
pub(crate) const HELP: &str = "Updates of static handles that could not be registered.";

/// Returns the counter's definition, or `None` if no handle was rejected.
pub(crate) fn definition(snapshot: &Snapshot) -> Option<Definition> {
    if snapshot.rejected_records().is_empty() {
        return None;
    }
    Some(Definition {
        name: NAME.to_owned(),
        help: HELP.to_owned(),
        kind: Kind::Counter,
        unit: Unit::None,
        precision: Precision::Two,
        buckets: Buckets::Auto,
    })
}

/// Returns the labels and the number of updates of each rejected handle.
pub(crate) fn series(snapshot: &Snapshot) -> impl Iterator<Item = (Labels, u64)> {
    snapshot.rejected_records().iter().enumerate().map(|(index, (metric, count))| {
        let labels = [("index", index.to_string()), ("metric", metric.clone())];
        (labels.map(|(name, value)| (name.to_owned(), value)).into(), *count)
    })
}
