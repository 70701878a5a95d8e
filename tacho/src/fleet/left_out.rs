//! Reports the series that are left out of successful scrapes as degraded monitoring.

use std::collections::BTreeMap;

use tachometer::Registry;
use tachometer::source::SourceStatus;
use tachometer_engine::diagnostics::{Condition, Level, Part, registry_condition};

/// The condition of each target that has had series left out.
#[derive(Debug, Default)]
pub(super) struct LeftOut(BTreeMap<String, Condition>);

impl LeftOut {
    pub(super) fn report(&mut self, registry: &Registry, targets: &[SourceStatus]) {
        self.0.retain(|name, _| targets.iter().any(|target| target.name == *name));
        for SourceStatus { name, up, problem, left_out, .. } in targets {
            // A `problem` is already printed, and has its own alert.
            let first = left_out.iter().find(|(_, why)| *up && Some(why) != problem.as_ref());
            let Some((count, why)) = first else {
                self.0.get(name).into_iter().for_each(Condition::clear);
                continue;
            };
            let recovery = format!("target {name}: series are no longer left out");
            let new = || registry_condition(registry, Part::Source, recovery);
            let what = format!("target {name}: {count} series left out: {why}");
            self.0.entry(name.clone()).or_insert_with(new).raise(Level::Warn, what);
        }
    }
}
