//! The monitor's builder, which starts the components in dependency order.

use super::Monitor;
use super::alerting::{Alerting, AlertingOptions};
use super::error::{StartError, in_section, invalid_setting};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use tachometer_adapters::{canary, process};
use tachometer_alerting::health::HealthBuilder;
use tachometer_alerting::notify::Handler;
use tachometer_alerting::rules::{RuleFile, RuleObserver};
use tachometer_catalogue::raft::rows::group_directory;
use tachometer_config::Config;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{ManualClock, Peaks, Registry, Worst};
use tachometer_support::sync::Mutex;

/// The source of the settings.
enum ConfigSource {
    /// Read from the environment, and from a file if one is given.
    Environment(Option<PathBuf>),
    Explicit(Box<Config>),
}

/// Configures a [`Monitor`].
///
/// The operator's settings come from a configuration file and `TACHOMETER_*` environment variables.
/// The builder supplies defaults for them, and adds what only code can provide, such as health
/// checks. In the methods below, a name such as `[engine]` refers to a section of the file.
///
/// ```
/// use tachometer::rules::RuleFile;
/// use tachometer::{Monitor, Registry};
/// let registry = Registry::new();
/// let rules = RuleFile::parse("queue.yml", "
/// groups:
/// - name: queue
///   rules:
///   - {alert: QueueLong, expr: queue_length > 100, for: 1m}
/// ")?;
/// let metrics = Monitor::builder()
///     .registry(&registry)
///     .label("service", "orders")
///     .rules(rules)
///     .listen("127.0.0.1:0")
///     .start()?;
/// assert!(metrics.listener().is_some());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[must_use = "nothing is started until `start`"]
pub struct MonitorBuilder {
    config_source: ConfigSource,
    address: Option<String>,
    registry: Registry,
    labels: BTreeMap<String, String>,
    clock: Option<ManualClock>,
    worst: Option<Worst>,
    peaks: Peaks,
    process_metrics: bool,
    /// Applies all functions that were passed to [`MonitorBuilder::health`], in order.
    health: Box<dyn FnOnce(HealthBuilder) -> HealthBuilder + Send>,
    alerting: AlertingOptions,
}

tachometer_engine::debug! { MonitorBuilder {} }

impl MonitorBuilder {
    pub(super) fn new() -> Self {
        MonitorBuilder {
            config_source: ConfigSource::Environment(None),
            address: None,
            registry: Registry::global().clone(),
            labels: BTreeMap::new(),
            clock: None,
            worst: None,
            peaks: Peaks::new(),
            process_metrics: cfg!(unix),
            health: Box::new(|builder| builder),
            alerting: AlertingOptions::default(),
        }
    }

    /// Reads the settings from this file and the environment. Replaces an earlier
    /// [`config`](Self::config).
    pub fn config_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.config_source = ConfigSource::Environment(Some(path.into()));
        self
    }

    /// Uses these settings, for example those from [`Config::load`] after command-line flags
    /// have changed them. The environment is not read. Replaces an earlier
    /// [`config_file`](Self::config_file).
    pub fn config(mut self, config: Config) -> Self {
        self.config_source = ConfigSource::Explicit(Box::new(config));
        self
    }

    /// Sets the listener's address, such as `0.0.0.0:9464` or `unix:/run/node.sock`. The default is
    /// `127.0.0.1:9464`.
    ///
    /// An address in the configuration file or the environment overrides `address`. However,
    /// `address` overrides the address in settings that are passed to [`config`](Self::config).
    pub fn listen(mut self, address: impl ToString) -> Self {
        self.address = Some(address.to_string());
        self
    }

    /// Exports this registry instead of the global one.
    pub fn registry(mut self, registry: &Registry) -> Self {
        self.registry = registry.clone();
        self
    }

    /// Adds a label to every series, unless `[engine]` has a label of this name.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(name.into(), value.into());
        self
    }

    tachometer_engine::setters! {
        /// Exports separate series only for the label values that rank [worst](Worst) by a metric,
        /// and combines the other values into a remainder. If the configuration sets `worst.label`,
        /// that setting takes precedence.
        export_worst(worst: Worst) => worst;
        /// Selects the histograms that export their recent maximum (see [`Peaks`]). Also sets how
        /// long a peak stays exported, for these histograms and for peak gauges. `[peaks]` can add
        /// histograms and change that duration.
        peaks(peaks: Peaks) => peaks;
        /// Sets whether to export the process's CPU time, memory and I/O. The default is `true` on
        /// Unix. These metrics are not supported on Windows.
        process_metrics(enabled: bool) => process_metrics;
    }

    /// Runs the engine on a manual clock, for tests. See
    /// [`EngineBuilder::manual`](tachometer_engine::EngineBuilder::manual).
    pub fn manual(mut self, clock: &ManualClock) -> Self {
        self.clock = Some(clock.clone());
        self
    }

    /// Adds the application's own health checks. `customize` receives a builder with the settings
    /// of `[health]`.
    pub fn health(
        mut self,
        customize: impl FnOnce(HealthBuilder) -> HealthBuilder + Send + 'static,
    ) -> Self {
        let customize_earlier = self.health;
        self.health = Box::new(|builder| customize(customize_earlier(builder)));
        self
    }

    /// Evaluates these rules in addition to the configured and the default ones. A rule replaces
    /// a default one of the same name.
    pub fn rules(mut self, file: RuleFile) -> Self {
        self.alerting.app_files.push(file);
        self
    }

    /// Sets the built-in rules. They are evaluated unless the configuration has rule files and sets
    /// `rules.keep_built_in = false`.
    ///
    /// The default is the rules of the registry's bundles, including bundles that are
    /// registered later, [adapted](RuleFile::sampled_every) to the engine's interval.
    pub fn default_rules(mut self, files: impl IntoIterator<Item = RuleFile>) -> Self {
        self.alerting.default_files = Some(files.into_iter().collect());
        self
    }

    /// Sends alerts to `handler`, in addition to the handlers in `[notify]`.
    ///
    /// If there is no handler and no [observer](Self::observer), alerts are logged.
    pub fn notify(mut self, name: impl Into<String>, handler: impl Into<Handler>) -> Self {
        self.alerting.handlers.push((name.into(), handler.into()));
        self
    }

    /// Calls `observer` after each evaluation of the rules.
    pub fn observer(mut self, observer: Arc<dyn RuleObserver>) -> Self {
        self.alerting.observers.push(observer);
        self
    }

    /// Evaluates the rules over `source`, and starts no history. This is for `tacho fleet`, and is
    /// not part of the public API.
    #[doc(hidden)]
    pub fn rules_over(mut self, source: Arc<dyn tachometer_query::Source>) -> Self {
        self.alerting.source = Some(source);
        self
    }

    /// Starts everything that is configured, and logs the dashboard's URL.
    ///
    /// Call this before registering metrics if the configuration may have a `[process]` or
    /// `[recording]` section. These sections apply to the whole process. If such a section has only
    /// default values, the application's own settings stay unchanged.
    ///
    /// # Errors
    /// Returns an error if the configuration is invalid or needs a Cargo feature that is disabled,
    /// if a process-wide section is applied too late to take effect, if the registry already has a
    /// running engine, or if a component cannot start, for example because the address is in use.
    pub fn start(self) -> Result<Monitor, StartError> {
        let mut monitor = self.start_without_listener()?;
        monitor.listen(|listener| listener)?;
        monitor.log_location();
        let has_threads = monitor.clock.is_none() && monitor.idle_engine.is_none();
        monitor.started_at = has_threads.then(Instant::now);
        Ok(monitor)
    }

    /// Starts everything except the listener. Use [`Monitor::listen`] to start it with endpoints
    /// of your own.
    ///
    /// # Errors
    /// See [`start`](Self::start).
    pub fn start_without_listener(self) -> Result<Monitor, StartError> {
        let config = match self.config_source {
            ConfigSource::Environment(path) => {
                Config::load_checked(path.as_deref(), self.address.as_deref())?
            }
            ConfigSource::Explicit(mut config) => {
                config.listener.address = self.address.unwrap_or(config.listener.address);
                config.check_for_startup()?;
                *config
            }
        };

        if !config.enabled {
            // These sections also bound the memory of recording, which goes on.
            apply_to_process(&config, &self.registry)?;
            return Monitor::disabled(config, &self.registry);
        }
        check_features(&config)?;
        if !config.history.enabled && !self.alerting.app_files.is_empty() {
            let reason = "the application has rules, which need the history; set `enabled = true` \
                          under [history]";
            return Err(invalid_setting("history", "enabled", reason));
        }

        apply_to_process(&config, &self.registry)?;
        if self.process_metrics
            && let Err(error) = process::register(&self.registry)
        {
            // This usually means that the application already exports metrics with the same names.
            // Such a conflict must not prevent startup.
            let message = format!("the process's metrics are not exported: {error}");
            log_message(Level::Warn, message);
        }

        let mut engine = config.engine.builder().registry(&self.registry);
        for (name, value) in self.labels {
            if !config.engine.labels.contains_key(&name) {
                engine = engine.label(name, value);
            }
        }

        engine = engine.peaks(self.peaks);
        if let Some(worst) = self.worst {
            engine = engine.export_worst(worst);
        }
        if let Some(clock) = &self.clock {
            engine = engine.manual(clock);
        }

        let engine = engine.start().map_err(in_section("engine"))?;
        group_directory(&self.registry).set_pinned(&config.groups.pinned);
        let health =
            (self.health)(config.health.builder()).start(&engine).map_err(in_section("health"))?;
        #[cfg(feature = "source")]
        let sources = (config.sources())
            .and_then(|sources| sources.map(|sources| sources.start(&engine)).transpose())
            .map_err(in_section("sources"))?;
        let alerting = Alerting::start(&config, self.alerting, &engine, &health)?;
        #[cfg(feature = "push")]
        let pusher = (config.pusher(&engine))
            .and_then(|pusher| pusher.map(|pusher| pusher.start()).transpose())
            .map_err(in_section("targets"))?;
        if let Some(latency) = config.rules.expected_latency {
            canary::expect_latency(&self.registry, latency.0);
        }
        let canaries = config.start_canaries(&self.registry).map_err(in_section("canary"))?;
        Ok(Monitor {
            canaries: Mutex::new(canaries),
            listener: None,
            #[cfg(feature = "source")]
            sources,
            alerting,
            #[cfg(feature = "push")]
            pusher,
            health,
            engine,
            idle_engine: None,
            config,
            clock: self.clock,
            started_at: None,
            stop_result: Default::default(),
        })
    }
}

/// Returns an error if a configured section needs a feature that is not compiled in.
fn check_features(config: &Config) -> Result<(), StartError> {
    for (section, feature, is_configured, is_enabled) in [
        ("targets", "push", !config.targets.is_empty(), cfg!(feature = "push")),
        ("sources", "source", !config.sources.is_empty(), cfg!(feature = "source")),
        ("history", "backend", config.history.backend.is_some(), cfg!(feature = "backend")),
    ] {
        if is_configured && !is_enabled {
            let reason =
                format!("build the program with the `{feature}` or `full` feature of tachometer");
            return Err(invalid_setting(section, feature, &reason));
        }
    }
    Ok(())
}

/// Applies the process-wide sections, which outlive the monitor. Sections with default values are
/// skipped, because they would undo the application's own settings.
fn apply_to_process(config: &Config, registry: &Registry) -> Result<(), StartError> {
    // The sections have been checked, so only `[process]` can fail, if it comes too late.
    config.apply_process_wide().map_err(in_section("process"))?;
    if config.recording.settings() != Default::default() {
        config.recording.apply(registry).map_err(in_section("recording"))?;
    }
    Ok(())
}
