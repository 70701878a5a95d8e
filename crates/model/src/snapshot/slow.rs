//! The slowest operations that were timed between two snapshots.

use crate::labels::Labels;
use crate::limits::MAX_STAGES;
use std::sync::Arc;
use std::time::Duration;

/// An operation that was among the slowest of its metric between two snapshots. Operations are
/// timed with `tachometer::Stages`, which measures each of their stages separately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowOperation(SlowOperationParts);

impl SlowOperation {
    /// Returns the name of the histogram in which the operation's duration was recorded.
    pub fn metric(&self) -> &str {
        &self.0.metric.name
    }

    /// Returns the labels of the series in which the duration was recorded, sorted by name.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the ID that the application supplied at the end of the operation.
    pub fn id(&self) -> u64 {
        self.0.id
    }

    /// Returns the time at which the operation started, since the Unix epoch.
    pub fn start(&self) -> Duration {
        self.0.start
    }

    /// Returns the duration of the operation, which is the sum of its stages.
    pub fn duration(&self) -> Duration {
        self.0.nanos.iter().copied().map(Duration::from_nanos).sum()
    }

    /// Returns the name and the duration of each stage, in the order of their declaration.
    pub fn stages(&self) -> impl Iterator<Item = (&str, Duration)> {
        let names = self.0.metric.stages.iter().map(String::as_str);
        names.zip(self.0.nanos.map(Duration::from_nanos))
    }
}

/// The names that all operations of one metric share.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct StagedMetric {
    /// The name of the histogram of total durations.
    pub name: String,
    /// The names of at most [`MAX_STAGES`] stages.
    pub stages: Vec<String>,
}

/// The fields of a [`SlowOperation`], which are not part of the public API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowOperationParts {
    /// The names of the metric and its stages.
    pub metric: Arc<StagedMetric>,
    /// See [`SlowOperation::labels`].
    pub labels: Labels,
    /// See [`SlowOperation::id`].
    pub id: u64,
    /// See [`SlowOperation::start`].
    pub start: Duration,
    /// The nanoseconds of each stage, followed by zeros.
    pub nanos: [u64; MAX_STAGES],
}

impl SlowOperationParts {
    /// Returns the fields of `operation`.
    pub fn of(operation: &SlowOperation) -> &SlowOperationParts {
        &operation.0
    }

    /// Returns the operation that has these fields.
    pub fn assemble(self) -> SlowOperation {
        SlowOperation(self)
    }
}
