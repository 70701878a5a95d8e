//! The file that preserves alerts and silences across restarts: JSON that begins with its format
//! and version. It is written under a temporary name and then renamed, so it is always complete.
//!
//! Only one process writes the file. A process that finds the file locked, or whose disk is full,
//! read-only or unavailable, continues in memory and retries. When that process later acquires the
//! file, it restores the saved alerts and silences before it overwrites the file.
//!
//! A damaged state file is renamed so that it can be inspected. If the path names some other kind
//! of file, loading fails and that file is left unchanged.

use crate::rules::evaluate::duration_to_ms;
use crate::rules::incidents::{Ledgers, SavedIncident};
use crate::rules::limits::{MAX_RULE_STATE_BYTES, RULE_STATE_PERIOD, RULE_STATE_REFRESH};
use crate::rules::{Restored, RulesState};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_engine::diagnostics::{Part, WriteStatus};
use tachometer_engine::runtime::EngineHandle;
use tachometer_records::{StagedFile, WriteLock, with_suffix};
use tachometer_support::input::text::utf8;
use tachometer_support::sync::Mutex;

/// The prefix of every state file.
const PREFIX: &[u8] = br#"{"format":"tachometer-rules","version":"#;
const VERSION: u32 = 1;

/// The result of loading the state file at startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SavedState {
    /// The numbers of restored items. All are zero if the file was missing or corrupt.
    pub restored: Restored,
    /// If the file was corrupt, a description of the problem and the path that the file was moved
    /// to.
    pub damaged: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Content<S> {
    format: String,
    version: u32,
    state: S,
    /// The incidents of each notifier. Earlier releases neither write nor read this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    incidents: Vec<Vec<SavedIncident>>,
}

/// The version field of a file. It is parsed on its own first, so that a file in a later format is
/// not mistaken for a damaged file.
#[derive(Deserialize)]
struct Version {
    version: u32,
}

/// A state file and its write schedule.
#[derive(Debug)]
pub(super) struct StateFile {
    path: PathBuf,
    /// What the file contained at startup.
    pub(super) state_at_startup: SavedState,
    /// Holds and reports the current problem with the file, if any.
    pub(super) write_status: Arc<WriteStatus>,
    /// The notifiers' incidents, which are loaded and written together with the state.
    pub(super) ledgers: Arc<Ledgers>,
    ownership: Mutex<Ownership>,
    schedule: Mutex<WriteSchedule>,
}

#[derive(Debug, Default)]
struct Ownership {
    /// Set while this process holds the file's lock.
    write_lock: Option<WriteLock>,
    /// Whether the file's contents have been restored into the rules.
    was_read: bool,
}

#[derive(Debug, Default)]
struct WriteSchedule {
    /// Whether an alert or a silence has changed since the last successful write.
    has_changed: bool,
    /// The time of the last write attempt.
    last_attempt_ms: Option<i64>,
}

/// Formats an I/O error with advice on how to fix it.
fn with_advice(error: &io::Error) -> String {
    let advice = match error.kind() {
        ErrorKind::NotFound => "the parent directory does not exist; create it first",
        ErrorKind::PermissionDenied => "choose a directory that this user can write to",
        ErrorKind::StorageFull => "the disk is full",
        ErrorKind::ResourceBusy => {
            "give each process its own file, or stop the other process first"
        }
        _ => "choose a file in a directory that this user can write to",
    };
    format!("{error}; {advice}")
}

/// The result of reading the file. At most one field is set.
#[derive(Default)]
pub(super) struct LoadResult {
    pub(super) state: Option<RulesState>,
    /// See [`SavedState::damaged`].
    pub(super) damaged: Option<String>,
}

/// Why a file could not be loaded.
enum LoadError {
    Io(io::Error),
    /// The file is not a state file of a supported version.
    Unsupported(&'static str),
}

impl From<io::Error> for LoadError {
    fn from(error: io::Error) -> LoadError {
        LoadError::Io(error)
    }
}

fn too_large_message() -> String {
    format!("the file is larger than {MAX_RULE_STATE_BYTES} bytes")
}

impl StateFile {
    pub(super) fn new(path: PathBuf, engine: &EngineHandle) -> StateFile {
        let write_status = WriteStatus::new("the rule state", &path, engine, Part::Rules);
        let (state_at_startup, ledgers, ownership, schedule) = Default::default();
        StateFile { path, state_at_startup, write_status, ledgers, ownership, schedule }
    }

    /// Tries to lock the file, and returns its saved state or a description of its damage. Reads
    /// nothing if the file was read before, or if any process, including this one, already holds
    /// the lock.
    ///
    /// Fails only if the file is not a supported state file. Other problems are reported through
    /// [`StateFile::write_status`].
    pub(super) fn acquire(&self) -> Result<LoadResult, Error> {
        let mut ownership = self.ownership.lock();
        if ownership.write_lock.is_some() {
            return Ok(LoadResult::default());
        }
        let write_lock = WriteLock::acquire(&self.path);
        let is_busy =
            write_lock.as_ref().is_err_and(|error| error.kind() == ErrorKind::ResourceBusy);
        // A file that cannot be written may still be readable.
        let loaded =
            if ownership.was_read || is_busy { Ok(LoadResult::default()) } else { self.load() };
        match (loaded, write_lock) {
            (Ok(loaded), write_lock) => {
                self.write_status.set(write_lock.as_ref().err().map(with_advice));
                ownership.was_read |= write_lock.is_ok() || loaded.state.is_some();
                ownership.write_lock = write_lock.ok();
                Ok(loaded)
            }
            (Err(LoadError::Io(error)), _) => {
                self.write_status.set(Some(with_advice(&error)));
                Ok(LoadResult::default())
            }
            (Err(LoadError::Unsupported(problem)), _) => {
                let path = self.path.display();
                let reason = format!("{path} {problem}; choose another file, or move it away");
                self.write_status.set(Some(reason.clone()));
                Err(Error::InvalidSetting { setting: "state_file", reason })
            }
        }
    }

    /// Unlocks the file for the next process.
    pub(super) fn release(&self) {
        self.ownership.lock().write_lock = None;
    }

    /// Reads the state. A damaged file is renamed, and the result describes the damage and the new
    /// name.
    fn load(&self) -> Result<LoadResult, LoadError> {
        let path = &self.path;
        // Check the type before opening, because opening a named pipe would block.
        let metadata = match fs::metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(LoadResult::default()),
            metadata => metadata?,
        };
        if !metadata.is_file() {
            return Err(LoadError::Unsupported("is not a regular file"));
        }

        let mut bytes = Vec::new();
        File::open(path)?.take(MAX_RULE_STATE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        let is_too_large = bytes.len() > MAX_RULE_STATE_BYTES;
        let bytes = utf8(&bytes);
        // A crash can leave a state file that ends within the prefix or is filled with zeros.
        let is_truncated = PREFIX.starts_with(&bytes) || bytes.iter().all(|byte| *byte == 0);
        if !bytes.starts_with(PREFIX) && !is_truncated {
            return Err(LoadError::Unsupported("is not a rule state file"));
        }
        let version = serde_json::from_slice::<Version>(&bytes);
        if version.is_ok_and(|head| head.version != VERSION) {
            return Err(LoadError::Unsupported("has an unsupported format version"));
        }

        let reason = if is_too_large {
            too_large_message()
        } else {
            match serde_json::from_slice::<Content<RulesState>>(&bytes) {
                Ok(Content { state, incidents, .. }) => {
                    self.ledgers.restore(incidents);
                    return Ok(LoadResult { state: Some(state), damaged: None });
                }
                Err(error) => error.to_string(),
            }
        };
        let damaged_path = with_suffix(path, ".damaged");
        fs::rename(path, &damaged_path)?;
        let message = format!("{reason}; the file was renamed to {}", damaged_path.display());
        Ok(LoadResult { state: None, damaged: Some(message) })
    }

    /// Marks the file as out of date.
    pub(super) fn mark_changed(&self) {
        self.schedule.lock().has_changed = true;
    }

    /// Whether anything has changed since the last successful write.
    pub(super) fn is_out_of_date(&self) -> bool {
        let mut schedule = self.schedule.lock();
        schedule.has_changed |= self.ledgers.take_changed();
        schedule.has_changed
    }

    /// Whether a write is due. While alerts are active, the file is refreshed periodically,
    /// because a restarted process computes its downtime from the time saved in the file.
    pub(super) fn is_due(&self, now_ms: i64, has_active_alerts: bool) -> bool {
        let has_changed = self.is_out_of_date();
        let schedule = self.schedule.lock();
        let Some(last_attempt_ms) = schedule.last_attempt_ms else { return true };
        let elapsed_ms = now_ms.saturating_sub(last_attempt_ms);
        // A clock that steps back must not prevent writes.
        let has_elapsed = |period| !(0..duration_to_ms(period)).contains(&elapsed_ms);
        (has_changed && has_elapsed(RULE_STATE_PERIOD))
            || (has_active_alerts && has_elapsed(RULE_STATE_REFRESH))
    }

    /// Writes the state, and returns `true` on success. A failure leaves the previous file intact.
    pub(super) fn write(&self, state: &RulesState, now_ms: i64) -> bool {
        self.ledgers.take_changed();
        *self.schedule.lock() = WriteSchedule { has_changed: false, last_attempt_ms: Some(now_ms) };
        let ownership = self.ownership.lock();
        if ownership.write_lock.is_some() {
            let result = self.replace_file(state);
            self.write_status.set(result.as_ref().err().map(with_advice));
            if result.is_ok() {
                return true;
            }
        }
        self.mark_changed();
        false
    }

    fn replace_file(&self, state: &RulesState) -> io::Result<()> {
        let (format, incidents) = ("tachometer-rules".to_owned(), self.ledgers.save());
        let content = Content { format, version: VERSION, state, incidents };
        let bytes = serde_json::to_vec(&content)?;
        if bytes.len() > MAX_RULE_STATE_BYTES {
            return Err(io::Error::new(ErrorKind::FileTooLarge, too_large_message()));
        }
        let mut file = StagedFile::create(&self.path, ".new")?;
        file.write_all(&bytes)?;
        // Without a sync, a power failure could leave the renamed file empty.
        file.sync()?;
        file.commit()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::{RuleSettings, Rules};

    #[test]
    fn changes_are_written_at_most_once_per_second() {
        let file = StateFile::new(PathBuf::from("/nowhere/at/all"), &EngineHandle::default());
        let state = Rules::new([], RuleSettings::default()).state(0);
        assert!(file.is_due(0, false));
        // The write at 10 s fails, because the file was not acquired.
        assert!(!file.write(&state, 10_000));
        assert!(
            !file.is_due(10_999, true) && file.is_due(11_000, false),
            "a failed write is retried"
        );
        file.schedule.lock().has_changed = false;
        // Without changes, a write is due only while alerts are active: 15 s after the last
        // attempt, or when the clock has stepped back.
        assert!(!file.is_due(60_000, false) && !file.is_due(24_999, true));
        assert!(file.is_due(25_000, true) && file.is_due(9_000, true));
    }
}
