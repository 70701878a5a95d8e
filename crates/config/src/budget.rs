//! The `[budget]` section. It is a field of [`SharedConfig`](super::SharedConfig), not of
//! [`Config`].

use super::error::KeyError;
use super::tables::settings;
use super::{Config, ConfigError};
use std::path::Path;
use tachometer_engine::{Budget, Error};

settings! {
    /// The `[budget]` section: limits on tachometer's total resource use in this process.
    pub struct BudgetConfig {
        /// The total memory for histories, queues and requests, in bytes. Each also has its own
        /// limit.
        #[serde(deserialize_with = "crate::size::optional_bytes")]
        pub memory: Option<usize>,
        /// The CPU time that the engine's own threads may use, as a fraction of one CPU.
        pub processor: Option<f64>,
    }
}

impl BudgetConfig {
    /// Loads this section from the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// # Errors
    /// See [`Config::load_all`].
    pub fn load(path: Option<&Path>) -> Result<BudgetConfig, ConfigError> {
        Config::load_all(path).map(|(_, shared)| shared.budget)
    }

    /// Sets the budget of this process. See [`Budget::apply`].
    ///
    /// # Errors
    /// Returns an error if a limit is below its minimum.
    pub fn apply(&self) -> Result<(), Error> {
        self.budget().apply()
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        self.budget().check().map_err(|error| KeyError::for_setting(&["budget"], error, &[]))
    }

    fn budget(&self) -> Budget {
        let budget = Budget::new();
        let budget = self.memory.map_or(budget, |bytes| budget.memory(bytes));
        self.processor.map_or(budget, |share| budget.processor(share))
    }
}
