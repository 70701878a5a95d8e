//! Error responses in the format of the Prometheus API.

use crate::json::{Json, object};
use crate::metrics::Code;
use crate::service::Reply;
use std::fmt;
use tachometer_support::limits::{MAX_HTTP_LIVE_STREAMS, MAX_HTTP_QUERIES};

/// An API error. `kind` is the Prometheus error type, such as `bad_data`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) kind: &'static str,
    pub(crate) reason: String,
}

impl ApiError {
    pub(crate) fn bad_data(reason: impl Into<String>) -> ApiError {
        ApiError { kind: "bad_data", reason: reason.into() }
    }

    pub(crate) fn parameter(name: &str, reason: impl fmt::Display) -> ApiError {
        ApiError::bad_data(format!("invalid parameter \"{name}\": {reason}"))
    }
}

/// The response when too many queries are in progress.
pub(crate) fn too_many_queries() -> Reply {
    let reason = format!("{MAX_HTTP_QUERIES} requests are already in progress; try again later");
    error_reply(&ApiError { kind: "unavailable", reason }).with("Retry-After", "1")
}

/// The response when too many dashboards are open.
pub(crate) fn too_many_viewers() -> Reply {
    let reason = format!("{MAX_HTTP_LIVE_STREAMS} dashboards are already open; close one of them");
    error_reply(&ApiError { kind: "unavailable", reason }).with("Retry-After", "5")
}

/// The response when a query misses its deadline.
pub(crate) fn timed_out() -> Reply {
    let reason = "reading the series timed out; request fewer series or a shorter range".to_owned();
    error_reply(&ApiError { kind: "timeout", reason })
}

/// The response to a client that half-closed its connection during a slow query. A half-close
/// usually means that the client has disconnected.
pub(crate) fn client_closed() -> Reply {
    let reason = "the query was cancelled because the client closed or half-closed the connection";
    error_reply(&ApiError { kind: "canceled", reason: reason.to_owned() })
}

/// The response when a query panicked.
pub(super) fn panicked() -> Reply {
    let reason =
        "the evaluation panicked; see the panic message on the server's standard error".to_owned();
    error_reply(&ApiError { kind: "internal", reason })
}

pub(super) fn error_reply(failure: &ApiError) -> Reply {
    let code = match failure.kind {
        "bad_data" => Code::BadRequest,
        "not_found" => Code::NotFound,
        "execution" => Code::Unprocessable,
        "internal" => Code::Internal,
        _ => Code::Unavailable,
    };
    let error = Json::from_value(object(|out| {
        out.field("status", "error")
            .field("errorType", failure.kind)
            .field("error", &*failure.reason)
    }));
    Reply::text(code, "application/json", error.text)
}
