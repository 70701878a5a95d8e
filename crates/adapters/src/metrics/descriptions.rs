//! Skips repeated descriptions without locking or allocating. A macro that has a `description:`
//! describes its metric each time it runs.

use crate::cache::{Cache, HASHER};
use crate::registrar::{Conversion, Registrar};
use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_engine::Kind;

/// Stands for any description of a metric that is in use. No hash of a description has this value.
const IN_USE: u64 = 0;

/// The hash of the last description of each metric, or [`IN_USE`].
#[derive(Debug)]
pub(super) struct Descriptions(Cache<(Kind, Box<str>), Arc<AtomicU64>>);

impl Descriptions {
    pub(super) fn new() -> Descriptions {
        Descriptions(Cache::new())
    }

    /// Passes a description to `registrar`, unless it would have no effect.
    pub(super) fn describe(
        &self,
        registrar: &Registrar,
        kind: Kind,
        name: &str,
        help: &str,
        conversion: Option<Conversion>,
    ) {
        let hash = HASHER.hash_one(name);
        let is_key = |key: &(Kind, Box<str>)| key.0 == kind && *key.1 == *name;
        let unit = conversion.map(|Conversion { unit, scale, .. }| (unit as u8, scale.to_bits()));
        let description = HASHER.hash_one((help, unit)) | 1;
        // Acquire, with the release below: the registrar has the description that is skipped.
        let last = self.0.with(hash, is_key, |last| last.load(Ordering::Acquire));
        if last == Some(description) || last == Some(IN_USE) {
            return;
        }
        let is_in_use = registrar.describe(kind, name, help, conversion);
        let new = if is_in_use { IN_USE } else { description };
        let create = || Some((Arc::default(), Some((kind, name.into()))));
        self.0.with_or_insert(hash, is_key, |last| last.store(new, Ordering::Release), create);
    }
}
