//! Starts what watches the nodes: a fleet, or Prometheus with Alertmanager.

use crate::Setup;
use crate::cluster::{Cluster, start};
use crate::generated::DRILLED;
use crate::operator::{self, View};
use crate::plan::{DEFAULT_LATENCY, Plan};
use crate::process::Process;
use anyhow::{Context as _, ensure};
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::SystemTime;

/// Starts a fleet with default settings and a webhook.
pub fn start_fleet(cluster: &Cluster<'_>) -> anyhow::Result<Process> {
    let (config, webhook) = (cluster.directory.join("fleet.toml"), cluster.addresses.webhook());
    let text = format!("[notify.pager]\ntype = \"webhook\"\nurls = [\"http://{webhook}/\"]\n");
    let targets = labelled_targets(cluster) + &canary_target(cluster);
    fs::write(&config, text + "[notify.log]\ntype = \"log\"\n" + &targets)?;
    let mut command = tacho(cluster.setup, cluster.plan, &["fleet"])?;
    if cluster.setup.record.is_some() {
        command.arg("--journal-in").arg(cluster.directory);
    }
    command.arg("--config").arg(config).arg(format!("--listen={}", cluster.addresses.monitor()));
    for (index, node) in
        cluster.plan.nodes.iter().enumerate().filter(|_| cluster.plan.scenario.is_none())
    {
        let name = node.name.as_ref().map(|name| format!("{name}=")).unwrap_or_default();
        command.arg(format!("--target={name}{}", cluster.scrape_address(index)));
    }
    let is_up = || operator::get(cluster.addresses.monitor(), "/health").is_ok();
    start(&mut command, &cluster.directory.join("fleet.log"), is_up)
}

/// Returns the configuration of a generated run's targets. A flag cannot give them labels.
fn labelled_targets(cluster: &Cluster<'_>) -> String {
    let mut text = String::new();
    let Some(scenario) = &cluster.plan.scenario else { return text };
    for (index, cluster) in [cluster].into_iter().chain(cluster.neighbour.as_deref()).enumerate() {
        for node in 0..cluster.nodes.len() {
            let (name, address) = (cluster.instance(node), cluster.scrape_address(node));
            text +=
                &format!("[sources.{name:?}]\ntype = 'page'\nurl = 'http://{address}/metrics'\n");
            for (name, value) in scenario.labels(node, index > 0) {
                text += &format!("labels.{name} = {value:?}\n");
            }
        }
    }
    text
}

fn canary_target(cluster: &Cluster<'_>) -> String {
    if !cluster.plan.has_canary {
        return String::new();
    }
    let address = cluster.addresses.canary();
    let mut text = format!("[sources.canary]\ntype = 'page'\nurl = 'http://{address}/metrics'\n");
    if let Some(name) = cluster.plan.scenario.as_ref().and_then(|scenario| scenario.cluster_label) {
        text += &format!("labels.{name} = {DRILLED:?}\n");
    }
    text
}

/// Starts Prometheus with the generated files, and an Alertmanager that posts to the webhook.
pub fn start_prometheus(cluster: &Cluster<'_>) -> anyhow::Result<Vec<Process>> {
    let (addresses, directory) = (cluster.addresses, cluster.directory.join("prometheus"));
    let mut generate = tacho(cluster.setup, cluster.plan, &["generate", "prometheus"])?;
    generate.arg("--interval=15s").arg("--out").arg(&directory);
    let targets = (0..cluster.nodes.len()).map(|node| cluster.scrape_address(node));
    let targets = targets.chain(cluster.plan.has_canary.then(|| addresses.canary()));
    let output = generate.args(targets.map(|target| format!("--target={target}"))).output()?;
    ensure!(output.status.success(), "tacho generate: {}", String::from_utf8_lossy(&output.stderr));

    let (alertmanager, webhook) = (addresses.alertmanager(), addresses.webhook());
    let config = directory.join("prometheus.yml");
    let alerting = format!(
        "alerting:\n  alertmanagers:\n  - static_configs:\n    - targets: ['{alertmanager}']\n"
    );
    fs::write(&config, fs::read_to_string(&config)? + &alerting)?;
    let routes = format!(
        "route: {{receiver: pager, group_by: [alertname], group_wait: 1s, group_interval: 1s}}\n\
         receivers: [{{name: pager, webhook_configs: [{{url: 'http://{webhook}/'}}]}}]\n"
    );
    fs::write(directory.join("alertmanager.yml"), routes)?;

    let serve = |program: &str, address: SocketAddr, arguments: &[&str]| {
        let mut command = Command::new(program);
        command.current_dir(&directory).args(arguments);
        command.arg(format!("--web.listen-address={address}"));
        let is_up = || operator::get(address, "/-/healthy").is_ok();
        start(&mut command, &directory.join(format!("{program}.log")), is_up)
    };
    // Without an address for a cluster, Alertmanager does not look for peers.
    let alone =
        ["--config.file=alertmanager.yml", "--storage.path=am", "--cluster.listen-address="];
    let files = ["--config.file=prometheus.yml", "--storage.tsdb.path=series"];
    Ok(vec![
        serve("prometheus-alertmanager", alertmanager, &alone)?,
        serve("prometheus", addresses.monitor(), &files)?,
    ])
}

/// Runs `tacho diagnose` against the Prometheus at `address`, for now or for a past time.
pub fn diagnose(
    setup: &Setup,
    address: SocketAddr,
    at: Option<SystemTime>,
) -> anyhow::Result<View> {
    let mut command = Command::new(&setup.tacho);
    command.env_clear().args(["diagnose", "--json", &format!("--prometheus=http://{address}")]);
    command.args(at.map(|time| format!("--at={}", humantime::format_rfc3339_seconds(time))));
    let output = command.output()?;
    let (code, errors) = (output.status.code(), String::from_utf8_lossy(&output.stderr));
    View::of_diagnose(&output.stdout, code).with_context(|| format!("tacho: {}", errors.trim()))
}

/// Returns a command that states the plan's expected latency, unless this `tacho` is too old.
fn tacho(setup: &Setup, plan: &Plan, subcommand: &[&str]) -> anyhow::Result<Command> {
    const FLAG: &str = "--expected-latency";
    let mut command = Command::new(&setup.tacho);
    command.env_clear().args(subcommand);
    if plan.expected_latency() != DEFAULT_LATENCY {
        let help = Command::new(&setup.tacho).args(subcommand).arg("--help").output()?;
        if String::from_utf8_lossy(&help.stdout).contains(FLAG) {
            command.arg(format!("{FLAG}={}s", plan.expected_latency()));
        }
    }
    Ok(command)
}
