//! Counts open requests by when they began, without a list of them and without a count that threads
//! share.
//!
//! The requests that begin between two *reviews* form a *cohort*. Each holds a [`Ref`] to its
//! cohort's copy of a value, so the references to an earlier cohort are its requests that have not
//! ended. A review *closes* the current cohort if it has any.
//!
//! # Correctness
//!
//! - **No open request is lost, and no cohort is freed under one.** A request loads the current
//!   cohort and takes its reference inside one update. A closed cohort belongs to a
//!   [batch](crate::retired), which a cut frees only after the updates in progress have ended. A
//!   [census] that begins after that sees every reference to the cohort, and only its count of zero
//!   can end the cohort.
//! - **No request looks older than it is**, because it began before its cohort was closed.
//! - **A forked child counts only its own requests.** Its first request or review abandons the
//!   parent's cohorts. They are never freed, because most of their requests never end in the child.

use crate::census;
use crate::record::{Access, FastAccess, InUpdate};
use crate::refs::{Owner, Ref};
use crate::retired::{Batch, current_batch, last_freed_batch};
use crate::sync::fork_lock::ForkLock;
use crate::sync::forking::forks;
use crate::sync::reentrancy::{Busy, BusyMutexGuard};
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicPtr, Ordering};
use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::AtomicU64;

/// The cohorts of some requests, which refer to a `T`. A `Time` says when a cohort was closed.
///
/// Both are cloned or dropped under a [`ForkLock`], so that must run no code of the application.
pub struct Cohorts<T: Send + Sync + 'static, Time> {
    /// Comes from `Box::into_raw`. Only the holder of `closed` replaces it.
    current: AtomicPtr<Owner<T>>,
    /// The value of [`forks`] in the process that the cohorts belong to.
    forks: AtomicU64,
    closed: ForkLock<Vec<Closed<T, Time>>>,
    owns: PhantomData<Box<Owner<T>>>,
}

/// A cohort that no further request joins, except for those that are beginning.
struct Closed<T: Send + Sync + 'static, Time> {
    /// Comes from `Box::into_raw`. It is no `Box`, because a beginning request may still borrow it.
    owner: *mut Owner<T>,
    time: Time,
    /// Once this is freed, the requests that were beginning have their references.
    batch: Batch,
}

// SAFETY: the pointer stands for a `Box<Owner<T>>`, which is `Send`.
unsafe impl<T: Send + Sync, Time: Send> Send for Closed<T, Time> {}

impl<T: Clone + Send + Sync, Time> Cohorts<T, Time> {
    /// Creates the first cohort.
    pub fn new(value: T) -> Self {
        // Forks are counted from the first time that a thread is busy.
        let _busy = Busy::enter();
        Cohorts {
            current: AtomicPtr::new(Box::into_raw(Box::new(Owner::new(value)))),
            forks: AtomicU64::new(forks()),
            closed: ForkLock::new(Vec::new()),
            owns: PhantomData,
        }
    }

    /// Begins a request, which is open until the result is dropped. The first one in a forked child
    /// may lock and allocate.
    #[inline(always)]
    pub fn join(&self) -> Ref<T> {
        if !self.is_inherited()
            && let Some(access) = FastAccess::try_enter()
        {
            return self.join_in(&access);
        }
        self.join_slowly()
    }

    #[cold]
    #[inline(never)]
    fn join_slowly(&self) -> Ref<T> {
        if self.is_inherited() {
            drop(self.lock());
        }
        self.join_in(&Access::enter())
    }

    #[inline(always)]
    fn join_in(&self, _: &impl InUpdate) -> Ref<T> {
        // Acquire: pairs with `replace_current`.
        let current = self.current.load(Ordering::Acquire);
        // SAFETY: a cohort is freed only after the updates that may have loaded it have ended.
        unsafe { &*current }.take_ref()
    }

    #[inline(always)]
    fn is_inherited(&self) -> bool {
        // Acquire: pairs with `lock`, so that a request finds the child's first cohort.
        self.forks.load(Ordering::Acquire) != forks()
    }

    /// Locks the closed cohorts, after abandoning those of a parent process.
    fn lock(&self) -> BusyMutexGuard<'_, Vec<Closed<T, Time>>> {
        let mut closed = self.closed.lock();
        if self.is_inherited() {
            closed.clear();
            self.replace_current(&closed);
            // Release: pairs with `is_inherited`.
            self.forks.store(forks(), Ordering::Release);
        }
        closed
    }

    fn current<'a>(&self, _lock: &'a BusyMutexGuard<'_, Vec<Closed<T, Time>>>) -> &'a Owner<T> {
        // SAFETY: only the holder of the lock replaces or frees a cohort. Relaxed: for that reason.
        unsafe { &*self.current.load(Ordering::Relaxed) }
    }

    /// Begins a new cohort, and returns the previous one.
    fn replace_current(&self, lock: &BusyMutexGuard<'_, Vec<Closed<T, Time>>>) -> *mut Owner<T> {
        let next = Box::into_raw(Box::new(Owner::new(T::clone(self.current(lock)))));
        // Release: publishes the value to `join_in`.
        self.current.swap(next, Ordering::Release)
    }

    /// Closes the current cohort if it has requests. Then calls `visit` for each closed cohort that
    /// has open requests, with the time of its closing, the time `now` and their number. A
    /// concurrent review may miss the cohort that this one closes.
    ///
    /// `visit` runs under a [`ForkLock`], but `now` does not. Call [`census::share`] before many
    /// reviews. A cohort's memory is freed by a review that follows a [cut](crate::cut).
    pub fn review(&self, now: impl FnOnce() -> Time, mut visit: impl FnMut(&Time, &Time, usize))
    where
        Time: Clone,
    {
        census::with_shared(|census| {
            let closed = self.lock();
            let has_requests = self.current(&closed).ref_count_in(census) > 0;
            if !has_requests && closed.is_empty() {
                return;
            }
            let closing = has_requests.then(|| (self.replace_current(&closed), current_batch()));
            drop(closed);
            // If `now` panics, the cohort is leaked.
            let now = now();

            let mut closed = self.closed.lock();
            if let Some((owner, batch)) = closing {
                closed.push(Closed { owner, time: now.clone(), batch });
            }
            let freed = if is_weakened(Site::CensusBatch) {
                last_freed_batch()
            } else {
                census.freed_batch
            };
            let has_ended = |cohort: &mut Closed<T, Time>| {
                // SAFETY: a cohort is freed only after it has left the list.
                let count = unsafe { &*cohort.owner }.ref_count_in(census);
                if count > 0 {
                    visit(&cohort.time, &now, count);
                }
                count == 0 && (cohort.batch <= freed || is_weakened(Site::CohortBatch))
            };
            for cohort in closed.extract_if(.., has_ended) {
                // A mutation must lose a request, but not corrupt the memory of its test.
                if ![Site::CohortBatch, Site::CensusBatch, Site::BatchFreed]
                    .into_iter()
                    .any(is_weakened)
                {
                    // SAFETY: the updates that could borrow the owner or take a reference ended
                    // before the census began, and the census has found no reference.
                    unsafe { Box::from_raw(cohort.owner).drop_unreferenced() };
                }
            }
        });
    }
}

impl<T: Send + Sync, Time> Drop for Cohorts<T, Time> {
    fn drop(&mut self) {
        let closed = std::mem::take(&mut *self.closed.lock());
        // Relaxed: nothing borrows `self`.
        let current = self.current.load(Ordering::Relaxed);
        for owner in closed.iter().map(|cohort| cohort.owner).chain([current]) {
            // SAFETY: the pointer comes from `Box::into_raw`. A beginning request that borrowed the
            // owner would borrow `self` too.
            drop(unsafe { Box::from_raw(owner) });
        }
    }
}

impl<T: Send + Sync, Time> fmt::Debug for Cohorts<T, Time> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cohorts").finish_non_exhaustive()
    }
}
