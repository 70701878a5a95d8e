//! Builders for common alerting rules.
//!
//! A [`Recipe`] is one of the following:
//!
//! | Recipe | Fires when |
//! |---|---|
//! | [`threshold`](Recipe::threshold) | An expression is above or below a bound. |
//! | [`condition`](Recipe::condition) | An expression returns any series. |
//! | [`rate_of_change`](Recipe::rate_of_change) | A counter increases faster or slower than a bound. |
//! | [`drift`](Recipe::drift) | A gauge rises or falls faster than a bound over a window. |
//! | [`anomaly`](Recipe::anomaly) | A value is many standard deviations from the mean of a trailing window. |
//! | [`absence`](Recipe::absence) | No series that matches a selector has a sample. |
//! | [`vanished`](Recipe::vanished) | A series that existed has disappeared. |
//! | [`dead_mans_switch`](Recipe::dead_mans_switch) | Always. If the alert stops arriving, the alerting pipeline is broken. |
//! | [`burn_rate`](Recipe::burn_rate) | An objective's error budget is consumed too fast, over pairs of windows. |
//! | [`stale_data`](Recipe::stale_data) | No sample has arrived for a while, because the engine itself is stuck. |
//!
//! Each recipe has a default severity and default annotations, which you can override. A recipe is
//! validated when its rules are built: a window of 0, an objective of 1.2 or an invalid expression
//! produces an error that says what was expected. The result is a [`RuleFile`](super::RuleFile),
//! which you can evaluate with [`Rules`](super::Rules) or export to Prometheus [as
//! YAML](super::RuleFile::to_yaml).
//!
//! ```
//! use std::time::Duration;
//! use tachometer::rules::recipes::{Bound, Recipe, Severity};
//! use tachometer::rules::RuleFile;
//! let queue = Recipe::threshold("QueueLong", "queue_length", Bound::Above(1_000.0))
//!     .hold(Duration::from_secs(30))
//!     .severity(Severity::Critical)
//!     .component("network")
//!     .summary("The queue of {{ $labels.peer }} is long")
//!     .action("Check that the peer still responds.");
//! let switch = Recipe::dead_mans_switch("AlertsArrive").component("metrics");
//! let file = RuleFile::of_recipes("alerts.yml", "node", &[queue, switch])?;
//! assert_eq!(file.groups()[0].rules()[0].query().text(), "queue_length > 1000");
//! assert!(file.to_yaml().contains("severity: critical"));
//!
//! let result = Recipe::rate_of_change("Requests", "requests_total", Duration::ZERO, Bound::Below(1.0)).rules();
//! assert!(result.unwrap_err().to_string().starts_with("recipe \"Requests\": window: a length of 0s"));
//! # Ok::<(), tachometer::rules::recipes::RecipeError>(())
//! ```
//!
//! [`AlertConfig`] builds such a file from operator-defined thresholds.

mod anomaly;
mod burn_rate;
mod draft;
mod error;
mod expr;
mod file;
mod simple;

pub use crate::span::Span;
pub use crate::thresholds::{AlertConfig, ConsensusKind};
pub use anomaly::Anomaly;
pub use burn_rate::{BURN_WINDOWS, BurnRate, BurnWindows};
pub use error::RecipeError;
pub use tachometer_engine::declare::{Bound, Severity};

pub(crate) use file::parse_query;

use draft::Draft;
use error::SettingError;
use std::collections::BTreeMap;
use std::time::Duration;

/// A builder for the rules of one kind of alert. See the [module documentation](self).
#[derive(Clone, Debug, PartialEq)]
#[must_use = "a recipe has no effect until it is turned into rules: see `Recipe::rules` and `RuleFile::of_recipes`"]
pub struct Recipe {
    name: String,
    /// The recipe's rules, or its first invalid setting.
    draft: Result<Draft, SettingError>,
    severity: Option<Severity>,
    hold: Duration,
    keep_firing: Duration,
    interval: Option<Duration>,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

impl Recipe {
    fn new(name: impl Into<String>, draft: impl FnOnce() -> Result<Draft, SettingError>) -> Recipe {
        Recipe {
            name: name.into(),
            draft: draft(),
            severity: None,
            hold: Duration::ZERO,
            keep_firing: Duration::ZERO,
            interval: None,
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
        }
    }

    /// Alerts on each series that deviates from its recent values. The default severity is warning.
    pub fn anomaly(name: impl Into<String>, anomaly: Anomaly) -> Recipe {
        Recipe::new(name, || anomaly.draft())
    }

    /// Alerts when an error budget is consumed too fast, with one alert for each pair of windows.
    ///
    /// The rules are evaluated every 15 seconds by default. Each alert has the severity of its
    /// pair, unless a severity is set on the recipe.
    pub fn burn_rate(name: impl Into<String>, burn_rate: BurnRate) -> Recipe {
        let name = name.into();
        let draft = burn_rate.draft(&name);
        // Ratios over hours change slowly and read many samples, so evaluate them less often.
        Recipe::new(name, || draft).interval(Duration::from_secs(15))
    }

    /// Sets the `severity` label, overriding the recipe's default.
    pub fn severity(mut self, severity: Severity) -> Self {
        self.severity = Some(severity);
        self
    }

    /// Sets the `component` label, which names the affected part of the node, such as `consensus`,
    /// `network` or `storage`.
    pub fn component(self, component: impl Into<String>) -> Self {
        self.label("component", component)
    }

    tachometer_engine::setters! {
        /// Sets the `for` duration: how long the condition must hold before the alert fires. By
        /// default it fires immediately.
        hold(hold: Duration) => hold;
        /// Sets the `keep_firing_for` duration: how long the alert keeps firing after its condition
        /// clears.
        keep_firing(keep_firing: Duration) => keep_firing;
        /// Sets the evaluation interval, overriding the default.
        interval(interval: Duration) => interval;
    }

    /// Adds a label to the alert. The value is a template, as in a rule file.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(name.into(), value.into());
        self
    }

    /// Sets the template for a short summary of the problem, overriding the recipe's default.
    pub fn summary(self, text: impl Into<String>) -> Self {
        self.annotation("summary", text)
    }

    /// Sets the template for a detailed description of the problem, overriding the recipe's
    /// default.
    pub fn description(self, text: impl Into<String>) -> Self {
        self.annotation("description", text)
    }

    /// Sets the template that tells the operator what to do about the alert.
    pub fn action(self, text: impl Into<String>) -> Self {
        self.annotation("action", text)
    }

    /// Adds an annotation with any name, such as `runbook_url`. The text is a template.
    pub fn annotation(mut self, name: impl Into<String>, text: impl Into<String>) -> Self {
        self.annotations.insert(name.into(), text.into());
        self
    }

    /// Returns the name of the recipe's alerts.
    pub fn name(&self) -> &str {
        &self.name
    }
}
