//! Opens connections to one server, directly or through a proxy.

use super::proxy::Proxy;
use super::resolve::{Lookup, Resolver};
use super::socket::{Deadline, Socket, Stream};
use super::{Failure, FailureKind};
use crate::settings::Settings;
#[cfg(feature = "tls")]
use crate::tls::TlsClient;
use crate::url::{Authority, Url};
use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tachometer_engine::Error;
use tachometer_support::sync::Mutex;

/// Connects to one server.
pub struct Dialer {
    target: Authority,
    pub(super) proxy: Option<Proxy>,
    /// Whether to open a tunnel through the proxy, instead of sending it the requests.
    uses_tunnel: bool,
    /// Resolves the hostname of the proxy if there is one, and otherwise that of the server.
    resolver: Resolver,
    #[cfg(feature = "tls")]
    tls: Option<TlsClient>,
    /// The number of failed requests. A connection opened before a failure is not reused.
    failure_count: AtomicU64,
    /// The most recent connection, which `abort` shuts down.
    latest_stream: Mutex<Weak<TcpStream>>,
    is_aborted: AtomicBool,
}

tachometer_engine::debug! { Dialer { target } }

/// The protocol that a connection carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2.
    Http2,
}

impl Dialer {
    /// Creates a dialer without TLS or a proxy. `lookup` replaces the system resolver.
    pub fn direct(target: Authority, lookup: Option<Arc<Lookup>>) -> Dialer {
        Dialer {
            resolver: Resolver::new(target.clone(), lookup),
            target,
            proxy: None,
            uses_tunnel: false,
            #[cfg(feature = "tls")]
            tls: None,
            failure_count: AtomicU64::new(0),
            latest_stream: Mutex::default(),
            is_aborted: AtomicBool::new(false),
        }
    }

    /// Creates a dialer for the server at `url`, and reads the TLS files in `settings`.
    ///
    /// With a `lookup`, proxy environment variables are ignored, because a proxy could not resolve
    /// names that only `lookup` can resolve.
    ///
    /// # Errors
    /// Returns an error if a setting or a file is invalid.
    pub fn new(
        url: &Url,
        settings: &Settings,
        protocol: Protocol,
        lookup: Option<Arc<Lookup>>,
    ) -> Result<Dialer, Error> {
        Dialer::check_settings(url, settings)?;
        let proxy = match (&settings.proxy, &lookup) {
            (None, Some(_)) => None,
            (setting, _) => Proxy::select(url, setting.as_ref())?,
        };
        #[cfg(feature = "tls")]
        let tls = if url.is_https {
            Some(TlsClient::new(&url.authority, settings, protocol)?)
        } else {
            None
        };
        let first_hop = proxy.as_ref().map_or(&url.authority, |proxy| &proxy.authority);
        Ok(Dialer {
            resolver: Resolver::new(first_hop.clone(), lookup),
            proxy,
            uses_tunnel: url.is_https || protocol == Protocol::Http2,
            #[cfg(feature = "tls")]
            tls,
            ..Dialer::direct(url.authority.clone(), None)
        })
    }

    /// Validates `settings` for `url` without reading a file.
    ///
    /// # Errors
    /// Returns an error if the TLS settings do not fit the URL or the proxy's URL is invalid.
    pub fn check_settings(url: &Url, settings: &Settings) -> Result<(), Error> {
        let invalid = |setting, reason: &str| {
            Err(Error::InvalidSetting { setting, reason: reason.to_owned() })
        };
        if url.is_https && cfg!(not(feature = "tls")) {
            return invalid("url", "https:// requires the `tls` feature of tachometer");
        }
        if !url.is_https
            && let Some(setting) = settings.tls_setting()
        {
            let reason = "this setting requires an https:// URL, but the URL is http://";
            return invalid(setting, reason);
        }
        if let Some(proxy) = &settings.proxy {
            Proxy::select(url, Some(proxy))?;
        }
        Ok(())
    }

    /// Returns the TLS settings, if the connection is encrypted.
    #[cfg(feature = "tls")]
    pub fn tls(&self) -> Option<&TlsClient> {
        self.tls.as_ref()
    }

    /// Returns the addresses to connect to.
    ///
    /// # Errors
    /// Returns an error if the hostname is not resolved before the deadline.
    pub fn addresses(&self, deadline: Deadline) -> Result<Vec<SocketAddr>, Failure> {
        self.resolver.addresses(deadline)
    }

    /// Tries each address until a connection succeeds, beginning with the one that last accepted
    /// one. This does not start TLS.
    ///
    /// # Errors
    /// Returns an error if no address accepts the connection before the deadline.
    pub fn connect(&self, deadline: Deadline) -> Result<Socket, Failure> {
        let addresses = self.addresses(deadline)?;
        let mut last_error = String::new();
        for (index, address) in addresses.iter().enumerate() {
            // Each address except the last gets only half of the remaining time, so that an
            // unresponsive one leaves time for the rest.
            let divisor = if index + 1 < addresses.len() { 2 } else { 1 };
            let timeout = deadline.remaining().map(|remaining| remaining / divisor);
            match timeout.and_then(|timeout| TcpStream::connect_timeout(address, timeout)) {
                Ok(stream) => {
                    self.resolver.prefer(*address);
                    return self.finish_connecting(stream, deadline);
                }
                Err(_) if deadline.remaining().is_err() => {
                    return Err(Failure::from_io(&ErrorKind::TimedOut.into(), "while connecting"));
                }
                Err(error) => last_error = format!("{address}: {error}"),
            }
        }
        let peer = if self.proxy.is_some() { "the proxy at " } else { "" };
        Err(Failure::new(FailureKind::Connect, format!("cannot connect to {peer}{last_error}")))
    }

    /// Registers a new connection so that `abort` can shut it down, and opens the tunnel through
    /// the proxy if one is needed.
    fn finish_connecting(&self, stream: TcpStream, deadline: Deadline) -> Result<Socket, Failure> {
        // Ignore an error, because without this option requests only take longer.
        let _ = stream.set_nodelay(true);
        let stream = Arc::new(stream);
        *self.latest_stream.lock() = Arc::downgrade(&stream);
        if self.is_aborted() {
            let error = io::Error::from(ErrorKind::ConnectionAborted);
            return Err(Failure::from_io(&error, "while connecting"));
        }

        let mut socket = Socket { stream: Stream::Tcp(stream), deadline };
        if self.uses_tunnel
            && let Some(proxy) = &self.proxy
        {
            proxy.tunnel(&mut socket, &self.target)?;
        }
        Ok(socket)
    }

    /// Returns the proxy that requests are sent to, if they do not go through a tunnel.
    pub(super) fn forwarding_proxy(&self) -> Option<&Proxy> {
        if self.uses_tunnel { None } else { self.proxy.as_ref() }
    }

    /// Records a failed request. The next request resolves the hostname again and uses a new
    /// connection. If the server `is_at_fault`, the next request also tries another address first.
    pub fn record_failure(&self, is_at_fault: bool) {
        self.resolver.invalidate(is_at_fault);
        self.failure_count.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of failed requests so far.
    pub(super) fn failure_count(&self) -> u64 {
        self.failure_count.load(Ordering::Relaxed)
    }

    /// Shuts down the latest connection, and makes all later ones fail.
    pub fn abort(&self) {
        // Relaxed is enough because of the `latest_stream` lock: either `finish_connecting` sees
        // this flag, or this method sees the stream that `finish_connecting` stored.
        self.is_aborted.store(true, Ordering::Relaxed);
        if let Some(stream) = self.latest_stream.lock().upgrade() {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    /// Returns `true` if [`abort`](Self::abort) was called.
    pub fn is_aborted(&self) -> bool {
        self.is_aborted.load(Ordering::Relaxed)
    }
}
