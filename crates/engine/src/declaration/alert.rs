//! Alert declarations as data. They are available even without the `rules` feature.

use super::panel::{Apart, PanelUnit};
use super::prefix::Rename;
use super::threshold::{Bound, Severity};
use std::time::Duration;

/// The condition under which an alert is active.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Condition {
    /// Active for each series of the expression whose value crosses the threshold. A panel can plot
    /// both the expression and the threshold.
    Beyond {
        /// The expression without the comparison.
        expression: String,
        /// The threshold.
        bound: Bound,
    },
    /// Active for each series that the expression returns, regardless of its value.
    Any {
        /// The expression.
        expression: String,
    },
}

/// An alert of a bundle. See the [module documentation](crate::declare) for an example.
#[derive(Clone, Debug, PartialEq)]
#[must_use = "an alert has no effect until it is added to a declaration"]
#[non_exhaustive]
pub struct Alert {
    /// The alert's name, such as `RaftNoLeader`.
    pub name: &'static str,
    /// The condition under which the alert is active.
    pub condition: Condition,
    /// How long the condition must be true before the alert fires (`for` in a rule file).
    pub hold: Duration,
    /// How long the alert keeps firing after the condition becomes false (`keep_firing_for`).
    pub keep_firing: Duration,
    /// The `severity` label.
    pub severity: Severity,
    /// The `component` label, which names the affected part of the node.
    pub component: &'static str,
    /// A short summary of the problem. This is a template, as in a rule file.
    pub summary: &'static str,
    /// A template for a detailed description, including the measured values.
    pub description: &'static str,
    /// A template for the action that an operator should take.
    pub action: &'static str,
    /// A separate panel for the expression, if its unit differs from that of the series' panel.
    pub apart: Option<Apart>,
}

impl Alert {
    fn new(name: &'static str, condition: Condition) -> Alert {
        Alert {
            name,
            condition,
            hold: Duration::ZERO,
            keep_firing: Duration::ZERO,
            severity: Severity::Warning,
            component: "",
            summary: "",
            description: "",
            action: "",
            apart: None,
        }
    }

    /// Creates an alert for each series of `expression` whose value crosses `bound`. By default, it
    /// is a warning and fires immediately.
    ///
    /// The series' panel plots the expression and the threshold, unless the alert has a [separate
    /// panel](Alert::plotted_apart).
    #[inline(never)]
    pub fn when_beyond(name: &'static str, expression: impl Into<String>, bound: Bound) -> Alert {
        Alert::new(name, Condition::Beyond { expression: expression.into(), bound })
    }

    /// Creates an alert for each series that `expression` returns. By default, it is a warning and
    /// fires immediately.
    #[inline(never)]
    pub fn when(name: &'static str, expression: impl Into<String>) -> Alert {
        Alert::new(name, Condition::Any { expression: expression.into() })
    }

    crate::setters! {
        /// Sets how long the condition must be true before the alert fires.
        hold(hold: Duration) => hold;
        /// Sets how long the alert keeps firing after the condition becomes false.
        keep_firing(keep_firing: Duration) => keep_firing;
        /// Sets the severity.
        severity(severity: Severity) => severity;
        /// Sets the affected part of the node, such as `consensus`, `network`, `storage`, `metrics`
        /// or `host`.
        component(component: &'static str) => component;
        /// Sets the template for a short summary of the problem.
        summary(text: &'static str) => summary;
        /// Sets the template for a detailed description, including the measured values.
        description(text: &'static str) => description;
        /// Sets the template for the action that an operator should take.
        action(text: &'static str) => action;
    }

    /// Plots the expression and its threshold on a separate panel with the given title, question
    /// and unit.
    ///
    /// Use this if the expression's unit differs from that of the series' panel. For example, the
    /// series may count entries while the expression is the age of its latest sample.
    ///
    /// ```
    /// use tachometer::declare::{Alert, Bound, PanelUnit};
    /// let stale = Alert::when_beyond("MillStale", "time() - timestamp(mill_sacks)", Bound::Above(10.0))
    ///     .plotted_apart("Age of the newest sample", "Do new samples come?", PanelUnit::Seconds);
    /// assert_eq!(stale.apart.unwrap().unit, PanelUnit::Seconds);
    /// ```
    pub fn plotted_apart(
        mut self,
        title: &'static str,
        question: &'static str,
        unit: PanelUnit,
    ) -> Self {
        self.apart = Some(Apart { title, question, unit });
        self
    }

    /// Returns the threshold, if the alert has one.
    pub fn bound(&self) -> Option<Bound> {
        match self.condition {
            Condition::Beyond { bound, .. } => Some(bound),
            Condition::Any { .. } => None,
        }
    }

    /// Returns the expression, without the comparison with the threshold.
    pub fn expression(&self) -> &str {
        let (Condition::Beyond { expression, .. } | Condition::Any { expression }) =
            &self.condition;
        expression
    }

    /// Applies the bundle's new prefix to the metric names in the expression and the templates.
    pub(super) fn rename(&mut self, rename: &Rename<'_>) {
        let (Condition::Beyond { expression, .. } | Condition::Any { expression }) =
            &mut self.condition;
        *expression = rename.apply(expression);
        for template in [&mut self.summary, &mut self.description, &mut self.action] {
            *template = rename.apply_to_template(template);
        }
    }
}
