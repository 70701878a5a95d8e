//! Divides a large selection into batches, which a query reads and discards one at a time. The
//! store is not locked between batches.

use super::latest_samples;
use super::merged::{Mergeable, MergedSeries};
use super::series_cache::{scan, with_new_labels};
use crate::History;
use crate::store::Store;
use crate::store::series::{Key, Series as StoredSeries};
use std::sync::Arc;
use tachometer_query::current::charge;
use tachometer_query::{InstantSample, Labels, Matcher, QueryError, Series, Source, VisitBatch};

/// A histogram is assumed to take as much of a query's memory as this many float series.
const HISTOGRAM_WEIGHT: usize = 4;
/// The most series in a batch, which bounds how long reading it locks the store.
const MAX_BATCH_SERIES: usize = 4_096;

/// See `Source::for_each_batch`.
pub(super) fn for_each(
    history: &History,
    matchers: &[Matcher],
    max_series: usize,
    each: &mut VisitBatch<'_>,
) -> Result<bool, QueryError> {
    let Some(mut keys) = keys_if_large(history, matchers, max_series)? else { return Ok(false) };
    // A series whose definition changed has several keys, which must be in the same batch.
    keys.sort_by(|a, b| (&a.definition.name, &a.labels).cmp(&(&b.definition.name, &b.labels)));
    let batch_len = (max_series / (2 * HISTOGRAM_WEIGHT)).clamp(1, MAX_BATCH_SERIES);
    // Each batch has one metric, because a histogram would prevent `latest` for the whole batch.
    for mut rest in keys.chunk_by(|a, b| a.definition.name == b.definition.name) {
        while !rest.is_empty() {
            let same_labels = rest.chunk_by(|a, b| a.labels == b.labels);
            let keys;
            (keys, rest) = rest.split_at(same_labels.take(batch_len).map(<[Key]>::len).sum());
            each(&Batch { history, keys }, matchers)?;
        }
    }
    Ok(true)
}

/// Returns the keys of the series that satisfy `matchers`, if they are to be read in batches.
fn keys_if_large(
    history: &History,
    matchers: &[Matcher],
    max_series: usize,
) -> Result<Option<Vec<Key>>, QueryError> {
    let store = history.shared.owner.lock();
    let name = matchers.iter().find_map(Matcher::metric);
    let cached_len = name.and_then(|name| history.shared.owner.series_cache().len_of(name));
    if cached_len.unwrap_or(store.series().len()) * HISTOGRAM_WEIGHT <= max_series {
        return Ok(None);
    }
    drop(store);

    let store = history.store();
    // If loading finished before the batches are read, they would lack the series that it has added.
    if store.backlog.is_some() {
        return Ok(None);
    }
    let (mut len, mut weight) = (0, 0);
    for series in scan(&store, matchers) {
        len += 1;
        weight += if series.key.is_histogram() { HISTOGRAM_WEIGHT } else { 1 };
    }
    // A batch has only stored series, and none of those that are derived from a histogram.
    if weight <= max_series || history.classic_selector(&store, matchers)?.is_some() {
        return Ok(None);
    }
    charge(len * size_of::<Key>())?;
    let mut keys = Vec::with_capacity(len);
    keys.extend(scan(&store, matchers).map(|series| series.key.clone()));
    Ok(Some(keys))
}

/// A source that has the series with these keys, whatever the matchers are.
struct Batch<'a> {
    history: &'a History,
    keys: &'a [Key],
}

impl Batch<'_> {
    /// Returns the series that `store` still has, sorted by labels.
    fn stored<'a>(&self, store: &'a Store) -> Result<Vec<(&'a StoredSeries, Labels)>, QueryError> {
        with_new_labels(self.keys.iter().filter_map(|key| store.get(store.series().find(key)?)))
    }
}

impl Source for Batch<'_> {
    fn select(
        &self,
        _: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let store = self.history.store_from(from_ms)?;
        let mut found: Vec<Arc<dyn Mergeable>> = Vec::new();
        self.history.read_stored(&store, self.stored(&store)?, from_ms, to_ms, |_, series| {
            found.push(Arc::new(series));
            Ok(())
        })?;
        Ok(MergedSeries::all(found))
    }

    fn latest(
        &self,
        _: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        let store = self.history.store_for_latest(from_ms, to_ms)?;
        Ok(latest_samples(&store, self.stored(&store)?, from_ms, to_ms))
    }
}
