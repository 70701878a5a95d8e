//! `tacho generate`: writes Grafana, Prometheus and Alertmanager files for the built-in [`Bundle`]s.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;
use clap::{Args, Subcommand};
use tachometer::catalogue;
use tachometer::catalogue::canary::CanaryMetrics;
use tachometer::catalogue::event_store::EventStoreMetrics;
use tachometer::catalogue::http::HttpMetrics;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::declare::Bundle;
use tachometer::generate::{self, Scrape};
use tachometer_alerting::built_in::{
    Scraper, evaluate_every, expect_latency, fix_roles, make_portable, roster_rules,
};
use tachometer_alerting::check_label_role;
use tachometer_alerting::generate::{alertmanager_config, draw_expected_latency};

use crate::{access, alerts, output, unheard};

#[derive(Clone, Debug, Subcommand)]
pub enum GenerateCommand {
    /// Write Grafana dashboards for import or provisioning.
    Grafana(Files),
    /// Write Prometheus rule files with the bundles' recording and alerting rules.
    Rules(RuleFiles),
    /// Write a Prometheus configuration and the rule files it refers to.
    Prometheus(PrometheusFiles),
    /// Write an Alertmanager configuration that makes an incident one page.
    Alertmanager(AlertmanagerFile),
}

#[derive(Clone, Debug, Args)]
pub struct Files {
    /// Bundle name (`event_store`), name prefix (`hotstuff`), or `raft` for all Raft bundles. Can be
    /// repeated [default: all bundles, without the alerts that fire when a bundle's metrics are
    /// absent].
    #[arg(long = "bundle", value_name = "NAME")]
    pub bundles: Vec<String>,

    /// Output directory. It is created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,

    /// Time within which the clients of a Raft group expect a response. The latency limits of the
    /// Raft alerts follow from it [default: 250ms].
    #[arg(long, value_name = "DURATION", value_parser = alerts::expected_latency)]
    #[arg(allow_hyphen_values = true)]
    pub expected_latency: Option<Duration>,
    /// Whether a label separates clusters or the nodes of one, such as `site=cluster` or `region=node`.
    /// Can be repeated.
    #[arg(long = "label-role", value_name = "LABEL=ROLE", value_parser = crate::alerts::label_role)]
    pub label_roles: Vec<(String, String)>,
}

#[derive(Clone, Debug, Args)]
pub struct RuleFiles {
    #[command(flatten)]
    pub files: Files,

    /// Scrape or push interval of the series. Ranges and staleness thresholds are widened to fit
    /// it.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = access::duration)]
    #[arg(allow_hyphen_values = true)]
    pub interval: Duration,
}

#[derive(Clone, Debug, Args)]
pub struct PrometheusFiles {
    #[command(flatten)]
    pub files: Files,

    /// Scrape target. Can be repeated.
    #[arg(long = "target", value_name = "HOST:PORT", default_value = "127.0.0.1:9464")]
    pub targets: Vec<String>,

    /// Scrape interval (at least 1ms).
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = access::duration)]
    #[arg(allow_hyphen_values = true)]
    pub interval: Duration,

    /// Keep the `job` and `instance` labels of scraped series. Use this when scraping `tacho
    /// fleet`.
    #[arg(long)]
    pub honor_labels: bool,

    /// Alertmanager that gets the alerts. Can be repeated. Without one, Prometheus notifies nobody.
    #[arg(long = "alertmanager", value_name = "HOST:PORT")]
    pub alertmanagers: Vec<String>,
}

#[derive(Clone, Debug, Args)]
pub struct AlertmanagerFile {
    /// Output directory. It is created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,

    /// Where the receivers `pages` and `warnings` post. Edit the file for other kinds of receiver.
    #[arg(long, value_name = "URL")]
    pub webhook: String,

    /// Whether a label separates clusters, the nodes of one or its Raft groups, such as `site=cluster`,
    /// `region=node` or `topic=group`. Can be repeated.
    #[arg(long = "label-role", value_name = "LABEL=ROLE", value_parser = role_for_alertmanager)]
    pub label_roles: Vec<(String, String)>,
}

/// Parses `--label-role` for Alertmanager, which alone cannot tell groups apart by a label without a role.
fn role_for_alertmanager(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        // A label that can separate clusters can also separate their groups.
        Some((name, role @ "group")) => {
            check_label_role(name, "cluster").map(|()| (name.to_owned(), role.to_owned()))
        }
        Some((_, "node" | "cluster")) => alerts::label_role(text),
        _ => Err("expected LABEL=node, LABEL=cluster or LABEL=group".to_owned()),
    }
}

/// Writes the files and returns their paths, one per line.
pub fn run(command: &GenerateCommand) -> anyhow::Result<String> {
    match command {
        GenerateCommand::Grafana(files) => {
            let mut texts = Vec::new();
            for mut dashboard in generate::grafana(&files.selected_bundles()?) {
                if let Some(latency) = files.expected_latency {
                    draw_expected_latency(&mut dashboard, latency);
                }
                let json = serde_json::to_string_pretty(&dashboard.to_json())?;
                texts.push((dashboard.file_name(), json + "\n"));
            }
            write_all(&files.out, texts)
        }
        GenerateCommand::Rules(RuleFiles { files, interval }) => {
            write_all(&files.out, rule_files(files, *interval, Server::Any)?)
        }
        GenerateCommand::Prometheus(args) => {
            let PrometheusFiles { files, targets, interval, honor_labels, alertmanagers } = args;
            let mut texts = rule_files(files, *interval, Server::Prometheus)?;
            let mut scrape =
                Scrape::new(targets.clone()).interval(*interval).honor_labels(*honor_labels);
            for (path, _) in &texts {
                scrape = scrape.rule_file(path.clone());
            }
            for address in alertmanagers {
                scrape = scrape.alertmanager(address);
            }
            texts.push(("prometheus.yml".to_owned(), scrape.to_yaml()?));
            write_all(&files.out, texts)
        }
        GenerateCommand::Alertmanager(AlertmanagerFile { out, webhook, label_roles }) => {
            if !webhook.starts_with("http://") && !webhook.starts_with("https://") {
                bail!("--webhook must be a URL that begins with http:// or https://");
            }
            let text = alertmanager_config(label_roles, webhook);
            write_all(out, vec![("alertmanager.yml".to_owned(), text)])
        }
    }
}

/// The server that evaluates the rules.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Server {
    /// Prometheus with the generated configuration, which looks for them in `rules/`.
    Prometheus,
    Any,
}

/// Returns the path and YAML text of each rule file.
fn rule_files(
    args: &Files,
    interval: Duration,
    server: Server,
) -> anyhow::Result<Vec<(String, String)>> {
    let bundles = args.selected_bundles()?;
    let directory = if server == Server::Prometheus { "rules/" } else { "" };
    let mut files = generate::rules(&bundles)?;
    if server == Server::Any {
        make_portable(&mut files);
    }
    let mut files: Vec<_> = files.into_iter().map(|file| file.sampled_every(interval)).collect();
    if bundles.iter().any(|bundle| bundle.id() == RaftMetrics::declaration().id()) {
        files.push(roster_rules(Scraper::Prometheus, interval));
    }
    if let Some(file) = unheard::rules(&bundles, interval) {
        unheard::log_limits(interval);
        files.push(file);
    }
    fix_roles(&mut files, &args.label_roles.iter().cloned().collect());
    if let Some(latency) = args.expected_latency {
        expect_latency(&mut files, latency);
    }
    if server == Server::Any {
        // With Prometheus's default of a minute, the recording rules would miss most samples.
        evaluate_every(&mut files, interval.max(Duration::from_secs(1)));
    }
    Ok(files.iter().map(|file| (format!("{directory}{}", file.name()), file.to_yaml())).collect())
}

impl Files {
    /// Returns the bundles that `--bundle` selects, or all bundles if the flag was not given.
    fn selected_bundles(&self) -> anyhow::Result<Vec<Bundle>> {
        let mut bundles = catalogue::declarations();
        if self.bundles.is_empty() {
            // No application uses every bundle, so absent metrics must not raise alerts.
            return Ok(bundles.into_iter().map(Bundle::where_present).collect());
        }

        let ids: Vec<String> = bundles.iter().map(Bundle::id).collect();
        // An exact name selects only that bundle, even if it is a prefix of others. The Raft bundles
        // belong together, because every adapter records all of them.
        let raft = RaftMetrics::declaration().id();
        let selects = |name: &String, id: &str| {
            let is_exact = ids.contains(name) && *name != raft;
            if is_exact { id == name } else { id.starts_with(&name.to_ascii_lowercase()) }
        };
        for name in &self.bundles {
            if !ids.iter().any(|id| selects(name, id)) {
                bail!("unknown bundle {name:?}; the bundles are {}", ids.join(", "));
            }
        }
        let is_selected = |id: &str| self.bundles.iter().any(|name| selects(name, id));
        // A service with clients may have a canary. Its rules are silent if there is none.
        let services =
            [raft.clone(), EventStoreMetrics::declaration().id(), HttpMetrics::declaration().id()];
        let has_clients = services.iter().any(|id| is_selected(id));
        let canary = CanaryMetrics::declaration().id();
        bundles
            .retain(|bundle| is_selected(&bundle.id()) || (has_clients && bundle.id() == canary));
        Ok(bundles)
    }
}

/// Writes each pair of a relative path and its text to a file in `directory`. Returns the full
/// paths, one per line.
fn write_all(directory: &Path, texts: Vec<(String, String)>) -> anyhow::Result<String> {
    let files: Vec<_> =
        texts.into_iter().map(|(name, text)| (directory.join(name), text)).collect();
    output::write_all(&files)?;
    Ok(files.iter().map(|(path, _)| format!("{}\n", path.display())).collect())
}
