//! Non-blocking TCP and Unix sockets, and their plain or encrypted connections.

use crate::access::Peer;
use crate::network::Network;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use std::io::{self, Read, Write};
use std::net::Shutdown;
use tachometer_support::uninherited::Uninherited;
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

impl Stream for Uninherited<TcpStream> {
    fn shutdown_write(&mut self) {
        let _ = self.with(|stream| stream.shutdown(Shutdown::Write));
    }
}

#[cfg(unix)]
impl Stream for Uninherited<UnixStream> {
    fn shutdown_write(&mut self) {
        let _ = self.with(|stream| stream.shutdown(Shutdown::Write));
    }
}

/// A new connection, and where it comes from.
pub(crate) type Accepted = (Box<dyn Stream>, Peer);

/// Wraps a connection in TLS. Fails if the session cannot be allocated.
pub(crate) type Encryption = Box<dyn Fn(Box<dyn Stream>) -> io::Result<Box<dyn Stream>> + Send>;

/// A listening socket.
pub(crate) enum Socket {
    /// A TCP socket and its allow list. With an empty list, all clients may connect.
    Tcp(Uninherited<TcpListener>, Vec<Network>),
    /// A Unix socket and its file, whose permissions control access. The file is removed when the
    /// socket is dropped.
    #[cfg(unix)]
    Unix(
        Uninherited<UnixListener>,
        #[allow(dead_code, reason = "dropped with the socket")] SocketFile,
    ),
}

impl Socket {
    pub(crate) fn register(&self, registry: &Registry, token: Token) -> io::Result<()> {
        let interest = Interest::READABLE;
        match self {
            Socket::Tcp(socket, _) => socket.with(|it| registry.register(it, token, interest)),
            #[cfg(unix)]
            Socket::Unix(socket, _) => socket.with(|it| registry.register(it, token, interest)),
        }
    }

    /// Accepts a connection and registers it for events. If the client is not in the allow list,
    /// closes the connection and returns `None`.
    pub(crate) fn accept(&self, registry: &Registry, token: Token) -> io::Result<Option<Accepted>> {
        let interests = Interest::READABLE | Interest::WRITABLE;
        // The connection is wrapped inside `with`, so that no fork comes between the two steps.
        match self {
            Socket::Tcp(socket, allow_list) => socket.with(|socket| {
                let (mut stream, peer) = socket.accept()?;
                if !allow_list.is_empty() && !allow_list.iter().any(|net| net.contains(peer.ip())) {
                    return Ok(None);
                }
                // Disable Nagle's algorithm. The headers and the body are separate writes, so the
                // algorithm would make each scrape wait for a delayed ACK. An error is ignored,
                // because the only consequence is that delay.
                let _ = stream.set_nodelay(true);
                registry.register(&mut stream, token, interests).map_err(aborted)?;
                let peer = Peer::at(peer.ip(), stream.local_addr().ok().map(|own| own.ip()));
                let stream: Box<dyn Stream> = Box::new(Uninherited::new(stream));
                Ok(Some((stream, peer)))
            }),
            #[cfg(unix)]
            Socket::Unix(socket, _) => socket.with(|socket| {
                let (mut stream, _) = socket.accept()?;
                registry.register(&mut stream, token, interests).map_err(aborted)?;
                let stream: Box<dyn Stream> = Box::new(Uninherited::new(stream));
                Ok(Some((stream, Peer::Trusted)))
            }),
        }
    }
}

/// Wraps an error that affects only the connection that was just accepted, so that the listener
/// keeps accepting connections without a backoff.
pub(crate) fn aborted(error: io::Error) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, error)
}
