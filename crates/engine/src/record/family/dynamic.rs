//! Families whose label values are strings that are known only at run time.

use super::Metric;
use super::label_set::LabelSet;
use super::lazy::{FamilyType, LazyFamily, family_methods};
use super::lookup::Lookup;
use super::table::SeriesTable;
use crate::registry::dynamic::DynamicFamily;
use crate::{Error, Registry};
use std::fmt;
use std::marker::PhantomData;

/// A family with `N` labels whose values are strings.
///
/// Prefer a [`FamilyOf`](crate::FamilyOf), which holds every type of metric and takes labels of any
/// type. This type has the same limit, overflow series and expiry. It can also take its values from
/// a slice, or from a [`LabelSet`], which hashes them once for several families.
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
        let inner = LazyFamily::new(FamilyType::of::<M>(), name, help, keys, &[]);
        Family { inner, metric: PhantomData }
    }

    pub(crate) fn from_registered(table: SeriesTable) -> Self {
        Family { inner: LazyFamily::from_registered::<M>(table, [""; N]), metric: PhantomData }
    }

    #[inline]
    pub(super) fn dynamic(&self) -> &DynamicFamily {
        &self.inner.table().family
    }

    /// Selects the series with the label values `values`, for an immediate update. The values must
    /// be in the order of the family's labels.
    #[inline(always)]
    pub fn at<'a>(&'a self, values: [&'a str; N]) -> Lookup<'a, M, N> {
        Lookup::new(self.inner.table_for_update(), LabelSet::new(values))
    }

    /// Like [`Family::at`], with label values that are already hashed.
    #[inline(always)]
    pub fn at_set<'a>(&'a self, labels: &LabelSet<'a, N>) -> Lookup<'a, M, N> {
        Lookup::new(self.inner.table_for_update(), *labels)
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

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the name is invalid, or is already registered with a different
    /// definition or with labels of other types.
    pub fn register(&self) -> Result<(), Error> {
        self.inner.register()
    }

    family_methods!([&str; N], LabelSet::new);
}

/// Returns a view of the registry of `family` that has its constant labels, and the family's name. An
/// adapter can then register further metrics beside it. Returns `None` if the registry was dropped.
pub fn origin_of<M: Metric, const N: usize>(family: &Family<M, N>) -> Option<(Registry, &str)> {
    let family = family.dynamic();
    Some((family.registry_view()?, &family.definition().name))
}

impl<M: Metric, const N: usize> Clone for Family<M, N> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        Self::from_registered(self.inner.table().clone())
    }
}

impl<M: Metric, const N: usize> fmt::Debug for Family<M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.debug("Family", f)
    }
}
