//! Parses and routes requests, without any I/O.

use super::accept;
use super::assets::{Asset, AssetRequest};
use super::auth::Auth;
use super::calls::{Call, CustomEndpoints, Endpoint, Lane};
use super::formats::Formats;
use super::metrics::{Code, Path};
use super::query;
use super::scrape::ScrapeKey;
use tachometer_support::limits::{MAX_HTTP_FORM_BYTES, MAX_HTTP_HEADERS};

/// The error message for an unsupported method on an endpoint that accepts forms.
pub(super) const GET_OR_POST: &str = "only GET, HEAD and POST are supported";

/// The error message for a client that accepts no coding.
const NO_CODING_MESSAGE: &str =
    "Accept-Encoding rejects every supported encoding, including identity";

#[derive(Clone, Debug, Default)]
pub(super) struct ServiceConfig {
    /// The prefix of every path. Unless it is empty, it has a leading slash and no trailing one.
    pub(super) prefix: String,
    pub(super) formats: Formats,
    pub(super) sum_over: tachometer_engine::columns::SumOver,
    pub(super) auth: Auth,
    /// The application's custom endpoints.
    pub(super) custom: CustomEndpoints,
    /// Whether the query API is served.
    pub(super) api: bool,
    /// Whether local rules and alerts are served.
    pub(super) alerts: bool,
    /// Whether queries go to a backend, which may have its own rules.
    pub(super) has_backend: bool,
    pub(super) dashboard_disabled: bool,
}

impl ServiceConfig {
    /// Whether the dashboard is served. It needs queries or rules to display.
    pub(super) fn has_dashboard(&self) -> bool {
        cfg!(feature = "page") && !self.dashboard_disabled && (self.api || self.alerts)
    }

    /// Returns the endpoint at `path`, if it is enabled.
    fn endpoint(&self, path: &str) -> Option<Endpoint> {
        if self.custom.has(path) {
            return Some(Endpoint::Custom(path.to_owned()));
        }
        Endpoint::from_path(path).filter(|endpoint| self.is_enabled(endpoint))
    }

    fn is_enabled(&self, endpoint: &Endpoint) -> bool {
        match endpoint {
            Endpoint::Rules | Endpoint::Alerts => self.alerts || self.has_backend,
            Endpoint::Bundles | Endpoint::Heatmap | Endpoint::Live => self.has_dashboard(),
            // Clients request this before any other endpoint, so it is served even if there are
            // only rules.
            Endpoint::Status("buildinfo") => self.api || self.alerts,
            _ => self.api,
        }
    }
}

/// A routed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    /// The `path` label under which the request is counted.
    pub(super) path: Path,
    pub(super) route: Route,
    /// Whether the method is `HEAD`, so that the response has no body.
    pub(super) is_head: bool,
    /// Whether the connection stays open after the response.
    pub(super) keep_alive: bool,
}

impl Request {
    /// Whether the request opens a stream of dashboard ticks.
    pub(super) fn wants_live_stream(&self) -> bool {
        matches!(&self.route, Route::Api(call) if call.endpoint == Endpoint::Live) && !self.is_head
    }

    /// Whether the request runs on the query threads.
    pub(super) fn is_query(&self) -> bool {
        matches!(&self.route, Route::Api(call) if call.lane() == Lane::Queries)
    }

    /// Adds the body, if the request is a call.
    pub(super) fn with_body(mut self, body: Vec<u8>) -> Request {
        if let Route::Api(call) = &mut self.route {
            if body.len() > MAX_HTTP_FORM_BYTES {
                let reason = format!("a form body must not exceed {MAX_HTTP_FORM_BYTES} bytes");
                self.route = Route::Refused(Code::ContentTooLarge, reason);
            } else {
                call.body = body;
            }
        }
        self
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Index,
    /// A dashboard file.
    Asset(AssetRequest),
    Scrape(ScrapeKey),
    Health(Probe),
    Stats,
    Api(Call),
    /// The event stream, with the client's `Last-Event-ID`.
    Events(Option<String>),
    /// An error status and its message.
    Refused(Code, String),
}

/// The health endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// `/health` for an authorized client.
    Report,
    /// `/health` for an unauthenticated client, which gets only the overall status.
    Summary,
    Ready,
    Live,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Parsed {
    Partial,
    /// A request and its length in bytes.
    Complete(Request, usize),
    /// A request whose form has yet to be read, the length of its head, and the length of the form.
    Head(Request, usize, usize),
    /// An invalid request, after which the connection must close.
    Refused(Code, &'static str),
}

/// Parses the request at the beginning of `bytes` (RFC 9112).
pub(super) fn parse(bytes: &[u8], config: &ServiceConfig) -> Parsed {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HTTP_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    let len = match request.parse(bytes) {
        Ok(httparse::Status::Complete(len)) => len,
        Ok(httparse::Status::Partial) => return Parsed::Partial,
        Err(httparse::Error::TooManyHeaders) => {
            return Parsed::Refused(Code::HeaderTooLarge, "too many headers");
        }
        Err(_) => return Parsed::Refused(Code::BadRequest, "this is not an HTTP/1 request"),
    };
    // Keep-alive is opt-in for HTTP/1.0 and the default for HTTP/1.1.
    let is_http_10 = request.version == Some(0);
    let mut keep_alive = !is_http_10;
    let mut host_headers = 0;
    let mut has_transfer_encoding = false;
    let mut content_length: Option<Result<usize, ()>> = None;
    for header in request.headers.iter() {
        let is_named = |name: &str| header.name.eq_ignore_ascii_case(name);
        if is_named("host") {
            host_headers += 1;
        } else if is_named("connection") {
            let has_token = |token: &[u8]| {
                let mut tokens = header.value.split(|&byte| byte == b',');
                tokens.any(|t| t.trim_ascii().eq_ignore_ascii_case(token))
            };
            keep_alive = (keep_alive || has_token(b"keep-alive")) && !has_token(b"close");
        } else if is_named("content-length") {
            let value = std::str::from_utf8(header.value.trim_ascii()).unwrap_or_default();
            let is_numeric = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit());
            // An overflowing length counts as too large. Conflicting lengths are invalid.
            let parsed =
                if is_numeric { Ok(value.parse::<usize>().unwrap_or(usize::MAX)) } else { Err(()) };
            let conflicts = content_length.is_some_and(|earlier| earlier != parsed);
            content_length = Some(if conflicts { Err(()) } else { parsed });
        } else if is_named("transfer-encoding") {
            has_transfer_encoding = true;
        }
    }
    let content_length = content_length.unwrap_or(Ok(0));
    if host_headers > 1 || (host_headers == 0 && !is_http_10) {
        return Parsed::Refused(
            Code::BadRequest,
            "an HTTP/1.1 request must have exactly one Host header",
        );
    }
    let headers: Vec<_> =
        request.headers.iter().map(|header| (header.name, header.value)).collect();
    let (method, target) = (request.method.unwrap_or_default(), request.path.unwrap_or_default());
    let request = Request { keep_alive, ..route_request(method, target, &headers, config) };
    if method == "POST" && matches!(request.route, Route::Api(_)) {
        let refused = |code, reason: &str| {
            let route = Route::Refused(code, reason.to_owned());
            Parsed::Complete(Request { route, keep_alive: false, ..request.clone() }, len)
        };
        return match content_length {
            _ if has_transfer_encoding => {
                refused(Code::LengthRequired, "a form body requires a Content-Length header")
            }
            Err(()) => refused(Code::BadRequest, "Content-Length must be a single number"),
            Ok(form_len) if form_len > MAX_HTTP_FORM_BYTES => refused(
                Code::ContentTooLarge,
                &format!("a form body must not exceed {MAX_HTTP_FORM_BYTES} bytes"),
            ),
            Ok(form_len) => Parsed::Head(request, len, form_len),
        };
    }
    // No other endpoint reads a body. If there is one, close the connection after responding,
    // instead of reading past it.
    let keep_alive = keep_alive && !has_transfer_encoding && content_length == Ok(0);
    Parsed::Complete(Request { keep_alive, ..request }, len)
}

/// Header names and values.
pub(super) type Headers<'a> = [(&'a str, &'a [u8])];

/// Routes a request that is already split into its parts.
pub(super) fn route_request(
    method: &str,
    target: &str,
    headers: &Headers<'_>,
    config: &ServiceConfig,
) -> Request {
    let (local_path, query) = split_target(target, &config.prefix);
    let base_request =
        |path| Request { path, route: Route::Index, is_head: method == "HEAD", keep_alive: false };
    let refused = |path, code, reason: String| Request {
        route: Route::Refused(code, reason),
        ..base_request(path)
    };
    let endpoint = local_path.and_then(|path| config.endpoint(path));
    let asset = local_path
        .filter(|_| config.has_dashboard())
        .and_then(|path| Asset::from_path(path, &config.prefix));
    let path = match (&endpoint, local_path) {
        (Some(Endpoint::Aggregated), _) => Path::Aggregated,
        (Some(Endpoint::Custom(_)), _) => Path::Custom,
        (Some(_), _) => Path::Api,
        (None, Some("" | "/")) => Path::Root,
        (None, Some("/metrics")) => Path::Metrics,
        (None, Some("/health" | "/health/ready" | "/health/live")) => Path::Health,
        (None, Some("/stats")) => Path::Stats,
        (None, Some("/api/v1/events")) if config.alerts => Path::Events,
        _ if asset.is_some() => Path::Dashboard,
        _ => Path::Other,
    };
    let is_public = path == Path::Health && !config.auth.protect_health;
    let is_authorized = config.auth.allows(header_values(headers, "authorization").next());
    if !is_public && !is_authorized {
        let reason = format!("authentication required: send {}", config.auth.accepted());
        return refused(path, Code::Unauthorized, reason);
    }
    if path == Path::Other {
        let prefix = &config.prefix;
        let hint = if config.has_dashboard() { " (the dashboard)" } else { "" };
        let reason = format!(
            "not found; try {prefix}/{hint}, {prefix}/metrics, {prefix}/health or {prefix}/stats"
        );
        return refused(path, Code::NotFound, reason);
    }
    if let Some(endpoint) = endpoint {
        let accepts_post = endpoint.accepts_post();
        if method != "GET" && method != "HEAD" && (method != "POST" || !accepts_post) {
            let reason = if accepts_post { GET_OR_POST } else { "only GET and HEAD are supported" };
            return refused(path, Code::MethodNotAllowed, reason.to_owned());
        }
        let content_type = header_values(headers, "content-type").next().unwrap_or_default();
        let content_type =
            content_type.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
        let is_form = content_type.eq_ignore_ascii_case(b"application/x-www-form-urlencoded");
        let has_form = is_form && method == "POST";
        let (query, body) = (query.to_owned(), Vec::new());
        let call = Call { endpoint, query, has_form, body, is_slow: false };
        return Request { route: Route::Api(call), ..base_request(path) };
    }
    if method != "GET" && method != "HEAD" {
        let reason = "only GET and HEAD are supported".to_owned();
        return refused(path, Code::MethodNotAllowed, reason);
    }
    if let Some(asset) = asset {
        let if_none_match = joined_header(headers, "if-none-match");
        let accept = joined_header(headers, "accept-encoding");
        let route = match accept::preferred_coding(accept.as_deref()) {
            Some(coding) => Route::Asset(AssetRequest { asset, coding, if_none_match }),
            None => Route::Refused(Code::NotAcceptable, NO_CODING_MESSAGE.to_owned()),
        };
        return Request { route, ..base_request(path) };
    }
    let route = match local_path {
        Some("/health/live") => Route::Health(Probe::Live),
        Some("/health/ready") => Route::Health(Probe::Ready),
        Some("/health") if is_authorized => Route::Health(Probe::Report),
        Some("/health") => Route::Health(Probe::Summary),
        Some("/stats") => Route::Stats,
        Some("/api/v1/events") => {
            let last = header_values(headers, "last-event-id").next().map(String::from_utf8_lossy);
            Route::Events(last.filter(|id| !id.is_empty()).map(|id| id.into_owned()))
        }
        Some("/metrics") => match scrape_key(query, headers, config) {
            Ok(key) => Route::Scrape(key),
            Err((code, reason)) => Route::Refused(code, reason),
        },
        _ => Route::Index,
    };
    Request { route, ..base_request(path) }
}

fn scrape_key(
    query: &str,
    headers: &Headers<'_>,
    config: &ServiceConfig,
) -> Result<ScrapeKey, (Code, String)> {
    let query = query::parse(query).map_err(|reason| (Code::BadRequest, reason))?;
    let accept = joined_header(headers, "accept").unwrap_or_default();
    let format = config.formats.choose(&accept);
    let accept = joined_header(headers, "accept-encoding");
    let coding = accept::preferred_coding(accept.as_deref());
    let coding = coding.ok_or_else(|| (Code::NotAcceptable, NO_CODING_MESSAGE.to_owned()))?;
    Ok(ScrapeKey { format, coding, query })
}

fn header_values<'a>(headers: &Headers<'a>, name: &str) -> impl Iterator<Item = &'a [u8]> {
    headers
        .iter()
        .filter(move |(header, _)| header.eq_ignore_ascii_case(name))
        .map(|(_, value)| *value)
}

/// Returns all values of a header as one comma-separated list.
fn joined_header(headers: &Headers<'_>, name: &str) -> Option<String> {
    let values: Vec<_> = header_values(headers, name).map(String::from_utf8_lossy).collect();
    (!values.is_empty()).then(|| values.join(","))
}

/// Splits a request target into its path after `prefix` (`None` if the prefix is missing) and its
/// query string. Accepts the absolute form, `http://host/path`, that proxies send.
fn split_target<'a>(target: &'a str, prefix: &str) -> (Option<&'a str>, &'a str) {
    let target = match target.split_once("://") {
        Some((scheme, rest)) if !scheme.contains('/') => {
            rest.find(['/', '?']).map_or("/", |at| &rest[at..])
        }
        _ => target,
    };
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let rest = path.strip_prefix(prefix).filter(|rest| rest.is_empty() || rest.starts_with('/'));
    (rest, query)
}
