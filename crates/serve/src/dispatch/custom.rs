//! Custom endpoints: their paths and handlers.

use super::{ApiError, Endpoint, Form};
use crate::config::is_plain_path;
use crate::limits::{MAX_HTTP_ANSWER_BYTES, MAX_HTTP_ENDPOINTS};
use crate::metrics::Code;
use crate::reply::Reply;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use tachometer_engine::Error;

/// A request to a custom endpoint. See
/// [`ListenerBuilder::endpoint`](crate::ListenerBuilder::endpoint). Requires the `http` feature.
#[derive(Clone, Copy, Debug)]
pub struct EndpointRequest<'a> {
    path: &'a str,
    form: &'a Form,
}

impl<'a> EndpointRequest<'a> {
    /// Returns the request path, without the listener's prefix.
    pub fn path(&self) -> &'a str {
        self.path
    }

    /// Returns the first decoded value of the query parameter `name`, or `None` if it is missing or
    /// empty.
    pub fn parameter(&self, name: &str) -> Option<&'a str> {
        self.form.first(name)
    }

    /// Returns all decoded values of the query parameter `name`.
    pub fn parameters(&self, name: &str) -> impl Iterator<Item = &'a str> {
        self.form.all(name)
    }
}

/// A successful response (status 200) from a custom endpoint. Requires the `http` feature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointAnswer {
    content_type: &'static str,
    body: String,
}

impl EndpointAnswer {
    /// Creates a response with the given content type and body.
    pub fn new(content_type: &'static str, body: impl Into<String>) -> EndpointAnswer {
        EndpointAnswer { content_type, body: body.into() }
    }

    /// Creates a JSON response. `body` must already be serialized JSON.
    pub fn json(body: impl Into<String>) -> EndpointAnswer {
        EndpointAnswer::new("application/json", body)
    }
}

/// An error response from a custom endpoint. The message is sent to the client. Requires the `http`
/// feature.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum EndpointError {
    /// A parameter is invalid (status 400).
    BadRequest(String),
    /// The requested resource does not exist (status 404).
    NotFound(String),
    /// The request is too expensive or its result cannot be computed (status 422).
    Unprocessable(String),
    /// An internal error occurred (status 500).
    Internal(String),
    /// The result is temporarily unavailable (status 503).
    Unavailable(String),
}

impl EndpointError {
    /// Returns the HTTP status code for this error.
    pub fn status(&self) -> u16 {
        let (kind, _) = self.kind_and_message();
        ApiError::status_code(kind).number()
    }

    /// Returns the Prometheus error type and the message.
    fn kind_and_message(&self) -> (&'static str, &str) {
        match self {
            EndpointError::BadRequest(reason) => ("bad_data", reason),
            EndpointError::NotFound(reason) => ("not_found", reason),
            EndpointError::Unprocessable(reason) => ("execution", reason),
            EndpointError::Internal(reason) => ("internal", reason),
            EndpointError::Unavailable(reason) => ("unavailable", reason),
        }
    }
}

impl fmt::Display for EndpointError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind_and_message().1)
    }
}

tachometer_engine::debug! { EndpointError as text }

impl std::error::Error for EndpointError {}

/// The built-in paths that [`Endpoint`] does not cover.
const RESERVED_PATHS: [&str; 6] =
    ["/metrics", "/health", "/health/live", "/health/ready", "/stats", "/api/v1/events"];

type Handler = dyn Fn(&EndpointRequest<'_>) -> Result<EndpointAnswer, EndpointError> + Send + Sync;

/// The handlers that the application has registered, keyed by path.
#[derive(Clone, Default)]
pub(crate) struct CustomEndpoints(Arc<BTreeMap<String, Arc<Handler>>>);

impl CustomEndpoints {
    pub(crate) fn add(&mut self, path: String, handler: Arc<Handler>) -> Result<(), Error> {
        let invalid = |reason: String| Err(Error::InvalidSetting { setting: "endpoint", reason });
        if !is_plain_path(&path) || path.ends_with('/') {
            return invalid(format!(
                "{path:?} is not a valid path; use letters, digits, '-', '.', '_' and '~', as in \
                 /api/v1/nodes"
            ));
        }

        let is_reserved = RESERVED_PATHS.contains(&&*path) || path.starts_with("/page/");
        if is_reserved || Endpoint::from_path(&path).is_some() {
            return invalid(format!("{path} is a built-in route of the listener"));
        }
        if self.contains(&path) {
            return invalid(format!("{path} is already registered"));
        }

        if self.0.len() == MAX_HTTP_ENDPOINTS {
            return Err(Error::TooMany {
                what: "endpoints".to_owned(),
                limit: MAX_HTTP_ENDPOINTS,
                advice: "combine several endpoints into one that takes a parameter",
            });
        }
        Arc::make_mut(&mut self.0).insert(path, handler);
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, path: &str) -> bool {
        self.0.contains_key(path)
    }

    #[cfg(feature = "axum")]
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Runs the handler for `path`, and converts its result into a response.
    pub(super) fn handle(&self, path: &str, form: &Form) -> Result<Reply, ApiError> {
        let handler = self.0.get(path);
        let handler = handler.ok_or_else(|| ApiError::new("not_found", "no such endpoint"))?;
        let response = handler(&EndpointRequest { path, form })
            .map_err(|error| ApiError::new(error.kind_and_message().0, error))?;
        if response.body.len() > MAX_HTTP_ANSWER_BYTES {
            let reason =
                format!("the response exceeds {MAX_HTTP_ANSWER_BYTES} bytes; request less data");
            return Err(ApiError::new("execution", reason));
        }
        Ok(Reply::uncached(Code::Ok, response.content_type, response.body))
    }
}

tachometer_engine::debug! { CustomEndpoints {} }
