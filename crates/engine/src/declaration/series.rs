//! A declared series: its registration settings, question, panels and alerts.

use super::alert::Alert;
use super::panel::{
    Apart, Panel, PanelKind, PanelUnit, Target, Threshold, default_panel, is_timestamp,
};
use super::prefix::Rename;
use crate::options::Options;
use std::time::Duration;
use tachometer_model::definition::is_histogram;
use tachometer_model::{Buckets, Kind, Precision, Unit};

/// A label of a declared series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Label {
    /// The label's name.
    pub name: String,
    /// All possible values, if the label is a Rust enum.
    pub values: Option<&'static [&'static str]>,
}

/// The label value that stands for everything in the remainder of `Worst`.
pub const REMAINDER_VALUE: &str = "(other)";

/// How a gauge's series are combined into one.
///
/// `Worst` exports only the worst values of a label. It combines the series of all
/// other values into one series, the *remainder*.
///
/// The default is `Sum` for up-down counters and for names that end in `_bytes`. It is `Min` for
/// names that end in `_min`, and for gauges whose [lower values are worse](Series::low_is_worse).
/// Otherwise it is `Max`. If a gauge is summed, its `_min` and `_max` gauges are summed too, so
/// that they remain bounds of the sum. NaN values are ignored.
///
/// An export that drops a label combines a gauge in the same way. There, the default is `Min` if
/// lower values are worse, `Max` if it has [states](Series::states) or its name ends in `_seconds`,
/// and otherwise `Sum`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Combine {
    /// The sum, for sizes.
    Sum,
    /// The largest value, for lags and ages.
    Max,
    /// The smallest value.
    Min,
    /// The gauge is left out of the remainder, and wherever a dropped label would combine several
    /// of its series. This suits IDs and enumerations.
    Omit,
}

/// One declared metric.
///
/// The methods that return `Self` are the settings available in `bundle!`. Settings that mirror
/// [`MetricBuilder`](crate::MetricBuilder) go before `=>`. Settings for the question, panels and
/// alerts go after `=>`.
///
/// A `Series` is the size of one pointer, because a declaration passes it by value through a long
/// chain of calls.
#[derive(Clone, Debug, PartialEq)]
pub struct Series(Box<SeriesData>);

/// The contents of a [`Series`]. Most fields are documented on the method that sets them.
#[derive(Clone, Debug, PartialEq)]
struct SeriesData {
    name: &'static str,
    full_name: String,
    section: String,
    help: String,
    kind: Kind,
    /// Labels that every series has, with their values.
    constant_labels: Vec<(String, String)>,
    labels: Vec<Label>,
    /// The names of the labels whose values are only known at run time.
    keys: Vec<String>,
    options: Options,
    /// For a derived series, the expression of its recording rule.
    expression: Option<String>,
    question: &'static str,
    title: &'static str,
    headline: bool,
    low_is_worse: bool,
    ranks: bool,
    itemized: bool,
    itemizes_above: Option<f64>,
    combined: Option<Combine>,
    panel_kind: Option<PanelKind>,
    panel_unit: Option<PanelUnit>,
    states: &'static [(f64, &'static str)],
    targets: Vec<Target>,
    separate_targets: Vec<(Apart, Target)>,
    alerts: Vec<Alert>,
    steps: Vec<(String, String)>,
}

/// Converts a doc comment to one line of text with normalized whitespace.
pub(super) fn single_line(help: &str) -> String {
    help.split_whitespace().collect::<Vec<_>>().join(" ")
}

impl Series {
    /// Called by `bundle!` for a series that the application records. `comment` is its doc comment.
    #[doc(hidden)]
    pub fn recorded(name: &'static str, comment: &'static str) -> Series {
        Series(Box::new(SeriesData {
            name,
            full_name: String::new(),
            section: String::new(),
            help: single_line(comment),
            kind: Kind::Gauge,
            constant_labels: Vec::new(),
            labels: Vec::new(),
            keys: Vec::new(),
            options: Options::DEFAULT,
            expression: None,
            question: "",
            title: "",
            headline: false,
            low_is_worse: false,
            ranks: false,
            itemized: false,
            itemizes_above: None,
            combined: None,
            panel_kind: None,
            panel_unit: None,
            states: &[],
            targets: Vec::new(),
            separate_targets: Vec::new(),
            alerts: Vec::new(),
            steps: Vec::new(),
        }))
    }

    /// Called by `bundle!` for a series that a recording rule computes from `expression`.
    #[doc(hidden)]
    #[inline(never)]
    pub fn derived(
        name: &'static str,
        comment: &'static str,
        expression: impl Into<String>,
    ) -> Series {
        let mut series = Series::recorded(name, comment);
        series.0.expression = Some(expression.into());
        series
    }

    /// Sets the type and labels from the field's `BundleField`
    /// implementation.
    #[doc(hidden)]
    pub fn of(mut self, kind: Kind, labels: fn(&[String]) -> Vec<Label>) -> Self {
        self.0.kind = kind;
        let mut field_labels = labels(&self.0.keys);
        if kind == Kind::StateSet {
            // A state set's label is named after the metric, so the field leaves the name empty.
            for label in field_labels.iter_mut().filter(|label| label.name.is_empty()) {
                label.name = self.0.name.to_owned();
            }
        }
        self.0.labels.extend(field_labels);
        self
    }

    #[doc(hidden)]
    pub fn in_section(mut self, section: &str) -> Self {
        self.0.section = section.to_owned();
        self
    }

    /// Sets the names of the run-time labels, and the other settings of a registration.
    #[cfg(feature = "derive")]
    pub(crate) fn with_settings(mut self, keys: Vec<String>, options: Options) -> Self {
        (self.0.keys, self.0.options) = (keys, options);
        self
    }

    /// Puts `labels` before the labels of the series.
    pub(crate) fn add_scope_labels(&mut self, labels: &[&str]) {
        let labels = labels.iter().map(|&name| Label { name: name.to_owned(), values: None });
        self.0.labels.splice(..0, labels);
    }

    /// Applies the bundle's prefix to the name and to all expressions, and resolves the section.
    ///
    /// `section` is the section of the previous series, which this series inherits if it has none.
    /// On return, `section` is the section of this series.
    pub(super) fn apply_prefix(&mut self, prefix: &str, rename: &Rename<'_>, section: &mut String) {
        let data = &mut *self.0;
        if data.section.is_empty() {
            data.section.clone_from(section);
        } else {
            section.clone_from(&data.section);
        }
        // A name such as `raft:commit_latency_seconds:p99` already contains the declared prefix.
        data.full_name = if data.name.contains(':') {
            rename.apply(data.name)
        } else {
            format!("{prefix}{}", data.name)
        };
        if let Some(expression) = &mut data.expression {
            *expression = rename.apply(expression);
            // `Series::of` turns the keys of a recorded series into labels. It is not called for a
            // derived series, so convert the keys here.
            let keys = std::mem::take(&mut data.keys);
            data.labels.extend(keys.into_iter().map(|name| Label { name, values: None }));
        }
        let separate_targets = data.separate_targets.iter_mut().map(|(_, target)| target);
        for target in data.targets.iter_mut().chain(separate_targets) {
            target.rename(rename);
        }
        for alert in data.alerts.iter_mut() {
            alert.rename(rename);
        }
        for (name, expression) in &mut data.steps {
            *name = rename.apply(name);
            *expression = rename.apply(expression);
        }
    }

    /// See [`MetricBuilder::unit`](crate::MetricBuilder::unit).
    pub fn unit(mut self, unit: Unit) -> Self {
        self.0.options.unit = unit;
        self
    }

    /// See [`MetricBuilder::label`](crate::MetricBuilder::label).
    #[inline(never)]
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        self.0.labels.push(Label { name: name.clone(), values: None });
        self.0.constant_labels.push((name, value.into()));
        self
    }

    /// See [`MetricBuilder::keys`](crate::MetricBuilder::keys).
    #[inline(never)]
    pub fn keys(mut self, keys: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.0.keys = keys.into_iter().map(|key| key.as_ref().to_owned()).collect();
        self
    }

    crate::setters! {
        /// See [`MetricBuilder::precision`](crate::MetricBuilder::precision).
        precision(precision: Precision) => 0.options.precision;
        /// See [`MetricBuilder::buckets`](crate::MetricBuilder::buckets).
        buckets(buckets: Buckets) => 0.options.buckets;
        /// See [`MetricBuilder::limit`](crate::MetricBuilder::limit).
        limit(series: usize) => 0.options.limit;
        /// See [`MetricBuilder::expire_after`](crate::MetricBuilder::expire_after).
        expire_after(idle: Duration) => 0.options.expire_after;
        /// Sets the question that the series answers for an operator.
        asks(question: &'static str) => 0.question;
        /// Sets the title of the panel. The default is derived from the metric name.
        titled(title: &'static str) => 0.title;
    }

    /// Makes the panel a headline panel, one of the few that are shown first.
    pub fn headline(mut self) -> Self {
        self.0.headline = true;
        self
    }

    /// Declares that lower values are worse, as for the number of replicas that are in sync.
    ///
    /// The dashboard and `tacho top` list a panel's worst series first. By default, those are the
    /// series with the highest values.
    pub fn low_is_worse(mut self) -> Self {
        self.0.low_is_worse = true;
        self
    }

    /// Makes this the default metric by which `Worst` ranks a label's values.
    pub fn ranks(mut self) -> Self {
        self.0.ranks = true;
        self
    }

    /// Lets `Worst` also export this gauge for each troubled group in its remainder,
    /// so that rules can match it across processes. This does nothing for a gauge that is summed.
    #[doc(hidden)]
    pub fn itemized(mut self) -> Self {
        self.0.itemized = true;
        self
    }

    /// Makes a group [troubled](Series::itemized) above `limit`, as a critical alert does.
    #[doc(hidden)]
    pub fn itemizes_above(mut self, limit: f64) -> Self {
        self.0.itemizes_above = Some(limit);
        self
    }

    crate::setters! {
        /// Sets how a gauge is combined in the remainder of `Worst`, and when an
        /// export drops one of its labels.
        combined(how: Combine) => 0.combined;
    }

    /// Adds an expression to the panel, replacing the default expressions for the metric type.
    ///
    /// In the expression, [`WINDOW`](super::WINDOW) stands for the rate window. In the legend,
    /// `{{label}}` stands for a label's value.
    #[inline(never)]
    pub fn plots(mut self, expression: impl Into<String>, legend: &'static str) -> Self {
        self.0.targets.push(Target::new(expression, legend));
        self
    }

    /// Like [`plots`](Series::plots), but adds the expression to a separate panel with the given
    /// title, question and unit.
    ///
    /// Use this for an expression with a different unit, such as the growth rate of a size.
    #[inline(never)]
    pub fn plots_apart(
        mut self,
        title: &'static str,
        question: &'static str,
        unit: PanelUnit,
        expression: impl Into<String>,
        legend: &'static str,
    ) -> Self {
        self.0
            .separate_targets
            .push((Apart { title, question, unit }, Target::new(expression, legend)));
        self
    }

    crate::setters! {
        /// Sets the unit of the panel. The default depends on the metric's type and unit.
        ///
        /// Put expressions with other units on [separate panels](Series::plots_apart). For alerts,
        /// use [`Alert::plotted_apart`].
        shown_in(unit: PanelUnit) => 0.panel_unit;
    }

    /// Draws the panel as a timeline of states, with a name for each value.
    pub fn states(mut self, states: &'static [(f64, &'static str)]) -> Self {
        self.0.states = states;
        self.0.panel_kind = Some(PanelKind::Timeline);
        self
    }

    /// Adds an alert.
    pub fn alert(mut self, alert: Alert) -> Self {
        self.0.alerts.push(alert);
        self
    }

    /// Adds a recording rule that only alerts read, and that therefore has no panel. `name` has the form
    /// `prefix:metric:operation`. The rule may read this series, and the steps that were declared before it.
    #[doc(hidden)]
    #[inline(never)]
    pub fn step(mut self, name: &str, expression: impl Into<String>) -> Self {
        self.0.steps.push((name.to_owned(), expression.into()));
        self
    }

    /// Returns the name and the expression of each [step](Series::step).
    #[doc(hidden)]
    pub fn steps(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.steps.iter().map(|(name, expression)| (name.as_str(), expression.as_str()))
    }

    /// Returns the name as declared, without the prefix.
    pub fn name(&self) -> &'static str {
        self.0.name
    }

    /// Returns the name used in exports and queries.
    pub fn full_name(&self) -> &str {
        &self.0.full_name
    }

    /// Returns the section of the series, or an empty string if it has none.
    pub fn section(&self) -> &str {
        &self.0.section
    }

    /// Returns the help text.
    pub fn help(&self) -> &str {
        &self.0.help
    }

    /// Returns the metric type.
    pub fn kind(&self) -> Kind {
        self.0.kind
    }

    /// Returns the unit in which values are recorded.
    pub fn recorded_unit(&self) -> Unit {
        self.0.options.unit
    }

    /// Returns the labels, excluding those of the registry's scope.
    pub fn labels(&self) -> &[Label] {
        &self.0.labels
    }

    /// Returns the recording rule expression of a derived series, or `None` if the series is
    /// recorded directly.
    pub fn expression(&self) -> Option<&str> {
        self.0.expression.as_deref()
    }

    /// Returns the question that the series answers.
    pub fn question(&self) -> &'static str {
        self.0.question
    }

    /// Returns `true` if the panel is a headline panel, one of the few that are shown first.
    pub fn is_headline(&self) -> bool {
        self.0.headline
    }

    /// Returns `true` if [lower values are worse](Series::low_is_worse).
    pub fn is_low_worse(&self) -> bool {
        self.0.low_is_worse
    }

    #[cfg(feature = "sums")]
    pub(crate) fn is_ranking(&self) -> bool {
        self.0.ranks
    }

    #[cfg(feature = "sums")]
    pub(crate) fn is_itemized(&self) -> bool {
        self.0.itemized
    }

    #[cfg(feature = "sums")]
    pub(crate) fn itemizing_limit(&self) -> Option<f64> {
        self.0.itemizes_above
    }

    /// Returns the combination that the declaration states or implies.
    pub(crate) fn combination(&self) -> Option<Combine> {
        let lowest = self.0.low_is_worse.then_some(Combine::Min);
        let highest_state = (!self.0.states.is_empty()).then_some(Combine::Max);
        self.0.combined.or(lowest).or(highest_state)
    }

    pub(super) fn remove_absence_alerts(&mut self) {
        self.0.alerts.retain(|alert| !alert.expression().starts_with("absent("));
    }

    /// Returns the alerts of the series.
    pub fn alerts(&self) -> &[Alert] {
        &self.0.alerts
    }

    /// Returns the main panel, which is the first of the [`panels`](Series::panels).
    pub fn panel(&self) -> Panel {
        self.panels().swap_remove(0)
    }

    /// Returns all panels of the series.
    ///
    /// The first is the main panel. It plots the expression and threshold of each alert that has a
    /// threshold. It then plots the expressions from [`plots`](Series::plots), or the defaults for
    /// the metric type if there are none. The default for a gauge whose name ends in
    /// `_timestamp_seconds` is its age.
    ///
    /// The remaining panels are line panels for expressions with other units, and for their
    /// thresholds. On every panel, the alerts' expressions come first, in the same order as their
    /// thresholds.
    pub fn panels(&self) -> Vec<Panel> {
        let defaults = default_panel(self.full_name(), self.kind(), self.recorded_unit());
        let mut panels = vec![Panel {
            title: match self.0.title {
                "" => default_title(self.0.name),
                title => title.to_owned(),
            },
            question: self.0.question.to_owned(),
            kind: self.0.panel_kind.unwrap_or(defaults.kind),
            unit: self.0.panel_unit.unwrap_or(defaults.unit),
            targets: Vec::new(),
            thresholds: Vec::new(),
            states: self.0.states.to_vec(),
            histogram: is_histogram(self.0.kind).then(|| self.0.full_name.clone()),
        }];

        for alert in &self.0.alerts {
            let Some(bound) = alert.bound() else { continue };
            let panel = match &alert.apart {
                Some(apart) => apart.find_or_add(&mut panels),
                None => &mut panels[0],
            };
            panel.targets.push(Target::new(alert.expression(), ""));
            panel.thresholds.push(Threshold { bound, severity: alert.severity, alert: alert.name });
        }

        let main = &mut panels[0];
        let mut targets = self.0.targets.clone();
        if targets.is_empty() {
            if !is_timestamp(self.full_name(), self.kind()) {
                targets = defaults.targets;
            } else if !main.targets.contains(&Target::new(self.full_name(), "")) {
                // The age does not fit on the axis of an alert that compares the time itself.
                targets = defaults.targets;
                let question = format!("{} The chart shows the timestamp's age.", main.question);
                main.question = question.trim_start().to_owned();
            }
        }
        // `add_target` skips the expressions that an alert has already added.
        for target in targets {
            main.add_target(target);
        }
        for (apart, target) in &self.0.separate_targets {
            apart.find_or_add(&mut panels).add_target(target.clone());
        }
        panels
    }
}

/// Derives a title from a name by dropping its suffixes: `commit_latency_seconds` becomes
/// `Commit latency`.
fn default_title(name: &str) -> String {
    let stem = ["_total", "_seconds", "_bytes", "_ratio", "_timestamp"]
        .iter()
        .fold(name, |name, suffix| name.strip_suffix(suffix).unwrap_or(name));
    let words = stem.replace(['_', ':'], " ");
    let mut chars = words.chars();
    chars.next().map_or(String::new(), |first| first.to_uppercase().chain(chars).collect())
}
