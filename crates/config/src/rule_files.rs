//! Reads the rule files of `[rules]`, and builds the rule manager. Requires the `history` and
//! `rules` features.

use super::error::KeyError;
use super::files::{matching_files, wildcard_directory};
use super::schema::set_if_some;
use super::{Config, RulesConfig};
use std::collections::HashSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tachometer_alerting::rules::limits::{MAX_RULE_FILE_BYTES, MAX_RULE_FILES_EXPANDED_BYTES};
use tachometer_alerting::rules::status::{beyond_retention, expanded_bytes};
use tachometer_alerting::rules::{RuleFile, RuleManager, RuleManagerBuilder, RuleSettings};
use tachometer_engine::Error;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::input::text::decoded;
use tachometer_support::input::{Allowance, read_file};

/// Requires the `history` and `rules` features.
impl RulesConfig {
    /// Like [`load`](Self::load), but returns a [`KeyError`] for the key `rules.files`.
    pub(super) fn read_files(&self) -> Result<Vec<RuleFile>, KeyError> {
        let invalid = |reason| KeyError::at(&["rules", "files"], reason);
        // Limit the total memory of the rules, which YAML aliases can make much larger than the
        // files.
        let allowance = Allowance::new(MAX_RULE_FILES_EXPANDED_BYTES);
        let mut files = Vec::new();
        for path in self.paths() {
            let file = read_rule_file(&path).map_err(invalid)?;
            if allowance.charge(expanded_bytes(&file)).is_err() {
                return Err(invalid(format!(
                    "with {}, the rule files expand to more than {MAX_RULE_FILES_EXPANDED_BYTES} \
                     bytes; use fewer aliases or simpler regular expressions",
                    file.name()
                )));
            }
            files.push(file);
        }
        Ok(files)
    }

    /// Returns the files that [`load`](Self::load) reads, each once, with wildcards expanded.
    #[doc(hidden)]
    pub fn paths(&self) -> Vec<PathBuf> {
        let mut seen = HashSet::new();
        let is_new =
            |path: &PathBuf| seen.insert(path.canonicalize().unwrap_or_else(|_| path.clone()));
        self.files.iter().flat_map(|path| expand(path)).filter(is_new).collect()
    }

    /// Returns a warning for each wildcard that matches no file.
    fn wildcard_warnings(&self) -> impl Iterator<Item = String> {
        let unmatched = self.files.iter().filter(|path| expand(path).is_empty());
        unmatched.map(|path| format!("no rule file matches {}", path.display()))
    }

    /// Reads and parses all rule files. Logs a warning if a wildcard matches no file.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or is not a valid rule file. The error lists each
    /// problem with its line number.
    pub fn load(&self) -> Result<Vec<RuleFile>, Error> {
        for warning in self.wildcard_warnings() {
            log_message(Level::Warn, warning);
        }
        self.read_files().map_err(|error| error.into_setting_error("rules"))
    }

    /// Returns a manager builder with the settings of this section, but without its files.
    pub fn builder(&self) -> RuleManagerBuilder {
        let settings = RuleSettings {
            interval: self.interval.0,
            external_url: self.external_url.clone(),
            ..RuleSettings::default()
        };
        let mut builder =
            RuleManager::builder().settings(settings).external_labels(&self.external_labels);
        set_if_some!(builder: state_file(&self.state_file));
        builder
    }
}

/// Requires the `history` and `rules` features.
impl Config {
    /// Reads the rule files in `[rules]`, and returns a manager builder with their rules and those
    /// generated from `[alerts]`. Returns `None` if neither section configures any.
    ///
    /// ```
    /// use tachometer::{Engine, ManualClock, Registry, config::Config};
    /// let config = Config::parse("[alerts]\nconsensus = \"raft\"\nmax_block_time = \"250ms\"")?;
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
        let mut builder = self.rules.builder().files(files);
        set_if_some!(builder: state_file(self.rule_state_file()));
        Ok(self.has_rules().then_some(builder))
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

    /// Returns a warning line for each wildcard without files, and for each rule that needs older
    /// data than the history retains.
    pub(super) fn rule_warnings(&self) -> String {
        // Errors are ignored here, because the caller has already checked that the history has a
        // tier and that the rules can be loaded.
        let retention = self.history.tiers.last().map(|tier| tier.span.0).unwrap_or_default();
        let mut files = self.rules.read_files().unwrap_or_default();
        files.extend(self.threshold_rules().unwrap_or_default());
        let mut lines = String::new();
        for warning in self.rules.wildcard_warnings() {
            lines += &format!("warning: {warning}\n");
        }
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

/// Returns the files that one entry of `files` stands for. As in Prometheus, a wildcard may stand
/// for none.
fn expand(path: &Path) -> Vec<PathBuf> {
    let matches = matching_files(path);
    // A directory that cannot be listed may well hold rules.
    let is_known = |directory: PathBuf| match Path::new(".").join(directory).read_dir() {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    if matches.is_empty() && !wildcard_directory(path).is_some_and(is_known) {
        // Keep the path, so that reading it reports an error.
        return vec![path.to_owned()];
    }
    matches
}

fn read_rule_file(path: &Path) -> Result<RuleFile, String> {
    let name = path.display().to_string();
    // The limit applies to the decoded text. A file in UTF-16 can be twice that size, plus a
    // byte order mark of two bytes.
    let text = match read_file(path, 2 * (MAX_RULE_FILE_BYTES + 1)) {
        Ok(bytes) => decoded(&bytes),
        Err(error) if error.kind() == ErrorKind::FileTooLarge => {
            Err(format!("the file is larger than {MAX_RULE_FILE_BYTES} bytes"))
        }
        Err(error) => Err(error.to_string()),
    };
    let text = text.map_err(|error| format!("{name} cannot be read: {error}"))?;
    RuleFile::parse(&name, &text).map_err(|errors| errors.to_string())
}
