//! The sections that are not fields of [`Config`], because new fields would break programs that
//! build a `Config` with a struct literal.

use super::tables::Table as _;
use super::{
    BudgetConfig, Config, ConfigError, FormatsConfig, PeaksConfig, QueriesConfig, ScrapeConfig,
    WorstConfig,
};
use std::collections::BTreeMap;
use std::path::Path;
use tachometer_engine::Error;
use tachometer_engine::diagnostics::{Level, log_message};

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
    /// What `/metrics` returns.
    pub scrape: ScrapeConfig,
    /// Exporting only the worst values of a label.
    pub worst: WorstConfig,
    /// Recent extremes of histograms and gauges.
    pub peaks: PeaksConfig,
    /// `[rules.external_labels]`: labels to add to the alerts that are sent. `tachometer::start`
    /// passes them to `NotifierBuilder::external_label` and `RuleSettings::external_labels`.
    pub external_labels: BTreeMap<String, String>,
}

impl SharedConfig {
    /// Applies all of these sections to the process. Call this before starting the engine.
    ///
    /// # Errors
    /// Returns an error if a budget limit is below its minimum, or if a section is invalid.
    pub fn apply(&self) -> Result<(), Error> {
        #[cfg(feature = "promql")]
        self.queries.apply();
        self.formats.apply();
        #[cfg(feature = "http")]
        self.scrape.apply()?;
        self.worst.apply()?;
        self.peaks.apply()?;
        self.budget.apply()
    }

    /// Like [`apply`](Self::apply), but skips each section that has its default values, which
    /// leaves the application's own settings for it unchanged.
    ///
    /// # Errors
    /// See [`apply`](Self::apply).
    pub fn apply_changes(&self) -> Result<(), Error> {
        #[cfg(feature = "promql")]
        if self.queries != QueriesConfig::default() {
            self.queries.apply();
        }
        if self.formats != FormatsConfig::default() {
            self.formats.apply();
        }
        #[cfg(feature = "http")]
        if self.scrape != ScrapeConfig::default() {
            self.scrape.apply()?;
        }
        if self.worst != WorstConfig::default() {
            self.worst.apply()?;
        }
        if self.peaks != PeaksConfig::default() {
            self.peaks.apply()?;
        }
        if self.budget != BudgetConfig::default() {
            self.budget.apply()?;
        }
        Ok(())
    }

    /// Drops these sections, and logs a warning if any of their keys differs from its default.
    pub(super) fn discard(self) {
        let sections = [
            ("budget", self.budget.non_default_keys()),
            ("queries", self.queries.non_default_keys()),
            ("formats", self.formats.non_default_keys()),
            ("scrape", self.scrape.non_default_keys()),
            ("worst", self.worst.non_default_keys()),
            ("peaks", self.peaks.non_default_keys()),
            ("rules", self.external_labels.keys().take(1).map(|_| "external_labels").collect()),
        ];
        let keys = sections
            .iter()
            .flat_map(|(section, keys)| keys.iter().map(move |key| format!("`{section}.{key}`")));
        let keys = keys.collect::<Vec<_>>().join(", ");
        if !keys.is_empty() {
            let message = format!(
                "the configuration sets {keys}, which a `Config` cannot hold; unless the application applies these \
                 separately, load the file with `tachometer::start_from_file` or `Config::load_all`"
            );
            log_message(Level::Warn, message);
        }
    }

    /// Describes the sections that differ from their defaults, one per line.
    pub(super) fn lines(&self) -> Vec<String> {
        let SharedConfig { queries, budget, formats, scrape, worst, peaks, external_labels } = self;
        let mut lines = Vec::new();
        lines.extend(budget.memory.map(|bytes| format!("budget: at most {bytes} bytes of memory")));
        lines.extend(budget.processor.map(|share| format!("budget: at most {share} of one CPU")));
        if *queries != QueriesConfig::default() {
            let QueriesConfig { max_bytes, max_samples, time_limit, .. } = queries;
            let version = if queries.prometheus_2 { 2 } else { 3 };
            let experimental_note =
                if queries.experimental { " with experimental features" } else { "" };
            lines.push(format!(
                "queries: at most {max_bytes} bytes, {max_samples} samples and {time_limit} each, \
                 as in Prometheus {version}{experimental_note}"
            ));
        }
        if !formats.created {
            lines.push("formats: OpenMetrics without `_created` lines".to_owned());
        }
        for (name, value) in external_labels {
            lines.push(format!("rules: alerts get the label {name}={value:?}"));
        }
        for (label, metrics) in &scrape.sum_over {
            lines.push(format!("scrape: {} summed over {label}", metrics.join(", ")));
        }
        if let WorstConfig { label: Some(label), count, .. } = worst {
            lines.push(format!("worst: exports the worst {count} by {label}, and a remainder"));
        }
        let window = peaks.window.map_or(String::new(), |window| format!(" over {window}"));
        if !peaks.histograms.is_empty() {
            lines.push(format!("peaks: the maximum of {}{window}", peaks.histograms.join(", ")));
        } else if peaks.window.is_some() {
            lines.push(format!("peaks: the extremes{window}"));
        }
        lines
    }
}

impl Config {
    /// Loads all sections from the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// Relative paths in the file are resolved against its directory first, and then against the
    /// working directory.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read, is larger than
    /// [`MAX_CONFIG_BYTES`](tachometer_support::limits::MAX_CONFIG_BYTES), or is invalid (see
    /// [`Config::parse_with`]).
    pub fn load_all(path: Option<&Path>) -> Result<(Config, SharedConfig), ConfigError> {
        Config::load_with(path, None).map(|(_, (config, shared, _))| (config, shared))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Span;
    use std::time::Duration;

    #[test]
    fn a_peak_window_is_described_without_histograms() {
        let window = Span(Duration::from_secs(30));
        let peaks = PeaksConfig { window: Some(window), histograms: Vec::new() };
        let shared = SharedConfig { peaks, ..SharedConfig::default() };
        assert_eq!(shared.lines(), [format!("peaks: the extremes over {window}")]);
    }
}
