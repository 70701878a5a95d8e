//! A connector for `ureq`. The built-in connectors cannot reload certificates, trust a self-signed
//! certificate, use a Unix socket, or send a request to a proxy without a tunnel.

use super::Failure;
use super::dialer::Dialer;
use super::socket::{Deadline, Socket};
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::Duration;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport,
};

/// The size of each of a connection's two buffers. A request's line and a response's head must fit.
const BUFFER_BYTES: usize = 128 << 10;

/// The destination of a client's connections.
#[derive(Clone, Debug)]
pub(super) enum Route {
    Tcp(Arc<Dialer>),
    #[cfg(unix)]
    Unix(std::path::PathBuf),
}

impl Route {
    pub(super) fn dialer(&self) -> Option<&Dialer> {
        match self {
            Route::Tcp(dialer) => Some(dialer),
            #[cfg(unix)]
            Route::Unix(_) => None,
        }
    }

    fn open(&self, deadline: Deadline) -> Result<Box<dyn ByteStream>, Failure> {
        match self {
            Route::Tcp(dialer) => {
                let socket = dialer.connect(deadline)?;
                #[cfg(feature = "tls")]
                if let Some(tls) = dialer.tls() {
                    return Ok(Box::new(tls.handshake(socket)?));
                }
                Ok(Box::new(socket))
            }
            #[cfg(unix)]
            Route::Unix(path) => match std::os::unix::net::UnixStream::connect(path) {
                Ok(unix) => {
                    Ok(Box::new(Socket { stream: super::socket::Stream::Unix(unix), deadline }))
                }
                Err(error) => Err(Failure::new(super::FailureKind::Connect, error.to_string())),
            },
        }
    }
}

/// Converts a timeout of `ureq` to a deadline.
fn to_deadline(timeout: NextTimeout) -> Deadline {
    let is_unlimited = timeout.after.is_not_happening();
    Deadline::after(if is_unlimited { Duration::MAX } else { *timeout.after })
}

impl Connector for Route {
    type Out = Connection;

    fn connect(
        &self,
        details: &ConnectionDetails,
        _: Option<()>,
    ) -> Result<Option<Connection>, ureq::Error> {
        let is_forwarded = self.dialer().and_then(Dialer::forwarding_proxy).is_some();
        let authority = if is_forwarded { details.uri.authority() } else { None };
        Ok(Some(Connection {
            failures_at_open: self.dialer().map_or(0, Dialer::failure_count),
            stream: self.open(to_deadline(details.timeout)).map_err(io::Error::other)?,
            route: self.clone(),
            buffers: LazyBuffers::new(BUFFER_BYTES, BUFFER_BYTES),
            is_tls: details.needs_tls(),
            origin: authority.map(|authority| format!("http://{authority}")),
            has_write_failed: false,
        }))
    }
}

/// A resolver for `ureq` that does nothing, because the [`Dialer`] resolves names.
#[derive(Debug)]
pub(super) struct NoResolver;

impl Resolver for NoResolver {
    fn resolve(
        &self,
        _: &Uri,
        _: &Config,
        _: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        Ok(self.empty())
    }
}

/// A socket, with or without TLS.
trait ByteStream: Write + Send + Sync {
    fn socket(&mut self) -> &mut Socket;

    /// Reads without first flushing pending output, so that it works even if a write has failed.
    fn receive(&mut self, buffer: &mut [u8]) -> io::Result<usize>;
}

impl ByteStream for Socket {
    fn socket(&mut self) -> &mut Socket {
        self
    }

    fn receive(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.read(buffer)
    }
}

#[cfg(feature = "tls")]
impl ByteStream for rustls::StreamOwned<rustls::ClientConnection, Socket> {
    fn socket(&mut self) -> &mut Socket {
        &mut self.sock
    }

    fn receive(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.conn.reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // Many servers close the connection without `close_notify`.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(0),
                read => return read,
            }
            self.conn.read_tls(&mut self.sock)?;
            self.conn.process_new_packets().map_err(io::Error::other)?;
        }
    }
}

/// An open connection, through which `ureq` sends requests and reads responses.
pub(super) struct Connection {
    stream: Box<dyn ByteStream>,
    route: Route,
    /// The dialer's number of failed requests when this connection was opened. The connection is
    /// not reused once that number has changed.
    failures_at_open: u64,
    buffers: LazyBuffers,
    is_tls: bool,
    /// The `http://host:port` to insert before the request's path, because a forwarding proxy needs
    /// the absolute URL. `None` if there is no such proxy, or once the text has been inserted.
    origin: Option<String>,
    /// Whether a write has failed. This happens if a server rejects a request and closes the
    /// connection without reading the body. The error is not reported and later writes are skipped,
    /// so that `ureq` goes on to read the server's response.
    has_write_failed: bool,
}

tachometer_engine::debug! { Connection { route } }

impl Transport for Connection {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        if self.has_write_failed {
            return Ok(());
        }
        self.stream.socket().deadline = to_deadline(timeout);
        let output = &self.buffers.output()[..amount];
        // The first slash in the request line is the start of the path.
        let result = if let Some(origin) = self.origin.take()
            && let Some(path_start) = output.iter().position(|byte| *byte == b'/')
        {
            let (method, rest) = output.split_at(path_start);
            self.stream.write_all(&[method, origin.as_bytes(), rest].concat())
        } else {
            self.stream.write_all(output)
        };
        match result.and_then(|()| self.stream.flush()) {
            Err(error) if error.kind() == ErrorKind::TimedOut => {
                Err(io::Error::other(Failure::from_io(&error, "while sending the request")).into())
            }
            result => {
                self.has_write_failed = result.is_err();
                Ok(())
            }
        }
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.socket().deadline = to_deadline(timeout);
        let amount = self.stream.receive(self.buffers.input_append_buf())?;
        self.buffers.input_appended(amount);
        Ok(amount > 0)
    }

    fn is_open(&mut self) -> bool {
        // `ureq` asks this between requests. Free the buffers, which are most of the memory of an idle source.
        if self.buffers.input().is_empty() {
            self.buffers = LazyBuffers::new(BUFFER_BYTES, BUFFER_BYTES);
        }
        // A connection to a proxy is not reused, because `origin` is inserted only into the
        // first request.
        self.route.dialer().and_then(Dialer::forwarding_proxy).is_none()
            && !self.has_write_failed
            && self.route.dialer().map_or(0, Dialer::failure_count) == self.failures_at_open
            && self.stream.socket().is_idle()
    }

    fn is_tls(&self) -> bool {
        self.is_tls
    }
}
