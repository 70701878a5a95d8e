//! Starts a listener, responder or router from its settings.

use super::ListenerBuilder;
use super::configure::check_settings;
use crate::access::{HOW_TO_OPEN, Peer};
use crate::event_loop::EventLoop;
use crate::service::Service;
use crate::transport::{Encryption, Socket};
use crate::{Address, Listener, Responder};
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{TcpListener, ToSocketAddrs};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use tachometer_engine::diagnostics::{Level, Part, log_message};
use tachometer_engine::runtime::{EngineExt as _, spawn_error};
use tachometer_engine::{Engine, Error};
use tachometer_support::uninherited::{Uninherited, after_parent};
use tachometer_support::worker::{Mailbox, Worker};

impl ListenerBuilder {
    /// Binds to an IPv4 or IPv6 `address` and starts serving the snapshots of `engine`. See
    /// [`Listener::bind`].
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Listener::bind`]. Also fails if a setting is invalid, or if the
    /// certificate or key cannot be used.
    pub fn bind(
        self,
        engine: &Engine,
        address: impl ToSocketAddrs + fmt::Debug,
    ) -> Result<Listener, Error> {
        self.validate(engine)?;
        let socket = after_parent(|| TcpListener::bind(&address))
            .map_err(|error| bind_error(&address, error))?;
        let to_error = |error| start_error(&format!("{address:?}"), error);
        socket.set_nonblocking(true).map_err(to_error)?;
        let local = socket.local_addr().map_err(to_error)?;
        let allow_list = self.config.access.networks.clone();
        let is_restricted = allow_list.is_empty() && !self.config.auth.is_enabled();
        let socket = Uninherited::new(mio::net::TcpListener::from_std(socket));
        let listener = self.start(engine, Socket::Tcp(socket, allow_list), Address::Tcp(local))?;
        if is_restricted && !local.ip().to_canonical().is_loopback() {
            log_message(Level::Warn, format_args!("listening on {local}, where {HOW_TO_OPEN}"));
        }
        Ok(listener)
    }

    /// Binds to a Unix domain socket at `path`.
    ///
    /// A stale socket left by an earlier process is replaced, but no other file is. The socket file
    /// is removed when the listener stops.
    ///
    /// Most applications call `tachometer::start("unix:/run/node.sock")` instead, which also starts
    /// the other components.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`ListenerBuilder::bind`]. In particular, it fails if another
    /// listener is using the socket, if a file of another kind exists at `path`, or if the
    /// directory is not writable.
    pub fn bind_unix(self, engine: &Engine, path: impl AsRef<Path>) -> Result<Listener, Error> {
        self.validate(engine)?;
        let path = path.as_ref();
        #[cfg(unix)]
        {
            let (socket, file) = crate::unix::bind(path, self.socket_mode.unwrap_or(0o600))?;
            let to_error = |error| start_error(&path.display().to_string(), error);
            socket.set_nonblocking(true).map_err(to_error)?;
            let socket =
                Socket::Unix(Uninherited::new(mio::net::UnixListener::from_std(socket)), file);
            self.start(engine, socket, Address::Unix(path.to_owned()))
        }

        #[cfg(not(unix))]
        {
            let reason = format!(
                "{} is a Unix socket, which this system does not support; use an address and a \
                 port",
                path.display()
            );
            Err(Error::InvalidSetting { setting: "address", reason })
        }
    }

    /// Builds a [`Responder`], which handles requests for an existing HTTP server instead of
    /// opening a socket.
    ///
    /// Unless the endpoints must be part of your own server, prefer `tachometer::start`, which runs
    /// a listener and the other components.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Responder::new`]. Also fails if a setting is invalid.
    pub fn responder(self, engine: &Engine) -> Result<Responder, Error> {
        self.validate(engine)?;
        Ok(Responder { service: Arc::new(Service::new(engine, self)?), peer: Peer::Unknown })
    }

    /// Reads the TLS certificate and key. Returns `None` if TLS is not configured.
    pub(super) fn load_encryption(&self) -> Result<Option<Encryption>, Error> {
        #[cfg(feature = "tls")]
        if let Some((certificate, key)) = &self.tls {
            return crate::tls::encryption(certificate, key).map(Some);
        }
        Ok(None)
    }

    /// Fails if a setting is invalid, `engine` is not running, or the health monitor belongs to
    /// another engine.
    fn validate(&self, engine: &Engine) -> Result<(), Error> {
        check_settings(self)?;
        if !engine.is_running() {
            return Err(Error::NotRunning(
                "the listener has nothing to serve; start an engine before binding the listener",
            ));
        }
        if self.config.health.as_ref().is_some_and(|health| !health.belongs_to(engine)) {
            let reason = "the health monitor and the listener belong to different engines; use \
                          the same engine for both";
            return Err(Error::InvalidSetting { setting: "health", reason: reason.to_owned() });
        }
        Ok(())
    }

    /// Starts the thread that serves `socket`, which is already bound to `address`.
    fn start(
        mut self,
        engine: &Engine,
        socket: Socket,
        address: Address,
    ) -> Result<Listener, Error> {
        let encryption = self.load_encryption()?;
        self.config.access.is_encrypted = encryption.is_some();
        #[cfg(feature = "promql")]
        if let (Some(rules), Address::Tcp(local)) = (&self.queries.rules, &address) {
            let scheme = if encryption.is_some() { "https" } else { "http" };
            let authority = advertised_address(*local);
            rules.set_url(&format!("{scheme}://{authority}{}", self.config.prefix));
        }

        let event_loop = EventLoop::new(socket, encryption, Service::new(engine, self)?)
            .map_err(|error| start_error(&address.to_string(), error))?;
        let waker = event_loop.waker.clone();
        let attempt = format!("start the listener on {address}");
        let name = format!("the listener on {address}");

        // If the thread stops unexpectedly, it raises `failure`, which logs the problem and shows
        // it in health reports. The "works again" message is logged only when the problem ends.
        let failure =
            Arc::new(engine.handle().condition(Part::Http, format!("{name} works again")));
        let thread_failure = failure.clone();
        let run = move |mailbox: &Mailbox| {
            // The panic hook reports the cause of a panic.
            let reason = match catch_unwind(AssertUnwindSafe(|| event_loop.run(mailbox))) {
                Ok(Ok(())) => return,
                Ok(Err(error)) => {
                    format!("{error}; other code may have closed its file descriptors")
                }
                Err(_) => "its thread panicked; see the panic message on standard error".to_owned(),
            };
            let problem = format!("{name} has stopped: {reason}; bind a new listener");
            thread_failure.raise(Level::Warn, problem);
        };
        let thread = Worker::spawn("tachometer-http", attempt, Mailbox::default(), run)
            .map_err(spawn_error)?;
        Ok(Listener { address, waker, thread, _failure: failure })
    }
}

/// Returns the `host:port` for links to this listener. If the socket listens on all interfaces, the
/// host is the name of this machine.
#[cfg(feature = "promql")]
fn advertised_address(local: std::net::SocketAddr) -> String {
    let name = tachometer_net::identity::hostname();
    if local.ip().is_unspecified() && !name.is_empty() {
        return format!("{name}:{}", local.port());
    }
    local.to_string()
}

/// Converts an error from setting up a bound socket or its event loop, and adds advice.
fn start_error(address: &str, error: io::Error) -> Error {
    Error::Io {
        attempt: format!("start the listener on {address}"),
        kind: error.kind(),
        reason: format!("{error}; raise the limit on descriptors (ulimit -n) or threads (-u)"),
    }
}

/// Converts an error from binding `address`, and adds advice.
fn bind_error(address: &(impl ToSocketAddrs + fmt::Debug), error: io::Error) -> Error {
    let first = address.to_socket_addrs().ok().and_then(|mut addresses| addresses.next());
    let port = first.map_or(0, |address| address.port());
    let advice = match error.kind() {
        ErrorKind::AddrInUse => format!(
            "another process is already listening there, perhaps an earlier run of this program \
             (see `ss -ltnp 'sport = :{port}'`); choose another port, or 0 to let the system \
             choose"
        ),
        ErrorKind::PermissionDenied => format!(
            "port {port} may require privileges (ports below 1024 need CAP_NET_BIND_SERVICE); \
             choose a higher port"
        ),
        ErrorKind::AddrNotAvailable => {
            "no interface of this machine has that address; use 127.0.0.1 for local access only, \
             or 0.0.0.0 for all interfaces"
                .to_owned()
        }
        _ => "use an address of this machine and a port, such as 127.0.0.1:9464".to_owned(),
    };

    Error::Io {
        attempt: format!("listen on {address:?}"),
        kind: error.kind(),
        reason: format!("{error}; {advice}"),
    }
}

#[cfg(all(test, feature = "promql"))]
mod tests {
    use super::*;

    #[test]
    fn only_an_unspecified_address_is_advertised_by_hostname() {
        let advertised = |address: &str| advertised_address(address.parse().unwrap());
        let hostname = tachometer_net::identity::hostname();
        assert_eq!(advertised("0.0.0.0:9464"), format!("{hostname}:9464"));
        assert_eq!(advertised("127.0.0.1:9464"), "127.0.0.1:9464");
    }
}
