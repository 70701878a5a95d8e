//! The summaries of a recorder that exports the series of `metrics-exporter-prometheus`.

use super::PrometheusCompat;
use super::key::{AnyKey, Key};
use crate::cache::Cache;
use crate::names::{CACHE_ENTRIES_PER_SERIES, Names, overflow_labels};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::adapter::{Summaries, has_expired};
use tachometer_engine::{Counter, Kind, Summary};
use tachometer_support::sync::Mutex;

#[derive(Debug)]
pub(super) struct CompatSummaries {
    settings: PrometheusCompat,
    cache: Cache<AnyKey, Arc<Handle>>,
    /// The entries of `cache`, and whether each created its series. Locked while an entry is added.
    cached: Mutex<Vec<(AnyKey, Arc<Handle>, bool)>>,
}

/// The handle that `histogram!` returns for a summary.
#[derive(Debug)]
pub(super) struct Handle {
    series: Summary,
    /// Counts the values that the summary rejects.
    refused: Counter,
}

impl CompatSummaries {
    pub(super) fn new(settings: PrometheusCompat) -> Self {
        CompatSummaries { settings, cache: Cache::new(), cached: Mutex::default() }
    }

    /// The bounds of the histogram `name`, or `None` if it is a summary.
    pub(super) fn bounds(&self, names: &Names, name: &str) -> Option<&[f64]> {
        self.settings.bounds(&names.registry.upgrade()?, &names.key(name))
    }

    /// The summary of `key`, if it is in the cache.
    pub(super) fn find(&self, key: &impl Key) -> Option<Arc<Handle>> {
        self.cache.with(key.hash(), |other| key.matches(other), Arc::clone)
    }

    /// Finds or creates the summary of `key`. Returns `None` if the metric has buckets, or cannot
    /// be registered.
    #[cold]
    pub(super) fn find_or_create(
        &self,
        names: &Names,
        key: &impl Key,
        idle: Option<Duration>,
    ) -> Option<Arc<Handle>> {
        let mut cached = self.cached.lock();
        if let Some(handle) = self.find(key) {
            return Some(handle);
        }
        let (registry, name) = (names.registry.upgrade()?, names.key(key.name()));
        if self.settings.bounds(&registry, &name).is_some() {
            return None;
        }
        let labels = key.labels().map(|label| match label {
            ("quantile", value) => ("exported_quantile", value),
            other => other,
        });
        let labels = names.labels(Kind::Summary, labels);
        let help = names.help(Kind::Histogram, key.name());
        let settings = self.settings.summaries.clone();
        // `true` makes the summaries behave like those of `metrics-exporter-prometheus`.
        let family = Summaries::register(&registry, &name, &help, settings, true, idle).ok()?;
        let handle = |series| Arc::new(Handle { series, refused: names.refused.value.clone() });
        let Some((series, is_new)) = family.series(labels, names.limit()).ok()? else {
            names.refused.limit.inc();
            let (overflow, _) = family.series(overflow_labels(), usize::MAX).ok()??;
            return Some(handle(overflow));
        };
        let handle = handle(series);
        // Several keys can name one series. Always cache the key that created the series, but limit
        // the number of other keys.
        let series_count = || cached.iter().filter(|(.., is_new)| *is_new).count();
        if is_new || cached.len() < (series_count() + 1) * CACHE_ENTRIES_PER_SERIES {
            let key = key.retained().into_any();
            self.cache.insert(key.hash(), key.clone(), handle.clone());
            cached.push((key, handle.clone(), is_new));
        }
        Some(handle)
    }

    /// Drops the cached handles of expired series, so that the engine can free them.
    pub(super) fn sweep(&self) {
        // Do not block, because the lock's owner may be waiting for the current snapshot.
        let Some(mut cached) = self.cached.try_lock() else { return };
        for (key, ..) in cached.extract_if(.., |(_, handle, _)| has_expired(&handle.series)) {
            self.cache.remove(key.hash(), &key);
        }
    }
}

impl Handle {
    pub(super) fn record_n(&self, value: f64, n: u64) {
        if !self.series.record_n(value, n) {
            self.refused.add(n);
        }
    }
}
