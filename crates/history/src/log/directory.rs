//! Creates and locks the log's directory, and lists its segment files.

use super::format::{self, HeaderError};
use super::load::{LoadReport, SegmentReader};
use super::thin;
use super::writer::Segment;
use std::fmt::Display;
use std::fs::{DirEntry, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use tachometer_engine::Error;
use tachometer_records::{
    LockedFile, create_private_directory, is_transient, lock_owner, open_or_create,
};
use tachometer_support::defaults::DEFAULT_RULE_STATE_FILE;
use tachometer_support::uninherited::Uninherited;

/// The lock file. It marks the directory as containing a history, and is locked while a process
/// uses the directory.
const LOCK_FILE_NAME: &str = "tachometer-history.lock";

/// A directory that this process has locked.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(super) lock: Uninherited<LockedFile>,
    /// Sorted by segment number, which is the order of creation.
    pub(super) segments: Vec<SegmentReader>,
    /// Unreadable segments, which still count towards the size limit.
    pub(super) unreadable: Vec<Segment>,
    /// The number that the next new segment will get.
    pub(super) next_number: u64,
    pub(super) report: LoadReport,
}

/// Describes a failed `attempt` on `path`, with advice for the common causes.
fn io_error(path: &Path, attempt: &str, error: &io::Error) -> Error {
    let advice = match error.kind() {
        ErrorKind::NotFound => "; create the parent directory first",
        ErrorKind::PermissionDenied => {
            "; grant access to the user that this process runs as, or choose another directory"
        }
        ErrorKind::NotADirectory | ErrorKind::AlreadyExists => "; the path must be a directory",
        _ if is_transient(error.kind()) => {
            "; free some space, make the directory writable, or choose another one"
        }
        _ => "",
    };
    Error::Io {
        attempt: format!("{attempt} {}", path.display()),
        kind: error.kind(),
        reason: format!("{error}{advice}"),
    }
}

pub(super) fn invalid_directory(path: &Path, reason: impl Display) -> Error {
    Error::InvalidSetting { setting: "directory", reason: format!("{}: {reason}", path.display()) }
}

impl Directory {
    /// Creates the directory if necessary, locks it, and lists its segments.
    ///
    /// The outer error is permanent. The inner error is the reason for a temporary failure, such as
    /// a full disk.
    pub(crate) fn open(path: &Path) -> Result<Result<Directory, String>, Error> {
        Directory::open_with(path, lock)
    }

    /// Like [`Directory::open`], but locks the directory by calling `lock`.
    fn open_with(
        path: &Path,
        lock: impl FnOnce(&Path) -> Result<Result<LockedFile, String>, Error>,
    ) -> Result<Result<Directory, String>, Error> {
        if let Err(error) = create_private_directory(path)
            && error.kind() != ErrorKind::AlreadyExists
        {
            let can_retry = is_transient(error.kind());
            let error = io_error(path, "create the directory", &error);
            return if can_retry { Ok(Err(error.to_string())) } else { Err(error) };
        }

        let names = file_names(path)?;
        // A copied directory may lack the lock file, so a segment also counts as a history's file.
        // So do the rules' state and its lock, which may be all that is left.
        let is_history_file = |name: &String| {
            name == LOCK_FILE_NAME
                || name.starts_with(DEFAULT_RULE_STATE_FILE)
                || format::number_of(name).is_some()
        };
        if !names.is_empty() && !names.iter().any(is_history_file) {
            let reason =
                "the directory contains other files and no history; choose an empty directory";
            return Err(invalid_directory(path, reason));
        }

        let lock = match lock(path)? {
            Ok(lock) => Uninherited::new(lock),
            Err(reason) => return Ok(Err(reason)),
        };

        // The previous owner may have been killed while it thinned a segment.
        let _ = std::fs::remove_file(path.join(thin::TEMPORARY_NAME));

        // List the files again: the previous owner may have changed them before it unlocked.
        let names = file_names(path)?;
        let with_number = |name: String| Some((format::number_of(&name)?, name));
        let mut numbered_names: Vec<_> = names.into_iter().filter_map(with_number).collect();
        numbered_names.sort();
        let next_number = numbered_names.last().map_or(1, |last| last.0.saturating_add(1));
        let (segments, unreadable, report) = Default::default();
        let mut directory = Directory { lock, segments, unreadable, next_number, report };
        for (number, name) in numbered_names {
            directory.add_segment(number, path.join(name))?;
        }
        Ok(Ok(directory))
    }

    /// The ID of the registry that wrote the last rows. A segment of the finest tier decides,
    /// because a process also writes coarser rows for its predecessors.
    pub(crate) fn registry_id(&self) -> Option<u64> {
        let last = self.segments.iter().max_by_key(|segment| segment.header.is_finest)?;
        Some(last.header.registry_id)
    }

    /// Reads the header of a segment, and adds the segment to `segments` or reports it as damaged.
    /// Deletes a file whose header is truncated.
    fn add_segment(&mut self, number: u64, path: PathBuf) -> Result<(), Error> {
        let read_error = |error| io_error(&path, "read the history segment", &error);
        let file = OpenOptions::new().read(true).write(true).open(&path);
        let file = or_read_only(&path, file).map_err(read_error)?;
        let length = file.metadata().map_err(read_error)?.len();
        match SegmentReader::new(&path, file, length).map_err(read_error)? {
            Ok(segment) if segment.header.number == number => self.segments.push(segment),
            Ok(_) => {
                let reason = "the file name does not match the segment number";
                self.report.record_damage(&path, 0, length, &reason);
            }
            Err(error) => {
                self.report.record_damage(&path, 0, length, &error);
                match error {
                    HeaderError::Version(_) => return Err(invalid_directory(&path, error)),
                    HeaderError::BadMagic => {}
                    // The process was killed just after creating the file, so it has no rows.
                    HeaderError::Torn => drop(std::fs::remove_file(&path)),
                    HeaderError::Damaged => {
                        // The age of the rows is unknown, so the segment never expires. It is
                        // deleted only to stay within the size limit.
                        self.unreadable.push(Segment::new(path, length, 0));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns `opened`, the result of opening `path` for writing. If that failed because the disk is
/// full or read-only, opens the file for reading instead.
fn or_read_only(path: &Path, opened: io::Result<File>) -> io::Result<File> {
    opened.or_else(|error| {
        if is_transient(error.kind()) { File::open(path).map_err(|_| error) } else { Err(error) }
    })
}

/// Locks the directory. The inner error is the reason for a failure that is worth retrying.
fn lock(path: &Path) -> Result<Result<LockedFile, String>, Error> {
    let path = path.join(LOCK_FILE_NAME);
    let file = match or_read_only(&path, open_or_create(&path)) {
        Err(error) if is_transient(error.kind()) => {
            return Ok(Err(io_error(&path, "make", &error).to_string()));
        }
        opened => opened.map_err(|error| io_error(&path, "open", &error))?,
    };

    let lock = LockedFile::new(file).map_err(|error| {
        if error.kind() != ErrorKind::WouldBlock {
            return io_error(&path, "lock", &error);
        }
        let holder = lock_owner(&path);
        let reason = format!(
            "{holder} keeps its history there: give each process its own directory, or stop the \
             other process first"
        );
        invalid_directory(path.parent().unwrap_or(&path), reason)
    })?;
    lock.write_owner();
    Ok(Ok(lock))
}

fn file_names(directory: &Path) -> Result<Vec<String>, Error> {
    let name = |entry: io::Result<DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    let names = std::fs::read_dir(directory).and_then(|entries| entries.map(name).collect());
    names.map_err(|error| io_error(directory, "list the directory", &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_previous_owner_may_change_the_segments_until_it_unlocks() {
        let name = format!("tachometer-history-lock-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let segment = |number| path.join(format::name(1_000, number));
        std::fs::create_dir_all(&path).unwrap();
        std::fs::write(segment(1), []).unwrap();
        let opened = Directory::open_with(&path, |path| {
            std::fs::rename(segment(1), segment(2)).unwrap();
            lock(path)
        });
        let next_number = opened.map(|directory| directory.unwrap().next_number);
        std::fs::remove_dir_all(&path).unwrap();
        assert_eq!(next_number.unwrap(), 3);
    }
}
