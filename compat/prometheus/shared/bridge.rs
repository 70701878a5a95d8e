//! Shows a registry in the snapshots of tachometer's engine.

use crate::Registry;
use crate::proto::{Metric, MetricFamily, MetricType};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Once;
use tachometer_engine::adapter::{add_collector_of, attached};
use tachometer_engine::external::{CollectedFamily, CollectedValue, Publisher};

struct Bridge {
    source: Registry,
    publisher: Publisher,
    hooked: Once,
}

impl Registry {
    /// Includes this registry's metrics in each snapshot of `target`, a `tachometer::Registry`, with their names, types and buckets.
    ///
    /// `target` keeps this registry alive. Calling this again with the same target does nothing. The original crate does not have
    /// this method.
    pub fn include_in(&self, target: &tachometer_engine::Registry) {
        let bridge = attached(target, &self.address().to_string(), || Bridge {
            source: self.clone(),
            publisher: Publisher::new(target),
            hooked: Once::new(),
        });
        bridge.hooked.call_once(|| _ = add_collector_of(target, &bridge, Bridge::publish));
    }
}

impl Bridge {
    fn publish(&self) {
        // One collector's panic must not hide the others. It is passed on below, for the engine to count.
        let mut panic = None;
        let families = self.source.gather_with(|collector| {
            let collected = catch_unwind(AssertUnwindSafe(|| collector.collect()));
            collected.map_err(|payload| panic = Some(payload)).unwrap_or_default()
        });
        self.publisher.publish(&Vec::from_iter(families.into_iter().map(convert)));
        if let Some(payload) = panic {
            resume_unwind(payload);
        }
    }
}

fn convert(mut family: MetricFamily) -> CollectedFamily {
    let metric_type = family.get_field_type();
    let series = family.mut_metric().iter_mut().map(|metric| {
        let labels = metric.mut_label().iter_mut();
        let labels = labels.map(|label| (label.take_name(), label.take_value())).collect();
        (labels, value(metric, metric_type))
    });
    let series = series.collect();
    CollectedFamily { name: family.take_name(), help: family.take_help(), series }
}

fn value(metric: &Metric, metric_type: MetricType) -> CollectedValue {
    match metric_type {
        MetricType::COUNTER => CollectedValue::Counter(metric.scalar(metric_type)),
        MetricType::GAUGE | MetricType::UNTYPED => {
            CollectedValue::Gauge(metric.scalar(metric_type))
        }
        MetricType::HISTOGRAM => {
            let histogram = metric.get_histogram();
            let buckets = histogram.get_bucket().iter();
            let buckets = buckets.map(|bucket| (bucket.upper_bound(), bucket.cumulative_count()));
            CollectedValue::Histogram {
                buckets: buckets.filter(|(bound, _)| *bound != f64::INFINITY).collect(),
                sum: histogram.sample_sum(),
                count: histogram.sample_count(),
            }
        }
        MetricType::SUMMARY => {
            let summary = metric.get_summary();
            let quantiles = summary.get_quantile().iter();
            CollectedValue::Summary {
                quantiles: quantiles.map(|one| (one.quantile(), one.value())).collect(),
                sum: summary.sample_sum(),
                count: summary.sample_count(),
            }
        }
    }
}
