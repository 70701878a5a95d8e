//! Ownership and write status of the files that a process maintains while it runs.
//!
//! A file is written only by the holder of its [`WriteLock`]. If the disk is full, read-only or
//! missing, the process continues in memory, reports the failure through [`WriteStatus`], and
//! retries.

use crate::{LockedFile, lock_owner, open_or_create};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_support::sync::Mutex;

/// The exclusive right to write a file: a lock on `PATH.lock`, which contains the owner's process
/// ID.
///
/// The lock is released when the process exits, or when this value is dropped, which also removes
/// the lock file. The operating system tracks the lock, so a leftover or copied lock file blocks no
/// writer.
#[derive(Debug)]
pub struct WriteLock {
    lock: LockedFile,
    lock_path: PathBuf,
}

impl WriteLock {
    /// Acquires the right to write the file at `path`.
    ///
    /// # Errors
    /// Returns [`ErrorKind::ResourceBusy`] with the current owner's process ID, or the operating
    /// system's error.
    pub fn acquire(path: &Path) -> io::Result<WriteLock> {
        let lock_path = with_suffix(path, ".lock");
        let busy = |owner: &str| {
            io::Error::new(ErrorKind::ResourceBusy, format!("{owner} is writing to the file"))
        };
        let lock = match LockedFile::new(open_or_create(&lock_path)?) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                return Err(busy(&lock_owner(&lock_path)));
            }
            locked => locked?,
        };
        // The previous owner may have removed the lock file after this process opened it. The lock
        // is then on a deleted file and excludes no other writer, so report the file as busy. The
        // caller's next attempt opens the path again.
        if !crate::system::is_same_file(&lock, &lock_path)? {
            return Err(busy("another process"));
        }
        lock.write_owner();
        Ok(WriteLock { lock, lock_path })
    }
}

impl Drop for WriteLock {
    fn drop(&mut self) {
        // A forked child inherits this value but does not own the file.
        if self.lock.is_owner() {
            let _ = std::fs::remove_file(&self.lock_path);
        }
    }
}

/// Returns `true` for write errors that may be temporary: a full or read-only disk.
pub fn is_transient(error: ErrorKind) -> bool {
    use ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    matches!(error, QuotaExceeded | ReadOnlyFilesystem | StorageFull)
}

/// Appends `suffix` to a path.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Tracks whether a file can be written. While writes fail, monitoring is reported as degraded.
#[derive(Debug)]
pub struct WriteStatus {
    /// Describes the file's contents, for messages.
    description: &'static str,
    path: PathBuf,
    last_error: Mutex<Option<String>>,
    /// Marks monitoring as degraded while writes fail.
    condition: Condition,
}

/// Every `WriteStatus` in the process, for [`write_errors`].
static STATUSES: Mutex<Vec<Weak<WriteStatus>>> = Mutex::new(Vec::new());

impl WriteStatus {
    /// Tracks the file at `path`. `description` names the file's contents. Failures are reported to
    /// `engine` as a problem of the component `part`.
    pub fn new(
        description: &'static str,
        path: &Path,
        engine: &EngineHandle,
        part: Part,
    ) -> Arc<WriteStatus> {
        let recovery_message = format!("{description} ({}) can be written again", path.display());
        let path = path.to_owned();
        let condition = engine.condition(part, recovery_message);
        let status =
            Arc::new(WriteStatus { description, path, last_error: Mutex::default(), condition });
        let mut statuses = STATUSES.lock();
        statuses.retain(|status| status.strong_count() > 0);
        statuses.push(Arc::downgrade(&status));
        status
    }

    /// Records the outcome of the last write: the reason for its failure, or `None`.
    pub fn set(&self, last_error: Option<String>) {
        match &last_error {
            Some(reason) => {
                let (description, path) = (self.description, self.path.display());
                let line = format!(
                    "{description} ({path}) stays in memory, and writing will be retried: {reason}"
                );
                self.condition.raise(Level::Warn, line);
            }
            None => self.condition.clear(),
        }
        *self.last_error.lock() = last_error;
    }

    /// Returns the reason why the last write failed, if it did.
    pub fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }
}

/// Returns a description of each file that this process currently cannot write, with the reason.
pub fn write_errors() -> Vec<(&'static str, String)> {
    let statuses = STATUSES.lock();
    let alive = statuses.iter().filter_map(Weak::upgrade);
    alive.filter_map(|status| Some((status.description, status.last_error()?))).collect()
}
