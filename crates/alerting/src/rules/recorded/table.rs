//! [`RecordedTable`], which holds the samples of all recorded series.

use crate::rules::limits::MAX_RECORDED_SERIES;
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet, VecDeque};
use tachometer_engine::columns::prefetch;
use tachometer_engine::resources::Allowance;
use tachometer_query::bound::ChangeLog;
use tachometer_query::{LabelMap, Labels, Matcher, Sample};

/// A series that rules record.
#[derive(Debug)]
pub(super) struct RecordedSeries {
    pub(super) samples: VecDeque<(i64, Sample)>,
    /// The age of the oldest sample that any rule reads.
    pub(super) max_age_ms: i64,
}

impl RecordedSeries {
    /// Returns the samples in `from_ms..=to_ms`.
    pub(super) fn within(&self, from_ms: i64, to_ms: i64) -> impl Iterator<Item = &(i64, Sample)> {
        let first = self.samples.partition_point(|(time, _)| *time < from_ms);
        self.samples.range(first..).take_while(move |(time, _)| *time <= to_ms)
    }

    /// Returns the last sample at or before `to_ms`, which may be a staleness marker.
    #[inline]
    pub(super) fn last_at_or_before(&self, to_ms: i64) -> Option<&(i64, Sample)> {
        let samples = &self.samples;
        samples.back().filter(|(time, _)| *time <= to_ms).or_else(|| {
            samples.get(samples.partition_point(|(time, _)| *time <= to_ms).checked_sub(1)?)
        })
    }
}

/// The age of the oldest sample that any rule reads, for each metric.
#[derive(Debug, Default)]
pub(super) struct MaxAges {
    pub(super) ms_by_name: HashMap<String, i64>,
    /// The age for selectors without a metric name, which applies to every metric.
    pub(super) any_name_ms: i64,
}

impl MaxAges {
    pub(super) fn for_series(&self, labels: &Labels) -> i64 {
        self.ms_by_name.get(metric_name(labels)).copied().unwrap_or(0).max(self.any_name_ms)
    }
}

/// The recorded series. They are stored contiguously, because each evaluation visits all of them.
#[derive(Debug, Default)]
pub(crate) struct RecordedTable {
    pub(super) series: LabelMap<RecordedSeries>,
    /// Maps each metric name to the positions of its series. Nearly all queries select a single
    /// name, and usually no rule records that name, so this index avoids most scans.
    by_name: HashMap<Box<str>, HashSet<usize, RandomState>, RandomState>,
    /// The positions at which a series was added or removed.
    pub(super) changes: ChangeLog,
    /// The number of samples that `append` has dropped.
    pub(crate) dropped: u64,
    /// The number of times that a series was rejected, or the retention shortened, to stay within a
    /// limit.
    pub(crate) limit_hits: u64,
    pub(super) max_ages: MaxAges,
    /// Whether a history stores the float samples too.
    pub(super) is_in_history: bool,
    /// Whether the float samples are retained only as far back as rules read them.
    pub(super) trims_floats: bool,
    /// The share of the process's memory budget that the table may use.
    pub(super) allowance: Allowance,
    /// Whether the table still exceeds its memory limit after dropping all the samples that it can.
    /// No series is added while this is set.
    pub(super) is_full: bool,
}

impl RecordedTable {
    /// Returns the positions of the series that satisfy all `matchers`.
    pub(super) fn select(&self, matchers: &[Matcher]) -> impl Iterator<Item = usize> {
        let name = matchers.iter().find_map(Matcher::metric);
        let indexed = name.and_then(|name| self.by_name.get(name));
        let indexed = indexed.into_iter().flatten().copied();
        // Without a metric name, the index is of no use, so scan all series.
        let scanned = 0..if name.is_none() { self.series.len() } else { 0 };
        let remaining_matchers =
            matchers.iter().filter(move |matcher| name.is_none() || matcher.metric() != name);
        indexed.chain(scanned).filter(move |&position| {
            remaining_matchers.clone().all(|matcher| matcher.matches(self.series.labels(position)))
        })
    }

    /// Appends a sample. It is dropped and counted if it is not newer than the last sample of its
    /// series, or if it would add a series beyond the limit.
    pub(crate) fn append(&mut self, labels: &Labels, time_ms: i64, sample: Sample) {
        let Some(position) = self.series.find(labels).or_else(|| self.insert(labels)) else {
            self.dropped += 1;
            self.limit_hits += 1;
            return;
        };
        self.prefetch_after(position);
        let samples = &mut self.series[position].samples;
        if samples.back().is_some_and(|(last, _)| *last >= time_ms) {
            self.dropped += 1;
            return;
        }

        // Grow by an eighth. Doubling the capacity could far exceed the memory limit, because all
        // series grow at the same time.
        if samples.len() == samples.capacity() {
            samples.reserve_exact(samples.len() / 8 + 2);
        }
        samples.push_back((time_ms, sample));
    }

    /// Prefetches the samples of a series a few places after `position`. Series are
    /// usually visited in the order of their positions.
    #[inline]
    pub(super) fn prefetch_after(&self, position: usize) {
        let upcoming = (position + prefetch::BATCH).min(self.series.len() - 1);
        let samples = &self.series[upcoming].samples;
        for sample in [samples.front(), samples.back()].into_iter().flatten() {
            prefetch::value(sample);
        }
    }

    /// Adds an empty series and returns its position, unless a limit has been reached.
    fn insert(&mut self, labels: &Labels) -> Option<usize> {
        if self.is_full || self.series.len() >= MAX_RECORDED_SERIES {
            return None;
        }
        let max_age_ms = self.max_ages.for_series(labels);
        let series = RecordedSeries { samples: VecDeque::new(), max_age_ms };
        let position = self.series.push(labels.clone(), series);
        self.add_to_index(position);
        Some(position)
    }

    /// Removes the series at `position`, and moves the last series there.
    pub(super) fn swap_remove(&mut self, position: usize) {
        let last = self.series.len() - 1;
        self.remove_from_index(position);
        self.remove_from_index(last);
        self.series.swap_remove(position);
        if position < last {
            self.add_to_index(position);
        }
    }

    fn add_to_index(&mut self, position: usize) {
        self.changes.push(position as u32, self.series.len());
        let name = metric_name(self.series.labels(position));
        self.by_name.entry(name.into()).or_default().insert(position);
    }

    fn remove_from_index(&mut self, position: usize) {
        self.changes.push(position as u32, self.series.len());
        let name = metric_name(self.series.labels(position));
        let Some(positions) = self.by_name.get_mut(name) else { return };
        positions.remove(&position);
        if positions.is_empty() {
            self.by_name.remove(name);
        } else if positions.capacity() > 4 * positions.len() {
            positions.shrink_to_fit();
        }
    }

    /// Shifts the timestamps of all samples by the same amount.
    #[cfg_attr(not(feature = "history"), allow(dead_code, reason = "only a manager has a clock"))]
    pub(crate) fn shift(&mut self, by_ms: i64) {
        for (time, _) in self.series.iter_mut().flat_map(|(_, series)| &mut series.samples) {
            *time += by_ms;
        }
    }
}

fn metric_name(labels: &Labels) -> &str {
    labels.metric().unwrap_or_default()
}
