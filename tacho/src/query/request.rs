//! Sends a query, and formats its result or error.

use std::time::Duration;

use anyhow::anyhow;
use tachometer::Backend;
use tachometer::backend::BackendError;
use tachometer::query::{Answer, noted};

use super::{QueryArgs, excerpt, format};
use crate::access;
use crate::terminal;
use crate::time::to_ms;

/// The number of points in a range query without `--step`.
const DEFAULT_POINTS: u32 = 60;

/// Runs the query and returns the text to print. Warnings and notes go to standard error.
///
/// # Errors
///
/// Fails with advice if the process does not respond or rejects the query.
pub fn run(args: &QueryArgs) -> anyhow::Result<String> {
    // `noted` collects the warnings and notes of all queries that the closure runs.
    let (result, annotations) = noted(|| execute(args));
    for (kind, texts) in [("warning", annotations.warnings), ("note", annotations.infos)] {
        for text in texts {
            let text =
                text.trim_start_matches("PromQL warning: ").trim_start_matches("PromQL info: ");
            terminal::log_line(format_args!("{kind}: {text}"));
        }
    }
    result
}

fn execute(args: &QueryArgs) -> anyhow::Result<String> {
    let backend = args.access.backend(args.url.as_deref())?;
    let explain_error = |error: BackendError| explain(args, backend.address(), &error);
    let (result, evaluated_at) = match args.range {
        // Without `--at`, the queried process uses its current time. If it serves a saved history,
        // it uses the time at which that history ends.
        None => (backend.instant(&args.expression, args.at).map_err(explain_error)?, args.at),
        Some(range) => {
            let end =
                args.at.map_or_else(|| fetch_data_end_ms(&backend), Ok).map_err(explain_error)?;
            // The API needs a step of at least a millisecond.
            let step =
                args.step.unwrap_or_else(|| (range / DEFAULT_POINTS).max(Duration::from_millis(1)));
            let start = end.saturating_sub(to_ms(range));
            let result = backend.range(&args.expression, (start, end), to_ms(step));
            (result.map_err(explain_error)?, Some(end))
        }
    };

    if args.json {
        return Ok(serde_json::to_string_pretty(&format::to_api_json(&result))? + "\n");
    }
    if format::is_empty(&result) {
        let data_end_ms = fetch_data_end_ms(&backend).map_err(explain_error)?;
        return Ok(format::no_match_message(evaluated_at.unwrap_or(data_end_ms), data_end_ms));
    }
    let at_ms = evaluated_at.or_else(|| format::evaluation_time(&result)).unwrap_or_default();
    // Discard the warnings and notes of this extra query, which the user did not write.
    let (times, _) = noted(|| query_timestamps(&backend, args, &result, at_ms));
    Ok(format::format_result(&result, times.as_ref(), at_ms))
}

/// Returns the process's current time in Unix milliseconds, which is where its data ends.
pub(crate) fn fetch_data_end_ms(backend: &Backend) -> Result<i64, BackendError> {
    backend
        .instant("time()", None)
        .map(|result| format::evaluation_time(&result).unwrap_or_default())
}

/// Queries the timestamps of an instant query's samples. A timestamp is meaningful only if the
/// query returns the stored series unchanged. Such a series still has its metric name, so this
/// function returns `None` if any sample has no metric name.
fn query_timestamps(
    backend: &Backend,
    args: &QueryArgs,
    result: &Answer,
    at_ms: i64,
) -> Option<Answer> {
    let Answer::Vector(samples) = result else { return None };
    if samples.is_empty() || samples.iter().any(|sample| sample.labels.metric().is_none()) {
        return None;
    }
    // If this query fails, the table has no age column.
    backend.instant(&format!("timestamp({})", args.expression), Some(at_ms)).ok()
}

/// Converts `error` to a message for the user, which quotes the expression if it was rejected.
fn explain(args: &QueryArgs, url: &str, error: &BackendError) -> anyhow::Error {
    match error {
        BackendError::Answered { kind, reason, .. } if kind == "bad_data" => {
            anyhow!("{}", excerpt::annotate_expression(&args.expression, &terminal::escape(reason)))
        }
        _ => access::explain_error(url, error),
    }
}
