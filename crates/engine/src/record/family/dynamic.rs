//! Families whose label values are strings known at run time only.

use super::Metric;
use crate::record::counter::Counter;
use crate::record::gauge::Gauge;
use crate::record::handle::HandleSlot;
use crate::record::histogram::Histogram;
use crate::record::ignored::{IgnoredSetters, Setter};
use crate::record::updown::UpDownCounter;
use crate::registry::members::{Members, Options, Reservation, hash_of};
use crate::registry::{Buckets, Definition, HeldSlot, Kind, Precision, Registry};
use crate::{Error, Unit};
use once_cell::race::OnceBox;
use std::fmt;
use std::marker::PhantomData;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_kernel::record::{Access, Entry, GaugeChange, Traced, Update};
use tachometer_kernel::sync::held::Busy;

/// A family with `N` labels whose values are known only at run time, such as peers, topics or tenants.
///
/// [`Family::at`] looks the values up in a table that all threads share. It takes a lock and allocates only to create a series.
/// A handle from [`Family::handle`] avoids the lookup.
///
/// The number of series is limited, by default to [`DEFAULT_FAMILY_LIMIT`](crate::limits::DEFAULT_FAMILY_LIMIT). Further label
/// values, and values longer than [`MAX_LABEL_VALUE_BYTES`](crate::limits::MAX_LABEL_VALUE_BYTES), share one series labelled
/// `overflow="true"`. `tachometer_overflow_series_records_total` counts the updates of that series.
///
/// With [`Family::expire_after`], idle series that have no handle are removed, and restart from zero if they are used again. To
/// remove a series together with the thing that it describes, such as a peer, use [`Family::member`], [`Family::forget`] or
/// [`Family::remove`].
///
/// ```
/// use tachometer::{Counter, Family};
/// static SENT: Family<Counter, 2> =
///     Family::new("messages_sent_total", "Messages by peer and kind.", ["peer", "kind"]);
/// SENT.at(["node-2", "append"]).inc();
/// let kept: Counter = SENT.handle(["node-2", "vote"]);
/// kept.inc();
/// ```
pub struct Family<M: Metric, const N: usize> {
    members: OnceBox<Arc<Members>>,
    /// Where an ignored setter moves `members`, so that the next use takes the slow path and logs a warning.
    parked: OnceBox<Arc<Members>>,
    /// Whether `members` is set. A `const fn` cannot ask the cell.
    is_bound: AtomicBool,
    ignored: IgnoredSetters,
    name: &'static str,
    help: &'static str,
    keys: [&'static str; N],
    options: Options,
    metric: PhantomData<fn() -> M>,
}

impl<M: Metric, const N: usize> Family<M, N> {
    /// Creates a family for use in a `static`. It registers itself in [`Registry::global`] on first use. See
    /// [`Counter::new`](crate::Counter::new).
    pub const fn new(name: &'static str, help: &'static str, keys: [&'static str; N]) -> Self {
        Family {
            members: OnceBox::new(),
            parked: OnceBox::new(),
            is_bound: AtomicBool::new(false),
            ignored: IgnoredSetters::NONE,
            name,
            help,
            keys,
            options: Options::DEFAULT,
            metric: PhantomData,
        }
    }

    /// Whether `setter` can still take effect. If not, the family's next use logs a warning.
    #[track_caller]
    const fn accepts(&mut self, setter: Setter) -> bool {
        if mem::replace(&mut self.is_bound, AtomicBool::new(false)).into_inner() {
            let members = mem::replace(&mut self.members, OnceBox::new());
            // A `const fn` cannot drop. The cell is empty unless an earlier setter was ignored and logged.
            mem::forget(mem::replace(&mut self.parked, members));
        } else if self.ignored.is_empty() {
            return true;
        }
        self.ignored.add(setter);
        false
    }

    /// Sets the unit; see [`Unit`] for the suffix that the name must have.
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn unit(mut self, unit: Unit) -> Self {
        if self.accepts(Setter::Unit) {
            self.options.unit = unit;
        }
        self
    }

    /// Sets the precision of the family's histograms. Defaults to the [registry's setting](crate::RegistrySettings).
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn precision(mut self, precision: Precision) -> Self {
        if self.accepts(Setter::Precision) {
            self.options.precision = Some(precision);
        }
        self
    }

    /// Sets the histogram bucket bounds for export formats that need fixed bounds.
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn buckets(mut self, buckets: Buckets) -> Self {
        if self.accepts(Setter::Buckets) {
            self.options.buckets = buckets;
        }
        self
    }

    /// Sets the maximum number of series. Defaults to the [registry's setting](crate::RegistrySettings).
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn limit(mut self, series: usize) -> Self {
        if self.accepts(Setter::Limit) {
            self.options.limit = Some(series);
        }
        self
    }

    /// Removes series that have no handle and have not been updated for the given time.
    ///
    /// An [`UpDownCounter`] series expires only when its value is zero, because any other value means that it is still in use. A
    /// [`Gauge`](crate::Gauge) stays valid until it is set again, so its series expires only after a [handle](Family::handle) to
    /// it has been created and dropped, or after a call to [`forget`](Family::forget).
    ///
    /// Has no effect on a registered family, whose next use then logs a warning.
    #[track_caller]
    pub const fn expire_after(mut self, idle: Duration) -> Self {
        if self.accepts(Setter::ExpireAfter) {
            self.options.expire_after = Some(idle);
        }
        self
    }

    /// Registers a `static` family immediately.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or is already registered with a different definition.
    pub fn register(&self) -> Result<(), Error> {
        // A family that came from a registry or from `clone` has no name of its own.
        if !self.name.is_empty() || self.registered().is_none() {
            let (registry, definition) = (Registry::global(), self.definition());
            Members::register(registry, Vec::new(), &definition, &self.keys, self.options)?;
        }
        self.members();
        Ok(())
    }

    pub(crate) fn from_members(members: Arc<Members>) -> Self {
        let family = Family { is_bound: AtomicBool::new(true), ..Self::new("", "", [""; N]) };
        // The cell is fresh: this cannot fail.
        let _ = family.members.set(Box::new(members));
        family
    }

    fn definition(&self) -> Definition {
        self.options.definition(Registry::global(), M::KIND, self.name, self.help)
    }

    #[inline(always)]
    fn members(&self) -> &Arc<Members> {
        match self.members.get() {
            Some(members) => members,
            None => self.bind(),
        }
    }

    fn registered(&self) -> Option<&Arc<Members>> {
        self.members.get().or_else(|| self.parked.get())
    }

    /// The members, for a record. `None` if the family is not registered and the thread is already inside the engine, as it is when a
    /// global allocator records during a registration.
    #[inline(always)]
    fn members_for_record(&self) -> Option<&Arc<Members>> {
        self.members.get().or_else(|| self.bind_for_record())
    }

    #[cold]
    #[inline(never)]
    fn bind_for_record(&self) -> Option<&Arc<Members>> {
        Busy::begin().map(|_busy| self.bind()).or_else(|| self.registered())
    }

    #[cold]
    #[inline(never)]
    fn bind(&self) -> &Arc<Members> {
        self.members.get_or_init(|| {
            // Relaxed: read only with exclusive access.
            self.is_bound.store(true, Ordering::Relaxed);
            Box::new(match self.parked.get() {
                Some(members) => {
                    self.ignored.warn(members.name());
                    members.clone()
                }
                None => Members::register_static(&self.definition(), &self.keys, self.options),
            })
        })
    }

    /// A handle for the slot that `join` returns. Inside the engine, where `join` would wait for this thread's own locks, a handle
    /// for the overflow series.
    fn handle_from(&self, join: impl FnOnce(&Members) -> Option<HeldSlot>) -> M {
        M::handle(match (Busy::begin(), self.registered()) {
            (Some(_busy), _) => {
                let held = join(self.members());
                self.members().settle();
                held.map_or_else(|| HandleSlot::discarding(M::KIND), HandleSlot::bound)
            }
            (None, Some(members)) if !members.has_ended() => {
                HandleSlot::bound(members.overflow().clone())
            }
            (None, _) => HandleSlot::discarding(M::KIND),
        })
    }

    /// Selects the series with the label values `values`, for an immediate update. The values must be in the order of the
    /// family's labels.
    #[inline(always)]
    pub fn at<'a>(&'a self, values: [&'a str; N]) -> Lookup<'a, M, N> {
        Lookup { family: self, values }
    }

    /// Returns an owned handle to the series with the label values `values`. The series does not expire while a handle exists.
    pub fn handle(&self, values: [&str; N]) -> M {
        self.handle_from(|members| members.handle(&values))
    }

    /// Returns a handle that owns the series with the label values `values`.
    ///
    /// The series is removed when its last handle is dropped, regardless of [`Family::expire_after`]. Store the handle with the
    /// thing that it describes, such as a peer.
    ///
    /// The last update appears in at least one complete snapshot. Two snapshots later, the series is removed and push targets are
    /// notified that it has ended. A new handle restores the series: it continues from its previous value if it has not been
    /// removed yet, and starts from zero otherwise. Updates through [`Family::at`] also keep the series alive, but only until the
    /// first snapshot without a new update.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Counter, Engine, Family, ManualClock, Registry};
    /// let registry = Registry::new();
    /// let sent: Family<Counter, 1> = registry.metric("sent_total", "Messages by peer.").family(["peer"])?;
    /// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
    /// let peer = sent.member(["node-2"]);
    /// peer.add(5);
    /// assert_eq!(engine.refresh().counter_with("sent_total", &[("peer", "node-2")])?, 5);
    /// drop(peer);
    /// (0..3).for_each(|_| drop(engine.refresh()));
    /// assert!(engine.refresh().is_empty());
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn member(&self, values: [&str; N]) -> M {
        self.handle_from(|members| members.own(&values))
    }

    /// Removes all series whose label `label` has the value `value`, for example after a peer has left.
    ///
    /// A series that has handles is removed once they are dropped. A counter or histogram that is still being updated is removed
    /// after the first snapshot without a new update. A gauge that is set through [`Family::at`] after this call stays.
    ///
    /// Using a removed series again restores it, as described for [`Family::member`]. This method does nothing if the family has
    /// no label named `label`.
    pub fn forget(&self, label: &str, value: &str) {
        self.members().forget(label, value);
    }

    /// Removes the series with the label values `values`, even if it has handles. Returns `false` if there is no such series.
    ///
    /// The series ends as described for [`Registry::unregister`]: its final value appears in one more snapshot, and its handles are
    /// detached. Its place in the family is free at once, and using the same values again starts a new series from zero.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Counter, Engine, Family, ManualClock, Registry};
    /// let registry = Registry::new();
    /// let sent: Family<Counter, 1> = registry.metric("sent_total", "Messages by peer.").family(["peer"])?;
    /// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
    /// sent.at(["node-2"]).add(5);
    /// assert!(sent.remove(["node-2"]));
    /// assert_eq!(engine.refresh().counter("sent_total")?, 5);
    /// assert!(engine.refresh().is_empty());
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn remove(&self, values: [&str; N]) -> bool {
        self.members().remove(&values)
    }

    /// [Removes](Family::remove) every series except the overflow series. The family stays registered.
    pub fn clear(&self) {
        self.members().clear();
    }

    /// Unregisters the family and all of its series, as described for [`Registry::unregister`]. Later updates through this value
    /// or its clones are discarded.
    ///
    /// A `static` family stays registered, and is only [cleared](Family::clear).
    pub fn unregister(&self) {
        self.members().unregister();
    }
}

impl<M: Metric, const N: usize> Clone for Family<M, N> {
    /// Returns another handle to the same family. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        Self::from_members(self.members().clone())
    }
}

impl<M: Metric, const N: usize> fmt::Debug for Family<M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Family").field("name", &self.name).field("keys", &self.keys).finish()
    }
}

/// A series of a [`Family`], identified by its label values. The lookup happens when the series is updated.
#[derive(Clone, Copy, Debug)]
#[must_use = "the series is not looked up until a value is recorded"]
pub struct Lookup<'a, M: Metric, const N: usize> {
    family: &'a Family<M, N>,
    values: [&'a str; N],
}

impl<M: Metric, const N: usize> Lookup<'_, M, N> {
    #[inline(always)]
    fn apply(self, update: impl Fn(u32) -> Update) {
        if let Some(members) = self.family.members_for_record() {
            self.apply_to(members, Reservation::NONE, update);
        }
    }

    #[inline(always)]
    fn apply_to(self, members: &Members, reserved: Reservation, update: impl Fn(u32) -> Update) {
        let hash = hash_of(&self.values);
        if let Some(entry) = Entry::try_enter()
            && let Some(member) = members.get(&entry, hash, &self.values)
            && entry.try_apply(update(member.lease.peek(&entry)))
        {
            if M::KIND == Kind::Gauge {
                member.touch();
            }
            return;
        }
        self.apply_slowly(members, hash, reserved, update);
    }

    #[cold]
    #[inline(never)]
    fn apply_slowly(
        self,
        members: &Members,
        hash: u64,
        reserved: Reservation,
        update: impl Fn(u32) -> Update,
    ) {
        apply_slowly(members, hash, &self.values, reserved, &update);
    }
}

/// Updates the series of `values` by the general path, and creates it if necessary.
fn apply_slowly(
    members: &Members,
    hash: u64,
    values: &[&str],
    reserved: Reservation,
    update: &dyn Fn(u32) -> Update,
) {
    let access = Access::enter();
    if reserved.is_made()
        && members.get(&access, hash, values).is_none()
        && !members.may_create(reserved, hash)
    {
        return;
    }
    if let Some(slot) = members.claim(&access, hash, values) {
        return access.apply(update(slot));
    }
    if members.has_ended() {
        return;
    }
    let Some(_busy) = Busy::begin() else {
        // As in `bind_for_record`.
        return access.apply(update(members.overflow().slot() as u32));
    };
    drop(access);
    let Some(held) = members.resolve(values) else { return };
    Access::enter().apply(update(held.slot() as u32));
    members.settle();
}

impl<const N: usize> Lookup<'_, Counter, N> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Adds `n`.
    #[inline(always)]
    pub fn add(self, n: u64) {
        self.apply(|slot| Update::Add { slot, n });
    }
}

impl<const N: usize> Lookup<'_, UpDownCounter, N> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Subtracts one.
    #[inline(always)]
    pub fn dec(self) {
        self.add(-1);
    }

    /// Adds `n`, which may be negative.
    #[inline(always)]
    pub fn add(self, n: i64) {
        self.apply(|slot| Update::Add { slot, n: n as u64 });
    }
}

impl<const N: usize> Lookup<'_, Histogram, N> {
    /// Records `value`, in the histogram's recorded unit.
    #[inline(always)]
    pub fn record(self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records `value` `n` times.
    #[inline(always)]
    pub fn record_n(self, value: u64, n: u64) {
        self.apply(|slot| Update::Record { slot, value, n });
    }

    /// Records `value` with an exemplar; see [`Histogram::record_with_exemplar`].
    pub fn record_with_exemplar(self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        let traced = Traced::new(value, trace_id, span_id);
        self.apply(|slot| Update::Traced { slot, traced });
    }

    /// Records a duration; see [`Histogram::record_duration`].
    #[inline(always)]
    pub fn record_duration(self, duration: Duration) {
        self.record_reserved(duration, Reservation::NONE);
    }

    /// Creates the series for a duration that is recorded later.
    #[inline]
    pub(crate) fn reserve(&self) -> Reservation {
        self.family.members_for_record().map_or(Reservation::NONE, |it| it.reserve(&self.values))
    }

    /// Records a duration, unless the series was removed after it was `reserved`.
    #[inline(always)]
    pub(crate) fn record_reserved(self, duration: Duration, reserved: Reservation) {
        let Some(members) = self.family.members_for_record() else { return };
        let (offset, value) = (members.scale.slot(0), members.scale.value(duration));
        self.apply_to(members, reserved, |slot| Update::Record {
            slot: slot + offset,
            value,
            n: 1,
        });
    }
}

/// Records a duration in a series of a family, with the IDs of a trace and a span as its exemplar.
pub fn record_duration_with_exemplar<const N: usize>(
    series: Lookup<'_, Histogram, N>,
    duration: Duration,
    (trace, span): ([u8; 16], [u8; 8]),
) {
    let Some(members) = series.family.members_for_record() else { return };
    let traced = Traced::new(members.scale.value(duration), trace, span);
    series.apply_to(members, Reservation::NONE, |slot| Update::Traced {
        slot: members.scale.slot(slot),
        traced,
    });
}

impl<const N: usize> Lookup<'_, Gauge, N> {
    /// Sets the value.
    pub fn set(self, value: f64) {
        self.apply(|slot| Update::Gauge { slot, change: GaugeChange::Set(value.to_bits()) });
    }

    /// Adds `value`, which may be negative.
    pub fn add(self, value: f64) {
        self.apply(|slot| Update::Gauge { slot, change: GaugeChange::Add(value) });
    }
}
