//! Decides which series of a log to keep when they do not all fit in memory.
//!
//! The store treats every series as live until the log is loaded, and would keep the oldest. The
//! series that ended earliest are therefore evicted here, before the store has to choose.

use super::{Replay, Row, SeriesState};
use crate::store::REFUSED;
use crate::store::policy::AFTER_EVICTION_STEP;

impl Replay<'_> {
    /// Appends the IDs of the series that `row` names to `ids`.
    pub(super) fn resolve_named(
        &mut self,
        ids: &mut Vec<u32>,
        payload: &[u8],
        row: &Row,
    ) -> Result<(), &'static str> {
        let mut may_have_ended = true;
        for named in &row.named {
            let definition = &row.definitions[named.definition];
            let mut id = self.resolver.resolve(&mut self.store, named, definition, payload)?;
            if id == REFUSED && may_have_ended {
                let target = AFTER_EVICTION_STEP.of(self.store.fixed_bytes());
                may_have_ended = self.evict_ended(row.time, target, ids);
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
            self.evict_ended(time, target, ids);
        }
        if self.store.make_space(time) {
            self.forget_evicted(ids);
        }
    }

    /// Evicts series that ended before `time`, earliest first, until the memory of the series is at
    /// most `target`. Returns whether there were any. Such series have no pending changes.
    fn evict_ended(&mut self, time: i64, target: usize, ids: &mut [u32]) -> bool {
        let states = &self.states[self.tier];
        let is_present = |id: u32| states.get(id as usize).is_some_and(|state| state.is_present);
        let all =
            self.store.iter().map(|series| (self.last_seen_ms[series.id as usize], series.id));
        let mut ended = Vec::from_iter(all.filter(|&(seen, id)| seen < time && !is_present(id)));
        if ended.is_empty() {
            return false;
        }
        ended.sort();
        for (_, id) in ended {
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
