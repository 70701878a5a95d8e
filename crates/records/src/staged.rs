//! Writes a file atomically, by writing a temporary file in the same directory and then renaming
//! it.
//!
//! Readers see either the old file or the complete new one. A failure removes the temporary file.
//! The temporary file always has the same name, so if a killed process leaves it behind, the next
//! attempt reuses it. A lock on the temporary file excludes concurrent writers.

use crate::{LockedFile, system, with_suffix};
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The maximum number of attempts to open and lock the temporary file. An attempt is repeated if
/// another writer renames the file between these two steps.
const MAX_OPEN_ATTEMPTS: u32 = 8;
/// The maximum number of symbolic links to follow, as in Linux.
const MAX_LINKS: u32 = 40;

/// A file that is being written, and that appears at its path only when it is committed.
///
/// Symbolic links are followed, and a replaced file keeps its owner. A destination that
/// cannot be replaced, such as a pipe or `/dev/stdout`, is written directly.
#[derive(Debug)]
pub struct StagedFile(Target);

#[derive(Debug)]
enum Target {
    /// The destination itself, because it cannot be replaced by a rename.
    Direct(File),
    Staged(TemporaryFile),
}

/// Who is meant to read a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Readers {
    Owner,
    Others,
}

#[derive(Debug)]
struct TemporaryFile {
    file: LockedFile,
    path: PathBuf,
    destination: PathBuf,
    /// The permissions of the shared file being replaced, if there is one.
    permissions: Option<Permissions>,
    is_renamed: bool,
}

impl StagedFile {
    /// Starts to write `path`, which only its owner will be able to read. The temporary file's name
    /// is the destination's name followed by `suffix`.
    ///
    /// # Errors
    /// Returns [`ErrorKind::ResourceBusy`] if another writer has the same file open, or the
    /// operating system's error.
    pub fn create(path: &Path, suffix: &str) -> io::Result<StagedFile> {
        StagedFile::create_for(Readers::Owner, path, suffix)
    }

    /// Like [`StagedFile::create`], for a file that other programs are meant to read. A new file
    /// follows the umask, and a replaced one keeps its permissions.
    ///
    /// # Errors
    /// Returns the same errors as [`StagedFile::create`].
    pub fn create_shared(path: &Path, suffix: &str) -> io::Result<StagedFile> {
        StagedFile::create_for(Readers::Others, path, suffix)
    }

    fn create_for(readers: Readers, path: &Path, suffix: &str) -> io::Result<StagedFile> {
        let Some(destination) = resolve_destination(path)? else {
            return File::create(path).map(|file| StagedFile(Target::Direct(file)));
        };
        let path = with_suffix(&destination, suffix);
        let file = open_locked(&path, readers)?;
        let old = fs::metadata(&destination).ok();
        let permissions =
            old.as_ref().filter(|_| readers == Readers::Others).map(fs::Metadata::permissions);
        let temporary = TemporaryFile { file, path, destination, permissions, is_renamed: false };
        // Discard what an earlier attempt left in the temporary file.
        if temporary.file.metadata()?.len() > 0 {
            temporary.file.set_len(0)?;
        }
        if temporary.is_regular() {
            if let Some(old) = &old {
                system::inherit_owner(&temporary.file, old);
            }
            match (readers, &old) {
                // A temporary file that was left behind can have any mode.
                (Readers::Owner, _) => system::make_private(&temporary.file),
                // The temporary file stays writable until it is committed, so that the next attempt
                // can reuse it if this process is killed.
                (Readers::Others, Some(old)) => system::inherit_mode(&temporary.file, old),
                (Readers::Others, None) => {}
            }
        }
        Ok(StagedFile(Target::Staged(temporary)))
    }

    /// Syncs the contents to disk, so that they survive a power failure.
    ///
    /// # Errors
    /// Returns the operating system's error.
    pub fn sync(&self) -> io::Result<()> {
        match &self.0 {
            Target::Direct(_) => Ok(()),
            Target::Staged(temporary) => temporary.file.sync_data(),
        }
    }

    /// Moves the file into place, replacing any existing file.
    ///
    /// # Errors
    /// Returns the operating system's error. The old file is then unchanged.
    pub fn commit(self) -> io::Result<()> {
        let Target::Staged(mut temporary) = self.0 else { return Ok(()) };
        temporary.rename()
    }

    /// Moves the file into place, unless the destination exists.
    ///
    /// # Errors
    /// Returns [`ErrorKind::AlreadyExists`], or another error of the operating system.
    pub fn commit_new(self) -> io::Result<()> {
        let Target::Staged(mut temporary) = self.0 else { return Ok(()) };
        // Unlike a rename, creating a hard link fails if the destination exists. Whether or not the
        // link is created, dropping `temporary` removes the temporary name.
        match fs::hard_link(&temporary.path, &temporary.destination) {
            // Fall back to a rename on file systems without hard links.
            Err(_) if temporary.destination.symlink_metadata().is_err() => temporary.rename(),
            linked => linked,
        }
    }
}

impl Write for StagedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Target::Direct(file) => file.write(bytes),
            Target::Staged(temporary) => (&*temporary.file).write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl TemporaryFile {
    /// Returns `true` if the temporary path is a regular file, and not a symbolic link or a device.
    fn is_regular(&self) -> bool {
        self.path.symlink_metadata().is_ok_and(|metadata| metadata.is_file())
    }

    /// Applies the old file's permissions, and moves the temporary file to the destination.
    fn rename(&mut self) -> io::Result<()> {
        if let Some(permissions) = self.permissions.take()
            && self.is_regular()
        {
            let _ = self.file.set_permissions(permissions);
        }
        fs::rename(&self.path, &self.destination)?;
        self.is_renamed = true;
        Ok(())
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        // Remove the temporary file. The lock is still held, so the file at this path cannot belong
        // to another writer. A forked child does not own the lock, and leaves the file alone.
        if !self.is_renamed && self.file.is_owner() && self.is_regular() {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Follows symbolic links to the path that a rename has to replace. Returns `None` if the
/// destination must be written directly instead, for example because it is not a regular file.
fn resolve_destination(path: &Path) -> io::Result<Option<PathBuf>> {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        match path.symlink_metadata() {
            Ok(metadata) if metadata.is_symlink() => {}
            Ok(metadata) => return Ok(metadata.is_file().then_some(path)),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Some(path)),
            Err(error) => return Err(error),
        }
        let directory = path.parent().unwrap_or(Path::new(""));
        // Write directly through a link in /proc/PID/fd. Such a link refers to an open descriptor,
        // which would still point to the old file after a rename.
        if directory.canonicalize().is_ok_and(|real| real.starts_with("/proc")) {
            return Ok(None);
        }
        path = directory.join(fs::read_link(&path)?);
    }
    // Opening the path directly will report the symbolic link loop.
    Ok(None)
}

/// Opens and locks the temporary file.
fn open_locked(path: &Path, readers: Readers) -> io::Result<LockedFile> {
    let mut options = match readers {
        Readers::Owner => system::private_file_options(),
        Readers::Others => File::options(),
    };
    for _ in 0..MAX_OPEN_ATTEMPTS {
        let file = options.create(true).truncate(false).write(true).open(path)?;
        let file = match LockedFile::new(file) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        };
        // Another writer may have renamed the file before this writer locked it.
        if !system::is_same_file(&file, path).unwrap_or(false) {
            continue;
        }
        // If a process was killed in `commit_new`, this path is still a hard link to the finished
        // file, which must not be overwritten.
        if system::hard_link_count(&file)? > 1 {
            fs::remove_file(path)?;
            continue;
        }
        return Ok(file);
    }
    Err(io::Error::new(ErrorKind::ResourceBusy, "another run is writing the same file"))
}
