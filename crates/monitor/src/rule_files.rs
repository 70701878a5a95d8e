//! Reloads the configured rule files when they change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tachometer_config::RulesConfig;
use tachometer_engine::diagnostics::{Condition, Level, Part, tell};
use tachometer_engine::runtime::{EngineHandle, Subscriber, Vital};
use tachometer_engine::{Error, Snapshot};
use tachometer_input::read_file;
use tachometer_limits::MAX_RULE_FILE_BYTES;
use tachometer_net::caller::Caller;
use tachometer_rules::{RuleFile, RuleManager};

/// How often the files are checked. With a manual clock, they are checked at each snapshot.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A hash of the names and contents of the rule files. Modification times are too coarse to show every change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    pub(crate) fn of(config: &RulesConfig) -> Fingerprint {
        let mut hasher = DefaultHasher::new();
        for path in config.paths() {
            // Opening a pipe would block. A file in UTF-16 may be twice as long as its text.
            let bytes =
                path.is_file().then(|| read_file(&path, 2 * (MAX_RULE_FILE_BYTES + 1)).ok());
            (path, bytes).hash(&mut hasher);
        }
        Fingerprint(hasher.finish())
    }
}

/// Watches the rule files until it is dropped.
#[derive(Debug)]
pub(crate) struct FileWatch {
    _thread: Option<Caller>,
    _reloader: Arc<Reloader>,
}

#[derive(Debug)]
struct Reloader {
    config: RulesConfig,
    /// The rules that do not come from the files.
    others: Vec<RuleFile>,
    rules: Arc<RuleManager>,
    broken: Condition,
    seen: Mutex<Seen>,
}

#[derive(Debug)]
struct Seen {
    /// The files at the last check.
    polled: Fingerprint,
    /// The files that were last loaded, successfully or not.
    loaded: Fingerprint,
}

impl FileWatch {
    /// Starts watching. `loaded` must have been taken before `rules` read the files.
    pub(crate) fn start(
        config: &RulesConfig,
        loaded: Fingerprint,
        others: Vec<RuleFile>,
        rules: Arc<RuleManager>,
        engine: EngineHandle,
    ) -> Result<FileWatch, Error> {
        let broken = engine.condition(Part::Rules, "the rule files are valid again");
        let seen = Mutex::new(Seen { polled: loaded, loaded });
        let reloader = Arc::new(Reloader { config: config.clone(), others, rules, broken, seen });
        let weak = Arc::downgrade(&reloader);
        if engine.is_by_hand() {
            engine.subscribe(weak, |_, _| {});
            return Ok(FileWatch { _thread: None, _reloader: reloader });
        }
        let poll = move || {
            weak.upgrade().filter(|_| engine.vital() != Vital::Stopped)?.poll();
            Some(POLL_INTERVAL)
        };
        let attempt = "start the thread that watches the rule files";
        let thread = Caller::start("tachometer-files", attempt, poll)?;
        Ok(FileWatch { _thread: Some(thread), _reloader: reloader })
    }
}

impl Reloader {
    fn poll(&self) {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Fingerprint::of(&self.config);
        // A half-written file can be valid, and loading it would discard alerts. So a change must last for two checks.
        let is_stable = std::mem::replace(&mut seen.polled, now) == now;
        if !is_stable || now == seen.loaded {
            return;
        }
        let result = self.config.load();
        if Fingerprint::of(&self.config) != now {
            return;
        }
        seen.loaded = now;
        match result {
            Ok(files) => {
                self.rules.replace(files.into_iter().chain(self.others.iter().cloned()));
                tell(Level::Info, "the rule files were reloaded");
                self.broken.clear();
            }
            Err(error) => {
                let what = "the rule files cannot be reloaded, so the previous rules stay in use";
                self.broken.raise(Level::Warn, format_args!("{what}: {error}"));
            }
        }
    }
}

impl Subscriber for Reloader {
    fn published(&self, _: &Snapshot) {
        self.poll();
    }
}
