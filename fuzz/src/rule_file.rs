//! Fuzzes rule files and their templates with arbitrary text. Each input must give an error with a
//! line number, or rules that can be evaluated.
//!
//! The rule engine is its own oracle: restoring a saved state must reproduce the same alerts.

use std::sync::OnceLock;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use test_support::promql::memory::MemorySource;

/// The data that rules read: three series of six samples, one minute apart.
fn memory() -> &'static MemorySource {
    static MEMORY: OnceLock<MemorySource> = OnceLock::new();
    MEMORY.get_or_init(|| {
        let samples_from =
            |value: fn(i64) -> f64| -> Vec<_> { (0..6).map(|t| (t * 60_000, value(t))).collect() };
        MemorySource::default()
            .with(
                &[("__name__", "up"), ("i", "a.b:80")],
                &samples_from(|t| if t % 3 == 0 { 0.0 } else { 1.0 }),
            )
            .with(&[("__name__", "up"), ("i", "<&\"é\n")], &samples_from(|t| t as f64 * 1e7))
            .with(
                &[("__name__", "x"), ("i", "")],
                &samples_from(|t| if t == 2 { f64::NAN } else { -0.001 }),
            )
    })
}

fn settings() -> RuleSettings {
    let query = Settings {
        time_limit: Duration::from_secs(2),
        max_samples: 20_000,
        max_points: 5_000,
        ..Settings::default()
    };
    RuleSettings { query, interval: Duration::from_secs(60), ..RuleSettings::default() }
}

/// Reads and evaluates one file.
fn check_file(text: &str) {
    let file = match RuleFile::parse("fuzz.yml", text) {
        Ok(file) => file,
        Err(errors) => {
            assert!(!errors.0.is_empty());
            // A carriage return also ends a line of YAML. Allow one line more than the text has,
            // for an error at the end of the input.
            let lines = text.matches(['\n', '\r']).count() + 2;
            for error in errors.0 {
                assert!((1..=lines).contains(&error.line), "{error}");
                // The reason must be long enough to explain something.
                assert!(error.reason.len() > 5, "{error}");
            }
            return;
        }
    };
    let rule_count: usize = file.groups().iter().map(|group| group.rules().len()).sum();
    // Skip large files, which take too long to evaluate.
    if rule_count > 50 {
        return;
    }
    let mut rules = Rules::new([file.clone()], settings());
    for minute in 0..6 {
        rules.evaluate(minute * 60_000, memory());
    }
    let mut restarted = Rules::new([file], settings());
    // Save and restore the state at the time of the last evaluation, which is minute 5.
    let restored = restarted.restore(rules.state(300_000), 300_000);
    assert_eq!(restored.forgotten, 0);
    let alerts = |rules: &Rules| format!("{:?}", rules.alerts().collect::<Vec<_>>());
    assert_eq!(alerts(&rules), alerts(&restarted));
}

/// Runs one input.
pub fn run(text: &str) {
    check_file(text);
    // Also use the text as a template, escaped for YAML's single quotes.
    let quoted = text.replace('\'', "''").replace(['\0', '\r'], " ");
    check_file(&format!(
        "groups: [{{name: g, rules: [{{alert: A, expr: up, labels: {{l: '{quoted}'}}, annotations: {{a: '{quoted}'}}}}]}}]"
    ));
}
