//! The blocking HTTP client with which tachometer pushes metrics, polls other processes, sends
//! alert notifications and queries other servers.
//!
//! The client does not follow redirects, because they could send credentials to another server or
//! turn a `POST` into a `GET`.

mod dialer;
mod failover;
mod failure;
mod headers;
mod proxy;
mod resolve;
mod socket;
mod transport;

pub use dialer::{Dialer, Protocol};
pub use failover::Failover;
pub use failure::{Failure, FailureKind, sanitize_message};
pub use headers::Headers;
pub use http::Method;
pub use resolve::Lookup;
pub use socket::{Deadline, Socket};

use crate::limits::{BACKEND_IDLE_TIMEOUT, MAX_PUSH_RESPONSE_BYTES, MAX_PUSH_RESPONSE_HEAD_BYTES};
use crate::secret::Redactor;
use crate::settings::{Header, Settings};
use crate::url::Url;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, Uri, header};
use std::io::{ErrorKind, Read as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_support::input::read_at_most;
use transport::{NoResolver, Route};
use ureq::{Agent, Body};

/// The headers that cannot be configured if the client reuses connections.
const RESERVED_HEADERS: [&str; 5] =
    ["content-length", "transfer-encoding", "connection", "host", "accept-encoding"];

/// How a client treats its connections.
#[derive(Clone, Default)]
pub struct Options {
    /// Whether connections are reused. If so, requests must be idempotent, because a request is
    /// repeated once if its connection turns out to be closed.
    pub keep_alive: bool,
    /// Replaces the system resolver.
    pub lookup: Option<Arc<Lookup>>,
    /// Redacts the secrets that a request has outside its headers, such as in its query.
    pub redactor: Redactor,
}

tachometer_engine::debug! { Options { keep_alive } }

impl Options {
    /// Options for a client that reuses connections.
    pub fn keep_alive() -> Options {
        Options { keep_alive: true, ..Options::default() }
    }

    /// Options for a client that keeps the query of `url` out of error messages, because the query
    /// may contain a token.
    pub fn redacting_query(url: &Url) -> Options {
        let mut options = Options::default();
        options.redactor.add_query(url.query.as_deref().unwrap_or_default());
        options
    }
}

/// Sends requests to one server.
pub struct Client {
    agent: Agent,
    route: Route,
    /// The prefix of each request's URL.
    base_url: String,
    /// See [`Client::origin`].
    origin: String,
    headers: Headers,
    keep_alive: bool,
}

tachometer_engine::debug! { Client { origin } }

impl Client {
    /// Creates a client for the server at `url`.
    ///
    /// # Errors
    /// Returns an error if a setting or a file is invalid.
    pub fn new(url: &Url, settings: &Settings, options: Options) -> Result<Client, Error> {
        let dialer = Dialer::new(url, settings, Protocol::Http1, options.lookup.clone())?;
        let route = Route::Tcp(Arc::new(dialer));
        Client::with_route(route, url.without_default_port(), url.origin(), settings, options)
    }

    /// Creates a client for the server at a Unix socket. Request paths start with `path`.
    ///
    /// # Errors
    /// Returns an error if a header is invalid.
    #[cfg(unix)]
    pub fn at_socket(socket: &Path, path: &str, settings: &Settings) -> Result<Client, Error> {
        let base_url = format!("http://localhost{path}");
        let origin = format!("unix:{}", socket.display());
        let route = Route::Unix(socket.to_owned());
        Client::with_route(route, base_url, origin, settings, Options::keep_alive())
    }

    /// Returns an error, because this system has no Unix sockets.
    #[cfg(not(unix))]
    pub fn at_socket(socket: &Path, _: &str, _: &Settings) -> Result<Client, Error> {
        let reason = format!(
            "{} is a Unix socket, which this system does not support; use an http:// URL",
            socket.display()
        );
        Err(Error::InvalidSetting { setting: "url", reason })
    }

    fn with_route(
        route: Route,
        base_url: String,
        origin: String,
        settings: &Settings,
        options: Options,
    ) -> Result<Client, Error> {
        let Options { keep_alive, redactor, .. } = options;
        for Header { name, .. } in &settings.headers {
            if keep_alive && RESERVED_HEADERS.contains(&&*name.to_ascii_lowercase()) {
                let reason = format!("{name:?}: the client sets this header itself");
                return Err(Error::InvalidSetting { setting: "header", reason });
            }
        }

        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .max_redirects_will_error(false)
            .proxy(None)
            .user_agent(concat!("tachometer/", env!("CARGO_PKG_VERSION")));
        let config = if keep_alive {
            config.max_idle_age(BACKEND_IDLE_TIMEOUT)
        } else {
            config
                .max_idle_connections(0)
                .max_idle_connections_per_host(0)
                .max_response_header_size(MAX_PUSH_RESPONSE_HEAD_BYTES)
        };
        let agent = Agent::with_parts(config.build(), route.clone(), NoResolver);
        let headers = Headers::new(&settings.headers, redactor)?;
        Ok(Client { agent, route, base_url, origin, headers, keep_alive })
    }

    /// Returns the scheme, host and port, or `unix:PATH` for a Unix socket. Unlike the rest of the
    /// URL, these parts contain no secrets.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Returns the dialer, unless the server is at a Unix socket.
    pub fn dialer(&self) -> Option<&Dialer> {
        self.route.dialer()
    }

    /// Sends a request to the client's URL followed by `suffix`. Invalid entries of `headers` are
    /// skipped. A header from the client's settings replaces an entry of the same name. `timeout`
    /// includes reading the response body.
    ///
    /// # Errors
    /// Returns an error if there is no response. A response with an error status is `Ok`.
    pub fn send(
        &self,
        method: Method,
        suffix: &str,
        headers: &[(&str, &str)],
        body: &[u8],
        timeout: Duration,
    ) -> Result<ClientResponse, Failure> {
        let mut request = Request::new(());
        let uri = Uri::try_from(format!("{}{suffix}", self.base_url));
        *request.uri_mut() =
            uri.map_err(|error| Failure::new(FailureKind::Malformed, error.to_string()))?;
        *request.method_mut() = method;
        let redactor = self.fill_headers(request.headers_mut(), headers);

        let deadline = Deadline::after(timeout);
        let mut result = self.send_once(request.clone(), body, deadline);
        if self.keep_alive && result.as_ref().is_err_and(is_connection_closed) {
            result = self.send_once(request, body, deadline);
        }
        let result = result.map_err(|error| Failure::from_ureq(&error));

        let is_success = result.as_ref().is_ok_and(|response| response.status().is_success());
        if !is_success && let Some(dialer) = self.dialer() {
            let status = result.as_ref().ok().map(Response::status);
            dialer.record_failure(status.is_none_or(|status| status.is_server_error()));
        }
        Ok(ClientResponse {
            response: result?,
            redactor,
            credentials_can_change: self.headers.has_secrets_from_files,
        })
    }

    /// Puts `headers`, the proxy's credentials and the configured headers into `map`. Returns a
    /// redactor that removes their secrets from the response.
    fn fill_headers(&self, map: &mut HeaderMap, headers: &[(&str, &str)]) -> Redactor {
        let proxy = self.dialer().and_then(Dialer::forwarding_proxy);
        let proxy_auth = proxy.and_then(|proxy| proxy.authorization.as_ref());
        let proxy_auth = proxy_auth.map(|value| ("proxy-authorization", value.reveal()));
        for (name, value) in headers.iter().copied().chain(proxy_auth) {
            if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), value.try_into()) {
                map.append::<HeaderName>(name, value);
            }
        }
        if !self.keep_alive {
            map.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        let mut redactor = self.headers.apply(map);
        if let Some((_, value)) = proxy_auth {
            redactor.add(value.trim_start_matches("Basic "));
        }
        redactor
    }

    fn send_once(
        &self,
        head: Request<()>,
        body: &[u8],
        deadline: Deadline,
    ) -> Result<Response<Body>, ureq::Error> {
        let agent = &self.agent;
        let timeout = Some(deadline.remaining()?);
        if head.method() == Method::GET {
            agent.run(agent.configure_request(head).timeout_global(timeout).build())
        } else {
            let request = agent.configure_request(head.map(|()| body));
            agent.run(request.timeout_global(timeout).build())
        }
    }
}

/// Returns `true` if `error` means that the connection was closed.
fn is_connection_closed(error: &ureq::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    let ureq::Error::Io(error) = error else { return false };
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}

/// A response with any status, whose body has not been read yet.
#[derive(Debug)]
pub struct ClientResponse {
    response: Response<Body>,
    redactor: Redactor,
    credentials_can_change: bool,
}

impl ClientResponse {
    /// Returns the status code.
    pub fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    /// Returns `true` if the server rejected credentials that come from a file. The file may be
    /// about to get new credentials, so the request may succeed later.
    pub fn is_retryable_auth_failure(&self) -> bool {
        self.credentials_can_change && matches!(self.status(), 401 | 403)
    }

    /// Returns the headers whose values are text.
    pub fn headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let headers = self.response.headers().iter();
        headers.filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?.trim())))
    }

    /// Returns the value of a header, if it is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Returns a redactor that removes the request's secrets from text.
    pub fn redactor(&self) -> &Redactor {
        &self.redactor
    }

    /// Reads the whole body.
    ///
    /// # Errors
    /// Returns an error if the body is incomplete or larger than `limit` bytes, or if the timeout
    /// expires.
    pub fn body(&mut self, limit: usize) -> Result<Vec<u8>, Failure> {
        let body = read_at_most(self.response.body_mut().as_reader(), limit);
        let body = body.map_err(|error| Failure::from_ureq(&error.into()))?;
        let too_large = || format!("the response is larger than {limit} bytes");
        body.ok_or_else(|| Failure::new(FailureKind::TooLarge, too_large()))
    }

    /// Reads the start of the body, up to a fixed limit or the first error.
    pub fn partial_body(&mut self) -> Vec<u8> {
        let mut body = Vec::new();
        let reader = self.response.body_mut().as_reader();
        let _ = reader.take(MAX_PUSH_RESPONSE_BYTES as u64).read_to_end(&mut body);
        body
    }

    /// Returns the start of the body as one line without secrets, for an error message.
    pub fn body_excerpt(&mut self) -> String {
        let body = self.partial_body();
        sanitize_message(&self.redactor.redact(&String::from_utf8_lossy(&body)))
    }
}
