//! Adapts the built-in rules to a server that may not be Prometheus.

use crate::rules::{Rule, RuleFile};
use tachometer_catalogue::served::{CLIENT_ALERTS, LATE_REQUESTS, portable_late_rules};
use tachometer_query::Query;

/// Replaces the functions for native histograms, which VictoriaMetrics lacks. The rules must still be as their
/// bundles declare them.
pub fn make_portable(files: &mut [RuleFile]) {
    for group in files.iter_mut().flat_map(|file| &mut file.groups) {
        if let Some(index) = group.rules.iter().position(|rule| rule.name == LATE_REQUESTS) {
            let portable = portable_late_rules().map(|(name, expression)| {
                let query = Query::parse(&expression).expect("the rule is valid");
                Rule::recording(name.to_owned(), query)
            });
            group.rules.splice(index..=index, portable);
            // The portable rules may round the share with which the description begins down.
            for alert in group.rules.iter_mut().filter(|rule| CLIENT_ALERTS.contains(&rule.name()))
            {
                alert.prefix_description("{{ if lt $value 1.0 }}At least {{ end }}");
            }
        }
    }
}
