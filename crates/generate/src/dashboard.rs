//! Grafana dashboards: rows of panels, their layout, and the variables that filter them.

use super::name::Name;
use super::panel;
use serde_json::{Value, json};
use tachometer_engine::Kind;
use tachometer_engine::declare::{Bundle, Panel};

/// Grafana's version of the format, which later ones read.
const SCHEMA_VERSION: u32 = 39;
/// The width of a dashboard, and width and height of a panel, in Grafana's grid units.
const WIDTH: usize = 24;
const PANEL: (usize, usize) = (12, 8);

/// A Grafana dashboard.
///
/// The `instance` and `group` variables filter every selector, and match everything by default. The
/// data source is also a variable, so the file can be imported into any Grafana installation.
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
    /// The selector whose labels give the variables their values.
    subject: String,
    rows: Vec<Row>,
}

#[derive(Clone, Debug, PartialEq)]
struct Row {
    title: String,
    panels: Vec<Panel>,
    is_open: bool,
}

impl Dashboard {
    /// Creates an empty dashboard.
    pub fn new(title: impl Into<String>) -> Dashboard {
        let title = title.into();
        Dashboard { name: Name::new(&title), title, subject: "up".to_owned(), rows: Vec::new() }
    }

    /// Creates a dashboard for one bundle, with its headline panels followed by a row for each
    /// section.
    pub fn of_bundle(bundle: &Bundle) -> Dashboard {
        Dashboard::of_parts(bundle.title(), &[(bundle, None)])
    }

    /// A dashboard of several bundles, each with the given sections or all of them.
    pub(super) fn of_parts(title: &str, parts: &[(&Bundle, Option<&[&str]>)]) -> Dashboard {
        let mut dashboard = Dashboard::new(title);
        let mut headlines = Vec::new();
        let mut rows = Vec::new();
        for (bundle, chosen) in parts {
            for (section, series) in bundle.sections() {
                if chosen.is_some_and(|chosen| !chosen.contains(&section)) {
                    continue;
                }
                let mut later = Vec::new();
                for one in series {
                    let mut panels = one.panels().into_iter();
                    if one.is_headline() {
                        headlines.extend(panels.next());
                    }
                    later.extend(panels);
                }
                if !later.is_empty() {
                    let title = match section {
                        "" => bundle.title().to_owned(),
                        section => format!("{}: {section}", bundle.title()),
                    };
                    rows.push((title, later));
                }
            }
        }
        if let Some(series) = parts
            .first()
            .and_then(|(bundle, _)| bundle.series().iter().find(|s| s.expression().is_none()))
        {
            let name = series.full_name();
            dashboard.subject = match series.kind() {
                // A histogram is stored either under its own name or as classic series.
                Kind::Histogram | Kind::FloatHistogram => {
                    format!(r#"{{__name__=~"{name}|{name}_count"}}"#)
                }
                _ => name.to_owned(),
            };
        }
        let is_all = headlines.is_empty();
        if !is_all {
            dashboard = dashboard.row("Overview", headlines);
        }
        for (at, (title, panels)) in rows.into_iter().enumerate() {
            dashboard = dashboard.with_row(title, panels, is_all && at == 0);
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
    /// name, or if [`grafana`](crate::grafana) gave the name to an earlier dashboard. The uid is
    /// derived in the same way, within Grafana's limit of 40 characters.
    pub fn file_name(&self) -> String {
        format!("{}.json", self.name.file_stem())
    }

    /// Returns all panels, row by row.
    pub fn panels(&self) -> impl Iterator<Item = &Panel> {
        self.rows.iter().flat_map(|row| &row.panels)
    }

    /// Returns the dashboard as JSON, for import or provisioning in Grafana.
    pub fn to_json(&self) -> Value {
        let (mut panels, mut id, mut y) = (Vec::new(), 0, 0);
        let (columns, (width, height)) = (WIDTH / PANEL.0, PANEL);
        for row in &self.rows {
            let drawn: Vec<_> = row.panels.iter().flat_map(panel::drawn).collect();
            let inner = drawn.iter().enumerate().map(|(nth, one)| {
                let (x, y) = (nth % columns * width, y + 1 + nth / columns * height);
                one.to_json(id + 2 + nth, json!({"x": x, "y": y, "w": width, "h": height}))
            });
            let inner: Vec<Value> = inner.collect();
            let (own, after) = if row.is_open { (Vec::new(), inner) } else { (inner, Vec::new()) };
            panels.push(json!({
                "id": id + 1, "type": "row", "title": row.title, "collapsed": !row.is_open,
                "gridPos": {"x": 0, "y": y, "w": WIDTH, "h": 1}, "panels": own,
            }));
            panels.extend(after);
            id += 1 + drawn.len();
            y += 1 + drawn.len().div_ceil(columns) * height;
        }
        json!({
            "uid": self.name.uid(),
            "title": format!("Tachometer / {}", self.title),
            "tags": ["tachometer"],
            "schemaVersion": SCHEMA_VERSION,
            "editable": true,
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
        let of = |label: &str| {
            json!({
                "type": "query", "name": label, "label": label, "datasource": panel::data_source(),
                "query": {"query": format!("label_values({}, {label})", self.subject), "refId": label},
                // "All" matches series without the label, too.
                "multi": true, "includeAll": true, "allValue": ".*", "refresh": 2, "sort": 7,
                "current": {"selected": true, "text": ["All"], "value": ["$__all"]},
            })
        };
        json!([
            {"type": "datasource", "name": "datasource", "label": "Data source", "query": "prometheus", "refresh": 1},
            of("instance"),
            of("group"),
        ])
    }
}
