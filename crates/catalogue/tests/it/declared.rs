//! Checks that the generated files in the repository match the declarations. `TACHOMETER_BLESS=1`
//! regenerates them.

use std::path::Path;
use tachometer::declare::Bundle;
use tachometer::rules::RuleFile;

/// Asserts that the file at `path`, relative to the repository's root, contains `generated`. If
/// `TACHOMETER_BLESS` is set, the file is rewritten first.
fn assert_current(path: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    if std::env::var_os("TACHOMETER_BLESS").is_some() {
        std::fs::write(&path, generated).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == generated,
        "{} is out of date; regenerate it by running this test with TACHOMETER_BLESS=1",
        path.display()
    );
}

/// Every expression in the built-in bundles parses, and all alert and series names are unique.
#[test]
fn all_bundles_have_valid_rules_and_unique_names() {
    let bundles = tachometer::catalogue::declarations();
    let file = RuleFile::of_bundles("all.yml", &bundles).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(file.groups().iter().filter(|group| group.rules().is_empty()).count(), 0);
    let mut names = std::collections::HashSet::new();
    for bundle in &bundles {
        for series in bundle.series() {
            assert!(names.insert(series.full_name().to_owned()), "{} twice", series.full_name());
            for (step, _) in series.steps() {
                assert!(names.insert(step.to_owned()), "{step} twice");
            }
            assert!(!series.question().is_empty(), "{}: no question", series.full_name());
            for target in series.panels().into_iter().flat_map(|panel| panel.targets) {
                let text = target.expression("1m");
                tachometer::query::Query::parse(&text)
                    .unwrap_or_else(|error| panic!("{text}: {error}"));
            }
        }
        for alert in bundle.alerts() {
            assert!(names.insert(alert.name.to_owned()), "{} twice", alert.name);
            assert!(!alert.summary.is_empty() && !alert.action.is_empty(), "{}", alert.name);
            assert!(!alert.component.is_empty(), "{}", alert.name);
        }
    }
}

/// A rate over the panel's short window can stay far above a limit on a five-minute average.
#[test]
fn hotstuff_limits_on_five_minute_averages_are_not_drawn_over_shorter_rates() {
    let bundles = tachometer::catalogue::hotstuff2::HotStuffMetrics::declarations();
    let panels = bundles.iter().flat_map(Bundle::series).flat_map(|series| series.panels());
    let mut misleading = Vec::new();
    for panel in panels.filter(|panel| !panel.thresholds.is_empty()) {
        let has = |range| panel.targets.iter().any(|one| one.expression("4s").contains(range));
        if has("[5m]") && has("[4s]") {
            misleading.push(panel.title);
        }
    }
    assert_eq!(misleading, [""; 0]);
}

#[test]
fn bundle_documentation_is_current() {
    let bundles = tachometer::catalogue::declarations();
    let mut index = "# The catalogue\n\nThese pages list the metrics, derived series and alerts of the bundles in \
                     `tachometer::catalogue`. Each page is generated from the bundle's declaration, from which `tacho generate` \
                     also writes dashboards and rule files.\n\n| Bundle | Description | Series | Alerts |\n|---|---|---|---|\n".to_owned();
    let mut expected_files =
        ["README.md", "alerts.md", "tachometer.md"].map(str::to_owned).to_vec();
    assert_current("docs/catalogue/alerts.md", &crate::alerts_page::markdown());
    for bundle in &bundles {
        let file = format!("{}.md", bundle.id());
        assert_current(&format!("docs/catalogue/{file}"), &bundle.to_markdown());
        let (series, alerts) = (bundle.series().len(), bundle.alerts().count());
        index += &format!(
            "| [{}]({file}) | {} | {series} | {alerts} |\n",
            bundle.title(),
            bundle.help()
        );
        expected_files.push(file);
    }
    index += "\n[tachometer's own metrics](tachometer.md) have a separate page, and so have [the roles of alerts and the alerts outside the bundles](alerts.md).\n\n\
              A panel from a histogram's *quantiles* plots this for 0.5, 0.99 and 0.999. The second half reads classic histograms.\n\n\
              ```promql\nhistogram_quantile(0.99, sum(rate(NAME[1m]))) or histogram_quantile(0.99, sum by (le) (rate(NAME_bucket[1m])))\n```\n";
    assert_current("docs/catalogue/README.md", &index);
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/catalogue");
    for entry in std::fs::read_dir(directory).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(expected_files.contains(&name), "docs/catalogue/{name} belongs to no bundle");
    }
}

/// Checks the documentation of the self-monitoring metrics of all crates.
#[test]
fn self_monitoring_documentation_is_current() {
    let mut page = "# tachometer\n\ntachometer records these metrics about itself in the engine's registry, unless \
                    `EngineBuilder::own_metrics` disables them. A component's series appear when it starts. In addition, \
                    `tachometer_rejected_records_total` counts the updates of `static` handles that could not be registered. \
                    This page is generated from the declarations.\n"
        .to_owned();
    let all = [
        tachometer_engine::runtime::self_monitoring_declarations(),
        tachometer_history::self_monitoring_declarations(),
        tachometer_serve::self_monitoring_declarations(),
        tachometer_push::self_monitoring_declarations(),
        tachometer_source::self_monitoring_declarations(),
        tachometer_alerting::rules::status::self_monitoring_declarations(),
        tachometer_alerting::notify::self_monitoring_declarations(),
        tachometer_alerting::health::self_monitoring_declarations(),
    ];
    for bundle in all.iter().flatten() {
        let markdown = bundle.to_markdown();
        // Skip the bundle's title and introduction, which precede its first section.
        for line in markdown[markdown.find("\n## ").unwrap()..].lines() {
            // No dashboard shows these bundles, so skip the last column, which has the panels.
            let row = line.strip_suffix(" |").and_then(|row| row.rsplit_once(" | "));
            page += match row {
                Some((cells, _)) => &line[..cells.len() + " |".len()],
                None if line.starts_with("|---") => &line["|---".len()..],
                None => line,
            };
            page.push('\n');
        }
    }
    assert_current("docs/catalogue/tachometer.md", &page);
}

#[test]
fn documentation_lists_every_series_question_and_alert() {
    let check = |bundle: &Bundle| {
        let page = bundle.to_markdown();
        for series in bundle.series() {
            let row =
                page.lines().find(|line| line.starts_with(&format!("| `{}`", series.full_name())));
            let row = row.unwrap_or_else(|| panic!("{} is not on its page", series.full_name()));
            assert!(
                row.contains(series.question()) && row.contains(&series.panel().title),
                "{row}"
            );
            for panel in series.panels() {
                assert!(row.contains(&panel.title) && row.contains(&panel.question), "{row}");
            }
        }
        for alert in bundle.alerts() {
            assert!(
                page.contains(&format!("### {}", alert.name)) && page.contains(alert.action),
                "{}",
                alert.name
            );
        }
    };
    for bundle in &tachometer::catalogue::declarations() {
        check(bundle);
    }
}
