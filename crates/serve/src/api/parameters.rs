//! Parameters of the query API.

use super::{Failure, Form, times};
use crate::query::shown;
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer_limits::MAX_QUERY_STEPS;
use tachometer_query::syntax::Inspect;
use tachometer_query::{Context, Matcher, Query, QueryError, Settings};

pub(super) fn time(form: &Form, name: &str) -> Result<Option<i64>, Failure> {
    let time = form.first(name).map(times::time).transpose();
    time.map_err(|why| Failure::parameter(name, why))
}

pub(super) fn query(form: &Form) -> Result<Query, Failure> {
    let text = form.first("query").unwrap_or_default();
    // Whatever is wrong with the text itself is the client's to mend.
    Query::parse(text).map_err(|error| Failure::parameter("query", error))
}

/// Beginning, end and step of a range, in milliseconds.
pub(super) fn range_of(form: &Form) -> Result<((i64, i64), i64), Failure> {
    let wanted = |name| {
        time(form, name)?.ok_or_else(|| Failure::parameter(name, "the parameter is required"))
    };
    let (start, end) = (wanted("start")?, wanted("end")?);
    if end < start {
        return Err(Failure::parameter("end", "end timestamp must not be before start time"));
    }
    let step = form.first("step").unwrap_or_default();
    let step = times::duration(step).map_err(|why| Failure::parameter("step", why))?;
    let step_ms = step / 1_000_000;
    if step_ms <= 0 {
        let why = "zero or negative query resolution step widths are not accepted, nor those below a millisecond. \
                   Try a positive integer";
        return Err(Failure::parameter("step", why));
    }
    if (end - start) / step_ms >= MAX_QUERY_STEPS as i64 {
        return Err(Failure::bad_data(format!(
            "exceeded maximum resolution of {MAX_QUERY_STEPS} points per timeseries. Try decreasing the query \
             resolution (?step=XX)"
        )));
    }
    Ok(((start, end), step_ms))
}

/// Applies the client's own limits: it can ask for less time, not for more.
pub(super) fn bounds(settings: &mut Settings, form: &Form) -> Result<(), Failure> {
    if let Some(text) = form.first("timeout") {
        let ns = times::duration(text).map_err(|why| Failure::parameter("timeout", why))?;
        let limit = Duration::from_nanos(u64::try_from(ns).unwrap_or(0));
        if limit.is_zero() {
            return Err(QueryError::TimedOut { limit_ms: 0 }.into());
        }
        settings.time_limit = settings.time_limit.min(limit);
    }
    if let Some(text) = form.first("lookback_delta") {
        let ns = times::duration(text);
        let ns = ns.map_err(|why| {
            Failure::bad_data(format!("error parsing lookback delta duration: {why}"))
        })?;
        if ns > 0 {
            settings.lookback = Duration::from_nanos(ns.unsigned_abs());
        }
    }
    Ok(())
}

/// The context with the client's own limits.
pub(super) fn bounded(context: &Context, form: &Form) -> Result<Context, Failure> {
    let mut settings = context.settings().clone();
    bounds(&mut settings, form)?;
    Ok(context.with_settings(settings))
}

/// Selectors, and the time range.
pub(super) type Selection = (Vec<Vec<Matcher>>, (i64, i64));

pub(super) fn selection(form: &Form) -> Result<Selection, Failure> {
    let start = time(form, "start")?.unwrap_or(times::EARLIEST_MS);
    let end = time(form, "end")?.unwrap_or(times::LATEST_MS);
    // The same selector twice selects nothing more.
    let texts: BTreeSet<&str> = form.all("match[]").collect();
    let matchers = texts.into_iter().map(|text| {
        let refused = |why: String| Failure::parameter("match[]", why);
        let query = Query::parse(text).map_err(|error| refused(error.to_string()))?;
        let parentheses = text.trim_start().starts_with('(');
        let matchers = query.matchers().filter(|_| !parentheses);
        let matchers =
            matchers.ok_or_else(|| refused(format!("{} is not a series selector", shown(text))))?;
        if matchers.iter().all(|matcher| matcher.matches_value("")) {
            return Err(refused("match[] must contain at least one non-empty matcher".to_owned()));
        }
        Ok(matchers.to_vec())
    });
    Ok((matchers.collect::<Result<_, _>>()?, (start, end)))
}

pub(super) fn limit(form: &Form) -> Result<usize, Failure> {
    match form.first("limit").map(str::parse::<usize>) {
        None | Some(Ok(0)) => Ok(usize::MAX),
        Some(Ok(limit)) => Ok(limit),
        Some(Err(_)) => Err(Failure::parameter("limit", "limit must be a non-negative number")),
    }
}

/// How many metrics, and how much of each.
pub(super) fn metadata_limits(form: &Form) -> Result<(usize, usize), Failure> {
    let most = |name| {
        let limit = form.first(name).map(str::parse::<i64>).transpose();
        let limit = limit.map_err(|_| Failure::bad_data(format!("{name} must be a number")))?;
        let limit = limit.and_then(|limit| usize::try_from(limit).ok());
        Ok::<_, Failure>(limit.unwrap_or(usize::MAX))
    };
    // Of each metric, 0 means all.
    Ok((most("limit")?, most("limit_per_metric")?.checked_sub(1).map_or(usize::MAX, |one| one + 1)))
}
