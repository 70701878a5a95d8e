//! How the gauges of a registry are declared to be combined when an export removes a label.

use super::Registry;
use crate::declaration::{Bundle, Combine};
use std::sync::Arc;
use tachometer_support::map::Map;
use tachometer_support::sync::ForkLock;

/// The declared combination of each gauge that has one, by name.
pub(crate) type Combinations = Map<String, Combine>;

/// A registry's combinations. Exports share them, because the last export can outlive the registry.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedCombinations(Arc<ForkLock<Arc<Combinations>>>);

impl SharedCombinations {
    /// Returns the same `Arc` as the last call, unless the combinations have changed.
    #[cfg(feature = "sums")]
    pub(crate) fn current(&self) -> Arc<Combinations> {
        self.0.lock().clone()
    }
}

/// Returns the name and the combination of each gauge for which `bundle` declares one.
pub fn combinations_of(bundle: &Bundle) -> Vec<(String, Combine)> {
    let mut all = Vec::new();
    for series in bundle.series() {
        all.extend(series.combination().map(|how| (series.full_name().to_owned(), how)));
    }
    all
}

/// Declares how the gauge `name` is combined, unless that is already declared.
pub fn declare_combination(registry: &Registry, name: &str, how: Combine) {
    let mut all = registry.inner.combinations.0.lock();
    if !all.contains_key(name) {
        Arc::make_mut(&mut all).insert(name.to_owned(), how);
    }
}
