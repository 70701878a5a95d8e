//! What all files that a process writes over its life have in common: one owner at a time, and a disk that may be full, read-only or
//! away. The process goes on in memory then, says so ([`Keeping`]), and tries again.

use crate::{Locked, open_or_create};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;

/// The right to write a file: a lock on `PATH.lock`, which has the owner's process number. It ends with this, which takes the lock's
/// file away, or with the process. A copy of the file has none, and is open to everybody.
#[derive(Debug)]
pub struct Owner {
    lock: Locked,
    lock_path: PathBuf,
}

impl Owner {
    /// Takes the right to write the file at `path`.
    ///
    /// # Errors
    /// [`ErrorKind::ResourceBusy`], and who has it; or the system's.
    pub fn of(path: &Path) -> io::Result<Owner> {
        let lock_path = beside(path, ".lock");
        let file = open_or_create(&lock_path)?;
        let lock = match Locked::new(file.try_clone()?) {
            Ok(lock) => lock,
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
            Err(_) => {
                let mut holder = String::new();
                let _ = file.take(32).read_to_string(&mut holder);
                let holder = match holder.trim() {
                    "" => "another process".to_owned(),
                    id => format!("process {id}"),
                };
                let why = format!("{holder} is writing to the file");
                return Err(io::Error::new(ErrorKind::ResourceBusy, why));
            }
        };
        // The owner before took it away between our opening and locking it: the next attempt makes another.
        if !crate::system::is_at(&file, &lock_path)? {
            return Err(io::Error::new(
                ErrorKind::ResourceBusy,
                "another process is writing to the file",
            ));
        }
        // For the next one's error. On a full disk it stays without a number.
        let _ = file.set_len(0).and_then(|()| writeln!(&file, "{}", std::process::id()));
        Ok(Owner { lock, lock_path })
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        // A forked child has a copy of this, and no right to write.
        if self.lock.is_own() {
            let _ = std::fs::remove_file(&self.lock_path);
        }
    }
}

/// Whether a disk refuses now what it may take later: it is full, or can only be read.
pub fn may_pass(error: ErrorKind) -> bool {
    use ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    matches!(error, QuotaExceeded | ReadOnlyFilesystem | StorageFull)
}

/// A path with something behind it.
pub fn beside(path: &Path, end: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(end);
    name.into()
}

/// Whether a file can be written. While it cannot, monitoring is reported as degraded.
#[derive(Debug)]
pub struct Keeping {
    what: &'static str,
    path: PathBuf,
    trouble: Mutex<Option<String>>,
    condition: Condition,
}

/// All that there are, for [`troubles`].
static ALL: Mutex<Vec<Weak<Keeping>>> = Mutex::new(Vec::new());

impl Keeping {
    /// Tracks the file at `path`, in which `part` of `engine` stores `what`.
    pub fn new(what: &'static str, path: &Path, engine: &EngineHandle, part: Part) -> Arc<Keeping> {
        let recovery = format!("{what} ({}) can be written again", path.display());
        let (path, condition) = (path.to_owned(), engine.condition(part, recovery));
        let new = Arc::new(Keeping { what, path, trouble: Mutex::default(), condition });
        let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|one| one.strong_count() > 0);
        all.push(Arc::downgrade(&new));
        new
    }

    /// How the last attempt went: why it failed, or `None`.
    pub fn set(&self, trouble: Option<String>) {
        match &trouble {
            Some(why) => {
                let (what, path) = (self.what, self.path.display());
                let line =
                    format!("{what} ({path}) stays in memory, and writing will be retried: {why}");
                self.condition.raise(Level::Warn, line);
            }
            None => self.condition.clear(),
        }
        *self.trouble.lock().unwrap_or_else(PoisonError::into_inner) = trouble;
    }

    /// Why it cannot be kept now.
    pub fn trouble(&self) -> Option<String> {
        self.trouble.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// What this process cannot write now, and why.
pub fn troubles() -> Vec<(&'static str, String)> {
    let all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    let alive = all.iter().filter_map(Weak::upgrade);
    alive.filter_map(|one| Some((one.what, one.trouble()?))).collect()
}
