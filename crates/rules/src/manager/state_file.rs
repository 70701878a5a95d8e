//! The file in which alerts and silences survive a restart: JSON that begins with its format and version. It is
//! written to another name and then renamed, so that there is a complete one at any moment.
//!
//! Only one process writes it. Another one, and one whose disk is full, read-only or away, goes on in memory and tries again; when it
//! gets hold of the file, it takes over what is there before it writes.
//!
//! A damaged state file is renamed when it is read, so that it can be looked at. A file that is none of ours is an error, and is left
//! alone.

use crate::evaluate::millis;
use crate::{Restored, RulesState};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tachometer_engine::Error;
use tachometer_engine::diagnostics::Part;
use tachometer_engine::runtime::EngineHandle;
use tachometer_input::text::utf8;
use tachometer_limits::{MAX_RULE_STATE_BYTES, RULE_STATE_PERIOD, RULE_STATE_REFRESH};
use tachometer_log::{Keeping, Owner, StagedFile, beside};

/// How each of these files begins.
const HEAD: &[u8] = br#"{"format":"tachometer-rules","version":"#;
const VERSION: u32 = 1;

/// The result of loading the state file at startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedState {
    /// What was restored. All counts are zero if the file was missing or corrupt.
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
}

/// A file's head alone: what a later version wrote can be told from damage.
#[derive(Deserialize)]
struct Version {
    version: u32,
}

/// See the module.
#[derive(Debug)]
pub(super) struct StateFile {
    path: PathBuf,
    pub(super) found: SavedState,
    pub(super) keeping: Arc<Keeping>,
    hold: Mutex<Hold>,
    pace: Mutex<Pace>,
}

#[derive(Debug, Default)]
struct Hold {
    /// While this process may write it.
    owner: Option<Owner>,
    /// Whether what was in the file is in the rules.
    was_read: bool,
}

#[derive(Debug, Default)]
struct Pace {
    changed: bool,
    /// When it was written last, or was to be.
    written_ms: Option<i64>,
}

/// What the system says, and what to do.
fn advised(error: &io::Error) -> String {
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

/// What was in the file, or what was wrong with that.
type Found = (Option<RulesState>, Option<String>);

/// Why a file gives nothing.
enum Unread {
    System(io::Error),
    /// It is none of ours.
    Foreign(&'static str),
}

impl From<io::Error> for Unread {
    fn from(error: io::Error) -> Unread {
        Unread::System(error)
    }
}

fn too_long() -> String {
    format!("the file is larger than {MAX_RULE_STATE_BYTES} bytes")
}

/// A file's content.
fn bytes(state: &RulesState) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&Content { format: "tachometer-rules".to_owned(), version: VERSION, state })
}

impl StateFile {
    pub(super) fn new(path: PathBuf, engine: &EngineHandle) -> StateFile {
        let keeping = Keeping::new("the rule state", &path, engine, Part::Rules);
        let (found, hold, pace) = Default::default();
        StateFile { path, found, keeping, hold, pace }
    }

    /// Takes the file, if this process has not yet, and gives what was in it, or what was wrong with that.
    ///
    /// # Errors
    /// The file is none of ours. Whatever else there is, is for [`StateFile::keeping`].
    pub(super) fn take(&self) -> Result<Found, Error> {
        let mut hold = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        if hold.owner.is_some() {
            return Ok((None, None));
        }
        let owner = Owner::of(&self.path);
        let is_busy = owner.as_ref().is_err_and(|error| error.kind() == ErrorKind::ResourceBusy);
        // What cannot be written may still be read.
        let found = match hold.was_read || is_busy {
            true => Ok((None, None)),
            false => StateFile::load(&self.path),
        };
        match (found, owner) {
            (Ok(found), owner) => {
                self.keeping.set(owner.as_ref().err().map(advised));
                hold.was_read |= owner.is_ok() || found.0.is_some();
                hold.owner = owner.ok();
                Ok(found)
            }
            (Err(Unread::System(error)), _) => {
                self.keeping.set(Some(advised(&error)));
                Ok((None, None))
            }
            (Err(Unread::Foreign(what)), _) => {
                let reason =
                    format!("{} {what}; choose another file, or move it away", self.path.display());
                self.keeping.set(Some(reason.clone()));
                Err(Error::InvalidSetting { setting: "state_file", reason })
            }
        }
    }

    /// Leaves the file to the next process.
    pub(super) fn release(&self) {
        self.hold.lock().unwrap_or_else(PoisonError::into_inner).owner = None;
    }

    /// Reads the state; or says what is wrong with it, and to where it was renamed.
    fn load(path: &Path) -> Result<Found, Unread> {
        // Before it is opened: a named pipe would wait for a writer.
        let metadata = match fs::metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok((None, None)),
            metadata => metadata?,
        };
        if !metadata.is_file() {
            return Err(Unread::Foreign("is not a regular file"));
        }
        let mut bytes = Vec::new();
        File::open(path)?.take(MAX_RULE_STATE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        let is_too_long = bytes.len() > MAX_RULE_STATE_BYTES;
        let bytes = utf8(&bytes);
        let is_cut = HEAD.starts_with(&bytes) || bytes.iter().all(|byte| *byte == 0);
        if !bytes.starts_with(HEAD) && !is_cut {
            return Err(Unread::Foreign("is not a rule state file"));
        }
        let version = serde_json::from_slice::<Version>(&bytes);
        if version.is_ok_and(|head| head.version != VERSION) {
            return Err(Unread::Foreign("has an unsupported format version"));
        }
        let why =
            match (!is_too_long).then(|| serde_json::from_slice::<Content<RulesState>>(&bytes)) {
                None => too_long(),
                Some(Ok(read)) => return Ok((Some(read.state), None)),
                Some(Err(error)) => error.to_string(),
            };
        let aside = beside(path, ".damaged");
        fs::rename(path, &aside)?;
        Ok((None, Some(format!("{why}; the file was renamed to {}", aside.display()))))
    }

    fn pace(&self) -> MutexGuard<'_, Pace> {
        self.pace.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The state differs from the file.
    pub(super) fn changed(&self) {
        self.pace().changed = true;
    }

    /// Whether to write it now. While alerts are `active` it is refreshed, as its time tells how long the process was
    /// away.
    pub(super) fn is_due(&self, now_ms: i64, active: bool) -> bool {
        let pace = self.pace();
        let Some(written) = pace.written_ms else { return true };
        let passed = now_ms.saturating_sub(written);
        // A clock that goes back must not stop it.
        let is_over = |period| !(0..millis(period)).contains(&passed);
        (pace.changed && is_over(RULE_STATE_PERIOD)) || (active && is_over(RULE_STATE_REFRESH))
    }

    /// Writes the state; whether it is in the file then. If not, what is there stays there.
    pub(super) fn write(&self, state: &RulesState, now_ms: i64) -> bool {
        *self.pace() = Pace { changed: false, written_ms: Some(now_ms) };
        let hold = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        let is_written = hold.owner.is_some() && {
            let written = self.replace(state);
            self.keeping.set(written.as_ref().err().map(advised));
            written.is_ok()
        };
        if !is_written {
            self.changed();
        }
        is_written
    }

    fn replace(&self, state: &RulesState) -> io::Result<()> {
        let bytes = bytes(state)?;
        if bytes.len() > MAX_RULE_STATE_BYTES {
            return Err(io::Error::new(ErrorKind::FileTooLarge, too_long()));
        }
        let mut file = StagedFile::create(&self.path, ".new")?;
        file.write_all(&bytes)?;
        // Or after a loss of power there may be the name without the content.
        file.sync()?;
        file.commit()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RuleSettings, Rules};

    #[test]
    fn it_is_written_once_a_second_while_it_changes() {
        let file = StateFile::new(PathBuf::from("/nowhere/at/all"), &EngineHandle::default());
        let state = Rules::new([], RuleSettings::default()).state(0);
        assert!(file.is_due(0, false));
        assert!(!file.write(&state, 10_000));
        assert!(
            !file.is_due(10_999, true) && file.is_due(11_000, false),
            "what failed is tried again"
        );
        file.pace().changed = false;
        assert!(!file.is_due(60_000, false) && !file.is_due(24_999, true));
        assert!(file.is_due(25_000, true) && file.is_due(9_000, true));
    }
}
