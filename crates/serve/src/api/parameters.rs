//! Parameters of the query API.

use super::{ApiError, Form, times};
use crate::query_string::excerpt;
use std::time::Duration;
use tachometer_query::limits::MAX_QUERY_STEPS;
use tachometer_query::syntax::{Inspect, Node};
use tachometer_query::{Labels, Matcher, Query, QueryError, Settings};

/// Returns the time parameter `name` in milliseconds since the Unix epoch, if it is present.
pub(super) fn time(form: &Form, name: &str) -> Result<Option<i64>, ApiError> {
    let time = form.first(name).map(times::parse_time_ms).transpose();
    time.map_err(|reason| ApiError::parameter(name, reason))
}

/// Returns the optional `start` and `end` parameters, in milliseconds since the Unix epoch. By
/// default, the range is unbounded.
pub(super) fn time_range(form: &Form) -> Result<(i64, i64), ApiError> {
    let start = time(form, "start")?.unwrap_or(times::EARLIEST_MS);
    Ok((start, time(form, "end")?.unwrap_or(times::LATEST_MS)))
}

/// Returns the duration parameter `name` in nanoseconds, if it is present.
pub(super) fn duration_ns(form: &Form, name: &str) -> Result<Option<i64>, ApiError> {
    let duration = form.first(name).map(times::parse_duration_ns).transpose();
    duration.map_err(|reason| ApiError::parameter(name, reason))
}

/// Parses the `query` parameter.
pub(super) fn query(form: &Form) -> Result<Query, ApiError> {
    let text = form.first("query").unwrap_or_default();
    // Report every parse error as an invalid parameter, whatever its own error type.
    Query::parse(text).map_err(|error| ApiError::parameter("query", error))
}

/// The evaluation times of a range query.
pub(super) struct StepRange {
    pub(super) start_ms: i64,
    pub(super) end_ms: i64,
    pub(super) step_ms: i64,
}

/// Parses the `start`, `end` and `step` parameters, which are all required.
pub(super) fn parse_range(form: &Form) -> Result<StepRange, ApiError> {
    let required = |name| {
        time(form, name)?.ok_or_else(|| ApiError::parameter(name, "the parameter is required"))
    };
    let (start, end) = (required("start")?, required("end")?);
    if end < start {
        return Err(ApiError::parameter("end", "end timestamp must not be before start time"));
    }

    let step = form.first("step").unwrap_or_default();
    let step_ns =
        times::parse_duration_ns(step).map_err(|reason| ApiError::parameter("step", reason))?;
    let step_ms = step_ns / 1_000_000;
    if step_ms <= 0 {
        let reason = "the step must be at least one millisecond";
        return Err(ApiError::parameter("step", reason));
    }

    if (end - start) / step_ms >= MAX_QUERY_STEPS as i64 {
        return Err(ApiError::bad_data(format!(
            "exceeded maximum resolution of {MAX_QUERY_STEPS} points per timeseries. Try \
             decreasing the query resolution (?step=XX)"
        )));
    }
    Ok(StepRange { start_ms: start, end_ms: end, step_ms })
}

/// Returns `settings` with the client's `timeout` and `lookback_delta`. A client can only shorten
/// the timeout.
pub(super) fn client_settings(settings: &Settings, form: &Form) -> Result<Settings, ApiError> {
    let mut settings = settings.clone();
    if let Some(ns) = duration_ns(form, "timeout")? {
        if ns <= 0 {
            return Err(QueryError::TimedOut { limit_ms: 0 }.into());
        }
        settings.time_limit = settings.time_limit.min(Duration::from_nanos(ns.unsigned_abs()));
    }
    let lookback_ns =
        form.first("lookback_delta").map_or(Ok(0), times::parse_duration_ns).map_err(|reason| {
            ApiError::bad_data(format!("error parsing lookback delta duration: {reason}"))
        })?;
    if lookback_ns > 0 {
        settings.lookback = Duration::from_nanos(lookback_ns.unsigned_abs());
    }
    Ok(settings)
}

/// Returns the matchers of each distinct `match[]` selector.
pub(super) fn selectors(form: &Form) -> Result<Vec<Vec<Matcher>>, ApiError> {
    let mut texts: Vec<&str> = form.all("match[]").collect();
    texts.sort();
    texts.dedup();
    let selectors: Result<_, _> = texts.into_iter().map(selector).collect();
    selectors.map_err(|reason| ApiError::parameter("match[]", reason))
}

/// Parses one `match[]` value, which must be a plain series selector.
fn selector(text: &str) -> Result<Vec<Matcher>, String> {
    let query = Query::parse(text).map_err(|error| error.to_string())?;
    let is_parenthesized = text.trim_start().starts_with('(');
    let matchers = match query.matchers() {
        Some(matchers) if !is_parenthesized => matchers,
        _ => return Err(format!("{} is not a series selector", excerpt(text))),
    };
    if matches!(query.root(), Node::Selector(selector) if !selector.or_matchers.is_empty()) {
        return Err("`or` is not supported here; pass each alternative as its own match[]".into());
    }
    if matchers.iter().all(|matcher| matcher.matches_value("")) {
        return Err("match[] must contain at least one non-empty matcher".into());
    }
    Ok(matchers.to_vec())
}

/// Whether `labels` satisfy all matchers of at least one selector.
pub(super) fn matches_any(selectors: &[impl AsRef<[Matcher]>], labels: &Labels) -> bool {
    selectors.iter().any(|selector| selector.as_ref().iter().all(|matcher| matcher.matches(labels)))
}

/// Returns the `limit` parameter, or `usize::MAX` if it is missing or 0.
pub(super) fn limit(form: &Form) -> Result<usize, ApiError> {
    match form.first("limit").map(str::parse::<usize>) {
        None | Some(Ok(0)) => Ok(usize::MAX),
        Some(Ok(limit)) => Ok(limit),
        Some(Err(_)) => Err(ApiError::parameter("limit", "limit must be a non-negative number")),
    }
}

/// Returns the maximum number of metrics, and of entries per metric.
pub(super) fn metadata_limits(form: &Form) -> Result<(usize, usize), ApiError> {
    // A missing or negative value means no limit, and so does a `limit_per_metric` of 0.
    let parse = |name| match form.first(name).map_or(Ok(-1), str::parse::<i64>) {
        Ok(limit) => Ok(usize::try_from(limit).unwrap_or(usize::MAX)),
        Err(_) => Err(ApiError::bad_data(format!("{name} must be a number"))),
    };
    match (parse("limit")?, parse("limit_per_metric")?) {
        (metrics, 0) => Ok((metrics, usize::MAX)),
        limits => Ok(limits),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_with_alternatives_is_rejected() {
        let count = |query: &str| {
            let form = Form::parse(&[], query).unwrap();
            selectors(&form).ok().map(|selectors| selectors.len())
        };
        assert_eq!(count("match[]={a%3D'1'}&match[]={b%3D'2'}"), Some(2));
        assert_eq!(count("match[]={a%3D'1'%20or%20b%3D'2'}"), None);
    }
}
