//! Draws one screen from the process's data and the user's selection.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line as Row, Span};
use ratatui::widgets::{Block, BorderType, Paragraph, Wrap};

use super::draw_alerts::{alerts, severity_style, wrap};
use super::format::format_value;
use super::slowest::Operation;
use super::state::State;
use super::validators;
use super::view::{Line, Panel, View};
use crate::terminal::needs_escape;
use crate::text::{format_integer, format_whole_seconds};

/// The number of operations that the overview lists, unless the user asks for all.
const FEW_OPERATIONS: usize = 3;
/// The maximum number of lines (plotted series) shown in a panel.
const MAX_LINES: usize = 4;
/// The maximum number of lines shown in a timeline, which is a panel that plots states. The limit
/// is higher because a timeline has a line for each cluster member.
const MAX_TIMELINE_LINES: usize = 9;
/// The minimum terminal width for two columns of panels.
const MIN_TWO_COLUMN_WIDTH: u16 = 100;
/// The maximum width of a line's name.
const MAX_NAME_WIDTH: usize = 32;
/// Sparkline characters, from lowest to highest. The full block is omitted, so that charts in
/// adjacent rows do not touch.
const BARS: [&str; 7] = ["▁", "▂", "▃", "▄", "▅", "▆", "▇"];
/// The colours that distinguish states.
const COLOURS: [Color; 6] = [
    Color::DarkGray,
    Color::Green,
    Color::Yellow,
    Color::LightBlue,
    Color::LightMagenta,
    Color::Cyan,
];
/// The minimum height of a panel: its borders and one line.
const MIN_PANEL_HEIGHT: u16 = 3;
/// The list that `?` shows.
const KEYS: [(&str, &str); 9] = [
    ("← → h l Tab", "previous or next section"),
    ("↑ ↓ k j", "previous or next panel"),
    ("PgUp PgDn Home", "scroll further, or to the first panel"),
    ("+ -", "longer or shorter time range"),
    ("s", "list all slowest operations, or only a few"),
    ("/", "enter a PromQL query; Esc closes its result"),
    ("space", "pause or resume"),
    ("?", "show or hide this list"),
    ("q Esc Ctrl-C", "quit"),
];

pub fn screen(frame: &mut Frame<'_>, view: &View, state: &State) {
    let alerts = alerts(view, frame.area().width);
    let heading = heading(view, state, frame.area().width);
    let query_height = view.query_result.as_ref().map_or(0, query_result_height);
    let parts = [
        Constraint::Length(u16::try_from(heading.len()).unwrap_or(u16::MAX)),
        Constraint::Length(u16::try_from(alerts.len()).unwrap_or(u16::MAX)),
        Constraint::Length(1),
        Constraint::Length(query_height),
        Constraint::Min(3),
        Constraint::Length(1),
    ];
    let [heading_area, alert_area, tabs, query_area, panels, help_area] =
        Layout::vertical(parts).areas(frame.area());
    frame.render_widget(Paragraph::new(heading), heading_area);
    frame.render_widget(Paragraph::new(alerts), alert_area);
    frame.render_widget(Paragraph::new(tab_line(view, state, tabs.width)), tabs);
    match &view.query_result {
        Some(Ok(panel)) => draw_panel(frame, panel, query_area),
        Some(Err(error)) => frame.render_widget(Paragraph::new(error.as_str()).red(), query_area),
        None => {}
    }
    let last_panel = if state.shows_keys {
        let rows = KEYS.map(|(keys, meaning)| Row::from(format!("{keys:16}{meaning}")));
        frame.render_widget(Paragraph::new(rows.to_vec()), panels);
        view.panels.len()
    } else {
        let panels = draw_validators(frame, view, panels);
        let panels = draw_slowest(frame, view, state, panels);
        draw_panels(frame, view, state, panels)
    };
    frame.render_widget(Paragraph::new(key_help(view, state, last_panel)), help_area);
    // Ratatui drops control characters, but not bidirectional controls, so remove those here. They
    // cannot be escaped instead, because the escaped text would not fit in one cell.
    for cell in &mut frame.buffer_mut().content {
        if cell.symbol().contains(needs_escape) {
            let symbol = cell.symbol().replace(needs_escape, "");
            cell.set_symbol(if symbol.is_empty() { " " } else { &symbol });
        }
    }
}

/// Returns the rows at the top: the process's overall status, and the status of each component.
fn heading<'a>(view: &'a View, state: &State, width: u16) -> Vec<Row<'a>> {
    let health = &view.health;
    let mut first = vec![Span::from(view.url.as_str()).bold(), Span::from(" ")];
    if let Some(reason) = &view.poll_error {
        first.push(Span::styled(" GONE ", severity_style("failing")));
        first.push(Span::from(format!(" {reason}")).red());
        return vec![Row::from(first), Row::from("Showing the last data received.").dim()];
    }
    if view.is_unresponsive() {
        let waited = format_whole_seconds(view.since_last_response);
        first.push(Span::styled(format!(" NO RESPONSE for {waited} "), severity_style("failing")));
        return vec![Row::from(first), Row::from("Showing the last data received.").dim()];
    }
    first.push(Span::styled(format!(" {} ", view.status()), severity_style(view.status())));
    if health.is_stale() {
        first.push(Span::from(" "));
        first.push(Span::styled(" STALE ", severity_style("failing")));
    }
    if let Some((end, ago)) = health.history_end() {
        let end = humantime::format_rfc3339_seconds(end);
        let ago = format_whole_seconds(ago);
        first.push(Span::from(format!(" as of {end}, {ago} ago")).bold());
    } else if let Some(age) = health.age_seconds {
        first.push(Span::from(format!(" data {} old", format_value(age, "seconds"))).dim());
    }
    if let Some(generation) = health.generation {
        first.push(Span::from(format!("  generation {generation}")).dim());
    }
    if state.is_paused() {
        first.push(Span::from("  "));
        first.push(Span::styled(" PAUSED ", severity_style("warning")));
    }

    let mut rows = vec![Row::from(first)];
    let mut row = Row::default();
    for component in &health.components {
        let status = component.display_status();
        let name = Span::from(format!("{} ", component.name));
        if row.width() > 0 && row.width() + name.width() + status.len() > usize::from(width) {
            rows.push(std::mem::take(&mut row));
        }
        row.extend([name, Span::styled(status, severity_style(status)), Span::from("  ")]);
    }
    let reason = health.reason.as_deref().unwrap_or_default();
    if row.width() + reason.chars().count() <= usize::from(width) {
        row.push_span(Span::from(reason).dim());
        rows.push(row);
    } else {
        rows.extend((row.width() > 0).then_some(row));
        rows.extend(wrap(reason, width.into()).into_iter().map(|text| Row::from(text).dim()));
    }
    rows
}

/// Draws the tab bar, scrolled to include the selected tab.
fn tab_line<'a>(view: &'a View, state: &State, width: u16) -> Row<'a> {
    // Start at the selected tab, and include earlier tabs while they fit. Each tab is followed by
    // two spaces. The loop does not count the width of the first visible tab, so reserve 16
    // columns for that tab and the `‹`.
    let mut first = state.tab();
    let mut available = usize::from(width).saturating_sub(16);
    while first > 0 && view.tabs.get(first).is_some_and(|tab| tab.chars().count() + 2 < available) {
        available -= view.tabs[first].chars().count() + 2;
        first -= 1;
    }
    let mut spans = Vec::new();
    if first > 0 {
        spans.push(Span::from("‹ ").dim());
    }
    for (index, tab) in view.tabs.iter().enumerate().skip(first) {
        let style = if index == state.tab() { Style::new().reversed() } else { Style::new().dim() };
        spans.push(Span::styled(tab.as_str(), style));
        spans.push(Span::from("  "));
    }
    Row::from(spans)
}

/// Draws the key help and, if some panels are hidden, the numbers of the visible panels.
/// `last_panel` is the one-based number of the last visible panel.
fn key_help<'a>(view: &View, state: &'a State, last_panel: usize) -> Row<'a> {
    if let Some(text) = state.prompt_text() {
        return Row::from(vec![
            Span::from("PromQL: ").bold(),
            Span::from(text),
            Span::from("▏"),
            Span::from("   Enter runs, Esc cancels").dim(),
        ]);
    }
    let range = humantime::format_duration(state.range()).to_string();
    let total = view.panels.len();
    let visible = if last_panel.saturating_sub(state.first_panel) < total {
        format!(" {}–{last_panel} of {total}", state.first_panel + 1)
    } else {
        String::new()
    };
    Row::from(format!(
        "{range}  ←→ sections  ↑↓ panels{visible}  + - range  / PromQL  ? keys  q quit"
    ))
    .dim()
}

/// The height of the result of the user's query. An error message gets at most six rows.
fn query_result_height(result: &Result<Panel, String>) -> u16 {
    match result {
        Ok(panel) => height(panel),
        Err(error) => u16::try_from(error.lines().count().clamp(1, 6)).unwrap_or(6),
    }
}

/// The height of a panel, including its border.
fn height(panel: &Panel) -> u16 {
    let limit = if panel.kind == "timeline" { MAX_TIMELINE_LINES } else { MAX_LINES };
    // If some lines are left out, one more row shows their number.
    let lines = panel.lines.len().clamp(1, limit)
        + usize::from(panel.lines.len() > limit || panel.omitted_series > 0);
    u16::try_from(lines + 2).unwrap_or(u16::MAX)
}

/// Draws the worst validators in at most the upper half of `area`, and returns the area below them.
fn draw_validators(frame: &mut Frame<'_>, view: &View, area: Rect) -> Rect {
    // The borders and the headings take three rows.
    let total = view.validators.len();
    let count = total.min((area.height / 2).saturating_sub(3).into());
    if count == 0 {
        return area;
    }
    let [own, below] =
        Layout::vertical([Constraint::Length(count as u16 + 3), Constraint::Fill(1)]).areas(area);
    let title = vec![
        Span::from(" Validators ").bold(),
        Span::from(format!(" {count} of {total}, worst first ")),
    ];
    let block = Block::bordered().border_type(BorderType::Rounded).border_style(Style::new().dim());
    frame.render_widget(
        Paragraph::new(validators::rows(&view.validators[..count])).block(block.title(title)),
        own,
    );
    below
}

/// Draws the slowest operations at the bottom of `area`, and returns the area above them.
fn draw_slowest(frame: &mut Frame<'_>, view: &View, state: &State, area: Rect) -> Rect {
    if view.slowest.is_empty() {
        return area;
    }
    let (count, hint) =
        if state.lists_all_slowest { (usize::MAX, "s fewer") } else { (FEW_OPERATIONS, "s more") };
    let rows: Vec<Row<'_>> = view.slowest.iter().take(count).flat_map(Operation::rows).collect();
    let needed = u16::try_from(rows.len() + 2).unwrap_or(u16::MAX);
    // Unless the user asked for all operations, they give way to the first panel.
    let first_panel = view.panels.get(state.first_panel).map_or(0, height);
    let spare = area.height.saturating_sub(first_panel).min(area.height / 2);
    let height = if state.lists_all_slowest { area.height } else { needed.min(spare) };
    if height < MIN_PANEL_HEIGHT {
        return area;
    }
    let [above, own] =
        Layout::vertical([Constraint::Fill(1), Constraint::Length(height)]).areas(area);
    let title = vec![Span::from(" Slowest operations ").bold(), Span::from(format!(" {hint} "))];
    let block = Block::bordered().border_type(BorderType::Rounded).border_style(Style::new().dim());
    frame.render_widget(Paragraph::new(rows).block(block.title(title)), own);
    above
}

/// Draws as many panels as fit, and returns the one-based number of the last one drawn.
fn draw_panels(frame: &mut Frame<'_>, view: &View, state: &State, area: Rect) -> usize {
    if view.panels.is_empty() {
        let text = "The process has no metrics to show yet. Press / to enter a PromQL query.";
        frame.render_widget(Paragraph::new(text).dim().wrap(Wrap { trim: true }), area);
        return 0;
    }
    let columns: Vec<Rect> = if area.width >= MIN_TWO_COLUMN_WIDTH {
        Layout::horizontal([Constraint::Fill(1); 2]).split(area).to_vec()
    } else {
        vec![area]
    };
    // Fill row by row, so that adjacent panels align at the top.
    let mut y = area.y;
    let mut last = state.first_panel.min(view.panels.len());
    for row in view.panels[last..].chunks(columns.len()) {
        let remaining = area.bottom() - y;
        let needed = row.iter().map(height).max().unwrap_or(0);
        // Only the first row may lose lines. The user can scroll to see any other in full.
        if remaining < if y == area.y { MIN_PANEL_HEIGHT } else { needed } {
            break;
        }
        let row_height = needed.min(remaining);
        for (panel, column) in row.iter().zip(&columns) {
            draw_panel(frame, panel, Rect { y, height: row_height, ..*column });
        }
        y += row_height;
        last += row.len();
    }
    last
}

fn draw_panel(frame: &mut Frame<'_>, panel: &Panel, area: Rect) {
    let exceeds_threshold = panel.lines.iter().any(|line| panel.exceeds_threshold(line));
    let style = if exceeds_threshold { Style::new().red() } else { Style::new().dim() };
    let title = Span::from(format!(" {} ", panel.title)).bold();
    let block = Block::bordered().border_type(BorderType::Rounded).border_style(style).title(title);
    let inner = block.inner(area);
    frame.render_widget(block, area);

    let total = panel.lines.len() + panel.omitted_series;
    let available_rows = usize::from(inner.height);
    // With space for only one row, show a line rather than the number of omitted lines.
    let visible_count =
        if total <= available_rows { total } else { available_rows.saturating_sub(1).max(1) };
    let visible_count = visible_count.min(panel.lines.len());
    let lines = &panel.lines[..visible_count];
    let values: Vec<String> = lines.iter().map(|line| format_latest(panel, line)).collect();
    let name_width = lines.iter().map(|line| line.name.chars().count()).max().unwrap_or(0);
    let value_width = values.iter().map(|value| value.chars().count()).max().unwrap_or(0);

    let mut rows = Vec::new();
    for (line, value) in lines.iter().zip(values) {
        let value = format!("{value:>value_width$}");
        rows.push(line_row(panel, line, name_width.min(MAX_NAME_WIDTH), inner.width, value));
    }
    if total > visible_count && inner.height > 1 {
        let hidden_count = format_integer((total - visible_count) as u64);
        rows.push(Row::from(format!("… and {hidden_count} more")).dim());
    }
    if panel.lines.is_empty() {
        rows.push(match &panel.error {
            Some(error) => Row::from(error.as_str()).red(),
            None => Row::from("no data").dim(),
        });
    }
    frame.render_widget(Paragraph::new(rows), inner);
}

/// Formats the latest value of a line.
fn format_latest(panel: &Panel, line: &Line) -> String {
    match line.last() {
        None => "-".to_owned(),
        Some(value) if panel.states.is_empty() => format_value(value, panel.unit_of(line)),
        Some(value) => state_name(panel, value),
    }
}

/// Draws a line's name, chart and latest value, given the widths of the name and of the whole row.
fn line_row<'a>(
    panel: &Panel,
    line: &Line,
    name_width: usize,
    width: u16,
    latest: String,
) -> Row<'a> {
    let name = shorten(&line.name, name_width);
    let gap = usize::from(name_width > 0);
    let chart_width =
        usize::from(width).saturating_sub(name_width + gap + latest.chars().count() + 1);
    let style =
        if panel.exceeds_threshold(line) { Style::new().red().bold() } else { Style::new().bold() };
    let mut spans = vec![Span::from(format!("{name:name_width$}{:gap$}", ""))];
    if panel.states.is_empty() {
        // Use each cell's maximum, so that spikes stay visible in a narrow chart.
        spans.push(Span::from(sparkline(&resample(&line.points, chart_width, max_value))).cyan());
    } else {
        let newest = |points: &[Option<f64>]| points.iter().rev().copied().flatten().next();
        let points = resample(&line.points, chart_width, newest);
        spans.extend(points.iter().map(|point| state_cell(panel, *point)));
    }
    spans.push(Span::styled(format!(" {latest}"), style));
    Row::from(spans)
}

/// Shortens a line's name, such as `rpc=vote peer=2`, to `limit` characters. Label names are
/// dropped first, because the values are what distinguishes the lines, but a number keeps its name
/// if there is room. Next, the start of the text is dropped, because lines often share it.
fn shorten(name: &str, limit: usize) -> String {
    if name.chars().count() <= limit {
        return name.to_owned();
    }
    let without_names = |keeps_numbered: bool| {
        let parts = name.split(' ').map(|part| match part.split_once('=') {
            Some((_, value)) if !keeps_numbered || value.parse::<u64>().is_err() => value,
            _ => part,
        });
        parts.collect::<Vec<_>>().join(" ")
    };
    let numbered = without_names(true);
    if numbered.chars().count() <= limit {
        return numbered;
    }
    let values = without_names(false);
    let excess = values.chars().count().saturating_sub(limit);
    match excess {
        0 => values,
        _ => std::iter::once('…').chain(values.chars().skip(excess + 1)).take(limit).collect(),
    }
}

/// Resamples `points` to `cell_count` cells. `combine` combines the points that share a cell.
fn resample(
    points: &[Option<f64>],
    cell_count: usize,
    combine: impl Fn(&[Option<f64>]) -> Option<f64>,
) -> Vec<Option<f64>> {
    let cell = |index: usize| {
        let from = index * points.len() / cell_count;
        let to = ((index + 1) * points.len() / cell_count).max(from + 1);
        combine(points.get(from..to).unwrap_or_default())
    };
    (0..cell_count).map(cell).collect()
}

fn max_value(points: &[Option<f64>]) -> Option<f64> {
    points.iter().flatten().copied().filter(|value| value.is_finite()).reduce(f64::max)
}

fn state_index(panel: &Panel, value: f64) -> Option<usize> {
    panel.states.iter().position(|(state, _)| *state == value)
}

fn state_name(panel: &Panel, value: f64) -> String {
    state_index(panel, value)
        .map_or_else(|| value.to_string(), |index| panel.states[index].1.clone())
}

/// Draws a state as its first letter on a coloured background.
fn state_cell(panel: &Panel, point: Option<f64>) -> Span<'static> {
    let Some(value) = point else { return Span::from(" ") };
    match state_index(panel, value) {
        Some(index) => {
            let letter: String = panel.states[index].1.chars().take(1).collect();
            Span::styled(letter, Style::new().bg(COLOURS[index % COLOURS.len()]).fg(Color::Black))
        }
        None => Span::from("?"),
    }
}

/// Draws values as bars, with gaps for missing values. The scale runs from zero, or from the
/// minimum if that is negative, to the maximum.
fn sparkline(points: &[Option<f64>]) -> String {
    let values = || points.iter().flatten().copied().filter(|value| value.is_finite());
    let min_value = values().fold(f64::INFINITY, f64::min).min(0.0);
    let max_value = values().fold(f64::NEG_INFINITY, f64::max);
    let span = max_value - min_value;
    let bar = |value: f64| {
        let fraction = if span > 0.0 { (value - min_value) / span } else { 0.0 };
        // 6 is the last index of `BARS`. The cast turns NaN and negative values into 0.
        BARS[((fraction * 6.0).round() as usize).min(6)]
    };
    let cell = |point: &Option<f64>| match point {
        Some(value) if value.is_finite() => bar(*value),
        _ => " ",
    };
    points.iter().map(cell).collect()
}
