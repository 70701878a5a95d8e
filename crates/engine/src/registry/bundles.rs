//! The declarations of a registry's bundles, by prefix.
//!
//! A declaration outlives its metrics, because the history still has their values for its panels.
//! But a program may use a new prefix for each job, so the prefixes without metrics are forgotten
//! whenever the number of prefixes has doubled, and exceeds [`MIN_PREFIXES_TO_PRUNE`].

use super::pruning::Pruning;
use crate::declaration::Bundle;
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_support::map::Map;

const MIN_PREFIXES_TO_PRUNE: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Bundles {
    by_prefix: Map<String, Declarations>,
    pruning: Pruning<MIN_PREFIXES_TO_PRUNE>,
    next_position: u64,
}

/// What was declared under one prefix.
#[derive(Debug, Default)]
struct Declarations {
    bundles: Vec<Arc<Bundle>>,
    /// The place of each of `bundles` in the registry's order of registration.
    positions: Vec<u64>,
    /// The source of each call of [`declare_once`](super::declare_once).
    sources: Vec<usize>,
    /// Whether a bundle was declared without a source, so that its metrics may never be registered.
    is_permanent: bool,
}

impl Bundles {
    /// Returns all declarations, in the order of their registration.
    pub(super) fn to_vec(&self) -> Vec<Arc<Bundle>> {
        let mut ordered = BTreeMap::new();
        for declared in self.by_prefix.values() {
            ordered.extend(declared.positions.iter().copied().zip(&declared.bundles));
        }
        ordered.into_values().cloned().collect()
    }

    #[cfg(feature = "derive")]
    pub(super) fn with_prefix(&self, prefix: &str) -> &[Arc<Bundle>] {
        self.by_prefix.get(prefix).map_or(&[], |declared| &declared.bundles)
    }

    pub(super) fn has_source(&self, source: usize, prefix: &str) -> bool {
        self.by_prefix.get(prefix).is_some_and(|declared| declared.sources.contains(&source))
    }

    /// Lists `bundle`, unless it is already listed or is one of tachometer's own.
    pub(super) fn add(&mut self, bundle: &Bundle, source: Option<usize>) {
        let declared = self.by_prefix.entry(bundle.prefix().to_owned()).or_default();
        declared.sources.extend(source);
        declared.is_permanent |= source.is_none();
        if !bundle.prefix().starts_with("tachometer_")
            && !declared.bundles.iter().any(|listed| listed.declares_the_same_as(bundle))
        {
            let bundle = Bundle::numbered_among(Arc::new(bundle.clone()), &declared.bundles);
            declared.bundles.push(bundle);
            declared.positions.push(self.next_position);
            self.next_position += 1;
        }
    }

    /// Forgets the prefixes that have no registered metric, if that is due.
    pub(super) fn prune_if_due(&mut self, is_registered: impl Fn(&str) -> bool) {
        self.pruning.run_if_due(self.by_prefix.len(), || {
            self.by_prefix.retain(|_, declared| {
                let mut series = declared.bundles.iter().flat_map(|bundle| bundle.series());
                declared.is_permanent || series.any(|series| is_registered(series.full_name()))
            });
            self.by_prefix.shrink_to_fit();
            self.by_prefix.len()
        });
    }
}
