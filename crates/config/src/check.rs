//! Validates a configuration. `tacho config check` and `tachometer::start` share these checks, so
//! they accept the same files, except that only the former refuses a missing program.

use super::error::KeyError;
use super::{Config, ConfigError};
use std::path::Path;
#[cfg(feature = "notify")]
use tachometer_alerting::notify::limits::MAX_NOTIFY_ENDPOINTS;
use tachometer_net::secret::shown_program;
#[cfg(feature = "push")]
use tachometer_push::limits::MAX_PUSH_TARGETS;
#[cfg(feature = "source")]
use tachometer_source::limits::MAX_SOURCES;

/// Whether to read the secrets and files that a configuration refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Inputs {
    Read,
    /// No file is read, and a placeholder stands in for each secret, so that the other settings can
    /// still be validated.
    Skip,
}

impl Config {
    /// Validates a configuration that was built in code, in the same way as [`Config::parse`].
    /// This does not read files or secrets.
    ///
    /// # Errors
    /// Returns an error if a value is invalid. The error names the key and what was expected.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.check_sections(Inputs::Skip).map_err(KeyError::without_position)
    }

    /// Like [`Config::check`], but also resolves secrets, reads the referenced files, and checks
    /// that every section can take effect. This starts nothing and writes nothing.
    ///
    /// # Errors
    /// Returns an error if a value is invalid, a secret or a referenced file is missing or invalid,
    /// or a section needs the history but the history is disabled.
    pub fn check_for_startup(&self) -> Result<(), ConfigError> {
        self.check()?;
        self.check_startup_requirements().map_err(KeyError::without_position)
    }

    /// Runs the checks that [`Config::check_for_startup`] adds to those of [`Config::check`].
    pub(super) fn check_startup_requirements(&self) -> Result<(), KeyError> {
        // A missing secret or file must not keep an operator from switching monitoring off.
        if !self.enabled {
            return Ok(());
        }
        if self.history.enabled
            && let Some(path) = &self.history.directory
            && path.is_file()
        {
            let reason = format!("{} is a file; expected a directory", path.display());
            return Err(KeyError::at(&["history", "directory"], reason));
        }

        for (section, is_set) in [
            ("rules", self.rules.needs_history()),
            ("alerts", self.alerts.thresholds().next().is_some()),
            ("notify", !self.notify.is_empty()),
        ] {
            if is_set && !self.history.enabled {
                let reason = "rules are evaluated over the history, but `history.enabled` is \
                              false; enable the history or remove this section";
                return Err(KeyError::at(&[section], reason));
            }
        }
        self.check_sections(Inputs::Read)
    }

    /// Returns an error for each command whose program cannot be run. That does not prevent startup,
    /// because the program may be installed later, and each failed run is reported.
    pub(super) fn program_errors(&self) -> Vec<KeyError> {
        let sources = self.sources.iter().map(|(name, source)| ("sources", name, &source.command));
        let canaries = self.canary.iter().map(|(name, canary)| ("canary", name, &canary.command));
        let mut errors = Vec::new();
        for (section, name, command) in sources.chain(canaries) {
            if let Some(program) = command.first().map(Path::new)
                && let Err(problem) = check_program(program)
            {
                let reason = format!(
                    "{} cannot be run: {problem}; give the path of an executable file, and each \
                     argument as a separate item",
                    shown_program(program)
                );
                errors.push(KeyError::at(&[section, name, "command"], reason));
            }
        }
        errors
    }

    /// Validates each section on its own, and the number of handlers, sources and targets.
    pub(super) fn check_sections(&self, inputs: Inputs) -> Result<(), KeyError> {
        self.check_process_wide()?;
        self.engine.check()?;
        self.recording.check()?;
        self.history.check(inputs)?;
        self.listener.check(inputs)?;
        self.rules.check(inputs)?;
        self.groups.check()?;
        self.alerts.check().map_err(|(key, reason)| KeyError::at(&["alerts", key], reason))?;
        #[cfg(feature = "notify")]
        check_count("notify", self.notify.len(), MAX_NOTIFY_ENDPOINTS, "")?;
        #[cfg(feature = "source")]
        check_count(
            "sources",
            self.sources.len(),
            MAX_SOURCES,
            "; for more, scrape them with Prometheus and run `tacho fleet --backend URL`",
        )?;
        #[cfg(feature = "push")]
        check_count("targets", self.targets.len(), MAX_PUSH_TARGETS, "")?;

        for (name, handler) in &self.notify {
            handler.check(name, inputs)?;
        }
        for (name, source) in &self.sources {
            source.check(name, inputs)?;
        }
        for (name, target) in &self.targets {
            target.check(name, inputs)?;
        }
        self.check_canaries(inputs)
    }
}

/// Checks that at most `limit` sections are named `[section.NAME]`. An error ends with `advice`.
pub(super) fn check_count(
    section: &str,
    count: usize,
    limit: usize,
    advice: &str,
) -> Result<(), KeyError> {
    if count > limit {
        let reason =
            format!("there are {count} of these sections, but the limit is {limit}{advice}");
        return Err(KeyError::at(&[section], reason));
    }
    Ok(())
}

fn check_program(program: &Path) -> Result<(), String> {
    let metadata = program.metadata().map_err(|error| error.to_string())?;
    if !metadata.is_file() {
        return Err("it is not a file".to_owned());
    }
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&metadata) & 0o111 == 0 {
        return Err("it has no execute permission".to_owned());
    }
    Ok(())
}
