//! *Promotes* a few of a node's many groups: gives them series of their own, and ends those when
//! they are no longer needed. A group is promoted if it is pinned, or if it was chosen as an
//! example of a trouble.

use super::group::{Group, scope_of};
use super::remainder::Remainder;
use super::shards::Shards;
use super::totals::ScanTotals;
use super::trouble::{Condition, Conditions};
use crate::series::Series;
use crate::time::{Instant, now};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Error, Gauge, Registry, WeakRegistry};

/// The number of groups that can be promoted besides the pinned ones. `raft_groups` counts the
/// others.
const MAX_PROMOTED: usize = 48;
/// A group keeps its series for this long after it was last needed, so that its alerts can resolve.
const HOLD: Duration = Duration::from_secs(60);
/// A group that has been promoted as an example of a trouble for this long may have fired an alert.
/// It then keeps its own series while the trouble lasts, even if other groups become the examples.
const ESTABLISHED: Duration = Duration::from_secs(4);

pub(super) struct Promotions {
    /// The registry in which each group gets its scope.
    registry: WeakRegistry,
    promoted: BTreeMap<Arc<str>, Promoted>,
    /// The series of groups that are no longer promoted. They stay registered for as long as a
    /// thread may still record into them.
    ending: BTreeMap<Arc<str>, Arc<Series>>,
    has_logged: bool,
}

struct Promoted {
    group: Arc<Group>,
    series: Arc<Series>,
    example: Option<Example>,
    listing: Gauge,
}

/// Why and since when a group has series of its own as an example of a trouble.
#[derive(Clone, Copy)]
struct Example {
    /// The most urgent trouble of which the group is an example. `since` is when it became one.
    trouble: Condition,
    since: Instant,
    chosen_at: Instant,
    needed_at: Instant,
}

/// Why a group is to be promoted.
struct Wanted {
    group: Arc<Group>,
    /// The trouble of which the group is an example, or `None` if it is wanted only because it is
    /// pinned.
    trouble: Option<Condition>,
}

impl Promoted {
    fn choose_for(&mut self, trouble: Condition, now: Instant) {
        let since = match self.example {
            Some(example) if example.trouble == trouble => example.since,
            _ => now,
        };
        self.example = Some(Example { trouble, since, chosen_at: now, needed_at: now });
    }
}

impl Example {
    /// Returns whether a group keeps its own series, although it is no longer chosen as an example
    /// of its trouble.
    fn stays(&mut self, conditions: Conditions, now: Instant) -> bool {
        if conditions.has(self.trouble) && (self.chosen_at - self.since).duration() >= ESTABLISHED {
            self.needed_at = now;
            return true;
        }
        // A replica without a quorum loses its series at once. They would page, although the group
        // may be served by a leader that has not promoted it.
        !conditions.has(Condition::NoQuorum) && (now - self.needed_at).duration() < HOLD
    }
}

impl Promotions {
    pub fn new(registry: &Registry) -> Promotions {
        Promotions {
            registry: registry.downgrade(),
            promoted: BTreeMap::new(),
            ending: BTreeMap::new(),
            has_logged: false,
        }
    }

    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.promoted.values().map(|promoted| &*promoted.group)
    }

    pub fn update(
        &mut self,
        shards: &Shards,
        remainder: &Remainder,
        pinned: Vec<Arc<Group>>,
        totals: &mut ScanTotals,
    ) {
        let now = now();
        let places = MAX_PROMOTED + pinned.len();
        let mut wanted = BTreeMap::new();
        for group in pinned {
            wanted.insert(group.name.clone(), Wanted { group, trouble: None });
        }
        for (class, group) in totals.examples() {
            if wanted.len() < places {
                let entry = wanted.entry(group.name.clone());
                let Wanted { trouble, .. } = entry.or_insert(Wanted { group, trouble: None });
                *trouble = Some(trouble.map_or(class.trouble, |other| other.min(class.trouble)));
            }
        }

        for name in self.unneeded(shards, &wanted, places - wanted.len(), now) {
            let Some(Promoted { group, series, listing, .. }) = self.promoted.remove(&name) else {
                continue;
            };
            // The listing must end together with the group's series. Merely dropped, it would
            // outlast them, and a scrape in between would hide the demotion from the rules.
            listing.unregister();
            group.timeline.hand_over(&remainder.series);
            shards.set_promoted(&group, false, totals);
            self.ending.insert(name, series);
        }
        // Unregister the series of ended promotions once no thread holds them. `get_mut` has
        // acquire ordering, so the last updates of those threads are visible here.
        self.ending.retain(|_, series| Arc::get_mut(series).map(|it| it.unregister()).is_none());

        for (name, Wanted { group, trouble }) in wanted {
            if !self.promoted.contains_key(&name) && !self.ending.contains_key(&name) {
                match self.promote(remainder, &group) {
                    Ok(()) => shards.set_promoted(&group, true, totals),
                    Err(error) => self.log(&name, &error),
                }
            }
            if let Some(promoted) = self.promoted.get_mut(&name)
                && let Some(trouble) = trouble
            {
                promoted.choose_for(trouble, now);
            }
        }
    }

    /// Returns the groups that go back to the shared series. At most `spare` of those that are no
    /// longer `wanted` keep their own series for now.
    fn unneeded(
        &mut self,
        shards: &Shards,
        wanted: &BTreeMap<Arc<str>, Wanted>,
        spare: usize,
        now: Instant,
    ) -> Vec<Arc<str>> {
        let mut unneeded = Vec::new();
        let mut staying = Vec::new();
        for (name, promoted) in &mut self.promoted {
            let conditions = shards.conditions_of(&promoted.group);
            if conditions.is_some() && wanted.contains_key(name) {
                continue;
            }
            if let Some(conditions) = conditions
                && let Some(example) = &mut promoted.example
                && example.stays(conditions, now)
            {
                staying.push((now - example.needed_at, example.trouble, name.clone()));
            } else {
                unneeded.push(name.clone());
            }
        }
        staying.sort();
        unneeded.extend(staying.into_iter().skip(spare).map(|(.., name)| name));
        unneeded
    }

    fn promote(&mut self, remainder: &Remainder, group: &Arc<Group>) -> Result<(), Error> {
        let Some(registry) = self.registry.upgrade() else { return Ok(()) };
        let series = Series::register(&scope_of(&registry, &group.name)?)?;
        // Collect before switching to the group's own series, so that what it has done so far is
        // counted in the shared ones.
        group.collect();
        group.timeline.hand_over(&series);
        group.collect();
        let listing = remainder.list(&group.name);
        let promoted = Promoted { group: group.clone(), series, example: None, listing };
        self.promoted.insert(group.name.clone(), promoted);
        Ok(())
    }

    fn log(&mut self, name: &str, error: &Error) {
        if !std::mem::replace(&mut self.has_logged, true) {
            let message = format!(
                "the Raft group {name:?} cannot get series of its own, so it is only counted in raft_groups \
                 (logged once): {error}"
            );
            log_message(Level::Warn, message);
        }
    }
}
