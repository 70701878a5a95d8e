//! Errors of calls, as Prometheus writes them.

use crate::json::{Json, object};
use crate::own::Code;
use crate::site::Reply;
use std::fmt;
use tachometer_limits::{MAX_HTTP_LIVE_STREAMS, MAX_HTTP_QUERIES};

/// An error of the API, with Prometheus's name for its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) kind: &'static str,
    pub(crate) why: String,
}

impl Failure {
    pub(crate) fn bad_data(why: impl Into<String>) -> Failure {
        Failure { kind: "bad_data", why: why.into() }
    }

    pub(crate) fn parameter(name: &str, why: impl fmt::Display) -> Failure {
        Failure::bad_data(format!("invalid parameter \"{name}\": {why}"))
    }
}

/// The answer when too many calls are waiting.
pub(crate) fn too_many() -> Reply {
    let why = format!("{MAX_HTTP_QUERIES} requests are already in progress; try again later");
    failed(&Failure { kind: "unavailable", why }).with("Retry-After", "1")
}

/// The answer to one viewer of the live page too many.
pub(crate) fn too_many_viewers() -> Reply {
    let why = format!("{MAX_HTTP_LIVE_STREAMS} dashboards are already open; close one of them");
    failed(&Failure { kind: "unavailable", why }).with("Retry-After", "5")
}

/// The answer when a query does not return.
pub(crate) fn too_late() -> Reply {
    let why = "reading the series timed out; request fewer series or a shorter range".to_owned();
    failed(&Failure { kind: "timeout", why })
}

/// The answer to who says that he sends nothing more while his query takes its time: most have left.
pub(crate) fn left() -> Reply {
    let why = "the query was cancelled because the client closed or half-closed the connection";
    failed(&Failure { kind: "canceled", why: why.to_owned() })
}

/// The answer when a query panicked.
pub(super) fn panicked() -> Reply {
    let why =
        "the evaluation panicked; see the panic message on the server's standard error".to_owned();
    failed(&Failure { kind: "internal", why })
}

pub(super) fn failed(failure: &Failure) -> Reply {
    let code = match failure.kind {
        "bad_data" => Code::BadRequest,
        "not_found" => Code::NotFound,
        "execution" => Code::Unprocessable,
        "internal" => Code::Internal,
        _ => Code::Unavailable,
    };
    let error = Json::of(object(|out| {
        out.field("status", "error").field("errorType", failure.kind).field("error", &*failure.why)
    }));
    Reply::text(code, "application/json", error.text)
}
