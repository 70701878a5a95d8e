//! The handles of float histograms.

use super::series::{Declaration, FloatHandle, FloatSeries};
use crate::record::handle::RawHandle;
use crate::record::methods::prelude::*;
use crate::record::mistakes::{check_buckets, check_metric};
use crate::record::timer::TimerTarget;
use crate::registry::SlotGuard;
use crate::{Buckets, Error, FloatCounter, Kind};

/// Defines what each handle that wraps a [`FloatHandle`] has beside the methods of its kind.
macro_rules! float_handle {
    (is_whole: $is_whole:literal) => {
        /// Creates a handle for use in a `static`, with the given inclusive upper bounds; see
        /// [`Counter::new`](crate::Counter::new).
        #[track_caller]
        pub const fn new(name: &'static str, help: &'static str, bounds: &'static [f64]) -> Self {
            check_metric(name, help);
            check_buckets(Buckets::Fixed(bounds));
            Self(FloatHandle::declared(Declaration { name, help, bounds, is_whole: $is_whole }))
        }

        /// Registers a `static` handle immediately, so that its series is exported before its
        /// first use.
        ///
        /// # Errors
        /// Returns an error if there are too many bounds, or the name is already registered with a
        /// different definition.
        #[inline]
        pub fn register(&self) -> Result<(), Error> {
            self.0.register()
        }

        #[inline(always)]
        pub(crate) fn target(&self) -> &FloatSeries {
            self.0.series()
        }

        #[inline(always)]
        fn shared_target(&self) -> &FloatSeries {
            self.target()
        }
    };
}

/// A distribution of `f64` values, which may be negative, with exact counts at the bounds that it
/// was registered with.
///
/// It is consistent with the other metrics in a snapshot, and its updates join the thread's open
/// [group](crate::group).
///
/// The histogram counts its values in fine-grained HDR buckets, as a [`Histogram`](crate::Histogram) does. Snapshots and queries
/// therefore report [quantiles](crate::HistogramSnapshot::quantile_exported) with a relative error of at most 1 %, and the minimum and maximum to
/// nine decimal places. The HDR buckets [cannot hold](crate::HistogramSnapshot) some values, such
/// as negative numbers. A snapshot gives no quantile that depends on such values, and PromQL
/// estimates it from the registered bounds.
///
/// The HDR buckets store billionths, or whole units if you give a bound above 10¹⁰ and none between
/// 0 and 1. They cannot hold a value that is negative or NaN, that is above 9.2 × 10⁹ (9.2 × 10¹⁸ with
/// whole units), or that would change by more than 0.2 % when rounded.
///
/// Each value is recorded once, in the same storage as for any other histogram. A value takes a
/// little longer if it is negative or has more than nine decimal places, because it is then not a
/// whole number of billionths that the HDR buckets can hold.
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
pub struct FloatHistogram(pub(crate) FloatHandle);

impl FloatHistogram {
    float_handle!(is_whole: false);
    float_histogram_methods!([&] &Self, use<>);
}

impl TimerTarget for &FloatHistogram {
    #[inline(always)]
    fn recorder(&self) -> impl Record {
        self.target()
    }

    #[inline(always)]
    fn sampling_slot(&self) -> u32 {
        self.target().sampling_slot()
    }
}

/// A [`FloatHistogram`] that takes any primitive integer, without a cast.
///
/// Snapshots have its values in whole units. A [`Histogram`](crate::Histogram) records faster and
/// needs no bounds, but takes no negative values.
///
/// ```
/// use tachometer::IntHistogram;
/// static ENTRIES: IntHistogram =
///     IntHistogram::new("batch_entries", "Entries per batch.", &[1.0, 10.0, 100.0]);
/// ENTRIES.record(["a", "b"].len());
/// assert_eq!(ENTRIES.buckets()[..2], [(1.0, 0), (10.0, 1)]);
/// ```
#[derive(Clone, Debug)]
pub struct IntHistogram(pub(crate) FloatHandle);

impl IntHistogram {
    float_handle!(is_whole: true);
    int_histogram_methods!([&]);
}

impl SlotGuard {
    /// Converts this slot to a handle, or returns `None` if it is not a float counter.
    pub fn into_float_counter(self) -> Option<FloatCounter> {
        let is_counter = self.definition().kind == Kind::FloatCounter;
        is_counter.then(|| FloatCounter { raw: RawHandle::bound(self) })
    }

    /// Converts this slot to a handle, or returns `None` if it is not a float histogram.
    pub fn into_float_histogram(self) -> Option<FloatHistogram> {
        let is_histogram = self.definition().kind == Kind::FloatHistogram;
        is_histogram.then(|| FloatHistogram(FloatHandle::bound(FloatSeries::of(self))))
    }
}
