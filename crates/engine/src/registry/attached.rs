//! State that collectors and adapters keep in a registry, so that registering one of them again
//! finds the state from its first registration.

use super::Registry;
use std::any::{Any, TypeId};
use std::sync::Arc;
use tachometer_kernel::locks;

impl Registry {
    /// Returns a view of the same registry without this view's labels.
    pub(crate) fn without_scope(&self) -> Registry {
        Registry { inner: self.inner.clone(), scope: Default::default() }
    }
}

/// Returns the value of type `T` that is stored under `key` in this scope of the registry. If there
/// is none, stores and returns the result of `make`.
///
/// The value lives until everything in the scope is unregistered, so it must hold the registry
/// [weakly](Registry::downgrade) or not at all. `make` runs without a lock; if two threads race,
/// both get the same value and the losing thread's value is dropped.
pub fn attached<T: Any + Send + Sync>(
    registry: &Registry,
    key: &str,
    make: impl FnOnce() -> T,
) -> Arc<T> {
    let key = (TypeId::of::<T>(), key.to_owned());
    let find_or_insert = |new_value: Option<&Arc<T>>| {
        let _setup = locks::setup();
        let mut tables = registry.inner.lock();
        let attached = &mut registry.contents(&mut tables.scopes).attached;
        let position = attached.binary_search_by(|(existing, _)| existing.cmp(&key));
        if let Err(index) = position {
            attached.insert(index, (key.clone(), new_value?.clone()));
        }
        Some(attached[position.unwrap_or_else(|index| index)].1.clone())
    };
    let value = find_or_insert(None).or_else(|| find_or_insert(Some(&Arc::new(make()))));
    let value = value.expect("attached above");
    value.downcast().expect("the key includes the type")
}
