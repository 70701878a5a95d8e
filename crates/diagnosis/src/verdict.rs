//! [`Verdict`]: the diagnosis as a rule engine uses it.

use crate::Samples;
use crate::annotate::annotate;
use crate::reader::{REVIEW_MS, Reader};
use crate::roster::naming::Naming;
use crate::roster::roles::Roles;
use std::time::Duration;
use tachometer_query::bound::{BindingSlot, Reading};
use tachometer_query::{Labels, QueryError};

/// What the diagnosis keeps between the evaluations of a rule engine.
#[derive(Debug, Default)]
pub struct Verdict {
    reader: Reader,
    unchecked: Vec<String>,
    error: Option<String>,
    reviewed_ms: Option<i64>,
}

impl Verdict {
    /// Sets the labels that the operator has declared to separate nodes or clusters. The next
    /// [`review`](Self::review) then runs without waiting for its interval.
    pub fn configure(&mut self, given: Roles) {
        self.reader.configure(given);
        self.reviewed_ms = None;
        self.unchecked.clear();
    }

    /// Sets whether the source has dropped some series that the diagnosis reads.
    pub fn set_lacks_series(&mut self, lacks_series: bool) {
        self.reader.lacks_series = lacks_series;
    }

    /// Rereads which nodes are expected, and which checks lack their data. It does so only once per
    /// `REVIEW_MS`, or as soon as the first nodes appear in a local source.
    pub fn review(&mut self, reading: &mut Reading<'_>) {
        let is_recent = self.reviewed_ms.is_some_and(|ms| reading.now_ms.abs_diff(ms) < REVIEW_MS);
        if is_recent && !self.reader.sees_first_nodes(reading) {
            return;
        }
        self.reviewed_ms = Some(reading.now_ms);
        let unchecked = self.reader.read_unchecked(reading);
        self.unchecked =
            unchecked.unwrap_or_else(|error| vec![format!("The roster cannot be read: {error}")]);
    }

    /// Adds a diagnosis to the annotations of active alerts. Each item of `alerts` holds an alert's
    /// labels and its annotations.
    pub fn annotate(
        &mut self,
        alerts: Vec<(&Labels, &mut Labels)>,
        expected_latency: Option<Duration>,
        reading: &mut Reading<'_>,
    ) {
        self.reader.expected_latency = expected_latency.map(|it| it.as_secs_f64());
        let result = annotate(alerts, &mut self.reader, reading);
        self.error = result.err().map(|error| error.to_string());
    }

    /// Returns the time of each replica's newest sample, in Unix seconds.
    pub fn sample_times(&mut self, reading: &mut Reading<'_>) -> Result<Samples, QueryError> {
        self.reader.sample_times(reading)
    }

    /// Returns how often the nodes are scraped, in seconds, or 0 if that is unknown.
    pub fn scrape_interval(&mut self, reading: &Reading<'_>) -> Result<f64, QueryError> {
        Ok(self.reader.interval(reading)?.seconds)
    }

    /// Returns which labels separate nodes and clusters, whether configured or inferred.
    pub fn roles(&self) -> &Roles {
        &self.reader.roster.roles
    }

    /// Returns the [`Naming`] that derives a group's display name from its labels.
    pub fn naming(&self) -> Naming {
        self.reader.roster.naming()
    }

    /// Returns the labels of each visible node, followed by those of each replica that is expected
    /// but has no series.
    pub fn nodes(&self) -> impl Iterator<Item = &Labels> {
        self.reader.roster.processes.iter().chain(&self.reader.roster.absent)
    }

    /// Returns a sentence for each check that lacked its data at the last [`review`](Self::review).
    pub fn unchecked(&self) -> &[String] {
        &self.unchecked
    }

    /// Returns why the last diagnosis failed.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Returns the bytes that the diagnosis uses to remember which series each query matches.
    pub fn binding_bytes(&self) -> usize {
        self.reader.bindings().map(BindingSlot::bytes).sum()
    }
}
