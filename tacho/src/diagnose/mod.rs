//! `tacho diagnose`: names the faulty nodes of the Raft clusters in a Prometheus server, a running
//! process or history directories. It needs no rules and no alerts there.
//!
//! `input` opens the data and chooses the time, and `report` formats the result. The diagnosis
//! itself is [`survey`], which shares its code with the diagnosis of alerts.
//!
//! Besides missing, old or partial data, these make the status `unknown`:
//!
//! - The time is outside the data, or a query timed out.
//! - Writes were slow before and after a change of leader, and the new leader does not yet have
//!   enough history of its own.
//! - Any of the groups that share their series has no leader. Those groups are only counted, so the
//!   reason says how many they are, and that no replica reports a lost quorum.

mod input;
mod report;
mod rounds;

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use tachometer::config::Config;
use tachometer::query::{Settings, Source};
use tachometer_diagnosis::{Layout, survey};

use crate::access::{Access, url};
use crate::mapping::Mapped;
use crate::terminal;
use crate::time::parse_time;
use input::Input;
use report::{Report, Status};

#[derive(Clone, Debug, Args)]
pub struct DiagnoseArgs {
    /// History directories or archives, as for `tacho open`.
    #[arg(value_name = "[NAME=]DIRECTORY", conflicts_with_all = ["prometheus", "url"])]
    pub directories: Vec<String>,

    /// URL of a Prometheus-compatible server that scrapes the nodes, including any path prefix
    /// before /api/v1.
    #[arg(long, value_name = "URL", value_parser = url, conflicts_with = "url")]
    pub prometheus: Option<String>,

    /// URL of a running process or fleet, as for `tacho query` [default: http://127.0.0.1:9464].
    #[arg(long, value_parser = url)]
    pub url: Option<String>,

    /// Time to diagnose, as Unix seconds or milliseconds, 2026-11-21T18:00+01:00 or now-15m [default: the
    /// server's current time, or the end of the history].
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_negative_numbers = true)]
    pub at: Option<i64>,

    /// Latency that clients expect of a write. The limits for slow disks, applies and round trips
    /// follow from it [default: the configured one, the one that the rules record, or 250ms].
    #[arg(long, value_name = "DURATION", value_parser = crate::alerts::expected_latency)]
    #[arg(allow_hyphen_values = true)]
    pub expected_latency: Option<Duration>,
    /// Whether a label separates clusters or the nodes of one, such as `site=cluster` or `region=node`.
    /// Can be repeated.
    #[arg(long = "label-role", value_name = "LABEL=ROLE", value_parser = crate::alerts::label_role)]
    pub label_roles: Vec<(String, String)>,

    #[command(flatten)]
    pub access: Access,

    /// Print the result as JSON.
    #[arg(long)]
    pub json: bool,
}

/// Prints the diagnosis. The exit code is 0 if the clusters are healthy, 1 if there is a fault, and
/// 2 if that cannot be determined, which includes every error.
pub fn run(args: &DiagnoseArgs) -> ExitCode {
    let mut report = Report::default();
    if let Err(error) = diagnose(args, &mut report) {
        report.doubts.push(terminal::describe(&error));
    }
    let mut status = report.status();
    if status == Status::Unknown {
        terminal::log(format_args!("tacho: {}", report.to_string().trim_end()));
    }
    let text = match status {
        _ if args.json => format!("{:#}\n", report.to_json()),
        Status::Unknown => String::new(),
        Status::Healthy | Status::Faulty => report.to_string(),
    };
    if let Err(error) = terminal::print(&text) {
        terminal::log(format_args!("tacho: {}", terminal::describe(&error)));
        status = Status::Unknown;
    }
    ExitCode::from(status as u8)
}

/// Fills in `report`, as far as it gets.
fn diagnose(args: &DiagnoseArgs, report: &mut Report) -> anyhow::Result<()> {
    report.time_ms = args.at;
    let url = input::url(args)?;
    let Config { history, rules, .. } = args.access.load(url.as_deref())?;
    let input = if url.is_some() || args.directories.is_empty() {
        Input::of_server(args, crate::access::client(&history)?)?
    } else {
        Input::of_directories(args)?
    };
    report.time_ms = Some(input.time_ms);
    report.endings.clone_from(&input.endings);
    let source = Mapped::new(input.source.clone());
    let mut settings = Settings::default();
    settings.time_limit = history.backend_time_limit.map_or(settings.time_limit, |span| span.0);
    let latency = args.expected_latency.or(rules.expected_latency.map(|span| span.0));
    let roles = Vec::from_iter(rules.label_roles.into_iter().chain(args.label_roles.clone()));
    let read = |source: &dyn Source| survey(source, input.time_ms, &settings, latency, &roles);
    let found = match &input.mirror {
        Some(mirror) => mirror.refresh(input.time_ms).map_err(Into::into).and_then(|()| {
            if mirror.has_copy() {
                let layout = Layout::default().next(&source, input.time_ms, &settings, &roles)?;
                mirror.measure_delays(&layout.clusters());
                read(&source)
            } else {
                rounds::in_rounds(&source, input.time_ms, &settings, read)
            }
        }),
        None => read(&source),
    };
    let found = found.map_err(|error| input.explain(&error))?;

    (report.replicas, report.groups) = (found.replicas, found.groups);
    (report.faults, report.doubts) = (found.faults, found.doubts);
    report.unchecked = found.unchecked;
    report.unchecked.retain(|gap| !report.doubts.contains(gap));
    if let Some(mirror) = &input.mirror {
        report.doubts.extend(mirror.partial().map(|text| terminal::escape(&text).to_string()));
        report.unchecked.extend(mirror.exceeded_limit());
    }
    if report.replicas == 0 && report.faults.is_empty() {
        report.doubts.push(format!(
            "{} has no series of a Raft node (raft_node_info, or etcd_server_id) at that time\nCheck that it \
             collects the metrics of the nodes and keeps that series, and that its data reaches \
             back far enough for --at.",
            input.name
        ));
    }
    report.doubts.extend(input.doubts);
    Ok(())
}
