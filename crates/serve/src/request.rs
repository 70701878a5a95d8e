//! Reads requests: from bytes to what is asked for, by the settings of the listener. Pure functions.

use super::accept;
use super::assets::{Asset, Wanted};
use super::auth::Auth;
use super::calls::{Call, Endpoint, Endpoints, Lane};
use super::formats::Formats;
use super::own::{Code, Path};
use super::page::Key;
use super::query;
use tachometer_limits::{MAX_HTTP_FORM_BYTES, MAX_HTTP_HEADERS};

/// Answers other methods where forms are accepted.
pub(super) const GET_OR_POST: &str = "only GET, HEAD and POST are supported";

/// Answers a client that accepts no coding.
const NO_CODING: &str = "Accept-Encoding rejects every supported encoding, including identity";

#[derive(Clone, Debug, Default)]
pub(super) struct Rules {
    /// The prefix of every path: empty, or with a slash in front and none behind.
    pub(super) prefix: String,
    pub(super) formats: Formats,
    pub(super) sum_over: tachometer_engine::columns::SumOver,
    pub(super) auth: Auth,
    /// Endpoints of the host's own.
    pub(super) hosts: Endpoints,
    pub(super) api: bool,
    pub(super) alerts: bool,
    /// Whether a backend answers, which may have rules of its own.
    pub(super) elsewhere: bool,
    /// Whether the live page is switched off.
    pub(super) no_page: bool,
}

impl Rules {
    /// Whether there is the live page: only where there is something to show.
    pub(super) fn has_page(&self) -> bool {
        cfg!(feature = "page") && !self.no_page && (self.api || self.alerts)
    }

    /// The endpoint of a path, if something is answered there.
    fn endpoint(&self, path: &str) -> Option<Endpoint> {
        if self.hosts.has(path) {
            return Some(Endpoint::Host(path.to_owned()));
        }
        Endpoint::of(path).filter(|endpoint| self.has(endpoint))
    }

    fn has(&self, endpoint: &Endpoint) -> bool {
        match endpoint {
            Endpoint::Rules | Endpoint::Alerts => self.alerts || self.elsewhere,
            Endpoint::Bundles | Endpoint::Heatmap | Endpoint::Live => self.has_page(),
            // Clients ask it first, whatever they ask then.
            Endpoint::Status("buildinfo") => self.api || self.alerts,
            _ => self.api,
        }
    }
}

/// What a request asks for, and how it is to be answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) path: Path,
    pub(super) asks: Asks,
    /// `HEAD`: the answer has no body.
    pub(super) bare: bool,
    /// Whether the client wants to send another on this connection, and can.
    pub(super) keep_alive: bool,
}

impl Request {
    /// Whether it asks for a stream of the live page.
    pub(super) fn asks_live(&self) -> bool {
        matches!(&self.asks, Asks::Api(call) if call.endpoint == Endpoint::Live) && !self.bare
    }

    /// Whether it is a call that may take its time.
    pub(super) fn asks_query(&self) -> bool {
        matches!(&self.asks, Asks::Api(call) if call.lane() == Lane::Queries)
    }

    /// Adds the body, if the request is a call.
    pub(super) fn with_body(mut self, body: Vec<u8>) -> Request {
        if let Asks::Api(call) = &mut self.asks {
            if body.len() > MAX_HTTP_FORM_BYTES {
                let why = format!("a form body must not exceed {MAX_HTTP_FORM_BYTES} bytes");
                self.asks = Asks::Refused(Code::ContentTooLarge, why);
            } else {
                call.body = body;
            }
        }
        self
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Asks {
    Index,
    /// A file of the live page.
    Asset(Wanted),
    Page(Key),
    Health(Probe),
    Stats,
    Api(Call),
    /// The events after the one with this id, or from now on.
    Events(Option<String>),
    /// An error, and why.
    Refused(Code, String),
}

/// The health endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// `/health`, for a client that may read the rest.
    Report,
    /// `/health`, for a client without credentials: only whether all is well.
    Summary,
    Ready,
    Live,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Parsed {
    Partial,
    /// A request and its length.
    Whole(Request, usize),
    /// A request's head, its length, and the length of the form that follows.
    Head(Request, usize, usize),
    /// Not a valid request; the connection has to close.
    Refused(Code, &'static str),
}

/// Parses the request at the beginning of `bytes` (RFC 9112).
pub(super) fn parse(bytes: &[u8], rules: &Rules) -> Parsed {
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
    // HTTP/1.0 closes unless asked to stay, 1.1 stays unless asked to close.
    let old = request.version == Some(0);
    let mut keep_alive = !old;
    let mut hosts = 0;
    let (mut chunked, mut length) = (false, Ok(0));
    for header in request.headers.iter() {
        let is = |name: &str| header.name.eq_ignore_ascii_case(name);
        if is("host") {
            hosts += 1;
        } else if is("connection") {
            let has = |token: &[u8]| {
                let mut tokens = header.value.split(|&byte| byte == b',');
                tokens.any(|t| t.trim_ascii().eq_ignore_ascii_case(token))
            };
            keep_alive = (keep_alive || has(b"keep-alive")) && !has(b"close");
        } else if is("content-length") {
            let value = std::str::from_utf8(header.value.trim_ascii()).unwrap_or_default();
            let digits = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit());
            // What does not fit is too much as well; two lengths that differ are none.
            let this =
                if digits { Ok(value.parse::<usize>().unwrap_or(usize::MAX)) } else { Err(()) };
            length = if length == Ok(0) || length == this { this } else { Err(()) };
        } else if is("transfer-encoding") {
            chunked = true;
        }
    }
    if hosts > 1 || (hosts == 0 && !old) {
        return Parsed::Refused(
            Code::BadRequest,
            "an HTTP/1.1 request must have exactly one Host header",
        );
    }
    let headers: Vec<_> = request.headers.iter().map(|one| (one.name, one.value)).collect();
    let (method, target) = (request.method.unwrap_or_default(), request.path.unwrap_or_default());
    let request = Request { keep_alive, ..read(method, target, &headers, rules) };
    if method == "POST" && matches!(request.asks, Asks::Api(_)) {
        let refused = |code, why: &str| {
            let asks = Asks::Refused(code, why.to_owned());
            Parsed::Whole(Request { asks, keep_alive: false, ..request.clone() }, len)
        };
        return match length {
            _ if chunked => {
                refused(Code::LengthRequired, "a form body requires a Content-Length header")
            }
            Err(()) => refused(Code::BadRequest, "Content-Length must be a single number"),
            Ok(form) if form > MAX_HTTP_FORM_BYTES => refused(
                Code::ContentTooLarge,
                &format!("a form body must not exceed {MAX_HTTP_FORM_BYTES} bytes"),
            ),
            Ok(form) => Parsed::Head(request, len, form),
        };
    }
    // Nothing else here takes a body. Rather than to find where it ends, answer and close.
    let keep_alive = keep_alive && !chunked && length == Ok(0);
    Parsed::Whole(Request { keep_alive, ..request }, len)
}

/// Names and values.
pub(super) type Headers<'a> = [(&'a str, &'a [u8])];

/// Reads a request that is already split into its parts.
pub(super) fn read(method: &str, target: &str, headers: &Headers<'_>, rules: &Rules) -> Request {
    let (place, query) = place(target, &rules.prefix);
    let of = |path| Request { path, asks: Asks::Index, bare: method == "HEAD", keep_alive: false };
    let refused = |path, code, why: String| Request { asks: Asks::Refused(code, why), ..of(path) };
    let endpoint = place.and_then(|path| rules.endpoint(path));
    let asset = place.filter(|_| rules.has_page()).and_then(|at| Asset::at(at, &rules.prefix));
    let path = match (&endpoint, place) {
        (Some(Endpoint::Aggregated), _) => Path::Aggregated,
        (Some(Endpoint::Host(_)), _) => Path::Host,
        (Some(_), _) => Path::Api,
        (None, Some("" | "/")) => Path::Root,
        (None, Some("/metrics")) => Path::Metrics,
        (None, Some("/health" | "/health/ready" | "/health/live")) => Path::Health,
        (None, Some("/stats")) => Path::Stats,
        (None, Some("/api/v1/events")) if rules.alerts => Path::Events,
        _ if asset.is_some() => Path::Page,
        _ => Path::Other,
    };
    let open = path == Path::Health && !rules.auth.closed_health;
    let known = rules.auth.lets_in(all(headers, "authorization").next());
    if !open && !known {
        let why = format!("authentication required: send {}", rules.auth.accepted());
        return refused(path, Code::Unauthorized, why);
    }
    if path == Path::Other {
        let at = &rules.prefix;
        let page = if rules.has_page() { " (the dashboard)" } else { "" };
        let why = format!("not found; try {at}/{page}, {at}/metrics, {at}/health or {at}/stats");
        return refused(path, Code::NotFound, why);
    }
    if let Some(endpoint) = endpoint {
        let takes_forms = endpoint.takes_forms();
        if method != "GET" && method != "HEAD" && (method != "POST" || !takes_forms) {
            let why = if takes_forms { GET_OR_POST } else { "only GET and HEAD are supported" };
            return refused(path, Code::MethodNotAllowed, why.to_owned());
        }
        let kind = all(headers, "content-type").next().unwrap_or_default();
        let kind = kind.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
        let form = kind.eq_ignore_ascii_case(b"application/x-www-form-urlencoded");
        let has_form = form && method == "POST";
        let (query, body) = (query.to_owned(), Vec::new());
        let call = Call { endpoint, query, has_form, body, is_slow: false };
        return Request { asks: Asks::Api(call), ..of(path) };
    }
    if method != "GET" && method != "HEAD" {
        let why = "only GET and HEAD are supported".to_owned();
        return refused(path, Code::MethodNotAllowed, why);
    }
    if let Some(asset) = asset {
        let known = joined(headers, "if-none-match");
        let accept = joined(headers, "accept-encoding");
        let asks = match accept::coding(accept.as_deref()) {
            Some(coding) => Asks::Asset(Wanted { asset, coding, known }),
            None => Asks::Refused(Code::NotAcceptable, NO_CODING.to_owned()),
        };
        return Request { asks, ..of(path) };
    }
    let asks = match place {
        Some("/health/live") => Asks::Health(Probe::Live),
        Some("/health/ready") => Asks::Health(Probe::Ready),
        Some("/health") if known => Asks::Health(Probe::Report),
        Some("/health") => Asks::Health(Probe::Summary),
        Some("/stats") => Asks::Stats,
        Some("/api/v1/events") => {
            let last = all(headers, "last-event-id").next().map(String::from_utf8_lossy);
            Asks::Events(last.filter(|id| !id.is_empty()).map(|id| id.into_owned()))
        }
        Some("/metrics") => match key(query, headers, rules) {
            Ok(key) => Asks::Page(key),
            Err((code, why)) => Asks::Refused(code, why),
        },
        _ => Asks::Index,
    };
    Request { asks, ..of(path) }
}

fn key(query: &str, headers: &Headers<'_>, rules: &Rules) -> Result<Key, (Code, String)> {
    let query = query::parse(query).map_err(|why| (Code::BadRequest, why))?;
    let accept = joined(headers, "accept").unwrap_or_default();
    let format = rules.formats.choose(&accept);
    let accept = joined(headers, "accept-encoding");
    let coding = accept::coding(accept.as_deref());
    let coding = coding.ok_or_else(|| (Code::NotAcceptable, NO_CODING.to_owned()))?;
    Ok(Key { format, coding, query })
}

fn all<'a>(headers: &Headers<'a>, name: &str) -> impl Iterator<Item = &'a [u8]> {
    headers
        .iter()
        .filter(move |(known, _)| known.eq_ignore_ascii_case(name))
        .map(|(_, value)| *value)
}

/// All values of a header, joined to one list.
fn joined(headers: &Headers<'_>, name: &str) -> Option<String> {
    let values: Vec<_> = all(headers, name).map(String::from_utf8_lossy).collect();
    (!values.is_empty()).then(|| values.join(","))
}

/// The path of a request's target behind `prefix` (`None` if it is not there) and its query: without `http://host` where
/// a proxy left it.
fn place<'a>(target: &'a str, prefix: &str) -> (Option<&'a str>, &'a str) {
    let target = match target.split_once("://") {
        Some((scheme, rest)) if !scheme.contains('/') => {
            rest.find(['/', '?']).map_or("/", |at| &rest[at..])
        }
        _ => target,
    };
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let behind = path.strip_prefix(prefix).filter(|rest| rest.is_empty() || rest.starts_with('/'));
    (behind, query)
}
