//! Converts declared panels to Grafana's JSON.

use super::filter::add_matchers;
use serde_json::{Map, Value, json};
use tachometer_engine::declare::{Bound, Panel, PanelKind, PanelUnit, Severity, Threshold};

/// Grafana's window for rates: at least four scrape intervals.
const RATE_WINDOW: &str = "$__rate_interval";
/// The matchers that use the dashboard's variables.
const VARIABLE_MATCHERS: &str = r#"instance=~"$instance",group=~"$group""#;

const STATE_COLORS: [&str; 8] =
    ["#8e8e8e", "green", "yellow", "blue", "purple", "orange", "red", "super-light-blue"];

/// A Grafana panel. A declared panel that has both a heat map and lines becomes two Grafana panels,
/// because Grafana cannot draw lines over a heat map.
#[derive(Debug)]
pub(super) struct GrafanaPanel<'a> {
    panel: &'a Panel,
    /// The name of the histogram to display, if this panel is a heat map.
    heatmap_histogram: Option<&'a str>,
}

pub(super) fn data_source() -> Value {
    json!({"type": "prometheus", "uid": "${datasource}"})
}

/// Returns the Grafana panels for a declared panel.
pub(super) fn grafana_panels(panel: &Panel) -> Vec<GrafanaPanel<'_>> {
    let main_panel = GrafanaPanel { panel, heatmap_histogram: None };
    if panel.kind == PanelKind::Heatmap && panel.histogram.is_some() {
        let heatmap = GrafanaPanel { panel, heatmap_histogram: panel.histogram.as_deref() };
        return vec![heatmap, main_panel];
    }
    vec![main_panel]
}

impl GrafanaPanel<'_> {
    pub(super) fn to_json(&self, id: usize, position: Value) -> Value {
        let (kind, options, custom) = match (self.heatmap_histogram, self.panel.kind) {
            (Some(_), _) => ("heatmap", heatmap_options(self.panel), heatmap_field_config()),
            (_, PanelKind::Timeline) => {
                ("state-timeline", timeline_options(), json!({"fillOpacity": 70, "lineWidth": 0}))
            }
            (_, PanelKind::Figure) => ("stat", stat_options(), json!({})),
            _ => (
                "timeseries",
                lines_options(),
                lines_field_config(!self.panel.thresholds.is_empty()),
            ),
        };

        let suffix = if self.heatmap_histogram.is_some() { ", distribution" } else { "" };
        json!({
            "id": id,
            "type": kind,
            "title": format!("{}{suffix}", self.panel.title),
            "description": self.panel.question,
            "datasource": data_source(),
            "gridPos": position,
            "targets": self.targets(),
            "fieldConfig": {"defaults": self.field_defaults(custom), "overrides": []},
            "options": options,
        })
    }

    fn targets(&self) -> Vec<Value> {
        let target = |index: usize, expression: &str, legend: &str, format: &str| {
            json!({
                "refId": ref_id(index),
                "datasource": data_source(),
                "editorMode": "code",
                "expr": add_matchers(expression, VARIABLE_MATCHERS),
                "legendFormat": if legend.is_empty() { "__auto" } else { legend },
                "format": format,
                "range": true,
                "instant": false,
            })
        };

        if let Some(histogram) = self.heatmap_histogram {
            // A heat map cannot mix classic and native histograms. With `or on ()`, the query
            // returns the classic buckets only if there is no native histogram.
            let query = format!(
                "sum(increase({histogram}[{RATE_WINDOW}])) \
                     or on () sum by (le) (increase({histogram}_bucket[{RATE_WINDOW}]))"
            );
            return vec![target(0, &query, "{{le}}", "heatmap")];
        }

        let mut targets = Vec::new();
        for (index, declared) in self.panel.targets.iter().enumerate() {
            let query = declared.expression(RATE_WINDOW);
            targets.push(target(index, &query, declared.legend, "time_series"));
        }
        targets
    }

    /// Returns `fieldConfig.defaults`. `custom` is the part that is specific to the panel type.
    fn field_defaults(&self, custom: Value) -> Value {
        let mut field = json!({
            "unit": unit_id(self.panel.unit),
            "custom": custom,
            "mappings": [],
            "thresholds": {"mode": "absolute", "steps": threshold_steps(&self.panel.thresholds)},
            "color": {"mode": "palette-classic"},
        });
        if self.panel.kind == PanelKind::Timeline {
            field["mappings"] =
                json!([{"type": "value", "options": state_mappings(&self.panel.states)}]);
        }
        if self.panel.unit == PanelUnit::Ratio && self.panel.thresholds.is_empty() {
            field["min"] = json!(0);
            field["max"] = json!(1);
        }
        field
    }
}

/// Returns the `refId` of a panel's query: `A` to `Z`, then `AA` and so on.
fn ref_id(index: usize) -> String {
    let letter = char::from(b'A' + (index % 26) as u8);
    match index / 26 {
        0 => letter.to_string(),
        quotient => format!("{}{letter}", ref_id(quotient - 1)),
    }
}

/// Returns Grafana's ID for a unit.
fn unit_id(unit: PanelUnit) -> &'static str {
    match unit {
        PanelUnit::Number => "short",
        PanelUnit::PerSecond => "cps",
        PanelUnit::Seconds => "s",
        PanelUnit::Bytes => "bytes",
        PanelUnit::BytesPerSecond => "binBps",
        // The remaining unit is `Ratio`, a fraction from 0 to 1.
        _ => "percentunit",
    }
}

fn color(severity: Severity) -> &'static str {
    match severity {
        Severity::None => "blue",
        Severity::Warning => "orange",
        Severity::Critical | Severity::Page => "red",
    }
}

/// Returns Grafana's threshold steps, which color the values beyond each alert's bound by the
/// alert's severity, and all other values green. Each step applies from its value upwards, and the
/// first step has no value.
fn threshold_steps(thresholds: &[Threshold]) -> Vec<Value> {
    let mut sorted: Vec<&Threshold> = thresholds.iter().collect();
    sorted.sort_by(|a, b| a.bound.value().total_cmp(&b.bound.value()));
    let (lower_bounds, upper_bounds): (Vec<&Threshold>, Vec<&Threshold>) = sorted
        .into_iter()
        .partition(|threshold| matches!(threshold.bound, Bound::Below(_) | Bound::AtMost(_)));
    // A lower bound's color applies below the bound, so its step starts at the preceding bound.
    let mut steps = Vec::new();
    let mut start = None;
    for threshold in lower_bounds {
        steps.push(json!({"color": color(threshold.severity), "value": start}));
        start = Some(threshold.bound.value());
    }
    steps.push(json!({"color": "green", "value": start}));
    for threshold in upper_bounds {
        steps.push(json!({"color": color(threshold.severity), "value": threshold.bound.value()}));
    }
    steps
}

/// Returns Grafana's value mappings for the states of a timeline.
fn state_mappings(states: &[(f64, &'static str)]) -> Map<String, Value> {
    let mapping = |(index, (value, text)): (usize, &(f64, &'static str))| {
        let color = STATE_COLORS[index % STATE_COLORS.len()];
        (value.to_string(), json!({"text": text, "index": index, "color": color}))
    };
    states.iter().enumerate().map(mapping).collect()
}

fn lines_options() -> Value {
    json!({
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": true, "calcs": []},
        "tooltip": {"mode": "multi", "sort": "desc"},
    })
}

/// Returns `fieldConfig.defaults.custom` for a time series panel.
fn lines_field_config(has_thresholds: bool) -> Value {
    json!({
        "drawStyle": "line", "lineInterpolation": "linear", "lineWidth": 1, "fillOpacity": 8, "showPoints": "never",
        "spanNulls": false, "thresholdsStyle": {"mode": if has_thresholds { "dashed" } else { "off" }},
    })
}

fn heatmap_options(panel: &Panel) -> Value {
    json!({
        "calculate": false,
        "cellGap": 1,
        "color": {
            "mode": "scheme", "scheme": "Oranges", "fill": "dark-orange", "scale": "exponential", "exponent": 0.5,
            "steps": 64, "reverse": false,
        },
        "exemplars": {"color": "rgba(255,0,255,0.7)"},
        // Hide the cells that have no observations.
        "filterValues": {"le": 1e-9},
        "legend": {"show": true},
        "rowsFrame": {"layout": "auto"},
        "showValue": "never",
        "tooltip": {"mode": "single", "yHistogram": true, "showColorScale": false},
        "yAxis": {"axisPlacement": "left", "reverse": false, "unit": unit_id(panel.unit)},
    })
}

/// Returns `fieldConfig.defaults.custom` for a heat map.
fn heatmap_field_config() -> Value {
    json!({"hideFrom": {"legend": false, "tooltip": false, "viz": false}, "scaleDistribution": {"type": "linear"}})
}

fn timeline_options() -> Value {
    json!({
        "alignValue": "left", "mergeValues": true, "rowHeight": 0.9, "showValue": "auto",
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": false, "calcs": []},
        "tooltip": {"mode": "single", "sort": "none"},
    })
}

fn stat_options() -> Value {
    json!({
        "reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": false},
        "orientation": "auto", "textMode": "auto", "colorMode": "value", "graphMode": "area", "justifyMode": "auto",
        "percentChangeColorMode": "standard", "showPercentChange": false, "wideLayout": true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_have_alert_colors_beyond_the_bounds_and_green_between() {
        let threshold = |bound, severity| Threshold { bound, severity, alert: "A" };
        let actual = threshold_steps(&[
            threshold(Bound::Above(9.0), Severity::Critical),
            threshold(Bound::Below(2.0), Severity::Warning),
            threshold(Bound::AtLeast(8.0), Severity::Warning),
            threshold(Bound::AtMost(1.0), Severity::Page),
        ]);
        let actual: Vec<_> = actual
            .iter()
            .map(|step| (step["value"].as_f64(), step["color"].as_str().unwrap()))
            .collect();
        let expected = [
            (None, "red"),
            (Some(1.0), "orange"),
            (Some(2.0), "green"),
            (Some(8.0), "orange"),
            (Some(9.0), "red"),
        ];
        assert_eq!(actual, expected);
        assert_eq!(threshold_steps(&[]), [json!({"color": "green", "value": null})]);
    }

    #[test]
    fn ref_ids_follow_the_grafana_sequence() {
        assert_eq!([0, 25, 26, 52].map(ref_id), ["A", "Z", "AA", "BA"]);
    }
}
