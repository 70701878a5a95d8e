//! Registries, which map the names and labels of series to their slots. A slot is the position of a
//! series in each thread's storage.
//!
//! A registry is only a namespace: all registries of a process share the same storage. Most
//! programs use [`Registry::global`], where `static` handles register on first use. Tests and
//! tenants can create separate registries. [`Registry::scope`] returns a view of a registry that
//! adds constant labels to all of its series.
//!
//! The modules form three layers, and none imports from a later layer:
//!
//! 1. The parts of a registry, such as [`registration`], [`series`], [`dynamic`] and [`contents`].
//! 2. The tables that own those parts, in [`state`].
//! 3. The operations on the tables, such as [`bind`], [`unregister`], [`expiry`] and [`layout`],
//!    and the submodules of [`dynamic`] that change a family.

pub(crate) mod allocation;
pub(crate) mod attached;
mod bind;
pub(crate) mod borrowed_slots;
mod bundles;
pub(crate) mod collectors;
pub(crate) mod combinations;
pub(crate) mod companions;
pub(crate) mod configure;
mod contents;
mod displaced_callbacks;
mod durations;
pub(crate) mod dynamic;
pub(crate) mod early_metrics;
mod edits;
pub(crate) mod expiry;
pub(crate) mod external;
mod family;
mod hook;
pub(crate) mod idle;
mod interner;
mod labels;
mod late_gauges;
pub(crate) mod layout;
mod list;
pub(crate) mod name_precedence;
pub(crate) mod omitted;
mod owners;
pub(crate) mod pruning;
pub(crate) mod registration;
#[cfg(feature = "derive")]
mod registration_check;
mod rejected;
pub(crate) mod remainder;
pub(crate) mod resume;
mod resume_state;
mod scan;
mod scope;
mod series;
mod series_labels;
pub(crate) mod settings;
mod side_table;
pub(crate) mod slowest;
mod sorted_list;
#[cfg(feature = "standalone")]
pub(crate) mod standalone;
pub(crate) mod start_times;
mod state;
mod unregister;
pub(crate) mod values_after_cut;
pub(crate) mod view_context;
mod waiting;
pub(crate) mod watch;
mod widen;

pub use settings::RegistrySettings;

pub use collectors::Collector;
pub(crate) use hook::{Callback, CollectorHook, CollectorOutput, SharedHooks};
pub use labels::checked_labels;
pub(crate) use labels::inherited_labels;
pub(crate) use owners::Holder;
pub(crate) use registration::Registration;
pub use registration::SlotGuard;
pub use rejected::Rejected;
use series::Series;
pub(crate) use state::{RegistryInner, Tables};

use crate::declaration::Bundle;
use crate::time::engine_clock::unix_now;
use crate::{Definition, Error, Kind};
use contents::{ScopeContents, Scopes};
use family::MetricFamily;
use name_precedence::GivesWay;
use once_cell::sync::Lazy;
use owners::Owner;
use scope::Scope;
use std::fmt;
use std::sync::{Arc, Weak};
use tachometer_kernel::locks;
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::labels::Labels;

/// A namespace of metrics, of which an [`Engine`](crate::Engine) takes snapshots.
///
/// Most programs use only [`Registry::global`]: `static` handles register there, and an engine
/// reads it by default. [`Registry::new`] creates a separate registry, for a test or a tenant. Its
/// metrics are exported only by an engine that is [given that
/// registry](crate::EngineBuilder::registry). A registry has at most one running engine, and
/// recording needs none.
///
/// [`Registry::counter`] and the methods like it register a metric with a name and a help text, and
/// return its handle. [`Registry::metric`] can also set a unit, labels and other options.
/// Registering locks and allocates, so keep the handle. Registering the same definition with the
/// same labels again returns the same series, except that a scope
/// cannot give a gauge two callbacks. Giving a name
/// a second definition is an error, unless only the help text differs, in which case the first text
/// is exported. Dropping a handle does not remove
/// its series, unless it is from [`FamilyOf::member`](crate::FamilyOf::member) or its family lets series
/// expire.
///
/// Clones refer to the same registry. So does a [scope](Registry::scope), which adds labels to the
/// series that are registered through it, and can [remove them](Registry::unregister) together.
///
/// ```
/// use tachometer::{Engine, Registry};
/// let registry = Registry::new();
/// let engine = Engine::builder().registry(&registry).start()?;
///
/// registry.counter("starts_total", "Starts.")?.inc();
/// registry.counter("starts_total", "Starts.")?.inc(); // the same series
/// assert!(registry.gauge("starts_total", "Starts.").is_err());
///
/// let mail = registry.scope([("queue", "mail")])?;
/// mail.counter("jobs_total", "Jobs done.")?.add(3);
///
/// let snapshot = engine.refresh();
/// assert_eq!(snapshot.counter("starts_total")?, 2);
/// assert_eq!(snapshot.counter_with("jobs_total", &[("queue", "mail")])?, 3);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone)]
pub struct Registry {
    pub(crate) inner: Arc<RegistryInner>,
    /// The labels that this view adds to every series.
    scope: Labels,
    /// Tells this scope and its clones from others with the same labels.
    owner: Option<Arc<Owner>>,
    /// Whether the metrics of this view [give way](giving_way) to others.
    gives_way: GivesWay,
    carried: Option<Arc<dyn view_context::Carried>>,
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let families = self.inner.with_tables(|tables| tables.families.len());
        f.debug_struct("Registry").field("families", &families).field("scope", &self.scope).finish()
    }
}

/// A reference that does not keep a registry alive. Use it in values that the registry owns, such
/// as the callbacks of [`Registry::before_snapshots`].
#[derive(Clone)]
pub struct WeakRegistry {
    inner: Weak<RegistryInner>,
    scope: Labels,
    owner: Option<Weak<Owner>>,
}

impl WeakRegistry {
    /// Returns the registry, or `None` if it has been dropped.
    pub fn upgrade(&self) -> Option<Registry> {
        Some(Registry {
            inner: self.inner.upgrade()?,
            scope: self.scope.clone(),
            owner: self.owner.as_ref().and_then(Weak::upgrade),
            gives_way: GivesWay::Never,
            carried: None,
        })
    }
}

crate::debug! { WeakRegistry { scope } }

static GLOBAL: Lazy<Registry> = Lazy::new(Registry::new);

impl Default for Registry {
    fn default() -> Self {
        Registry::new()
    }
}

impl Registry {
    /// Creates an empty registry.
    pub fn new() -> Self {
        // Without an engine, nothing else would free the storage of the registries that were dropped.
        locks::reclaim_if_due();
        Registry {
            inner: Arc::new(RegistryInner::default()),
            scope: Labels::default(),
            owner: None,
            gives_way: GivesWay::Never,
            carried: None,
        }
    }

    /// Returns the registry in which `static` handles register on first use.
    pub fn global() -> &'static Registry {
        Lazy::get(&GLOBAL).unwrap_or_else(|| {
            // Neither a forked child nor a global allocator that records metrics may find the
            // registry unfinished.
            let _busy = Busy::enter();
            Lazy::force(&GLOBAL)
        })
    }

    /// Returns a view of the registry whose series get the labels of `self` and `labels`.
    /// Calling [`Registry::unregister`] on the returned view removes its series.
    ///
    /// # Errors
    /// Returns an error if a label name is invalid, reserved (such as `le`) or used twice, a value
    /// is too long, or there are too many labels.
    pub fn scope<K: AsRef<str>, V: AsRef<str>>(
        &self,
        labels: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Registry, Error> {
        let mut all = self.scope.to_vec();
        all.extend(labels.into_iter().map(|(k, v)| (k.as_ref().to_owned(), v.as_ref().to_owned())));
        // Apply the rules for histograms, which reject the label `le`, because histograms may be
        // registered in the scope.
        let scope = checked_labels(all, Kind::Histogram)?;
        let owner = if scope.len() == self.scope.len() {
            self.owner.clone()
        } else {
            Some(Owner::new(scope.clone(), self.owner.clone()))
        };
        Ok(Registry { owner, ..self.with_scope(scope) })
    }

    fn with_scope(&self, scope: Labels) -> Registry {
        let (inner, gives_way) = (self.inner.clone(), self.gives_way);
        Registry { inner, scope, owner: None, gives_way, carried: None }
    }

    /// Returns the owner of the handles that are registered through this view.
    pub(crate) fn holder(&self) -> Option<Arc<Holder>> {
        self.owner.as_ref().map(|owner| owner.holder().clone())
    }

    /// Like [`Registry::holder`], unless the view was made only to name its labels.
    fn holder_if_used(&self) -> Option<&Holder> {
        self.owner.as_ref().filter(|owner| owner.has_registered()).map(|owner| &**owner.holder())
    }

    /// Returns a reference to this view that does not keep the registry alive.
    pub fn downgrade(&self) -> WeakRegistry {
        let owner = self.owner.as_ref().map(Arc::downgrade);
        WeakRegistry { inner: Arc::downgrade(&self.inner), scope: self.scope.clone(), owner }
    }

    /// Returns the labels that this view adds to every series.
    pub fn constant_labels(&self) -> &[(String, String)] {
        &self.scope
    }

    /// Returns the declarations of the registered bundles, in registration order. Each appears once
    /// per prefix, regardless of how many scopes use it. If different bundles have the same prefix
    /// and title, the later ones get a number, as in `Metrics 2`.
    ///
    /// The structs of `global!` that are not used yet come last, and have no alerts. A bundle
    /// whose metrics were all unregistered stays listed, unless there are more than 64 prefixes.
    pub fn bundles(&self) -> Vec<Arc<Bundle>> {
        self.inner.with_tables(|tables| {
            let mut bundles = tables.bundles.to_vec();
            for unused in &tables.unused_bundles {
                if !bundles.iter().any(|listed| listed.supersedes(unused)) {
                    bundles.push(Bundle::numbered_among(unused.clone(), &bundles));
                }
            }
            bundles
        })
    }

    /// Returns the entry of `scopes` that lists what was registered through this view's scope.
    /// Creates the entry if necessary.
    fn contents<'a>(&self, scopes: &'a mut Scopes) -> &'a mut ScopeContents {
        scopes.get_or_insert(&self.scope, || self.new_scope())
    }

    fn new_scope(&self) -> Arc<Scope> {
        Scope::new(Arc::<RegistryInner>::downgrade(&self.inner), self.scope.clone())
    }

    /// Returns the `static` handles that could not be registered, with their errors. Their updates
    /// are exported as `tachometer_rejected_records_total`, and a snapshot has them in
    /// [`rejected_records`](crate::Snapshot::rejected_records).
    pub fn rejected(&self) -> Vec<Rejected> {
        self.inner.with_tables(|tables| tables.rejected.clone())
    }
}

/// Returns `registry` with a new owner, for the handles of one bundle or probe. Unregistering them
/// leaves the series that another owner has too.
pub fn with_new_owner(registry: &Registry) -> Registry {
    let owner = Owner::new(registry.scope.clone(), registry.owner.clone());
    Registry { owner: Some(owner), ..registry.clone() }
}

/// Returns a view of `registry` without the scope labels whose names also occur in `labels`.
/// Register a series in that view to let its `labels` override the labels of the scope.
pub fn scope_without_overridden(registry: &Registry, labels: &[(String, String)]) -> Registry {
    let inherited: Vec<_> = inherited_labels(&registry.scope, labels).cloned().collect();
    if inherited.len() == registry.scope.len() {
        return registry.clone();
    }
    registry.with_scope(inherited.into())
}

/// Returns `true` if `registry` has a metric of this name, even if that is a family without series.
/// The zeros of an unused global struct do not count.
pub fn is_registered(registry: &Registry, name: &str) -> bool {
    registry.inner.with_tables(|tables| {
        tables.families.get(name).is_some_and(|family| !tables.is_placeholder(family))
    })
}

/// Returns the time since `registry` was created. This is an upper bound on the age of the series
/// that are recorded in it.
pub fn registry_age(registry: &Registry) -> std::time::Duration {
    registry.inner.created.0.elapsed()
}

/// Returns a random number that distinguishes this registry from those of other processes and other
/// runs.
pub fn registry_id(registry: &Registry) -> u64 {
    use std::hash::{BuildHasher as _, RandomState};
    let _setup = locks::setup();
    *registry.inner.lock().random_id.get_or_insert_with(|| {
        // WebAssembly has no process IDs.
        let process = if cfg!(target_family = "wasm") { 0 } else { std::process::id() };
        RandomState::new().hash_one((process, unix_now()))
    })
}

/// Adds `bundle` to [`Registry::bundles`], unless it is already listed or is one of tachometer's
/// self-monitoring bundles. In any case, exports then combine its gauges as it declares.
pub fn declare_bundle(registry: &Registry, bundle: &Bundle) {
    declare(registry, bundle, None);
}

fn declare(registry: &Registry, bundle: &Bundle, source: Option<usize>) {
    for (name, how) in combinations::combinations_of(bundle) {
        combinations::declare_combination(registry, &name, how);
    }
    registry.inner.with_tables(|tables| {
        tables.bundles.add(bundle, source);
        tables.bundles.prune_if_due(|name| tables.families.contains_key(name));
    });
}

/// Lists `bundle`, which has no alerts, in [`Registry::bundles`] until it is declared in full.
///
/// Returns `false` if its struct has already been registered with alerts, which its series at zero
/// could fire.
#[cfg(feature = "derive")]
pub(crate) fn declare_unused(registry: &Registry, bundle: Bundle) -> bool {
    let bundle = Arc::new(bundle);
    registry.inner.with_tables(|tables| {
        if !tables.unused_bundles.contains(&bundle) {
            tables.unused_bundles.push(bundle.clone());
        }
        let listed = tables.bundles.with_prefix(bundle.prefix());
        let mut registered = listed.iter().filter(|other| other.supersedes(&bundle));
        registered.all(|other| other.alerts().next().is_none())
    })
}

/// Like [`declare_bundle`], for a bundle whose metrics have just been registered. It builds the
/// declaration only once for each `source` and `prefix`, and may forget it when the metrics have gone.
///
/// `source` is the address of the function or constant that the declaration is built from. The
/// compiler may give that several addresses, which only builds the declaration again.
pub(crate) fn declare_once(
    registry: &Registry,
    (source, prefix): (usize, &str),
    declaration: impl FnOnce() -> Bundle,
) {
    if !registry.inner.with_tables(|tables| tables.bundles.has_source(source, prefix)) {
        declare(registry, &declaration(), Some(source));
    }
}

/// Returns the names of all registered metrics and the names that their samples use, such as
/// `size_bucket`. This includes families that have no series yet.
#[inline]
pub fn registered_names(registry: &Registry) -> Vec<String> {
    // Lock the registry separately for each family, so that registrations do not wait for long.
    let definition_after = |last: Option<&Arc<Definition>>| {
        let _setup = locks::setup();
        let tables = registry.inner.lock();
        let mut rest = scan::entries_after(&tables.families, last.map(|last| last.name.as_str()));
        rest.next().map(|(_, family)| family.definition.clone())
    };
    let first = definition_after(None);
    let metrics = Vec::from_iter(std::iter::successors(first, |last| definition_after(Some(last))));
    let names = metrics.iter().map(|definition| definition.name.clone());
    names.chain(metrics.iter().flat_map(|definition| definition.sample_names())).collect()
}
