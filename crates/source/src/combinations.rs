//! Declares how exports combine the polled gauges of the ready-made bundles. A scrape does not carry
//! that declaration, and without it a dropped label would add up IDs and states.

use super::Samples;
use std::collections::HashMap;
use std::sync::LazyLock;
use tachometer_engine::adapter::{combinations_of, declare_combination};
use tachometer_engine::{Combine, Registry};

static READY_MADE: LazyLock<HashMap<String, Combine>> = LazyLock::new(|| {
    tachometer_catalogue::declarations().iter().flat_map(combinations_of).collect()
});

/// Declares the combination of each metric of `samples` that a ready-made bundle has.
pub(super) fn declare_ready_made(registry: &Registry, samples: &Samples) {
    for family in &samples.families {
        if let Some(how) = READY_MADE.get(&family.name) {
            declare_combination(registry, &family.name, *how);
        }
    }
}
