//! Non-blocking TCP and Unix sockets, and their plain or encrypted connections.

use crate::network::Network;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use std::io::{self, Read, Write};
use std::net::Shutdown;
#[cfg(unix)]
use {
    crate::unix::SocketFile,
    mio::net::{UnixListener, UnixStream},
};

/// A plain or encrypted connection.
pub(crate) trait Stream: Read + Write + Send {
    /// Shuts down the write half. If that fails, the next read reports the broken connection.
    fn shutdown_write(&mut self);
}

impl Stream for TcpStream {
    fn shutdown_write(&mut self) {
        let _ = self.shutdown(Shutdown::Write);
    }
}

#[cfg(unix)]
impl Stream for UnixStream {
    fn shutdown_write(&mut self) {
        let _ = self.shutdown(Shutdown::Write);
    }
}

/// Wraps a connection in TLS. Fails if the session cannot be allocated.
pub(crate) type Encryption = Box<dyn Fn(Box<dyn Stream>) -> io::Result<Box<dyn Stream>> + Send>;

/// A listening socket.
pub(crate) enum Socket {
    /// A TCP socket and its allow list. An empty list allows all clients.
    Tcp(TcpListener, Vec<Network>),
    /// A Unix socket and its file, whose permissions control access. The file is removed when the
    /// socket is dropped.
    #[cfg(unix)]
    Unix(UnixListener, #[allow(dead_code, reason = "dropped with the socket")] SocketFile),
}

impl Socket {
    pub(crate) fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        match self {
            Socket::Tcp(socket, _) => registry.register(socket, token, Interest::READABLE),
            #[cfg(unix)]
            Socket::Unix(socket, _) => registry.register(socket, token, Interest::READABLE),
        }
    }

    /// Accepts a connection and registers it for events. If the client is not in the allow list,
    /// closes the connection and returns `None`.
    pub(crate) fn accept(
        &self,
        registry: &Registry,
        token: Token,
    ) -> io::Result<Option<Box<dyn Stream>>> {
        let interests = Interest::READABLE | Interest::WRITABLE;
        match self {
            Socket::Tcp(socket, allow_list) => {
                let (mut stream, peer) = socket.accept()?;
                if !allow_list.is_empty() && !allow_list.iter().any(|net| net.contains(peer.ip())) {
                    return Ok(None);
                }
                // Disable Nagle's algorithm. The headers and the body are separate writes, so the
                // algorithm would make each scrape wait for a delayed ACK. An error is ignored,
                // because the only consequence is that delay.
                let _ = stream.set_nodelay(true);
                registry.register(&mut stream, token, interests).map_err(aborted)?;
                Ok(Some(Box::new(stream)))
            }
            #[cfg(unix)]
            Socket::Unix(socket, _) => {
                let (mut stream, _) = socket.accept()?;
                registry.register(&mut stream, token, interests).map_err(aborted)?;
                Ok(Some(Box::new(stream)))
            }
        }
    }
}

/// Wraps an error that affects only the connection that was just accepted, so that the listener
/// keeps accepting connections without a backoff.
pub(crate) fn aborted(error: io::Error) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, error)
}
