//! Fetches the data for a screen: health, alerts, bundles (the declarations of the process's
//! panels) and the panels of one tab.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::anyhow;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tachometer::Backend;
use tachometer::backend::{BackendError, parse_answer};
use tachometer::query::{Answer, InstantSample, Sample, SampleRange};
use tachometer_catalogue::raft::rows::OTHER_GROUPS;
use tachometer_support::input::json::Document;

use super::alerts::Update;
use super::bundles::{self, Bundle, PanelSpec};
use super::names::{LabelRoles, Names};
use super::slowest::{self, Operation};
use super::state::{POINTS, Selection};
use super::validators::{self, Validator};
use super::view::{Alert, Health, Line, Panel, View};
use super::worst::{self, Order};
use crate::access::{credentials_error, explain_error};
use crate::limits::MAX_TOP_RESPONSE_VALUES;
use crate::time::to_ms;

/// The maximum number of series that are kept for one expression.
const MAX_LINES: usize = 64;
/// The number of points in a chart that merges more than [`MAX_LINES`] histograms. Each point of
/// such a chart is expensive, so it has fewer than the usual [`POINTS`].
const COARSE_POINTS: i64 = 10;

/// The time after which the roles of labels are read again.
const ROLES_INTERVAL: Duration = Duration::from_secs(5);

/// The interval at which idle bundles are checked for their first series.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// The times at which a chart is evaluated.
#[derive(Clone, Copy)]
struct Grid {
    start_ms: i64,
    end_ms: i64,
    step_ms: i64,
    points: i64,
}

impl Grid {
    fn new(now: Duration, range: Duration, points: i64) -> Grid {
        let end_ms = to_ms(now);
        let step_ms = (to_ms(range) / points).max(1);
        Grid { start_ms: end_ms - step_ms * (points - 1), end_ms, step_ms, points }
    }
}

#[derive(Debug, Deserialize)]
struct Response<T> {
    data: T,
}

/// Deserializes a response, unless it has so many values that the result could exhaust memory.
fn parse<T: DeserializeOwned>(text: &str) -> anyhow::Result<T> {
    let values = Document::parse(text.as_bytes())?.values();
    anyhow::ensure!(
        values <= MAX_TOP_RESPONSE_VALUES,
        "the response has {values} JSON values, but the limit is {MAX_TOP_RESPONSE_VALUES}"
    );
    Ok(serde_json::from_str(text)?)
}

/// A connection to a process, with its cached bundle declarations.
#[derive(Debug)]
pub struct Poller {
    backend: Backend,
    bundles: Option<Vec<Bundle>>,
    /// The process's time when the idle ones among `bundles` were marked.
    idle_marked_at: Option<Duration>,
    /// Panels for the metrics of a service that has no bundle of its own.
    default_bundle: Option<Bundle>,
    names: Names,
    roles: LabelRoles,
    /// The process's time when `roles` were read.
    roles_read_at: Option<Duration>,
    /// The process's time at the last poll.
    now: Duration,
    /// The view from the last successful poll.
    last_view: View,
}

impl Poller {
    pub fn new(backend: Backend, url: &str) -> Poller {
        let last_view = View { url: url.to_owned(), ..View::default() };
        Poller {
            backend,
            bundles: None,
            idle_marked_at: None,
            default_bundle: None,
            names: Names::default(),
            roles: LabelRoles::default(),
            roles_read_at: None,
            now: Duration::ZERO,
            last_view,
        }
    }

    fn url(&self) -> &str {
        &self.last_view.url
    }

    /// Polls the process and returns the current view.
    ///
    /// # Errors
    ///
    /// Fails with advice if the process does not respond.
    pub fn poll(&mut self, selection: &Selection) -> anyhow::Result<View> {
        let explain = |error: BackendError| explain_error(self.url(), &error);
        let (status, health) = self.backend.get("/health", &[]).map_err(explain)?;
        let health = match parse::<Health>(&health) {
            Ok(health) if status != 404 => health,
            _ if matches!(status, 401 | 403) => return Err(credentials_error(self.url())),
            _ => Health { status: "unknown".to_owned(), ..Health::default() },
        };
        self.now = health.now();

        // Fetch the bundles again if the process may have restarted, because it may now declare
        // different ones. A restart resets the generation, which is the snapshot's sequence number.
        let has_restarted = health.generation < self.last_view.health.generation;
        if self.bundles.is_none() || has_restarted || self.last_view.poll_error.is_some() {
            self.bundles = Some(self.get_json("/api/v1/bundles")?);
            self.idle_marked_at = None;
        }
        self.mark_idle_bundles();
        // Rebuild the default panels on every poll. New metrics can appear at any time, because a
        // metric in a `static` is registered when it is first used.
        let declared = self.bundles.as_deref().unwrap_or_default();
        self.default_bundle =
            bundles::default_bundle(declared, || self.get_json("/api/v1/metadata").ok());

        self.names = self.names(Grid::new(self.now, selection.range, POINTS));
        // This precedes the alerts, because the process names their groups by the roles it last found.
        if self.all_bundles().any(Bundle::is_about_consensus)
            && self.roles_read_at.is_none_or(|time| time.abs_diff(self.now) >= ROLES_INTERVAL)
        {
            self.roles = self.get_json("/page/roles").unwrap_or_default();
            self.roles_read_at = Some(self.now);
        }

        let (mut alerts, alerts_error) = match self.alerts() {
            Ok(alerts) => (alerts, None),
            Err(error) => (Vec::new(), Some(error.to_string())),
        };
        for alert in &mut alerts {
            alert.node = alert.node.as_deref().map(|node| self.names.cause(node));
            // If groups share their series, only a few of the affected ones have alerts.
            if alert.groups > 1 && self.all_bundles().any(Bundle::is_about_shared_series) {
                (alert.groups, alert.group_names) = (0, Vec::new());
            }
        }
        let view = View {
            url: self.url().to_owned(),
            poll_error: None,
            since_last_response: Duration::ZERO,
            health,
            alerts,
            alerts_error,
            tabs: self.tabs(),
            panels: self
                .panel_specs(selection.tab)
                .into_iter()
                .map(|spec| self.panel(spec, selection))
                .collect(),
            slowest: self.slowest(selection).unwrap_or_default(),
            validators: self.validators(selection).unwrap_or_default(),
            query_result: selection
                .expression
                .as_ref()
                .map(|text| self.run_user_query(text, selection)),
        };
        self.last_view.clone_from(&view);
        Ok(view)
    }

    /// Returns the last view, marked as disconnected with `error`.
    pub fn disconnected(&mut self, error: &anyhow::Error) -> View {
        let text = error.to_string();
        self.last_view.poll_error = Some(text.lines().next().unwrap_or_default().to_owned());
        self.last_view.clone()
    }

    fn get_json<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        let (status, text) =
            self.backend.get(path, &[]).map_err(|error| explain_error(self.url(), &error))?;
        if status == 403 {
            return Err(crate::access::forbidden_error(self.url()));
        }
        if status != 200 {
            return Err(anyhow!(
                "{}{path} returned status {status}\nThe process must serve the dashboard (feature \
                 `page`), as `tacho raft` does.",
                self.url()
            ));
        }
        let response: Response<T> = parse(&text).map_err(|error| {
            anyhow!("{}{path} returned an unexpected response: {error}", self.url())
        })?;
        Ok(response.data)
    }

    /// Fetches the rows of the active alerts.
    fn alerts(&self) -> anyhow::Result<Vec<Alert>> {
        match self.backend.get("/api/v1/live", &[("stream", "false"), ("limit", "5")])? {
            (200, text) => Ok(parse::<Response<Update>>(&text)?.data.into_rows(self.now)),
            (status, _) => Err(anyhow!("/api/v1/live returned status {status}")),
        }
    }

    /// Fetches the slowest operations for the overview. Returns `None` if the process lists none.
    fn slowest(&self, selection: &Selection) -> Option<Vec<Operation>> {
        if selection.tab != 0 {
            return None;
        }
        let [start, end] = [self.now.saturating_sub(selection.range), self.now]
            .map(|time| format!("{:.3}", time.as_secs_f64()));
        let form = [("start", &*start), ("end", &*end), ("limit", &slowest::LIMIT.to_string())];
        let (_, text) = self.backend.get("/api/v1/slowest", &form).ok()?;
        let mut operations = parse::<Response<Vec<Operation>>>(&text).ok()?.data;
        for operation in &mut operations {
            operation.rename_labels(&self.names);
        }
        Some(operations)
    }

    fn validators(&self, selection: &Selection) -> Option<Vec<Validator>> {
        let mut panels = self.all_bundles().flat_map(Bundle::panels);
        panels.find(|panel| selection.tab == 0 && panel.metric == validators::STATE)?;
        let grid = Grid::new(self.now, selection.range, POINTS);
        let samples = self.instant_query(&validators::query(&self.roles, selection.range), grid)?;
        Some(validators::worst_first(&self.roles, &samples))
    }

    /// Finds out what the bundles call a replica, and which node runs on each target of a fleet.
    fn names(&self, grid: Grid) -> Names {
        let panels: Vec<&PanelSpec> = self.all_bundles().flat_map(Bundle::panels).collect();
        let mut labels = panels.iter().flat_map(|panel| &panel.labels);
        let is_replica_called_node = labels.any(|label| label.name == "node");
        let is_fleet = panels.iter().any(|panel| panel.metric == "fleet_target_up");
        let targets = if is_fleet { self.instant_query("fleet_target_node", grid) } else { None };
        let ids = targets.iter().flatten().filter_map(|InstantSample { labels, .. }| {
            Some((labels.get("instance")?.to_owned(), labels.get("node")?.to_owned()))
        });
        Names { is_replica_called_node, ids: ids.collect() }
    }

    /// Finds the bundles that nothing records, such as an event store's in a fleet of Raft nodes.
    /// While there are any, this is repeated every [`IDLE_INTERVAL`].
    fn mark_idle_bundles(&mut self) {
        let has_idle = self.all_bundles().any(|bundle| bundle.is_idle);
        let is_due = |time: Duration| has_idle && time.abs_diff(self.now) >= IDLE_INTERVAL;
        if self.idle_marked_at.is_none_or(is_due) {
            let names = self.get_json("/api/v1/label/__name__/values").unwrap_or_default();
            bundles::mark_idle(self.bundles.as_deref_mut().unwrap_or_default(), &names);
            self.idle_marked_at = Some(self.now);
        }
    }

    /// Returns the bundles in the order of the tabs: those of the service, those about the process,
    /// and the idle ones.
    fn all_bundles(&self) -> impl Iterator<Item = &Bundle> {
        let mut bundles =
            Vec::from_iter(self.default_bundle.iter().chain(self.bundles.iter().flatten()));
        bundles.sort_by_key(|bundle| (bundle.is_idle, bundle.is_about_process()));
        bundles.into_iter()
    }

    fn tabs(&self) -> Vec<String> {
        let sections = self.all_bundles().flat_map(|bundle| {
            bundle.sections.iter().map(|section| match &*section.title {
                "" => bundle.title.clone(),
                title => format!("{}: {title}", bundle.title),
            })
        });
        std::iter::once("Overview".to_owned()).chain(sections).collect()
    }

    /// Returns the panels of `tab`. Tab 0 is the overview, and each later tab is one section.
    fn panel_specs(&self, tab: usize) -> Vec<&PanelSpec> {
        let Some(index) = tab.checked_sub(1) else { return bundles::overview(self.all_bundles()) };
        let section = self.all_bundles().flat_map(|bundle| &bundle.sections).nth(index);
        section.into_iter().flat_map(|section| &section.panels).collect()
    }

    /// Runs the queries of `spec`, and returns the panel with its lines.
    fn panel(&self, spec: &PanelSpec, selection: &Selection) -> Panel {
        let mut panel = Panel {
            title: spec.title.clone(),
            unit: spec.unit.clone(),
            kind: spec.kind.clone(),
            thresholds: spec.thresholds.clone(),
            states: spec.states.clone(),
            ..Panel::default()
        };
        let fine_grid = Grid::new(self.now, selection.range, POINTS);
        let coarse_grid = Grid::new(self.now, selection.range, COARSE_POINTS);
        let histogram_count =
            spec.histogram.as_ref().map_or(0, |name| self.count_series(name, fine_grid));
        let has_only_alerts = spec.targets.len() <= spec.thresholds.len();

        for (index, target) in spec.targets.iter().enumerate() {
            // The expressions of alerts come first, one for each threshold.
            let is_alert = index < spec.thresholds.len();
            let order = Order::for_target(spec, index);
            let grid =
                if !is_alert && histogram_count > MAX_LINES { coarse_grid } else { fine_grid };
            // `$window` is left in the expression for the process to substitute, because the rate
            // window depends on the resolution of the process's history.
            let mut expression =
                if is_alert { target.expression.clone() } else { spec.query(target) };
            // A quantile over all of the histograms is a single series, so it needs no count query.
            let is_merged = !is_alert && histogram_count > 0 && target.is_quantile();
            let series_count = if is_merged { 1 } else { self.count_series(&expression, grid) };

            let mut name_labels = Vec::new();
            if series_count > MAX_LINES {
                let run_query = |query: &str| self.instant_query(query, grid);
                expression = worst::restrict(&expression, order, run_query).unwrap_or(expression);
                // Lines are normally named only by the labels in which they differ. Add more labels
                // here, so that a group or node is shown even if all of the worst series share it.
                name_labels.extend(spec.labels.iter().map(|label| &*label.name));
                name_labels.extend(self.roles.group_labels().chain(["node", "replica"]));
            }

            match self.lines(&expression, &target.legend, &name_labels, &self.names, grid, order) {
                Ok((lines, mut total)) => {
                    if series_count > MAX_LINES {
                        total = total.max(series_count);
                    }
                    // In a panel that also has ordinary lines, an alert's series are hidden unless
                    // they exceed the threshold, so do not count them as omitted.
                    if !is_alert || has_only_alerts {
                        panel.omitted_series += total - lines.len();
                    }
                    let threshold = is_alert.then_some(index);
                    panel.lines.extend(lines.into_iter().map(|line| Line { threshold, ..line }));
                }
                Err(error) => panel.error = Some(error),
            }
        }

        if !has_only_alerts {
            prefix_alert_names(&mut panel);
        }
        prioritize_exceeded_thresholds(&mut panel);
        panel
    }

    /// Evaluates an expression that the user typed.
    fn run_user_query(&self, expression: &str, selection: &Selection) -> Result<Panel, String> {
        let grid = Grid::new(self.now, selection.range, POINTS);
        // The result of a query has the real names of its labels.
        let names = Names::default();
        let (lines, line_count) = self.lines(expression, "", &[], &names, grid, Order::Highest)?;
        let omitted_series = line_count - lines.len();
        let title = expression.to_owned();
        let unit = "number".to_owned();
        Ok(Panel {
            title,
            unit,
            kind: "lines".to_owned(),
            lines,
            omitted_series,
            ..Panel::default()
        })
    }

    /// Evaluates `expression` at the end of `grid`, with the same rate window as the chart.
    fn instant_query(&self, expression: &str, grid: Grid) -> Option<Vec<InstantSample>> {
        let seconds = |ms: i64| (ms as f64 / 1_000.0).to_string();
        let form = [
            ("query", expression),
            ("time", &seconds(grid.end_ms)),
            ("range", &seconds(grid.end_ms - grid.start_ms)),
            ("step", &seconds(grid.step_ms)),
        ];
        match parse_answer(&self.backend.get("/api/v1/query", &form).ok()?.1).ok()? {
            Answer::Vector(samples) => Some(samples),
            _ => None,
        }
    }

    /// The number of series that `expression` has now. Errors are ignored here, because the range
    /// query reports them.
    fn count_series(&self, expression: &str, grid: Grid) -> usize {
        let samples = self.instant_query(&format!("count({expression})"), grid).unwrap_or_default();
        match samples.first().map(|sample| &sample.value) {
            Some(Sample::Float(count)) => *count as usize,
            _ => 0,
        }
    }

    /// Returns up to [`MAX_LINES`] lines of `expression`, worst first according to `order`, and the
    /// total number of series. Lines are named by the legend, the given labels, and the labels in
    /// which they differ.
    fn lines(
        &self,
        expression: &str,
        legend: &str,
        labels: &[&str],
        names: &Names,
        Grid { start_ms, end_ms, step_ms, points }: Grid,
        order: Order<'_>,
    ) -> Result<(Vec<Line>, usize), String> {
        let result = self.backend.range(expression, (start_ms, end_ms), step_ms);
        let series = match result.map_err(|error| error.to_string())? {
            Answer::Matrix(series) => series,
            _ => Vec::new(),
        };
        let is_timeline = matches!(order, Order::States(_));
        let series = if is_timeline { names.one_series_per_node(series, order) } else { series };
        let mut name_labels = differing_labels(&series);
        name_labels.extend(labels.iter().map(|&label| label.to_owned()));
        let line = |range: &SampleRange| {
            let mut points = vec![None; points as usize];
            for (time, value) in &range.floats {
                let index = usize::try_from((time - start_ms) / step_ms).unwrap_or(usize::MAX);
                if let Some(point) = points.get_mut(index) {
                    *point = Some(*value);
                }
            }
            Line { name: line_name(range, legend, &name_labels, names), points, threshold: None }
        };
        let mut lines: Vec<Line> = series.iter().map(line).collect();
        order.sort(&mut lines);
        lines.truncate(MAX_LINES);
        Ok((lines, series.len()))
    }
}

/// Prefixes the name of each line that plots an alert's expression with the name of the alert.
fn prefix_alert_names(panel: &mut Panel) {
    for line in &mut panel.lines {
        if let Some(index) = line.threshold {
            let alert = &panel.thresholds[index].alert;
            line.name = format!("{alert} {}", line.name).trim_end().to_owned();
        }
    }
}

/// Moves the lines that exceed a threshold to the top. Removes the lines that are within their
/// threshold, unless every line of the panel has a threshold.
fn prioritize_exceeded_thresholds(panel: &mut Panel) {
    let mut lines = std::mem::take(&mut panel.lines);
    if lines.iter().any(|line| line.threshold.is_none()) {
        lines.retain(|line| line.threshold.is_none() || panel.exceeds_threshold(line));
    }
    lines.sort_by_key(|line| !panel.exceeds_threshold(line));
    panel.lines = lines;
}

/// The labels that tell the series apart. The dashboard does the same in `format.js`.
fn differing_labels(series: &[SampleRange]) -> BTreeSet<String> {
    let mut values = std::collections::BTreeMap::<&str, BTreeSet<&str>>::new();
    for range in series {
        for (name, value) in range.labels.iter() {
            values.entry(name).or_default().insert(value);
        }
    }
    let is_everywhere = |name: &str| series.iter().all(|range| range.labels.get(name).is_some());
    let differs =
        |(name, values): &(&str, BTreeSet<&str>)| values.len() > 1 || !is_everywhere(name);
    values.into_iter().filter(differs).map(|(name, _)| name.to_owned()).collect()
}

/// Names a series by the legend, plus the distinguishing labels that the legend does not use. A
/// lone series needs no labels.
fn line_name(
    series: &SampleRange,
    legend: &str,
    name_labels: &BTreeSet<String>,
    names: &Names,
) -> String {
    let mut name = legend.to_owned();
    let mut in_legend = BTreeSet::new();
    for (label, value) in series.labels.iter() {
        for placeholder in [format!("{{{{{label}}}}}"), format!("{{{{ {label} }}}}")] {
            if name.contains(&placeholder) {
                name = name.replace(&placeholder, value);
                in_legend.insert(label);
            }
        }
    }
    let extra_labels = series
        .labels
        .iter()
        .filter(|(label, _)| name_labels.contains(*label) && !in_legend.contains(label));
    let has_node = series.labels.get("node").is_some();
    let is_other = series.labels.iter().any(|(_, value)| value == OTHER_GROUPS);
    for (label, value) in extra_labels {
        let part = match label {
            // `(other)` says the same.
            "remainder" if is_other && value == "true" => continue,
            "__name__" => value.to_owned(),
            _ => format!("{}={value}", names.label(label, has_node)),
        };
        name = format!("{name} {part}");
    }
    name.trim().to_owned()
}
