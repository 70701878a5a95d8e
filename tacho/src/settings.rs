//! Loads the configuration and starts the monitor, for all commands that run an engine.

use std::path::Path;
use std::time::Duration;

use tachometer::config::{
    AlertConfig, BackendFlags, Config, HistoryConfig, Span, service_variables,
};
use tachometer::rules::RuleFile;
use tachometer::{Monitor, MonitorBuilder, Registry};
use tachometer_alerting::health::set_rules_off;

use crate::terminal;

/// The timeout for the first request to a query backend.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// What the health report says if the command line leaves no built-in rules.
const BUILT_IN_OFF: &str = "The built-in alerts are off, so an outage may not show. To evaluate them, \
                            use neither `--rules off` nor `keep_built_in = false`.";

/// A function that returns the built-in rules of a system, such as Raft.
pub type RuleLoader = fn() -> anyhow::Result<Vec<RuleFile>>;

/// Loads `file` or the defaults, with the environment's overrides.
///
/// Also applies the sections that affect the whole process, such as `[budget]`. They are applied
/// here because runs without metrics need them too, and those runs start no monitor.
pub fn load(file: Option<&Path>) -> anyhow::Result<Config> {
    load_with(file, &BackendFlags::default())
}

/// Like [`load`], with `flags` in place of their keys.
pub(crate) fn load_with(file: Option<&Path>, flags: &BackendFlags) -> anyhow::Result<Config> {
    // For a service named `tachometer`, Kubernetes sets variables that look like settings.
    let services = service_variables();
    if !services.is_empty() {
        terminal::log_line(format_args!(
            "ignored as Kubernetes service variables: {}",
            services.join(", ")
        ));
    }
    let config = flags.load(file)?;
    config.apply_process_wide()?;
    Ok(config)
}

/// Starts everything in `config` except the listener, on a registry of its own.
///
/// `rules` come from the command line and replace the rule files of `config`. An empty list turns all
/// alerts off. Otherwise `built_in_rules` are evaluated too, unless `keep_built_in` is `false`.
pub fn start(
    mut builder: MonitorBuilder,
    mut config: Config,
    rules: Option<Vec<RuleFile>>,
    built_in_rules: impl FnOnce() -> anyhow::Result<Vec<RuleFile>>,
) -> anyhow::Result<Monitor> {
    // Monitoring is what these commands are for, and they may share an application's environment.
    if !std::mem::replace(&mut config.enabled, true) {
        terminal::log_line("`enabled = false` is ignored; it applies to applications");
    }
    if let Some(files) = &rules {
        anyhow::ensure!(
            files.is_empty() || config.history.enabled,
            "--rules needs the history, which is disabled; load the files into the Prometheus \
             server that serves queries, and its alerts are shown here"
        );
        config.rules.files.clear();
        if files.is_empty() {
            config.alerts = AlertConfig::default();
        }
    }
    let allows_built_in = allows_built_in(rules.as_deref(), &config);
    builder = builder.default_rules(if allows_built_in { built_in_rules()? } else { Vec::new() });
    builder = rules.into_iter().flatten().fold(builder, MonitorBuilder::rules);
    let monitor = builder.registry(&Registry::new()).config(config).start_without_listener()?;
    if !allows_built_in {
        set_rules_off(monitor.health(), Some(BUILT_IN_OFF));
    }
    check_backend(&monitor.config().history)?;
    Ok(monitor)
}

/// Whether the built-in rules may be evaluated with `rules`, which come from the command line.
pub(crate) fn allows_built_in(rules: Option<&[RuleFile]>, config: &Config) -> bool {
    rules.is_none_or(|files| config.rules.keep_built_in && !files.is_empty())
}

/// Warns if the query backend (an external server, such as Prometheus) does not respond. This is
/// only a warning, because the backend may start later.
fn check_backend(history: &HistoryConfig) -> anyhow::Result<()> {
    let timeout =
        history.backend_time_limit.map_or(PROBE_TIMEOUT, |limit| limit.0.min(PROBE_TIMEOUT));
    let mut with_timeout = history.clone();
    with_timeout.backend_time_limit = Some(Span(timeout));
    if let Some(Err(error)) = with_timeout.backend()?.map(|backend| backend.instant("1", None)) {
        terminal::log_line(format_args!("queries are not available yet: {error}"));
    }
    Ok(())
}
