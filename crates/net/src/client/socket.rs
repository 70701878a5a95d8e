//! Blocking sockets whose reads and writes share one deadline.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
#[cfg(unix)]
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time at which an operation times out.
#[derive(Clone, Copy, Debug)]
pub struct Deadline(pub Instant);

impl Deadline {
    /// Returns the deadline `timeout` from now.
    pub fn after(timeout: Duration) -> Deadline {
        // The timeout is capped at about 68 years, because a longer one could overflow `Instant`.
        Deadline(Instant::now() + timeout.min(Duration::from_secs(1 << 31)))
    }

    /// Returns the remaining time, which is not zero.
    ///
    /// # Errors
    /// Returns [`ErrorKind::TimedOut`] if the deadline has passed.
    pub fn remaining(self) -> io::Result<Duration> {
        let remaining = self.0.saturating_duration_since(Instant::now());
        if remaining.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(remaining) }
    }
}

/// A connected socket.
#[derive(Debug)]
pub struct Socket {
    pub(super) stream: Stream,
    pub(super) deadline: Deadline,
}

#[derive(Debug)]
pub(super) enum Stream {
    /// The stream is shared so that [`Dialer::abort`](super::Dialer::abort) can shut it down.
    Tcp(Arc<TcpStream>),
    #[cfg(unix)]
    Unix(UnixStream),
}

/// Evaluates `$body` with `$stream` bound to a reference to either kind of stream.
macro_rules! with_stream {
    ($socket:expr, |$stream:ident| $body:expr) => {
        match &$socket.stream {
            Stream::Tcp(tcp) => {
                let $stream = &mut &**tcp;
                $body
            }
            #[cfg(unix)]
            Stream::Unix(unix) => {
                let $stream = &mut &*unix;
                $body
            }
        }
    };
}

impl Socket {
    /// Returns the TCP stream, unless this is a Unix socket.
    pub fn tcp(&self) -> Option<&TcpStream> {
        match &self.stream {
            Stream::Tcp(tcp) => Some(tcp),
            #[cfg(unix)]
            Stream::Unix(_) => None,
        }
    }

    /// Returns `true` if the connection is still open and has no unread data.
    ///
    /// The check tries to read a byte. If it returns `false`, that byte may be lost, so the
    /// connection must be discarded.
    pub(super) fn is_idle(&self) -> bool {
        with_stream!(self, |stream| {
            let read = stream.set_nonblocking(true).and_then(|()| stream.read(&mut [0]));
            read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
                && stream.set_nonblocking(false).is_ok()
        })
    }

    /// Repeats `operation` until it completes or the deadline passes. `operation` receives the
    /// remaining time, for use as the socket's timeout.
    fn retry_until_deadline(
        &self,
        mut operation: impl FnMut(Option<Duration>) -> io::Result<usize>,
    ) -> io::Result<usize> {
        use ErrorKind::{Interrupted, WouldBlock};
        loop {
            match operation(Some(self.deadline.remaining()?)) {
                Err(error) if matches!(error.kind(), Interrupted | WouldBlock) => {}
                result => return result,
            }
        }
    }
}

// Errors from setting a timeout are ignored. macOS rejects the call once the peer has closed the
// connection, but such a socket cannot block anyway.
impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.retry_until_deadline(|remaining| {
            with_stream!(self, |stream| {
                let _ = stream.set_read_timeout(remaining);
                stream.read(buffer)
            })
        })
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry_until_deadline(|remaining| {
            with_stream!(self, |stream| {
                let _ = stream.set_write_timeout(remaining);
                stream.write(bytes)
            })
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
