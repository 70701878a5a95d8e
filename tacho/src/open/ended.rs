//! Names the processes whose data ends before that of the others.

use std::time::Duration;

use serde_json::{Value, json};
use tachometer::rules::RuleFile;

use super::{at, rule_file};

/// Data that ends this long before the latest has ended early.
const EARLY: Duration = Duration::from_secs(5);

/// Returns a rule that fires for each process in `ends` whose data ends early, compared with `to`.
pub(super) fn rules(ends: &[(String, Duration)], to: Duration) -> anyhow::Result<Option<RuleFile>> {
    let mut early: Vec<_> = ends.iter().filter(|(_, end)| *end + EARLY < to).collect();
    early.sort_by_key(|(_, end)| *end);
    let rule = |(nth, (name, end)): (usize, &&(String, Duration))| -> Value {
        let first = if nth == 0 { "first, " } else { "" };
        json!({
            "alert": "DataEnded",
            "expr": format!("vector(time() - {}) > {}", end.as_secs_f64(), EARLY.as_secs()),
            "labels": { "instance": name, "component": name, "severity": "critical" },
            "annotations": {
                "summary": format!("The data ends {first}at {}", at(*end)),
                "description": "Other processes have data for another {{ $value | humanizeDuration }}.",
            },
        })
    };
    rule_file("ended", early.iter().enumerate().map(rule).collect())
}
