//! The handle that a `metrics` macro returns.
//!
//! The handle records into a *slot*, which is the series' storage in the engine. An idle series can
//! release its slot, and the next update then acquires a slot again.
//!
//! With an [idle timeout](super::Recorder::idle_timeout), a series expires in two steps (see
//! [`IdleState`]). The first step revokes the [`Lease`], which is the handle's permission to write
//! to the slot. The second step unregisters the series. An update that finds the lease revoked
//! restores the series before recording, so no update is lost. The restored series keeps its slot
//! if it was still registered, and otherwise gets a new slot that starts at zero. Gauges do not
//! expire.
//!
//! If the application unregisters the series, the lease ends at once, and the next update gets a
//! new slot in the same way. An update reads the lease inside its critical section, so the old slot
//! is not reused before that update has ended.

use super::key::AnyKey;
use crate::registrar::{
    BeyondLimit, Conversion, NativeMetric, Registrar, ResolvedSeries, Rounding,
};
use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_engine::adapter::{
    ExpiryAction, GaugeChange, IdleState, Lease, LeasedBuckets, OmittedValues, SlotGuard,
    SweepContext, Watch, current_trace, has_trace_source,
};
use tachometer_engine::columns::is_histogram;
use tachometer_engine::{Counter, Gauge, Histogram, Kind};
use tachometer_support::sync::ForkLock;

/// The handle of one series of the type `M`.
// Aligned, so that the fields that an update reads share no cache line with data that changes.
#[repr(align(64))]
pub(super) struct Handle<M> {
    lease: Lease,
    /// The buckets of a float histogram or a summary. `None` for other types.
    buckets: Option<Box<LeasedBuckets>>,
    /// How a histogram converts its values to integers.
    rounding: &'static Rounding,
    plain_values: PlainValues,
    /// The largest value that was passed to a counter's `absolute`.
    max_absolute: AtomicU64,
    /// The last such value. Both are written under the lock of `registration`.
    last_absolute: AtomicU64,
    /// Whether `absolute` was ever called.
    is_absolute: AtomicBool,
    /// Whether the series is shared by all keys beyond the limit. Relaxed: it guards no other data.
    is_overflow: AtomicBool,
    registrar: Arc<Registrar>,
    pub(super) key: AnyKey,
    registration: ForkLock<Registration>,
    /// Set when the series is unregistered, to have the recorder look for unused handles.
    needs_sweep: Arc<AtomicBool>,
    this: Weak<Self>,
    metric: PhantomData<fn() -> M>,
}

/// The operands of the range check with which a histogram's update begins. If the histogram takes
/// exemplars, they are NaN. Every value then fails the check, so other histograms need no test.
#[derive(Clone, Copy)]
struct PlainValues {
    /// For a [`Histogram`].
    conversion: Conversion,
    /// For a float histogram or a summary: the largest absolute value.
    max: f64,
}

impl PlainValues {
    const NONE: PlainValues = PlainValues {
        conversion: Conversion { scale: f64::NAN, ..Conversion::INTEGERS },
        max: f64::NAN,
    };
}

#[derive(Debug, Default)]
struct Registration {
    /// `None` once the series is unregistered.
    slot: Option<SlotGuard>,
    watch: Option<Watch>,
    idle: IdleState,
    /// Counts the values that a histogram's buckets cannot hold, from the first such value on.
    omitted: Option<OmittedValues>,
    /// Whether there was such a value since the last sweep. It does not change the slot's count.
    has_new_omitted: bool,
}

impl<M> fmt::Debug for Handle<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("key", &self.key).field("lease", &self.lease).finish()
    }
}

impl<M: NativeMetric> Handle<M> {
    pub(super) fn new(
        key: AnyKey,
        resolved: ResolvedSeries<()>,
        registrar: Arc<Registrar>,
        needs_sweep: Arc<AtomicBool>,
    ) -> Arc<Self> {
        let handle = Arc::new_cyclic(|this| Handle {
            lease: Lease::new(&resolved.slot),
            buckets: matches!(M::KIND, Kind::FloatHistogram | Kind::Summary)
                .then(|| Box::new(LeasedBuckets::new(&resolved.slot))),
            rounding: resolved.rounding,
            plain_values: if is_histogram(M::KIND) && has_trace_source() {
                PlainValues::NONE
            } else {
                PlainValues { conversion: resolved.rounding.conversion, max: f64::MAX }
            },
            max_absolute: AtomicU64::new(0),
            last_absolute: AtomicU64::new(0),
            is_absolute: AtomicBool::new(false),
            is_overflow: AtomicBool::new(resolved.is_overflow),
            registrar,
            key,
            registration: ForkLock::default(),
            needs_sweep,
            this: this.clone(),
            metric: PhantomData,
        });
        {
            let registration = &mut *handle.registration.lock();
            handle.adopt(registration, resolved);
            handle.watch(registration);
        }
        handle
    }

    /// Starts to record in `resolved`. A gauge beyond the limit gets no slot, so that each of its
    /// updates reaches the registrar.
    fn adopt(&self, registration: &mut Registration, resolved: ResolvedSeries<()>) {
        self.is_overflow.store(resolved.is_overflow, Ordering::Relaxed);
        if M::KIND == Kind::Gauge && resolved.is_overflow {
            return self.end_lease();
        }
        *registration = Registration { slot: Some(resolved.slot), ..Registration::default() };
        self.renew(registration);
    }

    fn end_lease(&self) {
        // An update can claim the lease between the two steps.
        self.lease.revoke();
        while !self.lease.end() {
            self.lease.revoke();
        }
    }

    /// Has the slot in `registration` released when the application unregisters its series. The
    /// caller passes the locked contents of `self.registration`.
    fn watch(&self, registration: &mut Registration) {
        let Some(guard) = &registration.slot else { return };
        let (this, slot) = (self.this.clone(), guard.slot());
        registration.watch = guard.on_unregister(move || {
            let Some(handle) = this.upgrade() else { return };
            let mut registration = handle.registration.lock();
            // The series may have expired and been restored since it was unregistered.
            if registration.slot.as_ref().is_some_and(|guard| guard.slot() == slot) {
                handle.release(&mut registration);
            }
        });
        if registration.watch.is_none() {
            self.release(registration);
        }
    }

    /// Gives up the slot of a series that was unregistered, and forgets its total.
    fn release(&self, registration: &mut Registration) {
        self.end_lease();
        *registration = Registration::default();
        // Relaxed: the values guard no other data.
        self.max_absolute.store(0, Ordering::Relaxed);
        self.is_absolute.store(false, Ordering::Relaxed);
        self.needs_sweep.store(true, Ordering::Relaxed);
    }

    /// Records an update by calling `record`, which returns `false` if the lease is revoked. In
    /// that case, restores the series and tries again.
    fn record_or_restore(&self, record: impl Fn() -> bool) {
        while !record() {
            if !self.restore() {
                return self.registrar.refused.conflict.inc();
            }
        }
    }

    /// Restores the series. Returns `false` if its name is now registered with another type.
    fn restore(&self) -> bool {
        let mut registration = self.registration.lock();
        if registration.slot.is_none() {
            let bounds = self.buckets.as_ref().map(|buckets| buckets.declared());
            let (name, labels) = (self.key.name(), self.key.labels());
            let beyond_limit = BeyondLimit::of(M::KIND);
            let resolved = self.registrar.find_or_register_slot(
                M::KIND,
                name,
                labels,
                &[],
                bounds,
                beyond_limit,
            );
            let Some(resolved) = resolved else { return false };
            let total_at_expiry = self.total_at_expiry(&registration);
            self.adopt(&mut registration, resolved);
            // Restore the old total of a counter that is set with `absolute`, because later calls
            // add only the increase over that total.
            if let Some(slot) = &registration.slot
                && !self.is_overflow.load(Ordering::Relaxed)
                && total_at_expiry > 0
            {
                slot.expect_resumed_total(total_at_expiry);
                self.lease.add(total_at_expiry);
            }
            self.watch(&mut registration);
        }
        registration.idle.cancel_expiry();
        self.renew(&registration);
        true
    }

    /// Renews the lease with the slot in `registration`. The caller passes the locked contents of
    /// `self.registration`.
    fn renew(&self, registration: &Registration) {
        if let Some(slot) = &registration.slot {
            if let Some(buckets) = &self.buckets {
                buckets.renew(slot);
            }
            self.lease.renew(slot);
        }
    }

    /// Whether this is a counter with a total from `absolute`, from which it continues after expiry.
    pub(super) fn has_total(&self) -> bool {
        // Relaxed: the value guards no other data.
        self.max_absolute.load(Ordering::Relaxed) > 0
    }

    /// Returns the total that the source of an expired counter had, or zero if it has no source.
    fn total_at_expiry(&self, registration: &Registration) -> u64 {
        // Relaxed: the lock of `registration` orders the accesses.
        match (registration.idle.last_count(), self.max_absolute.load(Ordering::Relaxed)) {
            (_, 0) => 0,
            // Such a count includes what the source had before a reset.
            (count, max) if count > max => self.last_absolute.load(Ordering::Relaxed),
            (count, _) => count,
        }
    }

    /// Returns `true` if the series has expired or was unregistered. If the handle is locked, it
    /// returns `false` instead of blocking.
    pub(super) fn is_expired(&self) -> bool {
        self.registration.try_lock().is_some_and(|registration| registration.slot.is_none())
    }

    /// Takes the next step toward expiry if the series has been idle for `timeout`. Called for each
    /// snapshot. Returns `true` if the series has expired or was unregistered.
    pub(super) fn advance_expiry(
        &self,
        timeout: Option<Duration>,
        context: &SweepContext<'_>,
    ) -> bool {
        // Do not block, because the lock's owner may be waiting for the current snapshot.
        let Some(mut registration) = self.registration.try_lock() else {
            self.needs_sweep.store(true, Ordering::Relaxed);
            return false;
        };
        let Some(slot) = &registration.slot else { return true };
        let Some(timeout) = timeout else { return false };
        let count = context.count_of(slot);
        let was_updated = registration.idle.update_count(count)
            | std::mem::take(&mut registration.has_new_omitted);
        match registration.idle.step(context, was_updated, |idle_time| idle_time >= timeout) {
            ExpiryAction::Keep => {}
            ExpiryAction::Revoke => self.lease.revoke(),
            ExpiryAction::Renew => self.renew(&registration),
            ExpiryAction::Unregister => {
                let slot = registration.slot.take().expect("the slot was checked above");
                if self.lease.end()
                    && self.registrar.try_unregister(self.key.name(), self.key.labels(), &slot)
                {
                    return true;
                }
                // The series was just used, or has another owner, or the registrar is locked.
                // Cancel the expiry; a later snapshot starts it again if the series stays idle.
                registration.slot = Some(slot);
                registration.idle.cancel_expiry();
                self.renew(&registration);
            }
        }
        false
    }
}

impl Handle<Counter> {
    #[inline(always)]
    pub(super) fn add(&self, n: u64) {
        if !self.lease.add_fast(n) {
            self.add_slow(n);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slow(&self, n: u64) {
        self.record_or_restore(|| self.lease.add(n));
    }

    /// Implements `absolute`.
    pub(super) fn advance_to(&self, total: u64) {
        // Relaxed: the flag guards no other data.
        let is_first = !self.is_absolute.load(Ordering::Relaxed)
            && !self.is_absolute.swap(true, Ordering::Relaxed);
        // A counter that is first set to zero is known to have started there.
        if is_first && total > 0 {
            self.expect_earlier_total(total);
        }
        self.record_or_restore(|| self.try_advance_to(total));
    }

    /// Returns `false` if the series must be restored first.
    fn try_advance_to(&self, total: u64) -> bool {
        // Relaxed: the lock orders all accesses in this function.
        let registration = self.registration.lock();
        let Some(slot) = registration.slot.clone() else {
            if total < self.total_at_expiry(&registration) {
                // The source has reset, so the series restarts from zero.
                self.max_absolute.store(0, Ordering::Relaxed);
            }
            return false;
        };
        // The totals of several label sets do not add up.
        if self.is_overflow.load(Ordering::Relaxed) {
            return true;
        }
        let max = self.max_absolute.load(Ordering::Relaxed).max(total);
        self.max_absolute.store(max, Ordering::Relaxed);
        self.last_absolute.store(total, Ordering::Relaxed);
        drop(registration);

        // The series cannot expire while it has this native handle.
        let counter: Counter = slot.into_handle().expect("the series is a counter");
        counter.advance_to(total);
        // Claiming the lease cancels an expiry whose cut may lack the update.
        if !self.lease.add_fast(0) {
            self.lease.add(0);
        }
        true
    }

    #[cold]
    fn expect_earlier_total(&self, total: u64) {
        // The series may have expired before its first value.
        if self.restore()
            && !self.is_overflow.load(Ordering::Relaxed)
            && let Some(slot) = &self.registration.lock().slot
        {
            slot.expect_earlier_total(total);
        }
    }
}

impl Handle<Gauge> {
    #[inline(always)]
    pub(super) fn change(&self, change: GaugeChange) {
        if !self.lease.change_gauge_fast(change) {
            self.change_slow(change);
        }
    }

    #[cold]
    #[inline(never)]
    fn change_slow(&self, change: GaugeChange) {
        let change_balance = || {
            let (name, labels) = (self.key.name(), self.key.labels());
            self.registrar.change_balance(name, labels, BeyondLimit::Drop, change)
        };
        self.record_or_restore(|| self.lease.change_gauge(change) || change_balance());
    }
}

impl Handle<Histogram> {
    #[inline(always)]
    pub(super) fn record_n(&self, value: f64, n: u64) {
        let nearest = self.plain_values.conversion.to_integer_fast(value);
        match nearest.and_then(|nearest| self.rounding.accept(nearest, value)) {
            Some(recorded) => self.record_integer(recorded, n),
            None => self.record_special(value, n),
        }
    }

    #[inline(always)]
    fn record_integer(&self, recorded: u64, n: u64) {
        if !self.lease.record_fast(recorded, n) {
            self.record_slow(recorded, n);
        }
    }

    #[cold]
    #[inline(never)]
    fn record_slow(&self, recorded: u64, n: u64) {
        self.record_or_restore(|| self.lease.record(recorded, n));
    }

    /// Records a value that is not a small whole number of the unit, that is very near a bound, or
    /// that may have an exemplar.
    #[cold]
    #[inline(never)]
    fn record_special(&self, value: f64, n: u64) {
        let Some(recorded) = self.rounding.to_integer(value) else {
            return self.record_omitted(self.rounding.to_exported(value), n);
        };
        match current_trace() {
            Some(ids) => self.record_or_restore(|| self.lease.record_traced(recorded, n, ids)),
            None => self.record_integer(recorded, n),
        }
    }

    /// Records a value, in the exported unit, that the histogram's buckets cannot hold.
    fn record_omitted(&self, value: f64, n: u64) {
        self.record_or_restore(|| {
            // The lock keeps the series from expiring until the value is recorded.
            let registration = &mut *self.registration.lock();
            let Some(slot) = &registration.slot else { return false };
            if registration.omitted.is_none() {
                let registry = self.registrar.registry.upgrade();
                registration.omitted = registry.and_then(|it| OmittedValues::of(&it, slot));
            }
            match &registration.omitted {
                Some(omitted) => omitted.record(value, n),
                None => self.registrar.refused.value.add(n),
            }
            registration.has_new_omitted = true;
            true
        });
    }
}

impl<M: NativeMetric> Handle<M> {
    /// Records in a float histogram or a summary.
    pub(super) fn record_float(&self, value: f64, n: u64) {
        if value.abs() <= self.plain_values.max
            && let Some(buckets) = &self.buckets
            && !buckets.is_omitted_from_summary(value)
        {
            self.record_or_restore(|| buckets.record(&self.lease, value, n));
        } else {
            self.record_special_float(value, n);
        }
    }

    /// Records a value that is not finite, that may have an exemplar, or that the HDR buckets of a
    /// summary omit.
    #[cold]
    #[inline(never)]
    fn record_special_float(&self, value: f64, n: u64) {
        let Some(buckets) = self.buckets.as_ref() else {
            return self.registrar.refused.value.add(n);
        };
        if n > 0 && value.is_finite() && buckets.is_omitted_from_summary(value) {
            self.record_or_restore(|| {
                let slot = self.registration.lock().slot.clone();
                slot.map(|slot| slot.add_omitted(value, n)).is_some()
            });
        }
        let trace = current_trace().filter(|_| n > 0);
        self.record_or_restore(|| match trace {
            Some(ids) => buckets.record_traced(&self.lease, value, n, ids),
            None => buckets.record(&self.lease, value, n),
        });
    }
}

/// The handle of a metric that cannot be registered. It counts the refused updates.
pub(super) struct RefusedHandle(pub(super) Arc<Registrar>);
