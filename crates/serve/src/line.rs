//! Sockets (TCP and Unix) and connections, encrypted or not. Nothing blocks.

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

/// A socket that listens.
pub(super) enum Socket {
    Tcp(TcpListener),
    /// With its file, which goes when the socket does.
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

    /// The next client, and its address if it has one.
    pub(super) fn accept(&self) -> io::Result<(Line, Option<IpAddr>)> {
        match self {
            Socket::Tcp(socket) => {
                let (stream, address) = socket.accept()?;
                // Head and page go out as they are written; waiting to fill a packet would cost a scrape a delayed
                // acknowledgement. If the option is refused, that is what it costs.
                let _ = stream.set_nodelay(true);
                Ok((Box::new(stream), Some(address.ip())))
            }
            #[cfg(unix)]
            Socket::Unix(socket, _) => Ok((Box::new(socket.accept()?.0), None)),
        }
    }
}

/// A connection, encrypted or not.
pub(super) type Line = Box<dyn Wire>;

/// Encrypts a connection; fails without memory for it.
pub(super) type Encryption = Box<dyn Fn(Line) -> io::Result<Line> + Send>;

pub(super) trait Wire: Read + Write + Send {
    /// The socket, whose events tell when to go on.
    fn socket(&mut self) -> &mut dyn Source;

    /// Tells the client that nothing more will be sent.
    fn end(&mut self);
}

macro_rules! wires {
    ($($socket:ty),+) => {
        $(impl Wire for $socket {
            fn socket(&mut self) -> &mut dyn Source {
                self
            }

            fn end(&mut self) {
                // Fails only if the connection is gone, which the next read will tell.
                let _ = self.shutdown(Shutdown::Write);
            }
        })+
    };
}

wires!(TcpStream);
#[cfg(unix)]
wires!(UnixStream);

impl Stream for Line {
    fn end(&mut self) {
        (**self).end();
    }
}
