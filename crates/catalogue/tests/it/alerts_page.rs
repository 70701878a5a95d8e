//! Generates the page on the roles of alerts, and on the alerts that belong to no bundle.

use tachometer_catalogue::labels::CLUSTER_LABELS;
use tachometer_catalogue::meaning::{CLUSTER_ALERTS, Role, names};
use tachometer_catalogue::unbundled::{self, Declaration, configured};

/// The roles whose alerts are listed by name.
const ROLES: [(Role, &str); 4] = [
    (Role::Outage, "Outage: a group commits nothing"),
    (Role::Damage, "Damage: data is lost or may have diverged"),
    (Role::Consequence, "Consequence: a page that follows from an outage"),
    (Role::Symptom, "Symptom: a warning that points to no cause"),
];

fn list(names: &[&str]) -> String {
    format!("`{}`", names.join("`, `"))
}

pub fn markdown() -> String {
    let mut page = format!(
        "# Roles and other alerts\n\nThis page is generated from the declarations.\n\n## Roles\n\n\
         The labels {} identify a cluster, unless you [give labels other roles](../consensus/diagnosis.md#who-should-be-there). \
         [Alertmanager](../monitoring/notifications.md#through-alertmanager) groups the alerts that match `{CLUSTER_ALERTS}` by cluster, \
         and any other by its name too. Some have a further role:\n\n| Role | Alerts |\n|---|---|\n",
        list(&CLUSTER_LABELS)
    );
    for (role, text) in ROLES {
        page += &format!("| {text} | {} |\n", list(&names(role)));
    }

    page += "\n## Alerts of thresholds\n\nEach is the alert of a bundle with the limit of a [threshold](../monitoring/alerts.md#thresholds).\n\n\
             | Alert | Derived from | Severity |\n|---|---|---|\n";
    for configured::Derived { name, from, severity } in configured::DERIVED {
        let severity = severity.map_or("the same".to_owned(), |it| format!("`{}`", it.as_str()));
        page += &format!("| `{name}` | `{from}` | {severity} |\n");
    }

    page += "\n## Alerts outside the bundles\n";
    for alert in &unbundled::ALL {
        page += &section(alert);
    }
    page
}

fn section(alert: &Declaration) -> String {
    let mut text = format!(
        "\n### {}\n\nRaised by {}. Severity `{}`",
        alert.meaning.name,
        alert.raised_by,
        alert.severity.as_str()
    );
    if !alert.component.is_empty() {
        text += &format!(", component `{}`", alert.component);
    }
    for (span, lead_in) in [(alert.hold, "fires after"), (alert.keep_firing, "keeps firing for")] {
        if !span.is_zero() {
            text += &format!(", {lead_in} {} s", span.as_secs());
        }
    }
    text += &format!(".\n\n{}.\n", alert.summary);
    for (lead_in, paragraph) in [("", alert.description), ("**What to do.** ", alert.action)] {
        if !paragraph.is_empty() {
            text += &format!("\n{lead_in}{paragraph}\n");
        }
    }
    text
}
