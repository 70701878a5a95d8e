//! Stands in for the consensus crate's module of this name, and can break what that provides.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering::{self, Relaxed};
pub use tachometer_kernel::probe::{self, Published};
pub use tachometer_kernel::sync::barrier::light_in_any_mode as light_barrier;

#[derive(Clone, Copy, PartialEq)]
pub enum Mutation {
    /// Each read-modify-write is a load and a store.
    Split,
    /// Each read-modify-write is relaxed.
    Unordered,
}

thread_local! {
    pub static MUTATION: Cell<Option<Mutation>> = const { Cell::new(None) };
}

#[derive(Debug, Default)]
pub struct AtomicU64(loom::sync::atomic::AtomicU64);

impl AtomicU64 {
    pub fn new(value: u64) -> Self {
        Self(value.into())
    }

    pub fn load(&self, order: Ordering) -> u64 {
        self.0.load(order)
    }

    pub fn store(&self, value: u64, order: Ordering) {
        self.0.store(value, order);
    }

    pub fn fetch_update(
        &self,
        set: Ordering,
        get: Ordering,
        change: impl Fn(u64) -> Option<u64>,
    ) -> Result<u64, u64> {
        match MUTATION.get() {
            None => self.0.fetch_update(set, get, change),
            Some(Mutation::Unordered) => self.0.fetch_update(Relaxed, Relaxed, change),
            Some(Mutation::Split) => {
                let old = self.load(Ordering::Acquire);
                self.store(change(old).ok_or(old)?, Ordering::Release);
                Ok(old)
            }
        }
    }

    pub fn compare_exchange(
        &self,
        old: u64,
        new: u64,
        set: Ordering,
        get: Ordering,
    ) -> Result<u64, u64> {
        self.fetch_update(set, get, |it| (it == old).then_some(new))
    }

    pub fn swap(&self, value: u64, order: Ordering) -> u64 {
        self.fetch_update(order, Relaxed, |_| Some(value)).unwrap()
    }

    pub fn fetch_add(&self, value: u64, order: Ordering) -> u64 {
        self.fetch_update(order, Relaxed, |it| Some(it + value)).unwrap()
    }

    pub fn fetch_sub(&self, value: u64, order: Ordering) -> u64 {
        self.fetch_update(order, Relaxed, |it| Some(it - value)).unwrap()
    }

    pub fn fetch_min(&self, value: u64, order: Ordering) -> u64 {
        self.fetch_update(order, Relaxed, |it| Some(it.min(value))).unwrap()
    }
}

#[derive(Debug, Default)]
pub struct Mutex<T>(loom::sync::Mutex<T>);

impl<T> Mutex<T> {
    pub fn lock(&self) -> loom::sync::MutexGuard<'_, T> {
        self.0.lock().unwrap()
    }
}

/// What `arc-swap` promises. That crate cannot run under loom.
#[derive(Debug)]
pub struct ArcSwap<T>(Mutex<Arc<T>>);

impl<T> ArcSwap<T> {
    pub fn from_pointee(value: T) -> Self {
        Self(Mutex(Arc::new(value).into()))
    }

    pub fn load_full(&self) -> Arc<T> {
        self.0.lock().clone()
    }

    pub fn swap(&self, new: Arc<T>) -> Arc<T> {
        std::mem::replace(&mut self.0.lock(), new)
    }
}
