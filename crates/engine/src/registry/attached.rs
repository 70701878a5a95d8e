//! State that collectors and adapters keep in a registry, so that registering one again finds what it registered before.

use super::Registry;
use super::layout::Labels;
use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_kernel::locks;

/// Attached values by type, scope and key.
pub(super) type Attached = HashMap<(TypeId, Labels, String), Arc<dyn Any + Send + Sync>>;

impl Registry {
    /// Returns the value of type `T` that this scope of the registry has under `key`, and attaches `make()` if there is none.
    ///
    /// The value lives as long as the registry, so it must hold the registry [weakly](Registry::downgrade) or not at all. `make` runs
    /// without a lock; if two threads race, both get the same value and the other is dropped.
    #[doc(hidden)]
    pub fn attached<T: Any + Send + Sync>(&self, key: &str, make: impl FnOnce() -> T) -> Arc<T> {
        let key = (TypeId::of::<T>(), self.scope.clone(), key.to_owned());
        let known = {
            let _setup = locks::setup();
            self.inner.lock().attached.get(&key).cloned()
        };
        let value = known.unwrap_or_else(|| {
            let made = Arc::new(make());
            let _setup = locks::setup();
            self.inner.lock().attached.entry(key).or_insert_with(|| made.clone()).clone()
        });
        value.downcast().expect("the key includes the type")
    }
}
