//! State that collectors and adapters keep in a registry. A collector or adapter that is registered
//! a second time can then find the state from its first registration.

use super::Registry;
use super::contents::{AttachedValue, LOOSE_KEY};
use super::owners::{Item, Owner};
use std::any::{Any, TypeId};
use std::sync::Arc;
use tachometer_model::layout::Labels;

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

/// Returns the value that [`attached_to_root`] has stored, if any.
pub(crate) fn find_in_root<T: Any + Send + Sync>(registry: &Registry) -> Option<Arc<T>> {
    let value = registry.inner.with_tables(|tables| {
        let attached = &tables.scopes.get_mut(&Labels::default())?.attached;
        Some(attached.iter().find(|other| other.key.0 == TypeId::of::<T>())?.value.clone())
    });
    value?.downcast().ok()
}

/// Returns the value of type `T` that is stored under `key` in this scope of the registry. If there
/// is none, stores and returns the result of `make`.
///
/// The registry keeps the value until the last scope that has asked for it is unregistered. To avoid
/// a reference cycle, the value may hold only a [weak reference](Registry::downgrade) to the registry.
/// A caller that registers something only for a new value must use [`shared`] instead.
///
/// `make` runs without a lock. If two threads race, both get the value that was stored first, and
/// the other value is dropped.
pub fn attached<T: Any + Send + Sync>(
    registry: &Registry,
    key: &str,
    make: impl FnOnce() -> T,
) -> Arc<T> {
    shared(registry, key, |_| make()).0
}

/// Like [`attached`], but also gives `make` and the caller a view of `registry` that belongs to the
/// value. The series and collectors of that view stay as long as the value does, whichever scope
/// has registered them.
pub fn shared<T: Any + Send + Sync>(
    registry: &Registry,
    key: &str,
    make: impl FnOnce(&Registry) -> T,
) -> (Arc<T>, Registry) {
    let key = (TypeId::of::<T>(), key.to_owned());
    let (value, view) = find_or_attach(registry, key, Box::new(|view| Arc::new(make(view))));
    (value.downcast().expect("the key includes the type"), view)
}

/// Like [`attached`], for a value that stays while anything has these labels.
pub fn loosely_attached<T: Any + Default + Send + Sync>(registry: &Registry) -> Arc<T> {
    attached(&registry.with_scope(registry.scope.clone()), LOOSE_KEY, T::default)
}

type Value = Arc<dyn Any + Send + Sync>;

/// The part of [`shared`] that is compiled only once.
fn find_or_attach(
    registry: &Registry,
    key: (TypeId, String),
    make: Box<dyn FnOnce(&Registry) -> Value + '_>,
) -> (Value, Registry) {
    let view =
        |owner| Registry { owner: Some(owner), ..registry.with_scope(registry.scope.clone()) };
    let claim = |new: Option<&(Value, Arc<Owner>)>| {
        registry.inner.with_tables(|tables| {
            let contents = registry.contents(&mut tables.scopes);
            let index = match contents.attached.binary_search_by(|other| other.key.cmp(&key)) {
                Ok(index) => index,
                Err(index) => {
                    let (value, owner) = new?.clone();
                    let new = AttachedValue { key: key.clone(), value, item: Item::new(), owner };
                    contents.attached.insert(index, new);
                    index
                }
            };
            let AttachedValue { value, item, owner, .. } = &contents.attached[index];
            contents.owners.claim_item(registry.owner.as_ref(), *item);
            Some((value.clone(), view(owner.clone())))
        })
    };
    claim(None).unwrap_or_else(|| {
        let owner = Owner::of_shared_value(registry.scope.clone());
        claim(Some(&(make(&view(owner.clone())), owner))).expect("it attaches the new value")
    })
}

/// Releases the claim that `holder` has of the value under `key`. Returns the value, unless another
/// owner still uses it.
#[cfg(feature = "derive")]
pub(crate) fn release_attached<T: Any + Send + Sync>(
    registry: &Registry,
    key: &str,
    holder: Option<&super::Holder>,
) -> Option<Arc<T>> {
    let key = (TypeId::of::<T>(), key.to_owned());
    let value = registry.inner.with_tables(|tables| {
        let contents = tables.scopes.get_mut(&registry.scope)?;
        let attached = contents.attached.iter().find(|other| other.key == key)?;
        contents.owners.release(attached.item, holder).then(|| attached.value.clone())
    });
    value?.downcast().ok()
}
