//! Settings of a listener.

mod bind;
pub mod configure;
mod endpoints;
#[cfg(feature = "sums")]
pub(crate) mod filter;

#[cfg(doc)]
use super::Listener;
use super::access::is_host_pattern;
#[cfg(feature = "promql")]
use super::api::QueryConfig;
use super::config::{Config, is_plain_path};
use super::formats::FormatEncoder;
use super::network::Network;
#[cfg(feature = "tls")]
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_export::{ClientLibrary, Encoder};
use tachometer_net::secret::{Credential, Secret, encode_basic_credentials, fits_in_header};

/// A builder for a [`Listener`]. Requires the `http` feature.
///
/// ```
/// use tachometer::{Engine, Listener, Registry};
/// let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let listener = Listener::builder()
///     .prefix("/internal")
///     .allow("127.0.0.0/8".parse()?)
///     .bearer_token("a long random text")
///     .connections(32)
///     .bind(&engine, "127.0.0.1:0")?;
/// println!("http://{}/internal/metrics", listener.local_addr());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "nothing listens until `bind`"]
pub struct ListenerBuilder {
    pub(super) config: Config,
    #[cfg(feature = "promql")]
    pub(super) queries: QueryConfig,
    /// The permissions of the Unix socket file. Defaults to `0o600`.
    socket_mode: Option<u32>,
    /// The paths of the certificate and of the private key.
    #[cfg(feature = "tls")]
    tls: Option<(PathBuf, PathBuf)>,
    /// The first invalid setting, reported by `bind`.
    first_error: Option<Error>,
}

impl ListenerBuilder {
    /// Sets a prefix for all paths. With `"/internal"`, metrics are served at `/internal/metrics`.
    /// There is no prefix by default.
    pub fn prefix(mut self, prefix: impl Into<String>) -> Self {
        let prefix = prefix.into();
        let prefix = prefix.strip_suffix('/').unwrap_or(&prefix);
        self.config.prefix = prefix.to_owned();
        if prefix.is_empty() || is_plain_path(prefix) {
            return self;
        }
        let reason = format!(
            "{prefix:?} is invalid; use a path that begins with a slash and contains only \
             letters, digits, '-', '.', '_' and '~', such as /internal"
        );
        self.keep_first_error(Err(Error::InvalidSetting { setting: "prefix", reason }))
    }

    /// Stores the error in `result` for `bind` to report, unless an earlier setting was invalid.
    fn keep_first_error(mut self, result: Result<(), Error>) -> Self {
        self.first_error = self.first_error.or(result.err());
        self
    }

    /// Sets whether OpenMetrics responses include `_created` lines, which give the start time of a
    /// counter or histogram. They are omitted by default.
    ///
    /// Prometheus 2 and 3 store each of these lines as a separate series unless started with
    /// `--enable-feature=created-timestamp-zero-ingestion`. Turn them on only if your server
    /// uses that flag.
    pub fn created(mut self, enabled: bool) -> Self {
        let result = self.config.formats.set_created(enabled);
        self.keep_first_error(result)
    }

    /// Makes `/metrics` look like the response of a library that tachometer replaces, so that
    /// Prometheus keeps storing the same series.
    ///
    /// Bounds are written as that library writes them, and there are no `_created` lines. A client
    /// that asks for OpenMetrics or protobuf gets that library's format, and so no native
    /// histograms. A later call of [`created`](Self::created) restores tachometer's own
    /// OpenMetrics.
    pub fn resemble(mut self, library: ClientLibrary) -> Self {
        let result = self.config.formats.resemble(library);
        self.keep_first_error(result)
    }

    /// Adds a custom format for clients that list `media_type` in their `Accept` header, replacing
    /// any existing format with that media type.
    ///
    /// Media type parameters distinguish versions: a client that requests a different parameter
    /// value does not receive this format.
    ///
    /// If the encoder panics, the scrape receives status 500, and the next one uses a new encoder.
    /// The memory budget counts the output once it is complete, but not the encoder itself.
    pub fn format(
        mut self,
        media_type: &str,
        encoder: impl Fn() -> Box<dyn Encoder> + Send + Sync + 'static,
    ) -> Self {
        let result = self.config.formats.add(media_type, move || FormatEncoder::Custom(encoder()));
        self.keep_first_error(result)
    }

    tachometer_engine::setters! {
        /// Sets the maximum number of concurrent connections. Defaults to
        /// [`MAX_HTTP_CONNECTIONS`](crate::limits::MAX_HTTP_CONNECTIONS).
        connections(max: usize) => config.limits.connections;
        /// Sets the maximum size of the request line and headers, in bytes. Defaults to
        /// [`MAX_HTTP_HEADER_BYTES`](crate::limits::MAX_HTTP_HEADER_BYTES).
        header_bytes(max: usize) => config.limits.header_bytes;
        /// Sets the timeout for receiving a request, from its first byte to its last, including the
        /// TLS handshake. Defaults to
        /// [`HTTP_HEADER_TIMEOUT`](crate::limits::HTTP_HEADER_TIMEOUT).
        request_time(max: Duration) => config.limits.request_timeout;
        /// Sets how many distinct scrape responses (by format, content encoding and filter) are
        /// rendered at a time. Further scrapes wait.
        ///
        /// Defaults to [`MAX_HTTP_RENDERS`](crate::limits::MAX_HTTP_RENDERS) and must
        /// not exceed [`MAX_HTTP_PAGES`](crate::limits::MAX_HTTP_PAGES).
        concurrent_renders(max: usize) => config.limits.renders;
    }

    /// Adds `network` to the allow list. Can be called multiple times.
    ///
    /// With neither a list nor credentials, other machines get only `/metrics`, the health summary
    /// and `/api/v1/slowest`. With a list, its clients get every route, and connections from other
    /// addresses are counted and closed before anything is read. The list does not apply to a Unix
    /// socket, where the file's permissions control access.
    pub fn allow(mut self, network: Network) -> Self {
        self.config.access.networks.push(network);
        self
    }

    /// Adds a name under which browsers may open the listener, such as `node1.example.com` or
    /// `*.example.com`. Can be called multiple times.
    ///
    /// Without credentials or TLS, a browser is refused under any other name that has a dot, to
    /// prevent DNS rebinding. IP addresses and `localhost` always work, and so do scrapers.
    pub fn host(mut self, name: &str) -> Self {
        self.config.access.hosts.push(name.to_ascii_lowercase());
        if is_host_pattern(name) {
            return self;
        }
        let reason = format!(
            "{name:?} is invalid; use a name without a scheme or port, such as node1.example.com or \
             *.example.com"
        );
        self.keep_first_error(Err(Error::InvalidSetting { setting: "hosts", reason }))
    }

    /// Requires authentication, and accepts this user and password through HTTP Basic
    /// authentication.
    ///
    /// Can be called multiple times and combined with bearer tokens. Use TLS unless the traffic
    /// stays on this machine. The health endpoints remain unauthenticated by default; see
    /// [`ListenerBuilder::protect_health`].
    pub fn basic_auth(self, user: &str, password: &str) -> Self {
        self.accept_password(user, &Credential::text(password))
    }

    /// Like [`ListenerBuilder::basic_auth`], but reads the password from a file, and again whenever
    /// the file changes.
    pub fn basic_auth_file(self, user: &str, path: impl Into<PathBuf>) -> Self {
        self.accept_password(user, &Credential::File(path.into()))
    }

    fn accept_password(mut self, user: &str, password: &Credential) -> Self {
        let user = user.to_owned();
        // The closure runs now, and again whenever the password file changes.
        let pair = password.reloading("basic_auth", move |password| {
            if user.contains(':') || password.is_empty() {
                let reason =
                    "the user must not contain a colon, and the password must not be empty";
                return Err(reason.to_owned());
            }
            Ok(Secret::new(encode_basic_credentials(&user, password)))
        });
        let result = pair.map(|pair| self.config.auth.basic.push(Arc::new(pair)));
        self.keep_first_error(result)
    }

    /// Requires authentication, and accepts `token` in an `Authorization: Bearer …` header.
    ///
    /// The notes on [`ListenerBuilder::basic_auth`] apply here too.
    pub fn bearer_token(self, token: &str) -> Self {
        self.accept_token(&Credential::text(token))
    }

    /// Like [`ListenerBuilder::bearer_token`], but reads the token from a file, and again whenever
    /// the file changes.
    pub fn bearer_token_file(self, path: impl Into<PathBuf>) -> Self {
        self.accept_token(&Credential::File(path.into()))
    }

    fn accept_token(mut self, token: &Credential) -> Self {
        // The closure runs now, and again whenever the token file changes.
        let token = token.reloading("bearer_token", |token| {
            if token.is_empty() || !fits_in_header(token) {
                let reason = "a token must consist of one or more visible ASCII characters";
                return Err(reason.to_owned());
            }
            Ok(Secret::new(token.trim()))
        });
        let result = token.map(|token| self.config.auth.bearer.push(Arc::new(token)));
        self.keep_first_error(result)
    }

    /// Sets whether `/health` and the paths below it also require credentials.
    ///
    /// By default, any client that may connect can read these paths, because probes rarely have
    /// credentials, and the responses reveal only whether the engine is working.
    pub fn protect_health(mut self, enabled: bool) -> Self {
        self.config.auth.protect_health = enabled;
        self
    }

    /// Sets the permissions of the Unix socket file. Defaults to `0o600` (owner only).
    ///
    /// Anyone who can open the file can read the metrics. The permissions are applied just after
    /// the file is created. If that short window matters, put the socket in a directory that other
    /// users cannot access.
    pub fn socket_mode(mut self, mode: u32) -> Self {
        self.socket_mode = Some(mode & 0o777);
        self
    }

    /// Enables TLS 1.2 and 1.3 with a certificate and a private key from two PEM files. Requires
    /// the `tls` feature.
    ///
    /// The certificate file contains the server certificate, followed by any intermediate
    /// certificates. Both files are read by `bind`, and again whenever they change.
    #[cfg(feature = "tls")]
    pub fn tls_pem_files(mut self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Self {
        self.tls = Some((certificate.as_ref().to_owned(), key.as_ref().to_owned()));
        self
    }
}
