//! Keeps the series that rules record in memory, for later rules and for queries. [`Overlay`]
//! combines them with another source.

pub(crate) mod retention;
mod selection;
pub(crate) mod table;
mod union;

use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap};
use std::ops::Deref;
use std::sync::Arc;
use table::RecordedTable;
use tachometer_engine::SlowOperation;
use tachometer_query::syntax::Inspect;
use tachometer_query::{
    Answer, Distribution, Ends, InstantSample, Labels, Matcher, Query, QueryError, Sample, Series,
    Settings, Source, Times,
};
use tachometer_support::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// A recorded series, as a query reads it.
struct QuerySeries {
    recorded: Recorded,
    labels: Labels,
}

impl QuerySeries {
    fn for_each_sample(&self, from_ms: i64, to_ms: i64, mut visit: impl FnMut(i64, &Sample)) {
        let table = self.recorded.read();
        let Some(series) = table.series.get(&self.labels) else { return };
        let first = series.samples.partition_point(|(time, _)| *time < from_ms);
        for (time, sample) in series.samples.range(first..).take_while(|(time, _)| *time <= to_ms) {
            visit(*time, sample);
        }
    }

    /// Returns the time of the first sample.
    fn first_ms(&self) -> Option<i64> {
        Some(self.recorded.read().series.get(&self.labels)?.samples.front()?.0)
    }
}

impl Series for QuerySeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        self.for_each_sample(from_ms, to_ms, |time, sample| {
            out.extend(sample.as_float().map(|value| (time, value)));
        });
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        self.for_each_sample(from_ms, to_ms, |time, sample| {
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
/// If both have a series with the same labels, because the application stores recorded samples, the
/// result has the source's samples followed by the recorded samples.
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
        let base_series = self.base.select(matchers, from_ms, to_ms)?;
        let table = self.recorded.borrow().read();
        let selected = table.select(matchers).map(|position| table.series.labels(position));
        let series = |labels: &Labels| QuerySeries {
            recorded: self.recorded.borrow().clone(),
            labels: labels.clone(),
        };
        let mut recorded: BTreeMap<_, _> =
            selected.map(|labels| (labels, series(labels))).collect();
        if recorded.is_empty() {
            return Ok(base_series);
        }
        let mut out: Vec<Arc<dyn Series>> = Vec::with_capacity(base_series.len() + recorded.len());
        for series in base_series {
            out.push(match recorded.remove(series.labels()) {
                Some(later) => Arc::new(MergedSeries { earlier: series, later }),
                None => series,
            });
        }
        out.extend(recorded.into_values().map(|series| Arc::new(series) as Arc<dyn Series>));
        Ok(out)
    }

    /// Delegates to the underlying source, unless a recorded series is selected.
    fn ends(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<(Labels, Ends)>>, QueryError> {
        if self.selects_recorded(matchers) {
            Ok(None)
        } else {
            self.base.ends(matchers, from_ms, to_ms)
        }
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
        latest.retain_mut(|sample| match recorded.remove(&sample.labels) {
            Some(series) => match series.last_until(to_ms) {
                Some(last) => {
                    (sample.time_ms, sample.value) = last.clone();
                    sample.time_ms >= from_ms
                }
                None => true,
            },
            None => true,
        });
        latest.extend(recorded.into_iter().filter_map(|(labels, series)| {
            let (time_ms, value) =
                series.last_until(to_ms).filter(|last| last.0 >= from_ms)?.clone();
            Some(InstantSample { labels: labels.clone(), time_ms, value })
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
        let recorded = table.select(matchers).filter_map(|at| table.series.labels(at).get(name));
        values.extend(recorded.map(str::to_owned));
        values.sort_unstable();
        values.dedup();
        Ok(values)
    }

    /// Delegates to the underlying source, unless the query selects a recorded series, which that
    /// source does not have.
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

    fn evaluates(&self) -> bool {
        self.base.evaluates()
    }

    fn metadata(&self, metric: Option<&str>) -> Vec<tachometer_query::Metadata> {
        self.base.metadata(metric)
    }

    fn slowest_operations(
        &self,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<SlowOperation>, QueryError> {
        self.base.slowest_operations(from_ms, to_ms)
    }
}

/// A series that is both in the underlying source and recorded by rules.
struct MergedSeries {
    earlier: Arc<dyn Series>,
    later: QuerySeries,
}

impl MergedSeries {
    /// Reads the source's samples up to the first recorded sample, and then the recorded samples.
    fn read(&self, from_ms: i64, to_ms: i64, mut read: impl FnMut(&dyn Series, i64, i64)) {
        let last_base_ms =
            self.later.first_ms().map_or(to_ms, |first| to_ms.min(first.saturating_sub(1)));
        if from_ms <= last_base_ms {
            read(&*self.earlier, from_ms, last_base_ms);
        }
        read(&self.later, from_ms, to_ms);
    }
}

impl Series for MergedSeries {
    fn labels(&self) -> &Labels {
        self.earlier.labels()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        self.read(from_ms, to_ms, |series, from_ms, to_ms| series.floats(from_ms, to_ms, out));
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        self.read(from_ms, to_ms, |series, from_ms, to_ms| series.histograms(from_ms, to_ms, out));
    }
}
