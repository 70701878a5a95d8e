//! The endpoints as an axum router. Feature `axum`.

mod events;

use crate::access::Peer;
use crate::limits::MAX_HTTP_FORM_BYTES;
use crate::request::{self, Route};
use crate::{Answer, ListenerBuilder, Responder};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header::HeaderName};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use std::net::SocketAddr;
use std::sync::Arc;
use tachometer_engine::{Engine, Error};
use tachometer_support::own_requests;

/// Returns an axum router with the endpoints of a [`Listener`](crate::Listener). Requires the
/// `axum` feature.
///
/// The router serves `/metrics`, `/health`, `/stats` and `/`. A router created from a builder also
/// serves the query and rule endpoints, if the builder has a query source or rules. Responses are
/// produced with `spawn_blocking`, so they do not block the server.
///
/// Without credentials, only clients at a loopback address or in the
/// [allow list](ListenerBuilder::allow) get more than `/metrics`, the health summary and
/// `/api/v1/slowest`. The router knows their addresses only if it is served with
/// `into_make_service_with_connect_info::<SocketAddr>()`. If the application authenticates clients
/// itself, allow `0.0.0.0/0` and `::/0`.
///
/// If the application needs `/` for itself, set [`ListenerBuilder::prefix`], call
/// [`ListenerBuilder::router`] and [`merge`](axum::Router::merge) the result. Do not use `nest`,
/// which strips the prefix from the path.
///
/// Unless the endpoints must be part of your own server, prefer `tachometer::start`, which runs a
/// listener and the other components.
///
/// ```
/// use tachometer::{Engine, Registry, serve};
/// let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let app: axum::Router = axum::Router::new()
///     .route("/hello", axum::routing::get(|| async { "hello" }))
///     .merge(serve::router(&engine)?);
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// # Errors
///
/// Returns an error if the engine is not running, or if one of the router's own metrics is already
/// registered with a different definition.
pub fn router(engine: &Engine) -> Result<Router, Error> {
    ListenerBuilder::default().router(engine)
}

impl ListenerBuilder {
    /// Like [`router`], but uses this builder's prefix, formats, credentials, allow list, names and
    /// sums over labels.
    ///
    /// Connection settings (limits and TLS) do not apply. Configure them in the
    /// application's server.
    ///
    /// Unless the endpoints must be part of your own server, prefer `tachometer::start`, which runs
    /// a listener and the other components.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`router`]. Also fails if a setting is invalid.
    pub fn router(self, engine: &Engine) -> Result<Router, Error> {
        let responder = self.responder(engine)?;
        let config = &responder.service.config;
        let has_api = config.serves_api || config.serves_rules();
        let mut paths = vec!["/metrics", "/health", "/health/live", "/health/ready", "/stats"];
        if has_api {
            paths.extend(["/api/v1/{*rest}", "/metrics/aggregated"]);
        }

        let matches_api_wildcard = |path: &str| has_api && path.starts_with("/api/v1/");
        paths.extend(config.custom_endpoints.paths().filter(|path| !matches_api_wildcard(path)));
        if config.has_dashboard() {
            paths.push("/page/{file}");
            if !config.custom_endpoints.contains("/graph") {
                paths.push("/graph");
            }
        }

        if config.prefix.is_empty() || config.has_dashboard() {
            paths.push("/");
        }

        // The empty path matches the prefix without a trailing slash.
        if !config.prefix.is_empty() {
            paths.push("");
        }

        let mut router = Router::new();
        if config.serves_rules() {
            let path = format!("{}/api/v1/events", config.prefix);
            router = router.route(&path, any(events::handle_request));
        }

        for path in paths {
            router = router.route(&format!("{}{path}", config.prefix), any(handle_request));
        }
        Ok(router.route_layer(from_fn(mark_as_own)).with_state(responder))
    }
}

/// Keeps an `HttpLayer` from judging the request. A page for the 503 of `/health` would never end.
async fn mark_as_own(request: Request, next: Next) -> Response {
    own_requests::begin();
    let mut response = next.run(request).await;
    response.extensions_mut().insert(own_requests::OwnResponse);
    response
}

async fn handle_request(State(responder): State<Responder>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    // Read the body only for a `POST` to the API, as the listener does.
    let mut form = Vec::new();
    if parts.method == "POST" && parts.uri.path().contains("/api/v1/") {
        match axum::body::to_bytes(body, MAX_HTTP_FORM_BYTES).await {
            Ok(bytes) => form = bytes.into(),
            Err(_) => return StatusCode::PAYLOAD_TOO_LARGE.into_response(),
        }
    }

    // When the client disconnects, the server drops this future, including `guard`. The query is
    // then cancelled, because `cancel_token` has no strong reference left.
    let guard = Arc::new(());
    let cancel_token = Arc::downgrade(&guard);
    let respond = move || {
        let (request_info, mut route) = route(&responder, &parts);
        route.set_body(form);
        responder.handle(request_info.path_label, route, Some(cancel_token))
    };

    match tokio::task::spawn_blocking(respond).await {
        Ok(answer) => to_response(answer),
        // The runtime is shutting down, or the task panicked and the panic hook reported it.
        Err(_) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

/// Determines which endpoint a request is for, and the label under which the request is counted.
fn route(responder: &Responder, parts: &Parts) -> (request::RequestInfo, Route) {
    let headers = parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    // HTTP/2 has no `Host` header.
    let authority = parts.uri.authority().map(|authority| ("host", authority.host().as_bytes()));
    let address = parts.extensions.get::<ConnectInfo<SocketAddr>>();
    let request = request::Request {
        peer: address.map_or(Peer::Unknown, |address| Peer::at(address.0.ip(), None)),
        method: parts.method.as_str(),
        target: parts.uri.path_and_query().map_or("/", |target| target.as_str()),
        headers: headers.chain(authority).collect(),
    };
    request.route(&responder.service.config)
}

fn to_response(answer: Answer) -> Response {
    let status = StatusCode::from_u16(answer.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    for (name, value) in answer.headers() {
        if let Ok(name) = HeaderName::from_bytes(name.as_bytes())
            && let Ok(value) = HeaderValue::from_str(value)
        {
            response.headers_mut().append(name, value);
        }
    }
    *response.body_mut() = Body::from(Bytes::from_owner(SharedBody(answer)));
    response
}

/// Shares a body between responses without copying it, and keeps it in the memory budget until it
/// has been sent.
struct SharedBody(Answer);

impl AsRef<[u8]> for SharedBody {
    fn as_ref(&self) -> &[u8] {
        self.0.body()
    }
}
