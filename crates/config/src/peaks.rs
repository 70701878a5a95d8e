//! The `[peaks]` section. Like `[queries]`, it is not a field of [`Config`](super::Config).

use super::Span;
use super::error::KeyError;
use super::tables::settings;
use tachometer_engine::naming::check_peaks;
use tachometer_engine::runtime::{DEFAULT_PEAK_WINDOW, configure_peaks};
use tachometer_engine::{Error, Peaks};

settings! {
    /// The `[peaks]` section: recent extremes of histograms and gauges. See [`Peaks`].
    #[non_exhaustive]
    pub struct PeaksConfig {
        /// How long a peak is exported.
        pub window: Span = Span(DEFAULT_PEAK_WINDOW),
        /// The histograms that export their recent maximum, as names or prefixes followed by `*`.
        pub histograms: Vec<String>,
    }
}

impl PeaksConfig {
    /// Applies these settings to all engines that this process starts afterwards. The histograms
    /// are added to those of `EngineBuilder::peaks`, and the window replaces its window unless it
    /// is the default.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid.
    pub fn apply(&self) -> Result<(), Error> {
        self.setting().map(configure_peaks)
    }

    fn setting(&self) -> Result<Peaks, Error> {
        let peaks = Peaks::new().window(self.window.0).histograms(&self.histograms);
        check_peaks(&peaks).map(|()| peaks)
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        self.setting().map(drop).map_err(|error| KeyError::for_setting(&["peaks"], error, &[]))
    }
}
