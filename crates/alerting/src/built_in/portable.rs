//! Adapts the built-in rules to a server that may not be Prometheus.

use crate::rules::RuleFile;
use tachometer_catalogue::served::{LATE_REQUESTS, portable_late_requests};
use tachometer_query::Query;
use tachometer_query::syntax::Inspect as _;

/// Replaces the functions for native histograms, which VictoriaMetrics lacks. The rules must still be as their
/// bundles declare them.
pub fn make_portable(files: &mut [RuleFile]) {
    let portable = Query::parse(&portable_late_requests("15s")).expect("the rule is valid");
    for group in files.iter_mut().flat_map(|file| &mut file.groups) {
        for rule in &mut group.rules {
            if rule.name == LATE_REQUESTS {
                rule.set_expression(portable.root());
            }
        }
    }
}
