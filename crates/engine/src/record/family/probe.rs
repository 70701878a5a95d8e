//! Lets the derive of `Labels` accept a field of any type with `Hash` and `Display`.

use super::digest::digest_of;
use super::labels::{Shown, Value, text_of};
use crate::options::Encoding;
use crate::registry::dynamic::key::Packed;

/// Wraps a field of a struct of labels. The compiler prefers its inherent items, which exist if the
/// field is a [`Value`], to those of [`Fallback`]. A type of another crate thus needs no wrapper.
///
/// The parameter `C` of `label_key` is the type of the field, with `'static` for its lifetime.
#[derive(Debug)]
pub struct Probe<R>(pub R);

#[allow(missing_docs)]
impl<'k, V: Value> Probe<&'k V> {
    pub const ENCODING: Encoding = V::ENCODING;

    #[inline(always)]
    #[allow(clippy::extra_unused_type_parameters, reason = "it is called like the fallbacks")]
    pub fn label_key<C>(self) -> Packed<'k> {
        self.0.label_key()
    }

    pub fn label_text(self) -> String {
        self.0.label_text()
    }
}

/// The encoding of a [`Probe`] whose field is not a [`Value`].
#[allow(missing_docs)]
pub trait FallbackEncoding {
    const ENCODING: Encoding;
}

impl<T: 'static> FallbackEncoding for Probe<&T> {
    const ENCODING: Encoding = Encoding::digest::<T>();
}

/// The methods of a [`Probe`] whose field is not a [`Value`]. They take a reference, so that
/// the compiler prefers those of [`OptionFallback`].
#[allow(missing_docs)]
pub trait Fallback<T> {
    fn label_key<C: 'static>(&self) -> Packed<'static>
    where
        T: Shown;
    fn label_text(&self) -> String
    where
        T: Shown;
}

impl<T> Fallback<T> for Probe<&T> {
    #[inline(always)]
    fn label_key<C: 'static>(&self) -> Packed<'static>
    where
        T: Shown,
    {
        digest_of::<C>(self.0)
    }

    fn label_text(&self) -> String
    where
        T: Shown,
    {
        text_of(self.0)
    }
}

/// The methods of a [`Probe`] whose field is an `Option` of a type that is not a [`Value`].
#[allow(missing_docs)]
pub trait OptionFallback<T> {
    fn label_key<C: 'static>(self) -> Packed<'static>
    where
        T: Shown;
    fn label_text(self) -> String
    where
        T: Shown;
}

impl<T> OptionFallback<T> for Probe<&Option<T>> {
    #[inline(always)]
    fn label_key<C: 'static>(self) -> Packed<'static>
    where
        T: Shown,
    {
        digest_of::<C>(self.0)
    }

    fn label_text(self) -> String
    where
        T: Shown,
    {
        self.0.as_ref().map(text_of).unwrap_or_default()
    }
}
