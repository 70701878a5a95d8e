//! Replaces the artifact's file atomically.

use super::state::HEAD;
use crate::invalid;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::Path;
use tachometer_engine::Error;
use tachometer_input::text::utf8;
use tachometer_log::StagedFile;

pub(super) fn failed(attempt: &str, path: &Path, error: &io::Error) -> Error {
    let advice = match error.kind() {
        // Of a file that is read, its own name may be wrong.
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

/// Fails unless the path is free, or has the artifact of an earlier run, which is replaced.
pub(super) fn check(path: &Path) -> Result<(), Error> {
    // Opening a named pipe would wait for a writer.
    let wrong = match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed("read", path, &error)),
        Ok(data) if !data.is_file() => "is not a regular file",
        Ok(_) => {
            // Enough for a byte order mark and UTF-16.
            let (mut head, length) = (Vec::new(), 2 + 2 * HEAD.len() as u64);
            let read = File::open(path).and_then(|file| file.take(length).read_to_end(&mut head));
            read.map_err(|error| failed("read", path, &error))?;
            let head = utf8(&head);
            if head.is_empty() || head.starts_with(HEAD) {
                return Ok(());
            }
            "is not a run artifact"
        }
    };
    let path = path.display();
    invalid("artifact", format!("{path} {wrong}; choose another file, or move it away"))
}

/// Replaces the file at `path` by one with `bytes`.
///
/// At any moment there is either the old file or the new one. That holds after a loss of power too, if the file system writes a file's
/// data before its rename, as most do. The file is not synced: that would disturb what the run measures.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = StagedFile::create(path, ".new")?;
    file.write_all(bytes)?;
    file.commit()
}
