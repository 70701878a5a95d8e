//! Calls that a backend answers: their parameters are looked at here, its answers are handed on as they are.
//!
//! Of the parameters only those of the API's table are handed on, and at most one value of those that have one: what else a backend
//! understands (another tenant, another source) is for the operator to set. The text of a query is the backend's to judge: its
//! language may be larger.

use super::parameters::{bounds, limit, metadata_limits, range_of, time};
use super::{Call, Endpoint, Failure, Form, shown};
use crate::backend::{Backend, BackendError, Shape};
use crate::own::Code;
use crate::site::Reply;
use tachometer_limits::MAX_QUERY_BYTES;
use tachometer_query::Settings;
use tachometer_query::is_label_name;

/// The backend's answer; nothing to calls that are answered here.
pub(super) fn answer(
    backend: &Backend,
    call: &Call,
    mut settings: Settings,
    form: &Form,
) -> Result<Option<Reply>, Failure> {
    const OF_LISTS: &[&str] = &["start", "end", "limit"];
    let (values, timeout);
    let (path, shape, names): (_, _, &[&'static str]) = match &call.endpoint {
        Endpoint::Query => ("query", Shape::Result, &["query", "time", "limit", "stats"]),
        Endpoint::QueryRange => {
            range_of(form)?;
            let names = &["query", "start", "end", "step", "limit", "stats"];
            ("query_range", Shape::Result, names)
        }
        Endpoint::Series => ("series", Shape::List, OF_LISTS),
        Endpoint::Labels => ("labels", Shape::List, OF_LISTS),
        // As it is in the path: what else there is in names comes escaped.
        Endpoint::LabelValues(name) if !is_label_name(name) => {
            return Err(Failure::bad_data(format!("invalid label name: {}", shown(name))));
        }
        Endpoint::LabelValues(name) => {
            values = format!("label/{name}/values");
            (&*values, Shape::List, OF_LISTS)
        }
        Endpoint::Metadata => {
            metadata_limits(form)?;
            ("metadata", Shape::Object, &["metric", "limit", "limit_per_metric"])
        }
        Endpoint::Exemplars => ("query_exemplars", Shape::List, &["query", "start", "end"]),
        Endpoint::Status(of) => {
            values = format!("status/{of}");
            (&*values, Shape::Object, &["limit"])
        }
        Endpoint::Rules => {
            let names = &["type", "exclude_alerts", "group_limit", "group_next_token"];
            ("rules", Shape::Object, names)
        }
        Endpoint::Alerts => ("alerts", Shape::Object, &[]),
        // The host answers before anybody is asked.
        Endpoint::Aggregated | Endpoint::Host(_) => return Ok(None),
        // Made of samples that are fetched, or of nothing but the text.
        Endpoint::Bundles | Endpoint::Heatmap | Endpoint::Live => return Ok(None),
        Endpoint::FormatQuery | Endpoint::ParseQuery => return Ok(None),
    };
    for name in ["time", "start", "end"].iter().filter(|name| names.contains(name)) {
        time(form, name)?;
    }
    let mut parameters: Vec<(&str, &str)> =
        names.iter().filter_map(|name| Some((*name, form.first(name)?))).collect();
    let is_long = |query: &str| query.len() > MAX_QUERY_BYTES;
    if names.contains(&"query") && form.first("query").is_some_and(is_long) {
        let why = format!("more than {MAX_QUERY_BYTES} bytes in a query; split it");
        return Err(Failure::parameter("query", why));
    }
    if shape == Shape::Result {
        bounds(&mut settings, form)?;
        // It gives up when we do.
        timeout = format!("{}ms", settings.time_limit.as_millis().max(1));
        parameters.push(("timeout", &timeout));
        parameters.extend(form.first("lookback_delta").map(|text| ("lookback_delta", text)));
    }
    let repeated: &[&str] = match call.endpoint {
        Endpoint::Rules => &["rule_name[]", "rule_group[]", "file[]", "match[]"],
        _ if names == OF_LISTS => &["match[]"],
        _ => &[],
    };
    for name in repeated {
        parameters.extend(form.all(name).map(|text| (*name, text)));
    }
    if names == OF_LISTS {
        limit(form)?;
        if call.endpoint == Endpoint::Series && form.all("match[]").next().is_none() {
            return Err(Failure::bad_data("no match[] parameter provided"));
        }
    }
    let (path, post) = (format!("/api/v1/{path}"), call.endpoint.takes_forms());
    let check = |text: &str| shape.check(text);
    let (code, text) = match backend.call(&path, &parameters, post, settings.time_limit, check) {
        Ok(body) => (Code::Ok, body),
        Err(said) => match (&said.error, said.text) {
            (BackendError::Answered { status, .. }, Some(text)) => (code(*status), text),
            (error, _) => {
                return Err(Failure { kind: error.own_kind(), why: error.to_string() });
            }
        },
    };
    Ok(Some(Reply::text(code, "application/json", text)))
}

/// The status of a backend's error, or the nearest that the listener has.
fn code(status: u16) -> Code {
    match status {
        400 => Code::BadRequest,
        404 => Code::NotFound,
        422 => Code::Unprocessable,
        500 => Code::Internal,
        429 | 501.. => Code::Unavailable,
        _ => Code::Unprocessable,
    }
}
