//! Rule files are reloaded when they change.

use super::{advance, config_file, manual_builder};
use std::fs;
use std::path::PathBuf;
use std::sync::mpsc::channel;
use tachometer::config::Config;
use tachometer::health::HealthState;
use tachometer::notify::Callback;
use tachometer::rules::{AlertState, RuleFile};
use tachometer::{Monitor, Registry};
use test_support::loopback::wait_until;

/// Returns a rule file with an always-firing alert for each name.
fn rules(names: &[&str]) -> String {
    let rule =
        |name| format!("  - {{alert: {name}, expr: vector(1), labels: {{severity: none}}}}\n");
    format!("groups:\n- name: g\n  rules:\n{}", names.iter().map(rule).collect::<String>())
}

/// Writes a configuration that loads `*.yml` and sets one alert threshold, and a rule file with the
/// alerts `names`. Returns the paths of the configuration and the rule file.
fn write_config_and_rules(test: &str, names: &[&str]) -> (PathBuf, PathBuf) {
    let config = config_file(test, "rules.files = ['*.yml']\nalerts.cpu = 0.9");
    let file = config.with_file_name("a.yml");
    fs::write(&file, rules(names)).unwrap();
    (config, file)
}

/// Returns the name of each firing alert, and its start in Unix milliseconds.
fn firing_alerts(monitor: &Monitor) -> Vec<(String, i64)> {
    monitor.rules().unwrap().read(|rules| {
        let alerts = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        alerts.map(|(_, name, alert)| (name.to_owned(), alert.active_at_ms)).collect()
    })
}

fn firing_names(monitor: &Monitor) -> Vec<String> {
    firing_alerts(monitor).into_iter().map(|(name, _)| name).collect()
}

#[test]
fn alerts_keep_their_state_and_are_not_sent_again() {
    let (config, file) = write_config_and_rules("reload", &["Kept", "Removed"]);
    let (builder, clock) = manual_builder(&Registry::new());
    let (sender, notices) = channel();
    let pager = Callback::new(move |notice| sender.send((notice.rule.clone(), notice.to)).unwrap());
    let app_rules = RuleFile::parse("own.yml", &rules(&["Own"])).unwrap();
    let monitor =
        builder.config_file(config).rules(app_rules).notify("pager", pager).start().unwrap();
    advance(&monitor, &clock, 2);
    let initial_alerts = firing_alerts(&monitor);
    // An editor empties the file before it writes the new text.
    fs::write(&file, "").unwrap();
    advance(&monitor, &clock, 1);
    fs::write(&file, rules(&["Added", "Kept"])).unwrap();
    fs::write(file.with_file_name("b.yml"), rules(&["Second"])).unwrap();
    advance(&monitor, &clock, 3);
    assert_eq!(firing_names(&monitor), ["Added", "Kept", "Second", "Own"]);
    assert_eq!(firing_alerts(&monitor)[1], initial_alerts[0], "`Kept` has the same start");
    let has_thresholds =
        monitor.rules().unwrap().read(|rules| rules.status().any(|group| group.0 == "alerts.yml"));
    assert!(has_thresholds);
    assert!(monitor.stop());
    let kept_notices: Vec<_> = notices.try_iter().filter(|(rule, _)| rule == "Kept").collect();
    assert_eq!(kept_notices, [("Kept".to_owned(), AlertState::Firing)]);
}

#[test]
fn a_broken_or_missing_file_leaves_the_rules_running_and_degrades_health() {
    for (test, broken) in [("reload-broken", Some("groups: [")), ("reload-missing", None)] {
        let (config, file) = write_config_and_rules(test, &["Kept"]);
        fs::write(&config, "rules.files = ['a.yml']").unwrap();
        let (builder, clock) = manual_builder(&Registry::new());
        let monitor = builder.config_file(config).start().unwrap();
        advance(&monitor, &clock, 2);
        let initial_alerts = firing_alerts(&monitor);
        broken.map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text)).unwrap();
        advance(&monitor, &clock, 60);
        let report = monitor.health().report();
        assert_eq!((report.status, report.ready), (HealthState::Warning, true));
        let message = &report.degraded[0].what;
        assert!(
            message.contains("the previous rules stay in use") && message.contains(".yml"),
            "{message}"
        );
        fs::write(&file, rules(&["Kept"])).unwrap();
        advance(&monitor, &clock, 3);
        assert_eq!(monitor.health().status(), HealthState::Healthy);
        assert_eq!(firing_alerts(&monitor), initial_alerts);
    }
}

#[test]
fn a_running_engine_reloads_its_files() {
    let (config, file) = write_config_and_rules("reload-running", &["Old"]);
    let builder =
        Monitor::builder().registry(&Registry::new()).process_metrics(false).config_file(config);
    let monitor = builder.start_without_listener().unwrap();
    fs::write(&file, rules(&["New"])).unwrap();
    wait_until("the new rule fires", || firing_names(&monitor) == ["New"]);
}

#[test]
fn the_configuration_check_warns_of_a_rule_that_reads_beyond_the_retention() {
    let (config, file) = write_config_and_rules("retention", &["Short"]);
    assert!(!Config::check_file(&config).unwrap().1.contains("warning"));
    fs::write(file, rules(&["Long"]).replace("vector(1)", "'rate(a[5m] offset 1w)'")).unwrap();
    let description = Config::check_file(&config).unwrap().1;
    // One week and five minutes are 10,085 minutes.
    let warning = "warning: rule Long: it reads 10085m back, but the history keeps only 1d";
    assert!(description.contains(warning), "{description}");
}

#[test]
fn a_file_that_several_entries_match_is_loaded_once() {
    let (config, _) = write_config_and_rules("listed-twice", &["Once"]);
    fs::write(&config, "rules.files = ['a.yml', '*.yml', './a.yml']").unwrap();
    assert_eq!(Config::load(Some(&config)).unwrap().rules.load().unwrap().len(), 1);
}

#[test]
fn a_wildcard_without_files_stands_for_no_rules() {
    let config = config_file("empty-wildcard", "rules.files = ['alert-rules/*.yml']");
    let description = Config::check_file(&config).unwrap().1;
    assert!(description.contains("warning: no rule file matches"), "{description}");
    let (builder, clock) = manual_builder(&Registry::new());
    let monitor = builder.config_file(&config).start().unwrap();
    let group_count = || monitor.rules().unwrap().read(|rules| rules.status().count());
    assert_eq!(group_count(), 0);
    let directory = config.with_file_name("alert-rules");
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("a.yml"), rules(&["Added"])).unwrap();
    advance(&monitor, &clock, 3);
    assert_eq!(firing_names(&monitor), ["Added"]);
    fs::remove_file(directory.join("a.yml")).unwrap();
    advance(&monitor, &clock, 3);
    assert_eq!((group_count(), monitor.health().status()), (0, HealthState::Healthy));

    // A directory that cannot be listed may still hold rules.
    fs::remove_dir(&directory).unwrap();
    fs::write(&directory, "").unwrap();
    advance(&monitor, &clock, 3);
    assert_eq!(monitor.health().status(), HealthState::Warning);
}

#[test]
#[cfg(unix)]
fn a_file_that_was_briefly_a_pipe_is_reloaded() {
    let (config, file) = write_config_and_rules("reload-pipe", &["Old"]);
    let builder =
        Monitor::builder().registry(&Registry::new()).process_metrics(false).config_file(config);
    let monitor = builder.start_without_listener().unwrap();
    let next = file.with_file_name("next");
    assert!(std::process::Command::new("mkfifo").arg(&next).status().unwrap().success());
    fs::rename(&next, &file).unwrap();
    // Leak the monitor, so that a failing test does not wait for a blocked thread.
    let monitor = monitor.keep_running();
    wait_until("the pipe is reported", || {
        let degraded = monitor.health().report().degraded;
        degraded.iter().any(|problem| problem.what.contains("a.yml is not a regular file"))
    });
    fs::write(&next, rules(&["New"])).unwrap();
    fs::rename(&next, &file).unwrap();
    wait_until("the new rule fires", || firing_names(monitor) == ["New"]);
    monitor.stop();
}

#[test]
fn the_series_of_an_edited_recording_rule_end_when_the_new_ones_begin() {
    for offset in ["0s", "30s"] {
        let file = |team: &str| {
            let record = format!("{{record: 'node:load', expr: load, labels: {{team: {team}}}}}");
            let alert = |name| format!("{{alert: {name}, expr: 'sum(node:load) == 10'}}");
            let rules = [alert("Before"), record, alert("After")].join(", ");
            format!("groups: [{{name: g, query_offset: {offset}, rules: [{rules}]}}]")
        };
        let (config, path) = write_config_and_rules("reload-offset", &[]);
        fs::write(&path, file("storage")).unwrap();
        let registry = Registry::new();
        registry.gauge("load", "Load.").unwrap().set(10.0);
        let (builder, clock) = manual_builder(&registry);
        let monitor = builder.config_file(config).start().unwrap();
        advance(&monitor, &clock, 40);
        let initial_alerts = firing_alerts(&monitor);
        assert_eq!(initial_alerts.len(), 2);
        fs::write(&path, file("database")).unwrap();
        advance(&monitor, &clock, 40);
        assert_eq!(firing_alerts(&monitor), initial_alerts, "the sum was 10 throughout: {offset}");
    }
}
