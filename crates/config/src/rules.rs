//! The `[rules]` section, and the rule manager that is built from it.

use super::Span;
use super::error::KeyError;
use super::tables::settings;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tachometer_support::limits::MAX_RULE_FILES;
#[cfg(all(feature = "history", feature = "rules"))]
use {
    super::{Config, error::set_if_some, files::matching_files},
    tachometer_engine::Error,
    tachometer_rules::{
        RuleFile, RuleManager, RuleManagerBuilder, RuleSettings,
        limits::MAX_RULE_FILES_EXPANDED_BYTES, status::beyond_retention,
    },
    tachometer_support::input::{
        Allowance, read_file,
        text::{decoded, find_typographic_char},
    },
    tachometer_support::limits::{DEFAULT_HISTORY_TIERS, MAX_RULE_FILE_BYTES},
};

settings! {
    /// The `[rules]` section: rules that the process evaluates itself. See `RuleManager` (features
    /// `history` and `rules`).
    pub struct RulesConfig {
        /// Prometheus rule files. As in Prometheus, a path may contain the wildcards `*` and `?`.
        /// A `Monitor` reloads the files when they change.
        pub files: Vec<PathBuf>,
        /// The evaluation interval for groups that do not set their own.
        pub interval: Span = Span(Duration::from_secs(1)),
        /// The file in which alerts and silences are persisted across restarts. If unset, they are
        /// not persisted.
        pub state_file: Option<PathBuf>,
        /// The external URL of this process, used for `$externalURL` in templates and for links in
        /// notifications.
        pub external_url: String,
    }
    AllRulesKeys adds {
        external_labels: BTreeMap<String, String>,
    }
}

impl RulesConfig {
    pub(super) fn check(&self) -> Result<(), KeyError> {
        if self.interval.0.is_zero() {
            return Err(KeyError::at(&["rules", "interval"], "expected more than 0s"));
        }
        if self.files.len() > MAX_RULE_FILES {
            let reason = format!(
                "there are {} rule files, but the limit is {MAX_RULE_FILES}",
                self.files.len()
            );
            return Err(KeyError::at(&["rules", "files"], reason));
        }
        Ok(())
    }

    pub(super) fn summary(&self) -> Option<String> {
        if self.files.is_empty() {
            return None;
        }
        let files: Vec<_> = self.files.iter().map(|file| file.display().to_string()).collect();
        let mut line = format!("rules: {}, every {}", files.join(", "), self.interval);
        if let Some(file) = &self.state_file {
            line += &format!("; alert state is saved in {}", file.display());
        }
        Some(line)
    }

    #[cfg(all(feature = "history", feature = "rules"))]
    fn read(&self) -> Result<Vec<RuleFile>, KeyError> {
        let invalid = |reason: String| KeyError::at(&["rules", "files"], reason);
        let read = |path: PathBuf| {
            let name = path.display().to_string();
            // The limit applies to the decoded text. A file in UTF-16 can be twice that size, plus
            // a two-byte byte order mark.
            let text = read_file(&path, 2 * (MAX_RULE_FILE_BYTES + 1));
            let text = text.map_err(|error| match error.kind() {
                std::io::ErrorKind::FileTooLarge => {
                    format!("the file is larger than {MAX_RULE_FILE_BYTES} bytes")
                }
                _ => error.to_string(),
            });
            let text = text
                .and_then(|text| decoded(&text))
                .map_err(|error| invalid(format!("{name} cannot be read: {error}")))?;
            RuleFile::parse(&name, &text).map_err(|errors| {
                let character = find_typographic_char(&text)
                    .filter(|_| errors.to_string().contains("invalid YAML"));
                let hint = character.map(|(line, character)| {
                    format!("; line {line} has {character:?}: replace it with the ASCII character")
                });
                invalid(format!("{errors}{}", hint.unwrap_or_default()))
            })
        };
        // Limit the total memory of the rules, which YAML aliases can make much larger than the
        // files.
        let allowance = Allowance::new(MAX_RULE_FILES_EXPANDED_BYTES);
        let charge_expanded_size = |file: RuleFile| match allowance
            .take(tachometer_rules::status::expanded_bytes(&file))
        {
            Ok(()) => Ok(file),
            Err(_) => Err(invalid(format!(
                "with {}, the rule files expand to more than {MAX_RULE_FILES_EXPANDED_BYTES} bytes; \
                 use fewer aliases or simpler regular expressions",
                file.name()
            ))),
        };
        self.paths().into_iter().map(|path| read(path).and_then(charge_expanded_size)).collect()
    }

    /// Returns the files that [`load`](Self::load) reads, with wildcards expanded.
    #[doc(hidden)]
    #[cfg(all(feature = "history", feature = "rules"))]
    pub fn paths(&self) -> Vec<PathBuf> {
        let expanded = self.files.iter().flat_map(|path| match matching_files(path) {
            // Keep a path that matches nothing, so that reading it reports an error.
            none if none.is_empty() => vec![path.clone()],
            found => found,
        });
        expanded.collect()
    }

    /// Reads and parses all rule files.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or is not a valid rule file. The error lists each
    /// problem with its line number.
    #[cfg(all(feature = "history", feature = "rules"))]
    pub fn load(&self) -> Result<Vec<RuleFile>, Error> {
        self.read().map_err(|key_error| key_error.into_setting_error("rules"))
    }

    /// Returns a manager builder with the settings of this section, but without its files.
    #[cfg(all(feature = "history", feature = "rules"))]
    pub fn builder(&self) -> RuleManagerBuilder {
        let settings = RuleSettings {
            interval: self.interval.0,
            external_url: self.external_url.clone(),
            ..RuleSettings::default()
        };
        let mut builder = RuleManager::builder().settings(settings);
        set_if_some!(builder: state_file(&self.state_file));
        builder
    }

    #[cfg(all(feature = "history", feature = "rules"))]
    pub(super) fn check_secrets_and_files(&self) -> Result<(), KeyError> {
        self.read().map(drop)
    }
}

/// Requires the `history` and `rules` features.
#[cfg(all(feature = "history", feature = "rules"))]
impl Config {
    /// Reads the rule files in `[rules]`, and returns a manager builder with their rules and those
    /// generated from `[alerts]`. Returns `None` if there are no rules.
    ///
    /// ```
    /// use tachometer::{Engine, ManualClock, Registry, config::Config};
    /// let (config, _shared) = Config::parse_all("[alerts]\nconsensus = \"raft\"\nmax_block_time = \"250ms\"")?;
    /// let (registry, clock) = (Registry::new(), ManualClock::at(std::time::Duration::ZERO));
    /// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    /// let history = config.history.start(&engine)?.expect("the history is enabled");
    /// let rules = config.rule_manager()?.expect("there is an alert").start(&engine, &history)?;
    /// assert_eq!(rules.read(|rules| rules.status().count()), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or is not a valid rule file. The error lists each
    /// problem with its line number.
    pub fn rule_manager(&self) -> Result<Option<RuleManagerBuilder>, Error> {
        let mut files = self.rules.load()?;
        files.extend(self.threshold_rules()?);
        Ok((!files.is_empty()).then(|| self.rules.builder().files(files)))
    }

    /// Returns the rules generated from `[alerts]`, adapted to the engine's interval.
    #[doc(hidden)]
    pub fn threshold_rules(&self) -> Result<Option<RuleFile>, Error> {
        if self.alerts.thresholds().next().is_none() {
            return Ok(None);
        }
        let invalid = |reason| Error::InvalidSetting { setting: "rules", reason };
        let file = self.alerts.rules().map_err(|errors| invalid(errors.to_string()))?;
        Ok(Some(file.sampled_every(self.engine.interval.0)))
    }

    /// Returns a warning line for each rule that needs older data than the history retains.
    pub(super) fn retention_warnings(&self) -> String {
        let longest = self.history.tiers.last().map(|tier| tier.span.0);
        let retention = longest.unwrap_or(DEFAULT_HISTORY_TIERS[DEFAULT_HISTORY_TIERS.len() - 1].1);
        // The caller has already reported rules that cannot be loaded.
        let mut files = self.rules.load().unwrap_or_default();
        files.extend(self.threshold_rules().unwrap_or_default());
        let mut lines = String::new();
        for group in files.iter().flat_map(RuleFile::groups) {
            for rule in group.rules() {
                if let Some(reason) = beyond_retention(group, rule, retention) {
                    lines += &format!("warning: rule {}: {reason}\n", rule.name());
                }
            }
        }
        lines
    }
}
