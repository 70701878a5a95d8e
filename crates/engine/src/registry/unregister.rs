//! The life of a series, and the calls that end it.
//!
//! | State | Event | Next state |
//! |---|---|---|
//! | Absent | A registration, or the first lookup in a family | Live, from zero |
//! | Live | An [owner](super::owners) registers it too, or one of several owners unregisters | Live, with its value |
//! | Live | Its last owner unregisters: `unregister` on a scope, bundle, probe, family, handle or collector, or `unregister_series` | Ended |
//! | Live | `remove` or `clear`, whoever owns the family; a collector does not write it | Ended |
//! | Live | It is *unused*, after `forget`, `member`, or for the time of `expire_after` | Expiring |
//! | Expiring | An update or a lookup | Live, with its value |
//! | Expiring | A snapshot finds it still unused | Absent |
//! | Ended | A registration or a lookup | A new live series, from zero, which waits for the next row unless it is a gauge or an up-down counter |
//! | Ended | A snapshot has its final value, or no engine runs | Absent |
//!
//! Several families, and scopes with different labels, can have the same series. Each of them
//! gives the series up by its own rules, and only the last one ends it. A call that cannot tell who
//! makes it ends the series for all: `unregister` on a handle without an owner, for example.
//!
//! A series is unused if it has no handle, guard or owned timer, was not updated since the previous
//! snapshot, and holds no level that a later update needs. [`expiry`](super::expiry) has those steps,
//! and the family's sweep says which values are such a level. A series that a `static` handle
//! records in never leaves the live state.
//!
//! The snapshot with the final value must have begun after the series ended, and must include every
//! update that had already looked up the series' slot.
//!
//! A handle keeps its registration and slots alive, so an old handle cannot update a series that is
//! registered later. The slots are reused once the series is removed and the last handle or
//! timer is dropped.

use super::allocation::{NO_HDR_SLOT, width_of};
use super::borrowed_slots::BorrowedSlots;
use super::contents::ScopeContents;
use super::dynamic::DynamicFamily;
use super::owners::{Holder, Item, SparedBy};
use super::registration::Flag;
use super::scan::CHUNK_LEN;
use super::series_labels::Labelled as _;
use super::watch::DueWatches;
use super::{
    CollectorHook, Registration, Registry, RegistryInner, SlotGuard, Tables, checked_labels,
};
use crate::logging::{Level, log_message};
use crate::{Definition, Kind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::locks;
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::histogram::float::FloatTotals;
use tachometer_model::layout::{Labels, ValueSource};

/// The items removed from a registry. Drop this after the registry's locks are released, because a
/// callback's destructor may use the registry.
#[derive(Debug, Default)]
#[must_use]
pub(super) struct RemovedItems {
    pub(super) hooks: Vec<CollectorHook>,
    pub(super) callbacks: Vec<Arc<Registration>>,
    pub(super) scopes: Vec<ScopeContents>,
    watches: DueWatches,
}

impl Registry {
    /// Unregisters everything that was registered through this [scope](Registry::scope), or through
    /// any other view of the registry that has all of this scope's labels: series, families, gauge
    /// callbacks and [collectors](Registry::before_snapshots).
    ///
    /// A series ends with its last owner. If another call of `scope` has made a scope with the same
    /// labels, whatever was also registered through that one stays, unless it has been unregistered
    /// or dropped. A component can therefore be created before the one that it replaces is
    /// unregistered. Clones of a scope are one owner. A scope through which nothing was ever
    /// registered removes what any scope with its labels has. In either case, a series stays if it was
    /// also registered through a view that lacks one of those labels.
    ///
    /// The series appear with their final values in one more snapshot, and are then removed. Gauge
    /// callbacks are called once more for that snapshot, but collectors are not called again.
    /// If no engine is running, the series are removed at once.
    ///
    /// Handles that still exist remain safe to use, but their updates are no longer exported after
    /// that snapshot. Their memory is freed when they are dropped.
    ///
    /// The scope can be used again, and its series then start from zero. A new gauge or up-down
    /// counter replaces the old one at once. A new counter or histogram is withheld until a
    /// snapshot has reported the old one's final value. Updates made in the meantime are kept.
    /// Until that snapshot, a metric's name cannot be registered with a different definition.
    ///
    /// If a counter, histogram or summary is removed several times between two snapshots, the next
    /// snapshot shows the combined totals.
    ///
    /// Unregistering a handle, a family, a bundle or a probe also leaves what another owner has. Each
    /// registered bundle and probe is an owner until it is unregistered or dropped. Any other handle
    /// belongs to the scope that it was registered through. Two handles of one scope, or of a registry
    /// without labels, have the same owner, so unregistering either affects both. A series also stays
    /// in a family that has not been dropped, unless the handle comes from a family or from a registry
    /// without labels.
    ///
    /// `Operations`, peak gauges in a struct, and the adapters share their state between scopes
    /// with equal labels, because those scopes export the same series. That state and its series
    /// end with the last scope that uses them.
    ///
    /// A view without labels cannot be unregistered. On such a view, this method only logs a
    /// warning.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Engine, ManualClock, Registry};
    /// let registry = Registry::new();
    /// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
    /// let group = registry.scope([("group", "orders/7")])?;
    /// group.counter("commits_total", "Commits.")?.add(3);
    /// group.unregister();
    /// assert_eq!(engine.refresh().counter("commits_total")?, 3);
    /// assert!(engine.refresh().is_empty());
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn unregister(&self) {
        if self.scope.is_empty() {
            let message = "ignored `unregister` on a registry without labels; call it on a scope, \
                           a bundle or a handle";
            return log_message(Level::Warn, message);
        }
        let is_replaced = self.carried.as_ref().is_some_and(|carried| carried.unregister());
        self.inner.unregister_with(|tables, removed| {
            let peers = self.holder_if_used().map(|_| SparedBy::Peers(&self.scope));
            let spared = if is_replaced { Some(SparedBy::Any) } else { peers };
            if let Some(owner) = &self.owner {
                owner.release();
            }
            for contents in tables.scopes.take_unspared(&self.scope, spared) {
                for dynamic_family in &contents.families {
                    dynamic_family.end(tables, removed);
                }
                for registration in contents.registrations.iter().filter_map(Weak::upgrade) {
                    tables.leave(&registration, |home| *home == contents.scope.labels, removed);
                }
                let hooks =
                    contents.collectors.keys().filter_map(|id| tables.collectors.remove(*id));
                removed.hooks.extend(hooks);
                tables.recall_standby(&contents.scope.labels, removed);
                removed.scopes.push(contents);
            }
            // The scope's component has gone, so no late update may bring an adapter's series back.
            removed.watches.cancel();
        });
    }

    /// Whether this scope has a series or a family of the metric `name` that is older than the
    /// [ID](tachometer_model::layout::next_id) `id`. This visits all series of the metric.
    pub(crate) fn had_series_before(&self, name: &str, id: u64) -> bool {
        let is_older = |registration: &Arc<Registration>| {
            registration.serial_number() < id
                && !registration.has(Flag::Ended)
                && registration.scope.as_ref().is_some_and(|scope| scope.labels == self.scope)
        };
        self.inner.with_tables(|tables| {
            tables.families.get(name).is_some_and(|metric| {
                let families = metric.dynamic_families.iter().map(|it| it.family.registration());
                metric.all_series().map(|series| &series.registration).chain(families).any(is_older)
            })
        })
    }

    /// Unregisters the series `name` that has exactly `labels` and the labels of this scope. This
    /// removes series that have no handle, such as a [callback
    /// gauge](crate::MetricBuilder::gauge_from) or an info metric.
    ///
    /// The series ends as described for [`Registry::unregister`], and so do the other series of its
    /// enum family or state set. Returns `false` if there is no such series, or if it belongs to a
    /// `static` handle, or was read from another program.
    ///
    /// To remove all metrics of a component, prefer to register them through a scope and
    /// [unregister the scope](Registry::unregister).
    ///
    /// ```
    /// use tachometer::Registry;
    /// let registry = Registry::new();
    /// let depth = || registry.metric("queue_depth", "Queued jobs.").label("queue", "mail");
    /// depth().gauge_from(|| 900.0)?;
    /// assert!(registry.unregister_series("queue_depth", &[("queue", "mail")]));
    /// depth().gauge_from(|| 3.0)?;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn unregister_series(&self, name: &str, labels: &[(&str, &str)]) -> bool {
        let labels = labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        let labels = self.scope.iter().cloned().chain(labels).collect();
        let Ok(labels) = checked_labels(labels, Kind::Gauge) else { return false };
        self.inner.unregister_with(|tables, removed| {
            let Some(family) = tables.families.get(name) else { return false };
            let Some(series) = family.live_series((&labels).into()) else { return false };
            let registration = series.registration.clone();
            tables.release_standby(self, name, &labels);
            let can_end = registration.can_end();
            // The members of a family have no owners of their own.
            let has_home = !tables.scopes.homes_of(&registration).is_empty();
            tables.release(self.holder_if_used().filter(|_| has_home), &registration, removed);
            if let Some(scope) = &registration.scope {
                tables.recall_standby(&scope.labels, removed);
            }
            can_end
        })
    }
}

impl SlotGuard {
    /// Unregisters the series in these slots, and those that were registered together with them,
    /// unless another owner than `holder` has them too.
    pub(crate) fn unregister(&self, holder: Option<&Holder>) {
        for registration in self.owners() {
            if let Some(registry) = registration.scope.as_ref().and_then(|scope| scope.registry()) {
                registry.unregister_with(|tables, removed| {
                    tables.release(holder, registration, removed)
                });
            }
        }
    }
}

impl RegistryInner {
    /// Locks the registry and calls `end`, which ends some series. If no engine is running, removes
    /// the ended series immediately, because no snapshot would ever remove them.
    pub(super) fn unregister_with<T>(
        &self,
        end: impl FnOnce(&mut Tables, &mut RemovedItems) -> T,
    ) -> T {
        let mut removed = RemovedItems::default();
        let setup = locks::setup();
        let mut tables = self.lock();
        let result = end(&mut tables, &mut removed);
        let has_engine = tables.has_engine();
        let registrations = if has_engine { Vec::new() } else { tables.remove_ended(usize::MAX) };
        drop((tables, setup));
        removed.watches.call();
        // The series of collectors end here, because a snapshot in progress may delay the destructors.
        removed.hooks.iter().filter_map(|hook| hook.output.as_ref()).for_each(|it| it.end());
        drop((registrations, removed));
        if !has_engine {
            locks::reclaim_if_due();
        }
        result
    }

    /// The number of registrations that have ended and are still exported. The caller holds
    /// [`locks::cutter`].
    pub(crate) fn ended_count(&self) -> usize {
        self.lock().ended.len()
    }

    /// Whether the next snapshot would withhold a series, because an ended series has its labels.
    pub(crate) fn withholds_series(&self) -> bool {
        self.with_tables(|tables| {
            tables.families.values().any(|family| {
                family.waiting.iter().any(|series| {
                    let waiting = &series.registration;
                    !waiting.has(Flag::Ended)
                        || (family.series.get(series.labels()))
                            .is_some_and(|shown| waiting.needs_own_snapshot(&shown.registration))
                })
            })
        })
    }

    /// Whether some series have ended and are still exported.
    pub(crate) fn has_ended_series(&self) -> bool {
        self.with_tables(|tables| !tables.ended.is_empty())
    }

    /// Adds the final values of waiting series to the exported series that have the same labels.
    ///
    /// A counter or histogram can be registered and unregistered many times between two snapshots.
    /// Snapshots export only the oldest series with those labels, and the newer series wait behind
    /// it. Merging lets one snapshot show the sum of all that have ended.
    ///
    /// Only the first `ended_count` entries in the queue of ended registrations are considered.
    pub(crate) fn merge_ended(&self, ended_count: usize, cutter: &mut Cutter) {
        for start in (0..ended_count).step_by(CHUNK_LEN) {
            let mut merges = Vec::new();
            let mut histograms = Vec::new();
            let mut tables = self.lock();
            for registration in tables.ended.range(start..ended_count.min(start + CHUNK_LEN)) {
                let Some(family) = tables.families.get(&registration.definition.name) else {
                    continue;
                };
                // A superseded series has no final value, because a later series continues it.
                // Neither has a gauge that was replaced.
                if family.waiting.is_empty()
                    || registration.has(Flag::Superseded)
                    || registration.is_recorded_gauge()
                {
                    continue;
                }

                for (index, labels) in registration.labels().enumerate() {
                    let Some(exported) = family.series.get(labels) else { continue };
                    if exported.belongs_to(registration) {
                        continue;
                    }
                    if registration.needs_own_snapshot(&exported.registration) {
                        if let Some(slots) = registration.borrowed() {
                            slots.state().is_deferred = true;
                        }
                    } else if registration.definition.kind == Kind::Summary
                        && labels.get("quantile").is_some()
                    {
                        // Quantiles from another library cannot be combined, so keep the latest.
                        if let (ValueSource::External(later), ValueSource::External(exported)) =
                            (registration.source(index), exported.source())
                            && let Some(value) = later.scalar()
                        {
                            exported.set_scalar(value);
                        }
                    } else {
                        let from = registration.source(index);
                        let to = exported.source();
                        if let (&ValueSource::Histogram(from), &ValueSource::Histogram(to)) =
                            (from.storage(), to.storage())
                        {
                            histograms.push((from, exported.registration.clone(), to));
                        }
                        if let Some((from, to)) =
                            registration.summary().zip(exported.registration.summary())
                        {
                            to.merge(from, cutter);
                        }
                        let definition = registration.definition.clone();
                        merges.push((from.storage().clone(), to.storage().clone(), definition));
                    }
                }
            }

            for (from, owner, to) in &histograms {
                if let Some((from, to)) = tables.omitted.merge(*from, owner, *to) {
                    (0..from.len)
                        .for_each(|cell| cutter.merge_scalar(from.slot + cell, to.slot + cell));
                }
            }
            drop(tables);
            for (from, to, definition) in merges {
                merge_value(cutter, &from, &to, &definition);
            }
        }
    }

    /// Removes the oldest `ended_count` registrations that have ended. Their final values must be
    /// in a snapshot. The caller holds [`locks::cutter`], and must drop the result after releasing
    /// that lock.
    #[must_use]
    pub(crate) fn remove_ended(&self, ended_count: usize) -> Vec<Arc<Registration>> {
        let mut removed = Vec::new();
        for start in (0..ended_count).step_by(CHUNK_LEN) {
            removed.append(&mut self.lock().remove_ended(CHUNK_LEN.min(ended_count - start)));
        }
        removed
    }
}

/// Adds the value of the series `from` to the series `to` of the metric `definition`.
fn merge_value(cutter: &mut Cutter, from: &ValueSource, to: &ValueSource, definition: &Definition) {
    use ValueSource::{Buckets, External, Histogram, Integer, Scalar};
    let width = width_of(definition);
    match (from, to) {
        (&Scalar(from), &Scalar(to)) | (&Integer { slot: from, .. }, &Integer { slot: to, .. }) => {
            cutter.merge_scalar(from, to);
        }
        (&Buckets { slot, hdr_slot }, &Buckets { slot: to, hdr_slot: NO_HDR_SLOT }) => {
            let totals = FloatTotals::in_cut(cutter, slot, hdr_slot as usize, definition.bounds());
            for (slot, amount) in (to..).zip(totals.to_cells(definition.bounds(), definition.unit))
            {
                cutter.add_to_scalar(slot, amount);
            }
        }
        (&Buckets { slot: from, hdr_slot: from_hdr }, &Buckets { slot: to, hdr_slot: to_hdr }) => {
            for offset in 0..width {
                cutter.merge_scalar(from + offset, to + offset);
            }
            cutter.merge(from_hdr as usize, to_hdr as usize);
        }
        (&Histogram(from), &Histogram(to)) => {
            for offset in 0..width {
                cutter.merge(from + offset, to + offset);
            }
        }
        (External(from), External(to)) => to.add(from),
        _ => {}
    }
}

impl Tables {
    /// Releases the claim that `holder` has of `registration`, and ends that unless another owner, or
    /// a family that the application still holds, has it. Without a `holder`, it ends regardless.
    fn release(
        &mut self,
        holder: Option<&Holder>,
        registration: &Arc<Registration>,
        removed: &mut RemovedItems,
    ) {
        let mut leaving = self.scopes.homes_of(registration).to_vec();
        let home_count = leaving.len();
        leaving.retain(|home| {
            if holder.is_none_or(|holder| holder.has_only_labels_of(home)) {
                return self.scopes.release(home, holder, registration);
            }
            // A registry without labels makes no claims, so any handle but the caller's may be its own.
            let is_claimed = home.is_empty() && registration.handle_count() > 1
                || (self.scopes.get_mut(home))
                    .is_some_and(|it| it.owners.is_spared(Item::of(registration), SparedBy::Any));
            !is_claimed
        });
        if leaving.len() < home_count
            || holder.is_some() && self.families_with(registration).any(DynamicFamily::is_held)
        {
            self.leave(registration, |home| leaving.contains(home), removed);
        } else {
            self.end(registration, removed);
        }
    }

    /// Takes `registration` out of the [homes](super::contents::Scopes::homes_of) in `leaving`, and
    /// ends it unless another home or a family has it.
    fn leave(
        &mut self,
        registration: &Arc<Registration>,
        leaving: impl Fn(&Labels) -> bool,
        removed: &mut RemovedItems,
    ) {
        if registration.memberships().load(Ordering::Relaxed) == 0
            && self.scopes.homes_of(registration).iter().all(&leaving)
        {
            self.end_non_member(registration, removed);
        } else if registration.can_end() {
            self.scopes.leave(registration, leaving, &mut removed.scopes);
        }
    }

    /// Ends the series of `registration`. Also removes them from any family with dynamic labels.
    /// Returns `false` if the series have already ended, or [cannot end](Registration::can_end).
    fn end(&mut self, registration: &Arc<Registration>, removed: &mut RemovedItems) -> bool {
        if registration.can_end() {
            self.families_with(registration).for_each(|it| it.remove_members_of(registration));
        }
        self.end_non_member(registration, removed)
    }

    /// Returns the families that may have a series of `registration` as a member.
    fn families_with<'a>(
        &'a self,
        registration: &'a Registration,
    ) -> impl Iterator<Item = &'a Arc<DynamicFamily>> {
        let name = &registration.definition.name;
        let creator =
            registration.scope.as_ref().filter(|_| registration.has(Flag::CreatedByFamily));
        let creators = creator.into_iter().flat_map(|scope| self.scopes.families_of(scope));
        let adopters = self.adopters.get(registration.serial_number()).into_iter().flatten();
        let adopters = adopters.filter_map(move |labels| {
            Some(&self.families.get(name)?.dynamic_families.get(labels.into())?.family)
        });
        creators.filter(move |family| family.name() == name).chain(adopters)
    }

    /// Like [`Tables::end`], for series that are not currently members of a family.
    pub(super) fn end_non_member(
        &mut self,
        registration: &Arc<Registration>,
        removed: &mut RemovedItems,
    ) -> bool {
        if !registration.can_end() {
            return false;
        }
        self.push_ended(registration);
        self.adopters.remove(registration);
        removed.watches.add(self, registration);
        self.scopes.leave(registration, |_| true, &mut removed.scopes);
        true
    }

    /// Marks `registration` as ended and queues it for removal.
    pub(super) fn push_ended(&mut self, registration: &Arc<Registration>) {
        registration.set(Flag::Ended);
        self.ended.push_back(registration.clone());
    }

    /// Removes the oldest registrations that have ended, at most `limit`. The result must be
    /// dropped after the registry's locks are released.
    #[must_use]
    pub(super) fn remove_ended(&mut self, limit: usize) -> Vec<Arc<Registration>> {
        let registrations: Vec<_> = self.ended.drain(..limit.min(self.ended.len())).collect();
        if self.ended.is_empty() {
            self.ended.shrink_to(CHUNK_LEN);
        }
        for registration in &registrations {
            // A deferred series still needs a snapshot of its own, so queue it again.
            let state = registration.borrowed().and_then(BorrowedSlots::existing_state);
            if state.is_some_and(|mut state| std::mem::take(&mut state.is_deferred)) {
                self.ended.push_back(registration.clone());
                continue;
            }
            for labels in registration.labels() {
                self.remove(registration, labels);
            }
            self.remove_family_if_unused(&registration.definition.name);
        }
        registrations
    }
}

impl Registration {
    /// Whether the final value of this registration needs a snapshot of its own, because it cannot
    /// be added to that of `exported`.
    fn needs_own_snapshot(&self, exported: &Registration) -> bool {
        let is_float = |slots: &BorrowedSlots| slots.series().is_float_counter();
        // Only standalone series, whose slots the registry borrows, can prevent a merge:
        // - The application could register this series again, and would then continue its count.
        // - Merging would change the totals of `exported`, which its handles can still read.
        // - One counter stores a float and the other an integer.
        self.is_resumable()
            || exported.borrowed().is_some_and(|exported| {
                exported.is_shared()
                    || self.borrowed().is_some_and(|slots| is_float(slots) != is_float(exported))
            })
    }

    /// Whether the series are live and may be unregistered. They can be unregistered only if they
    /// were registered through a scope and nothing, such as a `static` handle, has pinned them.
    fn can_end(&self) -> bool {
        self.scope.is_some() && !self.has(Flag::Ended) && !self.has(Flag::Pinned)
    }
}
