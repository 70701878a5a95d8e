//! The directory of a log: creates and locks it, and reads the headers of its segments.

use super::Damage;
use super::format::{self, HEADER, Header, Unfit};
use super::writer::Segment;
use std::fs::{DirEntry, File, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use tachometer_engine::Error;
use tachometer_log::{Locked, create_private_folder, may_pass, open_or_create};

/// The lock file. It marks the directory as a history's, and its lock says that a process uses it.
const LOCK: &str = "tachometer-history.lock";

/// A segment to be read.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) header: Header,
    /// What the header was read from.
    pub(super) bytes: Vec<u8>,
    /// Open behind the header.
    pub(super) file: File,
    pub(super) segment: Segment,
}

/// A directory that this process alone uses.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(super) path: PathBuf,
    pub(super) lock: Locked,
    /// By number: the order in which they were begun.
    pub(super) found: Vec<Found>,
    /// Segments of which nothing can be read. They take room.
    pub(super) lost: Vec<Segment>,
    pub(super) next_number: u64,
    pub(super) damage: Vec<Damage>,
}

fn refused(path: &Path, attempt: &str, error: &io::Error) -> Error {
    let advice = match error.kind() {
        ErrorKind::NotFound => "; create the parent directory first",
        ErrorKind::PermissionDenied => {
            "; grant access to the user that this process runs as, or choose another directory"
        }
        ErrorKind::NotADirectory | ErrorKind::AlreadyExists => "; the path must be a directory",
        _ if may_pass(error.kind()) => {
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

fn unfit(path: &Path, reason: String) -> Error {
    Error::InvalidSetting { setting: "directory", reason: format!("{}: {reason}", path.display()) }
}

impl Directory {
    /// Makes the directory if there is none, locks it, and looks what segments it has. Gives the reason back if that may succeed
    /// later.
    pub(crate) fn open(path: &Path) -> Result<Result<Directory, String>, Error> {
        let made = create_private_folder(path);
        if let Err(error) = made
            && error.kind() != ErrorKind::AlreadyExists
        {
            let refused = refused(path, "create the directory", &error);
            return if may_pass(error.kind()) {
                Ok(Err(refused.to_string()))
            } else {
                Err(refused)
            };
        }
        let name =
            |entry: io::Result<DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
        let names = std::fs::read_dir(path).and_then(|all| all.map(name).collect());
        let names: Vec<String> =
            names.map_err(|error| refused(path, "list the directory", &error))?;
        // A copy may lack the lock.
        let is_own = |name: &String| name == LOCK || format::number_of(name).is_some();
        if !names.is_empty() && !names.iter().any(is_own) {
            let reason =
                "the directory contains other files and no history; choose an empty directory";
            return Err(unfit(path, reason.into()));
        }
        let lock = match lock(path)? {
            Ok(lock) => lock,
            Err(why) => return Ok(Err(why)),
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
            found: Vec::new(),
            lost: Vec::new(),
            next_number,
            damage: Vec::new(),
        };
        for (number, name) in numbers {
            directory.look_at(number, path.join(name))?;
        }
        Ok(Ok(directory))
    }

    /// Whose counts the last segment has.
    pub(crate) fn run(&self) -> Option<u64> {
        self.found.last().map(|last| last.header.run)
    }

    /// Reads the header of a segment.
    fn look_at(&mut self, number: u64, path: PathBuf) -> Result<(), Error> {
        let read = |path: &Path| {
            let file = OpenOptions::new().read(true).write(true).open(path);
            let file = or_read(path, file)?;
            let mut bytes = Vec::with_capacity(HEADER);
            (&file).take(HEADER as u64).read_to_end(&mut bytes)?;
            let length = file.metadata()?.len();
            io::Result::Ok((file, bytes, length))
        };
        let (file, bytes, length) =
            read(&path).map_err(|error| refused(&path, "read the history segment", &error))?;
        let reason = match Header::read(&bytes) {
            Ok(header) if header.number == number => {
                let segment = Segment { path, bytes: length, last: i64::MIN, span: header.span };
                self.found.push(Found { header, bytes, file, segment });
                return Ok(());
            }
            Ok(_) => "the file name does not match the segment number",
            Err(Unfit::Version(version)) => {
                let known = format::VERSION;
                let reason = format!(
                    "the file has format version {version}, but this program supports up to {known}: \
                     upgrade the program, or choose another directory"
                );
                return Err(unfit(&path, reason));
            }
            Err(Unfit::Foreign) => "the file is not a history segment and is left unchanged",
            Err(Unfit::Torn) => {
                // The process was killed when it had just made it: there is nothing in it.
                let _ = std::fs::remove_file(&path);
                "the header is truncated"
            }
            Err(Unfit::Damaged) => {
                let path = path.clone();
                self.lost.push(Segment { path, bytes: length, last: i64::MAX, span: 0 });
                "the header is damaged"
            }
        };
        self.damage.push(Damage::new(path, 0..length, &reason));
        Ok(())
    }
}

/// The process that wrote its number into a lock.
fn holder(lock: &Path) -> Option<u32> {
    let mut holder = String::new();
    File::open(lock).ok()?.take(32).read_to_string(&mut holder).ok()?;
    holder.trim().parse().ok()
}

/// The file, or if the disk allows no more, for reading alone.
fn or_read(path: &Path, opened: io::Result<File>) -> io::Result<File> {
    opened.or_else(|error| {
        if may_pass(error.kind()) { File::open(path).map_err(|_| error) } else { Err(error) }
    })
}

/// The locked file, or why there can be none yet.
fn lock(path: &Path) -> Result<Result<Locked, String>, Error> {
    let path = path.join(LOCK);
    let file = match or_read(&path, open_or_create(&path)) {
        Err(error) if may_pass(error.kind()) => {
            return Ok(Err(refused(&path, "make", &error).to_string()));
        }
        opened => opened.map_err(|error| refused(&path, "open", &error))?,
    };
    let lock = Locked::new(file).map_err(|error| {
        if error.kind() != ErrorKind::WouldBlock {
            return refused(&path, "lock", &error);
        }
        let holder = holder(&path);
        let holder = holder.map_or("another process".to_owned(), |id| format!("process {id}"));
        let reason = format!(
            "{holder} keeps its history there: give each process its own directory, or stop the \
             other process first"
        );
        unfit(path.parent().unwrap_or(&path), reason)
    })?;
    // This process's number, for the next one's error. A failure does not matter.
    let _ = lock.set_len(0).and_then(|()| writeln!(&*lock, "{}", std::process::id()));
    Ok(Ok(lock))
}
