//! An application's custom bundle gets the same five artefacts as a built-in bundle: handles,
//! exported series, dashboards, rules and documentation.

use crate::artefacts::Artefacts;
use crate::drive;
use crate::drive::Recording;
use std::time::Duration;
use tachometer::declare::{Alert, Bound, PanelKind, PanelUnit, Severity};
use tachometer::{Counter, EnumFamily, FamilyOf, Gauge, Histogram, Registry, Unit, generate};
use test_support::{manual_engine, render_text};

tachometer::labels! {
    /// The grade of a sack of grain.
    pub enum Grade("grade") { Fine = "fine", Coarse = "coarse" }
}

tachometer::bundle! {
    /// Metrics of a mill.
    pub struct MillMetrics("mill_", "Mill") {
        "Grain":
        /// Sacks ground, by grade.
        pub sacks: EnumFamily<Counter, Grade> = "sacks_total" => asks("How much is ground?"), headline();
        /// Grinding a sack.
        pub grinding: Histogram = "grinding_seconds", unit(Unit::Nanoseconds) => asks("Is the mill slow?");
        "Water":
        /// The water's height behind the dam, by gate.
        pub water: FamilyOf<Gauge, [String; 1]> = "water_height", keys(["gate"])
            => asks("Is there enough water?"), titled("Water"),
               alert(Alert::when_beyond("MillDry", "mill_water_height", Bound::Below(0.5))
                   .hold(Duration::from_secs(30))
                   .severity(Severity::Critical)
                   .component("storage")
                   .summary("There is no water at {{ $labels.gate }}")
                   .action("Open the upper sluice.")),
               alert(Alert::when_beyond("MillUnread", "time() - timestamp(mill_water_height)", Bound::Above(90.0))
                   .component("storage")
                   .summary("Nobody reads the gauge of {{ $labels.gate }}")
                   .action("Look at the gauge.")
                   .plotted_apart("Since the last reading", "Is the water watched?", PanelUnit::Seconds));
    }
    derived {
        "Grain":
        /// Sacks per second over the last minute.
        "throughput" = "sum without (grade) (rate(mill_sacks_total[1m]))" => asks("How fast is it?"), titled("Throughput");
    }
}

/// Records a value through each handle of `MillMetrics`, and returns the bundle's artefacts.
fn artefacts() -> Artefacts {
    let registry = Registry::new();
    let recording = &mut Recording::default();
    let declared = MillMetrics::declaration();
    drive!(recording, &registry, MillMetrics { sacks, grinding, water });
    let scrape_text = render_text(&manual_engine(&registry));
    assert_eq!(*registry.bundles()[0], declared, "the registry must list the bundle");
    Artefacts::new(&declared, MillMetrics::NAMES, &scrape_text, &declared.to_markdown())
}

#[test]
fn a_custom_bundle_gets_all_artefacts() {
    let declared = MillMetrics::declaration();
    assert_eq!(artefacts().mismatches(&declared), [""; 0]);
    let dashboards = generate::grafana(std::slice::from_ref(&declared));
    let titles: Vec<_> = dashboards.iter().map(|dashboard| dashboard.title()).collect();
    assert_eq!(titles, ["Mill", "Fleet"], "the bundle gets its own dashboard");
    let kinds: Vec<_> = dashboards[0].panels().map(|panel| panel.kind).collect();
    // The panels are for three metrics, one derived series, and the alert `MillUnread`.
    let lines = PanelKind::Lines;
    assert_eq!(kinds, [lines, PanelKind::Heatmap, lines, lines, lines]);
}

/// Shows that `Artefacts::mismatches` finds differences, by corrupting each of the five artefacts.
#[test]
fn a_change_to_any_artefact_is_detected() {
    let (declared, original) = (MillMetrics::declaration(), artefacts());
    let assert_detected = |change: fn(&mut Artefacts), expected: &str| {
        let mut changed = original.clone();
        change(&mut changed);
        let mismatches = changed.mismatches(&declared);
        assert!(
            mismatches.iter().any(|mismatch| mismatch.contains(expected)),
            "{expected}: {mismatches:?}"
        );
    };
    assert_detected(|copy| copy.handles[1] = "grinding_ms".to_owned(), "handles");
    assert_detected(
        |copy| {
            copy.scrape_text =
                copy.scrape_text.replace("mill_sacks_total counter", "mill_sacks_total gauge")
        },
        "# TYPE",
    );
    assert_detected(
        |copy| copy.scrape_text = copy.scrape_text.replace("Grinding a sack.", "Milling."),
        "# HELP",
    );
    assert_detected(
        |copy| copy.scrape_text = copy.scrape_text.replace("gate=", "door="),
        "does not have the labels",
    );
    assert_detected(
        |copy| copy.scrape_text = copy.scrape_text.replace("grade=\"fine\"", "grade=\"odd\""),
        "not in Label",
    );
    assert_detected(
        |copy| copy.scrape_text += "# TYPE mill_rats gauge\n",
        "mill_rats, which is not declared",
    );
    assert_detected(
        |copy| copy.dashboards = copy.dashboards.replace("\"Water\"", "\"Wine\""),
        "no panel \"Water\"",
    );
    // The next four changes hit the panel "Since the last reading". That panel belongs to an alert,
    // so its unit and expression differ from those of the alert's series.
    assert_detected(
        |copy| copy.dashboards = copy.dashboards.replace("\"unit\":\"s\"", "\"unit\":\"short\""),
        "\"Since the last reading\" is in \"short\", not s",
    );
    assert_detected(
        |copy| {
            copy.builtin_dashboard =
                copy.builtin_dashboard.replace("\"unit\":\"seconds\"", "\"unit\":\"number\"")
        },
        "the dashboard has \"number\", not \"seconds\"",
    );
    assert_detected(
        |copy| {
            copy.builtin_dashboard =
                copy.builtin_dashboard.replace("time() - timestamp", "timestamp")
        },
        "the dashboard has [\"timestamp",
    );
    assert_detected(
        |copy| copy.documentation = copy.documentation.replace("in seconds, from", "in days, from"),
        "the documentation has no \"*Since the last reading*",
    );
    assert_detected(
        |copy| copy.dashboards = copy.dashboards.replace("\"value\":0.5", "\"value\":0.6"),
        "no threshold of MillDry",
    );
    assert_detected(
        |copy| copy.rules = copy.rules.replace("< 0.5", "< 0.4"),
        "no rule matches the alert MillDry",
    );
    assert_detected(
        |copy| copy.rules = copy.rules.replace("for: 30s", "for: 31s"),
        "no rule matches the alert MillDry",
    );
    assert_detected(
        |copy| copy.rules = copy.rules.replace("severity: critical", "severity: warning"),
        "no rule matches the alert",
    );
    assert_detected(
        |copy| copy.rules = copy.rules.replace("[1m]", "[2m]"),
        "no rule records mill_throughput",
    );
    assert_detected(
        |copy| copy.documentation = copy.documentation.replace("mill_grinding", "mill_grounding"),
        "documentation lacks",
    );
    assert_detected(
        |copy| copy.documentation = copy.documentation.replace("upper sluice", "lower sluice"),
        "documentation lacks MillDry",
    );
}
