//! One series of a snapshot.

use crate::layout::SeriesLayout;
use crate::snapshot::HistogramSnapshot;
use crate::{Definition, Exemplar};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::histogram::Extremes;

/// One series of a snapshot: its definition, labels and value.
#[derive(Clone, Copy, Debug)]
pub struct SeriesView<'a> {
    /// Name, help, type and unit.
    pub definition: &'a Definition,
    /// Labels, sorted by name. Those that were given an empty value are left out.
    pub labels: &'a [(String, String)],
    /// The value.
    pub value: Value<'a>,
    /// The creation time of the series, since the Unix epoch: the time of the last snapshot that
    /// lacked the series or, if there is no such snapshot, the time at which the engine started.
    /// A series from another process need not have been zero at that time.
    ///
    /// These series may have begun with an earlier total, so exports give them no start time:
    ///
    /// - a series that is polled from another process
    /// - a `prometheus` metric, or a series of a custom collector or included registry, that is not
    ///   zero when it is registered or appears, if that is after the first snapshot
    /// - a counter of the `metrics` crate whose first call of `absolute` is not zero; if a snapshot
    ///   had the counter before that call, PromQL sees the step from zero as an increase
    /// - a process or tokio counter that is registered after the first snapshot, or that describes
    ///   another process, the network or a cgroup
    /// - an observable instrument of OpenTelemetry
    /// - a series of an included registry that returns after the registry could not be read
    /// - the final values of groups that are no longer among the `Worst`
    /// - a sum that includes any of these
    ///
    /// Updates from before the first engine started count from its start.
    ///
    /// The history may have older samples of a series without a start time, as after a restart. If
    /// the series' first value is above them, PromQL counts the difference as an increase. If it is
    /// below them, PromQL counts no increase, because treating the fall as a reset would count the
    /// whole earlier total.
    pub created: Duration,
    pub(crate) extremes: Option<Extremes>,
    pub(crate) exemplars: &'a [Exemplar],
    pub(crate) layout: &'a SeriesLayout,
}

impl<'a> SeriesView<'a> {
    /// Returns the exact smallest and largest value that a histogram recorded since the previous
    /// snapshot.
    ///
    /// If the previous snapshot was [incomplete](crate::Snapshot::is_complete), the result may also
    /// cover the values that were new in that snapshot.
    pub fn generation_extremes(&self) -> Option<(u64, u64)> {
        // `not_min` is the bitwise complement of the minimum.
        self.extremes.filter(|e| !e.is_empty()).map(|e| (!e.not_min, e.max))
    }

    /// Returns the latest exemplars of a histogram in ascending order of value, at most one per
    /// power of two. An exemplar remains until another replaces it or the series is removed.
    ///
    /// Values are in the histogram's [unit](HistogramSnapshot::unit), even for a float histogram.
    pub fn exemplars(&self) -> &'a [Exemplar] {
        self.exemplars
    }

    /// Returns the value of a label, or `None` if the series lacks the label or its value is empty.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|label| label.0 == name).map(|label| label.1.as_str())
    }
}

/// Whether a series with `labels` has all of `required`. An empty value matches a missing label, as
/// in PromQL.
pub fn has_labels<'a>(
    labels: impl IntoIterator<Item = &'a (String, String)> + Copy,
    required: &[(&str, &str)],
) -> bool {
    let value_of =
        |name| labels.into_iter().find(|label| label.0 == name).map_or("", |label| &label.1);
    required.iter().all(|&(name, value)| value_of(name) == value)
}

/// The value of a series.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Value<'a> {
    /// A count that only increases.
    Counter(u64),
    /// A count that can increase and decrease.
    UpDownCounter(i64),
    /// A value that was set, or a quantile of a summary. It is 1 for an info metric, and 0 or 1 for
    /// a state of a state set.
    Gauge(f64),
    /// A distribution of integers or of floats.
    Histogram(&'a Arc<HistogramSnapshot>),
    /// A total of `f64` values that only increases.
    FloatCounter(f64),
}
