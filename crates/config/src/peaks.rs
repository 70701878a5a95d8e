//! The `[peaks]` section. It is a field of [`SharedConfig`](super::SharedConfig).

use super::Span;
use super::error::{KeyError, set_if_some};
use super::tables::settings;
use tachometer_engine::naming::check_peaks;
use tachometer_engine::runtime::configure_peaks;
use tachometer_engine::{Error, Peaks};

settings! {
    /// The `[peaks]` section: recent extremes of histograms and gauges. See [`Peaks`].
    #[non_exhaustive]
    pub struct PeaksConfig {
        /// How long a peak is exported. If unset, the application's window applies, which is one
        /// minute by default.
        pub window: Option<Span>,
        /// The histograms that export their recent maximum, as names or prefixes followed by `*`.
        pub histograms: Vec<String>,
    }
}

impl PeaksConfig {
    /// Applies these settings to all engines that this process starts afterwards. The histograms
    /// are added to those passed to `EngineBuilder::peaks`. If `window` is set, it overrides the
    /// application's window.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid.
    pub fn apply(&self) -> Result<(), Error> {
        self.validate()?;
        configure_peaks(self.window.map(|span| span.0), self.histograms.clone());
        Ok(())
    }

    fn validate(&self) -> Result<(), Error> {
        let mut peaks = Peaks::new().histograms(&self.histograms);
        set_if_some!(peaks: window(self.window.map(|span| span.0)));
        check_peaks(&peaks)
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        self.validate().map_err(|error| KeyError::for_setting(&["peaks"], error, &[]))
    }
}
