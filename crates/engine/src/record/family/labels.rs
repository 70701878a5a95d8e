//! Turns the labels of a [`FamilyOf`](crate::FamilyOf) into the key of a series.
//!
//! Integers, enums and strings are their own keys. The key of any other value is a digest of its
//! type and its `Hash`, so its `Display` runs only when its series is created.

use super::digest::{digest_of, type_bits};
use crate::LabelEnum;
use crate::options::{DeclaredName, Encoding};
use crate::record::label_values::with_packed;
use crate::registry::dynamic::key::Packed;
use std::borrow::Cow;
use std::fmt::{Display, Write as _};
use std::hash::Hash;
use std::marker::PhantomData;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::num::NonZero;
use std::sync::Arc;

/// The labels of a [`FamilyOf`](crate::FamilyOf). Implement it only with the derive.
///
/// | Labels | A lookup takes |
/// |---|---|
/// | a struct that derives `Labels` | that struct |
/// | one value, or a tuple of up to six | the same |
/// | an array of strings, such as `[String; 2]` or `[&'static str; 2]` | an array of any `&str` |
/// | `Vec<String>`, if the number of labels is known only at run time | a `&[&str]` |
///
/// With a `Vec<String>`, a lookup that has the wrong number of values logs an error, and updates
/// the family's overflow series.
///
/// | Value | Exported as |
/// |---|---|
/// | an integer, `bool`, `char`, or an IP or socket address | its `Display` |
/// | `&'static str`, `String`, `Box<str>`, `Arc<str>`, `Cow<'static, str>` | itself; outside a struct, lookups take any `&str` |
/// | `Option` of a value | the value, or no label |
/// | an enum without fields that derives `Labels`, or another [`LabelEnum`] | the text of its variant |
/// | another enum or a tuple struct that derives `Labels` | its `Display` |
/// | as a field with `#[metrics(flatten)]`, another struct of labels | its own labels |
/// | as a field of a struct, any other type with `Hash` and `Display` | its `Display` |
/// | outside a struct, [`Displayed<T>`] for any other type with `Hash` and `Display` | its `Display`; lookups take a `&T` |
///
/// Values that are exported as their `Display` are told apart by a 120-bit digest of their type and
/// their `Hash`, which must agree with their `Display`. Values of one type that hash alike share a
/// series. Values that only look alike also share one, but each counts towards the family's limit,
/// and a warning is logged.
///
/// A lookup takes a struct by value, so give it `&'a str` fields to avoid cloning a `String`. To look
/// up a struct that you keep, declare `FamilyOf<Counter, &'static MyLabels>` and call `at(&labels)`.
///
/// ```
/// use std::net::IpAddr;
/// use tachometer::{Counter, FamilyOf};
///
/// #[derive(tachometer::Labels)]
/// struct Request<'a> { client: IpAddr, table: &'a str }
///
/// #[derive(tachometer::Metrics)]
/// struct StoreMetrics {
///     /// Reads.
///     reads: FamilyOf<Counter, Request<'static>>,
///     /// Writes.
///     #[metrics(labels = ["table", "synced"])]
///     writes: FamilyOf<Counter, (String, bool)>,
/// }
///
/// fn count(store: &StoreMetrics, client: IpAddr, table: &str) {
///     store.reads.at(Request { client, table }).inc();
///     store.writes.at((table, true)).inc();
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the labels of a family",
    note = "write `#[derive(Labels)]` before a type of your own, or `Displayed<{Self}>` for a type with `Hash` and `Display`",
    note = "to add labels to a struct of labels, make it a `#[metrics(flatten)]` field of another"
)]
pub trait Labels: 'static {
    /// What a lookup takes: this type, with any lifetime in place of `'static`.
    type Values<'a>;
    /// The names of the labels, or nothing if the field must state them.
    #[doc(hidden)]
    const NAMES: &'static [&'static str];
    #[doc(hidden)]
    const ENCODINGS: &'static [Encoding];
    /// The number of labels, or `None` if there is one for each name.
    #[doc(hidden)]
    const COUNT: Option<usize> = Some(Self::ENCODINGS.len());
    /// Whether a family whose labels are all enums creates its series when it is registered.
    #[doc(hidden)]
    const STARTS_AT_ZERO: bool = true;
    #[doc(hidden)]
    fn key<'k>(values: &'k Self::Values<'_>) -> impl AsRef<[Packed<'k>]>;
    /// Calls `f` with the key, which then need not be moved or allocated.
    #[doc(hidden)]
    #[inline(always)]
    fn with_key<T>(values: &Self::Values<'_>, f: impl FnOnce(&[Packed<'_>]) -> T) -> T {
        f(Self::key(values).as_ref())
    }
    #[doc(hidden)]
    fn texts(values: &Self::Values<'_>) -> Vec<String>;
}

/// A struct that derives [`Labels`], or a reference to one.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a struct of labels",
    label = "remove `flatten`, or write a struct with named fields and `#[derive(Labels)]`"
)]
#[cfg(feature = "derive")]
pub trait LabelStruct {
    /// The type itself.
    type Labels: Labels;
}

/// Concatenates `parts`, which have `N` items in all. The first part is not empty.
#[cfg(feature = "derive")]
#[inline(always)]
pub const fn join<T: Copy, const N: usize>(parts: &[&[T]]) -> [T; N] {
    let mut joined = [parts[0][0]; N];
    let (mut index, mut len) = (0, 0);
    while index < parts.len() {
        let part = parts[index];
        joined.split_at_mut(len).1.split_at_mut(part.len()).0.copy_from_slice(part);
        len += part.len();
        index += 1;
    }
    joined
}

/// The value of one label.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the value of a label here",
    note = "write `#[derive(Labels)]` before a type of your own, or `Displayed<{Self}>` for a type with `Hash` and `Display`"
)]
pub trait Value {
    /// What a lookup takes in place of this type. It has the same encoding.
    type Borrowed<'a>: Value;
    /// Stands for the types whose keys mean the same as this type's: usually the type itself, with
    /// `'static` for its lifetime.
    type Canonical: 'static;
    /// The name of the label, if the type gives one.
    const NAMES: &'static [&'static str] = &[];
    /// How the value is stored in a key.
    const ENCODING: Encoding;
    /// Returns the value's part of a key.
    fn label_key(&self) -> Packed<'_>;
    /// Returns the exported text.
    fn label_text(&self) -> String;
}

/// A type whose values can be told apart and exported.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the value of a label",
    label = "implement `Hash` and `Display` for this type, or write `#[metrics(flatten)]` if it is a struct of labels",
    note = "if the type is of another crate, implement them for a tuple struct that wraps it",
    note = "an enum without fields can have `#[derive(Clone, Copy, Labels)]` instead"
)]
pub trait Shown: Hash + Display {}

#[diagnostic::do_not_recommend]
impl<T: Hash + Display + ?Sized> Shown for T {}

/// Returns the key of a value with [`Encoding::Digest`]. `C` is its [`Value::Canonical`] type.
#[cfg(feature = "derive")]
#[inline(always)]
pub fn digest<C: 'static>(value: &impl Shown) -> Packed<'static> {
    digest_of::<C>(value)
}

/// Like `to_string`, but keeps what was written if formatting fails, instead of panicking.
pub fn text_of<T: Shown>(value: &T) -> String {
    let mut text = String::new();
    let _ = write!(text, "{value}");
    text
}

impl<E: LabelEnum> Value for E {
    type Borrowed<'a> = E;
    type Canonical = E;
    const NAMES: &'static [&'static str] = &[E::NAME];
    const ENCODING: Encoding = Encoding::OneOf(E::VALUES, DeclaredName(E::NAME));
    #[inline(always)]
    fn label_key(&self) -> Packed<'_> {
        Packed::number(self.index() as u64)
    }
    fn label_text(&self) -> String {
        E::VALUES.get(self.index()).copied().unwrap_or_default().to_owned()
    }
}

/// Implements [`Value`] for types that implement `Display`.
macro_rules! values {
    ($borrowed:ty, $canonical:ty, $encoding:expr, |$value:ident| $key:expr => $($type:ty),+) => {$(
        impl Value for $type {
            type Borrowed<'a> = $borrowed;
            type Canonical = $canonical;
            const ENCODING: Encoding = $encoding;
            #[inline(always)]
            fn label_key(&self) -> Packed<'_> {
                let $value = self;
                $key
            }
            #[inline]
            fn label_text(&self) -> String {
                self.to_string()
            }
        }
    )+};
}
values!(Self, Self, Encoding::Unsigned, |value| Packed::number(*value as u64)
    => u8, u16, u32, usize);
values!(Self, Self, Encoding::Unsigned, |value| Packed::number(*value) => u64);
values!(Self, Self, Encoding::Signed, |value| Packed::number(*value as u64)
    => i8, i16, i32, i64, isize);
values!(Self, Self, Encoding::OneOf(&["false", "true"], DeclaredName("")),
    |value| Packed::number(u64::from(*value)) => bool);
values!(&'a str, String, Encoding::Text, |value| Packed::text(value)
    => &str, String, Box<str>, Arc<str>, Cow<'_, str>);
values!(Self, Self, Encoding::digest::<Self>(), |value| digest_of::<Self>(value)
    => char, u128, i128, IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6,
       NonZero<u8>, NonZero<u16>, NonZero<u32>, NonZero<u64>, NonZero<usize>);

/// An `Option` can share a family with any other digest. Its keys need no hashing, because a text
/// means the same for every type, and a number only needs a mark of its type.
impl<V: Value> Value for Option<V> {
    type Borrowed<'a> = Option<V::Borrowed<'a>>;
    type Canonical = V::Canonical;
    const NAMES: &'static [&'static str] = V::NAMES;
    const ENCODING: Encoding = V::ENCODING.optional::<V::Canonical>();
    #[inline(always)]
    fn label_key(&self) -> Packed<'_> {
        let Some(value) = self else { return Packed::text("") };
        if const { matches!(V::ENCODING, Encoding::Text | Encoding::Digest(_)) } {
            return value.label_key();
        }
        value.label_key().of_type(type_bits::<V::Canonical>())
    }
    fn label_text(&self) -> String {
        self.as_ref().map(V::label_text).unwrap_or_default()
    }
}

/// Makes a label of any type with `Hash` and `Display`, such as the peer ID of another crate. It
/// appears only in the type of the family, whose lookups take a `&T`.
///
/// ```
/// use std::io::ErrorKind;
/// use tachometer::{Counter, Displayed, FamilyOf};
/// static FAILED: FamilyOf<Counter, (Displayed<ErrorKind>, &str)> =
///     FamilyOf::new("io_errors_total", "Failed calls.").keys(&["error", "call"]);
/// FAILED.at((&ErrorKind::TimedOut, "read")).inc();
/// ```
///
/// A field of a struct that derives `Labels` does not need it.
// `Labels` cannot be implemented for `T` itself. The compiler refuses that beside the
// implementations for tuples and for strings, which could overlap with it.
#[derive(Debug)]
pub struct Displayed<T: ?Sized>(PhantomData<T>);

/// The type of one label in the type of a family.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the value of a label here",
    note = "write `#[derive(Labels)]` before a type of your own, or `Displayed<{Self}>` for a type with `Hash` and `Display`"
)]
pub trait LabelType: 'static {
    /// What a lookup takes.
    type Argument<'a>;
    /// See [`Value::NAMES`].
    const NAMES: &'static [&'static str];
    const ENCODING: Encoding;
    fn key_of<'k>(value: &'k Self::Argument<'_>) -> Packed<'k>;
    fn text_of(value: &Self::Argument<'_>) -> String;
}

#[diagnostic::do_not_recommend]
impl<V: Value + 'static> LabelType for V {
    type Argument<'a> = V::Borrowed<'a>;
    const NAMES: &'static [&'static str] = <V as Value>::NAMES;
    const ENCODING: Encoding = <V as Value>::ENCODING;
    #[inline(always)]
    fn key_of<'k>(value: &'k Self::Argument<'_>) -> Packed<'k> {
        value.label_key()
    }
    fn text_of(value: &Self::Argument<'_>) -> String {
        value.label_text()
    }
}

impl<T: Shown + ?Sized + 'static> LabelType for Displayed<T> {
    type Argument<'a> = &'a T;
    const NAMES: &'static [&'static str] = &[];
    const ENCODING: Encoding = Encoding::digest::<Self>();
    #[inline(always)]
    fn key_of<'k>(value: &'k Self::Argument<'_>) -> Packed<'k> {
        digest_of::<Self>(value)
    }
    fn text_of(value: &Self::Argument<'_>) -> String {
        text_of(value)
    }
}

#[diagnostic::do_not_recommend]
impl<V: LabelType> Labels for V {
    type Values<'a> = V::Argument<'a>;
    const NAMES: &'static [&'static str] = <V as LabelType>::NAMES;
    const ENCODINGS: &'static [Encoding] = &[V::ENCODING];
    #[inline(always)]
    fn key<'k>(value: &'k Self::Values<'_>) -> impl AsRef<[Packed<'k>]> {
        [V::key_of(value)]
    }
    fn texts(value: &Self::Values<'_>) -> Vec<String> {
        vec![V::text_of(value)]
    }
}

impl<V: LabelType, const N: usize> Labels for [V; N] {
    type Values<'a> = [V::Argument<'a>; N];
    const NAMES: &'static [&'static str] = &[];
    const ENCODINGS: &'static [Encoding] = &[V::ENCODING; N];
    const STARTS_AT_ZERO: bool = N > 0;
    #[inline(always)]
    fn key<'k>(values: &'k Self::Values<'_>) -> impl AsRef<[Packed<'k>]> {
        // A loop, because the compiler does not always inline `array::map`.
        let mut key = [Packed::number(0); N];
        for (packed, value) in key.iter_mut().zip(values) {
            *packed = V::key_of(value);
        }
        key
    }
    fn texts(values: &Self::Values<'_>) -> Vec<String> {
        values.iter().map(V::text_of).collect()
    }
}

impl Labels for Vec<String> {
    type Values<'a> = &'a [&'a str];
    const NAMES: &'static [&'static str] = &[];
    const ENCODINGS: &'static [Encoding] = &[];
    const COUNT: Option<usize> = None;
    const STARTS_AT_ZERO: bool = false;
    #[inline]
    fn key<'k>(values: &'k Self::Values<'_>) -> impl AsRef<[Packed<'k>]> {
        Vec::from_iter(values.iter().map(|value| Packed::text(value)))
    }
    #[inline(always)]
    fn with_key<T>(values: &Self::Values<'_>, f: impl FnOnce(&[Packed<'_>]) -> T) -> T {
        with_packed(values, f)
    }
    #[inline]
    fn texts(values: &Self::Values<'_>) -> Vec<String> {
        values.iter().map(|value| (*value).to_owned()).collect()
    }
}

macro_rules! tuple {
    ($($type:ident $index:tt),+) => {
        impl<$($type: LabelType),+> Labels for ($($type,)+) {
            type Values<'a> = ($($type::Argument<'a>,)+);
            const NAMES: &'static [&'static str] = &[];
            const ENCODINGS: &'static [Encoding] = &[$($type::ENCODING),+];
            #[inline(always)]
            fn key<'k>(values: &'k Self::Values<'_>) -> impl AsRef<[Packed<'k>]> {
                [$($type::key_of(&values.$index)),+]
            }
            fn texts(values: &Self::Values<'_>) -> Vec<String> {
                vec![$($type::text_of(&values.$index)),+]
            }
        }
    };
}
tuple!(A 0, B 1);
tuple!(A 0, B 1, C 2);
tuple!(A 0, B 1, C 2, D 3);
tuple!(A 0, B 1, C 2, D 3, E 4);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5);
