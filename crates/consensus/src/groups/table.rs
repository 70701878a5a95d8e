//! The table of a node's groups, and the collectors that scan its rows and then act on the result.

use super::promotion::Promotions;
use super::remainder::Remainder;
use super::shards::{SHARDS, Shards};
use crate::time::{Instant, now};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::rows::{self, Directory, Found, Search, group_directory};
use tachometer_engine::adapter::{Amendments, add_amending_collector, add_named_collector};
use tachometer_engine::{Error, Registry, WeakRegistry};
use tachometer_support::sync::Mutex;

/// How often the nodes that have left all groups are forgotten. This is rare, because it reads
/// every row.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Table {
    registry: WeakRegistry,
    pub remainder: Remainder,
    /// The groups that the application pins.
    pub pinned: Mutex<BTreeSet<String>>,
    directory: Arc<Directory>,
    pub shards: Shards,
    /// Lock this before a shard.
    promotions: Mutex<Promotions>,
    swept_at: Mutex<Instant>,
}

impl Table {
    pub fn register(registry: &Registry) -> Result<Arc<Table>, Error> {
        let table = Arc::new(Table {
            registry: registry.downgrade(),
            remainder: Remainder::register(registry)?,
            pinned: Mutex::default(),
            directory: group_directory(registry),
            shards: Shards::new(registry),
            promotions: Mutex::new(Promotions::new(registry)),
            swept_at: Mutex::default(),
        });
        for shard in 0..SHARDS {
            let table = table.clone();
            add_named_collector(registry, "the scan of Raft groups", move || {
                table.shards.scan(shard)
            });
        }
        add_amending_collector(registry, &table, Table::conclude, Table::amend);
        table.directory.add(Arc::<Table>::downgrade(&table));
        Ok(table)
    }

    /// Decides which groups get series of their own, and sets the gauges, once all shards are
    /// scanned. Returns `true` if any group has such series, which may need correcting after the
    /// snapshot.
    fn conclude(&self) -> bool {
        let mut promotions = self.promotions.lock();
        let mut totals = self.shards.totals();
        let mut names = self.pinned.lock().clone();
        names.extend(self.directory.pinned().iter().cloned());
        let pinned =
            names.iter().filter_map(|name| self.shards.with_row(name, |row| row.group.clone()));
        promotions.update(&self.shards, &self.remainder, pinned.collect(), &mut totals);
        self.remainder.publish(&totals, &self.shards.nodes.lock());
        let (mut swept_at, now) = (self.swept_at.lock(), now());
        if (now - *swept_at).duration() >= SWEEP_INTERVAL {
            *swept_at = now;
            self.shards.sweep_nodes(&self.remainder.published_nodes());
        }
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
        self.shards.find(search, registry.constant_labels(), found);
    }
}
