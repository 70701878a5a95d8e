//! The sections that are no fields of [`Config`], as programs that put one together by themselves name all of its fields.

use super::{BudgetConfig, Config, ConfigError, FormatsConfig, QueriesConfig};
use std::path::Path;
use tachometer_engine::Error;

/// The process-wide sections that are not fields of [`Config`].
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct SharedConfig {
    /// Query limits and language options.
    pub queries: QueriesConfig,
    /// The total memory and CPU budget.
    pub budget: BudgetConfig,
    /// Optional parts of the exposition formats.
    pub formats: FormatsConfig,
}

impl SharedConfig {
    /// Applies all of these sections to the process. Call this before creating listeners, push
    /// targets and rules.
    ///
    /// # Errors
    /// Returns an error if a budget limit is below its minimum.
    pub fn apply(&self) -> Result<(), Error> {
        #[cfg(feature = "promql")]
        self.queries.apply();
        self.formats.apply();
        self.budget.apply()
    }
}

impl Config {
    /// Loads all sections from the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// # Errors
    /// See [`Config::load`].
    pub fn load_all(path: Option<&Path>) -> Result<(Config, SharedConfig), ConfigError> {
        Config::load_with(path).map(|(_, (config, shared, _))| (config, shared))
    }
}
