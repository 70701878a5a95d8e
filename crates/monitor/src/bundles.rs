//! The rules of a registry's bundles. A *bundle* is a set of metrics that is declared together with
//! its alerts.

use std::collections::BTreeMap;
use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::{EngineExt as _, EngineHandle, is_registered};
use tachometer_engine::{Engine, Registry};
use tachometer_rules::RuleFile;

/// Converts bundles to rule files, and reports those whose rules are invalid.
#[derive(Debug)]
pub(crate) struct BundleRules {
    engine: EngineHandle,
    /// The conditions that report invalid rules, by bundle ID. A bundle gets an entry when its
    /// rules are first found to be invalid.
    invalid: BTreeMap<String, Condition>,
}

impl BundleRules {
    pub(crate) fn new(engine: &Engine) -> BundleRules {
        BundleRules { engine: engine.handle(), invalid: BTreeMap::new() }
    }

    /// Returns the rules of the bundles in `registry`.
    ///
    /// The series of an unregistered bundle are absent on purpose, so the bundle's alerts for
    /// absent data are omitted.
    pub(crate) fn files(&mut self, registry: &Registry) -> Vec<RuleFile> {
        let bundles = registry.bundles();
        let files = bundles.iter().filter_map(|bundle| {
            if has_metrics(registry, bundle) {
                self.file(bundle)
            } else {
                self.file(&Bundle::clone(bundle).where_present())
            }
        });
        files.filter(|file| !file.groups().is_empty()).collect()
    }

    fn file(&mut self, bundle: &Bundle) -> Option<RuleFile> {
        let id = bundle.id();
        let report = |error| {
            let new_condition =
                || self.engine.condition(Part::Rules, format!("the rules of {id} are valid"));
            let message = format!("the rules of {id} are not evaluated: {error}");
            self.invalid
                .entry(id.clone())
                .or_insert_with(new_condition)
                .raise(Level::Warn, message);
        };
        let file = RuleFile::of_bundles(&format!("{id}.yml"), [bundle]).map_err(report).ok()?;
        if let Some(condition) = self.invalid.get(&id) {
            condition.clear();
        }
        Some(file.sampled_every(self.engine.interval()))
    }
}

/// Returns one flag for each bundle that `registry` has ever had: whether it is still registered.
/// The bundles' rules need reloading only when these flags change.
pub(crate) fn registered_flags(registry: &Registry) -> Vec<bool> {
    registry.bundles().iter().map(|bundle| has_metrics(registry, bundle)).collect()
}

/// Whether any metric of `bundle` is still registered.
fn has_metrics(registry: &Registry, bundle: &Bundle) -> bool {
    bundle.series().iter().any(|series| is_registered(registry, series.full_name()))
}
