//! Limits the age and the memory of recorded samples.

use super::table::{RecordedSeries, RecordedTable};
use crate::rules::limits::MAX_RECORDED_BYTES;
use tachometer_engine::resources::within_cgroup;
use tachometer_query::{Sample, SharedLabel, is_stale};
#[cfg(feature = "history")]
use {super::table::MaxAges, tachometer_query::Matcher};

/// Once the table exceeds this size, it drops the float samples that are too old for any rule to
/// read, provided that a history (the embedded time series database) also stores them.
const TRIM_THRESHOLD_BYTES: usize = 2 << 20;
/// The size of a series and its map entry, apart from labels and samples.
const SERIES_OVERHEAD_BYTES: usize = 256;

impl RecordedTable {
    /// Records that a history also stores the float samples, so that the table only needs to keep
    /// the samples that rules read. `selectors` has the matchers of each selector in the rules, and
    /// how far into the past that selector reads, in milliseconds.
    #[cfg(feature = "history")]
    pub(crate) fn mark_stored_in_history(&mut self, selectors: &[(&[Matcher], i64)]) {
        let mut max_ages = MaxAges::default();
        for &(matchers, max_age_ms) in selectors {
            let longest_ms = match matchers.iter().find_map(Matcher::metric) {
                Some(name) => max_ages.ms_by_name.entry(name.to_owned()).or_default(),
                None => &mut max_ages.any_name_ms,
            };
            *longest_ms = max_age_ms.max(*longest_ms);
        }
        for (labels, series) in self.series.iter_mut() {
            series.max_age_ms = max_ages.for_series(labels);
        }
        self.max_ages = max_ages;
        self.is_in_history = true;
    }

    /// Drops samples older than `retention_ms`, and newer ones too if the table exceeds its memory
    /// limit.
    pub(crate) fn expire(&mut self, now_ms: i64, retention_ms: i64) {
        let expiry_ms = now_ms.saturating_sub(retention_ms);
        let (mut bytes, mut first_ms) = self.trim(now_ms, expiry_ms, expiry_ms);
        if self.is_in_history && !self.trims_floats && bytes > TRIM_THRESHOLD_BYTES {
            self.trims_floats = true;
            (bytes, first_ms) = self.trim(now_ms, expiry_ms, expiry_ms);
        }

        let limit = self.allowance.request(bytes, within_cgroup(MAX_RECORDED_BYTES));
        let mut age_ms = now_ms.saturating_sub(first_ms);
        self.limit_hits += u64::from(bytes > limit);
        // Shorten the retention by a quarter at a time until the samples fit.
        while bytes > limit && age_ms > 0 {
            age_ms = age_ms / 4 * 3;
            (bytes, _) = self.trim(now_ms, expiry_ms, now_ms - age_ms);
        }
        self.is_full = bytes > limit;
        self.allowance.set_used(bytes);
    }

    /// Calls [`RecordedSeries::trim`] on each series, and removes the series that become empty.
    /// Returns the remaining bytes and the time of the oldest sample.
    fn trim(&mut self, now_ms: i64, expiry_ms: i64, from_ms: i64) -> (usize, i64) {
        let mut bytes = 0;
        let mut first_ms = now_ms;
        let mut empty_positions = Vec::new();
        for position in 0..self.series.len() {
            self.prefetch_after(position);
            let label_bytes = self.series.labels(position).len() * size_of::<SharedLabel>();
            let series = &mut self.series[position];
            let oldest_read_ms = now_ms.saturating_sub(series.max_age_ms);
            let floats_from_ms =
                if self.trims_floats { oldest_read_ms.max(from_ms) } else { from_ms };
            let Some((size, first)) = series.trim(expiry_ms, from_ms, floats_from_ms) else {
                empty_positions.push(position);
                continue;
            };
            bytes += size + label_bytes + SERIES_OVERHEAD_BYTES;
            first_ms = first_ms.min(first);
        }
        for position in empty_positions.into_iter().rev() {
            self.swap_remove(position);
        }
        (bytes, first_ms)
    }
}

impl RecordedSeries {
    /// Drops all samples before `expiry_ms`, and those that a query starting at `from_ms` does not
    /// need. A float series uses `floats_from_ms` instead of `from_ms`. Returns the bytes of the
    /// remaining samples and the time of the first, or `None` if nothing remains.
    fn trim(&mut self, expiry_ms: i64, from_ms: i64, floats_from_ms: i64) -> Option<(usize, i64)> {
        let samples = &mut self.samples;
        // Estimate the size of each histogram as the larger of the first and the last. This is
        // `None` for a float series.
        let histogram =
            [samples.back()?, samples.front()?].map(|(_, sample)| sample.as_histogram());
        let histogram_bytes =
            histogram.into_iter().flatten().map(|histogram| histogram.bytes()).max();
        let from_ms = if histogram_bytes.is_some() { from_ms } else { floats_from_ms };
        // Keep the last sample before `from_ms`, because it is still the series' value at that
        // time. Drop it if it is a staleness marker, which ends the series.
        while let Some((time, sample)) = samples.front() {
            let is_superseded = samples.get(1).is_some_and(|(next, _)| *next < from_ms);
            let is_stale_marker = *time < from_ms && sample.as_float().is_some_and(is_stale);
            if *time >= expiry_ms && !is_superseded && !is_stale_marker {
                break;
            }
            samples.pop_front();
        }
        let first_ms = samples.front()?.0;
        let count = samples.len();
        // Shrink if the spare capacity exceeds about a quarter of the length. Keep as much spare
        // capacity as `RecordedTable::append` would add, so that the next sample fits.
        if samples.capacity() > count + count / 4 + 4 {
            samples.shrink_to(count + count / 8 + 2);
        }
        let bytes =
            samples.capacity() * size_of::<(i64, Sample)>() + count * histogram_bytes.unwrap_or(0);
        Some((bytes, first_ms))
    }
}
