//! A query source that combines several histories, and labels each series with its history's name.

use std::sync::Arc;

use tachometer::query::{
    Content, Distribution, Increase, Labels, Matcher, Metadata, QueryError, Series, Source,
};
use tachometer::{History, SlowOperation};
use tachometer_engine::columns::SlowOperationParts;

const INSTANCE: &str = "instance";
/// The new name for a series' existing `instance` label, as in Prometheus.
const EXPORTED_INSTANCE: &str = "exported_instance";

/// Several histories, each paired with the name that becomes its series' `instance` label.
#[derive(Debug)]
pub(super) struct CombinedSource(pub Vec<(String, History)>);

impl Source for CombinedSource {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        // The histories store their series without the new labels, so matchers on those labels are
        // not forwarded. All matchers are applied below, after each series has been relabelled.
        let is_instance_matcher =
            |matcher: &&Matcher| [INSTANCE, EXPORTED_INSTANCE].contains(&matcher.name());
        let forwarded_matchers: Vec<Matcher> =
            matchers.iter().filter(|matcher| !is_instance_matcher(matcher)).cloned().collect();
        let is_selected = |name: &str| {
            let mut instance_matchers =
                matchers.iter().filter(|matcher| matcher.name() == INSTANCE);
            instance_matchers.all(|matcher| matcher.matches_value(name))
        };
        let mut matching_series: Vec<Arc<dyn Series>> = Vec::new();
        for (name, history) in self.0.iter().filter(|(name, _)| is_selected(name)) {
            for series in history.select(&forwarded_matchers, from_ms, to_ms)? {
                let labels = with_instance(series.labels(), name);
                if matchers.iter().all(|matcher| matcher.matches(&labels)) {
                    matching_series.push(Arc::new(RelabelledSeries { labels, series }));
                }
            }
        }
        Ok(matching_series)
    }

    fn slowest_operations(
        &self,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<SlowOperation>, QueryError> {
        let mut all = Vec::new();
        for (name, history) in &self.0 {
            for operation in history.slowest_operations(from_ms, to_ms)? {
                let labels = with_instance(&Labels::new(operation.labels()), name);
                let labels = labels.iter().map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
                let parts = SlowOperationParts::of(&operation).clone();
                all.push(SlowOperationParts { labels, ..parts }.assemble());
            }
        }
        Ok(all)
    }

    fn metadata(&self, metric: Option<&str>) -> Vec<Metadata> {
        let all = self.0.iter().flat_map(|(_, history)| history.metadata(metric));
        let mut all: Vec<Metadata> = all.collect();
        all.sort();
        all.dedup_by(|a, b| a.metric == b.metric);
        all
    }
}

/// Returns `labels` with `instance` set to `name`. An existing `instance` label is renamed.
fn with_instance(labels: &Labels, name: &str) -> Labels {
    let renamed = labels
        .iter()
        .map(|(label, value)| (if label == INSTANCE { EXPORTED_INSTANCE } else { label }, value));
    Labels::new(renamed.chain([(INSTANCE, name)]))
}

/// A series with replaced labels.
struct RelabelledSeries {
    labels: Labels,
    series: Arc<dyn Series>,
}

impl Series for RelabelledSeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn content(&self) -> Content {
        self.series.content()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        self.series.floats(from_ms, to_ms, out);
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        self.series.histograms(from_ms, to_ms, out);
    }

    fn latest_histogram(&self, from_ms: i64, to_ms: i64) -> Option<(i64, Arc<Distribution>)> {
        self.series.latest_histogram(from_ms, to_ms)
    }

    fn counts(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        self.series.counts(from_ms, to_ms, out);
    }

    fn increase(&self, from_ms: i64, to_ms: i64) -> Option<Increase> {
        self.series.increase(from_ms, to_ms)
    }

    fn values_at(&self, time_ms: i64, enough: f64) -> f64 {
        self.series.values_at(time_ms, enough)
    }
}
