//! Sends lines to a Unix datagram socket, in datagrams of whole lines.
//!
//! Unlike UDP, such a socket tells the sender when its queue is full, and Linux queues as few as
//! ten datagrams. The target's thread therefore waits for room for as long as the receiver keeps
//! reading. Each attempt connects anew, so it finds a socket file that has been created again.

use super::target::invalid;
use super::transport::SendResult;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_engine::Error;
use tachometer_net::client::Deadline;

/// The default size of a datagram. The Datadog agent reads up to 8 KiB, but macOS and the BSDs may
/// refuse more than 2 KiB.
pub(super) const DEFAULT_BYTES: usize = if cfg!(target_os = "linux") { 8_192 } else { 2_048 };

/// Returns the path in `unix:PATH`, `unix://PATH` or `unixgram://PATH`.
pub(super) fn path_in(address: &str) -> Option<&Path> {
    let path = address.strip_prefix("unix:").or_else(|| address.strip_prefix("unixgram:"))?;
    // `unix:8125` is a port of the host `unix`.
    path.parse::<u16>().is_err().then(|| Path::new(path.strip_prefix("//").unwrap_or(path)))
}

/// Checks that `path` can be the address of a socket, which need not exist yet.
#[cfg(unix)]
pub(super) fn check_path(path: &Path) -> Result<(), Error> {
    let reason = match path.as_os_str().as_encoded_bytes() {
        [] => "the path is missing; write it as in unix:/var/run/datadog/dsd.socket".to_owned(),
        bytes if bytes.contains(&0) => format!("the path {path:?} contains a NUL character"),
        bytes if std::os::unix::net::SocketAddr::from_pathname(path).is_err() => format!(
            "the path {path:?} is too long for a Unix socket: it has {} bytes, and the limit is \
             about 100; use a shorter path or a symbolic link",
            bytes.len()
        ),
        _ => return Ok(()),
    };
    Err(invalid("address", reason))
}

/// Returns an error, because this system has no Unix datagram sockets.
#[cfg(not(unix))]
pub(super) fn check_path(path: &Path) -> Result<(), Error> {
    let reason = format!(
        "{} is a Unix datagram socket, which this system does not support; use host:port",
        path.display()
    );
    Err(invalid("address", reason))
}

/// The client of one socket.
#[cfg_attr(not(unix), allow(dead_code, reason = "`check_path` refuses every path"))]
pub(super) struct Client {
    path: PathBuf,
    max_bytes: usize,
    /// Relaxed, because the flag publishes no other data.
    is_aborted: AtomicBool,
}

impl Client {
    pub(super) fn new(path: PathBuf, max_bytes: usize) -> Client {
        Client { path, max_bytes, is_aborted: AtomicBool::new(false) }
    }

    /// Makes the attempt in progress, and all later ones, fail before their next datagram.
    pub(super) fn abort(&self) {
        self.is_aborted.store(true, Ordering::Relaxed);
    }

    #[cfg(not(unix))]
    pub(super) fn send(&self, _: &[u8], _: Deadline, _: &mut usize) -> SendResult {
        unreachable!("`check_path` refuses every path")
    }

    /// Sends `lines`, and advances `sent_bytes` from zero as in [`super::datagrams::send`].
    #[cfg(unix)]
    pub(super) fn send(
        &self,
        lines: &[u8],
        deadline: Deadline,
        sent_bytes: &mut usize,
    ) -> SendResult {
        use super::{datagrams::whole_lines_len, transport::Response};
        use std::io::ErrorKind::{Interrupted, WouldBlock};
        use std::os::unix::net::UnixDatagram;
        use std::time::{Duration, Instant};
        use tachometer_net::delivery::{Outcome, Reason};

        /// The attempt fails if the receiver's queue stays full for this long.
        const MAX_STALL: Duration = Duration::from_secs(1);
        /// The delay before a datagram is offered to a full queue again.
        const PAUSE: Duration = Duration::from_millis(1);
        /// `ENOBUFS`, which macOS and the BSDs return for a full queue.
        const NO_BUFFER_SPACE: i32 = if cfg!(target_os = "linux") { 105 } else { 55 };

        let path = self.path.display();
        let socket = UnixDatagram::unbound().and_then(|socket| {
            socket.set_nonblocking(true)?;
            socket.connect(&self.path).map(|()| socket)
        });
        let socket = socket.map_err(|error| {
            let message = format!("cannot connect to the datagram socket {path}: {error}");
            Outcome::failed(Reason::Connect, message)
        })?;

        let mut full_since = None;
        while *sent_bytes < lines.len() {
            if self.is_aborted.load(Ordering::Relaxed) || deadline.remaining().is_err() {
                let message = format!("the timeout expired while sending to {path}");
                return Err(Outcome::failed(Reason::Timeout, message));
            }
            let unsent = &lines[*sent_bytes..];
            let datagram = &unsent[..whole_lines_len(unsent, self.max_bytes)];
            match socket.send(datagram) {
                Ok(_) => {
                    *sent_bytes += datagram.len();
                    full_since = None;
                }
                Err(error)
                    if matches!(error.kind(), WouldBlock | Interrupted)
                        || error.raw_os_error() == Some(NO_BUFFER_SPACE) =>
                {
                    if full_since.get_or_insert_with(Instant::now).elapsed() >= MAX_STALL {
                        let message = format!("the socket {path} is full, and is not being read");
                        return Err(Outcome::failed(Reason::Timeout, message));
                    }
                    std::thread::sleep(PAUSE);
                }
                Err(error) => {
                    let len = datagram.len();
                    let message = format!("cannot send {len} bytes to the socket {path}: {error}");
                    return Err(Outcome::failed(Reason::Closed, message));
                }
            }
        }
        Ok(Response::ok())
    }
}
