//! The handle behind a macro: a slot in the engine that is released while the series is idle, and acquired again by the next update.
//!
//! With an [idle timeout](super::Recorder::idle_timeout) a series expires in the engine's steps ([`Idle`]): first the [`Lease`] of
//! its slot is revoked, then the series is unregistered. An update that finds its lease revoked first restores the series, either
//! with the same slot or with a new one that starts at zero, so no update is lost. Gauges do not expire.

use super::super::names::{Made, Measure, Names, Native};
use super::key::AnyKey;
use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;
use tachometer_engine::adapter::{Generation, HeldSlot, Idle, Lease, LeasedBuckets, Step};
use tachometer_engine::{Counter, FloatHistogram, Gauge, Histogram, Kind};

/// The handle of one series of the type `M`.
// Aligned, so that the fields that an update reads do not share a cache line with the reference count, which every macro changes.
#[repr(align(64))]
pub(super) struct Handle<M> {
    lease: Lease,
    /// Only a float histogram has these.
    buckets: Option<Box<LeasedBuckets>>,
    measure: Measure,
    /// The largest value that was passed to a counter's `absolute`.
    absolute: AtomicU64,
    names: Arc<Names>,
    pub(super) key: AnyKey,
    tenure: Mutex<Tenure>,
    metric: PhantomData<fn() -> M>,
}

#[derive(Debug)]
struct Tenure {
    /// `None` once the series is unregistered.
    bound: Option<HeldSlot>,
    idle: Idle,
}

impl<M> fmt::Debug for Handle<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("key", &self.key).field("lease", &self.lease).finish()
    }
}

impl<M: Native> Handle<M> {
    pub(super) fn new(key: AnyKey, made: Made<HeldSlot>, names: Arc<Names>) -> Self {
        Handle {
            lease: Lease::new(&made.metric),
            buckets: (M::KIND == Kind::FloatHistogram)
                .then(|| Box::new(LeasedBuckets::new(&made.metric))),
            measure: made.measure,
            absolute: AtomicU64::new(0),
            names,
            key,
            tenure: Mutex::new(Tenure::of(made.metric)),
            metric: PhantomData,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Tenure> {
        self.tenure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an update, and first restores the series if it has expired.
    fn record_or_restore(&self, record: impl Fn() -> bool) {
        while !record() {
            if !self.restore() {
                return self.names.refused.conflict.inc();
            }
        }
    }

    /// Restores the series. Returns `false` if its name now has another type.
    fn restore(&self) -> bool {
        let mut tenure = self.lock();
        if tenure.bound.is_none() {
            let bounds = self.buckets.as_ref().map(|buckets| buckets.bounds());
            let Some(made) = self.names.bound(M::KIND, self.key.name(), self.key.labels(), bounds)
            else {
                return false;
            };
            let counted = tenure.idle.counted();
            *tenure = Tenure::of(made.metric);
            self.renew(&tenure);
            // Relaxed: only whether `absolute` was ever used. The total that it set is restored.
            if M::KIND == Kind::Counter && self.absolute.load(Ordering::Relaxed) > 0 {
                self.lease.add(counted);
            }
        }
        tenure.idle.keep();
        self.renew(&tenure);
        true
    }

    /// Renews the lease with the slot in `tenure`, which belongs to this handle.
    fn renew(&self, tenure: &Tenure) {
        if let Some(bound) = &tenure.bound {
            self.buckets.iter().for_each(|buckets| buckets.renew(bound));
            self.lease.renew(bound);
        }
    }

    /// Returns `true` if the series has expired.
    pub(super) fn is_gone(&self) -> bool {
        self.lock().bound.is_none()
    }

    /// Updates the state after a snapshot. Returns `true` when the series has expired.
    pub(super) fn step(&self, idle: Duration, generation: &Generation<'_>) -> bool {
        // The owner of the lock may be waiting for the snapshot that calls this.
        let mut tenure = match self.tenure.try_lock() {
            Ok(tenure) => tenure,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => return false,
        };
        let Some(count) = tenure.bound.as_ref().map(|bound| generation.count_of(bound)) else {
            return true;
        };
        let used = tenure.idle.count(count);
        match tenure.idle.step(generation, used, |time| time >= idle) {
            Step::Stays => {}
            Step::Leaves => self.lease.revoke(),
            Step::Returns => self.renew(&tenure),
            Step::Goes => {
                let bound = tenure.bound.take().expect("looked at above");
                if self.lease.end() && self.names.forget(self.key.name(), self.key.labels(), &bound)
                {
                    return true;
                }
                // The series was just used, or has another owner, or the table of names is locked.
                tenure.bound = Some(bound);
                tenure.idle.keep();
                self.renew(&tenure);
            }
        }
        false
    }
}

impl Tenure {
    fn of(bound: HeldSlot) -> Tenure {
        Tenure { bound: Some(bound), idle: Idle::default() }
    }
}

impl Handle<Counter> {
    #[inline(always)]
    pub(super) fn add(&self, n: u64) {
        if !self.lease.add_fast(n) {
            self.add_slowly(n);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slowly(&self, n: u64) {
        self.record_or_restore(|| self.lease.add(n));
    }

    pub(super) fn raise_to(&self, value: u64) {
        // Relaxed: a single word, and each thread adds the increase that it made itself.
        let before = self.absolute.fetch_max(value, Ordering::Relaxed);
        self.add(value.saturating_sub(before));
    }
}

impl Handle<Gauge> {
    #[inline(always)]
    pub(super) fn add(&self, value: f64) {
        self.lease.gauge().add(value);
    }

    #[inline(always)]
    pub(super) fn store(&self, value: f64) {
        self.lease.gauge().set(value);
    }
}

impl Handle<Histogram> {
    #[inline(always)]
    pub(super) fn record_n(&self, value: f64, n: u64) {
        if !self.measure.usual(value).is_some_and(|recorded| self.lease.record_fast(recorded, n)) {
            self.record_any(value, n);
        }
    }

    #[cold]
    #[inline(never)]
    fn record_any(&self, value: f64, n: u64) {
        match self.measure.recorded(value) {
            Some(recorded) => self.record_or_restore(|| self.lease.record(recorded, n)),
            None => self.names.refused.value.add(n),
        }
    }
}

impl Handle<FloatHistogram> {
    pub(super) fn record_n(&self, value: f64, n: u64) {
        match self.buckets.as_ref().filter(|_| value.is_finite()) {
            Some(buckets) => self.record_or_restore(|| buckets.record(&self.lease, value, n)),
            None => self.names.refused.value.add(n),
        }
    }
}

/// The handle of a metric that cannot be registered. It counts the refused updates.
pub(super) struct Refused(pub(super) Counter);
