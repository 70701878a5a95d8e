//! What all metrics have in common.

use crate::Result;
use crate::core::{Desc, Describer};
use crate::proto::{self, LabelPair, MetricFamily, MetricType};
use std::sync::Arc;
use tachometer_engine::standalone::{self, HistogramValue, Series, Totals, Type};

/// A source of metrics that can be added to a [`Registry`](crate::Registry).
pub trait Collector: Sync + Send {
    /// Returns the descriptors of the collector's metrics.
    fn desc(&self) -> Vec<&Desc>;

    /// Returns the current values. Called by each [`gather`](crate::Registry::gather), and before
    /// each snapshot of an engine.
    fn collect(&self) -> Vec<MetricFamily>;

    /// Returns the underlying series if the collector is one of this crate's metric types. Such
    /// metrics are read directly from the engine's storage, all at the same instant, instead of
    /// through `collect`.
    #[doc(hidden)]
    fn tachometer_series(&self) -> Option<Native> {
        None
    }

    /// Whether calling `collect` is known to leave the values as they are.
    #[doc(hidden)]
    fn tachometer_resets_nothing(&self) -> bool {
        false
    }
}

/// A single series.
pub trait Metric: Sync + Send + Clone {
    /// Returns the labels and current value of the series.
    fn metric(&self) -> proto::Metric;
}

/// One of this crate's metrics or vectors, whose values are in the storage of tachometer's engine.
/// Other crates cannot name or construct this type.
#[derive(Clone, Debug)]
pub struct Native {
    pub(crate) metric: standalone::Metric,
    pub(crate) desc: Arc<Desc>,
    pub(crate) metric_type: MetricType,
}

impl Native {
    /// Creates a metric that consists of a single series.
    pub(crate) fn from_series(series: &Arc<Series>, metric_type: MetricType) -> Native {
        let metric = standalone::Metric::One(series.clone());
        Native { metric, desc: desc_of(series).clone(), metric_type }
    }

    /// Reads this metric's `series` from `totals`, and sorts them by their labels.
    pub(crate) fn read(&self, mut series: Vec<Arc<Series>>, totals: &Totals) -> MetricFamily {
        series.sort_unstable_by(|a, b| a.cmp_labels(b));
        let read = |series: &Arc<Series>| match series.value_type() {
            Type::Histogram(_) => histogram_message(series, totals.histogram(series)),
            _ => scalar_message(series, self.metric_type, totals.number(series)),
        };
        family_message(&self.desc, self.metric_type, series.iter().map(read))
    }
}

/// Creates a series with the label values `values`, without adding it to a vector. `value_type` is
/// called only if `opts` and the number of values are valid.
pub(crate) fn new_series(
    value_type: impl FnOnce() -> Result<Type>,
    opts: &impl Describer,
    values: &[impl AsRef<str>],
) -> Result<Arc<Series>> {
    let desc = Arc::new(opts.describe()?);
    desc.check_label_count(values.len())?;
    Ok(standalone::Metric::new_series(value_type()?, desc, values))
}

/// Returns the descriptor that `series` was created with.
pub(crate) fn desc_of(series: &Series) -> &Arc<Desc> {
    series.attachment().downcast_ref().expect("each series is created with its descriptor")
}

/// Returns a message with the labels of `series`, sorted by name, and no value.
fn labelled_message(series: &Series) -> proto::Metric {
    let desc = desc_of(series);
    let mut labels = Vec::with_capacity(desc.variable_labels.len() + desc.const_label_pairs.len());
    for (name, value) in desc.variable_labels.iter().zip(series.label_values()) {
        labels.push(LabelPair::from_parts(name.clone(), value.to_owned()));
    }
    labels.extend_from_slice(&desc.const_label_pairs);
    labels.sort();
    proto::Metric::from_label(labels)
}

/// Returns the message for a counter or gauge series with the given value.
pub(crate) fn scalar_message(
    series: &Series,
    metric_type: MetricType,
    value: f64,
) -> proto::Metric {
    let mut metric = labelled_message(series);
    match metric_type {
        MetricType::COUNTER => metric.mut_counter().set_value(value),
        _ => metric.mut_gauge().set_value(value),
    }
    metric
}

/// Returns the message for a histogram series with the given value.
pub(crate) fn histogram_message(series: &Series, value: HistogramValue) -> proto::Metric {
    let buckets = series.bounds().as_slice().iter().zip(value.cumulative).map(|(bound, count)| {
        let mut bucket = proto::Bucket::default();
        bucket.set_cumulative_count(count);
        bucket.set_upper_bound(*bound);
        bucket
    });
    let mut metric = labelled_message(series);
    let histogram = metric.mut_histogram();
    histogram.set_sample_sum(value.sum);
    histogram.set_sample_count(value.count);
    histogram.set_bucket(buckets.collect());
    metric
}

/// Returns `value` if it is of type `T`. The check is optimized away.
#[inline(always)]
pub(crate) fn cast<T: Copy + 'static>(value: impl std::any::Any) -> Option<T> {
    (&value as &dyn std::any::Any).downcast_ref().copied()
}

/// Returns `true` if `A` and `B` are the same type. The check is optimized away.
#[inline(always)]
pub(crate) fn is_same_type<A: 'static, B: 'static>() -> bool {
    std::any::TypeId::of::<A>() == std::any::TypeId::of::<B>()
}

/// Returns the family that has the name and help text of `desc`, and the series `metrics`.
pub(crate) fn family_message(
    desc: &Desc,
    metric_type: MetricType,
    metrics: impl IntoIterator<Item = proto::Metric>,
) -> MetricFamily {
    let mut family = MetricFamily::default();
    family.set_name(desc.fq_name.clone());
    family.set_help(desc.help.clone());
    family.set_field_type(metric_type);
    family.set_metric(metrics.into_iter().collect());
    family
}
