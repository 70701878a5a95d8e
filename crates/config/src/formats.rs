//! The `[formats]` section. It is a field of [`SharedConfig`](super::SharedConfig), not of
//! [`Config`].

use super::tables::settings;
use super::{Config, ConfigError};
use std::path::Path;

settings! {
    /// The `[formats]` section: optional parts of the exposition formats, for both scrapes and
    /// pushes.
    pub struct FormatsConfig {
        /// Whether OpenMetrics output includes `_created` lines, which give the start time of each
        /// counter and histogram.
        pub created: bool = true,
    }
}

impl FormatsConfig {
    /// Loads this section from the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// # Errors
    /// See [`Config::load_all`].
    pub fn load(path: Option<&Path>) -> Result<FormatsConfig, ConfigError> {
        Config::load_all(path).map(|(_, shared)| shared.formats)
    }

    /// Applies these settings to all listeners and push targets that this process creates
    /// afterwards.
    ///
    /// ```
    /// use tachometer::config::FormatsConfig;
    /// use tachometer::{Encoder, Engine, OpenMetricsEncoder, Registry};
    /// FormatsConfig { created: false }.apply();
    /// let registry = Registry::new();
    /// registry.counter("requests_total", "Requests.")?;
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let page = OpenMetricsEncoder::new().to_vec(&engine.refresh());
    /// assert!(!String::from_utf8_lossy(&page).contains("_created"));
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn apply(&self) {
        tachometer_export::created_by_default(self.created);
    }
}
