//! What all metrics have in common.

use crate::Result;
use crate::core::{Desc, Describer};
use crate::proto::{self, LabelPair, MetricFamily, MetricType};
use std::sync::{Arc, OnceLock};

/// A source of metrics that can be added to a [`Registry`](crate::Registry).
pub trait Collector: Sync + Send {
    /// Returns the descriptors of its metrics.
    fn desc(&self) -> Vec<&Desc>;

    /// Returns the current values. Called by each [`gather`](crate::Registry::gather), and before each snapshot of an engine.
    fn collect(&self) -> Vec<MetricFamily>;
}

/// A single series.
pub trait Metric: Sync + Send + Clone {
    /// Returns its labels and current value.
    fn metric(&self) -> proto::Metric;
}

/// The descriptor and the label values of a series.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) desc: Arc<Desc>,
    values: Box<[String]>,
}

impl Identity {
    /// All series of a vector pass the same `desc`, which the first one fills.
    pub(crate) fn new(
        desc: &OnceLock<Arc<Desc>>,
        opts: &impl Describer,
        values: &[impl AsRef<str>],
    ) -> Result<Identity> {
        let desc = cached(desc, || opts.describe())?;
        desc.check_width(values.len())?;
        Ok(Identity { desc, values: values.iter().map(|it| it.as_ref().to_owned()).collect() })
    }

    /// A message with the labels, sorted by name, and no value.
    pub(crate) fn metric(&self) -> proto::Metric {
        let variable = self.desc.variable_labels.iter().zip(&self.values);
        let variable = variable.map(|(name, value)| LabelPair::of(name.clone(), value.clone()));
        let mut labels: Vec<_> = variable.chain(self.desc.const_label_pairs.clone()).collect();
        labels.sort();
        proto::Metric::from_label(labels)
    }
}

/// Returns what `cell` holds, after filling it if necessary.
pub(crate) fn cached<T>(
    cell: &OnceLock<Arc<T>>,
    make: impl FnOnce() -> Result<T>,
) -> Result<Arc<T>> {
    if let Some(value) = cell.get() {
        return Ok(value.clone());
    }
    let value = make()?;
    Ok(cell.get_or_init(|| Arc::new(value)).clone())
}

pub(crate) fn family(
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
