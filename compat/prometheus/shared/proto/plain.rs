//! The field types of messages where the `protobuf` crate does not provide them.

#![allow(dead_code, unused_imports, reason = "each version of `protobuf` replaces some of these")]

use super::MetricType;
use std::ops::Deref;

pub(crate) use std::vec::Vec as List;

/// The type that the getter of a [`Child`] returns a reference to.
pub(crate) type ChildView<T> = T;
pub(crate) type SpecialFields = ();
pub(crate) type TypeField = MetricType;

pub(crate) fn metric_type(field: TypeField) -> MetricType {
    field
}

/// A message that has a shared empty instance.
pub trait Empty: Default + 'static {
    /// Returns the shared empty instance.
    fn empty() -> &'static Self;
}

/// An optional message, which reads as an empty one while it is missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Child<T>(pub Option<Box<T>>);

impl<T: Empty> Deref for Child<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::empty())
    }
}
