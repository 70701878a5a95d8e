//! How processes ended, as they recorded it themselves: rules by which the page has the alerts and the health of then, though the
//! programs' own rules are in no directory, and by which it names the process whose data end first.

use std::time::Duration;

use serde_json::{Value, json};
use tachometer::query::{MatchOp, Matcher, Source};
use tachometer::rules::RuleFile;

use super::{at, ms};

/// The group of these rules.
pub(super) const GROUP: &str = "recorded";
/// What to do about rules that are in no directory.
const ADVICE: &str = "The program's rules were not stored; load them with --rules FILE";
/// An alert that stands for one whose name is not known.
const UNNAMED: &str = "RecordedAlert";
/// Data that end so much before the others' have ended early.
const EARLY: Duration = Duration::from_secs(5);
/// States of `tachometer_health_state`, with the severities of alerts that explain them.
const STATES: [(u8, &str, &str); 3] = [
    (1, "warning", ".*"),
    (2, "critical", "critical|error|page|failing"),
    (3, "failing", "page|failing"),
];

/// The rules for processes that ended then, beside `files`; `from` is where evaluation begins.
pub(super) fn rules(
    source: &dyn Source,
    ends: &[(String, Duration)],
    (from, to): (Duration, Duration),
    files: &[RuleFile],
) -> anyhow::Result<RuleFile> {
    let mut rules = recorded(source, (from, to), files)?;
    rules.extend(STATES.map(health));
    rules.push(unnamed());
    let groups = files.iter().flat_map(RuleFile::groups);
    if !groups.flat_map(|group| group.rules()).any(|rule| rule.is_alert()) {
        rules.push(unwatched());
    }
    rules.extend(early(ends, to));
    // JSON is YAML, and quotes whatever names have in them.
    let text = json!({ "groups": [{ "name": GROUP, "rules": rules }] }).to_string();
    Ok(RuleFile::parse(GROUP, &text)?)
}

/// Each alert that the history has, and that no file tells of. What stands for it has a label more, or it would read itself.
fn recorded(
    source: &dyn Source,
    (from, to): (Duration, Duration),
    files: &[RuleFile],
) -> anyhow::Result<Vec<Value>> {
    let alerts = Matcher::new("__name__", MatchOp::Equal, "ALERTS")?;
    let names = source.label_values("alertname", &[alerts], ms(from), ms(to))?;
    let groups = || files.iter().flat_map(RuleFile::groups);
    let is_known =
        |name: &str| groups().flat_map(|group| group.rules()).any(|rule| rule.name() == name);
    let rule = |name: &String| {
        let name_is = Matcher::new("alertname", MatchOp::Equal, name)?;
        let expression = format!(
            "max without (alertstate) (ALERTS{{{name_is:?},alertstate=\"firing\",recorded=\"\"}})"
        );
        Ok(json!({
            "alert": name,
            "expr": expression,
            "labels": { "recorded": "true" },
            "annotations": { "action": ADVICE },
        }))
    };
    names.iter().filter(|name| !is_known(name)).map(rule).collect()
}

/// A component that was not well, and of which no alert tells why: a check of the program's said so, or a rule that is not known.
fn health((state, word, severities): (u8, &str, &str)) -> Value {
    let firing = format!(
        "ALERTS{{alertstate=\"firing\",alertname!=\"{UNNAMED}\",severity=~\"(?i:{severities})\"}}"
    );
    json!({
        "alert": UNNAMED,
        "expr": format!(
            "tachometer_health_state == {state} \
             unless on (component) label_replace({firing}, \"component\", \"other\", \"component\", \"\")"
        ),
        "labels": { "severity": if state == 3 { "page" } else { word } },
        "annotations": { "summary": format!("{{{{ $labels.component }}}} was {word}"), "action": ADVICE },
    })
}

/// Alerts of a program that kept no health.
fn unnamed() -> Value {
    json!({
        "alert": UNNAMED,
        "expr": format!(
            "tachometer_rule_alerts{{alertstate=\"firing\"}} > 0 unless on () tachometer_health_state \
             unless on () ALERTS{{alertstate=\"firing\",alertname!=\"{UNNAMED}\"}}"
        ),
        "annotations": { "summary": "{{ $value }} of the program's alerts were firing", "action": ADVICE },
    })
}

/// Where no rule looks at anything, and none did, nothing is known to be well.
fn unwatched() -> Value {
    json!({
        "alert": "Unwatched",
        "expr": "vector(1) unless on () {__name__=~\"tachometer_rule_alerts|tachometer_health_state\"}",
        "labels": { "severity": "warning" },
        "annotations": {
            "summary": "No rules are available to assess this process's health",
            "action": "Load rules with --rules FILE",
        },
    })
}

/// The processes whose data end before the others', the first one first.
fn early(ends: &[(String, Duration)], to: Duration) -> Vec<Value> {
    let mut early: Vec<_> = ends.iter().filter(|(_, end)| *end + EARLY < to).collect();
    early.sort_by_key(|(_, end)| *end);
    let rule = |(nth, (name, end)): (usize, &&(String, Duration))| {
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
    early.iter().enumerate().map(rule).collect()
}
