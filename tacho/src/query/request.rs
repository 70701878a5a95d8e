//! Sends a query, and formats its result or error.

use std::time::Duration;

use anyhow::anyhow;
use tachometer::Backend;
use tachometer::backend::BackendError;
use tachometer::query::{Answer, noted};

use super::{QueryArgs, excerpt, show};
use crate::access;
use crate::terminal;

/// The number of points in a range query without `--step`.
const DEFAULT_POINTS: u32 = 60;

/// Runs the query and returns the text to print. Warnings and notes go to standard error.
///
/// # Errors
///
/// Fails with advice if the process does not respond or rejects the query.
pub fn run(args: &QueryArgs) -> anyhow::Result<String> {
    // `noted` collects the warnings and notes of all queries that the closure runs.
    let (answer, notes) = noted(|| execute(args));
    for (kind, texts) in [("warning", notes.warnings), ("note", notes.infos)] {
        for text in texts {
            let text =
                text.trim_start_matches("PromQL warning: ").trim_start_matches("PromQL info: ");
            terminal::note_line(format_args!("{kind}: {text}"));
        }
    }
    answer
}

fn execute(args: &QueryArgs) -> anyhow::Result<String> {
    let backend = args.access.backend(&args.url)?;
    let failed = |error: BackendError| explain(args, &error);
    let (answer, evaluated_at) = match args.range {
        // Without `--at`, the process uses its current time, or the end of an opened history.
        None => (backend.instant(&args.expression, args.at).map_err(failed)?, args.at),
        Some(range) => {
            let end = args.at.map_or_else(|| fetch_data_end_ms(&backend), Ok).map_err(failed)?;
            // The API needs a step of at least a millisecond.
            let step =
                args.step.unwrap_or_else(|| (range / DEFAULT_POINTS).max(Duration::from_millis(1)));
            let start = end.saturating_sub(ms(range));
            let answer = backend.range(&args.expression, (start, end), ms(step));
            (answer.map_err(failed)?, Some(end))
        }
    };
    if args.json {
        return Ok(serde_json::to_string_pretty(&show::to_api_json(&answer))? + "\n");
    }
    if show::is_empty(&answer) {
        let newest = fetch_data_end_ms(&backend).map_err(failed)?;
        return Ok(show::no_match_message(evaluated_at.unwrap_or(newest), newest));
    }
    let at_ms = evaluated_at.or_else(|| show::evaluation_time(&answer)).unwrap_or_default();
    // Discard the warnings and notes of this extra query, which the user did not write.
    let (times, _) = noted(|| query_timestamps(&backend, args, &answer, at_ms));
    Ok(show::format_answer(&answer, times.as_ref(), at_ms))
}

/// Returns the process's current time in Unix milliseconds, which is where its data ends.
pub(crate) fn fetch_data_end_ms(backend: &Backend) -> Result<i64, BackendError> {
    backend.instant("time()", None).map(|answer| show::evaluation_time(&answer).unwrap_or_default())
}

/// Queries the timestamps of an instant query's samples. A timestamp is meaningful only if the
/// query returns the stored series unchanged. Such a series still has its metric name, so this
/// function returns `None` if any sample has no metric name.
fn query_timestamps(
    backend: &Backend,
    args: &QueryArgs,
    answer: &Answer,
    at_ms: i64,
) -> Option<Answer> {
    let Answer::Vector(samples) = answer else { return None };
    if samples.is_empty() || samples.iter().any(|sample| sample.labels.metric().is_none()) {
        return None;
    }
    // If this query fails, the table has no age column.
    backend.instant(&format!("timestamp({})", args.expression), Some(at_ms)).ok()
}

/// Converts `error` to a message for the user, which quotes the expression if it was rejected.
fn explain(args: &QueryArgs, error: &BackendError) -> anyhow::Error {
    match error {
        BackendError::Answered { kind, reason, .. } if kind == "bad_data" => {
            anyhow!("{}", excerpt::annotate_expression(&args.expression, &terminal::escape(reason)))
        }
        _ => access::explain_error(&args.url, error),
    }
}

fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
