//! The endpoints as an axum router. Feature `axum`.

mod events;

use super::{Answer, ListenerBuilder, Responder};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header::HeaderName};
use axum::response::{IntoResponse as _, Response};
use std::sync::Arc;
use tachometer_engine::{Engine, Error};
use tachometer_limits::MAX_HTTP_FORM_BYTES;

/// Returns an axum router with the endpoints of a [`Listener`](crate::Listener). Requires the
/// `axum` feature.
///
/// The router serves `/metrics`, `/health`, `/stats` and `/`. A router created from a builder also
/// serves the query and rule endpoints, if the builder has a query source or rules. Responses are
/// produced with `spawn_blocking`, so they do not block the server.
///
/// If the application needs `/` for itself, set [`ListenerBuilder::prefix`], call
/// [`ListenerBuilder::router`] and [`merge`](axum::Router::merge) the result. Do not use `nest`,
/// which strips the prefix from the path.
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
    /// Like [`router`], but uses this builder's prefix, formats, sums and credentials.
    ///
    /// Connection settings (limits, the allow list and TLS) do not apply. Configure them in the
    /// application's server.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`router`]. Also fails if a setting is invalid.
    pub fn router(self, engine: &Engine) -> Result<Router, Error> {
        let rules = self.rules.clone();
        let responder = self.responder(engine)?;
        let has_calls = rules.api || rules.alerts;
        let mut paths = vec!["/metrics", "/health", "/health/live", "/health/ready", "/stats"];
        if has_calls {
            paths.extend(["/api/v1/{*rest}", "/metrics/aggregated"]);
        }
        let is_covered = |path: &str| has_calls && path.starts_with("/api/v1/");
        paths.extend(rules.hosts.paths().filter(|path| !is_covered(path)));
        if rules.has_page() {
            paths.push("/page/{file}");
            if !rules.hosts.has("/graph") {
                paths.push("/graph");
            }
        }
        if rules.prefix.is_empty() || rules.has_page() {
            paths.push("/");
        }
        if !rules.prefix.is_empty() {
            paths.push("");
        }
        let at = |path: &str| format!("{}{path}", rules.prefix);
        let mut router = Router::new();
        if rules.alerts {
            router = router.route(&at("/api/v1/events"), axum::routing::any(events::answer));
        }
        for path in paths {
            router = router.route(&at(path), axum::routing::any(answer));
        }
        Ok(router.with_state(responder))
    }
}

async fn answer(State(responder): State<Responder>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    // Only a query's parameters come in a body; the listener leaves all others unread as well.
    let is_call = parts.method == "POST" && parts.uri.path().contains("/api/v1/");
    let body = match is_call {
        true => axum::body::to_bytes(body, MAX_HTTP_FORM_BYTES).await,
        false => Ok(Bytes::new()),
    };
    let Ok(body) = body else { return StatusCode::PAYLOAD_TOO_LARGE.into_response() };
    let body = body.to_vec();
    // Dropped with this future, which the server drops when the client leaves.
    let waits = Arc::new(());
    let asker = Arc::downgrade(&waits);
    let respond = move || {
        let target = parts.uri.path_and_query().map_or("/", |target| target.as_str());
        let headers = parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        responder.respond_to(parts.method.as_str(), target, headers, body, Some(asker))
    };
    match tokio::task::spawn_blocking(respond).await {
        Ok(answer) => response(answer),
        // The runtime ends, or making the page panicked, which the panic hook has shown.
        Err(_) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

fn response(answer: Answer) -> Response {
    let status = StatusCode::from_u16(answer.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    for (name, value) in answer.headers() {
        if let (Ok(name), Ok(value)) =
            (HeaderName::from_bytes(name.as_bytes()), HeaderValue::from_str(value))
        {
            response.headers_mut().append(name, value);
        }
    }
    *response.body_mut() = Body::from(Bytes::from_owner(Shared(answer.into_body())));
    response
}

/// Shares the bytes of a page between responses.
struct Shared(Arc<Vec<u8>>);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
