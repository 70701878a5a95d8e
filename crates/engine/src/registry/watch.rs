//! Tells an adapter that a series was unregistered, so that its updates need not ask.

use super::registration::Flag;
use super::{Registration, SlotGuard, Tables};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Weak};

type Callback = dyn Fn() + Send + Sync;

/// The result of [`SlotGuard::on_unregister`]. Dropping it and its clones cancels the call, unless
/// the series has already ended.
#[derive(Clone)]
pub struct Watch(Arc<Callback>);

crate::debug! { Watch {} }

// The owner of a watch cannot call it.
impl UnwindSafe for Watch {}
impl RefUnwindSafe for Watch {}

/// The watches of one registration.
pub(super) type Watches = Vec<Weak<Callback>>;

impl SlotGuard {
    /// Has `call` run when the series is unregistered. Returns `None` if that has already happened.
    ///
    /// The call that unregisters the series runs the callbacks before it returns, oldest first. It
    /// then holds no lock of the registry, and still keeps the slot from being reused.
    #[inline]
    pub fn on_unregister(&self, call: impl Fn() + Send + Sync + 'static) -> Option<Watch> {
        let watch = Watch(Arc::new(call));
        self.add_watch(&watch).then_some(watch)
    }

    #[inline]
    fn add_watch(&self, watch: &Watch) -> bool {
        let Some(registry) = self.registry() else { return true };
        let (registration, _) = self.series();
        registry.with_tables(|tables| {
            if registration.has(Flag::Ended) {
                return false;
            }
            let mut watches = tables.watches.remove(registration).unwrap_or_default();
            if watches.len() == watches.capacity() {
                // Leave as much room as is in use, so that pruning takes constant time on average.
                watches.retain(|watch| watch.strong_count() > 0);
                watches.reserve_exact(watches.len().max(2));
            }
            watches.push(Arc::downgrade(&watch.0));
            tables.watches.insert(registration, watches);
            true
        })
    }
}

/// The watches of series that have just ended.
#[derive(Debug, Default)]
pub(super) struct DueWatches(Vec<(Arc<Registration>, Watches)>);

impl DueWatches {
    pub(super) fn add(&mut self, tables: &mut Tables, registration: &Arc<Registration>) {
        if let Some(watches) = tables.watches.remove(registration) {
            self.0.push((registration.clone(), watches));
        }
    }

    /// Forgets the callbacks. The registrations are dropped later, outside the registry's locks.
    pub(super) fn cancel(&mut self) {
        self.0.iter_mut().for_each(|(_, watches)| watches.clear());
    }

    /// Runs the callbacks. The caller must have released the registry's locks.
    pub(super) fn call(&self) {
        for (_, watches) in &self.0 {
            for watch in watches {
                if let Some(call) = watch.upgrade() {
                    call();
                }
            }
        }
    }
}
