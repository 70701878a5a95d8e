//! `tacho query`: sends a PromQL query to a running process, and prints the result as text or JSON.
//!
//! `request` sends the query, `format` formats results, and `excerpt` points at parse errors.

mod excerpt;
mod format;
mod request;

use std::time::Duration;

use clap::Args;
use clap::builder::ArgPredicate;

use crate::access::{Access, DEFAULT_URL, duration, url};
use crate::time::parse_time;
pub use excerpt::annotate_file_errors;
pub(crate) use request::fetch_data_end_ms;
pub use request::run;

#[derive(Clone, Debug, Args)]
pub struct QueryArgs {
    /// The PromQL expression, such as `rate(raft_entries_committed_total[1m])`.
    #[arg(value_name = "EXPR")]
    pub expression: String,

    /// URL of the process: http:// or https://, including any path prefix before /api/v1, or
    /// `unix:` followed by a socket path. A Prometheus server also works.
    #[arg(long, value_parser = url)]
    #[arg(default_value = DEFAULT_URL, default_value_if("config", ArgPredicate::IsPresent, None))]
    pub url: Option<String>,

    /// Evaluation time, as Unix seconds or milliseconds, 2026-11-21T18:00+01:00 or now-15m [default: the
    /// time of the latest data].
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_negative_numbers = true)]
    pub at: Option<i64>,

    /// Run a range query over this duration, such as `5m`, ending at the evaluation time.
    #[arg(long, value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    pub range: Option<Duration>,

    /// Interval between the points of a range query [default: 1/60 of the range].
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "range")]
    #[arg(allow_hyphen_values = true)]
    pub step: Option<Duration>,

    #[command(flatten)]
    pub access: Access,

    /// Print the response's `data` field as JSON, in the format of the Prometheus API.
    #[arg(long)]
    pub json: bool,
}
