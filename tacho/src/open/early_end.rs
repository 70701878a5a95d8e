//! Finds the processes whose data ends earlier than the other processes' data.

use std::time::Duration;

use serde_json::json;
use tachometer::History;
use tachometer::query::Source as _;
use tachometer::rules::RuleFile;
use tachometer::serve::rate_window;
use tachometer_catalogue::unbundled::monitoring::data_ended;
use tachometer_support::late::MAX_END_LAG;

use super::{HistoryEnd, format_time, rule_file};
use crate::time::to_ms;

/// The number of metrics from which a history's snapshot interval is estimated.
const INTERVAL_ESTIMATE_METRICS: usize = 8;
/// The time range, at the end of a history, from which its snapshot interval is estimated.
const INTERVAL_ESTIMATE_SPAN: Duration = Duration::from_secs(300);

/// Returns whether `history`, which ends at `end`, lacks snapshots that were due by `latest_end`: it
/// trails by more than [`MAX_END_LAG`], and by more than two of its own snapshot intervals.
pub(super) fn is_early(
    history: &History,
    end: Duration,
    latest_end: Duration,
) -> anyhow::Result<bool> {
    if end + MAX_END_LAG >= latest_end {
        return Ok(false);
    }
    let span = (to_ms(end.saturating_sub(INTERVAL_ESTIMATE_SPAN)), to_ms(end));
    let names = history.label_values("__name__", &[], span.0, span.1)?;
    // A rate window is four snapshot intervals long, so half a window is the two intervals by which
    // a history may trail. The window is zero for a metric with too few samples.
    let windows = names.iter().map(|name| rate_window(history, name, span, Duration::ZERO));
    let window = windows.filter(|window| !window.is_zero()).take(INTERVAL_ESTIMATE_METRICS).min();
    Ok(end + window.unwrap_or_default() / 2 < latest_end)
}

/// Returns a file with one alerting rule for each of `early_ends`, or `None` if there are none.
/// They fire even if they are evaluated `ahead` of the latest end.
pub(super) fn alert_rules(
    mut early_ends: Vec<HistoryEnd>,
    ahead: Duration,
) -> anyhow::Result<Option<RuleFile>> {
    early_ends.sort_by_key(|end| end.time);
    let mut rules = Vec::new();
    for HistoryEnd { name, time: end } in early_ends {
        let first = if rules.is_empty() { "first, " } else { "" };
        let alert = data_ended(end.saturating_sub(ahead));
        rules.push(json!({
            "alert": alert.name,
            "expr": alert.expression(),
            "labels": { "instance": name, "component": name, "severity": alert.severity.as_str() },
            "annotations": {
                "summary": format!("{} {first}at {}", alert.summary, format_time(end)),
                "description": alert.description,
            },
        }));
    }
    rule_file("ended", rules)
}
