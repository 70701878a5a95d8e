//! The `[recording]` section: precision, limits and sampling.

use super::error::KeyError;
use super::schema::settings;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use tachometer_engine::columns::precision_of;
use tachometer_engine::limits::{DEFAULT_FAMILY_LIMIT, DEFAULT_SAMPLE_EVERY, MAX_SAMPLE_EVERY};
use tachometer_engine::naming::{check_pattern, check_settings};
use tachometer_engine::{Error, Precision, Registry, RegistrySettings, Sampler};

settings! {
    /// The `[recording]` section: histogram precision, the family limit and sampling. See
    /// [`RegistrySettings`] and [`Sampler`].
    pub struct RecordingConfig {
        /// The number of significant figures for histograms that do not set their own precision: 1
        /// (buckets at most 6.25 % wide), 2 (0.8 %) or 3 (0.1 %).
        pub default_precision: Figures = Figures(Precision::Two),
        /// The number of significant figures by metric name, or by a name prefix followed by `*`.
        /// This overrides the precision that the application sets. An exact name takes precedence
        /// over a prefix, and a longer prefix over a shorter one.
        pub precision: BTreeMap<String, Figures>,
        /// The maximum number of series in a family (a metric with variable labels) that does not
        /// set its own limit. Further label values share overflow series, or are dropped for a gauge.
        pub family_limit: usize = DEFAULT_FAMILY_LIMIT,
        /// The sampling interval for events that are too frequent to measure individually: one in
        /// this many is measured. This affects only code that uses the configured sampler.
        pub sample_every: NonZeroU32 = DEFAULT_SAMPLE_EVERY,
    }
}

/// Significant figures of a histogram: 1, 2 or 3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Figures(pub Precision);

impl RecordingConfig {
    /// Applies these settings to `registry`. Call this before registering any metric in it and
    /// before starting its engine.
    ///
    /// # Errors
    /// See [`Registry::configure`].
    pub fn apply(&self, registry: &Registry) -> Result<(), Error> {
        registry.configure(self.settings())
    }

    /// Converts this section to registry settings.
    pub fn settings(&self) -> RegistrySettings {
        let mut settings = RegistrySettings::new().precision(self.default_precision.0);
        // A file that spells out the defaults must mean the same as an empty one.
        if self.family_limit != DEFAULT_FAMILY_LIMIT {
            settings = settings.family_limit(self.family_limit);
        }
        let by_name = self.precision.iter();
        by_name.fold(settings, |settings, (name, figures)| settings.precision_of(name, figures.0))
    }

    /// Returns a sampler that selects one in [`sample_every`](RecordingConfig::sample_every)
    /// events.
    pub fn sampler(&self) -> Sampler {
        Sampler::one_in(self.sample_every)
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        for name in self.precision.keys() {
            check_pattern(name).map_err(|_| {
                let reason =
                    "expected a metric name, or a prefix followed by *, such as \"raft_*\"";
                KeyError::at(&["recording", "precision", name], reason)
            })?;
        }
        if self.sample_every.get() > MAX_SAMPLE_EVERY {
            let reason =
                format!("{} is outside the range 1 to {MAX_SAMPLE_EVERY}", self.sample_every);
            return Err(KeyError::at(&["recording", "sample_every"], reason));
        }
        // The patterns were checked above, so only `family_limit` can still be invalid.
        check_settings(&self.settings())
            .map_err(|error| KeyError::from_error(&["recording", "family_limit"], error))
    }
}

impl<'de> Deserialize<'de> for Figures {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match u8::deserialize(deserializer) {
            Ok(figures @ 1..=3) => Ok(Figures(precision_of(figures))),
            // Omit the value: this table accepts any key, so it may hold a misplaced secret.
            Ok(_) | Err(_) => Err(D::Error::custom("expected 1, 2 or 3 significant figures")),
        }
    }
}

impl Serialize for Figures {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(self.0.figures())
    }
}
