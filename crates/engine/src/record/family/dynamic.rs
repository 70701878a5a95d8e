//! Families whose label values are strings that are known only at run time.

use super::Metric;
use super::label_set::LabelSet;
use super::lazy::{LazyFamily, family_setters};
use super::lookup::Lookup;
use crate::registry::dynamic::key::Packed;
use crate::registry::dynamic::{DynamicFamily, Purpose};
use crate::{Error, Registry};
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

/// A family with `N` labels whose values are known only at run time, such as peers, topics or
/// tenants.
///
/// [`Family::at`] looks the values up in a table that all threads share. It takes a lock and
/// allocates only to create a series. A handle from [`Family::handle`] avoids the lookup, and a
/// [`LabelSet`] hashes the values once for several families. For labels that are integers or enums,
/// use a [`TypedFamily`](crate::TypedFamily).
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
/// With [`Family::expire_after`], idle series that have no handle are removed, and restart from
/// zero if they are used again. To remove a series together with the thing that it describes, such
/// as a peer, use [`Family::member`], [`Family::forget`] or [`Family::remove`].
///
/// ```
/// use tachometer::{Counter, Family};
/// static SENT: Family<Counter, 2> =
///     Family::new("messages_sent_total", "Messages by peer and kind.", ["peer", "kind"]);
/// SENT.at(["node-2", "append"]).inc();
/// let kept: Counter = SENT.handle(["node-2", "vote"]);
/// kept.inc();
/// ```
pub struct Family<M: Metric, const N: usize> {
    inner: LazyFamily<[&'static str; N]>,
    metric: PhantomData<fn() -> M>,
}

impl<M: Metric, const N: usize> Family<M, N> {
    /// Creates a family for use in a `static`. It registers itself in
    /// [`Registry::global`](crate::Registry::global) on first use. See
    /// [`Counter::new`](crate::Counter::new).
    pub const fn new(name: &'static str, help: &'static str, keys: [&'static str; N]) -> Self {
        Family { inner: LazyFamily::new(M::KIND, name, help, keys, &[]), metric: PhantomData }
    }

    family_setters!();

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or is already registered with a different
    /// definition.
    pub fn register(&self) -> Result<(), Error> {
        self.inner.register()
    }

    pub(crate) fn from_registered(family: Arc<DynamicFamily>) -> Self {
        Family { inner: LazyFamily::from_registered(family, [""; N]), metric: PhantomData }
    }

    #[inline]
    pub(super) fn dynamic(&self) -> &DynamicFamily {
        self.inner.family()
    }

    /// Selects the series with the label values `values`, for an immediate update. The values must
    /// be in the order of the family's labels.
    #[inline(always)]
    pub fn at<'a>(&'a self, values: [&'a str; N]) -> Lookup<'a, M, N> {
        Lookup::new(self.inner.family_for_update(), LabelSet::new(values))
    }

    /// Like [`Family::at`], with label values that are already hashed.
    #[inline(always)]
    pub fn at_set<'a>(&'a self, labels: &LabelSet<'a, N>) -> Lookup<'a, M, N> {
        Lookup::new(self.inner.family_for_update(), *labels)
    }

    /// Like [`Family::at`], with the label values in a slice.
    ///
    /// ```
    /// use tachometer::{Counter, Family};
    /// static SENT: Family<Counter, 2> = Family::new("sent_total", "Messages.", ["peer", "kind"]);
    /// let values = vec!["n2".to_owned(), "vote".to_owned()];
    /// SENT.at_slice(&values)?.inc();
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if the number of values is not `N`.
    #[inline]
    pub fn at_slice<'a>(
        &'a self,
        values: &'a [impl AsRef<str>],
    ) -> Result<Lookup<'a, M, N>, Error> {
        match <&[_; N]>::try_from(values) {
            Ok(values) => Ok(self.at(values.each_ref().map(AsRef::as_ref))),
            Err(_) => Err(Error::InvalidSetting {
                setting: "labels",
                reason: format!("{self:?} takes {N} label values, not {}", values.len()),
            }),
        }
    }

    /// Returns an owned handle to the series with the label values `values`. The series does not
    /// expire while a handle exists.
    ///
    /// This takes no lock if the series exists, unless it is a gauge. But all threads share a
    /// series' count of handles, so keep the handle, or use [`Family::at`].
    pub fn handle(&self, values: [&str; N]) -> M {
        self.inner.handle(&values.map(Packed::text), Purpose::Handle)
    }

    /// Returns a handle that owns the series with the label values `values`.
    ///
    /// The series is removed when its last handle is dropped, regardless of
    /// [`Family::expire_after`]. Store the handle with the thing that it describes, such as a peer.
    ///
    /// The last update appears in at least one complete snapshot. Two snapshots later, the series
    /// is removed and push targets are notified that it has ended. If a new handle is created
    /// before the removal, the series continues from its previous value. After the removal, it
    /// starts from zero. Updates through [`Family::at`] also keep the series alive, but only until
    /// the first snapshot without a new update.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Counter, Engine, Family, ManualClock, Registry};
    /// let registry = Registry::new();
    /// let sent: Family<Counter, 1> = registry.metric("sent_total", "Messages by peer.").family(["peer"])?;
    /// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
    /// let peer = sent.member(["node-2"]);
    /// peer.add(5);
    /// assert_eq!(engine.refresh().counter_with("sent_total", &[("peer", "node-2")])?, 5);
    /// drop(peer);
    /// (0..3).for_each(|_| drop(engine.refresh()));
    /// assert!(engine.refresh().is_empty());
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn member(&self, values: [&str; N]) -> M {
        self.inner.handle(&values.map(Packed::text), Purpose::OwningHandle)
    }

    /// Removes all series whose label `label` has the value `value`, for example after a peer has
    /// left.
    ///
    /// A series that has handles is removed once they are dropped. A counter or histogram that is
    /// still being updated is removed after the first snapshot without a new update. A gauge is not
    /// removed if it is set through [`Family::at`] after this call.
    ///
    /// Using a removed series again restores it, as described for [`Family::member`]. This method
    /// does nothing if the family has no label named `label`.
    ///
    /// If label values come and go, prefer [`Family::expire_after`], which removes idle series
    /// automatically.
    pub fn forget(&self, label: &str, value: &str) {
        self.inner.family().forget(label, value);
    }

    /// Removes the series with the label values `values`, even if it has handles. Returns `false`
    /// if there is no such series.
    ///
    /// The series ends as described for [`Registry::unregister`](crate::Registry::unregister): its
    /// final value appears in one more snapshot, and later updates through its handles are not
    /// exported. The series immediately stops counting towards the family's limit, and using the
    /// same values again starts a new series from zero.
    ///
    /// An update through the family, such as `at(..).add(..)`, is not lost to a concurrent removal.
    ///
    /// If label values come and go, prefer [`Family::expire_after`], which removes idle series
    /// automatically.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Counter, Engine, Family, ManualClock, Registry};
    /// let registry = Registry::new();
    /// let sent: Family<Counter, 1> = registry.metric("sent_total", "Messages by peer.").family(["peer"])?;
    /// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
    /// sent.at(["node-2"]).add(5);
    /// assert!(sent.remove(["node-2"]));
    /// assert_eq!(engine.refresh().counter("sent_total")?, 5);
    /// assert!(engine.refresh().is_empty());
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn remove(&self, values: [&str; N]) -> bool {
        self.inner.family().remove(&values.map(Packed::text))
    }

    /// [Removes](Family::remove) every series except the overflow series. The family stays
    /// registered.
    ///
    /// Prefer [`Family::expire_after`] to remove idle series, or [unregister the
    /// scope](crate::Registry::unregister) of a component that goes away.
    pub fn clear(&self) {
        self.inner.family().clear();
    }

    /// Unregisters the family and all of its series, as described for
    /// [`Registry::unregister`](crate::Registry::unregister). Later updates through this value or
    /// its clones are discarded.
    ///
    /// A `static` family stays registered, and is only [cleared](Family::clear).
    pub fn unregister(&self) {
        self.inner.family().unregister();
    }
}

/// Returns a view of the registry of `family` that has its constant labels, and the family's name. An
/// adapter can then register further metrics beside it. Returns `None` if the registry was dropped.
pub fn origin_of<M: Metric, const N: usize>(family: &Family<M, N>) -> Option<(Registry, &str)> {
    let family = family.inner.family();
    Some((family.registry_view()?, &family.definition().name))
}

impl<M: Metric, const N: usize> Clone for Family<M, N> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        Self::from_registered(self.inner.family().clone())
    }
}

impl<M: Metric, const N: usize> fmt::Debug for Family<M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.debug("Family", f)
    }
}
