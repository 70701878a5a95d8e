//! File operations on Unix that the standard library does not offer portably.

use rustix::fs::{FlockOperation, flock};
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
    fchown,
};
use std::path::Path;

/// Options that create a file which only this user can read.
pub fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Creates a directory that only this user can read.
///
/// # Errors
/// Returns the operating system's error. It is an error if the directory exists.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// Syncs `directory` to disk, so that the creation, renaming or removal of its files survives a
/// power failure.
///
/// # Errors
/// Returns the operating system's error.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

pub(crate) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

/// Locks `file` exclusively, or fails with `WouldBlock` if it is already locked. This replaces
/// `File::try_lock`, which needs Rust 1.89.
pub(crate) fn try_lock(file: &File) -> io::Result<()> {
    Ok(flock(file, FlockOperation::NonBlockingLockExclusive)?)
}

pub(crate) fn unlock(file: &File) {
    let _ = flock(file, FlockOperation::Unlock);
}

/// Returns `true` if `path` still refers to `file`.
pub(crate) fn is_same_file(file: &File, path: &Path) -> io::Result<bool> {
    let (opened, named) = (file.metadata()?, fs::metadata(path)?);
    Ok((opened.dev(), opened.ino()) == (named.dev(), named.ino()))
}

/// Returns the number of hard links to `file`.
pub(crate) fn hard_link_count(file: &File) -> io::Result<u64> {
    Ok(file.metadata()?.nlink())
}

/// Gives `file` the owner of `old`. An error is ignored, because only root can do that.
pub(crate) fn inherit_owner(file: &File, old: &Metadata) {
    let _ = fchown(file, Some(old.uid()), Some(old.gid()));
}

/// Gives `file` the mode of `old`, but keeps it writable for its owner. An error is ignored,
/// because some file systems have no modes.
pub(crate) fn inherit_mode(file: &File, old: &Metadata) {
    let _ = file.set_permissions(Permissions::from_mode(old.mode() | 0o200));
}

/// Lets only the owner read `file`. An error is ignored, because some file systems have no modes.
pub(crate) fn make_private(file: &File) {
    let _ = file.set_permissions(Permissions::from_mode(0o600));
}
