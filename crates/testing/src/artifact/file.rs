//! Atomically replaces the file of an artifact (the JSON report of a test run).

use super::contents::HEADER;
use crate::invalid;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::Path;
use tachometer_engine::Error;
use tachometer_records::StagedFile;
use tachometer_support::input::text::utf8;

/// Wraps an I/O error with the attempted operation, the path and advice.
pub(super) fn io_error(attempt: &str, path: &Path, error: &io::Error) -> Error {
    let advice = match error.kind() {
        // When reading, `NotFound` may mean that the file is missing, rather than its directory.
        ErrorKind::NotFound if attempt != "read" => {
            "; the parent directory does not exist: create it first"
        }
        ErrorKind::PermissionDenied => "; choose a directory that this user can write to",
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            "; free some space, or choose another disk"
        }
        ErrorKind::FileTooLarge => "; the file exceeds this user's file size limit (ulimit -f)",
        ErrorKind::ResourceBusy => "; give each run its own file",
        _ => "",
    };
    Error::Io {
        attempt: format!("{attempt} {}", path.display()),
        kind: error.kind(),
        reason: format!("{error}{advice}"),
    }
}

/// Checks that `path` is safe to replace: the file must be missing, empty, or an earlier artifact.
pub(super) fn check_replaceable(path: &Path) -> Result<(), Error> {
    // Check the file type first, because opening a named pipe would block.
    let problem = match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(io_error("read", path, &error)),
        Ok(metadata) if !metadata.is_file() => "is not a regular file",
        Ok(_) => {
            // Read enough for the header even if the file was converted to UTF-16: two bytes for
            // the byte order mark, and two bytes per character. `utf8` converts such text back.
            let length = 2 + 2 * HEADER.len() as u64;
            let mut head = Vec::new();
            let read = File::open(path).and_then(|file| file.take(length).read_to_end(&mut head));
            read.map_err(|error| io_error("read", path, &error))?;
            let head = utf8(&head);
            if head.is_empty() || head.starts_with(HEADER) {
                return Ok(());
            }
            "is not a run artifact"
        }
    };
    let path = path.display();
    invalid("artifact", format!("{path} {problem}; choose another file, or move it away"))
}

/// Replaces the file at `path` with one that contains `bytes`.
///
/// Readers see either the old file or the new one. The file is not synced, because syncing would
/// disturb the run's measurements. One of the two files still survives a power loss if the file
/// system writes a file's data before renaming it, as most do.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = StagedFile::create(path, ".new")?;
    file.write_all(bytes)?;
    file.commit()
}
