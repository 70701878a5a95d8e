//! Fetches the data for a screen: health, alerts, bundles (the declarations of the process's
//! panels) and the panels of one tab.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::anyhow;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tachometer::Backend;
use tachometer::backend::{BackendError, parse_answer};
use tachometer::query::{Answer, InstantSample, Labels, Sample, SampleRange};
use tachometer_support::input::json::Document;

use super::alerts::{Alerts, group_by_cause};
use super::bundles::{self, Bundle, PanelSpec};
use super::state::{POINTS, Selection};
use super::view::{Health, Line, Panel, View};
use super::worst::{self, Order};
use crate::access::{credentials_error, explain_error};
use crate::limits::MAX_TOP_RESPONSE_VALUES;

/// The maximum number of series that are kept for one expression.
const MAX_LINES: usize = 64;
/// The number of points in a chart that merges more than [`MAX_LINES`] histograms. Each point of
/// such a chart is expensive, so it has fewer than the usual [`POINTS`].
const COARSE_POINTS: i64 = 10;

/// The times at which a chart is evaluated. `start`, `end` and `step` are in milliseconds.
#[derive(Clone, Copy)]
struct Grid {
    start: i64,
    end: i64,
    step: i64,
    points: i64,
}

impl Grid {
    fn new(now: Duration, range: Duration, points: i64) -> Grid {
        let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        let (end, step) = (ms(now), (ms(range) / points).max(1));
        Grid { start: end - step * (points - 1), end, step, points }
    }
}

#[derive(Debug, Deserialize)]
struct Reply<T> {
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
pub struct Feed {
    backend: Backend,
    url: String,
    bundles: Option<Vec<Bundle>>,
    /// Panels for the metrics of a service that has no bundle of its own.
    default_bundle: Option<Bundle>,
    /// The process's time at the last poll.
    now: Duration,
    /// The view from the last successful poll.
    last_view: View,
}

impl Feed {
    pub fn new(backend: Backend, url: &str) -> Feed {
        let last_view = View { url: url.to_owned(), ..View::default() };
        Feed {
            backend,
            url: url.to_owned(),
            bundles: None,
            default_bundle: None,
            now: Duration::ZERO,
            last_view,
        }
    }

    /// Polls the process and returns the current view.
    ///
    /// # Errors
    ///
    /// Fails with advice if the process does not respond.
    pub fn poll(&mut self, selection: &Selection) -> anyhow::Result<View> {
        let failed = |error: BackendError| explain_error(&self.url, &error);
        let (status, health) = self.backend.get("/health", &[]).map_err(failed)?;
        let health = match parse::<Health>(&health) {
            Ok(health) if status != 404 => health,
            _ if matches!(status, 401 | 403) => return Err(credentials_error(&self.url)),
            _ => Health { status: "unknown".to_owned(), ..Health::default() },
        };
        self.now = health.now();
        // Fetch the bundles again if the process may have restarted, because it may now declare
        // different ones. A restart resets the generation, which is the snapshot's sequence number.
        let has_restarted = health.generation < self.last_view.health.generation;
        if self.bundles.is_none() || has_restarted || self.last_view.poll_error.is_some() {
            self.bundles = Some(self.get_json("/api/v1/bundles")?);
        }
        // Rebuild the default panels on every poll. New metrics can appear at any time, because a
        // metric in a `static` is registered when it is first used.
        let declared = self.bundles.as_deref().unwrap_or_default();
        self.default_bundle =
            bundles::default_bundle(declared, || self.get_json("/api/v1/metadata").ok());
        let alerts = self.alerts();
        let mut view = View {
            url: self.url.clone(),
            poll_error: None,
            since_last_response: Duration::ZERO,
            health,
            alerts: alerts
                .as_ref()
                .map(|all| group_by_cause(&all.alerts, self.now))
                .unwrap_or_default(),
            alerts_error: alerts.err().map(|error| error.to_string()),
            tabs: self.tabs(),
            panels: Vec::new(),
            query_result: None,
        };
        let specs: Vec<PanelSpec> = self.panel_specs(selection.tab).cloned().collect();
        view.panels = specs.iter().map(|panel| self.panel(panel, selection)).collect();
        view.query_result = selection
            .expression
            .as_ref()
            .map(|expression| self.run_user_query(expression, selection));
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
            self.backend.get(path, &[]).map_err(|error| explain_error(&self.url, &error))?;
        if status != 200 {
            return Err(anyhow!(
                "{}{path} returned status {status}\nThe process must serve the dashboard (feature \
                 `page`), as `tacho raft` does.",
                self.url
            ));
        }
        let reply: Reply<T> = parse(&text).map_err(|error| {
            anyhow!("{}{path} returned an unexpected response: {error}", self.url)
        })?;
        Ok(reply.data)
    }

    /// Fetches the active alerts. A process without rules responds with 404.
    fn alerts(&self) -> anyhow::Result<Alerts> {
        match self.backend.get("/api/v1/alerts", &[])? {
            (200, text) => Ok(parse::<Reply<Alerts>>(&text)?.data),
            (404, _) => Ok(Alerts { alerts: Vec::new() }),
            (status, _) => Err(anyhow!("/api/v1/alerts returned status {status}")),
        }
    }

    fn all_bundles(&self) -> impl Iterator<Item = &Bundle> {
        self.default_bundle.iter().chain(self.bundles.iter().flatten())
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
    fn panel_specs(&self, tab: usize) -> Box<dyn Iterator<Item = &PanelSpec> + '_> {
        let sections = || self.all_bundles().flat_map(|bundle| &bundle.sections);
        match tab.checked_sub(1) {
            None => Box::new(
                sections().flat_map(|section| &section.panels).filter(|panel| panel.headline),
            ),
            Some(nth) => Box::new(sections().skip(nth).take(1).flat_map(|section| &section.panels)),
        }
    }

    /// Runs the queries of `spec`, and returns the panel with its lines.
    fn panel(&self, spec: &PanelSpec, selection: &Selection) -> Panel {
        let mut panel = Panel {
            title: spec.title.clone(),
            question: spec.question.clone(),
            unit: spec.unit.clone(),
            kind: spec.kind.clone(),
            thresholds: spec.thresholds.clone(),
            states: spec.states.clone(),
            lines: Vec::new(),
            omitted: 0,
            error: None,
        };
        let fine = Grid::new(self.now, selection.range, POINTS);
        let histogram_count =
            spec.histogram.as_ref().map_or(0, |name| self.count_series(name, fine));
        let coarse = Grid::new(self.now, selection.range, COARSE_POINTS);
        // The expressions of alerts come first, one for each threshold.
        let alert_count = spec.thresholds.len();
        for (nth, target) in spec.targets.iter().enumerate() {
            // `$window` is left in the expression for the process to substitute, because the rate
            // window depends on the resolution of the process's history.
            let order = Order::for_target(spec, nth);
            let grid =
                if nth >= alert_count && histogram_count > MAX_LINES { coarse } else { fine };
            // A quantile over all of the histograms is a single series, so it needs no count query.
            let is_merged = nth >= alert_count && histogram_count > 0 && target.is_quantile();
            let total = if is_merged { 1 } else { self.count_series(&target.expression, grid) };
            let restricted = (total > MAX_LINES)
                .then(|| self.restrict_to_worst(&target.expression, order, grid));
            let expression = restricted.flatten().unwrap_or_else(|| target.expression.clone());
            // Lines are normally named by the labels in which they differ. If only the worst series
            // are shown, they may all have the same group or node. The names then always include
            // the panel's declared labels and the group, node and replica.
            let declared_labels = spec.labels.iter().map(|label| &*label.name);
            let name_labels =
                declared_labels.chain(["group", "node", "replica"]).filter(|_| total > MAX_LINES);
            match self.lines(
                &expression,
                &target.legend,
                &name_labels.collect::<Vec<_>>(),
                grid,
                order,
            ) {
                Ok((mut lines, line_count)) => {
                    if nth < alert_count {
                        for line in &mut lines {
                            line.threshold = Some(nth);
                        }
                    }
                    // Count the omitted series. Skip an alert's expression if the panel also has
                    // other expressions, because the alert's series are then normally hidden.
                    if nth >= alert_count || spec.targets.len() == alert_count {
                        let line_count =
                            if total > MAX_LINES { total.max(line_count) } else { line_count };
                        panel.omitted += line_count - lines.len();
                    }
                    panel.lines.append(&mut lines);
                }
                Err(error) => panel.error = Some(error),
            }
        }
        // If the panel also has other lines, prefix each alert's lines with the name of the alert.
        if spec.targets.len() > alert_count {
            for line in &mut panel.lines {
                let threshold = line.threshold.and_then(|nth| spec.thresholds.get(nth));
                if let Some(threshold) = threshold {
                    line.name = format!("{} {}", threshold.alert, line.name).trim_end().to_owned();
                }
            }
        }
        // List lines beyond a threshold first. Hide alert expressions that are within their
        // thresholds, unless the panel has no other lines.
        let has_plain_lines = panel.lines.iter().any(|line| line.threshold.is_none());
        let mut lines = std::mem::take(&mut panel.lines);
        lines.retain(|line| {
            line.threshold.is_none() || !has_plain_lines || panel.exceeds_threshold(line)
        });
        lines.sort_by_key(|line| !panel.exceeds_threshold(line));
        panel.lines = lines;
        panel
    }

    /// Evaluates an expression that the user typed.
    fn run_user_query(&self, expression: &str, selection: &Selection) -> Result<Panel, String> {
        let grid = Grid::new(self.now, selection.range, POINTS);
        let (lines, line_count) = self.lines(expression, "", &[], grid, Order::Highest)?;
        let omitted = line_count - lines.len();
        let title = expression.to_owned();
        let unit = "number".to_owned();
        Ok(Panel { title, unit, kind: "lines".to_owned(), lines, omitted, ..Panel::default() })
    }

    /// Evaluates `expression` at the end of `grid`, with the same rate window as the chart.
    fn instant(&self, expression: &str, grid: Grid) -> Option<Vec<InstantSample>> {
        let times = [grid.end, grid.end - grid.start, grid.step];
        let [time, range, step] = times.map(|ms| (ms as f64 / 1_000.0).to_string());
        let form = [("query", expression), ("time", &time), ("range", &range), ("step", &step)];
        match parse_answer(&self.backend.get("/api/v1/query", &form).ok()?.1).ok()? {
            Answer::Vector(samples) => Some(samples),
            _ => None,
        }
    }

    /// The number of series that `expression` has now. Errors are ignored here, because the range
    /// query reports them.
    fn count_series(&self, expression: &str, grid: Grid) -> usize {
        let samples = self.instant(&format!("count({expression})"), grid).unwrap_or_default();
        match samples.first().map(|sample| &sample.value) {
            Some(Sample::Float(count)) => *count as usize,
            _ => 0,
        }
    }

    /// Rewrites `expression` to select its worst series, and as few other series as possible.
    fn restrict_to_worst(&self, expression: &str, order: Order<'_>, grid: Grid) -> Option<String> {
        worst::restrict(expression, order, |ranking| self.instant(ranking, grid))
    }

    /// Returns up to [`MAX_LINES`] lines of `expression`, worst first according to `order`, and the
    /// total number of series. Lines are named by the legend, the given labels, and the labels in
    /// which they differ.
    fn lines(
        &self,
        expression: &str,
        legend: &str,
        labels: &[&str],
        Grid { start, end, step, points }: Grid,
        order: Order<'_>,
    ) -> Result<(Vec<Line>, usize), String> {
        let answer = self.backend.range(expression, (start, end), step);
        let series = match answer.map_err(|error| error.to_string())? {
            Answer::Matrix(series) => series,
            _ => Vec::new(),
        };
        // In a small timeline (a chart of states), keep only what each replica reports about
        // itself. The caller passes `labels` only if there are more than `MAX_LINES` series. Such
        // a large timeline is not filtered, because its worst series are often one replica's
        // report about another.
        let is_small_timeline = matches!(order, Order::States(_)) && labels.is_empty();
        let series = if is_small_timeline { self_reports(series) } else { series };
        let mut differing = differing_labels(&series);
        differing.extend(labels.iter().map(|&label| label.to_owned()));
        let line = |range: &SampleRange| {
            let mut points = vec![None; points as usize];
            for (time, value) in &range.floats {
                let nth = usize::try_from((time - start) / step).unwrap_or(usize::MAX);
                if let Some(point) = points.get_mut(nth) {
                    *point = Some(*value);
                }
            }
            Line { name: line_name(range, legend, &differing), points, threshold: None }
        };
        let mut lines: Vec<Line> = series.iter().map(line).collect();
        order.sort(&mut lines);
        lines.truncate(MAX_LINES);
        Ok((lines, series.len()))
    }
}

/// If several replicas each report on all nodes, keeps only each replica's report on itself, as the
/// dashboard does. The `replica` label names the reporter, and the `node` label the subject.
pub(super) fn self_reports(mut series: Vec<SampleRange>) -> Vec<SampleRange> {
    let is_self_report =
        |range: &SampleRange| Some(range.labels.get("node")? == range.labels.get("replica")?);
    let self_report_count =
        series.iter().filter(|range| is_self_report(range) == Some(true)).count();
    if self_report_count > 1 && series.iter().all(|range| is_self_report(range).is_some()) {
        series.retain(|range| is_self_report(range) == Some(true));
        for range in &mut series {
            range.labels = Labels::new(range.labels.iter().filter(|(name, _)| *name != "replica"));
        }
    }
    series
}

/// The labels in which the series differ.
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
fn line_name(series: &SampleRange, legend: &str, differing: &BTreeSet<String>) -> String {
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
        .filter(|(label, _)| differing.contains(*label) && !in_legend.contains(label));
    for (label, value) in extra_labels {
        let part = match label {
            "__name__" => value.to_owned(),
            _ => format!("{label}={value}"),
        };
        name = format!("{name} {part}");
    }
    name.trim().to_owned()
}
