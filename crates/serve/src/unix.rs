//! Binds Unix sockets, and manages their files and permissions.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use tachometer_engine::Error;
use tachometer_support::uninherited::after_parent;

/// The file of a listening socket. It is removed on drop, unless another file has replaced it.
pub(super) struct SocketFile {
    path: PathBuf,
    /// The device and inode numbers.
    identity: (u64, u64),
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|current| current == self.identity) {
            // If this fails, the next listener removes the stale file.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Returns the device and inode numbers of the file at `path`.
fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let file = fs::symlink_metadata(path)?;
    Ok((file.dev(), file.ino()))
}

/// Binds to `path` and sets its permissions to `mode`. A stale socket that an earlier process left
/// at `path` is replaced. Any other existing file is an error.
pub(super) fn bind(path: &Path, mode: u32) -> Result<(UnixListener, SocketFile), Error> {
    let bind_error = |error: io::Error| Error::Io {
        attempt: format!("listen on the Unix socket {}", path.display()),
        kind: error.kind(),
        reason: format!("{error}; {}", advice(&error)),
    };
    let socket = after_parent(|| match UnixListener::bind(path) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            remove_stale(path)?;
            UnixListener::bind(path)
        }
        bound => bound,
    });
    let socket = socket.map_err(bind_error)?;
    let file = SocketFile { path: path.to_owned(), identity: identity(path).map_err(bind_error)? };
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(bind_error)?;
    Ok((socket, file))
}

/// Removes the file at `path` if it is a socket on which no process is listening. Fails otherwise.
fn remove_stale(path: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(path)?.file_type().is_socket() {
        return Err(ErrorKind::AlreadyExists.into());
    }
    match UnixStream::connect(path) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => fs::remove_file(path),
        _ => Err(ErrorKind::AddrInUse.into()),
    }
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::AddrInUse => {
            "another process is already listening there, perhaps another instance of this program; \
             choose another path"
        }
        ErrorKind::AlreadyExists => {
            "the path exists and is not a socket; remove the file, or choose another path"
        }
        ErrorKind::NotFound => "the parent directory does not exist; create it first",
        ErrorKind::PermissionDenied => {
            "this user cannot write to the directory; choose a writable one, for example under /run"
        }
        _ => "use a path of less than 108 bytes in a directory that this user can write to",
    }
}
