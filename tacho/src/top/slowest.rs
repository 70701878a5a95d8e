//! The slowest operations of the time range, which the overview lists below its panels.

use std::collections::BTreeMap;

use ratatui::style::Stylize;
use ratatui::text::{Line as Row, Span};
use serde::Deserialize;

use super::format::format_value;
use super::names::Names;

/// The number of operations to request, which is enough to fill a tall terminal.
pub(super) const LIMIT: usize = 60;
/// The number of stages that a row names.
const STAGES: usize = 2;

/// One entry of `/api/v1/slowest`. Durations are in seconds.
#[derive(Clone, Debug, Deserialize)]
pub struct Operation {
    metric: String,
    labels: BTreeMap<String, String>,
    id: String,
    duration: f64,
    stages: Vec<Stage>,
    /// A remark, such as the follower for which the quorum waited.
    note: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
struct Stage {
    name: String,
    duration: f64,
}

impl Operation {
    /// Renames its labels as in the rest of the screen.
    pub(super) fn rename_labels(&mut self, names: &Names) {
        let has_node = self.labels.contains_key("node");
        let rename = |(name, value): (String, _)| (names.label(&name, has_node).to_owned(), value);
        self.labels = std::mem::take(&mut self.labels).into_iter().map(rename).collect();
    }

    /// Returns a row with the duration, the longest stages and the origin, and a row for the note.
    pub(super) fn rows(&self) -> Vec<Row<'static>> {
        let seconds = |duration| format_value(duration, "seconds");
        let mut stages: Vec<&Stage> = self.stages.iter().collect();
        stages.sort_by(|a, b| b.duration.total_cmp(&a.duration));
        let stages = stages.iter().take(STAGES);
        let stages: Vec<_> =
            stages.map(|stage| format!("{} {}", stage.name, seconds(stage.duration))).collect();
        let labels: Vec<_> =
            self.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let first = Row::from(vec![
            Span::from(format!("{:>8}  ", seconds(self.duration))).bold(),
            Span::from(format!("{:38}  {}", stages.join(", "), labels.join(" "))),
            Span::from(format!("  id {}  {}", self.id, self.metric)).dim(),
        ]);
        let note = self.note.iter().map(|note| Row::from(format!("{:10}{note}", "")));
        std::iter::once(first).chain(note).collect()
    }
}
