//! The `[health]` section.

use super::schema::settings;
use serde::{Deserialize, Serialize};
#[cfg(feature = "health")]
use tachometer_alerting::health::{Health, HealthBuilder, HealthState};

settings! {
    /// The `[health]` section, which configures the health endpoints. See `Health` (feature
    /// `health`).
    pub struct HealthConfig {
        /// The least severe state in which `/health` responds with status 503.
        pub unhealthy_from: HealthLevel = HealthLevel::Critical,
        /// The least severe state in which the process is reported as not ready.
        pub unready_from: HealthLevel = HealthLevel::Failing,
    }
}

/// A health state other than healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum HealthLevel {
    /// The component works but needs attention.
    Warning,
    /// The component is degraded.
    Critical,
    /// The component does not work, or its state is unknown.
    Failing,
}

/// Requires the `health` feature.
#[cfg(feature = "health")]
impl HealthConfig {
    /// Returns a health builder with these settings. The application can add its own checks to the
    /// builder before calling `start`.
    ///
    /// ```
    /// use tachometer::{Engine, Registry, config::Config, health::HealthState};
    /// let config = Config::parse("[health]\nunhealthy_from = \"warning\"")?;
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// engine.refresh();
    /// let health = config.health.builder().start(&engine)?;
    /// assert_eq!(health.status(), HealthState::Healthy);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn builder(&self) -> HealthBuilder {
        let state = |level| match level {
            HealthLevel::Warning => HealthState::Warning,
            HealthLevel::Critical => HealthState::Critical,
            HealthLevel::Failing => HealthState::Failing,
        };
        Health::builder()
            .unhealthy_from(state(self.unhealthy_from))
            .unready_from(state(self.unready_from))
    }
}
