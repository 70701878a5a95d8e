//! The `[scrape]` section. It is a field of [`SharedConfig`](super::SharedConfig).

use super::error::KeyError;
use super::tables::settings;
use std::collections::BTreeMap;
#[cfg(feature = "http")]
use {
    tachometer_engine::Error,
    tachometer_serve::{ListenerBuilder, configure},
};

settings! {
    /// The `[scrape]` section: what `/metrics` returns.
    #[non_exhaustive]
    pub struct ScrapeConfig {
        /// For each label, the metrics whose counters and histograms are summed over it. An entry
        /// is a metric name, or a prefix followed by `*`. See `ListenerBuilder::sum_over`.
        pub sum_over: BTreeMap<String, Vec<String>>,
    }
}

impl ScrapeConfig {
    /// Applies these settings to all listeners, responders and routers that this process creates
    /// afterwards. Requires the `http` feature.
    ///
    /// # Errors
    /// Returns an error if a label or a metric pattern is invalid.
    #[cfg(feature = "http")]
    pub fn apply(&self) -> Result<(), Error> {
        configure::sum_in_all_listeners(self.builder())
    }

    #[cfg(feature = "http")]
    fn builder(&self) -> ListenerBuilder {
        let add = |builder: ListenerBuilder, (label, metrics): (&String, _)| {
            builder.sum_over(label, metrics)
        };
        self.sum_over.iter().fold(ListenerBuilder::default(), add)
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        #[cfg(feature = "http")]
        configure::check_settings(&self.builder())
            .map_err(|error| KeyError::for_setting(&["scrape"], error, &[]))?;
        Ok(())
    }
}
