//! The blocking HTTP client of sources, notifications and the query backend: a request within a time limit, and an answer
//! that is read no further than its caller allows.
//!
//! It follows no redirects (a request that goes elsewhere may tell strangers our credentials, and a redirected POST may
//! become a GET) and uses no proxy. Errors show neither path nor query nor headers, which may be secret.

#[cfg(unix)]
mod unix;

use crate::secret::Secret;
use crate::url::Url;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tachometer_engine::Error;
use tachometer_input::read_at_most;
use ureq::http::{HeaderName, HeaderValue, Method, Request, Response, Uri};
use ureq::{Agent, Body};

/// Characters of somebody else's words that an error shows.
const SHOWN: usize = 512;

/// What is set for all requests of a client.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Of a name that is given twice, the last one is sent.
    pub headers: Vec<(String, Secret)>,
    /// A PEM file of the authorities that are trusted instead of the system's.
    pub ca: Option<PathBuf>,
    /// Whether connections are kept for the next request. Then `headers` must not have those of [`FIXED`].
    pub keep: bool,
}

/// Headers that a client sets itself.
const FIXED: [&str; 5] =
    ["content-length", "transfer-encoding", "connection", "host", "accept-encoding"];

/// Setters of [`Settings`], on a type with a field `http` of it.
#[macro_export]
#[doc(hidden)]
macro_rules! http_settings {
    ($of:ident) => {
        impl $of {
            /// Sends a username and password with each request, using HTTP basic authentication.
            #[must_use = "it is a setting"]
            pub fn basic_auth(self, user: &str, password: &str) -> Self {
                self.header("Authorization", $crate::secret::basic(user, password))
            }

            /// Sends `token` with each request, in an `Authorization: Bearer` header.
            #[must_use = "it is a setting"]
            pub fn bearer_token(self, token: &str) -> Self {
                self.header("Authorization", format!("Bearer {token}"))
            }

            /// Sends a header, such as a token or tenant ID, with each request. It replaces any
            /// other header of the same name.
            ///
            /// The value never appears in messages or `Debug` output.
            #[must_use = "it is a setting"]
            pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
                self.http.headers.push((name.into(), $crate::secret::Secret::new(value)));
                self
            }

            /// Trusts only the certificate authorities in the given PEM file. By default, the
            /// system's authorities are trusted.
            ///
            /// Applies to `https://` URLs and requires the `tls` feature. The file is read once,
            /// when the source is built or the notifier starts.
            #[must_use = "it is a setting"]
            pub fn ca_file(mut self, path: impl Into<std::path::PathBuf>) -> Self {
                self.http.ca = Some(path.into());
                self
            }
        }
    };
}

/// Asks one server.
pub struct Client {
    agent: Agent,
    /// What each request's URL begins with.
    base: String,
    origin: String,
    headers: Vec<(HeaderName, HeaderValue)>,
    keeps: bool,
}

impl Client {
    /// A client of the server at `url`, unless a header or the file of authorities cannot be used, or TLS is needed and not compiled in.
    pub fn new(url: &Url, settings: &Settings) -> Result<Client, Error> {
        let invalid = |setting, reason: &str| {
            Err(Error::InvalidSetting { setting, reason: reason.to_owned() })
        };
        if url.encrypted && cfg!(not(feature = "tls")) {
            let reason = "https:// needs tachometer's feature `tls`; build with it, or go through a proxy on this machine that \
                          speaks TLS";
            return invalid("url", reason);
        }
        if !url.encrypted && settings.ca.is_some() {
            return invalid("ca_file", "only https:// URLs have TLS, and this one is http://");
        }
        let base = url.without_default_port();
        if Uri::try_from(&base).is_err() {
            return invalid("url", "it has a character that a URL cannot have where it stands");
        }
        let config = config(settings.keep);
        #[cfg(feature = "tls")]
        let config = match url.encrypted {
            true => config.tls_config(crate::tls::of_client(settings.ca.as_deref())?),
            false => config,
        };
        let agent = config.build().into();
        Client::of(agent, base, url.origin(), settings)
    }

    /// A client of the server at a Unix socket, for URLs that begin with `path`.
    #[cfg(unix)]
    pub fn at_socket(socket: &Path, path: &str, settings: &Settings) -> Result<Client, Error> {
        let connector = unix::Socket(socket.to_owned());
        let agent = Agent::with_parts(config(false).build(), connector, unix::NoNames);
        let origin = format!("unix:{}", socket.display());
        Client::of(agent, format!("http://localhost{path}"), origin, settings)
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

    fn of(agent: Agent, base: String, origin: String, given: &Settings) -> Result<Client, Error> {
        let headers = headers(given)?;
        Ok(Client { agent, base, origin, headers, keeps: given.keep })
    }

    /// Scheme, host and port: what may be shown of the URL.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Sends `body` by POST, or without one a GET, to the client's URL with `rest` behind it. `headers` are sent unless the
    /// settings have others of their names. `limit` is for everything up to the end of the answer's body.
    pub fn ask(
        &self,
        rest: &str,
        headers: &[(&str, &str)],
        body: Option<&[u8]>,
        limit: Duration,
    ) -> Result<Answer, Failure> {
        let began = Instant::now();
        let mut again = self.keeps;
        loop {
            let left = limit.saturating_sub(began.elapsed());
            if left.is_zero() {
                return Err(Failure::of(&ureq::Error::Timeout(ureq::Timeout::Global), limit));
            }
            match self.ask_once(rest, headers, body, left) {
                // The server may have closed the connection that was kept.
                Err(ureq::Error::Io(error)) if again && is_broken(&error) => again = false,
                Err(error) => return Err(Failure::of(&error, limit)),
                Ok(response) => return Ok(Answer { response, limit }),
            }
        }
    }

    fn ask_once(
        &self,
        rest: &str,
        headers: &[(&str, &str)],
        body: Option<&[u8]>,
        limit: Duration,
    ) -> Result<Response<Body>, ureq::Error> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let mut request = Request::builder().method(method).uri(format!("{}{rest}", self.base));
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        for (name, value) in headers {
            if !self.headers.iter().any(|(own, _)| own == name) {
                request = request.header(*name, *value);
            }
        }
        let (agent, limit) = (&self.agent, Some(limit));
        match body {
            Some(body) => {
                let request = agent.configure_request(request.body(body)?);
                agent.run(request.timeout_global(limit).build())
            }
            None => {
                let request = agent.configure_request(request.body(())?);
                agent.run(request.timeout_global(limit).build())
            }
        }
    }
}

tachometer_engine::debug! { Client { origin } }

fn config(keep: bool) -> ureq::config::ConfigBuilder<ureq::typestate::AgentScope> {
    let config = Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        .max_redirects_will_error(false)
        .proxy(None)
        .user_agent(concat!("tachometer/", env!("CARGO_PKG_VERSION")));
    match keep {
        true => config,
        false => config.max_idle_connections(0).max_idle_connections_per_host(0),
    }
}

fn headers(settings: &Settings) -> Result<Vec<(HeaderName, HeaderValue)>, Error> {
    let invalid = |reason| Error::InvalidSetting { setting: "header", reason };
    let mut headers: Vec<(HeaderName, HeaderValue)> = Vec::new();
    for (given, value) in &settings.headers {
        let name = HeaderName::try_from(given.as_str())
            .map_err(|_| invalid(format!("{given:?}: a name has letters, digits and '-'")))?;
        if settings.keep && FIXED.contains(&name.as_str()) {
            return Err(invalid(format!("{given:?}: this one is set by itself")));
        }
        let mut value = HeaderValue::from_str(value.reveal())
            .map_err(|_| invalid(format!("the value of {name} must be one line of ASCII")))?;
        value.set_sensitive(true);
        headers.retain(|(other, _)| *other != name);
        headers.push((name, value));
    }
    Ok(headers)
}

/// An answer, whatever its status. Its body is not read yet.
#[derive(Debug)]
pub struct Answer {
    response: Response<Body>,
    limit: Duration,
}

impl Answer {
    /// The status code.
    pub fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    /// The value of a header, if it is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// The body, unless it has more than `most` bytes, does not come in time, or breaks off.
    pub fn body(mut self, most: usize) -> Result<Vec<u8>, Failure> {
        match read_at_most(self.response.body_mut().as_reader(), most) {
            Ok(Some(body)) => Ok(body),
            Ok(None) => {
                let said = format!("its answer has more than {most} bytes");
                Err(Failure { why: Why::TooLarge, said })
            }
            Err(error) => Err(Failure::of(&error.into(), self.limit)),
        }
    }

    /// The beginning of the body, or what there was of it, fit for a line of a message.
    pub fn beginning(mut self) -> String {
        let mut said = Vec::new();
        let _ = self.response.body_mut().as_reader().take(SHOWN as u64).read_to_end(&mut said);
        shown(&String::from_utf8_lossy(&said))
    }
}

/// Somebody else's words, short enough and on one line.
pub fn shown(text: &str) -> String {
    let short: String = text.trim().chars().take(SHOWN).collect();
    short.escape_debug().to_string()
}

/// Why there is no answer.
#[derive(Debug)]
pub struct Failure {
    pub why: Why,
    /// In words, without the server's name.
    pub said: String,
}

/// The kinds of [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// The host's name has no address.
    Resolve,
    /// No address took the connection.
    Connect,
    /// The TLS session did not come about, or broke.
    Tls,
    /// It took longer than its limit.
    Timeout,
    /// The connection broke.
    Closed,
    /// What came is not HTTP.
    Malformed,
    /// The body has more bytes than allowed.
    TooLarge,
}

impl Failure {
    /// In words of our own where `ureq`'s would show the URL.
    fn of(error: &ureq::Error, limit: Duration) -> Failure {
        let late = || (Why::Timeout, format!("it did not answer within {limit:?}"));
        let (why, said) = match error {
            ureq::Error::Timeout(_) => late(),
            ureq::Error::Io(error) if error.kind() == ErrorKind::TimedOut => late(),
            ureq::Error::Io(error) => of_io(error),
            ureq::Error::HostNotFound => (Why::Resolve, "its name has no address".to_owned()),
            ureq::Error::ConnectionFailed => {
                (Why::Connect, "no address took the connection".to_owned())
            }
            ureq::Error::Tls(why) => (Why::Tls, (*why).to_owned()),
            #[cfg(feature = "tls")]
            ureq::Error::Rustls(error) => (Why::Tls, shown(&error.to_string())),
            ureq::Error::Protocol(error) => {
                (Why::Malformed, format!("its answer is not HTTP: {}", shown(&error.to_string())))
            }
            _ => (Why::Malformed, "its answer is not HTTP".to_owned()),
        };
        Failure { why, said }
    }
}

fn of_io(error: &io::Error) -> (Why, String) {
    let said = error.to_string();
    let why = match error.kind() {
        ErrorKind::ConnectionRefused
        | ErrorKind::HostUnreachable
        | ErrorKind::NetworkUnreachable
        | ErrorKind::NetworkDown
        | ErrorKind::AddrNotAvailable
        | ErrorKind::NotFound
        | ErrorKind::PermissionDenied => Why::Connect,
        // What rustls says to bytes that are none of TLS.
        ErrorKind::InvalidData if said.contains("InvalidContentType") => {
            return (Why::Tls, "it does not speak TLS; perhaps it is at http://".to_owned());
        }
        // No socket says so.
        ErrorKind::InvalidData => Why::Tls,
        // The look-up of a name has errors that are not the system's own.
        _ if said.contains("lookup address") => Why::Resolve,
        _ => Why::Closed,
    };
    (why, shown(&said))
}

fn is_broken(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
