//! Draws the rows of alerts, and of problems with monitoring itself.

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line as Row, Span};
use tachometer_alerting::severity::usual_name;

use super::view::{Alert, View};
use crate::text::{format_integer, format_whole_seconds};

/// The maximum number of alerts shown. The rest are only counted.
const MAX_ALERTS: usize = 5;
/// The maximum number of rows for one sentence.
const MAX_SENTENCE_ROWS: usize = 3;
/// The width of an alert's state and severity.
const INDENT: usize = 18;

/// Returns the style of a status or severity. Warnings use a background colour, because yellow text
/// is unreadable on white.
pub(super) fn severity_style(name: &str) -> Style {
    match usual_name(name) {
        "healthy" => Style::new().green(),
        "warning" | "degraded" | "pending" | "unknown" => Style::new().black().on_yellow(),
        "critical" | "page" => Style::new().white().on_red().bold(),
        _ => Style::new().dim(),
    }
}

/// The rows below the heading: problems of monitoring itself, and then the alerts.
pub(super) fn alerts(view: &View, width: u16) -> Vec<Row<'_>> {
    let problem = |label, text: String| {
        Row::from(vec![Span::styled(label, severity_style("warning")), Span::from(text)])
    };
    let degraded = view.health.degraded.iter().take(MAX_ALERTS);
    let mut rows: Vec<_> = degraded
        .map(|degradation| problem("degraded", format!(" {}", degradation.description)))
        .collect();
    match &view.alerts_error {
        Some(error) => rows.push(problem("unknown ", format!(" Cannot read the alerts: {error}"))),
        None => rows.extend(alert_rows(&view.alerts, width)),
    }
    rows
}

fn alert_rows(alerts: &[Alert], width: u16) -> Vec<Row<'_>> {
    if alerts.is_empty() {
        return vec![Row::from("No alerts.").dim()];
    }
    let width = usize::from(width).saturating_sub(INDENT + 1);
    // Only the first alert has its description, to leave room for the panels.
    let shown = alerts.iter().take(MAX_ALERTS).enumerate();
    let mut rows: Vec<Row<'_>> = shown
        .flat_map(|(index, alert)| rows_of(alert, index == 0 && alert.state == "firing", width))
        .collect();
    if alerts.len() > MAX_ALERTS {
        let pending = alerts[MAX_ALERTS..].iter().filter(|alert| alert.state != "firing").count();
        let pending = if pending == 0 { String::new() } else { format!(", {pending} pending") };
        rows.push(Row::from(format!("… and {} more{pending}", alerts.len() - MAX_ALERTS)).dim());
    }
    rows
}

/// The rows of one alert: its diagnosis, summary, description and advice. `width` excludes the
/// indentation.
fn rows_of(alert: &Alert, is_described: bool, width: usize) -> Vec<Row<'_>> {
    let diagnosis = wrap(alert.diagnosis.as_deref().unwrap_or_default(), width);
    let description = wrap(if is_described { &alert.description } else { "" }, width);
    let mut rows: Vec<_> =
        diagnosis.into_iter().map(|text| vec![Span::from(text).bold()]).collect();
    rows.push(summary(alert));
    rows.extend(description.into_iter().map(|text| vec![Span::from(text).dim()]));
    let advice = wrap(alert.advice.as_deref().filter(|_| is_described).unwrap_or_default(), width);
    rows.extend(advice.into_iter().map(|text| vec![Span::from(text)]));

    let style =
        if alert.state == "firing" { severity_style(&alert.severity) } else { Style::new().dim() };
    let state = Span::styled(format!("{:8} {:9}", alert.state, alert.severity), style);
    let margins = std::iter::once(state).chain(std::iter::repeat(Span::from(" ".repeat(INDENT))));
    margins
        .zip(rows)
        .map(|(margin, spans)| std::iter::once(margin).chain(spans).collect())
        .collect()
}

fn summary(alert: &Alert) -> Vec<Span<'_>> {
    let mut spans = Vec::new();
    // Put the node or labels first, so that a narrow terminal does not cut them off.
    let subject = alert.node.as_deref().unwrap_or(&alert.labels);
    if !subject.is_empty() {
        spans.push(Span::from(format!("{subject} ")).bold());
    }
    if alert.groups > 1 {
        spans.push(Span::from(format!("({} groups) ", format_integer(alert.groups as u64))));
    }
    // Without a node, the labels already name a single group.
    if !alert.group_names.is_empty() && (alert.node.is_some() || alert.groups > 1) {
        spans.push(Span::from(format!("in {}: ", alert.group_names.join("; "))));
    }
    spans.push(Span::from(alert.summary.as_str()));
    if let Some(age) = alert.age {
        spans.push(Span::from(format!(" for {}", format_whole_seconds(age))).dim());
    }
    spans.push(Span::from(format!("  {}", alert.name)).dim());
    if alert.other_alerts > 0 {
        spans.push(Span::from(format!(" +{}", alert.other_alerts)).dim());
    }
    spans
}

/// Breaks a sentence into rows of at most `width` characters, as far as its words allow.
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut rows: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match rows.last_mut() {
            Some(row) if row.chars().count() + word.chars().count() < width => {
                *row += &format!(" {word}");
            }
            _ => rows.push(word.to_owned()),
        }
    }
    if rows.len() > MAX_SENTENCE_ROWS {
        rows.truncate(MAX_SENTENCE_ROWS);
        rows[MAX_SENTENCE_ROWS - 1].push('…');
    }
    rows
}
