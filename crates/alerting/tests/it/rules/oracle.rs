//! Uses `promtool` as a reference implementation. A rule file is first evaluated with this crate.
//! The results become the expected values of a `promtool test rules` test, which must then pass.

use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer::query::{Answer, Labels, Query, STALE, Sample, Settings};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules, Transition};
use test_support::promql::memory::{MemorySeries, MemorySource};

/// The interval between samples, and between evaluations.
pub const STEP_MS: i64 = 60_000;

/// A temporary directory that is deleted on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new() -> TempDir {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let name = format!("rules-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        std::fs::create_dir_all(&folder).unwrap();
        TempDir(folder)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Runs `promtool` on `files`, and returns whether it succeeded and its output.
fn promtool(arguments: &[&str], files: &[(&str, &str)]) -> (bool, String) {
    let folder = TempDir::new();
    for (name, text) in files {
        std::fs::write(folder.0.join(name), text).unwrap();
    }
    let run = Command::new("promtool").args(arguments).current_dir(&folder.0).output().unwrap();
    let output = [run.stdout, run.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    (run.status.success(), output.concat())
}

/// Runs `promtool check rules` on a file. The error is the output of `promtool`.
pub fn check(text: &str) -> Result<(), String> {
    let (succeeded, output) = promtool(&["check", "rules", "rules.yml"], &[("rules.yml", text)]);
    if succeeded { Ok(()) } else { Err(output) }
}

/// A series with one value per minute: a number, `_` for no sample, or `stale` for a staleness
/// marker.
pub struct Input {
    pub labels: Labels,
    pub values: Vec<String>,
}

/// Creates a series from values in `promtool`'s notation, without abbreviations such as `1+2x3`.
pub fn input(labels: &[(&str, &str)], values: &str) -> Input {
    let values = values.split_whitespace().map(str::to_owned).collect();
    Input { labels: Labels::new(labels.iter().copied()), values }
}

fn memory(inputs: &[Input]) -> MemorySource {
    let stored = inputs.iter().map(|input| {
        let values = input.values.iter().enumerate().filter(|(_, value)| *value != "_");
        let floats = values.map(|(step, value)| {
            let value = if value == "stale" { STALE } else { value.parse().unwrap() };
            (step as i64 * STEP_MS, value)
        });
        let labels = input.labels.clone();
        Arc::new(MemorySeries { labels, floats: floats.collect(), histograms: Vec::new() })
    });
    MemorySource(stored.collect())
}

/// Formats labels as a selector.
fn selector(labels: &Labels) -> String {
    let pairs = labels.iter().filter(|(name, _)| *name != "__name__");
    let pairs: Vec<_> = pairs.map(|(name, value)| format!("{name}={value:?}")).collect();
    format!("{}{{{}}}", labels.metric().unwrap_or_default(), pairs.join(","))
}

/// Converts labels to a JSON object, omitting the label named `without`.
fn labels_json(labels: &Labels, without: &str) -> Value {
    let pairs = labels.iter().filter(|(name, _)| *name != without);
    pairs
        .map(|(name, value)| (name.to_owned(), Value::from(value)))
        .collect::<serde_json::Map<_, _>>()
        .into()
}

/// Evaluates a rule file over `inputs` once per minute. For each minute, `promtool` must confirm
/// the firing alerts with their labels and annotations, and the results of `expressions`, which can
/// read recorded series.
pub fn evaluate_and_verify(
    rules_text: &str,
    inputs: &[Input],
    minutes: usize,
    expressions: &[&str],
) -> Vec<Transition> {
    let file = RuleFile::parse("rules.yml", rules_text).unwrap();
    let alerts: Vec<String> = file
        .groups()
        .iter()
        .flat_map(|group| group.rules().iter().filter(|rule| rule.is_alert()))
        .map(|rule| rule.name().to_owned())
        .collect();
    let groups: Vec<_> = file.groups().iter().map(|group| group.name().to_owned()).collect();
    let settings = RuleSettings {
        interval: Duration::from_millis(STEP_MS as u64),
        // The tests use `promtool` from Prometheus 2, in which a range includes its start.
        query: Settings { left_open: false, ..Settings::default() },
        ..RuleSettings::default()
    };
    let mut rules = Rules::new([file], settings);
    let memory = memory(inputs);
    let (mut transitions, mut alert_tests, mut expression_tests) =
        (Vec::new(), Vec::new(), Vec::new());
    for minute in 0..minutes {
        let now = minute as i64 * STEP_MS;
        let evaluation = rules.evaluate(now, &memory);
        assert_eq!(evaluation.failures, 0, "{:?}", rules.status().collect::<Vec<_>>());
        transitions.extend(evaluation.transitions);
        let time = format!("{minute}m");
        for name in &alerts {
            let firing = rules
                .alerts()
                .filter(|(_, rule, alert)| rule == name && alert.state == AlertState::Firing);
            let expected = firing.map(|(_, _, alert)| {
                json!({
                    "exp_labels": labels_json(&alert.labels, "alertname"),
                    "exp_annotations": labels_json(&alert.annotations, ""),
                })
            });
            let expected: Vec<_> = expected.collect();
            alert_tests.push(json!({"eval_time": time, "alertname": name, "exp_alerts": expected}));
        }
        for expression in expressions {
            let source = rules.source(&memory);
            let result = Query::parse(expression).unwrap().instant(
                &source,
                now,
                &Settings { left_open: false, ..Settings::default() },
            );
            let Answer::Vector(samples) = result.unwrap() else {
                panic!("{expression} is no vector")
            };
            let samples = samples.iter().map(|sample| {
                let Sample::Float(value) = sample.value else { panic!("a histogram") };
                json!({"labels": selector(&sample.labels), "value": value})
            });
            let samples: Vec<_> = samples.collect();
            expression_tests
                .push(json!({"expr": expression, "eval_time": time, "exp_samples": samples}));
        }
    }
    let series = inputs
        .iter()
        .map(|input| json!({"series": selector(&input.labels), "values": input.values.join(" ")}));
    let test = json!({
        "rule_files": ["rules.yml"],
        "evaluation_interval": "1m",
        // Without this key, `promtool` evaluates the groups in a different order in each run.
        "group_eval_order": groups,
        "tests": [{
            "interval": "1m",
            "input_series": series.collect::<Vec<_>>(),
            "alert_rule_test": alert_tests,
            "promql_expr_test": expression_tests,
        }],
    });
    // `promtool` expects YAML, of which JSON is a subset.
    let files = [("rules.yml", rules_text), ("test.yml", &test.to_string())];
    let (succeeded, output) = promtool(&["test", "rules", "test.yml"], &files);
    assert!(succeeded, "promtool disagrees:\n{output:.6000}");
    transitions
}
