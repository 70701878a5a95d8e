//! Opens the data that `tacho diagnose` reads, and checks that it covers the requested time.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use tachometer::Backend;
use tachometer::query::{QueryError, Source};

use super::DiagnoseArgs;
use super::report::format_time;
use crate::access;
use crate::mirror::Mirror;
use crate::open::{Contents, Ending};
use crate::query::fetch_data_end_ms;
use crate::terminal::{self, escape};
use crate::time::to_ms;

/// How far `--at` may lie after the end of the data, to allow for rounding and for clocks that
/// differ slightly. A later time must be refused, because a query would still find the last samples.
const MAX_OVERSHOOT_MS: i64 = 2_000;

/// The data to diagnose.
pub(super) struct Input {
    /// The URL or the directories, for messages.
    pub(super) name: String,
    pub(super) source: Arc<dyn Source>,
    /// The same source, if it is a server.
    pub(super) mirror: Option<Arc<Mirror>>,
    /// The time to diagnose, in Unix milliseconds.
    pub(super) time_ms: i64,
    /// What is known to be missing from the data at that time.
    pub(super) doubts: Vec<String>,
    /// How each process ended, by the name of its directory.
    pub(super) endings: Vec<(String, Ending)>,
}

/// Returns the URL on the command line. As for `tacho top`, it needs no flag.
pub(super) fn url(args: &DiagnoseArgs) -> anyhow::Result<Option<String>> {
    let has_port = |text: &str| {
        let host = text.split(['/', '=']).next().unwrap_or_default();
        host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
            && !text[host.len()..].starts_with('=')
            && !Path::new(text).exists()
    };
    match &args.directories[..] {
        [text] if text.contains("://") || text.starts_with("unix:") || has_port(text) => {
            access::url(text).map(Some).map_err(anyhow::Error::msg)
        }
        _ => Ok(args.prometheus.clone().or(args.url.clone())),
    }
}

impl Input {
    pub(super) fn of_server(args: &DiagnoseArgs, backend: Backend) -> anyhow::Result<Input> {
        let url = backend.address();
        let end_ms =
            fetch_data_end_ms(&backend).map_err(|error| access::explain_error(url, &error))?;
        ensure!(
            end_ms != 0,
            "{url} did not answer the query time()\nCheck that this is the address of a \
             Prometheus server or a tachometer listener."
        );
        let time_ms = choose_time(args.at, url, end_ms)?;
        let (name, mirror) = (url.to_owned(), Arc::new(Mirror::new(backend)));
        Ok(Input {
            name,
            source: mirror.clone(),
            mirror: Some(mirror),
            time_ms,
            doubts: Vec::new(),
            endings: Vec::new(),
        })
    }

    pub(super) fn of_directories(args: &DiagnoseArgs) -> anyhow::Result<Input> {
        let name = args.directories.join(", ");
        let Contents { message, endings, early_ends, from, to, last_at_work, source, .. } =
            Contents::load(&args.directories)?;
        terminal::log(message.trim_end());
        let time_ms = choose_time(args.at.or(Some(to_ms(last_at_work))), &name, to_ms(to))?;
        ensure!(
            time_ms >= to_ms(from),
            "the data of {name} begins later, at {}",
            format_time(to_ms(from))
        );
        let ended = early_ends.iter().filter(|end| to_ms(end.time) < time_ms);
        let doubts = ended.map(|end| {
            format!("the data of {} ends earlier, at {}", end.name, format_time(to_ms(end.time)))
        });
        Ok(Input { name, source, mirror: None, time_ms, doubts: doubts.collect(), endings })
    }

    /// Converts the failure of one of the diagnosis's queries to a message for the user.
    pub(super) fn explain(&self, error: &QueryError) -> anyhow::Error {
        match error {
            QueryError::TimedOut { limit_ms } => anyhow!(
                "{} did not respond within {}\nRaise --timeout.",
                self.name,
                humantime::format_duration(Duration::from_millis(*limit_ms))
            ),
            _ => anyhow!("a query failed: {}", escape(&error.to_string())),
        }
    }
}

/// Returns the time to diagnose in data that ends at `end_ms`.
fn choose_time(at_ms: Option<i64>, name: &str, end_ms: i64) -> anyhow::Result<i64> {
    let time_ms = at_ms.unwrap_or(end_ms);
    ensure!(
        time_ms <= end_ms.saturating_add(MAX_OVERSHOOT_MS),
        "the data of {name} ends earlier, at {}",
        format_time(end_ms)
    );
    Ok(time_ms.min(end_ms))
}
