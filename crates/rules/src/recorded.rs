//! Keeps the series that rules record in memory, for later rules and for queries. [`Overlay`]
//! combines them with another source.

pub(crate) mod retention;
mod selection;

use retention::Reach;
use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Deref;
use std::sync::Arc;
use tachometer_engine::SlowOperation;
use tachometer_engine::resources::Allowance;
use tachometer_query::syntax::Inspect;
use tachometer_query::{
    Answer, Distribution, Ends, InstantSample, Labels, Matcher, Query, QueryError, Sample, Series,
    Settings, Source, Times,
};
use tachometer_support::limits::MAX_RECORDED_SERIES;
use tachometer_support::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// A series that rules record.
#[derive(Debug)]
struct RecordedSeries {
    labels: Labels,
    samples: RwLock<VecDeque<(i64, Sample)>>,
}

impl RecordedSeries {
    fn each(&self, from_ms: i64, to_ms: i64, mut take: impl FnMut(i64, &Sample)) {
        let samples = self.samples.read();
        let first = samples.partition_point(|(time, _)| *time < from_ms);
        for (time, sample) in samples.range(first..).take_while(|(time, _)| *time <= to_ms) {
            take(*time, sample);
        }
    }

    /// Its last sample at or before `to_ms`, which may be a staleness marker.
    fn last_until(&self, to_ms: i64) -> Option<(i64, Sample)> {
        let samples = self.samples.read();
        let last = samples.back().filter(|(time, _)| *time <= to_ms).or_else(|| {
            samples.get(samples.partition_point(|(time, _)| *time <= to_ms).checked_sub(1)?)
        });
        last.cloned()
    }
}

impl Series for RecordedSeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        self.each(from_ms, to_ms, |time, sample| {
            out.extend(sample.as_float().map(|value| (time, value)));
        });
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        self.each(from_ms, to_ms, |time, sample| {
            out.extend(sample.as_histogram().map(|histogram| (time, histogram.clone())));
        });
    }
}

/// The recorded series, by labels. Clones share the data, so that queries can read it while rules
/// are evaluated.
#[derive(Clone, Debug, Default)]
pub struct Recorded(Arc<RwLock<RecordedTable>>);

#[derive(Debug, Default)]
pub(crate) struct RecordedTable {
    /// Indexed by metric name, because nearly all queries select one name, and usually one that no
    /// rule records.
    series: Map<Box<str>, Map<Labels, Arc<RecordedSeries>>>,
    pub(crate) dropped: u64,
    /// How often a limit has refused a series or shortened the retention.
    pub(crate) losses: u64,
    pub(crate) reach: Reach,
    /// Whether a history stores the float samples too.
    pub(crate) is_in_history: bool,
    /// Whether the float samples are retained only as far back as rules read them.
    trims_floats: bool,
    allowance: Allowance,
    /// Whether the series exceed the memory limit even without older samples.
    is_full: bool,
}

impl Recorded {
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, RecordedTable> {
        self.0.read()
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, RecordedTable> {
        self.0.write()
    }
}

impl RecordedTable {
    /// Returns the series that satisfy all `matchers`.
    fn select(
        &self,
        matchers: &[Matcher],
    ) -> impl Iterator<Item = (&Labels, &Arc<RecordedSeries>)> {
        let name = matchers.iter().find_map(Matcher::metric);
        let named = name.map(|name| self.series.get(name));
        let all = named.is_none().then(|| self.series.values()).into_iter().flatten();
        let all = named.flatten().into_iter().chain(all).flatten();
        let others = matchers.iter().filter(move |one| name.is_none() || one.metric() != name);
        all.filter(move |(labels, _)| others.clone().all(|matcher| matcher.matches(labels)))
    }

    /// Returns the number of series.
    fn len(&self) -> usize {
        self.series.values().map(HashMap::len).sum()
    }

    /// Appends a sample. It is dropped and counted if it is not newer than the last sample of its
    /// series, or if it would add a series beyond the limit.
    pub(crate) fn append(&mut self, labels: &Labels, time_ms: i64, sample: Sample) {
        let name = labels.metric().unwrap_or_default();
        let series = match self.series.get(name).and_then(|named| named.get(labels)) {
            Some(series) => series,
            None if self.is_full || self.len() >= MAX_RECORDED_SERIES => {
                self.dropped += 1;
                self.losses += 1;
                return;
            }
            None => {
                let named = self.series.entry(name.into()).or_default();
                named.entry(labels.clone()).or_insert_with(|| {
                    Arc::new(RecordedSeries { labels: labels.clone(), samples: RwLock::default() })
                })
            }
        };
        let mut samples = series.samples.write();
        match samples.back() {
            Some((last, _)) if *last >= time_ms => self.dropped += 1,
            _ => {
                // Doubling could exceed the memory limit by far, because all series grow at the
                // same time.
                if samples.len() == samples.capacity() {
                    let more = samples.len() / 8 + 2;
                    samples.reserve_exact(more);
                }
                samples.push_back((time_ms, sample));
            }
        }
    }

    /// Shifts the timestamps of all samples by the same amount.
    #[cfg_attr(not(feature = "history"), allow(dead_code, reason = "only a manager has a clock"))]
    pub(crate) fn shift(&mut self, by_ms: i64) {
        for series in self.series.values().flat_map(HashMap::values) {
            let mut samples = series.samples.write();
            for (time, _) in samples.iter_mut() {
                *time += by_ms;
            }
        }
    }
}

/// A source that combines recorded series with the [`Source`] that the rules were evaluated
/// against.
///
/// If both have a series with the same labels, because the application stores recorded samples, the
/// recorded samples continue that series.
pub type Overlay<'a> = Layers<&'a Recorded, &'a dyn Source>;

/// The generic form of [`Overlay`], which can either borrow or own its layers.
#[derive(Clone, Copy)]
pub struct Layers<R, B> {
    pub(crate) recorded: R,
    pub(crate) base: B,
}

impl<R: Borrow<Recorded>, B> Layers<R, B> {
    /// Whether a recorded series is selected.
    fn has(&self, matchers: &[Matcher]) -> bool {
        self.recorded.borrow().read().select(matchers).next().is_some()
    }
}

impl<R: Borrow<Recorded>, B> std::fmt::Debug for Layers<R, B> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let series = self.recorded.borrow().read().len();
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
        let below = self.base.select(matchers, from_ms, to_ms)?;
        let table = self.recorded.borrow().read();
        let mut recorded: BTreeMap<_, _> = table.select(matchers).collect();
        if recorded.is_empty() {
            return Ok(below);
        }
        let mut out: Vec<Arc<dyn Series>> = Vec::with_capacity(below.len() + recorded.len());
        for series in below {
            out.push(match recorded.remove(series.labels()) {
                Some(later) => Arc::new(MergedSeries { earlier: series, later: later.clone() }),
                None => series,
            });
        }
        out.extend(recorded.into_values().map(|series| series.clone() as Arc<dyn Series>));
        Ok(out)
    }

    /// Delegates to the underlying source, unless a recorded series is selected.
    fn ends(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<(Labels, Ends)>>, QueryError> {
        if self.has(matchers) { Ok(None) } else { self.base.ends(matchers, from_ms, to_ms) }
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
        let mut recorded: Map<_, _> = table.select(matchers).collect();
        if recorded.is_empty() {
            return Ok(Some(latest));
        }
        // Where both have a series, the recorded samples continue those of the source. Replacing
        // them in place keeps them sorted.
        latest.retain_mut(|sample| match recorded.remove(&sample.labels) {
            Some(series) => match series.last_until(to_ms) {
                Some(last) => {
                    (sample.time_ms, sample.value) = last;
                    sample.time_ms >= from_ms
                }
                None => true,
            },
            None => true,
        });
        latest.extend(recorded.into_iter().filter_map(|(labels, series)| {
            let (time_ms, value) = series.last_until(to_ms).filter(|last| last.0 >= from_ms)?;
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
        let recorded = table.select(matchers).filter_map(|(labels, _)| labels.get(name));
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
        if !self.base.evaluates() || query.any_selector(|matchers, _| self.has(matchers)) {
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
    later: Arc<RecordedSeries>,
}

impl MergedSeries {
    /// Reads the source's samples up to the first recorded sample, and then the recorded samples.
    fn read(&self, from_ms: i64, to_ms: i64, mut read: impl FnMut(&dyn Series, i64, i64)) {
        let samples = self.later.samples.read();
        let seam = samples.front().map_or(to_ms, |(first, _)| to_ms.min(first.saturating_sub(1)));
        drop(samples);
        if from_ms <= seam {
            read(&*self.earlier, from_ms, seam);
        }
        read(&*self.later, from_ms, to_ms);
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
