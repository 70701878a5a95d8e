//! The question, and what went wrong with it, in words and with what to do.

use std::time::Duration;

use anyhow::anyhow;
use tachometer::Backend;
use tachometer::backend::BackendError;
use tachometer::query::{Answer, noted};

use super::{QueryArgs, mark, show};
use crate::access;
use crate::terminal;

/// Points of a range unless its step is given.
const POINTS: u32 = 60;

/// What the process says, as text to print. What is to be said of the answer goes to the error output.
///
/// # Errors
/// It does not answer, or does not like the question: in words, with what to do.
pub fn ask(args: &QueryArgs) -> anyhow::Result<String> {
    let (answer, notes) = noted(|| answer(args));
    for (kind, texts) in [("warning", notes.warnings), ("note", notes.infos)] {
        for text in texts {
            let text =
                text.trim_start_matches("PromQL warning: ").trim_start_matches("PromQL info: ");
            terminal::note_line(format_args!("{kind}: {text}"));
        }
    }
    answer
}

fn answer(args: &QueryArgs) -> anyhow::Result<String> {
    let backend = args.access.backend(&args.url)?;
    let failed = |error: BackendError| in_words(args, &error);
    let (answer, asked) = match args.range {
        // Without a time it is the process's own now: of a history that was opened, its end.
        None => (backend.instant(&args.expression, args.at).map_err(failed)?, args.at),
        Some(range) => {
            let end = args.at.map_or_else(|| now(&backend), Ok).map_err(failed)?;
            // Points of a whole number of milliseconds.
            let step = args.step.unwrap_or_else(|| (range / POINTS).max(Duration::from_millis(1)));
            let start = end.saturating_sub(ms(range));
            let answer = backend.range(&args.expression, (start, end), ms(step));
            (answer.map_err(failed)?, Some(end))
        }
    };
    if args.json {
        return Ok(serde_json::to_string_pretty(&show::data(&answer))? + "\n");
    }
    if show::is_empty(&answer) {
        let newest = now(&backend).map_err(failed)?;
        return Ok(show::nothing(asked.unwrap_or(newest), newest));
    }
    let at = asked.or_else(|| show::time_of(&answer)).unwrap_or_default();
    let (times, _) = noted(|| times(&backend, args, &answer, at));
    Ok(show::text(&answer, times.as_ref(), at))
}

/// The process's time, up to which it has data.
fn now(backend: &Backend) -> Result<i64, BackendError> {
    backend.instant("time()", None).map(|answer| show::time_of(&answer).unwrap_or_default())
}

/// When the samples of an instant query are from: known of series with a metric's name, which no operation has changed.
fn times(backend: &Backend, args: &QueryArgs, answer: &Answer, at: i64) -> Option<Answer> {
    let Answer::Vector(samples) = answer else { return None };
    if samples.is_empty() || samples.iter().any(|sample| sample.labels.metric().is_none()) {
        return None;
    }
    // Without it there is a column less, and nothing is wrong.
    backend.instant(&format!("timestamp({})", args.expression), Some(at)).ok()
}

fn in_words(args: &QueryArgs, error: &BackendError) -> anyhow::Error {
    match error {
        BackendError::Answered { kind, reason, .. } if kind == "bad_data" => {
            anyhow!("{}", mark::marked(&args.expression, &terminal::escape(reason)))
        }
        _ => access::in_words(&args.url, error),
    }
}

fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
