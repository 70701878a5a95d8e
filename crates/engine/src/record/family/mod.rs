//! Families: metrics with several series that are distinguished by labels.
//!
//! [`FamilyOf`](crate::FamilyOf) takes label values that are known only at run time, and finds an
//! existing series in a shared table without locking or allocating. It limits the number of its
//! series and can expire idle series. It is a [`lazy`] declaration, a [`table`] and a
//! [`search`], which its [`lookup`] wraps.
//!
//! [`EnumFamily`](crate::EnumFamily) takes its label values from Rust enums and finds a series by
//! index, without hashing.

mod digest;
pub(crate) mod element;
pub(crate) mod enums;
pub(crate) mod kept;
pub(crate) mod labels;
mod lazy;
pub(crate) mod lookup;
pub(crate) mod of;
#[cfg(feature = "derive")]
pub(crate) mod probe;
mod search;
pub(crate) mod table;

use super::counter::{Counter, CounterRef};
use super::gauge::{Gauge, GaugeRef};
use super::handle::RawHandle;
use super::histogram::{Histogram, HistogramRef};
use super::updown::{UpDownCounter, UpDownCounterRef};
use crate::Kind;
use crate::registry::SlotGuard;
use element::Element;
use std::fmt;
use tachometer_kernel::binding::Route;

/// A metric type that an [`EnumFamily`](crate::EnumFamily) can contain: [`Counter`],
/// [`UpDownCounter`], [`Gauge`] or [`Histogram`].
///
/// This trait is sealed and cannot be implemented for other types.
pub trait Metric: Element + fmt::Debug + Sized + 'static {
    /// The reference type that a lookup in an [`EnumFamily`](crate::EnumFamily) returns.
    type Ref<'a>: Copy + fmt::Debug;
    #[doc(hidden)]
    const KIND: Kind;
    // Other crates cannot call `at` or `handle`, because they cannot construct the arguments.
    #[doc(hidden)]
    fn at(series: SeriesAt<'_>) -> Self::Ref<'_>;
    #[doc(hidden)]
    fn handle(raw: RawHandle) -> Self;
}

/// The location of one series of an enum family. The family is borrowed for `'a`.
#[derive(Debug)]
pub struct SeriesAt<'a> {
    /// The route to the family's first series: its storage slot and some flags.
    route: Route,
    /// The distance from the first series, in slots.
    offset: u32,
    family: &'a RawHandle,
}

impl SlotGuard {
    /// Converts this slot to a handle, or returns `None` if its metric is not of the type `M`.
    pub fn into_handle<M: Metric>(self) -> Option<M> {
        (self.definition().kind == M::KIND).then(|| M::handle(RawHandle::bound(self)))
    }
}

/// Implements [`Metric`] for a handle type whose series holds a single number.
macro_rules! scalar_metric {
    ($handle:ident, $reference:ident) => {
        impl Metric for $handle {
            type Ref<'a> = $reference<'a>;
            const KIND: Kind = Kind::$handle;
            #[inline(always)]
            fn at(SeriesAt { route, offset, family }: SeriesAt<'_>) -> $reference<'_> {
                $reference { slot: route.scalar() + offset, handle: Some(family) }
            }
            fn handle(raw: RawHandle) -> Self {
                $handle::from_raw(raw)
            }
        }
    };
}
scalar_metric!(Counter, CounterRef);
scalar_metric!(UpDownCounter, UpDownCounterRef);
scalar_metric!(Gauge, GaugeRef);

impl Metric for Histogram {
    type Ref<'a> = HistogramRef<'a>;
    const KIND: Kind = Kind::Histogram;
    #[inline(always)]
    fn at(series: SeriesAt<'_>) -> HistogramRef<'_> {
        HistogramRef::new(series.family, series.route, series.offset)
    }
    fn handle(raw: RawHandle) -> Self {
        Histogram::from_raw(raw)
    }
}
