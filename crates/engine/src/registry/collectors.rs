//! Collectors: functions of the application that are called before each snapshot.

use super::hook::{Callback, CollectorHook, CollectorOutput, SharedHooks, StartCallback};
use super::owners::Item;
use super::{Registry, RegistryInner};
use std::any::Any;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use tachometer_kernel::locks;

/// A callback that was registered with [`Registry::collect`] or [`Registry::add_collector`].
/// Dropping this value leaves the callback registered.
#[derive(Clone, Debug)]
pub struct Collector {
    registry: Weak<RegistryInner>,
    id: u64,
}

impl Collector {
    /// Removes the callback and drops it. A snapshot that has already begun may still call it.
    ///
    /// The series that a callback of [`Registry::collect`] wrote end. Those that a callback records
    /// in through handles stay registered.
    pub fn unregister(&self) {
        if let Some(registry) = self.registry.upgrade() {
            registry.remove_collector(self.id);
        }
    }
}

impl Registry {
    /// Registers `collect` to be called before each snapshot, until this scope is unregistered. It
    /// runs on the same thread as gauge callbacks. Use it when a single read, such as of a file in
    /// `/proc` or of a library's statistics, gives the values of many series. The callback records
    /// those values through handles. The snapshot includes the callback's updates, and any series
    /// that the callback registers.
    ///
    /// A snapshot waits for the callback, up to
    /// [`CALLBACK_TIMEOUT`](crate::limits::CALLBACK_TIMEOUT), so the callback should take only
    /// microseconds. A panic is caught and counted in `tachometer_callback_panics_total`. The
    /// callback must not request a snapshot. If it registers series, it should hold a [weak
    /// reference](Registry::downgrade) to the registry, because a strong reference forms a cycle
    /// that is never freed. Holding handles is harmless.
    ///
    /// If the series come and go, use [`Registry::collect`] instead. A callback that clears a family
    /// starts its counters again in every snapshot.
    ///
    /// To remove a single callback later, register it with [`Registry::add_collector`].
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Engine, ManualClock, Registry};
    /// let registry = Registry::new();
    /// let (used, free) = (registry.gauge("used", "Used.")?, registry.gauge("free", "Free.")?);
    /// registry.before_snapshots(move || {
    ///     let (now_used, now_free) = (3.0, 5.0); // one reading
    ///     used.set(now_used);
    ///     free.set(now_free);
    /// });
    /// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
    /// assert_eq!(engine.refresh().gauge("free")?, 5.0);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn before_snapshots(&self, collect: impl Fn() + Send + Sync + 'static) {
        self.add_collector(collect);
    }

    /// Like [`Registry::before_snapshots`], but returns a handle with which the callback can be
    /// unregistered.
    pub fn add_collector(&self, collect: impl Fn() + Send + Sync + 'static) -> Collector {
        self.add_hook(Arc::new(collect), None, None)
    }

    /// Registers `call` as a collector. `name` identifies it in logs, and the collector is removed
    /// once `owner` has been dropped.
    pub(super) fn add_hook(
        &self,
        call: Arc<dyn Fn() + Send + Sync>,
        name: Option<Arc<str>>,
        owner: Option<Weak<dyn Any + Send + Sync>>,
    ) -> Collector {
        self.add_hook_with_output(call, name, owner, None)
    }

    /// Like [`Registry::add_hook`], for a collector that may publish series of its own.
    pub(crate) fn add_hook_with_output(
        &self,
        call: Arc<dyn Fn() + Send + Sync>,
        name: Option<Arc<str>>,
        owner: Option<Weak<dyn Any + Send + Sync>>,
        output: Option<Arc<dyn CollectorOutput>>,
    ) -> Collector {
        let _setup = locks::setup();
        let mut tables = self.inner.lock();
        let (callback, scope) = (Callback::Collector(name, call), self.scope.clone());
        let id = tables.collectors.push(|id| CollectorHook { id, callback, owner, output, scope });
        let (contents, item) = (self.contents(&mut tables.scopes), Item::new());
        contents.collectors.insert(id, item);
        contents.owners.claim_item(self.owner.as_ref(), item);
        self.inner.had_collectors.store(true, Ordering::Relaxed);
        Collector { registry: Arc::downgrade(&self.inner), id }
    }
}

/// Like [`Registry::add_collector`], but calls `collect` only for as long as `owner` exists.
///
/// The registry does not keep `owner` alive, so `owner` may hold the registry.
pub fn add_weak_collector<T>(registry: &Registry, owner: &Arc<T>, collect: fn(&T)) -> Collector
where
    T: Send + Sync + 'static,
{
    let weak = Arc::downgrade(owner);
    let owner: Weak<dyn Any + Send + Sync> = weak.clone();
    let call = Arc::new(move || {
        if let Some(owner) = weak.upgrade() {
            collect(&owner);
        }
    });
    registry.add_hook(call, None, Some(owner))
}

/// Like [`Registry::add_collector`], but logs and health reports identify the callback as `name` if
/// it blocks.
pub fn add_named_collector(
    registry: &Registry,
    name: &str,
    collect: impl Fn() + Send + Sync + 'static,
) -> Collector {
    registry.add_hook(Arc::new(collect), Some(name.into()), None)
}

/// Calls `start` now if `registry` has an engine in this process, and otherwise when one starts,
/// before its first snapshot.
pub fn when_running(registry: &Registry, start: impl FnOnce() + Send + 'static) {
    let setup = locks::setup();
    let mut tables = registry.inner.lock();
    if !tables.has_engine() {
        return tables.start_callbacks.push(StartCallback(Box::new(start)));
    }
    drop((tables, setup));
    start();
}

/// Keeps `value` until the engine of `registry` stops. Drops it at once if `registry` has no engine
/// in this process.
pub fn keep_while_running(registry: &Registry, value: Arc<dyn Any + Send + Sync>) {
    registry.inner.with_tables(|tables| {
        if tables.has_engine() {
            tables.kept_while_running.push(value.clone());
        }
    });
}

impl RegistryInner {
    /// Runs the callbacks that [`when_running`] has deferred. Called when an engine starts on the
    /// registry.
    pub(crate) fn run_start_callbacks(&self) {
        let callbacks = self.with_tables(|tables| std::mem::take(&mut tables.start_callbacks));
        for StartCallback(start) in callbacks {
            start();
        }
    }

    /// Returns the collectors to call before a snapshot, and removes those whose owner has been
    /// dropped.
    pub(crate) fn collectors(&self) -> SharedHooks {
        if !self.had_collectors.load(Ordering::Relaxed) {
            return SharedHooks::default();
        }
        let hooks = self.lock().collectors.share();
        let is_orphan = |hook: &&CollectorHook| {
            hook.owner.as_ref().is_some_and(|owner| owner.strong_count() == 0)
        };
        // Calling an orphan one last time does nothing.
        for hook in hooks.iter().filter(is_orphan) {
            self.remove_collector(hook.id);
        }
        hooks
    }

    fn remove_collector(&self, id: u64) {
        self.unregister_with(|tables, removed| {
            let Some(hook) = tables.collectors.remove(id) else { return };
            removed.scopes.extend(tables.scopes.remove_from(&hook.scope, |contents| {
                if let Some(item) = contents.collectors.remove(&id) {
                    contents.owners.end(item, None);
                }
            }));
            removed.hooks.push(hook);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::add_weak_collector;
    use crate::{Engine, Gauge, ManualClock, Registry};
    use std::sync::Arc;
    use std::time::Duration;

    #[test]
    fn snapshot_hooks_are_removed_with_their_owner() {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let calls = registry.gauge("calls", "Calls.").unwrap();
        // The owner holds the registry, as it must if it registers series.
        let owner = Arc::new((registry.clone(), calls));
        add_weak_collector(&registry, &owner, |(_, calls): &(Registry, Gauge)| calls.add(1.0));
        registry.before_snapshots(|| ());
        // Each snapshot calls the collector once.
        assert_eq!([1.0, 2.0], [(); 2].map(|()| engine.refresh().gauge("calls").unwrap()));
        assert_eq!(registry.inner.collectors().iter().count(), 2);
        drop(owner);
        engine.refresh();
        assert_eq!(registry.inner.collectors().iter().count(), 1);
    }
}
