//! Caches the series and their labels by metric name.
//!
//! Rules and dashboards select the same names after each snapshot, and finding the matching series
//! takes longer than reading them. When series are added or removed, the cache is updated instead
//! of rebuilt.

use super::changes::{Changes, Version};
use super::narrow::{is_uniform, narrow};
use super::rule_inputs::is_selected;
use super::window_cache::WindowCache;
use crate::column::ARC_OVERHEAD;
use crate::store::Store;
use crate::store::series::{Key, Series};
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::resources::Allowance;
use tachometer_query::bound::insert_all;
use tachometer_query::current::charge;
use tachometer_query::{Labels, METRIC_NAME, Matcher, QueryError, SharedLabel};

/// The approximate size of a cached name or string, apart from its text.
const OVERHEAD_BYTES: usize = 96;

/// A section of the cache that has its own size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Section {
    /// Metric names that rules select.
    Rules,
    /// Other metric names.
    Others,
    /// The [`WindowCache`].
    Windows,
}

/// The size limit of each [`Section`], in the order of the variants and in 64ths of the history's
/// memory limit.
const SHARES_WITH_RULES: [usize; 3] = [20, 4, 8];
/// The same limits for a history that no rules read.
const SHARES_WITHOUT_RULES: [usize; 3] = [0, 1, 1];

/// A cached series: its ID in the store, and its labels including the metric name.
#[derive(Clone, Debug)]
struct CachedSeries {
    id: u32,
    labels: Labels,
}

impl CachedSeries {
    fn bytes(&self) -> usize {
        entry_bytes(self.labels.len())
    }
}

/// The size of an entry with this many labels, including the metric name.
fn entry_bytes(labels: usize) -> usize {
    size_of::<CachedSeries>() + ARC_OVERHEAD + labels * size_of::<SharedLabel>()
}

impl AsRef<Labels> for CachedSeries {
    fn as_ref(&self) -> &Labels {
        &self.labels
    }
}

/// The series of one name, sorted by labels.
#[derive(Debug)]
struct CachedMetric {
    entries: Vec<CachedSeries>,
    /// Whether all entries are known to have the same label names.
    is_uniform: bool,
    bytes: usize,
    section: Section,
}

impl CachedMetric {
    /// Drops the entries of removed series, and inserts `added`.
    fn update(&mut self, changes: &Changes<'_>, mut added: Vec<CachedSeries>) {
        let CachedMetric { entries, bytes, .. } = self;
        let len_before = entries.len();
        entries.retain(|entry| {
            let is_removed = changes.contains(entry.id) && changes.retained(entry.id).is_none();
            if is_removed {
                *bytes -= entry.bytes();
            }
            !is_removed
        });
        if !self.is_uniform && entries.len() < len_before {
            self.is_uniform = is_uniform(entries);
        }
        if entries.capacity() > 4 * entries.len() {
            entries.shrink_to_fit();
        }

        sort_entries(&mut added);
        // If the existing entries are uniform, the first of them can represent them all.
        let compared = Vec::from_iter(entries.first().into_iter().chain(&added));
        self.is_uniform &= is_uniform(&compared);
        *bytes += added.iter().map(CachedSeries::bytes).sum::<usize>();
        let position =
            |new: &CachedSeries| entries.partition_point(|entry| entry.labels <= new.labels);
        let added = added.into_iter().map(|new| (position(&new), new)).collect();
        insert_all(entries, added);
    }

    fn find(&self, labels: &Labels) -> Option<&Labels> {
        let position = self.entries.binary_search_by(|entry| entry.labels.cmp(labels)).ok()?;
        Some(&self.entries[position].labels)
    }
}

/// The cache. It is only used while the store is locked.
#[derive(Debug, Default)]
pub(crate) struct SeriesCache {
    /// The store's version at the last update.
    version: Version,
    metrics: HashMap<Box<str>, CachedMetric, foldhash::fast::RandomState>,
    interner: LabelInterner,
    windows: WindowCache,
    /// The cache's share of the process's memory budget.
    allowance: Allowance,
}

impl SeriesCache {
    /// Returns the cache of histogram windows, after updating its size limit.
    pub(crate) fn windows(&mut self, store: &Store) -> WindowCache {
        self.windows.max_bytes = self.limit(store, 0, Section::Windows);
        self.windows.clone()
    }

    /// Requests enough of the memory budget for the cache to grow by `extra_bytes`, and returns the
    /// resulting size limit of `section`, in bytes.
    fn limit(&mut self, store: &Store, extra_bytes: usize, section: Section) -> usize {
        let has_rules = !store.priorities().is_empty();
        let shares = if has_rules { SHARES_WITH_RULES } else { SHARES_WITHOUT_RULES };
        let (share, total_shares) = (shares[section as usize], shares.iter().sum::<usize>());
        let sizes =
            [Section::Rules, Section::Others, Section::Windows].map(|section| self.bytes(section));
        let used_bytes: usize = sizes.iter().sum();

        // The window cache is counted twice, so that it has space to grow after the store's lock is
        // released.
        let needed_bytes = used_bytes + extra_bytes + sizes[Section::Windows as usize];
        let allowed_bytes =
            self.allowance.request(needed_bytes, store.max_bytes() / 64 * total_shares);
        // Report the current size to the memory budget.
        self.allowance.set_used(used_bytes);

        // The allowance covers only what is needed so far, so a proportional share of it can be too
        // small. A section may therefore also use what the other sections leave unused, up to its
        // share of the history's memory limit.
        let left_by_others = allowed_bytes.saturating_sub(used_bytes - sizes[section as usize]);
        (allowed_bytes / total_shares * share)
            .max(left_by_others)
            .min(store.max_bytes() / 64 * share)
    }

    fn bytes(&self, section: Section) -> usize {
        if section == Section::Windows {
            return self.windows.bytes();
        }
        let metrics = self.metrics.values().filter(|cached| cached.section == section);
        metrics.map(|cached| cached.bytes).sum()
    }

    /// Pairs each series of `all` with its labels, and sorts the pairs by labels.
    pub(super) fn with_labels<'a>(
        &mut self,
        store: &Store,
        all: impl Iterator<Item = &'a Series>,
    ) -> Vec<(&'a Series, Labels)> {
        self.update(store);
        let mut found = Vec::new();
        for series in all {
            let labels = self.interner.entry(series).labels;
            // If the cache has an equal label set, share its memory.
            let metric = self.metrics.get(series.key.definition.name.as_str());
            let shared = metric.and_then(|metric| metric.find(&labels)).cloned();
            found.push((series, shared.unwrap_or(labels)));
        }
        sort_found(&mut found);
        found
    }

    /// The series of `store` that satisfy all `matchers`, sorted by labels.
    pub(crate) fn select<'a>(
        &mut self,
        store: &'a Store,
        matchers: &[Matcher],
    ) -> Result<Vec<(&'a Series, Labels)>, QueryError> {
        self.update(store);
        let name = matchers.iter().find_map(Matcher::metric);
        if let Some(name) = name.filter(|name| !self.metrics.contains_key(*name)) {
            self.cache_metric(store, name);
        }

        if let Some(cached) = name.and_then(|name| self.metrics.get(name)) {
            // All cached entries match the name, so only the remaining matchers are checked.
            // Usually there are none, and no label has to be read.
            let label_matchers: Vec<_> =
                matchers.iter().filter(|matcher| matcher.metric() != name).collect();
            let all = &*cached.entries;
            let slices = if cached.is_uniform { narrow(all, &label_matchers) } else { vec![all] };
            let mut found = Vec::with_capacity(slices.iter().map(|slice| slice.len()).sum());
            for entry in slices.into_iter().flatten() {
                if label_matchers.iter().all(|matcher| matcher.matches(&entry.labels)) {
                    found.extend(store.get(entry.id).map(|series| (series, entry.labels.clone())));
                }
            }
            return Ok(found);
        }

        // The selector has no metric name, or the metric does not fit in the cache.
        with_new_labels(scan(store, matchers))
    }

    /// The number of series that the metric `name` had when the cache was last used, if it is cached.
    pub(super) fn len_of(&self, name: &str) -> Option<usize> {
        self.metrics.get(name).map(|cached| cached.entries.len())
    }

    /// Caches the series of the metric `name` if they fit.
    fn cache_metric(&mut self, store: &Store, name: &str) {
        let is_read_by_rules = store.priorities().selects_name(name);
        let section = if is_read_by_rules { Section::Rules } else { Section::Others };
        let all: Vec<&Series> = store.series().named(|other| other == name).collect();
        let estimate = |series: &&Series| entry_bytes(series.key.labels.len() + 1);
        let bytes = OVERHEAD_BYTES + name.len() + all.iter().map(estimate).sum::<usize>();
        let max_bytes = self.limit(store, bytes, section);
        if bytes > max_bytes {
            return;
        }
        if self.bytes(section) + bytes > max_bytes {
            if section == Section::Rules {
                // Each round of rule evaluation reads every name in this section, so evicting one
                // name for another would not help.
                return;
            }
            self.metrics.retain(|_, cached| cached.section == Section::Rules);
            self.interner.prune();
        }

        let mut entries: Vec<CachedSeries> =
            all.iter().map(|series| self.interner.entry(series)).collect();
        sort_entries(&mut entries);
        // Measure the size again. The estimate includes labels with empty values, which the entries
        // leave out.
        let bytes =
            OVERHEAD_BYTES + name.len() + entries.iter().map(CachedSeries::bytes).sum::<usize>();
        let cached = CachedMetric { is_uniform: is_uniform(&entries), entries, bytes, section };
        self.metrics.insert(name.into(), cached);
    }

    /// Applies the additions and removals of series since the last call.
    fn update(&mut self, store: &Store) {
        let previous = std::mem::replace(&mut self.version, Version::of(store));
        if previous == self.version {
            return;
        }
        match Changes::since(store, previous) {
            Some(changes) => self.apply(&changes),
            None => self.metrics.clear(),
        }
        for section in [Section::Others, Section::Rules] {
            if self.bytes(section) > self.limit(store, 0, section) {
                self.metrics.retain(|_, cached| cached.section != section);
            }
        }
        if self.interner.bytes > 2 * self.interner.bytes_after_pruning {
            self.interner.prune();
        }
    }

    fn apply(&mut self, changes: &Changes<'_>) {
        let mut added: HashMap<&str, Vec<CachedSeries>> = HashMap::new();
        for series in changes.added() {
            let name = series.key.definition.name.as_str();
            if self.metrics.contains_key(name) {
                added.entry(name).or_default().push(self.interner.entry(series));
            }
        }
        for (name, cached) in &mut self.metrics {
            cached.update(changes, added.remove(&**name).unwrap_or_default());
        }
    }
}

fn sort_entries(entries: &mut [CachedSeries]) {
    entries.sort_by(|a, b| a.labels.cmp(&b.labels));
}

fn sort_found(found: &mut [(&Series, Labels)]) {
    found.sort_by(|a, b| a.1.cmp(&b.1));
}

/// Like [`SeriesCache::with_labels`], but builds the labels in the memory of the request.
pub(super) fn with_new_labels<'a>(
    all: impl Iterator<Item = &'a Series>,
) -> Result<Vec<(&'a Series, Labels)>, QueryError> {
    let mut found = Vec::new();
    let mut interner = LabelInterner::default();
    for series in all {
        let bytes_before = interner.bytes;
        let entry = interner.entry(series);
        charge(entry.bytes() + interner.bytes - bytes_before)?;
        found.push((series, entry.labels));
    }
    sort_found(&mut found);
    Ok(found)
}

/// Returns the series that satisfy `matchers`, by scanning the whole store.
pub(super) fn scan<'a>(store: &'a Store, matchers: &[Matcher]) -> impl Iterator<Item = &'a Series> {
    let (name_matchers, label_matchers): (Vec<_>, Vec<_>) =
        matchers.iter().partition(|matcher| matcher.name() == METRIC_NAME);
    let all = store
        .series()
        .named(move |name| name_matchers.iter().all(|matcher| matcher.matches_value(name)));
    all.filter(move |series| {
        is_selected(&series.key.definition, &series.key.labels, label_matchers.iter().copied())
    })
}

/// Interns labels, so that series share them and can compare them by address.
#[derive(Debug, Default)]
struct LabelInterner {
    /// Maps each label name to its shared copy and to the labels with that name, keyed by value.
    by_name: StringMap<(Arc<str>, StringMap<SharedLabel>)>,
    bytes: usize,
    /// The size after the last pruning.
    bytes_after_pruning: usize,
}

type StringMap<T> = HashMap<Arc<str>, T, foldhash::fast::RandomState>;

impl LabelInterner {
    fn intern(&mut self, name: &str, value: &str) -> SharedLabel {
        if let Some(label) = self.by_name.get(name).and_then(|(_, values)| values.get(value)) {
            return label.clone();
        }
        let (name, value): (Arc<str>, Arc<str>) = (name.into(), value.into());
        let (name, values) =
            self.by_name.entry(name.clone()).or_insert((name, StringMap::default()));
        let new = SharedLabel::new(name.clone(), value.clone());
        self.bytes += label_bytes(&new);
        values.insert(value, new.clone());
        new
    }

    fn entry(&mut self, series: &Series) -> CachedSeries {
        let Key { definition, labels, .. } = &series.key;
        let series_labels = labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let all = [(METRIC_NAME, definition.name.as_str())].into_iter().chain(series_labels);
        let labels = all.map(|(name, value)| self.intern(name, value)).collect();
        CachedSeries { id: series.id, labels: SharedLabel::into_set(labels) }
    }

    /// Drops the labels that no series uses.
    fn prune(&mut self) {
        self.by_name.retain(|_, (_, values)| {
            values.retain(|_, label| label.is_shared());
            !values.is_empty()
        });
        self.bytes =
            self.by_name.values().flat_map(|(_, labels)| labels.values()).map(label_bytes).sum();
        self.bytes_after_pruning = self.bytes;
    }
}

/// The approximate size of an interned label, which consists of two strings.
fn label_bytes(label: &SharedLabel) -> usize {
    2 * OVERHEAD_BYTES + label.name().len() + label.value().len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promql::rule_inputs::RuleSelectors;

    #[test]
    fn the_cache_of_metrics_that_rules_select_may_fill_its_whole_share() {
        let mut store = Store::new(&[(1_000, 300_000)], 64 << 20);
        let _priority = store.priorities_mut().add(RuleSelectors::default());
        // `Section::Rules` gets 20/64 of the store's 64 MiB.
        let mut cache = SeriesCache::default();
        let share = 20 << 20;
        for bytes in (100_000..2 * share).step_by(100_000) {
            let cached = CachedMetric {
                entries: Vec::new(),
                is_uniform: true,
                bytes,
                section: Section::Rules,
            };
            cache.metrics.insert("level".into(), cached);
            assert_eq!(bytes <= cache.limit(&store, 0, Section::Rules), bytes <= share, "{bytes}");
        }
    }
}
