//! A family of any type of handle, with any [`Labels`].

use super::element::Element;
use super::labels::Labels;
use super::lazy::{FamilyType, LazyFamily};
use super::lookup::{LookupOf, Values};
use super::table::SeriesTable;
use crate::declaration::Label;
use crate::record::bundle::BundleField;
use crate::record::ignored::Setter;
use crate::record::mistakes::{check_buckets, check_keys, check_metric, check_unit};
use crate::registry::Holder;
use crate::registry::dynamic::{DynamicFamily, Purpose};
use crate::{Buckets, Error, Kind, MetricBuilder, Precision, Registry, Unit};
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// A metric with one series of the type `M` for each value of the [`Labels`] `L`.
///
/// `M` is a `Counter`, `UpDownCounter`, `IntGauge`, `Gauge`, `Timing`, `Histogram`, `IntHistogram`,
/// `FloatCounter` or `FloatHistogram`. [`at`](Self::at) looks a series up in a table that all
/// threads share. It takes a lock, formats and allocates only to create a series.
///
/// ```
/// use tachometer::{Counter, FamilyOf};
/// static SENT: FamilyOf<Counter, (u64, &str)> =
///     FamilyOf::new("sent_total", "Messages sent.").keys(&["peer", "kind"]);
/// SENT.at((2, "vote")).inc();
/// assert_eq!(SENT.at((2, "vote")).value(), 1);
/// ```
///
/// It can also be a field of a struct that derives `Metrics`, or come from
/// [`MetricBuilder::family_of`].
///
/// If all labels are enums or booleans, every series is exported at zero from the registration on,
/// unless they would exceed the limit, the family has an expiry, or the struct of labels has
/// `#[metrics(start_at_zero = false)]`. With the default limit, there must also be fewer than
/// [`LARGE_FAMILY_SERIES`](crate::limits::LARGE_FAMILY_SERIES). Otherwise a series appears when it is
/// first used.
///
/// # The limit
///
/// The number of series is limited, by default to
/// [`DEFAULT_FAMILY_LIMIT`](crate::limits::DEFAULT_FAMILY_LIMIT). Further label values, and values
/// longer than [`MAX_LABEL_VALUE_BYTES`](crate::limits::MAX_LABEL_VALUE_BYTES), are counted in
/// series labelled `overflow="true"`. Those keep the labels that are enums or booleans, and lack the
/// others. The values of gauges and the totals of `advance_to` do not add up, so they are dropped
/// instead. `tachometer_overflow_series_records_total` counts both cases.
///
/// Label values that went to the overflow series can get a series of their own once the family has
/// room. For an up-down counter, an increment can then be in the overflow series and the matching
/// decrement in the new one. If the new series falls below zero, the engine moves the missing
/// increments to it before the next complete snapshot.
///
/// A family has up to 1,000 overflow series that keep labels. Further combinations share one that
/// keeps none. An `Option` of an enum or a boolean is kept too.
///
/// Label values with the same text share a series, and expire or are removed together. If they have
/// the same type but hash differently, each counts towards the limit, and a warning is logged. If
/// one name is registered with several types of labels, updates beyond the limit format their
/// labels and take a lock.
///
/// # Gauges in a full family
///
/// A gauge whose changes were dropped would be wrong by their sum. Further changes therefore create
/// no series until the dropped whole numbers add up to zero, the gauge is set, or the family is
/// cleared. A series that a handle, a guard or another family creates before then is NaN until it
/// is set. Dropped changes are remembered in a fixed table, by hash, so a flood of gauges that
/// never return to zero can affect an unrelated new gauge in the same way.
///
/// If a guard's amount was dropped, further guards create no series until that gauge's guards have
/// ended, the gauge is set, or the family is cleared. A value that is set is taken to include those
/// guards, so each subtracts its amount from the first series that was created during its life.
/// After more than 1,024 such series, the family may have forgotten which was the first, and an old
/// guard then makes its gauge NaN instead.
///
/// A full family still updates a gauge that another family or a handle has created, because that
/// gauge would otherwise keep an old value. To look for it, the family takes a lock twice for each
/// update that it drops. It does so only if the metric is also registered with other constant label
/// names, or outside any family.
///
/// If another thread creates a gauge's series just as an update is dropped, the update waits for
/// that series. A guard, a `set` or a handle then uses the series. An `inc`, `dec` or `add` makes
/// it NaN, because its creator may or may not have seen the dropped change.
///
/// The hash of a label such as a `Displayed` cannot be computed from its text. Once a family with
/// such a label has been full, every gauge with the same label names that is created elsewhere
/// therefore starts as NaN. A guard whose amount was dropped subtracts from it only if the metric
/// was already registered elsewhere when the guard was created.
///
/// # Removing series
///
/// With [`expire_after`](Self::expire_after), idle series that have no handle are removed, and
/// restart from zero if they are used again. To remove a series together with the thing that it
/// describes, such as a peer, use [`member`](Self::member), [`forget`](Self::forget) or
/// [`remove`](Self::remove).
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Counter, Engine, FamilyOf, ManualClock, Registry};
/// let registry = Registry::new();
/// let sent: FamilyOf<Counter, String> = registry.metric("sent_total", "Messages.").keys(["peer"]).family_of()?;
/// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
/// let peer = sent.member("node-2");
/// peer.add(5);
/// assert_eq!(engine.refresh().counter_with("sent_total", &[("peer", "node-2")])?, 5);
/// drop(peer);
/// (0..3).for_each(|_| drop(engine.refresh()));
/// assert!(engine.refresh().is_empty());
/// # Ok::<(), tachometer::Error>(())
/// ```
#[doc(alias = "CounterVec", alias = "GaugeVec", alias = "HistogramVec")]
pub struct FamilyOf<M: Element, L: Labels> {
    inner: LazyFamily,
    holder: Option<Arc<Holder>>,
    types: PhantomData<fn() -> (M, L)>,
}

impl MetricBuilder<'_> {
    /// Registers a family whose labels have the type `L`. If that type does not name its labels, as
    /// a tuple does not, first name them with [`MetricBuilder::keys`].
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`], or an error if there is not one name for
    /// each label.
    pub fn family_of<M: Element, L: Labels>(mut self) -> Result<FamilyOf<M, L>, Error> {
        self.keys = names_or(&self.keys, L::NAMES);
        let holder = self.registry.holder();
        let family = FamilyOf::<M, L>::TYPE.register(self)?;
        Ok(FamilyOf::from_registered(SeriesTable::new(family), holder))
    }
}

/// Returns the `stated` names of the labels, or else those of their type.
#[inline]
fn names_or(stated: &[String], of_type: &[&str]) -> Vec<String> {
    if stated.is_empty() {
        return of_type.iter().map(|name| (*name).to_owned()).collect();
    }
    stated.to_vec()
}

impl<M: Element, L: Labels> BundleField for FamilyOf<M, L> {
    const KIND: Kind = M::SERIES_KIND;

    fn labels(keys: &[String]) -> Vec<Label> {
        names_or(keys, L::NAMES).into_iter().map(|name| Label { name, values: None }).collect()
    }

    fn from_builder(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.family_of()
    }

    fn forget(&self, label: &str, value: &str) {
        FamilyOf::forget(self, label, value);
    }

    fn unregister_field(&self) {
        self.unregister();
    }
}

impl<M: Element, L: Labels> FamilyOf<M, L> {
    const TYPE: FamilyType = FamilyType::of::<M, L>();

    /// Creates a family for use in a `static`. It registers itself in
    /// [`Registry::global`] on first use. See [`Counter::new`](crate::Counter::new).
    #[track_caller]
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        check_metric(name, help);
        let inner = LazyFamily::new(Self::TYPE, name, help, L::NAMES);
        FamilyOf { inner, holder: None, types: PhantomData }
    }

    fn from_registered(table: SeriesTable, holder: Option<Arc<Holder>>) -> Self {
        FamilyOf {
            inner: LazyFamily::from_registered(Self::TYPE, table),
            holder,
            types: PhantomData,
        }
    }

    /// Names the labels of a `static` family. Only a type that derives `Labels`, or comes from
    /// [`labels!`](crate::labels), has names of its own. If any other family lacks this call, it logs
    /// an error at its first use, and its labels are called `label_1`, `label_2` and so on.
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn keys(mut self, names: &'static [&'static str]) -> Self {
        if self.inner.accepts(Setter::Keys) {
            check_keys(names, L::COUNT, M::SERIES_KIND);
            self.inner.keys = names;
        }
        self
    }

    /// Selects the series with `labels`, for an immediate update.
    ///
    /// To avoid cloning strings, give the struct of [`Labels`] `&'a str` fields, or declare the
    /// family with `&'static MyLabels`, so that this takes a reference.
    ///
    /// If the labels are a `Vec<String>`, a lookup with the wrong number of values logs an error,
    /// and counts in the overflow series. A stopwatch borrows the slice of values, so put the slice
    /// in a variable first, or use `start_owned`.
    ///
    /// # In generic async functions
    ///
    /// If an `async fn` is generic over `L: Labels`, and holds a lookup or its stopwatch across an
    /// `await`, the compiler cannot prove it `Send` when `L` has a lifetime, as `&'static str`
    /// does. It reports that an implementation "is not general enough". Declare such a family with
    /// `String`, whose lookups also take a `&str`. Or make the function generic over the timer, and
    /// pass it the result of `start()`.
    #[inline(always)]
    #[doc(alias = "with_label_values", alias = "get_or_create")]
    pub fn at<'a>(&'a self, labels: L::Values<'a>) -> LookupOf<'a, M, L> {
        LookupOf::new(self.inner.table_for_update(), labels)
    }

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the labels have no names, or the name is already registered with a
    /// different definition or with labels of other types.
    pub fn register(&self) -> Result<(), Error> {
        self.inner.register()
    }

    /// Returns an owned handle to the series with the label values `values`, which saves the
    /// lookup. The series does not expire while a handle exists.
    ///
    /// This takes no lock if the series exists, unless it is a gauge or holds floats. But all
    /// threads share a series' count of handles, so keep the handle, or use [`at`](Self::at).
    pub fn handle(&self, values: L::Values<'_>) -> M {
        self.inner.handle(Values::<L, _>::new(values), Purpose::Handle)
    }

    /// Returns a handle that owns the series with the label values `values`.
    ///
    /// The series is removed when its last handle is dropped, regardless of
    /// [`expire_after`](Self::expire_after). Store the handle with the thing that it describes,
    /// such as a peer.
    ///
    /// The last update appears in at least one complete snapshot. Two snapshots later, the
    /// series is removed and push targets are notified that it has ended. If a new handle is
    /// created before the removal, the series continues from its previous value. After the
    /// removal, it starts from zero. Updates through [`at`](Self::at) also keep the series
    /// alive, but only until the first snapshot without a new update.
    ///
    /// If no engine is running, later calls of `member` and `forget` on the family do the removals,
    /// and may wait a millisecond for other threads. They work in batches, because each batch must
    /// synchronize with all recording threads. A few hundred unused series, or about a third of a
    /// large family, can therefore be waiting at any time.
    pub fn member(&self, values: L::Values<'_>) -> M {
        self.inner.handle(Values::<L, _>::new(values), Purpose::OwningHandle)
    }

    /// Removes all series whose label `label` is exported as `value`, for example after a peer
    /// has left.
    ///
    /// A series that has handles is removed once they are dropped. A counter or histogram that
    /// is still being updated is removed after the first snapshot without a new update. A gauge
    /// is not removed if it is set through [`at`](Self::at) after this call. Timers and guards
    /// only delay the removal, and an up-down counter stays until it is zero.
    ///
    /// Using a removed series again restores it, as described for [`member`](Self::member).
    /// This method does nothing if the family has no label named `label`.
    ///
    /// If label values come and go, prefer [`expire_after`](Self::expire_after), which removes
    /// idle series automatically.
    pub fn forget(&self, label: &str, value: &str) {
        self.dynamic().forget(label, value);
    }

    /// Removes the series with the label values `values`, even if it has handles. Returns
    /// `false` if there is no such series.
    ///
    /// The series ends as described for [`Registry::unregister`]:
    /// its final value appears in one more snapshot, and later updates through its handles are
    /// not exported. The series immediately stops counting towards the family's limit, and
    /// using the same values again starts a new series from zero. However, a series that another
    /// family has, or that is also registered by itself, only leaves this family.
    ///
    /// An update through the family, such as `at(..).add(..)`, is not lost to a concurrent
    /// removal.
    ///
    /// If label values come and go, prefer [`expire_after`](Self::expire_after), which removes
    /// idle series automatically.
    #[doc(alias = "remove_label_values")]
    pub fn remove(&self, values: L::Values<'_>) -> bool {
        self.inner.remove(Values::<L, _>::new(values))
    }

    /// [Removes](Self::remove) every series except the overflow series. The family stays
    /// registered.
    ///
    /// Prefer [`expire_after`](Self::expire_after) to remove idle series, or [unregister the
    /// scope](crate::Registry::unregister) of a component that goes away.
    pub fn clear(&self) {
        self.dynamic().clear();
    }

    /// Unregisters the family and all of its series, as described for
    /// [`Registry::unregister`]. Later updates through this value
    /// or its clones are discarded. The family stays if another owner has registered it too.
    ///
    /// A `static` family stays registered, and is only [cleared](Self::clear).
    pub fn unregister(&self) {
        self.dynamic().unregister(self.holder.as_deref());
    }

    /// Sets the unit; see [`Unit`] for the suffix that the name must have.
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn unit(mut self, unit: Unit) -> Self {
        if self.inner.accepts(Setter::Unit) {
            check_unit(self.inner.name, unit);
            self.inner.options.unit = unit;
        }
        self
    }

    /// Sets the precision of the family's histograms. Defaults to the [registry's
    /// setting](crate::RegistrySettings).
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn precision(mut self, precision: Precision) -> Self {
        if self.inner.accepts(Setter::Precision) {
            self.inner.options.precision = Some(precision);
        }
        self
    }

    /// Sets the bucket bounds of the family's histograms.
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn buckets(mut self, buckets: Buckets) -> Self {
        if self.inner.accepts(Setter::Buckets) {
            check_buckets(buckets);
            self.inner.options.buckets = buckets;
        }
        self
    }

    /// Sets the maximum number of series. Defaults to the [registry's
    /// setting](crate::RegistrySettings).
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn limit(mut self, series: usize) -> Self {
        if self.inner.accepts(Setter::Limit) {
            self.inner.options.limit = Some(series);
        }
        self
    }

    /// Removes series that have no handle and have not been updated for the given time.
    ///
    /// An [`UpDownCounter`](crate::UpDownCounter) series expires only when its value is zero,
    /// because any other value means that the series is still in use.
    ///
    /// The value of a [`Gauge`](crate::Gauge) stays valid without updates. A gauge series
    /// therefore expires only if it was changed through [handles](Self::handle) alone and they
    /// have been dropped, or after a call to [`forget`](Self::forget). One for which a lookup
    /// has made a [guard](crate::GaugeGuard) also expires when its value is zero.
    ///
    /// A stopwatch from a lookup does not keep its series. If the series expires, the stopwatch
    /// creates it again, even if `remove` or `forget` was called for it after the expiry.
    ///
    /// A series can belong to several families, such as one of a scope and one that has the scope's
    /// label as a key. Such a series stays until it has expired, or was forgotten or removed, in each.
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn expire_after(mut self, idle: Duration) -> Self {
        if self.inner.accepts(Setter::ExpireAfter) {
            self.inner.options.expire_after = Some(idle);
        }
        self
    }

    #[inline]
    pub(super) fn dynamic(&self) -> &DynamicFamily {
        &self.inner.table().family
    }
}

/// Returns a view of the registry of `family` that has its constant labels, and the family's name. An
/// adapter can then register further metrics beside it. Returns `None` if the registry was dropped.
pub fn origin_of<M: Element, L: Labels>(family: &FamilyOf<M, L>) -> Option<(Registry, &str)> {
    let family = family.dynamic();
    Some((family.registry_view()?, &family.definition().name))
}

/// Makes the overflow series of `family` keep the labels at `indexes`, which are strings with few
/// values.
pub fn keep_in_overflow<M: Element, L: Labels>(family: &FamilyOf<M, L>, indexes: &[usize]) {
    indexes.iter().for_each(|index| family.dynamic().keep_in_overflow(*index));
}

impl<M: Element, L: Labels> Clone for FamilyOf<M, L> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        FamilyOf::from_registered(self.inner.table().clone(), self.holder.clone())
    }
}

impl<M: Element, L: Labels> fmt::Debug for FamilyOf<M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FamilyOf").field(&self.inner.name()).finish()
    }
}
