//! The panels to show: those of `/api/v1/bundles`, or default panels derived from metric types.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use tachometer_catalogue::charts::with_exact_counts;

use super::view::Threshold;

/// The maximum number of default panels that also appear in the overview.
const MAX_HEADLINES: usize = 12;

/// If Raft groups share their series, these headlines are empty until one is promoted, and so come last.
const ONLY_OF_PROMOTED: [&str; 3] =
    ["raft_node_state", "raft_current_term", "raft_follower_lag_seconds"];

/// The metric and the title of the panel that comes second in the overview of a chain.
const FAILED_REQUESTS: (&str, &str) = ("raft_requests_total", "Failed requests per second");

/// The parts of a bundle's declaration that are shown. A bundle is a set of related metrics with
/// their panels.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Bundle {
    #[serde(default)]
    id: String,
    pub title: String,
    pub sections: Vec<Section>,
    /// Whether the bundle is declared, but none of its metrics has been recorded.
    #[serde(skip)]
    pub is_idle: bool,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Section {
    pub title: String,
    pub panels: Vec<PanelSpec>,
}

/// The declaration of a panel: what to query, and how to plot it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct PanelSpec {
    pub metric: String,
    /// The type of the metric, such as `counter`.
    #[serde(rename = "type")]
    pub metric_type: String,
    pub labels: Vec<Label>,
    pub title: String,
    /// The type of chart, such as `lines`, `heatmap` or `timeline`.
    pub kind: String,
    pub unit: String,
    /// Whether the panel also appears in the overview.
    pub headline: bool,
    pub low_is_worse: bool,
    /// The histogram whose values the panel plots, if any.
    pub histogram: Option<String>,
    /// The queries to plot. The expressions of alerts come first, one for each threshold.
    pub targets: Vec<Target>,
    pub thresholds: Vec<Threshold>,
    /// The value and name of each state, for a panel that plots states.
    pub states: Vec<(f64, String)>,
}

impl PanelSpec {
    /// Returns the query for a target that is not an alert's. A count of events is not extrapolated.
    pub fn query(&self, target: &Target) -> String {
        if self.metric_type == "counter" && self.unit == "number" {
            return with_exact_counts(&target.expression);
        }
        target.expression.clone()
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Label {
    pub name: String,
}

/// One query of a panel, as in Grafana.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Target {
    pub expression: String,
    pub legend: String,
}

impl Target {
    pub fn is_quantile(&self) -> bool {
        self.expression.starts_with("histogram_quantile(")
    }
}

impl Bundle {
    /// Returns whether this is a generic bundle, which any process can have.
    pub fn is_about_process(&self) -> bool {
        ["process", "process_starvation"].contains(&&*self.id)
    }

    /// Returns whether this describes the nodes of Raft groups or of a BFT chain.
    pub fn is_about_consensus(&self) -> bool {
        self.id.starts_with("raft") || self.id.starts_with("hotstuff")
    }

    /// Returns whether this is the bundle of Raft groups that share their series.
    pub fn is_about_shared_series(&self) -> bool {
        self.id == "raft_group_counts"
    }

    pub fn panels(&self) -> impl Iterator<Item = &PanelSpec> {
        self.sections.iter().flat_map(|section| &section.panels)
    }
}

/// Marks the bundles that have none of the metrics `names`. If the names are unknown, none is idle.
pub(super) fn mark_idle(bundles: &mut [Bundle], names: &BTreeSet<String>) {
    let is_recorded = |panel: &PanelSpec| {
        names.contains(&panel.metric) || names.contains(&format!("{}_bucket", panel.metric))
    };
    for bundle in bundles {
        bundle.is_idle = !names.is_empty() && !bundle.panels().any(is_recorded);
    }
}

/// Returns the panels of the overview in the order of the dashboard, because a small terminal shows
/// only the first few. The latencies that have stages lead, or else the commit latency does. The
/// panels about the process come last, and those of idle bundles are left out.
pub(super) fn overview<'a>(bundles: impl Iterator<Item = &'a Bundle>) -> Vec<&'a PanelSpec> {
    let mut bundles: Vec<_> = bundles.filter(|bundle| !bundle.is_idle).collect();
    bundles.sort_by_key(|bundle| bundle.is_about_process());
    // A validator records its loop, its disk and its requests in the Raft bundles, whose headlines
    // stay empty.
    let mut failures = None;
    if bundles.iter().any(|bundle| bundle.id == "hotstuff_2_participation") {
        let mut panels = bundles.iter().flat_map(|&bundle| bundle.panels());
        failures = panels.find(|panel| (&*panel.metric, &*panel.title) == FAILED_REQUESTS);
        bundles.retain(|bundle| !bundle.id.starts_with("raft"));
    }
    let panels = || bundles.iter().flat_map(|&bundle| bundle.panels());
    let has_stages = |panel: &PanelSpec| {
        let Some(stem) = panel.metric.strip_suffix("_seconds") else { return false };
        let stem = stem.strip_suffix("_duration").unwrap_or(stem);
        let mut suffixes = panels().filter_map(|other| other.metric.strip_prefix(stem));
        suffixes.any(|suffix| ["_stage_seconds", "_stage_seconds_total"].contains(&suffix))
    };
    let mut headlines: Vec<_> = panels().filter(|panel| panel.headline).collect();
    if bundles.iter().any(|bundle| bundle.is_about_shared_series()) {
        headlines.splice(..0, panels().find(|panel| panel.metric == "raft_groups"));
        headlines.sort_by_key(|panel| ONLY_OF_PROMOTED.contains(&&*panel.metric));
    }
    if headlines.iter().any(|panel| has_stages(panel)) {
        headlines.sort_by_cached_key(|panel| !has_stages(panel));
    } else {
        headlines.sort_by_key(|panel| !panel.metric.ends_with("commit_latency_seconds"));
    }
    if let Some(failures) = failures {
        headlines.insert(headlines.len().min(1), failures);
    }
    headlines
}

/// One entry of `/api/v1/metadata`.
#[derive(Debug, Deserialize)]
pub(super) struct Metadata {
    #[serde(rename = "type")]
    kind: String,
}

/// Returns a bundle of default panels for the service's own metrics.
///
/// If a `declared` bundle already describes the service, returns `None` without calling `metadata`.
/// Any bundle other than the generic ones of the process counts as describing the service.
pub(super) fn default_bundle(
    declared: &[Bundle],
    metadata: impl FnOnce() -> Option<BTreeMap<String, Vec<Metadata>>>,
) -> Option<Bundle> {
    if !declared.iter().all(Bundle::is_about_process) {
        return None;
    }
    let is_service_metric = |name: &str| {
        !name.starts_with("tachometer_")
            && !name.starts_with("process_")
            && !["ALERTS", "ALERTS_FOR_STATE"].contains(&name)
    };
    let metadata = metadata()?;
    let kind = |name: &str| Some(&*metadata.get(name)?.first()?.kind);
    // A peak gauge and its extremes share a panel.
    let is_peak_gauge = |name: &str| {
        ["", "_min", "_max"].iter().all(|suffix| kind(&format!("{name}{suffix}")) == Some("gauge"))
    };
    let panel = |name: &String| {
        if without_extreme(name).is_some_and(is_peak_gauge) {
            return None;
        }
        let mut panel = default_panel(name, kind(name)?)?;
        if is_peak_gauge(name) {
            let target = |(suffix, legend): (&str, &str)| Target {
                expression: format!("{name}{suffix}"),
                legend: legend.to_owned(),
            };
            panel.targets = [("_max", "max"), ("", "now"), ("_min", "min")].map(target).into();
        }
        Some(panel)
    };
    let service_metrics = metadata.keys().filter(|name| is_service_metric(name));
    let mut panels: Vec<PanelSpec> = service_metrics.filter_map(panel).collect();
    for panel in panels.iter_mut().take(MAX_HEADLINES) {
        panel.headline = true;
    }
    // Metrics whose names start with the same word share a section.
    let mut sections: BTreeMap<String, Vec<PanelSpec>> = BTreeMap::new();
    for panel in panels {
        let prefix = panel.metric.split(['_', ':']).next().unwrap_or_default();
        sections.entry(prefix.to_owned()).or_default().push(panel);
    }
    let sections = sections.into_iter().map(|(title, panels)| Section { title, panels }).collect();
    Some(Bundle { id: String::new(), title: "Metrics".to_owned(), sections, is_idle: false })
}

/// Returns `NAME` for `NAME_min` and `NAME_max`.
fn without_extreme(name: &str) -> Option<&str> {
    name.strip_suffix("_min").or(name.strip_suffix("_max"))
}

/// Returns a panel that plots a counter's rate, a histogram's quantiles, a timestamp's age or a
/// gauge's value. An info metric gets no panel.
fn default_panel(name: &str, kind: &str) -> Option<PanelSpec> {
    let target = |expression, legend: &str| Target { expression, legend: legend.to_owned() };
    let quantile = |(quantile, legend)| {
        target(format!("histogram_quantile({quantile}, sum(rate({name}[$window])))"), legend)
    };
    let stem = name.strip_suffix("_total").or(without_extreme(name)).unwrap_or(name);
    let unit = ["seconds", "bytes", "ratio"].into_iter().find(|unit| stem.ends_with(unit));
    let is_timestamp =
        ["_timestamp_seconds", ":timestamp_seconds"].iter().any(|it| name.ends_with(it));
    let mut title = name.to_owned();
    let (targets, unit) = match (kind, unit.unwrap_or("number")) {
        ("info", _) => return None,
        ("histogram", unit) => ([("0.5", "p50"), ("0.99", "p99")].map(quantile).into(), unit),
        ("counter", unit) => {
            let unit = match unit {
                "bytes" => "bytes_per_second",
                // A rate in seconds per second has no unit.
                "seconds" => "number",
                _ => "per_second",
            };
            (vec![target(format!("rate({name}[$window])"), "")], unit)
        }
        (_, unit) if is_timestamp => {
            title = format!("Age of {name}");
            // A time of 0 stands for "never".
            (vec![target(format!("time() - ({name} > 0)"), "")], unit)
        }
        (_, unit) => (vec![target(name.to_owned(), "")], unit),
    };
    Some(PanelSpec {
        metric: name.to_owned(),
        title,
        kind: "lines".to_owned(),
        unit: unit.to_owned(),
        histogram: (kind == "histogram").then(|| name.to_owned()),
        targets,
        ..PanelSpec::default()
    })
}
