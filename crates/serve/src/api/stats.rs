//! The `stats` of a query: its evaluation time and the number of samples that it read.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer_query::{
    Content, Distribution, Increase, Labels, Matcher, QueryError, Series, Source, forward_source,
};

/// A source that counts the samples read from it.
pub(super) struct CountingSource {
    source: Arc<dyn Source>,
    samples: Arc<AtomicU64>,
}

impl CountingSource {
    pub(super) fn new(source: Arc<dyn Source>) -> CountingSource {
        CountingSource { source, samples: Arc::default() }
    }

    /// Returns the `stats` field as JSON with a leading comma, so that it can be appended to the
    /// other fields of a response's `data`.
    pub(super) fn stats(&self, elapsed: Duration) -> String {
        // Relaxed: only this thread evaluates the query.
        let samples = self.samples.load(Ordering::Relaxed);
        let elapsed = elapsed.as_secs_f64();
        format!(
            ",\"stats\":{{\"timings\":{{\"evalTotalTime\":{elapsed},\"execTotalTime\":{elapsed}}},\
             \"samples\":{{\"totalQueryableSamples\":{samples}}}}}"
        )
    }
}

impl Source for CountingSource {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let wrap = |series| {
            Arc::new(CountingSeries { series, samples: self.samples.clone() }) as Arc<dyn Series>
        };
        Ok(self.source.select(matchers, from_ms, to_ms)?.into_iter().map(wrap).collect())
    }

    forward_source!(self => self.source; metadata, evaluate, evaluates);
}

/// A series that adds the number of samples read from it to its source's count.
struct CountingSeries {
    series: Arc<dyn Series>,
    samples: Arc<AtomicU64>,
}

impl CountingSeries {
    fn count(&self, samples: usize) {
        // Relaxed: only one thread evaluates the query.
        self.samples.fetch_add(samples as u64, Ordering::Relaxed);
    }
}

impl Series for CountingSeries {
    fn labels(&self) -> &Labels {
        self.series.labels()
    }

    fn content(&self) -> Content {
        self.series.content()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let previous_len = out.len();
        self.series.floats(from_ms, to_ms, out);
        self.count(out.len() - previous_len);
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        let previous_len = out.len();
        self.series.histograms(from_ms, to_ms, out);
        self.count(out.len() - previous_len);
    }

    fn latest_histogram(&self, from_ms: i64, to_ms: i64) -> Option<(i64, Arc<Distribution>)> {
        self.series.latest_histogram(from_ms, to_ms).inspect(|_| self.count(1))
    }

    fn increase(&self, from_ms: i64, to_ms: i64) -> Option<Increase> {
        let increase = self.series.increase(from_ms, to_ms);
        increase.inspect(|increase| self.count(increase.samples as usize))
    }

    fn values_at(&self, time_ms: i64, enough: f64) -> f64 {
        self.series.values_at(time_ms, enough)
    }
}
