//! `tacho fleet`: scrapes many engines, or any other Prometheus targets, and serves their combined
//! data.
//!
//! The engine, history, rules and listener are an ordinary [`Monitor`], whose series come from
//! [`Sources`] that poll the targets. `targets` keeps the sources in sync with the configuration,
//! `slowest` fetches the targets' slowest operations, and `dashboard` serves JSON summaries of the
//! targets that are event stores. A `backend` can take the place of the history and the targets.
//!
//! Every second, the `watcher` thread reloads a changed configuration, and records the state of
//! targets and peers (`recorder`, `peers`). It also enables the panels and rules of each [`Bundle`]
//! whose series have appeared, and exports the `diagnosis`.
//!
//! A fleet keeps up to two connections to each target, so on Linux it raises its soft limit on open
//! files to the hard limit.

pub mod args;
mod arrivals;
mod backend;
mod batches;
mod coverage;
pub mod dashboard;
mod diagnosis;
mod environment;
mod flags;
mod left_out;
mod outage;
mod overload;
mod pacing;
pub mod peers;
mod present;
mod recall;
mod recorder;
mod relayed;
#[doc(hidden)]
pub mod replay;
mod replicas;
mod serve;
mod slowest;
pub mod targets;
pub mod type_check;
mod watcher;

pub use args::FleetArgs;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use tachometer::catalogue::fleet::FleetMetrics;
use tachometer::config::{BackendFlags, Config, EngineConfig, Span};
use tachometer::declare::Bundle;
use tachometer::query::{Settings, Source};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::source::Sources;
use tachometer::{Engine, Listener, Monitor, Registry, generate};
use tachometer_alerting::built_in::make_portable;

use crate::{alerts, listen, settings, terminal};
use backend::Watched;
use dashboard::{Dashboard, Node};
use environment::Environment;
use present::Present;
use recorder::FleetRecorder;
use targets::{Target, TargetConfigs};
use watcher::{Watcher, WatcherHandle};

/// Scrapes the targets until the process is interrupted.
pub fn run(args: &FleetArgs) -> anyhow::Result<()> {
    // Each target needs up to two connections, and the usual soft limit is 1,024.
    tacho_clusters::open_files::raise_limit();
    let fleet = Fleet::start(args)?;
    let targets = match (fleet.sources().names().len(), &fleet.monitor.config().history.backend) {
        (0, Some(_)) => "reading the backend".to_owned(),
        (1, _) => "1 target".to_owned(),
        (count, _) => format!("{count} targets"),
    };
    match fleet.dashboard_location() {
        Some(location) => terminal::log_line(format_args!("{targets}; dashboard at {location}")),
        None => terminal::log_line(format_args!("{targets}; nothing is served")),
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot listen for signals")?;
    crate::run::block_on(&runtime, crate::run::wait_for_stop(None))?;
    fleet.stop();
    Ok(())
}

/// A running fleet.
#[derive(Debug)]
pub struct Fleet {
    /// `None` with a manual clock.
    watcher: Option<WatcherHandle>,
    dashboard_location: Option<String>,
    sources: Sources,
    monitor: Arc<Monitor>,
}

/// The state shared by the watcher thread and the endpoints.
struct Shared {
    sources: Sources,
    registry: Registry,
    /// The event stores that the watcher thread found in its last check.
    nodes: Mutex<Vec<Node>>,
    /// The query source used to rank peers.
    query_source: Arc<dyn Source>,
}

/// The state that only the watcher thread uses.
struct WatcherContext {
    environment: Environment,
    config_file: Option<PathBuf>,
    backend_flags: BackendFlags,
    /// The contents of the configuration file when it was last read, even if they were invalid.
    config_text: Option<Vec<u8>>,
    /// The last configuration that could be loaded, without its sources.
    fixed_sections: Config,
    command_line_targets: Vec<Target>,
    /// The scrape interval of targets that do not configure one.
    default_interval: Duration,
    /// The targets that are being scraped.
    active_targets: TargetConfigs,
    recorder: FleetRecorder,
    /// Receives what the previous run knew. `None` without a history's directory.
    recalled: Option<Receiver<recall::Recalled>>,
    monitor: Arc<Monitor>,
    /// The server that the rules read instead of a history.
    backend: Option<Arc<Watched>>,
    /// Whether the command line allows the rules of the targets' bundles.
    uses_built_in_rules: bool,
}

impl Fleet {
    /// Starts scraping and serving.
    pub fn start(args: &FleetArgs) -> anyhow::Result<Self> {
        Self::start_in(args, Environment::default())
    }

    fn start_in(args: &FleetArgs, environment: Environment) -> anyhow::Result<Self> {
        let (fleet, watcher) = Self::assemble(args, environment)?;
        Ok(Self { watcher: Some(WatcherHandle::start(watcher)?), ..fleet })
    }

    /// Starts everything except the watcher's thread.
    fn assemble(args: &FleetArgs, environment: Environment) -> anyhow::Result<(Self, Watcher)> {
        // Read the text before the configuration is loaded, so that no change is missed.
        let config_text = args.config.as_deref().and_then(watcher::read_config_text);
        let flags = args.credentials.flags(args.backend.as_deref());
        let mut config = settings::load_with(args.config.as_deref(), &flags)?;
        let fixed_sections = without_sources(config.clone());
        apply_arguments(&mut config, args)?;
        let target_configs = targets::merge(&args.targets, &config, args.interval)?;
        let backend = Watched::configured(&config.history)?;
        anyhow::ensure!(
            !target_configs.is_empty() || args.config.is_some() || backend.is_some(),
            "no targets; pass --target URL, --backend URL, or a --config file with [sources.NAME]"
        );
        if backend.is_some() {
            // Rules and notifications require this. The monitor still starts no history.
            config.history.enabled = true;
            config.history.directory = None;
            if !config.canary.is_empty() {
                terminal::log_line(
                    "the rules read only the backend, so a canary pages only if the backend scrapes this fleet",
                );
            }
        }

        let rules = alerts::configure_rules(&mut config, &args.rules)?;
        let uses_built_in_rules = settings::allows_built_in(rules.as_deref(), &config);
        let latency = args.expected_latency.map(Span);
        config.rules.expected_latency = latency.or(config.rules.expected_latency);
        config.rules.label_roles.extend(args.label_roles.iter().cloned());
        config.listener = listen::settings(args.listen.clone(), &config.listener);
        // Give the monitor no sources. The fleet manages them itself, so that it can reload them.
        let monitor_config = without_sources(config);
        let mut builder = Monitor::builder();
        if let Some(clock) = &environment.clock {
            builder = builder.manual(clock).process_metrics(false);
        }
        if let Some(backend) = backend.clone() {
            if rules.as_ref().is_none_or(|files| !files.is_empty()) {
                builder = builder.rules(backend::rules()?);
            }
            let interval = monitor_config.engine.interval.0;
            builder = builder.rules_over(backend.source.clone()).observer(backend.clone());
            // A monitor with an observer does not add this default itself.
            if monitor_config.notify.is_empty() {
                builder = builder.notify("log", tachometer::notify::Log::new());
            }
            builder = builder.health(move |health| backend.add_checks(health, interval));
        }
        // A backend has the fleet's own series only if it scrapes the fleet.
        let own_bundle = backend.is_none().then(FleetMetrics::declaration);
        let fleet_rules = || bundle_rules(own_bundle, args.interval, backend.is_some());
        let mut monitor = settings::start(builder, monitor_config, rules, fleet_rules)?;
        let registry = monitor.engine().registry().clone();
        let local_source = monitor.rules().map(RuleManager::source);
        let source: Arc<dyn Source> = match (monitor.config().history.backend()?, local_source) {
            (Some(backend), _) => Arc::new(backend),
            (None, Some(source)) => source,
            (None, None) => {
                anyhow::bail!("a fleet needs a history or --backend URL; enable one of them")
            }
        };

        let history = &monitor.config().history;
        let recalled = if history.directory.is_some() && history.backend.is_none() {
            Some(recall::start(source.clone(), &args.event_store_prefix, environment.now_ms())?)
        } else {
            None
        };
        let recorder = FleetRecorder::register(&registry, &args.event_store_prefix)?;
        // The fleet reports failed scrapes itself, so the sources must not log them too.
        let sources = tachometer_source::unreported_sources().start(monitor.engine())?;
        let mut active_targets = TargetConfigs::new();
        targets::sync_sources(
            &sources,
            &mut active_targets,
            &target_configs,
            &recorder,
            &environment,
        )?;

        let shared = Arc::new(Shared {
            sources: sources.clone(),
            registry: registry.clone(),
            nodes: Mutex::default(),
            query_source: backend.as_ref().map_or(&source, |backend| &backend.source).clone(),
        });
        let reads_history = monitor.config().history.backend.is_none();
        let source: Arc<dyn Source> = if reads_history {
            Arc::new(Present::new(source, monitor.engine(), sources.clone(), args.interval))
        } else {
            source
        };
        let dashboard = Dashboard::new(source.clone(), &args.event_store_prefix, args.interval);
        listen::serve(&mut monitor, |mut builder| {
            if reads_history {
                builder = builder.query(source, Settings::default());
            }
            let builder = if backend.is_some() { builder.with_backend_rules() } else { builder };
            serve::add_endpoints(builder, dashboard, shared.clone(), recorder.control_plane())
        })?;

        let monitor = Arc::new(monitor);
        let location = |listener| monitor.config().listener.location(listener, "/");
        let dashboard_location = monitor.listener().map(location);
        let context = WatcherContext {
            environment,
            config_file: args.config.clone(),
            backend_flags: flags,
            config_text,
            fixed_sections,
            command_line_targets: args.targets.clone(),
            default_interval: args.interval,
            active_targets,
            recorder,
            recalled,
            monitor: monitor.clone(),
            backend,
            uses_built_in_rules,
        };
        let fleet = Self { watcher: None, dashboard_location, sources, monitor };
        Ok((fleet, Watcher::new(shared, context)))
    }

    /// Returns the dashboard's location, for display.
    pub fn dashboard_location(&self) -> Option<&str> {
        self.dashboard_location.as_deref()
    }

    /// Returns the listener's address.
    pub fn address(&self) -> Option<SocketAddr> {
        self.monitor.listener().map(Listener::local_addr)
    }

    /// Returns the engine that holds all series.
    pub fn engine(&self) -> &Engine {
        self.monitor.engine()
    }

    /// Returns the sources that scrape the targets.
    pub fn sources(&self) -> &Sources {
        &self.sources
    }

    /// Stops the watcher thread and the monitor.
    pub fn stop(self) {
        if let Some(watcher) = self.watcher {
            watcher.stop();
        }
        self.monitor.stop();
    }
}

fn without_sources(mut config: Config) -> Config {
    config.sources.clear();
    config
}

/// Adapts the loaded configuration to the command line.
fn apply_arguments(config: &mut Config, args: &FleetArgs) -> anyhow::Result<()> {
    if config.engine.interval == EngineConfig::default().interval {
        // Take one snapshot per scrape interval, because each snapshot also evaluates the rules. No
        // scraped data is lost: a source requests an extra snapshot if its last result is not in a
        // snapshot yet.
        config.engine.interval = Span(args.interval);
    }
    anyhow::ensure!(
        config.history.backend.is_some() || args.credentials == Default::default(),
        "these credentials are for a backend; pass --backend URL, or give those of a target under \
         [sources.NAME]"
    );
    // With targets and only the key, the rules still read the fleet's own history.
    let has_targets = !(args.targets.is_empty() && config.sources.is_empty());
    if args.backend.is_some() || config.history.backend.is_some() && !has_targets {
        config.history.enabled = false;
    }
    Ok(())
}

/// Returns the rules of `bundles`, for targets that are scraped every `interval`.
///
/// Alerts on absent series are left out, because the fleet's own alerts report a missing target.
fn bundle_rules(
    bundles: impl IntoIterator<Item = Bundle>,
    interval: Duration,
    has_backend: bool,
) -> anyhow::Result<Vec<RuleFile>> {
    // The rules are built again whenever a bundle appears.
    static LOGGED_INTERVALS: Mutex<BTreeSet<Duration>> = Mutex::new(BTreeSet::new());

    // Adapt only the scraped bundles' rules to `interval`. The fleet updates its own series every
    // second, whatever the scrape interval.
    let (internal, scraped): (Vec<_>, Vec<_>) = (bundles.into_iter().map(Bundle::where_present))
        .partition(|bundle| bundle.id() == FleetMetrics::declaration().id());
    let unheard = if has_backend { crate::unheard::rules(&scraped, interval) } else { None };
    if unheard.is_some() && LOGGED_INTERVALS.lock().insert(interval) {
        crate::unheard::log_limits(interval);
    }
    let mut scraped = generate::rules(&scraped)?;
    if has_backend {
        make_portable(&mut scraped);
    }
    let scraped = scraped.into_iter().map(|file| file.sampled_every(interval));
    Ok(scraped.chain(unheard).chain(generate::rules(&internal)?).collect())
}
