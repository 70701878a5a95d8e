//! Families whose labels are integers, booleans, enums and strings.

use super::Metric;
use super::lazy::{FamilyType, LazyFamily, family_methods};
use super::table::SeriesTable;
use super::typed_labels::{Target, TypedLabels};
use std::fmt;
use std::marker::PhantomData;

/// A family whose labels have the types `L`: one [`LabelValue`](crate::LabelValue), or a tuple of
/// up to six.
///
/// Prefer a [`FamilyOf`](crate::FamilyOf), which takes the same tuples, and holds every type of
/// metric. This type has the same limit, overflow series and expiry.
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
        let inner = LazyFamily::new(FamilyType::of::<M>(), name, help, keys, L::ENCODINGS);
        TypedFamily { inner, metric: PhantomData }
    }

    pub(crate) fn from_registered(table: SeriesTable) -> Self {
        let inner = LazyFamily::from_registered::<M>(table, Default::default());
        TypedFamily { inner, metric: PhantomData }
    }

    /// Selects the series with the label values `values`, for an immediate update. Returns a
    /// [`Lookup`](crate::Lookup).
    #[inline(always)]
    pub fn at<'a>(&'a self, values: L::Values<'a>) -> L::Lookup<'a, M> {
        L::lookup::<M>(Target(self.inner.table_for_update()), values)
    }

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the name is invalid, or is already registered with a different
    /// definition or with labels of other types.
    pub fn register(&self) -> Result<(), crate::Error> {
        self.inner.register()
    }

    family_methods!(L::Values<'_>, L::key);
}

impl<M: Metric, L: TypedLabels> Clone for TypedFamily<M, L> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        Self::from_registered(self.inner.table().clone())
    }
}

impl<M: Metric, L: TypedLabels> fmt::Debug for TypedFamily<M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.debug("TypedFamily", f)
    }
}
