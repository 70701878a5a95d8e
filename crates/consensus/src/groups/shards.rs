//! Stores the rows of a node's groups, and scans and searches them.

use super::group::Group;
use super::nodes::{NodeNumber, Nodes};
use super::row::{Row, Scan};
use super::totals::ScanTotals;
use super::trouble::{Condition, Conditions};
use crate::time::{Instant, now};
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_adapters::probes::Latency;
use tachometer_catalogue::raft::rows::{Found, Search};
use tachometer_catalogue::thresholds::Latencies;
use tachometer_engine::Registry;
use tachometer_support::sync::{Mutex, MutexGuard};

/// The number of parts into which the table of groups is split. Each has its own lock and its own
/// collector. So registering a group waits for the scan of only one part, and no collector runs so
/// long that it is taken for a blocked one.
pub(super) const SHARDS: usize = 16;

/// The number of successive rows that go to one shard. Their probes are neighbours in memory, which
/// shortens the time that a scan waits for the page tables.
const RUN_OF_ROWS: usize = 256;

/// How many rows ahead a scan prefetches. It prefetches a row's probe twice this far ahead, and
/// then the row's links this far ahead.
const PREFETCH_DISTANCE: usize = 3;

pub(super) struct Shards {
    latency: Arc<Latency>,
    pub nodes: Mutex<Nodes>,
    shards: [Mutex<Shard>; SHARDS],
    /// Where each row is. Lock this after a shard, and change an entry only while its shard is
    /// locked.
    index: Mutex<Index>,
}

#[derive(Default)]
struct Shard {
    rows: Vec<Row>,
    totals: ScanTotals,
    scanned_at: Instant,
}

#[derive(Default)]
struct Index {
    /// The shard of each row, and its position there.
    places: HashMap<Arc<str>, (usize, usize)>,
    insertions: usize,
}

/// Hashes a group's name. The hash breaks ties in choosing the troubled groups that get series of
/// their own. Do not change the function: nodes of different releases must choose the same groups.
fn hash(name: &str) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let mut hash = 0_u64;
    for byte in name.bytes() {
        hash = (hash.rotate_left(29) ^ u64::from(byte)).wrapping_mul(GOLDEN_RATIO);
    }
    hash
}

impl Shards {
    pub fn new(registry: &Registry) -> Shards {
        Shards {
            latency: Latency::shared(registry),
            nodes: Mutex::default(),
            shards: Default::default(),
            index: Mutex::default(),
        }
    }

    /// Locks the shard of the row `name`, and returns the row's position.
    fn locate(&self, name: &str) -> Option<(MutexGuard<'_, Shard>, usize)> {
        loop {
            let (expected, _) = *self.index.lock().places.get(name)?;
            let locked = self.shards[expected].lock();
            let (shard, position) = *self.index.lock().places.get(name)?;
            if shard == expected {
                return Some((locked, position));
            }
        }
    }

    fn remove_at(&self, shard: &mut Shard, position: usize) -> Arc<Group> {
        let removed = shard.rows.swap_remove(position).group;
        let places = &mut self.index.lock().places;
        if let Some(place) = places.remove(&removed.name)
            && let Some(moved) = shard.rows.get(position)
        {
            places.insert(moved.group.name.clone(), place);
        }
        removed
    }

    fn limits(&self) -> Latencies {
        Latencies::expecting(self.latency.get().as_secs_f64())
    }

    /// Adds a row, in place of any with the same name.
    pub fn insert(&self, group: &Arc<Group>) {
        group.timeline.sampling.expect(&self.limits());
        while !self.insert_if_new(group) {
            if let Some(replaced) = self.remove(&group.name, |_| true) {
                replaced.collect();
            }
        }
    }

    fn insert_if_new(&self, group: &Arc<Group>) -> bool {
        let shard = self.index.lock().insertions / RUN_OF_ROWS % SHARDS;
        let rows = &mut self.shards[shard].lock().rows;
        let mut index = self.index.lock();
        if index.places.contains_key(&group.name) {
            return false;
        }
        index.insertions = index.insertions.wrapping_add(1);
        index.places.insert(group.name.clone(), (shard, rows.len()));
        rows.push(Row::new(group, hash(&group.name)));
        true
    }

    /// Removes and returns the group `name`, if `is_meant` accepts it.
    pub fn remove(&self, name: &str, is_meant: impl Fn(&Arc<Group>) -> bool) -> Option<Arc<Group>> {
        let (mut shard, position) = self.locate(name)?;
        is_meant(&shard.rows[position].group).then(|| self.remove_at(&mut shard, position))
    }

    pub fn with_row<T>(&self, name: &str, visit: impl FnOnce(&mut Row) -> T) -> Option<T> {
        let (mut shard, position) = self.locate(name)?;
        Some(visit(&mut shard.rows[position]))
    }

    /// Returns the conditions of `group`, unless its row is gone.
    pub fn conditions_of(&self, group: &Arc<Group>) -> Option<Conditions> {
        self.with_row(&group.name, |row| Arc::ptr_eq(&row.group, group).then_some(row.conditions))?
    }

    /// Records whether `group` has series of its own, and corrects the `totals`, which have counted
    /// it under its former conditions.
    pub fn set_promoted(&self, group: &Arc<Group>, is_promoted: bool, totals: &mut ScanTotals) {
        self.with_row(&group.name, |row| {
            if Arc::ptr_eq(&row.group, group) {
                let before = std::mem::take(totals.with_conditions(row.conditions));
                // Move one count to the new conditions. There may be none, if the row is newer than
                // the totals.
                let moved = before.min(1);
                *totals.with_conditions(row.conditions) = before - moved;
                row.conditions.set(Condition::Promoted, is_promoted);
                *totals.with_conditions(row.conditions) += moved;
            }
        });
    }

    pub fn scan(&self, shard: usize) {
        let shard = &mut *self.shards[shard].lock();
        let now = now();
        let elapsed = now - std::mem::replace(&mut shard.scanned_at, now);
        let mut scan = Scan::new(now, elapsed, self.limits(), &self.nodes);
        let mut position = 0;
        while position < shard.rows.len() {
            if let Some(ahead) = shard.rows.get(position + 2 * PREFETCH_DISTANCE) {
                ahead.prefetch();
                shard.rows[position + PREFETCH_DISTANCE].prefetch_links();
            }
            if shard.rows[position].scan(&mut scan) {
                position += 1;
            } else {
                self.remove_at(shard, position);
            }
        }
        shard.totals = scan.totals;
    }

    /// Returns the sum of the last scans of all shards.
    pub fn totals(&self) -> ScanTotals {
        let mut totals = ScanTotals::default();
        for shard in &self.shards {
            totals.add(&shard.lock().totals);
        }
        totals
    }

    /// Forgets the nodes that no row has, except those that are `kept`.
    pub fn sweep_nodes(&self, kept: &[NodeNumber]) {
        self.nodes.lock().begin_sweep();
        for shard in &self.shards {
            let shard = shard.lock();
            let nodes = &mut *self.nodes.lock();
            for row in &shard.rows {
                row.keep_nodes(nodes);
            }
        }
        let mut nodes = self.nodes.lock();
        for node in kept {
            nodes.keep(*node);
        }
        nodes.end_sweep();
    }

    /// Adds the rows that match `search` to `found`, each with these `labels`.
    pub fn find(&self, search: Search<'_>, labels: &[(String, String)], found: &mut Found) {
        let wanted = search.condition.map(Conditions::named);
        for shard in &self.shards {
            let shard = shard.lock();
            let mut matches = Vec::new();
            for (position, row) in shard.rows.iter().enumerate() {
                let name = &row.group.name;
                if wanted.is_none_or(|wanted| row.conditions.has_any(wanted))
                    && search.matches(name)
                {
                    matches.push((search.order(name, row.conditions.worst()), position));
                }
            }
            found.total += shard.rows.len();
            found.matches += matches.len();
            if matches.len() > search.limit {
                matches.select_nth_unstable(search.limit);
                matches.truncate(search.limit);
            }
            for (_, position) in matches {
                let row = &shard.rows[position];
                found.rows.push(row.describe(labels, &self.nodes));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::series::Series;

    #[test]
    fn the_table_of_nodes_shrinks_to_those_in_use() {
        let registry = Registry::new();
        let (shards, series) = (Shards::new(&registry), Series::register(&registry).unwrap());
        let add = |name: &str| {
            let group = Arc::new(Group::new(name.into(), &series, false));
            group.timeline.summarize(|summary| summary.node = Some(name.into()));
            shards.insert(&group);
            shards.scan(0);
        };
        for number in 0..100 {
            add(&number.to_string());
        }
        for number in (0..100).filter(|number| *number != 3) {
            shards.remove(&number.to_string(), |_| true);
        }
        shards.sweep_nodes(&[0]);
        add("new");
        let nodes = shards.nodes.lock();
        let names = Vec::from_iter((0..nodes.end()).map(|number| nodes.name(number)));
        assert_eq!(names, [Some("0"), Some("new"), None, Some("3")]);
    }
}
