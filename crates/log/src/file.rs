//! The file that records are appended to.

use crate::system::{self, sync_folder};
use std::fs::File;
use std::io;
use std::ops::Deref;
use std::path::Path;

/// A file that ends with a whole record, whatever fails.
#[derive(Debug)]
pub struct LogFile {
    file: File,
    length: u64,
    is_synced: bool,
}

impl LogFile {
    /// Makes a file that begins with `first`, readable by this user alone. The file is found again after a loss of power.
    ///
    /// # Errors
    /// The system's, or there is such a file already; none is made then.
    pub fn create(path: &Path, first: &[u8]) -> io::Result<LogFile> {
        let file = system::private().write(true).create_new(true).open(path)?;
        let mut log = LogFile { file, length: 0, is_synced: true };
        let made = log.append(first).and_then(|()| path.parent().map_or(Ok(()), sync_folder));
        if made.is_err() {
            let _ = std::fs::remove_file(path);
        }
        made.map(|()| log)
    }

    /// Goes on in a file whose first `length` bytes are sound, and cuts off what is behind them.
    ///
    /// # Errors
    /// The system's.
    pub fn open(file: File, length: u64) -> io::Result<LogFile> {
        let mut log = LogFile { file, length, is_synced: true };
        log.cut(length)?;
        Ok(log)
    }

    /// Bytes of the file.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Whether all of it survives a loss of power.
    pub fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// Appends whole records with one write. They survive the end of the process from then on.
    ///
    /// # Errors
    /// The system's; the file is then as before.
    pub fn append(&mut self, records: &[u8]) -> io::Result<()> {
        self.is_synced = false;
        let written = system::write_at(&self.file, records, self.length);
        match written {
            Ok(()) => self.length += records.len() as u64,
            // A part of a record would hide those behind it. If this fails too, the next write is over it.
            Err(_) => drop(self.file.set_len(self.length)),
        }
        written
    }

    /// Leaves the first `length` bytes. Needs no room on the disk.
    ///
    /// # Errors
    /// The system's; the file is then as before.
    pub fn cut(&mut self, length: u64) -> io::Result<()> {
        self.file.set_len(length)?;
        (self.length, self.is_synced) = (length, false);
        Ok(())
    }

    /// Waits until all of it survives a loss of power.
    ///
    /// # Errors
    /// The system's. It does not try the same bytes again, so neither does this.
    pub fn sync(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.is_synced, true) { Ok(()) } else { self.file.sync_data() }
    }
}

/// Opens a file for reading and writing, or makes one that this user alone can read.
///
/// # Errors
/// The system's.
pub fn open_or_create(path: &Path) -> io::Result<File> {
    system::private().read(true).write(true).create(true).truncate(false).open(path)
}

/// A file that is locked until this is dropped, or the process ends.
#[derive(Debug)]
pub struct Locked {
    file: File,
    process: u32,
}

impl Locked {
    /// Locks a file.
    ///
    /// # Errors
    /// [`WouldBlock`](io::ErrorKind::WouldBlock) if somebody else has it; or the system's.
    pub fn new(file: File) -> io::Result<Locked> {
        system::try_lock(&file)?;
        Ok(Locked { file, process: std::process::id() })
    }

    /// Whether this process locked it, and not the one that this is a fork of.
    pub fn is_own(&self) -> bool {
        self.process == std::process::id()
    }
}

impl Deref for Locked {
    type Target = File;

    fn deref(&self) -> &File {
        &self.file
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        // Closing would leave the lock to a child that is just being started, which has a copy of the file.
        if self.is_own() {
            system::unlock(&self.file);
        }
    }
}
