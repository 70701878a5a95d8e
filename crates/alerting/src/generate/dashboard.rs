//! Grafana dashboards: rows of panels, their layout, and the variables that filter them.

use super::name::Name;
use super::panel;
use crate::built_in::bound_expecting;
use serde_json::{Value, json};
use std::time::Duration;
use tachometer_catalogue::charts;
use tachometer_engine::Kind;
use tachometer_engine::declare::{Bundle, Panel, PanelUnit, Series, Target, WINDOW};

/// The version of Grafana's dashboard schema. Later Grafana releases also read it.
const SCHEMA_VERSION: u32 = 39;
// Sizes in Grafana's grid units.
const GRID_WIDTH: usize = 24;
const PANEL_WIDTH: usize = 12;
const PANEL_HEIGHT: usize = 8;

/// A Grafana dashboard.
///
/// The `instance` and `group` variables filter every selector, and match everything by default. The
/// data source is also a variable, so the file can be imported into any Grafana installation.
///
/// The uid and the file name come from the title: "Event store" becomes `tachometer-event-store`
/// and `event_store.json`. A hash is appended if the title is not ASCII, is too long, or is already
/// taken by another bundle. Dashboards that are created with `Dashboard::new` need titles that
/// differ in more than case and punctuation.
///
/// ```
/// use tachometer::declare::{Panel, PanelKind};
/// use tachometer::generate::Dashboard;
/// let scrapes = Panel::new("Scrapes", PanelKind::Lines).asks("Which targets are up?").plots("sum by (job) (up)", "{{job}}");
/// let dashboard = Dashboard::new("Mill").row("Overview", [scrapes]);
/// let json = dashboard.to_json();
/// assert_eq!(json["panels"][1]["targets"][0]["expr"], r#"sum by (job) (up{instance=~"$instance",group=~"$group"})"#);
/// assert_eq!(dashboard.file_name(), "mill.json");
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Dashboard {
    title: String,
    pub(super) name: Name,
    /// A PromQL selector. The labels of its series provide the values of the `instance` and `group`
    /// variables.
    subject: String,
    rows: Vec<Row>,
}

#[derive(Clone, Debug, PartialEq)]
struct Row {
    title: String,
    panels: Vec<Panel>,
    is_open: bool,
}

/// Moves the threshold lines of the Raft alerts to the limits for the expected `latency`.
pub fn draw_expected_latency(dashboard: &mut Dashboard, latency: Duration) {
    let panels = dashboard.rows.iter_mut().flat_map(|row| &mut row.panels);
    for threshold in panels.flat_map(|panel| &mut panel.thresholds) {
        threshold.bound = bound_expecting(threshold.alert, threshold.bound, latency);
    }
}

/// Returns the panels of `metric`. Those that count events do not extrapolate.
fn panels_of(metric: &Series) -> Vec<Panel> {
    let mut panels = charts::panels(metric);
    for panel in &mut panels {
        if metric.kind() == Kind::Counter && panel.unit == PanelUnit::Number {
            // The expressions of alerts come first, one for each threshold.
            for target in panel.targets.iter_mut().skip(panel.thresholds.len()) {
                let exact = charts::with_exact_counts(&target.expression(WINDOW));
                *target = Target::new(exact, target.legend);
            }
        }
    }
    panels
}

impl Dashboard {
    /// Creates an empty dashboard.
    pub fn new(title: impl Into<String>) -> Dashboard {
        let title = title.into();
        Dashboard { name: Name::new(&title), title, subject: "up".to_owned(), rows: Vec::new() }
    }

    /// Creates a dashboard for one bundle. An overview row has the panels that the bundle marks as
    /// headlines, and each section of the bundle gets a row with its remaining panels.
    pub fn of_bundle(bundle: &Bundle) -> Dashboard {
        Dashboard::from_sections(bundle.title(), &[(bundle, &[])])
    }

    /// Creates a dashboard from several bundles, each with the sections to show. An empty list
    /// selects all sections.
    pub(super) fn from_sections(title: &str, parts: &[(&Bundle, &[&str])]) -> Dashboard {
        let mut dashboard = Dashboard::new(title);
        let mut headlines = Vec::new();
        for (bundle, section_names) in parts {
            for (section, series) in bundle.sections() {
                if !section_names.is_empty() && !section_names.contains(&section) {
                    continue;
                }

                let mut details = Vec::new();
                for metric in series {
                    let mut panels = panels_of(metric).into_iter();
                    if metric.is_headline() {
                        headlines.extend(panels.next());
                    }
                    details.extend(panels);
                }

                if !details.is_empty() {
                    let title = match section {
                        "" => bundle.title().to_owned(),
                        section => format!("{}: {section}", bundle.title()),
                    };
                    dashboard = dashboard.closed_row(title, details);
                }
            }
        }

        // The `instance` and `group` variables take their values from the labels of one metric. Use
        // the first metric of the first bundle, skipping metrics derived from an expression.
        if let Some((bundle, _)) = parts.first()
            && let Some(series) =
                bundle.series().iter().find(|series| series.expression().is_none())
        {
            let name = series.full_name();
            dashboard.subject = match series.kind() {
                // Prometheus stores a native histogram under its own name, and a classic one as
                // series with suffixes such as `_count`. Match both forms.
                Kind::Histogram | Kind::FloatHistogram => {
                    format!(r#"{{__name__=~"{name}|{name}_count"}}"#)
                }
                _ => name.to_owned(),
            };
        }

        if !headlines.is_empty() {
            let overview = Row { title: "Overview".to_owned(), panels: headlines, is_open: false };
            dashboard.rows.insert(0, overview);
        }
        if let Some(first) = dashboard.rows.first_mut() {
            first.is_open = true;
        }
        dashboard
    }

    /// Adds a row of panels that is initially expanded.
    pub fn row(self, title: impl Into<String>, panels: impl IntoIterator<Item = Panel>) -> Self {
        self.with_row(title.into(), panels.into_iter().collect(), true)
    }

    /// Adds a collapsed row of panels, whose queries run only once it is opened.
    pub fn closed_row(
        self,
        title: impl Into<String>,
        panels: impl IntoIterator<Item = Panel>,
    ) -> Self {
        self.with_row(title.into(), panels.into_iter().collect(), false)
    }

    fn with_row(mut self, title: String, panels: Vec<Panel>, is_open: bool) -> Self {
        self.rows.push(Row { title, panels, is_open });
        self
    }

    /// Sets the metric whose `instance` and `group` labels provide the values of the dashboard's
    /// variables. Defaults to `up`.
    pub fn subject(mut self, metric: impl Into<String>) -> Self {
        self.subject = metric.into();
        self
    }

    /// Returns the dashboard's title.
    pub fn title(&self) -> &str {
        &self.title
    }

    /// Returns the file name: the title in lowercase, with `_` in place of anything but ASCII
    /// letters and digits, followed by `.json`.
    ///
    /// A hash of the title is appended if the title is not ASCII, if it is too long for a file
    /// name, or if an earlier dashboard in the same call of [`grafana()`](super::grafana) has that
    /// file name. The uid is derived in the same way, within Grafana's limit of 40 characters.
    pub fn file_name(&self) -> String {
        format!("{}.json", self.name.file_stem())
    }

    /// Returns all panels, row by row.
    pub fn panels(&self) -> impl Iterator<Item = &Panel> {
        self.rows.iter().flat_map(|row| &row.panels)
    }

    /// Returns the dashboard as JSON, for import or provisioning in Grafana.
    pub fn to_json(&self) -> Value {
        // `y` is the top of the next row. A row's header is one unit high and takes the ID
        // `last_id + 1`, and the row's panels take the following IDs.
        let mut y = 0;
        let mut last_id = 0;
        let mut panels = Vec::new();
        let columns = GRID_WIDTH / PANEL_WIDTH;
        for row in &self.rows {
            let grafana_panels: Vec<_> =
                row.panels.iter().flat_map(panel::grafana_panels).collect();
            let mut row_panels = Vec::new();
            for (index, panel) in grafana_panels.iter().enumerate() {
                let left = index % columns * PANEL_WIDTH;
                let top = y + 1 + index / columns * PANEL_HEIGHT;
                let position = json!({"x": left, "y": top, "w": PANEL_WIDTH, "h": PANEL_HEIGHT});
                row_panels.push(panel.to_json(last_id + 2 + index, position));
            }

            // Grafana nests the panels of a collapsed row, and lists those of an open row after it.
            let (nested, following) =
                if row.is_open { (Vec::new(), row_panels) } else { (row_panels, Vec::new()) };
            panels.push(json!({
                "id": last_id + 1, "type": "row", "title": row.title, "collapsed": !row.is_open,
                "gridPos": {"x": 0, "y": y, "w": GRID_WIDTH, "h": 1}, "panels": nested,
            }));
            panels.extend(following);
            last_id += 1 + grafana_panels.len();
            y += 1 + grafana_panels.len().div_ceil(columns) * PANEL_HEIGHT;
        }

        json!({
            "uid": self.name.uid(),
            "title": format!("Tachometer / {}", self.title),
            "tags": ["tachometer"],
            "schemaVersion": SCHEMA_VERSION,
            "editable": true,
            // 1 shares the crosshair between all panels.
            "graphTooltip": 1,
            "refresh": "5s",
            "time": {"from": "now-15m", "to": "now"},
            "timepicker": {"refresh_intervals": ["1s", "5s", "15s", "1m", "5m"]},
            "annotations": {"list": []},
            "templating": {"list": self.variables()},
            "panels": panels,
        })
    }

    fn variables(&self) -> Value {
        let variable = |label: &str| {
            json!({
                "type": "query", "name": label, "label": label, "datasource": panel::data_source(),
                "query": {"query": format!("label_values({}, {label})", self.subject), "refId": label},
                // "All" also matches series that lack the label. `refresh` 2 reloads the values
                // when the time range changes, and `sort` 7 is ascending natural order.
                "multi": true, "includeAll": true, "allValue": ".*", "refresh": 2, "sort": 7,
                "current": {"selected": true, "text": ["All"], "value": ["$__all"]},
            })
        };
        // `refresh` 1 reloads the list of data sources when the dashboard is loaded.
        json!([
            {"type": "datasource", "name": "datasource", "label": "Data source", "query": "prometheus", "refresh": 1},
            variable("instance"),
            variable("group"),
        ])
    }
}
