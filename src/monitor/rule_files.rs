//! Reloads the configured rule files when they change.

use super::rule_set::RuleSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tachometer_alerting::rules::limits::MAX_RULE_FILE_BYTES;
use tachometer_config::RulesConfig;
use tachometer_engine::diagnostics::{Condition, Level, Part, log_message};
use tachometer_engine::runtime::{EngineExt as _, EngineStatus, Subscriber};
use tachometer_engine::{Engine, Error, Snapshot};
use tachometer_net::caller::Caller;
use tachometer_support::input::read_file;
use tachometer_support::sync::Mutex;

/// How often the files are checked. With a manual clock, they are checked at each snapshot.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A hash of the names and contents of the rule files. Modification times are too coarse to show
/// every change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint(u64);

impl Fingerprint {
    pub(super) fn read(config: &RulesConfig) -> Fingerprint {
        let mut hasher = DefaultHasher::new();
        for path in config.paths() {
            // Read only regular files, because opening a pipe would block.
            // `MAX_RULE_FILE_BYTES` limits the decoded text. A file in UTF-16 can be twice that
            // size, plus a byte order mark.
            let bytes =
                path.is_file().then(|| read_file(&path, 2 * (MAX_RULE_FILE_BYTES + 1)).ok());
            (path, bytes).hash(&mut hasher);
        }
        Fingerprint(hasher.finish())
    }
}

/// Watches the rule files until it is dropped.
#[derive(Debug)]
pub(super) struct FileWatcher {
    /// The thread that polls the files. `None` if the engine has a manual clock.
    _thread: Option<Caller>,
    _reloader: Arc<Reloader>,
}

#[derive(Debug)]
struct Reloader {
    config: RulesConfig,
    rules: Arc<RuleSet>,
    /// Reports a failed reload in the log and in the health report.
    reload_failure: Condition,
    fingerprints: Mutex<Fingerprints>,
}

#[derive(Debug)]
struct Fingerprints {
    /// The fingerprint at the last poll.
    last_polled: Fingerprint,
    /// The fingerprint at the last attempt to load the files, whether or not it succeeded.
    last_loaded: Fingerprint,
}

impl FileWatcher {
    /// Starts watching, unless there are no files. `last_loaded` is the fingerprint of the files
    /// that `rules` holds. It must have been computed before those files were loaded, so that no
    /// change is missed.
    pub(super) fn start(
        config: &RulesConfig,
        last_loaded: Fingerprint,
        rules: &Arc<RuleSet>,
        engine: &Engine,
    ) -> Result<Option<FileWatcher>, Error> {
        if config.files.is_empty() {
            return Ok(None);
        }

        let engine = engine.handle();
        let reloader = Arc::new(Reloader {
            config: config.clone(),
            rules: rules.clone(),
            reload_failure: engine.condition(Part::Rules, "the rule files are valid again"),
            fingerprints: Mutex::new(Fingerprints { last_polled: last_loaded, last_loaded }),
        });

        let weak_reloader = Arc::downgrade(&reloader);
        if engine.is_manual() {
            engine.subscribe(weak_reloader, |_, _| {});
            return Ok(Some(FileWatcher { _thread: None, _reloader: reloader }));
        }

        let poll = move || {
            if engine.current_status() == EngineStatus::Stopped {
                return None;
            }
            weak_reloader.upgrade()?.poll();
            Some(POLL_INTERVAL)
        };
        let operation = "start the thread that watches the rule files";
        let thread = Caller::start("tachometer-files", operation, poll)?;
        Ok(Some(FileWatcher { _thread: Some(thread), _reloader: reloader }))
    }
}

impl Reloader {
    /// Reloads the rules if the files have changed and are no longer being written.
    fn poll(&self) {
        let mut fingerprints = self.fingerprints.lock();
        let current = Fingerprint::read(&self.config);
        // A half-written file can be valid, and loading it would discard alerts, so a change must
        // persist for two polls.
        let is_stable = std::mem::replace(&mut fingerprints.last_polled, current) == current;
        if !is_stable || current == fingerprints.last_loaded {
            return;
        }

        // Opening a pipe would block this thread until something writes to it.
        let is_special = |path: &PathBuf| path.exists() && !path.is_file();
        let special = self.config.paths().into_iter().find(is_special);
        let special = special.map(|path| format!("{} is not a regular file", path.display()));
        let result = match &special {
            Some(problem) => Err(problem.clone()),
            None => self.config.load().map_err(|error| error.to_string()),
        };
        // If the files changed while they were being loaded, wait until they are stable again.
        if Fingerprint::read(&self.config) != current {
            return;
        }

        fingerprints.last_loaded = current;
        match result {
            Ok(files) => {
                self.rules.update(|parts| parts.files = files);
                log_message(Level::Info, "the rule files were reloaded");
                self.reload_failure.clear();
            }
            Err(error) => {
                let message =
                    "the rule files cannot be reloaded, so the previous rules stay in use";
                // A parser's error quotes the file, so only the log has it.
                let cause = special.unwrap_or_else(|| {
                    let files = self.config.files.iter().map(|path| path.display().to_string());
                    format!("see the log for the error in {}", Vec::from_iter(files).join(" or "))
                });
                let line = format!("{message}: {error}");
                let description = format!("{message}: {cause}");
                self.reload_failure.raise_with_log(Level::Warn, description, line);
            }
        }
    }
}

impl Subscriber for Reloader {
    fn published(&self, _: &Snapshot) {
        self.poll();
    }
}
