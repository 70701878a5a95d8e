//! Validates API calls, forwards them to a backend, and passes its results through unchanged,
//! as well as its reasons for rejecting a query. The text of any other failure is only logged.
//!
//! A backend is a remote server that implements the Prometheus API. Only the standard parameters of
//! that API are forwarded, so clients cannot set a tenant or a data source; only the operator can.
//! If a client repeats a single-valued parameter, only the first value is forwarded. Queries are
//! not parsed here, because the backend may support a larger language.

use super::parameters::{client_settings, limit, metadata_limits, parse_range, time, time_range};
use super::{ApiCall, ApiError, Endpoint, Form, excerpt, label_in_path};
use crate::backend::{Backend, BackendError, describe_body, parse::Shape};
use crate::metrics::Code;
use crate::reply::Reply;
use tachometer_query::limits::MAX_QUERY_BYTES;
use tachometer_query::{Settings, is_label_name};

/// The expected shape of a response, and the names of the parameters to forward.
type Forwarding = (Shape, &'static [&'static str]);

/// Rejects invalid parameters, and returns how to forward the call, or `None` if it is handled
/// locally. Parsed values are discarded, because the backend receives the original text.
fn validate(call: &ApiCall, form: &Form) -> Result<Option<Forwarding>, ApiError> {
    use Endpoint::*;
    let forwarding: Forwarding = match call.endpoint {
        Query => {
            time(form, "time")?;
            (Shape::QueryResult, &["query", "time", "limit", "stats", "lookback_delta"])
        }
        QueryRange => {
            parse_range(form)?;
            (
                Shape::QueryResult,
                &["query", "start", "end", "step", "limit", "stats", "lookback_delta"],
            )
        }
        Series | Labels | LabelValues => {
            // The name goes into a URL path, so accept only a plain label name. A client must
            // encode any other name with Prometheus's `U__` escaping.
            if let Some(name) = label_in_path(&call.path).filter(|name| !is_label_name(name)) {
                return Err(ApiError::bad_data(format!("invalid label name: {}", excerpt(name))));
            }
            time_range(form)?;
            limit(form)?;
            if call.endpoint == Series && form.all("match[]").next().is_none() {
                return Err(ApiError::bad_data("no match[] parameter provided"));
            }
            (Shape::List, &["start", "end", "limit", "match[]"])
        }
        Metadata => {
            metadata_limits(form)?;
            (Shape::Object, &["metric", "limit", "limit_per_metric"])
        }
        Exemplars => {
            time_range(form)?;
            (Shape::List, &["query", "start", "end"])
        }
        BuildInfo | Config | Flags | RuntimeInfo | Tsdb => (Shape::Object, &["limit"]),
        Rules => (Shape::Object, RULES_PARAMETERS),
        Alerts => (Shape::Object, &[]),
        // These are computed locally, from fetched samples or from the query text alone.
        Aggregated | Bundles | Heatmap | Live | Roles | FormatQuery | ParseQuery => {
            return Ok(None);
        }
        // A Prometheus server has no such endpoints.
        Slowest | Groups | Custom => return Ok(None),
    };
    Ok(Some(forwarding))
}

pub(super) const RULES_PARAMETERS: &[&str] = &[
    "type",
    "exclude_alerts",
    "group_limit",
    "group_next_token",
    "rule_name[]",
    "rule_group[]",
    "file[]",
    "match[]",
];

/// Returns the backend's response, or `None` if the call is handled locally.
pub(super) fn send(
    backend: &Backend,
    call: &ApiCall,
    settings: &Settings,
    form: &Form,
) -> Result<Option<Reply>, ApiError> {
    let Some((shape, names)) = validate(call, form)? else { return Ok(None) };
    let mut parameters = Vec::new();
    for &name in names {
        if name.ends_with("[]") {
            parameters.extend(form.all(name).map(|value| (name, value)));
        } else if let Some(value) = form.first(name) {
            parameters.push((name, value));
        }
    }

    if parameters.iter().any(|(name, value)| *name == "query" && value.len() > MAX_QUERY_BYTES) {
        let reason = format!("the query exceeds {MAX_QUERY_BYTES} bytes; split it");
        return Err(ApiError::parameter("query", reason));
    }

    let mut timeout = settings.time_limit;
    let timeout_text;
    if shape == Shape::QueryResult {
        // Make the backend time out when this request does.
        timeout = client_settings(settings, form)?.time_limit;
        timeout_text = format!("{}ms", timeout.as_millis().max(1));
        parameters.push(("timeout", &timeout_text));
    }

    let check = |body: String| match shape.check(&body) {
        Ok(()) => Ok(body),
        Err(reason) => Err(format!("{reason}: {}", describe_body(&body))),
    };
    match backend.fetch(&call.path, &parameters, timeout, check) {
        Ok(body) => Ok(Some(Reply::json(Code::Ok, body))),
        Err(failure) => match (failure.error, failure.body) {
            (BackendError::Answered { status: 400, .. }, Some(body)) => {
                Ok(Some(Reply::json(Code::BadRequest, body)))
            }
            (error, Some(body)) if error.rejects_query() => {
                Ok(Some(Reply::json(Code::Unprocessable, body)))
            }
            (error, _) => Err(ApiError::new(error.fixed_kind(), error.for_clients())),
        },
    }
}
