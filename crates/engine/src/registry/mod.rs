//! Registries: which series exist, under which names and labels, and in which slots they count.
//!
//! A registry is a namespace. All registries of a process share its shards, slots and cuts; tests and tenants get one of
//! their own, and a program that does not care uses [`Registry::global`], where `static` handles register on first use.
//! [`Registry::scope`] gives a view whose series all carry further constant labels.

mod attached;
mod bind;
pub(crate) mod bounds;
mod collectors;
pub(crate) mod definition;
pub(crate) mod durations;
mod end;
#[doc(hidden)]
pub mod expiry;
mod held;
mod interner;
#[doc(hidden)]
pub mod layout;
pub(crate) mod members;
#[doc(hidden)]
pub mod outside;
mod scan;
mod scope;
pub(crate) mod scraped;
pub(crate) mod settings;
mod state;

pub use definition::{Buckets, Definition, Kind, Precision, Unit};
pub use settings::RegistrySettings;

pub use bind::checked_labels;
pub(crate) use bind::class_of;
pub use collectors::Collector;
pub(crate) use collectors::Hook;
pub use held::HeldSlot;
pub(crate) use held::Life;
pub(crate) use state::{Family, Inner, Series, Tables};

use crate::declare::Bundle;
use crate::error::Error;
use layout::Labels;
use once_cell::sync::Lazy;
use std::fmt;
use std::sync::{Arc, Weak};
use tachometer_kernel::locks;
use tachometer_kernel::sync::held::Busy;

/// What refused handles recorded, as a counter on every page.
#[doc(hidden)]
pub const REJECTED_RECORDS: &str = "tachometer_rejected_records_total";

/// A namespace of metrics. Clones refer to the same registry.
#[derive(Clone)]
pub struct Registry {
    pub(crate) inner: Arc<Inner>,
    scope: Labels,
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // As for a change: `fork` knows this lock, not the registry's own.
        let families = {
            let _setup = locks::setup();
            self.inner.lock().families.len()
        };
        f.debug_struct("Registry").field("families", &families).field("scope", &self.scope).finish()
    }
}

/// A reference that does not keep a registry alive. Use it in values that the registry owns, such
/// as the callbacks of [`Registry::before_snapshots`].
#[derive(Clone)]
pub struct WeakRegistry {
    inner: Weak<Inner>,
    scope: Labels,
}

impl WeakRegistry {
    /// Returns the registry, or `None` if it has been dropped.
    pub fn upgrade(&self) -> Option<Registry> {
        Some(Registry { inner: self.inner.upgrade()?, scope: self.scope.clone() })
    }
}

crate::debug! { WeakRegistry { scope } }

/// A `static` handle that could not be registered.
#[derive(Clone, Debug)]
pub struct Rejected {
    /// The name of the metric.
    pub name: String,
    /// Why it was refused.
    pub error: Error,
    pub(crate) bound: HeldSlot,
    pub(crate) kind: Kind,
}

static GLOBAL: Lazy<Registry> = Lazy::new(|| {
    // This allocates. A global allocator that records must not register its handles here meanwhile.
    let _busy = Busy::begin();
    Registry::new()
});

impl Default for Registry {
    fn default() -> Self {
        Registry::new()
    }
}

impl Registry {
    /// Creates an empty registry.
    pub fn new() -> Self {
        Registry { inner: Arc::new(Inner::default()), scope: Labels::default() }
    }

    /// Returns the registry in which `static` handles register on first use.
    pub fn global() -> &'static Registry {
        &GLOBAL
    }

    /// Returns a view of this registry that adds `labels` to its series, after the labels of this
    /// view. [`Registry::unregister`] removes all series of the view.
    ///
    /// # Errors
    /// Returns an error if a label name is invalid or used twice, a value is too long, or there are
    /// too many labels.
    pub fn scope<K: AsRef<str>, V: AsRef<str>>(
        &self,
        labels: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Registry, Error> {
        let mut all = self.scope.to_vec();
        all.extend(labels.into_iter().map(|(k, v)| (k.as_ref().to_owned(), v.as_ref().to_owned())));
        // A scope may hold histograms too, so `le` is refused already here.
        Ok(Registry { inner: self.inner.clone(), scope: checked_labels(all, Kind::Histogram)? })
    }

    /// Returns a reference to this view that does not keep the registry alive.
    pub fn downgrade(&self) -> WeakRegistry {
        WeakRegistry { inner: Arc::downgrade(&self.inner), scope: self.scope.clone() }
    }

    /// Returns the labels that this view adds to every series.
    pub fn constant_labels(&self) -> &[(String, String)] {
        &self.scope
    }

    /// Returns the declarations of the registered bundles, in registration order. Each appears once
    /// per prefix, regardless of how many scopes use it.
    pub fn bundles(&self) -> Vec<Arc<Bundle>> {
        let _setup = locks::setup();
        self.inner.lock().bundles.clone()
    }

    /// The time since the registry was created. None of its own series has counted for longer.
    #[doc(hidden)]
    pub fn age(&self) -> std::time::Duration {
        self.inner.created.0.elapsed()
    }

    /// A number that no other registry of any process has, but by chance.
    #[doc(hidden)]
    pub fn run(&self) -> u64 {
        use std::hash::{BuildHasher as _, RandomState};
        let _setup = locks::setup();
        *self.inner.lock().run.get_or_insert_with(|| {
            RandomState::new().hash_one((std::process::id(), crate::inside::unix_now()))
        })
    }

    /// Returns `true` if the bundle `name` was [declared](Registry::declare) under `prefix`.
    pub(crate) fn has_bundle(&self, name: &str, prefix: &str) -> bool {
        let _setup = locks::setup();
        self.inner.lock().has_bundle(name, prefix)
    }

    /// Notes that a bundle was registered under its prefix. Those of the engine itself are not among [`Registry::bundles`]:
    /// these are what the program declares.
    #[doc(hidden)]
    pub fn declare(&self, bundle: &Bundle) {
        if bundle.prefix().starts_with("tachometer_")
            || self.has_bundle(bundle.name(), bundle.prefix())
        {
            return;
        }
        let bundle = Arc::new(bundle.clone());
        let _setup = locks::setup();
        let mut state = self.inner.lock();
        if !state.has_bundle(bundle.name(), bundle.prefix()) {
            state.bundles.push(bundle);
        }
    }

    /// The names of all registered metrics, with those of the parts of histograms; also of families that have no series yet.
    #[doc(hidden)]
    pub fn names(&self) -> Vec<String> {
        let next = |last: Option<&Arc<Definition>>| {
            let _setup = locks::setup();
            let state = self.inner.lock();
            let mut rest = scan::after(&state.families, last.map(|last| last.name.as_str()));
            rest.next().map(|(_, family)| family.definition.clone())
        };
        let all: Vec<_> = std::iter::successors(next(None), |last| next(Some(last))).collect();
        let names = all.iter().map(|definition| definition.name.clone());
        names.chain(all.iter().flat_map(|definition| definition.claims())).collect()
    }

    /// Returns the `static` handles that could not be registered, with their errors. Their updates
    /// are counted in `tachometer_rejected_records_total`.
    pub fn rejected(&self) -> Vec<Rejected> {
        // As for a change: `fork` knows this lock, not the registry's own.
        let _setup = locks::setup();
        self.inner.lock().rejected.clone()
    }
}
