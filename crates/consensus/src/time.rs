//! Instants and spans in ticks of the [`Stamp`] clock. They become nanoseconds only when they are
//! recorded, and plain words only when another thread must read them.

use std::ops::{Add, AddAssign, Div, Mul, Sub, SubAssign};
use std::time::Duration;
use tachometer_engine::Stamp;

/// The nanoseconds of a millisecond.
pub(crate) const MS: u64 = 1_000_000;

/// An operation that blocks a node for this long counts as a stall, because that is slow on any
/// storage.
pub(crate) const STALL_NS: u64 = 50 * MS;

/// A leader does not serve while a commit, an operation or its loop has been outstanding for
/// longer.
pub(crate) const STALL_LIMIT: Duration = Duration::from_secs(3);

/// A reading of the clock. Subtracting a later reading gives zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant(pub u64);

/// A reading of a node's [running time](crate::primitives::watchdog). Subtracting a later reading
/// gives zero.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct RunningTime(pub u64);

/// A length of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span(pub u64);

#[inline(always)]
pub(crate) fn now() -> Instant {
    Instant::of(Stamp::now())
}

impl Instant {
    pub const ZERO: Instant = Instant(0);
    pub const NEVER: Instant = Instant(u64::MAX);

    #[inline(always)]
    pub fn of(stamp: Stamp) -> Instant {
        Instant(stamp.to_bits())
    }

    #[inline(always)]
    pub fn stamp(self) -> Stamp {
        Stamp::from_bits(self.0)
    }

    /// Returns the instant `waited` before this one.
    #[inline]
    pub fn before(self, waited: Duration) -> Instant {
        if waited.is_zero() { self } else { self - Span::of(waited) }
    }

    #[inline(always)]
    pub fn abs_diff(self, other: Instant) -> Span {
        Span(self.0.abs_diff(other.0))
    }

    /// Returns `true` if this is less than `span` after `earlier`, and the clock has not gone back.
    #[inline(always)]
    pub fn is_within(self, span: Span, earlier: Instant) -> bool {
        self.0.wrapping_sub(earlier.0) < span.0
    }
}

impl Span {
    pub const ZERO: Span = Span(0);
    pub const MAX: Span = Span(u64::MAX);

    /// Converts a duration to ticks. The clock must have been read before, because the first
    /// reading measures the length of a tick.
    pub fn of(duration: Duration) -> Span {
        let ticks = (duration.as_nanos() << 32) / u128::from(Span(1 << 32).ns().max(1));
        ticks.try_into().map_or(Span::MAX, Span)
    }

    #[inline(always)]
    pub fn ns(self) -> u64 {
        Stamp::from_bits(self.0).ns_since(Stamp::from_bits(0))
    }

    pub fn duration(self) -> Duration {
        Duration::from_nanos(self.ns())
    }

    #[inline(always)]
    pub fn saturating_sub(self, other: Span) -> Span {
        Span(self.0.saturating_sub(other.0))
    }

    /// Returns by how much a total has grown since an `earlier` reading. A reading that races with
    /// the start of a busy clock can be slightly too low, and even negative.
    #[inline(always)]
    pub fn increase_since(self, earlier: Span) -> Span {
        Span((self.0.wrapping_sub(earlier.0) as i64).max(0) as u64)
    }
}

macro_rules! operators {
    ($($trait:ident::$method:ident($left:ident: $type:ty, $right:ident: $other:ty) -> $output:ident = $ticks:expr;)*) => {$(
        impl $trait<$other> for $type {
            type Output = $output;

            #[inline(always)]
            fn $method(self, $right: $other) -> $output {
                let $left = self;
                $output($ticks)
            }
        }
    )*};
}

operators! {
    Sub::sub(a: Instant, b: Instant) -> Span = a.0.saturating_sub(b.0);
    Sub::sub(a: RunningTime, b: RunningTime) -> Span = a.0.saturating_sub(b.0);
    Sub::sub(a: Instant, b: Span) -> Instant = a.0.saturating_sub(b.0);
    Add::add(a: Instant, b: Span) -> Instant = a.0.saturating_add(b.0);
    Add::add(a: Span, b: Span) -> Span = a.0.wrapping_add(b.0);
    Sub::sub(a: Span, b: Span) -> Span = a.0 - b.0;
    Mul::mul(a: Span, b: u64) -> Span = a.0 * b;
    Div::div(a: Span, b: u64) -> Span = a.0 / b;
}

impl AddAssign for Span {
    #[inline(always)]
    fn add_assign(&mut self, other: Span) {
        *self = *self + other;
    }
}

impl SubAssign for Span {
    #[inline(always)]
    fn sub_assign(&mut self, other: Span) {
        *self = *self - other;
    }
}
