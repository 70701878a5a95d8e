//! Caches the series and their labels by metric name.
//!
//! Rules and dashboards select the same names with each snapshot, and searching all series takes
//! longer than reading the matches. When series are added or removed, the cache is updated instead
//! of rebuilt.

use super::narrow::{is_uniform, narrow};
use super::windows::WindowCache;
use crate::store::Store;
use crate::store::series::{Key, Series};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tachometer_engine::resources::Allowance;
use tachometer_query::current::charge;
use tachometer_query::{Labels, METRIC_NAME, Matcher, QueryError, SharedLabel};

/// The approximate size of a cached name or string, apart from its text.
const OVERHEAD: usize = 96;

/// The size limits of the caches, in 64ths of the history's memory limit.
#[derive(Clone, Copy)]
struct Shares {
    /// Names that rules select.
    rules: usize,
    /// Other names.
    others: usize,
    windows: usize,
}

const WITH_RULES: Shares = Shares { rules: 20, others: 4, windows: 8 };
const WITHOUT_RULES: Shares = Shares { rules: 0, others: 1, windows: 1 };

#[derive(Debug)]
struct Entry {
    id: u32,
    /// See [`Series::serial`].
    serial: u64,
    labels: Labels,
}

impl Entry {
    fn series<'a>(&self, store: &'a Store) -> Option<&'a Series> {
        store.get(self.id).filter(|series| series.serial == self.serial)
    }

    fn bytes(&self) -> usize {
        size_of::<Entry>() + 32 + self.labels.len() * size_of::<SharedLabel>()
    }
}

impl AsRef<Labels> for Entry {
    fn as_ref(&self) -> &Labels {
        &self.labels
    }
}

/// The series of one name, sorted by labels.
#[derive(Debug)]
struct CachedMetric {
    entries: Vec<Entry>,
    /// Whether all entries are known to have the same label names.
    is_uniform: bool,
    bytes: usize,
    is_for_rules: bool,
}

/// The cache. It is only used while the store is locked.
#[derive(Debug, Default)]
pub(crate) struct SeriesCache {
    /// How many series the store had inserted and removed at the last update.
    version: (u64, u64),
    names: HashMap<Box<str>, CachedMetric, foldhash::fast::RandomState>,
    interner: LabelInterner,
    windows: Arc<WindowCache>,
    allowance: Allowance,
}

impl SeriesCache {
    /// Returns the cache of histogram windows and its size limit.
    pub(crate) fn windows(&mut self, store: &Store) -> (Arc<WindowCache>, usize) {
        let max_bytes = self.limit(store, 0, |shares| shares.windows);
        (self.windows.clone(), max_bytes)
    }

    /// The size limit of one part of the cache, if the cache is to grow by `extra_bytes` bytes.
    fn limit(&mut self, store: &Store, extra_bytes: usize, part: fn(Shares) -> usize) -> usize {
        let shares = if store.admission.interests.is_empty() { WITHOUT_RULES } else { WITH_RULES };
        let all = shares.rules + shares.others + shares.windows;
        let names = [true, false].map(|is_for_rules| self.bytes(is_for_rules));
        let windows = self.windows.bytes();
        let used = names[0] + names[1] + windows;
        // The windows count twice to leave them space to grow after the store's lock is released.
        let allowed = self.allowance.ask(used + extra_bytes + windows, store.max_bytes / 64 * all);
        self.allowance.hold(used);
        (allowed / all * part(shares))
            .max(allowed.saturating_sub(used))
            .min(store.max_bytes / 64 * part(shares))
    }

    fn bytes(&self, is_for_rules: bool) -> usize {
        let all = self.names.values().filter(|cached| cached.is_for_rules == is_for_rules);
        all.map(|cached| cached.bytes).sum()
    }

    /// The series of `store` that satisfy all `matchers`, sorted by labels.
    pub(crate) fn select<'a>(
        &mut self,
        store: &'a Store,
        matchers: &[Matcher],
    ) -> Result<Vec<(&'a Series, Labels)>, QueryError> {
        self.update(store);
        let name = matchers.iter().find_map(Matcher::metric);
        if let Some(name) = name.filter(|name| !self.names.contains_key(*name)) {
            self.cache(store, name);
        }
        if let Some(cached) = name.and_then(|name| self.names.get(name)) {
            // Usually there are no other matchers, so no label has to be read.
            let others: Vec<_> =
                matchers.iter().filter(|matcher| matcher.metric() != name).collect();
            let all = &*cached.entries;
            let parts = if cached.is_uniform { narrow(all, &others) } else { vec![all] };
            let mut found = Vec::with_capacity(parts.iter().map(|part| part.len()).sum());
            for entry in parts.into_iter().flatten() {
                if others.iter().all(|matcher| matcher.matches(&entry.labels)) {
                    found.extend(store.get(entry.id).map(|series| (series, entry.labels.clone())));
                }
            }
            return Ok(found);
        }
        let (mut found, mut interner) = (Vec::new(), LabelInterner::default());
        for series in scan(store, matchers) {
            let before = interner.bytes;
            let entry = interner.entry(series);
            charge(entry.bytes() + interner.bytes - before)?;
            found.push((series, entry.labels));
        }
        found.sort_by(|a, b| a.1.cmp(&b.1));
        Ok(found)
    }

    /// Caches the series of a name if they fit.
    fn cache(&mut self, store: &Store, name: &str) {
        let is_for_rules = store.admission.interests.names(name);
        let all: Vec<&Series> = store.series_named(|other| other == name).collect();
        let estimate = |series: &&Series| {
            size_of::<Entry>() + 32 + (series.key.labels.len() + 1) * size_of::<SharedLabel>()
        };
        let bytes = OVERHEAD + name.len() + all.iter().map(estimate).sum::<usize>();
        let max_bytes = self.limit(store, bytes, share_for(is_for_rules));
        if bytes > max_bytes {
            return;
        }
        if self.bytes(is_for_rules) + bytes > max_bytes {
            if is_for_rules {
                // Rules read all of their names in turn, so evicting one name for another would not
                // help.
                return;
            }
            self.names.retain(|_, cached| cached.is_for_rules);
            self.interner.prune();
        }
        let mut entries: Vec<Entry> =
            all.iter().map(|series| self.interner.entry(series)).collect();
        entries.sort_by(|a, b| a.labels.cmp(&b.labels));
        self.names.insert(
            name.into(),
            CachedMetric { is_uniform: is_uniform(&entries), entries, bytes, is_for_rules },
        );
    }

    /// Applies the additions and removals of series since the last call.
    fn update(&mut self, store: &Store) {
        let version = (store.admission.inserted, store.admission.removed);
        let (inserted, removed) = std::mem::replace(&mut self.version, version);
        if version == (inserted, removed) || self.names.is_empty() {
            return;
        }
        let mut grown = HashSet::new();
        for series in store.series.iter().flatten().filter(|series| series.serial > inserted) {
            let name = series.key.definition.name.as_str();
            if let Some(cached) = self.names.get_mut(name) {
                cached.entries.push(self.interner.entry(series));
                grown.insert(name);
            }
        }
        for (name, cached) in &mut self.names {
            let before = cached.entries.len();
            if version.1 != removed {
                cached.entries.retain(|entry| entry.series(store).is_some());
            }
            let has_grown = grown.contains(&**name);
            if has_grown {
                cached.entries.sort_by(|a, b| a.labels.cmp(&b.labels));
                cached.is_uniform = is_uniform(&cached.entries);
            }
            if has_grown || cached.entries.len() < before {
                let entries: usize = cached.entries.iter().map(Entry::bytes).sum();
                cached.bytes = OVERHEAD + name.len() + entries;
            }
        }
        for is_for_rules in [false, true] {
            if self.bytes(is_for_rules) > self.limit(store, 0, share_for(is_for_rules)) {
                self.names.retain(|_, cached| cached.is_for_rules != is_for_rules);
            }
        }
        if self.interner.bytes > 2 * self.interner.pruned_bytes {
            self.interner.prune();
        }
    }
}

fn share_for(is_for_rules: bool) -> fn(Shares) -> usize {
    if is_for_rules { |shares| shares.rules } else { |shares| shares.others }
}

/// Returns the series that satisfy `matchers`, by scanning the whole store.
fn scan<'a>(store: &'a Store, matchers: &[Matcher]) -> impl Iterator<Item = &'a Series> {
    let (name_matchers, others): (Vec<_>, Vec<_>) =
        matchers.iter().partition(|matcher| matcher.name() == METRIC_NAME);
    let all = store
        .series_named(move |name| name_matchers.iter().all(|matcher| matcher.matches_value(name)));
    all.filter(move |series| {
        let value = |name: &str| series.key.label(name).unwrap_or_default();
        others.iter().all(|matcher| matcher.matches_value(value(matcher.name())))
    })
}

/// Interns labels, so that series share them and can compare them by address.
#[derive(Debug, Default)]
struct LabelInterner {
    /// By name, and then by value.
    all: ByText<(Arc<str>, ByText<SharedLabel>)>,
    bytes: usize,
    /// The size after the last pruning.
    pruned_bytes: usize,
}

type ByText<T> = HashMap<Arc<str>, T, foldhash::fast::RandomState>;

impl LabelInterner {
    fn intern(&mut self, name: &str, value: &str) -> SharedLabel {
        if let Some(label) = self.all.get(name).and_then(|(_, values)| values.get(value)) {
            return label.clone();
        }
        let (name, value): (Arc<str>, Arc<str>) = (name.into(), value.into());
        let (name, values) = self.all.entry(name.clone()).or_insert((name, ByText::default()));
        let new = SharedLabel::new(name.clone(), value.clone());
        self.bytes += label_bytes(&new);
        values.insert(value, new.clone());
        new
    }

    fn entry(&mut self, series: &Series) -> Entry {
        let Key { definition, labels, .. } = &series.key;
        let series_labels = labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let all = [(METRIC_NAME, definition.name.as_str())].into_iter().chain(series_labels);
        let labels = all.map(|(name, value)| self.intern(name, value)).collect();
        Entry { id: series.id, serial: series.serial, labels: SharedLabel::into_set(labels) }
    }

    /// Drops the labels that no series uses.
    fn prune(&mut self) {
        self.all.retain(|_, (_, values)| {
            values.retain(|_, label| label.is_shared());
            !values.is_empty()
        });
        self.bytes = self.all.values().flat_map(|(_, all)| all.values()).map(label_bytes).sum();
        self.pruned_bytes = self.bytes;
    }
}

fn label_bytes(label: &SharedLabel) -> usize {
    2 * OVERHEAD + label.name().len() + label.value().len()
}
