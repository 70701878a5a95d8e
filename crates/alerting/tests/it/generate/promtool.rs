//! Validates the generated rules and scrape configurations with `promtool`.

use super::scenarios::{SCENARIOS, Scenario};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tachometer::declare::Bundle;
use tachometer::generate::{self, Scrape};

/// Creates a directory with the rule files of all bundles.
fn write_rule_files(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join(format!("generate-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&directory);
    std::fs::create_dir_all(&directory).unwrap();
    for file in generate::rules(&tachometer::catalogue::declarations()).unwrap() {
        std::fs::write(directory.join(file.name()), file.to_yaml()).unwrap();
    }
    directory
}

/// Runs `promtool`, and returns whether it succeeded and its output.
fn promtool(directory: &Path, arguments: &[&str]) -> (bool, String) {
    let output = Command::new("promtool").args(arguments).current_dir(directory).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_the_generated_files() {
    let directory = write_rule_files("check");
    let mut scrape = Scrape::new(["127.0.0.1:9464", "[::1]:9464", "node-1.example:80"])
        .job("it's a job")
        .alertmanager("alertmanager.example:9093")
        .honor_labels(true);
    let mut names = Vec::new();
    for file in generate::rules(&tachometer::catalogue::declarations()).unwrap() {
        scrape = scrape.rule_file(file.name());
        names.push(file.name().to_owned());
    }
    let arguments: Vec<_> =
        ["check", "rules"].into_iter().chain(names.iter().map(String::as_str)).collect();
    let (succeeded, output) = promtool(&directory, &arguments);
    assert!(succeeded, "{output}");
    std::fs::write(directory.join("prometheus.yml"), scrape.to_yaml().unwrap()).unwrap();
    let (succeeded, output) = promtool(&directory, &["check", "config", "prometheus.yml"]);
    assert!(succeeded && output.contains(&format!("{} rule files found", names.len())), "{output}");
    let _ = std::fs::remove_dir_all(directory);
}

/// Returns a `promtool` test file with two cases for each alert of a bundle. The alert must fire in
/// the first case, and must not fire in the second.
fn unit_tests(bundle: &Bundle) -> String {
    let mut file = format!("rule_files: [{}.yml]\nevaluation_interval: 5s\ntests:\n", bundle.id());
    for alert in bundle.alerts() {
        let mut inputs = Vec::new();
        for Scenario { fires, silent, .. } in SCENARIOS.iter().filter(|it| it.alert == alert.name) {
            inputs.extend([(fires, "[{labels: '{}', value: 1}]"), (silent, "[]")]);
        }
        assert!(!inputs.is_empty(), "{} is not tested", alert.name);
        for (input, expected) in inputs {
            file += "- interval: 5s\n  input_series:\n";
            for (series, values) in *input {
                writeln!(file, "  - {{series: '{series}', values: '{values}'}}").unwrap();
            }
            let name = alert.name;
            write!(
                file,
                "  promql_expr_test:\n  - expr: count(ALERTS{{alertname=\"{name}\",alertstate=\"firing\"}})\n    \
                 eval_time: 12m\n    exp_samples: {expected}\n"
            )
            .unwrap();
        }
    }
    file
}

#[test]
#[ignore = "needs promtool"]
fn each_alert_fires_only_on_its_fault() {
    let bundles = tachometer::catalogue::declarations();
    let alerts: Vec<_> = bundles.iter().flat_map(Bundle::alerts).map(|alert| alert.name).collect();
    for scenario in SCENARIOS {
        assert!(alerts.contains(&scenario.alert), "{} is not a declared alert", scenario.alert);
    }
    let tests: Vec<_> = bundles.iter().map(|bundle| (bundle.id(), unit_tests(bundle))).collect();
    let directory = write_rule_files("test");
    for (name, tests) in tests {
        let file = format!("{name}.test.yml");
        std::fs::write(directory.join(&file), tests).unwrap();
        let (succeeded, output) = promtool(&directory, &["test", "rules", &file]);
        assert!(succeeded, "{name}: {output}");
    }
    let _ = std::fs::remove_dir_all(directory);
}
