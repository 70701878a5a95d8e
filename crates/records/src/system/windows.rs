//! File operations on Windows that the standard library does not offer portably.
//!
//! New files and directories inherit the access rights of their directory.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, Seek as _, SeekFrom, Write as _};
use std::os::windows::io::AsRawHandle as _;
use std::path::Path;
use windows_sys::Win32::Foundation::ERROR_LOCK_VIOLATION;
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, GetFileInformationByHandle, LockFile, UnlockFile,
};

/// The high 32 bits of the offset of the one byte that [`try_lock`] locks.
///
/// Windows prevents other processes from reading a locked byte. This offset is far beyond the end
/// of any file, so the contents stay readable.
const LOCK_OFFSET_HIGH: u32 = 0x7fff_ffff;

/// Returns the default options, because a new file inherits the access rights of its directory.
pub fn private_file_options() -> OpenOptions {
    OpenOptions::new()
}

/// Creates a directory.
///
/// # Errors
/// Returns the operating system's error. It is an error if the directory exists.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    fs::create_dir(path)
}

/// Checks that `directory` exists. Nothing needs to be synced, because the file system journals
/// changes to directories.
///
/// # Errors
/// Returns the operating system's error.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    fs::metadata(directory).map(drop)
}

pub(crate) fn write_at(mut file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.seek(SeekFrom::Start(offset))?;
    file.write_all(bytes)
}

/// Locks `file` exclusively, or fails with `WouldBlock` if it is already locked.
pub(crate) fn try_lock(file: &File) -> io::Result<()> {
    // SAFETY: the handle is open.
    if unsafe { LockFile(file.as_raw_handle(), 0, LOCK_OFFSET_HIGH, 1, 0) } != 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    let is_already_locked = error.raw_os_error() == Some(ERROR_LOCK_VIOLATION as i32);
    Err(if is_already_locked { ErrorKind::WouldBlock.into() } else { error })
}

pub(crate) fn unlock(file: &File) {
    // SAFETY: the handle is open.
    unsafe { UnlockFile(file.as_raw_handle(), 0, LOCK_OFFSET_HIGH, 1, 0) };
}

/// Returns `true` if `path` still refers to `file`.
pub(crate) fn is_same_file(file: &File, path: &Path) -> io::Result<bool> {
    let identity = |file: &File| {
        information(file)
            .map(|info| (info.dwVolumeSerialNumber, info.nFileIndexHigh, info.nFileIndexLow))
    };
    Ok(identity(file)? == identity(&File::open(path)?)?)
}

/// Returns the number of hard links to `file`.
pub(crate) fn hard_link_count(file: &File) -> io::Result<u64> {
    Ok(information(file)?.nNumberOfLinks.into())
}

/// Does nothing, because a new file inherits the access rights of its directory.
pub(crate) fn inherit_owner(_: &File, _: &Metadata) {}

/// Does nothing, like [`inherit_owner`].
pub(crate) fn inherit_mode(_: &File, _: &Metadata) {}

/// Does nothing, like [`inherit_owner`].
pub(crate) fn make_private(_: &File) {}

fn information(file: &File) -> io::Result<BY_HANDLE_FILE_INFORMATION> {
    let mut information = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and the call writes only to `information`.
    match unsafe { GetFileInformationByHandle(file.as_raw_handle(), &mut information) } {
        0 => Err(io::Error::last_os_error()),
        _ => Ok(information),
    }
}
