//! The time after which a canary's attempt is late.

use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::thresholds::DEFAULT_LATENCY;
use tachometer_engine::Registry;
use tachometer_engine::adapter::{attached, scope_without_overridden};
use tachometer_support::sync::Mutex;

/// A canary's own latency, or one that it shares with its registry, whose monitor may start later.
#[derive(Debug, Default)]
pub struct Latency(Mutex<Option<Duration>>);

impl Latency {
    pub(super) fn new(registry: &Registry, own: Option<Duration>) -> Arc<Latency> {
        if own.is_some() { Arc::new(Latency(Mutex::new(own))) } else { Latency::shared(registry) }
    }

    /// Returns the latency that all scopes of `registry` share.
    pub fn shared(registry: &Registry) -> Arc<Latency> {
        let unscoped = scope_without_overridden(registry, registry.constant_labels());
        attached(&unscoped, "", Latency::default)
    }

    /// Returns the stated latency, or the default.
    pub fn get(&self) -> Duration {
        self.0.lock().unwrap_or(Duration::from_secs_f64(DEFAULT_LATENCY))
    }
}

/// Sets the latency of those canaries of `registry` that have none of their own. This is for the monitor,
/// and is not part of the public API.
pub fn expect_latency(registry: &Registry, latency: Duration) {
    *Latency::shared(registry).0.lock() = Some(latency);
}
