//! A searchable table of the Raft groups that share their series, with one row for each replica.
//! The Raft adapters keep the rows up to date, and the HTTP listener reads them.

use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_engine::Registry;
use tachometer_engine::adapter::attached_to_root;
use tachometer_engine::naming::REMAINDER_VALUE;
use tachometer_support::sync::Mutex;

/// The label value of the series that many groups share, as in `group="(other)"`.
pub const OTHER_GROUPS: &str = REMAINDER_VALUE;

/// How many replicas with the same trouble a node gives series of their own, as examples. If fewer
/// have such series, no other replica of the node has that trouble.
pub const EXAMPLES: usize = 3;

/// The conditions that are not troubles. Groups can be counted and searched by these too.
pub const STATES: [&str; 5] = ["leading", "serving", "idle", "stopped", "promoted"];

/// The troubles of a replica, the most urgent first.
pub const TROUBLES: [&str; 15] = [
    "no_quorum",
    "failed",
    "loop_stalled",
    "log_stalled",
    "apply_stalled",
    "commits_stalled",
    "hanging",
    "failing",
    "late",
    "follower_silent",
    "log_slow",
    "apply_slow",
    "follower_slow",
    "follower_behind",
    "flapping",
];

/// Returns `true` if a group may be called `name`.
#[inline]
pub fn is_group_name(name: &str) -> bool {
    !name.is_empty() && name != OTHER_GROUPS
}

/// One replica of a group, as it was at the last snapshot.
#[derive(Clone, Debug, Default)]
pub struct Row {
    /// The name of the group.
    pub group: String,
    /// The constant labels of the scope that holds the replica's table. They tell several nodes in
    /// one process apart.
    pub labels: Vec<(String, String)>,
    /// The replica's own ID, once it has started.
    pub node: Option<String>,
    /// `none`, `leader`, `candidate`, `follower` or `learner`.
    pub role: &'static str,
    /// The current term.
    pub term: u64,
    /// The ID of the leader that the replica knows.
    pub leader: Option<String>,
    /// The index of the last entry in the log.
    pub last_index: u64,
    /// The commit index, if it has been reported.
    pub commit_index: Option<u64>,
    /// The index of the last applied entry.
    pub last_applied: u64,
    /// Its [`TROUBLES`], followed by its [`STATES`].
    pub conditions: Vec<&'static str>,
    /// The followers, if the replica leads.
    pub followers: Vec<Follower>,
}

/// A leader's view of one follower.
#[derive(Clone, Debug)]
pub struct Follower {
    /// The follower's ID.
    pub node: String,
    /// The index of the last entry that it has confirmed, or 0.
    pub matched_index: u64,
    /// How long the leader has waited for its response.
    pub silence: Duration,
}

/// A search for replicas, by the name of their group and by their condition.
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    /// A part of the group's name, which may be empty.
    pub name: &'a str,
    /// Whether `name` is the whole name.
    pub is_exact: bool,
    /// One of the [`TROUBLES`] or the [`STATES`], or `troubled` for any trouble.
    pub condition: Option<&'a str>,
    /// The greatest number of rows to return.
    pub limit: usize,
}

/// The result of a [`Search`].
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// The rows: first the group whose name is exactly the searched one, then the others by their
    /// most urgent trouble and by name.
    pub rows: Vec<Row>,
    /// The number of rows that match, including those beyond the limit.
    pub matches: usize,
    /// The number of all rows.
    pub total: usize,
}

impl Search<'_> {
    /// Returns `true` if this selects the name `group`.
    #[inline]
    pub fn matches(&self, group: &str) -> bool {
        if self.is_exact { group == self.name } else { group.contains(self.name) }
    }

    /// Returns the key by which results are sorted. `trouble` is a position in [`TROUBLES`].
    #[inline]
    pub fn order<'a>(&self, group: &'a str, trouble: Option<usize>) -> impl Ord + use<'a> {
        // Sort by length before name, so that `orders/9` comes before `orders/10`.
        (group != self.name, trouble.unwrap_or(usize::MAX), group.len(), group)
    }
}

/// The groups of one node.
pub trait Table: Send + Sync {
    /// Adds this table's counts and matching rows to `found`. It may leave out the rows beyond its
    /// first `search.limit`.
    fn find(&self, search: Search<'_>, found: &mut Found);
}

/// The tables of a registry.
#[derive(Default)]
pub struct Directory {
    tables: Mutex<Vec<Weak<dyn Table>>>,
    pinned: Mutex<Arc<[String]>>,
}

impl std::fmt::Debug for Directory {
    #[inline]
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Directory").finish_non_exhaustive()
    }
}

/// Returns the tables of the Raft groups that share their series, in all scopes of `registry`.
#[inline]
pub fn group_directory(registry: &Registry) -> Arc<Directory> {
    attached_to_root(registry)
}

impl Directory {
    /// Lists `table` for as long as it exists.
    #[inline]
    pub fn add(&self, table: Weak<dyn Table>) {
        let mut tables = self.tables.lock();
        tables.retain(|table| table.strong_count() > 0);
        tables.push(table);
    }

    /// Searches all tables.
    #[inline]
    pub fn find(&self, search: Search<'_>) -> Found {
        let tables = Vec::from_iter(self.tables.lock().iter().filter_map(Weak::upgrade));
        let mut found = Found::default();
        for table in tables {
            table.find(search, &mut found);
        }
        let trouble = |row: &Row| TROUBLES.iter().position(|name| row.conditions.contains(name));
        found.rows.sort_by(|a, b| {
            search.order(&a.group, trouble(a)).cmp(&search.order(&b.group, trouble(b)))
        });
        found.rows.truncate(search.limit);
        found
    }

    /// Sets the groups that the configuration pins, so that they always have series of their own.
    /// This replaces the earlier list, and applies to every table, present or future.
    #[inline]
    pub fn set_pinned(&self, groups: &[String]) {
        *self.pinned.lock() = groups.into();
    }

    /// Returns the groups that the configuration pins.
    #[inline]
    pub fn pinned(&self) -> Arc<[String]> {
        self.pinned.lock().clone()
    }
}
