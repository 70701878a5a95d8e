//! The directory of a log: creates and locks it, and reads the headers of its segments.

use super::Damage;
use super::format::{self, HEADER, Header, HeaderError};
use super::writer::Segment;
use std::fs::{DirEntry, File, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use tachometer_engine::Error;
use tachometer_records::{LockedFile, create_private_directory, is_transient, open_or_create};

/// The lock file. It marks the directory as containing a history, and is locked while a process
/// uses it.
const LOCK: &str = "tachometer-history.lock";

/// A segment to be read.
#[derive(Debug)]
pub(super) struct SegmentFile {
    pub(super) header: Header,
    /// The encoded header.
    pub(super) bytes: Vec<u8>,
    /// Positioned after the header.
    pub(super) file: File,
    pub(super) segment: Segment,
}

/// A directory that this process has locked.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(super) path: PathBuf,
    pub(super) lock: LockedFile,
    /// Sorted by segment number, which is the order of creation.
    pub(super) segment_files: Vec<SegmentFile>,
    /// Unreadable segments, which still count towards the size limit.
    pub(super) unreadable: Vec<Segment>,
    /// The number that the next new segment will get.
    pub(super) next_number: u64,
    pub(super) damage: Vec<Damage>,
}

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

pub(super) fn invalid_directory(path: &Path, reason: &str) -> Error {
    Error::InvalidSetting { setting: "directory", reason: format!("{}: {reason}", path.display()) }
}

impl Directory {
    /// Creates the directory if necessary, locks it, and lists its segments. The inner error is the
    /// reason for a failure that is worth retrying.
    pub(crate) fn open(path: &Path) -> Result<Result<Directory, String>, Error> {
        let created = create_private_directory(path);
        if let Err(error) = created
            && error.kind() != ErrorKind::AlreadyExists
        {
            let io_error = io_error(path, "create the directory", &error);
            return if is_transient(error.kind()) {
                Ok(Err(io_error.to_string()))
            } else {
                Err(io_error)
            };
        }
        let name =
            |entry: io::Result<DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
        let names = std::fs::read_dir(path).and_then(|all| all.map(name).collect());
        let names: Vec<String> =
            names.map_err(|error| io_error(path, "list the directory", &error))?;
        // A copied directory may lack the lock file.
        let is_history_file = |name: &String| name == LOCK || format::number_of(name).is_some();
        if !names.is_empty() && !names.iter().any(is_history_file) {
            let reason =
                "the directory contains other files and no history; choose an empty directory";
            return Err(invalid_directory(path, reason));
        }
        let lock = match lock(path)? {
            Ok(lock) => lock,
            Err(reason) => return Ok(Err(reason)),
        };
        let mut numbers: Vec<(u64, String)> = names
            .into_iter()
            .filter_map(|name| format::number_of(&name).map(|number| (number, name)))
            .collect();
        numbers.sort();
        let next_number = numbers.last().map_or(1, |last| last.0.saturating_add(1));
        let mut directory = Directory {
            path: path.to_owned(),
            lock,
            segment_files: Vec::new(),
            unreadable: Vec::new(),
            next_number,
            damage: Vec::new(),
        };
        for (number, name) in numbers {
            directory.read_header(number, path.join(name))?;
        }
        Ok(Ok(directory))
    }

    /// The ID of the registry that wrote the last segment.
    pub(crate) fn run(&self) -> Option<u64> {
        self.segment_files.last().map(|last| last.header.run)
    }

    /// Reads the header of a segment, and adds the segment to `segment_files` or reports it in
    /// `damage`. Deletes a file whose header is truncated.
    fn read_header(&mut self, number: u64, path: PathBuf) -> Result<(), Error> {
        let read = |path: &Path| {
            let file = OpenOptions::new().read(true).write(true).open(path);
            let file = or_read_only(path, file)?;
            let mut bytes = Vec::with_capacity(HEADER);
            (&file).take(HEADER as u64).read_to_end(&mut bytes)?;
            let length = file.metadata()?.len();
            io::Result::Ok((file, bytes, length))
        };
        let (file, bytes, length) =
            read(&path).map_err(|error| io_error(&path, "read the history segment", &error))?;
        let reason = match Header::read(&bytes) {
            Ok(header) if header.number == number => {
                let segment = Segment { path, bytes: length, last: i64::MIN, span: header.span };
                self.segment_files.push(SegmentFile { header, bytes, file, segment });
                return Ok(());
            }
            Ok(_) => "the file name does not match the segment number",
            Err(HeaderError::Version(version)) => {
                let supported = format::VERSION;
                let reason = format!(
                    "the file has format version {version}, but this program supports up to {supported}: \
                     upgrade the program, or choose another directory"
                );
                return Err(invalid_directory(&path, &reason));
            }
            Err(HeaderError::BadMagic) => "the file is not a history segment and is left unchanged",
            Err(HeaderError::Torn) => {
                // The process was killed just after creating the file, so it has no rows.
                let _ = std::fs::remove_file(&path);
                "the header is truncated"
            }
            Err(HeaderError::Damaged) => {
                let path = path.clone();
                self.unreadable.push(Segment { path, bytes: length, last: i64::MAX, span: 0 });
                "the header is damaged"
            }
        };
        self.damage.push(Damage::new(path, 0..length, &reason));
        Ok(())
    }
}

/// Reads the process ID from a lock file.
fn holder_pid(lock: &Path) -> Option<u32> {
    let mut holder = String::new();
    File::open(lock).ok()?.take(32).read_to_string(&mut holder).ok()?;
    holder.trim().parse().ok()
}

/// Falls back to opening the file read-only if the disk is full or read-only.
fn or_read_only(path: &Path, opened: io::Result<File>) -> io::Result<File> {
    opened.or_else(|error| {
        if is_transient(error.kind()) { File::open(path).map_err(|_| error) } else { Err(error) }
    })
}

/// Locks the directory. The inner error is the reason for a failure that is worth retrying.
fn lock(path: &Path) -> Result<Result<LockedFile, String>, Error> {
    let path = path.join(LOCK);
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
        let holder = holder_pid(&path);
        let holder = holder.map_or("another process".to_owned(), |id| format!("process {id}"));
        let reason = format!(
            "{holder} keeps its history there: give each process its own directory, or stop the \
             other process first"
        );
        invalid_directory(path.parent().unwrap_or(&path), &reason)
    })?;
    // The process ID is only for another process's error message, so a failure is harmless.
    let _ = lock.set_len(0).and_then(|()| writeln!(&*lock, "{}", std::process::id()));
    Ok(Ok(lock))
}
