//! Families of float metrics.

use super::counter::FloatCounter;
use super::handles::FloatHistogram;
use super::series::{FloatHandle, FloatSeries};
use crate::record::family::element::Element;
use crate::record::family::table::SeriesTable;
use crate::record::handle::RawHandle;
use crate::record::label_values::with_packed;
use crate::registry::SlotGuard;
use std::fmt;
use std::marker::PhantomData;

/// A metric type that a [`FloatFamily`] can contain: [`FloatCounter`] or [`FloatHistogram`].
///
/// This trait is sealed and cannot be implemented for other types.
#[allow(private_interfaces, reason = "other crates cannot construct the argument")]
pub trait FloatMetric: Element + Clone + Send + Sync + 'static {
    #[doc(hidden)]
    fn looked_up(table: &SeriesTable, guard: SlotGuard) -> Self;
}

#[allow(private_interfaces)]
impl FloatMetric for FloatCounter {
    #[inline]
    fn looked_up(_: &SeriesTable, guard: SlotGuard) -> Self {
        FloatCounter { raw: RawHandle::looked_up(guard) }
    }
}

#[allow(private_interfaces)]
impl FloatMetric for FloatHistogram {
    #[inline]
    fn looked_up(table: &SeriesTable, guard: SlotGuard) -> Self {
        FloatHistogram(FloatHandle::bound(FloatSeries::looked_up(guard, table.buckets)))
    }
}

/// A family of float counters or histograms, indexed by label values. The number of labels is not
/// part of the type.
///
/// Unless that number is known only at run time, prefer a [`FamilyOf`](crate::FamilyOf), whose
/// lookups are faster because they create no handle.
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
    table: SeriesTable,
    metric: PhantomData<fn() -> M>,
}

impl<M: FloatMetric> fmt::Debug for FloatFamily<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FloatFamily").field(&self.table.family.name()).finish()
    }
}

impl<M: FloatMetric> FloatFamily<M> {
    /// Wraps a registered family, whose metric kind must be that of `M`.
    pub(super) fn new(table: SeriesTable) -> Self {
        FloatFamily { table, metric: PhantomData }
    }

    /// Returns a handle to the series with the label values `values`, and creates it if necessary.
    ///
    /// Finding an existing series takes no lock. In a hot loop, keep the handle. The series does
    /// not expire while a handle exists.
    #[inline]
    pub fn at(&self, values: &[impl AsRef<str>]) -> M {
        let guard = with_packed(values, |values| self.table.family.acquire(values, None));
        M::looked_up(&self.table, guard)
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
        with_packed(values, |values| self.table.family.remove(values))
    }

    /// Removes all series whose label `label` has the value `value`; see
    /// [`Family::forget`](crate::Family::forget).
    ///
    /// If label values come and go, prefer [`expire_after`](crate::MetricBuilder::expire_after),
    /// which removes idle series automatically.
    pub fn forget(&self, label: &str, value: &str) {
        self.table.family.forget(label, value);
    }

    /// [Removes](FloatFamily::remove) every series except the overflow series. The family stays
    /// registered.
    ///
    /// Prefer [`expire_after`](crate::MetricBuilder::expire_after) to remove idle series, or
    /// [unregister the scope](crate::Registry::unregister) of a component that goes away.
    pub fn clear(&self) {
        self.table.family.clear();
    }

    /// Unregisters the family and all of its series, as described for
    /// [`Registry::unregister`](crate::Registry::unregister).
    pub fn unregister(&self) {
        self.table.family.unregister();
    }
}
