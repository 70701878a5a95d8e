//! Panel declarations, shared by the built-in dashboard, Grafana and the documentation.

use super::prefix::Rename;
use super::threshold::{Bound, Severity};
use tachometer_model::{Kind, Unit};

/// The placeholder for the rate window in a panel's expressions. The program that draws the panel
/// chooses the window.
pub const WINDOW: &str = "$window";

/// How a panel is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PanelKind {
    /// A line for each series.
    Lines,
    /// The distribution of values over time, with quantiles as lines.
    Heatmap,
    /// States over time, a row for each series.
    Timeline,
    /// The latest value, shown as a number.
    Figure,
}

/// The unit of a panel's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PanelUnit {
    /// A plain number.
    Number,
    /// Events per second.
    PerSecond,
    /// Seconds.
    Seconds,
    /// Bytes.
    Bytes,
    /// Bytes per second.
    BytesPerSecond,
    /// A fraction from 0 to 1.
    Ratio,
}

/// An additional panel of a series, for expressions whose unit differs from the main panel's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Apart {
    /// The title.
    pub title: &'static str,
    /// The question that the panel answers for an operator.
    pub question: &'static str,
    /// The unit of its values.
    pub unit: PanelUnit,
}

/// One expression of a panel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    text: String,
    /// The legend of each series, in which `{{label}}` is replaced by the label's value. An empty
    /// legend shows all labels.
    pub legend: &'static str,
}

impl Target {
    /// Creates a target from an expression and its legend. In the expression, [`WINDOW`] stands for
    /// the rate window.
    pub fn new(text: impl Into<String>, legend: &'static str) -> Target {
        Target { text: text.into(), legend }
    }

    /// Returns the expression with `window`, such as `1m`, as the rate window.
    pub fn expression(&self, window: &str) -> String {
        self.text.replace(WINDOW, window)
    }

    /// Applies the bundle's new prefix to the metric names in the expression.
    pub(super) fn rename(&mut self, rename: &Rename<'_>) {
        self.text = rename.apply(&self.text);
    }
}

/// An alert's threshold, drawn as a line on a panel.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Threshold {
    /// The threshold of the alert's expression.
    pub bound: Bound,
    /// The alert's severity.
    pub severity: Severity,
    /// The name of the alert.
    pub alert: &'static str,
}

/// A dashboard panel, whose expressions all have the same unit.
///
/// [`Series::panels`](super::Series::panels) returns the panels of a series, and [`Panel::new`]
/// creates a custom one.
///
/// ```
/// use tachometer::declare::{Panel, PanelKind, PanelUnit};
/// let panel = Panel::new("Targets", PanelKind::Lines).asks("Who is scraped?").plots("sum(up)", "").shown_in(PanelUnit::Number);
/// assert_eq!(panel.targets[0].expression("1m"), "sum(up)");
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Panel {
    /// The title.
    pub title: String,
    /// The question that the panel answers for an operator.
    pub question: String,
    /// How the panel is drawn.
    pub kind: PanelKind,
    /// The unit of its values.
    pub unit: PanelUnit,
    /// The expressions that it plots.
    pub targets: Vec<Target>,
    /// The alert thresholds.
    pub thresholds: Vec<Threshold>,
    /// For a timeline, each value with the name of the state that it stands for.
    pub states: Vec<(f64, &'static str)>,
    /// The name of the histogram that a heat map shows.
    pub histogram: Option<String>,
}

impl Panel {
    /// Creates an empty panel.
    pub fn new(title: impl Into<String>, kind: PanelKind) -> Panel {
        Panel {
            title: title.into(),
            question: String::new(),
            kind,
            unit: PanelUnit::Number,
            targets: Vec::new(),
            thresholds: Vec::new(),
            states: Vec::new(),
            histogram: None,
        }
    }

    /// Sets the question that the panel answers for an operator, such as "Do writes fail?".
    pub fn asks(mut self, question: impl Into<String>) -> Self {
        self.question = question.into();
        self
    }

    /// Adds an expression and its legend. In the expression, [`WINDOW`] stands for the rate window.
    /// In the legend, `{{label}}` stands for a label's value.
    pub fn plots(mut self, expression: impl Into<String>, legend: &'static str) -> Self {
        self.targets.push(Target::new(expression, legend));
        self
    }

    /// Sets the unit of the panel's values.
    pub fn shown_in(mut self, unit: PanelUnit) -> Self {
        self.unit = unit;
        self
    }

    /// For a timeline, sets the name of the state that each value stands for.
    pub fn states(mut self, states: &[(f64, &'static str)]) -> Self {
        self.states = states.to_vec();
        self
    }

    /// Adds a target unless the panel already has its expression.
    pub(super) fn add_target(&mut self, target: Target) {
        if self.targets.iter().all(|existing| existing.text != target.text) {
            self.targets.push(target);
        }
    }
}

impl Apart {
    /// Finds this panel in `panels`, or adds it. The search skips `panels[0]`, which is the series'
    /// main panel.
    pub(super) fn find_or_add<'a>(&self, panels: &'a mut Vec<Panel>) -> &'a mut Panel {
        let matches = |panel: &Panel| panel.title == self.title && panel.unit == self.unit;
        let existing_index = panels.iter().skip(1).position(matches).map(|index| index + 1);
        let index = existing_index.unwrap_or(panels.len());
        if existing_index.is_none() {
            let panel = Panel::new(self.title, PanelKind::Lines);
            panels.push(panel.asks(self.question).shown_in(self.unit));
        }
        &mut panels[index]
    }
}

/// The quantiles drawn over a heat map, each with its legend.
const QUANTILES: [(&str, &str); 3] = [("0.5", "p50"), ("0.99", "p99"), ("0.999", "p99.9")];

/// Returns whether a series holds a Unix time.
pub(super) fn is_timestamp(name: &str, metric_kind: Kind) -> bool {
    let stem = name.strip_suffix("timestamp_seconds");
    metric_kind == Kind::Gauge && stem.is_some_and(|stem| stem.ends_with(['_', ':']))
}

/// Returns the default panel for a series' type: rates for counters, values for gauges, ages for
/// timestamps, and a heat map with quantiles for histograms.
pub(super) fn default_panel(name: &str, metric_kind: Kind, recorded_unit: Unit) -> Panel {
    if is_timestamp(name, metric_kind) {
        // A time of 0 stands for "never".
        return Panel::new("", PanelKind::Lines)
            .plots(format!("time() - ({name} > 0)"), "")
            .shown_in(PanelUnit::Seconds);
    }

    let (kind, targets) = match metric_kind {
        Kind::Counter | Kind::FloatCounter => {
            (PanelKind::Lines, vec![Target::new(format!("rate({name}[{WINDOW}])"), "")])
        }
        Kind::Histogram | Kind::FloatHistogram => {
            let quantiles = QUANTILES.map(|(quantile, legend)| {
                // The left side of `or` matches in-process and native histograms, and the right
                // side matches classic histograms that were scraped as text.
                let text = format!(
                    "histogram_quantile({quantile}, sum(rate({name}[{WINDOW}]))) \
                     or histogram_quantile({quantile}, sum by (le) (rate({name}_bucket[{WINDOW}])))"
                );
                Target::new(text, legend)
            });
            (PanelKind::Heatmap, quantiles.into())
        }
        Kind::StateSet => (PanelKind::Timeline, vec![Target::new(name, "")]),
        _ => (PanelKind::Lines, vec![Target::new(name, "")]),
    };
    let unit = match (recorded_unit, metric_kind) {
        (Unit::Bytes, Kind::Counter | Kind::FloatCounter) => PanelUnit::BytesPerSecond,
        // Seconds per second, which is the mean number of concurrent operations.
        (Unit::Nanoseconds | Unit::Seconds, Kind::Counter | Kind::FloatCounter) => {
            PanelUnit::Number
        }
        (_, Kind::Counter | Kind::FloatCounter) => PanelUnit::PerSecond,
        (Unit::Bytes, _) => PanelUnit::Bytes,
        (Unit::Nanoseconds | Unit::Seconds, _) => PanelUnit::Seconds,
        (Unit::Ratio, _) => PanelUnit::Ratio,
        _ => PanelUnit::Number,
    };
    Panel { unit, targets, ..Panel::new("", kind) }
}
