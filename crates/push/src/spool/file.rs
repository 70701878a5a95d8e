//! The spool file, which keeps a push target's queued payloads across restarts.
//!
//! A record is appended when a payload is queued, and another when it is removed because it was
//! delivered or dropped. The file is truncated when the queue is empty, and compacted when most of
//! its payloads have been removed.
//!
//! Each record is written immediately, with one write and no sync, so it survives any kind of
//! process exit. The file is synced once, when the pusher stops. A power failure may lose or tear
//! the last records. The next process truncates the file at the first torn record. If the record
//! of a payload's removal was lost, the payload is sent again.

use super::record::{self, Contents, MAGIC};
use crate::limits::{MAX_PUSH_SPOOL_BYTES, PUSH_SPOOL_SLACK_BYTES};
use crate::protocol::Payload;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use tachometer_records::{LogFile, WriteLock, open_or_create, with_suffix};

#[derive(Debug)]
pub(super) struct SpoolFile {
    pub(super) log: LogFile,
    path: PathBuf,
    /// The lock on the separate lock file, whose name is `path` followed by `.lock`.
    _lock_file: WriteLock,
    /// The removal records that could not be written yet. They are written before any other record.
    unwritten_removals: Vec<u8>,
}

impl SpoolFile {
    /// Opens or creates the file, locks it and reads it. If the end of the file is corrupt, that
    /// part is truncated and the returned flag is `true`.
    ///
    /// # Errors
    ///
    /// Returns any I/O error, or [`ErrorKind::InvalidData`] if the file is not a spool file.
    pub(super) fn open(path: &Path) -> io::Result<(SpoolFile, Contents, bool)> {
        let lock_file = WriteLock::acquire(path)?;
        let file = open_or_create(path)?;

        // A valid file is smaller than `max_len`, because it is compacted at about twice the size
        // of its queued payloads.
        let max_len = 4 * MAX_PUSH_SPOOL_BYTES as u64;
        let mut bytes = Vec::new();
        (&file).take(MAGIC.len() as u64).read_to_end(&mut bytes)?;
        // Read the rest only if the magic number matches. Otherwise, the path could name a large
        // unrelated file or an endless device. `record::read` rejects such a file below.
        if bytes == MAGIC {
            (&file).take(max_len).read_to_end(&mut bytes)?;
        }
        let Some(contents) = record::read(&bytes) else {
            let message = "it is not a spool file and was left unchanged; choose another path";
            return Err(io::Error::new(ErrorKind::InvalidData, message));
        };

        let is_damaged = contents.valid_len > 0 && bytes.len() > contents.valid_len;
        let log = LogFile::open(file, contents.valid_len as u64).and_then(with_magic)?;
        let path = path.to_owned();
        let spool = SpoolFile { log, path, _lock_file: lock_file, unwritten_removals: Vec::new() };
        Ok((spool, contents, is_damaged))
    }

    /// Appends a payload. On failure, the file is unchanged.
    pub(super) fn append_entry(&mut self, number: u64, payload: &Payload) -> io::Result<()> {
        let mut records = self.unwritten_removals.clone();
        record::write_entry(number, payload, &mut records);
        self.log.append(&records)?;
        self.unwritten_removals.clear();
        Ok(())
    }

    /// Records the removal of a payload. If the write fails, it is retried together with the next
    /// record.
    pub(super) fn append_removal(&mut self, number: u64) -> io::Result<()> {
        record::write_removal(number, &mut self.unwritten_removals);
        self.log.append(&self.unwritten_removals)?;
        self.unwritten_removals.clear();
        Ok(())
    }

    /// Reclaims the space of removed payloads if that is worthwhile. `bytes` is the total size of
    /// `queued_payloads`. On failure, the file is unchanged.
    pub(super) fn compact<'a>(
        &mut self,
        bytes: usize,
        queued_payloads: impl Iterator<Item = (u64, &'a Payload)>,
    ) -> io::Result<()> {
        if bytes == 0 {
            // Truncating needs no free space, so it works on a full disk.
            self.log.truncate(MAGIC.len() as u64)?;
            self.unwritten_removals.clear();
            return Ok(());
        }
        if self.log.length() <= 2 * bytes as u64 + PUSH_SPOOL_SLACK_BYTES {
            return Ok(());
        }

        let path = with_suffix(&self.path, ".new");
        let file = open_or_create(&path)?;
        let rewrite = || {
            let mut log = with_magic(LogFile::open(file, 0)?)?;
            let mut buffer = Vec::new();
            for (number, payload) in queued_payloads {
                buffer.clear();
                record::write_entry(number, payload, &mut buffer);
                log.append(&buffer)?;
            }
            std::fs::rename(&path, &self.path)?;
            io::Result::Ok(log)
        };
        self.log = rewrite().inspect_err(|_| drop(std::fs::remove_file(&path)))?;
        self.unwritten_removals.clear();
        Ok(())
    }
}

/// Writes the magic number if the file is empty.
fn with_magic(mut log: LogFile) -> io::Result<LogFile> {
    if log.length() == 0 {
        log.append(&MAGIC)?;
    }
    Ok(log)
}
