//! Parses and routes requests, without any I/O.

use crate::access::{Clearance, Peer};
use crate::assets::Asset;
use crate::coding::Coding;
use crate::config::Config;
use crate::dispatch::{ApiCall, Endpoint};
use crate::limits::{MAX_HTTP_FORM_BYTES, MAX_HTTP_HEADERS};
use crate::metrics::{Code, PathLabel};
use crate::reply::Reply;
use crate::scrape::{Delivery, ScrapeKey};
use crate::{negotiation, query_string};

/// The properties of a request that determine how its response is sent and counted.
#[derive(Clone, Copy)]
pub(crate) struct RequestInfo {
    /// The `path` label under which the request is counted.
    pub(crate) path_label: PathLabel,
    /// Whether the method is `HEAD`.
    pub(crate) omits_body: bool,
    /// Whether the connection stays open after the response.
    pub(crate) keep_alive: bool,
}

impl RequestInfo {
    /// Stands in for a request that is invalid or has not arrived.
    pub(crate) const UNKNOWN: RequestInfo =
        RequestInfo { path_label: PathLabel::Other, omits_body: false, keep_alive: false };
}

/// The resource that a request is for.
pub(crate) enum Route {
    Index,
    Scrape(ScrapeKey),
    Health(Probe),
    Stats,
    /// A potentially slow request to the query API or a custom endpoint.
    Call(ApiCall),
    /// The event stream, with the client's `Last-Event-ID`.
    Events(Option<String>),
    /// A dashboard file. It is not compressed during routing, because a listener at its connection
    /// limit may still reject the request.
    Asset {
        asset: Asset,
        coding: Coding,
        if_none_match: String,
    },
    /// A response that is cheap to produce, such as an error.
    Immediate(Reply),
}

impl Route {
    /// Stores `body` as the form of an API call that expects one. If the body of any API call is
    /// too large, the route becomes a 413 response. Other routes ignore the body.
    pub(crate) fn set_body(&mut self, body: Vec<u8>) {
        let Route::Call(call) = self else { return };
        if body.len() > MAX_HTTP_FORM_BYTES {
            *self = Route::Immediate(form_too_large());
        } else if let Some(form) = &mut call.form {
            *form = body;
        }
    }
}

fn form_too_large() -> Reply {
    let reason = format!("a form body must not exceed {MAX_HTTP_FORM_BYTES} bytes");
    Reply::error(Code::ContentTooLarge, &reason)
}

/// The health endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// `/health` for an authorized client.
    Report,
    /// `/health` for any other client, which gets only the overall status.
    Summary,
    Ready,
    Live,
}

pub(crate) enum Parsed {
    /// An incomplete request. `len` is its total length in bytes, which is known once the headers
    /// have arrived.
    Partial { len: Option<usize> },
    /// A request of `len` bytes.
    Complete { request_info: RequestInfo, route: Route, len: usize },
    /// An invalid request, after which the connection must close.
    Invalid(Code, &'static str),
}

/// Parses the request at the beginning of `bytes` (RFC 9112).
pub(crate) fn parse(bytes: &[u8], peer: Peer, config: &Config) -> Parsed {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HTTP_HEADERS];
    let mut parsed = httparse::Request::new(&mut headers);
    let head_len = match parsed.parse(bytes) {
        Ok(httparse::Status::Complete(len)) => len,
        Ok(httparse::Status::Partial) => return Parsed::Partial { len: None },
        Err(httparse::Error::TooManyHeaders) => {
            return Parsed::Invalid(Code::HeaderTooLarge, "too many headers");
        }
        Err(_) => return Parsed::Invalid(Code::BadRequest, "this is not an HTTP/1 request"),
    };

    let request = Request {
        peer,
        method: parsed.method.unwrap_or_default(),
        target: parsed.path.unwrap_or_default(),
        headers: parsed.headers.iter().map(|header| (header.name, header.value)).collect(),
    };
    let is_http_10 = parsed.version == Some(0);
    let host_count = request.header_values("host").count();
    if host_count > 1 || (host_count == 0 && !is_http_10) {
        let reason = "an HTTP/1.1 request must have exactly one Host header";
        return Parsed::Invalid(Code::BadRequest, reason);
    }

    let (mut request_info, mut route) = request.route(config);
    request_info.keep_alive = request.keeps_alive(is_http_10);
    if let Route::Scrape(key) = &mut route {
        key.delivery = Delivery { can_stream: true, needs_length: is_http_10, is_shared: false };
    }
    let reads_body = request.method == "POST" && matches!(route, Route::Call(_));
    let mut len = head_len;
    match request.body_len() {
        Ok(0) => {}
        Ok(body_len) if reads_body => {
            len += body_len;
            let Some(body) = bytes.get(head_len..len) else {
                return Parsed::Partial { len: Some(len) };
            };
            route.set_body(body.to_vec());
        }
        Err(refusal) if reads_body => {
            route = Route::Immediate(refusal);
            request_info.keep_alive = false;
        }
        // Close the connection after responding, instead of reading past an unused body.
        _ => request_info.keep_alive = false,
    }
    Parsed::Complete { request_info, route, len }
}

/// A request that is split into its parts.
pub(crate) struct Request<'a> {
    pub(crate) peer: Peer,
    pub(crate) method: &'a str,
    /// The path and the query string.
    pub(crate) target: &'a str,
    /// Names and values.
    pub(crate) headers: Vec<(&'a str, &'a [u8])>,
}

impl Request<'_> {
    /// Routes the request. Keep-alive is off in the returned [`RequestInfo`].
    pub(crate) fn route(&self, config: &Config) -> (RequestInfo, Route) {
        let (path, query) = split_target(self.target, &config.prefix);
        let label = path.map_or(PathLabel::Other, |path| config.path_label(path));
        let route = self.try_route(label, path.unwrap_or_default(), query, config);
        let request_info =
            RequestInfo { path_label: label, omits_body: self.method == "HEAD", keep_alive: false };
        (request_info, route.unwrap_or_else(Route::Immediate))
    }

    /// Returns the route for `path`, or the response that refuses the request. `label` is the
    /// path's label in the listener's metrics, and is [`PathLabel::Other`] if nothing is served
    /// there.
    fn try_route(
        &self,
        label: PathLabel,
        path: &str,
        query: &str,
        config: &Config,
    ) -> Result<Route, Reply> {
        let is_authorized = self.authorize(label, path, config)?;
        if label == PathLabel::Other {
            let prefix = &config.prefix;
            let hint = if config.has_dashboard() { " (the dashboard)" } else { "" };
            let reason = format!(
                "not found; try {prefix}/{hint}, {prefix}/metrics, {prefix}/health or \
                 {prefix}/stats"
            );
            return Err(Reply::error(Code::NotFound, &reason));
        }

        if let Some(endpoint) = config.endpoint(path) {
            self.check_method(endpoint.accepts_post())?;
            return Ok(Route::Call(ApiCall {
                endpoint,
                path: path.to_owned(),
                query: query.to_owned(),
                // `Route::set_body` fills in the form once the body has arrived.
                form: self.has_form().then(Vec::new),
                is_slow: false,
            }));
        }

        // None of the remaining paths accepts `POST`.
        self.check_method(false)?;
        if config.has_dashboard()
            && let Some(asset) = Asset::from_path(path, &config.prefix)
        {
            let if_none_match = self.joined_header("if-none-match");
            return Ok(Route::Asset { asset, coding: self.coding()?, if_none_match });
        }

        Ok(match path {
            "/health/live" => Route::Health(Probe::Live),
            "/health/ready" => Route::Health(Probe::Ready),
            "/health" if is_authorized => Route::Health(Probe::Report),
            "/health" => Route::Health(Probe::Summary),
            "/stats" => Route::Stats,
            "/api/v1/events" if self.method == "HEAD" => Route::Immediate(Reply::event_stream()),
            "/api/v1/events" => {
                let id = self.header_values("last-event-id").next().filter(|id| !id.is_empty());
                Route::Events(id.map(|id| String::from_utf8_lossy(id).into_owned()))
            }
            "/metrics" => Route::Scrape(ScrapeKey {
                options: query_string::parse(query)
                    .map_err(|error| Reply::error(Code::BadRequest, &error))?,
                format: config.formats.choose(&self.joined_header("accept")),
                coding: self.coding()?,
                delivery: Delivery::default(),
            }),
            _ => Route::Index,
        })
    }

    /// Returns whether the client may read everything, or the response if it may not read `path`.
    fn authorize(&self, label: PathLabel, path: &str, config: &Config) -> Result<bool, Reply> {
        let header = |name: &str| {
            let found = self.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
            found.map(|(_, value)| *value)
        };
        if config.auth.is_enabled() {
            let is_authorized = config.auth.allows(header("authorization"));
            let is_public = label == PathLabel::Health && !config.auth.protect_health;
            return if is_authorized || is_public {
                Ok(is_authorized)
            } else {
                Err(config.auth.challenge())
            };
        }
        // A fleet asks for the slowest operations with each scrape.
        let is_public = matches!(label, PathLabel::Metrics | PathLabel::Health)
            || Endpoint::from_path(path) == Some(Endpoint::Slowest);
        match config.access.clearance(self.peer, header) {
            Clearance::Everything => Ok(true),
            Clearance::Public(_) if is_public => Ok(false),
            Clearance::Public(refusal) | Clearance::Nothing(refusal) => Err(refusal),
        }
    }

    fn check_method(&self, accepts_post: bool) -> Result<(), Reply> {
        let (reason, allowed) = match self.method {
            "GET" | "HEAD" => return Ok(()),
            "POST" if accepts_post => return Ok(()),
            _ if accepts_post => ("only GET, HEAD and POST are supported", "GET, HEAD, POST"),
            _ => ("only GET and HEAD are supported", "GET, HEAD"),
        };
        Err(Reply::error(Code::MethodNotAllowed, reason).with_header("Allow", allowed))
    }

    /// Returns the client's preferred content coding, or a 406 response if it accepts none.
    fn coding(&self) -> Result<Coding, Reply> {
        negotiation::preferred_coding(&self.joined_header("accept-encoding")).ok_or_else(|| {
            let reason = "Accept-Encoding rejects every supported encoding, including identity";
            Reply::error(Code::NotAcceptable, reason).with_header("Vary", "Accept, Accept-Encoding")
        })
    }

    fn has_form(&self) -> bool {
        let content_type = self.header_values("content-type").next().unwrap_or_default();
        let media_type = content_type.split(|byte| *byte == b';').next().unwrap_or_default();
        self.method == "POST"
            && media_type.trim_ascii().eq_ignore_ascii_case(b"application/x-www-form-urlencoded")
    }

    /// Whether the client wants to keep the connection open. That is opt-in for HTTP/1.0, and the
    /// default for HTTP/1.1.
    fn keeps_alive(&self, is_http_10: bool) -> bool {
        let options = self.joined_header("connection");
        let has = |name| options.split(',').any(|option| option.trim().eq_ignore_ascii_case(name));
        (!is_http_10 || has("keep-alive")) && !has("close")
    }

    /// Returns the length of the body, or the response for a body that cannot be read.
    fn body_len(&self) -> Result<usize, Reply> {
        if self.header_values("transfer-encoding").next().is_some() {
            let reason = "a form body requires a Content-Length header";
            return Err(Reply::error(Code::LengthRequired, reason));
        }
        let mut lengths = self.header_values("content-length").map(parse_length);
        let first = lengths.next().unwrap_or(Some(0));
        let is_unambiguous = lengths.all(|other| other == first);
        match first {
            Some(len) if is_unambiguous && len <= MAX_HTTP_FORM_BYTES => Ok(len),
            Some(_) if is_unambiguous => Err(form_too_large()),
            _ => Err(Reply::error(Code::BadRequest, "Content-Length must be a single number")),
        }
    }

    fn header_values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let headers = self.headers.iter().filter(move |(key, _)| key.eq_ignore_ascii_case(name));
        headers.map(|(_, value)| *value)
    }

    /// Returns all values of a header as one comma-separated list.
    fn joined_header(&self, name: &str) -> String {
        self.header_values(name).map(String::from_utf8_lossy).collect::<Vec<_>>().join(",")
    }
}

/// Parses a `Content-Length`. A length that overflows becomes `usize::MAX`.
fn parse_length(value: &[u8]) -> Option<usize> {
    let digits = str::from_utf8(value.trim_ascii()).ok()?;
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(usize::MAX))
}

/// Splits a request target into its path after `prefix` (`None` if the prefix is missing) and its
/// query string. Accepts the absolute form, `http://host/path`, that proxies send.
fn split_target<'a>(target: &'a str, prefix: &str) -> (Option<&'a str>, &'a str) {
    let target = match target.split_once("://") {
        Some((scheme, rest)) if !scheme.contains('/') => {
            rest.find(['/', '?']).map_or("/", |index| &rest[index..])
        }
        _ => target,
    };
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let rest = path.strip_prefix(prefix).filter(|rest| rest.is_empty() || rest.starts_with('/'));
    (rest, query)
}
