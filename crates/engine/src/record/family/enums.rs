//! Families whose labels are Rust enums. Registration creates every series, and a lookup is an
//! index calculation.
//!
//! The series are stored in consecutive slots. The family keeps a [`Route`] to the first series:
//! its slot, with flags that decide whether an update may take the fast path.

use super::{Metric, SeriesAt};
use crate::declaration::Label;
use crate::record::handle::{Combinations, RawHandle, discard_route, histogram_setters};
use crate::registry::SlotGuard;
use crate::{Buckets, Error, Kind};
use std::fmt;
use std::marker::PhantomData;
use tachometer_kernel::binding::Route;
use tachometer_model::durations::DurationScale;

/// A label with a fixed set of values. The [`labels!`](crate::labels) macro implements this trait.
pub trait LabelEnum: Copy + 'static {
    /// The label's name.
    const NAME: &'static str;
    /// The label's values, in the order of [`LabelEnum::index`].
    const VALUES: &'static [&'static str];
    /// All variants, in the same order.
    const ALL: &'static [Self];
    /// Returns the index of this value. An index that is out of range has no series, and its
    /// updates are discarded.
    fn index(self) -> usize;
}

/// The labels of an [`EnumFamily`]: one label enum, or a tuple of up to three.
pub trait EnumLabels: Copy + 'static {
    /// The number of combinations.
    const COUNT: usize;
    /// Returns the index of this combination.
    fn index(self) -> usize;
    /// Returns the label names and values of the combination at `index`.
    fn pairs(index: usize) -> Vec<(String, String)>;
    /// Returns the combination at `index`.
    fn nth(index: usize) -> Self;
    /// Returns each label with all of its values.
    fn labels() -> Vec<Label>;
}

fn label<L: LabelEnum>() -> Label {
    Label { name: L::NAME.to_owned(), values: Some(L::VALUES) }
}

fn pair<L: LabelEnum>(index: usize) -> (String, String) {
    (L::NAME.to_owned(), L::VALUES[index].to_owned())
}

/// Returns the index of the combination of `outer` and `inner`. If either index is out of range,
/// returns `usize::MAX`, so that an invalid value never selects the series of a valid combination.
#[inline(always)]
fn combined_index<O: EnumLabels, I: LabelEnum>(outer: O, inner: I) -> usize {
    let (outer, inner) = (EnumLabels::index(outer), LabelEnum::index(inner));
    // The compiler removes both checks for enums that `labels!` declares.
    if outer < O::COUNT && inner < I::VALUES.len() {
        outer * I::VALUES.len() + inner
    } else {
        usize::MAX
    }
}

impl<A: LabelEnum> EnumLabels for A {
    const COUNT: usize = A::VALUES.len();
    #[inline(always)]
    fn index(self) -> usize {
        LabelEnum::index(self)
    }
    fn pairs(index: usize) -> Vec<(String, String)> {
        vec![pair::<A>(index)]
    }
    fn nth(index: usize) -> Self {
        A::ALL[index]
    }
    fn labels() -> Vec<Label> {
        vec![label::<A>()]
    }
}

impl<A: LabelEnum, B: LabelEnum> EnumLabels for (A, B) {
    const COUNT: usize = A::VALUES.len() * B::VALUES.len();
    #[inline(always)]
    fn index(self) -> usize {
        combined_index(self.0, self.1)
    }
    fn pairs(index: usize) -> Vec<(String, String)> {
        vec![pair::<A>(index / B::VALUES.len()), pair::<B>(index % B::VALUES.len())]
    }
    fn nth(index: usize) -> Self {
        (A::ALL[index / B::VALUES.len()], B::ALL[index % B::VALUES.len()])
    }
    fn labels() -> Vec<Label> {
        vec![label::<A>(), label::<B>()]
    }
}

impl<A: LabelEnum, B: LabelEnum, C: LabelEnum> EnumLabels for (A, B, C) {
    const COUNT: usize = A::VALUES.len() * B::VALUES.len() * C::VALUES.len();
    #[inline(always)]
    fn index(self) -> usize {
        combined_index((self.0, self.1), self.2)
    }
    fn pairs(index: usize) -> Vec<(String, String)> {
        let mut pairs = <(A, B)>::pairs(index / C::VALUES.len());
        pairs.push(pair::<C>(index % C::VALUES.len()));
        pairs
    }
    fn nth(index: usize) -> Self {
        let (a, b) = <(A, B)>::nth(index / C::VALUES.len());
        (a, b, C::ALL[index % C::VALUES.len()])
    }
    fn labels() -> Vec<Label> {
        vec![label::<A>(), label::<B>(), label::<C>()]
    }
}

/// Declares one or more enums whose variants are the values of a label.
///
/// ```
/// tachometer::labels! {
///     /// The result of a request.
///     pub enum Outcome("outcome") {
///         /// It was answered.
///         Ok = "ok",
///         /// It failed.
///         Failed = "failed",
///     }
/// }
/// use tachometer::{Counter, EnumFamily};
/// static REQUESTS: EnumFamily<Counter, Outcome> =
///     EnumFamily::new("requests_total", "Requests by outcome.");
/// REQUESTS.at(Outcome::Ok).inc();
/// ```
///
/// With `impl` in place of `enum`, the macro turns an existing enum into a label. The enum must be
/// `Copy`, and every variant must be listed.
///
/// ```
/// #[derive(Clone, Copy)]
/// enum Kind { Vote = 3, Append = 7 }
/// tachometer::labels! { impl Kind("kind") { Vote = "vote", Append = "append" } }
/// ```
#[macro_export]
macro_rules! labels {
    ($(impl $name:ident($label:literal) { $($variant:ident = $value:literal),+ $(,)? })+) => {$(
        impl $crate::LabelEnum for $name {
            const NAME: &'static str = $label;
            const VALUES: &'static [&'static str] = &[$($value),+];
            const ALL: &'static [Self] = &[$(Self::$variant),+];
            #[inline(always)]
            fn index(self) -> usize {
                #[allow(non_camel_case_types, clippy::all)]
                enum Position { $($variant),+ }
                match self { $(Self::$variant => Position::$variant as usize),+ }
            }
        }
    )+};
    ($($(#[$meta:meta])* $vis:vis enum $name:ident($label:literal) {
        $($(#[$variant_meta:meta])* $variant:ident = $value:literal),+ $(,)?
    })+) => {$(
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        $vis enum $name { $($(#[$variant_meta])* $variant),+ }

        impl $crate::LabelEnum for $name {
            const NAME: &'static str = $label;
            const VALUES: &'static [&'static str] = &[$($value),+];
            const ALL: &'static [Self] = &[$(Self::$variant),+];
            #[inline(always)]
            fn index(self) -> usize {
                self as usize
            }
        }
    )+};
}

/// A family whose labels are one Rust enum or a tuple of up to three.
///
/// Registration creates a series for every combination, starting at zero. A lookup is an index
/// calculation, so an update costs about as much as one through a plain handle.
pub struct EnumFamily<M: Metric, L: EnumLabels> {
    /// The handle of the first series.
    raw: RawHandle,
    buckets: Buckets,
    /// Invariant in `L`: a subtype could have more combinations than there are slots.
    types: PhantomData<fn(L, M) -> L>,
}

impl<M: Metric, L: EnumLabels> EnumFamily<M, L> {
    /// Creates a family for use in a `static`. It registers itself in
    /// [`Registry::global`](crate::Registry::global) on first use. See
    /// [`Counter::new`](crate::Counter::new).
    #[track_caller]
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        Self::from_raw(RawHandle::unbound(name, help))
    }

    const fn from_raw(raw: RawHandle) -> Self {
        EnumFamily { raw, buckets: Buckets::Auto, types: PhantomData }
    }

    histogram_setters!();

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or is already registered with a different
    /// definition.
    pub fn register(&self) -> Result<(), Error> {
        self.raw.register(M::KIND, &self.buckets, combinations::<L>)
    }

    /// Unregisters all series of the family, as described for
    /// [`Registry::unregister`](crate::Registry::unregister).
    ///
    /// The series stay if another owner has registered them too, or if a `static` handle records
    /// in them.
    pub fn unregister(&self) {
        self.raw.unregister();
    }

    pub(crate) fn raw(&self) -> &RawHandle {
        &self.raw
    }

    pub(crate) fn from_guard(guard: SlotGuard, registry: &crate::Registry) -> Self {
        Self::from_raw(RawHandle::owned(guard, registry))
    }

    /// Registers the family if necessary, and returns the route to the series of the first
    /// combination. If the registration fails, returns the route to a sink: one slot that takes the
    /// updates of all combinations and is not exported as a series.
    fn resolve(&self) -> Route {
        self.raw.resolve(M::KIND, &self.buckets, combinations::<L>)
    }

    /// Returns the distance between consecutive series, in slots. This is 2 for histograms that
    /// store durations in a second slot, and 1 otherwise.
    #[inline(always)]
    fn stride(route: Route) -> usize {
        match M::KIND {
            Kind::Histogram => DurationScale(route.tag()).width(),
            _ => 1,
        }
    }

    /// Returns the route to the series at `index`, or to a sink if that series does not exist.
    ///
    /// It is `extern "C"` so that the compiler can assume that it does not unwind. Registration
    /// never panics.
    #[cold]
    #[inline(never)]
    extern "C" fn route_to(&self, index: usize) -> Route {
        match self.resolve() {
            sink if sink.is_sink() => sink,
            first if index < L::COUNT => {
                first.with_slot(first.slot() as usize + index * Self::stride(first))
            }
            _ => discard_route(M::KIND),
        }
    }

    /// Returns a reference to the series for `labels`.
    #[inline(always)]
    pub fn at(&self, labels: L) -> M::Ref<'_> {
        let reference = |route, offset| M::at(SeriesAt { route, offset, family: &self.raw });
        let (first, index) = (self.raw.route(), labels.index());
        // The compiler removes the check of the index for enums that `labels!` declares.
        if first.is_ready() && index < L::COUNT {
            reference(first, (index * Self::stride(first)) as u32)
        } else {
            reference(self.route_to(index).without_flags(), 0)
        }
    }

    /// Returns an owned handle to the series for `labels`, which can be stored or sent to another
    /// thread.
    pub fn handle(&self, labels: L) -> M {
        M::handle(self.raw.with_route(self.route_to(labels.index())))
    }
}

/// All combinations of `L`, in the order of their index.
pub(crate) fn combinations<L: EnumLabels>() -> Combinations {
    (0..L::COUNT).map(L::pairs).collect()
}

impl<M: Metric, L: EnumLabels> Clone for EnumFamily<M, L> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        self.resolve();
        EnumFamily { raw: self.raw.duplicate(), buckets: self.buckets, types: PhantomData }
    }
}

impl<M: Metric, L: EnumLabels> fmt::Debug for EnumFamily<M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EnumFamily").field("raw", &self.raw).finish()
    }
}
