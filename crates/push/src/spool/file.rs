//! The spool's file: appended to, emptied when nothing waits, and written anew when it is mostly settled payloads.
//!
//! Each record is handed to the system as it comes, with one write and without a sync: what was written survives the end of
//! the process, however it ends. It is synced once, when the pusher stops. A machine that loses power may lose the last
//! records or tear one; reading cuts the file there, and what was acknowledged in those moments is sent again.

use super::record::{self, Contents, MAGIC};
use crate::protocol::Payload;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use tachometer_limits::{MAX_PUSH_SPOOL_BYTES, PUSH_SPOOL_SLACK_BYTES};
use tachometer_log::{Locked, LogFile, Owner, beside, open_or_create};

#[derive(Debug)]
pub(super) struct SpoolFile {
    pub(super) log: LogFile,
    path: PathBuf,
    /// Earlier versions lock the file itself. Free before the next owner comes.
    lock: Locked,
    _owner: Owner,
    /// Records that payloads are settled, which the system did not take: written before anything else.
    owed: Vec<u8>,
}

impl SpoolFile {
    /// Opens or makes the file, for this process alone, and reads it. What is damaged is cut off; whether something was is
    /// returned.
    ///
    /// # Errors
    /// The system's; or the file is none of ours: [`ErrorKind::InvalidData`].
    pub(super) fn open(path: &Path) -> io::Result<(SpoolFile, Contents, bool)> {
        let owner = Owner::of(path)?;
        let file = open_or_create(path)?;
        let lock = Locked::new(file.try_clone()?)?;
        let (mut bytes, largest) = (Vec::new(), 4 * MAX_PUSH_SPOOL_BYTES as u64);
        (&file).take(MAGIC.len() as u64).read_to_end(&mut bytes)?;
        // Another program's file, or a device, is refused without reading the rest.
        if bytes == MAGIC {
            (&file).take(largest).read_to_end(&mut bytes)?;
        }
        let Some(contents) = record::read(&bytes) else {
            let foreign = "it is not a spool file and was left unchanged; choose another path";
            return Err(io::Error::new(ErrorKind::InvalidData, foreign));
        };
        let is_damaged = contents.sound > 0 && bytes.len() > contents.sound;
        let log = LogFile::open(file, contents.sound as u64).and_then(begun)?;
        let (path, owed) = (path.to_owned(), Vec::new());
        let spool = SpoolFile { log, path, _owner: owner, lock, owed };
        Ok((spool, contents, is_damaged))
    }

    /// Writes down a payload.
    ///
    /// # Errors
    /// The system's; the file is then as before.
    pub(super) fn entry(&mut self, number: u64, payload: &Payload) -> io::Result<()> {
        let mut records = self.owed.clone();
        record::entry(number, payload, &mut records);
        self.log.append(&records)?;
        self.owed.clear();
        Ok(())
    }

    /// Writes down that a payload is settled.
    ///
    /// # Errors
    /// The system's; it is then written with the next record.
    pub(super) fn settled(&mut self, number: u64) -> io::Result<()> {
        record::settled(number, &mut self.owed);
        self.log.append(&self.owed)?;
        self.owed.clear();
        Ok(())
    }

    /// Gives back what settled payloads take, if that is worth it. `waiting` are all others, `bytes` of them.
    ///
    /// # Errors
    /// The system's; the file is then as before.
    pub(super) fn tidy<'a>(
        &mut self,
        bytes: usize,
        waiting: impl Iterator<Item = (u64, &'a Payload)>,
    ) -> io::Result<()> {
        if bytes == 0 {
            // Needs no room, so it works on a disk that is full.
            self.log.cut(MAGIC.len() as u64)?;
            self.owed.clear();
            return Ok(());
        }
        if self.log.length() <= 2 * bytes as u64 + PUSH_SPOOL_SLACK_BYTES {
            return Ok(());
        }
        let path = beside(&self.path, ".new");
        let file = open_or_create(&path)?;
        let fill = || {
            // Before it has the name by which others find it.
            let lock = Locked::new(file.try_clone()?)?;
            let mut log = begun(LogFile::open(file, 0)?)?;
            let mut buffer = Vec::new();
            for (number, payload) in waiting {
                buffer.clear();
                record::entry(number, payload, &mut buffer);
                log.append(&buffer)?;
            }
            std::fs::rename(&path, &self.path)?;
            io::Result::Ok((log, lock))
        };
        match fill() {
            Ok((log, lock)) => {
                (self.log, self.lock) = (log, lock);
                self.owed.clear();
                Ok(())
            }
            Err(error) => {
                let _ = std::fs::remove_file(&path);
                Err(error)
            }
        }
    }
}

/// With the magic number at its beginning.
fn begun(mut log: LogFile) -> io::Result<LogFile> {
    if log.length() == 0 {
        log.append(&MAGIC)?;
    }
    Ok(log)
}
