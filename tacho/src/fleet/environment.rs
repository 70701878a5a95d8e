//! The clock and the scrapes of a fleet, which the cluster drill replaces.

use std::sync::Arc;

use tachometer::config::SourceConfig;
use tachometer::source::Source;
use tachometer::{Clock as _, ManualClock};

use super::targets::TargetConfigs;
use crate::time;

/// Supplies the sources of a fleet's targets.
pub trait Scraper: Send + Sync {
    /// Returns the source to poll instead of the one that `config` describes.
    fn source(&self, name: &str, config: &SourceConfig) -> anyhow::Result<Box<dyn Source>>;

    /// Called when the fleet is about to apply `targets`.
    fn note_targets(&self, _targets: &TargetConfigs) {}
}

/// The default is the system's clock, and the configured sources.
#[derive(Clone, Default)]
pub(super) struct Environment {
    pub(super) clock: Option<ManualClock>,
    pub(super) scraper: Option<Arc<dyn Scraper>>,
}

impl Environment {
    /// Returns the Unix time in milliseconds.
    pub(super) fn now_ms(&self) -> i64 {
        self.clock.as_ref().map_or_else(time::now_ms, |clock| time::to_ms(clock.now().unix))
    }
}
