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
//!   cohort and takes its reference inside one update. Closing a cohort [retires](crate::retired) a
//!   token, which a cut drops only after the updates in progress have ended. Once the token is gone,
//!   every reference to the cohort has been taken, and only then can a count of zero end it.
//! - **No request looks older than it is**, because it began before its cohort was closed.

use crate::record::{Access, FastAccess, InUpdate};
use crate::refs::{Owner, Ref};
use crate::retired::drop_later;
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicPtr, Ordering};
use std::fmt;
use std::marker::PhantomData;
use std::ptr::NonNull;
use std::sync::{Arc, Mutex, PoisonError};

/// The cohorts of some requests, which refer to a `T`. A `Time` says when a cohort was closed.
pub struct Cohorts<T: Send + Sync + 'static, Time> {
    /// Comes from `Box::into_raw`. Only the holder of `closed` replaces it.
    current: AtomicPtr<Owner<T>>,
    closed: Mutex<Vec<Closed<T, Time>>>,
    owns: PhantomData<Box<Owner<T>>>,
}

/// A cohort that no further request joins, except for those that are beginning.
struct Closed<T: Send + Sync + 'static, Time> {
    /// Comes from `Box::into_raw`. It is no `Box`, because a beginning request may still borrow it.
    owner: NonNull<Owner<T>>,
    time: Time,
    /// Has a clone until the requests that were beginning have their references.
    token: Arc<()>,
}

// SAFETY: the pointer stands for a `Box<Owner<T>>`, which is `Send`.
unsafe impl<T: Send + Sync, Time: Send> Send for Closed<T, Time> {}

impl<T: Send + Sync, Time> Drop for Closed<T, Time> {
    fn drop(&mut self) {
        // The mutation must lose a request, but not corrupt the memory of its test.
        if is_weakened(Site::CohortToken) {
            return;
        }
        // SAFETY: no request borrows the owner. Either the token has no clone, or the `Cohorts`,
        // which a beginning request would borrow too, are being dropped.
        drop(unsafe { Box::from_raw(self.owner.as_ptr()) });
    }
}

impl<T: Clone + Send + Sync, Time> Cohorts<T, Time> {
    /// Creates the first cohort.
    pub fn new(value: T) -> Self {
        let current = AtomicPtr::new(Box::into_raw(Box::new(Owner::new(value))));
        Cohorts { current, closed: Mutex::new(Vec::new()), owns: PhantomData }
    }

    /// Begins a request, which is open until the result is dropped.
    #[inline(always)]
    pub fn join(&self) -> Ref<T> {
        match FastAccess::try_enter() {
            Some(access) => self.join_in(&access),
            None => self.join_slowly(),
        }
    }

    #[cold]
    #[inline(never)]
    fn join_slowly(&self) -> Ref<T> {
        self.join_in(&Access::enter())
    }

    #[inline(always)]
    fn join_in(&self, _: &impl InUpdate) -> Ref<T> {
        // Acquire: pairs with the swap in `review`.
        let current = self.current.load(Ordering::Acquire);
        // SAFETY: a cohort is freed only after the updates that may have loaded it have ended.
        unsafe { &*current }.take_ref()
    }

    /// Closes the current cohort if it has requests, and then asks `now` for the time. Calls `visit`
    /// with the time and the number of open requests of each closed cohort that has any.
    ///
    /// A cohort's memory is freed by a review that follows a [cut](crate::cut).
    pub fn review(&self, now: impl FnOnce() -> Time, mut visit: impl FnMut(&Time, usize)) {
        let mut closed = self.closed.lock().unwrap_or_else(PoisonError::into_inner);
        // SAFETY: only the holder of the lock replaces or frees a cohort. Relaxed: for that reason.
        let current = unsafe { &*self.current.load(Ordering::Relaxed) };
        if current.ref_count() > 0 {
            let next = Box::into_raw(Box::new(Owner::new(T::clone(current))));
            // Release: publishes the value to `join_in`.
            let owner = self.current.swap(next, Ordering::Release);
            let owner = NonNull::new(owner).expect("a box is not null");
            let token = Arc::new(());
            drop_later(Box::new(token.clone()));
            // If `now` panics, the cohort is leaked.
            closed.push(Closed { time: now(), owner, token });
        }
        closed.retain_mut(|cohort| {
            // Unlike `Arc::strong_count`, this acquires what the cut has seen.
            let is_complete =
                Arc::get_mut(&mut cohort.token).is_some() || is_weakened(Site::CohortToken);
            // SAFETY: as above.
            let count = unsafe { cohort.owner.as_ref() }.ref_count();
            if count > 0 {
                visit(&cohort.time, count);
            }
            count > 0 || !is_complete
        });
    }
}

impl<T: Send + Sync, Time> Drop for Cohorts<T, Time> {
    fn drop(&mut self) {
        // SAFETY: the pointer comes from `Box::into_raw`, and nothing borrows `self`.
        drop(unsafe { Box::from_raw(self.current.load(Ordering::Relaxed)) });
    }
}

impl<T: Send + Sync, Time> fmt::Debug for Cohorts<T, Time> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cohorts").finish_non_exhaustive()
    }
}
