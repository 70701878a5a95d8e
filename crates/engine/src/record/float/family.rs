//! Families of float metrics.

use super::bounds::Bounds;
use super::handles::{FloatCounter, FloatHistogram};
use super::route::Route;
use crate::Kind;
use crate::record::label_values::with_packed;
use crate::registry::SlotGuard;
use crate::registry::dynamic::DynamicFamily;
use std::fmt;
use std::marker::PhantomData;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

/// A metric type that a [`FloatFamily`] can contain: [`FloatCounter`] or [`FloatHistogram`].
///
/// This trait is sealed and cannot be implemented for other types.
pub trait FloatMetric: Sealed {}
impl FloatMetric for FloatCounter {}
impl FloatMetric for FloatHistogram {}

/// The private part of [`FloatMetric`].
pub trait Sealed: Clone + Send + Sync + 'static {
    const SERIES_KIND: Kind;
    /// Other crates cannot call this, because they cannot construct the argument.
    fn from_series(series: Series) -> Self;
}

/// The storage of one series of a family, and the family's bucket bounds, which are empty for
/// counters.
#[derive(Debug)]
pub struct Series(SlotGuard, &'static Bounds);

impl Sealed for FloatCounter {
    const SERIES_KIND: Kind = Kind::FloatCounter;

    #[inline]
    fn from_series(Series(guard, _): Series) -> Self {
        FloatCounter::with_route(Route::unused(), guard)
    }
}

impl Sealed for FloatHistogram {
    const SERIES_KIND: Kind = Kind::FloatHistogram;

    #[inline]
    fn from_series(Series(guard, bounds): Series) -> Self {
        FloatHistogram::with_route(Route::unused(), guard, bounds)
    }
}

/// A family of float counters or histograms, indexed by label values. The number of labels is not
/// part of the type.
///
/// Like a [`Family`](crate::Family), it has a [limit](crate::MetricBuilder::limit), beyond which
/// new label values share a series labelled `overflow="true"`. A lookup with a value that is too
/// long, or with the wrong number of values, also returns that series, and the latter logs an
/// error. Series that have no handle can [expire](crate::MetricBuilder::expire_after).
///
/// ```
/// let registry = tachometer::Registry::new();
/// let spent = registry.metric("spent_euros_total", "Money spent.").float_counter_family(&["shop"])?;
/// let values = vec!["north".to_owned()];
/// spent.at(&values).add(0.25);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone)]
pub struct FloatFamily<M: FloatMetric> {
    family: Arc<DynamicFamily>,
    bounds: &'static Bounds,
    metric: PhantomData<fn() -> M>,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl<M: FloatMetric> UnwindSafe for FloatFamily<M> {}
impl<M: FloatMetric> RefUnwindSafe for FloatFamily<M> {}

impl<M: FloatMetric> fmt::Debug for FloatFamily<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FloatFamily").field(&self.family.name()).finish()
    }
}

impl<M: FloatMetric> FloatFamily<M> {
    /// Wraps a registered family, whose metric kind must be that of `M`.
    pub(super) fn new(family: Arc<DynamicFamily>) -> Self {
        FloatFamily {
            bounds: Bounds::for_definition(family.definition()),
            family,
            metric: PhantomData,
        }
    }

    /// Returns a handle to the series with the label values `values`, and creates it if necessary.
    ///
    /// Finding an existing series takes no lock. In a hot loop, keep the handle. The series does
    /// not expire while a handle exists.
    #[inline]
    pub fn at(&self, values: &[impl AsRef<str>]) -> M {
        let guard = with_packed(values, |values| self.family.acquire(values, None));
        M::from_series(Series(guard, self.bounds))
    }

    /// Removes a series, and returns whether it existed; see
    /// [`Family::remove`](crate::Family::remove).
    ///
    /// The next snapshot shows the series' final value. Its handles remain safe to use, but their
    /// later updates are not exported. The exception is a handle on another thread that has not
    /// been used since its [lookup](FloatFamily::at), as in `at(..).add(..)`. For one minute, its
    /// updates count in the final value or in a new series.
    ///
    /// If label values come and go, prefer [`expire_after`](crate::MetricBuilder::expire_after),
    /// which removes idle series automatically.
    pub fn remove(&self, values: &[impl AsRef<str>]) -> bool {
        with_packed(values, |values| self.family.remove(values))
    }

    /// Removes all series whose label `label` has the value `value`; see
    /// [`Family::forget`](crate::Family::forget).
    ///
    /// If label values come and go, prefer [`expire_after`](crate::MetricBuilder::expire_after),
    /// which removes idle series automatically.
    pub fn forget(&self, label: &str, value: &str) {
        self.family.forget(label, value);
    }

    /// [Removes](FloatFamily::remove) every series except the overflow series. The family stays
    /// registered.
    ///
    /// Prefer [`expire_after`](crate::MetricBuilder::expire_after) to remove idle series, or
    /// [unregister the scope](crate::Registry::unregister) of a component that goes away.
    pub fn clear(&self) {
        self.family.clear();
    }

    /// Unregisters the family and all of its series, as described for
    /// [`Registry::unregister`](crate::Registry::unregister).
    pub fn unregister(&self) {
        self.family.unregister();
    }
}
