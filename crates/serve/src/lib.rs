//! The HTTP listener of tachometer.
//!
//! Applications use this crate through `tachometer::serve`, whose documentation gives an overview.
//! That module does not re-export [`configure`], which `tachometer-config` uses, or
//! [`self_monitoring_declarations`], which is used to generate the metrics reference.
//!
//! # Implementation
//!
//! `event_loop` accepts connections and handles their events. `transport` wraps a plain or
//! encrypted (`tls`) socket, and `connection` does the I/O and enforces the deadlines for one
//! client. `request` parses and routes requests with the help of `negotiation`, `query_string`,
//! `auth` and `access`. `service` produces a `reply` for each route, and `dispatch` runs the slow requests on a
//! thread pool. `scrape` encodes snapshots in one of the `formats`, `outbox` buffers responses, and
//! `metrics` records the listener's metrics.
//!
//! In each iteration, the event loop first reads from all clients and then takes one
//! snapshot for all pending scrapes. A hundred simultaneous scrapes cost one snapshot, plus one
//! encoding pass per format and content encoding. Each scrape still receives a snapshot that was
//! started after its request arrived. Large uncompressed text is the exception: it is encoded for
//! each client as that client reads.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod access;
#[cfg(feature = "promql")]
mod api;
mod assets;
mod auth;
#[cfg(feature = "axum")]
mod axum;
#[cfg(feature = "backend")]
pub mod backend;
mod builder;
mod coding;
mod config;
mod connection;
mod dashboard;
mod dispatch;
mod event_loop;
mod events;
mod formats;
mod health;
mod json;
pub mod limits;
mod metrics;
mod negotiation;
mod network;
mod outbox;
mod query_string;
mod reply;
mod request;
mod responder;
mod scrape;
mod service;
mod stats;
#[cfg(test)]
mod tests;
#[cfg(feature = "tls")]
mod tls;
mod transport;
#[cfg(unix)]
mod unix;
#[cfg(feature = "promql")]
mod window;

#[cfg(feature = "axum")]
pub use self::axum::router;
pub use builder::{ListenerBuilder, configure};
pub use dispatch::{EndpointAnswer, EndpointError, EndpointRequest};
pub use metrics::self_monitoring_declarations;
pub use network::{InvalidNetwork, Network};
pub use responder::{Answer, Responder};
#[cfg(feature = "promql")]
pub use window::rate_window;

use mio::Waker;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Arc;
use tachometer_engine::diagnostics::Condition;
use tachometer_engine::{Engine, Error};

/// The address that a [`Listener`] is bound to.
///
/// ```
/// use tachometer::serve::Address;
/// use tachometer::{Engine, Listener, Registry};
/// let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let listener = Listener::bind(&engine, "127.0.0.1:0")?;
/// assert_eq!(*listener.address(), Address::Tcp(listener.local_addr()));
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Address {
    /// A TCP socket address.
    Tcp(SocketAddr),
    /// The path of a Unix domain socket.
    Unix(PathBuf),
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp(address) => address.fmt(f),
            Address::Unix(path) => path.display().fmt(f),
        }
    }
}

/// Serves an engine's snapshots over HTTP at `/metrics`, from a dedicated thread. Requires the
/// `http` feature.
///
/// Each scrape receives a fresh snapshot (see
/// [`Engine::refresh`](tachometer_engine::Engine::refresh)). The `Accept` and `Accept-Encoding`
/// request headers select the format and the content encoding (gzip, or zstd if that feature is
/// enabled). The default is the Prometheus text format. Three response headers describe the
/// snapshot: `X-Tachometer-Generation`, `X-Tachometer-Age-Seconds` (its age according to the
/// engine's clock) and `X-Tachometer-Complete`. Scrapes that arrive together share one snapshot. A
/// large text response is encoded while it is sent, in the chunked transfer coding. See the
/// `tachometer::serve` module for the other endpoints.
///
/// The listener does not keep the engine running. Once the engine is stopped or dropped, scrapes
/// receive status 503. Dropping the listener stops it.
///
/// # Performance
///
/// The listener adds no cost to recording threads. For each scrape, the listener thread takes a
/// snapshot (microseconds to milliseconds) and encodes it. Every resource that a client can consume
/// is limited: see the `HTTP` constants in [`limits`]. The listener
/// thread waits for gauge callbacks during a scrape, so a callback that blocks delays all clients
/// until it times out. Later scrapes do not wait for that call again.
///
/// # Security
///
/// [`Listener::bind`] provides neither encryption nor authentication. Any machine that can
/// connect may scrape the metrics and read the health summary. The other routes are for this machine,
/// unless [`Listener::builder`] sets credentials or an [allow list](ListenerBuilder::allow).
///
/// # Examples
///
/// ```
/// use std::io::{Read, Write};
/// use tachometer::{Engine, Listener, Registry};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let engine = Engine::builder().registry(&registry).start()?;
/// let listener = Listener::bind(&engine, "127.0.0.1:0")?; // port 0: the system chooses one
///
/// let mut scraper = std::net::TcpStream::connect(listener.local_addr())?;
/// scraper.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
/// let mut response = String::new();
/// scraper.read_to_string(&mut response)?;
/// assert!(response.starts_with("HTTP/1.1 200 OK\r\n"));
/// assert!(response.contains("\nrequests_total 3\n"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "the listener stops when it is dropped"]
pub struct Listener {
    address: Address,
    /// Wakes the event loop so that it notices a request to stop.
    waker: Arc<Waker>,
    thread: tachometer_support::worker::Worker,
    /// If the listener thread fails, health reports show the failure for as long as this is held.
    _failure: Arc<Condition>,
}

impl Listener {
    /// Binds to `address` and starts serving the snapshots of `engine`.
    ///
    /// Most programs should call `tachometer::start` instead, which also starts the history, the
    /// rules and the dashboard.
    ///
    /// The address can be a string such as `"127.0.0.1:9464"`, a [`SocketAddr`], or a host and a
    /// port.
    ///
    /// If `engine` records its own metrics, the listener adds its `tachometer_http_…` metrics to
    /// the same registry.
    ///
    /// # Errors
    ///
    /// Returns an error if:
    ///
    /// - the engine is not running;
    /// - the address is in use, is not local, or may not be bound by this process;
    /// - the operating system cannot provide a thread or a file descriptor;
    /// - one of the listener's own metrics is already registered with a different definition.
    pub fn bind(
        engine: &Engine,
        address: impl ToSocketAddrs + fmt::Debug,
    ) -> Result<Listener, Error> {
        Listener::builder().bind(engine, address)
    }

    /// Returns a builder for configuring authentication, an allow list, TLS, limits or a Unix
    /// socket.
    pub fn builder() -> ListenerBuilder {
        ListenerBuilder::default()
    }

    /// Returns the address that the listener is bound to.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Returns the TCP address that the listener is bound to.
    ///
    /// If the listener was bound to port 0, the address contains the port that the operating system
    /// assigned. For a Unix socket this returns `0.0.0.0:0`; use [`Listener::address`] instead.
    pub fn local_addr(&self) -> SocketAddr {
        match self.address {
            Address::Tcp(address) => address,
            Address::Unix(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        }
    }

    /// Stops the listener: closes all connections, including those with a request in progress,
    /// releases the port and joins the thread.
    ///
    /// This takes about a millisecond. If a snapshot is in progress, it also waits for that
    /// snapshot. Further calls have no effect. In a forked child process this does nothing, because
    /// the child has neither the thread nor the sockets.
    pub fn stop(&self) {
        if !self.thread.is_forked() {
            self.thread.mailbox().stop();
            // This fails only if the event loop has already exited.
            let _ = self.waker.wake();
            self.thread.join();
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.stop();
    }
}
