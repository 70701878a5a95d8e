//! Parses a target's address, and validates its connection settings.

#[cfg(feature = "grpc")]
use super::grpc;
use super::target::{Address, UrlKind, invalid};
use super::unix_datagrams;
use std::path::PathBuf;
use tachometer_engine::Error;
use tachometer_net::client::{Dialer, Headers, Options};
use tachometer_net::secret::{Credential, Redactor};
use tachometer_net::settings::{self, Header};
use tachometer_net::url::{Authority, Url};

/// A target's transport protocol and parsed address.
pub(super) enum Route {
    Http {
        url: Url,
        options: Options,
    },
    #[cfg(feature = "grpc")]
    Grpc(Url),
    /// Lines of text over TCP.
    Lines(Authority),
    /// Lines of text over UDP.
    Datagrams {
        address: Authority,
        max_bytes: usize,
    },
    /// Lines of text to a Unix datagram socket.
    UnixDatagrams {
        path: PathBuf,
        max_bytes: usize,
    },
}

const TCP_FORMS: &str = "host:port or tcp://host:port";
const DATAGRAM_FORMS: &str =
    "host:port or udp://host:port, or unix:PATH for a Unix datagram socket";

impl Address {
    /// Validates the address and its connection settings.
    pub(super) fn route(&self, http: &settings::Settings) -> Result<Route, Error> {
        match self {
            Address::Url(url, url_kind) => url_route(url.reveal(), url_kind, http),
            Address::Lines(text) => {
                Ok(Route::Lines(parse_non_http(text, "tcp://", TCP_FORMS, http)?))
            }
            Address::Datagrams { max_bytes: 0, .. } => {
                Err(invalid("datagram_bytes", "the value must be greater than 0"))
            }
            Address::Datagrams { address, max_bytes } => {
                if let Some(path) = unix_datagrams::path_in(address) {
                    check_non_http(http)?;
                    unix_datagrams::check_path(path)?;
                    return Ok(Route::UnixDatagrams { path: path.into(), max_bytes: *max_bytes });
                }
                let address = parse_non_http(address, "udp://", DATAGRAM_FORMS, http)?;
                Ok(Route::Datagrams { address, max_bytes: *max_bytes })
            }
        }
    }
}

fn url_route(url: &str, url_kind: &UrlKind, http: &settings::Settings) -> Result<Route, Error> {
    let bad_url = |reason| invalid("url", format!("bad URL: {reason}"));
    let url = Url::parse(url).map_err(bad_url)?;
    Dialer::check_settings(&url, http)?;
    check_headers(&http.headers, url_kind)?;
    // The configured URL's query string may contain secrets, which `options` redacts from errors.
    // Create `options` first, because the parameters that are added below are not secret.
    let options = Options::redacting_query(&url);
    let url = match url_kind {
        UrlKind::Exact => url,
        UrlKind::Endpoint(endpoint) => endpoint.append_to(url)?,
        UrlKind::GroupingKey(group) => {
            group.append_to(url).map_err(|reason| invalid("grouping", reason))?
        }
        #[cfg(feature = "grpc")]
        UrlKind::Grpc => {
            grpc::export_uri(&url).map_err(bad_url)?;
            return Ok(Route::Grpc(url));
        }
    };
    Ok(Route::Http { url, options })
}

/// Fails if a target that does not use HTTP has HTTP settings.
fn check_non_http(http: &settings::Settings) -> Result<(), Error> {
    let header = http.headers.first().map(|_| "header");
    let proxy = http.proxy.as_ref().map(|_| "proxy");
    match header.or(http.tls_setting()).or(proxy) {
        Some(setting) => Err(invalid(setting, "only HTTP targets have this setting")),
        None => Ok(()),
    }
}

/// Parses the address of a TCP or UDP target, which may start with `scheme`. An error lists `forms`.
fn parse_non_http(
    text: &str,
    scheme: &str,
    forms: &str,
    http: &settings::Settings,
) -> Result<Authority, Error> {
    check_non_http(http)?;
    let authority = text.strip_prefix(scheme).unwrap_or(text);
    let parsed = match authority {
        _ if authority.contains("://") => Err("its scheme is not supported".to_owned()),
        _ if authority.contains('/') => Err("it has a path".to_owned()),
        _ => Authority::parse(authority),
    };
    parsed.map_err(|reason| {
        invalid("address", format!("bad address {text:?}: {reason}; this target takes {forms}"))
    })
}

/// Validates headers. Values that come from files are not read or checked.
pub(super) fn check_headers(headers: &[Header], url_kind: &UrlKind) -> Result<(), Error> {
    const RESERVED: [&str; 4] = ["content-length", "transfer-encoding", "connection", "host"];
    for header in headers {
        let text = match &header.secret {
            Credential::Text(text) => text.reveal(),
            Credential::File(_) => "",
        };
        // `Headers::new` validates the name and the value. It would read a value that comes from a
        // file, so such a value is replaced with an empty string.
        let without_file = Header { secret: Credential::text(text), ..header.clone() };
        Headers::new(&[without_file], Redactor::default())?;

        let name = header.name.to_ascii_lowercase();
        let problem = match url_kind {
            _ if RESERVED.contains(&name.as_str()) => Some("the pusher sets this header itself"),
            #[cfg(feature = "grpc")]
            UrlKind::Grpc => grpc::metadata_problem(&name, text),
            _ => None,
        };
        if let Some(problem) = problem {
            return Err(invalid("header", format!("{:?}: {problem}", header.name)));
        }
    }
    Ok(())
}
