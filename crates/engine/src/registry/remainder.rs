//! The metrics for which a program records a remainder itself.
//!
//! Most values of one label share the remainder's series, and a few have series of their own for a
//! while. Exports need to know this, so that totals stay right when those series begin and end.

use super::Registry;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

/// The arguments of [`declare_remainder`].
#[derive(Debug)]
#[cfg_attr(not(feature = "sums"), expect(dead_code))]
pub(crate) struct DeclaredRemainder {
    pub(crate) label: String,
    pub(crate) metrics: BTreeSet<String>,
}

/// A registry's declaration. Exports share it, because the last export can outlive the registry.
pub(crate) type SharedRemainder = Arc<OnceLock<DeclaredRemainder>>;

/// Declares that the values of `label` move between a remainder and series of their own, in these
/// counters and histograms. Call this before registering their series. A registry has one such
/// declaration, so later calls do nothing.
#[inline]
pub fn declare_remainder(registry: &Registry, label: &str, metrics: BTreeSet<String>) {
    let _ = registry.inner.remainder.set(DeclaredRemainder { label: label.to_owned(), metrics });
}
