//! The handle behind a macro: a slot in the engine that is released while the series is idle, and acquired again by the next record.
//!
//! With an [idle timeout](super::Recorder::idle_timeout) a series expires in the engine's steps ([`Idle`]): first the [`Lease`] of
//! its slot is revoked, then the series is unregistered. A record that finds its lease revoked brings the series back first,
//! with the same slot, or with a fresh one, from zero: no record is lost. Gauges do not expire: what they show holds.

use super::super::names::{Made, Measure, Names, Native};
use metrics::{CounterFn, GaugeFn, HistogramFn, Key};
use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;
use tachometer_engine::adapter::{Generation, HeldSlot, Idle, Lease, LeasedBuckets, Step};
use tachometer_engine::{Counter, FloatHistogram, Gauge, Histogram, Kind};

/// The handle of one series of the type `M`.
// Aligned, so that what a record reads is not in the cache line of the reference count, which every macro changes.
#[repr(align(64))]
pub(super) struct Handle<M> {
    lease: Lease,
    /// Only a float histogram has these.
    buckets: Option<Box<LeasedBuckets>>,
    measure: Measure,
    /// The largest value that was passed to a counter's `absolute`.
    absolute: AtomicU64,
    names: Arc<Names>,
    pub(super) key: Key,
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
    pub(super) fn new(key: Key, made: Made<HeldSlot>, names: Arc<Names>) -> Self {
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

    fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.key.labels().map(|label| (label.key(), label.value()))
    }

    /// Records by any path, and brings the series back first if it is gone.
    fn surely(&self, record: impl Fn() -> bool) {
        while !record() {
            if !self.come_back() {
                return self.names.refused.conflict.inc();
            }
        }
    }

    /// Brings the series back. Returns `false` if its name has another type by now.
    fn come_back(&self) -> bool {
        let mut tenure = self.lock();
        if tenure.bound.is_none() {
            let bounds = self.buckets.as_ref().map(|buckets| buckets.bounds());
            let Some(made) = self.names.bound(M::KIND, self.key.name(), self.labels(), bounds)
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

    /// Gives the lease the slot that `tenure`, which is this handle's, keeps.
    fn renew(&self, tenure: &Tenure) {
        if let Some(bound) = &tenure.bound {
            self.buckets.iter().for_each(|buckets| buckets.renew(bound));
            self.lease.renew(bound);
        }
    }

    /// Whether the state is *gone*.
    pub(super) fn is_gone(&self) -> bool {
        self.lock().bound.is_none()
    }

    /// Updates the state after a generation. Returns `true` when the series is gone.
    pub(super) fn step(&self, idle: Duration, generation: &Generation<'_>) -> bool {
        // The owner of the lock may be waiting for the cutter, which runs this.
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
                if self.lease.end() && self.names.forget(self.key.name(), self.labels(), &bound) {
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
    #[cold]
    #[inline(never)]
    fn add(&self, n: u64) {
        self.surely(|| self.lease.add(n));
    }
}

// `inline`, here and on the way to here: so these are compiled with the host's program, where the thread's pointer to its cells is one
// load. In a library, which might end in a shared object, it is a call.
impl CounterFn for Handle<Counter> {
    #[inline]
    fn increment(&self, value: u64) {
        if !self.lease.add_fast(value) {
            self.add(value);
        }
    }

    fn absolute(&self, value: u64) {
        // Relaxed: one word, and each step of it is added by the thread that made the step.
        let before = self.absolute.fetch_max(value, Ordering::Relaxed);
        self.increment(value.saturating_sub(before));
    }
}

impl GaugeFn for Handle<Gauge> {
    fn increment(&self, value: f64) {
        self.lease.gauge().add(value);
    }

    fn decrement(&self, value: f64) {
        self.lease.gauge().add(-value);
    }

    fn set(&self, value: f64) {
        self.lease.gauge().set(value);
    }
}

impl Handle<Histogram> {
    #[inline(always)]
    fn record_n(&self, value: f64, n: u64) {
        if !self.measure.usual(value).is_some_and(|recorded| self.lease.record_fast(recorded, n)) {
            self.record_any(value, n);
        }
    }

    #[cold]
    #[inline(never)]
    fn record_any(&self, value: f64, n: u64) {
        match self.measure.recorded(value) {
            Some(recorded) => self.surely(|| self.lease.record(recorded, n)),
            None => self.names.refused.value.add(n),
        }
    }
}

impl HistogramFn for Handle<Histogram> {
    #[inline]
    fn record(&self, value: f64) {
        self.record_n(value, 1);
    }

    #[inline]
    fn record_many(&self, value: f64, count: usize) {
        self.record_n(value, count as u64);
    }
}

impl HistogramFn for Handle<FloatHistogram> {
    fn record(&self, value: f64) {
        self.record_many(value, 1);
    }

    fn record_many(&self, value: f64, count: usize) {
        match self.buckets.as_ref().filter(|_| value.is_finite()) {
            Some(buckets) => self.surely(|| buckets.record(&self.lease, value, count as u64)),
            None => self.names.refused.value.add(count as u64),
        }
    }
}

/// The handle of a metric that cannot be registered: counts what is recorded through it.
pub(super) struct Refused(pub(super) Counter);

macro_rules! refuse {
    ($($api:ident: $($method:ident($number:ty))*;)*) => { $(
        impl $api for Refused {
            $(fn $method(&self, _: $number) {
                self.0.inc();
            })*
        }
    )* };
}
refuse! {
    CounterFn: increment(u64) absolute(u64);
    GaugeFn: increment(f64) decrement(f64) set(f64);
    HistogramFn: record(f64);
}
