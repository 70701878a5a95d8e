//! The trait that is implemented for each measured crate.
//!
//! A rival builds new state for every benchmark, so none inherits the state of an earlier one.

use std::hint::black_box;

use super::application::Register;
use super::input::bounds_seconds;
use super::{Lap, Source, shapes};

/// One row of the results table: a crate, used in one of the ways its documentation recommends.
///
/// Each method covers a group of columns, and returns `None` if the crate has no such feature.
pub trait Rival {
    /// The row's name.
    fn name(&self) -> &'static str;

    /// `count` counters, which are incremented in turn.
    fn counters(&self, _count: usize) -> Option<Recording> {
        None
    }

    /// One histogram of latencies.
    fn histogram(&self) -> Option<Recording> {
        None
    }

    /// One histogram of latencies, with exact counts at the workload's 16 bounds.
    fn exact_histogram(&self) -> Option<Recording> {
        None
    }

    /// One counter family with the labels `rpc` and `peer`. Each call looks up a series by two
    /// strings.
    fn labels(&self) -> Option<Recording> {
        None
    }

    /// Like `labels`, for histograms like that of `exact_histogram`.
    fn labelled_histogram(&self, _source: Source) -> Option<Recording> {
        None
    }

    /// One gauge, which [`Lap::time_numbered`] sets. A reader sees its value.
    fn gauge(&self) -> Option<Recording> {
        None
    }

    /// One count of work in progress; see [`Recording::in_progress`].
    fn in_progress(&self) -> Option<Recording> {
        None
    }

    /// 100 counter families of 100 series each. Each update adds the given value to one counter.
    fn scrape_counters(&self) -> Option<Scrape> {
        None
    }

    /// 10 histogram families of 100 series and 16 buckets each. Each update records the given
    /// value, in nanoseconds, in one histogram.
    fn scrape_histograms(&self) -> Option<Scrape> {
        None
    }

    /// Like `scrape_counters`, in another format.
    fn scrape_counters_as(&self, _format: Format) -> Option<Scrape> {
        None
    }

    /// Like `scrape_histograms`, in another format.
    fn scrape_histograms_as(&self, _format: Format) -> Option<Scrape> {
        None
    }

    /// The buckets that each scraped histogram must have.
    fn scraped_bounds(&self) -> Bounds {
        Bounds::Explicit(bounds_seconds().to_vec())
    }

    /// Counters, histograms and gauges inside an application.
    fn application(&self) -> Option<Register> {
        None
    }

    /// Labelled counters, histograms and gauges in the `shapes` workloads, each of which models a
    /// different kind of application.
    fn shapes(&self) -> Option<shapes::Register> {
        None
    }
}

/// A format other than the Prometheus text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// OpenMetrics 1.0 as text.
    OpenMetrics,
    /// Delimited `io.prometheus.client.MetricFamily` messages.
    Protobuf,
    /// An `ExportMetricsServiceRequest` of OpenTelemetry, as protobuf.
    Otlp,
}

/// The buckets of the histograms in a scrape.
#[derive(Debug, PartialEq)]
pub enum Bounds {
    /// These 16 upper bounds, in the crate's unit, and no other buckets.
    Explicit(Vec<f64>),
    /// Exponential buckets, in the formats that have them. This is more output than the other rows
    /// write, so the row's name must say that it differs.
    Exponential,
}

/// A scrape workload: functions that update and render a set of series. The series start empty.
pub struct Scrape {
    pub update: Update,
    pub render: Render,
}

/// Updates one series. The arguments are the index of the family, the index of the label pair, and
/// the value.
pub type Update = Box<dyn Fn(usize, usize, u64)>;

/// Does everything needed to render the current values, and passes the response to the callback
/// that it is given. A renderer may reuse buffers between calls.
pub type Render = Box<dyn FnMut(&mut dyn FnMut(&[u8]))>;

/// A recording workload: the state that threads share, the work of each thread, and a way to count
/// the updates that arrived.
pub struct Recording(Box<dyn Task>);

/// A `Recording` with its types erased.
trait Task: Sync {
    fn work(&self, lap: &mut Lap<'_>);
    fn read(&self) -> Option<u64>;
}

/// The arguments of [`Recording::new`].
struct Parts<S, W, R> {
    state: S,
    work: W,
    read: R,
}

impl<S, W, R> Task for Parts<S, W, R>
where
    S: Sync,
    W: Fn(&S, &mut Lap<'_>) + Sync,
    R: Fn(&S) -> Option<u64> + Sync,
{
    fn work(&self, lap: &mut Lap<'_>) {
        (self.work)(&self.state, lap);
    }

    fn read(&self) -> Option<u64> {
        (self.read)(&self.state)
    }
}

impl Recording {
    /// Creates a recording. Each thread calls `work` once to run its [`Lap`], the timed loop.
    /// `read` returns the number of updates that the metrics report, or the value of a gauge.
    pub fn new<S, W, R>(state: S, work: W, read: R) -> Self
    where
        S: Sync + 'static,
        W: Fn(&S, &mut Lap<'_>) + Sync + 'static,
        R: Fn(&S) -> u64 + Sync + 'static,
    {
        Self(Box::new(Parts { state, work, read: move |state: &S| Some(read(state)) }))
    }

    /// Creates a recording in which each call begins a piece of work and ends it. `begin` returns
    /// the crate's guard, if it has one, and `read` returns the amount of work in progress.
    pub fn in_progress<S: Sync + 'static, G>(
        state: S,
        begin: impl Fn(&S) -> G + Sync + 'static,
        end: impl Fn(&S, G) + Sync + 'static,
        read: impl Fn(&S) -> u64 + Sync + 'static,
    ) -> Self {
        // A lap leaves zero behind, which calls that do nothing would too.
        let guard = begin(&state);
        assert_eq!(read(&state), 1, "work in progress that a reader sees");
        end(&state, guard);
        let work = move |state: &S, lap: &mut Lap<'_>| {
            lap.time_numbered(state, |state, _| end(state, black_box(begin(state))));
        };
        Self::new(state, work, read)
    }

    /// Creates a recording that stores nothing and so cannot be checked, for the empty loop.
    pub fn unchecked(work: impl Fn(&mut Lap<'_>) + Sync + 'static) -> Self {
        Self(Box::new(Parts {
            state: (),
            work: move |_: &(), lap: &mut Lap<'_>| work(lap),
            read: |_: &()| None,
        }))
    }

    /// Runs one thread's lap.
    pub fn work(&self, lap: &mut Lap<'_>) {
        self.0.work(lap);
    }

    /// Returns what a reader sees, or `None` if nothing is stored.
    pub fn read(&self) -> Option<u64> {
        self.0.read()
    }
}
