//! Ownership of the files that a process maintains while it runs.
//!
//! A file is written only by the holder of its [`WriteLock`]. If the disk is full, read-only or
//! missing, the process continues in memory, reports the failure through the engine's
//! `WriteStatus`, and retries.

use crate::{LockedFile, lock_owner, open_or_create};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use tachometer_support::uninherited::Uninherited;

/// The exclusive right to write a file: a lock on `PATH.lock`, which contains the owner's process
/// ID.
///
/// The lock is released when the process exits, or when this value is dropped, which also removes
/// the lock file. The operating system tracks the lock, so a leftover or copied lock file blocks no
/// writer.
#[derive(Debug)]
pub struct WriteLock {
    lock: Uninherited<LockedFile>,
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
        Ok(WriteLock { lock: Uninherited::new(lock), lock_path })
    }
}

impl Drop for WriteLock {
    fn drop(&mut self) {
        // A forked child inherits this value but does not own the file.
        if self.lock.with(|lock| Ok(lock.is_owner())).unwrap_or(false) {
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
