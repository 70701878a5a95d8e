//! Families whose labels are integers, booleans, enums and strings.

use super::Metric;
use super::lazy::{LazyFamily, family_setters};
use super::typed_labels::{Target, TypedLabels};
use crate::Error;
use crate::registry::dynamic::{DynamicFamily, Purpose};
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

/// A family whose labels have the types `L`: one [`LabelValue`](crate::LabelValue), or a tuple of
/// up to six.
///
/// A label value is formatted only when its series is created. In all other respects this type
/// behaves like a [`Family`](crate::Family), with the same limit, overflow series and expiry.
///
/// ```
/// use tachometer::{Counter, TypedFamily};
/// tachometer::labels! { enum Kind("kind") { Vote = "vote", Append = "append" } }
/// static SENT: TypedFamily<Counter, (u64, Kind)> =
///     TypedFamily::new("sent_total", "Messages by peer and kind.", ["peer", "kind"]);
/// SENT.at((2, Kind::Vote)).inc();
///
/// static READS: TypedFamily<Counter, (&str, bool)> =
///     TypedFamily::new("reads_total", "Reads by table.", ["table", "cached"]);
/// let table = String::from("orders");
/// READS.at((&table, true)).inc();
/// ```
///
/// Values of the wrong type, or in the wrong order, do not compile:
///
/// ```compile_fail,E0308
/// # use tachometer::{Counter, TypedFamily};
/// static SENT: TypedFamily<Counter, (u64, bool)> = TypedFamily::new("sent_total", "Messages.", ["peer", "ok"]);
/// SENT.at((true, 2)).inc();
/// ```
pub struct TypedFamily<M: Metric, L: TypedLabels> {
    inner: LazyFamily<L::Names<'static>>,
    metric: PhantomData<fn() -> M>,
}

impl<M: Metric, L: TypedLabels> TypedFamily<M, L> {
    /// Creates a family for use in a `static`. It registers itself in
    /// [`Registry::global`](crate::Registry::global) on first use. `keys` contains the label names.
    pub const fn new(name: &'static str, help: &'static str, keys: L::Names<'static>) -> Self {
        let inner = LazyFamily::new(M::KIND, name, help, keys, L::ENCODINGS);
        TypedFamily { inner, metric: PhantomData }
    }

    pub(crate) fn from_registered(family: Arc<DynamicFamily>) -> Self {
        let inner = LazyFamily::from_registered(family, Default::default());
        TypedFamily { inner, metric: PhantomData }
    }

    family_setters!();

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the name is invalid, or is already registered with a different
    /// definition or with labels of other types.
    pub fn register(&self) -> Result<(), Error> {
        self.inner.register()
    }

    /// Selects the series with the label values `values`, for an immediate update. Returns a
    /// [`Lookup`](crate::Lookup).
    #[inline(always)]
    pub fn at<'a>(&'a self, values: L::Values<'a>) -> L::Lookup<'a, M> {
        L::lookup::<M>(Target(self.inner.family_for_update()), values)
    }

    /// Returns an owned handle to a series. The series does not expire while a handle exists.
    pub fn handle(&self, values: L::Values<'_>) -> M {
        L::with_packed(values, |values| self.inner.handle(values, Purpose::Handle))
    }

    /// Returns a handle whose series is removed after its last handle is dropped; see
    /// [`Family::member`](crate::Family::member).
    pub fn member(&self, values: L::Values<'_>) -> M {
        L::with_packed(values, |values| self.inner.handle(values, Purpose::OwningHandle))
    }

    /// Removes all series whose label `label` is exported as `value`; see
    /// [`Family::forget`](crate::Family::forget).
    ///
    /// If label values come and go, prefer [`TypedFamily::expire_after`], which removes idle series
    /// automatically.
    pub fn forget(&self, label: &str, value: &str) {
        self.inner.family().forget(label, value);
    }

    /// Removes a series, and returns whether it existed; see
    /// [`Family::remove`](crate::Family::remove).
    ///
    /// If label values come and go, prefer [`TypedFamily::expire_after`], which removes idle series
    /// automatically.
    pub fn remove(&self, values: L::Values<'_>) -> bool {
        L::with_packed(values, |values| self.inner.family().remove(values))
    }

    /// Removes every series except the overflow series. The family stays registered.
    ///
    /// Prefer [`TypedFamily::expire_after`] to remove idle series, or [unregister the
    /// scope](crate::Registry::unregister) of a component that goes away.
    pub fn clear(&self) {
        self.inner.family().clear();
    }

    /// Unregisters the family and all of its series; see
    /// [`Family::unregister`](crate::Family::unregister).
    pub fn unregister(&self) {
        self.inner.family().unregister();
    }
}

impl<M: Metric, L: TypedLabels> Clone for TypedFamily<M, L> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        Self::from_registered(self.inner.family().clone())
    }
}

impl<M: Metric, L: TypedLabels> fmt::Debug for TypedFamily<M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.debug("TypedFamily", f)
    }
}
