//! `/api/v1/bundles`: the declarations of the bundles (groups of related metrics) in use, from
//! which a client draws dashboard panels.
//!
//! ```json
//! [{"id":"raft","name":"RaftMetrics","title":"Raft","prefix":"raft_","help":"…",
//!   "sections":[{"title":"Commits","panels":[{
//!     "metric":"raft_commit_latency_seconds","type":"histogram","help":"…","labels":[{"name":"peer","values":null}],
//!     "title":"Commit latency","question":"…","kind":"heatmap","unit":"seconds","headline":true,"low_is_worse":false,
//!     "derived":null,
//!     "targets":[{"expression":"histogram_quantile(0.5, sum(rate(raft_commit_latency_seconds[$window])))","legend":"p50"}],
//!     "thresholds":[{"operator":">","value":0.25,"severity":"warning","alert":"RaftCommitLatencyHigh"}],
//!     "states":[[1,"leader"]],"histogram":"raft_commit_latency_seconds"}]}],
//!   "alerts":[{"name":"RaftNoLeader","expression":"…","bound":null,"hold":5,"keep_firing":0,"severity":"critical",
//!              "component":"consensus","summary":"…","description":"…","action":"…"}]}]
//! ```
//!
//! All expressions of a panel share its unit, so a metric whose expressions have different units
//! has several panels. A *target* is one expression of a panel, as in Grafana. The targets that
//! have a threshold come first, in the order of the thresholds. In a target's expression, `$window`
//! is a placeholder for the window of a rate. The query API replaces it with a suitable duration.

use super::Api;
use serde_json::{Value, json};
use std::collections::HashSet;
use tachometer_engine::Kind;
use tachometer_engine::declare::{
    Alert, Bound, Bundle, Panel, PanelKind, PanelUnit, Series, WINDOW,
};

/// Returns the bound in effect for the alert with this name and this declared bound.
type Bounds<'a> = &'a dyn Fn(&str, Bound) -> Bound;

impl Api {
    /// Lists all bundles without duplicates, starting with the bundles in the engine's registry.
    pub(super) fn bundles(&self) -> Value {
        let registered = self.engine.registry().map(|registry| registry.bundles());
        let registered = registered.iter().flatten();
        // Structs in different modules can have the same name and prefix.
        let key = |bundle: &Bundle| {
            let series = bundle.series().iter().map(|series| series.full_name().to_owned());
            (bundle.name(), bundle.prefix().to_owned(), Vec::from_iter(series))
        };
        let mut seen_keys: HashSet<_> = registered.clone().map(|bundle| key(bundle)).collect();
        let configured = self.bundles.iter().filter(|bundle| seen_keys.insert(key(bundle)));
        let distinct = registered.chain(configured);
        let bounds = |alert: &str, declared: Bound| {
            self.rules.as_ref().map_or(declared, |rules| rules.bound(alert, declared))
        };
        distinct.map(|bundle| bundle_json(bundle, &bounds)).collect()
    }
}

fn bundle_json(bundle: &Bundle, bounds: Bounds<'_>) -> Value {
    let section = |(title, series): (&str, Vec<&Series>)| {
        let panels: Vec<Value> =
            series.into_iter().flat_map(|series| panels(series, bounds)).collect();
        json!({ "title": title, "panels": panels })
    };
    json!({
        "id": bundle.id(),
        "name": bundle.name(),
        "title": bundle.title(),
        "prefix": bundle.prefix(),
        "help": bundle.help(),
        "sections": bundle.sections().into_iter().map(section).collect::<Value>(),
        "alerts": bundle.alerts().map(|alert| alert_json(alert, bounds)).collect::<Value>(),
    })
}

/// Returns the series' main panel, and one more for each additional unit.
fn panels(series: &Series, bounds: Bounds<'_>) -> Vec<Value> {
    let mut panels = tachometer_catalogue::charts::panels(series);
    for threshold in panels.iter_mut().flat_map(|panel| &mut panel.thresholds) {
        threshold.bound = bounds(threshold.alert, threshold.bound);
    }
    panels.into_iter().enumerate().map(|(index, panel)| panel_json(series, panel, index)).collect()
}

/// Serializes one panel of `series`. `index` is its position among the panels of the series, where
/// 0 is the main panel.
fn panel_json(series: &Series, panel: Panel, index: usize) -> Value {
    let Panel { title, question, kind, unit, targets, thresholds, states, histogram } = panel;
    // The earliest time has the highest age.
    let age = format!("time() - ({} > 0)", series.full_name());
    let is_age = targets.iter().any(|target| target.expression(WINDOW) == age);
    let labels = series.labels().iter();
    let labels = labels.map(|label| json!({ "name": label.name, "values": label.values }));
    let targets = targets
        .iter()
        .map(|target| json!({ "expression": target.expression(WINDOW), "legend": target.legend }));
    let thresholds = thresholds.iter().map(|threshold| {
        json!({
            "operator": threshold.bound.operator(),
            "value": threshold.bound.value(),
            "severity": threshold.severity.as_str(),
            "alert": threshold.alert,
        })
    });

    json!({
        "metric": series.full_name(),
        "type": type_name(series.kind()),
        "help": series.help(),
        "labels": labels.collect::<Value>(),
        "title": title,
        "question": question,
        "kind": panel_kind_name(kind),
        "unit": unit_name(unit),
        "headline": index == 0 && series.is_headline(),
        "low_is_worse": index == 0 && series.is_low_worse() && !is_age,
        "derived": series.expression(),
        "targets": targets.collect::<Value>(),
        "thresholds": thresholds.collect::<Value>(),
        "states": states,
        "histogram": histogram,
    })
}

fn alert_json(alert: &Alert, bounds: Bounds<'_>) -> Value {
    let bound = alert.bound().map(|declared| bounds(alert.name, declared));
    json!({
        "name": alert.name,
        "expression": alert.expression(),
        "bound": bound.map(|bound| json!({ "operator": bound.operator(), "value": bound.value() })),
        "hold": alert.hold.as_secs_f64(),
        "keep_firing": alert.keep_firing.as_secs_f64(),
        "severity": alert.severity.as_str(),
        "component": alert.component,
        "summary": alert.summary,
        "description": alert.description,
        "action": alert.action,
    })
}

fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Counter | Kind::FloatCounter => "counter",
        Kind::Gauge | Kind::UpDownCounter | Kind::Summary => "gauge",
        Kind::Histogram | Kind::FloatHistogram => "histogram",
        Kind::StateSet => "stateset",
        _ => "info",
    }
}

fn panel_kind_name(kind: PanelKind) -> &'static str {
    match kind {
        PanelKind::Lines => "lines",
        PanelKind::Heatmap => "heatmap",
        PanelKind::Timeline => "timeline",
        _ => "figure",
    }
}

fn unit_name(unit: PanelUnit) -> &'static str {
    match unit {
        PanelUnit::Number => "number",
        PanelUnit::PerSecond => "per_second",
        PanelUnit::Seconds => "seconds",
        PanelUnit::Bytes => "bytes",
        PanelUnit::BytesPerSecond => "bytes_per_second",
        _ => "ratio",
    }
}
