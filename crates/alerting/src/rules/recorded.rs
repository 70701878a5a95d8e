//! In-memory storage for the series that rules record, so that later rules and queries can read
//! them. [`Overlay`] combines these series with another source.

pub(crate) mod retention;
mod selection;
pub(crate) mod table;
mod union;

use std::borrow::Borrow;
use std::collections::{BTreeSet, HashMap};
use std::ops::Deref;
use std::sync::Arc;
use table::RecordedTable;
use tachometer_query::syntax::Inspect;
use tachometer_query::{
    Answer, Distribution, Ends, InstantSample, Labels, METRIC_NAME, MatchOp, Matcher, Query,
    QueryError, Sample, Series, Settings, Source, Times, VisitBatch, is_stale,
};
use tachometer_support::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// Whether a series whose last sample is this one is present in a range that starts at `from_ms`.
fn is_current(time_ms: i64, sample: &Sample, from_ms: i64) -> bool {
    time_ms >= from_ms && !sample.as_float().is_some_and(is_stale)
}

/// A recorded series, as a query reads it.
struct OverlaySeries {
    recorded: Recorded,
    labels: Labels,
    /// The series with the same labels in the underlying source. It provides the samples before the
    /// first recorded one.
    base_series: Option<Arc<dyn Series>>,
}

impl OverlaySeries {
    /// Returns `base_series` and the time up to which to read it: `to_ms`, or just before the
    /// first recorded sample if that is earlier. Returns `None` if there is nothing to read.
    fn base_part(&self, from_ms: i64, to_ms: i64) -> Option<(&dyn Series, i64)> {
        let base_series = self.base_series.as_deref()?;
        let table = self.recorded.read();
        let first = table.series.get(&self.labels).and_then(|series| series.samples.front());
        let end_ms = first.map_or(to_ms, |(first_ms, _)| to_ms.min(first_ms.saturating_sub(1)));
        (from_ms <= end_ms).then_some((base_series, end_ms))
    }

    fn for_each_recorded(&self, from_ms: i64, to_ms: i64, mut visit: impl FnMut(i64, &Sample)) {
        let table = self.recorded.read();
        let Some(series) = table.series.get(&self.labels) else { return };
        for (time, sample) in series.within(from_ms, to_ms) {
            visit(*time, sample);
        }
    }
}

impl Series for OverlaySeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        if let Some((base_series, end_ms)) = self.base_part(from_ms, to_ms) {
            base_series.floats(from_ms, end_ms, out);
        }
        self.for_each_recorded(from_ms, to_ms, |time, sample| {
            out.extend(sample.as_float().map(|value| (time, value)));
        });
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        if let Some((base_series, end_ms)) = self.base_part(from_ms, to_ms) {
            base_series.histograms(from_ms, end_ms, out);
        }
        self.for_each_recorded(from_ms, to_ms, |time, sample| {
            out.extend(sample.as_histogram().map(|histogram| (time, histogram.clone())));
        });
    }
}

/// The recorded series, by labels. Clones share the data, so that queries can read it while rules
/// are evaluated.
#[derive(Clone, Debug, Default)]
pub struct Recorded(Arc<RwLock<RecordedTable>>);

impl Recorded {
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, RecordedTable> {
        self.0.read()
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, RecordedTable> {
        self.0.write()
    }
}

/// A source that combines recorded series with the [`Source`] that the rules were evaluated
/// against.
///
/// If the application stores recorded samples in that source, the same series exists in both
/// layers. A query then sees the source's samples followed by the recorded samples.
pub type Overlay<'a> = Layers<&'a Recorded, &'a dyn Source>;

/// The generic form of [`Overlay`], which can either borrow or own its layers.
#[derive(Clone, Copy)]
pub struct Layers<R, B> {
    pub(crate) recorded: R,
    pub(crate) base: B,
}

impl<R: Borrow<Recorded>, B> Layers<R, B> {
    /// Whether `matchers` select any recorded series.
    fn selects_recorded(&self, matchers: &[Matcher]) -> bool {
        self.recorded.borrow().read().select(matchers).next().is_some()
    }
}

impl<R: Borrow<Recorded>, B> std::fmt::Debug for Layers<R, B> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let series = self.recorded.borrow().read().series.len();
        f.debug_struct("Overlay").field("series", &series).finish_non_exhaustive()
    }
}

impl<R, B> Source for Layers<R, B>
where
    R: Borrow<Recorded> + Send + Sync,
    B: Deref<Target: Source> + Send + Sync,
{
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let mut merged = self.base.select(matchers, from_ms, to_ms)?;
        let recorded = self.recorded.borrow();
        let table = recorded.read();
        let mut selected: BTreeSet<_> =
            table.select(matchers).map(|position| table.series.labels(position)).collect();
        if selected.is_empty() {
            return Ok(merged);
        }
        let with_recorded = |labels: &Labels, base_series| -> Arc<dyn Series> {
            let recorded = recorded.clone();
            Arc::new(OverlaySeries { recorded, labels: labels.clone(), base_series })
        };
        for series in &mut merged {
            if selected.remove(series.labels()) {
                *series = with_recorded(series.labels(), Some(series.clone()));
            }
        }
        merged.extend(selected.into_iter().map(|labels| with_recorded(labels, None)));
        Ok(merged)
    }

    /// Delegates to the underlying source, unless a recorded series is selected. In that case,
    /// returning `None` makes the caller fall back to `select`.
    fn ends(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<(Labels, Ends)>>, QueryError> {
        if self.selects_recorded(matchers) {
            return Ok(None);
        }
        self.base.ends(matchers, from_ms, to_ms)
    }

    fn latest(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        let Some(mut latest) = self.base.latest(matchers, from_ms, to_ms)? else {
            return Ok(None);
        };
        let table = self.recorded.borrow().read();
        let entry = |position: usize| (table.series.labels(position), &table.series[position]);
        let mut recorded: Map<_, _> = table.select(matchers).map(entry).collect();
        if recorded.is_empty() {
            return Ok(Some(latest));
        }

        // If both layers have a series, the recorded sample is the newer one. Replacing the
        // source's sample in place keeps the list sorted.
        latest.retain_mut(|sample| {
            let series = recorded.remove(&sample.labels);
            let Some((time_ms, value)) = series.and_then(|series| series.last_at_or_before(to_ms))
            else {
                return true;
            };
            sample.time_ms = *time_ms;
            sample.value = value.clone();
            is_current(*time_ms, value, from_ms)
        });
        latest.extend(recorded.into_iter().filter_map(|(labels, series)| {
            let (time_ms, value) = series.last_at_or_before(to_ms)?.clone();
            is_current(time_ms, &value, from_ms).then(|| InstantSample {
                labels: labels.clone(),
                time_ms,
                value,
            })
        }));
        Ok(Some(latest))
    }

    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        let mut values = self.base.label_values(name, matchers, from_ms, to_ms)?;
        let table = self.recorded.borrow().read();
        let recorded =
            table.select(matchers).filter_map(|position| table.series.labels(position).get(name));
        values.extend(recorded.map(str::to_owned));
        values.sort_unstable();
        values.dedup();
        Ok(values)
    }

    /// Lets the underlying source evaluate the query, unless the query selects a recorded series.
    /// The underlying source cannot read recorded series.
    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        if !self.base.evaluates()
            || query.any_selector(|matchers, _| self.selects_recorded(matchers))
        {
            return None;
        }
        self.base.evaluate(query, times, settings)
    }

    tachometer_query::forward_source!(self => self.base; evaluates, metadata, slowest_operations);

    /// The metrics that have recorded series form the last batch, which is read from both layers.
    fn for_each_batch(
        &self,
        matchers: &[Matcher],
        max_series: usize,
        each: &mut VisitBatch<'_>,
    ) -> Result<bool, QueryError> {
        let names = {
            let table = self.recorded.borrow().read();
            let selected = table.select(matchers).map(|position| table.series.labels(position));
            let names: BTreeSet<_> = selected.filter_map(Labels::metric).collect();
            Vec::from_iter(names).join("|")
        };
        if names.is_empty() {
            return self.base.for_each_batch(matchers, max_series, each);
        }
        // A selector for one metric would have no other batch.
        if matchers.iter().any(|matcher| matcher.metric().is_some()) {
            return Ok(false);
        }
        let narrowed =
            |op| Matcher::new(METRIC_NAME, op, &names).map(|name| [matchers, &[name]].concat());
        let [Ok(recorded), Ok(others)] = [MatchOp::Regex, MatchOp::NotRegex].map(narrowed) else {
            return Ok(false);
        };
        let is_divided = self.base.for_each_batch(&others, max_series, each)?;
        if is_divided {
            each(self, &recorded)?;
        }
        Ok(is_divided)
    }
}
