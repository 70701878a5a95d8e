//! The rows of a node's groups, and the collectors that scan them.

use super::census::{Census, Nodes};
use super::promotion::Promotions;
use super::remainder::Remainder;
use super::row::{Row, Scan};
use super::seat::Group;
use super::trouble::{Condition, Conditions};
use crate::time::{Instant, now};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tachometer_adapters::probes::Latency;
use tachometer_catalogue::raft::rows::{self, Directory, Found, Search, group_directory};
use tachometer_catalogue::thresholds::Latencies;
use tachometer_engine::adapter::{Amendments, add_amending_collector, add_named_collector};
use tachometer_engine::{Error, Registry, WeakRegistry};
use tachometer_support::sync::{Mutex, MutexGuard};

/// Each shard has its own lock and its own collector. So a registration waits for only a part of a scan, and a
/// long scan is not taken for a blocked callback.
const SHARDS: usize = 16;

/// The number of successive rows that go to one shard. Their probes are neighbours in memory, which shortens the
/// time that a scan waits for the page tables.
const RUN_OF_ROWS: usize = 256;

/// The number of rows by which each of the two steps of prefetching runs ahead of the next.
const PREFETCH_DISTANCE: usize = 3;

pub(super) struct Table {
    pub registry: WeakRegistry,
    pub remainder: Remainder,
    /// The groups that the application pins.
    pub pinned: Mutex<BTreeSet<String>>,
    directory: Arc<Directory>,
    latency: Arc<Latency>,
    nodes: Mutex<Nodes>,
    shards: [Mutex<Shard>; SHARDS],
    /// Locked after a shard. An entry changes only while its shard is locked.
    index: Mutex<Index>,
    /// Locked before a shard.
    promotions: Mutex<Promotions>,
}

#[derive(Default)]
struct Shard {
    rows: Vec<Row>,
    census: Census,
    scanned_at: Instant,
}

#[derive(Default)]
struct Index {
    /// The shard of each row, and its position there.
    places: HashMap<Arc<str>, (usize, usize)>,
    insertions: usize,
}

/// Nodes of different releases must agree on this.
fn hash(name: &str) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let mut hash = 0_u64;
    for byte in name.bytes() {
        hash = (hash.rotate_left(29) ^ u64::from(byte)).wrapping_mul(GOLDEN_RATIO);
    }
    hash
}

impl Table {
    pub fn register(registry: &Registry) -> Result<Arc<Table>, Error> {
        let table = Arc::new(Table {
            registry: registry.downgrade(),
            remainder: Remainder::register(registry)?,
            pinned: Mutex::default(),
            directory: group_directory(registry),
            latency: Latency::shared(registry),
            nodes: Mutex::default(),
            shards: Default::default(),
            index: Mutex::default(),
            promotions: Mutex::default(),
        });
        for shard in 0..SHARDS {
            let table = table.clone();
            add_named_collector(registry, "the scan of Raft groups", move || table.scan(shard));
        }
        add_amending_collector(registry, &table, Table::conclude, Table::amend);
        table.directory.add(Arc::<Table>::downgrade(&table));
        Ok(table)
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

    /// Removes the row `name` if it `is_meant`.
    pub fn remove(&self, name: &str, is_meant: impl Fn(&Arc<Group>) -> bool) -> Option<Arc<Group>> {
        let (mut shard, position) = self.locate(name)?;
        is_meant(&shard.rows[position].group).then(|| self.remove_at(&mut shard, position))
    }

    fn with_row<T>(&self, name: &str, visit: impl FnOnce(&mut Row) -> T) -> Option<T> {
        let (mut shard, position) = self.locate(name)?;
        Some(visit(&mut shard.rows[position]))
    }

    /// Returns the conditions of `group`, unless its row is gone.
    pub fn conditions_of(&self, group: &Arc<Group>) -> Option<Conditions> {
        self.with_row(&group.name, |row| Arc::ptr_eq(&row.group, group).then_some(row.conditions))?
    }

    /// Marks the row of `group`, and corrects the `census` that has counted it.
    pub fn set_promoted(&self, group: &Arc<Group>, is_promoted: bool, census: &mut Census) {
        self.with_row(&group.name, |row| {
            if Arc::ptr_eq(&row.group, group) {
                let before = std::mem::take(census.with_conditions(row.conditions));
                // A row that is newer than the census is not in it.
                let moved = before.min(1);
                *census.with_conditions(row.conditions) = before - moved;
                row.conditions.set(Condition::Promoted, is_promoted);
                *census.with_conditions(row.conditions) += moved;
            }
        });
    }

    fn scan(&self, shard: usize) {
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
        shard.census = scan.census;
    }

    /// Runs after the scans. Returns `true` if a group is promoted.
    fn conclude(&self) -> bool {
        let mut promotions = self.promotions.lock();
        let mut census = Census::default();
        for shard in &self.shards {
            census.add(&shard.lock().census);
        }
        let mut names = self.pinned.lock().clone();
        names.extend(self.directory.pinned().iter().cloned());
        let pinned = names.iter().filter_map(|name| self.with_row(name, |row| row.group.clone()));
        promotions.update(self, pinned.collect(), &mut census);
        self.remainder.publish(&census, &self.nodes.lock().names);
        promotions.groups().next().is_some()
    }

    fn amend(&self, amendments: &mut Amendments) {
        let Some(promotions) = self.promotions.try_lock() else { return };
        for group in promotions.groups() {
            group.amend(amendments);
        }
    }
}

impl rows::Table for Table {
    fn find(&self, search: Search<'_>, found: &mut Found) {
        let Some(registry) = self.registry.upgrade() else { return };
        let wanted = search.condition.map(Conditions::named);
        for shard in &self.shards {
            let shard = shard.lock();
            let mut matches = Vec::new();
            for (position, row) in shard.rows.iter().enumerate() {
                let name = &row.group.name;
                if wanted.is_none_or(|wanted| row.conditions.has_any(wanted))
                    && name.contains(search.name)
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
                found.rows.push(row.describe(registry.constant_labels(), &self.nodes));
            }
        }
    }
}
