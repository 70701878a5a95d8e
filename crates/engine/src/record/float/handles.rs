//! The handles of float metrics.

use super::bounds::Bounds;
use super::map::LabelMap;
use super::removed::Removed;
use super::sums::{BucketSums, FloatSum};
use crate::Stamp;
use crate::external::CollectedValue;
use crate::limits::MAX_LABEL_VALUE_BYTES;
use crate::tell::{Level, tell};
use std::sync::{Arc, Once, OnceLock, Weak};
use std::time::Duration;
use tachometer_kernel::{Statistic, count};

/// A total that only increases and can have a fraction, such as an amount of money or of CPU time.
///
/// It records like a [`Counter`](crate::Counter), but is read just before each snapshot's cut, so it is not part of the consistent
/// cut. Each thread rounds its own part of the total.
///
/// ```
/// let registry = tachometer::Registry::new();
/// let spent = registry.metric("spent_euros_total", "Money spent.").float_counter()?;
/// spent.add(0.25);
/// assert_eq!(spent.value(), 0.25);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct FloatCounter(Arc<FloatSum>);

impl FloatCounter {
    /// Adds `value`. A value that is negative, infinite or NaN is ignored; the first one in the process logs a warning.
    #[inline]
    pub fn add(&self, value: f64) {
        if (0.0..f64::INFINITY).contains(&value) { self.0.add(value) } else { refuse(value) }
    }

    /// Returns the current total; see [`Counter::value`](crate::Counter::value).
    pub fn value(&self) -> f64 {
        self.0.get()
    }
}

#[cold]
fn refuse(value: f64) {
    static WARNED: Once = Once::new();
    let advice = "use a gauge for a value that can decrease";
    WARNED
        .call_once(|| tell(Level::Warn, format_args!("a float counter ignored {value}; {advice}")));
}

/// A distribution of `f64` values, which may be negative, with exact counts at the bounds that it was registered with.
///
/// Unlike a [`Histogram`](crate::Histogram), it keeps only those counts and the sum, so quantiles are no more precise than its
/// bounds. It is read just before each snapshot's cut, so it is not part of the consistent cut.
///
/// ```
/// let registry = tachometer::Registry::new();
/// let scores = registry.metric("peer_score", "Scores of peers.").float_histogram(&[-10.0, 0.0, 1.0])?;
/// scores.record(-12.5);
/// scores.record(1.002);
/// assert_eq!(scores.buckets(), [(-10.0, 1), (0.0, 1), (1.0, 1), (f64::INFINITY, 2)]);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct FloatHistogram(Arc<BucketSums>);

impl FloatHistogram {
    /// Records `value`. NaN counts above all bounds, and makes the sum NaN.
    #[inline]
    pub fn record(&self, value: f64) {
        self.0.observe(value);
    }

    /// Records a duration in seconds.
    #[inline]
    pub fn record_duration(&self, duration: Duration) {
        self.record(duration.as_secs_f64());
    }

    /// Runs `f` and records its duration in seconds.
    #[inline]
    pub fn time<T>(&self, f: impl FnOnce() -> T) -> T {
        let (start, result) = (Stamp::now(), f());
        self.record_duration(Duration::from_nanos(start.elapsed_ns()));
        result
    }

    /// Returns the number of values; see [`Counter::value`](crate::Counter::value) for the cost.
    pub fn count(&self) -> u64 {
        self.0.count()
    }

    /// Returns the sum of all values; see [`Counter::value`](crate::Counter::value) for the cost.
    pub fn sum(&self) -> f64 {
        self.0.sum()
    }

    /// Returns each bound, and last infinity, with the number of values up to it.
    ///
    /// See [`Histogram::sum`](crate::Histogram::sum) for the cost.
    pub fn buckets(&self) -> Vec<(f64, u64)> {
        let (_, count, mut buckets) = self.0.read();
        buckets.push((f64::INFINITY, count));
        buckets
    }
}

/// A metric type that a [`FloatFamily`] can contain: [`FloatCounter`] or [`FloatHistogram`].
///
/// This trait is sealed and cannot be implemented for other types.
pub trait FloatMetric: Sealed {}
impl FloatMetric for FloatCounter {}
impl FloatMetric for FloatHistogram {}

pub trait Sealed: Clone + Send + Sync + 'static {
    fn create(bounds: &Arc<Bounds>) -> Self;
    /// Returns the sum of `all`, which is not empty.
    fn read(all: &[Self]) -> CollectedValue;
}

impl Sealed for FloatCounter {
    fn create(_: &Arc<Bounds>) -> Self {
        FloatCounter(Arc::default())
    }

    fn read(all: &[Self]) -> CollectedValue {
        CollectedValue::Counter(all.iter().map(FloatCounter::value).sum())
    }
}

impl Sealed for FloatHistogram {
    fn create(bounds: &Arc<Bounds>) -> Self {
        FloatHistogram(Arc::new(BucketSums::new(bounds.clone())))
    }

    fn read(all: &[Self]) -> CollectedValue {
        let (mut sum, mut count, mut buckets) = all[0].0.read();
        for more in all[1..].iter().map(|other| other.0.read()) {
            sum += more.0;
            count += more.1;
            buckets.iter_mut().zip(more.2).for_each(|(bucket, more)| bucket.1 += more.1);
        }
        CollectedValue::Histogram { buckets, sum, count }
    }
}

/// Float counters or histograms by label values. The number of labels is not part of the type.
///
/// Like a [`Family`](crate::Family), it has a [limit](crate::MetricBuilder::limit), and further label values share a series
/// labelled `overflow="true"`. So do values that are too long, or of which there are too few or too many.
///
/// ```
/// let registry = tachometer::Registry::new();
/// let spent = registry.metric("spent_euros_total", "Money spent.").float_counter_family(&["shop"])?;
/// let values = vec!["north".to_owned()];
/// spent.at(&values).add(0.25);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct FloatFamily<M: FloatMetric>(pub(super) Arc<Series<M>>);

#[derive(Debug)]
pub(super) struct Series<M> {
    pub(super) name: String,
    pub(super) width: usize,
    pub(super) limit: usize,
    pub(super) bounds: Arc<Bounds>,
    pub(super) by_values: LabelMap<M>,
    pub(super) overflow: OnceLock<M>,
    /// Gone once the family is unregistered.
    pub(super) removed: Weak<Removed<M>>,
}

impl<M: FloatMetric> FloatFamily<M> {
    /// Returns a handle to the series with the label values `values`, and creates it if necessary.
    ///
    /// Finding an existing series takes no lock. In a hot loop, keep the handle.
    #[inline]
    pub fn at(&self, values: &[impl AsRef<str>]) -> M {
        self.0.by_values.get(values).unwrap_or_else(|| self.create(values))
    }

    /// Removes a series, and returns whether it existed.
    ///
    /// The next snapshot shows its final value. Its handles keep working, but are not exported after that.
    pub fn remove(&self, values: &[impl AsRef<str>]) -> bool {
        match self.0.removed.upgrade() {
            Some(removed) => removed.remove(&self.0.by_values, values),
            None => self.0.by_values.remove(values),
        }
    }

    #[cold]
    fn create(&self, values: &[impl AsRef<str>]) -> M {
        let Series { name, width, limit, bounds, by_values, overflow, .. } = &*self.0;
        let is_valid = values.len() == *width
            && values.iter().all(|value| value.as_ref().len() <= MAX_LABEL_VALUE_BYTES);
        // Another thread may have filled the family with this very series.
        let created = match is_valid && by_values.count() < *limit {
            true => by_values.insert(values, M::create(bounds), *limit),
            false => by_values.get(values),
        };
        created.unwrap_or_else(|| {
            count(Statistic::OverflowSeries);
            let overflow = overflow.get_or_init(|| {
                let message = format!(
                    "the family {name:?} records in its overflow series: it accepts at most \
                     {limit} series with {width} label values, each of at most \
                     {MAX_LABEL_VALUE_BYTES} bytes"
                );
                tell(Level::Warn, message);
                M::create(bounds)
            });
            overflow.clone()
        })
    }
}
