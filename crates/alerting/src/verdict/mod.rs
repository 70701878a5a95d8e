//! Decides how a cluster is doing, by three questions in this order:
//!
//! 1. Who should be there? The [`roster`] knows the clusters, groups and nodes.
//! 2. Are its clients [`served`]? That decides whether an outage pages, and needs no cause. What is
//!    missing to tell is [`unchecked`].
//! 3. Why not? The [`causes`] explain the alerts.
//!
//! The answers that page are PromQL, so that Prometheus can evaluate them too. The rule engine asks
//! through a [`Verdict`], and [`survey`] asks all three at once, without rules. Both use the [`reader`].
//! This module knows no rules, and an alert only by the [topic](tachometer_catalogue::meaning) that its
//! bundle declares.

pub(crate) mod causes;
mod examples;
pub(crate) mod layout;
pub(crate) mod pace;
pub(crate) mod reader;
pub(crate) mod roster;
pub(crate) mod served;
pub(crate) mod survey;
pub(crate) mod unchecked;

use reader::{Reader, Reading};
use roster::roles::Roles;
use tachometer_query::{Labels, QueryError};

/// The finite floats in the result of a query.
pub(crate) type Samples = Vec<(Labels, f64)>;

/// Runs a query.
pub(crate) type Run<'a> = &'a mut dyn FnMut(&str) -> Result<Samples, QueryError>;

/// How often the roster is read while no alert needs a diagnosis.
const REVIEW_MS: u64 = 10_000;

/// What the rule engine keeps between evaluations.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    pub reader: Reader,
    /// What could not be checked, one sentence each.
    pub unchecked: Vec<String>,
    /// Why the last diagnosis failed.
    pub error: Option<String>,
    reviewed_ms: Option<i64>,
}

impl Verdict {
    /// Makes the next [`review`](Self::review) due, with the roles that the operator has given.
    pub fn configure(&mut self, given: Roles) {
        self.reader.configure(given);
        self.reviewed_ms = None;
        self.unchecked.clear();
    }

    /// Updates the roster and what is unchecked, if that is due.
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

    /// Adds a diagnosis to the annotations of active alerts. Each item has an alert's labels first.
    pub fn annotate(&mut self, alerts: Vec<(&Labels, &mut Labels)>, reading: &mut Reading<'_>) {
        let result = causes::annotate(alerts, &mut self.reader, reading);
        self.error = result.err().map(|error| error.to_string());
    }
}
