//! Histograms.

use super::metric::{Native, desc_of, family_message, histogram_message, new_series};
use super::vec::Private;
use crate::core::{Collector, Desc, Metric, MetricVec, MetricVecBuilder};
use crate::proto::{self, MetricType};
use crate::{Error, HistogramOpts, Result};
use std::sync::Arc;
use tachometer_engine::adapter::TimerInstant;
use tachometer_engine::standalone::{HistogramHandle, Series, Type};

/// The default bounds, which suit the response times of a network service in seconds.
pub const DEFAULT_BUCKETS: &[f64; 11] =
    &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Counts values in buckets, and keeps their sum. Clones share the counts.
#[derive(Clone, Debug)]
pub struct Histogram(HistogramHandle);

/// [`Histogram`]s by label values.
pub type HistogramVec = MetricVec<HistogramVecBuilder>;

/// Defines the timer methods of a histogram type, which must have the methods `observe` and
/// `shared`.
macro_rules! timer_methods {
    ($timer:ident) => {
        /// Starts a timer that records the elapsed seconds when it is stopped or dropped.
        #[inline]
        pub fn start_timer(&self) -> $timer {
            $timer::new(self.shared().clone(), TimerStart::now())
        }

        /// Like [`start_timer`](Self::start_timer), with a clock that is faster to read and
        /// slightly less accurate.
        #[cfg(feature = "nightly")]
        #[inline]
        pub fn start_coarse_timer(&self) -> $timer {
            $timer::new(self.shared().clone(), TimerStart::coarse())
        }

        /// Runs `f` and records the seconds that it took.
        #[inline]
        pub fn observe_closure_duration<F: FnOnce() -> T, T>(&self, f: F) -> T {
            let start = TimerStart::now();
            let result = f();
            self.observe(start.elapsed_seconds());
            result
        }

        /// Like [`observe_closure_duration`](Self::observe_closure_duration), with a clock that is
        /// faster to read and slightly less accurate.
        #[cfg(feature = "nightly")]
        #[inline]
        pub fn observe_closure_duration_coarse<F: FnOnce() -> T, T>(&self, f: F) -> T {
            let start = TimerStart::coarse();
            let result = f();
            self.observe(start.elapsed_seconds());
            result
        }
    };
}
pub(crate) use timer_methods;

/// Declares the timer type `$name`, which records in a [`Histogram`].
macro_rules! timer {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug)]
        #[must_use = "a timer that is dropped at once measures nothing"]
        pub struct $name {
            /// `None` once the timer has stopped.
            histogram: Option<Histogram>,
            start: TimerStart,
        }

        impl $name {
            #[inline]
            fn new(histogram: Histogram, start: TimerStart) -> Self {
                $name { histogram: Some(histogram), start }
            }

            /// Stops the timer and records the elapsed seconds.
            // Dropping `self` records the duration.
            #[inline]
            pub fn observe_duration(self) {}

            /// Stops the timer, records the elapsed seconds and returns them.
            #[inline]
            pub fn stop_and_record(mut self) -> f64 {
                let seconds = self.start.elapsed_seconds();
                if let Some(histogram) = self.histogram.take() {
                    histogram.observe(seconds);
                }
                seconds
            }

            /// Stops the timer and returns the elapsed seconds without recording them.
            pub fn stop_and_discard(mut self) -> f64 {
                self.histogram = None;
                self.start.elapsed_seconds()
            }
        }

        impl Drop for $name {
            #[inline]
            fn drop(&mut self) {
                if let Some(histogram) = &self.histogram {
                    histogram.observe(self.start.elapsed_seconds());
                }
            }
        }
    };
}
pub(crate) use timer;

timer! {
    /// A running timer of a [`Histogram`]. It records the elapsed seconds when it is stopped or
    /// dropped.
    HistogramTimer
}

/// When a timer started.
#[derive(Debug)]
pub(crate) enum TimerStart {
    System(TimerInstant),
    #[cfg(feature = "nightly")]
    Coarse(tachometer_engine::Stamp),
}

impl TimerStart {
    #[inline]
    pub(crate) fn now() -> TimerStart {
        TimerStart::System(TimerInstant::now())
    }

    #[cfg(feature = "nightly")]
    #[inline]
    pub(crate) fn coarse() -> TimerStart {
        TimerStart::Coarse(tachometer_engine::Stamp::now())
    }

    /// Returns the seconds since the start.
    #[inline]
    pub(crate) fn elapsed_seconds(&self) -> f64 {
        match self {
            TimerStart::System(start) => start.elapsed().as_secs_f64(),
            #[cfg(feature = "nightly")]
            TimerStart::Coarse(start) => start.elapsed_ns() as f64 / 1e9,
        }
    }
}

impl Histogram {
    /// Creates a histogram. Returns an error if the options are invalid or the bounds do not
    /// ascend.
    pub fn with_opts(opts: HistogramOpts) -> Result<Histogram> {
        HistogramVecBuilder {}.build_series(&opts, &[""; 0])
    }

    /// Records a value.
    #[inline]
    pub fn observe(&self, v: f64) {
        self.0.observe(v);
    }

    timer_methods!(HistogramTimer);

    /// Returns the sum of all values; see [`Histogram::get_sample_count`] for the cost.
    pub fn get_sample_sum(&self) -> f64 {
        self.0.sum()
    }

    /// Returns the number of values. This reads the storage of each thread that records in the
    /// histogram. Once an engine exports the histogram, it takes microseconds and a process-wide lock.
    pub fn get_sample_count(&self) -> u64 {
        self.0.count()
    }

    /// Returns the histogram that timers record in. `timer_methods!` calls this.
    fn shared(&self) -> &Histogram {
        self
    }

    #[inline]
    pub(crate) fn series(&self) -> &HistogramHandle {
        &self.0
    }
}

impl Metric for Histogram {
    fn metric(&self) -> proto::Metric {
        histogram_message(&self.0, self.0.histogram())
    }
}

impl Collector for Histogram {
    fn desc(&self) -> Vec<&Desc> {
        vec![desc_of(&self.0)]
    }

    fn collect(&self) -> Vec<proto::MetricFamily> {
        vec![family_message(desc_of(&self.0), MetricType::HISTOGRAM, [self.metric()])]
    }

    fn tachometer_series(&self) -> Option<Native> {
        Some(Native::from_series(&self.0, MetricType::HISTOGRAM))
    }
}

/// Creates the series of one vector.
#[derive(Clone, Debug, Default)]
pub struct HistogramVecBuilder {}

impl HistogramVecBuilder {
    /// Creates a histogram with the label values `values`.
    fn build_series(&self, opts: &HistogramOpts, values: &[impl AsRef<str>]) -> Result<Histogram> {
        new_series(|| checked_type(opts), opts, values).map(|series| Histogram(series.into()))
    }
}

/// Validates `opts`, and returns the engine's series type with their bucket bounds. A final `+Inf`
/// bound is left out.
fn checked_type(opts: &HistogramOpts) -> Result<Type> {
    let invalid = |reason| Err(Error::Msg(format!("the histogram {:?} {reason}", opts.fq_name())));
    let common = &opts.common_opts;
    if common.const_labels.keys().chain(&common.variable_labels).any(|name| name == "le") {
        return invalid("has the label `le`, which is reserved for its buckets".to_owned());
    }
    let bounds = if opts.buckets.is_empty() { &DEFAULT_BUCKETS[..] } else { &opts.buckets };
    if let Some([low, high]) = bounds.windows(2).find(|pair| pair[0] >= pair[1]) {
        return invalid(format!("has the bound {low} before {high}; bounds must ascend strictly"));
    }
    Ok(Type::Histogram(bounds.strip_suffix(&[f64::INFINITY]).unwrap_or(bounds).to_vec()))
}

impl MetricVecBuilder for HistogramVecBuilder {
    type M = Histogram;
    type P = HistogramOpts;
    super::vec::impl_build!();

    /// Returns `None` for invalid options, so that `build` reports the error for each series.
    fn tachometer_type(opts: &HistogramOpts) -> Option<Private<Type>> {
        checked_type(opts).ok().map(Private)
    }

    #[inline(always)]
    fn tachometer_handle(series: Private<Arc<Series>>) -> Histogram {
        Histogram(series.0.into())
    }
}

impl HistogramVec {
    /// Creates an empty vector with the given label names. Returns an error if the options or names
    /// are invalid.
    ///
    /// The bounds are checked when the first series is created.
    pub fn new(mut opts: HistogramOpts, label_names: &[&str]) -> Result<HistogramVec> {
        opts.common_opts = opts.common_opts.with_label_names(label_names);
        Self::create(MetricType::HISTOGRAM, HistogramVecBuilder {}, opts)
    }
}

/// Returns `count` bounds that begin at `start` and are `width` apart. Returns an error if `count`
/// is zero or `width` is not positive.
pub fn linear_buckets(start: f64, width: f64, count: usize) -> Result<Vec<f64>> {
    if count == 0 || width <= 0.0 {
        let given = format!("the count is {count} and the width is {width}");
        return Err(Error::Msg(format!("linear buckets need a positive count and width; {given}")));
    }
    Ok((0..count).map(|index| start + width * index as f64).collect())
}

/// Returns `count` bounds that begin at `start`, each `factor` times the previous one.
///
/// Returns an error if `count` is zero, `start` is not positive, or `factor` is not above 1.
pub fn exponential_buckets(start: f64, factor: f64, count: usize) -> Result<Vec<f64>> {
    if count == 0 || start <= 0.0 || factor <= 1.0 {
        return Err(Error::Msg(format!(
            "exponential buckets need a positive count and start, and a factor above 1; they are {count}, {start} and {factor}"
        )));
    }
    Ok(std::iter::successors(Some(start), |bound| Some(bound * factor)).take(count).collect())
}
