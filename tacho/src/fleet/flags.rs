//! A metric that has a series only for the targets of which something is true.

use std::collections::{BTreeMap, BTreeSet};

use tachometer::limits::MAX_FAMILY_LIMIT;
use tachometer::{Combine, FamilyOf, Gauge, Registry};
use tachometer_engine::adapter::{declare_combination, giving_way};

#[derive(Debug)]
pub(super) struct Flags {
    family: FamilyOf<Gauge, [String; 1]>,
    raised: BTreeMap<String, Gauge>,
}

impl Flags {
    pub(super) fn register(
        registry: &Registry,
        name: &'static str,
        help: &'static str,
    ) -> Result<Self, tachometer::Error> {
        declare_combination(registry, name, Combine::Max);
        let registry = giving_way(registry);
        let family =
            registry.metric(name, help).limit(MAX_FAMILY_LIMIT).keys(["instance"]).family_of()?;
        Ok(Self { family, raised: BTreeMap::new() })
    }

    /// Sets the series of `targets` to 1, and ends the others.
    pub(super) fn set(&mut self, targets: &BTreeSet<&str>) {
        self.raised.retain(|name, gauge| {
            let stays = targets.contains(name.as_str());
            // A series outlasts its handle by some snapshots.
            gauge.set(f64::from(stays));
            stays
        });
        for &name in targets {
            if !self.raised.contains_key(name) {
                let gauge = self.family.member([name]);
                gauge.set(1.0);
                self.raised.insert(name.to_owned(), gauge);
            }
        }
    }
}
