//! Plain Rust types for the fields of messages.
//!
//! Without the feature `protobuf`, all of these types are used. With it, the `runtime` module
//! replaces some of them with types from the `protobuf` crate.

#![allow(dead_code, unused_imports, reason = "each version of `protobuf` replaces some of these")]

use super::MetricType;
use std::ops::Deref;

pub(crate) use std::vec::Vec as List;

/// The type that the getter of a [`Child`] returns a reference to.
pub(crate) type ChildView<T> = T;
/// A placeholder for the `protobuf` crate's per-message data, such as unknown fields.
pub(crate) type SpecialFields = ();
/// The type of the field `MetricFamily::type_`.
pub(crate) type TypeField = MetricType;

pub(crate) fn metric_type(field: TypeField) -> MetricType {
    field
}

/// A message that has a shared empty instance.
pub trait Empty: Default + 'static {
    /// Returns the shared empty instance.
    fn empty() -> &'static Self;
}

/// An optional message, which dereferences to an empty message while it is unset.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Child<T>(pub Option<Box<T>>);

impl<T: Empty> Deref for Child<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or_else(|| T::empty())
    }
}
