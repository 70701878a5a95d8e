//! Asks a process for what is looked at: health, alerts, bundles, and the panels of one tab.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::anyhow;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tachometer::Backend;
use tachometer::backend::BackendError;
use tachometer::limits::MAX_TOP_RESPONSE_VALUES;
use tachometer::query::{Answer, Labels, SampleRange};
use tachometer::rules::{AlertState, causes_by_state};
use tachometer_input::json::Document;

use super::state::{POINTS, Wanted};
use super::view::{Alert, Health, Line, Panel, Threshold, View};
use crate::access::{denied, in_words};

/// The most series of a panel that are kept.
const LINES: usize = 64;

/// What `/api/v1/bundles` says, as far as it is shown.
#[derive(Clone, Debug, Deserialize)]
struct Bundle {
    title: String,
    sections: Vec<Section>,
}

#[derive(Clone, Debug, Deserialize)]
struct Section {
    title: String,
    panels: Vec<Declared>,
}

#[derive(Clone, Debug, Deserialize)]
struct Declared {
    title: String,
    question: String,
    kind: String,
    unit: String,
    headline: bool,
    targets: Vec<Target>,
    thresholds: Vec<Threshold>,
    states: Vec<(f64, String)>,
}

#[derive(Clone, Debug, Deserialize)]
struct Target {
    expression: String,
    legend: String,
}

#[derive(Debug, Deserialize)]
struct Reply<T> {
    data: T,
}

#[derive(Debug, Deserialize)]
struct Alerts {
    alerts: Vec<RawAlert>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawAlert {
    labels: std::collections::BTreeMap<String, String>,
    #[serde(default)]
    annotations: std::collections::BTreeMap<String, String>,
    state: String,
    #[serde(default)]
    active_at: Option<String>,
}

/// Deserializes a response, unless it has so many values that the result could exhaust memory.
fn parse<T: DeserializeOwned>(text: &str) -> anyhow::Result<T> {
    let values = Document::parse(text.as_bytes())?.values();
    anyhow::ensure!(
        values <= MAX_TOP_RESPONSE_VALUES,
        "it has {values} JSON values, the limit is {MAX_TOP_RESPONSE_VALUES}"
    );
    Ok(serde_json::from_str(text)?)
}

/// A process, and what it declares.
#[derive(Debug)]
pub struct Feed {
    backend: Backend,
    url: String,
    bundles: Option<Vec<Bundle>>,
    /// As the process had it when it was asked.
    now: Duration,
    /// What was shown last.
    last: View,
}

impl Feed {
    pub fn new(backend: Backend, url: &str) -> Feed {
        let last = View { url: url.to_owned(), ..View::default() };
        Feed { backend, url: url.to_owned(), bundles: None, now: Duration::ZERO, last }
    }

    /// What the process says now.
    ///
    /// # Errors
    /// It does not answer: in words, with what to do.
    pub fn read(&mut self, wanted: &Wanted) -> anyhow::Result<View> {
        let failed = |error: BackendError| in_words(&self.url, &error);
        let (status, health) = self.backend.get("/health", &[]).map_err(failed)?;
        let health = match parse::<Health>(&health) {
            Ok(health) if status != 404 => health,
            _ if matches!(status, 401 | 403) => return Err(denied(&self.url)),
            _ => Health { status: "unknown".to_owned(), ..Health::default() },
        };
        self.now = health.now();
        // Those of a process that was started anew may be others.
        let began_anew = health.generation < self.last.health.generation;
        if self.bundles.is_none() || began_anew || self.last.lost.is_some() {
            self.bundles = Some(self.json("/api/v1/bundles")?);
        }
        let alerts: Alerts = self.json("/api/v1/alerts").unwrap_or(Alerts { alerts: Vec::new() });
        let mut view = View {
            url: self.url.clone(),
            lost: None,
            silence: Duration::ZERO,
            health,
            alerts: by_cause(&alerts.alerts, self.now),
            tabs: self.tabs(),
            panels: Vec::new(),
            answer: None,
        };
        let chosen: Vec<Declared> = self.declared(wanted.tab).cloned().collect();
        view.panels = chosen.iter().map(|panel| self.panel(panel, wanted)).collect();
        view.answer = wanted.expression.as_ref().map(|expression| self.answer(expression, wanted));
        self.last.clone_from(&view);
        Ok(view)
    }

    /// What was said last, and that nothing newer is to be had.
    pub fn without(&mut self, error: &anyhow::Error) -> View {
        let text = error.to_string();
        self.last.lost = Some(text.lines().next().unwrap_or_default().to_owned());
        self.last.clone()
    }

    fn json<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        let (status, text) =
            self.backend.get(path, &[]).map_err(|error| in_words(&self.url, &error))?;
        if status != 200 {
            return Err(anyhow!(
                "{}{path} answers with status {status}\nThe process must serve its page (feature `page`), as `tacho raft` does.",
                self.url
            ));
        }
        let reply: Reply<T> = parse(&text)
            .map_err(|error| anyhow!("{}{path} is not as expected: {error}", self.url))?;
        Ok(reply.data)
    }

    fn tabs(&self) -> Vec<String> {
        let bundles = self.bundles.iter().flatten();
        let sections = bundles.flat_map(|bundle| {
            bundle.sections.iter().map(|section| match &*section.title {
                "" => bundle.title.clone(),
                title => format!("{}: {title}", bundle.title),
            })
        });
        std::iter::once("Overview".to_owned()).chain(sections).collect()
    }

    fn declared(&self, tab: usize) -> Box<dyn Iterator<Item = &Declared> + '_> {
        let sections = || self.bundles.iter().flatten().flat_map(|bundle| &bundle.sections);
        match tab.checked_sub(1) {
            None => Box::new(
                sections().flat_map(|section| &section.panels).filter(|panel| panel.headline),
            ),
            Some(nth) => Box::new(sections().skip(nth).take(1).flat_map(|section| &section.panels)),
        }
    }

    fn panel(&self, declared: &Declared, wanted: &Wanted) -> Panel {
        let mut panel = Panel {
            title: declared.title.clone(),
            question: declared.question.clone(),
            unit: declared.unit.clone(),
            kind: declared.kind.clone(),
            thresholds: declared.thresholds.clone(),
            states: declared.states.clone(),
            lines: Vec::new(),
            error: None,
        };
        // The expressions of alerts come first, one for each threshold.
        let watched = declared.thresholds.len();
        for (nth, target) in declared.targets.iter().enumerate() {
            // The process puts a time for `$window`: it knows what it has.
            match self.lines(&target.expression, &target.legend, (wanted.range, &declared.kind)) {
                Ok(mut lines) => {
                    if nth < watched {
                        lines.iter_mut().for_each(|line| line.threshold = Some(nth));
                    }
                    panel.lines.append(&mut lines);
                }
                Err(error) => panel.error = Some(error),
            }
        }
        if declared.targets.len() > watched {
            for line in &mut panel.lines {
                let threshold = line.threshold.and_then(|nth| declared.thresholds.get(nth));
                if let Some(threshold) = threshold {
                    line.name = format!("{} {}", threshold.alert, line.name).trim_end().to_owned();
                }
            }
        }
        // What is wrong comes first. What alerts watch is left out while it is well and there are others.
        let has_others = panel.lines.iter().any(|line| line.threshold.is_none());
        let mut lines = std::mem::take(&mut panel.lines);
        lines.retain(|line| line.threshold.is_none() || !has_others || panel.is_beyond(line));
        if !panel.states.is_empty() {
            lines.sort_by(|a, b| a.name.cmp(&b.name));
        }
        lines.sort_by_key(|line| !panel.is_beyond(line));
        panel.lines = lines;
        panel
    }

    /// What a person's own expression comes to.
    fn answer(&self, expression: &str, wanted: &Wanted) -> Result<Panel, String> {
        let lines = self.lines(expression, "", (wanted.range, "lines"))?;
        let title = expression.to_owned();
        let unit = "number".to_owned();
        Ok(Panel { title, unit, kind: "lines".to_owned(), lines, ..Panel::default() })
    }

    fn lines(
        &self,
        expression: &str,
        legend: &str,
        (range, kind): (Duration, &str),
    ) -> Result<Vec<Line>, String> {
        let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        let now = self.now;
        let step = (ms(range) / POINTS).max(1);
        let (start, end) = (ms(now) - step * (POINTS - 1), ms(now));
        let answer = self.backend.range(expression, (start, end), step);
        let series = match answer.map_err(|error| error.to_string())? {
            Answer::Matrix(series) => series,
            _ => Vec::new(),
        };
        let series = if kind == "timeline" { own_views(series) } else { series };
        let differing = differing(&series);
        let mut lines: Vec<Line> = series
            .iter()
            .take(LINES)
            .map(|one| {
                let mut points = vec![None; POINTS as usize];
                for (time, value) in &one.floats {
                    let nth = usize::try_from((time - start) / step).unwrap_or(usize::MAX);
                    if let Some(point) = points.get_mut(nth) {
                        *point = Some(*value);
                    }
                }
                Line { name: named(one, legend, &differing), points, threshold: None }
            })
            .collect();
        // The busiest first.
        let sum = |line: &Line| line.points.iter().flatten().filter(|v| v.is_finite()).sum::<f64>();
        lines.sort_by(|a, b| sum(b).total_cmp(&sum(a)).then_with(|| a.name.cmp(&b.name)));
        Ok(lines)
    }
}

/// Of replicas that each tell of all nodes, what each tells of itself, as on the page.
pub(super) fn own_views(mut series: Vec<SampleRange>) -> Vec<SampleRange> {
    let told = |one: &SampleRange| Some(one.labels.get("node")? == one.labels.get("replica")?);
    let own = series.iter().filter(|one| told(one) == Some(true)).count();
    if own > 1 && series.iter().all(|one| told(one).is_some()) {
        series.retain(|one| told(one) == Some(true));
        for one in &mut series {
            one.labels = Labels::new(one.labels.iter().filter(|(name, _)| *name != "replica"));
        }
    }
    series
}

/// The labels in which the series differ.
fn differing(series: &[SampleRange]) -> BTreeSet<String> {
    let mut values = std::collections::BTreeMap::<&str, BTreeSet<&str>>::new();
    for one in series {
        for (name, value) in one.labels.iter() {
            values.entry(name).or_default().insert(value);
        }
    }
    let is_everywhere = |name: &str| series.iter().all(|one| one.labels.get(name).is_some());
    let differs =
        |(name, values): &(&str, BTreeSet<&str>)| values.len() > 1 || !is_everywhere(name);
    values.into_iter().filter(differs).map(|(name, _)| name.to_owned()).collect()
}

/// By the legend, and the labels in which the series differs from the others and that are not in it already; of one
/// series alone, nothing.
fn named(series: &SampleRange, legend: &str, differing: &BTreeSet<String>) -> String {
    let mut name = legend.to_owned();
    let mut said = BTreeSet::new();
    for (label, value) in series.labels.iter() {
        for place in [format!("{{{{{label}}}}}"), format!("{{{{ {label} }}}}")] {
            if name.contains(&place) {
                name = name.replace(&place, value);
                said.insert(label);
            }
        }
    }
    let others = series
        .labels
        .iter()
        .filter(|(label, _)| differing.contains(*label) && !said.contains(label));
    for (label, value) in others {
        let part = match label {
            "__name__" => value.to_owned(),
            _ => format!("{label}={value}"),
        };
        name = format!("{name} {part}");
    }
    name.trim().to_owned()
}

/// The worst and newest first.
fn by_cause(alerts: &[RawAlert], now: Duration) -> Vec<Alert> {
    let labels: Vec<Labels> = alerts.iter().map(|alert| Labels::new(&alert.labels)).collect();
    let state = |alert: &RawAlert| match &*alert.state {
        "firing" => AlertState::Firing,
        _ => AlertState::Pending,
    };
    let causes = causes_by_state(&labels.iter().zip(alerts.iter().map(state)).collect::<Vec<_>>());
    let mut found: Vec<Alert> = causes
        .into_iter()
        .map(|cause| {
            let all: Vec<&RawAlert> = cause.alerts.iter().map(|at| &alerts[*at]).collect();
            alert(&all, cause.node, now)
        })
        .collect();
    let rank = |alert: &Alert| SEVERITIES.iter().position(|name| *name == alert.severity);
    found.sort_by(|a, b| {
        let order = |one: &Alert| (one.state != "firing", rank(one).unwrap_or(SEVERITIES.len()));
        let age = |one: &Alert| one.age.unwrap_or(f64::INFINITY);
        order(a).cmp(&order(b)).then(age(a).total_cmp(&age(b)))
    });
    found
}

/// The worst first.
const SEVERITIES: [&str; 3] = ["page", "critical", "warning"];

/// What all alerts of a cause say, the first before the others.
fn alert(all: &[&RawAlert], node: Option<String>, now: Duration) -> Alert {
    let first = all[0];
    let severity = |alert: &RawAlert| alert.labels.get("severity").cloned().unwrap_or_default();
    let rank = |alert: &&&RawAlert| {
        SEVERITIES.iter().position(|name| *name == severity(alert)).unwrap_or(SEVERITIES.len())
    };
    let is_firing = |alert: &&&RawAlert| alert.state == "firing";
    let firing = all.iter().filter(is_firing).min_by_key(rank);
    let worst = firing.copied().unwrap_or(first);
    let others = first.labels.iter();
    let others =
        others.filter(|(name, _)| !["alertname", "severity", "component"].contains(&&***name));
    // What several say, each of itself, names none of them.
    let others =
        others.filter(|(name, value)| all.iter().all(|one| one.labels.get(*name) == Some(value)));
    let others: Vec<String> = others.map(|(name, value)| format!("{name}={value}")).collect();
    let age = |alert: &&RawAlert| {
        let since = humantime::parse_rfc3339_weak(alert.active_at.as_deref()?).ok()?;
        let since = since.duration_since(UNIX_EPOCH).ok()?;
        Some(now.saturating_sub(since).as_secs_f64())
    };
    Alert {
        name: first.labels.get("alertname").cloned().unwrap_or_default(),
        severity: severity(worst),
        labels: if node.is_some() { String::new() } else { others.join(" ") },
        node,
        others: all.len() - 1,
        summary: first.annotations.get("summary").cloned().unwrap_or_default(),
        state: worst.state.clone(),
        age: all.iter().filter_map(age).max_by(f64::total_cmp),
    }
}
