//! A value that a view of a registry carries to the adapter that is registered in it.

use super::Registry;
use std::any::Any;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

/// What a view carries. Its clones do so too, but not the scopes that are made from it.
pub trait Carried: Any + Send + Sync + RefUnwindSafe {
    /// Called by [`Registry::unregister`] on that view, before its series end. Returns `true` if a
    /// replacement has taken over what the view had added to the adapter. The series that the adapter
    /// has with the view's labels then stay.
    fn unregister(&self) -> bool;
}

/// Returns `registry` as a view that carries `value`.
pub fn carrying(registry: Registry, value: impl Carried) -> Registry {
    Registry { carried: Some(Arc::new(value)), ..registry }
}

/// Returns the `T` that `registry` carries, if any.
pub fn carried<T: Carried>(registry: &Registry) -> Option<&T> {
    let value: &dyn Any = registry.carried.as_deref()?;
    value.downcast_ref()
}
