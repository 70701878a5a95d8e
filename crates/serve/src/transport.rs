//! Non-blocking TCP and Unix sockets, and their plain or encrypted connections.

use super::connection::Stream;
use mio::event::Source;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown};
#[cfg(unix)]
use {
    super::unix::SocketFile,
    mio::net::{UnixListener, UnixStream},
};

/// A listening socket.
pub(super) enum Socket {
    Tcp(TcpListener),
    /// The socket file is removed when the socket is dropped.
    #[cfg(unix)]
    Unix(UnixListener, #[allow(dead_code, reason = "dropped with the socket")] SocketFile),
}

impl Socket {
    pub(super) fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        match self {
            Socket::Tcp(socket) => registry.register(socket, token, Interest::READABLE),
            #[cfg(unix)]
            Socket::Unix(socket, _) => registry.register(socket, token, Interest::READABLE),
        }
    }

    /// Accepts a connection, and returns the peer's IP address if it has one.
    pub(super) fn accept(&self) -> io::Result<(Transport, Option<IpAddr>)> {
        match self {
            Socket::Tcp(socket) => {
                let (stream, address) = socket.accept()?;
                // The head and body are separate writes, so Nagle's algorithm would make each
                // scrape wait for a delayed ACK. Failing to disable it only costs that latency.
                let _ = stream.set_nodelay(true);
                Ok((Box::new(stream), Some(address.ip())))
            }
            #[cfg(unix)]
            Socket::Unix(socket, _) => Ok((Box::new(socket.accept()?.0), None)),
        }
    }
}

/// A plain or encrypted connection.
pub(super) type Transport = Box<dyn SocketStream>;

/// Wraps a connection in TLS. Fails if the session cannot be allocated.
pub(super) type Encryption = Box<dyn Fn(Transport) -> io::Result<Transport> + Send>;

pub(super) trait SocketStream: Read + Write + Send {
    /// Returns the underlying socket, for registering readiness events.
    fn socket(&mut self) -> &mut dyn Source;

    /// Shuts down the write half.
    fn shutdown_write(&mut self);
}

macro_rules! impl_socket_stream {
    ($($socket:ty),+) => {
        $(impl SocketStream for $socket {
            fn socket(&mut self) -> &mut dyn Source {
                self
            }

            fn shutdown_write(&mut self) {
                // This fails only if the connection is broken, which the next read reports.
                let _ = self.shutdown(Shutdown::Write);
            }
        })+
    };
}

impl_socket_stream!(TcpStream);
#[cfg(unix)]
impl_socket_stream!(UnixStream);

impl Stream for Transport {
    fn shutdown_write(&mut self) {
        (**self).shutdown_write();
    }
}
