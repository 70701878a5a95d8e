//! `tacho slowest`: lists the slowest operations of a running process, stage by stage.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, anyhow, bail};
use clap::Args;
use clap::builder::ArgPredicate;
use serde::Deserialize;
use serde_json::Value;

use crate::access::{self, Access, DEFAULT_URL, duration, url};
use crate::query;
use crate::terminal::escape;
use crate::text::format_duration;

#[derive(Clone, Debug, Args)]
pub struct SlowestArgs {
    /// Series selectors, such as `raft_write_duration_seconds` or `{group="demo/0"}` [default: all
    /// operations].
    #[arg(value_name = "SELECTOR")]
    pub selectors: Vec<String>,

    /// URL of the process or of `tacho open`: http:// or https://, including any path prefix before
    /// /api/v1, or `unix:` followed by a socket path.
    #[arg(long, value_parser = url)]
    #[arg(default_value = DEFAULT_URL, default_value_if("config", ArgPredicate::IsPresent, None))]
    pub url: Option<String>,

    /// End of the time range, as Unix seconds or milliseconds, 2026-11-21T18:00+01:00 or now-15m [default:
    /// the time of the latest data].
    #[arg(long, value_name = "TIME", value_parser = crate::time::parse_time, allow_negative_numbers = true)]
    pub at: Option<i64>,

    /// Length of the time range.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5m")]
    #[arg(allow_hyphen_values = true)]
    pub range: Duration,

    /// Maximum number of operations, or 0 for all.
    #[arg(long, value_name = "N", default_value_t = 20, allow_negative_numbers = true)]
    pub limit: usize,

    #[command(flatten)]
    pub access: Access,

    /// Print the response's `data` field as JSON.
    #[arg(long)]
    pub json: bool,
}

/// One entry of `/api/v1/slowest`. `start` is in Unix seconds, and all durations are in seconds.
#[derive(Debug, Deserialize)]
pub(crate) struct Operation {
    pub(crate) metric: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) id: String,
    pub(crate) start: f64,
    duration: f64,
    pub(crate) stages: Vec<Stage>,
    note: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Stage {
    pub(crate) name: String,
    pub(crate) duration: f64,
}

/// Requests the operations and returns the text to print.
///
/// # Errors
///
/// Fails with advice if the process does not respond or rejects the request.
pub fn run(args: &SlowestArgs) -> anyhow::Result<String> {
    let backend = args.access.backend(args.url.as_deref())?;
    let url = backend.address();
    let explain = |error| access::explain_error(url, &error);
    let end_ms = args.at.map_or_else(|| query::fetch_data_end_ms(&backend), Ok).map_err(explain)?;
    let end_seconds = end_ms as f64 / 1_000.0;
    let start = format!("{:.3}", end_seconds - args.range.as_secs_f64());
    let end = format!("{end_seconds:.3}");
    let limit = args.limit.to_string();
    let mut form = vec![("start", &*start), ("end", &*end), ("limit", &*limit)];
    form.extend(args.selectors.iter().map(|selector| ("match[]", &**selector)));

    let (status, body) = backend.get("/api/v1/slowest", &form).map_err(explain)?;
    let response: Value = serde_json::from_str(&body).unwrap_or_default();
    match (status, response["error"].as_str()) {
        (200, _) => {}
        (401 | 403, _) => return Err(access::credentials_error(url)),
        (400 | 422 | 500 | 503, Some(reason)) => return Err(anyhow!("{}", escape(reason))),
        _ => bail!(
            "{url} does not list slow operations (status {status})\nCheck that this is a \
             tachometer listener, and that the process keeps a history and serves it."
        ),
    }
    let operations = Vec::<Operation>::deserialize(&response["data"]);
    let operations = operations.with_context(|| format!("{url} sent no list of operations"))?;

    if args.json {
        return Ok(serde_json::to_string_pretty(&response["data"])? + "\n");
    }
    if operations.is_empty() {
        let (range, end) = (humantime::format_duration(args.range), timestamp(end_seconds));
        let advice = if args.selectors.is_empty() {
            "the Raft adapters and `tachometer::Stages` record them"
        } else {
            "check the selector, or omit it to list all"
        };
        return Ok(format!("no operations in the {range} before {end}; {advice}\n"));
    }
    Ok(operations.iter().map(describe).collect())
}

fn to_duration(seconds: f64) -> Duration {
    // The value may be a Unix time, and a time after the year 9999 cannot be formatted. The cap of
    // 2e11 seconds is in about the year 8300.
    Duration::try_from_secs_f64(seconds.min(2e11)).unwrap_or_default()
}

fn timestamp(seconds: f64) -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_millis(UNIX_EPOCH + to_duration(seconds))
}

/// Returns one line each for the operation, its stages, and its note if it has one.
fn describe(operation: &Operation) -> String {
    let Operation { metric, labels, id, start, duration, stages, note } = operation;
    let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
    let start = timestamp(*start);
    let total = format_duration(to_duration(*duration));
    let series = format!("{metric}{{{}}}", labels.join(", "));
    let mut text = format!("{total:>8}  {start}  {}  id {}\n", escape(&series), escape(id));
    for (index, Stage { name, duration }) in stages.iter().enumerate() {
        // The first stage is indented to line up with the start time above it.
        let separator = if index == 0 { "          " } else { ", " };
        let _ =
            write!(text, "{separator}{} {}", escape(name), format_duration(to_duration(*duration)));
    }
    if let Some(note) = note {
        let _ = write!(text, "\n          {}", escape(note));
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_is_shown_with_its_stages() {
        let json = r#"{"metric":"write_seconds","labels":{"group":"7"},"id":"12","start":1700000000.25,
            "duration":0.375,"stages":[{"name":"queue","duration":0.125},{"name":"disk","duration":0.25}]}"#;
        assert_eq!(
            describe(&serde_json::from_str(json).unwrap()),
            "  375 ms  2023-11-14T22:13:20.250Z  write_seconds{group=\"7\"}  id 12\n          \
             queue 125 ms, disk 250 ms\n"
        );
        let json = json.replacen('{', r#"{"note":"It waited.","#, 1);
        let text = describe(&serde_json::from_str(&json).unwrap());
        assert!(text.ends_with("disk 250 ms\n          It waited.\n"), "{text}");
    }
}
