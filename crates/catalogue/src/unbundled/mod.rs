//! The built-in alerts that belong to no bundle, because they watch a scraper, a server or the
//! monitoring itself, or because the operator configures them. This module is only for the other
//! tachometer crates.

pub mod configured;
pub mod monitoring;
pub mod roster;
pub mod unheard;

use crate::meaning::Meaning;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, Condition, Severity};

/// All unbundled alerts, except for those that are [derived](configured::DERIVED) from the alert of
/// a bundle.
pub const ALL: [Declaration; 11] = [
    roster::CLUSTER_DOWN,
    roster::NODE_DOWN,
    unheard::SERVICE_UNHEARD,
    unheard::SERVICE_DATA_STALE,
    unheard::SERVICE_GONE,
    monitoring::FLEET_BACKEND_DOWN,
    monitoring::FLEET_BLIND,
    monitoring::HISTORY_TOO_SMALL,
    monitoring::DATA_ENDED,
    configured::THROUGHPUT_LOW,
    configured::METRICS_STALE,
];

/// The meanings of [`ALL`]. They are a separate array, so that a program that looks one up does not
/// link the alerts' texts.
pub(crate) const MEANINGS: [Meaning; ALL.len()] = {
    let mut meanings = [ALL[0].meaning; ALL.len()];
    let mut index = 0;
    while index < ALL.len() {
        meanings[index] = ALL[index].meaning;
        index += 1;
    }
    meanings
};

// The advice of some alerts spells out these numbers of hours, because a constant string cannot be
// formatted. Change those texts if this assertion fails.
const _: () = {
    use tachometer_support::late::{MEMORY_HOURS, RESTART_HOURS};
    assert!(MEMORY_HOURS == 24 && MEMORY_HOURS + RESTART_HOURS == 25);
};

/// All of an alert except for its expression. The fields are those of an [`Alert`].
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// Its name and its role.
    pub meaning: Meaning,
    /// The programs or files that evaluate the alert, as Markdown for the reference.
    pub raised_by: &'static str,
    /// The `severity` label.
    pub severity: Severity,
    /// The `component` label, or nothing if it varies.
    pub component: &'static str,
    /// How long the condition must be true before it fires.
    pub hold: Duration,
    /// How long it keeps firing afterwards.
    pub keep_firing: Duration,
    /// The template of the summary.
    pub summary: &'static str,
    /// The template of the description, or nothing if it varies.
    pub description: &'static str,
    /// The template of the advice, if there is any.
    pub action: &'static str,
}

impl Declaration {
    /// Returns the alert for each series of `expression`.
    #[inline]
    pub fn when(&self, expression: impl Into<String>) -> Alert {
        Alert::when(self.meaning.name, expression)
            .severity(self.severity)
            .component(self.component)
            .hold(self.hold)
            .keep_firing(self.keep_firing)
            .summary(self.summary)
            .description(self.description)
            .action(self.action)
    }

    /// Returns the alert for each series of `expression` that crosses `bound`.
    #[inline]
    pub fn when_beyond(&self, expression: String, bound: Bound) -> Alert {
        let mut alert = self.when("");
        alert.condition = Condition::Beyond { expression, bound };
        alert
    }
}
