//! The `[process]` and `[engine]` sections.

use super::Span;
use super::error::KeyError;
use super::schema::{set_if_some, settings};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tachometer_engine::Kind;
use tachometer_engine::limits::{ARENA_BYTES, MAX_SHARDS};
use tachometer_engine::limits::{DEFAULT_CUT_TIMEOUT, DEFAULT_INTERVAL, MIN_INTERVAL};
use tachometer_engine::naming::{check_label_name, check_label_value, checked_labels};
use tachometer_engine::{Engine, EngineBuilder, Error, Mode, ProcessSettings};

settings! {
    /// Process-wide settings. Apply them before the first metric is registered; see
    /// [`ProcessSettings`].
    pub struct ProcessConfig {
        /// The largest number of recording threads that have a shard (storage for their updates) of
        /// their own. Further threads use slower, shared storage.
        pub max_shards: Option<usize>,
        /// Address space reserved for each recording thread, in bytes. Only the pages in use take
        /// memory. The default is smaller if the process's address space is limited.
        #[serde(deserialize_with = "crate::size::optional_bytes")]
        pub arena_bytes: Option<usize>,
        /// How recording threads synchronize with snapshots: `membarrier` (no cost per update) or
        /// `fence`. The default is `membarrier` if the system supports it.
        pub barrier: Option<Barrier>,
    }
}

/// How recording threads synchronize with snapshots. See [`Mode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Barrier {
    /// The operating system's process-wide barrier, which adds no cost to updates.
    Membarrier,
    /// A memory fence in every update.
    Fence,
}

settings! {
    /// The `[engine]` section. See [`EngineBuilder`].
    pub struct EngineConfig {
        /// The interval between snapshots.
        pub interval: Span = Span(DEFAULT_INTERVAL),
        /// How long a snapshot waits for a thread that is stuck in an update or a group of updates,
        /// before it is published as incomplete.
        pub cut_timeout: Span = Span(DEFAULT_CUT_TIMEOUT),
        /// Whether the engine records its own metrics.
        pub own_metrics: bool = true,
        /// Labels to add to every series.
        pub labels: BTreeMap<String, String>,
    }
}

impl ProcessConfig {
    /// Applies these settings to the process. Does nothing if none is set.
    ///
    /// # Errors
    /// Returns the errors of [`ProcessSettings::apply`].
    pub fn apply(&self) -> Result<(), Error> {
        if *self == ProcessConfig::default() {
            return Ok(());
        }
        let mut settings = ProcessSettings::new();
        set_if_some!(settings:
            max_shards(self.max_shards),
            arena_bytes(self.arena_bytes),
            barrier(self.barrier.map(|barrier| match barrier {
                Barrier::Membarrier => Mode::Membarrier,
                Barrier::Fence => Mode::Fence,
            })),
        );
        settings.apply()
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        let min = ProcessSettings::MIN_ARENA_BYTES;
        let settings = [
            ("max_shards", self.max_shards, 0..=MAX_SHARDS),
            ("arena_bytes", self.arena_bytes, min..=ARENA_BYTES),
        ];
        for (key, value, range) in settings {
            if let Some(value) = value.filter(|value| !range.contains(value)) {
                let (min, max) = range.into_inner();
                let reason = format!("{value} is outside the range {min} to {max}");
                return Err(KeyError::at(&["process", key], reason));
            }
        }
        Ok(())
    }
}

impl EngineConfig {
    /// Returns an engine builder with these settings.
    pub fn builder(&self) -> EngineBuilder {
        let builder = Engine::builder()
            .interval(self.interval.0)
            .cut_timeout(self.cut_timeout.0)
            .own_metrics(self.own_metrics);
        self.labels.iter().fold(builder, |builder, (name, value)| builder.label(name, value))
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        if self.interval.0 < MIN_INTERVAL {
            let reason =
                format!("{} is too short; expected {} or more", self.interval, Span(MIN_INTERVAL));
            return Err(KeyError::at(&["engine", "interval"], reason));
        }
        for (name, value) in &self.labels {
            // The label is added to every kind of metric. Check it as a histogram's label, because
            // histograms reserve the most label names.
            check_label_name(name, Kind::Histogram)
                .and_then(|()| check_label_value(name, value))
                .map_err(|error| KeyError::from_error(&["engine", "labels", name], error))?;
        }
        checked_labels(self.labels.clone().into_iter().collect(), Kind::Histogram)
            .map_err(|error| KeyError::from_error(&["engine", "labels"], error))?;
        Ok(())
    }
}
