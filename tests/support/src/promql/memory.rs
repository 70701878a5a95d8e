//! An in-memory query source for tests, benchmarks and fuzz targets.

use std::sync::Arc;
use tachometer_query::{Content, Distribution, Labels, Matcher, QueryError, Series, Source};

/// A series with all of its samples, which are `(time in milliseconds, value)`, oldest first.
#[derive(Clone, Debug, Default)]
pub struct MemorySeries {
    pub labels: Labels,
    pub floats: Vec<(i64, f64)>,
    pub histograms: Vec<(i64, Arc<Distribution>)>,
}

impl MemorySeries {
    /// Returns the samples from `from` to `to`, inclusive.
    fn within<T>(samples: &[(i64, T)], from: i64, to: i64) -> &[(i64, T)] {
        let first = samples.partition_point(|(time, _)| *time < from);
        let end = samples.partition_point(|(time, _)| *time <= to);
        samples.get(first..end).unwrap_or(&[])
    }
}

impl Series for MemorySeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn content(&self) -> Content {
        if self.histograms.is_empty() { Content::Floats } else { Content::Mixed }
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        out.extend_from_slice(MemorySeries::within(&self.floats, from_ms, to_ms));
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        out.extend_from_slice(MemorySeries::within(&self.histograms, from_ms, to_ms));
    }
}

/// A query source that holds its series in memory.
#[derive(Clone, Debug, Default)]
pub struct MemorySource(pub Vec<Arc<MemorySeries>>);

impl MemorySource {
    /// Adds a series of floats.
    pub fn with(mut self, labels: &[(&str, &str)], floats: &[(i64, f64)]) -> MemorySource {
        let labels = Labels::new(labels.iter().copied());
        self.0.push(Arc::new(MemorySeries {
            labels,
            floats: floats.to_vec(),
            histograms: Vec::new(),
        }));
        self
    }

    /// Adds a series of histograms.
    pub fn with_histograms(
        mut self,
        labels: &[(&str, &str)],
        histograms: &[(i64, Distribution)],
    ) -> MemorySource {
        let labels = Labels::new(labels.iter().copied());
        let histograms =
            histograms.iter().map(|(time, histogram)| (*time, Arc::new(histogram.clone())));
        let histograms = histograms.collect();
        self.0.push(Arc::new(MemorySeries { labels, floats: Vec::new(), histograms }));
        self
    }
}

impl Source for MemorySource {
    fn select(
        &self,
        matchers: &[Matcher],
        _from_ms: i64,
        _to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let is_selected =
            |series: &&Arc<MemorySeries>| matchers.iter().all(|m| m.matches(&series.labels));
        Ok(self
            .0
            .iter()
            .filter(is_selected)
            .map(|series| series.clone() as Arc<dyn Series>)
            .collect())
    }
}
