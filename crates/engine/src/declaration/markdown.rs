//! Generates a bundle's Markdown documentation.

use super::alert::{Alert, Condition};
use super::bundle::Bundle;
use super::panel::{Panel, PanelKind, PanelUnit, default_panel};
use super::series::{Label, Series};
use std::fmt::Write as _;
use tachometer_model::{Kind, Unit};

/// The range that the documentation shows for rates, as in `rate(x[1m])`.
const RATE_WINDOW: &str = "1m";

impl Bundle {
    /// Returns the bundle's documentation page in Markdown. Requires the `generate` feature.
    ///
    /// The page lists every series with its type, unit, labels, question and panels, and every
    /// alert with its recommended action. The pages of the built-in bundles are in
    /// `docs/catalogue`.
    ///
    /// ```
    /// tachometer::bundle! {
    ///     /// What a mill records.
    ///     struct MillMetrics("mill_", "Mill") {
    ///         /// Sacks of flour.
    ///         sacks: tachometer::Counter = "sacks_total" => asks("How much is ground?");
    ///     }
    /// }
    /// let page = MillMetrics::declaration().to_markdown();
    /// assert!(page.starts_with("# Mill\n\nWhat a mill records.\n"));
    /// assert!(page.contains("| `mill_sacks_total` | counter | Sacks of flour. |  | How much is ground?"));
    /// ```
    pub fn to_markdown(&self) -> String {
        let mut markdown = format!("# {}\n\n{}\n\n", self.title(), escaped(self.help()));
        let _ = writeln!(
            markdown,
            "The handles are in `{}`. Metric names start with `{}` unless the bundle is registered \
             with another prefix. This page is generated from the bundle's declaration.",
            self.name(),
            self.prefix()
        );
        for (section, series) in self.sections() {
            let heading = if section.is_empty() { "Series" } else { section };
            let _ = write!(
                markdown,
                "\n## {heading}\n\n| Series | Type | Description | Labels | Question and panel \
                 |\n|---|---|---|---|---|\n"
            );
            for series in series.iter() {
                write_row(&mut markdown, series);
            }
        }

        if self.alerts().next().is_some() {
            markdown += "\n## Alerts\n";
        }
        for series in self.series() {
            for alert in series.alerts() {
                write_alert(&mut markdown, series, alert);
            }
        }

        let mut steps = self.series().iter().flat_map(Series::steps).peekable();
        if steps.peek().is_some() {
            markdown += "\n## Recording rules of the alerts\n";
        }
        for (name, expression) in steps {
            let _ = write!(markdown, "\n`{name}`\n\n```promql\n{expression}\n```\n");
        }
        markdown
    }
}

fn write_row(markdown: &mut String, series: &Series) {
    let description = match series.expression() {
        Some(expression) => format!("{} Derived: {}", escaped(series.help()), code(expression)),
        None => escaped(series.help()),
    };
    let labels: Vec<_> = series.labels().iter().map(describe_label).collect();
    let panels: Vec<_> =
        series.panels().iter().map(|panel| describe_panel(panel, series)).collect();
    let _ = writeln!(
        markdown,
        "| `{}` | {} | {description} | {} | {} |",
        series.full_name(),
        kind_and_unit(series),
        labels.join("; "),
        panels.join(". "),
    );
}

/// Returns the expressions of `panel`. A histogram's default ones are long, so they are only named.
fn describe_plots(panel: &Panel, series: &Series) -> String {
    let default = default_panel(series.full_name(), series.kind(), series.recorded_unit());
    let has_quantiles = default.kind == PanelKind::Heatmap
        && default.targets.iter().all(|target| panel.targets.contains(target));
    let mut plots: Vec<_> = (panel.targets.iter())
        .filter(|target| !has_quantiles || !default.targets.contains(target))
        .map(|target| code(&target.expression(RATE_WINDOW)))
        .collect();
    plots.extend(has_quantiles.then(|| "its quantiles".to_owned()));
    plots.join(", ")
}

/// Describes a panel of `series`: its question, title, kind, unit, expressions and thresholds.
fn describe_panel(panel: &Panel, series: &Series) -> String {
    let kind = match panel.kind {
        PanelKind::Lines => "lines",
        PanelKind::Heatmap => "heat map",
        PanelKind::Timeline => "timeline",
        PanelKind::Figure => "figure",
    };
    let unit = match panel.unit {
        PanelUnit::Number => "",
        PanelUnit::PerSecond => ", per second",
        PanelUnit::Seconds => ", in seconds",
        PanelUnit::Bytes => ", in bytes",
        PanelUnit::BytesPerSecond => ", in bytes per second",
        PanelUnit::Ratio => ", a ratio",
    };
    let bounds: Vec<_> =
        panel.thresholds.iter().map(|threshold| format!("; bound `{}`", threshold.bound)).collect();
    format!(
        "{} *{}*: {kind}{unit}, from {}{}",
        escaped(&panel.question),
        escaped(&panel.title),
        describe_plots(panel, series),
        bounds.concat(),
    )
}

fn kind_and_unit(series: &Series) -> String {
    let kind = match series.kind() {
        // An up-down counter is exported as a gauge.
        Kind::UpDownCounter => "gauge",
        kind => kind.name(),
    };
    let unit = match series.recorded_unit() {
        Unit::Nanoseconds | Unit::Seconds => ", seconds",
        Unit::Bytes => ", bytes",
        Unit::Ratio => ", ratio",
        _ => "",
    };
    format!("{kind}{unit}")
}

fn describe_label(label: &Label) -> String {
    match label.values {
        Some(values) => {
            let values: Vec<_> = values.iter().map(|value| format!("`{value}`")).collect();
            format!("`{}`: {}", label.name, values.join(", "))
        }
        None => format!("`{}`", label.name),
    }
}

fn write_alert(markdown: &mut String, series: &Series, alert: &Alert) {
    let expression = match &alert.condition {
        Condition::Beyond { expression, bound } => format!("({expression}) {bound}"),
        Condition::Any { expression } => expression.clone(),
    };
    let _ = write!(
        markdown,
        "\n### {}\n\nBased on `{}`. Severity `{}`, component `{}`",
        alert.name,
        series.full_name(),
        alert.severity.as_str(),
        alert.component
    );
    for (span, lead_in) in [(alert.hold, "fires after"), (alert.keep_firing, "keeps firing for")] {
        if !span.is_zero() {
            let _ = write!(markdown, ", {lead_in} {} s", span.as_secs_f64());
        }
    }
    let _ = write!(markdown, ".\n\n```promql\n{expression}\n```\n\n");
    for (lead_in, text) in
        [("", alert.summary), ("", alert.description), ("**What to do.** ", alert.action)]
    {
        if !text.is_empty() {
            let _ = write!(markdown, "{lead_in}{text}");
            markdown.push_str(if text.ends_with(['.', '?', '!']) { "\n\n" } else { ".\n\n" });
        }
    }
    // Remove the trailing empty line, because the next heading starts with its own.
    markdown.pop();
}

/// Escapes text for a table cell.
fn escaped(text: &str) -> String {
    text.replace('|', "\\|")
}

/// Formats `expression` as inline code for a table cell.
fn code(expression: &str) -> String {
    format!("`{}`", escaped(expression))
}
