//! Records `histogram!` values in summaries, as `metrics-exporter-prometheus` does for histograms
//! without buckets. Used only in the recorder's `prometheus_compat` mode.

use super::PrometheusCompat;
use super::key::{AnyKey, Key};
use crate::cache::Cache;
use crate::registrar::{CACHE_ENTRIES_PER_SERIES, Registrar, overflow_labels};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::adapter::{Summaries, has_expired};
use tachometer_engine::{Kind, Summary};
use tachometer_support::sync::ForkLock;

#[derive(Debug)]
pub(super) struct CompatSummaries {
    settings: PrometheusCompat,
    cache: Cache<AnyKey, Arc<Handle>>,
    /// The same entries as in `cache`, listed here because a `Cache` cannot be iterated. Locked
    /// while an entry is added.
    entries: ForkLock<Vec<Entry>>,
}

#[derive(Debug)]
struct Entry {
    key: AnyKey,
    handle: Arc<Handle>,
    /// Whether this key created the series. Later keys can name the same series.
    is_first_key: bool,
}

/// The handle that `histogram!` returns for a summary.
#[derive(Debug)]
pub(super) struct Handle {
    series: Summary,
    /// Counts the values that the summary rejects.
    registrar: Arc<Registrar>,
}

impl CompatSummaries {
    pub(super) fn new(settings: PrometheusCompat) -> Self {
        CompatSummaries { settings, cache: Cache::new(), entries: ForkLock::default() }
    }

    /// The bounds of the histogram `name`, or `None` if it is a summary.
    pub(super) fn bounds(&self, registrar: &Registrar, name: &str) -> Option<&[f64]> {
        self.settings.bounds(&registrar.registry.upgrade()?, &registrar.normalized_name(name))
    }

    /// The summary of `key`, if it is in the cache.
    pub(super) fn find(&self, key: &impl Key) -> Option<Arc<Handle>> {
        self.cache.with(key.hash(), |other| key.matches(other), Arc::clone)
    }

    /// Finds or creates the summary of `key`. Returns `None` if the metric has buckets, or cannot
    /// be registered. The series expires once it has not been updated for `idle_timeout`.
    #[cold]
    pub(super) fn find_or_create(
        &self,
        registrar: &Arc<Registrar>,
        key: &impl Key,
        idle_timeout: Option<Duration>,
    ) -> Option<Arc<Handle>> {
        let mut entries = self.entries.lock();
        if let Some(handle) = self.find(key) {
            return Some(handle);
        }

        let registry = registrar.registry.upgrade()?;
        let name = registrar.normalized_name(key.name());
        if self.settings.bounds(&registry, &name).is_some() {
            return None;
        }
        let labels = key.labels().map(|label| match label {
            ("quantile", value) => ("exported_quantile", value),
            other => other,
        });
        let labels = registrar.sanitized_labels(Kind::Summary, labels);
        let help = registrar.help(Kind::Histogram, key.name());
        let settings = self.settings.summaries.clone();
        // `true` makes the summaries behave like those of `metrics-exporter-prometheus`.
        let family =
            Summaries::register(&registry, &name, &help, settings, true, idle_timeout).ok()?;
        let new_handle = |series| Arc::new(Handle { series, registrar: registrar.clone() });
        let Some((series, is_new)) = family.series(labels, registrar.limit()).ok()? else {
            // The metric is at its series limit. The limit does not apply to the overflow series.
            registrar.refused.limit.inc();
            let (overflow, _) = family.series(overflow_labels(), usize::MAX).ok()??;
            return Some(new_handle(overflow));
        };
        let handle = new_handle(series);
        // Several keys can name one series. Always cache the key that created the series, but limit
        // the number of other keys.
        let series_count = || entries.iter().filter(|entry| entry.is_first_key).count();
        if is_new || entries.len() < (series_count() + 1) * CACHE_ENTRIES_PER_SERIES {
            let key = key.retained().into_any();
            self.cache.insert(key.hash(), key.clone(), handle.clone());
            entries.push(Entry { key, handle: handle.clone(), is_first_key: is_new });
        }
        Some(handle)
    }

    /// Drops the cached handles of expired series, so that the engine can free them.
    pub(super) fn sweep(&self) {
        // Do not block, because the lock's owner may be waiting for the current snapshot.
        let Some(mut entries) = self.entries.try_lock() else { return };
        for Entry { key, .. } in entries.extract_if(.., |entry| has_expired(&entry.handle.series)) {
            self.cache.remove(key.hash(), &key);
        }
    }
}

impl Handle {
    pub(super) fn record_n(&self, value: f64, n: u64) {
        if !self.series.record_n(value, n) {
            self.registrar.refused.value.add(n);
        }
    }
}
