//! The append-only log file, and file locks.

use crate::system::{self, sync_directory};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::ops::Deref;
use std::path::Path;
use tachometer_support::uninherited::after_parent;

/// An append-only file. A failed write is rolled back, so the file ends with a complete record.
#[derive(Debug)]
pub struct LogFile {
    file: File,
    length: u64,
    is_synced: bool,
}

impl LogFile {
    /// Creates a file that starts with `header` and that only this user can read. Syncs the
    /// directory, so that the file still exists after a power failure.
    ///
    /// # Errors
    /// Returns an error if the file already exists or cannot be written. No new file is left
    /// behind.
    pub fn create(path: &Path, header: &[u8]) -> io::Result<LogFile> {
        let file = system::private_file_options().write(true).create_new(true).open(path)?;
        let mut log = LogFile { file, length: 0, is_synced: true };
        let result = log.append(header).and_then(|()| sync_directory(directory_of(path)));
        if result.is_err() {
            let _ = std::fs::remove_file(path);
        }
        result.map(|()| log)
    }

    /// Resumes a file whose first `length` bytes are valid, and truncates the rest.
    ///
    /// # Errors
    /// Returns the operating system's error.
    pub fn open(file: File, length: u64) -> io::Result<LogFile> {
        let mut log = LogFile { file, length, is_synced: true };
        log.truncate(length)?;
        Ok(log)
    }

    /// Returns the length of the file in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns `true` if the file has not changed since it was last synced.
    pub fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// Appends complete records in one write. The records then survive a crash of the process, but
    /// need [`LogFile::sync`] to survive a power failure.
    ///
    /// # Errors
    /// Returns the operating system's error. The file is then unchanged.
    pub fn append(&mut self, records: &[u8]) -> io::Result<()> {
        self.is_synced = false;
        let result = system::write_at(&self.file, records, self.length);
        match result {
            Ok(()) => self.length += records.len() as u64,
            // Remove what was written, because a scan would stop at a partial record and miss all
            // later records. If truncating also fails, the next write overwrites the partial
            // record.
            Err(_) => drop(self.file.set_len(self.length)),
        }
        result
    }

    /// Truncates the file to `length` bytes. This works on a full disk.
    ///
    /// # Errors
    /// Returns the operating system's error. The file is then unchanged.
    pub fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.file.set_len(length)?;
        self.length = length;
        self.is_synced = false;
        Ok(())
    }

    /// Syncs the file to disk, so that it survives a power failure.
    ///
    /// # Errors
    /// Returns the operating system's error. The file is marked as synced even then: the operating
    /// system does not retry failed writes, so syncing again would not help.
    pub fn sync(&mut self) -> io::Result<()> {
        let was_synced = std::mem::replace(&mut self.is_synced, true);
        if was_synced { Ok(()) } else { self.file.sync_data() }
    }
}

/// Returns the directory that contains `path`. For a bare file name this returns `.`, because
/// `Path::parent` returns the empty path, which cannot be opened.
fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Opens a file for reading and writing. A new file is readable only by this user.
///
/// # Errors
/// Returns the operating system's error.
pub fn open_or_create(path: &Path) -> io::Result<File> {
    system::private_file_options().read(true).write(true).create(true).truncate(false).open(path)
}

/// A file that stays locked until this value is dropped or the process exits.
#[derive(Debug)]
pub struct LockedFile {
    file: File,
    /// The ID of the process that took the lock.
    process_id: u32,
}

impl LockedFile {
    /// Locks a file.
    ///
    /// # Errors
    /// Returns [`WouldBlock`](io::ErrorKind::WouldBlock) if the file is already locked, or the
    /// operating system's error.
    pub fn new(file: File) -> io::Result<LockedFile> {
        after_parent(|| system::try_lock(&file))?;
        Ok(LockedFile { file, process_id: std::process::id() })
    }

    /// Returns `true` if this process took the lock, rather than inheriting it through a fork.
    pub fn is_owner(&self) -> bool {
        self.process_id == std::process::id()
    }

    /// Replaces the contents of the file with this process's ID, for [`lock_owner`].
    pub fn write_owner(&self) {
        // Ignore a failure, such as a full disk: the ID is only used in an error message.
        let _ = self.set_len(0).and_then(|()| writeln!(&self.file, "{}", self.process_id));
    }
}

/// Describes the process that holds the lock file at `path`, for an error message. The result is
/// like `process 123`, or `another process` if the file has no process ID.
pub fn lock_owner(path: &Path) -> String {
    let mut text = String::new();
    // 32 bytes are enough for any process ID.
    let _ = File::open(path).and_then(|file| file.take(32).read_to_string(&mut text));
    text.trim().parse::<u32>().map_or("another process".to_owned(), |id| format!("process {id}"))
}

impl Deref for LockedFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.file
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Unlock explicitly instead of only closing the file. A child process that has been forked
        // but has not yet called `exec` shares the descriptor, and would keep the lock.
        if self.is_owner() {
            system::unlock(&self.file);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_file_name_is_in_the_working_directory() {
        assert_eq!(directory_of(Path::new("log")), Path::new("."));
        assert_eq!(directory_of(Path::new("data/log")), Path::new("data"));
    }
}
