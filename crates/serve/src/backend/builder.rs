//! Settings of a backend.

use super::client::Server;
use super::{Backend, BackendError};
use crate::limits::MAX_HTTP_ANSWER_BYTES;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_net::client::{Client, Options};
use tachometer_net::secret::Secret;
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
use tachometer_support::defaults::DEFAULT_QUERY_TIME_LIMIT;
use tachometer_support::sync::Mutex;

/// The pages of a server whose names are also in use as path prefixes.
const PAGES: [&str; 6] = ["/query", "/alerts", "/rules", "/targets", "/stores", "/metrics"];

/// A builder for a [`Backend`]. Requires the `backend` feature.
///
/// ```
/// use std::time::Duration;
/// use tachometer::Backend;
/// let backend = Backend::builder("http://thanos:9090")
///     .basic_auth("node", "password")
///     .parameter("dedup", "true")
///     .time_limit(Duration::from_secs(10));
/// assert!(!format!("{backend:?}").contains("password"));
/// // Invalid settings are reported immediately.
/// let error = Backend::new("thanos:9090").unwrap_err();
/// assert!(error.to_string().contains("http://"), "{error}");
/// # backend.build()?;
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "there is no backend until `build`"]
pub struct BackendBuilder {
    url: Secret,
    http: Settings,
    parameters: Vec<(String, String)>,
    time_limit: Duration,
    max_bytes: usize,
}

tachometer_net::http_settings!(BackendBuilder);

impl BackendBuilder {
    pub(super) fn new(url: String) -> BackendBuilder {
        BackendBuilder {
            url: Secret::new(url),
            http: Settings::default(),
            parameters: Vec::new(),
            time_limit: DEFAULT_QUERY_TIME_LIMIT,
            max_bytes: MAX_HTTP_ANSWER_BYTES,
        }
    }

    /// Adds a parameter to every request, such as `dedup` for Thanos or `extra_label` for
    /// VictoriaMetrics.
    ///
    /// Clients of the listener cannot override such a parameter, because the listener forwards only
    /// the standard parameters of the Prometheus API.
    pub fn parameter(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.parameters.push((name.into(), value.into()));
        self
    }

    tachometer_engine::setters! {
        /// Sets the timeout for a request, from name resolution to the end of the response.
        /// Defaults to [`DEFAULT_QUERY_TIME_LIMIT`].
        time_limit(limit: Duration) => time_limit;
        /// Sets the maximum size of a response, in bytes. Defaults to [`MAX_HTTP_ANSWER_BYTES`].
        max_bytes(max: usize) => max_bytes;
    }

    /// Validates the settings and builds the client, without connecting to the backend.
    ///
    /// # Errors
    ///
    /// Returns an error if the URL, a header or a limit is invalid, if the CA file cannot be used,
    /// or if the URL starts with `https://` and the `tls` feature is disabled.
    pub fn build(self) -> Result<Backend, Error> {
        if self.time_limit.is_zero() || self.max_bytes == 0 {
            let setting = if self.time_limit.is_zero() { "time_limit" } else { "max_bytes" };
            let reason = "the value must be greater than 0".to_owned();
            return Err(Error::InvalidSetting { setting, reason });
        }

        let (client, address, page) = self.build_client()?;
        let BackendBuilder { parameters, time_limit, max_bytes, .. } = self;
        let (page, pause) = (Mutex::new(page), Mutex::default());
        let server =
            Server { client, address, parameters, timeout: time_limit, max_bytes, page, pause };
        Ok(Backend { server: Arc::new(server), metrics: None })
    }

    /// Validates the URL and creates the HTTP client. Also returns the backend's address, for use
    /// in messages, and [`Server::page`].
    fn build_client(&self) -> Result<(Client, String, &'static str), Error> {
        let invalid = |reason: &str| {
            // Do not quote the URL: a malformed one may contain a password.
            Err(Error::InvalidSetting { setting: "url", reason: reason.to_owned() })
        };
        let text = self.url.reveal();
        if let Some(path) = text.strip_prefix("unix:") {
            return match path {
                "" => invalid("expected the path of a socket after unix:"),
                path => {
                    Ok((Client::at_socket(Path::new(path), "", &self.http)?, text.to_owned(), ""))
                }
            };
        }

        let mut url = match Url::parse(text) {
            Ok(url) => url,
            Err(reason) => {
                return invalid(&format!("{reason}; for a Unix socket, write unix:PATH"));
            }
        };
        if url.query.is_some() {
            return invalid("it must not have a query; set parameters with `parameter`");
        }

        url.path.truncate(url.path.trim_end_matches('/').len());
        if url.path.ends_with("/api/v1") {
            return invalid("remove /api/v1, which is appended automatically");
        }

        let page = PAGES.into_iter().find(|page| url.path.ends_with(page)).unwrap_or_default();
        url.path.truncate(url.path.len() - page.len());

        let mut http = self.http.clone();
        // The CA file applies only to `https://` URLs.
        if !url.is_https {
            http.ca_file = None;
        }
        let client = Client::new(&url, &http, Options::keep_alive())?;
        Ok((client, text.trim_end_matches('/').to_owned(), page))
    }
}

/// Converts a backend error into the engine's general error type.
impl From<BackendError> for Error {
    fn from(error: BackendError) -> Error {
        let kind = match &error {
            BackendError::TimedOut { .. } => std::io::ErrorKind::TimedOut,
            BackendError::Unreachable { .. } => std::io::ErrorKind::NotConnected,
            _ => std::io::ErrorKind::InvalidData,
        };
        Error::Io { attempt: "query the backend".to_owned(), kind, reason: error.to_string() }
    }
}
