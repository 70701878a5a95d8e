//! A family of any type of handle, with any [`Labels`].
//!
//! Its lookups own their labels, which they need to format a value when its series is created.

use super::element::Element;
use super::labels::Labels;
use super::lazy::{FamilyType, LazyFamily, family_methods};
use super::search::{Key, Search, lookup_targets, timed_lookup};
use super::table::SeriesTable;
use crate::declaration::Label;
use crate::record::ignored::Setter;
use crate::record::methods::prelude::*;
use crate::record::timer::{Stopwatch, TimerTarget};
use crate::registry::dynamic::key::Packed;
use crate::registry::dynamic::{Format, hash_of};
use crate::{
    BundleField, Counter, Error, FloatCounter, FloatHistogram, Gauge, Histogram, IntGauge,
    IntHistogram, Kind, MetricBuilder, Timing, UpDownCounter,
};
use std::fmt;
use std::marker::PhantomData;

/// A metric with one series of the type `M` for each value of the [`Labels`] `L`.
///
/// `M` is a [`Counter`], [`UpDownCounter`], [`IntGauge`], [`Gauge`], [`Timing`], [`Histogram`],
/// [`IntHistogram`], [`FloatCounter`] or [`FloatHistogram`]. [`at`](Self::at) looks a series up in a
/// table that all threads share. It takes a lock, formats and allocates only to create a series.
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
/// `#[metrics(start_at_zero = false)]`. Otherwise a series appears when it is first used.
///
/// # The limit
///
/// The number of series is limited, by default to
/// [`DEFAULT_FAMILY_LIMIT`](crate::limits::DEFAULT_FAMILY_LIMIT). Further label values, and values
/// longer than [`MAX_LABEL_VALUE_BYTES`](crate::limits::MAX_LABEL_VALUE_BYTES), share one series
/// labelled `overflow="true"`. `tachometer_overflow_series_records_total` counts the updates of
/// that series.
///
/// Label values that went to the overflow series can get a series of their own once the family has
/// room. For an up-down counter, an increment can then be in the overflow series and the matching
/// decrement in the new one. If the new series falls below zero, the engine moves the missing
/// increments to it before the next complete snapshot.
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
    inner: LazyFamily<&'static [&'static str]>,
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
        self.options.encodings = L::ENCODINGS;
        let family = FamilyOf::<M, L>::TYPE.register(self, L::ENCODINGS.len())?;
        Ok(FamilyOf::from_registered(SeriesTable::new(family)))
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

    fn register(metric: MetricBuilder<'_>) -> Result<Self, Error> {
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
    const TYPE: FamilyType = FamilyType::of::<M>().starting_at_zero(L::STARTS_AT_ZERO);

    /// Creates a family for use in a `static`. It registers itself in
    /// [`Registry::global`](crate::Registry::global) on first use. See [`Counter::new`].
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        let inner = LazyFamily::new(Self::TYPE, name, help, L::NAMES, L::ENCODINGS);
        FamilyOf { inner, types: PhantomData }
    }

    fn from_registered(table: SeriesTable) -> Self {
        FamilyOf { inner: LazyFamily::from_registered::<M>(table, &[]), types: PhantomData }
    }

    /// Names the labels of a `static` family. A tuple or a plain value needs that, and a type that
    /// derives `Labels` has names of its own.
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn keys(mut self, names: &'static [&'static str]) -> Self {
        if self.inner.accepts(Setter::Keys) {
            self.inner.keys = names;
        }
        self
    }

    /// Selects the series with `labels`, for an immediate update.
    ///
    /// To avoid cloning strings, give the struct of [`Labels`] `&'a str` fields, or declare the
    /// family with `&'static MyLabels`, so that this takes a reference.
    #[inline(always)]
    #[doc(alias = "with_label_values", alias = "get_or_create")]
    pub fn at<'a>(&'a self, labels: L::Values<'a>) -> LookupOf<'a, M, L> {
        LookupOf(Search::new(self.inner.table_for_update(), Values::new(labels)))
    }

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the name is invalid, or is already registered with a different
    /// definition or with labels of other types.
    pub fn register_now(&self) -> Result<(), Error> {
        self.inner.register()
    }

    family_methods!(L::Values<'_>, Values::<L, _>::new);
}

impl<M: Element, L: Labels> Clone for FamilyOf<M, L> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        FamilyOf::from_registered(self.inner.table().clone())
    }
}

impl<M: Element, L: Labels> fmt::Debug for FamilyOf<M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FamilyOf").field(&self.inner.name()).finish()
    }
}

/// The label values of one lookup. `V` is `L::Values<'a>`.
///
/// It is a parameter because the compiler forgets that `L` is `'static` when it checks whether a
/// future is `Send`. It could then not resolve a field of the type `L::Values<'a>`.
struct Values<'a, L, V>(V, PhantomData<fn() -> (&'a (), L)>);

impl<'a, L: Labels> Values<'a, L, L::Values<'a>> {
    #[inline(always)]
    fn new(values: L::Values<'a>) -> Self {
        Values(values, PhantomData)
    }
}

impl<'a, L: Labels> Key for Values<'a, L, L::Values<'a>> {
    #[inline(always)]
    fn with_packed<T>(&self, f: impl FnOnce(u64, &[Packed<'_>]) -> T) -> T {
        let key = L::key(&self.0);
        f(hash_of(key.as_ref()), key.as_ref())
    }

    #[inline]
    fn with_format<T>(&self, f: impl FnOnce(u64, &[Packed<'_>], Format<'_>) -> T) -> T {
        self.with_packed(|hash, values| f(hash, values, Some(&|| L::texts(&self.0))))
    }
}

/// A series of a [`FamilyOf`], identified by its labels. It has the methods of `M`, each of which
/// looks the series up. Leave out the parameter `V`.
///
/// ```
/// # async fn example(calls: &tachometer::FamilyOf<tachometer::Timing, &'static str>) {
/// let _stopwatch = calls.at("append").start();
/// let body = calls.at("fetch").time_future(async { "the response" }).await;
/// # }
/// ```
#[must_use = "the series is not looked up until a value is recorded"]
pub struct LookupOf<'a, M, L: Labels, V = <L as Labels>::Values<'a>>(
    Search<'a, M, Values<'a, L, V>>,
);

impl<M, L: Labels> fmt::Debug for LookupOf<'_, M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, values) = (self.0.family_name(), L::texts(&self.0.key.0));
        f.debug_struct("LookupOf").field("family", &name).field("values", &values).finish()
    }
}

impl<'a, M: Element, L: Labels> LookupOf<'a, M, L> {
    lookup_targets!(M, Values<'a, L, L::Values<'a>>);
}

impl<L: Labels> LookupOf<'_, Counter, L> {
    counter_methods!([]);
}

impl<L: Labels> LookupOf<'_, UpDownCounter, L> {
    up_down_methods!([]);
}

impl<L: Labels> LookupOf<'_, Gauge, L> {
    gauge_methods!([]);
}

impl<L: Labels> LookupOf<'_, IntGauge, L> {
    int_gauge_methods!([]);
}

impl<L: Labels> LookupOf<'_, FloatCounter, L> {
    float_counter_methods!([]);
}

impl<L: Labels> LookupOf<'_, IntHistogram, L> {
    int_histogram_methods!([]);
}

impl<'a, L: Labels> LookupOf<'a, Histogram, L> {
    histogram_methods!([] Self, Stopwatch<Self>, SampledTimer<'a, Self>, use<L>);
}

impl<'a, L: Labels> LookupOf<'a, FloatHistogram, L> {
    float_histogram_methods!([] Self, Stopwatch<Self>, SampledTimer<'a, Self>, use<L>);
}

impl<'a, L: Labels> LookupOf<'a, Timing, L> {
    timing_methods!([] Self, Stopwatch<Self>, SampledTimer<'a, Self>, use<L>);
}

impl<L: Labels> TimerTarget for LookupOf<'_, Histogram, L> {
    timed_lookup!();
}

impl<L: Labels> TimerTarget for LookupOf<'_, FloatHistogram, L> {
    timed_lookup!();
}

impl<L: Labels> TimerTarget for LookupOf<'_, Timing, L> {
    timed_lookup!();
}
