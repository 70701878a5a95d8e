//! Decides which series of a log to keep when they do not all fit in memory.
//!
//! The store treats every series as live until the log is loaded, and would keep the oldest. The
//! series that ended earliest are therefore evicted here, before the store has to choose. Those of
//! [large](crate::store::large) metrics go first, even if they have not ended.

use super::{Replay, Row, SeriesState};
use crate::store::REFUSED;
use crate::store::large::LargeMetrics;
use crate::store::policy::AFTER_EVICTION_STEP;
use crate::store::series::Series;
use std::cmp::Reverse;

impl Replay<'_> {
    /// Appends the IDs of the series that `row` names to `ids`.
    pub(super) fn resolve_named(
        &mut self,
        ids: &mut Vec<u32>,
        payload: &[u8],
        row: &Row,
    ) -> Result<(), &'static str> {
        let mut large = None;
        // Whether an eviction may still make space for a large metric, and for a small one.
        let mut may_make_space = [true; 2];
        for named in &row.named {
            let definition = &row.definitions[named.definition];
            let mut id = self.resolver.resolve(&mut self.store, named, definition, payload)?;
            if id == REFUSED {
                let names = row.named.iter().map(|named| &*row.definitions[named.definition].name);
                let large = large.get_or_insert_with(|| self.large_metrics(names));
                let is_small = !large.has_name(&definition.name);
                let may_make_space = &mut may_make_space[usize::from(is_small)];
                let target = AFTER_EVICTION_STEP.of(self.store.fixed_bytes());
                *may_make_space =
                    *may_make_space && self.evict(row.time, target, large, is_small, ids);
                // The second attempt counts the series again if it still does not fit.
                self.store.retract_refusal();
                id = self.resolver.resolve(&mut self.store, named, definition, payload)?;
            }
            if id != REFUSED {
                self.mark_seen(id, row.time);
            }
            ids.push(id);
        }
        Ok(())
    }

    /// Notes that the stored series `id` existed at `time`.
    pub(super) fn mark_seen(&mut self, id: u32, time: i64) {
        self.last_seen_ms.resize(self.store.series().id_count(), i64::MIN);
        let last_seen = &mut self.last_seen_ms[id as usize];
        *last_seen = time.max(*last_seen);
    }

    /// Enforces the memory limit. The entries of evicted series in `ids` become [`REFUSED`]. All
    /// pending changes must have been flushed.
    pub(super) fn enforce_limit(&mut self, time: i64, ids: &mut [u32]) {
        self.store.expire_and_compress(time);
        if self.store.bytes() > self.store.max_bytes()
            && let Some(target) = self.store.eviction_target()
        {
            self.evict(time, target, &self.large_metrics(std::iter::empty()), true, ids);
        }
        if self.store.make_space(time) {
            self.forget_evicted(ids);
        }
    }

    /// The metrics that have many series in the store, or many among `names`.
    fn large_metrics<'n>(&self, names: impl Iterator<Item = &'n str>) -> LargeMetrics {
        let stored = self.store.iter().map(|series| (&*series.key.definition.name, 1));
        LargeMetrics::of(stored).union(LargeMetrics::of(names.map(|name| (name, 1))))
    }

    /// Evicts series until their memory is at most `target`, and returns whether there were any.
    /// A large metric displaces only the series of large metrics that ended before `time`. If the
    /// space `is_for_small` metrics, their other series follow, and then all that ended.
    fn evict(
        &mut self,
        time: i64,
        target: usize,
        large: &LargeMetrics,
        is_for_small: bool,
        ids: &mut [u32],
    ) -> bool {
        let states = &self.states[self.tier];
        let is_present = |id: u32| states.get(id as usize).is_some_and(|state| state.is_present);
        let rank = |series: &Series| {
            let (is_large, seen) = (large.contains(series), self.last_seen_ms[series.id as usize]);
            let has_ended = seen < time && !is_present(series.id);
            let may_go = if is_for_small { is_large || has_ended } else { is_large && has_ended };
            // Of the series that have not ended, the newest go first.
            let order = if has_ended { Ok((seen, series.id)) } else { Err(Reverse(series.serial)) };
            may_go.then_some((!is_large, order, series.id))
        };
        let mut victims = Vec::from_iter(self.store.iter().filter_map(rank));
        if victims.is_empty() {
            return false;
        }
        victims.sort();
        self.flush_all();
        for (.., id) in victims {
            if self.store.fixed_bytes() > target {
                self.store.evict(id);
            }
        }
        self.forget_evicted(ids);
        true
    }

    /// Forgets the series that the store no longer has, because their IDs may be reused.
    fn forget_evicted(&mut self, ids: &mut [u32]) {
        let is_evicted = |id: u32| self.store.get(id).is_none();
        for id in ids.iter_mut().filter(|id| is_evicted(**id)) {
            *id = REFUSED;
        }
        for states in &mut self.states {
            for (_, state) in (0..).zip(states).filter(|(id, _)| is_evicted(*id)) {
                *state = SeriesState::default();
            }
        }
        for (_, seen) in (0..).zip(&mut self.last_seen_ms).filter(|(id, _)| is_evicted(*id)) {
            *seen = i64::MIN;
        }
        self.resolver.forget(is_evicted);
    }
}
