//! Validates API calls, forwards them to a backend, and passes its responses through unchanged.
//!
//! Only standard API parameters are forwarded, and single-valued ones only once. Other parameters,
//! such as a tenant or a data source, can be set only by the operator, not by clients. Queries are
//! not parsed here, because the backend may support a larger language.

use super::parameters::{apply_client_limits, limit, metadata_limits, parse_range, time};
use super::{ApiError, Call, Endpoint, Form, excerpt};
use crate::backend::{Backend, BackendError, Shape};
use crate::metrics::Code;
use crate::service::Reply;
use tachometer_query::Settings;
use tachometer_query::is_label_name;
use tachometer_support::limits::MAX_QUERY_BYTES;

/// Returns the backend's response, or `None` if the call is handled locally.
pub(super) fn answer(
    backend: &Backend,
    call: &Call,
    mut settings: Settings,
    form: &Form,
) -> Result<Option<Reply>, ApiError> {
    // The parsers `parse_range`, `metadata_limits`, `time` and `limit` are called only to reject
    // invalid parameters. The backend receives the original text.
    const LIST_PARAMETERS: &[&str] = &["start", "end", "limit"];
    let (owned_path, timeout);
    let (path, shape, parameter_names): (_, _, &[&'static str]) = match &call.endpoint {
        Endpoint::Query => ("query", Shape::Result, &["query", "time", "limit", "stats"]),
        Endpoint::QueryRange => {
            parse_range(form)?;
            let parameter_names = &["query", "start", "end", "step", "limit", "stats"];
            ("query_range", Shape::Result, parameter_names)
        }
        Endpoint::Series => ("series", Shape::List, LIST_PARAMETERS),
        Endpoint::Labels => ("labels", Shape::List, LIST_PARAMETERS),
        // The name goes into a URL path, so accept only a plain label name. A client must encode
        // any other name with Prometheus's `U__` escaping.
        Endpoint::LabelValues(name) if !is_label_name(name) => {
            return Err(ApiError::bad_data(format!("invalid label name: {}", excerpt(name))));
        }
        Endpoint::LabelValues(name) => {
            owned_path = format!("label/{name}/values");
            (&*owned_path, Shape::List, LIST_PARAMETERS)
        }
        Endpoint::Metadata => {
            metadata_limits(form)?;
            ("metadata", Shape::Object, &["metric", "limit", "limit_per_metric"])
        }
        Endpoint::Exemplars => ("query_exemplars", Shape::List, &["query", "start", "end"]),
        Endpoint::Status(name) => {
            owned_path = format!("status/{name}");
            (&*owned_path, Shape::Object, &["limit"])
        }
        Endpoint::Rules => {
            let parameter_names = &["type", "exclude_alerts", "group_limit", "group_next_token"];
            ("rules", Shape::Object, parameter_names)
        }
        Endpoint::Alerts => ("alerts", Shape::Object, &[]),
        // These are dispatched before the backend is consulted.
        Endpoint::Aggregated | Endpoint::Custom(_) => return Ok(None),
        // These are computed locally, from fetched samples or from the query text alone.
        Endpoint::Bundles | Endpoint::Heatmap | Endpoint::Live => return Ok(None),
        Endpoint::FormatQuery | Endpoint::ParseQuery => return Ok(None),
        // A Prometheus server does not store the slowest operations.
        Endpoint::Slowest => return Ok(None),
    };
    for name in ["time", "start", "end"].iter().filter(|name| parameter_names.contains(name)) {
        time(form, name)?;
    }
    let mut parameters: Vec<(&str, &str)> =
        parameter_names.iter().filter_map(|name| Some((*name, form.first(name)?))).collect();
    let is_too_long = |query: &str| query.len() > MAX_QUERY_BYTES;
    if parameter_names.contains(&"query") && form.first("query").is_some_and(is_too_long) {
        let reason = format!("the query exceeds {MAX_QUERY_BYTES} bytes; split it");
        return Err(ApiError::parameter("query", reason));
    }
    if shape == Shape::Result {
        apply_client_limits(&mut settings, form)?;
        // Make the backend time out when this request does.
        timeout = format!("{}ms", settings.time_limit.as_millis().max(1));
        parameters.push(("timeout", &timeout));
        parameters.extend(form.first("lookback_delta").map(|text| ("lookback_delta", text)));
    }
    let repeated: &[&str] = match call.endpoint {
        Endpoint::Rules => &["rule_name[]", "rule_group[]", "file[]", "match[]"],
        _ if parameter_names == LIST_PARAMETERS => &["match[]"],
        _ => &[],
    };
    for name in repeated {
        parameters.extend(form.all(name).map(|text| (*name, text)));
    }
    if parameter_names == LIST_PARAMETERS {
        limit(form)?;
        if call.endpoint == Endpoint::Series && form.all("match[]").next().is_none() {
            return Err(ApiError::bad_data("no match[] parameter provided"));
        }
    }
    let (path, post) = (format!("/api/v1/{path}"), call.endpoint.accepts_post());
    let check = |text: &str| shape.check(text);
    let (code, text) = match backend.call(&path, &parameters, post, settings.time_limit, check) {
        Ok(body) => (Code::Ok, body),
        Err(failure) => match (&failure.error, failure.text) {
            (BackendError::Answered { status, .. }, Some(text)) => (closest_code(*status), text),
            (error, _) => {
                return Err(ApiError { kind: error.transport_kind(), reason: error.to_string() });
            }
        },
    };
    Ok(Some(Reply::text(code, "application/json", text)))
}

/// Maps a backend's error status to the closest one that the listener supports.
fn closest_code(status: u16) -> Code {
    match status {
        400 => Code::BadRequest,
        404 => Code::NotFound,
        422 => Code::Unprocessable,
        500 => Code::Internal,
        429 | 501.. => Code::Unavailable,
        _ => Code::Unprocessable,
    }
}
