//! Error responses in the format of the Prometheus API.

use crate::json::{self, object};
use crate::limits::{MAX_HTTP_LIVE_STREAMS, MAX_HTTP_QUERIES};
use crate::metrics::Code;
use crate::reply::Reply;
use std::fmt;

/// An API error. `kind` is the Prometheus error type, such as `bad_data`.
#[derive(Debug)]
pub(crate) struct ApiError {
    kind: &'static str,
    pub(crate) reason: String,
}

impl ApiError {
    pub(crate) fn new(kind: &'static str, reason: impl fmt::Display) -> ApiError {
        ApiError { kind, reason: reason.to_string() }
    }

    pub(crate) fn bad_data(reason: impl fmt::Display) -> ApiError {
        ApiError::new("bad_data", reason)
    }

    /// Creates the error for an invalid value of the request parameter `name`.
    #[cfg(feature = "promql")]
    pub(crate) fn parameter(name: &str, reason: impl fmt::Display) -> ApiError {
        ApiError::bad_data(format_args!("invalid parameter \"{name}\": {reason}"))
    }

    /// Returns the HTTP status for the Prometheus error type `kind`.
    pub(super) fn status_code(kind: &str) -> Code {
        match kind {
            "bad_data" => Code::BadRequest,
            "not_found" => Code::NotFound,
            "execution" => Code::Unprocessable,
            "internal" => Code::Internal,
            _ => Code::Unavailable,
        }
    }

    pub(crate) fn into_reply(self) -> Reply {
        let code = ApiError::status_code(self.kind);
        let error = object! { "status": "error", "errorType": self.kind, "error": self.reason };
        Reply::json(code, json::to_string(error))
    }
}

/// Returns the response for when too many queries are in progress.
pub(crate) fn too_many_queries() -> Reply {
    let reason = format!("{MAX_HTTP_QUERIES} requests are already in progress; try again later");
    ApiError::new("unavailable", reason).into_reply().with_header("Retry-After", "1")
}

/// Returns the response for when too many dashboards are open.
pub(crate) fn too_many_dashboards() -> Reply {
    let reason = format!("{MAX_HTTP_LIVE_STREAMS} dashboards are already open; close one of them");
    ApiError::new("unavailable", reason).into_reply().with_header("Retry-After", "5")
}
