//! [`Source`] and [`Series`], which a store implements so that queries can read it.
//!
//! Times are milliseconds since the Unix epoch, and **windows include both ends**:
//! `from_ms..=to_ms`. The sample times of a series are strictly increasing. A series ends with a
//! [staleness marker](STALE). All other NaNs are ordinary values.

use super::bound::Bind;
use super::distribution::Distribution;
use super::error::QueryError;
use super::labels::Labels;
use super::matcher::Matcher;
use super::query::{Answer, InstantSample, Query};
use super::settings::Settings;
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer_engine::SlowOperation;

/// The bit pattern of the NaN that Prometheus uses as a staleness marker.
pub const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;
/// The staleness marker: a sample value that marks the end of a series.
pub const STALE: f64 = f64::from_bits(STALE_BITS);

/// Returns `true` if `value` is the staleness marker.
pub fn is_stale(value: f64) -> bool {
    value.to_bits() == STALE_BITS
}

/// A store of time series that queries can read.
///
/// A source is shared between threads, but each query reads it from a single thread.
pub trait Source: Send + Sync {
    /// Returns the series that satisfy all `matchers` and may have samples in `from_ms..=to_ms`.
    /// With no matchers, all series match.
    ///
    /// The series can be in any order, but must not contain duplicates. It is harmless to include
    /// series that have no samples in the window.
    ///
    /// # Errors
    ///
    /// Returns an error if the source cannot be read.
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError>;

    /// Returns the last sample in `from_ms..=to_ms`, with its timestamp, of each series that
    /// satisfies all `matchers`. The order is unspecified. Series that are stale or have no sample
    /// in the window are omitted.
    ///
    /// This is an optimization for sources that track their latest samples, and it must agree with
    /// the samples of the series. Returning `None` makes the evaluator call [`Source::select`] and
    /// read each series instead.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Source::select`].
    fn latest(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        let _ = (matchers, from_ms, to_ms);
        Ok(None)
    }

    /// Returns the first and last float sample, the sample count and the resets in
    /// `from_ms..=to_ms`, for each series that satisfies all `matchers` and has samples there. The
    /// order is unspecified.
    ///
    /// These values are all that `rate` needs in an instant query, so this method is an
    /// optimization for sources that can provide them without reading every sample. The values must
    /// agree with the samples of the series.
    ///
    /// The method must return `None` if the selection includes histograms. Returning `None` makes
    /// the evaluator call [`Source::select`] and read each series instead.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Source::select`].
    fn ends(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<(Labels, Ends)>>, QueryError> {
        let _ = (matchers, from_ms, to_ms);
        Ok(None)
    }

    /// Returns the sorted label names of the series that [`Source::select`] returns.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Source::select`].
    fn label_names(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        let series = self.select(matchers, from_ms, to_ms)?;
        let names = series.iter().flat_map(|series| series.labels().iter().map(|(name, _)| name));
        Ok(names.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect())
    }

    /// Returns the sorted values of the label `name` among the series that [`Source::select`]
    /// returns.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Source::select`].
    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        let series = self.select(matchers, from_ms, to_ms)?;
        let values = series.iter().filter_map(|series| series.labels().get(name));
        Ok(values.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect())
    }

    /// Returns the metadata of `metric`. If `metric` is `None`, returns the metadata of all
    /// metrics, sorted by name.
    fn metadata(&self, metric: Option<&str>) -> Vec<Metadata> {
        let _ = metric;
        Vec::new()
    }

    /// Returns the stored slowest operations that were in progress at any time in
    /// `from_ms..=to_ms`, in any order. By default there are none.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Source::select`].
    fn slowest_operations(
        &self,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<SlowOperation>, QueryError> {
        let _ = (from_ms, to_ms);
        Ok(Vec::new())
    }

    /// Evaluates a whole query, for sources such as remote servers that do their own evaluation.
    ///
    /// [`Query::instant`] and [`Query::range`] call this first. If it returns `None`, which is the
    /// default, the query is evaluated locally from the series.
    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        let _ = (query, times, settings);
        None
    }

    /// Returns `true` if [`Source::evaluate`] may return a result.
    ///
    /// A wrapper that adds series to such a source must not forward a query that selects any of the
    /// added series, because the wrapped source does not have them.
    fn evaluates(&self) -> bool {
        false
    }

    /// Returns this source as a [`Bind`] if it supports that trait, which lets rules keep their
    /// selected series between evaluations. This method is not part of the public API.
    #[doc(hidden)]
    fn as_bind(&self) -> Option<&dyn Bind> {
        None
    }

    /// Divides the series that satisfy `matchers` into batches, if they would take more memory than
    /// `max_series` float series, and returns whether it did. This method is not part of the public
    /// API.
    ///
    /// `each` receives a source and the matchers with which to read one batch from it. Each label
    /// set is in only one batch.
    #[doc(hidden)]
    fn for_each_batch(
        &self,
        _matchers: &[Matcher],
        _max_series: usize,
        _each: &mut VisitBatch<'_>,
    ) -> Result<bool, QueryError> {
        Ok(false)
    }
}

/// The callback of `Source::for_each_batch`.
pub type VisitBatch<'a> = dyn FnMut(&dyn Source, &[Matcher]) -> Result<(), QueryError> + 'a;

/// Allows a shared source, such as `rules.source()` or an `Arc<History>`, to be used directly.
impl<S: Source + ?Sized> Source for Arc<S> {
    crate::forward_source!(self => **self; select, latest, ends, label_names, label_values);
    crate::forward_source!(self => **self; metadata, slowest_operations, evaluate, evaluates);

    fn as_bind(&self) -> Option<&dyn Bind> {
        (**self).as_bind()
    }

    fn for_each_batch(
        &self,
        matchers: &[Matcher],
        max_series: usize,
        each: &mut VisitBatch<'_>,
    ) -> Result<bool, QueryError> {
        (**self).for_each_batch(matchers, max_series, each)
    }
}

/// The times at which a query is evaluated, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// A single instant.
    Instant(i64),
    /// Regular steps over a range.
    Range {
        /// The time of the first step.
        start_ms: i64,
        /// The end of the range (inclusive).
        end_ms: i64,
        /// The interval between steps.
        step_ms: i64,
    },
}

/// The type, help text and unit of a metric family.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metadata {
    /// The metric family's name.
    pub metric: String,
    /// The Prometheus metric type: `counter`, `gauge`, `histogram`, `summary`, `info`, `stateset`
    /// or `unknown`.
    pub kind: &'static str,
    /// The help text.
    pub help: String,
    /// The unit, or an empty string.
    pub unit: String,
}

/// The kinds of sample that a series can contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// Only floats.
    Floats,
    /// Only histograms, apart from staleness markers.
    Histograms,
    /// Both floats and histograms.
    Mixed,
}

/// A single time series.
pub trait Series: Send + Sync {
    /// Returns the labels that identify the series.
    fn labels(&self) -> &Labels;

    /// Returns the kinds of sample that the series can contain. The evaluator does not request
    /// other kinds.
    fn content(&self) -> Content {
        Content::Mixed
    }

    /// Appends the float samples in `from_ms..=to_ms` to `out` in time order, including staleness
    /// markers.
    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>);

    /// Appends the histograms in `from_ms..=to_ms` to `out` in time order.
    ///
    /// Each histogram is cumulative since the series began or was last reset. Staleness markers are
    /// returned by [`Series::floats`] instead.
    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>);

    /// Returns the latest histogram in `from_ms..=to_ms`.
    fn latest_histogram(&self, from_ms: i64, to_ms: i64) -> Option<(i64, Arc<Distribution>)> {
        let mut histograms = Vec::new();
        self.histograms(from_ms, to_ms, &mut histograms);
        histograms.pop()
    }

    /// Appends the observation count of each histogram in `from_ms..=to_ms` to `out`, in time
    /// order.
    ///
    /// Callers use this when they only need to know whether a histogram exists, because a source
    /// may be able to provide the counts without building the histograms.
    fn counts(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let mut histograms = Vec::new();
        self.histograms(from_ms, to_ms, &mut histograms);
        out.extend(histograms.iter().map(|(time, histogram)| (*time, histogram.count())));
    }

    /// Returns the increase of the histogram over `from_ms..=to_ms`, or `None` if the window has
    /// fewer than two histograms.
    ///
    /// This is used by `rate` and `increase`. A source that stores deltas can override it to avoid
    /// building each cumulative histogram.
    fn increase(&self, from_ms: i64, to_ms: i64) -> Option<Increase> {
        let mut histograms = Vec::new();
        self.histograms(from_ms, to_ms, &mut histograms);
        Increase::of(&histograms)
    }

    /// Returns the observation count of the histogram at `time_ms`.
    ///
    /// `rate` calls this for the first histogram in a window, so that a recently started series is
    /// not extrapolated below zero. The exact count only matters if it is below `enough`.
    /// Otherwise, a source may save work by returning any number that is at least `enough`.
    fn values_at(&self, time_ms: i64, enough: f64) -> f64 {
        let _ = enough;
        self.latest_histogram(time_ms, time_ms)
            .map_or(f64::INFINITY, |(_, histogram)| histogram.count())
    }
}

/// The first and last float sample, the sample count and the resets in a window, ignoring staleness
/// markers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ends {
    /// The time and value of the first sample.
    pub first: (i64, f64),
    /// The time and value of the last sample. This equals the first if there is only one.
    pub last: (i64, f64),
    /// The number of samples.
    pub samples: u64,
    /// The amount that the counter lost to resets: the sum of its values just before each reset.
    /// Any decrease counts as a reset. `None` if the amount is unknown.
    pub lost: Option<f64>,
}

impl Ends {
    /// Summarizes float samples that are in time order. Returns `None` if there are none.
    pub fn of(floats: &[(i64, f64)]) -> Option<Ends> {
        let resets = floats.windows(2).filter(|pair| pair[1].1 < pair[0].1);
        let lost = Some(resets.map(|pair| pair[0].1).sum());
        let (first, last) = (*floats.first()?, *floats.last()?);
        Some(Ends { first, last, samples: floats.len() as u64, lost })
    }
}

/// The increase of a cumulative histogram within a window.
#[derive(Clone, Debug, PartialEq)]
pub struct Increase {
    /// The time of the first histogram in the window, from which the increase is measured.
    pub first_ms: i64,
    /// The time of the last histogram in the window.
    pub last_ms: i64,
    /// The number of histograms in the window, which is at least two.
    pub samples: u64,
    /// The sum of the differences between consecutive histograms. After a reset, the whole
    /// histogram counts as the difference.
    pub delta: Distribution,
}

impl Increase {
    /// Computes the increase from cumulative histograms that are in time order. Returns `None` if
    /// there are fewer than two.
    pub fn of(histograms: &[(i64, Arc<Distribution>)]) -> Option<Increase> {
        let [(first_ms, first), .., (last_ms, last)] = histograms else { return None };
        let mut delta = Distribution::clone(last);
        let was_reset = |pair: &&[(i64, Arc<Distribution>)]| pair[1].1.is_reset_of(&pair[0].1);
        // The increase is the last histogram minus the first, plus the histogram before each reset.
        // If a reset directly follows the first histogram, that histogram would be both subtracted
        // and added. Skip both steps, because it may have a different bucket layout.
        if !was_reset(&&histograms[..2]) {
            delta.sub(first);
        }
        for pair in histograms[1..].windows(2).filter(was_reset) {
            delta.add(&pair[0].1);
        }
        delta.compact();
        let (first_ms, last_ms) = (*first_ms, *last_ms);
        Some(Increase { first_ms, last_ms, samples: histograms.len() as u64, delta })
    }
}
