//! Parameters of the query API.

use super::{ApiError, Form, times};
use crate::query::excerpt;
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer_query::syntax::{Inspect, Node};
use tachometer_query::{Context, Labels, Matcher, Query, QueryError, Settings};
use tachometer_support::limits::MAX_QUERY_STEPS;

/// Returns the time parameter `name` in milliseconds since the Unix epoch, if it is present.
pub(super) fn time(form: &Form, name: &str) -> Result<Option<i64>, ApiError> {
    let time = form.first(name).map(times::time).transpose();
    time.map_err(|reason| ApiError::parameter(name, reason))
}

pub(super) fn query(form: &Form) -> Result<Query, ApiError> {
    let text = form.first("query").unwrap_or_default();
    // Any parse error is a client error.
    Query::parse(text).map_err(|error| ApiError::parameter("query", error))
}

/// Returns the start, end and step of a range query, in milliseconds.
pub(super) fn parse_range(form: &Form) -> Result<((i64, i64), i64), ApiError> {
    let required = |name| {
        time(form, name)?.ok_or_else(|| ApiError::parameter(name, "the parameter is required"))
    };
    let (start, end) = (required("start")?, required("end")?);
    if end < start {
        return Err(ApiError::parameter("end", "end timestamp must not be before start time"));
    }
    let step = form.first("step").unwrap_or_default();
    let step_ns = times::duration(step).map_err(|reason| ApiError::parameter("step", reason))?;
    let step_ms = step_ns / 1_000_000;
    if step_ms <= 0 {
        let reason = "the step must be at least one millisecond";
        return Err(ApiError::parameter("step", reason));
    }
    if (end - start) / step_ms >= MAX_QUERY_STEPS as i64 {
        return Err(ApiError::bad_data(format!(
            "exceeded maximum resolution of {MAX_QUERY_STEPS} points per timeseries. Try decreasing the query \
             resolution (?step=XX)"
        )));
    }
    Ok(((start, end), step_ms))
}

/// Applies the client's `timeout` and `lookback_delta`. A client can only shorten the timeout.
pub(super) fn apply_client_limits(settings: &mut Settings, form: &Form) -> Result<(), ApiError> {
    if let Some(text) = form.first("timeout") {
        let ns = times::duration(text).map_err(|reason| ApiError::parameter("timeout", reason))?;
        let limit = Duration::from_nanos(u64::try_from(ns).unwrap_or(0));
        if limit.is_zero() {
            return Err(QueryError::TimedOut { limit_ms: 0 }.into());
        }
        settings.time_limit = settings.time_limit.min(limit);
    }
    if let Some(text) = form.first("lookback_delta") {
        let ns = times::duration(text);
        let ns = ns.map_err(|reason| {
            ApiError::bad_data(format!("error parsing lookback delta duration: {reason}"))
        })?;
        if ns > 0 {
            settings.lookback = Duration::from_nanos(ns.unsigned_abs());
        }
    }
    Ok(())
}

/// Returns a copy of `context` with the client's limits applied.
pub(super) fn with_client_limits(context: &Context, form: &Form) -> Result<Context, ApiError> {
    let mut settings = context.settings().clone();
    apply_client_limits(&mut settings, form)?;
    Ok(context.with_settings(settings))
}

/// The `match[]` selectors of a request, and its `start` and `end` in milliseconds.
pub(super) type Selection = (Vec<Vec<Matcher>>, (i64, i64));

pub(super) fn selection(form: &Form) -> Result<Selection, ApiError> {
    let start = time(form, "start")?.unwrap_or(times::EARLIEST_MS);
    let end = time(form, "end")?.unwrap_or(times::LATEST_MS);
    // Duplicate selectors add no series.
    let texts: BTreeSet<&str> = form.all("match[]").collect();
    let matchers = texts.into_iter().map(|text| {
        let invalid = |reason: String| ApiError::parameter("match[]", reason);
        let query = Query::parse(text).map_err(|error| invalid(error.to_string()))?;
        let is_parenthesized = text.trim_start().starts_with('(');
        let matchers = query.matchers().filter(|_| !is_parenthesized);
        let matchers = matchers
            .ok_or_else(|| invalid(format!("{} is not a series selector", excerpt(text))))?;
        if matches!(query.root(), Node::Selector(selector) if !selector.others.is_empty()) {
            let reason = "`or` is not supported here; pass each alternative as its own match[]";
            return Err(invalid(reason.to_owned()));
        }
        if matchers.iter().all(|matcher| matcher.matches_value("")) {
            return Err(invalid("match[] must contain at least one non-empty matcher".to_owned()));
        }
        Ok(matchers.to_vec())
    });
    Ok((matchers.collect::<Result<_, _>>()?, (start, end)))
}

/// Whether `labels` satisfy all matchers of at least one selector.
pub(super) fn matches_any(selectors: &[Vec<Matcher>], labels: &Labels) -> bool {
    selectors.iter().any(|selector| selector.iter().all(|matcher| matcher.matches(labels)))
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
    let parse_limit = |name| {
        let limit = form.first(name).map(str::parse::<i64>).transpose();
        let limit = limit.map_err(|_| ApiError::bad_data(format!("{name} must be a number")))?;
        let limit = limit.and_then(|limit| usize::try_from(limit).ok());
        Ok::<_, ApiError>(limit.unwrap_or(usize::MAX))
    };
    // A `limit_per_metric` of 0 means no limit.
    Ok((
        parse_limit("limit")?,
        parse_limit("limit_per_metric")?.checked_sub(1).map_or(usize::MAX, |n| n + 1),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_with_alternatives_is_rejected() {
        let count = |query: &str| {
            let form = Form::parse(&[], query).unwrap();
            selection(&form).ok().map(|(selectors, _)| selectors.len())
        };
        assert_eq!(count("match[]={a%3D'1'}&match[]={b%3D'2'}"), Some(2));
        assert_eq!(count("match[]={a%3D'1'%20or%20b%3D'2'}"), None);
    }
}
