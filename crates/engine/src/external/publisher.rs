//! Publishes external values in a registry's snapshots, and reports the series that the registry
//! refuses.

use super::succession::{Legacy, Succession};
use super::{Cause, Collected, CollectedFamily, Refusal};
use crate::Registry;
use crate::degraded::{Condition, Part, registry_condition};
use crate::limits::LARGE_FAMILY_SERIES;
use crate::logging::Level;
use crate::registry::attached::loosely_attached;
use crate::registry::configure::{chosen_family_limit, configured_family_limit};
use crate::registry::dynamic::size::FamilySize;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::locks;
use tachometer_kernel::time::Instant;
use tachometer_support::sync::ForkLock;

/// A [`Collected`] that threads can share, and that a forked child can keep using. It reports
/// monitoring as degraded while the registry refuses any of its series.
#[derive(Debug)]
pub struct Publisher {
    registry: crate::WeakRegistry,
    state: ForkLock<State>,
}

#[derive(Debug)]
struct State {
    collected: Collected,
    /// The condition that reports refused series, with the value of [`locks::forks`] when it was
    /// created. It is created on the first refusal, and a forked child creates its own.
    refusal_condition: Option<(u64, Arc<Condition>)>,
    /// When the current series were published, or `None` if they are left out.
    published_at: Option<Instant>,
    is_closed: bool,
    /// The metrics that have had [`LARGE_FAMILY_SERIES`].
    large_metrics: BTreeSet<String>,
    /// `Some` for a collector.
    succession: Option<Arc<Succession>>,
    /// `Some` while the collector is an [heir](super::succession).
    legacy: Option<Arc<Legacy>>,
}

impl State {
    /// Replaces all series, and resumes those that an earlier collector has left.
    #[inline]
    fn update(&mut self, families: &[CollectedFamily]) -> Vec<Refusal> {
        let collected = &mut self.collected;
        let refusals = match &self.legacy {
            Some(legacy) => legacy.lend(|totals| {
                std::mem::swap(&mut collected.table.inherited, totals);
                let refusals = collected.update(families);
                std::mem::swap(&mut collected.table.inherited, totals);
                refusals
            }),
            None => collected.update(families),
        };
        let has_conflict = refusals.iter().any(|refusal| refusal.cause == Cause::Conflict);
        self.legacy = self.succession.as_ref().filter(|_| has_conflict).map(|it| it.join());
        refusals
    }

    #[inline]
    fn interrupt(&mut self) {
        self.published_at = None;
        self.collected.table.interrupt(|_| ());
    }
}

impl Publisher {
    /// Creates a publisher that holds a weak reference to `registry`.
    #[inline]
    pub fn new(registry: &Registry) -> Publisher {
        let mut collected = Collected::new(registry);
        collected.table.resumes_omitted = true;
        Publisher::of(collected, registry)
    }

    /// Like [`Publisher::new`], for a collector, which may [replace](super::succession) another.
    #[inline]
    pub(super) fn of_collector(registry: &Registry) -> Publisher {
        let succession = loosely_attached::<Succession>(registry);
        let publisher = Publisher::new(registry);
        let mut state = publisher.state.lock();
        (state.legacy, state.succession) = (Some(succession.join()), Some(succession));
        drop(state);
        publisher
    }

    /// Like [`Publisher::new`], for a caller that omits a series only when it has ended.
    #[cfg(feature = "standalone")]
    #[inline]
    pub(crate) fn without_gaps(registry: &Registry) -> Publisher {
        Publisher::of(Collected::new(registry), registry)
    }

    #[inline]
    fn of(collected: Collected, registry: &Registry) -> Publisher {
        let state = State {
            collected,
            refusal_condition: None,
            published_at: None,
            is_closed: false,
            large_metrics: BTreeSet::new(),
            succession: None,
            legacy: None,
        };
        Publisher { registry: registry.downgrade(), state: ForkLock::new(state) }
    }

    /// Calls `change` under the lock, unless the publisher is closed or the registry was dropped.
    /// `change` must not log, because a logger may record metrics.
    fn with_state<T>(&self, change: impl FnOnce(&Registry, &mut State) -> T) -> Option<T> {
        // Dropping the last reference to a registry runs the application's destructors. `registry`
        // is declared first, so that it is dropped after the lock is released.
        let registry = self.registry.upgrade()?;
        let mut state = self.state.lock();
        (!state.is_closed).then(|| change(&registry, &mut state))
    }

    /// Replaces all series by those of `families`. A counter or histogram that was omitted for a
    /// while resumes, unless its value has fallen.
    #[inline]
    pub fn publish(&self, families: &[CollectedFamily]) {
        self.publish_with(|_, state| state.update(families));
    }

    /// Like [`Publisher::publish`], but refuses the series of a metric beyond the registry's limit for
    /// a family, and warns about a large metric as a family does.
    #[inline]
    pub(super) fn publish_limited(&self, families: &mut [CollectedFamily]) {
        self.publish_with(|registry, state| {
            let mut refusals =
                state.collected.truncate(families, configured_family_limit(registry));
            refusals.extend(state.update(families));
            refusals
        });
        for CollectedFamily { name, series, .. } in families {
            if series.len() >= LARGE_FAMILY_SERIES
                && let Some((true, limit)) = self.with_state(|registry, state| {
                    (state.large_metrics.insert(name.clone()), chosen_family_limit(registry))
                })
            {
                let mut labels = series.iter().map(|(labels, _)| &labels[..]);
                let mut size = FamilySize::default();
                labels.clone().for_each(|labels| size.add(labels));
                size.warn_if_large(name, limit, &mut labels);
            }
        }
    }

    /// Calls `update`, and reports the refusals that it returns.
    fn publish_with(&self, update: impl FnOnce(&Registry, &mut State) -> Vec<Refusal>) {
        let outcome = self.with_state(|registry, state| {
            // A series that an earlier reading lacked may still have been counting then.
            state.collected.table.has_earlier_totals = registry.inner.had_snapshot();
            let mut refusals = update(registry, state);
            let State { refusal_condition, published_at, .. } = state;
            *published_at = Some(Instant::now());
            // A duplicate of a process metric is not worth reporting.
            refusals.retain(|refusal| {
                refusal.cause == Cause::Invalid || !is_process_metric(&refusal.name)
            });
            refusal_condition.take_if(|(generation, _)| *generation != locks::forks());
            if !refusals.is_empty() && refusal_condition.is_none() {
                let recovery = "series are no longer omitted from snapshots";
                let condition = registry_condition(registry, Part::Engine, recovery);
                *refusal_condition = Some((locks::forks(), Arc::new(condition)));
            }
            refusal_condition.as_ref().map(|(_, condition)| (condition.clone(), refusals))
        });

        let Some((condition, refusals)) = outcome.flatten() else { return };
        let Some(Refusal { error, .. }) = refusals.first() else { return condition.clear() };
        let description = match refusals.len() {
            1 => format!("a series is omitted from snapshots: {error}"),
            count => format!("{count} series are omitted from snapshots; the first: {error}"),
        };
        condition.raise(Level::Warn, description);
    }

    /// Removes all series, for use when their values cannot be read. The next
    /// [`publish`](Publisher::publish) resumes the counters and histograms, so that their earlier
    /// values are not counted again.
    #[inline]
    pub fn interrupt(&self) {
        self.with_state(|_, state| state.interrupt());
    }

    /// Like [`Publisher::interrupt`], but only if the series were published more than `age` ago.
    #[inline]
    pub(super) fn interrupt_if_older_than(&self, age: Duration) {
        // The age is checked under the lock, so that a result that has just arrived stays.
        self.with_state(|_, state| {
            if state.published_at.is_some_and(|published_at| published_at.elapsed() > age) {
                state.interrupt();
            }
        });
    }

    /// Ends all series. Afterwards, no method of this publisher has any effect.
    #[inline]
    pub fn close(&self) {
        self.with_state(|_, state| {
            state.legacy = None;
            match &state.succession {
                Some(succession) => succession.end(&mut state.collected.table),
                None => state.collected.table.end(),
            }
            state.is_closed = true;
        });
    }
}

/// Returns `true` if `name` belongs to a standard process metric. Several libraries in one
/// program may export these, and one copy is enough, so omitting a duplicate does not degrade
/// monitoring.
#[inline]
pub fn is_process_metric(name: &str) -> bool {
    name.starts_with("process_")
}
