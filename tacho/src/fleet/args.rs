//! The command line of `tacho fleet`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::targets::Target;
use crate::access;
use crate::listen::Listen;

#[derive(Clone, Debug, Args)]
pub struct FleetArgs {
    /// Scrape target: a URL, HOST:PORT (scraped at /metrics) or NAME=URL. Its series get NAME, or
    /// HOST:PORT, as their `instance` label. Can be repeated; the configuration can add targets
    /// under [sources.NAME].
    #[arg(long = "target", value_name = "[NAME=]URL")]
    pub targets: Vec<Target>,

    /// Scrape interval for targets that do not set one in the configuration, and the interval at
    /// which rules are evaluated.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = access::duration)]
    pub interval: Duration,

    /// Address to serve the combined data on, or `off` [default: the configured address, or
    /// 127.0.0.1:9464].
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Option<Listen>,

    /// Configuration file; see `tacho config example`. Its [sources.NAME] sections are scrape
    /// targets and are reloaded when the file changes.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Prometheus rule file to evaluate beside the rules of the bundles in use, or `off` for no
    /// rules at all. Can be repeated [default: the configured files].
    #[arg(long, value_name = "FILE")]
    pub rules: Vec<PathBuf>,

    /// Time within which the clients of a Raft group expect a response. The latency limits of the
    /// Raft alerts and of the diagnosis follow from it [default: the configured latency, or 250ms].
    #[arg(long, value_name = "DURATION", value_parser = crate::alerts::expected_latency)]
    #[arg(allow_hyphen_values = true)]
    pub expected_latency: Option<Duration>,
    /// Whether a label separates clusters or the nodes of one, such as `site=cluster` or `region=node`.
    /// Can be repeated.
    #[arg(long = "label-role", value_name = "LABEL=ROLE", value_parser = crate::alerts::label_role)]
    pub label_roles: Vec<(String, String)>,

    /// Read this Prometheus-compatible server instead of keeping history, so that no targets are
    /// needed. Rules are evaluated over its series, and its own alerts are shown too. Panels about
    /// the fleet itself only have data if that server also scrapes this process (see `tacho
    /// generate prometheus --honor-labels`).
    #[arg(long, value_name = "URL", value_parser = access::url)]
    pub backend: Option<String>,

    #[command(flatten, next_help_heading = "Access to the backend")]
    pub credentials: access::Credentials,

    /// Prefix of the event store's metric names.
    #[arg(long, value_name = "PREFIX", default_value = "allsource_", help_heading = None::<&str>)]
    pub event_store_prefix: String,
}
