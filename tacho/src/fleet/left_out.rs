//! Reports monitoring as degraded when a scrape succeeds but some of its series are left out.

use std::collections::BTreeMap;

use tachometer::Registry;
use tachometer::source::SourceStatus;
use tachometer_engine::diagnostics::{Condition, Level, Part, registry_condition};

/// One [`Condition`] for each target that has had series left out, by target name. The condition
/// logs the problem and shows it in the health report.
#[derive(Debug, Default)]
pub(super) struct LeftOutReporter(BTreeMap<String, Condition>);

impl LeftOutReporter {
    /// Raises the condition of each target whose last scrape left out series, and clears the
    /// conditions of the other targets. Only a target's first reason is reported.
    pub(super) fn report(&mut self, registry: &Registry, targets: &[SourceStatus]) {
        self.0.retain(|name, _| targets.iter().any(|target| target.name == *name));
        for SourceStatus { name, up, problem, left_out, .. } in targets {
            // Skip a reason that is also the target's `problem`, which is printed elsewhere and has
            // its own alert.
            let first_reason =
                left_out.iter().find(|(_, reason)| *up && Some(reason) != problem.as_ref());
            let Some((count, reason)) = first_reason else {
                if let Some(condition) = self.0.get(name) {
                    condition.clear();
                }
                continue;
            };
            let recovery_message = format!("target {name}: series are no longer left out");
            let new_condition = || registry_condition(registry, Part::Source, recovery_message);
            let effect = format!("target {name}: {count} series left out");
            self.0.entry(name.clone()).or_insert_with(new_condition).raise_with_log(
                Level::Warn,
                format_args!("{effect}; see the log"),
                format_args!("{effect}: {reason}"),
            );
        }
    }
}
