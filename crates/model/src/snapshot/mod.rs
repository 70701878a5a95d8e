//! Snapshots of all recorded values. They are immutable, cheap to share and, if complete,
//! consistent.
//!
//! The crate documentation of `tachometer` describes the consistency guarantee.

pub mod bucket_delta;
pub mod columns;
pub mod cursor;
pub mod delta;
mod filter;
#[cfg(feature = "hdr-v2")]
pub mod hdr_log;
#[cfg(feature = "hdr-v2")]
pub mod hdr_v2;
#[cfg(feature = "outgoing")]
pub mod outgoing;
pub mod series;
pub mod slow;
pub mod straggler;

pub use crate::histogram::{self, ExplicitBuckets, HistogramSnapshot};
pub use columns::Columns;
pub use delta::Delta;
pub use series::{SeriesView, Value};
pub use slow::SlowOperation;
pub use straggler::Straggler;

use crate::definition::is_histogram;
use crate::layout::SeriesLayout;
use crate::moment::Moment;
use crate::{Definition, Error, Kind};
use std::ops::Add as _;
use std::sync::Arc;
use std::time::Duration;

/// The name of the counter that reports the updates of `static` handles that could not be
/// registered.
pub const REJECTED_RECORDS: &str = "tachometer_rejected_records_total";

/// An immutable copy of every series in a registry. Its counters and histograms are cumulative.
///
/// `Engine::refresh` takes a snapshot, and `Engine::snapshot` returns the latest one.
///
/// ```
/// use tachometer::{Engine, Registry};
/// let registry = Registry::new();
/// let jobs = registry.counter("jobs_total", "Jobs done.")?;
/// let engine = Engine::builder().registry(&registry).start()?;
///
/// jobs.add(3);
/// let earlier = engine.refresh();
/// jobs.add(2);
/// let later = engine.refresh();
/// assert_eq!(earlier.counter("jobs_total")?, 3);
/// assert_eq!(later.counter("jobs_total")?, 5);
/// assert_eq!(later.since(&earlier).counter("jobs_total")?, 2);
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// # Consistency
///
/// A snapshot contains every update that finished before it was requested, and counts none twice.
/// If it [is complete](Snapshot::is_complete), the following also holds for its counters and
/// histograms (of integers or floats), up-down counters, gauges and state sets:
///
/// - It contains each thread's updates up to some point in that thread's execution, and none after
///   it.
/// - If one update happens before another, for example through a channel or a mutex, it does not
///   contain the later update without the earlier one.
/// - It contains all updates of a `Group` or none. A histogram's count, sum and buckets describe
///   the same observations.
///
/// A snapshot does not correspond to one instant. Of two concurrent updates on different threads,
/// it may contain either, both or neither. A gauge that is created while a snapshot is taken is
/// left to the next snapshot if its value in this one would be zero.
///
/// # Exceptions
///
/// - An incomplete snapshot may have part of an unfinished update or group, so the three points
///   above do not hold for it.
/// - If a thread sends a message inside a group, and [`Snapshot::deferred_groups`] is not 0, the
///   snapshot can contain the receiver's updates without the sender's group.
/// - If a counter or histogram is removed and created again, the next snapshot has the old series'
///   final value. Updates of the new series appear in a later one, even if they are part of a group.
/// - Callback gauges, peak gauges, and the engine's own overflow and loss counters are read after
///   the other series, so they can be newer.
/// - Values from a source, a custom collector, an included registry or a
///   `before_snapshots` callback, are read before the other series, so they can be older. That
///   includes the gauges of `Operations`.
/// - A series of a `prometheus` package that was created when the process was short of slots can
///   disagree with the other series.
/// - If a family of up-down counters is full, an increment and its decrement can be in different
///   series.
/// - If the system has no memory for a histogram's buckets, the observation is lost and counted in
///   `tachometer_lost_records_total`.
#[derive(Debug)]
pub struct Snapshot {
    header: Header,
    columns: Columns,
}

impl Snapshot {
    /// Returns the sequence number of this snapshot. An engine's first snapshot is 1, and the empty
    /// snapshot before it is 0.
    pub fn generation(&self) -> u64 {
        self.header.generation
    }

    /// Returns the wall-clock time of the snapshot, since the Unix epoch.
    pub fn unix_time(&self) -> Duration {
        self.header.moment.unix
    }

    /// Returns the time of the snapshot on the engine's monotonic clock.
    pub fn elapsed(&self) -> Duration {
        self.header.moment.elapsed
    }

    /// Returns `true` if the snapshot is consistent, as described for [`Snapshot`].
    ///
    /// A snapshot is incomplete if a thread was stuck inside an update or a `Group` for longer than
    /// the engine's `cut_timeout`, whichever registry it records in, or if the snapshot was
    /// requested inside a group. [`Snapshot::moving_shards`] counts such threads, and
    /// [`Snapshot::stragglers`] names them. An incomplete snapshot still has every finished update,
    /// but it may have part of an unfinished one, so values may disagree.
    ///
    /// Later snapshots do not wait again for a thread that is still blocked, and idle series
    /// normally continue to expire in the meantime.
    pub fn is_complete(&self) -> bool {
        self.header.straggler_count == 0
    }

    /// Returns the number of threads whose open `Group` was deferred to the next snapshot. It is
    /// nearly always zero. (A `Group` is a set of updates that appear in a snapshot together.)
    ///
    /// This matters if a thread sends a message from inside a group, and the receiver records an
    /// update in response. A complete snapshot that contains the receiver's update is guaranteed to
    /// contain the sender's group only if this method returns zero.
    ///
    /// A result of zero requires a moment when no group was open. The engine waits for such a
    /// moment for up to its `cut_timeout`, and may not find one if some thread is nearly always
    /// inside a group. To avoid the problem, send messages after closing the group.
    ///
    /// The engine makes at most 64 attempts to find such a moment.
    pub fn deferred_groups(&self) -> usize {
        self.header.deferred
    }

    /// Returns the number of shards that were read while a thread was in the middle of an update. A
    /// *shard* is the storage in which one thread records its updates.
    pub fn moving_shards(&self) -> usize {
        self.header.straggler_count
    }

    /// Returns the slowest operations that were timed with `Stages` since the engine's previous
    /// snapshot, slowest first. Each operation is in one snapshot only; a `History` collects the
    /// operations of all snapshots.
    pub fn slowest(&self) -> &[SlowOperation] {
        &self.header.slowest
    }

    /// Returns all series, ordered by name and labels.
    pub fn series(&self) -> impl Iterator<Item = SeriesView<'_>> {
        self.columns.layout.series().map(|(definition, series)| self.view(definition, series))
    }

    /// Returns the number of series.
    pub fn len(&self) -> usize {
        self.columns.layout.len()
    }

    /// Returns `true` if the snapshot has no series.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn view<'a>(&'a self, definition: &'a Definition, series: &'a SeriesLayout) -> SeriesView<'a> {
        let extremes =
            is_histogram(definition.kind).then(|| self.columns.extremes[series.value_index]);
        let exemplars = match definition.kind {
            Kind::Histogram | Kind::FloatHistogram => {
                self.columns.exemplars[series.value_index].as_deref().unwrap_or_default()
            }
            _ => &[],
        };
        SeriesView {
            definition,
            labels: &series.labels,
            value: self.value(definition, series),
            created: series.created(),
            extremes,
            exemplars,
            layout: series,
        }
    }

    /// Returns the series of `name` that have all of `labels`.
    ///
    /// Here and in the other lookups, an empty label value selects the series that lack the label,
    /// as in PromQL.
    pub fn select<'a>(
        &'a self,
        name: &'a str,
        labels: &'a [(&'a str, &'a str)],
    ) -> impl Iterator<Item = SeriesView<'a>> {
        self.matching(name, labels).map(|(definition, series)| self.view(definition, series))
    }

    fn matching<'a>(
        &'a self,
        name: &'a str,
        labels: &'a [(&'a str, &'a str)],
    ) -> impl Iterator<Item = (&'a Definition, &'a SeriesLayout)> {
        let is_match = move |series: &&SeriesLayout| series::has_labels(&series.labels, labels);
        self.columns.layout.family(name).into_iter().flat_map(move |family| {
            family.series.iter().filter(is_match).map(move |series| (&*family.definition, series))
        })
    }

    /// Returns the value of a counter, summed over its series. The value of a float counter is
    /// truncated to an integer; see [`Snapshot::float_counter`].
    ///
    /// # Errors
    /// Returns an error if no counter with that name has a series, as for an unused family.
    pub fn counter(&self, name: &str) -> Result<u64, Error> {
        self.counter_with(name, &[])
    }

    /// Returns the value of a counter, summed over the series that have all of `labels`.
    ///
    /// # Errors
    /// Returns an error if there is no such series.
    pub fn counter_with(&self, name: &str, labels: &[(&str, &str)]) -> Result<u64, Error> {
        self.total(name, labels, Kind::Counter, u64::wrapping_add, |value| match value {
            Value::Counter(count) => Some(count),
            _ => None,
        })
        .or_else(|_| self.float_counter_with(name, labels).map(|total| total as u64))
    }

    /// Returns the value of a counter of floats or of integers, summed over its series.
    ///
    /// # Errors
    /// Returns an error if no counter with that name has a series.
    pub fn float_counter(&self, name: &str) -> Result<f64, Error> {
        self.float_counter_with(name, &[])
    }

    /// Returns the value of a counter of floats or of integers, summed over the series that have
    /// all of `labels`.
    ///
    /// # Errors
    /// Returns an error if there is no such series.
    pub fn float_counter_with(&self, name: &str, labels: &[(&str, &str)]) -> Result<f64, Error> {
        self.total(name, labels, Kind::Counter, f64::add, |value| match value {
            Value::Counter(count) => Some(count as f64),
            Value::FloatCounter(total) => Some(total),
            _ => None,
        })
    }

    /// Returns the value of an up-down counter, summed over its series.
    ///
    /// # Errors
    /// Returns an error if no up-down counter with that name has a series.
    pub fn up_down_counter(&self, name: &str) -> Result<i64, Error> {
        self.up_down_counter_with(name, &[])
    }

    /// Returns the value of an up-down counter, summed over the series that have all of `labels`.
    ///
    /// # Errors
    /// Returns an error if there is no such series.
    pub fn up_down_counter_with(&self, name: &str, labels: &[(&str, &str)]) -> Result<i64, Error> {
        self.total(name, labels, Kind::UpDownCounter, i64::wrapping_add, |value| match value {
            Value::UpDownCounter(count) => Some(count),
            _ => None,
        })
    }

    /// Returns the value of a gauge or a float counter, summed over its series.
    ///
    /// Info metrics, state sets and the quantiles of a summary are read as gauges too. Select one
    /// state or quantile with [`Snapshot::gauge_with`].
    ///
    /// # Errors
    /// Returns an error if no gauge with that name has a series.
    pub fn gauge(&self, name: &str) -> Result<f64, Error> {
        self.gauge_with(name, &[])
    }

    /// Returns the value of a gauge, summed over the series that have all of `labels`.
    ///
    /// # Errors
    /// Returns an error if there is no such series.
    pub fn gauge_with(&self, name: &str, labels: &[(&str, &str)]) -> Result<f64, Error> {
        self.total(name, labels, Kind::Gauge, f64::add, |value| match value {
            Value::Gauge(value) | Value::FloatCounter(value) => Some(value),
            _ => None,
        })
    }

    /// Adds up the matching series for which `value` returns `Some`. `kind` is used only in the
    /// error message.
    fn total<T>(
        &self,
        name: &str,
        labels: &[(&str, &str)],
        kind: Kind,
        add: impl Fn(T, T) -> T,
        value: impl Fn(Value<'_>) -> Option<T>,
    ) -> Result<T, Error> {
        let found = self
            .matching(name, labels)
            .filter_map(|(definition, series)| value(self.value(definition, series)));
        found.reduce(add).ok_or_else(|| self.no_such_series(name, labels, kind))
    }

    /// Returns a histogram, merged over its series. Its values are in its
    /// [unit](HistogramSnapshot::unit), which can be finer than the registered one if it has
    /// recorded durations or floats.
    ///
    /// # Errors
    /// Returns an error if no histogram with that name has a series.
    pub fn histogram(&self, name: &str) -> Result<Arc<HistogramSnapshot>, Error> {
        self.histogram_with(name, &[])
    }

    /// Returns a histogram, merged over the series that have all of `labels`.
    ///
    /// # Errors
    /// Returns an error if there is no such series.
    pub fn histogram_with(
        &self,
        name: &str,
        labels: &[(&str, &str)],
    ) -> Result<Arc<HistogramSnapshot>, Error> {
        let mut found = self.matching(name, labels).filter_map(|(definition, series)| {
            match self.value(definition, series) {
                Value::Histogram(histogram) => Some(histogram),
                _ => None,
            }
        });
        let first =
            found.next().ok_or_else(|| self.no_such_series(name, labels, Kind::Histogram))?;
        let mut merged = first.clone();
        for histogram in found {
            Arc::make_mut(&mut merged).merge(histogram)?;
        }
        Ok(merged)
    }

    fn no_such_series(&self, name: &str, labels: &[(&str, &str)], kind: Kind) -> Error {
        let pairs: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v:?}")).collect();
        let asked = format!("{name}{{{}}} of type {}", pairs.join(","), kind.name());
        let Header { rejected, rejection_errors, .. } = &self.header;
        let refusal = rejected.iter().position(|(rejected_name, _)| rejected_name == name);
        let advice = match (refusal, self.select(name, &[]).next()) {
            (Some(index), _) => format!("the metric is refused: {}", rejection_errors[index]),
            (None, Some(series)) if !is_read_as(series.definition.kind, kind) => {
                format!("{name} is of type {}", series.definition.kind.name())
            }
            (None, Some(_)) => {
                "the metric exists, but none of its series has these labels".to_owned()
            }
            (None, None) => {
                "check the name; a static handle appears only after its first use or a \
                 call to register(), and a family only once it has a series"
                    .to_owned()
            }
        };
        Error::NoSuchSeries { asked, advice }
    }

    /// Returns the metric name of each `static` handle that could not be registered, with the count
    /// that was recorded through that handle. Updates of gauges and up-down counters are not
    /// counted.
    pub fn rejected_records(&self) -> &[(String, u64)] {
        &self.header.rejected
    }

    /// Returns the change between `earlier` and this snapshot.
    pub fn since<'a>(&'a self, earlier: &'a Snapshot) -> Delta<'a> {
        Delta::new(earlier, self)
    }
}

/// Whether the accessors for the kind `requested` also read series of `kind`.
fn is_read_as(kind: Kind, requested: Kind) -> bool {
    match kind {
        Kind::FloatCounter => matches!(requested, Kind::Counter | Kind::Gauge),
        Kind::FloatHistogram => requested == Kind::Histogram,
        Kind::Info | Kind::StateSet | Kind::Summary => requested == Kind::Gauge,
        _ => kind == requested,
    }
}

/// The metadata of a snapshot.
#[derive(Clone, Debug, Default)]
pub struct Header {
    /// See [`Snapshot::generation`].
    pub generation: u64,
    /// When the snapshot was taken.
    pub moment: Moment,
    /// See [`Snapshot::moving_shards`].
    pub straggler_count: usize,
    /// See [`Snapshot::deferred_groups`].
    pub deferred: usize,
    /// See [`Snapshot::stragglers`].
    pub stragglers: Vec<Straggler>,
    /// See [`Snapshot::slowest`].
    pub slowest: Vec<SlowOperation>,
    /// See [`Snapshot::rejected_records`].
    pub rejected: Vec<(String, u64)>,
    /// The registration error of each entry in `rejected`.
    pub rejection_errors: Vec<Error>,
}

/// The methods of a [`Snapshot`] that are not part of the public API.
pub trait SnapshotExt {
    /// Assembles a snapshot.
    fn new(header: Header, columns: Columns) -> Self;

    /// Returns a snapshot with the same metadata and the given columns.
    fn with_columns(&self, columns: Columns) -> Snapshot;

    /// Returns a copy with generation 0, which thus precedes every snapshot of any engine.
    fn before_first_generation(&self) -> Snapshot;

    /// Returns the columns for modification, so that a snapshot without readers can be reused.
    fn columns_mut(&mut self) -> &mut Columns;

    /// Returns the value of one of the snapshot's series.
    fn value(&self, definition: &Definition, series: &SeriesLayout) -> Value<'_>;

    /// Returns the empty snapshot that precedes an engine's first one.
    fn none(moment: Moment) -> Snapshot;

    /// Returns the values of all series.
    fn columns(&self) -> &Columns;

    /// Returns the time of the snapshot on both clocks.
    fn moment(&self) -> Moment;

    /// Looks up `series`, which comes from another snapshot of the same engine, and returns its
    /// value in this snapshot. A series that was recreated with the same labels does not match.
    fn value_of_same_series(&self, series: &SeriesView<'_>) -> Option<Value<'_>>;

    /// Returns the value from which `series`, of a later snapshot, has changed: its value in this
    /// snapshot, or else its [baseline](crate::layout::Start). `None` stands for zero.
    fn value_before<'a>(&'a self, series: &SeriesView<'a>) -> Option<Value<'a>>;
}

impl SnapshotExt for Snapshot {
    fn new(header: Header, columns: Columns) -> Snapshot {
        Snapshot { header, columns }
    }

    fn with_columns(&self, columns: Columns) -> Snapshot {
        Snapshot { header: self.header.clone(), columns }
    }

    #[inline]
    fn before_first_generation(&self) -> Snapshot {
        let header = Header { generation: 0, ..self.header.clone() };
        Snapshot { header, columns: self.columns.copy_values() }
    }

    fn columns_mut(&mut self) -> &mut Columns {
        &mut self.columns
    }

    fn value(&self, definition: &Definition, series: &SeriesLayout) -> Value<'_> {
        let Columns { scalars, histograms, .. } = &self.columns;
        let index = series.value_index;
        match definition.kind {
            Kind::Counter => Value::Counter(scalars[index]),
            Kind::UpDownCounter => Value::UpDownCounter(scalars[index] as i64),
            Kind::FloatCounter => Value::FloatCounter(f64::from_bits(scalars[index])),
            Kind::Gauge | Kind::Info | Kind::StateSet | Kind::Summary => {
                Value::Gauge(f64::from_bits(scalars[index]))
            }
            Kind::Histogram | Kind::FloatHistogram => Value::Histogram(&histograms[index]),
        }
    }

    fn none(moment: Moment) -> Snapshot {
        Snapshot::new(Header { moment, ..Header::default() }, Columns::default())
    }

    #[inline]
    fn columns(&self) -> &Columns {
        &self.columns
    }

    fn moment(&self) -> Moment {
        self.header.moment
    }

    fn value_of_same_series(&self, series: &SeriesView<'_>) -> Option<Value<'_>> {
        let family = self.columns.layout.family(&series.definition.name)?;
        let found = family.series.binary_search_by(|s| s.labels.iter().cmp(series.labels)).ok()?;
        let same = &family.series[found];
        (same.identity() == series.layout.identity()).then(|| self.value(&family.definition, same))
    }

    fn value_before<'a>(&'a self, series: &SeriesView<'a>) -> Option<Value<'a>> {
        delta::value_before(self, series)
    }
}

#[cfg(test)]
mod tests {
    use super::{Kind, is_read_as};

    #[test]
    fn every_kind_with_a_float_value_is_read_as_a_gauge() {
        for kind in [Kind::Gauge, Kind::FloatCounter, Kind::Info, Kind::StateSet, Kind::Summary] {
            assert!(is_read_as(kind, Kind::Gauge), "{}", kind.name());
        }
        for kind in [Kind::Counter, Kind::UpDownCounter, Kind::Histogram, Kind::FloatHistogram] {
            assert!(!is_read_as(kind, Kind::Gauge), "{}", kind.name());
        }
    }
}
