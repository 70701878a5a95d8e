//! State that collectors and adapters keep in a registry. A collector or adapter that is registered
//! a second time can then find the state from its first registration.

use super::Registry;
use super::contents::{AttachedValues, LOOSE_KEY};
use std::any::{Any, TypeId};
use std::sync::Arc;

impl Registry {
    /// Returns a view of the same registry without this view's labels.
    pub(crate) fn without_scope(&self) -> Registry {
        self.with_scope(Default::default())
    }
}

/// Returns the one value of type `T` that all scopes of `registry` share. See [`attached`].
pub fn attached_to_root<T: Any + Default + Send + Sync>(registry: &Registry) -> Arc<T> {
    attached(&registry.without_scope(), "", T::default)
}

/// Returns the value of type `T` that is stored under `key` in this scope of the registry. If there
/// is none, stores and returns the result of `make`.
///
/// The registry owns the value until everything in the scope is unregistered. To avoid a reference
/// cycle, the value may hold only a [weak reference](Registry::downgrade) to the registry.
///
/// The caller may skip what its first registration did. So while this scope lives, unregistering
/// another scope with the same labels removes nothing that has exactly these labels.
///
/// `make` runs without a lock. If two threads race, both get the value that was stored first, and
/// the other value is dropped.
pub fn attached<T: Any + Send + Sync>(
    registry: &Registry,
    key: &str,
    make: impl FnOnce() -> T,
) -> Arc<T> {
    let key = (TypeId::of::<T>(), key.to_owned());
    let value = find_or_attach(registry, key, Box::new(|| Arc::new(make())));
    value.downcast().expect("the key includes the type")
}

/// Like [`attached`], for a caller that registers all of its series and collectors each time. It
/// keeps nothing from being unregistered, and the value stays while anything has these labels.
pub fn loosely_attached<T: Any + Default + Send + Sync>(registry: &Registry) -> Arc<T> {
    attached(&registry.with_scope(registry.scope.clone()), LOOSE_KEY, T::default)
}

type Value = Arc<dyn Any + Send + Sync>;

/// The part of [`attached`] that is compiled only once.
fn find_or_attach(
    registry: &Registry,
    key: (TypeId, String),
    make: Box<dyn FnOnce() -> Value + '_>,
) -> Value {
    let search =
        |attached: &AttachedValues| attached.binary_search_by(|(existing, _)| existing.cmp(&key));
    let existing = registry.inner.with_tables(|tables| {
        let contents = registry.contents(&mut tables.scopes);
        contents.owners.claim_attached(registry.owner.as_ref());
        let attached = &contents.attached;
        search(attached).ok().map(|index| attached[index].1.clone())
    });
    existing.unwrap_or_else(|| {
        let new_value = make();
        registry.inner.with_tables(|tables| {
            let attached = &mut registry.contents(&mut tables.scopes).attached;
            let index = search(attached).unwrap_or_else(|index| {
                attached.insert(index, (key.clone(), new_value.clone()));
                index
            });
            attached[index].1.clone()
        })
    })
}

/// Returns the value that [`attached`] has stored under `key`, if any.
#[cfg(feature = "derive")]
pub(crate) fn find_attached<T: Any + Send + Sync>(
    registry: &Registry,
    key: &str,
) -> Option<Arc<T>> {
    let key = (TypeId::of::<T>(), key.to_owned());
    let value = registry.inner.with_tables(|tables| {
        let attached = &registry.contents(&mut tables.scopes).attached;
        attached.iter().find(|(other, _)| *other == key).map(|(_, value)| value.clone())
    });
    value?.downcast().ok()
}
