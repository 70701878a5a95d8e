//! Checks that `docs/consensus/paging.md`, which operators read during an incident, has a row for each built-in page.

use std::collections::BTreeSet;
use tachometer::catalogue::declarations;
use tachometer::declare::Severity;
use tachometer_catalogue::unbundled::{self, configured};

const MANUAL: &str = include_str!("../../../../docs/consensus/paging.md");

/// Returns the name and the severity of each built-in alert.
fn built_in() -> Vec<(String, Severity)> {
    let mut alerts = Vec::new();
    for bundle in declarations() {
        alerts.extend(bundle.alerts().map(|alert| (alert.name.to_owned(), alert.severity)));
    }
    alerts.extend(unbundled::ALL.map(|alert| (alert.meaning.name.to_owned(), alert.severity)));
    for derived in configured::DERIVED {
        let &(_, inherited) = alerts.iter().find(|(name, _)| name == derived.from).unwrap();
        alerts.push((derived.name.to_owned(), derived.severity.unwrap_or(inherited)));
    }
    alerts
}

/// Returns the code spans of `text` that are written like the name of an alert.
fn alert_names(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2).filter(|span| {
        span.starts_with(char::is_uppercase) && span.chars().all(char::is_alphanumeric)
    })
}

#[test]
fn the_rows_are_those_of_the_alerts_that_page() {
    let first_cells = MANUAL.lines().filter_map(|line| line.strip_prefix('|')?.split('|').next());
    let rows = BTreeSet::from_iter(first_cells.flat_map(alert_names));
    let alerts = built_in();
    let pages = alerts.iter().filter(|(_, severity)| *severity >= Severity::Critical);
    let pages = BTreeSet::from_iter(pages.map(|(name, _)| name.as_str()));
    assert_eq!(Vec::from_iter(pages.difference(&rows).copied()), [""; 0], "these have no row");
    assert_eq!(Vec::from_iter(rows.difference(&pages).copied()), [""; 0], "these do not page");
}

#[test]
fn each_alert_that_is_named_exists() {
    let alerts = built_in();
    for named in alert_names(MANUAL) {
        assert!(alerts.iter().any(|(name, _)| name == named), "{named} is no built-in alert");
    }
}
