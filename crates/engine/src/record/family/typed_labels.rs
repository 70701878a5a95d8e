//! The types that the labels of a [`TypedFamily`](crate::TypedFamily) can have.

#![allow(clippy::needless_lifetimes, reason = "a lifetime in an associated type must be named")]

use super::Metric;
use super::enums::LabelEnum;
use super::label_set::LabelSet;
use super::lookup::Lookup;
use super::search::Key;
use super::table::SeriesTable;
use crate::options::{DeclaredName, Encoding};
use crate::registry::dynamic::key::Packed;

mod sealed {
    pub trait Value {}
    pub trait Labels {}
}

/// The type of one label of a [`TypedFamily`](crate::TypedFamily).
///
/// | Type | Exported as |
/// |---|---|
/// | an integer of up to 64 bits | its decimal digits |
/// | `bool` | `true` or `false` |
/// | an enum from [`labels!`](crate::labels), or another [`LabelEnum`] | the text of its variant |
/// | `&'static str`, for which lookups accept any `&str` | itself |
///
/// If the index of a `LabelEnum` value is out of range, its updates go to the family's series that
/// is labelled `overflow="true"`.
///
/// This trait is sealed and cannot be implemented for other types.
pub trait LabelValue: sealed::Value + 'static {
    /// The type that a lookup takes: `&'a str` for a string, and otherwise `Self`.
    type Value<'a>;
    #[doc(hidden)]
    const ENCODING: Encoding;
    #[doc(hidden)]
    fn pack<'a>(value: Self::Value<'a>) -> Packed<'a>;
}

/// Implements [`LabelValue`] for types that can be cast to a `u64`.
macro_rules! numbers {
    ($encoding:expr => $($type:ty),+) => {$(
        impl sealed::Value for $type {}
        impl LabelValue for $type {
            type Value<'a> = $type;
            const ENCODING: Encoding = $encoding;
            #[inline(always)]
            fn pack<'a>(value: Self::Value<'a>) -> Packed<'a> {
                Packed::number(value as u64)
            }
        }
    )+};
}
numbers!(Encoding::Unsigned => u8, u16, u32, u64, usize);
numbers!(Encoding::Signed => i8, i16, i32, i64, isize);
numbers!(Encoding::OneOf(&["false", "true"], DeclaredName("")) => bool);

impl<E: LabelEnum> sealed::Value for E {}
impl<E: LabelEnum> LabelValue for E {
    type Value<'a> = E;
    const ENCODING: Encoding = Encoding::OneOf(E::VALUES, DeclaredName(E::NAME));
    #[inline(always)]
    fn pack<'a>(value: Self::Value<'a>) -> Packed<'a> {
        Packed::number(value.index() as u64)
    }
}

impl sealed::Value for &'static str {}
impl LabelValue for &'static str {
    type Value<'a> = &'a str;
    const ENCODING: Encoding = Encoding::Text;
    #[inline(always)]
    fn pack<'a>(value: Self::Value<'a>) -> Packed<'a> {
        Packed::text(value)
    }
}

/// The labels of a [`TypedFamily`](crate::TypedFamily): one [`LabelValue`], or a tuple of up to
/// six.
///
/// This trait is sealed and cannot be implemented for other types.
pub trait TypedLabels: sealed::Labels + 'static {
    /// An array with a name for each label.
    type Names<'a>: AsRef<[&'a str]> + Copy + Default + Send + Sync;
    /// The value, or the tuple of values, that a lookup takes.
    type Values<'a>;
    /// The [`Lookup`] for this number of labels.
    type Lookup<'a, M: Metric>;
    #[doc(hidden)]
    const ENCODINGS: &'static [Encoding];
    #[doc(hidden)]
    fn lookup<'a, M: Metric>(target: Target<'a>, values: Self::Values<'a>) -> Self::Lookup<'a, M>;
    #[doc(hidden)]
    fn key<'a>(values: Self::Values<'a>) -> impl Key;
}

/// The family in which a lookup searches, or `None` if the update is discarded. Other crates cannot
/// construct this type.
#[derive(Debug)]
pub struct Target<'a>(pub(super) Option<&'a SeriesTable>);

/// Implements [`TypedLabels`] for the type `$labels`, which has `$len` labels.
///
/// `$values` is the argument type of a lookup, and `$pattern` destructures that argument. Each
/// `$type $value` pair names one label's type and the variable that `$pattern` binds to its value.
/// The second rule is a shorthand for tuples.
macro_rules! typed_labels {
    ($len:literal, $labels:ty, $values:ty, $pattern:pat, $($type:ident $value:ident),+) => {
        impl<$($type: LabelValue),+> sealed::Labels for $labels {}
        impl<$($type: LabelValue),+> TypedLabels for $labels {
            type Names<'a> = [&'a str; $len];
            type Values<'a> = $values;
            type Lookup<'a, M: Metric> = Lookup<'a, M, $len>;
            const ENCODINGS: &'static [Encoding] = &[$($type::ENCODING),+];
            #[inline(always)]
            fn lookup<'a, M: Metric>(target: Target<'a>, $pattern: Self::Values<'a>) -> Self::Lookup<'a, M> {
                Lookup::new(target.0, LabelSet::from_packed([$($type::pack($value)),+]))
            }
            fn key<'a>($pattern: Self::Values<'a>) -> impl Key {
                LabelSet::from_packed([$($type::pack($value)),+])
            }
        }
    };
    ($len:literal: $($type:ident $value:ident),+) => {
        typed_labels!($len, ($($type,)+), ($($type::Value<'a>,)+), ($($value,)+), $($type $value),+);
    };
}
typed_labels!(1, A, A::Value<'a>, a, A a);
typed_labels!(2: A a, B b);
typed_labels!(3: A a, B b, C c);
typed_labels!(4: A a, B b, C c, D d);
typed_labels!(5: A a, B b, C c, D d, E e);
typed_labels!(6: A a, B b, C c, D d, E e, F f);
